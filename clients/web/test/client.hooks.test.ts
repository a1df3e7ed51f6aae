// The stores behind the React hooks, against mock edges. manual.test.ts runs the hooks in a browser.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { queryStore } from '../src/react/store.ts';
import { connect, edge } from './edge.ts';

test('a query that failed before the first connection is repeated', { timeout: 10_000 }, async (t) => {
  edge(({ name, fields }, say) => name === 'ReadGroups' && say('Groups', { request: fields.request, groups: ['town'] }));
  const client = connect();
  t.after(() => client.close());
  // Without a connection, this deadline has passed at once.
  const read = async (): Promise<string[]> => (await client.request('ReadGroups', {}, 0)).groups;
  const store = queryStore(client, undefined, read, () => () => {});
  const seen: unknown[] = [];
  await new Promise<void>((resolve) => {
    t.after(store.subscribe(() => seen.push(store.get().error?.code ?? store.get().data) === 2 && resolve()));
  });
  assert.deepEqual(seen, ['no_answer', ['town']]);
});
