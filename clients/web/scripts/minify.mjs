// `node scripts/minify.mjs DIRECTORY` writes the minified bundles. index.js and worker.js are self-contained, so that a page can also load them without a bundler.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { minify } from 'terser';
import { internalMembers, listedMembers, manglePrivate, shortNames } from './mangle.mjs';

const [directory] = process.argv.slice(2);
const shrink = { minifySyntax: true, minifyIdentifiers: true, plugins: [manglePrivate], define: { 'Number.POSITIVE_INFINITY': 'Infinity' } };
/** An add-on imports the client's `ThrongError`, so that `instanceof` holds. */
const sharedClasses = {
  name: 'shared-classes',
  setup: (build) => build.onResolve({ filter: /\/errors\.ts$/ }, () => ({ path: '@throng/client', external: true })),
};
/** Modules with a similar vocabulary are adjacent, because gzip looks back only 32 KiB. It saves 1.5%. Others go before their first importer. */
const ORDER = `edges wire/encoding wire/schema errors levels wire/flat wire/rows wire/checks wire/frames transports arguments addresses session
  reactions host abort connection queues model settings store collections updates list cache hiddenSync listSync readPosition receiver subscriber
  originals stream writes history groups invitations moderation search outbox profiles signals device quotes router removedMessages timeline reactionState
  threads files receipts threadList channel subscription chat`.split(/\s+/);
const ordered = `${ORDER.map((name) => `import './${name}.ts';`).join('')} export * from './index.ts';`;
const ENTRIES = {
  index: { stdin: { contents: ordered, resolveDir: 'src', sourcefile: 'ordered.js' }, ignoreAnnotations: true, ...listedMembers() },
  worker: { entryPoints: ['src/worker.ts'] },
  notifications: { entryPoints: ['src/notifications/index.ts'], plugins: [sharedClasses] },
  inbox: { entryPoints: ['src/inbox/index.ts'], plugins: [sharedClasses] },
  push: { entryPoints: ['src/push/index.ts'], plugins: [sharedClasses] },
};
const properties = { regex: internalMembers(), nth_identifier: shortNames(14) };
/** `unsafe` assumes that the built-in objects are not replaced, and `pure_getters` that an unused property read has no effect. */
const compress = { passes: 2, unsafe: true, pure_getters: true, unsafe_arrows: true, sequences: false, keep_fargs: false };
mkdirSync(directory, { recursive: true });
for (const [name, entry] of Object.entries(ENTRIES)) {
  const file = `${name}.js`;
  const bundle = { bundle: true, format: 'esm', target: 'es2022', ...shrink, sourcemap: 'external', outdir: 'dist', write: false };
  const { outputFiles } = await build({ ...bundle, ...entry });
  const output = (suffix) => outputFiles.find(({ path }) => path.endsWith(suffix)).text;
  // Gzipped, Terser's output is 4% smaller than esbuild's.
  const terser = { module: true, ecma: 2022 };
  const small = await minify(output('.js'), { ...terser, compress, mangle: false, sourceMap: { content: output('.map'), includeSources: true } });
  // A separate run names the variables in their order after inlining, so that more code repeats.
  const sourceMap = { content: small.map, url: `${file}.map`, includeSources: true };
  const { code, map } = await minify(small.code, { ...terser, compress: false, mangle: { properties, nth_identifier: shortNames(23) }, sourceMap });
  writeFileSync(join(directory, file), code);
  writeFileSync(join(directory, `${file}.map`), map);
}
