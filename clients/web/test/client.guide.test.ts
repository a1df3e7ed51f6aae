// The snippets of docs/clients/web-api.md against the SDK's types.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import { parsePush, withdraws } from '../src/push/index.ts';

const guide = readFileSync('../../docs/clients/web-api.md', 'utf8');

test('the snippets of the API guide compile', (t) => {
  const snippets = [...guide.matchAll(/```ts\n([\s\S]*?)```/g)].map(([, code]) => `{\n${code}}`);
  assert.ok(snippets.length > 5);
  const directory = mkdtempSync('node_modules/.guide-');
  t.after(() => rmSync(directory, { recursive: true }));
  const given =
    "import { type Client, decide, type Entry, isDirect, type Relevance, ThrongError } from '../../src/index.ts';\nimport { parsePush, withdraws } from '../../src/push/index.ts';\ndeclare const client: Client, group: string, channel: string, registration: ServiceWorkerRegistration, event: { data: { text(): string } | null };";
  writeFileSync(join(directory, 'guide.ts'), [given, ...snippets].join('\n'));
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ extends: '../../tsconfig.json', include: [], files: ['guide.ts'] }));
  const { status, stdout } = spawnSync(process.execPath, ['node_modules/typescript/bin/tsc', '--project', directory], { encoding: 'utf8' });
  assert.equal(status, 0, stdout);
});

test('the service worker of the API guide shows a notification for every push', async () => {
  const [snippet] = /\/\/ In the service worker[\s\S]*?(?=```)/.exec(guide) ?? [];
  const shown: { body: string; silent: boolean }[] = [];
  const registration = { getNotifications: async () => shown.slice(-1), showNotification: async (_: string, one: (typeof shown)[0]) => shown.push(one) };
  const message = (seq: number) => ({ id: 'n1', group: 'town', channel: 'hall', epoch: 1, seq, body: `Message ${seq}` });
  const removal = (seq: number) => ({ ...message(seq), body: 'Removed', withdraw: 'removed' });
  for (const payload of [removal(1), message(2), removal(1), removal(2), {}]) {
    const event = { data: { text: () => JSON.stringify(payload) } };
    await runInNewContext(`(async () => {${snippet}})()`, { event, registration, parsePush, withdraws });
  }
  assert.deepEqual(
    shown.map(({ body, silent }) => (silent ? `${body} (silent)` : body)),
    ['Removed (silent)', 'Message 2', 'Message 2 (silent)', 'Removed (silent)', ''],
  );
});
