// The app's language: Simplified Chinese if the browser prefers it, and otherwise English.
import type { Strings } from '@throng/client/kit';
import { loadChinese } from './tables.ts';
import type zhCN from './zh-CN.ts';

/** The texts of the kit and of the app; `undefined` for English. */
export let strings: (Strings & typeof zhCN) | undefined;

/** After a failure, the app is in English. */
export async function loadLanguage(): Promise<void> {
  if (!/^zh(-Hans|-CN|-SG|$)/i.test(navigator.language)) return;
  strings = (await loadChinese().catch(() => undefined))?.strings;
  if (strings) document.documentElement.lang = 'zh-CN';
}

export const t = (key: keyof typeof zhCN, values: Record<string, string> = {}): string =>
  (strings?.[key] ?? key).replace(/\{(\w+)\}/g, (_, name) => values[name] ?? '');
