// Bundles the tests and runs them. `node scripts/test.mjs page 'two people chat'` runs the one with this name in files that begin so.
// Several prefixes are separated by commas, and `!` before one excludes its files.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';

const prefixes = (process.argv[2] ?? '').split(',');
/** @param {string} file */
const isWanted = (file) => prefixes.some((prefix) => file.startsWith(prefix)) && !prefixes.some((prefix) => prefix !== '' && `!${file}`.startsWith(prefix));
const out = mkdtempSync(join(process.cwd(), 'node_modules/.tests-'));
const files = readdirSync('test').filter((file) => isWanted(file) && file.endsWith('.test.ts'));
await build({
  entryPoints: files.map((file) => join('test', file)),
  outdir: out,
  outExtension: { '.js': '.mjs' },
  bundle: true,
  platform: 'node',
  format: 'esm',
  packages: 'external',
  sourcemap: 'inline',
  logLevel: 'warning',
});
const built = files.map((file) => join(out, file.replace(/\.ts$/, '.mjs')));
const only = process.argv[3] ? [`--test-name-pattern=^${process.argv[3]}$`] : [];
const reporter = `--test-reporter=${new URL('reporter.mjs', import.meta.url)}`;
const { status } = spawnSync(process.execPath, ['--enable-source-maps', '--test', reporter, ...only, ...built], { stdio: 'inherit' });
rmSync(out, { recursive: true });
process.exit(status ?? 1);
