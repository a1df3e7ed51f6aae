// The Metro bundle in Hermes, against a real cluster. check.sh builds it, and THRONG is the server.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Client } from '@throng/client';
import { Phone } from './phone.ts';

const throng = process.env.THRONG as string;
const script = readFileSync('build/old-hermes.js', 'utf8');

test('Metro has resolved the entry point for React Native', () => {
  const { sections } = JSON.parse(readFileSync('build/app.map', 'utf8')) as { sections: { map: { sources: string[] } }[] };
  const sources = sections.flatMap(({ map }) => map.sources);
  assert.deepEqual(sources.flatMap((path) => /@throng\/client\/dist\/(.*)/.exec(path)?.[1] ?? []).sort(), ['react-native.js', 'react.js']);
});

test('an app chats in Hermes, and its pending messages survive a restart', { timeout: 180_000 }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'throng-hermes-'));
  const cluster = join(directory, 'cluster');
  const up = spawn(throng, ['up', '--dir', cluster, '--core-nodes', '1', '--supervised'], { stdio: ['pipe', 'pipe', 'ignore'] });
  const exited = once(up, 'exit');
  t.after(async () => {
    up.kill();
    await exited;
    rmSync(directory, { recursive: true });
  });
  for await (const line of createInterface(up.stdout)) if (line.includes('Ctrl-C drains')) break;
  const webSockets: string[] = JSON.parse(readFileSync(join(cluster, 'cluster.json'), 'utf8')).web_sockets;
  const token = (user: string): string => execFileSync(throng, ['token', '--cluster', cluster, '--user', user], { encoding: 'utf8' }).trim();
  const [bob, ann] = ['bob', 'ann'].map((user) => new Client({ addresses: { webSockets }, token: () => token(user) })) as [Client, Client];
  t.after(() => bob.close());
  await bob.createGroup('town');
  await bob.createChannel('town', 'square');
  await ann.join('town').finally(() => ann.close());

  const phone = new Phone();
  t.after(() => phone.kill());
  const launch = async (): Promise<{ device: string }> => {
    await phone.launch(script);
    return phone.run('open', webSockets[0], token('ann'));
  };
  const opened = await launch();
  assert.deepEqual(opened, { device: opened.device, isOneClass: true, browserGlobals: [] });
  assert.deepEqual(await phone.run('echo', 'Grüße 😀'), ['Grüße 😀', ['three.bin', 'application/octet-stream', 0, 255, 7]]);
  const rendered = phone.run('render', 2);
  await bob.send('town', 'square', '你好');
  const texts = ['ann: Grüße 😀', 'bob: 你好'];
  assert.deepEqual(await rendered, texts);
  assert.deepEqual(await phone.run('others'), [1_365, opened.device, []]);

  phone.setAppState('background');
  await phone.run('suspended', 'background');
  await phone.run('enqueue', 'from the background');
  assert.equal(phone.sockets.length, 1);
  assert.equal(await phone.run('flush'), 0);
  await phone.run('suspended', 'background');
  phone.setAppState('active');
  await phone.run('others');

  // The cluster stores one message whose ack is lost. Another one is written offline.
  const events = await bob.subscribe('town', 'square');
  phone.isDeaf = true;
  await phone.run('enqueue', 'ack lost');
  for await (const event of events) if (event.type === 'entry' && event.entry.text === 'ack lost') break;
  phone.setConnected(false);
  await phone.run('suspended', 'offline');
  writeFileSync(join(directory, 'photo'), Uint8Array.of(137, 80, 78, 71));
  await phone.run('enqueue', 'offline', pathToFileURL(join(directory, 'photo')));
  await phone.kill();

  phone.isDeaf = false;
  assert.deepEqual(await launch(), opened);
  assert.deepEqual((await phone.run<string[]>('render', 2)).slice(0, 2), texts, 'the cache serves an offline start');
  assert.equal(phone.sockets.length, 0);
  phone.setConnected(true);
  assert.equal(await phone.run('flush'), 0);
  const { entries } = await bob.history('town', 'square');
  assert.deepEqual(
    entries.map(({ sender, text }) => `${sender}: ${text}`),
    [...texts, 'ann: from the background', 'ann: ack lost', 'ann: offline'],
  );
  assert.deepEqual(await phone.run('lastFiles'), [['photo.png', 'image/png', 137, 80, 78, 71]]);
});
