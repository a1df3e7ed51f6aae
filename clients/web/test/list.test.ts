// The list of channels when updates and answers cross.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ChannelList } from '../src/index.ts';
import type { List, ListNews } from '../src/wire/schema.ts';
import { ANN, connect, edge, until } from './edge.ts';

/** A list with the channel `a`, which ends at `head` and has no unread messages. */
function list(head: number, version: string): List {
  const groups = [{ group: 'town', title: '', level: 0, rule: 0, until_ms: 0n, whole: true, rows: Uint8Array.of(0, 0, 1, 97, 1, head, 1, 0, 0, 0, 0) }];
  return { request: 0n, version: Buffer.from(version), now_s: 0n, others: false, all: [], groups, more: false };
}

/** One message of another user after `from`, in the channel with this one-letter name. */
function news(channel: string, from: number): ListNews {
  const rows = Uint8Array.of(0, 1, channel.charCodeAt(0), 1, from, 1, 1, 1, 1, 8 * 3, 0);
  return { group: 'town', now_s: 0n, shard: 1, index: BigInt(from + 1), rows };
}

test('an update that overtakes an older list is not lost', async () => {
  edge(({ name, fields }, say) => {
    if (name !== 'ReadList') return;
    const isFirst = fields.version.length === 0;
    if (!isFirst) say('ListNews', news('a', 6));
    say('List', { ...(isFirst ? list(6, 'first') : list(6, 'second')), request: fields.request });
    if (isFirst) say('ListChanged', {});
  });
  const client = connect();
  await until(
    (listener) => client.on('list', listener),
    () => Buffer.from(client.list.version).toString() === 'second',
  );
  const row = client.list.get('town', 'a');
  client.close();
  assert.deepEqual([row?.head, row?.unread], [7, 1]);
});

test('a list that is overtaken by too many updates is requested again', () => {
  const held = new ChannelList();
  held.apply(list(0, 'first'));
  held.question();
  for (let from = 0; from < 100; from += 1) held.take(news('a', from), ANN);
  assert.equal(held.apply(list(0, 'second')), true);
  held.question();
  assert.equal(held.apply(list(100, 'third')), false);
});

test('a stored row that no list has confirmed goes with the next list', () => {
  const held = new ChannelList();
  held.apply(list(6, 'first'));
  assert.equal(held.take(news('b', 0), ANN), 'no');
  const later = new ChannelList();
  later.restore(structuredClone(held.kept));
  assert.equal(later.all.length, 2);
  later.apply({ ...list(6, 'second'), groups: [] });
  assert.deepEqual(
    later.all.map((row) => row.channel),
    ['a'],
  );
});

test('a caller may change the arrays of all and shown', () => {
  const held = new ChannelList();
  held.apply(list(6, 'first'));
  const { snapshot } = held;
  held.all.pop();
  held.shown.pop();
  assert.deepEqual([held.all.length, held.shown.length, snapshot.length, held.snapshot === snapshot], [1, 1, 1, true]);
});

test('a stored row whose last message an older release has replaced is completed', () => {
  const held = new ChannelList();
  held.apply(list(6, 'first'));
  const { version, groups } = structuredClone(held.kept);
  const last = { seq: 7, atS: 5, gone: false, content: { sender: 'bob', contentType: '', body: Buffer.from('hi') } };
  Object.assign(groups.get('town')?.get('a') ?? {}, { title: 'A', last });
  held.restore({ version, groups });
  const row = held.get('town', 'a');
  assert.deepEqual([row?.title, row?.last?.time, row?.last?.content?.text], ['A', new Date(5_000), 'hi']);
});
