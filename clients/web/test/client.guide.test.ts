// The snippets of docs/clients/web-api.md against the SDK's types, and its service worker beside that of the web app.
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

/** Delivers pushes in a browser that ignores tags, as Safari does. Returns the notifications on screen after each one. */
async function screensOf(start: (registration: object) => (event: object) => Promise<unknown>): Promise<string[]> {
  const screen = new Set<{ body: string; silent?: boolean; close(): unknown }>();
  const showNotification = async (_: string, options: { body: string }): Promise<void> => {
    const notification = { ...options, close: () => screen.delete(notification) };
    screen.add(notification);
  };
  const deliver = start({ getNotifications: async () => [...screen], showNotification });
  const message = (seq: number, id = 'n1') => ({ id, group: 'town', channel: 'hall', epoch: 1, seq, body: `Message ${seq}` });
  const removal = (seq: number) => ({ ...message(seq), body: 'Removed', withdraw: 'removed' });
  const screens: string[] = [];
  for (const payload of [removal(1), message(2), message(3, 'n2'), removal(1), removal(2), {}]) {
    await deliver({ data: { text: () => JSON.stringify(payload) } });
    screens.push([...screen].map(({ body, silent }) => (silent ? `${body} (silent)` : body)).join(', '));
  }
  return screens;
}

const SCREENS = ['Removed (silent)', 'Message 2', 'Message 2, Message 3', 'Message 3, Message 2 (silent)', 'Message 3, Removed (silent)'];

test('the service worker of the API guide shows every push, and one notification per tag', async () => {
  const [snippet] = /\/\/ In the service worker[\s\S]*?(?=```)/.exec(guide) ?? [];
  const screens = await screensOf((registration) => (event) => runInNewContext(`(async () => {${snippet}})()`, { event, registration, parsePush, withdraws }));
  assert.deepEqual(screens, [...SCREENS, `${SCREENS.at(-1)}, `]);
});

test('and so does that of the web app', async () => {
  const screens = await screensOf((registration) => {
    const handlers = new Map<string, (event: object) => void>();
    const addEventListener = (type: string, handler: (event: object) => void): unknown => handlers.set(type, handler);
    const self = { registration, addEventListener, clients: { matchAll: async () => [] }, navigator: { locks: { query: async () => ({}) } } };
    runInNewContext(readFileSync('page/dist/service-worker.js', 'utf8'), { self, TextEncoder });
    return (event) => new Promise((waitUntil) => handlers.get('push')?.({ ...event, waitUntil }));
  });
  assert.deepEqual(screens, [...SCREENS, `${SCREENS.at(-1)}, You may have new messages.`]);
});
