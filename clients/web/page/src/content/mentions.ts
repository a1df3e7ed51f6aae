// Finds `@name` in text. Sender and reader use the same rule, so a name is highlighted exactly if its user was notified.
import type { Entry, Mentions } from '@throng/client';
import { CJK, proseOf } from './markdown.ts';

/** The protocol's limit for one message. */
const MENTIONS_MAX = 100;
/** The `@` signs that are examined in a run of text. */
const SIGNS_MAX = 200;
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
  for (let start = text.indexOf('@'), signs = 0; start >= 0 && signs < SIGNS_MAX; start = text.indexOf('@', start + 1), signs += 1) {
    if (WORD.test(text[start - 1] ?? '') || start < (matches.at(-1)?.end ?? 0)) continue;
    let best = '';
    for (const name of names) {
      const end = start + 1 + name.length;
      const typed = text.slice(start + 1, end);
      if (typed.toLowerCase() !== name.toLowerCase() || (WORD.test(text[end] ?? '') && !CJK.test(name.slice(-1)))) continue;
      if (name.length > best.length || (name.length === best.length && typed === name)) best = name;
    }
    if (best) matches.push({ start, end: start + 1 + best.length, name: best });
  }
  return matches;
}

/** The mentions as they are typed in a text, longest first, for the Markdown parser to leave alone. */
export const literalsIn = (source: string, names: readonly string[]): string[] =>
  matchNames(source, names)
    .map(({ start, end }) => source.slice(start, end))
    .sort((one, other) => other.length - one.length);

export const isEveryone = (name: string): boolean => EVERYONE.includes(name.toLowerCase());

/** The mentions of a message that is being written, among the known users. */
export function mentionsIn(source: string, users: readonly string[]): { users: string[]; all: boolean } {
  if (!source.includes('@')) return { users: [], all: false };
  const names = proseOf(source, literalsIn(source, users)).flatMap((text) => matchNames(text, [...EVERYONE, ...users]).map(({ name }) => name));
  return { users: [...new Set(names.filter((name) => !isEveryone(name)))].slice(0, MENTIONS_MAX), all: names.some(isEveryone) };
}

/** The mentions of an edited message. Those that its text never named, such as roles set by another client, stay. */
export function mentionsAfterEdit({ text, mentions }: Pick<Entry, 'text' | 'mentions'>, named: Pick<Mentions, 'users' | 'all'>): Mentions {
  const before = mentionsIn(text, mentions.users);
  const unnamed = mentions.users.filter((user) => !before.users.includes(user));
  return { ...mentions, all: named.all || (mentions.all && !before.all), users: [...new Set([...unnamed, ...named.users])] };
}
