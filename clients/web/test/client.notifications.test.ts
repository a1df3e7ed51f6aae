// Levels in the list, settings, devices, sign-out and activity, against mock edges. The vectors test the decision function.
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { type TestContext, test } from 'node:test';
import { withQuietHours } from '../kit/notifications/quiet.ts';
import { defaultDevice } from '../src/device.ts';
import { ChannelList, type Client, type Options, type Preferences } from '../src/index.ts';
import { IDLE_AFTER_MS } from '../src/notifications/activity.ts';
import { decide, localTime, notifier, type QuietHours } from '../src/notifications/index.ts';
import type { Fields, List, ListNews, Messages } from '../src/wire/schema.ts';
import { ANN, connect, edge, type Say, until } from './edge.ts';

const REQUESTS = [78, 80, 81, 82, 83, 85, 86];
const WRITES = /^(SetNotifications|SetQuietHours|RegisterDevice|RemoveDevice|SetActivity)$/;

/** A client, and an edge that records and confirms its writes. */
class Scene extends EventEmitter {
  readonly writes: { name: string; fields: object }[] = [];
  readonly client: Client;
  say: Say = () => {};
  /** The error code with which writes are refused, if any. */
  refusal = 0;

  constructor(t: TestContext, requests = REQUESTS, options: Partial<Options> = {}) {
    super();
    edge(({ name, fields }, say) => {
      this.say = say;
      if (name === 'Authenticate') say('Capabilities', { requests });
      if (name === 'ReadGroups') say('Groups', { request: fields.request });
      if (!WRITES.test(name)) return;
      const { request } = fields as { request: bigint };
      if (this.refusal) say('Error', { request, code: this.refusal, class: 'Fatal' });
      else say('Done', { request });
      this.writes.push({ name, fields });
      this.emit('write');
    });
    this.client = connect({ device: 'laptop', ...options });
    t.after(() => this.client.close());
  }

  last<Name extends keyof Messages>(name: Name): Messages[Name] {
    return this.writes.findLast((one) => one.name === name)?.fields as Messages[Name];
  }
}

/** The group is at `named`. Its channel `a` has 5 unread messages, of which 3 are mentions and 2 name the user. */
function list(): List {
  const rows = Uint8Array.of(0x80, 2, 0, 1, 97, 1, 9, 1, 5, 3, 0, 0, 2, 5, 0, 2);
  const groups = [{ group: 'town', title: '', capped: false, peer: '', whole: true, rows, level: 2, rule: 5, until_ms: 0n }];
  return {
    request: 0n,
    version: Buffer.from('v'),
    now_s: 0n,
    others: false,
    all: [],
    groups,
    more: false,
    truncated: false,
    partial: false,
    removed: [],
    reset: false,
  };
}

/** One message after `from` that mentions everybody. */
function mentionAll(channel: string, from: number): ListNews {
  const rows = Uint8Array.of(0, 1, channel.charCodeAt(0), 1, from, 1, 1, 1, 1, 8 * 3 + 2, 0);
  return { group: 'town', now_s: 0n, shard: 1, index: BigInt(from + 1), rows, personal: false };
}

test('a stored list keeps its levels, a new channel has its group’s, and reading resets the mentions by name', () => {
  const before = new ChannelList();
  before.buildRequest(true, true);
  before.apply(list());
  const held = new ChannelList();
  held.restore(structuredClone(before.persisted));
  assert.equal(held.badge, 2);
  held.applyUpdate(mentionAll('b', 0), ANN);
  assert.deepEqual([held.get('town', 'b')?.level, held.get('town', 'b')?.mentions, held.badge], ['named', 1, 2]);
  held.hasRead({ group: 'town', channel: 'a', epoch: 1, seq: 9n, generation: 0 });
  held.applyUpdate(mentionAll('a', 9), ANN);
  assert.deepEqual([held.get('town', 'a')?.mentions, held.badge], [1, 0]);
  assert.equal(held.buildRequest(true, true).version?.length, 1);
});

test('a list that was stored without levels counts everything, and starts over to get them', () => {
  const row = { group: 'town', channel: 'a', unread: 4, mentions: 1 };
  const held = new ChannelList();
  held.restore({ version: Buffer.from('old'), titles: new Map(), groups: new Map([['town', new Map([['a', row as never]])]]) });
  assert.deepEqual([held.get('town', 'a')?.level, held.badge], ['all', 4]);
  assert.deepEqual([held.buildRequest(true, false).version?.length, held.buildRequest(true, true).version], [3, undefined]);
});

test('quiet hours follow the wall clock across midnight and both daylight-saving changes', () => {
  const quietHours: QuietHours = { days: ['sat'], start: '22:00', end: '02:30', zone: 'Europe/Berlin', level: 'none' };
  const isQuiet = (time: string): boolean => !decide({ quietHours }, 'named', new Date(`${time}Z`)).notify;
  assert.deepEqual(localTime('Europe/Berlin', new Date('2026-03-28T23:00Z')), { day: 6, minute: 0 });
  // The clock jumps from 02:00 to 03:00, and in October back.
  assert.deepEqual(['2026-03-28T20:59', '2026-03-28T21:00', '2026-03-29T00:59', '2026-03-29T01:00'].map(isQuiet), [false, true, true, false]);
  assert.deepEqual(['2026-10-25T00:29', '2026-10-25T00:30', '2026-10-25T01:00', '2026-10-25T01:30'].map(isQuiet), [true, false, true, false]);
});

test('bad arguments are refused before anything is sent', async (t) => {
  const scene = new Scene(t);
  const api = notifier(scene.client);
  const calls: [string, Promise<void>][] = [
    ['scope', api.setNotifications({ group: '' }, 'none')],
    ['scope', api.setNotifications('town' as never, 'none')],
    ['channel', api.setNotifications({ group: 'town', channel: '' }, 'none')],
    ['level', api.setNotifications('global', 'loud' as never)],
    ['level', api.setDefaultNotifications('town', undefined, 'loud' as never)],
    ['until', api.setNotifications('global', { level: 'none', until: new Date('never') })],
    ['until', api.setNotifications('global', { level: 'none', until: '5' as never })],
    ['forMs', api.setNotifications('global', { level: 'none', forMs: 0 })],
    ['forMs', api.setNotifications('global', { level: 'none', forMs: 5, until: new Date() })],
    ['setting', api.setNotifications('global', { level: 'none', untilMs: 5 } as never)],
    ['scope', api.setNotifications({ group: 'town', channelName: 'a' } as never, 'none')],
    ['hours', api.setQuietHours({ start: '22:00', end: '07:00', timeZone: 'UTC' } as never)],
    ['device', api.registerDevice({ hide_previews: true } as never)],
    ['subscription', api.registerDevice({ endpoint: 'https://push.example/1', hidePreviews: true })],
    ['start', api.setQuietHours({ start: '24:00', end: '07:00' })],
    ['days', api.setQuietHours({ start: '22:00', end: '07:00', days: [] })],
    ['p256dh', api.registerDevice({ provider: 'fcm', token: 't', keys: { p256dh: '!', auth: 'AA' } })],
    ['name', api.removeDevice('')],
  ];
  await Promise.all(calls.map(([field, call]) => assert.rejects(call, { code: 'invalid_field', message: new RegExp(`^${field} must`) })));
  await api.setNotifications('global', { level: 'none', until: new Date(0) });
  assert.deepEqual([scene.writes.length, scene.last('SetNotifications').until_ms], [1, 1n]);
});

test('`until` is a time, `forMs` a duration, and `null` removes', async (t) => {
  const scene = new Scene(t);
  const api = notifier(scene.client);
  const now = 1_800_000_000_000;
  await scene.client.opened();
  t.mock.getter(scene.client, 'now', () => now);
  for (const end of [{ until: now + 5 }, { until: new Date(now + 5) }, { forMs: 5 }]) {
    await api.setNotifications('global', { level: 'none', ...end });
    assert.equal(scene.last('SetNotifications').until_ms, BigInt(now + 5));
  }
  await Promise.all([api.setNotifications('global', null), api.setQuietHours(null)]);
  assert.deepEqual([scene.last('SetNotifications').level, scene.last('SetQuietHours').hours], [0, null]);
});

test('the decision function refuses an unknown kind of message, and unknown preferences', () => {
  for (const kind of ['mentions', undefined, { text: 'hi' }])
    assert.throws(() => decide({}, kind as never), { code: 'invalid_field', message: /^message must/ });
  assert.throws(() => decide({ app_default: 'none' } as never, 'ordinary'), { code: 'invalid_field', message: /^preferences must be without app_default/ });
});

test('a direct chat ignores `mentions` and `named`, unless the user has chosen them for it', () => {
  for (const level of ['none', 'named', 'mentions', 'all'] as const) {
    const quietHours: QuietHours = { days: ['thu'], start: '00:00', end: '00:00', zone: 'UTC', level };
    const notifies = (preferences: Preferences): boolean => decide({ ...preferences, direct: true }, 'ordinary', new Date(0)).notify;
    const general = [{ channelDefault: level }, { groupDefault: level }, { appDefault: level }, { global: { level } }, { quietHours }];
    assert.deepEqual(general.map(notifies), Array(5).fill(level !== 'none'), level);
    assert.deepEqual([{ channel: { level } }, { group: { level } }].map(notifies), Array(2).fill(level === 'all'), level);
  }
  assert.deepEqual(decide({ direct: true, groupDefault: 'named', appDefault: 'none' }, 'named'), { notify: false, rule: 'app_default' });
  assert.deepEqual(decide({ direct: true, appDefault: 'all' }, 'ordinary'), { notify: true, rule: 'app_default' });
});

test('in a direct chat, the decision function agrees with the level that the cluster reports', async (t) => {
  let result: Fields<Messages['Notifications']> = { level: 4, rule: 0 };
  edge(({ name, fields }, say) => void (name === 'ReadNotifications' && say('Notifications', { request: fields.request, ...result })), REQUESTS);
  const client = connect();
  t.after(() => client.close());
  const decision = async (): Promise<object> => decide(await client.notifications({ group: '~direct~7~8', channel: 'chat' }), 'ordinary');
  assert.deepEqual(await decision(), { notify: true, rule: 'small_group' });
  result = { level: 1, rule: 7, global_level: 1 };
  assert.deepEqual(await decision(), { notify: false, rule: 'global_level' });
  result = { level: 1, rule: 2, app_default: 1 };
  assert.deepEqual(await decision(), { notify: false, rule: 'app_default' });
  // Before cluster version 4.
  result = { level: 3, rule: 2, app_default: 3 };
  assert.deepEqual(await decision(), { notify: false, rule: 'app_default' });
  result = { level: 3, rule: 8, quiet_hours: { days: 127, start: 0, end: 0, zone: 'UTC', level: 3 } };
  assert.deepEqual(await decision(), { notify: false, rule: 'quiet_hours' });
});

test('the app announces a direct message in quiet hours, unless their level is `none`', () => {
  const notifies = (group: string, level: QuietHours['level']): boolean => {
    const hours: QuietHours = { days: ['thu'], start: '00:00', end: '00:00', zone: 'UTC', level };
    return decide(withQuietHours(group, { level: 'all' }, hours), 'ordinary', new Date(0)).notify;
  };
  assert.deepEqual([notifies('~direct~7~8', 'named'), notifies('~direct~7~8', 'none'), notifies('town', 'named')], [true, false, false]);
});

test('a PushSubscription is registered as it is, or as JSON', async (t) => {
  const scene = new Scene(t);
  const [p256dh, auth] = [Buffer.concat([Buffer.of(4), Buffer.alloc(64, 0xfb)]), Buffer.alloc(16, 0xff)];
  const json = { endpoint: 'https://push.example/1', keys: { p256dh: p256dh.toString('base64url'), auth: auth.toString('base64url') } };
  const subscription = { endpoint: json.endpoint, toJSON: () => json } as unknown as PushSubscription;
  for (const device of [subscription, json, { subscription }]) {
    await notifier(scene.client).registerDevice(device);
    const sent = scene.last('RegisterDevice');
    assert.deepEqual([sent.provider, sent.token, Buffer.from(sent.p256dh), Buffer.from(sent.auth)], ['webpush', json.endpoint, p256dh, auth]);
  }
});

test('the default name outside a page cannot be registered', async (t) => {
  const scene = new Scene(t, REQUESTS, { device: undefined as never });
  await assert.rejects(notifier(scene.client).registerDevice({ provider: 'fcm', token: 't' }), { code: 'invalid_field', message: /^device must be unique/ });
  await notifier(scene.client).registerDevice({ name: 'phone' });
  assert.deepEqual([scene.writes.length, scene.last('RegisterDevice').name], [1, 'phone']);
});

test('sign-out closes the client and erases its store only once the device is removed', async (t) => {
  const scene = new Scene(t);
  scene.refusal = 303;
  await assert.rejects(notifier(scene.client).signOut(), { code: 'forbidden' });
  assert.equal(scene.client.state.is, 'open');
  const { store } = scene.client;
  assert.ok(await store.get('user'));
  scene.refusal = 0;
  await notifier(scene.client).signOut();
  assert.deepEqual([scene.last('RemoveDevice').name, scene.client.state.is], ['laptop', 'closed']);
  await scene.client.store.set('late', 1);
  assert.deepEqual([await store.get('user'), await store.get('late')], [undefined, undefined]);
});

test('an older edge gets no activity, refuses settings, and lets the user sign out', async (t) => {
  const { client, writes } = new Scene(t, []);
  notifier(client).setActive(true);
  await assert.rejects(notifier(client).setNotifications('global', 'none'), { code: 'not_supported' });
  await notifier(client).signOut();
  assert.deepEqual([writes, client.state.is], [[], 'closed']);
});

test('a sign-out by the back end closes the client, although it could get a new token', async (t) => {
  edge(({ name }, say) => {
    if (name !== 'ReadList') return;
    say('Error', { code: 200, class: 'Fatal', message: 'signed out' });
    return true;
  });
  let fetched = 0;
  const client = connect({ token: () => `token ${++fetched}` });
  const chat = client.chat('town', 'a');
  let told: string | undefined;
  chat.on(() => {
    told = chat.error?.message;
  });
  t.after(() => client.close());
  await until(
    (listener) => client.on('state', listener),
    () => client.state.is === 'closed' || fetched > 1,
  );
  assert.deepEqual([fetched, client.state], [1, { is: 'closed', code: 'token_invalid', why: 'signed out' }]);
  assert.deepEqual([chat.error?.code, told], ['closed', 'signed out']);
});

test('only changes of activity are sent, again after a reconnect, and input lapses', async (t) => {
  const scene = new Scene(t);
  const { client } = scene;
  const sent = (): boolean[] => scene.writes.map(({ fields }) => (fields as Messages['SetActivity']).active);
  await client.opened();
  let [now, lapse] = [0, (): void => {}];
  const { after } = client.host;
  t.mock.method(performance, 'now', () => now);
  const timers = t.mock.method(client.host, 'after');
  const input = async (): Promise<void> => {
    notifier(client).setActive(true);
    await client.groups();
  };
  notifier(client).setActive(false);
  timers.mock.mockImplementationOnce((_: number, call: () => void) => {
    lapse = call;
    return () => {};
  });
  await input();
  now = IDLE_AFTER_MS - 1;
  await input();
  assert.deepEqual(sent(), [true]);
  scene.say('Drain', {});
  await once(scene, 'write');
  assert.deepEqual(sent(), [true, true]);

  now = IDLE_AFTER_MS;
  timers.mock.mockImplementationOnce((ms: number) => after(ms, () => {}));
  lapse();
  await client.groups();
  assert.deepEqual(sent(), [true, true]);
  now = 2 * IDLE_AFTER_MS;
  lapse();
  await client.groups();
  assert.deepEqual(sent(), [true, true, false]);
});

test('a browser keeps its device name in storage, or else for the life of the page', (t) => {
  assert.equal(defaultDevice(), 'web');
  const stored = new Map<string, string>();
  const provide = (name: string, get: () => unknown): void => {
    Object.defineProperty(globalThis, name, { get, configurable: true });
    t.after(() => Reflect.deleteProperty(globalThis, name));
  };
  provide('document', () => ({}));
  provide('localStorage', () => assert.fail('blocked'));
  const name = defaultDevice();
  assert.match(name, /^web-\w+$/);
  assert.equal(defaultDevice(), name);
  provide('localStorage', () => ({ getItem: (key: string) => stored.get(key) ?? null, setItem: (key: string, value: string) => stored.set(key, value) }));
  assert.deepEqual([defaultDevice(), [...stored.values()]], [name, [name]]);
  for (const key of stored.keys()) stored.set(key, 'web-other-tab');
  assert.equal(defaultDevice(), 'web-other-tab');
});
