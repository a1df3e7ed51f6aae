// The message log follows new messages, and otherwise stands still. MESSAGES=20000 runs the test of a long log at full size.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Browser } from 'puppeteer-core';
import { Group, User, unique, WIDTHS } from './app.ts';
import { launch } from './browser.ts';
import { api } from './cluster.ts';
import { fill, go, seqOf, shows, titleCounts, viewOf, wheel } from './log.ts';

/** A message has more than 10 elements, so without virtualisation these would exceed the limit. */
const MESSAGES = Number(process.env['MESSAGES'] ?? 400);
const ELEMENTS_MAX = 3_000;
const ROW_MIN_PX = 20;
const DRIFT_MAX_PX = 2;
/** A GIF of 400 × 300 pixels. */
const PICTURE = 'R0lGODlhkAEsAYAAAP8AAP///yH5BAAAAAAALAAAAAABAAEAAAICRAEAOw==';

let browser: Browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

async function postPicture(group: Group, sender: string): Promise<number> {
  const message = { sender, body: PICTURE, qualities: { content_type: 'image/gif' } };
  return seqOf((await group.api<{ place: string }>('POST', 'channels/general/messages', message)).place);
}

/** Scrolls by `by` pixels, and checks in every frame until `work` is done that the text of a message moves no further. */
async function standsStill(user: User, seq: number, work: () => Promise<unknown>, by = 0): Promise<void> {
  const watch = await user.page.evaluateHandle(
    (seq, by) => {
      const top = (): number => document.querySelector(`[data-seq="${seq}"] .content`)?.getBoundingClientRect().top ?? 1e6;
      const state = { expected: top() - by, drift: 0, frames: 0, isOver: false };
      document.querySelector('.log')?.scrollBy(0, by);
      // The newest observer is notified last, after the log's own corrections and just before the frame is painted.
      const observer = new ResizeObserver(() => {
        observer.disconnect();
        state.drift = Math.max(state.drift, Math.abs(top() - state.expected));
        state.frames += 1;
        if (!state.isOver) requestAnimationFrame(() => observer.observe(document.body));
      });
      observer.observe(document.body);
      return state;
    },
    seq,
    by,
  );
  await work();
  await user.frames(4);
  const { drift, frames } = await watch.evaluate((state) => Object.assign(state, { isOver: true }));
  assert.ok(frames > 0 && drift <= DRIFT_MAX_PX, `message ${seq} moved by ${drift} px in ${frames} frames`);
}

const focusedSeq = (user: User): Promise<number> => user.page.evaluate(() => Number((document.activeElement as HTMLElement).dataset['seq']));

/** Created once, and read at both widths. Its messages are from before the readers joined. */
let long: Promise<{ group: Group; ann: string }> | undefined;
async function createLong(): Promise<{ group: Group; ann: string }> {
  const ann = unique('ann');
  const group = await Group.create([ann]);
  await fill(group, 'general', ann, MESSAGES);
  return { group, ann };
}

for (const width of WIDTHS) {
  test(`the log follows new messages and otherwise stands still, at ${width} px`, async (t) => {
    const [ann, name] = [unique('ann'), unique('bob')];
    const group = await Group.create([ann, name]);
    for (let part = 0; part < 4; part += 1) {
      await fill(group, 'general', name, 20);
      await postPicture(group, name);
    }
    let head = await fill(group, 'general', name, 40);
    const bob = await User.signIn(t, browser, width, name, group.url('general'));
    const say = async (text: string, qualities?: object): Promise<void> => {
      head = seqOf(await group.say('general', ann, text, qualities));
    };

    await t.test('it follows bursts, a picture, a reaction and a growing composer', async () => {
      for (let burst = 0; burst < 4; burst += 1) await shows(bob, await fill(group, 'general', ann, 10));
      await shows(bob, await postPicture(group, ann));
      await bob.until('the picture', () => document.querySelector<HTMLImageElement>('.item:last-child .picture img')?.naturalWidth);
      await say('after the picture');
      await shows(bob, head);
      await group.api('PUT', `channels/general/messages/1-${head}/reactions/👍/users/${ann}`);
      await bob.sees('.reactions', '👍');
      assert.equal((await viewOf(bob)).last, head);
      await bob.page.focus('textarea');
      await bob.type('1\n2\n3\n4\n5');
      assert.equal((await viewOf(bob)).last, head);
      await bob.page.keyboard.press('Enter');
      await shows(bob, head + 2);
      await titleCounts(bob, 0);
    });
    await t.test('a selected message stops it', async () => {
      const { last } = await viewOf(bob);
      await bob.page.focus('.log');
      await bob.page.keyboard.press('ArrowUp');
      await standsStill(bob, last, async () => {
        await say('held back');
        await bob.sees('.message', 'held back');
      });
      await bob.press('1 new message');
      await shows(bob, head);
      await titleCounts(bob, 0);
    });
    await t.test('a small turn of the wheel stops it', async () => {
      await wheel(bob, -5);
      await standsStill(bob, (await viewOf(bob)).last - 3, async () => {
        await say('not followed');
        await bob.sees('.jump', '1 new message');
      });
    });
    await t.test('the wheel wins in a busy channel', async () => {
      await bob.click('.jump');
      await shows(bob, head);
      let isBusy = true;
      const traffic = (async () => {
        while (isBusy) await Promise.all([say('busy'), bob.frames(1)]);
      })();
      try {
        await shows(bob, head + 2);
        await bob.page.mouse.move(width - 100, 400);
        await bob.page.mouse.wheel({ deltaY: -150 });
        await bob.sees('.jump', 'new message');
      } finally {
        isBusy = false;
        await traffic;
      }
      const { last } = await viewOf(bob);
      assert.ok(last < head);
    });
    await t.test('it stands still while history and pictures load above', async () => {
      await go(bob, group.url('general', '1-110'));
      await shows(bob, 110);
      for (let { first } = await viewOf(bob); first > 10; { first } = await viewOf(bob)) {
        // At the top of the loaded messages, the step would fall short.
        await bob.until('room above', () => Number(document.querySelector('.log')?.scrollTop) >= 400);
        await standsStill(bob, first, async () => {}, -400);
      }
    });
    await t.test('it stands still while messages, a quoted original and a profile arrive', async () => {
      const original = await group.say('other', name, 'a long original '.repeat(30));
      await bob.click('.jump');
      await titleCounts(bob, 0);
      await shows(bob, head);
      await wheel(bob, -30);
      await standsStill(bob, (await viewOf(bob)).last, async () => {
        await say('a reply', { quote: { place: original, channel: 'other' } });
        await postPicture(group, ann);
        await api('PATCH', `../users/${ann}/profile`, { display_name: 'Ann with a name that is too long for a phone' });
        await bob.sees('.quote', 'a long original');
        await bob.sees('.log', 'too long for a phone');
        await bob.sees('.jump', 'new message');
      });
    });
  });

  test(`a long log stays small and can be read by keyboard, at ${width} px`, async (t) => {
    long ??= createLong();
    const { group, ann } = await long;
    const name = unique('bob');
    await group.api('POST', 'members', { users: [name] });
    const bob = await User.signIn(t, browser, width, name, group.url('general'));
    let head = (await viewOf(bob)).last;

    await t.test('few elements show many loaded messages', async () => {
      await wheel(bob, -1_000);
      await bob.until('the start of the channel', () => {
        document.querySelector('.log')?.scrollTo(0, 0);
        return document.querySelector('.intro');
      });
      assert.ok(head >= MESSAGES);
      await bob.click('.jump');
      await shows(bob, head);
      assert.ok((await bob.page.$eval('.log', (log) => log.scrollHeight)) > head * ROW_MIN_PX, 'the history stays loaded');
      const busySeconds = async (): Promise<number> => (await bob.page.metrics()).TaskDuration ?? 0;
      const began = await busySeconds();
      for (let count = 0; count < 5; count += 1) {
        head = seqOf(await group.say('general', ann, 'one more'));
        await shows(bob, head);
      }
      const elements = await bob.page.$$eval('*', (all) => all.length);
      t.diagnostic(`${head} messages: ${elements} elements, ${Math.round((((await busySeconds()) - began) / 5) * 1_000)} ms per new message`);
      assert.ok(elements < ELEMENTS_MAX, `${elements} elements`);
    });
    await t.test('arrow keys move the focus, which survives scrolling', async () => {
      await bob.page.focus('.log');
      for (let count = 0; count < 35; count += 1) await bob.page.keyboard.press('ArrowUp');
      assert.equal(await focusedSeq(bob), head - 34);
      await shows(bob, head - 34);
      await wheel(bob, -4_000);
      assert.ok((await viewOf(bob)).last < head - 60);
      await bob.page.keyboard.press('ArrowDown');
      assert.equal(await focusedSeq(bob), head - 33);
      await shows(bob, head - 33);
      await bob.page.keyboard.press('End');
      await shows(bob, head);
      await bob.frames();
      await bob.page.keyboard.press('ArrowUp');
      assert.equal(await focusedSeq(bob), head);
    });
    await t.test('Shift+Tab from the box keeps the place', async () => {
      // The toolbar of a hovered message would be a Tab stop.
      await bob.page.mouse.move(0, 0);
      await bob.page.focus('textarea');
      await standsStill(bob, head, async () => {
        await bob.page.keyboard.down('Shift');
        for (let count = 0; count < 2; count += 1) await bob.page.keyboard.press('Tab');
        await bob.page.keyboard.up('Shift');
      });
      assert.ok(await bob.page.$('.log:focus-within'));
    });
    await t.test('the toolbar of a tall message stays in view', async () => {
      await bob.send('line\n'.repeat(38));
      const tall = `[data-seq="${head + 1}"]`;
      await bob.page.waitForSelector(tall);
      await viewOf(bob);
      await bob.page.mouse.move(width - 100, 400);
      await bob.page.waitForSelector(`${tall} .tools`, { visible: true });
      const topOf = (selector: string): Promise<number> => bob.page.$eval(selector, (one) => one.getBoundingClientRect().top);
      const [message, log, tools] = [await topOf(tall), await topOf('.log'), await topOf(`${tall} .tools`)];
      await bob.shoot('tall');
      // The next width reads the same log, and needs a last message that fits the screen.
      await group.say('general', ann, 'short');
      assert.ok(message < log && log <= tools, `message at ${message}, log at ${log}, toolbar at ${tools}`);
    });
  });
}
