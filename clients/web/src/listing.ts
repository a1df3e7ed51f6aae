// Keeps the channel list in sync with the cluster and the store, and applies its rows to stored messages.
import type { CallOptions } from './abort.ts';
import type { Channel } from './channel.ts';
import type { Client } from './client.ts';
import { keepOnly, keptChannels } from './kept.ts';
import type { Ask, Kept, Read } from './list.ts';
import type { Session } from './session.ts';
import { Sweep } from './sweep.ts';
import { unpackNews } from './wire/rows.ts';
import type { ListChanged, ListNews } from './wire/schema.ts';

/** The window over which clients spread a refetch that is not urgent. */
const SOON_MS = 60_000;
/** A list of thousands of rows is not saved at each update. */
const SAVE_AFTER_MS = 2_000;
/** The changes of a long list within this time are one event, because listeners sort and render all of it. */
const NOTIFY_AFTER_MS = 100;
/** The key of the list in the store. */
const LIST = 'list';

/** The IO around a `ChannelList`. */
export class Listing {
  /** Resolves when the list from the store is loaded. */
  readonly restored: Promise<void>;
  private readonly sweep: Sweep;
  private isAsking = false;
  private isStale = false;
  /** Between the pages of a list, a missing channel may still follow. */
  private isPaging = false;
  private readonly saveSoon = this.coalesced(SAVE_AFTER_MS, () => this.save());
  private readonly notifySoon = this.coalesced(NOTIFY_AFTER_MS, () => this.notify());

  constructor(
    private readonly client: Client,
    private readonly notify: () => void,
  ) {
    this.sweep = new Sweep(client);
    this.restored = client.store.get(LIST).then((kept) => {
      if (!kept) return;
      client.list.restore(kept as Kept);
      notify();
    });
  }

  /** Applies a read position without waiting for the next `List`. */
  hasRead(read: Read): void {
    this.ask(this.client.list.hasRead(read));
    // No `List` follows that would be saved.
    if (read.stored) this.saveSoon();
    this.changed();
  }

  invalidate({ channels }: ListChanged): void {
    this.ask(this.client.list.invalidate(channels));
  }

  async markAllRead(options?: CallOptions): Promise<void> {
    const { client } = this;
    let { version, news } = client.list;
    // Before the first list the user has seen none, and means everything that exists now.
    for (let more = version.length === 0; more; )
      ({ version, more } = await client.request('ReadList', { version, live: true, titles: true, levels: true, personal: true, inbox: true }, options));
    await client.request('MarkAllRead', { version, news }, options);
  }

  take(news: ListNews): void {
    const { list, userNumber } = this.client;
    if (this.outdatesStore(news)) this.saveSoon();
    this.ask(list.take(news, userNumber));
    this.applyRetention();
    if (list.hasLost && !this.isPaging) this.forget();
    this.changed();
  }

  /** Brings the whole list up to date. */
  refresh(): void {
    this.ask('now');
  }

  /** Requests the list, or the rows that it wants, with one request in flight. */
  private ask(when: Ask): void {
    if (when === 'soon') this.client.host.after(SOON_MS * Math.random(), () => this.refresh());
    this.isStale ||= when === 'now';
    if (!this.isAsking && this.isDue) void this.fetch();
  }

  private get isDue(): boolean {
    return this.isStale || this.client.list.wanted.size > 0;
  }

  private async fetch(): Promise<void> {
    const { list, channels, connection, settings } = this.client;
    let isGeneral = false;
    // Each attempt decides anew: a new connection needs a general request, and its edge may know no other.
    const read = (session: Session) => {
      const rows = isGeneral || this.isStale ? undefined : list.rowQuestion();
      [isGeneral, this.isStale] = [!rows, false];
      return session.ask('ReadList', rows ?? list.question(session.supports('ReadGroupProfile'), session.supports('ReadNotifications')));
    };
    this.isAsking = true;
    try {
      await this.restored;
      await this.watchStored();
      while (this.isDue) {
        isGeneral = false;
        const answer = await connection.retry(read, Number.POSITIVE_INFINITY);
        const rows = new Map([...channels.values()].map((one) => [one, list.get(one.group, one.name)]));
        // Applied also when more has changed meanwhile: in a busy group something always has.
        const isMore = isGeneral ? list.apply(answer) : list.applyRows(answer);
        this.isStale ||= isMore;
        this.isPaging = answer.more;
        // Hiding a message changes the row of its channel, and there is no other notification. A stale row changes again when its shard is back.
        const hasChanged = (one: Channel): boolean => rows.get(one) !== list.get(one.group, one.name) && !list.get(one.group, one.name)?.stale;
        this.sweep.add([...rows.keys()].filter((one) => one.removed.isWatched && hasChanged(one)));
        this.applyRetention();
        this.changed();
      }
      if (list.isLong) this.saveSoon();
      else this.save();
      // A partial list may lack channels that the user still has.
      if (list.hasLost || !list.isPartial) this.forget();
      settings.repair();
    } catch {
      // The client is closed, or the cluster has no lists yet.
    } finally {
      this.isAsking = false;
    }
  }

  /** Deletes the stored messages of channels that the user has lost. */
  private forget(): void {
    const { list, store } = this.client;
    list.hasLost = false;
    void keepOnly(store, (group, channel) => list.get(group, channel) !== undefined);
  }

  /** Messages leave the store also in channels that are not open, and in those that another tab has stored. */
  private async watchStored(): Promise<void> {
    const stored = (await keptChannels(this.client.store)).map((place) => this.client.channel(...place));
    for (const { removed } of stored) removed.isWatched = true;
    await this.sweep.resume(stored);
  }

  /** Each row of the list names the oldest entry that its channel keeps. */
  private applyRetention(): void {
    for (const { group, name, removed } of [...this.client.channels.values()]) {
      const row = this.client.list.get(group, name);
      if (row) removed.add(row.epoch, row.oldest);
    }
  }

  /** The stored list has the text of last messages, which must not outlive them. Other updates are saved for private channels only, which are rarely busy. */
  private outdatesStore({ group, rows, now_s }: ListNews): boolean {
    return unpackNews(rows, Number(now_s)).some(({ channel, oldest, last }) => {
      const row = this.client.list.get(group, channel);
      return row && (row.private || last?.gone || oldest > row.oldest);
    });
  }

  private changed(): void {
    if (this.client.list.isLong) this.notifySoon();
    else this.notify();
  }

  /** Not awaited: a change that is announced meanwhile would be missed. */
  private save(): void {
    void this.client.store.set(LIST, this.client.list.kept);
  }

  /** Returns a function that runs `action` after `ms`, once for all calls until then. */
  private coalesced(ms: number, action: () => void): () => void {
    let isScheduled = false;
    return () => {
      if (isScheduled) return;
      isScheduled = true;
      this.client.host.after(ms, () => {
        isScheduled = false;
        action();
      });
    };
  }
}
