// Filters lists of names by typed words in any order, ignoring case and accents.

const ACCENTS = /[\u0300-\u036f]*/gu;

const escaped = (char: string): string => char.replace(/[\\^$.*+?()[\]{}|]/, '\\$&');

/** A pattern for each word of a query. The patterns apply to decomposed text (NFD). */
export function wordsOf(query: string): RegExp[] {
  const words = query.normalize('NFD').replace(ACCENTS, '').match(/\S+/g) ?? [];
  return words.map((word) => new RegExp([...word].map((char) => escaped(char) + ACCENTS.source).join(''), 'iu'));
}

export function hasWords(text: string, words: readonly RegExp[]): boolean {
  const decomposed = text.normalize('NFD');
  return words.every((word) => word.test(decomposed));
}
