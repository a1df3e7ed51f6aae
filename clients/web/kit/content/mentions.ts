// Finds `@name` in text. Sender and reader use the same rule, so a name is highlighted exactly if its user was notified.
import type { Entry, Mentions } from '@throng/client';
import { CJK, editProse, proseOf } from './markdown.ts';

/** The protocol's limit for one message. */
export const MENTIONS_MAX = 100;
/** The `@` signs that are examined in a run of text. */
const AT_SIGNS_MAX = 200;
const NAME_WORDS_MAX = 4;
/** How far into a word the end of a name is looked for, in scripts without spaces. */
const PREFIX_CHARS_MAX = 24;
/** The names that stand for all members. They are never taken for users. */
export const EVERYONE: readonly string[] = ['everyone', 'all'];

/** Scripts without spaces have no word boundaries, so only these characters continue a name. */
export const WORD = /[\p{sc=Latin}\p{sc=Cyrillic}\p{sc=Greek}\p{N}_]/u;

export interface Match {
  /** The index of the `@`. */
  start: number;
  end: number;
  name: string;
}

/** The longest name wins. Case matters only between names that differ in nothing else. */
export function matchNames(text: string, names: readonly string[]): Match[] {
  const matches: Match[] = [];
  for (let start = text.indexOf('@'), atSigns = 0; start >= 0 && atSigns < AT_SIGNS_MAX; start = text.indexOf('@', start + 1), atSigns += 1) {
    if (WORD.test(text[start - 1] ?? '') || start < (matches.at(-1)?.end ?? 0)) continue;
    let best = '';
    for (const name of names) {
      const end = start + 1 + name.length;
      const input = text.slice(start + 1, end);
      if (input.toLowerCase() !== name.toLowerCase() || (WORD.test(text[end] ?? '') && !CJK.test(name.slice(-1)))) continue;
      if (name.length > best.length || (name.length === best.length && input === name)) best = name;
    }
    if (best) matches.push({ start, end: start + 1 + best.length, name: best });
  }
  return matches;
}

/** The mentions as they are typed in a text, longest first, for the Markdown parser to leave alone. */
export const literalsIn = (source: string, names: readonly string[]): string[] =>
  matchNames(source, names)
    .map(({ start, end }) => source.slice(start, end))
    .sort((a, b) => b.length - a.length);

export const isEveryone = (name: string): boolean => EVERYONE.includes(name.toLowerCase());

/** The mentions of a message that is being written, among the known users. */
export function mentionsIn(source: string, users: readonly string[]): { users: string[]; all: boolean } {
  if (!source.includes('@')) return { users: [], all: false };
  const names = proseOf(source, literalsIn(source, users)).flatMap((text) => matchNames(text, [...EVERYONE, ...users]).map(({ name }) => name));
  return { users: [...new Set(names.filter((name) => !isEveryone(name)))].slice(0, MENTIONS_MAX), all: names.some(isEveryone) };
}

/** Input methods for Japanese type a full-width sign. */
export const normalizeAtSigns = (text: string): string => text.replaceAll('＠', '@');

/** The names that a text may mention, likeliest first. A name may contain spaces, or end without one. */
export function candidatesIn(text: string): string[] {
  const [whole, prefixes] = [new Set<string>(), new Set<string>()];
  for (const [, rest = ''] of normalizeAtSigns(text).matchAll(/@([^@\s][^@\n]{0,64})/gu)) {
    const words = rest.split(' ').slice(0, NAME_WORDS_MAX);
    for (let count = 1; count <= words.length; count += 1) {
      const name = words.slice(0, count).join(' ');
      whole.add(name).add(name.replace(/['’]s$|[\p{P}~`]+$/u, ''));
    }
    const chars = [...(words[0] ?? '')].slice(0, PREFIX_CHARS_MAX);
    for (const [index, char] of chars.entries()) if (!WORD.test(char) || CJK.test(chars[index - 1] ?? '')) prefixes.add(chars.slice(0, index).join(''));
  }
  return [...new Set([...whole, ...prefixes])].filter(Boolean);
}

/**
 * Rewrites each mention by an unambiguous display name to the user name, which is the form that readers recognise.
 * An exact user name comes first, so that nobody can capture it with a longer display name.
 */
export function withUserNames(source: string, displayNames: ReadonlyMap<string, string>): string {
  const plain = normalizeAtSigns(source);
  const users = [...displayNames.keys()];
  const labels = [...displayNames].map(([user, label]) => ({ user, label }));
  const byUser = new Map(matchNames(plain, [...EVERYONE, ...users]).map((match) => [match.start, match]));
  const edits = matchNames(plain, [...EVERYONE, ...users, ...labels.map(({ label }) => label)]).flatMap(({ start, end, name }) => {
    const [owner, ...duplicates] = labels.filter(({ label }) => label.toLowerCase() === name.toLowerCase());
    const named = byUser.get(start);
    const isTaken = named && (named.end === end || (named.name !== owner?.user && plain.startsWith(named.name, start + 1)));
    if (owner && duplicates.length === 0 && !isTaken) return { start, end, text: `@${owner.user}${WORD.test(plain[end] ?? '') ? ' ' : ''}` };
    return named && source[start] !== '@' ? { start, end: start + 1, text: '@' } : [];
  });
  return editProse(source, edits);
}

/** The mentions of an edited message. Those that its text never named, such as roles set by another client, stay. */
export function mentionsAfterEdit({ text, mentions }: Pick<Entry, 'text' | 'mentions'>, named: Pick<Mentions, 'users' | 'all'>): Mentions {
  const before = mentionsIn(text, mentions.users);
  const unnamed = mentions.users.filter((user) => !before.users.includes(user));
  return { ...mentions, all: named.all || (mentions.all && !before.all), users: [...new Set([...unnamed, ...named.users])] };
}
