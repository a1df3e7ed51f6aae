// Push notifications, from a core node through the test's push service to the service worker in Chromium.
import assert from 'node:assert/strict';
import { after, before, type TestContext, test } from 'node:test';
import type { Browser } from 'puppeteer-core';
import { DESKTOP, Group, User, unique } from './app.ts';
import { launch, serveBuiltServiceWorker, type Told } from './browser.ts';
import { api, link } from './cluster.ts';
import { devicesWhen, poll } from './poll.ts';
import { AppWorker, PushService, type Subscription } from './push.ts';
import { dismiss, has, openAccount, recordNotifications, submit } from './shell.ts';

/** No other host resolves, so the browser cannot reach its vendor's push service. */
const LOOPBACK_ONLY = ['--disable-background-networking', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1'];
const SWITCH = '[role=switch]';

const service = new PushService();
const [ann, bob] = [unique('ann'), unique('bob')];
let browser: Browser;
let group: Group;
let worker: AppWorker;

before(async () => {
  [browser, group] = await Promise.all([launch('chrome', LOOPBACK_ONLY), Group.create([bob, ann], ['general', 'a b', 'other']), service.listen()]);
  await Promise.all([serveBuiltServiceWorker(browser), permit('granted')]);
});
after(() => {
  service.close();
  return browser.close();
});

const permit = (state: 'granted' | 'denied'): Promise<void> => browser.setPermission(new URL(link).origin, { permission: { name: 'notifications' }, state });

/** Opens a tab in the default profile, because private ones have no notifications. */
async function visit(context: TestContext, name: string, url: string, told?: Told): Promise<User> {
  const page = await browser.newPage();
  await service.serve(page);
  return User.visitIn(context, page, DESKTOP, name, url, told);
}

const subscriptionOf = (user: User): Promise<Subscription | null> => user.page.evaluate(() => JSON.parse(localStorage.getItem('test subscription') ?? 'null'));

const setOffline = (user: User, isOffline: boolean): Promise<void> =>
  user.page.evaluate((text) => localStorage.setItem('test offline', text), isOffline ? 'yes' : '');

/** Waits until the cluster has this push address for a user, or none. */
const registers = (name: string, subscription: Subscription | null): Promise<unknown> =>
  devicesWhen(name, ({ devices }) => devices.map((one) => one.token_hint).join('') === (subscription?.endpoint.slice(-4) ?? ''));

async function flip(user: User, isOn: boolean): Promise<void> {
  await user.click(`${SWITCH}:enabled`);
  await has(user, `${SWITCH}[aria-checked=${isOn}][aria-busy=false]`);
}

const isKnownToWorker = (user: User): Promise<void> =>
  user.until('its lock', async () => (await navigator.locks.query()).held?.some(({ name }) => name?.startsWith('throng push window')));

/** Ends the subscription, as a push service may. */
async function lapse(user: User): Promise<void> {
  await isKnownToWorker(user);
  await user.page.evaluate(() => localStorage.removeItem('test subscription'));
  await worker.reportSubscriptionChange();
}

/** Passes the cluster's next push with a text to the service worker. */
async function relay(text: string): Promise<void> {
  await worker.deliver((await service.next(text)).text);
}

const shows = (...wanted: string[]): Promise<unknown> =>
  poll(
    () => worker.shown(),
    (shown) => shown.join() === wanted.join(),
  );

test('push notifications', async (context) => {
  let serverKey: string | null | undefined;
  const told: Told = { '/connect': async (truth) => JSON.stringify({ ...(await truth.json()), ...(serverKey !== undefined && { web_push_key: serverKey }) }) };
  let user = await visit(context, ann, group.url('general'), told);
  await submit(user, 'name', ann);
  await user.placed();

  await context.test('may go to an installed app', async () => {
    const devTools = await user.page.createCDPSession();
    const { installabilityErrors } = await devTools.send('Page.getInstallabilityErrors');
    // The manifest omits `start_url` on purpose. That only keeps Chromium from suggesting the installation.
    assert.deepEqual(
      installabilityErrors.map((error) => error.errorId),
      ['start-url-not-valid'],
    );
  });

  await context.test('cannot be turned on without browser support, a server key, permission or a push service', async () => {
    const isRefused = async (reason: string): Promise<void> => {
      await openAccount(user, 'Notifications');
      await user.sees(`.push:has(${SWITCH}:disabled)`, reason);
      await dismiss(user);
    };
    await user.page.evaluate(() => Object.assign(window, { real: PushManager, PushManager: undefined }));
    await isRefused('does not support');
    await user.page.evaluate(() => Object.assign(window, { PushManager: Reflect.get(window, 'real') }));
    serverKey = null;
    await permit('denied');
    await isRefused('throng up --web-push');
    serverKey = undefined;
    await isRefused('permission');
    await permit('granted');
    await openAccount(user, 'Notifications');
    await setOffline(user, true);
    await user.click(`${SWITCH}:enabled`);
    await user.sees(`.push:has([aria-checked=false]) [role=alert]`, 'could not subscribe');
    await user.shoot('push-failed');
    await setOffline(user, false);
  });

  await context.test('show one notification with the tab closed, which a second push replaces', async () => {
    await flip(user, true);
    await user.shoot('push-on');
    const subscription = (await subscriptionOf(user)) as Subscription;
    worker = await AppWorker.attach(browser);
    await user.page.close();
    await devicesWhen(ann, ({ active }) => !active);
    // Earlier messages would not be pushed.
    await poll(
      () => api<{ workers: { state: string }[] }>('GET', '../push/status'),
      ({ workers }) => workers.every(({ state }) => state === 'running'),
    );
    await group.say('a%20b', bob, 'Lunch?');
    const { endpoint, authorization, text } = await service.next('Lunch?');
    assert.deepEqual([endpoint, authorization.split('k=')[1]], [subscription.endpoint, Buffer.from(subscription.key).toString('base64url')]);
    await worker.deliver(text);
    await shows(`${bob}: Lunch? (alert)`);
    await group.say('a%20b', bob, 'Pizza 🍕');
    await relay('Pizza');
    await shows(`${bob}: Pizza 🍕 (alert)`);
    assert.equal(await worker.badge(), 2);
  });

  await context.test('open their message in a new tab, and obsolete ones close at the start', async () => {
    const place = await group.say('other', bob, 'Mistake');
    // Its own id keeps this notification beside the first, and out of the withdrawal's reach.
    await worker.deliver(JSON.stringify({ ...JSON.parse((await service.next('Mistake')).text), id: 'other', body: 'Gone' }));
    await group.api('POST', `channels/other/messages/${place}/recall`);
    // The withdrawal has the id of the first notification, which shows another message and so stays.
    await relay('"withdraw":"removed"');
    await shows('Gone (alert)', `${bob}: Pizza 🍕 (silent)`);
    user = await visit(context, ann, (await worker.click('Pizza')) as string, told);
    await user.sees('.message.target', 'Pizza');
    assert.equal(user.page.url(), group.url('a%20b', '1-2'));
    await shows();
  });

  await context.test('replace those of an open window, open their message there, and close when it is read', async () => {
    await recordNotifications(user);
    // A report of activity that arrived after the wait for its end would hold the pushes back for 75 s.
    await user.page.keyboard.press('Shift');
    await devicesWhen(ann, ({ active }) => active);
    await user.page.evaluate(() => dispatchEvent(new Event('blur')));
    await devicesWhen(ann, ({ active }) => !active);
    await group.say('general', bob, 'Hello');
    await relay('Hello');
    await group.say('general', bob, 'Ann?', { mentions: { users: [ann] } });
    await relay('Ann?');
    await shows(`${bob} mentioned you: Ann? (alert)`, `${bob}: Hello (alert)`);
    await user.until('both in the title', () => document.title.includes('@1'));
    assert.equal(await user.page.evaluate(() => Reflect.get(window, 'shown').size), 0);
    await user.page.evaluate(() => Reflect.deleteProperty(document, 'hasFocus'));
    await isKnownToWorker(user);
    assert.equal(await worker.click('Ann?'), 'focused');
    await user.sees('.message.target', 'Ann?');
    await shows();
  });

  await context.test('lead to a reply, and stay until its thread is read', async () => {
    const root = await group.say('general', ann, 'Who has the key?');
    await user.page.evaluate(() => dispatchEvent(new Event('blur')));
    await devicesWhen(ann, ({ active }) => !active);
    const { place } = await group.api<{ place: string }>('POST', 'channels/general/messages', { sender: bob, text: 'I have it', thread: root });
    await user.sees('.thread-link', '1 unread');
    await relay('I have it');
    await api('PUT', `../users/${ann}/groups/${group.name}/channels/general/read`, {});
    await user.page.reload();
    await isKnownToWorker(user);
    await user.sees('.thread-link', '1 unread');
    assert.equal(await worker.click('I have it'), 'focused');
    await user.sees('.thread .message.target', 'I have it');
    assert.equal(user.page.url(), group.url('general', `thread/${root}/${place}`));
    await has(user, '.threads-row:not(.has-unread)');
    await user.press('Close', '.thread');
  });

  await context.test('are withdrawn silently, and show something even if malformed', async () => {
    const push = { id: 'tag', group: group.name, channel: 'other', epoch: 1, seq: 9, title: 'other' };
    await worker.deliver(JSON.stringify({ ...push, body: 'Secret' }));
    await worker.deliver(JSON.stringify({ ...push, body: 'Removed', withdraw: 'removed' }));
    await shows('Removed (silent)');
    await worker.deliver(JSON.stringify({ ...push, body: 'Read', withdraw: 'read' }));
    for (const malformed of ['', '{"id": 7}']) {
      await worker.deliver(malformed);
      await shows('You may have new messages. (alert)');
    }
  });

  await context.test('survive a new server key and a lapsed subscription', async () => {
    const renewedAfter = async (change: () => Promise<unknown>): Promise<Subscription> => {
      const before = await subscriptionOf(user);
      await change();
      const renewed = await poll(
        () => subscriptionOf(user),
        (now) => now !== null && now.endpoint !== before?.endpoint,
      );
      await registers(ann, renewed);
      return renewed as Subscription;
    };
    serverKey = '-_8';
    assert.deepEqual((await renewedAfter(() => user.page.reload())).key, [251, 255]);
    await renewedAfter(() => lapse(user));
  });

  await context.test('end for a user who is replaced, turns them off, cannot renew them or signs out', async () => {
    const old = await subscriptionOf(user);
    await user.page.close();
    user = await visit(context, bob, group.url('general'));
    await submit(user, 'name', bob);
    await user.placed();
    await openAccount(user, 'Notifications');
    await user.sees('.push', `those of ${ann}`);
    await flip(user, true);
    await registers(ann, null);
    await shows();
    assert.notEqual((await subscriptionOf(user))?.endpoint, old?.endpoint);
    await registers(bob, await subscriptionOf(user));
    await flip(user, false);
    await registers(bob, null);
    assert.equal(await subscriptionOf(user), null);
    await flip(user, true);
    await setOffline(user, true);
    await lapse(user);
    await user.sees('.toast', 'Push notifications were turned off');
    await registers(bob, null);
    await setOffline(user, false);
    await flip(user, true);
    await dismiss(user);
    await openAccount(user, 'Sign out');
    await has(user, 'form.choose');
    await devicesWhen(bob, ({ devices }) => devices.length === 0);
    assert.equal(await subscriptionOf(user), null);
    assert.equal(await user.page.evaluate((key) => JSON.stringify({ ...localStorage }).includes(key), new URL(link).hash.slice(1)), false);
  });

  await context.test('end at the sign-in screen if a subscription has outlived the sign-out', async () => {
    await user.page.evaluate(() => localStorage.setItem('test subscription', JSON.stringify({ endpoint: 'late' })));
    await user.page.reload();
    await has(user, 'form.choose');
    await poll(
      () => subscriptionOf(user),
      (left) => left === null,
    );
  });
});
