// The store, the lifecycle and the replaced globals of the React Native entry point. react-native/check.sh runs it in Hermes.
import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import { type TestContext, test } from 'node:test';
import { decode, encode, UriFile } from '../src/react-native/codec.ts';
import * as globals from '../src/react-native/globals.ts';
import { type Client, type MmkvLike, type NativeOptions, nativeFile, openClient } from '../src/react-native/index.ts';
import { edge, until } from './edge.ts';

/** A phone whose MMKV holds `capacity` characters, and an edge that acknowledges all messages. */
function phone(t: TestContext, capabilities?: number[]) {
  const events = new EventEmitter();
  const self = {
    items: new Map<string, string>(),
    capacity: 1e6,
    isReadable: true,
    isErasable: true,
    tokens: 0,
    sent: [] as string[],
    read: [] as number[],
    errors: [] as string[],
    events,
    open,
  };
  const storage: MmkvLike = {
    getString: (key) => (self.isReadable ? self.items.get(key) : assert.fail('I/O error')),
    set: (key, value) => ([...self.items.values(), value].join('').length > self.capacity ? assert.fail('disk full') : self.items.set(key, value)),
    remove: (key) => (self.isErasable ? self.items.delete(key) : assert.fail('I/O error')),
    getAllKeys: () => [...self.items.keys()],
  };
  edge(({ name, fields }, say) => {
    if (name === 'PrepareUpload') say('Upload', { ...fields, url: 'http://127.0.0.1/file' });
    if (name === 'MarkRead') self.read.push(Number(fields.seq));
    if (name === 'MarkRead') say('ReadUpTo', fields);
    if (name === 'ReadList' || name === 'Subscribe') say('Error', { request: fields.request, code: 303 });
    if (name === 'Send') say('Ack', { request: fields.request, epoch: 1, seq: self.sent.push(Buffer.from(fields.body).toString()) });
  }, capabilities);
  async function open(currentState: string, more: Partial<NativeOptions> = {}) {
    const listen = (name: string, listener: (state: never) => void): (() => void) => {
      events.on(name, listener as () => void);
      return () => events.off(name, listener as () => void);
    };
    const client = await openClient({
      ...{ user: 'ann', addresses: { webSockets: ['ws://edge/'] }, token: () => `token ${++self.tokens}`, storage },
      appState: { currentState, addEventListener: (name, listener) => ({ remove: listen(name, listener) }) },
      netInfo: { fetch: async () => ({ isConnected: true }), addEventListener: (listener) => listen('network', listener) },
      onStorageError: ({ code }) => self.errors.push(code),
      ...more,
    });
    t.after(() => client.close());
    return client;
  }
  return self;
}

const reaches = (client: Client, code: string): Promise<void> =>
  until(
    (listener) => client.on('state', listener),
    () => 'code' in client.state && client.state.code === code,
  );

test('the codec keeps all stored types, and detects damage', () => {
  const value = {
    ...{ key: 2n ** 64n - 1n, body: Uint8Array.from({ length: 9_000 }, (_, index) => index), absent: undefined, lookalike: ['bigint', '1'] },
    nested: new Map([[1n, new Set([null, Number.POSITIVE_INFINITY, new Date(5), '\ud800', new UriFile('file:///a', 'a', 'image/png', 3)])]]),
    ...JSON.parse('{"__proto__":"an extension"}'),
  };
  assert.deepEqual(decode(encode(value)), value);
  for (const damaged of ['', encode(value).slice(0, -1), encode(value).replace('18446', '18447')]) assert.throws(() => decode(damaged));
});

test('the UTF-8 decoder agrees with TextDecoder', () => {
  const edges = [0x41, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbb, 0xbf, 0xc1, 0xc2, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xf5];
  const inputs = Array.from({ length: 16 ** 4 }, (_, digits) => Uint8Array.from([0, 4, 8, 12], (shift) => edges[(digits >> shift) & 15] as number));
  const [real, ours] = [new TextDecoder(), new globals.TextDecoder()];
  for (const data of [...inputs, Buffer.from('é😀'.repeat(5_000))]) assert.equal(ours.decode(data), real.decode(data));
  assert.equal(ours.decode(Buffer.from('a😀').subarray(0, 4), { stream: true }), 'a');
  const strict = new globals.TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  assert.equal(strict.decode(Buffer.from('\ufeff\ufffd')), '\ufeff\ufffd');
  assert.throws(() => strict.decode(Uint8Array.of(0xed, 0xa0, 0x80)));
});

test('ids are unique without crypto', () => {
  assert.equal(new Set(globals.crypto.getRandomValues(new BigUint64Array(10_000))).size, 10_000);
});

test('a client connects only in the foreground or for a flush, and only with a network', async (t) => {
  const device = phone(t);
  const client = await device.open('background');
  await client.enqueue('den', 'a', 'flushed');
  await reaches(client, 'background');
  assert.equal(device.tokens, 0);
  assert.equal(await client.flush(10_000), 0);
  await reaches(client, 'background');

  device.events.emit('network', { isConnected: false });
  device.events.emit('change', 'active');
  await reaches(client, 'offline');
  assert.equal(device.tokens, 1);
  device.events.emit('network', { isConnected: true });
  await client.opened();

  // The second position would wait for a timer.
  client.chat('den', 'a');
  for (const seq of [1, 2]) client.hasRead('den', 'a', { epoch: 1, seq });
  const sent = client.send('den', 'a', 'then locked');
  device.events.emit('change', 'background');
  await Promise.all([sent, reaches(client, 'background')]);
  assert.deepEqual([device.sent, device.read, device.tokens], [['flushed', 'then locked'], [1, 2], 2]);
  client.close();
  assert.deepEqual(device.events.eventNames(), []);
});

test('pending messages outlast a full, unreadable or damaged storage', async (t) => {
  const device = phone(t);
  const first = await device.open('background');
  await first.store.set('messages den\na', 'cached'.repeat(1_000));
  device.capacity = 6_100;
  await first.enqueue('den', 'a', 'evicts the cache');
  const damaged = await first.enqueue('den', 'a', 'damaged');
  assert.deepEqual([await first.store.get('messages den\na'), device.errors], [undefined, []]);
  device.capacity = 0;
  await first.enqueue('den', 'a', 'saved later');
  assert.deepEqual(device.errors.splice(0), ['storage_failed']);
  device.capacity = 1e6;
  await first.store.set('list', undefined);
  first.close();

  device.items.set(`throng/users/ann/outbox/${damaged}`, '{"cut');
  device.items.set('throng/users/ann/values/user', '');
  device.isReadable = false;
  const second = await device.open('background');
  assert.equal(await second.flush(0), 0);
  second.close();
  assert.deepEqual(new Set(device.errors.splice(0)), new Set(['storage_failed']));

  device.isReadable = true;
  const third = await device.open('active');
  assert.equal(await third.flush(10_000), 0);
  assert.deepEqual([device.sent, device.errors, third.device], [['evicts the cache', 'saved later'], ['storage_damaged', 'storage_damaged'], first.device]);
});

test('users share the device id and nothing else', async (t) => {
  const device = phone(t);
  const ann = await device.open('background');
  await ann.enqueue('den', 'a', 'private');
  const bob = await device.open('active', { user: 'bob' });
  // The edge takes every token for one of ann.
  await reaches(bob, 'other_user');
  await bob.signOutLocally();
  assert.deepEqual([bob.device, device.sent, device.items.size], [ann.device, [], 2]);
  await ann.signOutLocally();
  assert.deepEqual([...device.items.keys()], ['throng/device']);
  assert.notEqual((await phone(t).open('background')).device, ann.device);
});

test('a file that the store cannot keep is refused', async (t) => {
  const client = await phone(t).open('background');
  for (const file of [new Blob(['a']), await nativeFile({ bytes: new Uint8Array(2 ** 20 + 1) })])
    await assert.rejects(client.enqueue('den', 'a', '', { files: [{ file }] }), { code: 'invalid_field' });
});

test('a queued file that is gone or has another size is refused, but one in an outage is not', async (t) => {
  const sizes: Record<string, number> = { 'file:///grown': 6, 'file:///intact': 3 };
  const device = phone(t, [129, 131]);
  /** Reads the files of `sizes`, and fails all uploads. */
  class Request {
    upload = {};
    status = 0;
    url = '';
    response = {};
    onload?: () => void;
    onerror?: () => void;
    onloadend?: () => void;
    open(_: string, url: string): void {
      this.url = url;
    }
    abort(): void {}
    send(): void {
      this.response = { size: sizes[this.url] };
      (sizes[this.url] ? this.onload : this.onerror)?.();
      this.onloadend?.();
    }
  }
  Object.assign(globalThis, { XMLHttpRequest: Request });
  t.after(() => Reflect.deleteProperty(globalThis, 'XMLHttpRequest'));
  const client = await device.open('active');
  const { after } = client.host;
  t.mock.method(client.host, 'after', (ms: number, call: () => void) => after(ms <= 1_500 ? 0 : ms, call));
  const fileAt = (uri: string) => nativeFile({ uri, size: 3 });
  for (const uri of ['file:///gone', 'file:///grown']) await client.enqueue('den', 'a', uri, { files: [{ file: await fileAt(uri) }] });
  assert.deepEqual([await client.flush(10_000), client.outbox.all.map(({ code }) => code)], [0, ['transfer_failed', 'transfer_failed']]);
  await assert.rejects(client.upload('den', 'a', await fileAt('file:///intact')), { code: 'transfer_failed', isTemporary: true });
});

test('a failed sign-out can be repeated', async (t) => {
  const device = phone(t);
  const client = await device.open('background');
  await client.enqueue('den', 'a', 'private');
  device.isErasable = false;
  await assert.rejects(client.signOutLocally(), { code: 'storage_failed' });
  device.isErasable = true;
  await client.signOutLocally();
  assert.deepEqual([...device.items.keys()], ['throng/device']);
});

test('closing a client repeats its failed writes', async (t) => {
  const device = phone(t);
  const first = await device.open('background');
  device.capacity = 0;
  await first.enqueue('den', 'a', 'kept');
  device.capacity = 1e6;
  first.close();
  await (await device.open('active')).flush(10_000);
  assert.deepEqual(device.sent, ['kept']);
});

test('a user has one open client per storage', async (t) => {
  const device = phone(t);
  const [first, second] = [device.open('background'), device.open('background')];
  await assert.rejects(second, { code: 'invalid_field', message: /open client/ });
  (await first).close();
  await device.open('background');
});

test('NetInfo is checked, and not waited for', async (t) => {
  const device = phone(t);
  await assert.rejects(device.open('active', { netInfo: {} as never }), { code: 'invalid_field' });
  const client = await device.open('active', { netInfo: { fetch: () => new Promise(() => {}), addEventListener: () => () => {} } });
  await client.opened();
});
