// `node scripts/screenshot.mjs PATH_OF_THRONG` writes the README's screenshot, from a temporary `throng up --demo`.
// The machine needs a colour emoji font.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import puppeteer from 'puppeteer-core';

const OUTPUT = fileURLToPath(new URL('../../../docs/web-app.webp', import.meta.url));

/** Resolves with the first match in the lines of a stream, and rejects if it ends without one. */
function match(stream, pattern) {
  return new Promise((resolve, reject) => {
    const lines = createInterface({ input: stream });
    lines.on('line', (line) => pattern.test(line) && resolve(pattern.exec(line)[0]));
    lines.on('close', () => reject(new Error(`throng up ended without printing ${pattern}`)));
  });
}

async function shoot(browser, link) {
  const page = await browser.newPage();
  await page.setViewport({ width: 1_360, height: 780, deviceScaleFactor: 1.5 });
  await page.emulateMediaFeatures([{ name: 'prefers-color-scheme', value: 'light' }]);
  await page.goto(link);
  await page.locator('form.choose input').fill('ann');
  await page.keyboard.press('Enter');
  await page.waitForSelector('.message.highlighted');
  await page.locator('.thread-link').click();
  await page.waitForSelector('.replies pre');
  await page.waitForSelector('.reactions .chip');
  await page.waitForFunction(() => [...document.images].some((image) => image.naturalWidth === 800));
  await page.mouse.move(0, 0);
  await page.screenshot({ path: OUTPUT, quality: 88 });
}

const [throng] = process.argv.slice(2);
if (!throng) throw new Error('usage: node scripts/screenshot.mjs PATH_OF_THRONG');
const directory = mkdtempSync(join(tmpdir(), 'throng-screenshot-'));
const up = spawn(throng, ['up', '--demo', '--core-nodes', '1', '--dir', directory, '--supervised']);
const ended = once(up, 'exit');
let browser;
try {
  const [link] = await Promise.all([match(up.stdout, /http:\/\/localhost:\S+/), match(up.stderr, /all generated members have joined/)]);
  browser = await puppeteer.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--no-sandbox'] });
  await shoot(browser, link);
  console.log(OUTPUT);
} finally {
  await browser?.close();
  up.kill();
  await ended;
  rmSync(directory, { recursive: true });
}
