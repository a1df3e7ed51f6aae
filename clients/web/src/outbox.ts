// The persistent send queue. A message is saved before it is sent and until it is acknowledged, so closing the page loses none.
import { guard } from './arguments.ts';
import { afterUpdates } from './cache.ts';
import type { Client } from './client.ts';
import { type ErrorCode, ThrongError } from './errors.ts';
import { upload } from './files.ts';
import { serializable } from './json.ts';
import { type Body, type ChannelId, keyOf, type Position } from './model.ts';
import { Queues } from './queues.ts';
import { OUTBOX_REJECTING } from './signatures.ts';
import { memoryStore, type Outgoing, type Store } from './store.ts';
import { encode } from './wire/flat.ts';
import { type EnqueueOptions, outgoing, type SendOptions, type SendResult, sendFields } from './writes.ts';

/** How long a message waits for its answer before another tab may try. */
const ATTEMPT_TIMEOUT_MS = 10_000;
const PAGE_MAX = 300;
/** A tab with an older SDK would send a message without its attachments. It skips one that is stored as refused. */
const NEEDS_NEWER_SDK = 'this message has attachments, which need a newer SDK';
/** The same for a message whose files the outbox uploads. */
const NEEDS_UPLOADING_SDK = 'this message has queued files, which need a newer SDK';
/** How long later messages of a channel wait for an upload before they overtake it. */
const UPLOAD_BLOCKS_MS = 10_000;
const UPLOAD_BACKOFF_MAX_MS = 60_000;

/** The outcome of {@link Channel.send}. */
export type SendOutcome =
  /** `repeat` is set if an earlier attempt had already stored the message. */
  | { stored: Position; repeat: boolean }
  /** `refused` is for people and `code` for programs. `isTooOld` means that an earlier attempt may have been stored. */
  | { refused: string; code: ErrorCode; isTooOld: boolean };

/** The basic {@link SendOptions}. */
export interface Draft {
  contentType?: string;
  quote?: Position & { channel?: string };
  mentions?: string[];
}

/** Runs `work` under a Web Lock that all tabs share. */
async function withTabLock(name: string, work: () => Promise<void>, withoutLocks = work): Promise<void> {
  if (!name || typeof navigator === 'undefined' || !navigator.locks) return withoutLocks();
  await navigator.locks.request(name, work);
}

/** The reason why a stored message cannot be encoded, if any. Earlier releases stored their arguments unchecked. */
function encodingErrorOf(message: Outgoing): ThrongError | undefined {
  try {
    encode('Send', sendFields(message));
    return undefined;
  } catch (error) {
    return new ThrongError('invalid_field', (error as Error).message);
  }
}

const needsUpload = (message: Outgoing): boolean => message.progress !== undefined;

/** Orders appends to a store where there are no Web Locks. */
const appends = new Queues<Store>();

/** The pending messages of all channels. */
export class Outbox {
  /** The pending messages to display, oldest first. The array keeps its identity until they change. */
  all: Outgoing[] = [];
  /** Channels in which messages are sent, and whether to look for more once that is done. */
  private sending = new Map<string, boolean>();
  /** Replaces the lock of a channel where there are no Web Locks. */
  private readonly localLocks = new Queues<string>();
  private waiters = new Map<bigint, (outcome: SendOutcome) => void>();
  /** The keys of the messages that were in the store at the start. */
  private restored = new Set<bigint>();
  /** The uploads of this tab by message, and whether each still holds back later messages. */
  private readonly uploads = new Map<bigint, { holds: boolean; abort: AbortController }>();
  /** Those of `all` that the cluster has stored, and that wait for their delivery. */
  private readonly acked = new WeakSet<Outgoing>();
  private tabs: BroadcastChannel | undefined;
  /** The detached store until it is erased, so that a failed sign-out can be repeated. */
  private unerased: Store | undefined;
  /** The messages of this tick, which are appended to the store together. */
  private batch: { messages: Outgoing[]; stored: Promise<void> } | undefined;

  /** @internal */
  constructor(
    private readonly client: Client,
    private store: Store,
    private readonly name: string,
    private readonly changed: () => void,
    private readonly dropped: (message: Outgoing, error: ThrongError) => void,
  ) {
    if (typeof BroadcastChannel === 'undefined' || !name) return;
    this.tabs = new BroadcastChannel(`throng ${name}`);
    this.tabs.onmessage = ({ data }: MessageEvent<ChannelId | { isSignedOut: true } | { key: bigint; fate: SendOutcome; isDropped?: boolean }>) => {
      if ('isSignedOut' in data) this.detach();
      else if ('fate' in data) this.applyOutcome(data.key, data.fate, data.isDropped && !this.reclaim(data.key, data.fate));
      // This finds the queue empty, unless the other tab was closed before it had sent everything.
      else void this.send(data);
    };
  }

  private save(message: Outgoing): Promise<void> {
    return this.store.put(message.attachments ? { refused: message.blobs ? NEEDS_UPLOADING_SDK : NEEDS_NEWER_SDK, ...message } : message);
  }

  private async loadAll(): Promise<Outgoing[]> {
    const markers = [NEEDS_NEWER_SDK, NEEDS_UPLOADING_SDK];
    return (await this.store.outgoing()).map(({ refused, ...rest }) => (refused && !markers.includes(refused) ? { ...rest, refused } : rest));
  }

  /** @internal Resumes the sends of an earlier page. */
  async begin(): Promise<void> {
    const remaining: Outgoing[] = [];
    for (const message of await this.loadAll()) {
      const encodingError = encodingErrorOf(message);
      if (encodingError) void this.drop(message, encodingError);
      else remaining.push(message);
    }
    this.restored = new Set(remaining.map((message) => message.key));
    const known = new Set(this.all.map((message) => message.key));
    this.all = [...remaining.filter((message) => !known.has(message.key)).map((message) => serializable({ ...message })), ...this.all];
    this.changed();
    for (const message of remaining) void this.send(message);
  }

  /** @internal Queues a message, and drops it if it is refused. */
  async addOrDrop(channelId: ChannelId, body: Body, options: SendOptions): Promise<SendResult> {
    const message = outgoing(channelId, body, options);
    const outcome = await this.enqueue(message);
    if ('stored' in outcome) return { position: outcome.stored, repeat: outcome.repeat };
    await this.discard(message.key);
    throw new ThrongError(outcome.code, outcome.refused);
  }

  /** @internal Queues a message, and keeps it if it is refused. */
  async add(channelId: ChannelId, body: Body, options: SendOptions): Promise<SendOutcome> {
    return this.enqueue(outgoing(channelId, body, options));
  }

  /** @internal Queues a message, and returns its key once it is in the store. */
  async addDetached(channelId: ChannelId, body: Body, options: EnqueueOptions): Promise<bigint> {
    const message = outgoing(channelId, body, options);
    await this.insert(message);
    return message.key;
  }

  /** @internal Waits until no message is pending, and returns how many still are. */
  async flush(timeoutMs: number): Promise<number> {
    const { client } = this;
    const pending = (): number => this.all.filter((message) => !message.refused && !this.acked.has(message)).length;
    let stops: (() => void)[] = [];
    client.connection.wakeRetries();
    if (pending() > 0)
      await new Promise<void>((end) => {
        stops = [client.on('outgoing', () => pending() || end()), client.host.after(timeoutMs, end), client.connection.onClose(end)];
      });
    for (const stop of stops) stop();
    return pending();
  }

  /** @internal Closes the client and erases its store. The other tabs of the store close too, because their writes would recreate it. */
  async signOut(): Promise<void> {
    this.unerased ??= this.store;
    const store = this.unerased;
    if (this.name && store.erase && typeof BroadcastChannel !== 'undefined') {
      // The channel of a closed client is closed.
      const tabs = this.tabs ?? new BroadcastChannel(`throng ${this.name}`);
      tabs.postMessage({ isSignedOut: true });
      tabs.close();
    }
    this.detach();
    await afterUpdates(store, async () => store.erase?.());
    this.unerased = undefined;
  }

  /** Closes the client. Its chats still write when they are released, so it gets a store that the next user cannot see. */
  private detach(): void {
    this.store = memoryStore();
    Object.assign(this.client, { store: this.store });
    this.client.close();
    this.all = [];
    this.changed();
  }

  private async enqueue(message: Outgoing): Promise<SendOutcome> {
    const outcome = new Promise<SendOutcome>((resolve) => this.waiters.set(message.key, resolve));
    await this.insert(message);
    return outcome;
  }

  private async insert(message: Outgoing): Promise<void> {
    this.all = [...this.all, serializable(message)];
    // Before the listeners, which may send as well.
    const stored = this.append(message);
    this.changed();
    await stored;
    this.tabs?.postMessage({ group: message.group, channel: message.channel });
    void this.send(message);
  }

  /** Stores a message after all others. Its order comes from the store, under a lock that tabs get in call order: the clock may step back. */
  private append(message: Outgoing): Promise<void> {
    if (!this.batch) {
      const messages: Outgoing[] = [];
      const write = async (): Promise<void> => {
        let last = (await this.loadAll()).reduce((max, pending) => Math.max(max, pending.order), 0);
        // Not one that was discarded meanwhile. One with its own id may have left `all` through the delivery of an earlier send.
        const retained = new Set(this.all);
        for (const pending of messages) pending.order = last = Math.max(pending.order, last + 1);
        await Promise.all(messages.filter((pending) => retained.has(pending) || pending.id !== undefined).map((pending) => this.save({ ...pending })));
      };
      queueMicrotask(() => {
        this.batch = undefined;
      });
      this.batch = { messages, stored: withTabLock(this.name && `throng ${this.name} append`, write, () => appends.run(this.store, write)) };
    }
    this.batch.messages.push(message);
    return this.batch.stored;
  }

  /** Retries a refused message. */
  async again(key: bigint): Promise<void> {
    // As it was sent, with the time of its first attempt.
    const old = (await this.loadAll()).find((pending) => pending.key === key);
    if (!old) return;
    if (old.isTooOld && (await this.isStored(old))) return this.discard(key);
    // A refused attempt had no effect, and its key may be too old.
    const { refused, code, isTooOld, ...rest } = old;
    // The cluster may have dropped its unused uploads.
    const message = { ...rest, key: key + 1n, firstAttemptMs: 0, ...(rest.blobs && { progress: 0 }) };
    this.all = this.all.map((pending) => (pending.key === key ? serializable({ ...message }) : pending));
    await this.save(message);
    await this.store.remove(key);
    this.changed();
    void this.send(message);
  }

  /** Looks for a message in the channel, from its first attempt on. */
  private async isStored({ group, channel, key, id = key, firstAttemptMs }: Outgoing): Promise<boolean> {
    let from = { epoch: 0, seq: 0n, ts: BigInt(Math.round(firstAttemptMs)) << 16n };
    for (;;) {
      const page = await this.client.request('Sync', { group, channel, ...from, limit: PAGE_MAX });
      if (page.entries.some((entry) => entry.client_message_id === id && entry.sender_number === this.client.userNumber)) return true;
      const last = page.entries.at(-1);
      if (!last) return false;
      from = { epoch: page.epoch, seq: last.seq, ts: 0n };
    }
  }

  /** Discards a refused message. */
  async discard(key: bigint): Promise<void> {
    this.uploads.get(key)?.abort.abort();
    this.all = this.all.filter((message) => message.key !== key);
    await this.store.remove(key);
    this.changed();
  }

  /**
   * Withdraws a pending message, such as one that waits for slow mode; its send ends with the code `cancelled`. Waits for an attempt in flight,
   * and returns false if the message was stored first. An earlier attempt whose response was lost may still have stored it.
   */
  async cancel(key: bigint): Promise<boolean> {
    const message = this.all.find((pending) => pending.key === key);
    let isCancelled = false;
    if (!message) return false;
    await this.exclusively(keyOf(message), async () => {
      isCancelled = (await this.loadAll()).some((pending) => pending.key === key);
      if (!isCancelled) return;
      await this.store.remove(key);
      this.settle(key, { refused: 'the message was cancelled', code: 'cancelled', isTooOld: false });
    });
    // The limit may not apply to the next message.
    this.client.connection.wakeRetries();
    return isCancelled;
  }

  /** @internal Stops displaying pending messages that have been delivered to the timeline. */
  delivered(channelId: ChannelId, ids: bigint[]): void {
    const remaining = this.all.filter((message) => !ids.includes(message.id ?? message.key) || keyOf(message) !== keyOf(channelId));
    if (remaining.length === this.all.length) return;
    // Also one that was thought to be refused. One whose caller still waits stays until its ack, which the caller needs.
    for (const message of this.all) if (!remaining.includes(message) && !this.waiters.has(message.key)) void this.store.remove(message.key);
    this.all = remaining;
    this.changed();
  }

  /** @internal */
  close(): void {
    this.tabs?.close();
    // A message that is still being stored must not be posted to a closed channel, which throws.
    this.tabs = undefined;
  }

  /** Sends the pending messages of a channel, one at a time. */
  private async send(channelId: ChannelId): Promise<void> {
    const channelKey = keyOf(channelId);
    const isSending = this.sending.has(channelKey);
    this.sending.set(channelKey, true);
    if (isSending) return;
    try {
      while (this.sending.get(channelKey)) {
        // A tab without a connection leaves the lock to the others.
        await this.client.opened();
        this.sending.set(channelKey, false);
        // The lock is free during the wait for a rate limit, so that messages can be cancelled.
        await this.client.connection.retryRateLimited(() => this.exclusively(channelKey, () => this.drain(channelKey)));
      }
    } catch (error) {
      // The client is closed; the next one resumes.
      if (!(error instanceof ThrongError)) throw error;
    } finally {
      this.sending.delete(channelKey);
    }
  }

  private exclusively(channelKey: string, work: () => Promise<void>): Promise<void> {
    return withTabLock(this.name && `throng ${this.name} ${channelKey}`, work, () => this.localLocks.run(channelKey, work));
  }

  private async drain(channelKey: string): Promise<void> {
    const remaining = async (): Promise<Outgoing[]> => {
      const all = (await this.loadAll()).filter((message) => keyOf(message) === channelKey && !message.refused);
      const firstBlocking = all.map((message) => needsUpload(message) && this.startUpload(message)).indexOf(true);
      return all.filter((message, index) => !needsUpload(message) && (firstBlocking < 0 || index < firstBlocking));
    };
    for (let all = await remaining(); all.length > 0; all = await remaining()) {
      for (const message of all) {
        if (await this.attemptSend(message)) continue;
        this.sending.set(channelKey, true);
        return;
      }
    }
  }

  /** Starts a message's upload unless it runs, and returns whether later messages still wait for it. */
  private startUpload(message: Outgoing): boolean {
    const running = this.uploads.get(message.key);
    if (running) return running.holds;
    const state = { holds: true, abort: new AbortController() };
    this.uploads.set(message.key, state);
    const stopTimer = this.client.host.after(UPLOAD_BLOCKS_MS, () => {
      state.holds = false;
      void this.send(message);
    });
    // A channel's uploads run in order, in one tab at a time.
    void this.exclusively(`${keyOf(message)}\nfiles`, () => this.uploadFiles(message, state.abort.signal)).then(() => {
      stopTimer();
      this.uploads.delete(message.key);
      void this.send(message);
    });
    return true;
  }

  /** Uploads until all files are stored, one is refused or unreadable, or the message has left the outbox. */
  private async uploadFiles(message: Outgoing, signal: AbortSignal): Promise<void> {
    const { client } = this;
    const { progress, ...rest } = message;
    const { key, group, channel, attachments, blobs = [] } = rest;
    const isPending = async (): Promise<boolean> =>
      !signal.aborted &&
      !client.connection.isClosed &&
      (await this.loadAll()).some((pending) => pending.key === key && needsUpload(pending) && !pending.refused);
    const total = [...blobs].reduce((sum, [, blob]) => sum + blob.size, 0);
    let outcome: SendOutcome | undefined;
    for (let tries = 0; await isPending(); tries += 1) {
      try {
        await client.opened({ signal });
        let before = 0;
        for (const [id, blob] of blobs) {
          const { mediaType } = attachments?.find((attachment) => attachment.id === id) ?? {};
          const onProgress = (done: number): void => this.showProgress(key, (before + done) / total);
          await upload(client, { group, channel }, blob, { id, mediaType, signal, onProgress });
          before += blob.size;
        }
        break;
      } catch (error) {
        const { isTemporary, message: refused, code = 'invalid_field' } = error as ThrongError;
        if (!isTemporary) {
          outcome = { refused: refused || code, code, isTooOld: false };
          break;
        }
        await client.connection.backOff(Math.min(UPLOAD_BACKOFF_MAX_MS, 1_000 * 2 ** tries), signal).catch(() => {});
      }
    }
    // Under the lock of `cancel`, so that a cancelled message does not come back.
    await this.exclusively(keyOf(message), async () => {
      if (!(await isPending())) return;
      await this.save({ ...rest, ...outcome });
      this.showProgress(key);
      if (outcome) this.settle(key, outcome);
    });
  }

  private showProgress(key: bigint, fraction?: number): void {
    this.all = this.all.map((message) => {
      const { progress, ...rest } = message;
      return message.key === key ? serializable(fraction === undefined ? rest : { ...rest, progress: fraction }) : message;
    });
    this.changed();
  }

  /** Returns whether the outcome is known. Throws the error of a rate limit. */
  private async attemptSend(message: Outgoing): Promise<boolean> {
    let outcome: SendOutcome;
    try {
      if (message.firstAttemptMs === 0) {
        // By the clock of the edge: that of this machine may be wrong.
        await this.client.opened();
        message.firstAttemptMs = this.client.now;
        await this.save(message);
      }
      const fields = sendFields(message);
      const ack = await this.client.connection.retryUnlessLimited(
        (session) => this.client.attempt(session, 'Send', fields),
        performance.now() + ATTEMPT_TIMEOUT_MS,
        undefined,
        keyOf(message),
      );
      await this.store.remove(message.key);
      outcome = { stored: { epoch: ack.epoch, seq: Number(ack.seq) }, repeat: ack.repeat };
    } catch (error) {
      const cause = (!(error instanceof ThrongError) && encodingErrorOf(message)) || (error as ThrongError);
      if (cause.code === 'closed' || cause.rateLimit) throw cause;
      if (cause.isTemporary) {
        // Edges do not announce an outage. A partial list lets the app explain the wait.
        if (!this.client.list.isPartial) this.client.listSync.refresh();
        return false;
      }
      const code = cause.code === 'frame_too_large' ? 'message_too_large' : (cause.code ?? 'invalid_field');
      // No retry can succeed. Only an earlier page's message is dropped: any other may have a caller, also in another tab, who lets the user edit it.
      const isUnrecoverable = cause instanceof ThrongError && (code === 'invalid_field' || code === 'message_too_large');
      if (code === 'malformed_frame' || (isUnrecoverable && this.restored.has(message.key) && !this.waiters.has(message.key))) {
        await this.drop(message, new ThrongError(code, cause.message));
        return true;
      }
      outcome = { refused: cause.message || code, code, isTooOld: cause.code === 'retry_too_old' };
      await this.save({ ...message, ...outcome });
    }
    this.settle(message.key, outcome);
    return true;
  }

  /** Removes a message that can never be sent, and reports it. */
  private async drop(message: Outgoing, error: ThrongError): Promise<void> {
    await this.store.remove(message.key);
    this.settle(message.key, { refused: error.message || error.code, code: error.code, isTooOld: false }, true);
    this.dropped(message, error);
  }

  /** Keeps a message as refused if its caller waits here. A tab that opened after the call has taken it for an earlier page's, and dropped it. */
  private reclaim(key: bigint, outcome: SendOutcome): boolean {
    const message = this.all.find((pending) => pending.key === key);
    if (!message || !this.waiters.has(key) || 'stored' in outcome || outcome.code === 'malformed_frame') return false;
    void this.save({ ...message, ...outcome });
    return true;
  }

  private settle(key: bigint, outcome: SendOutcome, isDropped = false): void {
    this.tabs?.postMessage({ key, fate: outcome, isDropped });
    this.applyOutcome(key, outcome, isDropped);
  }

  private applyOutcome(key: bigint, outcome: SendOutcome, isDropped = false): void {
    this.uploads.get(key)?.abort.abort();
    this.all = this.all.flatMap((message) => {
      if (message.key !== key) return [message];
      if ('refused' in outcome) return isDropped || outcome.code === 'cancelled' ? [] : [serializable({ ...message, ...outcome })];
      const channel = this.client.channel(message.group, message.channel);
      // No delivery follows in a channel that is not open, or for an id that an earlier send has used.
      if (!channel.isOpen || (outcome.repeat && message.id !== undefined)) return [];
      this.acked.add(message);
      channel.acknowledged(outcome.stored.seq);
      return [message];
    });
    this.waiters.get(key)?.(outcome);
    this.waiters.delete(key);
    this.changed();
  }
}

guard(Outbox.prototype, {}, OUTBOX_REJECTING);
