// Keeps the channel list in sync with the cluster and the store, and applies its rows to stored messages.
import type { CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { keepOnly, keptChannels } from './kept.ts';
import type { Kept } from './list.ts';
import type { Session } from './session.ts';
import { Sweep } from './sweep.ts';
import { unpackNews } from './wire/rows.ts';
import type { ListNews, ListRead } from './wire/schema.ts';

/** The window over which clients spread a refetch that is not urgent. */
const SOON_MS = 60_000;
/** A list of thousands of rows is not saved at each update. */
const SAVE_AFTER_MS = 2_000;
/** The key of the list in the store. */
const LIST = 'list';

/** The IO around a `ChannelList`. */
export class Listing {
  /** Resolves when the list from the store is loaded. */
  readonly restored: Promise<void>;
  private readonly sweep: Sweep;
  private isAsking = false;
  private isStale = false;
  private isSaving = false;

  constructor(
    private readonly client: Client,
    private readonly changed: () => void,
  ) {
    this.sweep = new Sweep(client);
    this.restored = client.store.get(LIST).then((kept) => {
      if (!kept) return;
      client.list.restore(kept as Kept);
      changed();
    });
  }

  /** Applies a read position without waiting for the next `List`. */
  hasRead(read: ListRead): void {
    this.client.list.hasRead(read);
    this.changed();
  }

  async markAllRead(options?: CallOptions): Promise<void> {
    const { client } = this;
    let { version, news } = client.list;
    // Before the first list the user has seen none, and means everything that exists now.
    for (let more = version.length === 0; more; )
      ({ version, more } = await client.request('ReadList', { version, live: true, titles: true, levels: true }, options));
    await client.request('MarkAllRead', { version, news }, options);
  }

  take(news: ListNews): void {
    const { list, host, userNumber } = this.client;
    this.saveIfCut(news);
    const ask = list.take(news, userNumber);
    this.applyRetention();
    if (list.hasLost) this.forget();
    if (ask === 'now') this.refresh();
    if (ask === 'soon') host.after(SOON_MS * Math.random(), () => this.refresh());
    this.changed();
  }

  /** Brings the list up to date, with one request in flight. */
  refresh(): void {
    this.isStale = true;
    if (!this.isAsking) void this.fetch();
  }

  private async fetch(): Promise<void> {
    const { list, store, channels, connection, settings } = this.client;
    const read = (session: Session) => session.ask('ReadList', list.question(session.supports('ReadGroupProfile'), session.supports('ReadNotifications')));
    this.isAsking = true;
    try {
      await this.restored;
      await this.watchStored();
      while (this.isStale) {
        this.isStale = false;
        const answer = await connection.retry(read, Number.POSITIVE_INFINITY);
        const rows = new Map([...channels.values()].map((one) => [one, list.get(one.group, one.name)]));
        // Applied also when more has changed meanwhile: in a busy group something always has.
        const isMore = list.apply(answer);
        this.isStale ||= isMore;
        // Hiding a message changes the row of its channel, and there is no other notification.
        this.sweep.add([...rows.keys()].filter((one) => one.removed.isWatched && rows.get(one) !== list.get(one.group, one.name)));
        this.applyRetention();
        this.changed();
      }
      // Not awaited: a change that is announced meanwhile would be missed.
      void store.set(LIST, list.kept);
      this.forget();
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

  /** The stored list has the text of last messages, which retention may have removed. */
  private saveIfCut({ group, rows, now_s }: ListNews): void {
    if (this.isSaving) return;
    const { list, host, store } = this.client;
    this.isSaving = unpackNews(rows, Number(now_s)).some(({ channel, oldest }) => oldest > (list.get(group, channel)?.oldest ?? oldest));
    if (!this.isSaving) return;
    host.after(SAVE_AFTER_MS, () => {
      this.isSaving = false;
      void store.set(LIST, list.kept);
    });
  }
}
