// The user's threads: follows, read positions, and one live list that any number of handles share.
import type { CallOptions } from './abort.ts';
import { callback } from './arguments.ts';
import type { Client } from './client.ts';
import { notify, stable } from './collections.ts';
import type { ThrongError } from './errors.ts';
import { type ChannelId, keyOf, type Position } from './model.ts';
import type { Fields, ReadThreads, UpdateThread } from './wire/schema.ts';

/** A thread that the user follows, or that has an unread mention of the user. It never changes; the list replaces it. */
export interface UserThread {
  group: string;
  channel: string;
  /** The root may have been removed. {@link Client.messages} reads it. */
  root: Position;
  following: boolean;
  /** The seq of the last reply. */
  lastReply: number;
  /** Its time, in Unix milliseconds. */
  lastReplyMs: number;
  /** The seq of the oldest unread reply, if there is one. */
  firstUnread: number | undefined;
  unread: number;
  /** The unread replies that mention the user, except those that are in the channel too. */
  mentions: number;
  /** The thread's share of the app's badge: the unread replies that the channel's level admits, except those that are in the channel too. */
  badge: number;
}

/** The user's threads, with the sums of their counts. */
export interface ThreadListSnapshot {
  /** Latest reply first. The array keeps its identity until it changes. */
  readonly threads: readonly UserThread[];
  readonly unread: number;
  readonly mentions: number;
  /** Add it to {@link ChannelList.badge} for the app's icon. */
  readonly badge: number;
  /** Whether the list has not been read yet. */
  readonly isLoading: boolean;
  /** The failure of the last read, such as `not_supported` at an older edge. After a temporary one the threads stay, and the read is repeated. */
  readonly error: ThrongError | undefined;
}

/** The live list of the user's threads. */
export interface ThreadList extends ThreadListSnapshot {
  /** Registers a listener for changes, until the list is closed. Returns a function that removes it. */
  on(listener: () => void): () => void;
  /** Stops the updates. Further calls have no effect. */
  close(): void;
}

/** The values of `UpdateThread.follow`. */
export const [FOLLOW, UNFOLLOW] = [1, 2];
/** The channels of one request. With more, everything is read. */
const CHANNELS_MAX = 50;
/** The pause, and up to as much jitter, after a read has failed for its whole deadline. */
const RETRY_AFTER_MS = 5_000;

/** Reads all pages. One without progress is the last, so that a faulty edge cannot cause an endless loop. */
export async function readThreads(client: Client, fields: Fields<ReadThreads>, options?: CallOptions): Promise<UserThread[]> {
  const all: UserThread[] = [];
  for (let after_name = ''; ;) {
    const { threads, next } = await client.request('ReadThreads', { ...fields, after_name }, options);
    if (next && next === after_name) return all;
    for (const { root_epoch, root_seq, last_reply, last_reply_ms, first_unread, ...thread } of threads) {
      const root = { epoch: root_epoch, seq: Number(root_seq) };
      all.push({ ...thread, root, lastReply: Number(last_reply), lastReplyMs: Number(last_reply_ms), firstUnread: Number(first_unread) || undefined });
    }
    if (!next) return all;
    after_name = next;
  }
}

/** Keeps the list in sync while it has a handle, with one read in flight. */
export class ThreadSync {
  private snapshot: ThreadListSnapshot = { threads: [], unread: 0, mentions: 0, badge: 0, isLoading: true, error: undefined };
  /** The listeners of each open handle. */
  private readonly handles = new Map<ThreadList, Set<() => void>>();
  /** Whether the connection has a live channel list, without which the edge sends no `ThreadsChanged`. */
  private isLive = false;
  private isFetching = false;
  /** Whether everything must be read; otherwise only `staleChannels`. */
  private isStale = false;
  private readonly staleChannels = new Map<string, ChannelId>();

  constructor(private readonly client: Client) {}

  openHandle(): ThreadList {
    const listeners = new Set<() => void>();
    const handle: ThreadList = {
      ...this.snapshot,
      on(listener) {
        callback(listener, 'listener');
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
      close: () => void this.handles.delete(handle),
    };
    if (this.handles.set(handle, listeners).size === 1) this.invalidate();
    return handle;
  }

  /** Writes after the earlier calls for this thread, and refetches its channel at once instead of waiting for the notice. */
  async change(channelId: ChannelId, root: Position, fields: Fields<UpdateThread>, options?: CallOptions): Promise<void> {
    const request = { ...channelId, root_epoch: root.epoch, root_seq: root.seq, ...fields };
    await this.client.requestInOrder(`${keyOf(channelId)}\n${root.seq}\nthread`, 'UpdateThread', request, options);
    this.invalidate([channelId]);
  }

  /** Called with `false` for a new connection, and with `true` after each of its channel lists. The first one makes up for the missed notices. */
  setLive(isLive: boolean): void {
    if (isLive === this.isLive) return;
    this.isLive = isLive;
    this.invalidate();
  }

  /** Refetches the threads of some channels; without any, of all. */
  invalidate(channels: ChannelId[] = []): void {
    if (this.handles.size === 0) return;
    for (const channelId of channels) this.staleChannels.set(keyOf(channelId), channelId);
    this.isStale ||= channels.length === 0 || this.staleChannels.size > CHANNELS_MAX;
    if (!this.isFetching) void this.fetch();
  }

  private async fetch(): Promise<void> {
    this.isFetching = true;
    try {
      while (this.isLive && (this.isStale || this.staleChannels.size > 0)) {
        const only = this.isStale ? [] : [...this.staleChannels.values()];
        const unchanged = this.isStale ? [] : this.snapshot.threads.filter((thread) => !this.staleChannels.has(keyOf(thread)));
        this.isStale = false;
        this.staleChannels.clear();
        this.publish([...unchanged, ...(await readThreads(this.client, { only, live: true }))]);
      }
    } catch (error) {
      const cause = error as ThrongError;
      this.isStale = true;
      if (cause.isTemporary) this.client.host.after(RETRY_AFTER_MS * (1 + Math.random()), () => this.invalidate());
      this.publish(cause.isTemporary ? this.snapshot.threads : [], cause);
    }
    this.isFetching = false;
  }

  /** Notifies the handles, unless nothing has changed. */
  private publish(all: readonly UserThread[], error?: ThrongError): void {
    const before = this.snapshot;
    const known = new Map(before.threads.map((thread) => [JSON.stringify(thread), thread]));
    const sorted = all.map((thread) => known.get(JSON.stringify(thread)) ?? thread).sort((a, b) => b.lastReplyMs - a.lastReplyMs || b.lastReply - a.lastReply);
    const threads = stable(before.threads as UserThread[], sorted);
    if (threads === before.threads && error === before.error && !before.isLoading) return;
    const sum = (count: 'unread' | 'mentions' | 'badge'): number => threads.reduce((sum, thread) => sum + thread[count], 0);
    this.snapshot = { threads, unread: sum('unread'), mentions: sum('mentions'), badge: sum('badge'), isLoading: false, error };
    for (const handle of this.handles.keys()) Object.assign(handle, this.snapshot);
    for (const listeners of this.handles.values()) notify(listeners);
  }
}
