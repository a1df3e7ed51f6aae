// Replies, the live lists of a thread and of pins, and read receipts, against scripted edges.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type MessageList, memoryStore } from '../src/index.ts';
import type { Message } from '../src/wire/frames.ts';
import type { Entry, Qualities } from '../src/wire/schema.ts';
import { connect, edge, message, type Say, until } from './edge.ts';

const LIMIT = { timeout: 60_000 };
const PLACE = { group: 'town', channel: 'a' };
const LOG = { group: 'town', channel_name: 'a', channel: 5n, epoch: 1, oldest: 1n };
const ROOT = { epoch: 1, seq: 1 };

const reply = (seq: number): Entry => message(seq, 'reply', { thread_root: 1n, qualities: { uncounted: true } as Qualities });
const seqsOf = ({ messages }: Pick<MessageList, 'messages'>): number[] => messages.map(({ seq }) => seq);
const lists = (list: Pick<MessageList, 'messages' | 'on'>, seqs: number[]): Promise<void> => until(list.on.bind(list), () => `${seqsOf(list)}` === `${seqs}`);

/** A channel with a root and 10,000 replies. An index has pages of two messages. */
async function town(t: TestContext, capabilities = [116, 117, 118, 121], store = memoryStore()) {
  const log = [message(1, 'root'), ...Array.from({ length: 10_000 }, (_, at) => reply(at + 2))];
  const asked: Message[] = [];
  const state = { say: (() => {}) as Say, hidden: [] as bigint[] };
  edge((request, say) => {
    const { name, fields } = request;
    const page = { ...LOG, request: 'request' in fields ? fields.request : 0n, head: log.length };
    const before = (anchor: bigint): Entry[] => log.slice(0, anchor ? Number(anchor) - 1 : undefined);
    state.say = say;
    asked.push(request);
    if (name === 'Subscribe') say('Subscribed', { ...page, seq: log.length });
    if (name === 'ReadHidden') say('Hidden', { ...page, seqs: state.hidden });
    if (name === 'ReadMessages') say('Page', { ...page, entries: log.slice(0, 1) });
    if (name === 'Send') say('Ack', { ...page, seq: log.length + 1 });
    if (name === 'ShareReceipts') say('ReceiptSharing', { ...page, enabled: true, sharing: fields.change !== 2 });
    if (name === 'ReadReceipts') say('Receipts', { ...page, receipts: [{ user: 'bob', seq: 1n }] });
    if (name === 'History') {
      const entries = fields.skip_replies ? log.slice(0, 1) : before(fields.anchor).slice(-fields.limit);
      say('Page', { ...page, entries, prev: (entries[0] as Entry).seq - 1n });
    }
    if (name !== 'ReadIndexed') return;
    const all = before(fields.anchor).filter((one) => (fields.index === 1 ? one.thread_root : one.pinned_ms) && !one.target);
    say('Page', { ...page, entries: all.slice(-2), prev: all.length > 2 ? all.at(-2)?.seq : 0 });
  }, capabilities);
  const client = connect({ store });
  t.after(() => client.close());
  await client.opened();
  const deliver = (fields: Partial<Entry>): void => {
    const entry = message(log.length + 1, '', fields);
    state.say('Deliver', { ...LOG, prev: log.push(entry) - 1, entries: [entry] });
  };
  const sent = <Name extends Message['name']>(name: Name) =>
    asked.filter((one) => one.name === name).map((one) => one.fields) as Extract<Message, { name: Name }>['fields'][];
  return { client, log, state, deliver, sent };
}

test('a reply is never written to an edge without threads, and keeps its root in the store', LIMIT, async (t) => {
  const store = memoryStore();
  const old = await town(t, [], store);
  const fate = await old.client.channel('town', 'a').send('yes', { thread: ROOT });
  assert.deepEqual(['code' in fate && fate.code, old.sent('Send'), old.client.supports('ReadIndexed')], ['not_supported', [], false]);
  old.client.close();

  const { client, sent } = await town(t, undefined, store);
  await client.outbox.again((await store.outgoing())[0]?.key ?? 0n);
  await client.reply('town', 'a', ROOT, 'all of you', { alsoInChannel: true });
  const sends = sent('Send').map(({ thread_epoch, thread_seq, qualities }) => `${thread_epoch}-${thread_seq} ${qualities?.uncounted ?? false}`);
  assert.deepEqual(sends, ['1-1 true', '1-1 false']);
});

test('a chat that hides replies gets past a long thread in one request, and another chat can still load them', LIMIT, async (t) => {
  const { client, sent } = await town(t);
  const chat = client.chat('town', 'a', { hideReplies: true });
  await lists(chat, [1]);
  assert.deepEqual([chat.gaps, sent('History').length], [[], 2]);
  const plain = client.chat('town', 'a');
  assert.deepEqual(plain.gaps, [{ from: 2, to: 9_941 }]);
  await plain.loadOlder();
  assert.deepEqual([plain.messages.length, seqsOf(chat)], [121, [1]]);
});

test('a thread pages, follows its channel, omits hidden replies, and is read again after a skip', LIMIT, async (t) => {
  const { client, log, state, deliver } = await town(t);
  state.hidden = [9_999n];
  const thread = client.threadView('town', 'a', ROOT);
  await lists(thread, [10_000, 10_001]);
  await thread.loadOlder();
  assert.deepEqual([seqsOf(thread), thread.root?.text, thread.hasOlder], [[9_998, 10_000, 10_001], 'root', true]);
  deliver(reply(10_002));
  deliver({ kind: 3, target: 10_000n, hole: 1 });
  log[9_999] = message(10_000, '', { hole: 1, version: 10_003n });
  await lists(thread, [9_998, 10_001, 10_002]);
  log.push(reply(10_004));
  // After `busy` the channel loads no page by itself, so only the index can supply the reply.
  state.say('Skipped', { ...LOG, prev: 10_003, seq: 10_004, messages: 1, reason: 1 });
  await until(thread.on.bind(thread), () => seqsOf(thread).includes(10_004));
});

test('a removed root keeps its summary, which publications update', LIMIT, async (t) => {
  const { client, log, deliver } = await town(t);
  const summary = (replies: bigint) => ({ replies, last_reply: replies + 1n, last_reply_ms: 5n });
  // An uncounted placeholder without replies is hidden as a removed reply.
  Object.assign(log[0] as Entry, summary(10_000n), { pinned_ms: 1n, qualities: { uncounted: true } });
  const chat = client.chat('town', 'a', { hideReplies: true });
  const reaches = (version: number): Promise<void> => until(chat.on.bind(chat), () => chat.messages[0]?.version === version);
  await reaches(0);
  deliver({ kind: 3, target: 1n, hole: 1 });
  await reaches(10_002);
  const replies = { count: 10_000, last: 10_001, lastMs: 5 };
  assert.deepEqual([chat.messages[0]?.hole, chat.messages[0]?.annotations], ['recalled', { editedMs: 0, reactions: [], revision: 0, cleared: 0, replies }]);
  const publication = { kind: 5, target: 1n, hole: 1, sender_number: 0n, client_message_id: 0n };
  deliver({ ...publication, version: 10_002n, ...summary(1n) });
  await reaches(10_003);
  assert.equal(chat.messages[0]?.annotations?.replies?.count, 1);
  deliver({ ...publication, version: 10_003n });
  await lists(chat, []);
});

test('a skip keeps the replies that the user has paged back to', LIMIT, async (t) => {
  const { client, log, state } = await town(t);
  const thread = client.threadView('town', 'a', ROOT);
  while (thread.messages.length < 610) await thread.loadOlder();
  log.push(reply(10_002), reply(10_003));
  state.say('Skipped', { ...LOG, prev: 10_001, seq: 10_003, messages: 2, reason: 1 });
  await until(thread.on.bind(thread), () => seqsOf(thread).includes(10_003));
  // It runs after the reread.
  await thread.loadOlder();
  assert.equal(thread.messages.length, 614);
});

test('the list of pins has all pages, follows publications and removals, and adds nothing to a chat', LIMIT, async (t) => {
  const { client, log, deliver } = await town(t);
  const pin = (seq: number, pinned_ms: bigint): unknown => Object.assign(log[seq - 1] as Entry, { pinned_ms });
  for (const [at, seq] of [30, 10, 20].entries()) pin(seq, BigInt(at + 1));
  assert.deepEqual(seqsOf({ messages: await client.pins('town', 'a') }), [20, 10, 30]);
  const pins = client.pinsView('town', 'a');
  await lists(pins, [20, 10, 30]);
  pin(40, 4n);
  deliver({ kind: 5, target: 40n, pinned_ms: 4n });
  await lists(pins, [40, 20, 10, 30]);
  deliver({ kind: 5, target: 10n });
  deliver({ kind: 4, target: 20n, hole: 2 });
  await lists(pins, [40, 30]);
  assert.ok(!seqsOf(pins.channel).includes(30));
});

test('a cursor that does not advance ends the list of pins', LIMIT, async (t) => {
  let reads = 0;
  edge(
    ({ name, fields }, say) => {
      if (name === 'ReadIndexed') say('Page', { ...LOG, request: fields.request, head: 9, prev: ++reads < 10 ? 5 : 0 });
    },
    [117],
  );
  const client = connect({});
  t.after(() => client.close());
  assert.deepEqual([await client.pins('town', 'a'), reads], [[], 2]);
});

test('handles share a watch of receipts, which a single read keeps and opting in renews', LIMIT, async (t) => {
  const { client, state, sent } = await town(t);
  const [one, other] = [client.liveReceipts('town', 'a'), client.liveReceipts('town', 'a')];
  const shows = (wanted: string): Promise<void> => until(other.on, () => other.receipts.map(({ user, read }) => `${user} ${read.seq}`).join() === wanted);
  const change = (user: string, seq: bigint, epoch = 1): void => state.say('ReceiptsChanged', { ...PLACE, epoch, receipts: [{ user, seq }] });
  await shows('bob 1');
  one.close();
  assert.deepEqual(await client.receipts('town', 'a'), [{ user: 'bob', read: ROOT }]);
  change('al', 7n);
  await shows('al 7,bob 1');
  change('bob', 0n);
  await shows('al 7');
  change('cy', 2n, 2);
  await shows('cy 2');
  state.say('ReceiptsChanged', { ...PLACE, epoch: 2, ended: true });
  await shows('');
  assert.deepEqual(await client.shareReceipts(true), { enabled: true, sharing: true });
  await shows('bob 1');
  other.close();
  await client.receipts('town', 'a');
  assert.deepEqual(
    sent('ReadReceipts').map(({ watch }) => watch),
    [true, true, true, false, false],
  );
});
