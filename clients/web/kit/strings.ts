// A gettext-style catalogue: the English text is the key, and `{name}` is a placeholder.
import type zhCN from './zh-CN.ts';

/** An English text of the kit. The Chinese catalogue defines the set, so a text without a translation fails the type check. */
export type TextKey = keyof typeof zhCN;

/** Replacements by English text. A text with `{count}` can have a form for each plural category of the locale. */
export type Strings = { [Key in TextKey]?: string | Partial<Record<Intl.LDMLPluralRule, string>> };

/** Each noun that follows `{count}` in a key, if its singular differs. */
const PLURAL = /(?<=\{count\} (?:unread |new )?)(?:(repl)ies|(member|mention|message|result|other|use|second|minute|hour)s)\b/;

const singularOf = (key: string): string => key.replace(PLURAL, (_, stem, noun) => noun ?? `${stem}y`);

/** The parts of a translated text, with its values in place. Numbers are formatted for the locale. */
export function translate<Value>(key: TextKey, values: Record<string, Value | number>, strings: Strings | undefined, locale?: string): (string | Value)[] {
  const [entry, count] = [strings?.[key], Number(values['count'])];
  const chosen = typeof entry === 'object' ? (entry[new Intl.PluralRules(locale).select(count)] ?? entry.other) : entry;
  return (chosen ?? (count === 1 ? singularOf(key) : key)).split(/\{(\w+)\}/).map((part, index) => {
    const value = index % 2 ? (values[part] ?? '') : part;
    return typeof value === 'number' ? value.toLocaleString(locale) : value;
  });
}
