// The code of docs/clients/web.md and the examples, installed from a packed archive and run outside the origin of `throng up`. THRONG is the binary.
// With THRONG_WEB_SDK, such as a git URL, that is installed instead of the archive.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import { createServer as createTlsServer } from 'node:tls';
import type { Browser, Page } from 'puppeteer-core';
import { launch, PATIENCE_MS } from './browser.ts';
import { freePorts, Output, Program, run, writeManualFiles } from './project.ts';

const THRONG = process.env['THRONG'] ?? 'throng';
const NODE = process.execPath;
const TSC = resolve('node_modules/typescript/bin/tsc');
const PREACT = '11.3.0';
/** Less than every timeout that could keep a closed client's process alive, except that of the closing handshake. */
const EXIT_WITHIN_MS = 4_000;

const root = mkdtempSync(join(tmpdir(), 'throng-web-'));
const [first, chat, bot, data] = ['first', 'examples/react-chat', 'examples/bot', 'throng-data'].map((path) => join(root, path)) as [
  string,
  string,
  string,
  string,
];
const clusterJson = join(data, 'cluster.json');
const [firstDev, firstBuilt, chatDev, chatBuilt] = (await freePorts(4)) as [number, number, number, number];
const VITE = join(root, 'node_modules/vite/bin/vite.js');

let up: Program | undefined;
let browser: Browser | undefined;

/** One installation for all projects, as npm workspaces. The examples find the archive where they do in a checkout. */
async function install(): Promise<void> {
  cpSync('examples', join(root, 'examples'), { recursive: true, filter: (path) => !/node_modules|package-lock|dist/.test(path) });
  const source = process.env['THRONG_WEB_SDK'];
  if (source) for (const example of [chat, bot, join(root, 'examples/kit')]) await run(example, 'npm', ['pkg', 'set', `dependencies.@throng/client=${source}`]);
  else await run('.', 'npm', ['pack', '--pack-destination', root]);
  writeManualFiles(first);
  writeFileSync(join(root, 'package.json'), JSON.stringify({ workspaces: ['examples/*'], dependencies: { preact: PREACT } }));
  // Only a git dependency needs scripts: they build it.
  await run(root, 'npm', ['install', '--prefer-offline', `--ignore-scripts=${!source}`, '--no-audit', '--no-fund']);
}

before(async () => {
  const origins = [firstDev, firstBuilt, chatDev, chatBuilt].flatMap((port) => ['--web-origin', `http://localhost:${port}/`]);
  up = new Program(root, THRONG, ['up', '--core-nodes', '1', '--supervised', ...origins]);
  const launched = launch().then((one) => {
    browser = one;
  });
  await Promise.all([launched, install(), up.has(/--web-origin/)]);
});

after(async () => {
  await Promise.all([browser?.close(), up?.stop()]);
  rmSync(root, { recursive: true, force: true });
});

const token = async (user: string): Promise<string> => (await run(root, THRONG, ['token', '--cluster', data, '--user', user])).trim();

async function vite(context: TestContext, cwd: string, command: 'dev' | 'preview', port: number, env: Record<string, string> = {}): Promise<void> {
  const server = new Program(cwd, NODE, [VITE, command, '--host', '127.0.0.1', '--port', String(port), '--strictPort'], env);
  context.after(() => server.stop());
  await server.has(/Local:/);
}

interface Window {
  page: Page;
  /** The console, and uncaught errors. */
  log: Output;
  /** Waits for an element with a text. */
  shows(selector: string, text: string): Promise<void>;
}

/** Opens a page. `addresses` replaces the response of `/chat/edges`. */
async function open(context: TestContext, url: string, addresses?: object): Promise<Window> {
  const page = await ((await browser?.createBrowserContext())?.newPage() as Promise<Page>);
  context.after(() => page.browserContext().close());
  page.setDefaultTimeout(PATIENCE_MS);
  const log = new Output();
  page.on('console', (message) => message.location().url?.endsWith('/favicon.ico') || log.add(`${message.type()}: ${message.text()}\n`));
  page.on('pageerror', (error) => log.add(`error: ${error}\n`));
  if (addresses) {
    await page.setRequestInterception(true);
    page.on('request', (request) => void (request.url().endsWith('/chat/edges') ? request.respond({ body: JSON.stringify(addresses) }) : request.continue()));
  }
  await page.goto(url);
  const isShown = (selector: string, text: string): boolean => [...document.querySelectorAll(selector)].some((one) => one.textContent?.includes(text));
  const shows = async (selector: string, text: string): Promise<void> => {
    await page.waitForFunction(isShown, { polling: 50 }, selector, text).catch(async () => {
      assert.fail(`no ${selector} with "${text}" in:\n${await page.evaluate(() => document.body.textContent)}\n${log.text}`);
    });
  };
  return { page, log, shows };
}

const assertQuiet = ({ log }: Window): void => assert.doesNotMatch(log.text, /^(warn|error)/m);

test('the archive has its own README, licences, source maps and types that pass under bundler and nodenext', async () => {
  const installed = join(root, 'node_modules/@throng/client');
  for (const file of ['LICENSE-MIT', 'LICENSE-APACHE']) assert.ok(existsSync(join(installed, file)), file);
  assert.equal(readFileSync(join(installed, 'README.md'), 'utf8'), readFileSync('README.md', 'utf8'));
  for (const bundle of ['index', 'node', 'notifications', 'push', 'react', 'worker']) {
    const { sources, sourcesContent } = JSON.parse(readFileSync(join(installed, `dist/${bundle}.js.map`), 'utf8'));
    assert.ok(sources.length > 0 && sourcesContent.length === sources.length, bundle);
  }
  const manual = { extends: join(chat, 'tsconfig.json'), include: ['*.ts', '*.tsx'] };
  writeFileSync(join(first, 'tsconfig.json'), JSON.stringify(manual));
  await Promise.all([first, chat, bot].map((project) => run(project, NODE, [TSC])));
});

test('the first program runs for two users, in development and built', async (context) => {
  const mount = "createRoot(document.querySelector('div')).render(createElement(App, { user: 'gil' }));";
  const imports = "import { createElement } from 'react'; import { createRoot } from 'react-dom/client'; import { App } from './App.tsx';";
  writeFileSync(join(first, 'react.html'), `<!doctype html><div></div><script type="module">${imports} ${mount}</script>`);
  await run(first, NODE, [VITE, 'build']);
  await Promise.all([vite(context, first, 'dev', firstDev), vite(context, first, 'preview', firstBuilt)]);
  const ann = await open(context, `http://localhost:${firstDev}/?user=ann`);
  await ann.shows('pre', 'ann: Has anybody read it?');
  const bob = await open(context, `http://localhost:${firstBuilt}/?user=bob`);
  for (const window of [ann, bob]) {
    await window.shows('pre', 'ann: Has anybody read it?\nbob: Has anybody read it?');
    assert.equal(window.page.workers().length, 1);
    assertQuiet(window);
  }

  await context.test('and so does the program for Node', async () => {
    assert.match(await run(first, NODE, ['hello.mjs', await token('cy')]), /position/);
    await ann.shows('pre', 'cy: Hello from Node');
  });

  await context.test('and the component for React, which joins and shows errors', async (context) => {
    const { page, shows } = await open(context, `http://localhost:${firstDev}/react.html`);
    await shows('p', 'ann: Has anybody read it?');
    await page.click('button');
    await ann.shows('pre', 'gil: I have!');
    await (await open(context, page.url(), {})).shows('[role=alert]', 'invalid `addresses`');
  });

  await context.test('WebTransport needs the hashes of cluster.json, and names them', async (context) => {
    const { edges, certificate_hashes } = JSON.parse(readFileSync(clusterJson, 'utf8'));
    const url = `http://localhost:${firstBuilt}/?user=di`;
    await (await open(context, url, { edges })).log.has(/handshake failed.*pin it with `certificateHashes`/);
    await (await open(context, url, { edges, certificateHashes: ['00'.repeat(32), ...certificate_hashes] })).log.has(/"by":"WebTransport"/);
  });

  await context.test('another origin is refused with the flag', async (context) => {
    const { log } = await open(context, `http://127.0.0.1:${firstBuilt}/?user=eve`);
    await log.has(/does not allow the origin http:\/\/127.0.0.1:\d+: .*--web-origin/);
  });

  await context.test('a missing worker is reported, and the page takes over', async (context) => {
    const assets = join(first, 'dist/assets');
    rmSync(join(assets, readdirSync(assets).find((file) => file.startsWith('worker')) as string));
    const { log, shows } = await open(context, `http://localhost:${firstBuilt}/?user=fay`);
    await log.has(/^warn: throng: the worker failed to start/m);
    await shows('pre', 'fay: Has anybody read it?');
  });
});

/** Prints the first outcome of connecting, closes the client, and prints how long the process then took to end. */
const PROBE = `
import { Client } from '@throng/client';
const { URL, CA, TOKEN } = process.env;
const client = new Client({ addresses: { webSockets: [URL] }, ca: CA, token: () => TOKEN });
const close = () => {
  const closed = performance.now();
  client.close();
  process.on('exit', () => console.log('exit after', Math.round(performance.now() - closed)));
};
const stop = client.on('state', (state) => {
  stop();
  console.log(state.why ?? state.is);
  close();
});
process.on('SIGUSR2', () => (stop(), close()));`;

test('Node trusts the CAs of the system or a private one, and exits after close', async (context) => {
  const { web_sockets, ca_cert } = JSON.parse(readFileSync(clusterJson, 'utf8'));
  const [cert, key] = ['pem', 'key'].map((type) => readFileSync(join(data, `tls/public.${type}`)));
  const proxy = createTlsServer({ cert, key }, (client) => {
    const edge = connect(Number(new URL(web_sockets[0]).port), '127.0.0.1');
    for (const socket of [client, edge]) socket.on('error', () => {});
    client.pipe(edge).pipe(client);
  });
  const silent = createServer((socket) => socket.resume().on('error', () => {}));
  const url = async (scheme: string, server: typeof silent): Promise<string> => {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    context.after(() => server.close());
    return `${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  };
  const args = ['--input-type=module', '--eval', PROBE];
  const env = { URL: await url('wss', proxy), TOKEN: await token('gus') };
  const assertExit = (output: string): void => assert.ok(Number(output.match(/exit after (\d+)/)?.[1]) < EXIT_WITHIN_MS, output);
  const cases: [Record<string, string>, RegExp][] = [
    [{}, /not trusted: pass its CA as `ca`/],
    [{ CA: readFileSync(ca_cert, 'utf8') }, /^open/],
    [{ CA: ca_cert }, /not its path/],
    [{ SSL_CERT_FILE: ca_cert }, /^open/],
    [{ NODE_EXTRA_CA_CERTS: ca_cert }, /^open/],
  ];
  for (const [more, expected] of cases) {
    const output = await run(root, NODE, args, { ...env, ...more });
    assert.match(output, expected);
    assert.doesNotMatch(output, /--use-system-ca/);
    assertExit(output);
  }
  const connecting = new Program(root, NODE, args, { ...env, URL: await url('ws', silent) });
  await once(silent, 'connection');
  assert.equal(await connecting.stop('SIGUSR2'), 0);
  await connecting.has(/exit after \d+\n/);
  assertExit(connecting.text);
});

test('the React example chats with its build for Preact, and with the bot', async (context) => {
  const alias = { react: 'preact/compat', 'react-dom': 'preact/compat' };
  const config = `import base from './vite.config.mjs'; export default { ...base, resolve: ${JSON.stringify({ alias })} };`;
  writeFileSync(join(chat, 'preact.config.mjs'), config);
  await run(chat, NODE, [VITE, 'build', '--config', 'preact.config.mjs']);
  const env = { CLUSTER_JSON: clusterJson };
  await Promise.all([vite(context, chat, 'dev', chatDev, env), vite(context, chat, 'preview', chatBuilt, env)]);
  const click = async ({ page, shows }: Window, selector: string, text: string): Promise<void> => {
    await shows(selector, text);
    await page.$$eval(selector, (all, text) => (all.findLast((one) => one.textContent?.includes(text)) as HTMLElement).click(), text);
  };
  const MESSAGE = 'input[aria-label=Message]';
  const type = async ({ page }: Window, selector: string, text: string): Promise<void> => (await page.waitForSelector(selector))?.type(text);

  // Only React's development build runs effects twice in StrictMode.
  const ann = await open(context, `http://localhost:${chatDev}/?user=ann`);
  await click(ann, 'button', 'Join cafe');
  await ann.shows('h1', 'Mention somebody');
  const bob = await open(context, `http://localhost:${chatBuilt}/?user=bob`);
  await click(bob, 'button', 'Join cafe');
  await bob.shows('h1', 'Mention somebody');
  await bob.shows('nav li', 'general');
  const robot = new Program(bot, NODE, ['bot.mjs', clusterJson, await token('robot'), 'cafe', 'general']);
  context.after(() => robot.stop());
  await robot.has(/^listening as robot$/m);

  await type(ann, MESSAGE, '<b>Hi</b> @bob');
  await Promise.all([bob.shows('main [role=status]', 'ann is typing'), robot.has(/^ann is typing$/m)]);
  await type(ann, MESSAGE, '\n');
  await bob.shows('.mention p', '<b>Hi</b> @bob');
  assert.equal(await bob.page.$eval('main [role=status]', (status) => status.textContent), '');
  await click(bob, '.log button', '🎉');
  await ann.shows('[aria-pressed=false]', '🎉 1');

  // A name that is on screen follows its profile.
  await type(ann, 'input[name=name]', 'Ann Lee\n');
  await Promise.all([ann.shows('nav h2', 'Ann Lee'), bob.shows('.log b', 'Ann Lee')]);
  await type(bob, 'input[name=name]', 'Bob Ray\n');
  await click(ann, 'nav button', 'Refresh');
  await ann.shows('nav h2', 'Members of cafe: 3');
  await ann.shows('nav li', 'Bob Ray');
  await bob.shows('nav p', 'You may not list the members. Refresh');

  await click(bob, '.log button', 'Reply');
  await type(bob, MESSAGE, 'Ask @robot\n');
  await ann.shows('.log blockquote', '<b>Hi</b> @bob');
  await robot.has(/^Bob Ray: Ask @robot$/m);
  await bob.shows('.mention p', 'Hello, Bob Ray!');
  await bob.shows('.mention blockquote', 'Ask @robot');
  await bob.shows('.log button', '👍 1');
  assert.equal(await robot.stop('SIGINT'), 0);

  assert.equal(ann.page.workers().length, 1, 'StrictMode leaves one client');
  for (const window of [ann, bob]) assertQuiet(window);
});
