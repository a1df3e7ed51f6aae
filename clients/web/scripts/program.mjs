// `node scripts/program.mjs NAME ARGUMENTS…` bundles test/programs/NAME.ts and runs it in this process, from any directory.
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build, stop } from 'esbuild';

const [name] = process.argv.splice(2, 1);
const root = fileURLToPath(new URL('..', import.meta.url));
// Inside node_modules, so that the program finds its packages.
const directory = mkdtempSync(join(root, 'node_modules/.program-'));
process.on('exit', () => rmSync(directory, { recursive: true }));
const outfile = join(directory, `${name}.mjs`);
const entryPoints = [join(root, `test/programs/${name}.ts`)];
await build({ entryPoints, outfile, bundle: true, platform: 'node', format: 'esm', packages: 'external' });
await stop();
await import(pathToFileURL(outfile).href);
