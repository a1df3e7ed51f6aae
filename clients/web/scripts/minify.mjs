// `node scripts/minify.mjs DIRECTORY` writes index.js and worker.js: self-contained and minified, so that a page can also load them without a bundler.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { minify } from 'terser';
import { manglePrivate } from './mangle.mjs';

const [directory] = process.argv.slice(2);
const shrink = { minifySyntax: true, minifyIdentifiers: true, plugins: [manglePrivate], define: { 'Number.POSITIVE_INFINITY': 'Infinity' } };
mkdirSync(directory, { recursive: true });
for (const name of ['index', 'worker']) {
  const file = `${name}.js`;
  const bundle = { bundle: true, format: 'esm', target: 'es2022', ...shrink, sourcemap: 'external', outdir: 'dist', write: false };
  const { outputFiles } = await build({ ...bundle, entryPoints: [`src/${name}.ts`] });
  const output = (suffix) => outputFiles.find(({ path }) => path.endsWith(suffix)).text;
  // Gzipped, Terser's output is 4% smaller than esbuild's.
  const sourceMap = { content: output('.map'), url: `${file}.map`, includeSources: true };
  const { code, map } = await minify(output('.js'), { module: true, ecma: 2022, compress: { passes: 2 }, sourceMap });
  writeFileSync(join(directory, file), code);
  writeFileSync(join(directory, `${file}.map`), map);
}
