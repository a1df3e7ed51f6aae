// Parses a message's Markdown into tokens. No HTML is ever produced or interpreted.
import MarkdownIt, { type Token } from 'markdown-it';

/** Longer texts, and texts with more tokens, are shown as they are: this bounds the work and the DOM for one message. */
const SOURCE_CHARS_MAX = 16_000;
const TOKENS_MAX = 600;
const NESTING_MAX = 20;

/** A letter of Chinese, Japanese or Korean, which may follow a name, a link or a mark without a space. */
export const CJK = /[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Hangul}ー]/u;
/** Such a letter before a link, or after a part of it that is ASCII so far. One that begins a part, as in `/wiki/東京`, belongs to the link. */
const BESIDE_LINK = new RegExp(`${CJK.source}(?:(?=www\\.|https?://)|(?<=(?:/|www\\.|@)[!-~]*[a-z\\d].))`, 'giu');

/** In these scripts a word list matches inside a run of letters, so a mask can stand wherever a mark can. */
const UNSPACED = new RegExp(`${CJK.source}|[\\p{sc=Thai}\\p{sc=Lao}\\p{sc=Khmer}\\p{sc=Myanmar}\\p{sc=Tibetan}]`, 'u');
const LETTER = /[\p{L}\p{M}\p{N}]/u;
/** The characters beside a mark that decide its role. */
const CONTEXT_CHARS = 8;

const parser = new MarkdownIt('zero', { linkify: true, maxNesting: NESTING_MAX });
// Without the rules for escapes, entities and line breaks, backslashes, `&amp;` and indentation stay as they were typed.
parser.enable(['blockquote', 'fence', 'list', 'backticks', 'emphasis', 'strikethrough', 'link', 'linkify']);
const linkify = parser.linkify.set({ fuzzyLink: true });
const [hasLinks, findLinks, findLeadingLink] = [linkify.test.bind(linkify), linkify.match.bind(linkify), linkify.matchAtStart.bind(linkify)];
/** Puts spaces in place of the letters beside links, so that all indexes stay. */
const spaced = (text: string): string => text.replace(BESIDE_LINK, (letter) => ' '.repeat(letter.length));
linkify.test = (text: string) => hasLinks(spaced(text));
linkify.matchAtStart = (text: string) => findLeadingLink(spaced(text));
// Without a scheme, only `www.` begins a link: `main.rs` is a file.
linkify.match = (text: string) => findLinks(spaced(text))?.filter(({ schema, raw }) => schema || /^www\./i.test(raw)) ?? null;
parser.validateLink = (url: string): boolean => /^(https?:\/\/|mailto:)/i.test(url) && URL.canParse(url);
// Decoded Punycode can look like another host.
parser.normalizeLinkText = (url: string): string => url;

// In a chat, the line after a quote or a list item is the writer's own text, not a lazy continuation.
parser.block.ruler.before(
  'paragraph',
  'no_lazy_lines',
  (state, line, _end, isProbe) => isProbe && (state.parentType === 'blockquote' || Number(state.sCount[line]) < state.blkIndent),
  { alt: ['paragraph', 'blockquote'] },
);

// An asterisk at the start of a line may be a mask, so blocks are parsed without any. The parser has replaced the text's own NULs by then.
parser.core.ruler.before('block', 'hide_asterisks', (state) => {
  state.src = state.src.replaceAll('*', '\0');
});

// A paragraph keeps its indentation and the blank lines above it.
parser.core.ruler.after('block', 'restore_text', ({ src, tokens }) => {
  const lines = src.split('\n');
  let end = 0;
  for (const [index, token] of tokens.entries()) {
    const { type, level, map } = token;
    for (const field of ['content', 'info'] as const) token[field] = token[field].replaceAll('\0', '*');
    if (level > 0 || !map) continue;
    if (type === 'paragraph_open') (tokens[index + 1] as Token).content = lines.slice(end, map[1]).join('\n');
    end = map[1];
  }
});

// The characters of a mentioned name are not markup, and `__init__` is a name too.
parser.inline.ruler.after('text', 'literals', (state, isProbe) => {
  const rest = state.src.slice(state.pos, state.posMax);
  const literal = /^__[a-z\d]\w{0,60}__/i.exec(rest)?.[0] ?? (state.env['literals'] as string[]).find((item) => rest.startsWith(item));
  if (!literal) return false;
  if (!isProbe) state.pending += literal;
  state.pos += literal.length;
  return true;
});

// Replaces CommonMark's rule for which runs of `*`, `_` and `~` open and close emphasis.
parser.inline.State = class extends parser.inline.State {
  override scanDelims(start: number): { can_open: boolean; can_close: boolean; length: number } {
    const { src, env } = this;
    let end = start;
    while (end < this.posMax && src[end] === src[start]) end += 1;
    const [mark, before, after] = [src.slice(start, end), src.slice(Math.max(0, start - CONTEXT_CHARS), start), src.slice(end, end + CONTEXT_CHARS)];
    const [previous, next] = [before.slice(-1), after.slice(0, 1)];
    // A mark does not stand inside a word or a path, as in `2*3*4` or `¯\_(ツ)_/¯`. A double one may where words have no spaces.
    const isBetweenWords = mark.length > 1 && UNSPACED.test(previous + next);
    const opens = /\S/.test(next) && !/[/\\]/.test(previous) && (isBetweenWords || !LETTER.test(previous));
    const closes = /\S/.test(previous) && (isBetweenWords || !LETTER.test(next));
    if (mark[0] !== '*') return { can_open: opens && mark.length < 4, can_close: closes, length: mark.length };
    // A word list masks whole words, so asterisks that touch a word are no mask.
    const isMark = mark.length < 4 && !env['isUnspaced'];
    return {
      can_open: isMark && opens && /^[@`[]*[\p{L}\p{N}]/u.test(after),
      can_close: isMark && closes && /[\p{L}\p{M}\p{N}][.!?:…%)"”`_~]*$/u.test(before),
      length: mark.length,
    };
  }
};

export type { Token };

/** The tokens in document order, with inline tokens in place; `undefined` if the text is beyond the limits. `literals` begin with `@`. */
export function parse(source: string, literals: string[] = []): Token[] | undefined {
  if (source.length > SOURCE_CHARS_MAX) return undefined;
  const blocks = parser.parse(source, { literals, isUnspaced: UNSPACED.test(source) });
  const tokens = blocks.flatMap((token) => (token.type === 'inline' ? (token.children ?? []) : token));
  // The parser drops what is nested too deeply, and a bare marker such as `>` or `1.` has no content.
  const isWhole = blocks.every(({ level }) => level < NESTING_MAX - 1) && tokens.some(({ content }) => content.trim());
  return isWhole && tokens.length <= TOKENS_MAX ? tokens : undefined;
}

/** The runs of text in which a mention counts: those outside code and links. */
export function proseOf(source: string, literals: string[]): string[] {
  let isInLink = false;
  const prose = parse(source, literals)?.flatMap(({ type, nesting, content }) => {
    if (type.startsWith('link_')) isInLink = nesting > 0;
    return type === 'text' && !isInLink ? content : [];
  });
  return prose ?? [source];
}

/** Whether a text ends inside a code block. */
export const isInFence = (source: string): boolean => (source.match(/^ {0,3}```+[^`\n]*$/gm)?.length ?? 0) % 2 === 1;

/** The value of `dir` for a text whose mentions are not elements of their own. A leading mention does not decide it. */
export function directionOf(text: string): 'ltr' | 'rtl' | 'auto' {
  const letter = text.startsWith('@') && /\p{L}/u.exec(text.replace(/@\S+/g, ''))?.[0];
  if (!letter) return 'auto';
  return /[\p{sc=Arabic}\p{sc=Hebrew}\p{sc=Syriac}\p{sc=Thaana}\p{sc=Nko}]/u.test(letter) ? 'rtl' : 'ltr';
}

/** The text without its markup, on one line. */
export function plainOf(source: string): string {
  const parts = parse(source)?.map(({ type, block, info, markup, content }) =>
    block ? ` ${info}${type === 'list_item_open' && info ? markup : ''} ${content}` : content,
  );
  return (parts?.join('') ?? source).replace(/\s+/g, ' ').trim();
}

/** A replacement for a part of a text. */
export interface Edit {
  start: number;
  end: number;
  text: string;
}

/** Applies edits that are in order and do not overlap. */
export const applyEdits = (source: string, edits: readonly Edit[]): string =>
  edits.reduceRight((result, { start, end, text }) => result.slice(0, start) + text + result.slice(end), source);

/** Applies those edits that lie outside code and links. Tokens have no offsets, so a marker stands in for each edit while the text is parsed. */
export function editProse(source: string, edits: readonly Edit[]): string {
  const markerOf = (index: number): string => `\ufdd0${index}\ufdd1`;
  const marked = applyEdits(
    source,
    edits.map((edit, index) => ({ ...edit, text: markerOf(index) })),
  );
  if (edits.length === 0 || !parse(marked)) return source;
  const prose = proseOf(marked, []).join('');
  return applyEdits(
    source,
    edits.filter((_, index) => prose.includes(markerOf(index))),
  );
}
