// Keeps the channel list in sync with the cluster and the store, and applies its rows to stored messages.
import type { CallOptions } from './abort.ts';
import { cachedChannels, retainCached } from './cache.ts';
import type { Channel } from './channel.ts';
import type { Client } from './client.ts';
import { HiddenSync } from './hiddenSync.ts';
import type { PersistedList, ReadUpdate, Refetch } from './list.ts';
import type { Session } from './session.ts';
import { unpackUpdates } from './wire/rows.ts';
import type { ListChanged, ListNews } from './wire/schema.ts';

/** The window over which clients spread a refetch that is not urgent. */
const REFETCH_JITTER_MS = 60_000;
/** A list of thousands of rows is not saved at each update. */
const SAVE_AFTER_MS = 2_000;
/** The changes of a long list within this time are one event, because listeners sort and render all of it. */
const NOTIFY_AFTER_MS = 100;
/** The key of the list in the store. */
const LIST = 'list';

/** The IO around a `ChannelList`. */
export class ListSync {
  /** Resolves when the list from the store is loaded. */
  readonly restored: Promise<void>;
  private readonly hiddenSync: HiddenSync;
  private isFetching = false;
  private isStale = false;
  /** Between the pages of a list, a missing channel may still follow. */
  private isPaging = false;
  private readonly saveSoon = this.coalesced(SAVE_AFTER_MS, () => this.save());
  private readonly notifySoon = this.coalesced(NOTIFY_AFTER_MS, () => this.notify());

  constructor(
    private readonly client: Client,
    private readonly notify: () => void,
  ) {
    this.hiddenSync = new HiddenSync(client);
    this.restored = client.store.get(LIST).then((persisted) => {
      if (!persisted) return;
      client.list.restore(persisted as PersistedList);
      notify();
    });
  }

  /** Applies a read position without waiting for the next `List`. */
  hasRead(read: ReadUpdate): void {
    this.scheduleFetch(this.client.list.hasRead(read));
    // No `List` follows that would be saved.
    if (read.stored) this.saveSoon();
    this.changed();
  }

  invalidate({ channels }: ListChanged): void {
    this.scheduleFetch(this.client.list.invalidate(channels));
  }

  async markAllRead(options?: CallOptions): Promise<void> {
    const { client } = this;
    let { version, updateIndexes } = client.list;
    // Before the first list the user has seen none, and means everything that exists now.
    for (let more = version.length === 0; more;)
      ({ version, more } = await client.request('ReadList', { version, live: true, titles: true, levels: true, personal: true, inbox: true }, options));
    await client.request('MarkAllRead', { version, news: updateIndexes }, options);
  }

  applyUpdate(update: ListNews): void {
    const { list, userNumber } = this.client;
    if (this.outdatesStore(update)) this.saveSoon();
    this.scheduleFetch(list.applyUpdate(update, userNumber));
    this.applyRetention();
    if (list.hasRemovals && !this.isPaging) this.evictLostChannels();
    this.changed();
  }

  /** Brings the whole list up to date. */
  refresh(): void {
    this.scheduleFetch('now');
  }

  /** Requests the list, or the rows that it wants, with one request in flight. */
  private scheduleFetch(refetch: Refetch): void {
    if (refetch === 'soon') this.client.host.after(REFETCH_JITTER_MS * Math.random(), () => this.refresh());
    this.isStale ||= refetch === 'now';
    if (!this.isFetching && this.isDue) void this.fetch();
  }

  private get isDue(): boolean {
    return this.isStale || this.client.list.invalidRows.size > 0;
  }

  private async fetch(): Promise<void> {
    const { list, channels, connection, settings, threadSync } = this.client;
    let isFullRead = false;
    // Each attempt decides anew: a new connection needs a general request, and its edge may know no other.
    const read = (session: Session) => {
      const rows = isFullRead || this.isStale ? undefined : list.buildRowRequest();
      [isFullRead, this.isStale] = [!rows, false];
      return session.request('ReadList', rows ?? list.buildRequest(session.supports('ReadGroupProfile'), session.supports('ReadNotifications')));
    };
    this.isFetching = true;
    try {
      await this.restored;
      await this.watchStored();
      while (this.isDue) {
        isFullRead = false;
        const response = await connection.retry(read, Number.POSITIVE_INFINITY);
        const rows = new Map([...channels.values()].map((channel) => [channel, list.get(channel.group, channel.name)]));
        // Applied also when more has changed meanwhile: in a busy group something always has.
        const isMore = isFullRead ? list.apply(response) : list.applyRows(response);
        this.isStale ||= isMore;
        this.isPaging = response.more;
        if (!response.more) threadSync.setLive(true);
        // Hiding a message changes the row of its channel, and there is no other notification. A stale row changes again when its shard is back.
        const hasChanged = (channel: Channel): boolean =>
          rows.get(channel) !== list.get(channel.group, channel.name) && !list.get(channel.group, channel.name)?.stale;
        this.hiddenSync.add([...rows.keys()].filter((channel) => channel.removed.isWatched && hasChanged(channel)));
        this.applyRetention();
        this.changed();
      }
      if (list.isLong) this.saveSoon();
      else this.save();
      // A partial list may lack channels that the user still has.
      if (list.hasRemovals || !list.isPartial) this.evictLostChannels();
      settings.repair();
    } catch {
      // The client is closed, or the cluster has no lists yet. The list of threads then reports its own failure.
      threadSync.setLive(true);
    } finally {
      this.isFetching = false;
    }
  }

  /** Deletes the stored messages of channels that the user has lost. */
  private evictLostChannels(): void {
    const { list, store } = this.client;
    list.hasRemovals = false;
    void retainCached(store, (group, channel) => list.get(group, channel) !== undefined);
  }

  /** Messages leave the store also in channels that are not open, and in those that another tab has stored. */
  private async watchStored(): Promise<void> {
    const stored = (await cachedChannels(this.client.store)).map((channelId) => this.client.channel(...channelId));
    for (const { removed } of stored) removed.isWatched = true;
    await this.hiddenSync.resume(stored);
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
    return unpackUpdates(rows, Number(now_s)).some(({ channel, oldest, last }) => {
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
    void this.client.store.set(LIST, this.client.list.persisted);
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
