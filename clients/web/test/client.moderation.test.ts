// Bans, reports, and sends under word lists and a pre-send hook, against scripted edges.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memoryStore, text } from '../src/index.ts';
import { names } from '../src/wire/flat.ts';
import type { Attachment } from '../src/wire/schema.ts';
import { ANN, connect, edge, message, until } from './edge.ts';

const LIMIT = { timeout: 10_000 };
const CAPABILITIES = [101, 102, 104, 105, 107, 108];

test('a ban is permanent only without an end, and a retried ban does not overtake its lifting', LIMIT, async (t) => {
  const seen: unknown[] = [];
  edge(({ name, fields }, say) => {
    if (name === 'Unban' && seen.push(fields.user)) say('Done', fields);
    if (name !== 'Ban') return;
    const { request, until_ms, delete_messages_s } = fields;
    if (seen.push([until_ms, delete_messages_s]) === 1) say('Error', { request, code: 500, class: 'Retryable', retry_after_ms: 1 });
    else say('Fenced', { request });
  }, CAPABILITIES);
  const client = connect();
  t.after(() => client.close());
  await Promise.all([client.ban('town', 'eve', { deleteMessagesSeconds: 60 }), client.unban('town', 'eve'), client.ban('town', 'eve', { until: new Date(0) })]);
  assert.deepEqual(seen, [[0n, 60], [0n, 60], 'eve', [1n, 0]]);
});

test('bans and reports are read across empty pages, up to a limit', LIMIT, async (t) => {
  const report = { channel: 'a', epoch: 1, seq: 4n, reported_ms: 5n, reasons: Uint8Array.of(1, 200) };
  edge(({ name, fields }, say) => {
    if (name === 'ReadBans') {
      const bans = [[{ user: 'eve', until_ms: 0n }], [], [{ user: 'mal', until_ms: 9n }]][Number(fields.after)];
      say('Bans', { request: fields.request, bans, next: (fields.after + 1n) % 3n });
    }
    if (name === 'ReadReports') say('Reports', { request: fields.request, ...(fields.cursor ? { reports: [report, report] } : { next: 'more' }) });
  }, CAPABILITIES);
  const client = connect();
  t.after(() => client.close());
  const eve = { user: 'eve', until: undefined };
  assert.deepEqual([await client.bans('town'), await client.bans('town', { limit: 1 })], [[eve, { user: 'mal', until: new Date(9) }], [eve]]);
  const read = { channel: 'a', position: { epoch: 1, seq: 4 }, time: new Date(5), reasons: ['spam', 'other'] };
  assert.deepEqual([await client.reports('town'), await client.reports('town', { limit: 1 })], [[read, read], [read]]);
});

test('a send under review keeps its key and its turn, and a rejected one fails once with the reason', LIMIT, async (t) => {
  const attempts: string[] = [];
  edge(({ name, fields }, say) => {
    if (name !== 'Send') return;
    const { request, body, client_message_id } = fields;
    const count = attempts.push(`${client_message_id} ${text(body)}`);
    if (count < 3) say('Error', { request, code: 410, class: 'Retryable', retry_after_ms: 1 });
    else if (count === 3) say('Error', { request, code: 409, class: 'Fatal', message: 'no links' });
    else say('Ack', { request, seq: 1 });
  });
  const client = connect();
  t.after(() => client.close());
  const rejected = assert.rejects(client.send('town', 'a', 'bad', { id: 1 }), { code: 'rejected', message: 'no links' });
  await Promise.all([rejected, client.send('town', 'a', 'good', { id: 2 })]);
  assert.deepEqual([attempts, await client.store.outgoing()], [['1 bad', '1 bad', '1 bad', '2 good'], []]);
});

test('sanctions carry a reason, and reports their sender, evidence and files', LIMIT, async (t) => {
  const seen: unknown[] = [];
  const warn = t.mock.method(console, 'warn');
  const body = new TextEncoder().encode('buy');
  const copy = {
    versions: [{ reported_ms: 5n, body, truncated: true }],
    content_type: 'ad',
    attachments: [{ id: 3n, name: 'a', media_type: 'a/b', size: 2n } as Attachment],
  };
  edge(
    ({ name, fields }, say) => {
      if ((name === 'Kick' || name === 'Mute' || name === 'Ban') && seen.push(fields.reason)) say('Fenced', { request: fields.request });
      if (name === 'ReadBans') say('Bans', { request: fields.request, bans: [{ user: 'eve', until_ms: 0n, by: 'ann', reason: 'ads', locked: true }] });
      if (name === 'ReadFiles' && seen.push(fields.reported)) say('Files', { request: fields.request, files: [{ id: 3n, url: 'https://files/3' }] });
      if (name !== 'ReadReports') return;
      seen.push([...(fields.reasons ?? [])], fields.sender);
      say('Reports', {
        request: fields.request,
        reports: [{ channel: 'a', epoch: 1, seq: 4n, reported_ms: 5n, reasons: Uint8Array.of(1), sender: 'eve', ...copy }],
      });
    },
    [...CAPABILITIES, names.indexOf('ReadFiles')],
  );
  const client = connect();
  t.after(() => client.close());
  await client.kick('town', 'eve', { reason: 'one' });
  await client.mute('town', 'eve', 1_000, { reason: 'two' });
  await client.ban('town', 'eve', { reason: 'three' });
  await assert.rejects(client.kick('town', 'eve', { reason: 'é'.repeat(257) }), { code: 'invalid_field' });
  assert.deepEqual(await client.bans('town'), [{ user: 'eve', until: undefined, by: 'ann', reason: 'ads', locked: true }]);
  const [report] = await client.reports('town', { reasons: ['spam', 'other'], sender: 'eve' });
  const versions = [{ reportedAt: new Date(5), body, text: 'buy', truncated: true }];
  assert.deepEqual(
    [report?.sender, report?.evidence],
    ['eve', { versions, contentType: 'ad', attachments: [{ id: 3n, name: 'a', mediaType: 'a/b', size: 2 }] }],
  );
  assert.equal((await client.reportedFileUrls('town', 'a', { epoch: 1, seq: 4 })).urls.get(3n), 'https://files/3');
  assert.deepEqual(seen, ['one', 'two', 'three', [1, 0], 'eve', true]);
  assert.equal(warn.mock.callCount(), 0);
});

for (const refused of ['Authenticate', 'Send']) {
  test(`a suspension at ${refused} closes the client, and a later one sends its outbox`, LIMIT, async (t) => {
    const [store, why] = [memoryStore(), 'the user is suspended'];
    let [isSuspended, logins] = [true, 0];
    edge(({ name, fields }, say) => {
      const request = 'request' in fields ? fields.request : 0n;
      if (name === 'Authenticate') logins += 1;
      if (name === refused && isSuspended) say('Error', { request, code: 203, class: 'Fatal', message: why });
      else if (name === 'Send') say('Ack', { request, seq: 1 });
      return name === refused && isSuspended;
    });
    const client = connect({ store });
    await assert.rejects(client.send('town', 'a', 'hello'), { code: 'closed', message: why });
    assert.deepEqual([client.state, logins], [{ is: 'closed', why, code: 'suspended' }, 1]);
    assert.deepEqual(
      (await store.outgoing()).map((pending) => pending.refused),
      [undefined],
    );
    isSuspended = false;
    const later = connect({ store });
    t.after(() => later.close());
    assert.deepEqual([await later.flush(5_000), await store.outgoing()], [0, []]);
  });
}

for (const order of [
  ['Ack', 'Deliver'],
  ['Deliver', 'Ack'],
] as const) {
  test(`the sender sees the stored text after ${order.join(' and ')}`, LIMIT, async (t) => {
    const log = { channel: 5n, epoch: 1 };
    edge(({ name, fields }, say) => {
      if (name === 'Subscribe') say('Subscribed', { ...log, request: fields.request, group: 'town', channel_name: 'a', seq: 1n, head: 1n });
      if (name === 'ReadHidden') say('Hidden', { request: fields.request, epoch: 1 });
      if (name === 'History') say('Page', { ...log, request: fields.request, head: 1n, oldest: 1n, entries: [message(1, 'hello')] });
      if (name !== 'Send') return;
      const entries = [message(2, '**** it', { sender: 'ann', sender_number: ANN, client_message_id: fields.client_message_id })];
      for (const frame of order) say(frame, { ...log, request: fields.request, seq: 2n, prev: 1n, oldest: 1n, entries });
    });
    const client = connect();
    t.after(() => client.close());
    const chat = client.chat('town', 'a');
    const shows = (count: number): Promise<void> => until(chat.on.bind(chat), () => chat.messages.length === count);
    await shows(1);
    await Promise.all([chat.channel.send('darn it'), shows(2)]);
    assert.deepEqual([chat.messages[1]?.text, chat.outgoing], ['**** it', []]);
  });
}
