// Arguments of the wrong type, as plain JavaScript can pass them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { memoryStore, text } from '../src/index.ts';
import { connect, edge, message, until } from './edge.ts';

const LIMIT = { timeout: 10_000 };
const wrong = (value: unknown): never => value as never;

test('a wrong argument is refused by name, and nothing is sent', LIMIT, async (t) => {
  const seen = new Set<string>();
  edge(({ name }) => void seen.add(name));
  const client = connect();
  t.after(() => client.close());
  await client.opened();
  const send = (options: object): Promise<unknown> => client.send('town', 'a', 'secret', options);
  const at = { epoch: 1, seq: 1 };
  const cases: [string, Promise<unknown>][] = [
    ['targets', send({ targets: 'dan' })],
    ['targets', send({ targets: '' })],
    ['targets', send({ targets: null })],
    ['targets', client.channel('town', 'a').send('secret', { targets: wrong('') })],
    ['mentions', send({ mentions: 'dan' })],
    ['mentions', send({ mentions: new Set(['dan']) })],
    ['mentions', client.modify('town', 'a', at, 'hi', { mentions: wrong('dan') })],
    ['roles', send({ mentions: { roles: 'staff' } })],
    ['quote', send({ quote: 1 })],
    ['users', client.signal('town', 'a', 'call', '', { users: wrong('dan') })],
    ['users', client.findMembers('town', wrong('amy'))],
    ['users', client.profiles(wrong('ben'))],
    ['options', client.members('town', wrong('priv'))],
    ['data', client.setProfile({ data: wrong({ a: 1 }) })],
    ['update', client.setProfile(wrong('Ben'))],
    ['update', client.setGroupProfile('town', wrong('Town'))],
    ['limit', client.members('town', { limit: -1 })],
    ['limit', client.members('town', { limit: 101 })],
    ['limit', client.searchMembers('town', 'bo', { limit: 101 })],
    ['prefix', client.searchMembers('town', '北'.repeat(86))],
    ['closed', client.createGroup('town', { closed: wrong(null) })],
    ['closed', client.setJoinPolicy('town', wrong(undefined))],
    ['lifetimeMs', client.createInvitation('town', { lifetimeMs: 0 })],
    ['lifetimeMs', client.createInvitation('town', { lifetimeMs: 366 * 86_400_000 })],
    ['code', client.acceptInvitation('town', 'x'.repeat(65))],
    ['text', client.search('town', { text: '北'.repeat(86) })],
    ['since', client.search('town', { since: wrong('today') })],
    ['limit', client.mentions('town', { limit: 1.5 })],
    ['limit', client.history('town', 'a', { limit: 65_536 })],
    ['limit', client.sync('town', 'a', at, { limit: -1 })],
    ['text', client.keepDraft('town', 'a', wrong(null))],
    ['text', client.channel('town', 'a').keepDraft(wrong({}))],
    ['upTo', client.hideChannel('town', 'a', wrong(5))],
    ['upTo', client.hideChannel('town', 'a', wrong(0))],
    ['options', client.createChannel('town', 'a', wrong(AbortSignal.abort()))],
    ['options', client.history('town', 'a', wrong({ before: 1, after: 1 }))],
    ['options', send({ targets: ['dan'], mentions: { all: true } })],
    ['displayName', client.setProfile({ displayName: 'two\nlines' })],
    ['group', client.join('x'.repeat(65))],
    ['group', client.join('half \ud83d')],
    ['a key of expansion', send({ expansion: { '\ud83d': '' } })],
    ['channel', client.channel('town', '').send('hi')],
    ['contentType', send({ contentType: 'x'.repeat(65) })],
    ['expansion', send({ expansion: new Map([['a', 'b']]) })],
    ['expansion.a', send({ expansion: { a: 1 } })],
    ['id', send({ id: 1.5 })],
    ['silent', send({ silent: 'false' })],
    ['mentions', send({ mentions: Array.from({ length: 101 }, (_, index) => `user${index}`) })],
    ['target', client.react('town', 'a', wrong(1), '👍')],
    ['reason', client.report('town', 'a', at, wrong('Spam'))],
    ['until', client.ban('town', 'eve', { until: wrong('1h') })],
    ['options', client.ban('town', 'eve', wrong(new Date()))],
    ['deleteMessagesSeconds', client.ban('town', 'eve', { deleteMessagesSeconds: 86_401 })],
    ['reaction', client.react('town', 'a', at, '')],
    ['message', client.channel('town', 'a').react(wrong('1'), '👍')],
    ['to', client.changes('town', 'a', at, 301, 0)],
    ['before', client.history('town', 'a', { before: new Date('never') })],
    ['name', client.ask('Hello', {})],
    ['body', client.request('Signal', { group: 'town', body: wrong({ text: 'hi' }) })],
    ['epoch', client.ask('Sync', { group: 'town', channel: 'a', epoch: -1 })],
  ];
  for (const body of [{ text: 'hi' }, new ArrayBuffer(3), new Uint16Array(3), 5, null, undefined].map(wrong)) {
    cases.push(['body', client.send('town', 'a', body)], ['body', client.channel('town', 'a').send(body)], ['body', client.modify('town', 'a', at, body)]);
  }
  for (const position of [5, undefined, null, { epoch: 1, head: 5 }, { seq: 5 }, { epoch: 1, seq: -1 }, { epoch: 1, seq: 1.5 }].map(wrong)) {
    assert.throws(() => client.hasRead('town', 'a', position), { code: 'invalid_field', message: /^position must be \{epoch, seq\}/ });
    cases.push(['position', client.markRead('town', 'a', position)], ['position', client.markUnread('town', 'a', position)]);
  }
  await Promise.all(cases.map(([field, call]) => assert.rejects(call, { code: 'invalid_field', message: new RegExp(`^${field} must be`) })));
  for (const name of ['Authenticate', 'Ping', 'ReadList']) seen.delete(name);
  assert.deepEqual([[...seen], client.outbox.all, await client.store.outgoing()], [[], [], []]);
});

test('an unknown option is ignored, with one warning that names it and the known ones', LIMIT, async (t) => {
  edge(({ name, fields }, say) => name === 'CreateChannel' && say('Done', { request: fields.request }));
  const logged = t.mock.method(console, 'warn', () => {});
  const client = connect({ title: 'My chat' } as object);
  t.after(() => client.close());
  for (const channel of ['a', 'b']) await client.createChannel('town', channel, wrong({ private: true }));
  await client.request('CreateChannel', wrong({ group: 'town', channel: 'a', private: true }));
  client.chat('town', 'a', wrong({ allow_skip: false }));
  const at = { epoch: 1, seq: 1 };
  const unanswered = [
    client.send('town', 'a', 'hi', { mentions: wrong({ user_groups: ['crew'] }) }),
    client.setProfile(wrong({ display_name: 'Ben' })),
    client.markAllRead(wrong({ before: new Date() })),
    client.subscribe('town', 'b', wrong(at)),
    client.setChannelProfile('town', 'a', wrong({ title: 'A', private: true })),
    client.request('Send', { group: 'town', channel: 'a', qualities: wrong({ target: ['bob'], quote: { position: at } }) }),
    client.request('MarkAllRead', { news: wrong([{ shard: 1, seq: 1 }]) }),
  ];
  client.close();
  await Promise.all(unanswered.map((call) => assert.rejects(call, { code: 'closed' })));
  const warnings = logged.mock.calls.map((call) => String(call.arguments[0]));
  assert.equal(warnings[1], 'throng ignores a key: options should be without private: the known keys are signal');
  assert.equal(
    warnings.map((one) => /without (\w+)/.exec(one)?.[1]).join(' '),
    'title private private allow_skip user_groups display_name before epoch seq private target position seq',
  );
  assert.throws(() => client.on(wrong('message'), () => {}), { code: 'invalid_field', message: /^name must be one of state, / });
});

test('hasRead with one object takes only the fields of a ListRead', LIMIT, (t) => {
  edge(() => {});
  const client = connect();
  t.after(() => client.close());
  const applied = t.mock.method(client.list, 'hasRead');
  const place = { group: 'town', channel: 'a' };
  const read = { ...place, epoch: 1, seq: 5n, generation: 0 };
  const cases = {
    group: { ...read, group: 5 },
    epoch: { ...place, position: { epoch: 1, seq: 5 } },
    seq: { ...place, epoch: 1, head: 5, generation: 0 },
    generation: { ...place, epoch: 1, seq: 5 },
  };
  for (const [field, value] of Object.entries(cases)) {
    assert.throws(() => client.hasRead(wrong(value)), { code: 'invalid_field', message: new RegExp(`^read.${field} must be`) });
  }
  client.hasRead(read);
  assert.equal(applied.mock.callCount(), 1);
});

test('a view with an invalid name has an error, and stays out of the handshake', LIMIT, async (t) => {
  const opens: unknown[] = [];
  edge(({ name, fields }) => void (name === 'Authenticate' && opens.push(...fields.opens)));
  const client = connect({ token: () => new Promise((resolve) => setImmediate(resolve, 'token')) });
  t.after(() => client.close());
  const chat = client.chat('town', 'x'.repeat(65));
  await client.opened();
  assert.deepEqual([opens, chat.error?.code, chat.error?.message.split(' ')[0]], [[], 'invalid_field', 'channel']);
});

test('a listener that throws disturbs neither the client nor other listeners', LIMIT, async (t) => {
  edge(({ name, fields }, say) => void (name === 'Send' && say('Ack', { request: fields.request, channel: 5n, epoch: 1, seq: 1n })));
  const reported = t.mock.method(console, 'error', () => {});
  const client = connect();
  t.after(() => client.close());
  for (const event of ['state', 'outgoing'] as const) client.on(event, () => assert.fail('a bug'));
  await until(
    (listener) => client.on('state', listener),
    () => client.state.is === 'open',
  );
  assert.equal((await client.send('town', 'a', 'hi')).position.seq, 1);
  assert.match(String(reported.mock.calls[0]?.arguments[0]), /a bug/);
});

test('a view takes a position like the client, and can reject like it', LIMIT, async (t) => {
  const targets: string[] = [];
  edge(({ name, fields }, say) => {
    if (name === 'Send') say('Error', { request: fields.request, code: 307, class: 'Fatal' });
    if (name !== 'Change') return;
    targets.push(`${fields.epoch}-${fields.target}`);
    say('Ack', { request: fields.request, channel: 5n, epoch: 1, seq: 9n });
  });
  const client = connect();
  t.after(() => client.close());
  const channel = client.channel('town', 'a');
  await channel.react(4, '👍');
  await channel.unreact({ epoch: 2, seq: 5 }, '👍');
  await assert.rejects(channel.sendOrThrow('hi'), { code: 'muted' });
  assert.deepEqual([targets, channel.outgoing], [['1-4', '2-5'], []]);
});

test('a position may have bigints and other fields', LIMIT, async (t) => {
  edge(({ name, fields }, say) => name === 'MarkRead' && say('ReadUpTo', { request: fields.request, epoch: fields.epoch, seq: fields.seq }));
  const client = connect();
  t.after(() => client.close());
  assert.deepEqual(await client.markRead('town', 'a', wrong({ request: 3n, epoch: 1, seq: 7n })), { epoch: 1, seq: 7 });
});

test('a refused read position is a warning, and does not suppress later ones', LIMIT, async (t) => {
  const sent: bigint[] = [];
  edge(({ name, fields }, say) => {
    if (name !== 'MarkRead') return;
    const { request, epoch, seq } = fields;
    sent.push(seq);
    if (seq > 9n) say('Error', { request, code: 403, class: 'Fatal', message: 'beyond the end' });
    else say('ReadUpTo', { request, epoch, seq });
  });
  const client = connect();
  t.after(() => client.close());
  // The valid call comes after the refusal in `a`, and before it in `b`.
  for (const channel of ['a', 'b']) {
    const warning = new Promise<string>((resolve) => client.on('warning', resolve));
    client.hasRead('town', channel, { epoch: 1, seq: 9_999 });
    if (channel === 'b') client.hasRead('town', channel, { epoch: 1, seq: 5 });
    assert.equal(await warning, `read position 9999 in town/${channel} was refused: beyond the end`);
    await new Promise(setImmediate);
    if (channel === 'a') client.hasRead('town', channel, { epoch: 1, seq: 5 });
    // Skips the wait between reports.
    await client.channel('town', channel).position.report();
  }
  assert.deepEqual(sent, [9_999n, 5n, 9_999n, 5n]);
});

test('a profile that was read is a valid update', LIMIT, async (t) => {
  const masks: number[] = [];
  edge(({ name, fields }, say) => {
    if (name === 'Authenticate') say('Capabilities', { requests: [68, 70, 71, 73, 74, 76] });
    if (name !== 'SetProfile') return;
    masks.push(fields.fields);
    say('Done', { request: fields.request });
  });
  const client = connect();
  t.after(() => client.close());
  const profile = { user: 'ann', displayName: 'Ann', avatarUrl: '', data: '' };
  await client.setProfile(profile);
  await client.setProfile({ displayName: undefined, data: '' });
  assert.deepEqual(masks, [7, 4]);
});

test('a token that is not a function closes the client', LIMIT, async () => {
  const client = connect({ token: wrong('token') });
  const state = await new Promise((resolve) => client.on('state', resolve));
  client.close();
  assert.deepEqual(state, { is: 'closed', why: 'token must be a function', code: 'invalid_field' });
});

test('a stored message that can never be sent is reported and dropped, and the others go out', LIMIT, async (t) => {
  const stored: string[] = [];
  let broken: unknown;
  edge(({ name, fields }, say) => {
    // After a malformed frame the edge reads no more.
    if (name === 'Authenticate') broken = false;
    if (name === 'ReadList') say('Error', { request: fields.request, code: 303, class: 'Fatal' });
    if (name !== 'Send' || broken) return false;
    const { request, body } = fields;
    broken = text(body) === 'unparsable';
    if (broken) say('Error', { code: 100, class: 'Fatal', message: 'bad frame' });
    else if (text(body) === 'invalid') say('Error', { request, code: 105, class: 'Fatal' });
    else say('Ack', { request, channel: 5n, epoch: 1, seq: stored.push(text(body)) });
    return broken;
  });
  const store = memoryStore();
  const left = [
    ['a', { text: 'hi' }],
    ['a', Buffer.from('unparsable')],
    ['b', Buffer.from('bystander')],
    ['a', Buffer.from('invalid')],
  ] as const;
  for (const [order, [channel, body]] of left.entries()) {
    await store.put({ group: 'town', channel, order, key: BigInt(order + 1), firstAttemptMs: 0, body: wrong(body), contentType: '', mentions: [] });
  }
  const client = connect({ store });
  t.after(() => client.close());
  const dropped: string[] = [];
  client.on('dropped', ({ message, error }) => dropped.push(`${message.key} ${error.code} ${error.message}`.trim()));
  await Promise.all(['a', 'b'].map((channel) => client.send('town', channel, 'later')));
  assert.deepEqual(dropped, ['1 invalid_field body must be a Uint8Array', '2 malformed_frame bad frame', '4 invalid_field']);
  assert.deepEqual([stored.sort(), await store.outgoing(), client.outbox.all], [['bystander', 'later', 'later'], [], []]);
});

for (const isLate of [false, true]) {
  test(`an invalid message stays refused if a tab that opened ${isLate ? 'later' : 'earlier'} sends it`, LIMIT, async (t) => {
    edge(({ name, fields }, say) => void (name === 'Send' && say('Error', { request: fields.request, code: 105, class: 'Fatal' })));
    const shared = { store: memoryStore(), storeName: `tabs ${isLate}` };
    const offline = connect({ ...shared, token: () => new Promise(() => {}) });
    t.after(() => offline.close());
    const early = isLate ? undefined : connect(shared);
    const sent = offline.channel('town', 'a').send('invalid');
    await new Promise(setImmediate);
    const online = early ?? connect(shared);
    t.after(() => online.close());
    await sent;
    const codes = async (): Promise<unknown[]> => (await shared.store.outgoing()).map(({ code }) => code);
    assert.deepEqual([offline.outbox.all.map(({ code }) => code), await codes()], [['invalid_field'], ['invalid_field']]);
    // A retry has no waiting caller.
    await online.outbox.again(offline.outbox.all[0]?.key as bigint);
    while ((await codes()).includes(undefined)) await new Promise(setImmediate);
    assert.deepEqual(await codes(), ['invalid_field']);
  });
}

test('messages, pending ones and members are JSON, but a store gets their real types', LIMIT, async (t) => {
  edge(
    ({ name, fields }, say) => {
      if (name === 'History') say('Page', { request: fields.request, epoch: 1, entries: [message(2, 'hi', { keys: ['a'], values: ['b'] })] });
      if (name === 'ReadMembers') say('Members', { request: fields.request, members: [{ user: 'bob', number: 8n, roles: [] }] });
    },
    [68],
  );
  const client = connect();
  t.after(() => client.close());
  void client.channel('town', 'a').send('hi', { id: 2n ** 64n - 1n });
  const [{ entries }, { members }] = await Promise.all([client.history('town', 'a'), client.members('town')]);
  const [[entry], [member], [pending]] = JSON.parse(JSON.stringify([entries, members, client.outbox.all]));
  assert.deepEqual([entry.id, entry.text, entry.body, entry.expansion, entry.time], ['2', 'hi', 'aGk=', { a: 'b' }, '1970-01-01T00:00:00.002Z']);
  // The changelog's remedy for a replacer that expects the real types.
  const seen = new Set<unknown>();
  JSON.stringify(structuredClone([entries, members]), (_, value) => (seen.add(value?.constructor) && typeof value === 'bigint' ? 0 : value));
  assert.ok([BigInt, Uint8Array, Map].every((type) => seen.has(type)));
  assert.deepEqual([member.number, pending.id], ['8', '18446744073709551615']);
  assert.deepEqual(
    (await client.store.outgoing()).map((one) => 'toJSON' in one),
    [false],
  );
});
