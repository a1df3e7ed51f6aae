// The page of `throng up` in real browsers. LINK is the link that it prints, EDGE_PID the process of its edge.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import type { Browser } from 'puppeteer-core';
import { launch, PATIENCE_MS, Person, type Told } from './browser.ts';
import { elsewhere, Network } from './network.ts';

const link = process.env['LINK'] ?? '';
const edgePid = Number(process.env['EDGE_PID']);
/** What a browser says of a connection that the test has broken. */
const BROKEN = /^(Failed to establish a connection to https|WebSocket connection to|WebTransport)/;

let browser: Browser;
before(async () => {
  browser = await launch();
});
after(() => browser.close());

async function twoPeople(by: string, told: Told): Promise<void> {
  const names: [string, string] = ['ann', 'bob'];
  const [ann, bob] = (await Promise.all(names.map((name) => Person.at(browser, link, name, told)))) as [Person, Person];
  for (const one of [ann, bob]) await one.until(`a connection by ${by}`, (wanted) => document.body.dataset['by'] === wanted, by);

  // Whatever people write stays text.
  await ann.writes('<b>good</b> morning');
  await bob.sees('<b>good</b> morning');
  await ann.sees('<b>good</b> morning');

  // What the other one does not look at is unread, until it is on the screen.
  await bob.writesTo(names[0], '<b>good</b> morning');
  await ann.writes(`coffee, @${names[1]}?`);
  await bob.until('a mention in the list', () => document.querySelector('.row b.mentions')?.textContent === '@1');
  await bob.until('the mention in the title', () => document.title === '(1) @1 throng');
  await bob.writes('only for you');
  await ann.until(
    'a first message of two in the list',
    (name) =>
      [...document.querySelectorAll('.row')].some((row) => row.querySelector('.title')?.textContent === name && row.querySelector('b')?.textContent === '1'),
    names[1],
  );
  await bob.opens('general');
  await bob.until('a line above what is new', () => document.querySelector('.unread')?.nextElementSibling?.textContent?.includes('coffee'));
  await bob.until('nothing that is unread', () => document.title === 'throng');

  // An answer, a reaction, a change.
  await bob.presses('Reply', 'coffee');
  await bob.writes('gladly');
  await ann.sees('gladly');
  await ann.until('the quote', (name) => document.querySelector('.quote')?.textContent?.startsWith(`${name}coffee`), names[0]);
  await ann.presses('Add reaction', 'gladly');
  await ann.page.locator('.emoji-picker .grid ::-p-text(🎉)').click();
  await bob.until('a reaction', () => document.querySelector('.reactions')?.textContent === '🎉 1');
  await ann.page.bringToFront();
  await ann.page.focus('textarea');
  await ann.page.keyboard.press('ArrowUp');
  await ann.page.keyboard.type(' Or tea?');
  await ann.page.keyboard.press('Enter');
  await bob.until('the change', () => [...document.querySelectorAll('.message p')].some((one) => one.textContent === 'coffee, @bob? Or tea?'));
  await ann.page.waitForSelector('button.send[aria-label=Send]');

  // A picture of one colour.
  await ann.page.evaluate(async () => {
    const canvas = new OffscreenCanvas(3_000, 2_000);
    const context = canvas.getContext('2d') as OffscreenCanvasRenderingContext2D;
    context.fillStyle = 'rgb(200, 0, 150)';
    context.fillRect(0, 0, 3_000, 2_000);
    const data = new DataTransfer();
    data.items.add(new File([await canvas.convertToBlob()], 'a.png', { type: 'image/png' }));
    document.querySelector('textarea')?.dispatchEvent(new ClipboardEvent('paste', { clipboardData: data, bubbles: true }));
  });
  await ann.page.locator('button.send[aria-label=Send][aria-disabled=false]').click();
  await bob.until('the picture', () => (document.querySelector('.picture img') as HTMLImageElement | null)?.naturalWidth);
  // It is decoded asynchronously, and no event reports that it has been painted.
  const deadline = Date.now() + PATIENCE_MS;
  while ((await bob.dots(200, 0, 150)) <= 20_000) assert.ok(Date.now() < deadline, 'the picture is on the screen');

  // The page comes back as it was.
  const before = await bob.messages();
  await bob.page.reload();
  await bob.until(
    'all messages',
    (count) => document.querySelectorAll('.message img').length > 0 && document.querySelectorAll('.message').length === count,
    before.length,
  );
  assert.deepEqual(await bob.messages(), before);

  // What is written while the edge is down arrives once.
  const broken = [ann.errors.length, bob.errors.length];
  process.kill(edgePid, 'SIGKILL');
  await ann.until('the loss', () => document.body.dataset['state'] === 'connecting');
  await ann.writes('are you there?');
  await bob.sees('are you there?');
  await ann.sees('are you there?');
  assert.equal((await bob.messages()).filter((one) => one === 'are you there?').length, 1);
  const others = [ann, bob].flatMap((one, place) =>
    one.errors.filter((error, at) => !BROKEN.test(error) || (by === 'WebTransport' && at < (broken[place] as number))),
  );
  assert.deepEqual(others, []);
}

/** Runs in the page: whether a table of the SDK's store has a key that matches a pattern. */
async function isStored(table: string, pattern: string): Promise<boolean> {
  const [database] = await indexedDB.databases();
  const open = indexedDB.open(database?.name ?? '');
  await new Promise((opened) => open.addEventListener('success', opened));
  const all = open.result.transaction(table).objectStore(table).getAllKeys();
  await new Promise((done) => all.addEventListener('success', done));
  open.result.close();
  return all.result.some((key) => new RegExp(pattern).test(String(key)));
}

const TIMEOUT = { timeout: 420_000 };
/** Messages that no screen shows at once. */
const UNSEEN = 40;

test('two people chat', TIMEOUT, async () => {
  await twoPeople('WebTransport', {});
});

test('what a window cannot send or keep is not lost', TIMEOUT, async (t) => {
  const network = await Network.to(0, { swallows: true });
  t.after(() => network.close());
  const [ann, bob] = (await Promise.all(['ann', 'bob'].map((name) => Person.at(browser, link, name)))) as [Person, Person];
  await ann.writes('good morning');
  await bob.sees('good morning');

  // A stored channel has missed more than one screen: it opens at the first new message, and the rest stays unread.
  await bob.writesTo('ann', 'good morning');
  await bob.writes('only for you');
  await ann.until('the direct message in the title', () => document.title === '(1) @1 throng');
  await ann.opens('bob');
  await ann.sees('only for you');
  await ann.until('nothing that is unread', () => document.title === 'throng');
  await ann.opens('general');
  await ann.until('messages that are kept', isStored, 'kept', '^messages ~direct~');
  await ann.page.reload();
  for (let place = 1; place <= UNSEEN; place += 1) await bob.writes(`news ${place}`);
  await ann.until('all of it in the list', (count) => document.title === `(${count}) @${count} throng`, UNSEEN);
  await ann.opens('bob');
  await ann.until('the first new message on the screen', () => {
    const first = document.querySelector('.unread')?.nextElementSibling;
    const place = first?.getBoundingClientRect();
    return first?.querySelector('p')?.textContent === 'news 1' && place && place.top > 0 && place.bottom < innerHeight;
  });
  await ann.until('what is left', () => Number(document.title.match(/^\((\d+)\)/)?.[1]) > 0);
  await ann.page.click('.jump');
  await ann.until('nothing that is unread', () => document.title === 'throng');
  for (const one of [ann, bob]) await one.opens('general');

  // A window without a connection is closed: the next one of the same user sends what it has left. An open one would empty the outbox at once.
  const shared = { context: ann.page.browserContext() };
  const offline = (): Promise<Person> => Person.at(browser, link, 'ann', elsewhere(network, false), shared);
  const closing = await offline();
  await ann.page.close();
  await closing.writes('left behind');
  await closing.until('what waits', () => document.querySelector('.waiting')?.textContent?.includes('left behind'));
  await closing.until('the message in the outbox', isStored, 'outgoing', '');
  await closing.page.close();
  await Person.at(browser, link, 'ann', {}, shared);
  await bob.sees('left behind');

  // A connected window sends for one that is not.
  await (await offline()).writes('handed over');
  await bob.sees('handed over');

  // The disk is full: the user hears of it, and the message goes out all the same.
  const cid = await Person.at(browser, link, 'cid', {}, { quota: 1 });
  await cid.sees('handed over');
  await cid.writes('there is no room');
  await cid.until('what the browser does not do', () => document.querySelector('.toast')?.textContent?.includes('cannot save data'));
  await bob.sees('there is no room');
  await cid.sees('there is no room');
});

test('two people chat where UDP is dropped', TIMEOUT, async (t) => {
  const network = await Network.to(0, { swallows: true });
  t.after(() => network.close());
  await twoPeople('WebSocket', elsewhere(network, true));
});
