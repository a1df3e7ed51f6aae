// The web app in a channel that skips: following, filling skipped ranges, and presence.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DESKTOP, Group, User, unique } from './app.ts';
import { launch } from './browser.ts';
import { fill, shows, viewOf, wheel } from './log.ts';

const STEP_PX = 20;
/** A burst adds at least one skip and four messages, so a few fill the screen. */
const BURSTS_MAX = 30;

interface SkipRow {
  text: string;
  /** How far its lower edge is above the viewport; negative if it is not. */
  clearance: number;
  /** The seq of its last message. */
  last: number;
}

/** The rendered skips, once the log stands still. The log renders a few rows beyond the viewport. */
async function skipsOf(user: User): Promise<SkipRow[]> {
  await viewOf(user);
  return user.page.$$eval('.skipped', (rows) =>
    rows.map((row) => ({
      text: row.textContent,
      clearance: Number(row.closest('.log')?.getBoundingClientRect().top) - Number(row.parentElement?.getBoundingClientRect().bottom),
      last: Number(row.parentElement?.nextElementSibling?.querySelector<HTMLElement>('.message')?.dataset['seq']) - 1,
    })),
  );
}

test('a hot channel is followed, and its skips load on a click or by scrolling', async (t) => {
  const browser = await launch();
  const [ann, name] = [unique('ann'), unique('bob')];
  const group = await Group.create([ann, name]);
  await Promise.all([group.api('PUT', 'delivery', { mode: 'auto', max_rate: 8 }), group.api('PUT', 'presence', { visible: true })]);
  const bob = await User.signIn(t, browser, DESKTOP, name, group.url('general'));
  t.after(() => browser.close());

  // The first entries of a burst arrive before the edge knows that the channel is hot. The log must follow all the same.
  // The number of skips in a burst depends on its duration, so bursts go on until one skip is on screen and one is more than a step above it.
  let head = 0;
  let skips: SkipRow[] = [];
  for (let bursts = 0; !skips.some(({ clearance }) => clearance > STEP_PX) || !skips.some(({ clearance }) => clearance < -100); bursts += 1) {
    assert.ok(bursts < BURSTS_MAX, JSON.stringify(skips));
    head = await fill(group, 'general', ann, 200);
    await shows(bob, head);
    skips = await skipsOf(bob);
  }
  for (const { text } of skips) assert.match(text, /^\d+ messages? skipped$/);

  await t.test('the members who are online have a dot', async () => {
    await bob.click('[title=Members]');
    await bob.page.waitForSelector('.members .online');
    const online = await bob.page.$$eval('.members li:has(.online) bdi', (names) => names.map((one) => one.textContent));
    assert.deepEqual(online, [name]);
    await bob.shoot('hot');
    await bob.click('[title=Members]');
  });
  await t.test('scrolling up loads the skips before they come into view', async () => {
    const skipped = (await skipsOf(bob)).map(({ last }) => last);
    await wheel(bob, -STEP_PX);
    const isLoadedAbove = (seqs: number[]): boolean => {
      const top = Number(document.querySelector('.log')?.getBoundingClientRect().top);
      return seqs.some((seq) => Number(document.querySelector(`[data-seq="${seq}"]`)?.getBoundingClientRect().bottom) <= top + 2);
    };
    await bob.until('a skipped message above the viewport', isLoadedAbove, skipped);
  });
  await t.test('a click loads the messages after the one above', async () => {
    // The log follows its end again, which must not scroll the loaded messages away.
    await bob.click('.jump');
    await shows(bob, head);
    await viewOf(bob);
    const next = await bob.page.$$eval('.skipped', (rows) => {
      const row = rows.at(-1) as Element;
      const above = row.parentElement?.previousElementSibling?.querySelector<HTMLElement>('.message');
      row.querySelector('button')?.click();
      return Number(above?.dataset['seq']) + 1;
    });
    await shows(bob, next);
  });
});
