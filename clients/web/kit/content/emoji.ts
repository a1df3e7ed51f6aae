// Finds emoji by name, short code and keyword.

import type { TextKey } from '../strings.ts';
import { editProse } from './markdown.ts';

/** An entry of the emoji table. The keywords are separated by spaces. */
export type Emoji = [emoji: string, name: string, shortCodes?: string[], keywords?: string];

export interface Category {
  name: TextKey;
  emoji: Emoji[];
}

const RESULTS_MAX = 160;
/** Short codes in a row that are no part of a word, of a time such as `1:100:5`, or of a path such as `a::b::c`. */
const SHORT_CODES = /(?<![\w:])(?::[\w+-]+:)+(?!\w)/g;

/** An exact short code is the closest match, and then the shortest name: "fire" comes before "heart on fire". */
export function searchEmoji(all: readonly Emoji[], query: string): Emoji[] {
  const needle = query.replaceAll('_', ' ');
  const rankOf = ([, name, shortCodes = [], keywords]: Emoji): number => {
    const codes = shortCodes.map((code) => code.replaceAll('_', ' '));
    return [codes.includes(needle), name.includes(needle), ` ${codes.join(' ')} ${keywords}`.includes(` ${needle}`)].indexOf(true);
  };
  const results = all.filter((emoji) => rankOf(emoji) >= 0);
  return results.sort((a, b) => rankOf(a) - rankOf(b) || a[1].length - b[1].length).slice(0, RESULTS_MAX);
}

export const hasShortCodes = (text: string): boolean => text.search(SHORT_CODES) >= 0;

/** Replaces known short codes such as `:smile:`, except in code and links. */
export function withEmoji(source: string, all: readonly Emoji[]): string {
  const byCode = new Map(all.flatMap(([emoji, , codes = []]) => codes.map((code) => [`:${code}:`, emoji])));
  const edits = [...source.matchAll(SHORT_CODES)].map(({ 0: codes, index }) => ({
    start: index,
    end: index + codes.length,
    text: codes.replace(/:[^:]+:/g, (code) => byCode.get(code.toLowerCase()) ?? code),
  }));
  return editProse(source, edits);
}
