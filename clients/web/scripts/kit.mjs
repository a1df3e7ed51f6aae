// Builds the React kit for the package. The web app's build shares its styles, its tables and its trimmed Markdown parser.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { build, transform } from 'esbuild';

/** Newer emoji are missing from the fonts of many devices. */
const EMOJI_VERSION_MAX = 14;

/** The rules of markdown-it that content/markdown.ts never enables. Enabling one that is listed here throws. */
const UNUSED_RULES = 'replacements smartquotes table code hr reference html_block heading lheading newline escape image autolink html_inline entity';

/** Other code of markdown-it that the kit never reaches but the bundler keeps, each with its replacement. */
const UNUSED_CODE = [
  // The patterns of the rule `html_block`.
  [/^var html_blocks_default = .*?(?=^function html_block\()/gms, ''],
  // The table of the rule `escape`.
  [/^var ESCAPED = .*?(?=^function escape\()/gms, ''],
  // The preset `commonmark`.
  [/^\tcommonmark: \{.*?^\t\}/gms, ''],
  // The HTML renderer: the kit renders the tokens itself.
  [/^var default_rules = .*?^var Renderer = class \{.*?^\};/gms, 'var Renderer = class {};'],
  // The helpers that it exports for plugins.
  [/(?<="utils",\s*)utils_exports/g, 'undefined'],
];

/** Removes the unused rules from the parser's tables, so that the bundler drops their code, and the other unused code. */
export const trimMarkdownIt = {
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

export function emoji() {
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
  return groups.map(({ name, emojis }) => ({ name, emoji: usable(emojis) }));
}

/** The cluster's table of Chinese characters, whose comments are its notice. */
export function simplified() {
  const lines = readFileSync('../../core/search/src/text/simplified.txt', 'utf8').trim().split('\n');
  const pairs = lines.filter((line) => !line.startsWith('#')).flatMap((line) => line.split(' ').map((pair) => [...pair]));
  return { pairs, notice: `The table of simplified Chinese characters\n\n${lines.flatMap((line) => /^# (.*)/.exec(line)?.[1] ?? []).join('\n')}\n` };
}

/** The licences of the packages and the data that the files contain. */
export function licences(inputs) {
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

/**
 * The kit's rules apply inside a box, except to the host's own content in it. `:not(#_#_)` gives them the specificity of two ids, so that their
 * reset wins against the host's rules, and class names need no prefix.
 */
export async function kitStyles() {
  const { outputFiles } = await build({ entryPoints: ['kit/styles/scoped.css'], bundle: true, write: false });
  const scoped = `@scope (.throng) to (.throng-slot > *) { :scope:not(#_#_) { ${outputFiles[0].text} } }`;
  return (await transform(readFileSync('kit/styles/root.css', 'utf8') + scoped, { loader: 'css', minify: true })).code;
}

/** The modules that `kit/content/tables.ts` imports. */
const generatedTables = {
  name: 'generated-tables',
  setup(build) {
    const tables = { emoji, simplified: () => simplified().pairs };
    build.onResolve({ filter: /^generated:/ }, ({ path }) => ({ path: path.split(':')[1], namespace: 'generated' }));
    build.onLoad({ filter: /./, namespace: 'generated' }, ({ path }) => ({ contents: JSON.stringify(tables[path]()), loader: 'json' }));
  },
};

/** Writes dist/kit. Identifiers keep their names, so that React's warnings and tools show those of the components. */
export async function buildKit() {
  const common = { bundle: true, format: 'esm', target: 'es2022', charset: 'utf8', outdir: 'dist/kit', logLevel: 'warning' };
  const { metafile } = await build({
    ...common,
    entryPoints: ['kit/index.ts'],
    external: ['react', 'react-dom', '@throng/client'],
    alias: { entities: './kit/no-entities.ts' },
    plugins: [trimMarkdownIt, generatedTables],
    banner: { js: "'use client';" },
    splitting: true,
    minifyWhitespace: true,
    legalComments: 'none',
    sourcemap: true,
    metafile: true,
  });
  await build({ ...common, entryPoints: ['kit/zh-CN.ts'] });
  writeFileSync('dist/kit/kit.css', await kitStyles());
  // TypeScript checks that an import without bindings resolves.
  writeFileSync('dist/kit/kit.css.d.ts', 'export {};\n');
  writeFileSync('dist/kit/licenses.txt', licences(Object.keys(metafile.inputs)));
}
