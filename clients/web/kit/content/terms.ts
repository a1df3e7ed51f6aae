// The cluster's tokenizer and query language (`core/search`), with offsets. It returns whole messages, so the app finds the matches again.
// `core/search/vectors.json` tests both.

/** A character with the marks that compose with it, including half-width voicing marks and the parts of a Hangul syllable. */
const CLUSTER = /.(?:\p{M}|[\uff9e\uff9f\u1160-\u11ff])*/gsu;
/** Accents, vowel points and invisible characters. Other marks, such as those of kana, make another letter. */
const IGNORED = /(?=\p{M})[\u0300-\u06ff\u1ab0-\u1aff\u1dc0-\u1dff\u20d0-\u20ff\ufe20-\ufe2f\u093c]|[\p{DI}\u0640]/gu;
/** Pairs of a letter and what stands for it: in Latin, Greek and Hebrew, in Arabic, and the modifier apostrophe. */
const FOLDED = new Map(
  'øo łl đd æae œoe ςσ ךכ םמ ןנ ףפ ץצ \u0671\u0627 \u06a9\u0643 \u0649\u064a \u06cc\u064a \u0629\u0647 \u06c1\u0647 \u06d5\u0647 \u02bc-'
    .split(' ')
    .map((pair) => [pair[0], pair.slice(1)]),
);
/** The Persian half-space. */
const HALF_SPACE = /(?<=[\u0620-\u06ff])\u200c/g;
/** A single word with half-spaces. A query stands for its joined form. */
const COMPOUND = /^[^\p{L}\p{N}]*(?:(?=[\p{L}\p{M}])[\u0600-\u06ff]|\u200c)+[^\p{L}\p{N}]*$/u;
/** Two terms of which one is a Persian affix. */
const AFFIXED = /^ن?مي | (ها|هاي|هايي|تر|ترين)$/;
/** A quote, unless it is between two Hebrew letters, where it stands for the gershayim. */
const QUOTE = /(?<![\u05b0-\u05bd\u05c1\u05c2\u05d0-\u05ea])["“”„＂]|["“”„＂](?![\u05d0-\u05ea])/;
/** A Hebrew letter and a geresh or gershayim. */
const GERESH = /^[\u05b0-\u05ea]['"‘’“”\u05f3\u05f4]/;
/** The forms of the Arabic article, and the particles that Hebrew joins to a word. */
const PROCLITICS = 'ال وال بال كال فال لل ولل وبال ה ו ב כ ל מ ש וה וב ול ומ וש שה שב של שמ מה ומה כש כשה'.split(' ');
/** The letters of scripts without spaces. Like emoji, each is a term of its own. */
const SINGLE = /^(?=[\p{L}\p{N}])[\u0e00-\u0eff\u1000-\u109f\u1100-\u11ff\u1780-\u17ff\u3000-\u9fff\uac00-\ud7a3\uf900-\ufaff\u{20000}-\u{3ffff}]/u;
const EMOJI = /^[\u231a-\u23ff\u2600-\u27bf\u2b00-\u2bff\u{1f000}-\u{1faff}]/u;
const TERM_CHARS_MAX = 64;
export const PREFIX_CHARS_MIN = 3;

export interface Span {
  start: number;
  end: number;
}

type Term = Span & { text: string };

/** Consecutive terms, or the beginning of one. */
export interface Pattern {
  terms: string[];
  isPrefix: boolean;
}

const isSingle = (char: string): boolean => SINGLE.test(char) || EMOJI.test(char);

/** The simplified forms of Chinese characters, once they are loaded. */
let simplified = new Map<string, string>();

/** The table is large, so only a query in Chinese loads it. If that fails, the matches in the other script stay unmarked. */
export async function loadSimplified(query: string, load: () => Promise<[string, string][]>): Promise<void> {
  if (simplified.size > 0 || !/\p{sc=Han}/u.test(query)) return;
  simplified = new Map(await load().catch(() => simplified));
}

const simplify = (term: string): string => simplified.get(term) ?? term;

function fold(text: string): string {
  // Through upper case and back is full case folding, except for `ς`.
  const plain = text.replace('™', ' ').normalize('NFKD').toLowerCase().toUpperCase().toLowerCase().replace(IGNORED, '');
  return plain
    .replace(/./g, (char) => FOLDED.get(char) ?? char)
    .replace(/[\u0660-\u0669\u06f0-\u06f9]/g, (digit) => `${digit.charCodeAt(0) % 16}`)
    .replace(/[\u30a1-\u30f6\u30fd]/g, (katakana) => String.fromCharCode(katakana.charCodeAt(0) - 0x60))
    .normalize();
}

/** A term, and the term without each proclitic that it may begin with, or with the bare Arabic article. `more` letters follow a geresh. */
const formsOf = (term: string, more: number): string[] => [
  term,
  ...PROCLITICS.filter((start) => term.startsWith(start) && term.length + more >= Math.max(4, start.length + 2)).flatMap((start) =>
    ['', ...(start.endsWith('ل') ? ['ال'] : []), ...(start.endsWith('لل') ? ['الل'] : [])].map((article) => article + term.slice(start.length)),
  ),
];

/** The term `·` stands for punctuation between two singles. */
function termsOf(text: string, splitsHalfSpaces = true): Term[] {
  const terms: Term[] = [];
  let open: Term | undefined;
  let hasBreak = false;
  for (const { 0: cluster, index: start } of (splitsHalfSpaces ? text.replace(HALF_SPACE, ' ') : text).matchAll(CLUSTER)) {
    const end = start + cluster.length;
    for (const char of fold(cluster).match(CLUSTER) ?? []) {
      const isAlone = isSingle(char);
      if (isAlone && hasBreak && isSingle(terms.at(-1)?.text ?? '')) terms.push({ text: '·', start, end });
      if (isAlone) terms.push({ text: char, start, end });
      hasBreak = !isAlone && (hasBreak || char[0] !== ' ');
      if (isAlone || !/^[\p{L}\p{N}]/u.test(char)) open = undefined;
      else if (open) Object.assign(open, { text: open.text.length < TERM_CHARS_MAX ? open.text + char : open.text, end });
      else {
        open = { text: char, start, end };
        terms.push(open);
      }
    }
  }
  return terms;
}

export function patternsOf(query: string): Pattern[] {
  return query.split(QUOTE).flatMap((part, index) => {
    const isQuoted = index % 2 === 1;
    return (isQuoted ? [part] : part.split(/\s+/)).flatMap((word) => {
      const terms = termsOf(word, !COMPOUND.test(word)).map(({ text }) => text);
      const prefix = !isQuoted && /[*＊]$/.test(word) && !isSingle(terms.at(-1) ?? '') ? terms.splice(-1) : [];
      return [terms, prefix].filter((group) => group.length > 0).map((group) => ({ terms: group, isPrefix: group === prefix }));
    });
  });
}

export const hasShortPrefix = (query: string): boolean =>
  patternsOf(query).some(({ terms, isPrefix }) => isPrefix && [...terms.join('')].length < PREFIX_CHARS_MIN);

/** Makes a prefix of the word that is still being typed, if the cluster allows it. */
export const asTyped = (query: string): string => (/[\p{L}\p{N}\p{M}]$/u.test(query) && !hasShortPrefix(`${query}*`) ? `${query}*` : query);

/** The parts of a text that match, in order and without overlaps. */
export function matchesIn(text: string, patterns: readonly Pattern[]): Span[] {
  const readings = patterns.length > 0 ? [termsOf(text)] : [];
  if (text.includes('\u200c')) readings.push(termsOf(text, false));
  for (const [index, second] of readings[0]?.entries() ?? []) {
    const first = readings[0]?.[index - 1];
    if (first && AFFIXED.test(`${first.text} ${second.text}`)) readings.push([{ start: first.start, end: second.end, text: first.text + second.text }]);
  }
  const found = readings.flatMap((all) =>
    all.flatMap(({ start, end, text: first }, index) =>
      patterns.flatMap(({ terms, isPrefix }) => {
        const more = GERESH.test(text.slice(end - 1, end + 1)) ? (all[index + 1]?.text.length ?? 0) : 0;
        const isMatch = (term: string, offset: number): boolean =>
          (offset > 0 || (terms[1] && !more) ? [all[index + offset]?.text ?? ''] : formsOf(first, more)).some((form) =>
            isPrefix ? form.startsWith(term) : simplify(form) === simplify(term),
          );
        return terms.every(isMatch) ? { start, end: (all[index + terms.length - 1] as Term).end } : [];
      }),
    ),
  );
  const spans: Span[] = [];
  for (const span of found.sort((a, b) => a.start - b.start)) {
    const last = spans.at(-1);
    if (last && span.start <= last.end) last.end = Math.max(last.end, span.end);
    else spans.push(span);
  }
  return spans;
}

/** What the cluster searches of a body: its text, or the string values of JSON. */
export function searchedTexts(contentType: string, body: string): string[] {
  if (/^text\//i.test(contentType)) return [body];
  const values: string[] = [];
  try {
    JSON.parse(body, (_, value) => typeof value === 'string' && values.push(value));
  } catch {
    // It is not JSON.
  }
  return values.length > 0 || contentType ? values : [body];
}
