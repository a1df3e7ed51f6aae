// The shell of the web app: sign-in, groups, channels, people, the sidebar, addresses and the keyboard.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Browser } from 'puppeteer-core';
import { DESKTOP, Group, PHONE, User, unique, WIDTHS } from './app.ts';
import { launch, PATIENCE_MS } from './browser.ts';
import { api, link } from './cluster.ts';
import { act } from './compose.ts';
import { seqOf } from './log.ts';
import { choose, dismiss, fill, forgive, go, has, keys, lacks, notifies, openAccount, recordNotifications, rowOf, searched, submit, textsOf } from './shell.ts';

let browser: Browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

interface Scene {
  context: TestContext;
  width: number;
  /** The creator of the group. */
  ann: User;
  /** Another member. */
  bob: string;
  group: Group;
}

/** Runs a test at each width, with a user who has the channel `general` of a new group open. */
function scene(name: string, run: (scene: Scene) => Promise<void>): void {
  for (const width of WIDTHS) {
    test(`${name} at ${width} px`, async (context) => {
      const [creator, bob] = [unique('ann'), unique('bob')];
      const group = await Group.create([creator, bob]);
      await run({ context, width, ann: await User.signIn(context, browser, width, creator, group.url('general')), bob, group });
    });
  }
}

/** The header's member count, which appears once the user's permissions are known. */
const COUNT = '.bar .count';

const mentioning = (user: User): object => ({ mentions: { users: [user.name] } });

async function openMembers(user: User): Promise<void> {
  await user.click('button[title=Members]');
  await has(user, '.members li');
}

async function openMember(user: User, name: string): Promise<void> {
  await lacks(user, 'dialog');
  await fill(user, '.panel input', name);
  await user.until(name, (name) => document.querySelector('.members bdi')?.textContent === name, name);
  await user.page.focus('.members li button');
  await keys(user, 'Enter');
  await has(user, 'dialog .card');
}

for (const width of WIDTHS) {
  test(`a visitor signs in and out at ${width} px`, async (context) => {
    const name = unique('Zoë');
    const user = await User.visit(context, browser, width, name, link.replace(/#.*/, '#wrong'));
    await user.sees('.form-error', 'Open the one that “throng up” printed.');
    await go(user, link);
    await user.until('the right link', () => document.querySelector('.form-error')?.textContent === '');
    await user.sees('.hint', 'open a second window');
    for (const [typed, sentence] of Object.entries({
      '  ': 'at least one letter',
      ['é'.repeat(33)]: 'too long',
      'a\u200bb': 'invisible',
      All: '“all”',
    })) {
      await submit(user, 'name', typed);
      await user.sees('.form-error', sentence);
    }
    await submit(user, 'name', ` ${name.normalize('NFD')} `);
    await user.sees('main h1', 'general');
    await user.sees('.account', `@${name}`);
    await has(user, '.account .avatar[data-initial=Z]');
    forgive(user, /401/);
    await openAccount(user, 'Dark theme');
    await user.until('a dark page', () => getComputedStyle(document.body).backgroundColor === 'rgb(28, 29, 35)');
    const tab = width === PHONE ? undefined : await user.openTab(name);
    await openAccount(user, 'Sign out');
    await has(user, 'form.choose');
    await tab?.waitForSelector('form.choose');
    await (width === PHONE ? submit(user, 'name', name.toUpperCase()) : user.press(name));
    await user.sees('.account', `@${name}`);
  });
}

test('the page has an icon, and its policy refuses an inline script', async (context) => {
  const policy = (await fetch(link)).headers.get('content-security-policy') ?? '';
  assert.match(policy, /default-src 'none'; script-src 'self';/);
  assert.doesNotMatch(policy, /unsafe/);
  const user = await User.visit(context, browser, PHONE, 'visitor', link);
  const icon = await fetch(await user.page.$eval('link[rel=icon]', (icon) => icon.href));
  assert.equal(icon.headers.get('content-type'), 'image/svg+xml');
  await user.page.evaluate(async () => {
    const refused = new Promise((resolve) => addEventListener('securitypolicyviolation', resolve));
    document.head.append(Object.assign(document.createElement('script'), { textContent: 'document.title = "ran"' }));
    if (document.title !== 'ran') await refused;
  });
  assert.equal(await user.page.title(), 'throng');
  forgive(user, /Content Security Policy/);
});

scene('two people share groups and channels', async ({ context, width, ann, bob: name, group }) => {
  const bob = await User.signIn(context, browser, width, name, group.url('general'));
  const club = unique('a/b #1 100%');

  await context.test('a profile is seen by others, and names that look alike are tagged', async () => {
    const twins = [bob.name.toUpperCase(), bob.name.replace('o', 'о')];
    await group.api('POST', 'members', { users: twins });
    await openAccount(ann, 'Edit profile');
    await ann.click('input[aria-label="🦊"]');
    await submit(ann, 'displayName', bob.name);
    await has(ann, '.account .avatar[data-initial="🦊"]');
    for (const sender of [ann.name, bob.name, ...twins]) await group.say('general', sender, 'hello');
    await has(bob, '.message .avatar[data-initial="🦊"]');
    await bob.until('four different tags', () => new Set([...document.querySelectorAll('.message .tag')].map((tag) => tag.textContent)).size === 4);
    await openAccount(ann, 'Edit profile');
    await submit(ann, 'displayName', ann.name);
    await lacks(ann, 'dialog');
  });

  await context.test('a display name is tagged if it is the name of a user who is not shown', async () => {
    const [unseen, copycat] = [unique('cleo'), unique('copycat')];
    // The check relies on the profile that every user gets at sign-in.
    const { data } = await api<{ data: string }>('GET', `../users/${bob.name}/profile`);
    assert.equal(data, '{}');
    await Promise.all([api('PATCH', `../users/${unseen}/profile`, { data }), group.api('POST', 'members', { users: [copycat] })]);
    await api('PATCH', `../users/${copycat}/profile`, { display_name: unseen.toUpperCase() });
    await group.say('general', copycat, 'it is me');
    await bob.sees('.message .name:has(.tag)', unseen.toUpperCase());
  });

  await context.test('a bot is labelled, and a screen reader hears its message', async () => {
    const bot = unique('bot');
    await Promise.all([group.api('POST', 'members', { users: [bot] }), api('PATCH', `../users/${bot}/profile`, { data: '{"bot":true}' })]);
    await group.say('general', bot, '**beep**');
    await bob.sees('.message .label', 'Bot');
    await bob.sees('.timeline > [aria-live=polite]', `${bot}: beep`);
  });

  await context.test('a group is created, found and joined', async () => {
    await choose(ann, 'Add a group or chat', 'Create a group');
    await ann.click('input[name=private]');
    await submit(ann, 'name', club);
    await ann.sees('.heading', club);
    await bob.showList();
    await choose(bob, 'Add a group or chat', 'Create a group');
    await submit(bob, 'name', club);
    await bob.sees('.form-error', 'A group with this name exists already.');
    await dismiss(bob);
    await choose(bob, 'Add a group or chat', 'Browse groups');
    await fill(bob, 'dialog input', club);
    await bob.press(`Join ${club}`);
    await bob.sees('.heading', club);
  });

  await context.test('a group cannot take the name of the user’s own group, or the title of another', async () => {
    await group.api('PATCH', 'profile', { title: `The ${group.name}` });
    for (const name of [club, `the ${group.name}`]) {
      await ann.showList();
      await choose(ann, 'Add a group or chat', 'Create a group');
      await submit(ann, 'name', name);
      await ann.sees('.form-error', 'A group with this name exists already.');
      await dismiss(ann);
    }
  });

  await context.test('a channel is created, unless its name is too long or taken', async () => {
    await ann.showList();
    await ann.press(`Create a channel in ${club}`);
    await submit(ann, 'name', 'é'.repeat(33));
    await ann.sees('.form-error', 'This name is too long.');
    await submit(ann, 'name', '#General');
    await ann.sees('.form-error', 'exists already');
    await submit(ann, 'name', 'q/a #2 %41');
    await ann.sees('main h1', 'q/a #2 %41');
    await has(ann, 'textarea:focus');
    await go(bob, ann.page.url());
    await ann.send('first');
    await bob.sees('.message', 'first');
  });

  await context.test('a private channel is visible only to those who were added', async () => {
    const row = rowOf('secret', club);
    const add = async (typed: string): Promise<void> => {
      await ann.press('Add people');
      await fill(ann, 'input[name=members]', typed);
      if (typed.length < bob.name.length) await ann.click(`.suggested [title="@${bob.name}"]`);
      await has(ann, 'input[name=members]:focus');
      await keys(ann, 'Enter');
      await ann.sees('.panel h2', '2 members');
      await has(bob, row);
    };
    await Promise.all([ann.showList(), bob.showList()]);
    await ann.press(`Create a channel in ${club}`);
    await ann.click('input[name=private]');
    await submit(ann, 'name', 'secret');
    await ann.sees('main h1', 'secret');
    await api('PUT', `${encodeURIComponent(club)}/channels/marker`);
    await has(bob, rowOf('marker', club));
    assert.equal(await bob.page.$(row), null);
    await openMembers(ann);
    await add(bob.name.slice(0, -1).toUpperCase());
    await openMember(ann, bob.name);
    await choose(ann, 'Remove from channel', 'Remove');
    await Promise.all([lacks(bob, row), lacks(ann, 'dialog'), ann.sees('.panel h2', '1 member')]);
    await add(bob.name.replace('b', 'B'));
    await bob.click(row);
    await bob.sees('main h1', 'secret');
    await openMembers(bob);
    await openMember(bob, ann.name);
    assert.deepEqual(await textsOf(bob, '[role=menuitem]'), ['Message', 'Remove from channel', 'Block']);
    await dismiss(bob);
    await bob.press('Close', '.panel');
    await choose(bob, 'Channel actions', 'Leave channel', 'Leave');
    await Promise.all([has(bob, '.at-home'), lacks(bob, row)]);
  });

  await context.test('a group is left, and a link offers to join it', async () => {
    await go(ann, link);
    await choose(ann, `Actions for ${club}`, 'Leave group');
    await ann.sees('dialog', 'without a moderator');
    assert.doesNotMatch((await textsOf(ann, 'dialog')).join(), /roles/);
    await dismiss(ann);
    await choose(bob, `Actions for ${club}`, 'Leave group');
    await has(bob, 'dialog form');
    assert.doesNotMatch((await textsOf(bob, 'dialog')).join(), /moderator/);
    await bob.press('Leave');
    await Promise.all([lacks(bob, rowOf('general', club)), lacks(bob, 'dialog')]);
    await go(bob, [link, encodeURIComponent(club), 'general'].join('/'));
    await bob.press(`Join ${club}`);
    await bob.placed();
    await has(bob, COUNT);
  });

  await context.test('a member can start a direct chat, but not moderate', async () => {
    await openMembers(bob);
    await openMember(bob, ann.name);
    assert.deepEqual(await textsOf(bob, '[role=menuitem]'), ['Message', 'Block']);
    await bob.press('Message');
    await bob.sees('main h1', ann.name);
    await bob.send('just us');
    await go(ann, link);
    await ann.sees(`.row[aria-label="${bob.name}, 1 unread"]`, 'just us');
  });

  await context.test('a direct chat is started from a part of a name', async () => {
    await choose(ann, 'Add a group or chat', 'New direct message');
    await fill(ann, 'dialog input', bob.name.slice(1));
    await ann.click(`.suggested [title="@${bob.name}"]`);
    await ann.press('Open');
    await ann.sees('.message', 'just us');
  });

  await context.test('a direct chat is started, labelled and found by a display name', async () => {
    const name = unique('Cléo Marsh');
    await api('PATCH', `../users/${bob.name}/profile`, { display_name: name });
    await go(ann, link);
    await ann.sees('.row', name);
    await choose(ann, 'Add a group or chat', 'New direct message');
    await submit(ann, 'name', name.toLowerCase());
    await has(ann, `textarea[placeholder="Message ${name}"]`);
    await ann.sees('.heading p', `@${bob.name}`);
    await keys(ann, 'Control+k');
    await ann.type('marsh cleo');
    await lacks(ann, rowOf('general', 'lobby'));
    await ann.sees('.row', name);
  });

  await context.test('only a manager is offered to show a hidden member list', async () => {
    await group.api('PUT', 'roles/everyone', { permissions: ['send'] });
    await go(bob, group.url('other'));
    await bob.sees('main h1', 'other');
    await bob.click('button[title=Members]');
    await bob.sees('.members', 'This group does not show its members.');
    assert.deepEqual(await textsOf(bob, '.members button'), []);
  });
});

scene('the member panel', async ({ context, width, ann, bob, group }) => {
  await context.test('follows joins, as the header does', async () => {
    await openMembers(ann);
    await ann.sees('.panel h2', '2 members');
    const join = (): Promise<unknown> => group.api('POST', 'members', { users: ['newcomer'] });
    // One width awaits the poll. The other stops it, and returns to the window while an older count is in flight.
    if (width === PHONE) {
      ann.page.once('dialog', (dialog) => join().finally(() => dialog.accept()));
      await ann.page.evaluate(async () => {
        Object.defineProperty(document, 'hidden', { value: true });
        dispatchEvent(new Event('focus'));
        // Microtasks send the request. Its answer takes a task, which the alert holds back until after the join.
        for (let turns = 0; turns < 100; turns += 1) await undefined;
        alert();
        dispatchEvent(new Event('focus'));
      });
    } else await join();
    await Promise.all([ann.sees(COUNT, '3'), ann.sees('.panel h2', '3 members'), ann.sees('.members', 'newcomer')]);
  });

  await context.test('finds a member by the display name', async () => {
    await api('PATCH', `../users/${bob}/profile`, { display_name: 'Robert Miller' });
    await fill(ann, '.panel input', 'miller');
    await ann.sees('.members li:only-child', 'Robert Miller');
    await api('PATCH', `../users/${bob}/profile`, { display_name: bob });
  });

  await context.test('lets a moderator mute, unmute and kick', async () => {
    await openMember(ann, bob);
    assert.deepEqual(await textsOf(ann, '[role=menuitem]'), ['Message', 'Change role', 'Hand over the group', 'Mute', 'Kick', 'Ban', 'Block']);
    await choose(ann, 'Mute', 'Apply');
    await ann.sees('.toast', 'is muted');
    await assert.rejects(group.say('general', bob, 'hello'), /muted/);
    await openMember(ann, bob);
    await ann.press('Mute');
    await ann.click('.choices label:last-child');
    await ann.press('Apply');
    await ann.sees('.toast', 'can write again');
    await group.say('general', bob, 'hello');
    await openMember(ann, bob);
    await choose(ann, 'Kick', 'Kick');
    await ann.sees('.members', 'No member has this name.');
    await assert.rejects(group.say('general', bob, 'hello'), /not_member/);
    await ann.press('Close', '.panel');
  });

  await context.test('pages, and finds a member beyond the loaded pages', async () => {
    const users = Array.from({ length: 600 }, (_, index) => `member ${index}`);
    for (const part of [users.slice(0, 300), users.slice(300), ['last one']]) await group.api('POST', 'members', { users: part });
    await openMembers(ann);
    await ann.sees('.panel h2', '603 members');
    await fill(ann, '.panel input', 'last one');
    await ann.sees('.members li', 'last one');
    await keys(ann, 'Control+a', 'Backspace');
    await ann.until('all pages', () => {
      const list = document.querySelector('.members') as HTMLElement;
      list.scrollTop = list.scrollHeight;
      return list.querySelector('ul')?.offsetHeight === 603 * 44;
    });
  });
});

scene('the sidebar', async ({ context, width, ann, bob, group }) => {
  const row = rowOf('other', group.name);

  await context.test('marks a draft, and shows the sender and the start of the last message', async () => {
    await fill(ann, 'textarea', 'unsent');
    await go(ann, link);
    await ann.sees(rowOf('general', group.name), 'Draft unsent');
    await group.say('other', bob, 'bytes', { content_type: 'image/png' });
    await ann.sees(row, `${bob}: Picture`);
    const long = await group.say('other', bob, `**Long** ${'text '.repeat(500)}`);
    await ann.sees(row, `${bob}: Long text`);
    await group.api('PUT', `channels/other/messages/${long}`, { text: `Edited ${'text '.repeat(500)}` });
    await ann.sees(row, `${bob}: Edited text`);
  });

  await context.test('counts mentions apart from unread messages, in narrow badges', async () => {
    await group.say('other', bob, `look, @${ann.name}`, mentioning(ann));
    await has(ann, `${row}[aria-label$="3 unread, 1 mention"]`);
    assert.deepEqual(await textsOf(ann, `${row} b`), ['@1', '3']);
    assert.ok(await ann.page.$eval(`${row} b.count`, (badge) => badge.offsetWidth <= 20));
  });

  await context.test('leads to the list of mentions, and that to the message', async () => {
    await ann.click('a[title=Mentions]');
    await ann.sees('.excerpt', `other · ${group.name}`);
    await has(ann, '.mentioned [aria-label=unread]');
    await ann.click('.excerpt');
    await ann.sees('.message.target', 'look');
    await ann.send('seen');
    await lacks(ann, `${row} .mentions`);
    await go(ann, `${link}/mentions`);
    await has(ann, '.mentioned:not(:has([aria-label=unread]))');
    await go(ann, group.url('other'));
    await ann.placed();
  });

  if (width !== PHONE) {
    await context.test('drops hidden and deleted messages from the list of mentions', async () => {
      const [hidden, deleted] = [await group.say('other', bob, 'to hide', mentioning(ann)), await group.say('other', bob, 'to delete', mentioning(ann))];
      await ann.sees('.message', 'to delete');
      await act(ann, hidden, 'More');
      await choose(ann, 'Hide for me', 'Hide');
      await lacks(ann, 'dialog');
      await lacks(ann, `${row} .mentions`);
      await go(ann, `${link}/mentions`);
      await ann.sees('.excerpt', 'to delete');
      assert.doesNotMatch((await textsOf(ann, '.excerpt')).join(), /to hide/);
      await group.api('POST', `channels/other/messages/${deleted}/recall`);
      await ann.until('one mention', () => document.querySelectorAll('.excerpt').length === 1);
      await go(ann, group.url('other'));
      await ann.placed();
    });

    await context.test('tells the hovered row from the open one, under a header as high as the channel’s', async () => {
      await ann.page.hover(rowOf('general', group.name));
      const colours = await ann.page.$$eval('.row:hover, .row:has([aria-current])', (all) => all.map((one) => getComputedStyle(one).backgroundColor));
      assert.equal(new Set(colours).size, 2);
      assert.equal(new Set(await ann.page.$$eval('header.bar', (all) => all.map((bar) => bar.offsetHeight))).size, 1);
    });
  }

  await context.test('notifies of messages, mentions and direct messages, except in a muted channel', async () => {
    await choose(ann, 'Channel actions', 'Mute for 1 hour');
    await has(ann, '.bar [aria-label^=Muted]');
    await go(ann, link);
    await has(ann, `.at-home ${row}.muted`);
    await recordNotifications(ann);
    await group.say('other', bob, 'muted', mentioning(ann));
    await ann.sees(row, 'muted');
    await group.say('general', bob, 'no mention');
    await notifies(ann, [`New message in general · ${group.name}`]);
    await group.say('general', bob, 'a mention', mentioning(ann));
    await has(ann, `${rowOf('general', group.name)} .mentions`);
    const { group: chat } = await api<{ group: string }>('PUT', `../direct/${ann.name}/${bob}`);
    await api('POST', `${chat}/channels/chat/messages`, { sender: bob, text: 'hello' });
    await has(ann, `.row[aria-label="${bob}, 1 unread"]`);
    await notifies(ann, [`You were mentioned in general · ${group.name}`, `New message from ${bob}`]);
    await api('POST', `${chat}/channels/chat/messages/1-1/recall`);
    await notifies(ann, [`You were mentioned in general · ${group.name}`]);
    await api('POST', `${chat}/channels/chat/messages`, { sender: bob, text: 'hello again' });
    await has(ann, `.row[aria-label="${bob}, 1 unread"]`);
  });

  await context.test('makes direct messages stand out as mentions do, also in the title', async () => {
    const colours = await ann.page.$$eval(`.row[aria-label^="${bob}"] b, ${rowOf('general', group.name)} b`, (all) =>
      all.map((one) => getComputedStyle(one).backgroundColor),
    );
    const [direct, mention, plain] = colours;
    assert.deepEqual([direct === mention, direct === plain], [true, false]);
    await ann.until('a mark in the title', () => /^\(\d+\) @2 throng$/.test(document.title));
  });

  await context.test('pins a channel, and keeps the end of a mute over a reload', async () => {
    await ann.open(group, 'other');
    await choose(ann, 'Channel actions', 'Pin');
    await ann.showList();
    await ann.until(
      'the pinned channel first',
      (row) => document.querySelector('.section')?.textContent === 'Pinned' && document.querySelector('.row')?.matches(row),
      row,
    );
    await ann.open(group, 'other');
    await ann.page.reload();
    await has(ann, '.bar [aria-label^="Muted until"]');
    const { until_ms } = await api<{ until_ms: number }>('GET', `../users/${ann.name}/groups/${group.name}/channels/other/notifications`);
    const end = await ann.page.evaluate((ms) => new Date(ms).toLocaleTimeString(undefined, { timeStyle: 'short' }), until_ms);
    await ann.click(`.bar [aria-label^="Muted until"][aria-label*="${end}"]`);
    await lacks(ann, '.bar [aria-label^=Muted]');
  });
});

scene('addresses', async ({ context, width, ann, bob, group }) => {
  await context.test('survive a reload, and Back and Forward follow them', async () => {
    await ann.open(group, 'other');
    assert.equal(ann.page.url(), group.url('other'));
    await ann.page.reload();
    await ann.sees('main h1', 'other');
    await ann.page.evaluate(() => history.back());
    await (width === PHONE ? has(ann, '.at-home') : ann.sees('main h1', 'general'));
    await ann.page.evaluate(() => history.forward());
    await ann.sees('main h1', 'other');
  });

  await context.test('stay when Back closes a dialog, or a panel that covers the channel', async () => {
    const back = async (closed: string): Promise<void> => {
      await has(ann, closed);
      await ann.page.evaluate(() => history.back());
      await lacks(ann, closed);
      await ann.until('the same address', (url) => location.href === url, group.url('other'));
    };
    await openMembers(ann);
    await openMember(ann, bob);
    await back('dialog');
    if (width === PHONE) await back('.panel');
    await ann.sees('main h1', 'other');
  });

  await context.test('that are malformed lead to the list', async () => {
    for (const path of ['%E0%A4/x', `${'g'.repeat(65)}/x`, 'a%0Ab/c', 'only-a-group']) {
      await go(ann, `${link}/${path}`);
      await has(ann, '.at-home');
      await go(ann, group.url('other', 'no-id'));
      await ann.sees('main h1', 'other');
    }
    await go(ann, group.url('missing'));
    await ann.sees('.closed', 'This channel does not exist');
  });

  await context.test('leave an error behind', async () => {
    await go(ann, group.url('other'));
    await ann.placed();
    await ann.page.evaluate(() => Object.assign(navigator.clipboard, { writeText: () => Promise.reject() }) && undefined);
    await choose(ann, 'Channel actions', 'Copy link');
    await has(ann, '.toast.error');
    await go(ann, link);
    await has(ann, '.at-home');
    assert.deepEqual(await textsOf(ann, '.toast'), []);
  });

  await context.test('may stay: an error expires, unless it has the focus', async () => {
    await go(ann, group.url('other'));
    await ann.placed();
    await choose(ann, 'Channel actions', 'Copy link');
    await has(ann, '.toast.error');
    await ann.page.focus('.toast button');
    assert.deepEqual(await ann.page.$eval('.toast', (toast) => toast.getAnimations().map((one) => one.playState)), ['paused']);
    await ann.page.$eval('.toast', (toast) => toast.getAnimations()[0]?.finish());
    await lacks(ann, '.toast');
  });
});

/** Each channel is indexed in order. A page does not report a backlog of the last seconds, and the Server API cannot be subscribed to. */
async function indexed(group: string, query: string, hits: number): Promise<void> {
  const isIndexed = async (): Promise<boolean> => (await api<{ hits: unknown[] }>('GET', `${group}/search?query=${query}`)).hits.length === hits;
  const deadline = Date.now() + PATIENCE_MS;
  while (!(await isIndexed().catch(() => false)) && Date.now() < deadline) await setTimeout(100);
}

scene('search', async ({ context, width, ann, bob, group }) => {
  await group.api('PUT', 'channels/secret?private=true');
  await group.api('POST', 'channels/secret/access/members', { users: [bob] });
  await group.say('secret', bob, 'A secret needle');
  const old = await group.say('other', bob, `${'so on '.repeat(80)}<b>Néedle</b> 我们去北京吧`);
  for (let batch = 0; batch < 4; batch += 1) await Promise.all(Array.from({ length: 40 }, () => group.say('other', bob, 'hay')));
  const root = await group.say('general', ann.name, 'Any haystack?');
  const { place: reply } = await group.api<{ place: string }>('POST', 'channels/general/messages', { sender: bob, text: 'Two needles', thread: root });
  await group.say('other', bob, 'needles end');
  await indexed(group.name, 'needle*', 4);
  const search = (text: string, field = '.search input'): Promise<void> => fill(ann, field, text).then(() => searched(ann));
  const finds = (...marks: string[]): Promise<void> =>
    ann.until(`${marks}`, (all) => `${Array.from(document.querySelectorAll('.search mark'), (one) => one.textContent)}` === all, `${marks}`);

  await context.test('finds a word that is not loaded as it is typed, and nothing of a private channel', async () => {
    await ann.press('Search');
    await fill(ann, '.search input', 'ne*');
    await ann.sees('.search [role=status]', 'at least 3 characters');
    await search('NEED');
    await finds('needles', 'needles', 'Néedle');
    await ann.sees('.search li:last-child', '<b>Néedle</b>');
    await search('secret');
    await ann.sees('.search [role=status]', 'No results');
  });

  await context.test('leads to a reply in its thread, and back', async () => {
    await search('"two needles"');
    await finds('Two needles');
    await keys(ann, 'Enter');
    await has(ann, `.thread [data-seq="${seqOf(reply)}"].target`);
    await ann.press('Back to results');
    await has(ann, '.search .excerpt:focus');
  });

  await context.test('leads to a Chinese word far back in another channel, and back', async () => {
    await search('北京');
    await finds('北京');
    await ann.click('.search mark');
    await ann.page.waitForSelector('.message.target', { visible: true });
    assert.equal(ann.page.url(), group.url('other', old));
    if (width === PHONE) await ann.press('Back to results');
    await has(ann, '.search .excerpt:focus');
  });

  await context.test('has pages and filters', async () => {
    await search('hay');
    await ann.sees('.search [role=status]', 'The newest 30 results');
    await ann.press('Show more');
    await has(ann, '.search li:nth-child(31) a:focus');
    await ann.press('Sender or date');
    await search(ann.name, 'input[name=sender]');
    await finds('haystack');
    await ann.press('This channel');
    await searched(ann);
    await ann.sees('.search [role=status]', 'No results');
    await keys(ann, 'Escape');
    await has(ann, 'main [aria-label=Search]:focus');
  });
});

test('search finds an imported Slack message, with its thread and its picture', async (context) => {
  const run = promisify(execFile);
  const [group, name, cluster] = [unique('slack'), unique('eve'), process.env['CLUSTER'] ?? ''];
  const history = join(cluster, group);
  await run('python3', ['-B', 'slack.py', 'fixtures/slack/export', '--out', history, '--group', group], { cwd: '../../tools/convert' });
  await run(process.env['THRONG'] ?? 'throng', ['ctl', 'history', 'import', history, '--cluster', cluster, '--finish']);
  await Promise.all([api('POST', `${group}/members`, { users: [name] }), indexed(group, 'zeppelin', 1)]);

  const eve = await User.signIn(context, browser, DESKTOP, name, `${link}/${group}/general`);
  await eve.press('Search');
  await fill(eve, '.search input', 'zeppelin');
  await searched(eve);
  await eve.sees('.search .excerpt .name', 'Ann');
  await eve.click('.search mark');
  await eve.click('.message.target .thread-link');
  await eve.sees('.thread .message', 'Where exactly?');
  await eve.sees('.thread .message', 'On the roof');
  await eve.sees('.thread time', '2023');
  await eve.click('.thread .picture');
  await eve.until('the picture', () => document.querySelector<HTMLImageElement>('dialog img[alt="landing.png"]')?.naturalWidth === 8);
});

scene('the keyboard', async ({ context, width, ann, group }) => {
  const [general, other] = [rowOf('general', group.name), rowOf('other', group.name)];

  await context.test('finds a channel, moves within the list, and opens a row', async () => {
    await has(ann, 'textarea:focus');
    if (width !== PHONE) {
      await fill(ann, '.sidebar input', 'no such channel');
      await keys(ann, 'Escape');
      await Promise.all([has(ann, 'textarea:focus'), has(ann, general)]);
    }
    await keys(ann, 'Control+k');
    await has(ann, '.sidebar input:focus');
    await ann.type(group.name);
    await lacks(ann, rowOf('general', 'lobby'));
    for (const [key, focused] of [
      ['ArrowDown', general],
      ['ArrowDown', other],
      ['Home', '.section'],
      ['End', other],
      ['ArrowUp', general],
    ] as const) {
      await keys(ann, key);
      await has(ann, `${focused}:focus-within`);
    }
    await keys(ann, 'Enter');
    await has(ann, 'textarea:focus');
    assert.equal(await ann.page.$eval('.sidebar input', (input) => input.value), '');
    await keys(ann, 'Alt+ArrowDown');
    await ann.sees('main h1', 'other');
    await has(ann, 'textarea:focus');
  });

  await context.test('stays in a menu or dialog, and returns to its opener', async () => {
    const opener = '[aria-label="Channel actions"]';
    await has(ann, COUNT);
    await ann.page.focus(opener);
    await keys(ann, 'Enter', 'ArrowUp');
    await has(ann, '[role=menuitem]:last-child:focus');
    await keys(ann, 'ArrowDown');
    await ann.sees('[role=menuitem]:focus', 'Edit topic');
    await keys(ann, 'Enter');
    await has(ann, 'dialog:modal input:focus');
    await dismiss(ann);
    await has(ann, `${opener}:focus`);
    await keys(ann, 'Shift+Tab', 'Enter');
    await has(ann, '.panel input:focus');
    await keys(ann, 'Escape');
    await has(ann, '[aria-label=Search]:focus');
  });

  if (width !== PHONE) {
    await context.test('returns from the sidebar to the box', async () => {
      for (const control of [`${general} a`, '.account']) {
        await ann.page.focus(control);
        await keys(ann, 'Escape');
        await has(ann, 'textarea:focus');
      }
    });
  }

  await context.test('returns to the row of the channel that was closed', async () => {
    if (width === PHONE) await ann.press('Back');
    else await go(ann, link);
    await has(ann, `${other}:focus-within`);
  });
});

test('the manifest has no start URL, which would replace the link and its key', () => {
  assert.equal('start_url' in JSON.parse(readFileSync('page/dist/manifest.json', 'utf8')), false);
});
