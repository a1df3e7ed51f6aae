// Skips, audiences and presence, against a mock edge.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { codeNumber } from '../src/errors.ts';
import type { Chat, ChatOptions, Client } from '../src/index.ts';
import type { Message } from '../src/wire/frames.ts';
import type { Entry, Fields, Messages, Skipped } from '../src/wire/schema.ts';
import { ANN, connect, edge, message, type Say, until } from './edge.ts';

const PLACE = { channel: 5n, epoch: 3 };

/** An edge with one channel, and its client. */
class Hot {
  readonly client: Client;
  readonly entries: Entry[] = [];
  say: Say = () => {};
  subscription = 0n;
  /** Called before each `Subscribed`. */
  overtake = (): void => {};
  /** While set, collects the responses to `History` instead of sending them. */
  delayed: (() => void)[] | undefined;
  private readonly requests: Message[] = [];
  /** The last entry that was delivered or skipped. */
  private cursor = 0;
  private pauses: (() => void)[] = [];

  constructor(t: TestContext, messages = 3) {
    this.append(messages);
    edge((asked, say) => {
      this.say = say;
      this.requests.push(asked);
      this.answer(asked);
    });
    this.client = connect();
    t.after(() => this.client.close());
    const { after } = this.client.host;
    // The jittered pauses between refetches end only by `resume`. Other timers have whole milliseconds, or are longer.
    t.mock.method(this.client.host, 'after', (ms: number, call: () => void) => {
      if (ms <= 1_000 || ms >= 2_000 || Number.isInteger(ms)) return after(ms, call);
      this.pauses.push(call);
      return () => {};
    });
  }

  async chat(options?: ChatOptions): Promise<Chat> {
    const chat = this.client.chat('g', 'c', options);
    const before = this.sent('Subscribe').length;
    while (this.sent('Subscribe').length === before || chat.messages.length === 0) await this.settle();
    await this.settle();
    return chat;
  }

  sent<Name extends keyof Messages>(name: Name): Messages[Name][] {
    return this.requests.filter((one) => one.name === name).map((one) => one.fields as Messages[Name]);
  }

  /** Waits until the client has handled all frames so far, and the responses to the requests that they have caused. */
  async settle(): Promise<void> {
    for (let trips = 0; trips < 3; trips += 1) await this.client.groups();
  }

  async resume(): Promise<void> {
    for (const call of this.pauses.splice(0)) call();
    await this.settle();
  }

  append(count: number, more?: Partial<Entry>): void {
    for (let left = count; left > 0; left -= 1) this.entries.push(message(this.entries.length + 1, `message ${this.entries.length + 1}`, more));
  }

  edit(target: number, text: string): void {
    const seq = this.entries.length + 1;
    const change = message(seq, text, { kind: 2, target: BigInt(target) });
    this.entries.push(change);
    Object.assign(this.entries[target - 1] as Entry, { body: change.body, version: change.seq });
  }

  /** Delivers the newest entries, and skips the others. */
  notice(delivered: number, more?: Fields<Skipped>): void {
    const seq = this.entries.length - delivered;
    if (seq > this.cursor) this.say('Skipped', { ...PLACE, prev: this.cursor, seq, reason: 1, messages: seq - this.cursor, ...more });
    if (delivered > 0) this.say('Deliver', { ...PLACE, prev: seq, entries: this.entries.slice(seq) });
    this.cursor = this.entries.length;
  }

  private answer({ name, fields }: Message): void {
    if (!('request' in fields)) return;
    const [head, reply] = [this.entries.length, { ...PLACE, request: fields.request }];
    const page = (prev: number, to: number): void => this.say('Page', { ...reply, head, prev, entries: this.entries.slice(prev, to) });
    const some = (isWanted: (one: Entry) => boolean): void => this.say('Page', { ...reply, head, entries: this.entries.filter(isWanted) });
    if (name === 'ReadHidden') this.say('Hidden', reply);
    if (name === 'ReadGroups') this.say('Groups', reply);
    if (name === 'ReadVersions') this.say('Versions', { ...reply, head, through: fields.to });
    if (name === 'Sync') page(Number(fields.seq), head);
    if (name === 'Changes') some(({ seq, kind, version }) => kind === 1 && fields.from <= seq && seq <= fields.to && version > fields.since);
    if (name === 'ReadMessages') some(({ seq }) => fields.seqs.includes(seq));
    if (name === 'History') {
      const to = fields.anchor ? Number(fields.anchor) - 1 : head;
      const prev = Math.max(0, to - fields.limit);
      const read = { ...reply, head, prev, entries: this.entries.slice(prev, to).map((one) => ({ ...one })) };
      if (this.delayed) this.delayed.push(() => this.say('Page', read));
      else this.say('Page', read);
    }
    if (name === 'Send') {
      this.append(1, { sender: 'ann', sender_number: ANN, client_message_id: fields.client_message_id, body: fields.body });
      this.say('Ack', { ...reply, seq: head + 1 });
    }
    if (name === 'Subscribe') {
      this.subscription = fields.request;
      this.cursor = fields.epoch ? Number(fields.seq) : head;
      const subscribed = { ...reply, group: 'g', channel_name: 'c', head, seq: this.cursor };
      this.overtake();
      this.say('Subscribed', subscribed);
    }
  }
}

const shows = (chat: Chat, is: () => unknown): Promise<void> => until((listener) => chat.on(listener), is);
const textAt = (chat: Chat, seq: number): string | undefined => chat.channel.timeline.get(seq)?.text;
const typist = (user: string, sent_ms: bigint) => ({ user, user_number: 9n, sent_ms });

test('a skipped range is a gap with a count, which only loading fills', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  hot.append(102);
  hot.notice(2);
  await hot.settle();
  assert.deepEqual(chat.gaps, [{ from: 4, to: 103, skipped: 100 }]);
  assert.deepEqual([hot.sent('History').length, hot.sent('Sync'), hot.sent('Changes')], [1, [], []]);
  await chat.loadOlder();
  assert.deepEqual(chat.gaps, [{ from: 4, to: 43, skipped: 40 }]);
  await chat.loadOlder();
  assert.deepEqual([chat.gaps, chat.messages.length], [[], 105]);
});

test('a skip may overtake Subscribed, and after a slow one the newest page is loaded', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  chat.close();
  hot.overtake = () => {
    hot.append(500);
    hot.notice(0, { reason: 2, revalidate: true });
  };
  const again = await hot.chat();
  await shows(again, () => again.messages.at(-1)?.seq === 503);
  assert.deepEqual([again.gaps, hot.sent('Sync')], [[{ from: 4, to: 443, skipped: 440 }], []]);
});

test('changed messages and quotes are refetched after a pause, in one request each', async (t) => {
  const hot = new Hot(t, 100);
  const quote = { channel: '', number: 0n, epoch: 3, seq: 1n };
  hot.append(1, { qualities: { quote } as Entry['qualities'] });
  const chat = await hot.chat();
  const quoted = (): string | undefined => chat.channel.original(chat.channel.timeline.get(101) as never)?.text;
  await shows(chat, () => quoted() === 'message 1');
  for (const target of [1, 2, 90, 95]) {
    hot.edit(target, `edit ${target}`);
    hot.append(2);
    hot.notice(1, { changed: [target] });
  }
  await hot.settle();
  assert.deepEqual([hot.sent('Changes').length, hot.sent('ReadMessages').length], [0, 1]);
  await hot.resume();
  assert.deepEqual([quoted(), textAt(chat, 2), textAt(chat, 90), textAt(chat, 95)], ['edit 1', undefined, 'edit 90', 'edit 95']);
  assert.deepEqual([hot.sent('Changes').length, hot.sent('ReadMessages').length], [1, 2]);

  hot.edit(50, 'edit 50');
  hot.append(1);
  hot.notice(1, { revalidate: true });
  await hot.settle();
  await hot.resume();
  assert.equal(textAt(chat, 50), 'edit 50');
  assert.deepEqual(chat.channel.timeline.stale(chat.channel.head), []);
});

test('one request revalidates all the parts between skipped ranges', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  for (let notices = 1; notices <= 20; notices += 1) {
    hot.append(500);
    hot.notice(2, { revalidate: notices === 20 });
  }
  await hot.settle();
  await hot.resume();
  await shows(chat, () => chat.channel.timeline.stale(chat.channel.head).length === 0);
  assert.deepEqual([hot.sent('ReadVersions').length, hot.sent('Changes').length], [1, 0]);
});

test('messages that were stale when the chat closed are refetched when it reopens', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  hot.append(500);
  hot.notice(1);
  hot.edit(2, 'edit 2');
  hot.edit(503, 'edit 503');
  hot.append(1);
  hot.notice(1, { changed: [2, 503] });
  await hot.settle();
  chat.close();
  await hot.resume();
  const again = await hot.chat();
  await hot.resume();
  assert.deepEqual([textAt(again, 2), textAt(again, 503)], ['edit 2', 'edit 503']);
});

test('memory stays bounded in a hot channel, and the messages around the focus stay', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  chat.channel.focus = 2;
  let most = 0;
  for (let notices = 0; notices < 150; notices += 1) {
    hot.append(30);
    hot.notice(10);
    await hot.settle();
    most = Math.max(most, chat.gaps.length);
  }
  assert.ok(most <= 41 && chat.messages.length <= 420, `${most} gaps, ${chat.messages.length} messages`);
  assert.deepEqual([textAt(chat, 2), chat.messages.at(-1)?.seq], ['message 2', 4_503]);
  assert.equal(
    chat.gaps.reduce((sum, gap) => sum + (gap.skipped ?? 0), chat.messages.length),
    4_503,
  );
});

test('the last messages stay while only changes arrive', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  for (let notices = 0; notices < 100; notices += 1) {
    hot.append(2, { kind: 99 });
    hot.notice(1, { messages: 0 });
  }
  await shows(chat, () => chat.channel.head === 203);
  assert.ok(chat.gaps.length <= 41);
  assert.equal(chat.messages.length, 3);
});

test('a change survives eviction while a page from before it is in flight', async (t) => {
  const hot = new Hot(t, 200);
  const chat = await hot.chat();
  const burst = async (notices: number): Promise<void> => {
    for (let left = notices; left > 0; left -= 1) {
      hot.append(30);
      hot.notice(10);
    }
    await hot.settle();
  };
  hot.delayed = [];
  const loaded = chat.loadOlder();
  await hot.settle();
  hot.edit(100, 'edit 100');
  hot.notice(1);
  await burst(45);
  for (const send of hot.delayed) send();
  await loaded;
  await hot.resume();
  await hot.resume();
  assert.equal(textAt(chat, 100), 'edit 100');
  await burst(1);
  assert.ok(chat.gaps.length <= 41);
});

test('after a skip with an unknown reason the newest page is loaded', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  hot.append(100);
  hot.notice(0, { reason: 200 });
  await hot.settle();
  assert.equal(chat.messages.at(-1)?.seq, 103);
});

test('an own message in a skipped range is shown and no longer pending', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  await chat.channel.send('mine');
  assert.equal(chat.outgoing.length, 1);
  hot.append(100);
  hot.notice(1);
  await shows(chat, () => chat.outgoing.length === 0);
  assert.equal(textAt(chat, 4), 'mine');
});

test('a channel skips only while all its readers allow it, and the others fetch a late skip', async (t) => {
  const hot = new Hot(t);
  const options = (): boolean[] => hot.sent('Subscribe').flatMap((one) => [one.allow_skip, one.audience]);
  const chat = await hot.chat();
  const bot = await hot.client.subscribe('g', 'c');
  assert.deepEqual(options(), [true, true, false, true]);
  hot.append(3);
  hot.notice(1);
  for (const seq of [4, 5, 6]) assert.equal((await bot.next()).value.entry.seq, seq);
  bot.close();

  const complete = await hot.chat({ allowSkip: false });
  assert.deepEqual(options().slice(-2), [false, true]);
  hot.append(3);
  hot.notice(1);
  await shows(complete, () => textAt(complete, 9));
  assert.deepEqual([textAt(chat, 7), textAt(chat, 8)], ['message 7', 'message 8']);
});

test('a subscription that allows skipping reports each skip in order', async (t) => {
  const hot = new Hot(t);
  const events = await hot.client.subscribe('g', 'c', { allowSkip: true });
  assert.deepEqual([hot.sent('Subscribe')[0]?.allow_skip, hot.sent('Subscribe')[0]?.audience], [true, false]);
  hot.append(10);
  hot.notice(1, { reason: 200, changed: [2] });
  const skip = { from: 4, to: 12, reason: 'other', messages: 9, changed: [2], revalidate: false };
  assert.deepEqual((await events.next()).value, { type: 'gap', reason: 'skipped', position: { epoch: 3, seq: 12 }, skip });
  assert.equal((await events.next()).value.entry.seq, 13);
});

test('an audience omits the own user and typists whose message has come, and yields typing signals', async (t) => {
  const hot = new Hot(t);
  const signals: string[] = [];
  hot.client.on('signal', ({ sender, isTyping, time }) => isTyping && signals.push(`${sender} ${time.getTime()}`));
  const audience = (...typists: ReturnType<typeof typist>[]): void => hot.say('Audience', { ...PLACE, typists, typing: 15, viewers: 2_000 });
  hot.overtake = () => audience(typist('ann', 3n), typist('bob', 3n), typist('eve', 3n));
  const chat = await hot.chat();
  assert.deepEqual(chat.audience, { typists: ['bob', 'eve'], typing: 14, viewers: 2_000 });

  hot.append(1);
  hot.notice(1);
  await shows(chat, () => chat.messages.length === 4);
  const before = chat.audience;
  assert.deepEqual([before.typists, before.typing], [['eve'], 13]);
  audience(typist('ann', 3n), typist('bob', 3n), typist('eve', 6n));
  await hot.settle();
  assert.equal(chat.audience, before);
  assert.deepEqual(signals, ['bob 3', 'eve 3', 'eve 6']);

  hot.say('Ended', { ...PLACE, request: hot.subscription, seq: 4, code: codeNumber('not_member') });
  await shows(chat, () => chat.error);
  assert.deepEqual(chat.audience, { typists: [], typing: 0, viewers: undefined });
});

test('an audience ends with its connection', async (t) => {
  const hot = new Hot(t);
  const chat = await hot.chat();
  hot.say('Audience', { ...PLACE, typists: [typist('eve', 9n)], typing: 1, viewers: 2 });
  await shows(chat, () => chat.typingUsers.length === 1);
  hot.say('Drain', {});
  await shows(chat, () => chat.audience.viewers === undefined);
  assert.deepEqual(chat.typingUsers, []);
});

test('online reads any number of users, and takes other states for unknown', async (t) => {
  edge(({ name, fields }, say) => {
    if (name === 'Authenticate') say('Capabilities', { requests: [89] });
    if (name === 'ReadOnline') say('Online', { request: fields.request, states: Uint8Array.from(fields.users, Number) });
  });
  const client = connect();
  t.after(() => client.close());
  const users = Array.from({ length: 102 }, (_, at) => String(at % 4));
  const states = await client.online('g', users);
  assert.deepEqual([states.length, states.slice(0, 4), states.at(-1)], [102, ['unknown', 'online', 'offline', 'unknown'], 'online']);
  await assert.rejects(client.online('g', 'bob' as never), { code: 'invalid_field' });
});

test('a window bounds the messages, keeps the focus and the end, and leaves gaps that load again', async (t) => {
  const hot = new Hot(t, 50);
  const chat = await hot.chat({ window: 400 });
  const deliver = async (pages: number): Promise<void> => {
    for (let page = 0; page < pages; page += 1) {
      hot.append(100);
      hot.notice(100);
      await hot.settle();
      assert.ok(chat.messages.length <= 500);
    }
  };
  chat.channel.focus = 10;
  await deliver(10);
  hot.edit(10, 'near the focus');
  hot.edit(500, 'unloaded');
  hot.notice(2);
  await deliver(3);
  assert.deepEqual([textAt(chat, 10), textAt(chat, 500), chat.messages.at(-1)?.seq], ['near the focus', undefined, 1_352]);
  assert.deepEqual([chat.gaps.map((gap) => gap.from), chat.channel.timeline.stale(1_352)], [[201], []]);
  for (let before = 900; before > 500; before -= 60) await chat.channel.older(before);
  assert.deepEqual([textAt(chat, 500), textAt(chat, 10), chat.messages.length <= 500], ['unloaded', undefined, true]);
});
