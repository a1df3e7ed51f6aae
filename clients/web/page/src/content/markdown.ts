// Parses a message's Markdown into tokens. No HTML is ever produced or interpreted.
import MarkdownIt, { type Token } from 'markdown-it';

/** Longer texts, and texts with more tokens, are shown as they are: this bounds the work and the DOM for one message. */
const SOURCE_CHARS_MAX = 16_000;
const TOKENS_MAX = 600;
const NESTING_MAX = 20;

const parser = new MarkdownIt('zero', { linkify: true, maxNesting: NESTING_MAX });
parser.enable(['blockquote', 'fence', 'list', 'newline', 'escape', 'backticks', 'emphasis', 'strikethrough', 'link', 'autolink', 'linkify']);
parser.linkify.set({ fuzzyLink: false });
parser.validateLink = (url: string): boolean => /^(https?:\/\/|mailto:)/i.test(url);

export type { Token };

/** The tokens in document order, with inline tokens in place; `undefined` if the text is beyond the limits. */
export function parse(source: string): Token[] | undefined {
  if (source.length > SOURCE_CHARS_MAX) return undefined;
  const blocks = parser.parse(source, {});
  const tokens = blocks.flatMap((token) => (token.type === 'inline' ? (token.children ?? []) : token));
  // The parser drops what is nested too deeply, and a bare marker such as `>` or `1.` has no content.
  const isWhole = blocks.every(({ level }) => level < NESTING_MAX - 1) && tokens.some(({ content }) => content.trim());
  return isWhole && tokens.length <= TOKENS_MAX ? tokens : undefined;
}

/** The runs of text in which a mention counts: those outside code and links. */
export function proseOf(source: string): string[] {
  let isInLink = false;
  const prose = parse(source)?.flatMap(({ type, nesting, content }) => {
    if (type.startsWith('link_')) isInLink = nesting > 0;
    return type === 'text' && !isInLink ? content : [];
  });
  return prose ?? [source];
}

/** The text without its markup, on one line. */
export function plainOf(source: string): string {
  const parts = parse(source)?.map(({ type, block, content }) => (block || type.endsWith('break') ? ` ${content}` : content));
  return (parts?.join('') ?? source).replace(/\s+/g, ' ').trim();
}
