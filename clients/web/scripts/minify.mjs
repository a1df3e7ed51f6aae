// `node scripts/minify.mjs DIRECTORY` writes index.js and worker.js: self-contained and minified, so that a page can also load them without a bundler.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { minify } from 'terser';

/** Names that can be shortened: the sources have them only in `private` declarations and after `this.`, so nothing outside their class uses them. */
function privateNames() {
  const files = readdirSync('src', { recursive: true }).filter((file) => file.endsWith('.ts'));
  const lines = files.flatMap((file) => readFileSync(join('src', file), 'utf8').split('\n'));
  const code = lines.filter((line) => !/^\s*(\/\/|\/\*\*.*\*\/$|\* )/.test(line)).join('\n');
  const declaration = /\bprivate (?:readonly |async |get )*(\w+)/g;
  const elsewhere = new Set(
    code
      .replace(declaration, '')
      .replace(/\bthis\.\w+/g, '')
      .match(/\w+/g),
  );
  return [...code.matchAll(declaration)].map(([, name]) => name).filter((name) => !elsewhere.has(name));
}

const [directory] = process.argv.slice(2);
const mangleProps = new RegExp(`^(${privateNames().join('|')})$`);
mkdirSync(directory, { recursive: true });
for (const name of ['index', 'worker']) {
  const file = `${name}.js`;
  const bundle = { bundle: true, format: 'esm', target: 'es2022', minifySyntax: true, mangleProps, sourcemap: 'external', outdir: 'dist', write: false };
  const { outputFiles } = await build({ ...bundle, entryPoints: [`src/${name}.ts`] });
  const output = (suffix) => outputFiles.find(({ path }) => path.endsWith(suffix)).text;
  // Gzipped, Terser's output is 4% smaller than esbuild's.
  const sourceMap = { content: output('.map'), url: `${file}.map`, includeSources: true };
  const { code, map } = await minify(output('.js'), { module: true, ecma: 2022, sourceMap });
  writeFileSync(join(directory, file), code);
  writeFileSync(join(directory, `${file}.map`), map);
}
