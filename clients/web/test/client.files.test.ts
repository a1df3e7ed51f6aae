// Attachments, against scripted edges and an HTTP store on loopback.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { crc32 } from 'node:zlib';
import { withoutLocation } from '../kit/content/metadata.ts';
import { codeNumber } from '../src/errors.ts';
import { type Client, memoryStore, text } from '../src/index.ts';
import { connect, edge, message, until } from './edge.ts';

const DATA = randomBytes(300_000);
const AT = { epoch: 1, seq: 1 };

/** The store answers with `statuses` in turn. It cuts off the download of file 2, and never ends that of file 3. */
async function town(t: TestContext, statuses: number[], capabilities = [129, 131], store = memoryStore()) {
  const state = { object: undefined as Buffer | undefined, entry: message(1, ''), sent: [] as string[], refusal: 0 };
  const server = createServer(async (request, response) => {
    // A cancelled upload aborts its request.
    const body = await buffer(request).catch(() => undefined);
    if (!body) return;
    const status = statuses.shift() ?? 200;
    if (status === 200 && request.headers['if-none-match'] && request.headers['content-length']) state.object = body;
    response.writeHead(status, { 'content-length': DATA.length, location: '/1' });
    if (request.url === '/1') response.end(DATA);
    else response.write(DATA.subarray(0, 10), () => request.url === '/2' && response.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const urlOf = (id: bigint): string => `http://127.0.0.1:${(server.address() as AddressInfo).port}/${id}`;
  edge(({ name, fields }, say) => {
    if (name === 'PrepareUpload' && state.refusal) return say('Error', { request: fields.request, code: state.refusal, class: 'Fatal' });
    if (name === 'PrepareUpload') say('Upload', { ...fields, stored: Boolean(state.object), url: urlOf(1n), headers: [{ name: 'if-none-match', value: '*' }] });
    if (name === 'ReadFiles') say('Files', { ...fields, files: [1n, 2n, 3n].map((id) => ({ id, url: urlOf(id) })) });
    if (name === 'History') say('Page', { request: fields.request, epoch: 1, entries: [state.entry] });
    if (name !== 'Send') return;
    state.sent.push(text(fields.body));
    state.entry.attachments = fields.attachments ?? [];
    say('Ack', { request: fields.request, ...AT });
  }, capabilities);
  const client = connect({ store });
  t.after(() => client.close());
  return { client, state };
}

test('an upload is retried and reports its progress, and readers get its attachment', async (t) => {
  const { client, state } = await town(t, [503]);
  const progress = new Set<number>();
  const file = await client.upload('town', 'a', new File([DATA], `${'报'.repeat(99)}.pdf`), { onProgress: (done) => progress.add(done) });
  assert.deepEqual([state.object, file.name, progress.size > 2, progress.has(DATA.length)], [DATA, `${'报'.repeat(83)}.pdf`, true, true]);
  const attachments = [{ ...file, durationMs: 5, thumbnail: 9n }];
  await client.send('town', 'a', '', { attachments });
  assert.deepEqual((await client.history('town', 'a')).entries[0]?.annotations?.attachments, attachments);
});

test('an upload ends when it is empty or cancelled, and after three failures without following a redirect', async (t) => {
  const { client } = await town(t, [307, 507, 507]);
  const abort = new AbortController();
  await assert.rejects(client.upload('town', 'a', new Blob([])), { code: 'invalid_field' });
  await assert.rejects(client.upload('town', 'a', new Blob([DATA])), { code: 'transfer_failed', message: /HTTP 507$/ });
  await assert.rejects(client.upload('town', 'a', new Blob([DATA]), { signal: abort.signal, onProgress: () => abort.abort() }), { name: 'AbortError' });
});

test('a download streams the file, and fails if it is refused, cut off or cancelled', async (t) => {
  const { client } = await town(t, [403]);
  const abort = new AbortController();
  const read = async (id: bigint, options = {}): Promise<Buffer> => buffer((await client.download('town', 'a', AT, id, options)) as never);
  await assert.rejects(read(1n), { code: 'transfer_failed' });
  assert.deepEqual(await read(1n), DATA);
  await assert.rejects(read(2n), { code: 'transfer_failed' });
  await assert.rejects(read(3n, { signal: abort.signal, onProgress: () => abort.abort() }), { name: 'AbortError' });
  await assert.rejects(read(4n), { code: 'target_unknown' });
});

test('neither an older edge nor an older tab sends a message without its files', async (t) => {
  const store = memoryStore();
  const put = t.mock.method(store, 'put');
  const { client } = await town(t, [], [117], store);
  await assert.rejects(client.send('town', 'a', '', { attachments: [{ id: 1n, name: 'a', mediaType: 'a/b', size: 1 }] }), { code: 'not_supported' });
  assert.ok(put.mock.calls[0]?.arguments[0].refused);
});

const PHOTO = { files: [{ file: new File([DATA], 'cat.jpg', { type: 'image/jpeg' }), width: 4 }] };
const outboxIs = (client: Client, is: () => unknown): Promise<void> => until((listener) => client.on('outgoing', listener), is);

test('a file that was queued offline is uploaded by the next client, and sent once and in order', async (t) => {
  const store = memoryStore();
  const offline = connect({ store, token: () => new Promise(() => {}) });
  await assert.rejects(offline.enqueue('town', 'a', '', { files: [{ file: new Blob([]) }] }), { code: 'invalid_field' });
  await offline.enqueue('town', 'a', 'photo', PHOTO);
  await offline.enqueue('town', 'a', 'text');
  assert.equal(await offline.flush(0), 2);
  offline.close();
  const { client, state } = await town(t, [], undefined, store);
  const attached: unknown[] = [];
  client.on('outgoing', () => attached.push(...(state.entry.attachments ?? []).map(({ name, width }) => `${name} ${width}`)));
  assert.equal(await client.flush(60_000), 0);
  assert.deepEqual([state.sent, state.object, attached[0], await store.outgoing()], [['photo', 'text'], DATA, 'cat.jpg 4', []]);
});

test('a text overtakes a failing upload after a bounded wait, and the upload goes on until it is cancelled', async (t) => {
  const { client, state } = await town(t, Array(100).fill(503));
  const { after } = client.host;
  await client.opened();
  // Ends the wait for the upload at once.
  t.mock.method(client.host, 'after', (ms: number, call: () => void) => after(ms === 10_000 ? 0 : ms, call));
  const key = await client.enqueue('town', 'a', 'photo', PHOTO);
  await client.send('town', 'a', 'text');
  assert.deepEqual([state.sent, await client.flush(0)], [['text'], 1]);
  assert.deepEqual([await client.outbox.cancel(key), client.outbox.all, await client.store.outgoing()], [true, [], []]);
});

test('a message whose upload is refused stays in the outbox with its file, and can be retried', async (t) => {
  const { client, state } = await town(t, []);
  state.refusal = codeNumber('muted');
  const key = await client.enqueue('town', 'a', 'photo', PHOTO);
  assert.deepEqual([await client.flush(60_000), client.outbox.all[0]?.code], [0, 'muted']);
  state.refusal = 0;
  await client.outbox.again(key);
  await outboxIs(client, () => client.outbox.all.length === 0);
  assert.deepEqual([state.sent, state.object], [['photo'], DATA]);
});

test('a file that the store refuses or that is unreadable fails, and does not block the next one', async (t) => {
  const { client, state } = await town(t, [403, 403, 403]);
  const { after } = client.host;
  t.mock.method(client.host, 'after', (ms: number, call: () => void) => after(ms <= 1_500 ? 0 : ms, call));
  const gone = new Blob([DATA]);
  t.mock.method(gone, 'slice', () => ({ arrayBuffer: () => Promise.reject(new DOMException('gone', 'NotFoundError')) }));
  await client.enqueue('town', 'a', 'refused', PHOTO);
  await client.enqueue('town', 'a', 'gone', { files: [{ file: gone }] });
  await client.enqueue('town', 'a', 'photo', PHOTO);
  assert.deepEqual([await client.flush(10_000), state.sent], [0, ['photo']]);
  assert.deepEqual(
    client.outbox.all.map(({ refused }) => refused),
    ['the transfer failed: the store answered HTTP 403', 'the transfer failed: the file is unreadable or has changed'],
  );
});

test('the web app removes the metadata of PNG and WebP, except the orientation', async () => {
  const exif = 'II*\0\x08\0\0\0\x01\0\x12\x01\x03\0\x01\0\0\0\x06\0\0\0\0\0\0\0secret';
  const clean = async (format: string, file: string): Promise<string> =>
    Buffer.from(await (withoutLocation(Buffer.from(file, 'latin1'), format) ?? new Blob()).arrayBuffer()).toString('latin1');
  const png = await clean('png', `..magic.\0\0\0\x20eXIf${exif}.crc\0\0\0\x06iTXtsecret.crc\0\0\0\0IEND.crc`);
  const webp = await clean('webp', `RIFF\x44\0\0\0WEBPVP8 \x02\0\0\0okEXIF\x20\0\0\0${exif}XMP \x06\0\0\0secretsecret`);
  for (const file of [png, webp]) assert.ok(file.includes('\x01\x12\0\x03\0\0\0\x01\0\x06') && !file.includes('secret'), file);
  const chunk = Buffer.from(png, 'latin1').subarray(12);
  assert.equal(chunk.readUInt32BE(30), crc32(chunk.subarray(0, 30)));
});
