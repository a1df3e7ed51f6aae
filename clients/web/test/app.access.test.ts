// Accessibility and layout of every screen, panel, menu and dialog of the web app, with real content and the longest names.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import axe from 'axe-core';
import type { Browser } from 'puppeteer-core';
import { DESKTOP, Group, User, unique, WIDTHS } from './app.ts';
import { launch } from './browser.ts';
import { api, link } from './cluster.ts';
import { act, at } from './compose.ts';
import { choose, dismiss, fill, go, has, keys, lacks, openAccount, rowOf, searched, submit, textsOf } from './shell.ts';

let browser: Browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

/** Runs in the page. Content that its container clips on purpose, such as a long name, does not count. */
function overflowing(): string[] {
  const scrolls = (one: Element): boolean => one.scrollWidth > one.clientWidth + 1 && one.checkVisibility({ visibilityProperty: true });
  const panes = document.querySelectorAll('html, .app, .bar, .scroller, .row, .log, .replies, .members, .results, .choose, .toast, dialog');
  return [...panes].filter(scrolls).map((one) => `${one.localName}.${one.className} overflows`);
}

/** Runs in the page. */
async function violations(onlyContrast: boolean): Promise<string[]> {
  const options: axe.RunOptions = { resultTypes: ['violations'], preload: false, ...(onlyContrast && { runOnly: ['color-contrast'] }) };
  const results = await (window as unknown as { axe: typeof axe }).axe.run(document.querySelector('dialog') ?? document, options);
  const serious = results.violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
  return serious.flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html.slice(0, 200)} ${failureSummary}`));
}

/** Returns the faults of what is on the screen. The themes differ only in their colours. */
async function audit(user: User, screen: string): Promise<string[]> {
  const faults = await user.page.evaluate(overflowing);
  for (const value of ['light', 'dark']) {
    await user.page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value }]);
    faults.push(...(await user.page.evaluate(violations, value === 'dark')).map((fault) => `${value}: ${fault}`));
    await user.shoot(`${screen}-${value}`);
  }
  return faults.map((fault) => `${screen}: ${fault}`);
}

async function furnish(name: string, longest: string): Promise<Group> {
  const group = await Group.create([name, 'Bob Miller', longest], ['general', 'other', longest]);
  const mentions = { users: [name] };
  const first = await group.say('general', 'Bob Miller', 'See **this**, `code` and https://example.com/docs\n```\nlet x = 1;\n```');
  await Promise.all([
    api('PUT', `../users/${name}/devices/${longest}`, { provider: 'apns', token: name }),
    group.api('PATCH', `channels/${longest}/profile`, { topic: longest }),
    group.api('PUT', `channels/general/messages/${first}/reactions/👍/users/${name}`),
    group.api('PUT', `channels/general/messages/${first}/reactions/🎉/users/Bob Miller`),
    group.api('POST', `channels/general/messages/${first}/report`, { by: longest, reason: 'spam' }),
    group.api('PUT', `bans/${longest.replace('W', 'M')}`, { seconds: 3_600 }),
    group.say('general', longest, `@${name} مرحبا`, { mentions, quote: { place: first } }),
    group.say('other', longest, `Ready, @${name}?`, { mentions }),
    group.say('other', 'Bob Miller', 'Lunch is here'),
    group.say(longest, longest, longest),
  ]);
  // Last, because a blocked user's mentions do not count.
  await api('PUT', `../users/${name}/blocks/${longest}`);
  return group;
}

async function attachPicture(user: User): Promise<void> {
  await user.page.$eval('input[type=file]', async (input) => {
    const canvas = new OffscreenCanvas(480, 160);
    Object.assign(canvas.getContext('2d') as OffscreenCanvasRenderingContext2D, { fillStyle: 'teal' }).fillRect(0, 0, 480, 160);
    const transfer = new DataTransfer();
    for (const name of ['teal.png', 'again.png']) transfer.items.add(new File([await canvas.convertToBlob()], name, { type: 'image/png' }));
    transfer.items.add(new File(['text'], `${'W'.repeat(200)}.txt`));
    input.files = transfer.files;
    input.dispatchEvent(new Event('change', { bubbles: true }));
  });
  await has(user, '.attachments img');
}

/** Audits the screen once it has an element, and closes its dialog, if any. */
type Check = (screen: string, selector: string) => Promise<void>;

async function tourChannel(user: User, check: Check): Promise<void> {
  const click = (selector: string): Promise<void> => user.page.$eval(selector, (one) => (one as HTMLElement).click());
  // The count appears once the user's permissions are known.
  await has(user, '.bar .count');
  await attachPicture(user);
  await click('.message [aria-label=Reply]');
  await fill(user, 'textarea', '@Bo');
  await check('composing', '[role=option]');
  await fill(user, 'textarea', 'A picture');
  await keys(user, 'Enter');
  await check('channel', '.message:not(.waiting) .content img');
  await click('.message .content button:has(img)');
  await check('picture', 'dialog img');
  await click('.message [aria-label="Add reaction"]');
  await check('emoji', '.emoji-picker .grid button');
  await click('.message [aria-label=More]');
  await check('message-menu', '[role=menu]');
  await choose(user, 'Channel actions', 'Notifications');
  await user.click('input[value=named]');
  await has(user, 'select[name=duration]');
  await user.page.select('select[name=duration]', 'time');
  await check('level', 'input[name=until]');
  await choose(user, 'Channel actions', 'Bans');
  await check('bans', '.groups li');
  await choose(user, 'Channel actions', 'Invite people', 'Create a link');
  await check('invitations', '.invitations li');
  await choose(user, 'Channel actions', 'Reports');
  await check('reports', '.report');
  await user.press('Close', '.panel');
  await user.press('Search');
  await user.press('Sender or date');
  await user.press('This channel');
  await searched(user);
  await check('search', '.excerpt');
  await user.press('Close', '.panel');
  await click('button[title=Members]');
  await check('members', '.members li:nth-child(3)');
  const openLongest = (): Promise<void> => click('.members li:has([data-initial=W]) button');
  await openLongest();
  await check('person', '.card');
  await openLongest();
  await user.press('Mute');
  await check('mute', '.choices');
  await openLongest();
  await user.press('Kick');
  await check('confirm', 'dialog form');
}

async function tourSidebar(user: User, group: Group, check: Check): Promise<void> {
  await go(user, link);
  await check('home', `.at-home ${rowOf('other', group.name)} .mentions`);
  await choose(user, 'Add a group or chat', 'Browse groups');
  await has(user, '.groups li');
  await fill(user, 'dialog input', group.name);
  await check('browse', '.groups li:only-child');
  await user.press(`Create a channel in ${group.name}`);
  await user.click('input[name=private]');
  await submit(user, 'name', 'general');
  await check('new-channel', '.form-error:not(:empty)');
  await choose(user, 'Add a group or chat', 'Create a group');
  await check('new-group', 'dialog form');
  for (const [item, selector] of Object.entries({ 'Edit profile': '.avatars', 'Keyboard shortcuts': '.shortcuts' })) {
    await openAccount(user, item);
    await check(selector.slice(1), selector);
  }
  await openAccount(user, 'Notifications');
  await user.click('input[name=quiet]');
  await check('quiet-hours', '.days');
  await openAccount(user, 'Devices');
  await check('devices', '.devices li');
  await openAccount(user, 'Blocked users');
  await check('blocks', '.groups li');
  await user.click('a[title=Mentions]');
  await check('mentions', '.excerpt');
}

/** A pinned row shortens the group's name first, and with touch a group's buttons are level with its name. */
async function checkRows(user: User, group: Group, channel: string): Promise<void> {
  await choose(user, 'Channel actions', 'Pin');
  await user.showList();
  await has(user, `${rowOf(channel, group.name)} .where`);
  assert.equal(await user.page.$eval('.row .where', (where) => where.clientWidth), 0);
  await (await user.page.createCDPSession()).send('Emulation.setTouchEmulationEnabled', { enabled: true });
  await user.until('a touch screen', () => matchMedia('(pointer: coarse)').matches);
  const tops = await user.page.$eval('.rows li:has(.icon-button)', (row) => [...row.children].map((one) => one.getBoundingClientRect().top));
  assert.equal(new Set(tops).size, 1);
}

/** Returns a check that adds to `faults`. */
function checker(user: User, faults: string[]): Check {
  return async (screen, selector) => {
    await has(user, selector);
    // A reload removes it.
    if (!(await user.page.evaluate(() => 'axe' in window))) await user.page.evaluate(axe.source);
    faults.push(...(await audit(user, screen)));
    if (await user.page.$('dialog')) await dismiss(user);
  };
}

async function tourThread(user: User, group: Group, bob: string, root: string, check: Check): Promise<void> {
  const reply = async (text: string): Promise<void> => {
    await fill(user, '.thread textarea', text);
    await keys(user, 'Enter');
    await user.sees('.thread .message[data-seq]', text);
  };
  await act(user, root, 'Reply in thread');
  await user.sees('.thread', 'No replies yet');
  await has(user, '.thread textarea:focus');
  assert.equal(await user.page.$eval('.log', (log) => log.checkVisibility({ visibilityProperty: true })), user.page.viewport()?.width === DESKTOP);
  await reply('Only in here');
  const { place: answer } = await group.api<{ place: string }>('POST', 'channels/general/messages', { sender: bob, text: 'An answer', thread: root });
  await user.click('.thread [type=checkbox]');
  await reply('For everybody');
  await Promise.all([user.sees('.log .thread-link', '3 replies'), user.sees('.log .message[data-seq]', 'For everybody')]);
  assert.doesNotMatch((await textsOf(user, '.log')).join(), /Only in here|An answer/);

  await fill(user, '.thread textarea', 'A draft');
  await user.page.reload();
  await user.sees('.thread', 'An answer');
  await user.placed();
  assert.deepEqual(await user.page.$$eval('textarea', (all) => all.map(({ value }) => value)), ['', 'A draft']);
  await check('thread', `.thread ${at(root)}`);
  await user.page.evaluate(() => history.back());
  await lacks(user, '.thread');

  await choose(user, 'Channel actions', 'Threads');
  await check('threads', '.panel .excerpt');
  await user.click('.panel .excerpt');
  await has(user, '.thread textarea:focus');
  await keys(user, 'Escape');
  await user.press('Close', '[aria-label=Threads].panel');

  await group.api('POST', 'channels/general/messages', { sender: bob, text: 'One more', thread: await group.say('general', user.name, 'W'.repeat(400)) });
  await go(user, `${link}/threads`);
  await check('user-threads', '.threads-view .dot');

  // The cluster has added the mention. A push links to the reply without its thread.
  await go(user, `${link}/mentions`);
  await user.click('.mentioned:last-of-type .excerpt');
  await has(user, `.thread ${at(answer)}.target`);
  await go(user, group.url('general', answer));
  await user.until('the address of the thread', (end) => location.hash.endsWith(end), `/thread/${root}/${answer}`);
  await user.press('Close', '.thread');
  await lacks(user, '.thread');
}

async function tourPins(user: User, root: string, check: Check): Promise<void> {
  // The count appears once the user's permissions are known.
  await has(user, '.bar .count');
  await act(user, root, 'More');
  await user.press('Pin message');
  await user.sees(`${at(root)} .label`, 'Pinned');
  await choose(user, 'Channel actions', 'Pinned messages');
  await check('pins', '.pin');
  await user.click('.pin .excerpt');
  await has(user, `.log ${at(root)}.target`);
  if (user.page.viewport()?.width !== DESKTOP) await choose(user, 'Channel actions', 'Pinned messages');
  await user.press('Unpin message', '.panel');
  await Promise.all([user.sees('.panel', 'No message is pinned.'), lacks(user, `${at(root)} .label`)]);
  await user.press('Close', '.panel');
}

async function tourTicks(user: User, bob: string, check: Check): Promise<void> {
  const { group } = await api<{ group: string }>('PUT', `../direct/${user.name}/${bob}`);
  const url = `${link}/${group}/chat`;
  const toggleSharing = async (state: string): Promise<void> => {
    await openAccount(user, 'Read receipts');
    await has(user, `[name=sharing]${state}`);
    await user.click('[name=sharing]');
    await user.press('Save');
    await lacks(user, 'dialog');
    await go(user, url);
  };
  await api('POST', `${group}/channels/chat/messages`, { sender: bob, text: 'Hello' });
  await go(user, url);
  await has(user, `textarea[placeholder="Message ${bob}"]`);
  await user.send('Seen this?');
  await has(user, '.tick[aria-label=Sent]');
  await api('PUT', `../users/${bob}/groups/${group}/channels/chat/read`, {});
  await check('ticks', '.tick[aria-label=Read]');
  await toggleSharing(':checked');
  await has(user, '.tick[aria-label=Sent]');
  await toggleSharing(':not(:checked)');
  await has(user, '.tick[aria-label=Read]');
  await openAccount(user, 'Read receipts');
  await check('receipts', '[name=sharing]');
}

for (const width of WIDTHS) {
  test(`threads, pins and ticks at ${width} px`, async (context) => {
    const [name, bob] = [unique('ann'), unique('bob')];
    const group = await Group.create([name, bob], ['general']);
    const root = await group.say('general', name, 'A question');
    const user = await User.signIn(context, browser, width, name, group.url('general'));
    const faults: string[] = [];
    const check = checker(user, faults);
    await tourThread(user, group, bob, root, check);
    await tourPins(user, root, check);
    await tourTicks(user, bob, check);
    assert.deepEqual(faults, []);
  });

  test(`no screen has a serious accessibility violation or overflows at ${width} px`, async (context) => {
    const [name, longest] = [unique('ann'), 'W'.repeat(64)];
    const group = await furnish(name, longest);
    const user = await User.visit(context, browser, width, name, group.url('general'));
    const faults: string[] = [];
    const check = checker(user, faults);
    await check('sign-in', 'form.choose');
    await submit(user, 'name', name);
    await user.placed();
    await tourChannel(user, check);
    await tourSidebar(user, group, check);
    await go(user, group.url('missing'));
    await check('closed', '.closed');
    await go(user, group.url(longest));
    await user.placed();
    await choose(user, 'Channel actions', 'Mute for 1 hour');
    await has(user, '.bar [aria-label^=Muted]');
    await choose(user, 'Channel actions', 'Copy link');
    await check('long-names', '.toast');
    assert.deepEqual(faults, []);
    await checkRows(user, group, longest);
  });
}
