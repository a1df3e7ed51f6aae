// Pacing after `rate_limited` and `overloaded`, against scripted edges and in virtual time.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Client, type ThrongError, text } from '../src/index.ts';
import { connect, edge, message, type Say } from './edge.ts';

const SIX_HOURS_MS = 6 * 3_600_000;

function refuse(say: Say, request: bigint, kind: string, waitMs: number, retryAfterMs = waitMs): void {
  say('Error', { request, code: 408, class: 'Retryable', message: 'limited', scope: 'channel', kind, limited_for_ms: waitMs, retry_after_ms: retryAfterMs });
}

/** Starts a client at time 0. `pass` advances the time in steps, after each of which the client and the edge finish their exchange. */
function start(t: TestContext): { client: Client; pass(ms: number, steps?: number): Promise<void> } {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  t.mock.method(performance, 'now', () => Date.now());
  const client = connect();
  t.after(() => client.close());
  const settle = async (): Promise<void> => {
    for (let turn = 0; turn < 20; turn += 1) await new Promise(setImmediate);
  };
  const pass = async (ms: number, steps = 1): Promise<void> => {
    await settle();
    for (let step = 0; step < steps; step += 1) {
      t.mock.timers.tick(ms / steps);
      await settle();
    }
  };
  return { client, pass };
}

const waits = (client: Client): [string, number][] => client.rateLimits.map(({ kind, until }) => [kind, until.getTime()]);

test('a queue goes out in order at the rate of the limit', async (t) => {
  const stored: string[] = [];
  edge(({ name, fields }, say) => {
    if (name !== 'Send') return;
    const waitMs = stored.length * 20 - Date.now();
    if (waitMs > 0) return refuse(say, fields.request, 'message', waitMs);
    say('Ack', { request: fields.request, seq: stored.push(text(fields.body)) });
  });
  const { client, pass } = start(t);
  const texts = Array.from({ length: 20 }, (_, number) => `${number}`);
  for (const one of texts) client.send('town', 'hall', one).catch(() => {});
  await pass(400, 20);
  assert.deepEqual([stored, waits(client)], [texts, []]);
});

test('a message outlasts slow mode in the outbox, notices within 10 s that it is lifted, and can be cancelled', async (t) => {
  const attempts: [string, number][] = [];
  let isSlow = true;
  edge(({ name, fields }, say) => {
    if (name !== 'Send') return;
    attempts.push([text(fields.body), Date.now()]);
    if (isSlow) refuse(say, fields.request, 'slow_mode', SIX_HOURS_MS - Date.now());
    else say('Ack', { request: fields.request, seq: 1 });
  });
  const { client, pass } = start(t);
  const cancelled = assert.rejects(client.send('town', 'hall', 'first'), { code: 'cancelled' });
  const second = client.send('town', 'hall', 'second');
  await pass(40_000, 8);
  assert.deepEqual(client.rateLimits, [{ scope: 'channel', kind: 'slow_mode', until: new Date(SIX_HOURS_MS), group: 'town', channel: 'hall' }]);
  assert.deepEqual(client.state, { is: 'open', by: 'WebSocket' });

  assert.equal(await client.outbox.cancel(client.outbox.all[0]?.key ?? 0n), true);
  await Promise.all([cancelled, pass(0)]);
  isSlow = false;
  await pass(10_000, 2);
  await second;
  const first = [0, 10_000, 20_000, 30_000, 40_000].map((at) => ['first', at]);
  assert.deepEqual(attempts, [...first, ['second', 40_000], ['second', 50_000]]);
  assert.deepEqual([client.outbox.all, await client.store.outgoing(), waits(client)], [[], [], []]);
});

test('a request fails once the leader names a wait beyond its deadline, and a signal at once', async (t) => {
  let joins = 0;
  edge(({ name, fields }, say) => {
    if (name === 'Signal') refuse(say, fields.request, 'signal', 10);
    if (name !== 'Join') return;
    joins += 1;
    // The first refusal comes from the edge's cache.
    refuse(say, fields.request, 'join', SIX_HOURS_MS, joins === 1 ? 1_000 : SIX_HOURS_MS);
  });
  const { client, pass } = start(t);
  const limitOf = ({ code, rateLimit }: ThrongError): unknown => [code, rateLimit?.kind, rateLimit?.until.getTime()];
  const join = client.join('town').catch(limitOf);
  await pass(1_000);
  assert.deepEqual([await join, joins], [['rate_limited', 'join', 1_000 + SIX_HOURS_MS], 2]);
  assert.deepEqual(await client.signal('town', 'hall', 'wave').catch(limitOf), ['rate_limited', 'signal', 1_010]);
  assert.deepEqual(waits(client), []);
});

test('a limit does not hide that an earlier attempt may have taken effect', async (t) => {
  const attempts: Record<string, number> = {};
  edge(({ name, fields }, say) => {
    if (name !== 'CreateGroup') return false;
    const attempt = (attempts[fields.group] ?? 0) + 1;
    attempts[fields.group] = attempt;
    if (attempt > 1) return refuse(say, fields.request, 'join', attempt === 2 ? 1_000 : SIX_HOURS_MS);
    if (fields.group === 'unavailable') say('Error', { request: fields.request, code: 500, class: 'Retryable', message: 'no leader' });
    // Closes the connection without a response.
    return fields.group === 'lost';
  });
  const { client, pass } = start(t);
  for (const group of ['lost', 'unavailable']) {
    const code = client.createGroup(group).catch((error: ThrongError) => error.code);
    await pass(5_000, 10);
    assert.deepEqual([group, await code, attempts[group], waits(client)], [group, 'no_answer', 3, []]);
  }
});

test('a subscription and a gap repair wait for their limit', async (t) => {
  const attempts: [string, number][] = [];
  edge(({ name, fields }, say) => {
    if (name !== 'Subscribe' && name !== 'Sync') return;
    if (attempts.push([name, Date.now()]) % 2 === 1) return refuse(say, fields.request, 'history_bytes', 3_000);
    const log = { channel: 1n, epoch: 1 };
    if (name === 'Sync') return say('Page', { request: fields.request, ...log, head: 2, entries: [message(1, 'one')] });
    say('Subscribed', { request: fields.request, ...log, group: 'town', channel_name: 'hall', start: 'Head' });
    say('Deliver', { ...log, prev: 1, entries: [message(2, 'two')] });
  });
  const { client, pass } = start(t);
  const seqs: number[] = [];
  client.subscribe('town', 'hall', undefined, 100, { told: (told) => 'entries' in told && seqs.push(...told.entries.map(({ seq }) => seq)), skipped() {} });
  await pass(4_000, 8);
  assert.deepEqual(waits(client), [['history_bytes', 6_500]]);
  await pass(2_500, 5);
  assert.deepEqual(attempts.flat(), ['Subscribe', 0, 'Subscribe', 3_000, 'Sync', 3_500, 'Sync', 6_500]);
  assert.deepEqual([seqs, waits(client)], [[1, 2], []]);
});

test('a client waits for the connection cap', async (t) => {
  const attempts: number[] = [];
  edge(({ name }, say) => {
    if (name !== 'Authenticate' || attempts.push(Date.now()) > 1) return false;
    refuse(say, 0n, 'connection', 60_000);
    return true;
  });
  const { client, pass } = start(t);
  await pass(5_000, 5);
  assert.deepEqual([client.state, waits(client)], [{ is: 'connecting', why: 'limited', code: 'rate_limited' }, [['connection', 60_000]]]);
  await pass(5_000, 5);
  assert.deepEqual([attempts, client.state.is, waits(client)], [[0, 10_000], 'open', []]);
});

const OVERLOADED = { code: 503, class: 'Retryable', message: 'busy', retry_after_ms: 20_000 } as const;

for (const refused of ['Authenticate', 'Subscribe', 'Send', 'Join'] as const) {
  test(`${refused} waits for the whole delay of an overloaded edge, across notices and deadlines`, async (t) => {
    const times: number[] = [];
    edge(({ name, fields }, say) => {
      if (name === 'Ping') say('Pong', fields);
      if (name !== refused) return;
      times.push(Date.now());
      say('Error', { request: 'request' in fields ? fields.request : 0n, ...OVERLOADED });
      if (name !== 'Authenticate') say('Service', { serves: true });
      return name === 'Authenticate';
    });
    const { client, pass } = start(t);
    const join = (): Promise<unknown> => client.request('Join', { group: 'town' });
    const calls = {
      Authenticate: () => client.opened(),
      Subscribe: async () => client.chat('town', 'hall'),
      Send: () => client.send('town', 'hall', 'hello'),
      Join: () => join().catch(join),
    };
    calls[refused]().catch(() => {});
    await pass(45_000, 90);
    assert.deepEqual(
      times.map((ms) => Math.floor(ms / 2_000) * 2),
      [0, 20, 40],
    );
  });
}

test('an idle client backs off further in a long outage, until a request waits', async (t) => {
  t.mock.method(Math, 'random', () => 0.25);
  let logins = 0;
  edge(() => ++logins > 0);
  const { client, pass } = start(t);
  const loginsIn = async (ms: number): Promise<number> => {
    logins = 0;
    await pass(ms, ms / 500);
    return logins;
  };
  await pass(300_000, 30);
  assert.equal(await loginsIn(30_000), 4);
  client.request('Join', { group: 'town' }).catch(() => {});
  assert.ok((await loginsIn(5_000)) >= 10);
});
