// Reads of a channel's log without a view: pages, single messages, changes and block versions (SPEC.md sections 5.3 and 6.4).
import type { CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { ascending } from './collections.ts';
import { type ChannelId, type Entry, entriesOf, type Position } from './model.ts';
import type { Page } from './wire/schema.ts';

/** The options of a paged read. */
export interface PageOptions extends CallOptions {
  /** The most items to return. A page may be shorter; without a limit the edge chooses. */
  limit?: number | undefined;
}

/** The options of {@link Client.history}: a sequence number or a time, which is itself excluded. `limit` is at most 300. */
export type HistoryOptions = PageOptions & {
  /** If `before` is a sequence number: the page ends before the publications of reaction counts that directly precede it. An older edge ignores this. */
  skipPublications?: boolean | undefined;
  /** With `skipPublications` or `skipRemoved`: also skips the replies among them that are only in their threads. */
  skipReplies?: boolean | undefined;
  /**
   * From a sequence number other than 0: if the page would have only changes and recalled or deleted messages, it lies beyond that whole run.
   * The skipped changes may affect messages that the caller holds; {@link Client.changes} reads those. An older edge ignores this.
   */
  skipRemoved?: boolean | undefined;
} & ({ before?: number | Date | undefined; after?: undefined } | { after: number | Date; before?: undefined });

/** Entries of a log, and the log's extent when they were read. */
export interface HistoryPage {
  /** Oldest first. */
  entries: Entry[];
  /** The last entry of the log. */
  head: Position;
  /** The sequence number of the oldest entry that retention has kept. */
  oldest: number;
}

/** The blocks of 300 entries that have changed in a range. */
export interface BlockVersions {
  /** Block 0 has the entries 1 to 300. `version` is the sequence number of its last change. */
  blocks: { block: number; version: number }[];
  /** The other blocks are unchanged up to this entry. */
  head: Position;
}

/** The key-value extensions of a message at one version. */
export interface VersionedExpansion {
  expansion: Map<string, string>;
  version: number;
}

/** The most entries in one request. */
export const SEQS_MAX = 300;
/** How often a paged expansion is restarted because it changed. After that, each key is as recent as the first page. */
const EXPANSION_RESTARTS_MAX = 3;

/** The first or last timestamp of a millisecond. It is never 0, which stands for no timestamp. */
const timestamp = (time: Date, isLast: boolean): bigint => (BigInt(Math.max(1, time.getTime())) << 16n) | (isLast ? 0xffffn : 0n);

export const pageOf = (page: Page): HistoryPage => ({
  entries: entriesOf(page),
  head: { epoch: page.epoch, seq: Number(page.head) },
  oldest: Number(page.oldest),
});

export async function history(client: Client, channelId: ChannelId, options: HistoryOptions): Promise<HistoryPage> {
  const { before, after, limit, skipPublications, skipReplies, skipRemoved, signal } = options;
  const isAfter = after !== undefined;
  const point = after ?? before;
  const anchor =
    point instanceof Date
      ? { ts: timestamp(point, isAfter) }
      : { anchor: point, skip_publications: skipPublications, skip_replies: skipReplies, skip_removed: skipRemoved };
  return pageOf(await client.request('History', { ...channelId, ...anchor, direction: isAfter ? 'After' : 'Before', limit }, { signal }));
}

export async function sync(client: Client, channelId: ChannelId, after: Position | Date, { limit, signal }: PageOptions): Promise<HistoryPage> {
  const from = after instanceof Date ? { ts: timestamp(after, true) } : after;
  return pageOf(await client.request('Sync', { ...channelId, ...from, limit }, { signal }));
}

export async function messages(client: Client, channelId: ChannelId, epoch: number, seqs: readonly number[], options?: CallOptions | number): Promise<Entry[]> {
  const results: Entry[] = [];
  for (let remaining = ascending(seqs); remaining.length > 0;) {
    const batch = remaining.slice(0, SEQS_MAX);
    const entries = entriesOf(await client.request('ReadMessages', { ...channelId, epoch, seqs: batch }, options));
    results.push(...entries);
    const through = entries.at(-1)?.seq ?? Math.max(...batch);
    remaining = remaining.filter((seq) => seq > through);
  }
  return results;
}

/** All pages of one `Changes` range as one page, with the first one's `head`. */
export async function changes(client: Client, channelId: ChannelId, from: Position, to: number, since: number, options?: CallOptions | number): Promise<Page> {
  const read = (first: number | bigint): Promise<Page> => client.request('Changes', { ...channelId, epoch: from.epoch, from: first, to, since }, options);
  const all = await read(from.seq);
  for (let last = all.entries.at(-1); last && last.seq < to;) {
    const { entries } = await read(last.seq + 1n);
    all.entries.push(...entries);
    last = entries.at(-1);
  }
  return all;
}

export async function versions(client: Client, channelId: ChannelId, from: Position, to: number, since: number, options?: CallOptions): Promise<BlockVersions> {
  const blocks = new Map<number, number>();
  let head: Position | undefined;
  let next = from.seq;
  do {
    const page = await client.request('ReadVersions', { ...channelId, epoch: from.epoch, from: next, to, since }, options);
    head ??= { epoch: page.epoch, seq: Number(page.head) };
    for (const [index, block] of page.blocks.entries()) blocks.set(Number(block), Number(page.versions[index]));
    next = Number(page.through) + 1;
  } while (next <= Math.min(to, head.seq));
  return { blocks: [...blocks].map(([block, version]) => ({ block, version })), head };
}

export async function expansion(client: Client, channelId: ChannelId, target: Position, options?: CallOptions): Promise<VersionedExpansion> {
  for (let restarts = 0; ; restarts += 1) {
    let page = await client.request('ReadExpansion', { ...channelId, ...target }, options);
    const { version } = page;
    const results = new Map<string, string>();
    for (;;) {
      for (const [index, key] of page.keys.entries()) results.set(key, page.values[index] as string);
      if (!page.more) break;
      page = await client.request('ReadExpansion', { ...channelId, ...target, after: page.keys.at(-1) }, options);
    }
    if (page.version === version || restarts === EXPANSION_RESTARTS_MAX) return { expansion: results, version: Number(version) };
  }
}
