// Where the message log opens, and which messages count as read.
import assert from 'node:assert/strict';
import { after, before, type TestContext, test } from 'node:test';
import type { Browser } from 'puppeteer-core';
import { Group, PHONE, User, unique, WIDTHS } from './app.ts';
import { launch, type Told } from './browser.ts';
import { link } from './cluster.ts';
import { chooseAction, clusterCounts, fill, go, seqOf, shows, titleCounts, type View, viewOf, wheel } from './log.ts';
import { addressesOf, type Conditions, tcpNetwork } from './network.ts';

let browser: Browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

/** Ann writes, and Bob reads. */
async function createGroup(): Promise<{ group: Group; ann: string; bob: string }> {
  const [ann, bob] = [unique('ann'), unique('bob')];
  return { group: await Group.create([ann, bob]), ann, bob };
}

/** Checks that the log stands at the first unread message, and that only the messages on screen are read. Returns the last of them. */
async function readsFrom(user: User, first: number, head: number): Promise<number> {
  await user.sees('.jump', 'new message');
  await shows(user, first);
  const { line, last } = await viewOf(user);
  assert.equal(line, first);
  assert.ok(last < head);
  await titleCounts(user, head - last);
  return last;
}

async function isAt(user: User, expected: View): Promise<void> {
  const { first, top } = await viewOf(user);
  assert.deepEqual([first, top], [expected.first, expected.top]);
}

async function jumpToLatest(user: User, head: number): Promise<void> {
  await user.click('.jump');
  await shows(user, head);
  await titleCounts(user, 0);
}

/** A WebSocket connection that can be down for the duration of some work. */
async function unreliable(t: TestContext, delayMs = 0): Promise<{ told: Told; without<T>(work: () => Promise<T>, then?: Conditions): Promise<T> }> {
  const port = Number(new URL((await addressesOf(link)).webSockets[0] ?? '').port);
  let network = tcpNetwork(port, { delayMs });
  t.after(async () => (await network).close());
  return {
    told: { '/connect': async (truth) => JSON.stringify({ ...(await truth.json()), edges: [], webSockets: [`ws://127.0.0.1:${(await network).port}/`] }) },
    async without(work, then = {}) {
      const old = await network;
      const done = Promise.resolve().then(old.close).then(work);
      network = done.then(() => tcpNetwork(port, then));
      return done;
    },
  };
}

test('a place near the end of the stored messages is kept after a long absence', async (t) => {
  const { group, ann, bob: name } = await createGroup();
  await fill(group, 'general', name, 40);
  // With latency, the channel list arrives well before the messages that the store lacks.
  const bob = await User.signIn(t, browser, PHONE, name, group.url('general'), (await unreliable(t, 50)).told);
  // Leaving a channel stores its messages.
  await bob.open(group, 'other');
  await bob.open(group, 'general');
  await shows(bob, await fill(group, 'general', name, 20));
  await wheel(bob, -200);
  const left = await viewOf(bob);
  await bob.page.goto('about:blank');
  await fill(group, 'general', ann, 310);
  await bob.page.goto(group.url('general'));
  await bob.placed();
  await bob.sees('.jump', '310 new messages');
  await isAt(bob, left);
});

for (const width of WIDTHS) {
  test(`a channel opens at the first unread message or where it was left, at ${width} px`, async (t) => {
    const { group, ann, bob: name } = await createGroup();
    await group.say('general', ann, 'hello @all', { mentions: { all: true } });
    const head = await fill(group, 'general', ann, 282);
    const bob = await User.signIn(t, browser, width, name, group.url('general'));
    let read = 0;

    await t.test('only the messages on screen are read, and every count shows the rest', async () => {
      await readsFrom(bob, 1, head);
      await wheel(bob, 300);
      read = (await viewOf(bob)).last;
      await titleCounts(bob, head - read);
      await bob.sees('.jump', `${head - read} new messages`);
      if (width !== PHONE) await bob.page.waitForSelector(`.row[aria-label="general · ${group.name}, ${head - read} unread"]`);
    });
    await t.test('a second visit keeps the place and the unread messages', async () => {
      const left = await viewOf(bob);
      await bob.open(group, 'other');
      await clusterCounts(bob, head - read);
      await bob.open(group, 'general');
      await isAt(bob, left);
      await titleCounts(bob, head - read);
    });
    await t.test('a reload keeps the place and the read position', async () => {
      await wheel(bob, 1_500);
      const left = await viewOf(bob);
      await bob.page.reload();
      await bob.page.reload();
      await bob.placed();
      await isAt(bob, left);
      await titleCounts(bob, head - left.last);
      await clusterCounts(bob, head - left.last);
    });
    await t.test('a channel that was left at its end opens there', async () => {
      await jumpToLatest(bob, head);
      await bob.open(group, 'other');
      await clusterCounts(bob, 0);
      await bob.open(group, 'general');
      assert.equal((await viewOf(bob)).last, head);
    });
    await t.test('a message marked unread stays so, and the channel opens there', async () => {
      await wheel(bob, -900);
      const marked = (await viewOf(bob)).first + 5;
      await chooseAction(bob, marked, 'Mark unread');
      await bob.sees('.unread-bar', `${head - marked + 1} unread messages`);
      await wheel(bob, 2_000);
      assert.equal((await viewOf(bob)).last, head);
      await titleCounts(bob, head - marked + 1);
      await bob.open(group, 'other');
      await bob.open(group, 'general');
      await readsFrom(bob, marked, head);
      await jumpToLatest(bob, head);
    });
    await t.test('after Mark read, in the bar or the menu, new messages are read again', async () => {
      for (const within of ['.unread-bar', 'dialog']) {
        await chooseAction(bob, head, 'Mark unread');
        await bob.page.waitForSelector('.unread-bar');
        if (within === 'dialog') await bob.press('Channel actions', 'main');
        await bob.press('Mark read', within);
        await titleCounts(bob, 0);
        await shows(bob, seqOf(await group.say('general', ann, 'next')));
        if (within === 'dialog') await clusterCounts(bob, 0);
      }
    });
    await t.test('the list reads nothing until Mark all read', async () => {
      await (width === PHONE ? bob.showList() : go(bob, link));
      await bob.page.waitForSelector('.log', { hidden: true });
      await group.say('general', ann, 'look', { mentions: { users: [name] } });
      await Promise.all([group.say('general', ann, 'more'), group.say('other', ann, 'elsewhere')]);
      await bob.page.waitForSelector(`.row[aria-label="general · ${group.name}, 2 unread, 1 mention"]`);
      await bob.until('the counts in the title', () => document.title === '(3) @1 throng');
      await bob.press('Mark all read');
      await titleCounts(bob, 0);
      await clusterCounts(bob, 0);
    });
  });

  test(`only messages that were visible in a focused window are read, at ${width} px`, async (t) => {
    const { group, ann, bob: name } = await createGroup();
    const connection = await unreliable(t);
    let head = await fill(group, 'general', name, 40);
    const bob = await User.signIn(t, browser, width, name, group.url('general'), connection.told);

    /** Lets 40 messages arrive while the user cannot see the log. */
    const miss = async (comeBack: () => Promise<unknown>): Promise<void> => {
      const first = head + 1;
      head = await fill(group, 'general', ann, 40);
      await bob.page.waitForFunction(() => document.title === '(40) throng', { polling: 'mutation' });
      await comeBack();
      await readsFrom(bob, first, head);
      await jumpToLatest(bob, head);
    };
    await t.test('a window without the focus, or a hidden tab', async () => {
      await bob.setFocus(false);
      const front = await bob.page.browserContext().newPage();
      await bob.page.waitForFunction(() => document.hidden && !document.hasFocus(), { polling: 50 });
      await miss(() => bob.setFocus(true));
      await front.close();
    });
    await t.test('a visible window without the focus', async () => {
      await bob.page.evaluate(() => Object.assign(document, { hasFocus: () => false }));
      await miss(async () => {
        await bob.sees('.jump', '40 new messages');
        await bob.page.evaluate(() => Reflect.deleteProperty(document, 'hasFocus') && dispatchEvent(new Event('focus')));
      });
    });
    await t.test('a dialog over the log', async () => {
      await chooseAction(bob, head, 'Hide for me');
      await miss(() => bob.press('Close'));
    });
    if (width === PHONE) {
      await t.test('a panel over the log', async () => {
        await bob.press('Search');
        await miss(() => bob.press('Close'));
      });
    }
    await t.test('the messages that arrive at once after a reconnect', async () => {
      const first = head + 1;
      head = await connection.without(() => fill(group, 'general', ann, 80));
      await readsFrom(bob, first, head);
      await bob.send('my own');
      head += 1;
      await shows(bob, head);
      await titleCounts(bob, 0);
    });
    await t.test('the messages that trickle in after a reconnect', async () => {
      const first = head + 1;
      // The SDK holds deliveries back for up to 1.5 s while it reads the hidden messages. Less than a screenful arrives by then.
      head = await connection.without(() => fill(group, 'general', ann, 30), { down: 12, segmentBytes: 200 });
      await readsFrom(bob, first, head);
      await jumpToLatest(bob, head);
    });
    await t.test('more messages after a reconnect than the SDK catches up on', async () => {
      const first = head + 1;
      head = await connection.without(() => fill(group, 'general', ann, 310));
      await readsFrom(bob, first, head);
      await jumpToLatest(bob, head);
    });
  });

  test(`links lead to messages without reading those in between, at ${width} px`, async (t) => {
    const [ann, name] = [unique('ann'), unique('bob')];
    const group = await Group.create([ann]);
    const old = await fill(group, 'general', ann, 90);
    await group.api('DELETE', 'channels/general/messages/1-30');
    await group.api('POST', 'members', { users: [name] });
    // A round trip, so that the next message is later than the membership.
    await group.say('other', name, 'joined');
    const quoting = seqOf(await group.say('general', ann, 'as I said', { quote: { place: '1-10' } }));
    let head = await fill(group, 'general', ann, 170);
    const bob = await User.signIn(t, browser, width, name, group.url('general'));
    let read = 0;
    const isUnavailable = async (id: string): Promise<void> => {
      await go(bob, group.url('general', id));
      await bob.sees('.toast', 'no longer available');
      await viewOf(bob);
      await bob.click('.toast button');
      await bob.page.waitForSelector('.toast', { hidden: true });
    };

    await t.test('a late joiner starts after the older history', async () => {
      assert.ok(quoting > old);
      read = await readsFrom(bob, quoting, head);
    });
    await t.test('a quote leads to its original, and Back returns', async () => {
      const left = await viewOf(bob);
      await bob.click('.quote');
      await shows(bob, 10);
      await bob.page.waitForSelector('.target[data-seq="10"]');
      await bob.page.goBack();
      await shows(bob, quoting);
      await isAt(bob, left);
    });
    await t.test('a link beyond unread messages leaves them unread, also after a reload', async () => {
      await go(bob, group.url('general', '1-190'));
      await shows(bob, 190);
      await wheel(bob, 300);
      const left = await viewOf(bob);
      await bob.page.reload();
      await bob.placed();
      await isAt(bob, left);
      await bob.sees('.unread-bar', `${head - read} unread messages`);
    });
    await t.test('a link to a deleted message shows its place', async () => {
      await go(bob, group.url('general', '1-30'));
      await shows(bob, 30);
      await bob.sees('.target', 'deleted');
    });
    await t.test('a link to a hidden, future or foreign message is explained', async () => {
      await chooseAction(bob, 33, 'Hide for me');
      await bob.press('Hide');
      await bob.page.waitForSelector('[data-seq="33"]', { hidden: true });
      for (const id of ['1-33', '1-99999', '7-5']) await isUnavailable(id);
      await bob.press(`${head - read} unread messages`);
      await readsFrom(bob, read + 1, head);
    });
    await t.test('the log comes back after a kick and a rejoin', async () => {
      await jumpToLatest(bob, head);
      await go(bob, group.url('general', '1-10'));
      await shows(bob, 10);
      await jumpToLatest(bob, head);
      await group.api('DELETE', `members/${name}`);
      await bob.page.waitForSelector('.closed');
      await group.say('general', ann, 'meanwhile');
      await bob.press(`Join ${group.name}`);
      await bob.placed();
      head = seqOf(await group.say('general', ann, 'welcome back'));
      await shows(bob, head);
      await titleCounts(bob, 0);
    });
  });
}
