// The `addresses` option: the accepted forms, and the errors for the others.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { resolveAddresses } from '../src/addresses.ts';
import type { AddressOptions } from '../src/index.ts';
import { connect, edge, until } from './edge.ts';

const HASH = 'ab'.repeat(32);

test('the values of cluster.json become endpoints', () => {
  const given = {
    edges: ['[::1]:7443', 'https://edge.example/', { url: 'https://own/', certificate: HASH }],
    webSockets: ['ws://edge/'],
    certificateHashes: [HASH],
  };
  assert.deepEqual(resolveAddresses(given, false), {
    edges: [
      { url: 'https://[::1]:7443/', certificateHashes: [HASH] },
      { url: 'https://edge.example/', certificateHashes: [HASH] },
      { url: 'https://own/', certificate: HASH, certificateHashes: [HASH] },
    ],
    webSockets: ['ws://edge/'],
  });
});

test('invalid addresses close the client and name the mistake', { timeout: 10_000 }, async () => {
  const mistakes: [unknown, RegExp][] = [
    [undefined, /expected an object/],
    ['ws://edge/', /expected an object/],
    [{}, /neither `edges` nor `webSockets`/],
    [{ edges: ['edge:7443'] }, /`webSockets` is required/],
    [{ edges: [null] }, /`edges` must be an array/],
    [{ webSockets: 'ws://edge/' }, /`webSockets` must be an array/],
    [{ webSockets: ['ws://edge/'], certificateHashes: ['abc'] }, /64 hex digits/],
    [{ edges: ['edge:7443'], web_sockets: ['ws://edge/'] }, /never the whole cluster.json/],
  ];
  for (const [addresses, message] of mistakes) {
    const client = connect({ addresses: addresses as AddressOptions });
    await assert.rejects(client.join('readers'), { code: 'closed', message });
  }
});

test('a function that returned invalid addresses is called again', { timeout: 10_000 }, async (context) => {
  edge(() => {});
  let addresses: AddressOptions = {};
  const client = connect({ addresses: () => addresses });
  context.after(() => client.close());
  await until(
    (listener) => client.on('state', listener),
    () => client.state.is === 'connecting' && client.state.why?.includes('invalid `addresses`'),
  );
  addresses = { webSockets: ['ws://edge/'] };
  await client.opened();
});
