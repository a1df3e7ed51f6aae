// Cancellation, streams, snapshots and shared views, against mock edges.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Chat, type Client, memoryStore, type Options, reactions, type Subscription } from '../src/index.ts';
import type { Message } from '../src/wire/frames.ts';
import type { Entry } from '../src/wire/schema.ts';
import { ANN, connect, edge, message, type Say, until } from './edge.ts';

const PLACE = { channel: 5n, epoch: 3 };
const at = (seq: number): { epoch: number; seq: number } => ({ epoch: PLACE.epoch, seq });

function open(t: TestContext, options?: Partial<Options>): Client {
  const client = connect(options);
  t.after(() => client.close());
  return client;
}

/** An edge with one channel. `override` may answer a request itself, and then returns `true`. */
class Log {
  readonly requests: Message[] = [];
  say: Say = () => {};
  private subscription = 0n;

  constructor(
    readonly entries: Entry[] = [],
    override: (asked: Message, say: Say) => unknown = () => false,
  ) {
    edge((asked, say) => {
      this.say = say;
      if (asked.name !== 'Ping') this.requests.push(asked);
      if (!override(asked, say)) this.answer(asked);
    });
  }

  count(name: Message['name']): number {
    return this.requests.filter((one) => one.name === name).length;
  }

  append(...entries: Entry[]): void {
    const prev = this.entries.length;
    this.entries.push(...entries);
    if (this.subscription) this.deliver(prev);
  }

  end(code: number): void {
    this.say('Ended', { ...PLACE, request: this.subscription, seq: this.entries.length, code });
  }

  private deliver(after: number): void {
    for (let prev = after; prev < this.entries.length; prev += 300) this.say('Deliver', { ...PLACE, prev, entries: this.entries.slice(prev, prev + 300) });
  }

  private answer({ name, fields }: Message): void {
    const head = this.entries.length;
    if (name === 'ReadHidden') this.say('Hidden', { ...PLACE, request: fields.request });
    if (name === 'ReadGroups') this.say('Groups', { request: fields.request });
    if (name === 'History') this.say('Page', { ...PLACE, request: fields.request, head, entries: this.entries });
    if (name === 'Unsubscribe') {
      this.subscription = 0n;
      this.say('Done', { request: fields.request });
    }
    if (name === 'Subscribe') {
      const seq = fields.epoch ? Number(fields.seq) : head;
      this.subscription = fields.request;
      this.say('Subscribed', { ...PLACE, request: fields.request, group: 'g', channel_name: 'c', head, seq, start: fields.epoch ? 'Resumed' : 'Head' });
      this.deliver(seq);
    }
  }
}

const shows = (chat: Chat, is: () => unknown): Promise<void> => until((listener) => chat.on(listener), is);

async function take(events: Subscription, count: number): Promise<unknown[]> {
  const taken = [];
  while (taken.length < count) {
    const { value } = await events.next();
    taken.push(value.type === 'entry' ? value.entry.seq : value.code);
  }
  return taken;
}

test('an aborted signal stops every kind of call before it sends anything', async (t) => {
  const log = new Log();
  const client = open(t);
  await client.opened();
  const options = { signal: AbortSignal.abort(new Error('stop')) };
  const calls = [
    client.opened(options),
    client.join('g', options),
    client.send('g', 'c', 'text', options),
    client.channel('g', 'c').send('text', options),
    client.channel('g', 'c').older(5, options),
    client.react('g', 'c', at(1), '👍', options),
    client.history('g', 'c', options),
    client.subscribe('g', 'c', options),
    client.follow('g', 'c', undefined, options).next(),
    client.signal('g', 'c', 'call', '', options),
    client.signals(options).next(),
    client.pin('g', 'c', true, options),
    client.markUnread('g', 'c', at(1), options),
    client.markAllRead(options),
    client.profile('bob', options),
  ];
  await Promise.all(calls.map((call) => assert.rejects(call, { message: 'stop' })));
  await client.groups();
  assert.deepEqual(log.requests.map((one) => one.name).sort(), ['Authenticate', 'ReadGroups', 'ReadList']);
});

test('a request that is aborted offline is never sent, but a message is', async (t) => {
  const log = new Log([], ({ name, fields }, say) => name === 'Send' && say('Ack', { ...PLACE, request: fields.request, seq: 1n }));
  const client = open(t);
  const controller = new AbortController();
  const calls = [client.kick('g', 'bob', controller), client.leave('g', controller), client.send('g', 'c', 'first', controller)];
  controller.abort();
  await Promise.all(calls.map((call) => assert.rejects(call, { name: 'AbortError' })));
  await client.send('g', 'c', 'second');
  assert.deepEqual([log.count('Kick'), log.count('Leave'), log.count('Send')], [0, 0, 2]);
});

test('a write waits for an aborted one that is still in flight', async (t) => {
  const controller = new AbortController();
  let finish = (): void => {};
  const log = new Log([], ({ name, fields }, say) => {
    if (name === 'Leave') say('Done', { request: fields.request });
    if (name !== 'Join') return;
    finish = () => say('Done', { request: fields.request });
    controller.abort();
  });
  const client = open(t);
  await assert.rejects(client.join('g', controller), { name: 'AbortError' });
  const left = client.leave('g');
  await client.groups();
  assert.equal(log.count('Leave'), 0);
  finish();
  await left;
});

test('a refused send has a code, and stays only in a view', async (t) => {
  new Log([], ({ name, fields }, say) => name === 'Send' && say('Error', { request: fields.request, code: 307, class: 'Fatal', message: 'hush' }));
  const client = open(t);
  const channel = client.channel('g', 'c');
  await assert.rejects(client.send('g', 'c', 'dropped'), { code: 'muted' });
  await assert.rejects(client.send('g', 'c', new Uint8Array(300_000)), { code: 'message_too_large' });
  await assert.rejects(client.send('g', 'c', '', { quote: at(Number.NaN) }), { code: 'invalid_field' });
  assert.deepEqual(await client.store.outgoing(), []);
  const fate = channel.send('kept');
  const pending = channel.outgoing;
  assert.equal(channel.outgoing, pending);
  assert.deepEqual(await fate, { refused: 'hush', code: 'muted', isTooOld: false });
  assert.deepEqual([pending[0]?.code, channel.outgoing[0]?.code, channel.outgoing.length], [undefined, 'muted', 1]);
});

test('sends with the same id each get their ack, in one channel or in two', async (t) => {
  const stored = new Set<string>();
  const log: Log = new Log([], ({ name, fields }, say) => {
    if (name !== 'Send') return;
    const repeat = stored.has(fields.channel);
    stored.add(fields.channel);
    if (!repeat && fields.channel === 'c') log.append(message(1, 'one', { sender_number: ANN, client_message_id: fields.client_message_id }));
    say('Ack', { ...PLACE, request: fields.request, seq: 1n, repeat });
  });
  const client = open(t);
  await client.subscribe('g', 'c');
  const chat = client.chat('g', 'c');
  const sent = await Promise.all(['c', 'c', 'd'].map((channel) => client.send('g', channel, 'one', { id: 7 })));
  const repeats = sent.map((one) => one.repeat);
  assert.deepEqual(repeats, [false, true, false]);
  await shows(chat, () => chat.messages[0]?.id === 7n && client.outbox.all.length === 0);
});

test('closing the client ends its streams and waiting sends', async (t) => {
  new Log();
  const client = open(t);
  const streams = [await client.subscribe('g', 'c'), client.follow('g', 'c'), client.signals(), client.profileChanges(), client.channelList()];
  const ends = streams.map((stream) => stream.next());
  const sent = assert.rejects(client.send('g', 'c', 'unanswered'), { code: 'closed' });
  client.close();
  for (const end of await Promise.all([...ends, client.signals().next()])) assert.equal(end.done, true);
  await sent;
});

test('a subscription pauses for a slow consumer, and loses nothing', async (t) => {
  const log = new Log();
  const client = open(t);
  const events = await client.subscribe('g', 'c');
  const seqs = Array.from({ length: 2_500 }, (_, index) => index + 1);
  log.append(...seqs.map((seq) => message(seq, '')));
  await client.groups();
  assert.equal(log.count('Unsubscribe'), 1);
  assert.deepEqual(await take(events, seqs.length), seqs);
});

test('a stored subscription resumes after the last processed event', async (t) => {
  const log = new Log([message(1, '')]);
  const store = memoryStore();
  const first = await open(t, { store }).subscribe('g', 'c', { from: 'stored' });
  log.append(message(2, ''), message(3, ''), message(4, ''));
  assert.deepEqual(await take(first, 2), [2, 3]);
  first.close();
  const second = await open(t, { store }).subscribe('g', 'c', { from: 'stored' });
  assert.deepEqual([second.start, await take(second, 2)], [at(2), [3, 4]]);
});

test('all subscriptions of a channel end with the code, and a refused one rejects', async (t) => {
  const log = new Log([], ({ name, fields }, say) => {
    if (name !== 'Subscribe' || fields.channel === 'c') return false;
    say('Error', { request: fields.request, code: 301, class: 'Fatal' });
    return true;
  });
  const client = open(t);
  await assert.rejects(client.subscribe('g', 'secret'), { code: 'channel_unknown' });
  const chat = client.chat('g', 'c');
  const both = [await client.subscribe('g', 'c'), await client.subscribe('g', 'c')];
  log.end(302);
  for (const events of both) assert.deepEqual([await take(events, 1), (await events.next()).done], [['not_member'], true]);
  await shows(chat, () => chat.error?.code === 'not_member');
});

test('a channel stays open until its last chat is closed', async (t) => {
  const log = new Log([message(1, 'one')]);
  const client = open(t);
  const [one, other] = [client.chat('g', 'c'), client.chat('g', 'c')];
  await shows(one, () => one.messages.length === 1);
  one.close();
  one.close();
  one.channel.close();
  log.append(message(2, 'two'));
  await shows(other, () => other.messages.length === 2);
  other.close();
  await client.groups();
  assert.deepEqual([log.count('Subscribe'), log.count('Unsubscribe')], [1, 1]);
});

test('a chat reads past pages without a message, up to a bound', async (t) => {
  const entries = Array.from({ length: 9_000 }, (_, at) => message(at + 1, '', [7_000, 8_000].includes(at + 1) ? {} : { kind: 5, target: 1n }));
  const limits: number[] = [];
  new Log(entries, ({ name, fields }, say) => {
    if (name !== 'History') return false;
    limits.push(fields.limit);
    const end = Number(fields.anchor || 9_001) - 1;
    const prev = Math.max(0, end - fields.limit);
    say('Page', { ...PLACE, request: fields.request, head: 9_000, prev, entries: entries.slice(prev, end) });
    return true;
  });
  const chat = open(t).chat('g', 'c');
  await shows(chat, () => chat.messages.length === 1);
  assert.deepEqual(limits.splice(0), [60, 300, 300, 300, 300]);
  await chat.loadOlder();
  assert.deepEqual([chat.messages.length, limits.splice(0).length], [2, 4]);
  await chat.loadOlder();
  assert.deepEqual([chat.gaps.length, limits.length], [1, 20]);
});

test('a chat skips a run of publications, which is no gap and is never loaded', async (t) => {
  const entries = Array.from({ length: 9_000 }, (_, at) => message(at + 1, '', at < 400 ? {} : { kind: 5, target: 400n }));
  const log = new Log(entries, ({ name, fields }, say) => {
    if (name !== 'History') return false;
    const end = Math.min(Number(fields.anchor || 9_001) - 1, fields.skip_publications ? 400 : 9_000);
    const prev = Math.max(0, end - fields.limit);
    say('Page', { ...PLACE, request: fields.request, head: 9_000, prev, entries: entries.slice(prev, end) });
    return true;
  });
  const client = open(t);
  const chat = client.chat('g', 'c');
  await shows(chat, () => chat.messages.length > 0);
  await Promise.all([chat.channel.newer(400), chat.channel.older(5_000)]);
  assert.deepEqual([chat.gaps, chat.channel.timeline.isLoaded(401), log.count('History')], [[{ from: 1, to: 100 }], false, 2]);
  assert.equal((await client.history('g', 'c', { before: 5_000, limit: 1, skipPublications: true })).entries[0]?.seq, 400);
});

test('snapshots keep their identity until they change, and then stay as they were', async (t) => {
  const log = new Log([message(1, 'one'), message(2, 'two')]);
  const client = open(t);
  const chat = client.chat('g', 'c');
  await shows(chat, () => chat.messages.length === 2);
  const snapshots = (): unknown[] => [chat.messages, chat.gaps, chat.outgoing, chat.typingUsers, client.list.snapshot];
  const [before, { messages }] = [snapshots(), chat];
  log.append(message(3, '', { kind: 99 }));
  await shows(chat, () => chat.channel.head === 3);
  for (const [index, now] of snapshots().entries()) assert.equal(now, before[index]);
  log.append(message(4, 'edited', { kind: 2, target: 2n }));
  await shows(chat, () => chat.messages !== messages);
  assert.deepEqual([chat.messages[0] === messages[0], chat.messages[1]?.text, messages[1]?.text], [true, 'edited', 'two']);
});

test('a user is typing until a message arrives, or for 5 s', async (t) => {
  const log = new Log([message(1, 'one')]);
  const client = open(t);
  const chat = client.chat('g', 'c');
  await shows(chat, () => chat.messages.length === 1);
  const expiries: (() => void)[] = [];
  t.mock.method(client.host, 'after', (ms: number, call: () => void) => {
    if (ms === 5_000) expiries.push(call);
    return () => {};
  });
  for (const sender of ['ann', 'bob', 'eve']) log.say('Signalled', { group: 'g', channel: 'c', sender, content_type: 'typing' });
  await shows(chat, () => chat.typingUsers.join() === 'bob,eve');
  log.append(message(2, 'from bob'));
  await shows(chat, () => chat.typingUsers.join() === 'eve');
  expiries.at(-1)?.();
  assert.deepEqual(chat.typingUsers, []);
});

test('a large expansion is read again if it changes between pages, and completes its message', async (t) => {
  const versions = [0n, 2n, 2n, 2n];
  new Log([message(1, 'large', { keys_elsewhere: true })], ({ name, fields }, say) => {
    if (name !== 'ReadExpansion') return;
    const [key, version] = [fields.after ? '👍/eve' : '👍/bob', versions.shift()];
    say('Expansion', { ...PLACE, request: fields.request, seq: 1n, version, keys: [key], values: [String(version)], more: !fields.after });
  });
  const chat = open(t).chat('g', 'c');
  await shows(chat, () => chat.messages[0]?.expansionElsewhere);
  await chat.channel.loadExpansion(1);
  const [loaded] = chat.messages;
  assert.deepEqual([loaded?.expansionElsewhere, loaded?.expansion.get('👍/bob')], [false, '2']);
  assert.deepEqual(loaded?.reactions, [{ reaction: '👍', count: 2, users: ['bob', 'eve'] }]);
});

test('a reaction that is too long for a key is stored in its value', async (t) => {
  const family = '👨‍👩‍👧‍👦';
  const expansion = new Map<string, string>();
  new Log([], ({ name, fields }, say) => {
    if (name !== 'Change') return;
    expansion.set(fields.keys[0] as string, fields.values[0] as string);
    say('Ack', { ...PLACE, request: fields.request, seq: 2n });
  });
  assert.deepEqual(await open(t).react('g', 'c', at(1), family), at(2));
  assert.deepEqual(reactions(expansion, 'ann'), [{ reaction: family, count: 1, isOwn: true }]);
});

test('a mark overrides a generation that the client has not seen', async (t) => {
  let read = { seq: 9n, generation: 4 };
  new Log([], ({ name, fields }, say) => {
    if (name !== 'MarkRead') return;
    if (fields.generation === read.generation) read = { seq: fields.seq, generation: read.generation + Number(fields.back) };
    say('ReadUpTo', { request: fields.request, epoch: PLACE.epoch, ...read });
  });
  const client = open(t);
  assert.deepEqual([await client.markUnread('g', 'c', at(2)), read.generation], [at(2), 5]);
  read = { seq: 1n, generation: 6 };
  assert.deepEqual([await client.markRead('g', 'c', at(7)), read.generation], [at(7), 6]);
});

test('request checks its fields and infers its response', async (t) => {
  new Log();
  const client = open(t);
  // @ts-expect-error: there is no such field
  await client.request('ReadGroups', { afterName: 'x' });
  const inferred: string[] = (await client.request('ReadGroups', {})).groups;
  assert.deepEqual((await client.ask<{ groups: string[] }>('ReadGroups', {}, 1_000)).groups, inferred);
});

test('a send on a closed client leaves nothing for the next one to send', async (t) => {
  new Log();
  const client = open(t);
  client.close();
  await assert.rejects(client.send('g', 'c', 'late'), { code: 'closed' });
  assert.deepEqual([client.outbox.all, await client.store.outgoing()], [[], []]);
});

test('a search sends its filters and merges the hits of channels, and an older edge is not asked', async (t) => {
  const asked: unknown[] = [];
  const part = (channel: string, number: bigint, times: bigint[]) => ({
    channel,
    number,
    epoch: 1,
    entries: times.map((ts, at) => message(at + 1, '', { ts })),
  });
  const search = (capabilities: number[]) => {
    edge(({ name, fields }, say) => {
      if (name !== 'Search') return;
      asked.push([fields.query, fields.channels, fields.since_ms, fields.until_ms, fields.has_attachment]);
      say('Found', { request: fields.request, channels: [part('a', 1n, [5n, 7n]), part('b', 2n, [5n, 6n])], missing: 1, unindexed: 9n });
    }, capabilities);
    const client = connect();
    t.after(() => client.close());
    return client.search('town', { text: 'hi', channels: ['a', 'b'], until: new Date(0), hasAttachment: true });
  };
  const { hits, ...rest } = await search([133]);
  assert.deepEqual([hits.map(({ channel, position }) => channel + position.seq).join(), rest], ['a2,b2,b1,a1', { next: undefined, missing: 1, unindexed: 9 }]);
  await assert.rejects(search([]), { code: 'not_supported' });
  assert.deepEqual(asked, [['hi', ['a', 'b'], 0n, 1n, true]]);
});
