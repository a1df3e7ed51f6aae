// Large tables, which the host's bundler splits into chunks that load on first use. `scripts/kit.mjs` generates both modules.
import type { Category } from './emoji.ts';

// @ts-expect-error: the module is generated
export const loadEmoji = async (): Promise<Category[]> => (await import('generated:emoji')).default;

/** Pairs of a traditional Chinese character and its simplified form. */
// @ts-expect-error: the module is generated
export const loadSimplifiedPairs = async (): Promise<[string, string][]> => (await import('generated:simplified')).default;
