// The user's threads in the web app: badges, the list, reading and following.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Browser } from 'puppeteer-core';
import { DESKTOP, Group, User, unique, WIDTHS } from './app.ts';
import { launch } from './browser.ts';
import { api, link } from './cluster.ts';
import { at } from './compose.ts';
import { poll } from './poll.ts';
import { choose, go, has, lacks, notifies, recordNotifications } from './shell.ts';

let browser: Browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

const reply = async (group: Group, thread: string, sender: string, text: string): Promise<string> =>
  (await group.api<{ place: string }>('POST', 'channels/general/messages', { sender, text, thread })).place;

/** Waits until the sidebar and the title have this number of unread replies. */
async function counts(user: User, unread: number): Promise<void> {
  await (unread ? user.sees('.threads-row', `Threads, ${unread} unread`) : has(user, '.threads-row:not(.has-unread)'));
  await user.until(`${unread} in the title`, (title) => document.title === title, unread ? `(${unread}) throng` : 'throng');
}

for (const width of WIDTHS) {
  test(`an answer in a thread raises a badge, leads to the reply, and clears on the other device at ${width} px`, async (context) => {
    const [name, bob] = [unique('ann'), unique('bob')];
    const group = await Group.create([name, bob]);
    const root = await group.say('general', name, 'Who has the key to the archive?');
    const ann = await User.signIn(context, browser, width, name, group.url('other'));
    const other = await User.signIn(context, browser, width, name, group.url('general'));
    // Other tests write into the lobby.
    await api('DELETE', `lobby/members/${name}`);
    await ann.showList();
    const answer = await reply(group, root, bob, 'I have it');
    await Promise.all([counts(ann, 1), counts(other, 1), other.sees(`${at(root)} .thread-link`, '1 unread')]);
    await ann.shoot('threads-badge');
    await other.shoot('threads-summary');

    await ann.click('.threads-row');
    for (const text of ['Who has the key', `general · ${group.name}`, '1 unread']) await ann.sees('.threads-view .excerpt', text);
    await ann.shoot('threads-list');
    await ann.click('.threads-view .excerpt');
    await ann.sees(`.thread ${at(answer)}.target`, 'I have it');
    await Promise.all([counts(ann, 0), counts(other, 0), lacks(other, '.thread-link .pill')]);
    await ann.shoot('threads-reply');

    await ann.press('Unfollow', '.thread');
    await go(other, `${link}/threads`);
    await other.sees('.threads-view', 'You follow no threads');
    await ann.press('Follow', '.thread');
    await other.sees('.threads-view .excerpt', 'Who has the key');
  });
}

test('a thread opens at its first unread reply, and is read only as far as it was in view', async (context) => {
  const [name, bob] = [unique('ann'), unique('bob')];
  const group = await Group.create([name, bob]);
  const root = await group.say('general', name, 'A question');
  const first = await reply(group, root, bob, 'The first');
  for (let index = 0; index < 69; index += 1) await reply(group, root, bob, `Reply ${index}`);
  const ann = await User.signIn(context, browser, DESKTOP, name, group.url('general'));
  await api('DELETE', `lobby/members/${name}`);
  const unread = async (): Promise<number> => (await api<{ thread_unread: number }>('GET', `../users/${name}/unread`)).thread_unread;
  await ann.sees('.thread-link', '70 unread');
  await ann.click('.thread-link');
  await has(ann, `.thread ${at(first)}.target`);
  assert.ok((await poll(unread, (count) => count < 70)) > 40);
  await ann.page.$eval('.replies', (replies) => replies.scrollTo(0, 0));
  await counts(ann, 0);

  await recordNotifications(ann);
  await reply(group, root, bob, 'Unseen');
  await Promise.all([ann.sees('.thread', 'Unseen'), counts(ann, 1), notifies(ann, [`New reply in general · ${group.name}`])]);
  // Closing the thread would send a report that is waiting.
  await ann.page.evaluate(() => history.back());
  await lacks(ann, '.thread');
  await ann.page.evaluate(() => Reflect.deleteProperty(document, 'hasFocus'));
  await reply(group, root, bob, 'Unseen too');
  await counts(ann, 2);
  await ann.press('Mark all read');
  await Promise.all([counts(ann, 0), notifies(ann, [])]);
});

test('a removed root leads to its replies from the log and from both lists, which stay current', async (context) => {
  const [name, bob] = [unique('ann'), unique('bob')];
  const group = await Group.create([name, bob]);
  const places: string[] = [];
  for (const text of ['Before', 'A question', 'After']) places.push(await group.say('general', name, text));
  const root = places[1] as string;
  const ann = await User.signIn(context, browser, DESKTOP, name, group.url('general'));
  await choose(ann, 'Channel actions', 'Threads');
  await ann.sees('.panel', 'There are no threads yet');
  await reply(group, root, bob, 'An answer');
  await ann.sees('.panel .excerpt', 'A question');
  for (const place of places) await group.api('POST', `channels/general/messages/${place}/recall`);
  await ann.sees('.panel .excerpt', 'This message was deleted.');
  for (const isReloaded of [false, true]) {
    if (isReloaded) await ann.page.reload();
    await ann.until('three placeholders', () => document.querySelectorAll('.log .gone').length === 3);
    await ann.sees(`${at(root)} .thread-link`, '1 reply');
    if (!isReloaded) await ann.shoot('threads-removed');
  }
  await ann.click('.threads-row');
  await ann.sees('.threads-view .excerpt', 'This message was deleted.');
  await ann.shoot('threads-list-removed');
  await ann.click('.threads-view .excerpt');
  await ann.sees('.thread .message.target', 'An answer');
});
