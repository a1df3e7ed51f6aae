// Builds the files of the web app, which `throng up` embeds.
import { readdirSync, readFileSync } from 'node:fs';
import { build } from 'esbuild';
import { minify } from 'terser';
import { manglePrivate } from './mangle.mjs';

/** Newer emoji are missing from the fonts of many devices. */
const EMOJI_VERSION_MAX = 14;

/** The rules of markdown-it that content/markdown.ts never enables. Enabling one that is listed here throws. */
const UNUSED_RULES = 'replacements smartquotes table code hr reference html_block heading lheading newline escape image autolink html_inline entity';

/** Other code of markdown-it that the app never reaches but the bundler keeps, each with its replacement. */
const UNUSED_CODE = [
  // The patterns of the rule `html_block`.
  [/^var html_blocks_default = .*?(?=^function html_block\()/gms, ''],
  // The table of the rule `escape`.
  [/^var ESCAPED = .*?(?=^function escape\()/gms, ''],
  // The preset `commonmark`.
  [/^\tcommonmark: \{.*?^\t\}/gms, ''],
  // The HTML renderer: the app renders the tokens itself.
  [/^var default_rules = .*?^var Renderer = class \{.*?^\};/gms, 'var Renderer = class {};'],
  // The helpers that it exports for plugins.
  [/(?<="utils",\s*)utils_exports/g, 'undefined'],
];

/** Removes the unused rules from the parser's tables, so that the bundler drops their code, and the other unused code. */
const trimMarkdownIt = {
  name: 'trim-markdown-it',
  setup(build) {
    const entry = new RegExp(`\\[\\s*"(${UNUSED_RULES.replaceAll(' ', '|')})",\\s*\\w+(,\\s*\\[[^\\]]*\\])?\\s*\\],?`, 'g');
    build.onLoad({ filter: /markdown-it\.mjs$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      const found = Array.from(source.matchAll(entry), ([, name]) => name).sort();
      // In another version of the library, the pattern may miss a rule or match other code.
      if (found.join() !== UNUSED_RULES.split(' ').sort().join()) throw new Error(`expected each unused rule of markdown-it once, found: ${found}`);
      let contents = source.replace(entry, '');
      for (const [pattern, replacement] of UNUSED_CODE) {
        if (contents.match(pattern)?.length !== 1) throw new Error(`expected ${pattern} once in markdown-it`);
        contents = contents.replace(pattern, replacement);
      }
      return { contents };
    });
  },
};

/** Long, frequent property names that only the app and the SDK's internals use. None may be stored, sent or named in a string. */
const INTERNAL_PROPERTIES = `addIndexed applyUpdate buildRowRequest channelId clockOffsetMs conversation firstReceivedAt hasRemovals
  initialSubscriptions invalidRows isStopped listSync markTransportDead markUnreadLine markUnresponsive onLiveEntries pendingWelcome requestedAt
  requestInOrder retryRateLimited rootPosition saveBookmark scrollTarget subscriptions textareaRef toCached truncateBefore unreadLine
  unresponsive updateIndexes wakeRetries`.split(/\s+/);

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
  plugins: [manglePrivate, trimMarkdownIt],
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

function emoji() {
  const read = (path) => JSON.parse(readFileSync(`node_modules/${path}.json`, 'utf8'));
  const groups = read('unicode-emoji-json/data-by-group');
  // The short codes of GitHub and of Slack.
  const presets = ['github', 'iamcal'].map((preset) => read(`emojibase-data/en/shortcodes/${preset}`));
  // The two data sets differ in their variation selectors.
  const bare = (emoji) => emoji.replaceAll('\ufe0f', '');
  const annotations = new Map(read('emojibase-data/en/data').map((one) => [bare(one.emoji), one]));
  const entryOf = (one) => {
    const { hexcode, tags = [] } = annotations.get(bare(one.emoji));
    return [one.emoji, one.name.toLowerCase(), [...new Set(presets.flatMap((preset) => preset[hexcode] ?? []))], tags.join(' ').toLowerCase()];
  };
  const usable = (all) => all.filter((one) => Number(one.emoji_version) <= EMOJI_VERSION_MAX).map(entryOf);
  return JSON.stringify(groups.map(({ name, emojis }) => ({ name, emoji: usable(emojis) })));
}

/** The cluster's table of Chinese characters, whose comments are its notice. */
function simplified() {
  const lines = readFileSync('../../core/search/src/text/simplified.txt', 'utf8').trim().split('\n');
  const pairs = lines.filter((line) => !line.startsWith('#')).flatMap((line) => line.split(' ').map((pair) => [...pair]));
  return { pairs, notice: `simplified.json\n\n${lines.flatMap((line) => /^# (.*)/.exec(line)?.[1] ?? []).join('\n')}\n` };
}

/** The licences of the packages and the data that the files contain. */
function licences(inputs) {
  const bundled = inputs.flatMap((path) => /node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(path)?.[1] ?? []);
  const notice = (name) => {
    const file = readdirSync(`node_modules/${name}`).find((file) => /^licen[cs]e/i.test(file));
    return `${name}\n\n${readFileSync(`node_modules/${name}/${file}`, 'utf8').trim()}\n`;
  };
  return [...new Set([...bundled, 'emojibase-data', 'unicode-emoji-json'])]
    .sort()
    .map(notice)
    .concat(simplified().notice)
    .join(`\n${'-'.repeat(80)}\n\n`);
}

/** The content of each file, by its name. */
export async function pageFiles() {
  const bundle = (entry) => build({ ...options, entryPoints: [entry] });
  const [app, worker, styles] = await Promise.all(['page/src/main.tsx', 'src/worker.ts', 'kit/styles/app.css'].map(bundle));
  // A classic script, because not all browsers run a service worker that is a module.
  const serviceWorker = await build({ ...options, format: 'iife', entryPoints: ['page/src/push/service-worker.ts'] });
  return {
    'index.html': readFileSync('page/src/index.html'),
    'icon.svg': readFileSync('page/src/icon.svg'),
    'manifest.json': readFileSync('page/src/manifest.json'),
    'app.js': await shrink(app.outputFiles[0].text),
    'worker.js': worker.outputFiles[0].contents,
    'service-worker.js': serviceWorker.outputFiles[0].contents,
    'app.css': styles.outputFiles[0].contents,
    'emoji.json': emoji(),
    'simplified.json': JSON.stringify(simplified().pairs),
    'licenses.txt': licences(Object.keys(app.metafile.inputs)),
  };
}
