// The persistent send queue. A message is saved before it is sent and until it is acknowledged, so closing the page loses none.
import type { Client } from './client.ts';
import { ThrongError } from './errors.ts';
import type { Position } from './model.ts';
import { Queues } from './queues.ts';
import type { Outgoing, Store } from './store.ts';
import type { Ack, Page } from './wire/schema.ts';

/** How long a message waits for its answer before another tab may try. */
const ANSWER_WITHIN_MS = 10_000;
const PAGE_MAX = 300;

/** The outcome of a send. */
export type Fate = { stored: Position } | { refused: string; isTooOld: boolean };

/** Message options. */
export interface Draft {
  contentType?: string;
  /** The quoted message; in the same channel unless `channel` names another one of the group. */
  quote?: Position & { channel?: string };
  /** Mentioned users. */
  mentions?: string[];
}

const placeOf = ({ group, channel }: { group: string; channel: string }): string => `${group}\n${channel}`;

/** Does something while no other tab does. */
async function alone(name: string, work: () => Promise<void>, withoutLocks = work): Promise<void> {
  if (!name || typeof navigator === 'undefined' || !navigator.locks) return withoutLocks();
  await navigator.locks.request(name, work);
}

/** Orders appends to a store where there are no Web Locks. */
const appends = new Queues<Store>();

/** The pending messages of all channels. */
export class Outbox {
  /** The pending messages to display, oldest first. */
  all: Outgoing[] = [];
  /** Channels in which messages are sent, and whether to look for more once that is done. */
  private sending = new Map<string, boolean>();
  private waiters = new Map<bigint, (fate: Fate) => void>();
  private tabs: BroadcastChannel | undefined;
  /** The messages of this tick, which are appended to the store together. */
  private batch: { messages: Outgoing[]; stored: Promise<void> } | undefined;

  constructor(
    private readonly client: Client,
    private readonly store: Store,
    private readonly name: string,
    private readonly changed: () => void,
  ) {
    if (typeof BroadcastChannel === 'undefined' || !name) return;
    this.tabs = new BroadcastChannel(`throng ${name}`);
    this.tabs.onmessage = ({ data }: MessageEvent<Outgoing | { key: bigint; fate: Fate }>) => {
      if ('fate' in data) this.met(data.key, data.fate);
      // Whoever comes after that tab finds nothing, unless it was closed before it was done.
      else void this.send(data);
    };
  }

  /** Resumes the sends of an earlier page. */
  async begin(): Promise<void> {
    const left = await this.store.outgoing();
    const known = new Set(this.all.map((one) => one.key));
    this.all = [...left.filter((one) => !known.has(one.key)), ...this.all];
    this.changed();
    for (const one of left) void this.send(one);
  }

  /** Queues a message. */
  async add(group: string, channel: string, body: Uint8Array, draft: Draft): Promise<Fate> {
    const key = crypto.getRandomValues(new BigUint64Array(1))[0] as bigint;
    const { contentType = '', quote, mentions = [] } = draft;
    const message: Outgoing = { group, channel, order: Date.now(), key, firstAttemptMs: 0, body, contentType, mentions };
    if (quote) message.quote = quote;
    const fate = new Promise<Fate>((resolve) => this.waiters.set(key, resolve));
    this.all.push(message);
    // Before the listeners, which may send as well.
    const stored = this.append(message);
    this.changed();
    await stored;
    this.tabs?.postMessage(message);
    void this.send(message);
    return fate;
  }

  /** Stores a message after all others. Its order comes from the store, under a lock that tabs get in call order: the clock may step back. */
  private append(message: Outgoing): Promise<void> {
    if (!this.batch) {
      const messages: Outgoing[] = [];
      const write = async (): Promise<void> => {
        let last = (await this.store.outgoing()).reduce((most, one) => Math.max(most, one.order), 0);
        // Not one that was discarded meanwhile.
        const wanted = new Set(this.all);
        for (const one of messages) one.order = last = Math.max(one.order, last + 1);
        await Promise.all(messages.filter((one) => wanted.has(one)).map((one) => this.store.put(one)));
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
    const old = (await this.store.outgoing()).find((one) => one.key === key);
    if (!old) return;
    if (old.isTooOld && (await this.isStored(old))) return this.discard(key);
    // What was refused has changed nothing, and its key may be too old.
    const { refused: _, isTooOld: __, ...rest } = old;
    const message = { ...rest, key: key + 1n, firstAttemptMs: 0 };
    this.all = this.all.map((one) => (one.key === key ? message : one));
    await this.store.put(message);
    await this.store.remove(key);
    this.changed();
    void this.send(message);
  }

  /** Looks for a message in the channel, from its first attempt on. */
  private async isStored({ group, channel, key, firstAttemptMs }: Outgoing): Promise<boolean> {
    let from = { epoch: 0, seq: 0n, ts: BigInt(Math.round(firstAttemptMs)) << 16n };
    for (;;) {
      const page = await this.client.ask<Page>('Sync', { group, channel, ...from, limit: PAGE_MAX });
      if (page.entries.some((one) => one.client_message_id === key && one.sender_number === this.client.userNumber)) return true;
      const last = page.entries.at(-1);
      if (!last) return false;
      from = { epoch: page.epoch, seq: last.seq, ts: 0n };
    }
  }

  /** Discards a refused message. */
  async discard(key: bigint): Promise<void> {
    this.all = this.all.filter((one) => one.key !== key);
    await this.store.remove(key);
    this.changed();
  }

  /** Stops displaying pending messages that have been delivered to the timeline. */
  delivered(keys: bigint[]): void {
    const left = this.all.filter((one) => !keys.includes(one.key));
    if (left.length === this.all.length) return;
    // Also one that was thought to be refused.
    for (const one of this.all) if (!left.includes(one)) void this.store.remove(one.key);
    this.all = left;
    this.changed();
  }

  close(): void {
    this.tabs?.close();
    // A message that is still being stored must not be posted to a closed channel, which throws.
    this.tabs = undefined;
  }

  /** Sends what waits in the channel of a message, one after the other. */
  private async send(of: Outgoing): Promise<void> {
    const place = placeOf(of);
    const isSending = this.sending.has(place);
    this.sending.set(place, true);
    if (isSending) return;
    try {
      while (this.sending.get(place)) {
        // Who has no connection leaves it to others.
        await this.client.opened();
        this.sending.set(place, false);
        await alone(this.name && `throng ${this.name} ${place}`, async () => {
          const left = async (): Promise<Outgoing[]> => (await this.store.outgoing()).filter((one) => placeOf(one) === place && !one.refused);
          for (let all = await left(); all.length > 0; all = await left()) {
            for (const message of all) {
              if (await this.one(message)) continue;
              this.sending.set(place, true);
              return;
            }
          }
        });
      }
    } catch (error) {
      // The client is closed: a later one goes on.
      if (!(error instanceof ThrongError)) throw error;
    } finally {
      this.sending.delete(place);
    }
  }

  /** Whether it is known what became of it. */
  private async one(message: Outgoing): Promise<boolean> {
    let fate: Fate;
    try {
      if (message.firstAttemptMs === 0) {
        // By the clock of the edge: that of this machine may be wrong.
        await this.client.opened();
        message.firstAttemptMs = this.client.now;
        await this.store.put(message);
      }
      const ack = await this.client.ask<Ack>('Send', sent(message), ANSWER_WITHIN_MS);
      await this.store.remove(message.key);
      fate = { stored: { epoch: ack.epoch, seq: Number(ack.seq) } };
    } catch (error) {
      const why = error as ThrongError;
      if (why.code === 'closed') throw why;
      if (why.isTemporary) return false;
      fate = { refused: why.message, isTooOld: why.code === 'retry_too_old' };
      await this.store.put({ ...message, ...fate });
    }
    this.tabs?.postMessage({ key: message.key, fate });
    this.met(message.key, fate);
    return true;
  }

  private met(key: bigint, fate: Fate): void {
    const message = this.all.find((one) => one.key === key);
    if (message && 'refused' in fate) message.refused = fate.refused;
    // In a channel that nobody looks at it will not be delivered.
    if (message && 'stored' in fate && !this.client.channel(message.group, message.channel).isOpen) this.all = this.all.filter((one) => one !== message);
    this.waiters.get(key)?.(fate);
    this.waiters.delete(key);
    this.changed();
  }
}

const NO_QUALITIES = { mention_all: false, mentioned_roles: [], mentioned_user_groups: [], uncounted: false, targets: [], priority: 0 };

/** The fields of a `Send`, the same at each attempt. */
function sent({ group, channel, key, firstAttemptMs, body, contentType, quote, mentions }: Outgoing) {
  const of = quote && { channel: quote.channel ?? '', number: 0n, epoch: quote.epoch, seq: BigInt(quote.seq) };
  const isOrdinary = !contentType && !quote && mentions.length === 0;
  const qualities = isOrdinary ? null : { ...NO_QUALITIES, content_type: contentType, quote: of ?? null, mentioned_users: mentions };
  return { group, channel, client_message_id: key, first_attempt_ms: BigInt(Math.round(firstAttemptMs)), body, qualities, keys: [], values: [] };
}
