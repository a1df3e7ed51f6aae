// Notification settings and devices, with one user in two browsers: a desktop and a phone.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Browser } from 'puppeteer-core';
import { quietHoursReader } from '../kit/notifications/quiet.ts';
import type { QuietHours } from '../src/notifications/index.ts';
import { DESKTOP, Group, PHONE, User, unique } from './app.ts';
import { launch, type Told } from './browser.ts';
import { api, link } from './cluster.ts';
import { type Devices, devicesWhen } from './poll.ts';
import { choose, dismiss, fill, go, has, lacks, notifies, openAccount, recordNotifications, rowOf, textsOf } from './shell.ts';

/** Over WebTransport, a stalled browser may lose the reason of a close, and then reconnects as if it had been offline during the sign-out. */
const OVER_WEB_SOCKET: Told = { '/connect': async (truth) => JSON.stringify({ ...(await truth.json()), edges: [] }) };

let browser: Browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

const titled = (user: User, title: string): Promise<void> => user.until(`the title ${title}`, (title) => document.title === title, title);

async function save(user: User): Promise<void> {
  await user.press('Save');
  await lacks(user, 'dialog');
}

test('a failed read of quiet hours gives the last known ones', async () => {
  const hours: QuietHours = { days: ['sat'], start: '22:00', end: '07:00', zone: 'UTC', level: 'none' };
  const responses = [hours, new Error('unavailable'), { ...hours, zone: 'Berlin' }];
  const read = quietHoursReader(async () => {
    const response = responses.shift();
    if (response instanceof Error) throw response;
    return response;
  });
  assert.deepEqual([await read(), await read(), await read()], [hours, hours, undefined]);
});

test('one user in two browsers', async (context) => {
  const [ann, bob] = [unique('ann'), unique('bob')];
  const group = await Group.create([ann, bob], ['general', 'other', 'loud', 'old', 'older']);
  const signIn = (width: number): Promise<User> => User.signIn(context, browser, width, ann, group.url('general'), OVER_WEB_SOCKET);
  const [desk, phone] = await Promise.all([signIn(DESKTOP), signIn(PHONE)]);
  const row = (channel: string): string => rowOf(channel, group.name);
  const settingOf = (path: string): Promise<{ level: string | null; until_ms: number | null }> =>
    api('GET', `../users/${ann}/groups/${group.name}${path}/notifications`);

  await context.test('is two devices, and muting in one changes the other’s title', async () => {
    await Promise.all(['other', 'other', 'loud', 'old'].map((channel) => group.say(channel, bob, 'hello')));
    await Promise.all([desk, phone].map((user) => titled(user, '(4) throng')));
    await desk.page.$eval(row('other'), (row) => row.dispatchEvent(new MouseEvent('contextmenu', { bubbles: true })));
    await desk.press('Mute until I unmute');
    await titled(phone, '(2) throng');
    await desk.page.keyboard.press('Shift');
    await devicesWhen(ann, ({ devices, active }) => devices.length === 2 && active);
  });

  await context.test('migrates the mutes of an earlier version, except over a setting', async () => {
    await api('PUT', `../users/${ann}/groups/${group.name}/channels/loud/notifications`, { level: 'all' });
    const [key, until] = [`throng ${new URL(link).hash.slice(1, 9)} ${ann}\nmutes`, Date.now() + 3_600_000];
    const mutes = Object.fromEntries(['deleted', 'loud', 'old'].map((channel) => [`${group.name}\n${channel}`, until]));
    await desk.page.evaluate((key, mutes) => localStorage.setItem(key, mutes), key, JSON.stringify(mutes));
    await desk.page.evaluate((mutes) => localStorage.setItem('throng quiet', mutes), JSON.stringify({ [`${group.name}\nolder`]: 8.64e15 }));
    await desk.page.reload();
    await desk.until('no local mutes', (key) => localStorage.getItem(key) === '{}', key);
    await titled(phone, '(1) throng');
    assert.deepEqual([(await settingOf('/channels/loud')).level, (await settingOf('/channels/old')).until_ms], ['all', until]);
    const released = await settingOf('/channels/older');
    assert.deepEqual([released.level, released.until_ms, await desk.page.evaluate(() => localStorage.getItem('throng quiet'))], ['none', null, null]);
  });

  await context.test('chooses a level and a default for a group, and sees where a level comes from', async () => {
    await choose(desk, `Actions for ${group.name}`, 'Notifications');
    await desk.click('input[value=mentions]');
    await has(desk, 'select[name=duration]');
    await desk.page.select('select[name=duration]', '8h');
    await desk.page.select('select[name=default]', 'named');
    await save(desk);
    const [own, shared] = await Promise.all([settingOf(''), group.api<{ level: string }>('GET', 'notifications')]);
    assert.deepEqual([own.level, own.until_ms !== null, shared.level], ['mentions', true, 'named']);
    await choose(phone, 'Channel actions', 'Notifications');
    await phone.sees('.note', 'set by your choice for the group');
    await dismiss(phone);
  });

  await context.test('saves nothing if the time zone is unknown', async () => {
    await openAccount(phone, 'Notifications');
    await phone.click('input[value=none]');
    await phone.click('input[name=quiet]');
    await fill(phone, 'input[name=zone]', 'America/Argentina/Buenos_Aires');
    assert.ok(await phone.page.$eval('input[name=zone]', (zone) => zone.scrollWidth <= zone.clientWidth), 'the zone is clipped');
    assert.deepEqual(await textsOf(phone, '[name=quietLevel] option'), ['Mentions', 'Mentions of my name', 'Nothing']);
    await fill(phone, 'input[name=zone]', 'Berlin');
    await phone.press('Save');
    await phone.sees('.form-error', 'This time zone is unknown');
    await phone.shoot('quiet-hours');
    assert.equal((await api<{ level: string | null }>('GET', `../users/${ann}/notifications`)).level, null);
    await dismiss(phone);
  });

  await context.test('is notified in quiet hours only at their level', async () => {
    await openAccount(desk, 'Notifications');
    await desk.click('input[name=quiet]');
    await has(desk, 'input[name=end]');
    // Equal times mean the whole day.
    await desk.page.$eval('input[name=end]', (end) => Object.assign(end, { value: '22:00' }));
    await desk.page.select('select[name=quietLevel]', 'named');
    await save(desk);
    await group.api('PUT', 'roles/everyone', { permissions: ['send', 'mention_all'] });
    // An open channel would read its messages.
    for (const user of [desk, phone]) {
      await go(user, link);
      await has(user, `.at-home ${row('general')}.quiet`);
    }
    await recordNotifications(phone);
    await group.say('loud', bob, 'ordinary');
    await titled(phone, '(2) throng');
    await group.say('loud', bob, 'everybody', { mentions: { all: true } });
    await titled(phone, '(3) @1 throng');
    await group.say('general', bob, 'by name', { mentions: { users: [ann] } });
    await notifies(phone, [`You were mentioned in general · ${group.name}`]);
  });

  await context.test('is warned that a timed level or a mute replaces a channel’s level', async () => {
    const openMenu = (): Promise<boolean> => desk.page.$eval(row('loud'), (row) => row.dispatchEvent(new MouseEvent('contextmenu', { bubbles: true })));
    await openMenu();
    await desk.press('Notifications');
    await has(desk, 'select[name=duration]');
    await desk.page.select('select[name=duration]', '1h');
    await desk.sees('.note', 'This replaces your choice “All messages”');
    await dismiss(desk);
    await openMenu();
    await desk.press('Mute for 1 hour');
    await desk.sees('.toast', 'The mute replaces your choice “All messages”');
    await desk.press('Dismiss');
  });

  await context.test('removes a device, and is signed out by the back end', async () => {
    await openAccount(desk, 'Devices');
    await desk.click('.devices [aria-label^=Remove]');
    await lacks(desk, '.devices [aria-label^=Remove]');
    const { devices } = await api<Devices>('GET', `../users/${ann}/devices`);
    assert.deepEqual(
      await textsOf(desk, '.devices small'),
      devices.map(({ name }) => name),
    );
    assert.match(devices[0]?.name ?? '', /^Chrome on \w+ \w+$/);
    await api('POST', `../users/${ann}/sign-out`);
    await Promise.all([desk, phone].map((user) => user.sees('.choose .note', 'You were signed out')));
  });
});
