// Type-checks the `ts` blocks of the manual's feature pages, and runs them in order against a cluster. THRONG is the binary.
// A line that ends in `console.log(…); // text` must print that text: at once if it is a statement of its own, and otherwise before the next block.
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, type TestContext, test } from 'node:test';
import { formatWithOptions } from 'node:util';
import { transform } from 'esbuild';
import { Client } from '../src/node.ts';
import { PATIENCE_MS } from './browser.ts';
import { api, clusterFile } from './cluster.ts';
import { poll } from './poll.ts';
import { Output, Program, run } from './project.ts';

const THRONG = process.env['THRONG'] ?? 'throng';
const [group, channel] = ['team', 'general'];

/** The pages, each with the app settings that it asks the reader to turn on. */
const PAGES: Record<string, object> = {
  attachments: {},
  delivery: {},
  'direct-chats': { direct_chats: true },
  notifications: {},
  'private-groups': {},
  reactions: {},
  receipts: { direct_chats: true, read_receipts: true },
  search: { clients_set_profiles: true, search: true },
  threads: {},
};

/** What a page assumes before each block, where no event announces it. */
const ASSUMED: Record<string, (ann: Client, key: string) => Promise<unknown>> = {
  async delivery(ann, key) {
    await api('PUT', `${group}/presence`, { visible: true }, key);
    const states = () => ann.online(group, ['bob']).catch((error) => [error.code]);
    await poll(states, ([state]) => state === 'online');
  },
  async search(ann, key) {
    const { entries } = await ann.history(group, channel);
    const indexed = () => api<{ hits: unknown[] }>('GET', `${group}/search?channels=${channel}`, undefined, key).catch((error) => ({ hits: null, error }));
    await poll<{ hits: unknown[] | null }>(indexed, ({ hits }) => hits?.length === entries.length);
  },
};

/** A page as a generator that yields after each block. Every line keeps its number, so errors name lines of the page. */
function programOf(page: string): { code: string; shown: Map<number, string> } {
  const shown = new Map<number, string>();
  let isCode = false;
  const lines = readFileSync(`../../docs/${page}.md`, 'utf8')
    .split('\n')
    .map((text, index) => {
      const wasCode = isCode;
      if (text.startsWith('```')) isCode = text === '```ts';
      if (!wasCode) return '';
      if (!isCode) return `yield ${index + 1};`;
      if (!text.includes('console.log(')) return text;
      shown.set(index + 1, /; \/\/ (.*)$/.exec(text)?.[1] ?? assert.fail(`docs/${page}.md:${index + 1} does not show its output`));
      return text.replace('console.log(', `logAt(${index + 1}, ${text.startsWith('console')})(`);
    });
  assert.ok(shown.size > 0, `docs/${page}.md has no example with output`);
  const givens = 'ann: Client, bob: Client, eve: Client, group: string, channel: string, logAt: (line: number, isFinal: boolean) => typeof console.log';
  return { code: `import type { Client } from '../../src/index.ts'; export default async function* (${givens}) {${lines.join('\n')}}`, shown };
}

/** Runs a page in an app of its own, so that all pages can use the same names. */
async function runPage(page: string, context: TestContext): Promise<void> {
  await run(data, THRONG, ['ctl', 'app', 'create', page, '--cluster', data]);
  const key = (await run(data, THRONG, ['ctl', 'api-key', 'add', 'test', '--app', page, '--cluster', data])).trim();
  await api('PATCH', '../settings', PAGES[page], key);
  const [ann, bob, eve] = ['ann', 'bob', 'eve'].map((user) => {
    const token = async () => (await api<{ token: string }>('POST', `../users/${user}/token`, {}, key)).token;
    const client = new Client({ addresses: { webSockets: clusterFile().web_sockets }, token });
    context.after(() => client.close());
    return client;
  }) as [Client, Client, Client];
  await ann.createGroup(group);
  await ann.createChannel(group, channel);
  await Promise.all([bob.join(group), eve.opened()]);

  const { code, shown } = programOf(page);
  const output = new Output();
  function logAt(line: number, isFinal: boolean) {
    return (...values: unknown[]): void => {
      const text = formatWithOptions({ breakLength: Number.POSITIVE_INFINITY }, ...values);
      if (isFinal) assert.equal(text, shown.get(line), `docs/${page}.md:${line} prints ${text}`);
      output.add(`docs/${page}.md:${line}: ${text}\n`);
    };
  }
  const script = `${(await transform(code, { loader: 'ts', sourcemap: 'inline' })).code}//# sourceURL=docs/${page}.md`;
  const { default: blocks } = await import(`data:text/javascript;base64,${Buffer.from(script).toString('base64')}`);
  await ASSUMED[page]?.(ann, key);
  for await (const end of blocks(ann, bob, eve, group, channel, logAt)) {
    for (const [line, text] of shown) if (line < end) await output.has(new RegExp(`:${line}: ${text.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')}\n`));
    await ASSUMED[page]?.(ann, key);
  }
}

const data = mkdtempSync(join(tmpdir(), 'throng-features-'));
process.env['CLUSTER'] = data;
const flags = ['--dir', data, '--core-nodes', '1', '--session-shards', '2', '--supervised'];
const up = new Program(data, THRONG, ['up', ...flags], { THRONG_CORE_SEARCH_ENGINE: 'sqlite', THRONG_CORE_SEARCH_TIMEOUT_MS: '20000' });
before(() => up.has(/--web-origin/));
after(() => up.stop().then(() => rmSync(data, { recursive: true })));

describe('the examples of the feature pages', { concurrency: true }, () => {
  test('compile', async (context) => {
    const directory = mkdtempSync('node_modules/.features-');
    context.after(() => rmSync(directory, { recursive: true }));
    for (const page of Object.keys(PAGES)) writeFileSync(join(directory, `${page}.ts`), programOf(page).code);
    const config = { extends: '../../tsconfig.json', include: ['*.ts'], compilerOptions: { noUnusedParameters: false } };
    writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify(config));
    await run('.', process.execPath, ['node_modules/typescript/bin/tsc', '--project', directory]);
  });
  for (const page of Object.keys(PAGES)) test(`${page}.md`, { timeout: 3 * PATIENCE_MS }, (context) => runPage(page, context));
});
