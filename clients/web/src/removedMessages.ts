// Messages of one channel that must not be shown or stored: hidden by the user, or removed by retention (SPEC.md sections 5.7 and 5.8).
import type { CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { ascending, batches } from './collections.ts';
import { SEQS_MAX } from './history.ts';
import type { ChannelId, Position } from './model.ts';

/** How long received entries wait for the hidden set. Its shard may be down while the channel's shard works. */
const HOLD_MAX_MS = 1_500;

/** The removed messages of a channel, as far as they are known. Within an epoch the set only grows. */
export class RemovedMessages {
  /** The log that `oldest` and the hidden set refer to; 0 while none is known. */
  epoch = 0;
  /** Retention has removed the entries before this one. */
  oldest = 1;
  /** Whether the client has messages of the channel, so that the hidden set must be kept current. */
  isWatched = false;
  private readonly hidden = new Set<number>();
  private reading: Promise<void> | undefined;
  /** Whether the hidden set may have changed since the last read began. */
  private isStale = true;
  /** Whether loads need not wait: the hidden set has been read since `invalidate`, or that has taken too long. */
  private isRead = false;
  /** Actions that wait for the hidden set; `undefined` while they need not. */
  private deferred: (() => void)[] | undefined;
  private cancelHold = (): void => {};

  constructor(
    private readonly client: Client,
    private readonly channelId: ChannelId,
    private readonly changed: () => void,
  ) {}

  has(epoch: number, seq: number): boolean {
    return epoch === this.epoch && (seq < this.oldest || this.hidden.has(seq));
  }

  /** Records the oldest entry that a log keeps, and hidden messages in it. */
  add(epoch: number, oldest: number, hidden: number[] = []): void {
    if (epoch < this.epoch || (oldest <= 1 && hidden.length === 0)) return;
    if (epoch > this.epoch) {
      [this.epoch, this.oldest] = [epoch, 1];
      this.hidden.clear();
    }
    const isNew = oldest > this.oldest || hidden.some((seq) => !this.has(epoch, seq));
    this.oldest = Math.max(this.oldest, oldest);
    for (const seq of hidden) this.hidden.add(seq);
    if (isNew) this.changed();
  }

  /** Hides messages in the cluster, and here. */
  async hide(epoch: number, seqs: readonly number[], options?: CallOptions): Promise<void> {
    for (const batch of batches(ascending(seqs), SEQS_MAX)) {
      await this.client.request('Hide', { ...this.channelId, epoch, seqs: batch }, options);
      this.add(epoch, 1, batch);
    }
  }

  /** Reads and records the cluster's hidden set. */
  async fetch(options?: CallOptions | number): Promise<Position[]> {
    let all: Position[] = [];
    for (let more = true; more;) {
      const last = all.at(-1);
      const page = await this.client.request('ReadHidden', { ...this.channelId, after: last?.seq }, options);
      const { epoch } = page;
      const seqs = page.seqs.map(Number);
      this.add(epoch, 1, seqs);
      // A log that was rebuilt between two pages is read from its start (HI-5.8-M7).
      if (last && last.epoch !== epoch) all = [];
      else {
        all.push(...seqs.map((seq) => ({ epoch, seq })));
        more = page.more && seqs.length > 0;
      }
    }
    return all;
  }

  /** Reads the hidden set again. */
  refresh(): Promise<void> {
    this.isStale = true;
    return this.update();
  }

  /** Marks the hidden set as outdated. The next `update` or `load` reads it. */
  invalidate(): void {
    this.isStale = true;
    this.isRead = false;
  }

  /** Reads the hidden set if it is outdated. Resolves when no read is in flight. */
  async update(): Promise<void> {
    this.isWatched = true;
    if (this.isStale) this.reading ??= this.read();
    await this.reading;
  }

  /** Reads the hidden set again, and delays `whenKnown` meanwhile: a hidden message is not to appear even briefly. */
  hold(): void {
    this.deferred ??= [];
    void this.refresh();
  }

  /** Runs actions in call order, once the hidden set is known or has taken too long. */
  whenKnown(action: () => void): void {
    if (!this.deferred) return action();
    if (this.deferred.push(action) > 1) return;
    this.cancelHold = this.client.host.after(HOLD_MAX_MS, () => {
      this.isRead = true;
      this.release();
    });
  }

  /** Loads entries of the channel, in parallel with the hidden set if that is not known. */
  async load<T>(request: Promise<T>): Promise<T> {
    if (!this.isRead) {
      this.deferred ??= [];
      void this.update();
    }
    const response = await request;
    await new Promise<void>((resolve) => this.whenKnown(resolve));
    return response;
  }

  private async read(): Promise<void> {
    while (this.isStale) {
      this.isStale = false;
      // Refused if the user may not read the channel, or the cluster has no session shards: nothing is hidden then.
      await this.fetch(Number.POSITIVE_INFINITY).catch(() => {});
      this.isRead ||= !this.isStale;
      this.release();
    }
    this.reading = undefined;
  }

  private release(): void {
    const actions = this.deferred ?? [];
    this.deferred = undefined;
    this.cancelHold();
    for (const action of actions) action();
  }
}
