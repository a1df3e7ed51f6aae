// Closed groups, invitations and the search for members, against scripted edges.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, edge } from './edge.ts';

const LIMIT = { timeout: 10_000 };
const CAPABILITIES = [139, 140, 143, 144, 150];
const RETRY = { code: 500, class: 'Retryable', retry_after_ms: 1 } as const;

test('an older edge never gets CreateGroup in place of a request with a policy', LIMIT, async (t) => {
  const created: string[] = [];
  edge(({ name, fields }, say) => name === 'CreateGroup' && created.push(fields.group) && say('Done', fields));
  const client = connect();
  t.after(() => client.close());
  for (const closed of [true, false]) await assert.rejects(client.createGroup('den', { closed }), { code: 'not_supported' });
  await client.createGroup('town', { closed: undefined });
  assert.deepEqual(created, ['town']);
});

test('changes of a group’s policy and of the user’s membership keep their call order across retries', LIMIT, async (t) => {
  const seen: string[] = [];
  const order = ['CreateGroupWithPolicy', 'SetJoinPolicy', 'HandOver', 'Leave', 'AcceptInvitation'];
  edge(({ name, fields }, say) => {
    if (!order.includes(name) || !('request' in fields)) return;
    const { request } = fields;
    if (seen.push(name) % 2 === 1) say('Error', { request, ...RETRY });
    else say(name === 'HandOver' ? 'Fenced' : 'Done', { request });
  }, CAPABILITIES);
  const client = connect();
  t.after(() => client.close());
  await Promise.all([
    client.createGroup('den', { closed: true }),
    client.setJoinPolicy('den', false),
    client.handOver('den', 'bob'),
    client.leave('den'),
    client.acceptInvitation('den', 'secret'),
  ]);
  assert.deepEqual(
    seen,
    order.flatMap((name) => [name, name]),
  );
});

test('an invitation keeps its key across retries, and its lifetime is rounded up', LIMIT, async (t) => {
  const [keys, lifetimes] = [[] as bigint[], [] as number[]];
  edge(({ name, fields }, say) => {
    if (name !== 'CreateInvitation') return;
    const { request, key, lifetime_s, uses_max } = fields;
    lifetimes.push(lifetime_s);
    if (keys.push(key) === 1) say('Error', { request, ...RETRY });
    else say('Invitations', { request, invitations: [{ code: 'secret', inviter: '', expires_ms: 9n, uses: 0, uses_max }] });
  }, CAPABILITIES);
  const client = connect();
  t.after(() => client.close());
  const invitation = { code: 'secret', inviter: undefined, expiresAt: new Date(9), uses: 0, usesMax: undefined };
  assert.deepEqual(await client.createInvitation('den', { lifetimeMs: 1, usesMax: 2 }), { ...invitation, usesMax: 2 });
  assert.deepEqual(await client.createInvitation('den'), invitation);
  for (const wrong of [{ usesMax: 0 }, { maxUses: 1 }]) await assert.rejects(client.createInvitation('den', wrong as object), { code: 'invalid_field' });
  await assert.rejects(client.createGroup('den', { private: true } as object), { code: 'invalid_field' });
  assert.deepEqual(
    [lifetimes, keys.map((key) => key === keys[0])],
    [
      [1, 1, 0],
      [true, true, false],
    ],
  );
});
