// Data that loads on first use. `scripts/page.mjs` puts this module in place of the kit's `content/tables.ts`.
import type { strings } from './language.ts';

export const loadEmoji = once(async (): Promise<unknown> => (await fetch('/emoji.json')).json());

/** Everything for Simplified Chinese: the texts, and the characters that search treats as the same. */
export const loadChinese = once(async (): Promise<{ strings: typeof strings; pairs: unknown }> => (await fetch('/simplified.json')).json());

export const loadSimplifiedPairs = async (): Promise<unknown> => (await loadChinese()).pairs;

/** Keeps the first successful result. */
function once<T>(load: () => Promise<T>): () => Promise<T> {
  let result: T | undefined;
  return async () => (result ??= await load());
}
