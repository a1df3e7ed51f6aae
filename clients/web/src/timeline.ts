// The client's copy of a channel: current messages, unloaded ranges and possibly stale ranges (SPEC.md sections 5.2 and 5.3).
import { stable } from './collections.ts';
import type { VersionedExpansion } from './history.ts';
import type { KeptMessages } from './kept.ts';
import { derive, type Entry, entriesOf, isPublication, NO_QUALITIES, qualitiesOf, type StoredEntry, storedOf } from './model.ts';
import type { Skip } from './receiving.ts';
import type { Page, Versions } from './wire/schema.ts';

/** An inclusive range of sequence numbers. */
export interface Range {
  from: number;
  to: number;
}

/** A range that is not loaded. */
export interface Gap extends Range {
  /** If the edge has skipped entries in it: about how many messages those are. */
  skipped?: number;
}

/** A range whose messages may have changed after the entry `since`. */
export interface Stretch extends Range {
  since: number;
}

const BLOCK_ENTRIES = 300;
/** A store keeps so many messages of a channel, and so much of what they say. */
const KEPT_MAX = 100;
const KEPT_BYTES_MAX = 300_000;
/** A hot channel adds two gaps a second. Beyond this number, messages are evicted. */
const GAPS_MAX = 40;
/** Eviction spares this many messages on either side of the focus, and twice as many at the end. That is several screens. */
const SPARED = 100;
/** A window has room for what eviction spares. */
export const WINDOW_MIN = 4 * SPARED;
/** The most runs of publications that are remembered. A forgotten one is a gap again. */
const RUNS_MAX = 100;

/** The messages of one channel. */
export class Timeline {
  epoch = 1;
  /** The oldest retained sequence number. */
  oldest = 1;
  private stretches: Stretch[] = [];
  /** The gaps as of the last skip. */
  private skips: Gap[] = [];
  /** Disjoint ranges that hold only publications, and replies that no chat shows. They are not gaps, but their changes are unknown. */
  private runs: Range[] = [];
  private held = new Map<number, Entry>();
  /** Messages that an index has supplied. They get changes like any other, but are in `messages` only once their range is loaded. */
  private indexed = new Set<number>();
  private waiting = new Map<number, Map<number, Entry>>();
  private sorted: Entry[] = [];
  private isSorted = true;

  /** @internal Messages for which `isRemoved` holds are never held; their positions count as loaded. */
  constructor(private readonly isRemoved: (epoch: number, seq: number) => boolean = () => false) {}

  /** @internal Drops held messages that have been removed since; returns whether there were any. */
  prune(): boolean {
    const before = this.held.size;
    this.drop((seq) => this.isRemoved(this.epoch, seq));
    return this.held.size < before;
  }

  /** @internal Applies consecutive entries from a subscription. */
  follow(epoch: number, prev: number, entries: Entry[]): void {
    this.enter(epoch);
    const last = this.take(entries).at(-1)?.seq ?? prev;
    this.hold({ from: prev + 1, to: last, since: last });
  }

  /** @internal Applies a skip: messages that were current stay so, except the changed ones. */
  skip(epoch: number, { from, to, messages, changed, revalidate }: Omit<Skip, 'reason'>): void {
    this.enter(epoch);
    if (!revalidate) {
      const unchanged = [...changed, from].flatMap((next, at) => this.within((changed[at - 1] ?? 0) + 1, next - 1));
      for (const one of unchanged.filter((one) => this.known(one) >= from - 1)) this.hold({ ...one, since: to });
    }
    this.skips.push({ from, to, skipped: messages });
    this.skips = this.gaps(to);
  }

  /** @internal Bounds the memory in a hot channel: unloads the contiguous parts that are far from the message `focus` and from the end. */
  evict(head: number, focus: number): boolean {
    const gaps = this.gaps(head);
    if (gaps.length <= GAPS_MAX) return false;
    const seqs = this.messages.map((one) => one.seq);
    const at = seqs.filter((seq) => seq < focus).length;
    const spared = [...seqs.slice(Math.max(0, at - SPARED), at + SPARED), ...seqs.slice(-2 * SPARED)];
    let from = 0;
    for (const gap of gaps) {
      const stays = (one: Range): boolean => one.to < from || one.from > gap.from;
      if (!spared.some((seq) => from <= seq && seq < gap.from)) [this.stretches, this.runs] = [this.stretches.filter(stays), this.runs.filter(stays)];
      from = gap.to;
    }
    for (const seq of seqs) if (!this.isLoaded(seq)) this.skips.push({ from: seq, to: seq, skipped: 1 });
    this.skips = this.gaps(head);
    this.drop((seq) => !this.isLoaded(seq) && !this.indexed.has(seq));
    return true;
  }

  /** @internal Unloads all but the newest messages and those around `focus`, `window` in total. It works in steps, so that most changes unload nothing. */
  trim(window: number, focus: number): boolean {
    if (this.held.size <= window + SPARED || this.messages.length <= window) return false;
    const seqs = this.messages.map((one) => one.seq);
    const [newest, around] = [seqs.length - 2 * SPARED, window - 2 * SPARED];
    const first = Math.max(0, Math.min(seqs.filter((seq) => seq < focus).length - (around >> 1), newest - around));
    const [from = 0, after = 0, tail = 0] = [seqs[first], seqs[first + around], seqs[newest]];
    // The entries that make a stretch current may be among the unloaded ones.
    this.stretches = this.stretches.map((one) => ({ ...one, since: this.known(one) }));
    this.stretches = after < tail ? [...this.within(from, after - 1), ...this.within(tail)] : this.within(from);
    this.runs = this.runs.filter((one) => one.from >= from && (one.to < after || one.from >= tail));
    this.drop((seq) => !this.isLoaded(seq) && !this.indexed.has(seq));
    return true;
  }

  /** @internal Applies messages from an index, which say nothing about the entries between them. */
  addIndexed(epoch: number, entries: Entry[]): void {
    if (epoch < this.epoch) return;
    this.enter(epoch);
    for (const { seq } of this.take(entries)) this.indexed.add(seq);
  }

  /** @internal Drops the messages that only an index has supplied: nothing would refetch them after a skip. */
  dropIndexed(): void {
    this.drop((seq) => this.indexed.has(seq) && !this.isLoaded(seq));
    this.indexed.clear();
  }

  /** @internal Turns the runs into gaps again. */
  dropRuns(): void {
    this.runs = [];
  }

  /** @internal The held messages that pass a test, oldest first. */
  heldWhere(test: (one: Entry) => boolean): Entry[] {
    return [...this.held.values()].filter(test).sort((one, other) => one.seq - other.seq);
  }

  /** @internal Applies a page of history. `anchor` is that of a request that skips publications. */
  page(said: Page, anchor = 0): void {
    this.enter(said.epoch);
    const last = this.take(entriesOf(said)).at(-1);
    if (last) this.hold({ from: Number(said.prev) + 1, to: last.seq, since: Number(said.head) });
    const run = { from: (last?.seq ?? 0) + 1, to: Math.min(anchor - 1, Number(said.head)) };
    if (run.from <= run.to) this.runs = [...this.runs.filter((one) => !overlap(one, run)), run].slice(-RUNS_MAX);
    this.keepFrom(Number(said.oldest));
  }

  /** @internal Applies all changes to the loaded parts of a range after its `since`. */
  changes(of: Stretch, said: Pick<Page, 'epoch' | 'entries' | 'head' | 'oldest'>): void {
    if (said.epoch !== this.epoch) return;
    this.take(entriesOf(said).filter((one) => this.isLoaded(one.seq)));
    for (const part of this.within(of.from, of.to)) this.hold({ ...part, since: Number(said.head) });
    this.keepFrom(Number(said.oldest));
  }

  /** @internal Applies new copies of loaded messages. */
  refetched(epoch: number, copies: Entry[]): void {
    if (epoch === this.epoch) this.take(copies.filter((one) => this.isLoaded(one.seq)));
  }

  /** @internal Applies block versions, which show where a range has changed after its `since`. */
  versions(of: Stretch, said: Versions): void {
    if (said.epoch !== this.epoch) return;
    const to = Math.min(of.to, Number(said.through));
    for (let from = of.from; from <= to; ) {
      const block = Math.floor((from - 1) / BLOCK_ENTRIES);
      const end = Math.min(to, (block + 1) * BLOCK_ENTRIES);
      const version = said.versions[said.blocks.indexOf(BigInt(block))] ?? 0;
      for (const part of this.within(from, end)) {
        const known = this.known(part);
        if (known >= of.since && version <= known) this.hold({ ...part, since: Math.max(known, Number(said.head)) });
      }
      from = end + 1;
    }
    this.keepFrom(Number(said.oldest));
  }

  /** @internal Completes the extensions of a message. Returns `false` if they are older than the message, and must be read again. */
  complete(seq: number, { expansion, version }: VersionedExpansion): boolean {
    const held = this.held.get(seq);
    if (!held?.expansionElsewhere) return true;
    if (version < held.version) return false;
    this.held.set(seq, derive({ ...held, expansion, expansionElsewhere: false }, this.epoch));
    this.isSorted = false;
    return true;
  }

  /** The loaded messages, oldest first. The array keeps its identity until they change. */
  get messages(): Entry[] {
    if (this.isSorted) return this.sorted;
    const now = this.heldWhere(({ seq }) => !this.indexed.has(seq) || this.isLoaded(seq));
    this.sorted = stable(this.sorted, now);
    this.isSorted = true;
    return this.sorted;
  }

  /** The message at a sequence number, if it is loaded. */
  get(seq: number): Entry | undefined {
    return this.held.get(seq);
  }

  /** Whether an entry of any type is loaded. */
  isLoaded(seq: number): boolean {
    return this.stretches.some((one) => one.from <= seq && seq <= one.to);
  }

  /** Whether an entry needs no loading: it is loaded, or lies in a known run of publications. */
  isCovered(seq: number): boolean {
    return this.isLoaded(seq) || this.runs.some((one) => one.from <= seq && seq <= one.to);
  }

  /** The unloaded ranges of a log that ends at `head`, without the known runs of publications. */
  gaps(head: number): Gap[] {
    const gaps: Gap[] = [];
    const add = (from: number, to: number): void => {
      if (from > to) return;
      const gap: Gap = { from, to };
      for (const one of this.skips) {
        if (one.skipped === undefined || !overlap(gap, one)) continue;
        // None of the skipped messages is in a run.
        const share = overlap(gap, one) / this.runs.reduce((size, run) => size - overlap(run, one), one.to - one.from + 1);
        gap.skipped = (gap.skipped ?? 0) + Math.round(one.skipped * share);
      }
      gaps.push(gap);
    };
    let from = this.oldest;
    for (const one of [...this.stretches, ...this.runs].sort((one, other) => one.from - other.from)) {
      add(from, one.from - 1);
      from = Math.max(from, one.to + 1);
    }
    add(from, head);
    return gaps;
  }

  /** @internal The possibly stale ranges of a log that ends at `head`. */
  stale(head: number): Stretch[] {
    const stale: Stretch[] = [];
    for (const one of this.stretches) {
      const since = this.known(one);
      if (since >= head) continue;
      const last = stale.at(-1);
      if (last && last.to + 1 === one.from && last.since === since) last.to = one.to;
      else stale.push({ ...one, since });
    }
    return stale;
  }

  /** @internal The newest messages of a log that ends at `head`, for persistence; `undefined` while they have a gap. */
  kept(head: number): KeptMessages | undefined {
    const last = this.stretches.at(-1);
    if (!last || last.to < head || this.known(last) < head) return undefined;
    const all = this.messages.filter((one) => one.seq >= last.from);
    const messages = all.slice(-KEPT_MAX);
    while (messages.reduce((size, one) => size + one.body.length, 0) > KEPT_BYTES_MAX) messages.shift();
    const [first] = messages;
    if (!first || messages.some((one) => this.waiting.get(one.seq)?.size)) return undefined;
    return { epoch: this.epoch, oldest: this.oldest, from: first === all[0] ? last.from : first.seq, to: last.to, messages: messages.map(storedOf) };
  }

  /** @internal Restores persisted messages. */
  restore({ epoch, oldest, from, to, messages, isAnnotated }: KeptMessages): void {
    this.enter(epoch);
    this.keepFrom(oldest);
    // An older SDK passes on the annotations that it has found in the store, without updating them.
    this.take(messages.map(({ annotations, ...one }) => derive({ ...one, ...(isAnnotated && annotations && { annotations }) }, epoch)));
    this.hold({ from, to, since: to });
  }

  /** @internal Applies retention: drops the entries before `oldest`. */
  keepFrom(oldest: number): void {
    if (oldest <= this.oldest) return;
    this.oldest = oldest;
    this.stretches = this.within(oldest);
    this.drop((seq) => seq < oldest);
  }

  private enter(epoch: number): void {
    if (epoch === this.epoch) return;
    this.epoch = epoch;
    this.oldest = 1;
    this.stretches = [];
    this.skips = [];
    this.runs = [];
    this.indexed.clear();
    this.drop(() => true);
  }

  private drop(isDropped: (seq: number) => boolean): void {
    for (const all of [this.held, this.waiting]) for (const seq of all.keys()) if (isDropped(seq)) all.delete(seq);
    this.isSorted = false;
  }

  /** Up to where the changes of a stretch are known: those in entries that are held without a gap are. */
  private known(of: Stretch): number {
    let known = of.since;
    for (const one of this.stretches) if (one.from <= known + 1 && known < one.to) known = one.to;
    return known;
  }

  /** Copies of the stretches, cut to a range. */
  private within(from: number, to = Number.POSITIVE_INFINITY): Stretch[] {
    return this.stretches.map((one) => ({ ...one, from: Math.max(one.from, from), to: Math.min(one.to, to) })).filter((one) => one.from <= one.to);
  }

  /** Holds a stretch. Where it lies over others, the later `since` counts. */
  private hold({ from, to, since }: Stretch): void {
    if (from > to) return;
    const parts: Stretch[] = [];
    const add = (one: Stretch): void => {
      const last = parts.at(-1);
      const known = Math.max(one.since, one.to);
      // The changes that the earlier one lacks are those that the later one holds.
      if (last && last.to + 1 === one.from && known === Math.max(one.to, last.since)) Object.assign(last, { to: one.to, since: known });
      else parts.push(one);
    };
    for (const one of this.within(0, from - 1)) add(one);
    for (const one of this.within(from, to)) {
      if (from < one.from) add({ from, to: one.from - 1, since });
      add({ ...one, since: Math.max(one.since, since) });
      from = one.to + 1;
    }
    if (from <= to) add({ from, to, since });
    for (const one of this.within(to + 1)) add(one);
    this.stretches = parts;
  }

  private take(entries: Entry[]): Entry[] {
    this.isSorted = false;
    for (const one of entries) {
      if (one.target > 0 && one.hole === 'retention') this.keepFrom(one.target + 1);
      if (this.isRemoved(this.epoch, one.target || one.seq)) continue;
      if (one.target > 0) {
        const waiting = this.waiting.get(one.target) ?? new Map<number, Entry>();
        // A publication supersedes the one before it. An unloaded message would otherwise collect one per second.
        const earlier = waiting.get(one.version);
        const supersedes = earlier && isPublication(earlier) && isPublication(one) && waiting.delete(earlier.seq);
        this.waiting.set(one.target, waiting.set(one.seq, supersedes ? { ...one, version: earlier.version } : one));
        this.catchUp(one.target);
      } else if (one.kind === 'message') {
        const held = this.held.get(one.seq);
        const isNewer = !held || held.version < one.version || (held.version === one.version && held.expansionElsewhere && !one.expansionElsewhere);
        if (isNewer && !(held && isGone(held) && !isGone(one))) this.held.set(one.seq, one);
        else if (held?.hole === 'none' && held.version === one.version && one.annotations && !held.annotations)
          this.held.set(one.seq, derive({ ...held, annotations: one.annotations }, this.epoch));
        this.catchUp(one.seq);
      }
    }
    return entries;
  }

  /** Makes the changes to a message whose turn it is. */
  private catchUp(target: number): void {
    let held = this.held.get(target);
    const waiting = this.waiting.get(target);
    if (!held || !waiting) return;
    for (const [seq, change] of [...waiting].sort(([one], [other]) => one - other)) {
      if (held.version < change.version) return;
      waiting.delete(seq);
      if (held.version < seq) {
        held = derive(changed(held, change), this.epoch);
        this.held.set(target, held);
      }
    }
  }
}

/** The number of entries that two ranges share. */
const overlap = (one: Range, other: Range): number => Math.max(0, Math.min(one.to, other.to) - Math.max(one.from, other.from) + 1);

const isGone = (one: Entry): boolean => one.hole !== 'none' && one.hole !== 'no_permission';

/** Applies a change to a copy of a message (SPEC.md section 5.2). */
function changed(message: StoredEntry, change: Entry): StoredEntry {
  const held = { ...message, version: change.seq, expansion: new Map(message.expansion) };
  if (change.hole !== 'none') {
    held.hole = change.hole;
    held.body = new Uint8Array();
    held.expansion.clear();
    held.expansionElsewhere = false;
    delete held.annotations;
    const { uncounted, targets } = held.qualities ?? NO_QUALITIES;
    held.qualities = qualitiesOf({ uncounted, targets });
  }
  if (held.hole !== 'none') return held;
  if (change.kind === 'modification' || isPublication(change)) {
    const attachments = held.annotations?.attachments;
    held.annotations = attachments ? { editedMs: 0, reactions: [], revision: 0, cleared: 0, ...change.annotations, attachments } : change.annotations;
  }
  if (change.kind === 'modification') {
    held.body = change.body;
    const { mention_all, mentioned_roles, mentioned_user_groups, mentioned_users } = change.qualities ?? NO_QUALITIES;
    held.qualities = qualitiesOf({ ...held.qualities, mention_all, mentioned_roles, mentioned_user_groups, mentioned_users });
  }
  for (const [key, value] of change.expansion) held.expansion.set(key, value);
  for (const key of change.removed) held.expansion.delete(key);
  return held;
}
