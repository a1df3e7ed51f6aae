// How soon a page shows something over a slow network. Run by hand on a machine that does nothing else: LINK is the link of `throng up`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { build } from 'esbuild';
import { launch, Person } from './browser.ts';
import { edgePort, elsewhere, Network } from './network.ts';

const DELAY_MS = 50;
const WITHIN_MS = 650;
const GROUPS = 100;
const CHANNELS = 50;
const ROW_MIN_PX = 40;
/** A longer task is noticed as a pause. */
const PAUSE_MS = 50;

test('the first message is there soon, over a slow network', { timeout: 420_000 }, async () => {
  const link = process.env['LINK'] ?? '';
  const browser = await launch();
  const network = await Network.to(await edgePort(link), { delayMs: DELAY_MS });
  const told = elsewhere(network, false);
  const writer = await Person.at(browser, link, 'ann');
  await writer.writes('is it fast?');
  await writer.sees('is it fast?');
  await (await Person.at(browser, link, 'bob')).sees('is it fast?');
  const all: number[] = [];
  for (let time = 0; time < 5; time += 1) {
    const reader = await Person.at(browser, link, 'bob', told);
    await reader.sees('is it fast?');
    all.push(await reader.firstMessageMs());
    await reader.page.close();
  }
  network.close();
  await browser.close();
  const median = all.sort((one, other) => one - other)[2] as number;
  console.log(`first message after ${all.map(Math.round)} ms`);
  assert.ok(median <= WITHIN_MS, `${median} ms`);
});

test('thousands of channels are drawn and sorted without a pause', { timeout: 420_000 }, async () => {
  const link = process.env['LINK'] ?? '';
  const browser = await launch();
  const { outputFiles } = await build({ entryPoints: ['test/many.ts'], bundle: true, format: 'esm', target: 'es2022', write: false });
  const filler = await browser.newPage();
  await filler.setRequestInterception(true);
  filler.on('request', (request) => {
    const isScript = new URL(request.url()).pathname === '/app.js';
    void (isScript ? request.respond({ contentType: 'text/javascript', body: Buffer.from(outputFiles[0]?.contents ?? []) }) : request.continue());
  });
  await filler.evaluateOnNewDocument((given) => Object.assign(globalThis, { given }), { groups: GROUPS, channels: CHANNELS });
  await filler.goto(link);
  await filler.waitForFunction(() => document.body.textContent === 'done', { timeout: 300_000 });
  await filler.close();

  const ann = await Person.at(browser, link, 'ann');
  await ann.until('all channels', (height: number) => (document.querySelector('.rows') as HTMLElement).offsetHeight > height, GROUPS * CHANNELS * ROW_MIN_PX);
  await ann.page.evaluate(() => {
    const pauses: number[] = [];
    Object.assign(globalThis, { pauses });
    new PerformanceObserver((list) => pauses.push(...list.getEntries().map((one) => one.duration))).observe({ type: 'longtask' });
  });
  // Each message sorts the list anew.
  for (let time = 0; time < 20; time += 1) {
    await ann.writes(`message ${time}`);
    await ann.sees(`message ${time}`);
  }
  await ann.page.type('[aria-label="Find a channel"]', 'channel 7');
  for (const top of [100_000, 20_000, 0]) {
    await ann.page.evaluate((to) => (document.querySelector('.sidebar .scroller') as HTMLElement).scrollTo(0, to), top);
    await ann.page.evaluate(() => new Promise((drawn) => requestAnimationFrame(drawn)));
  }
  const pauses = await ann.page.evaluate(() => (globalThis as unknown as { pauses: number[] }).pauses);
  // Proves that the observer reports pauses.
  await ann.page.evaluate((ms) => {
    setTimeout(() => {
      const begin = performance.now();
      while (performance.now() - begin < 2 * ms);
    });
  }, PAUSE_MS);
  await ann.until('a pause that is made', (before: number) => (globalThis as unknown as { pauses: number[] }).pauses.length > before, pauses.length);
  await browser.close();
  console.log(`${GROUPS * CHANNELS} channels: pauses of ${pauses.join(', ') || 'no'} ms`);
  assert.ok(Math.max(0, ...pauses) <= PAUSE_MS, `${pauses} ms`);
});
