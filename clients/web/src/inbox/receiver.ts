// Merges pages of the inbox, live updates and `Sync` pages into one stream that has each entry once (SPEC.md section 6.11).
//
// It is pull-based: a page is requested when the previous one is consumed, and updates that a slow consumer has no room for are dropped,
// because a later read covers them.
import { SEQS_MAX } from '../history.ts';
import { type Entry, entriesOf, type Position } from '../model.ts';
import type { Fields, Inbox, InboxItem, InboxNews, Page, Sync } from '../wire/schema.ts';

/** An event of {@link Client.inbox}. */
export type InboxEvent =
  /** The next entry of a channel, including changes and the user's own messages. Entries that are targeted at others are omitted. */
  | { type: 'entry'; group: string; channel: string; entry: Entry }
  /** A checkpoint that covers exactly the events so far. The first one means that the stream has caught up. */
  | { type: 'cursor'; cursor: string }
  /**
   * A channel no longer delivers to the inbox; the event may be repeated. If `uncapped`, its group has become a super group, and a subscription
   * from `position` continues without a gap. Otherwise the user has lost access, or the channel was deleted.
   */
  | { type: 'ended'; group: string; channel: string; uncapped: boolean; position: Position }
  /** The entries after `from`, up to `to`, can no longer be read: retention has removed them, or the user has lost access. */
  | { type: 'gone'; group: string; channel: string; from: Position; to: Position };

/** The IO of a receiver. A rejection ends its events. */
export interface Source {
  read(cursor: Uint8Array): Promise<Inbox>;
  /** `undefined` if the user can no longer read the channel. */
  sync(request: Fields<Sync>): Promise<Page | undefined>;
}

/** Approximate bytes of live updates that wait for the consumer: several thousand short messages. */
export const UPDATE_BYTES_MAX = 4 * 1_024 * 1_024;
/** The estimated memory of a value without its content. */
const OVERHEAD_BYTES = 16;
const ACTIVE = 0;
const UNCAPPED = 1;

/** The state of one stream, across connections. */
export class InboxReceiver {
  private readonly buffered: InboxNews[] = [];
  private bufferedBytes = 0;
  /** The highest version whose update was dropped since the last read began. */
  private missed = 0;
  private wake = (): void => {};

  constructor(private readonly source: Source) {}

  /** Takes a live update, at any time. */
  push(update: InboxNews): void {
    const bytes = this.bufferedBytes + estimateBytes(update);
    if (bytes > UPDATE_BYTES_MAX) return this.hint(Number(update.version));
    this.bufferedBytes = bytes;
    this.buffered.push(update);
    this.wake();
  }

  /** Causes a read unless the updates reach `version`. Without one it always does, as a new session needs. */
  hint(version = Number.POSITIVE_INFINITY): void {
    this.missed = Math.max(this.missed, version);
    this.wake();
  }

  /** The events from the response to the first read on. */
  async *events(first: Inbox): AsyncGenerator<InboxEvent, never> {
    let { cursor } = first;
    let yielded = '';
    // A channel that changes during a pass recurs with its old `prev`.
    const heads = new Map<string, number>();
    for (let batch: Inbox | InboxNews = first; ;) {
      for (const item of batch.items) {
        const log = `${item.number} ${item.epoch}`;
        const after = Math.max(Number(item.prev), heads.get(log) ?? 0);
        heads.set(log, Math.max(after, Number(item.head)));
        yield* this.eventsOf(item, after);
      }
      if (batch.cursor.length > 0) cursor = batch.cursor;
      if ('more' in batch && batch.more) {
        batch = await this.pull(cursor);
        continue;
      }
      heads.clear();
      const hex = Array.from(cursor, (byte) => byte.toString(16).padStart(2, '0')).join('');
      if (hex !== yielded) yield { type: 'cursor', cursor: hex };
      yielded = hex;
      batch = (await this.updateAfter(batch.version)) ?? (await this.pull(cursor));
    }
  }

  private pull(cursor: Uint8Array): Promise<Inbox> {
    this.missed = 0;
    return this.source.read(cursor);
  }

  /** Waits for the update that follows a version; `undefined` if it was missed. */
  private async updateAfter(version: bigint): Promise<InboxNews | undefined> {
    for (;;) {
      const update = this.buffered.shift();
      if (update) {
        this.bufferedBytes -= estimateBytes(update);
        if (update.version > version) return update.after <= version ? update : undefined;
      } else if (this.missed > version) return undefined;
      else {
        await new Promise<void>((resolve) => {
          this.wake = resolve;
        });
      }
    }
  }

  private async *eventsOf(item: InboxItem, after: number): AsyncGenerator<InboxEvent, void> {
    const { group, channel, epoch } = item;
    const head = Number(item.head);
    let seq = after;
    for (let page: InboxItem | Page | undefined = item; seq < head;) {
      const entries = page ? entriesOf(page).filter((entry) => entry.seq > seq) : [];
      const gone = page ? Math.min(head, Number(page.oldest) - 1, (entries[0]?.seq ?? Number.POSITIVE_INFINITY) - 1) : head;
      if (gone > seq) yield { type: 'gone', group, channel, from: { epoch, seq }, to: { epoch, seq: gone } };
      // `Sync` returns placeholders for the entries that are targeted at others.
      for (const entry of entries) if (entry.seq <= head && entry.hole !== 'targeted') yield { type: 'entry', group, channel, entry };
      seq = item.more ? (entries.at(-1)?.seq ?? Math.max(seq, gone)) : head;
      if (seq < head) page = await this.pageAfter(item, seq);
    }
    if (item.state !== ACTIVE) yield { type: 'ended', group, channel, uncapped: item.state === UNCAPPED, position: { epoch, seq: head } };
  }

  /** The next entries of an item; `undefined` if they cannot be read. */
  private async pageAfter({ group, channel, number, epoch, head }: InboxItem, seq: number): Promise<Page | undefined> {
    const page = await this.source.sync({ group, channel, epoch, seq, limit: Math.min(SEQS_MAX, Number(head) - seq) });
    // `Sync` addresses a channel by name, which may now be another log's.
    return page?.channel === number && page.epoch === epoch && page.entries.some((entry) => entry.seq > seq) ? page : undefined;
  }
}

function estimateBytes(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return OVERHEAD_BYTES + value.length;
  return Object.values(value ?? 0).reduce((sum: number, part) => sum + estimateBytes(part), OVERHEAD_BYTES);
}
