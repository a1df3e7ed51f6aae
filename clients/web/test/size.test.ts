// The download sizes of the SDK and of the web app.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import { buildSync } from 'esbuild';
import type { InboxItem } from '../src/wire/schema.ts';
import { edge, message } from './edge.ts';

/** The most bytes, gzipped, of the package's client with its worker. */
const BYTES_MAX = 58_300;
/** The same for the parser of `@throng/client/push`, in a service worker's bundle. */
const PARSER_BYTES_MAX = 1_000;
/** The same for the files that the web app loads before it shows a message. */
const APP_BYTES_MAX = 201_600;

test('the client is small, and its minified entry points work together', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'throng-size-'));
  t.after(() => rmSync(directory, { recursive: true }));
  execFileSync(process.execPath, ['scripts/minify.mjs', directory]);
  const sizeOf = (file: string): number => gzipSync(readFileSync(join(directory, file)), { level: 9 }).length;
  const sizes = ['index.js', 'worker.js'].map(sizeOf);
  const bytes = sizes.reduce((sum, size) => sum + size, 0);
  console.log(`${bytes} bytes: ${sizes.join(' + ')}`);
  assert.ok(bytes > 1_000 && bytes <= BYTES_MAX, `${bytes} bytes`);

  // As in the package: its manifest lets a bundler drop the client.
  writeFileSync(join(directory, 'package.json'), JSON.stringify({ sideEffects: false }));
  const stdin = { contents: "export { parsePush, withdraws } from './push.js'", resolveDir: directory };
  const alias = { '@throng/client': join(directory, 'index.js') };
  buildSync({ stdin, alias, bundle: true, format: 'esm', minify: true, outfile: join(directory, 'parser.js') });
  assert.ok(sizeOf('parser.js') <= PARSER_BYTES_MAX, `the parser: ${sizeOf('parser.js')} bytes`);

  const [contents, outfile] = [['index', 'inbox', 'notifications'].map((name) => `export * from './${name}.js';`).join(''), join(directory, 'all.mjs')];
  buildSync({ stdin: { contents, resolveDir: directory }, alias, bundle: true, format: 'esm', outfile });
  await exercise(await import(pathToFileURL(outfile).href));
});

/** The functions of the other entry points must work with the minified client. */
async function exercise(sdk: typeof import('../src/index.ts') & typeof import('../src/inbox/index.ts') & typeof import('../src/notifications/index.ts')) {
  const item = { group: 'den', channel: 'a', number: 5n, epoch: 1, head: 1n, more: true } as InboxItem;
  edge(
    ({ name, fields }, say) => {
      if (name === 'ReadDevices') say('Devices', fields);
      if (name === 'SetBlock') say('Done', fields);
      if (name === 'Sync') say('Page', { ...fields, channel: 5n, entries: [message(1, 'hello')] });
      if (name !== 'ReadInbox') return;
      say('Inbox', { request: fields.request, cursor: Uint8Array.of(1) });
      say('InboxNews', { version: 1, items: [item] });
    },
    [83, 92, 97],
  );
  const client = new sdk.Client({ addresses: { webSockets: ['ws://edge/'] }, token: () => 'token' });
  try {
    assert.deepEqual(await sdk.notifier(client).devices(), []);
    const stream = await sdk.inbox(client);
    assert.deepEqual([(await stream.next()).value.cursor, (await stream.next()).value.entry.text], ['01', 'hello']);
    stream.close();
    await sdk.block(client, 'bob');
  } finally {
    client.close();
  }
}

test('the web app is small', () => {
  const lazy = ['emoji.json', 'licenses.txt', 'simplified.json'];
  const files = readdirSync('page/dist').filter((file) => !lazy.includes(file));
  const bytes = files.reduce((sum, file) => sum + gzipSync(readFileSync(join('page/dist', file))).length, 0);
  console.log(`${bytes} bytes in ${files.join(', ')}`);
  assert.ok(files.includes('app.js') && bytes <= APP_BYTES_MAX, `${bytes} bytes`);
});
