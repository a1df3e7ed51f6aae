// The client under faults that a real cluster cannot be made to show on demand: late requests, silent transports, and minutes of virtual time.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Edges, FALLBACK_MS } from '../src/edges.ts';
import { type Host, inWorker } from '../src/host.ts';
import { memoryStore, text } from '../src/index.ts';
import { ReadPosition } from '../src/readPosition.ts';
import { Session } from '../src/session.ts';
import type { TransportCallbacks } from '../src/transports.ts';
import { decodeFrame, encodeFrame } from '../src/wire/frames.ts';
import { connect, edge, message, until } from './edge.ts';

const UNAVAILABLE = { code: 500, class: 'Retryable', message: 'no leader', retry_after_ms: 1 } as const;
const BOTH = { edges: [{ url: 'https://edge/' }], webSockets: ['ws://edge/'] };
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test('a retry does not overtake a later call', async () => {
  const applied: Record<string, string> = {};
  const refused = new Set<string>();
  edge((asked, say) => {
    const apply = (key: string, value: string, request: bigint): void => {
      // The first request for each key is refused.
      if (!refused.has(key)) return void (refused.add(key) && say('Error', { request, ...UNAVAILABLE }));
      applied[key] = value;
      say(asked.name === 'Change' ? 'Ack' : 'Done', { request });
    };
    const { name, fields } = asked;
    if (name === 'KeepChannel' && fields.change === 4) apply('draft', text(fields.draft), fields.request);
    else if (name === 'KeepChannel') apply('pinned', String(fields.change === 1), fields.request);
    else if (name === 'Change') apply('text', text(fields.body), fields.request);
    else if (name === 'Join' || name === 'Leave') apply('member', String(name === 'Join'), fields.request);
  });
  const client = connect();
  const books = client.channel('readers', 'books');
  await client.opened();
  const first = [books.keepDraft('sent'), client.pin('readers', 'books', true), books.modify(1, 'old'), client.join('town')];
  await settled();
  const second = [books.keepDraft(''), client.pin('readers', 'books', false), books.modify(1, 'new'), client.leave('town')];
  assert.equal(await books.draft(), '');
  await Promise.all([...first, ...second]);
  client.close();
  assert.deepEqual(applied, { draft: '', pinned: 'false', text: 'new', member: 'false' });
});

test('a draft that arrives late from an abandoned connection is undone, once', { timeout: 20_000 }, async () => {
  let [draft, isLost] = ['', true];
  let changed = (): void => {};
  let happened = (_: string): void => {};
  const next = (): Promise<string> =>
    new Promise((resolve) => {
      happened = resolve;
    });
  edge(({ name, fields }, say) => {
    changed = () => say('ListChanged', {});
    if (name === 'ReadList') say('List', { request: fields.request });
    if (name === 'ReadDraft') say('KeptDraft', { request: fields.request, draft: Buffer.from(draft) });
    if (name !== 'KeepChannel') return false;
    if (isLost) {
      isLost = false;
      return true;
    }
    draft = text(fields.draft);
    happened(draft);
    return say('Done', { request: fields.request });
  });
  const client = connect();
  const books = client.channel('readers', 'books');
  await books.keepDraft('sent');
  await books.keepDraft('');
  draft = 'sent';
  changed();
  assert.equal(await next(), '');

  // The same text again is another device's.
  await books.draft();
  draft = 'sent';
  changed();
  await new Promise((resolve) => client.on('list', resolve));
  for (let time = 0; time < 2; time += 1) await client.ask('ReadDraft', { group: 'readers', channel: 'books' });
  client.close();
  assert.equal(draft, 'sent');
});

for (const [code, expected] of [
  [106, 'sent'],
  [503, 'sent'],
  [500, ''],
] as const) {
  test(`a draft that was refused with ${code} and appears later is ${expected ? 'left to the other device' : 'undone'}`, { timeout: 60_000 }, async () => {
    let [draft, attempts] = ['', 0];
    let changed = (): void => {};
    edge(({ name, fields }, say) => {
      changed = () => say('ListChanged', {});
      if (name === 'ReadList') say('List', { request: fields.request });
      if (name === 'ReadDraft') say('KeptDraft', { request: fields.request, draft: Buffer.from(draft) });
      if (name !== 'KeepChannel') return;
      attempts += 1;
      if (attempts === 1) return say('Error', { request: fields.request, ...UNAVAILABLE, code });
      draft = text(fields.draft);
      say('Done', { request: fields.request });
    });
    const client = connect();
    const books = client.channel('readers', 'books');
    await books.keepDraft('sent');
    await books.keepDraft('');
    draft = 'sent';
    changed();
    await new Promise((resolve) => client.on('list', resolve));
    for (let time = 0; time < 2; time += 1) await client.ask('ReadDraft', { group: 'readers', channel: 'books' });
    client.close();
    assert.equal(draft, expected);
  });
}

test('marking as unread is noticed in a recreated channel', { timeout: 60_000 }, async (t) => {
  let row = { epoch: 1, generation: 3 };
  const reports: number[][] = [];
  edge(({ name, fields }, say) => {
    if (name !== 'MarkRead') return;
    reports.push([fields.epoch, fields.generation]);
    say('ReadUpTo', { request: fields.request, seq: fields.seq, ...row });
  });
  const client = connect();
  t.after(() => client.close());
  const position = new ReadPosition(client, { group: 'town', channel: 'a' });
  for (row of [row, { epoch: 2, generation: 0 }, { epoch: 2, generation: 1 }]) {
    const groups = [
      {
        level: 0,
        rule: 0,
        until_ms: 0n,
        group: 'town',
        title: '',
        capped: false,
        peer: '',
        whole: true,
        rows: Uint8Array.of(0, 0, 1, 97, row.epoch, 5, 1, 0, 0, 0, row.generation),
      },
    ];
    client.list.apply({
      request: 0n,
      version: new Uint8Array(),
      now_s: 0n,
      others: false,
      all: [],
      groups,
      more: false,
      truncated: false,
      partial: false,
      removed: [],
      reset: false,
    });
    position.advance(row.epoch, 5);
    await position.report();
  }
  assert.deepEqual(reports.at(-1), [2, 1]);
});

test('a read position from before the list is reported in the present generation', { timeout: 20_000 }, async () => {
  const stored = new Promise<bigint>((resolve) =>
    edge(({ name, fields }, say) => {
      if (name !== 'MarkRead') return;
      if (fields.generation === 2) resolve(fields.seq);
      say('ReadUpTo', { request: fields.request, epoch: 1, seq: fields.generation === 2 ? fields.seq : 1n, generation: 2 });
    }),
  );
  const client = connect();
  client.channel('readers', 'books').read(5);
  assert.equal(await stored, 5n);
  client.close();
});

test('history is shown while the hidden set is unavailable, and pruned later', { timeout: 20_000 }, async () => {
  let isUp = false;
  edge(({ name, fields }, say) => {
    if (name === 'History') say('Page', { request: fields.request, epoch: 1, head: 3n, entries: [message(1, 'a'), message(2, 'b'), message(3, 'c')] });
    if (name !== 'ReadHidden') return;
    if (isUp) say('Hidden', { request: fields.request, epoch: 1, seqs: [fields.after + 1n], more: fields.after === 0n });
    else say('Error', { request: fields.request, ...UNAVAILABLE, retry_after_ms: 50 });
  });
  const client = connect();
  const books = client.channel('readers', 'books');
  books.open();
  await until(books.on.bind(books), () => books.timeline.messages.length === 3);
  isUp = true;
  await until(books.on.bind(books), () => books.timeline.messages.length === 1);
  client.close();
  assert.ok(books.timeline.get(3));
});

test('a channel that resumes at the head drops expired messages, also without a list', { timeout: 20_000 }, async () => {
  const store = memoryStore();
  const messages = [1, 2].map((seq) => ({ seq, kind: 'message', target: 0, version: 0, body: new Uint8Array(), expansion: new Map() }));
  await store.set('messages readers\nbooks', { epoch: 1, oldest: 1, from: 1, to: 2, messages });
  edge(({ name, fields }, say) => {
    if (name === 'ReadVersions') say('Versions', { request: fields.request, epoch: 1, head: 2n, oldest: 2n });
  });
  const client = connect({ store });
  const books = client.channel('readers', 'books');
  books.open();
  await until(books.on.bind(books), () => books.timeline.messages.length === 1);
  client.close();
  assert.ok(books.timeline.get(2));
});

test('a client falls back to WebSocket when WebTransport opens and stays silent', { timeout: 20_000 }, async (t) => {
  class Silent {
    ready = Promise.resolve();
    closed = new Promise(() => {});
    incomingUnidirectionalStreams = new ReadableStream();
    datagrams = { readable: new ReadableStream() };
    createBidirectionalStream = async (): Promise<object> => ({ readable: new ReadableStream(), writable: new WritableStream() });
    close(): void {}
  }
  Object.assign(globalThis, { WebTransport: Silent });
  t.after(() => Reflect.deleteProperty(globalThis, 'WebTransport'));
  edge(() => {});
  const client = connect({ addresses: BOTH });
  t.after(() => client.close());
  await client.opened();
  assert.deepEqual(client.state, { is: 'open', by: 'WebSocket' });
});

test('WebTransport is tried again later, and at once if WebSocket fails', () => {
  let now = 0;
  const edges = new Edges(() => now);
  const isTried = (): boolean => edges.choose(BOTH).edges.length > 0;
  edges.markTransportDead('WebTransport');
  assert.ok(!isTried());
  assert.equal(edges.choose({ ...BOTH, webSockets: [] }).edges.length, 1);
  now += FALLBACK_MS;
  assert.ok(isTried());
  edges.markTransportDead('WebTransport');
  assert.ok(!isTried());
  edges.markUnresponsive();
  assert.ok(isTried());
});

test('a worker that failed before the client was made is replaced', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const happened: string[] = [];
  const host = inWorker({ postMessage() {}, terminate() {} } as unknown as Worker, (why) => happened.push(why));
  host.after(10, () => happened.push('timer'));
  t.mock.timers.tick(5_000);
  t.mock.timers.tick(10);
  assert.match(happened.join('|'), /worker\.js.*\|timer$/);
});

/** An open session in virtual time, whose edge answers only when the test does. */
async function virtual(t: TestContext, isReceiving = false) {
  const seen = { now: 0, closedAt: undefined as number | undefined, isSilent: false, sent: [] as (string | undefined)[] };
  t.mock.method(performance, 'now', () => seen.now);
  const timers = new Set<{ at: number; call(): void }>();
  let heard!: TransportCallbacks;
  const host: Host = {
    after(ms, call) {
      const timer = { at: seen.now + ms, call };
      timers.add(timer);
      return () => timers.delete(timer);
    },
    async connect(_, __, given) {
      heard = given;
      setImmediate(() => heard.frame(encodeFrame('Welcome', { user: 'ann', ping_interval_ms: 25_000 })));
      return { kind: 'WebTransport', send: (frame) => seen.sent.push(decodeFrame(frame)?.name), close() {} };
    },
    end() {},
  };
  const session = await Session.open(
    host,
    BOTH,
    { token: '', device: 'test', client: '', opens: [] },
    {
      received() {},
      closed: () => Object.assign(seen, { closedAt: seen.now }),
      unresponsive: () => Object.assign(seen, { isSilent: true }),
      isReceiving: () => isReceiving,
    },
  );
  const pass = (ms: number): void => {
    for (const end = seen.now + ms; seen.now < end;) {
      seen.now += 100;
      for (const timer of [...timers]) if (timer.at <= seen.now && timers.delete(timer)) timer.call();
    }
  };
  const send = (bytes: number): void => void session.request('Send', { group: 'g', channel: 'c', body: new Uint8Array(bytes) }).catch(() => {});
  return { seen, heard, pass, send, pong: () => heard.frame(encodeFrame('Pong', {})) };
}

for (const bytes of [10, 131_072]) {
  test(`a connection that is dead before a send of ${bytes} bytes is given up within 5 s`, async (t) => {
    const { seen, pass, send } = await virtual(t);
    send(bytes);
    pass(5_000);
    assert.ok(seen.closedAt && seen.isSilent);
  });
}

test('several large messages cross a slow link, and its death is found within 50 s', async (t) => {
  const { seen, heard, pass, send, pong } = await virtual(t);
  for (let count = 0; count < 20; count += 1) send(131_072);
  assert.deepEqual(seen.sent.slice(0, 2), ['Ping', 'Send']);
  pong();
  for (let request = 1n; request <= 5n; request += 1n) {
    pass(18_000);
    heard.frame(encodeFrame('Ack', { request }));
  }
  assert.equal(seen.closedAt, undefined);
  pass(50_000);
  assert.ok(seen.closedAt && !seen.isSilent);
});

test('a run of large requests stays below the ping rate of an edge, and survives a slow link', async (t) => {
  const { seen, heard, pass, send } = await virtual(t);
  for (let request = 1n; request <= 1_000n; request += 1n) {
    send(10_000);
    heard.frame(encodeFrame('Ack', { request }));
  }
  assert.ok(seen.sent.filter((name) => name === 'Ping').length < 200);
  send(131_072);
  pass(18_000);
  assert.equal(seen.closedAt, undefined);
});

test('a delivery in transit delays the ping timeout, but not for ever', async (t) => {
  const { seen, pass, send } = await virtual(t, true);
  send(10);
  pass(25_000);
  assert.equal(seen.closedAt, undefined);
  pass(15_000);
  assert.ok(seen.closedAt);
});

test('parts of a frame show that the edge is there', async (t) => {
  const { seen, heard, pass, send } = await virtual(t);
  send(10);
  for (let time = 0; time < 60; time += 1) {
    pass(1_000);
    heard.progress?.();
  }
  assert.equal(seen.closedAt, undefined);
});

test('a message that is stored between the first page and the subscription is shown', { timeout: 60_000 }, async (t) => {
  let pages = 0;
  edge(({ name, fields }, say) => {
    const start = { group: 'town', channel_name: 'hall', channel: 1n, epoch: 1, seq: 1n, head: 1n, start: 'Head' } as const;
    if (name === 'Subscribe') say('Subscribed', { request: fields.request, ...start });
    if (name === 'ReadHidden') say('Hidden', { request: fields.request, epoch: 1, seqs: [] });
    if (name !== 'History') return;
    const entries = pages++ === 0 ? [] : [message(1, 'in between')];
    say('Page', { request: fields.request, epoch: 1, head: BigInt(entries.length), entries });
  });
  const client = connect();
  t.after(() => client.close());
  const hall = client.channel('town', 'hall');
  hall.open();
  await until(
    (listener) => hall.on(listener),
    () => hall.timeline.messages.length === 1,
  );
  assert.equal(pages, 2);
});
