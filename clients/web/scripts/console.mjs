// Builds the files of the staff console, which core nodes embed and serve at /console/.
import { readdirSync, readFileSync } from 'node:fs';
import { build } from 'esbuild';

const options = {
  bundle: true,
  format: 'esm',
  target: 'es2022',
  minify: true,
  legalComments: 'none',
  write: false,
  metafile: true,
  logLevel: 'warning',
  alias: { react: 'preact/compat', 'react-dom': 'preact/compat' },
};

/** A comment with the licences of the bundled packages. */
function licences(inputs) {
  const packages = new Set(inputs.flatMap((path) => /node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(path)?.[1] ?? []));
  const notices = [...packages].sort().map((name) => {
    const file = readdirSync(`node_modules/${name}`).find((file) => /^licen[cs]e/i.test(file));
    return `${name}\n\n${readFileSync(`node_modules/${name}/${file}`, 'utf8').trim()}`;
  });
  return `/*! Bundled packages:\n\n${notices.join('\n\n')}\n*/\n`;
}

/** The content of each file, by its name. */
export async function consoleFiles() {
  const [script, styles] = await Promise.all(['main.tsx', 'styles/console.css'].map((entry) => build({ ...options, entryPoints: [`console/src/${entry}`] })));
  return {
    'index.html': readFileSync('console/src/index.html'),
    'icon.svg': readFileSync('console/src/icon.svg'),
    'console.js': script.outputFiles[0].text + licences(Object.keys(script.metafile.inputs)),
    'console.css': styles.outputFiles[0].contents,
  };
}
