// The live list of the user's threads, against a scripted edge.
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { codeNumber, ThrongError } from '../src/errors.ts';
import type { ThreadList } from '../src/index.ts';
import type { Qualities, UserThread } from '../src/wire/schema.ts';
import { connect, edge, message, type Say, until } from './edge.ts';

const LIMIT = { timeout: 60_000 };
const ROOT = { epoch: 1, seq: 1 };
/** The channel `a` without unread messages, whose log ends at 9. */
const ROW = Uint8Array.of(0, 0, 1, 97, 1, 9, 1, 0, 0, 0, 0);

function threadOf(group: string, last: number, unread: number): UserThread {
  const replies = { last_reply: BigInt(last), last_reply_ms: BigInt(last * 1_000), first_unread: BigInt(unread && last - unread + 1) };
  return { group, channel: 'a', root_epoch: 1, root_seq: 1n, following: true, ...replies, unread, mentions: Math.min(unread, 1), badge: unread };
}

const shows = (list: ThreadList, wanted: string): Promise<void> =>
  until(list.on, () => list.threads.map(({ group, unread }) => `${group} ${unread}`).join() === wanted);

/** An edge with one thread in each of two groups, which are on separate pages. */
function scene(t: TestContext, capabilities = [135, 136]) {
  const state = { threads: [threadOf('den', 5, 2), threadOf('town', 9, 3)], requests: [] as string[], refusals: [] as string[], say: (() => {}) as Say };
  edge(({ name, fields }, say) => {
    state.say = say;
    if (name === 'ReadList') {
      state.requests.push('list');
      const group = { level: 0, rule: 0, until_ms: 0n, group: 'town', title: '', capped: false, peer: '', whole: true, rows: ROW };
      say('List', { request: fields.request, version: Uint8Array.of(1), groups: [group] });
    }
    if (name === 'ReadHidden') say('Hidden', { request: fields.request, epoch: 1 });
    if (name === 'ReadMessages') {
      const entries = fields.seqs.map((seq) => message(Number(seq), '', seq === 8n ? {} : { thread_root: 1n, qualities: { uncounted: true } as Qualities }));
      say('Page', { request: fields.request, epoch: 1, entries });
    }
    if (name !== 'ReadThreads' && name !== 'UpdateThread') return;
    const refusal = state.refusals.shift();
    if (refusal) return say('Error', { request: fields.request, code: codeNumber(refusal), class: refusal === 'unavailable' ? 'Retryable' : 'Fatal' });
    if (name === 'UpdateThread') {
      state.requests.push(`update ${fields.follow} ${fields.read}`);
      return say('Done', fields);
    }
    const only = fields.only.map(({ group }) => group);
    if (!fields.after_name) state.requests.push(`threads ${only.join('+') || 'all'}${fields.live ? '' : ' once'}`);
    const [first, second] = state.threads.filter(({ group }) => group > fields.after_name && (only.length === 0 || only.includes(group)));
    say('Threads', { request: fields.request, threads: first ? [first] : [], next: second && first?.group });
  }, capabilities);
  const client = connect();
  t.after(() => client.close());
  const notice = (...groups: string[]): void => state.say('ThreadsChanged', { channels: groups.map((group) => ({ group, channel: 'a' })) });
  return { client, state, notice };
}

test('lists share their reads, which follow the channel list, coalesce notices and start over on a new connection', LIMIT, async (t) => {
  const { client, state, notice } = scene(t);
  const [other, list] = [client.threadList(), client.threadList()];
  assert.ok(list.isLoading);
  await shows(list, 'town 3,den 2');
  const [town] = list.threads;
  const counts = { unread: 3, mentions: 1, badge: 3 };
  assert.deepEqual(town, { group: 'town', channel: 'a', root: ROOT, following: true, lastReply: 9, lastReplyMs: 9_000, firstUnread: 7, ...counts });
  assert.deepEqual([list.unread, list.mentions, list.badge, list.isLoading, state.requests.splice(0)], [5, 2, 5, false, ['list', 'threads all']]);
  other.close();

  state.threads[0] = threadOf('den', 12, 4);
  for (const group of ['gone', 'gone', 'den', 'den']) notice(group);
  await shows(list, 'den 4,town 3');
  assert.deepEqual([state.requests.splice(0), other.unread], [['threads gone', 'threads gone+den'], 5]);

  state.threads.shift();
  client.connection.session?.close(new ThrongError('no_answer', 'lost', true));
  await shows(list, 'town 3');
  assert.deepEqual(state.requests, ['list', 'threads all']);
  assert.equal(list.threads[0], town);
});

test('calls for a thread keep their order through a retry, and update the list without a notice', LIMIT, async (t) => {
  const { client, state } = scene(t);
  const list = client.threadList();
  await shows(list, 'town 3,den 2');
  state.threads[1] = threadOf('town', 9, 0);
  state.refusals.push('unavailable');
  await Promise.all([client.unfollowThread('town', 'a', ROOT), client.followThread('town', 'a', ROOT), client.markThreadRead('town', 'a', ROOT, 9)]);
  await shows(list, 'town 0,den 2');
  assert.deepEqual(
    state.requests.filter((request) => request.startsWith('update')),
    ['update 2 0', 'update 1 0', 'update 0 9'],
  );
  assert.equal(list.threads[0]?.firstUnread, undefined);
  await assert.rejects(client.markThreadRead('town', 'a', ROOT, ROOT as never), { code: 'invalid_field' });
});

test('a read is retried after a temporary error, and a refused one is made up for at the next notice', LIMIT, async (t) => {
  const { client, state, notice } = scene(t);
  state.refusals.push('unavailable', 'unavailable', 'forbidden');
  const list = client.threadList();
  await until(list.on, () => !list.isLoading);
  assert.equal(list.error?.code, 'forbidden');
  notice('den');
  await shows(list, 'town 3,den 2');
  assert.equal(list.error, undefined);
});

test('at an older edge the list is empty, and says why', LIMIT, async (t) => {
  const { client, state } = scene(t, []);
  const list = client.threadList();
  await until(list.on, () => !list.isLoading);
  await assert.rejects(client.followThread('town', 'a', ROOT), { code: 'not_supported' });
  assert.deepEqual([list.threads, list.error?.code, state.requests], [[], 'not_supported', ['list']]);
});

test('the notification of a reply is obsolete when its thread is read, not its channel', LIMIT, async (t) => {
  const { client } = scene(t);
  const shown = [6, 7, 8, 9].map((seq) => ({ message: { group: 'town', channel: 'a', position: { epoch: 1, seq }, sender: 'bob' } }));
  // 6 is a reply that is read, and 8 a message of the channel.
  assert.deepEqual((await client.reviewNotifications(shown)).obsolete, [shown[0], shown[2]]);
});
