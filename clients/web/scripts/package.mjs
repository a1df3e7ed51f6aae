// Builds the npm package: bundles with source maps and type declarations in dist/, and the licences.
import { execFileSync } from 'node:child_process';
import { copyFileSync, rmSync } from 'node:fs';
import { build } from 'esbuild';
import { buildKit } from './kit.mjs';

rmSync('dist', { recursive: true, force: true });
const common = { bundle: true, format: 'esm', target: 'es2022', packages: 'external', sourcemap: true, outdir: 'dist', logLevel: 'warning' };
execFileSync(process.execPath, ['scripts/minify.mjs', 'dist'], { stdio: 'inherit' });
await build({ ...common, entryPoints: { node: 'src/node.ts', react: 'src/react/index.ts' } });
await build({ ...common, entryPoints: { 'react-native': 'src/react-native/index.ts' }, inject: ['src/react-native/globals.ts'] });
await buildKit();
for (const project of ['tsconfig.package.json', 'kit/tsconfig.package.json'])
  execFileSync(process.execPath, ['node_modules/typescript/bin/tsc', '--project', project], { stdio: 'inherit' });
for (const licence of ['LICENSE-APACHE', 'LICENSE-MIT']) copyFileSync(`../../${licence}`, licence);
