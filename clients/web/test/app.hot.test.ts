// The web app in a channel that skips: following, filling skipped ranges, and presence.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DESKTOP, Group, User, unique } from './app.ts';
import { launch } from './browser.ts';
import { fill, shows, viewOf, wheel } from './log.ts';

test('a hot channel is followed, and its skips load on a click or by scrolling', async (t) => {
  const browser = await launch();
  const [ann, name] = [unique('ann'), unique('bob')];
  const group = await Group.create([ann, name]);
  await Promise.all([group.api('PUT', 'delivery', { mode: 'auto', max_rate: 8 }), group.api('PUT', 'presence', { visible: true })]);
  const bob = await User.signIn(t, browser, DESKTOP, name, group.url('general'));
  t.after(() => browser.close());
  const skipsOnScreen = (): Promise<string[]> =>
    bob.page.$$eval('.skipped', (rows) => rows.filter((row) => row.getBoundingClientRect().top > 100).map((row) => row.textContent));

  // The first entries of a burst arrive before the edge knows that the channel is hot. The log must follow all the same.
  let head = await fill(group, 'general', ann, 200);
  await shows(bob, head);
  while ((await skipsOnScreen()).length === 0 || head < 400) {
    head = await fill(group, 'general', ann, 200);
    await shows(bob, head);
  }
  assert.match((await skipsOnScreen()).at(-1) as string, /^\d+ messages? skipped$/);

  await t.test('the members who are online have a dot', async () => {
    await bob.click('[title=Members]');
    await bob.page.waitForSelector('.members .online');
    const online = await bob.page.$$eval('.members li:has(.online) bdi', (names) => names.map((one) => one.textContent));
    assert.deepEqual(online, [name]);
    await bob.shoot('hot');
    await bob.click('[title=Members]');
  });
  await t.test('a click loads the messages after the one above', async () => {
    const next = await bob.page.$$eval('.skipped', (rows) => {
      const row = rows.at(-1) as Element;
      const above = row.parentElement?.previousElementSibling?.querySelector<HTMLElement>('.message');
      row.querySelector('button')?.click();
      return Number(above?.dataset['seq']) + 1;
    });
    await shows(bob, next);
  });
  await t.test('scrolling up loads the skips before they come into view', async () => {
    const { first } = await viewOf(bob);
    await wheel(bob, -500);
    // A notice has four messages, and a page 60.
    const isFilled = (below: number): boolean => {
      const seqs = [...document.querySelectorAll<HTMLElement>('.message')].map((one) => Number(one.dataset['seq']));
      return seqs.some((seq, at) => seq < below && seqs[at - 5] === seq - 5);
    };
    await bob.until('a filled skip above the viewport', isFilled, first);
  });
});
