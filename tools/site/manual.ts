// Usage: node tools/site/manual.ts SCRATCH OUTPUT, in the repository's root. Renders the manual with Rspress.
import { join } from 'node:path';
import { build, type UserConfig } from '@rspress/core';
import { INDEX, sidebar } from './navigation.ts';
import { files, Pages, SERVER_API } from './pages.ts';

const [root, outDir] = process.argv.slice(2);
if (!root || !outDir) throw new Error('run tools/site/build');

const pages = new Pages(root);
const sections = sidebar((url) => pages.route(INDEX, url));
const indexed = new Set([INDEX, ...pages.linked]);
for (const page of indexed) await pages.add(page);
const missing = pages.linked.union(new Set(files('docs', '.md'))).difference(indexed);
if (missing.size > 0) throw new Error(`add these pages to a list in ${INDEX}: ${[...missing].join(', ')}`);

// An <img> element is not a link of Markdown.
for (const picture of files('docs', '.webp')) pages.publish(picture);

const config: UserConfig = {
  root,
  outDir,
  title: 'throng',
  icon: pages.publish('clients/web/page/src/icon.svg'),
  llms: false,
  sitemap: false,
  // A plain file server does not add `.html` to an address.
  route: { cleanUrls: false },
  builderConfig: { output: { cleanDistPath: false }, performance: { printFileSize: false } },
  description: 'The manual of throng, a self-hosted chat back end',
  search: false,
  head: ['<link rel="stylesheet" href="/pagefind/pagefind-component-ui.css">', '<script type="module" src="/pagefind/pagefind-component-ui.js"></script>'],
  themeDir: join(import.meta.dirname, 'theme'),
  globalStyles: join(import.meta.dirname, 'theme/style.css'),
  markdown: {
    link: { checkAnchors: true, checkDeadLinks: { excludes: [SERVER_API] } },
    shiki: { fallbackLanguage: 'text' },
  },
  themeConfig: {
    nav: [
      { text: 'Contents', link: pages.route(INDEX, 'README.md') },
      { text: 'Server API', link: SERVER_API },
      { text: 'TypeScript API', link: '/api/typescript/index.html' },
      { text: 'Rust API', link: '/api/rust/throng_client/index.html' },
    ],
    sidebar: { '/': sections },
  },
};

// Rspress only warns of a broken link otherwise.
process.env['NODE_ENV'] = 'production';
process.chdir(import.meta.dirname);
await build({ docDirectory: root, config });
