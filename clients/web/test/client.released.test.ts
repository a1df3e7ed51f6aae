// Programs written for releases 524a827 and c1c21dc. The type checker is part of each test.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Draft, reactionKey, reactions, text, type Wire } from '../src/index.ts';
import { connect, edge, until } from './edge.ts';

const PROFILE_REQUESTS = [68, 70, 71, 73, 74, 76];

test('ask takes any object, and its response has the type that the caller expects', async (t) => {
  edge(({ name, fields }, say) => name === 'ReadGroups' && say('Groups', { request: fields.request, groups: ['town'] }));
  const client = connect();
  t.after(() => client.close());
  const forward = (name: Parameters<typeof client.ask>[0], fields: object): Promise<unknown> => client.ask(name, fields);
  const page: { groups: 'town'[] } = await client.ask('ReadGroups', {});
  assert.deepEqual([page.groups, ((await forward('ReadGroups', {})) as typeof page).groups], [['town'], ['town']]);
});

test('bound methods are callbacks of map, and the mentions of a draft are an array or converted JSON', async (t) => {
  const seen: string[] = [];
  edge(({ name, fields }, say) => {
    if (name === 'CreateGroup' || name === 'Join' || name === 'Leave') say('Done', { request: fields.request });
    else if (name === 'Change' || name === 'Send') say('Ack', { request: fields.request, channel: 5n, epoch: 3, seq: 2n });
    else return;
    seen.push(name === 'Send' ? `Send ${fields.qualities?.mentioned_users}` : name);
  });
  const client = connect();
  t.after(() => client.close());
  const channel = client.channel('town', 'a');
  channel.timeline.follow(3, 0, []);
  await Promise.all([...['town'].map(client.createGroup), ...['town'].map(client.join), ...['town'].map(client.leave)]);
  await Promise.all([1].map(channel.recall));
  const draft: Draft = { mentions: [] };
  draft.mentions?.push('bob');
  await channel.send('hello', draft);
  const json = { users: ['cy'], user_groups: [] };
  await channel.send('hello', { mentions: { ...json, userGroups: json.user_groups } });
  assert.deepEqual(seen, ['CreateGroup', 'Join', 'Leave', 'Change', 'Send bob', 'Send cy']);
});

test('a long reaction keeps its key, and counts once whichever method has set it', async (t) => {
  const family = '👨‍👩‍👧‍👦';
  const expansion = new Map<string, string>();
  edge(({ name, fields }, say) => {
    if (name !== 'Change') return;
    for (const [at, key] of fields.keys.entries()) expansion.set(key, fields.values[at] as string);
    for (const key of fields.removed) expansion.delete(key);
    say('Ack', { request: fields.request, channel: 5n, epoch: 3, seq: 2n });
  });
  const client = connect();
  t.after(() => client.close());
  const [channel, target] = [client.channel('town', 'a'), { epoch: 3, seq: 1 }];
  channel.timeline.follow(3, 0, []);
  await client.react('town', 'a', target, family);
  await channel.react(1, family, true);
  assert.deepEqual([reactionKey(family, 'ann'), [...expansion]], [`${family}/ann`, [[`${family}/ann`, '']]]);
  assert.deepEqual(reactions(expansion, 'ann'), [{ reaction: family, count: 1, isOwn: true }]);
  await client.unreact('town', 'a', target, family);
  assert.equal(expansion.size, 0);
});

test('a lone surrogate in a text becomes U+FFFD', async (t) => {
  const seen: string[] = [];
  edge(({ name, fields }, say) => {
    if (name === 'Send') seen.push(text(fields.body), fields.push_text, ...fields.values);
    else if (name === 'KeepChannel') seen.push(text(fields.draft));
    else if (name === 'SetProfile') seen.push(fields.display_name, fields.data);
    else return;
    say(name === 'Send' ? 'Ack' : 'Done', { request: fields.request, channel: 5n, epoch: 3, seq: 2n });
  }, PROFILE_REQUESTS);
  const client = connect();
  t.after(() => client.close());
  const cut = 'a👍'.slice(0, 2);
  await client.send('town', 'a', cut, { pushText: cut, expansion: { key: cut } });
  await client.keepDraft('town', 'a', cut);
  await client.setProfile({ displayName: cut, data: cut });
  assert.deepEqual(seen, Array(6).fill('a\ufffd'));
});

test('the SDK’s own types are options and updates', async (t) => {
  const seen: string[] = [];
  edge(({ name, fields }, say) => {
    if (name === 'ReadList') {
      const rows = Buffer.from('0000046368617401ac020100000000', 'hex');
      say('List', {
        request: fields.request,
        version: Uint8Array.of(1),
        groups: [{ group: 'town', whole: true, rows: new Uint8Array(rows) } as Wire.ListGroup],
      });
    } else if (name === 'Send' && !seen.includes(name)) say('Error', { request: fields.request, code: 307, class: 'Fatal' });
    else if (name === 'Send' || name === 'Change') say('Ack', { request: fields.request, channel: 5n, epoch: 3, seq: 2n });
    else if (name === 'History') say('Page', { request: fields.request, epoch: 3 });
    else if (name === 'ReadRights') say('Rights', { request: fields.request });
    else if (name === 'SetGroupProfile' || name === 'CreateChannel') say('Done', { request: fields.request });
    if (/^(Send|Change|SetGroupProfile|CreateChannel)$/.test(name)) seen.push(name);
  }, PROFILE_REQUESTS);
  const client = connect();
  t.after(() => client.close());
  const channel = client.channel('town', 'chat');
  const draft: Draft = { contentType: 'text/markdown', quote: { epoch: 3, seq: 1 } };
  await channel.send('refused', draft);
  for (const one of channel.outgoing) await channel.send(one.body, one);
  await channel.modify({ epoch: 3, seq: 2 }, 'edited', draft);
  const shared = { signal: new AbortController().signal, limit: 10, before: 5 };
  await Promise.all([client.history('town', 'chat', shared), client.rights('town', shared)]);
  await until(
    (listener) => client.on('list', listener),
    () => client.list.all.length,
  );
  for (const row of client.list.all) await client.setChannelProfile(row.group, row.channel, { ...row, topic: 'new' });
  const create: (channel: string) => Promise<void> = client.createChannel.bind(client, 'town');
  await Promise.all(['b'].map(create));
  assert.deepEqual(seen, ['Send', 'Send', 'Change', 'SetGroupProfile', 'CreateChannel']);
});

test('Wire.Tables is a type', () => {
  assert.equal((['', ''] satisfies Wire.Tables).length, 2);
});

test('a program constructs wire types with the fields that it knows', () => {
  const rights: Wire.Rights = { request: 1n, permissions: [], roles: [], muted_until_ms: 0n };
  const head = { seq: 1n, ts: 0n, kind: 1, sender: 'bob', sender_number: 8n, client_message_id: 1n, body: Uint8Array.of(104, 105), target: 0n, version: 0n };
  const entry: Wire.Entry = { ...head, hole: 0, keys: [], values: [], removed: [], keys_elsewhere: false, counted: 1n, qualities: null };
  assert.deepEqual([rights.roles, text(entry.body)], [[], 'hi']);
});
