// Builds the files of the web app, which `throng up` embeds.
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { build } from 'esbuild';
import { minify } from 'terser';
import kitChinese from '../kit/zh-CN.ts';
import appChinese from '../page/src/zh-CN.ts';
import { emoji, kitStyles, licences, simplified, trimMarkdownIt } from './kit.mjs';
import { manglePrivate } from './mangle.mjs';

/** Long, frequent property names that only the app and the SDK's internals use. None may be stored, sent or named in a string. */
const INTERNAL_PROPERTIES = `addIndexed applyUpdate buildRowRequest channelId clockOffsetMs conversation firstReceivedAt hasRemovals
  initialSubscriptions invalidRows isStopped listSync markTransportDead markUnreadLine markUnresponsive onLiveEntries pendingWelcome requestedAt
  requestInOrder retryRateLimited rootPosition saveBookmark scrollTarget subscriptions textareaRef toCached truncateBefore unreadLine
  unresponsive updateIndexes wakeRetries`.split(/\s+/);

/** `throng up` serves a fixed set of files, so the app fetches the kit's tables instead of importing chunks. */
const fetchTables = {
  name: 'fetch-tables',
  setup: (build) => build.onResolve({ filter: /\/tables\.ts$/ }, () => ({ path: resolve('page/src/tables.ts') })),
};

const options = {
  bundle: true,
  format: 'esm',
  target: 'es2022',
  minify: true,
  mangleProps: new RegExp(`^(${INTERNAL_PROPERTIES.join('|')})$`),
  legalComments: 'none',
  write: false,
  metafile: true,
  logLevel: 'warning',
  plugins: [manglePrivate, trimMarkdownIt, fetchTables],
  // The sources are written for React, and run on Preact, which is a sixth of its size.
  alias: { react: 'preact/compat', 'react-dom': 'preact/compat', entities: './kit/no-entities.ts' },
};

/** Gzipped, Terser's output is 3% smaller than esbuild's. */
async function shrink(source) {
  const terser = { module: true, ecma: 2022, format: { ascii_only: true } };
  const { code } = await minify(source, { ...terser, compress: { passes: 2, sequences: false }, mangle: false });
  // A separate run names the variables in their order after inlining, so that more code repeats.
  return (await minify(code, { ...terser, compress: false })).code;
}

/** The content of each file, by its name. */
export async function pageFiles() {
  const bundle = (entry) => build({ ...options, entryPoints: [entry] });
  const [app, worker, styles] = await Promise.all(['page/src/main.tsx', 'src/worker.ts', 'page/src/app.css'].map(bundle));
  // A classic script, because not all browsers run a service worker that is a module.
  const serviceWorker = await build({ ...options, format: 'iife', entryPoints: ['page/src/push/service-worker.ts'] });
  return {
    'index.html': readFileSync('page/src/index.html'),
    'icon.svg': readFileSync('page/src/icon.svg'),
    'manifest.json': readFileSync('page/src/manifest.json'),
    'app.js': await shrink(app.outputFiles[0].text),
    'worker.js': worker.outputFiles[0].contents,
    'service-worker.js': serviceWorker.outputFiles[0].contents,
    'app.css': (await kitStyles()) + styles.outputFiles[0].text,
    'emoji.json': JSON.stringify(emoji()),
    'simplified.json': JSON.stringify({ pairs: simplified().pairs, strings: { ...kitChinese, ...appChinese } }),
    'licenses.txt': licences(Object.keys(app.metafile.inputs)),
  };
}
