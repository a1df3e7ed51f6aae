// The requests of a search: debounced, cancelled when the form changes, and in pages.
import type { SearchPage, SearchQuery } from '@throng/client';
import { useEffect, useRef, useState } from 'react';
import { loadSimplifiedPairs } from '../content/tables.ts';
import { asTyped, hasShortPrefix, loadSimplified, PREFIX_CHARS_MIN, patternsOf } from '../content/terms.ts';
import { explain } from '../errors.ts';
import { byteLength } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import { resolveNames } from '../people/PeopleField.tsx';

const DEBOUNCE_MS = 300;
const PAGE_SIZE = 30;
/** The protocol's limit, less the `*` that may be added. */
const QUERY_BYTES_MAX = 255;
const WORDS_MAX = 16;

/** `from` and `to` are local days, both included. `channel` is empty for the whole group. */
export type Form = Record<'text' | 'channel' | 'sender' | 'from' | 'to', string> & { hasAttachment: boolean };

type Results = SearchPage & { key: string; error?: string };

const NONE: SearchPage = { hits: [], next: undefined, missing: 0, unindexed: 0 };

/** Why a form cannot be searched yet. */
function hintOf(kit: Kit, { text, from, to, ...filters }: Form): string | undefined {
  if (hasShortPrefix(text)) return kit.t('Type at least {count} characters before the *.', { count: PREFIX_CHARS_MIN });
  if (byteLength(text) > QUERY_BYTES_MAX) return kit.t('This search is too long.');
  if (from && to && to < from) return kit.t('The last day is before the first.');
  if (text.trim()) return patternsOf(text).length > 0 ? undefined : kit.t('Type a word. Punctuation is not searched.');
  return from || to || Object.values(filters).some(Boolean) ? undefined : kit.t('Type words or a “phrase”, or choose a filter.');
}

/** Adds pages until there are `minHits` hits. */
async function extend(kit: Kit, group: string, form: Form, previous: SearchPage, minHits: number, signal: AbortSignal): Promise<SearchPage> {
  const query: SearchQuery = {
    text: asTyped(form.text),
    channels: form.channel ? [form.channel] : [],
    sender: form.sender ? (await resolveNames(kit, [group], [form.sender]))[0] : undefined,
    since: form.from ? new Date(`${form.from}T00:00`) : undefined,
    until: form.to ? new Date(`${form.to}T24:00`) : undefined,
    hasAttachment: form.hasAttachment,
  };
  await loadSimplified(form.text, loadSimplifiedPairs);
  let all = previous;
  do {
    const page = await kit.client.search(group, { ...query, cursor: all.next, limit: PAGE_SIZE, signal });
    all = { ...page, hits: [...all.hits, ...page.hits], missing: all.missing + page.missing };
  } while (all.next && all.hits.length < minHits);
  return all;
}

export interface Search extends SearchPage {
  /** A sentence, if the form cannot be searched. */
  hint: string | undefined;
  /** A sentence, if the last request failed. */
  error?: string | undefined;
  isBusy: boolean;
  loadMore: () => void;
  /** Reads all shown pages again. */
  retry: () => void;
}

/** Searches while `isActive`. Results are a snapshot, so they are read again when it becomes so. */
export function useSearch(group: string, form: Form, isActive: boolean): Search {
  const kit = useKit();
  const [key, hint] = [JSON.stringify(form), hintOf(kit, form)];
  const [last, setLast] = useState<Results>();
  const results = last?.key === key ? last : undefined;
  const [isRunning, setRunning] = useState(false);
  // Not state: a request that is replaced before the next render must be cancelled too.
  const request = useRef<AbortController>(undefined);
  const run = (previous: SearchPage, minHits: number): void => {
    const abort = new AbortController();
    request.current?.abort();
    request.current = abort;
    setRunning(true);
    void extend(kit, group, form, previous, minHits, abort.signal)
      .catch(explain('not_supported', kit.t('Search is turned off on this server.')))
      .catch(explain('invalid_field', kit.t('This cannot be searched. Use at most {count} words, or choose a single channel.', { count: WORDS_MAX })))
      .catch((error) => (abort.signal.aborted ? NONE : { ...(results ?? NONE), error: kit.describe(error) }))
      .then((page) => {
        if (abort.signal.aborted) return;
        setLast({ ...page, key });
        setRunning(false);
      });
  };
  const shown = results?.hits.length ?? 0;
  const retry = (): void => run(NONE, shown);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `key` stands for the form
  useEffect(() => {
    const timer = isActive && !hint ? setTimeout(retry, DEBOUNCE_MS) : undefined;
    return () => {
      clearTimeout(timer);
      request.current?.abort();
      setRunning(false);
    };
  }, [key, isActive]);
  const loadMore = (): void => run({ ...NONE, ...results }, shown + 1);
  return { ...NONE, ...results, hint, isBusy: !hint && (!results || isRunning), loadMore, retry };
}
