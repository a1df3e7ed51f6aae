// The reorder buffer of a subscription: delivers each entry once and in order despite duplicates, reordering and loss (SPEC.md section 6.2).
import { type Entry, entriesOf, type Position } from './model.ts';
import type { Deliver, Ended, Page, Skipped, Subscribed } from './wire/schema.ts';

/** Entries that the edge has not delivered, because the subscription allows skipping. They stay in the log. */
export interface Skip {
  /** The sequence numbers of the first and the last skipped entry. */
  from: number;
  to: number;
  /** The channel is over its allowed rate, the client was too far behind, or the edge is overloaded. */
  reason: 'busy' | 'slow' | 'overload' | 'other';
  /** The number of messages among them, for display. */
  messages: number;
  /** The earlier messages that skipped entries have changed. */
  changed: number[];
  /** Whether any earlier message may have changed; `changed` is empty then. */
  revalidate: boolean;
}

const REASONS = ['busy', 'slow', 'overload'] as const;

/** An event of a subscription, delivered in order. */
export type Told =
  | { entries: Entry[] }
  /** The log was rebuilt, the user was out of the group, or entries were skipped: delivery continues after this position. */
  | { reset: Position; skip?: Skip }
  /** Entries up to this one are no longer retained. */
  | { gone: number }
  | { ended: number; message: string };

const GAP_WAIT_MS = 500;
const HELD_MAX = 512;

/** The receive state of one subscription. Times are milliseconds of any monotonic clock. */
export class Receiver {
  /** Events that the application has not consumed yet. */
  told: Told[] = [];
  private isActive = false;
  private early: (Deliver | Skipped)[] = [];
  private held = new Map<number, { prev: number; entry: Entry }>();
  private mustReach = 0;
  private oldest = 0;
  private end: { seq: number; code: number; message: string } | undefined;
  private isAsking = false;
  private atOnce = false;
  /** Since when there is a gap, or when the position moved last. */
  private since: number | undefined;
  private now = 0;

  /** `position` is the resume position from an earlier connection. */
  constructor(
    public position: Position | undefined,
    private readonly allowsSkip = false,
  ) {}

  /** Handles the loss of the connection; the next one resubscribes. */
  lost(): void {
    this.isActive = false;
    this.isAsking = false;
    this.early = [];
  }

  subscribed(said: Pick<Subscribed, 'epoch' | 'seq' | 'start'>, now: number): void {
    this.now = now;
    const at = { epoch: said.epoch, seq: Number(said.seq) };
    this.isActive = true;
    this.end = undefined;
    if (!this.position) this.position = at;
    else if (at.epoch !== this.position.epoch || said.start === 'FullFence') this.resetTo(at);
    else if (said.start === 'FullRetention') this.passGone(at.seq + 1);
    else this.mustReach = Math.max(this.mustReach, at.seq);
    for (const frame of this.early.splice(0)) this.take(frame, false);
    this.watch();
  }

  /** Deliveries have restarted after a position: entries up to it must be fetched. */
  restarted(epoch: number, seq: number): void {
    if (epoch === this.position?.epoch && !this.end) this.mustReach = Math.max(this.mustReach, seq);
  }

  deliver(said: Deliver | Skipped, now: number): void {
    this.now = now;
    if (!this.isActive) {
      this.early.push(said);
      return;
    }
    this.take(said, false);
    this.watch();
  }

  /** Applies the response to a `Sync`; `undefined` means that it failed and must be retried. */
  page(said: Page | undefined, now: number): void {
    this.now = now;
    this.since = now;
    this.isAsking = false;
    const before = this.position?.seq;
    if (said && this.isActive) this.take(said, true);
    this.atOnce = this.position?.seq !== before;
    this.watch();
  }

  ended(said: Ended, now: number): void {
    this.now = now;
    const seq = Number(said.seq);
    this.end = { seq, code: said.code, message: said.message };
    this.mustReach = seq;
    for (const place of this.held.keys()) if (place > seq) this.held.delete(place);
    this.watch();
  }

  /** The position for the next `Sync` request, returned once each time that one is due. */
  sync(now: number): Position | undefined {
    this.now = now;
    this.watch();
    if (!this.isActive || !this.position || !this.hasGap || this.isAsking) return undefined;
    if (!this.atOnce && now < (this.since ?? now) + GAP_WAIT_MS) return undefined;
    this.isAsking = true;
    this.atOnce = false;
    return this.position;
  }

  /** Whether entries are missing. */
  get hasGap(): boolean {
    return this.held.size > 0 || this.mustReach > (this.position?.seq ?? 0);
  }

  private take(said: Deliver | Page | Skipped, isPage: boolean): void {
    const at = this.position as Position;
    if (said.epoch < at.epoch) return;
    if (said.epoch > at.epoch) this.resetTo({ epoch: said.epoch, seq: Number(said.prev) });
    if ('changed' in said) return this.applySkip(said);
    this.oldest = Math.max(this.oldest, Number(said.oldest));
    if (isPage) this.passGone(this.oldest);
    let prev = Number(said.prev);
    for (const one of entriesOf(said)) {
      if (this.end && one.seq > this.end.seq) break;
      if (one.seq > this.seq) {
        if (prev <= this.seq) this.tell(one);
        else this.hold(prev, one);
      }
      prev = one.seq;
    }
    this.release();
  }

  private applySkip({ epoch, prev, seq, reason, messages, changed, revalidate }: Skipped): void {
    const to = Math.min(Number(seq), this.end?.seq ?? Number.POSITIVE_INFINITY);
    this.mustReach = Math.max(this.mustReach, to);
    // Without consent the frame is from before a restart, and only shows a gap.
    if (to <= this.seq || !this.allowsSkip) return;
    // `changed` is complete only for the frame's own range.
    revalidate ||= Number(prev) !== this.seq || to < seq;
    const skip: Skip = { from: this.seq + 1, to, reason: REASONS[reason - 1] ?? 'other', messages, changed: revalidate ? [] : changed.map(Number), revalidate };
    this.told.push({ reset: { epoch, seq: to }, skip });
    this.move(to);
    this.release();
  }

  private get seq(): number {
    return (this.position as Position).seq;
  }

  private hold(prev: number, one: Entry): void {
    this.held.set(one.seq, { prev, entry: one });
    if (this.held.size <= HELD_MAX) return;
    const last = Math.max(...this.held.keys());
    this.mustReach = Math.max(this.mustReach, last);
    this.held.delete(last);
  }

  /** Delivers the buffered entries that follow the position, and those before `oldest`, whose predecessors are gone. */
  private release(oldest = 0): void {
    for (const [seq, { prev, entry }] of [...this.held].sort(([one], [other]) => one - other)) {
      if (seq >= oldest && prev > this.seq) return;
      this.held.delete(seq);
      if (seq > this.seq) this.tell(entry);
    }
  }

  private passGone(oldest: number): void {
    this.release(oldest);
    if (oldest - 1 > this.seq) this.lose(oldest - 1);
  }

  private resetTo(to: Position): void {
    this.position = to;
    this.held.clear();
    this.mustReach = 0;
    this.oldest = 0;
    this.told.push({ reset: to });
  }

  private lose(last: number): void {
    this.told.push({ gone: last });
    this.move(last);
  }

  private tell(one: Entry): void {
    if (this.seq + 1 < Math.min(this.oldest, one.seq)) this.lose(Math.min(this.oldest, one.seq) - 1);
    const last = this.told.at(-1);
    if (last && 'entries' in last) last.entries.push(one);
    else this.told.push({ entries: [one] });
    this.move(one.seq);
  }

  private move(seq: number): void {
    this.position = { epoch: (this.position as Position).epoch, seq };
    this.since = this.now;
  }

  private watch(): void {
    if (!this.position) return;
    if (this.end && this.position.seq >= this.end.seq) {
      this.told.push({ ended: this.end.code, message: this.end.message });
      this.isActive = false;
      this.position = undefined;
      this.end = undefined;
    } else if (!this.hasGap) this.since = undefined;
    else this.since ??= this.now;
  }
}
