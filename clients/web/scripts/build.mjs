// Builds the package and the web page. With --check nothing is written: it fails where a file that is committed is not what its source makes.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { build } from 'esbuild';
import { made } from './schema.mjs';

const isCheck = process.argv.includes('--check');
let differs = false;

function put(path, data) {
  let before;
  try {
    before = readFileSync(path);
  } catch {
    // It is made for the first time.
  }
  if (before?.equals(Buffer.from(data))) return;
  if (isCheck) {
    console.error(`${path} is not what its source makes: run npm run build`);
    differs = true;
    return;
  }
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, data);
}

const common = { bundle: true, format: 'esm', target: 'es2022', minify: true, legalComments: 'none', write: false, logLevel: 'warning' };

async function bundle(entry, path, more = {}) {
  const { outputFiles } = await build({ ...common, entryPoints: [entry], ...more });
  put(path, outputFiles[0].contents);
}

put('src/wire/schema.ts', made('../../protocol/schema/client.fbs'));
await bundle('page/src/app.ts', 'page/dist/app.js');
await bundle('src/worker.ts', 'page/dist/worker.js');
await bundle('page/src/app.css', 'page/dist/app.css');
put('page/dist/index.html', readFileSync('page/src/index.html'));
if (!isCheck) await import('./package.mjs');
process.exit(differs ? 1 : 0);
