// A live view of a channel: its newest messages, older ones loaded on demand, and pending sends.
import type { Client } from './client.ts';
import type { ThrongError } from './errors.ts';
import { keep, keepOnly, kept, prune } from './kept.ts';
import { type Entry, entry, type Position } from './model.ts';
import type { Original, Wanted } from './originals.ts';
import type { Draft, Fate } from './outbox.ts';
import { Quotes } from './quotes.ts';
import { reactionKey } from './reactions.ts';
import { ReadPosition } from './reading.ts';
import type { Told } from './receiving.ts';
import { Removed } from './removed.ts';
import type { Outgoing } from './store.ts';
import { type Range, type Stretch, Timeline } from './timeline.ts';
import { bytes } from './wire/flat.ts';
import type { KeptDraft, Page, Versions } from './wire/schema.ts';

/** A client that was away for more entries begins with the newest ones (SPEC.md section 6.7). */
const ABSENCE_MAX = 300;
const PAGE = 60;
/** `Changes` names at most so many entries. */
const CHANGES_MAX = 300;
/** `Hide` names at most so many messages. */
const HIDE_MAX = 300;
const DRAFT_BYTES_MAX = 4_096;
const TYPING_EVERY_MS = 3_000;
/** A page that ends without a word loses so much of what it keeps; the next one asks the cluster for it. */
const KEEP_EVERY_MS = 10_000;

/** A live view of a channel, for a UI. */
export class Channel {
  readonly timeline: Timeline = new Timeline((epoch, seq) => this.removed.has(epoch, seq));
  /** Messages that are hidden, or removed by retention. */
  readonly removed: Removed;
  /** The sequence number of the last known entry. */
  head = 0;
  /** The reason why the channel cannot be read, if any. */
  closed: string | undefined;
  private readonly listeners = new Set<() => void>();
  private readonly quotes: Quotes;
  private stop: (() => void) | undefined;
  private loading: Promise<void> | undefined;
  private prev = 0;
  private readonly position: ReadPosition;
  private typed = Number.NEGATIVE_INFINITY;
  private isKeeping = false;

  constructor(
    private readonly client: Client,
    readonly group: string,
    readonly name: string,
  ) {
    this.removed = new Removed(client, this.place, () => {
      void prune(client.store, [group, name], this.removed);
      client.prune(group);
    });
    this.position = new ReadPosition(client, this.place);
    const read = async ({ channel, epoch, seqs }: Wanted): Promise<Page> => {
      const { removed } = client.channel(group, channel);
      return removed.load(client.ask('ReadMessages', { group, channel, epoch, seqs: seqs.map(BigInt) }, Number.POSITIVE_INFINITY));
    };
    const isRemoved = ({ channel, epoch, seq }: Original): boolean => client.channel(group, channel).removed.has(epoch, seq);
    this.quotes = new Quotes(name, this.timeline, read, isRemoved, () => this.tell());
  }

  private get place(): { group: string; channel: string } {
    return { group: this.group, channel: this.name };
  }

  /** Registers a listener for changes to the messages. Returns a function that removes it. */
  on(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Subscribes and loads the newest messages. Messages from the store are shown first. */
  open(): void {
    if (this.stop) return;
    this.closed = undefined;
    let isOver = false;
    this.stop = () => {
      isOver = true;
    };
    void this.restore().then(() => {
      if (!isOver) this.follow();
    });
  }

  private follow(): void {
    const from = this.head > 0 ? { epoch: this.timeline.epoch, seq: this.prev } : undefined;
    let isOver = false;
    const inTurn = (action: () => void): void => this.removed.whenKnown(() => isOver || action());
    const stop = this.client.subscribe(this.group, this.name, from, ABSENCE_MAX, {
      subscribing: () => this.revalidate(),
      begun: (at) =>
        inTurn(() => {
          this.prev = at.seq;
          if (!from) void this.closeGap(at.seq);
        }),
      told: (one, epoch) => inTurn(() => this.take(one, epoch)),
      skipped: () => inTurn(() => void this.comeBack()),
    });
    this.stop = () => {
      isOver = true;
      stop();
    };
    if (!from) void this.newest();
  }

  /** Finds messages that were removed while the channel was not followed: a subscription that resumes reports none of them. */
  private revalidate(): void {
    this.removed.hold();
    if (this.head === 0) return;
    // The smallest response that names the oldest entry.
    const [epoch, head] = [this.timeline.epoch, BigInt(this.head)];
    this.client.ask<Versions>('ReadVersions', { ...this.place, epoch, from: head, to: head, since: head }).then(
      ({ oldest }) => this.removed.add(epoch, Number(oldest)),
      // The subscription reports a channel that is closed or rebuilt.
      () => {},
    );
  }

  /** Drops removed messages from the timeline and from quotes. */
  prune(): void {
    const { timeline, removed } = this;
    const isCut = this.head > 0 && timeline.epoch === removed.epoch && timeline.oldest < removed.oldest;
    if ([isCut, timeline.prune(), this.quotes.prune()].includes(true)) this.tell();
  }

  get isOpen(): boolean {
    return this.stop !== undefined;
  }

  /** Unsubscribes. Loaded messages are kept. */
  close(): void {
    this.stop?.();
    this.stop = undefined;
    void this.position.report();
    void this.keep();
  }

  /** The message that `of` quotes; `undefined` if it is unavailable to the user or not loaded yet. */
  original(of: Entry): Entry | undefined {
    return this.quotes.of(of);
  }

  /** The pending messages of this channel. */
  get outgoing(): Outgoing[] {
    return this.client.outbox.all.filter((one) => one.group === this.group && one.channel === this.name);
  }

  /** Loads the messages before a sequence number. Resolves when they are in the timeline. */
  older(before: number): Promise<void> {
    return this.load(before);
  }

  /** Loads the messages after a sequence number, to fill a gap before newer loaded messages. */
  newer(after: number): Promise<void> {
    return this.load(after, 'After');
  }

  /** The unloaded ranges, oldest first. */
  get gaps(): Range[] {
    return this.timeline.gaps(this.head);
  }

  /** Sends a message. Resolves with the outcome once the cluster has stored or refused it; there is no timeout. */
  send(text: string | Uint8Array, draft: Draft = {}): Promise<Fate> {
    return this.client.outbox.add(this.group, this.name, typeof text === 'string' ? bytes(text) : text, draft);
  }

  /** Edits a message. */
  modify = (seq: number, text: string): Promise<void> => this.change(seq, 2, { body: bytes(text) });
  /** Recalls a message. */
  recall = (seq: number): Promise<void> => this.change(seq, 3, {});

  /** Sets key-value extensions of a message; an `undefined` value removes its key. */
  expand(seq: number, keys: Record<string, string | undefined>): Promise<void> {
    const set = Object.entries(keys).filter((one): one is [string, string] => one[1] !== undefined);
    const removed = Object.keys(keys).filter((key) => keys[key] === undefined);
    return this.change(seq, 5, { keys: set.map(([key]) => key), values: set.map(([, value]) => value), removed });
  }

  /** Adds or removes the user's reaction to a message. */
  react(seq: number, reaction: string, isSet: boolean): Promise<void> {
    return this.expand(seq, { [reactionKey(reaction, this.client.user)]: isSet ? '' : undefined });
  }

  /** Hides messages for this user, permanently and on all devices. */
  async hide(...seqs: number[]): Promise<void> {
    const { epoch } = this.timeline;
    const sorted = [...new Set(seqs)].sort((one, other) => one - other);
    for (let at = 0; at < sorted.length; at += HIDE_MAX) {
      const part = sorted.slice(at, at + HIDE_MAX);
      await this.client.ask('Hide', { ...this.place, epoch, seqs: part.map(BigInt) });
      this.removed.add(epoch, 1, part);
    }
  }

  /** Advances the user's read position to an entry. */
  read(seq: number): void {
    this.position.advance(this.timeline.epoch, seq);
  }

  /** Sends a typing indicator, at most once every few seconds. */
  typing(): void {
    if (performance.now() - this.typed < TYPING_EVERY_MS) return;
    this.typed = performance.now();
    this.client.signal(this.group, this.name, 'typing').catch(() => {});
  }

  /** Returns the user's draft, saved on any device. */
  async draft(): Promise<string> {
    return (this.client.settings.pending(this.key('draft')) as string | undefined) ?? this.storedDraft();
  }

  /** Saves the user's draft; an empty text clears it. The last call wins. */
  keepDraft(text: string): Promise<void> {
    const draft = bytes(text).slice(0, DRAFT_BYTES_MAX);
    const write = { value: new TextDecoder().decode(draft), fields: { ...this.place, change: 4, draft }, read: () => this.storedDraft() };
    return this.client.settings.set(this.key('draft'), write);
  }

  private async storedDraft(): Promise<string> {
    const { draft } = await this.client.ask<KeptDraft>('ReadDraft', this.place);
    return new TextDecoder().decode(draft);
  }

  private key(of: string | number): string {
    return `${this.group}\n${this.name}\n${of}`;
  }

  private async change(seq: number, kind: number, made: object): Promise<void> {
    const key = crypto.getRandomValues(new BigUint64Array(1))[0] as bigint;
    const first = BigInt(Math.round(this.client.now));
    const target = { epoch: this.timeline.epoch, target: BigInt(seq), kind };
    await this.client.askInOrder(this.key(seq), 'Change', { ...this.place, client_message_id: key, first_attempt_ms: first, ...target, ...made });
  }

  /** Begins with what an earlier page has kept. */
  private async restore(): Promise<void> {
    if (this.head > 0) return;
    const before = await kept(this.client.store, this.group, this.name);
    if (!before || this.head > 0) return;
    this.timeline.restore(before);
    this.head = this.prev = before.to;
    this.delivered(this.timeline.messages);
    this.tell();
  }

  private async keep(): Promise<void> {
    const { group, name } = this;
    // Nothing stays of a channel that is closed to the user.
    if (this.closed !== undefined) return keepOnly(this.client.store, (...one) => one[0] !== group || one[1] !== name);
    const now = this.timeline.kept(this.head);
    if (now) await keep(this.client.store, [group, name], now);
  }

  private newest(): Promise<void> {
    return this.load(0);
  }

  /** The edge may read the first page before the subscription begins at `seq`: neither has the entries in between. */
  private async closeGap(seq: number): Promise<void> {
    await this.loading?.catch(() => {});
    if (this.closed === undefined && seq >= this.timeline.oldest && !this.timeline.isLoaded(seq)) await this.newest();
  }

  /** Goes on at the head after a long absence, and learns what has changed in messages from before it. */
  private async comeBack(): Promise<void> {
    await this.newest();
    this.quotes.doubt();
    try {
      for (const one of this.timeline.stale(this.head)) await this.versions(one);
      for (let one = this.timeline.stale(this.head).at(-1); one; one = this.timeline.stale(this.head).at(-1)) await this.changes(one);
    } catch {
      // The channel is closed to the user, which is told, or its log is another one.
    }
    this.tell();
  }

  private async versions(of: Stretch): Promise<void> {
    if (of.to - of.from < CHANGES_MAX) return;
    const asked = { ...this.place, epoch: this.timeline.epoch, from: BigInt(of.from), to: BigInt(of.to), since: BigInt(of.since) };
    this.timeline.versions(of, await this.client.ask<Versions>('ReadVersions', asked, Number.POSITIVE_INFINITY));
  }

  private async changes(of: Stretch): Promise<void> {
    const part = { ...of, from: Math.max(of.from, of.to - CHANGES_MAX + 1) };
    const { epoch } = this.timeline;
    const to = BigInt(part.to);
    let first: Page | undefined;
    const entries: Page['entries'] = [];
    for (let from = BigInt(part.from); from <= to; ) {
      const asked = { ...this.place, epoch, from, to, since: BigInt(of.since) };
      const page = await this.client.ask<Page>('Changes', asked, Number.POSITIVE_INFINITY);
      first ??= page;
      const last = page.entries.at(-1);
      if (!last) break;
      entries.push(...page.entries);
      from = last.seq + 1n;
    }
    if (first) this.timeline.changes(part, { ...first, entries });
  }

  /** One page at a time: what is asked for meanwhile may be in it. */
  private async load(from: number, direction: 'Before' | 'After' = 'Before'): Promise<void> {
    await this.loading?.catch(() => {});
    const next = direction === 'Before' ? from - 1 : from + 1;
    // A channel that is closed to the user refuses everything.
    if (from > 0 && (this.closed !== undefined || next < this.timeline.oldest || this.timeline.isLoaded(next))) return;
    this.loading = (async () => {
      const asked = { ...this.place, anchor: BigInt(from), direction, limit: PAGE };
      const page = await this.removed.load(this.client.ask<Page>('History', asked, Number.POSITIVE_INFINITY));
      this.timeline.page(page);
      this.head = Math.max(this.head, Number(page.head));
      // Nothing before it is for the user.
      if (from > 0 && direction === 'Before' && page.entries.length === 0) this.timeline.keepFrom(from);
      this.delivered(page.entries.map(entry));
      this.tell();
    })();
    try {
      await this.loading;
    } catch (error) {
      const why = error as ThrongError;
      // Of a client that is closed this says nothing.
      if (why.code === 'closed') return;
      this.closed = why.message;
      this.tell();
    }
  }

  private take(told: Told, epoch: number): void {
    if ('entries' in told) {
      const { entries } = told;
      const prev = this.prev || (entries[0] as Entry).seq - 1;
      this.timeline.follow(epoch, prev, entries);
      this.prev = (entries.at(-1) as Entry).seq;
      this.head = Math.max(this.head, this.prev);
      this.delivered(entries);
    } else if ('reset' in told) this.begin(told.reset);
    else if ('gone' in told) this.timeline.keepFrom(told.gone + 1);
    else {
      this.closed = told.message || 'you have no access to this channel';
      this.stop?.();
      this.stop = undefined;
    }
    this.tell();
  }

  private begin(at: Position): void {
    // The places of another log say nothing of this one.
    if (at.epoch !== this.timeline.epoch) this.head = 0;
    this.prev = at.seq;
    this.timeline.follow(at.epoch, at.seq, []);
    void this.newest();
  }

  private delivered(entries: Entry[]): void {
    this.quotes.follow(entries);
    const own = entries.filter((one) => one.senderNumber === this.client.userNumber);
    this.client.outbox.delivered(own.map((one) => one.key));
  }

  /** The timeline learns the oldest entry from pages and deliveries, `removed` from the list: each needs the other's. */
  private shareOldest(): void {
    const { timeline, removed } = this;
    if (timeline.epoch === removed.epoch) timeline.keepFrom(removed.oldest);
    removed.add(timeline.epoch, timeline.oldest);
  }

  private tell(): void {
    this.shareOldest();
    for (const listener of this.listeners) listener();
    if (this.isKeeping) return;
    this.isKeeping = true;
    this.client.host.after(KEEP_EVERY_MS, () => {
      this.isKeeping = false;
      void this.keep();
    });
  }
}
