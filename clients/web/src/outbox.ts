// The persistent send queue. A message is saved before it is sent and until it is acknowledged, so closing the page loses none.
import { guard } from './arguments.ts';
import type { Client } from './client.ts';
import { type ErrorCode, ThrongError } from './errors.ts';
import { upload } from './files.ts';
import { serializable } from './json.ts';
import { afterUpdates } from './kept.ts';
import { type Body, keyOf, type Place, type Position } from './model.ts';
import { Queues } from './queues.ts';
import { OUTBOX_REJECTING } from './signatures.ts';
import { memoryStore, type Outgoing, type Store } from './store.ts';
import { encode } from './wire/flat.ts';
import { type EnqueueOptions, outgoing, type SendOptions, type Sent, sendFields } from './writes.ts';

/** How long a message waits for its answer before another tab may try. */
const ANSWER_WITHIN_MS = 10_000;
const PAGE_MAX = 300;
/** A tab with an older SDK would send a message without its attachments. It skips one that is stored as refused. */
const NEEDS_NEWER_SDK = 'this message has attachments, which need a newer SDK';
/** The same for a message whose files the outbox uploads. */
const NEEDS_UPLOADING_SDK = 'this message has queued files, which need a newer SDK';
/** How long later messages of a channel wait for an upload before they overtake it. */
const UPLOAD_HOLDS_MS = 10_000;
const UPLOAD_PAUSE_MAX_MS = 60_000;

/** The outcome of {@link Channel.send}. */
export type Fate =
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

/** Does something while no other tab does. */
async function alone(name: string, work: () => Promise<void>, withoutLocks = work): Promise<void> {
  if (!name || typeof navigator === 'undefined' || !navigator.locks) return withoutLocks();
  await navigator.locks.request(name, work);
}

/** The reason why a stored message cannot be encoded, if any. Earlier releases stored their arguments unchecked. */
function defectOf(message: Outgoing): ThrongError | undefined {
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
  private readonly turns = new Queues<string>();
  private waiters = new Map<bigint, (fate: Fate) => void>();
  /** The keys of the messages that were in the store at the start. */
  private restored = new Set<bigint>();
  /** The uploads of this tab by message, and whether each still holds back later messages. */
  private readonly uploads = new Map<bigint, { holds: boolean; abort: AbortController }>();
  /** Those of `all` that the cluster has stored, and that wait for their delivery. */
  private readonly acked = new WeakSet<Outgoing>();
  private tabs: BroadcastChannel | undefined;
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
    this.tabs.onmessage = ({ data }: MessageEvent<Place | { isSignedOut: true } | { key: bigint; fate: Fate; isDropped?: boolean }>) => {
      if ('isSignedOut' in data) this.detach();
      else if ('fate' in data) this.met(data.key, data.fate, data.isDropped && !this.reclaim(data.key, data.fate));
      // Whoever comes after that tab finds nothing, unless it was closed before it was done.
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
    const left: Outgoing[] = [];
    for (const one of await this.loadAll()) {
      const defect = defectOf(one);
      if (defect) void this.drop(one, defect);
      else left.push(one);
    }
    this.restored = new Set(left.map((one) => one.key));
    const known = new Set(this.all.map((one) => one.key));
    this.all = [...left.filter((one) => !known.has(one.key)).map((one) => serializable({ ...one })), ...this.all];
    this.changed();
    for (const one of left) void this.send(one);
  }

  /** @internal Queues a message, and drops it if it is refused. */
  async addOrDrop(place: Place, body: Body, options: SendOptions): Promise<Sent> {
    const message = outgoing(place, body, options);
    const fate = await this.enqueue(message);
    if ('stored' in fate) return { position: fate.stored, repeat: fate.repeat };
    await this.discard(message.key);
    throw new ThrongError(fate.code, fate.refused);
  }

  /** @internal Queues a message, and keeps it if it is refused. */
  async add(group: string, channel: string, body: Body, options: SendOptions): Promise<Fate> {
    return this.enqueue(outgoing({ group, channel }, body, options));
  }

  /** @internal Queues a message, and returns its key once it is in the store. */
  async addDetached(place: Place, body: Body, options: EnqueueOptions): Promise<bigint> {
    const message = outgoing(place, body, options);
    await this.insert(message);
    return message.key;
  }

  /** @internal Waits until no message is pending, and returns how many still are. */
  async flush(timeoutMs: number): Promise<number> {
    const { client } = this;
    const pending = (): number => this.all.filter((one) => !one.refused && !this.acked.has(one)).length;
    let stops: (() => void)[] = [];
    client.connection.nudge();
    if (pending() > 0)
      await new Promise<void>((end) => {
        stops = [client.on('outgoing', () => pending() || end()), client.host.after(timeoutMs, end), client.connection.onClose(end)];
      });
    for (const stop of stops) stop();
    return pending();
  }

  /** @internal Closes the client and erases its store. The other tabs of the store close too, because their writes would recreate it. */
  async signOut(): Promise<void> {
    if (this.name && this.store.erase && typeof BroadcastChannel !== 'undefined') {
      // The channel of a closed client is closed.
      const tabs = this.tabs ?? new BroadcastChannel(`throng ${this.name}`);
      tabs.postMessage({ isSignedOut: true });
      tabs.close();
    }
    const { store } = this;
    this.detach();
    await afterUpdates(store, async () => store.erase?.());
  }

  /** Closes the client. Its chats still write when they are released, so it gets a store that the next user cannot see. */
  private detach(): void {
    this.store = memoryStore();
    Object.assign(this.client, { store: this.store });
    this.client.close();
    this.all = [];
    this.changed();
  }

  private async enqueue(message: Outgoing): Promise<Fate> {
    const fate = new Promise<Fate>((resolve) => this.waiters.set(message.key, resolve));
    await this.insert(message);
    return fate;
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
        let last = (await this.loadAll()).reduce((most, one) => Math.max(most, one.order), 0);
        // Not one that was discarded meanwhile. One with its own id may have left `all` through the delivery of an earlier send.
        const wanted = new Set(this.all);
        for (const one of messages) one.order = last = Math.max(one.order, last + 1);
        await Promise.all(messages.filter((one) => wanted.has(one) || one.id !== undefined).map((one) => this.save({ ...one })));
      };
      queueMicrotask(() => {
        this.batch = undefined;
      });
      this.batch = { messages, stored: alone(this.name && `throng ${this.name} append`, write, () => appends.run(this.store, write)) };
    }
    this.batch.messages.push(message);
    return this.batch.stored;
  }

  /** Retries a refused message. */
  async again(key: bigint): Promise<void> {
    // As it was sent, with the time of its first attempt.
    const old = (await this.loadAll()).find((one) => one.key === key);
    if (!old) return;
    if (old.isTooOld && (await this.isStored(old))) return this.discard(key);
    // What was refused has changed nothing, and its key may be too old.
    const { refused, code, isTooOld, ...rest } = old;
    // The cluster may have dropped its unused uploads.
    const message = { ...rest, key: key + 1n, firstAttemptMs: 0, ...(rest.blobs && { progress: 0 }) };
    this.all = this.all.map((one) => (one.key === key ? serializable({ ...message }) : one));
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
      if (page.entries.some((one) => one.client_message_id === id && one.sender_number === this.client.userNumber)) return true;
      const last = page.entries.at(-1);
      if (!last) return false;
      from = { epoch: page.epoch, seq: last.seq, ts: 0n };
    }
  }

  /** Discards a refused message. */
  async discard(key: bigint): Promise<void> {
    this.uploads.get(key)?.abort.abort();
    this.all = this.all.filter((one) => one.key !== key);
    await this.store.remove(key);
    this.changed();
  }

  /**
   * Withdraws a pending message, such as one that waits for slow mode; its send ends with the code `cancelled`. Waits for an attempt in flight,
   * and returns false if the message was stored first. An earlier attempt whose response was lost may still have stored it.
   */
  async cancel(key: bigint): Promise<boolean> {
    const message = this.all.find((one) => one.key === key);
    let isCancelled = false;
    if (!message) return false;
    await this.exclusively(keyOf(message), async () => {
      isCancelled = (await this.loadAll()).some((one) => one.key === key);
      if (!isCancelled) return;
      await this.store.remove(key);
      this.settle(key, { refused: 'the message was cancelled', code: 'cancelled', isTooOld: false });
    });
    // The limit may not apply to the next message.
    this.client.connection.nudge();
    return isCancelled;
  }

  /** @internal Stops displaying pending messages that have been delivered to the timeline. */
  delivered(place: Place, ids: bigint[]): void {
    const left = this.all.filter((one) => !ids.includes(one.id ?? one.key) || keyOf(one) !== keyOf(place));
    if (left.length === this.all.length) return;
    // Also one that was thought to be refused. One whose caller still waits stays until its ack, which the caller needs.
    for (const one of this.all) if (!left.includes(one) && !this.waiters.has(one.key)) void this.store.remove(one.key);
    this.all = left;
    this.changed();
  }

  /** @internal */
  close(): void {
    this.tabs?.close();
    // A message that is still being stored must not be posted to a closed channel, which throws.
    this.tabs = undefined;
  }

  /** Sends what waits in the channel of a message, one after the other. */
  private async send(of: Place): Promise<void> {
    const place = keyOf(of);
    const isSending = this.sending.has(place);
    this.sending.set(place, true);
    if (isSending) return;
    try {
      while (this.sending.get(place)) {
        // Who has no connection leaves it to others.
        await this.client.opened();
        this.sending.set(place, false);
        // The lock is free during the wait for a rate limit, so that messages can be cancelled.
        await this.client.connection.paced(() => this.exclusively(place, () => this.drain(place)));
      }
    } catch (error) {
      // The client is closed: a later one goes on.
      if (!(error instanceof ThrongError)) throw error;
    } finally {
      this.sending.delete(place);
    }
  }

  private exclusively(place: string, work: () => Promise<void>): Promise<void> {
    return alone(this.name && `throng ${this.name} ${place}`, work, () => this.turns.run(place, work));
  }

  private async drain(place: string): Promise<void> {
    const left = async (): Promise<Outgoing[]> => {
      const all = (await this.loadAll()).filter((one) => keyOf(one) === place && !one.refused);
      const held = all.map((one) => needsUpload(one) && this.startUpload(one)).indexOf(true);
      return all.filter((one, at) => !needsUpload(one) && (held < 0 || at < held));
    };
    for (let all = await left(); all.length > 0; all = await left()) {
      for (const message of all) {
        if (await this.one(message)) continue;
        this.sending.set(place, true);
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
    const stopTimer = this.client.host.after(UPLOAD_HOLDS_MS, () => {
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

  /** Uploads until all files are stored, the cluster refuses one, or the message has left the outbox. */
  private async uploadFiles(message: Outgoing, signal: AbortSignal): Promise<void> {
    const { client } = this;
    const { progress, ...rest } = message;
    const { key, group, channel, attachments, blobs = [] } = rest;
    const isWanted = async (): Promise<boolean> =>
      !signal.aborted && !client.connection.isClosed && (await this.loadAll()).some((one) => one.key === key && needsUpload(one) && !one.refused);
    const total = [...blobs].reduce((sum, [, blob]) => sum + blob.size, 0);
    let fate: Fate | undefined;
    for (let tries = 0; await isWanted(); tries += 1) {
      try {
        await client.opened({ signal });
        let before = 0;
        for (const [id, blob] of blobs) {
          const { mediaType } = attachments?.find((one) => one.id === id) ?? {};
          const onProgress = (done: number): void => this.showProgress(key, (before + done) / total);
          await upload(client, { group, channel }, blob, { id, mediaType, signal, onProgress });
          before += blob.size;
        }
        break;
      } catch (error) {
        const { isTemporary, message: refused, code = 'invalid_field' } = error as ThrongError;
        if (!isTemporary) {
          fate = { refused: refused || code, code, isTooOld: false };
          break;
        }
        await client.connection.backOff(Math.min(UPLOAD_PAUSE_MAX_MS, 1_000 * 2 ** tries), signal).catch(() => {});
      }
    }
    // Under the lock of `cancel`, so that a cancelled message does not come back.
    await this.exclusively(keyOf(message), async () => {
      if (!(await isWanted())) return;
      await this.save({ ...rest, ...fate });
      this.showProgress(key);
      if (fate) this.settle(key, fate);
    });
  }

  private showProgress(key: bigint, now?: number): void {
    this.all = this.all.map((one) => {
      const { progress, ...rest } = one;
      return one.key === key ? serializable(now === undefined ? rest : { ...rest, progress: now }) : one;
    });
    this.changed();
  }

  /** Whether it is known what became of it. Throws the refusal of a rate limit. */
  private async one(message: Outgoing): Promise<boolean> {
    let fate: Fate;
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
        performance.now() + ANSWER_WITHIN_MS,
        undefined,
        keyOf(message),
      );
      await this.store.remove(message.key);
      fate = { stored: { epoch: ack.epoch, seq: Number(ack.seq) }, repeat: ack.repeat };
    } catch (error) {
      const why = (!(error instanceof ThrongError) && defectOf(message)) || (error as ThrongError);
      if (why.code === 'closed' || why.rateLimit) throw why;
      if (why.isTemporary) {
        // Edges do not announce an outage. A partial list lets the app explain the wait.
        if (!this.client.list.isPartial) this.client.listing.refresh();
        return false;
      }
      const code = why.code === 'frame_too_large' ? 'message_too_large' : (why.code ?? 'invalid_field');
      // No retry can succeed. Only an earlier page's message is dropped: any other may have a caller, also in another tab, who lets the user edit it.
      const isHopeless = why instanceof ThrongError && (code === 'invalid_field' || code === 'message_too_large');
      if (code === 'malformed_frame' || (isHopeless && this.restored.has(message.key) && !this.waiters.has(message.key))) {
        await this.drop(message, new ThrongError(code, why.message));
        return true;
      }
      fate = { refused: why.message || code, code, isTooOld: why.code === 'retry_too_old' };
      await this.save({ ...message, ...fate });
    }
    this.settle(message.key, fate);
    return true;
  }

  /** Removes a message that can never be sent, and reports it. */
  private async drop(message: Outgoing, why: ThrongError): Promise<void> {
    await this.store.remove(message.key);
    this.settle(message.key, { refused: why.message || why.code, code: why.code, isTooOld: false }, true);
    this.dropped(message, why);
  }

  /** Keeps a message as refused if its caller waits here. A tab that opened after the call has taken it for an earlier page's, and dropped it. */
  private reclaim(key: bigint, fate: Fate): boolean {
    const message = this.all.find((one) => one.key === key);
    if (!message || !this.waiters.has(key) || 'stored' in fate || fate.code === 'malformed_frame') return false;
    void this.save({ ...message, ...fate });
    return true;
  }

  private settle(key: bigint, fate: Fate, isDropped = false): void {
    this.tabs?.postMessage({ key, fate, isDropped });
    this.met(key, fate, isDropped);
  }

  private met(key: bigint, fate: Fate, isDropped = false): void {
    this.uploads.get(key)?.abort.abort();
    this.all = this.all.flatMap((one) => {
      if (one.key !== key) return [one];
      if ('refused' in fate) return isDropped || fate.code === 'cancelled' ? [] : [serializable({ ...one, ...fate })];
      const channel = this.client.channel(one.group, one.channel);
      // No delivery follows in a channel that is not open, or for an id that an earlier send has used.
      if (!channel.isOpen || (fate.repeat && one.id !== undefined)) return [];
      this.acked.add(one);
      channel.acknowledged(fate.stored.seq);
      return [one];
    });
    this.waiters.get(key)?.(fate);
    this.waiters.delete(key);
    this.changed();
  }
}

guard(Outbox.prototype, {}, OUTBOX_REJECTING);
