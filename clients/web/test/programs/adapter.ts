// The process of the conformance adapter: in Node over WebSocket, or with `--chromium` in a headless browser over WebTransport.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import '../../src/node.ts';
import { type Command, execute } from '../adapter.ts';

const features = 'history changes drafts members chat list mentions inbox signals push review reactions threads files search'.split(' ');
const print = (line: object): void => console.log(JSON.stringify(line));

async function serve(name: string, transport: string, start: (command: Command) => unknown): Promise<void> {
  print({ adapter: 1, name, transports: [transport], features });
  for await (const line of createInterface({ input: process.stdin })) {
    const command = JSON.parse(line) as Command;
    if (command.ca_file) command.ca = readFileSync(command.ca_file, 'utf8');
    await start(command);
  }
}

async function serveInChromium(): Promise<void> {
  const entryPoints = [fileURLToPath(new URL('../../test/adapter.ts', import.meta.url))];
  const { outputFiles } = await build({ entryPoints, bundle: true, write: false, globalName: 'adapter' });
  // WebTransport needs a secure context, and only a local page may connect to loopback addresses.
  const server = createServer((_, response) => response.end('<!doctype html>')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { launch } = await import('puppeteer-core');
  // With a pipe, the browser exits even if this process is killed.
  const browser = await launch({ executablePath: process.env['CHROMIUM'] ?? '/usr/bin/chromium', args: ['--no-sandbox'], pipe: true, timeout: 0 });
  const page = await browser.newPage();
  await page.exposeFunction('report', print);
  await serve('throng-typescript-chromium', 'webtransport', async (command) => {
    // Chromium delays the handshakes of a page on which earlier ones have failed.
    if (command.op === 'open') {
      await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
      await page.addScriptTag({ content: outputFiles.map(({ text }) => text).join('') });
    }
    await page.evaluate(`void adapter.execute(${JSON.stringify(command)}, report)`);
  });
  await browser.close();
}

if (process.argv.includes('--chromium')) await serveInChromium();
else await serve('throng-typescript', 'websocket', (command) => void execute(command, print));
process.exit();
