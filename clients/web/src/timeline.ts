// The client's copy of a channel: current messages, unloaded ranges and possibly stale ranges (SPEC.md sections 5.2 and 5.3).
import { stable } from './collections.ts';
import type { VersionedExpansion } from './history.ts';
import type { KeptMessages } from './kept.ts';
import { derive, type Entry, entriesOf, NO_QUALITIES, type StoredEntry, storedOf } from './model.ts';
import type { Deliver, Page, Qualities, Versions } from './wire/schema.ts';

/** An inclusive range of sequence numbers. */
export interface Range {
  from: number;
  to: number;
}

/** A range whose messages may have changed after the entry `since`. */
export interface Stretch extends Range {
  since: number;
}

const BLOCK_ENTRIES = 300;
/** A store keeps so many messages of a channel, and so much of what they say. */
const KEPT_MAX = 100;
const KEPT_BYTES_MAX = 300_000;

/** The messages of one channel. */
export class Timeline {
  epoch = 1;
  /** The oldest retained sequence number. */
  oldest = 1;
  private stretches: Stretch[] = [];
  private held = new Map<number, Entry>();
  private waiting = new Map<number, Map<number, Entry>>();
  private sorted: Entry[] = [];
  private isSorted = true;

  /** @internal Messages for which `isRemoved` holds are never held; their positions count as loaded. */
  constructor(private readonly isRemoved: (epoch: number, seq: number) => boolean = () => false) {}

  /** @internal Drops held messages that have been removed since; returns whether there were any. */
  prune(): boolean {
    const before = this.held.size;
    for (const all of [this.held, this.waiting]) for (const seq of all.keys()) if (this.isRemoved(this.epoch, seq)) all.delete(seq);
    this.isSorted = false;
    return this.held.size < before;
  }

  /** @internal Applies a delivery. */
  deliver(said: Pick<Deliver, 'epoch' | 'prev' | 'entries' | 'oldest'>): void {
    this.enter(said.epoch);
    const all = this.take(entriesOf(said));
    const last = all.at(-1)?.seq ?? 0;
    this.hold({ from: Number(said.prev) + 1, to: last, since: last });
    this.keepFrom(Number(said.oldest));
  }

  /** @internal Applies consecutive entries from a subscription. */
  follow(epoch: number, prev: number, entries: Entry[]): void {
    this.enter(epoch);
    const last = this.take(entries).at(-1)?.seq ?? prev;
    if (last > prev) this.hold({ from: prev + 1, to: last, since: last });
  }

  /** @internal Applies a page of history. */
  page(said: Page): void {
    this.enter(said.epoch);
    const last = this.take(entriesOf(said)).at(-1);
    if (last) this.hold({ from: Number(said.prev) + 1, to: last.seq, since: Number(said.head) });
    this.keepFrom(Number(said.oldest));
  }

  /** @internal Applies all changes to a range after its `since`. */
  changes(of: Stretch, said: Pick<Page, 'epoch' | 'entries' | 'head' | 'oldest'>): void {
    if (said.epoch !== this.epoch) return;
    this.take(entriesOf(said));
    this.hold({ ...of, since: Number(said.head) });
    this.keepFrom(Number(said.oldest));
  }

  /** @internal Applies block versions, which show where a range has changed after its `since`. */
  versions(of: Stretch, said: Versions): void {
    if (said.epoch !== this.epoch) return;
    const changed = new Map(said.blocks.map((block, place) => [Number(block), Number(said.versions[place])]));
    const to = Math.min(of.to, Number(said.through));
    for (let from = of.from; from <= to; ) {
      const block = Math.floor((from - 1) / BLOCK_ENTRIES);
      const end = Math.min(to, (block + 1) * BLOCK_ENTRIES);
      for (const part of this.within({ from, to: end })) {
        const known = this.known(part);
        if (known >= of.since && (changed.get(block) ?? 0) <= known) this.hold({ ...part, since: Math.max(known, Number(said.head)) });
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
    const now = [...this.held.values()].sort((one, other) => one.seq - other.seq);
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

  /** The unloaded ranges of a log that ends at `head`. */
  gaps(head: number): Range[] {
    const gaps: Range[] = [];
    let from = this.oldest;
    for (const one of this.stretches) {
      if (one.from > from) gaps.push({ from, to: one.from - 1 });
      from = one.to + 1;
    }
    if (from <= head) gaps.push({ from, to: head });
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
      else stale.push({ from: one.from, to: one.to, since });
    }
    return stale;
  }

  /** @internal The newest messages of a log that ends at `head`, for persistence; `undefined` while they have a gap. */
  kept(head: number): KeptMessages | undefined {
    const last = this.stretches.at(-1);
    if (!last || last.to < head || this.known(last) < head) return undefined;
    const all = this.messages.filter((one) => one.seq >= last.from);
    let [from, size] = [all.length, 0];
    while (from > 0 && all.length - from < KEPT_MAX) {
      size += (all[from - 1] as Entry).body.length;
      if (size > KEPT_BYTES_MAX) break;
      from -= 1;
    }
    const messages = all.slice(from);
    const [first] = messages;
    if (!first || messages.some((one) => this.waiting.get(one.seq)?.size)) return undefined;
    return { epoch: this.epoch, oldest: this.oldest, from: from === 0 ? last.from : first.seq, to: last.to, messages: messages.map(storedOf) };
  }

  /** @internal Restores persisted messages. */
  restore({ epoch, oldest, from, to, messages }: KeptMessages): void {
    this.enter(epoch);
    this.keepFrom(oldest);
    this.take(messages.map((one) => derive(one, epoch)));
    this.hold({ from, to, since: to });
  }

  /** @internal Applies retention: drops the entries before `oldest`. */
  keepFrom(oldest: number): void {
    if (oldest <= this.oldest) return;
    this.oldest = oldest;
    this.stretches = this.stretches.filter((one) => one.to >= oldest).map((one) => ({ ...one, from: Math.max(one.from, oldest) }));
    for (const all of [this.held, this.waiting]) for (const seq of all.keys()) if (seq < oldest) all.delete(seq);
    this.isSorted = false;
  }

  private enter(epoch: number): void {
    if (epoch === this.epoch) return;
    this.epoch = epoch;
    this.oldest = 1;
    this.stretches = [];
    this.held.clear();
    this.waiting.clear();
    this.isSorted = false;
  }

  /** Up to where the changes of a stretch are known: those in entries that are held without a gap are. */
  private known(of: Stretch): number {
    let known = of.since;
    for (const one of this.stretches) if (one.from <= known + 1 && known < one.to) known = one.to;
    return known;
  }

  private within(range: Range): Stretch[] {
    const parts = this.stretches.filter((one) => one.to >= range.from && one.from <= range.to);
    return parts.map((one) => ({ from: Math.max(one.from, range.from), to: Math.min(one.to, range.to), since: one.since }));
  }

  /** Holds a stretch. Where it lies over others, the later `since` counts. */
  private hold(added: Stretch): void {
    if (added.from > added.to) return;
    const edges = new Set([added.from, added.to + 1]);
    for (const one of this.stretches) edges.add(one.from).add(one.to + 1);
    const sorted = [...edges].sort((one, other) => one - other);
    const all = [...this.stretches, added];
    const parts: Stretch[] = [];
    sorted.slice(0, -1).forEach((from, place) => {
      const to = (sorted[place + 1] as number) - 1;
      const over = all.filter((one) => one.from <= from && to <= one.to);
      if (over.length === 0) return;
      const since = Math.max(...over.map((one) => one.since));
      const last = parts.at(-1);
      // The changes that the earlier one lacks are those that the later one holds.
      const isOne = last !== undefined && last.to + 1 === from && Math.max(since, to) === Math.max(to, last.since);
      if (isOne) Object.assign(last, { to, since: Math.max(since, to) });
      else parts.push({ from, to, since });
    });
    this.stretches = parts;
  }

  private take(entries: Entry[]): Entry[] {
    this.isSorted = false;
    for (const one of entries) {
      if (one.target > 0 && one.hole === 'retention') this.keepFrom(one.target + 1);
      if (this.isRemoved(this.epoch, one.target || one.seq)) continue;
      if (one.target > 0) {
        const waiting = this.waiting.get(one.target) ?? new Map<number, Entry>();
        this.waiting.set(one.target, waiting.set(one.seq, one));
        this.catchUp(one.target);
      } else if (one.kind === 'message') {
        const held = this.held.get(one.seq);
        const isNewer = !held || held.version < one.version || (held.version === one.version && held.expansionElsewhere && !one.expansionElsewhere);
        if (isNewer && !(held && isGone(held) && !isGone(one))) this.held.set(one.seq, one);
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
    for (const seq of [...waiting.keys()].sort((one, other) => one - other)) {
      const change = waiting.get(seq) as Entry;
      if (held.version < change.version) return;
      waiting.delete(seq);
      if (held.version < seq) {
        held = derive(changed(held, change), this.epoch);
        this.held.set(target, held);
      }
    }
  }
}

const isGone = (one: Entry): boolean => one.hole !== 'none' && one.hole !== 'no_permission';

/** Applies a change to a copy of a message (SPEC.md section 5.2). */
function changed(message: StoredEntry, change: Entry): StoredEntry {
  const held = { ...message, version: change.seq, expansion: new Map(message.expansion) };
  if (change.hole !== 'none') {
    held.hole = change.hole;
    held.body = new Uint8Array();
    held.expansion.clear();
    held.expansionElsewhere = false;
    held.qualities = only(held.qualities, (name) => name === 'uncounted' || name === 'targets');
  }
  if (held.hole !== 'none') return held;
  if (change.kind === 'modification') {
    held.body = change.body;
    const mentions = only(change.qualities, (name) => name.startsWith('mention'));
    held.qualities = joined(
      only(held.qualities, (name) => !name.startsWith('mention')),
      mentions,
    );
  }
  for (const [key, value] of change.expansion) held.expansion.set(key, value);
  for (const key of change.removed) held.expansion.delete(key);
  return held;
}

/** Some qualities; `null` where these say nothing. */
function only(said: Qualities | null, wanted: (name: string) => boolean): Qualities | null {
  const isSaid = (value: unknown): boolean => (Array.isArray(value) ? value.length > 0 : Boolean(value));
  const left = Object.entries(said ?? {}).filter(([name, value]) => wanted(name) && isSaid(value));
  return left.length > 0 ? { ...NO_QUALITIES, ...Object.fromEntries(left) } : null;
}

/** Both, of which each says something else. */
function joined(one: Qualities | null, mentions: Qualities | null): Qualities | null {
  if (!one || !mentions) return one ?? mentions;
  const { mention_all, mentioned_roles, mentioned_user_groups, mentioned_users } = mentions;
  return { ...one, mention_all, mentioned_roles, mentioned_user_groups, mentioned_users };
}
