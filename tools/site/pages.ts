// Copies the repository's Markdown for the generator. Links to other files get pages of their own, and diagrams become pictures.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, extname, join, relative } from 'node:path';
import type { Nodes } from 'mdast';
import { fromMarkdown } from 'mdast-util-from-markdown';
import { render } from 'mermaid';
import { visit } from 'unist-util-visit';

export const SERVER_API = '/api/server/index.html';

/** A file's page shows its text up to this size. A larger file can only be downloaded. */
const SHOWN_BYTES = 60_000;
/** The same for the number of files in a directory. */
const SHOWN_FILES = 40;

const TREE = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], { encoding: 'utf8' }).split('\0').filter(existsSync).sort();

/** The files at or below a path that git does not ignore. */
export function files(path: string, extension = ''): string[] {
  const directory = join(path, '/');
  return TREE.filter((file) => (file === path || file.startsWith(directory)) && file.endsWith(extension));
}

/** The generator's input. Paths are relative to the repository's root, which is the working directory. */
export class Pages {
  /** The Markdown files that links have named so far. */
  readonly linked = new Set<string>();
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** The site's address for a link on `page`. The generator checks its anchor. */
  route(page: string, url: string): string {
    if (URL.canParse(url) || url.startsWith('#')) return url;
    const [name = '', anchor] = url.split('#');
    const path = join(dirname(page), name);
    if (files(path).length === 0) throw new Error(`${page} links to ${url}, which does not exist`);
    if (path === 'core/api/openapi.json') return SERVER_API;
    if (/\.(webp|png|svg)$/.test(path)) return this.publish(path);
    if (extname(path) !== '.md') return this.#addSource(path);
    this.linked.add(path);
    return `/${pagePath(path).replace(/\.md$/, '.html')}${anchor ? `#${anchor}` : ''}`;
  }

  async add(page: string): Promise<void> {
    let text = readFileSync(page, 'utf8');
    const nodes: Nodes[] = [];
    visit(fromMarkdown(text), (node) => void nodes.push(node));
    // From the end, so that a replacement does not move the nodes that remain.
    for (const node of nodes.toReversed()) {
      const [start, end] = [node.position?.start.offset, node.position?.end.offset];
      const replace = (replacement: string) => text.slice(0, start) + replacement + text.slice(end);
      if (node.type === 'link' || node.type === 'image' || node.type === 'definition') {
        const source = text.slice(start, end);
        const at = source.lastIndexOf(node.url);
        text = replace(source.slice(0, at) + this.route(page, node.url) + source.slice(at + node.url.length));
      } else if (node.type === 'code' && node.lang === 'mermaid') {
        const picture = `/${page}.${start}.svg`;
        const { svg } = await render('diagram', node.value).catch((cause: unknown) => {
          throw new Error(`${page}:${node.position?.start.line}: the diagram cannot be drawn`, { cause });
        });
        this.#write(join('public', picture), svg);
        text = replace(`![Diagram](${picture})`);
      }
    }
    this.#write(pagePath(page), text);
  }

  /** Serves a file unchanged, at its path in the repository, and returns its address. */
  publish(file: string): string {
    cpSync(file, join(this.#directory, 'public', file));
    return `/${file}`;
  }

  /** Adds a page that shows a file, or the files of a directory, and returns its address. */
  #addSource(path: string): string {
    const directory = join('source', path);
    const all = files(path);
    const sections = all.map((file) => {
      this.publish(file);
      const heading = file === path ? '' : `## \`${relative(path, file)}\`\n\n`;
      const download = `<a href="${relative(directory, file)}" download>Download ${file}</a>`;
      const text = all.length <= SHOWN_FILES && statSync(file).size <= SHOWN_BYTES ? readFileSync(file, 'utf8') : undefined;
      const listing = text && !text.includes('\0') ? `~~~~~~~~${extname(file).slice(1)}\n${text.trimEnd()}\n~~~~~~~~` : '';
      return `${heading}${download}\n\n${listing}`;
    });
    this.#write(join(directory, 'index.md'), [`# \`${path}\``, '<div data-pagefind-ignore>', ...sections, '</div>'].join('\n\n'));
    return `/${join(directory, 'index.html')}`;
  }

  #write(path: string, text: string): void {
    const file = join(this.#directory, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }
}

function pagePath(page: string): string {
  return page === 'README.md' ? 'index.md' : page;
}
