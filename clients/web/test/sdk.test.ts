// The SDK in Chromium against a real cluster. LINK is the link of `throng up`, CLUSTER its data directory.
import assert from 'node:assert/strict';
import { after, before, describe, type TestContext, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { build } from 'esbuild';
import type { Browser, BrowserContext, Page } from 'puppeteer-core';
import type { Addresses } from '../src/index.ts';
import { launch, PATIENCE_MS } from './browser.ts';
import { api, link } from './cluster.ts';
import type { Harness, Setup } from './harness.ts';
import { addressesOf, type Conditions, Network, tcpNetwork } from './network.ts';

/** In the browser: the client under test. */
declare const sdk: Harness;

const OFFLINE: Addresses = { edges: [], webSockets: [] };
/** The limit of each wait. It only ends a test that hangs: six run at once, on a machine that may be busy with others. */
const WAIT_MS = 5 * PATIENCE_MS;
const BODY_BYTES_MAX = 131_072;
const OPEN_BYTES_MAX = 30_000;
const numbers = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, at) => String(from + at));

let browser: Browser;
let harness: string;
before(async () => {
  browser = await launch();
  harness = (await build({ entryPoints: ['test/harness.ts'], bundle: true, format: 'esm', target: 'es2022', write: false })).outputFiles[0]?.text ?? '';
});
after(() => browser.close());

/** A new group with a public channel `a` and a private one `b`, and a user who is in no other group. */
async function newGroup(...texts: string[]): Promise<Setup> {
  const group = `g${Math.random().toString(36).slice(2)}`;
  await api('PUT', group, { creator: group });
  for (const channel of ['a', 'b?private=true']) await api('PUT', `${group}/channels/${channel}`);
  await api('POST', `${group}/channels/b/access/members`, { users: [group] });
  for (const text of texts) await api('POST', `${group}/channels/a/messages`, { text });
  return { group, user: group };
}

async function logOf({ group }: Setup): Promise<string[]> {
  const { messages } = (await api('GET', `${group}/channels/a/messages?limit=300`)) as { messages: { text: string }[] };
  return messages.map((one) => one.text);
}

/** A tab without a client. Tabs of one context share their storage. */
async function newTab(context?: BrowserContext): Promise<Page> {
  const page = await (context ?? (await browser.createBrowserContext())).newPage();
  page.setDefaultTimeout(WAIT_MS);
  await page.setRequestInterception(true);
  page.on('request', (asked) => void (asked.url().endsWith('/app.js') ? asked.respond({ contentType: 'text/javascript', body: harness }) : asked.continue()));
  await page.goto(link);
  return page;
}

async function start(page: Page, setup: Setup): Promise<Page> {
  await page.evaluate((given) => {
    const scope = globalThis as unknown as { sdk: Harness; Harness: typeof Harness };
    scope.sdk = new scope.Harness(given);
  }, setup);
  return page;
}

const device = async (setup: Setup): Promise<Page> => start(await newTab(), setup);
const until = (page: Page, is: () => unknown): Promise<unknown> => page.waitForFunction(is, { polling: 50 });

/** Reloads once the store has committed the writes that it already shows: IndexedDB runs this read after them, and a reload would abort them. */
async function reload(page: Page): Promise<void> {
  await page.evaluate(() => sdk.client.store.outgoing().then(() => {}));
  await page.reload();
}

/** Sends without awaiting, and returns when the store has `stored` messages. */
async function enqueue(page: Page, texts: string[], stored: number): Promise<void> {
  await page.evaluate((all) => all.map((one) => sdk.channel.send(one)).length, texts);
  await page.waitForFunction(async (count) => (await sdk.client.store.outgoing()).length === count, { polling: 50 }, stored);
}

async function sendsInOrder(): Promise<void> {
  const setup = await newGroup();
  const page = await device(setup);
  await page.evaluate((all) => Promise.all(all.map((one) => sdk.channel.send(one))), numbers(0, 100));
  assert.deepEqual(await logOf(setup), numbers(0, 100));
}

async function sendsInOrderAcrossTabs(): Promise<void> {
  const setup = await newGroup();
  const offline = { ...setup, addresses: OFFLINE };
  const first = await newTab();
  // The outbox as the released SDK has left it, under a clock that was an hour ahead.
  await first.evaluate(async ({ group, user }) => {
    const open = indexedDB.open(`${group} ${user}`, 1);
    open.onupgradeneeded = () => {
      open.result.createObjectStore('kept');
      const outgoing = open.result.createObjectStore('outgoing');
      const message = { group, channel: 'a', order: Date.now() + 3_600_000.25, key: 77n, firstAttemptMs: 0, contentType: '', mentions: [] };
      outgoing.put({ ...message, body: new TextEncoder().encode('0') }, '77');
    };
    await new Promise((resolve) => open.addEventListener('success', resolve));
    open.result.close();
  }, setup);
  await start(first, offline);
  const second = await start(await newTab(first.browserContext()), offline);
  await enqueue(first, numbers(1, 5), 5);
  await second.evaluate(() => {
    const { now } = Date;
    Date.now = () => now() - 3_600_000;
  });
  await enqueue(second, numbers(5, 10), 10);
  await enqueue(first, numbers(10, 15), 15);
  await second.close();
  await reload(first);
  await start(first, setup);
  await first.evaluate(() => sdk.channel.send('15'));
  assert.deepEqual(await logOf(setup), numbers(0, 16));
}

async function survivesClosedDatabase(): Promise<void> {
  const setup = await newGroup();
  const page = await newTab();
  await page.evaluate(() => {
    const { transaction } = IDBDatabase.prototype;
    IDBDatabase.prototype.transaction = function (this: IDBDatabase, ...args) {
      Object.assign(globalThis, { database: this });
      return transaction.apply(this, args);
    };
  });
  const close = (): Promise<void> => page.evaluate(() => (globalThis as unknown as { database: IDBDatabase }).database.close());
  await start(page, { ...setup, addresses: OFFLINE });
  await enqueue(page, ['0'], 1);
  await close();
  await enqueue(page, ['1'], 2);
  // Deleting is not blocked, and a client that still runs writes its outbox again.
  await page.evaluate(() => new Promise((resolve) => indexedDB.deleteDatabase(sdk.storeName).addEventListener('success', () => resolve(0))));
  await enqueue(page, ['2'], 3);
  assert.deepEqual(await page.evaluate(() => sdk.warnings), []);

  // For a while it cannot be reopened.
  await page.evaluate(() => {
    indexedDB.open = () => {
      throw new DOMException('the connection to the database server is lost', 'UnknownError');
    };
  });
  await close();
  await enqueue(page, ['3'], 4);
  assert.match(await page.evaluate(() => sdk.warnings.join()), /browser storage failed: the connection to the database server is lost/);
  await page.evaluate(() => Reflect.deleteProperty(indexedDB, 'open'));
  await reload(page);
  await start(page, setup);
  await page.evaluate(() => sdk.channel.send('4'));
  assert.deepEqual(await logOf(setup), numbers(0, 5));
}

/** Another tab signs out while a client with unsent messages still runs, and the next user gets a store of the same name. */
async function keepsOwner(first: 'previous' | 'next'): Promise<void> {
  const setup = await newGroup();
  const next = { ...setup, user: `${setup.user}-next`, storeName: `${setup.group} ${setup.user}` };
  const page = await device(setup);
  await page.evaluate(() => sdk.channel.send('sent'));
  await reload(page);
  await start(page, { ...setup, addresses: OFFLINE });
  await enqueue(page, ['unsent'], 1);
  await until(page, () => sdk.client.user);
  const other = await newTab(page.browserContext());
  await other.evaluate((name) => new Promise((resolve) => indexedDB.deleteDatabase(name).addEventListener('success', () => resolve(0))), next.storeName);
  if (first === 'previous') {
    await enqueue(page, ['later'], 2);
    await start(other, next);
    await until(other, () => sdk.client.state.is !== 'connecting');
    assert.match(await other.evaluate(() => sdk.client.state.why ?? ''), /the store belongs to/);
  } else {
    await start(other, next);
    await other.evaluate(() => sdk.client.join(sdk.channel.group).then(() => sdk.client.store.outgoing()));
    await page.evaluate(() => void sdk.channel.send('later'));
    await until(page, async () => (await sdk.client.store.outgoing()).some((one) => one.body.length === 'later'.length));
    await other.evaluate(() => sdk.channel.send('own'));
    assert.match(await page.evaluate(() => sdk.warnings.join()), /belongs to another user/);
  }
  assert.deepEqual(await logOf(setup), first === 'previous' ? ['sent'] : ['sent', 'own']);
}

async function keepsQueuedFile(): Promise<void> {
  const setup = await newGroup();
  const page = await device({ ...setup, addresses: OFFLINE });
  await page.evaluate(() => sdk.client.enqueue(sdk.channel.group, 'a', 'notes', { files: [{ file: new File(['Chapter 1'], 'notes.txt') }] }).then(String));
  await page.reload();
  await start(page, setup);
  const received = await page.evaluate(async (ms) => {
    const { client, channel } = sdk;
    await client.flush(ms);
    const { entries } = await client.history(channel.group, 'a');
    const files = entries.flatMap(
      ({ position, annotations }) => annotations?.attachments?.map(({ id }) => client.download(channel.group, 'a', position, id)) ?? [],
    );
    return Promise.all(files.map(async (file) => new Response(await file).text()));
  }, WAIT_MS);
  assert.deepEqual([received, await logOf(setup)], [['Chapter 1'], ['notes']]);
}

async function erasesAtSignOut(): Promise<void> {
  const offline = { ...(await newGroup()), addresses: OFFLINE };
  const page = await device(offline);
  await enqueue(page, ['unsent'], 1);
  const other = await start(await newTab(page.browserContext()), offline);
  const erased = await page.evaluateHandle(() => sdk.client.store);
  await page.evaluate(() => sdk.client.signOutLocally());
  await until(other, () => sdk.client.state.is === 'closed');
  for (const tab of [page, other]) await tab.evaluate(() => sdk.client.store.set('late', 1));
  await page.waitForFunction(async () => (await indexedDB.databases()).length === 0, { polling: 50 });
  // The next client can use the same store.
  const stored = await erased.evaluate(async (store) => {
    await store.get('user');
    await store.set('next', 1);
    return [await store.outgoing(), (await store.get('late')) ?? null, (await indexedDB.databases()).length];
  });
  assert.deepEqual(stored, [[], null, 1]);
}

async function survivesMissingWorker(): Promise<void> {
  const page = await device({ ...(await newGroup()), worker: '/missing.js' });
  assert.ok('stored' in (await page.evaluate(() => sdk.channel.send('hello'))));
  assert.match(await page.evaluate(() => sdk.warnings.join()), /worker\.js/);
}

async function lastCallWins(): Promise<void> {
  const setup = await newGroup('one');
  const [page, other] = await Promise.all([device(setup), device(setup)]);
  await until(page, () => sdk.client.list.isCurrent);
  await page.evaluate(async () => {
    const { client, channel } = sdk;
    const calls: Promise<void>[] = [];
    for (let at = 0; at <= 20; at += 1) {
      const isSet = at % 2 === 0;
      calls.push(channel.keepDraft(`draft ${at}`), client.pin(channel.group, 'a', isSet), client[isSet ? 'hideChannel' : 'unhideChannel'](channel.group, 'a'));
      await new Promise((resolve) => queueMicrotask(() => resolve(0)));
    }
    await Promise.all(calls);
  });
  assert.equal(await other.evaluate(() => sdk.channel.draft()), 'draft 20');
  await until(other, () => sdk.client.list.all.some((row) => row.pinned && row.hidden));
  await page.evaluate(() => sdk.client.unhideChannel(sdk.channel.group, 'a'));
  await until(other, () => sdk.client.list.all.some((row) => row.pinned && !row.hidden));
}

async function readsAgain(): Promise<void> {
  const setup = await newGroup('one', 'two', 'three');
  const [page, other] = await Promise.all([device(setup), device(setup)]);
  await page.evaluate(() => sdk.channel.open());
  await until(page, () => sdk.texts().length === 3 && sdk.client.list.isCurrent);
  await page.evaluate(() => sdk.channel.read(3));
  await until(page, () => sdk.client.list.get(sdk.channel.group, 'a')?.read === 3);
  const epoch = await page.evaluate(() => sdk.channel.timeline.epoch);
  await other.evaluate((of) => sdk.client.ask('MarkRead', { group: sdk.channel.group, channel: 'a', epoch: of, seq: 1n, back: true }).then(() => 0), epoch);
  for (const one of [page, other]) await until(one, () => sdk.client.list.get(sdk.channel.group, 'a')?.read === 1);
  await page.evaluate(() => sdk.channel.read(3));
  await until(other, () => sdk.client.list.get(sdk.channel.group, 'a')?.read === 3);
}

/** A device that shows and has stored `one`, `two`, `three` and a quote of `elsewhere` in `a`, and has stored `elsewhere` in `b`. */
async function withMessages(): Promise<{ setup: Setup; page: Page }> {
  const setup = await newGroup('one', 'two', 'three');
  const page = await device(setup);
  await page.evaluate(async () => {
    const b = sdk.client.channel(sdk.channel.group, 'b');
    const fate = await b.send('elsewhere');
    if ('stored' in fate) await sdk.channel.send('see there', { quote: { ...fate.stored, channel: 'b' } });
    for (const one of [sdk.channel, b]) one.open();
  });
  await until(page, () => sdk.quotes()[0] === 'elsewhere' && sdk.client.channel(sdk.channel.group, 'b').timeline.messages.length === 1);
  await page.evaluate(() => {
    for (const one of [sdk.channel, sdk.client.channel(sdk.channel.group, 'b')]) one.close();
    sdk.channel.open();
  });
  await until(page, async () => (await sdk.stored('a')).length === 4 && (await sdk.stored('b')).length === 1);
  return { setup, page };
}

async function dropsHidden(): Promise<void> {
  const { setup, page } = await withMessages();
  const other = await device(setup);
  await other.evaluate(() => sdk.channel.open());
  await until(other, () => sdk.quotes()[0] === 'elsewhere');
  await other.evaluate(() => Promise.all([sdk.channel.hide([1]), sdk.client.channel(sdk.channel.group, 'b').hide([1])]));
  assert.deepEqual(await other.evaluate(() => [sdk.texts(), sdk.quotes()]), [['two', 'three', 'see there'], [null]]);
  await until(page, () => sdk.texts().join() === 'two,three,see there' && sdk.quotes()[0] === null);
  await until(page, async () => (await sdk.stored('a')).join() === 'two,three,see there' && (await sdk.stored('b')).length === 0);

  // While the device is away: a message that it has, and one that it has never seen.
  await reload(page);
  for (const text of ['unseen', 'last']) await api('POST', `${setup.group}/channels/a/messages`, { text });
  await other.evaluate(() => sdk.channel.hide([2, 5]));
  await start(page, setup);
  await until(page, async () => (await sdk.stored('a')).join() === 'three,see there');
  for (const one of [page, await device(setup)]) {
    await one.evaluate(() => sdk.channel.open());
    await until(one, () => sdk.shown.has('last'));
    assert.deepEqual(await one.evaluate(() => [...sdk.shown]), ['three', 'see there', 'last']);
  }
}

async function dropsExpired(): Promise<void> {
  const { setup, page } = await withMessages();
  const away = await device(setup);
  await away.evaluate(() => sdk.channel.open());
  await until(away, () => sdk.texts().length === 4);
  // The smallest bound is 1 MiB. Messages for another user fill it, up to the size of `see there` and `last`.
  for (const channel of ['a', 'b']) {
    const path = `${setup.group}/channels/${channel}/messages`;
    for (let at = 0; at < 8; at += 1)
      await api('POST', path, { text: 'x'.repeat(BODY_BYTES_MAX - (at === 0 && channel === 'a' ? 13 : 0)), qualities: { targets: ['other'] } });
  }
  await api('POST', `${setup.group}/channels/a/messages`, { text: 'last' });
  await until(away, () => sdk.texts().length === 5);
  await away.evaluate(() => sdk.channel.close());
  await until(away, async () => (await sdk.stored('a')).length === 5);
  await reload(away);

  for (const channel of ['a', 'b']) await api('PUT', `${setup.group}/channels/${channel}/retention`, { max_bytes: 8 * BODY_BYTES_MAX });
  await until(page, () => sdk.texts().join() === 'see there,last');
  await until(page, () => sdk.quotes()[0] === null);
  await until(page, async () => (await sdk.stored('a'))[0] === 'see there' && (await sdk.stored('b')).length === 0);
  // This one resumes at the head.
  await start(away, setup);
  await away.evaluate(() => sdk.channel.open());
  await until(away, async () => sdk.texts().join() === 'see there,last' && (await sdk.stored('a')).join() === 'see there,last');
}

/** Sends or loads the largest message at 64 kbit/s, on one connection. */
async function crossesSlowLink(by: 'WebTransport' | 'WebSocket', direction: 'up' | 'down'): Promise<void> {
  const setup = await (direction === 'up' ? newGroup() : newGroup('x'.repeat(BODY_BYTES_MAX)));
  const conditions: Conditions = { delayMs: 25, [direction]: 64 };
  const real = await addressesOf(link);
  const [edge, socket] = [real.edges[0] ?? { url: '' }, real.webSockets[0] ?? ''];
  const portOf = (url: string): number => Number(new URL(url).port);
  const network = await (by === 'WebTransport' ? Network.to(portOf(edge.url), conditions) : tcpNetwork(portOf(socket), conditions));
  try {
    const slow =
      by === 'WebTransport' ? { edges: [{ ...edge, url: `https://127.0.0.1:${network.port}/` }] } : { webSockets: [`ws://127.0.0.1:${network.port}/`] };
    const page = await device({ ...setup, addresses: { ...OFFLINE, ...slow }, worker: '/worker.js' });
    await page.evaluate(() => sdk.channel.open());
    if (direction === 'up') await page.evaluate((bytes) => void sdk.channel.send(new Uint8Array(bytes)), BODY_BYTES_MAX);
    await until(page, () => sdk.texts().length === 1);
    const states = await page.evaluate(() => sdk.states);
    assert.deepEqual(states.slice(states.findIndex((one) => one.is === 'open')), [{ is: 'open', by }]);
  } finally {
    network.close();
  }
}

/** A bot streams 6 KB in 150 edits, and others write after every `othersEvery` of them. Three devices then open the chat, through a meter. */
async function skipsSupersededEdits(t: TestContext, othersEvery: number): Promise<void> {
  const setup = await newGroup('question', '…');
  const network = await tcpNetwork(Number(new URL((await addressesOf(link)).webSockets[0] ?? '').port), {});
  t.after(() => network.close());
  const metered = { ...setup, addresses: { ...OFFLINE, webSockets: [`ws://127.0.0.1:${network.port}/`] } };
  const [stored, closed] = [await device(metered), await device(metered)];
  for (const page of [stored, closed]) {
    await page.evaluate(() => sdk.channel.open());
    await until(page, () => sdk.texts().length === 2);
    await page.evaluate(() => sdk.channel.close());
    await until(page, async () => (await sdk.stored('a')).length === 2);
  }
  await reload(stored);
  const [path, answer] = [`${setup.group}/channels/a/messages`, 'word '.repeat(1_200)];
  for (let edit = 1; edit <= 150; edit += 1) {
    // An edit in the same millisecond as the last one does not count as superseded.
    if (edit === 150) await pause(2);
    await api('PUT', `${path}/1-2`, { text: answer.slice(0, edit * 40) });
    if (edit % othersEvery === 0) await api('POST', path, { text: 'meanwhile' });
  }
  const devices = { 'a new client': () => device(metered), 'a stored view': () => start(stored, metered), 'a view that resumes': async () => closed };
  for (const [name, connect] of Object.entries(devices)) {
    const before = network.received();
    const page = await connect();
    await page.evaluate(() => sdk.channel.open());
    await until(page, () => sdk.texts().length > 0);
    if (name === 'a new client')
      await page.evaluate(async () => {
        while (sdk.channel.gaps.length > 0) await sdk.channel.loadOlder();
      });
    const count = 2 + Math.floor(150 / othersEvery);
    await page.waitForFunction((answer, count) => sdk.texts()[1] === answer && sdk.texts().length === count, { polling: 50 }, answer, count);
    const bytes = network.received() - before;
    t.diagnostic(`${name}: ${bytes} bytes`);
    assert.ok(bytes <= OPEN_BYTES_MAX, `${name}: ${bytes} bytes`);
    await page.close();
  }
}

// Most of these wait for the network or for a retention pass, so they overlap.
describe('the SDK against a cluster', { concurrency: 6, timeout: 4 * WAIT_MS }, () => {
  for (const by of ['WebTransport', 'WebSocket'] as const) {
    for (const direction of ['up', 'down'] as const) test(`the largest message crosses a slow ${direction}link by ${by}`, () => crossesSlowLink(by, direction));
  }
  test('messages that retention removed leave the timeline, quotes and the store', dropsExpired);
  test('a chat opens with at most 30 KB after 150 edits of 6 KB', (t) => skipsSupersededEdits(t, Number.POSITIVE_INFINITY));
  test('and so it does with other messages between the edits', (t) => skipsSupersededEdits(t, 10));
  test('100 sends without await are stored in call order', sendsInOrder);
  test('send order holds across tabs, a reload, an older outbox and a clock that steps back', sendsInOrderAcrossTabs);
  test('hidden messages leave the timeline, quotes and the store', dropsHidden);
  test('a position that another device moved back is read again', readsAgain);
  test('the last draft, pin and hiding of a channel win', lastCallWins);
  test('a closed IndexedDB loses and reorders nothing', survivesClosedDatabase);
  for (const first of ['previous', 'next'] as const) {
    test(`no message changes its sender when the ${first} user recreates a deleted IndexedDB`, () => keepsOwner(first));
  }
  test('a file that was queued offline survives a reload', keepsQueuedFile);
  test('a sign-out erases the IndexedDB, and no tab recreates it', erasesAtSignOut);
  test('a missing worker is reported, and the client works without it', survivesMissingWorker);
});
