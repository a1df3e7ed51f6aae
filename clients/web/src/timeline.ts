// The client's copy of a channel: current messages, unloaded ranges and possibly stale ranges (SPEC.md sections 5.2 and 5.3).

import type { CachedMessages } from './cache.ts';
import { stable } from './collections.ts';
import type { VersionedExpansion } from './history.ts';
import { type Annotations, DEFAULT_QUALITIES, derive, type Entry, entriesOf, isGone, isPublication, qualitiesOf, type StoredEntry, storedOf } from './model.ts';
import type { Skip } from './receiver.ts';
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
export interface LoadedRange extends Range {
  since: number;
}

const BLOCK_ENTRIES = 300;
/** Limits of a channel's offline cache: messages, and bytes of their bodies. */
const CACHED_MAX = 100;
const CACHED_BYTES_MAX = 300_000;
/** A hot channel adds two gaps a second. Beyond this number, messages are evicted. */
const GAPS_MAX = 40;
/** Eviction spares this many messages on either side of the focus, and twice as many at the end. That is several screens. */
const EVICTION_MARGIN = 100;
/** The smallest window that holds the messages that eviction retains. */
export const WINDOW_MIN = 4 * EVICTION_MARGIN;
/** The most skipped runs that are remembered. A forgotten one is a gap again. */
const RUNS_MAX = 100;
const NO_ANNOTATIONS: Annotations = { editedMs: 0, reactions: [], revision: 0, cleared: 0 };

/** The messages of one channel. */
export class Timeline {
  epoch = 1;
  /** The oldest retained sequence number. */
  oldest = 1;
  private ranges: LoadedRange[] = [];
  /** The gaps as of the last skip. */
  private skips: Gap[] = [];
  /** Disjoint ranges of changes, removed messages, and replies that no chat shows. They are not gaps, but their changes are unknown. */
  private runs: Range[] = [];
  private bySeq = new Map<number, Entry>();
  /** Messages that an index has supplied. They get changes like any other, but are in `messages` only once their range is loaded. */
  private indexed = new Set<number>();
  private pendingChanges = new Map<number, Map<number, Entry>>();
  private sorted: Entry[] = [];
  private isSorted = true;

  /** @internal Messages for which `isRemoved` holds are never held; their positions count as loaded. */
  constructor(private readonly isRemoved: (epoch: number, seq: number) => boolean = () => false) {}

  /** @internal Drops held messages that have been removed since; returns whether there were any. */
  prune(): boolean {
    const before = this.bySeq.size;
    this.drop((seq) => this.isRemoved(this.epoch, seq));
    return this.bySeq.size < before;
  }

  /** @internal Applies consecutive entries from a subscription. */
  follow(epoch: number, prev: number, entries: Entry[]): void {
    this.enterEpoch(epoch);
    const last = this.applyEntries(entries).at(-1)?.seq ?? prev;
    this.addRange({ from: prev + 1, to: last, since: last });
  }

  /** @internal Applies a skip: messages that were current stay so, except the changed ones. */
  skip(epoch: number, { from, to, messages, changed, revalidate }: Omit<Skip, 'reason'>): void {
    this.enterEpoch(epoch);
    if (!revalidate) {
      const unchanged = [...changed, from].flatMap((next, index) => this.within((changed[index - 1] ?? 0) + 1, next - 1));
      for (const range of unchanged.filter((range) => this.currentUpTo(range) >= from - 1)) this.addRange({ ...range, since: to });
    }
    this.skips.push({ from, to, skipped: messages });
    this.skips = this.gaps(to);
  }

  /** @internal Bounds the memory in a hot channel: unloads the contiguous parts that are far from the message `focus` and from the end. */
  evict(head: number, focus: number): boolean {
    const gaps = this.gaps(head);
    if (gaps.length <= GAPS_MAX) return false;
    const seqs = this.messages.map((entry) => entry.seq);
    const index = seqs.filter((seq) => seq < focus).length;
    const retained = [...seqs.slice(Math.max(0, index - EVICTION_MARGIN), index + EVICTION_MARGIN), ...seqs.slice(-2 * EVICTION_MARGIN)];
    let from = 0;
    for (const gap of gaps) {
      const stays = (range: Range): boolean => range.to < from || range.from > gap.from;
      if (!retained.some((seq) => from <= seq && seq < gap.from)) [this.ranges, this.runs] = [this.ranges.filter(stays), this.runs.filter(stays)];
      from = gap.to;
    }
    for (const seq of seqs) if (!this.isLoaded(seq)) this.skips.push({ from: seq, to: seq, skipped: 1 });
    this.skips = this.gaps(head);
    this.drop((seq) => !this.isLoaded(seq) && !this.indexed.has(seq));
    return true;
  }

  /** @internal Unloads all but the newest messages and those around `focus`, `window` in total. It works in steps, so that most changes unload nothing. */
  trim(window: number, focus: number): boolean {
    if (this.bySeq.size <= window + EVICTION_MARGIN || this.messages.length <= window) return false;
    const seqs = this.messages.map((entry) => entry.seq);
    const [newest, around] = [seqs.length - 2 * EVICTION_MARGIN, window - 2 * EVICTION_MARGIN];
    const first = Math.max(0, Math.min(seqs.filter((seq) => seq < focus).length - (around >> 1), newest - around));
    const [from = 0, after = 0, tail = 0] = [seqs[first], seqs[first + around], seqs[newest]];
    // The entries that make a range current may be among the unloaded ones.
    this.ranges = this.ranges.map((range) => ({ ...range, since: this.currentUpTo(range) }));
    this.ranges = after < tail ? [...this.within(from, after - 1), ...this.within(tail)] : this.within(from);
    this.runs = this.runs.filter((range) => range.from >= from && (range.to < after || range.from >= tail));
    this.drop((seq) => !this.isLoaded(seq) && !this.indexed.has(seq));
    return true;
  }

  /** @internal Applies messages from an index, which do not cover the entries between them. */
  addIndexed(epoch: number, entries: Entry[]): void {
    if (epoch < this.epoch) return;
    this.enterEpoch(epoch);
    for (const { seq } of this.applyEntries(entries)) this.indexed.add(seq);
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
  filter(test: (entry: Entry) => boolean): Entry[] {
    return [...this.bySeq.values()].filter(test).sort((a, b) => a.seq - b.seq);
  }

  /** @internal Applies a page of history. `anchor` is that of a request that skips runs. */
  page(response: Page, anchor = 0, isForward = false): void {
    this.enterEpoch(response.epoch);
    const last = this.applyEntries(entriesOf(response)).at(-1);
    if (last) this.addRange({ from: Number(response.prev) + 1, to: last.seq, since: Number(response.head) });
    const [after, to] = isForward ? [anchor, Number(response.prev)] : [last?.seq ?? 0, anchor - 1];
    const run = { from: after + 1, to: Math.min(to, Number(response.head)) };
    if (anchor && run.from <= run.to) this.runs = [...this.runs.filter((range) => !overlap(range, run)), run].slice(-RUNS_MAX);
    this.truncateBefore(Number(response.oldest));
  }

  /** @internal Applies all changes to the loaded parts of a range after its `since`. */
  changes(range: LoadedRange, response: Pick<Page, 'epoch' | 'entries' | 'head' | 'oldest'>): void {
    if (response.epoch !== this.epoch) return;
    this.applyEntries(entriesOf(response).filter((entry) => this.isLoaded(entry.seq)));
    for (const part of this.within(range.from, range.to)) this.addRange({ ...part, since: Number(response.head) });
    this.truncateBefore(Number(response.oldest));
  }

  /** @internal Applies new copies of loaded messages. */
  refetched(epoch: number, copies: Entry[]): void {
    if (epoch === this.epoch) this.applyEntries(copies.filter((entry) => this.isLoaded(entry.seq)));
  }

  /** @internal Applies block versions, which show where a range has changed after its `since`. */
  versions(range: LoadedRange, response: Versions): void {
    if (response.epoch !== this.epoch) return;
    const to = Math.min(range.to, Number(response.through));
    for (let from = range.from; from <= to;) {
      const block = Math.floor((from - 1) / BLOCK_ENTRIES);
      const end = Math.min(to, (block + 1) * BLOCK_ENTRIES);
      const version = response.versions[response.blocks.indexOf(BigInt(block))] ?? 0;
      for (const part of this.within(from, end)) {
        const currentUpTo = this.currentUpTo(part);
        if (currentUpTo >= range.since && version <= currentUpTo) this.addRange({ ...part, since: Math.max(currentUpTo, Number(response.head)) });
      }
      from = end + 1;
    }
    this.truncateBefore(Number(response.oldest));
  }

  /** @internal Completes the extensions of a message. Returns `false` if they are older than the message, and must be read again. */
  complete(seq: number, { expansion, version }: VersionedExpansion): boolean {
    const current = this.bySeq.get(seq);
    if (!current?.expansionElsewhere) return true;
    if (version < current.version) return false;
    this.bySeq.set(seq, derive({ ...current, expansion, expansionElsewhere: false }, this.epoch));
    this.isSorted = false;
    return true;
  }

  /** The loaded messages, oldest first. The array keeps its identity until they change. */
  get messages(): Entry[] {
    if (this.isSorted) return this.sorted;
    const current = this.filter(({ seq }) => !this.indexed.has(seq) || this.isLoaded(seq));
    this.sorted = stable(this.sorted, current);
    this.isSorted = true;
    return this.sorted;
  }

  /** The message at a sequence number, if it is loaded. */
  get(seq: number): Entry | undefined {
    return this.bySeq.get(seq);
  }

  /** Whether an entry of any type is loaded. */
  isLoaded(seq: number): boolean {
    return this.ranges.some((range) => range.from <= seq && seq <= range.to);
  }

  /** Whether an entry needs no loading: it is loaded, or lies in a known run of changes and removed messages. */
  isCovered(seq: number): boolean {
    return this.isLoaded(seq) || this.runs.some((range) => range.from <= seq && seq <= range.to);
  }

  /** The unloaded ranges of a log that ends at `head`, without the known runs of changes and removed messages. */
  gaps(head: number): Gap[] {
    const gaps: Gap[] = [];
    const add = (from: number, to: number): void => {
      if (from > to) return;
      const gap: Gap = { from, to };
      for (const item of this.skips) {
        if (item.skipped === undefined || !overlap(gap, item)) continue;
        // None of the skipped messages is in a run.
        const share = overlap(gap, item) / this.runs.reduce((size, run) => size - overlap(run, item), item.to - item.from + 1);
        gap.skipped = (gap.skipped ?? 0) + Math.round(item.skipped * share);
      }
      gaps.push(gap);
    };
    let from = this.oldest;
    for (const range of [...this.ranges, ...this.runs].sort((a, b) => a.from - b.from)) {
      add(from, range.from - 1);
      from = Math.max(from, range.to + 1);
    }
    add(from, head);
    return gaps;
  }

  /** @internal The possibly stale ranges of a log that ends at `head`. */
  stale(head: number): LoadedRange[] {
    const stale: LoadedRange[] = [];
    for (const range of this.ranges) {
      const since = this.currentUpTo(range);
      if (since >= head) continue;
      const last = stale.at(-1);
      if (last && last.to + 1 === range.from && last.since === since) last.to = range.to;
      else stale.push({ ...range, since });
    }
    return stale;
  }

  /** @internal The newest messages of a log that ends at `head`, for persistence; `undefined` while they have a gap. */
  toCached(head: number): CachedMessages | undefined {
    const last = this.ranges.at(-1);
    if (!last || last.to < head || this.currentUpTo(last) < head) return undefined;
    const all = this.messages.filter((entry) => entry.seq >= last.from);
    const messages = all.slice(-CACHED_MAX);
    while (messages.reduce((size, entry) => size + entry.body.length, 0) > CACHED_BYTES_MAX) messages.shift();
    const [first] = messages;
    if (messages.some((entry) => this.pendingChanges.get(entry.seq)?.size)) return undefined;
    return { epoch: this.epoch, oldest: this.oldest, from: first && first !== all[0] ? first.seq : last.from, to: last.to, messages: messages.map(storedOf) };
  }

  /** @internal Restores persisted messages. */
  restore({ epoch, oldest, from, to, messages, isAnnotated }: CachedMessages): void {
    this.enterEpoch(epoch);
    this.truncateBefore(oldest);
    // An older SDK passes on the annotations that it has found in the store, without updating them.
    this.applyEntries(messages.map(({ annotations, ...item }) => derive({ ...item, ...(isAnnotated && annotations && { annotations }) }, epoch)));
    this.addRange({ from, to, since: to });
  }

  /** @internal Applies retention: drops the entries before `oldest`. */
  truncateBefore(oldest: number): void {
    if (oldest <= this.oldest) return;
    this.oldest = oldest;
    this.ranges = this.within(oldest);
    this.drop((seq) => seq < oldest);
  }

  private enterEpoch(epoch: number): void {
    if (epoch === this.epoch) return;
    this.epoch = epoch;
    this.oldest = 1;
    this.ranges = [];
    this.skips = [];
    this.runs = [];
    this.indexed.clear();
    this.drop(() => true);
  }

  private drop(isDropped: (seq: number) => boolean): void {
    for (const all of [this.bySeq, this.pendingChanges]) for (const seq of all.keys()) if (isDropped(seq)) all.delete(seq);
    this.isSorted = false;
  }

  /** The seq up to which a range's changes are known, including those in contiguous loaded entries. */
  private currentUpTo(range: LoadedRange): number {
    let currentUpTo = range.since;
    for (const range of this.ranges) if (range.from <= currentUpTo + 1 && currentUpTo < range.to) currentUpTo = range.to;
    return currentUpTo;
  }

  /** Copies of the loaded ranges, clipped to `from` and `to`. */
  private within(from: number, to = Number.POSITIVE_INFINITY): LoadedRange[] {
    return this.ranges.map((range) => ({ ...range, from: Math.max(range.from, from), to: Math.min(range.to, to) })).filter((item) => item.from <= item.to);
  }

  /** Adds a loaded range. Where it overlaps others, the later `since` wins. */
  private addRange({ from, to, since }: LoadedRange): void {
    if (from > to) return;
    const parts: LoadedRange[] = [];
    const add = (range: LoadedRange): void => {
      const last = parts.at(-1);
      const currentUpTo = Math.max(range.since, range.to);
      // The changes that the earlier one lacks are those that the later one holds.
      if (last && last.to + 1 === range.from && currentUpTo === Math.max(range.to, last.since)) Object.assign(last, { to: range.to, since: currentUpTo });
      else parts.push(range);
    };
    for (const range of this.within(0, from - 1)) add(range);
    for (const range of this.within(from, to)) {
      if (from < range.from) add({ from, to: range.from - 1, since });
      add({ ...range, since: Math.max(range.since, since) });
      from = range.to + 1;
    }
    if (from <= to) add({ from, to, since });
    for (const range of this.within(to + 1)) add(range);
    this.ranges = parts;
  }

  private applyEntries(entries: Entry[]): Entry[] {
    this.isSorted = false;
    for (const entry of entries) {
      if (entry.target > 0 && entry.hole === 'retention') this.truncateBefore(entry.target + 1);
      if (this.isRemoved(this.epoch, entry.target || entry.seq)) continue;
      if (entry.target > 0) {
        const pending = this.pendingChanges.get(entry.target) ?? new Map<number, Entry>();
        // A publication supersedes the one before it. An unloaded message would otherwise collect one per second.
        const earlier = pending.get(entry.version);
        const supersedes = earlier && isPublication(earlier) && isPublication(entry) && pending.delete(earlier.seq);
        this.pendingChanges.set(entry.target, pending.set(entry.seq, supersedes ? { ...entry, version: earlier.version } : entry));
        this.applyPendingChanges(entry.target);
      } else if (entry.kind === 'message') {
        const current = this.bySeq.get(entry.seq);
        const isNewer =
          !current || current.version < entry.version || (current.version === entry.version && current.expansionElsewhere && !entry.expansionElsewhere);
        if (isNewer && !(current && isGone(current) && !isGone(entry))) this.bySeq.set(entry.seq, entry);
        else if (current?.hole === entry.hole && current.version === entry.version && entry.annotations && !current.annotations)
          this.bySeq.set(entry.seq, derive({ ...current, annotations: entry.annotations }, this.epoch));
        this.applyPendingChanges(entry.seq);
      }
    }
    return entries;
  }

  /** Applies a message's buffered changes in version order. */
  private applyPendingChanges(target: number): void {
    let current = this.bySeq.get(target);
    const pending = this.pendingChanges.get(target);
    if (!current || !pending) return;
    for (const [seq, change] of [...pending].sort(([a], [b]) => a - b)) {
      if (current.version < change.version) return;
      pending.delete(seq);
      if (current.version < seq) {
        current = derive(changed(current, change), this.epoch);
        this.bySeq.set(target, current);
      }
    }
  }
}

/** The number of entries that two ranges share. */
const overlap = (a: Range, b: Range): number => Math.max(0, Math.min(a.to, b.to) - Math.max(a.from, b.from) + 1);

/** Applies a change to a copy of a message (SPEC.md section 5.2). */
function changed(message: StoredEntry, change: Entry): StoredEntry {
  const current = { ...message, version: change.seq, expansion: new Map(message.expansion) };
  if (change.hole !== 'none') {
    current.hole = change.hole;
    current.body = new Uint8Array();
    current.expansion.clear();
    current.expansionElsewhere = false;
    delete current.annotations;
    // A removed root keeps its summary, which publications still update. With a hole, only its sender and id identify one (AN-5.15-M5).
    const replies = (change.kind === 'expansion' && !change.senderNumber && !change.key ? change : message).annotations?.replies;
    if (replies) current.annotations = { ...NO_ANNOTATIONS, replies };
    const { uncounted, targets } = current.qualities ?? DEFAULT_QUALITIES;
    current.qualities = qualitiesOf({ uncounted, targets });
  }
  if (current.hole !== 'none') return current;
  if (change.kind === 'modification' || isPublication(change)) {
    const attachments = current.annotations?.attachments;
    current.annotations = attachments ? { ...NO_ANNOTATIONS, ...change.annotations, attachments } : change.annotations;
  }
  if (change.kind === 'modification') {
    // A superseded edit may lack its body, which a later one supplies.
    if (change.body.length > 0 || (change.annotations?.editedMs ?? 0) <= change.at) current.body = change.body;
    const { mention_all, mentioned_roles, mentioned_user_groups, mentioned_users } = change.qualities ?? DEFAULT_QUALITIES;
    current.qualities = qualitiesOf({ ...current.qualities, mention_all, mentioned_roles, mentioned_user_groups, mentioned_users });
  }
  for (const [key, value] of change.expansion) current.expansion.set(key, value);
  for (const key of change.removed) current.expansion.delete(key);
  return current;
}
