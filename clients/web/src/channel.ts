// A live view of a channel: its newest messages, older ones loaded on demand, and pending sends.
import { abortable, type BoundCall, type CallOptions } from './abort.ts';
import { name as checkName, ensure, guard } from './arguments.ts';
import { loadCached, prune, retainCached, saveCached } from './cache.ts';
import type { ChatOptions, LoadOptions } from './chat.ts';
import type { Client } from './client.ts';
import { notify, stable } from './collections.ts';
import { codeName, ThrongError } from './errors.ts';
import { changes, expansion, SEQS_MAX } from './history.ts';
import { type Body, type ChannelId, type Entry, entriesOf, isGone, isOnlyInThread, isShown, type Position } from './model.ts';
import type { Original, OriginalsRequest } from './originals.ts';
import type { SendOutcome } from './outbox.ts';
import { Quotes } from './quotes.ts';
import { ReactionState, type ShownReaction } from './reactionState.ts';
import { reactionChange } from './reactions.ts';
import { ReadPosition } from './readPosition.ts';
import type { FollowEvent, Skip } from './receiver.ts';
import { RemovedMessages } from './removedMessages.ts';
import { type Audience, TYPING, TYPING_EVERY_MS, Typists } from './signals.ts';
import { CHANNEL_REJECTING, CHANNEL_THROWING } from './signatures.ts';
import type { Outgoing } from './store.ts';
import type { MessageList } from './threads.ts';
import { type Gap, type LoadedRange, Timeline } from './timeline.ts';
import type { Direction } from './wire/schema.ts';
import { change, extension, type ModifyOptions, type SendOptions, type SendResult } from './writes.ts';

/** A client that has missed more entries restarts at the head (SPEC.md section 6.7). */
const CATCH_UP_MAX = 300;
const PAGE_SIZE = 60;
/** The pages that one load reads to find a message with content, unless the view is empty. An older edge skips no runs. */
const PAGES_MAX = 20;
/** How often an expansion is read if its message changes meanwhile. */
const EXPANSION_READS_MAX = 3;
/** The interval of cache writes. After a crash, the next page fetches the rest from the cluster. */
const SAVE_INTERVAL_MS = 10_000;
/** While entries are skipped, stale messages are refetched after this time and up to as much jitter: all viewers get the same skips. */
const REFRESH_EVERY_MS = 1_000;

/** A live view of a channel, for a UI. Messages are named by their `seq` or their position. Each array keeps its identity until it changes. */
export class Channel {
  readonly timeline: Timeline = new Timeline((epoch, seq) => this.removed.has(epoch, seq));
  /** @internal */
  readonly removed: RemovedMessages;
  /** @internal */
  readonly position: ReadPosition;
  /** @internal */
  readonly typingState: Typists;
  /** @internal */
  readonly reactionState: ReactionState;
  /** @internal The open threads and lists of pins. */
  readonly lists = new Set<MessageList>();
  /** The sequence number of the last known entry. */
  head = 0;
  /** The last entry when the subscription last started. Missed entries arrive up to it, unless the last ones are targeted at others. */
  expected = 0;
  /** The reason why the channel cannot be read, if any. */
  error: ThrongError | undefined;
  /**
   * The seq of a message on screen, or `Infinity` at the end. The messages around it are never evicted, and in a hot channel are refreshed first.
   * Loading a page moves it there.
   */
  focus = Number.POSITIVE_INFINITY;
  /** The open chats and lists, and the channel itself between `open` and `close`. */
  private readonly holders = new Map<object, ChatOptions>();
  /** Whether the timeline's runs may hold replies. */
  private hasSkippedReplies = false;
  private filtered: { messages: Entry[]; outgoing: Outgoing[] } = { messages: [], outgoing: [] };
  private knownGaps: Gap[] = [];
  /** The user's stored messages that the subscription has not reached. */
  private acked: number[] = [];
  private pending: Outgoing[] = [];
  /** The pending messages that listeners were last notified of. */
  private notified = this.pending;
  private readonly listeners = new Set<() => void>();
  private readonly quotes: Quotes;
  private stop: (() => void) | undefined;
  private loading: Promise<number[]> | undefined;
  /** The pages in flight. Eviction waits for them: it would drop the buffered changes that they may lack. */
  private pages = 0;
  private prev = 0;
  private isRefreshing = false;
  private isFilling = false;
  /** Whether there was a skip since the last pause of `refresh`. */
  private isHot = false;
  /** Whether quotes and messages may have changes that are not known. */
  private mustRevalidate = false;
  private isSaveScheduled = false;

  /** @internal */
  constructor(
    private readonly client: Client,
    readonly group: string,
    readonly name: string,
  ) {
    guard(this, CHANNEL_THROWING, CHANNEL_REJECTING);
    this.removed = new RemovedMessages(client, this.channelId, () => {
      void prune(client.store, [group, name], this.removed);
      // Any channel of the group may show the messages as quotes.
      for (const channel of [...client.channels.values()]) if (channel.group === group) channel.prune();
    });
    this.position = new ReadPosition(client, this.channelId);
    this.typingState = new Typists(client.host, () => this.notify());
    this.reactionState = new ReactionState(client, this.channelId, this.timeline, () => this.notify());
    const read = async ({ channel, epoch, seqs }: OriginalsRequest): Promise<Entry[]> => {
      const { removed } = client.channel(group, channel);
      return entriesOf(await removed.load(client.request('ReadMessages', { group, channel, epoch, seqs }, Number.POSITIVE_INFINITY)));
    };
    const isRemoved = ({ channel, epoch, seq }: Original): boolean => client.channel(group, channel).removed.has(epoch, seq);
    this.quotes = new Quotes(name, this.timeline, read, isRemoved, () => this.notifyAndSave());
  }

  private get channelId(): ChannelId {
    return { group: this.group, channel: this.name };
  }

  /** The message of {@link error}. */
  get closed(): string | undefined {
    return this.error?.message;
  }

  /** The loaded messages in their current state, oldest first. */
  get messages(): readonly Entry[] {
    return this.timeline.messages;
  }

  /** {@link messages} and {@link outgoing} as a chat with `hideReplies` has them. */
  get withoutReplies(): { readonly messages: readonly Entry[]; readonly outgoing: readonly Outgoing[] } {
    const messages = this.messages.filter((entry) => !isOnlyInThread(entry));
    const outgoing = this.outgoing.filter((message) => !(message.thread && message.uncounted));
    this.filtered = { messages: stable(this.filtered.messages, messages), outgoing: stable(this.filtered.outgoing, outgoing) };
    return this.filtered;
  }

  /** The other users who are typing; {@link audience} counts those beyond three. A user leaves it after about 5 s, or with a message. */
  get typingUsers(): readonly string[] {
    return this.audience.typists;
  }

  /** The typists and the number of viewers. It keeps its identity until it changes. */
  get audience(): Audience {
    return this.typingState.audience;
  }

  /** Registers a listener for changes to the messages, reactions, quotes, gaps, pending messages, audience and error. Returns a function that removes it. */
  on(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Subscribes and loads the newest messages. Messages from the store are shown first. Calls are not counted; those of {@link Client.chat} are. */
  open(): void {
    this.retain(this);
  }

  /** @internal */
  retain(holder: object, { allowSkip = true, hideReplies, window }: ChatOptions = {}): void {
    this.holders.set(holder, { allowSkip, hideReplies, window });
    if (this.hasSkippedReplies && !hideReplies) {
      this.hasSkippedReplies = false;
      this.timeline.dropRuns();
      queueMicrotask(() => this.notify());
    }
    try {
      this.checkNames();
    } catch (error) {
      // An invalid name in the next `Authenticate` would close the client.
      this.error ??= error as ThrongError;
      return queueMicrotask(() => this.notify());
    }
    const { error } = this;
    if (this.stop && !error && allowSkip) return void this.fill();
    // A refused page sets the error and leaves the subscription.
    this.stop?.();
    this.error = undefined;
    let isStopped = false;
    this.stop = () => {
      isStopped = true;
    };
    void this.restoreCached().then(() => {
      if (!isStopped) this.subscribe();
    });
    if (error) this.notify();
  }

  private get hidesReplies(): boolean {
    return this.holders.size > 0 && [...this.holders.values()].every((holder) => holder.hideReplies);
  }

  /** @internal Holds the messages of a thread or the pinned ones. */
  addIndexed(epoch: number, entries: Entry[]): void {
    if (epoch > this.timeline.epoch) this.head = 0;
    this.timeline.addIndexed(epoch, entries);
    this.delivered(entries);
    this.notifyAndSave();
  }

  private checkNames(): void {
    checkName(this.group, 'group');
    checkName(this.name, 'channel');
  }

  private subscribe(): void {
    const from = this.head > 0 ? { epoch: this.timeline.epoch, seq: this.prev } : undefined;
    let isStopped = false;
    let isFirst = !from;
    const afterHiddenSet = (action: () => void): void => this.removed.whenKnown(() => isStopped || action());
    const stop = this.client.subscriptions.add(this.group, this.name, from, CATCH_UP_MAX, {
      allowSkip: [...this.holders.values()].every((holder) => holder.allowSkip),
      audience: true,
      subscribing: () => this.revalidate(),
      begun: (position) =>
        afterHiddenSet(() => {
          this.prev = position.seq;
          if (isFirst) void this.closeGap(position.seq);
          isFirst = false;
        }),
      subscribed: (head) => {
        this.expected = head;
        this.reactionState.resubscribed(head);
        for (const list of this.lists) list.reread();
      },
      told: (event, epoch) => afterHiddenSet(() => this.applyEvent(event, epoch)),
      skipped: () => afterHiddenSet(() => void this.resumeAtHead()),
      missed: (after, head) => afterHiddenSet(() => void (head - after > CATCH_UP_MAX ? this.resumeAtHead() : this.catchUp(after, head))),
    });
    this.stop = () => {
      isStopped = true;
      stop();
    };
    // A refresh stops when the channel is closed, and may have left stale messages.
    void (from ? this.refresh() : this.load(0)).then(() => this.fill());
  }

  /** Finds messages that were removed while the channel was not followed: a subscription that resumes reports none of them. */
  private revalidate(): void {
    this.removed.hold();
    if (this.head === 0) return;
    // The smallest response that names the oldest entry.
    const { epoch } = this.timeline;
    const { head } = this;
    this.client.request('ReadVersions', { ...this.channelId, epoch, from: head, to: head, since: head }).then(
      ({ oldest }) => this.removed.add(epoch, Number(oldest)),
      // The subscription reports a channel that is closed or rebuilt.
      () => {},
    );
  }

  /** Drops removed messages from the timeline and from quotes. */
  private prune(): void {
    const { timeline, removed } = this;
    const isCut = this.head > 0 && timeline.epoch === removed.epoch && timeline.oldest < removed.oldest;
    if ([isCut, timeline.prune(), this.quotes.prune()].includes(true)) this.notifyAndSave();
  }

  /** @internal */
  clientClosed(reason: string): void {
    this.error ??= new ThrongError('closed', reason);
    this.notify();
  }

  /** Whether the channel is subscribed. */
  get isOpen(): boolean {
    return this.stop !== undefined;
  }

  /** Undoes {@link open}: unsubscribes, unless a chat is open. Loaded messages are kept. */
  close(): void {
    this.release(this);
  }

  /** @internal */
  release(holder: object): void {
    this.holders.delete(holder);
    if (this.lists.delete(holder as MessageList) && this.lists.size === 0) {
      this.timeline.dropIndexed();
      this.quotes.evicted();
    }
    if (this.holders.size > 0) return;
    this.unsubscribe();
    void this.position.report();
    this.saveToCache();
  }

  private unsubscribe(): void {
    this.stop?.();
    this.stop = undefined;
    this.typingState.setAudience();
  }

  /** The message that `of` quotes; `undefined` if it is unavailable to the user or not loaded yet. */
  original(entry: Entry): Entry | undefined {
    return this.quotes.of(entry);
  }

  /** The reactions to one of `messages`, with the user's own state and pending calls. The array keeps its identity until it or the message changes. */
  reactions(entry: Entry): readonly ShownReaction[] {
    return this.reactionState.shownFor(entry);
  }

  /** The pending messages of this channel. */
  get outgoing(): Outgoing[] {
    const current = this.client.outbox.all.filter((message) => message.group === this.group && message.channel === this.name);
    this.pending = stable(this.pending, current);
    return this.pending;
  }

  /** @internal */
  outgoingChanged(): void {
    if (this.listeners.size === 0 || this.notified === this.outgoing) return;
    this.notified = this.pending;
    this.notify();
  }

  /** @internal The cluster has stored a message of the user. If its entry is skipped, a page must replace the pending message. */
  acknowledged(seq: number): void {
    this.acked.push(seq);
    this.loadAcked();
  }

  private loadAcked(): void {
    for (const seq of this.acked.splice(0)) {
      if (seq > this.prev) this.acked.push(seq);
      else void this.load(seq + 1, 'Before', 1, false);
    }
  }

  /** Loads the messages before a sequence number. Resolves when they are in the timeline, or {@link error} is set. */
  older(before: number, options?: CallOptions): Promise<void> {
    this.focus = before;
    return abortable(options?.signal, () => this.load(before));
  }

  /** Loads the messages after a sequence number, to fill a gap before newer loaded messages. */
  newer(after: number, options?: CallOptions): Promise<void> {
    this.focus = after;
    return abortable(options?.signal, () => this.load(after, 'After'));
  }

  /** Loads a page at the newer end of a gap, by default the first one: for scrolling up. Does nothing if there is no gap. */
  async loadOlder({ gap = this.gaps[0], signal }: LoadOptions = {}): Promise<void> {
    if (gap) await this.older(gap.to + 1, { signal });
  }

  /** Loads a page at the older end of a gap, by default the first one: for scrolling down. Does nothing if there is no gap. */
  async loadNewer({ gap = this.gaps[0], signal }: LoadOptions = {}): Promise<void> {
    if (gap) await this.newer(gap.from - 1, { signal });
  }

  /** Loads the key-value extensions and reactions of a message with `expansionElsewhere` into the timeline. */
  async loadExpansion(message: number | Position, options?: CallOptions): Promise<void> {
    const target = this.positionOf(message);
    for (let reads = 0; reads < EXPANSION_READS_MAX; reads += 1) {
      const result = await expansion(this.client, this.channelId, target, options);
      if (target.epoch !== this.timeline.epoch || this.timeline.complete(target.seq, result)) return this.notifyAndSave();
    }
    throw new ThrongError('overloaded', 'the message changes faster than its expansion can be read', true);
  }

  /** The unloaded ranges that may hold messages, oldest first. */
  get gaps(): Gap[] {
    this.knownGaps = stable(this.knownGaps, this.timeline.gaps(this.head), (a, b) => a.from === b.from && a.to === b.to);
    return this.knownGaps;
  }

  /**
   * Sends a message. Resolves with the outcome once the cluster has stored or refused it; there is no timeout.
   * On a closed client it never settles, and the message waits in the store for the next client.
   * A refused message stays in {@link outgoing} until {@link Outbox.again} or {@link Outbox.discard}.
   */
  async send(body: Body, options: SendOptions = {}): Promise<SendOutcome> {
    this.checkNames();
    return abortable(options.signal, () => this.client.outbox.add(this.channelId, body, options));
  }

  /** Sends a message like {@link Client.send}: a refusal rejects, and drops the message. */
  sendOrThrow(body: Body, options?: SendOptions): Promise<SendResult> {
    return this.client.send(this.group, this.name, body, options);
  }

  /** Edits a message. */
  modify = async (message: number | Position, body: Body, options?: ModifyOptions): Promise<void> => {
    await this.client.modify(this.group, this.name, this.positionOf(message), body, options);
  };

  /** Recalls (unsends) a message. */
  recall: BoundCall<number | Position> = async (message: number | Position, options?: CallOptions) => {
    await this.client.recall(this.group, this.name, this.positionOf(message), options);
  };

  /** Deletes a message for everyone. Requires the permission `delete_messages`. */
  async delete(message: number | Position, options?: CallOptions): Promise<void> {
    await this.client.delete(this.group, this.name, this.positionOf(message), options);
  }

  /** Sets key-value extensions of a message; an `undefined` value removes its key. */
  async expand(message: number | Position, keys: Record<string, string | undefined>, options?: CallOptions): Promise<void> {
    await this.client.expand(this.group, this.name, this.positionOf(message), keys, options);
  }

  /** Adds the user's reaction to a message. {@link reactions} shows it at once, and undoes that if the call fails. */
  addReaction(message: number | Position, reaction: string, options?: CallOptions): Promise<void> {
    return this.client.addReaction(this.group, this.name, this.positionOf(message), reaction, options);
  }

  /** Removes the user's reaction from a message. */
  removeReaction(message: number | Position, reaction: string, options?: CallOptions): Promise<void> {
    return this.client.removeReaction(this.group, this.name, this.positionOf(message), reaction, options);
  }

  /** Removes a reaction of all users. Requires the permission `delete_messages`. */
  clearReaction(message: number | Position, reaction: string, options?: CallOptions): Promise<void> {
    return this.client.clearReaction(this.group, this.name, this.positionOf(message), reaction, options);
  }

  /** @deprecated Stores the reaction as an extension key, of which a message has at most 300. Use {@link addReaction}. */
  async react(message: number | Position, reaction: string, isSet = true, options?: CallOptions): Promise<void> {
    const fields = () => extension(reactionChange(reaction, this.client.user, isSet ? 'last' : undefined));
    await change(this.client, this.channelId, this.positionOf(message), fields, options);
  }

  /** @deprecated Removes only a reaction that {@link react} has stored. Use {@link removeReaction}. */
  unreact(message: number | Position, reaction: string, options?: CallOptions): Promise<void> {
    return this.react(message, reaction, false, options);
  }

  /** Hides messages for this user, permanently and on all devices. */
  async hide(messages: readonly (number | Position)[], options?: CallOptions): Promise<void> {
    const [{ epoch }, all] = [this.positionOf(messages[0] ?? 0), messages.map((message) => this.positionOf(message))];
    ensure(
      all.every((position) => position.epoch === epoch),
      'messages',
      'of one epoch',
    );
    await this.removed.hide(
      epoch,
      all.map(({ seq }) => seq),
      options,
    );
  }

  /** Advances the user's read position to an entry. */
  read(message: number | Position): void {
    const { epoch, seq } = this.positionOf(message);
    this.position.advance(epoch, seq);
  }

  /** Sends a typing indicator, at most once every 3 s. */
  typing(): void {
    if (performance.now() - this.typingState.typedAt < TYPING_EVERY_MS) return;
    this.typingState.typedAt = performance.now();
    this.client.signal(this.group, this.name, TYPING).catch(() => {});
  }

  /** Returns the user's draft, saved on any device. */
  draft(options?: CallOptions): Promise<string> {
    return this.client.draft(this.group, this.name, options);
  }

  /** Saves the user's draft; an empty text clears it. The last call wins. */
  keepDraft(text: string, options?: CallOptions): Promise<void> {
    return this.client.keepDraft(this.group, this.name, text, options);
  }

  private positionOf(message: number | Position): Position {
    return typeof message === 'number' ? { epoch: this.timeline.epoch, seq: message } : message;
  }

  /** Restores the messages that an earlier page has cached. */
  private async restoreCached(): Promise<void> {
    if (this.head > 0) return;
    const before = await loadCached(this.client.store, this.group, this.name);
    if (!before || this.head > 0) return;
    this.timeline.restore(before);
    this.reactionState.lacksAnnotations ||= !before.isAnnotated;
    this.head = this.prev = before.to;
    this.delivered(this.timeline.messages);
    this.notifyAndSave();
  }

  /** @internal */
  saveToCache(): void {
    const { group, name } = this;
    const current = this.timeline.toCached(this.head);
    // An inaccessible channel leaves the cache. So does one that ends in a run, which may have deleted the stored messages.
    if ((this.error && this.error.code !== 'closed') || current?.messages.every(isGone))
      void retainCached(this.client.store, (...item) => item[0] !== group || item[1] !== name);
    else if (current) void saveCached(this.client.store, [group, name], { ...current, isAnnotated: !this.reactionState.lacksAnnotations });
  }

  /** The edge may read the first page before the subscription begins at `seq`: neither has the entries in between. */
  private async closeGap(seq: number): Promise<void> {
    await this.loading?.catch(() => {});
    if (!this.error && seq >= this.timeline.oldest && !this.timeline.isCovered(seq)) await this.load(0);
  }

  /** Resumes at the head after a long absence, and revalidates the older messages. */
  private async resumeAtHead(): Promise<void> {
    await this.load(0);
    this.mustRevalidate = true;
    await this.refresh();
    await this.fill();
  }

  /** Loads the entries that were missed in a short absence, oldest first. */
  private async catchUp(after: number, head: number): Promise<void> {
    for (let seq = after; seq < head;) {
      const next = Math.max(seq + 1, this.timeline.oldest);
      const seqs = await this.loadPage(next - 1, 'After', head - seq, false);
      seq = seqs.at(-1) ?? (this.timeline.isLoaded(next) ? next : head);
    }
    await this.refresh();
    await this.fill();
  }

  /** Pages backwards while a chat has nothing to show, however many changes or placeholders follow the last message. */
  private async fill(): Promise<void> {
    const isEmpty = ([holder, { hideReplies }]: [object, ChatOptions]): boolean =>
      !this.lists.has(holder as MessageList) && !(hideReplies ? this.withoutReplies : this).messages.some(isShown);
    if (this.isFilling) return;
    this.isFilling = true;
    for (let last: Gap | undefined; [...this.holders].some(isEmpty);) {
      const gap = this.gaps.at(-1);
      if (!gap || gap.to === last?.to) break;
      last = gap;
      await this.load(gap.to + 1);
    }
    this.isFilling = false;
  }

  /** Refetches stale messages and quotes, one request at a time, and paced while entries are skipped. */
  private async refresh(): Promise<void> {
    if (this.isRefreshing) return;
    this.isRefreshing = true;
    const { timeline } = this;
    try {
      while (this.stop && (this.mustRevalidate || timeline.stale(this.prev).length > 0)) {
        if (this.isHot) {
          this.isHot = false;
          await new Promise<void>((resolve) => this.client.host.after(REFRESH_EVERY_MS * (1 + Math.random()), resolve));
        }
        if (this.mustRevalidate) {
          this.mustRevalidate = false;
          this.quotes.invalidate();
          await this.readVersions();
        }
        await this.readChanges();
        this.notifyAndSave();
      }
    } catch {
      // The user has lost access, which the subscription reports, or the log was rebuilt.
    }
    this.isRefreshing = false;
  }

  /** Revalidates all stale ranges with one request, unless one request for changes covers them. */
  private async readVersions(): Promise<void> {
    const stale = this.timeline.stale(this.prev);
    const from = stale[0]?.from ?? 0;
    const to = stale.at(-1)?.to ?? 0;
    if (to - from < SEQS_MAX) return;
    const since = Math.min(...stale.map((range) => range.since));
    const versions = await this.client.request('ReadVersions', { ...this.channelId, epoch: this.timeline.epoch, from, to, since }, Number.POSITIVE_INFINITY);
    for (const range of stale) this.timeline.versions(range, versions);
  }

  /** Refetches the stale messages that fit into one request with those next to the focus. */
  private async readChanges(): Promise<void> {
    const stale = this.timeline.stale(this.prev);
    const nearest = stale.find((range) => range.to >= this.focus) ?? stale.at(-1);
    if (!nearest) return;
    const to = Math.min(nearest.to, Math.max(nearest.from, this.focus) + SEQS_MAX / 2);
    const parts = stale.filter((range) => range.from <= to && range.to > to - SEQS_MAX);
    const from = Math.max((parts[0] as LoadedRange).from, to - SEQS_MAX + 1);
    const since = Math.min(...parts.map((range) => range.since));
    const page = await changes(this.client, this.channelId, this.positionOf(from), to, since, Number.POSITIVE_INFINITY);
    this.timeline.changes({ from, to, since }, page);
    this.reactionState.applied(entriesOf(page), true);
  }

  /** Loads a page, from 0 the newest, and then full ones until it finds a message with content: a page may hold only changes and placeholders. */
  private async load(from: number, direction: Direction = 'Before', pagesMax = PAGES_MAX, maySkip = true): Promise<void> {
    const isFound = (entry: Entry | undefined): unknown => entry && isShown(entry) && !(this.hidesReplies && isOnlyInThread(entry));
    for (let pages = 0, anchor = from; pages < pagesMax; pages += 1) {
      const seqs = await this.loadPage(anchor, direction, pages ? SEQS_MAX : PAGE_SIZE, maySkip);
      anchor = seqs.at(direction === 'Before' ? 0 : -1) ?? 0;
      if (!anchor || seqs.some((seq) => isFound(this.timeline.get(seq))) || (direction === 'After' && anchor >= this.head)) return;
    }
  }

  /** Returns the seqs that it has loaded. One page at a time, since the page in flight may cover the next request. */
  private async loadPage(from: number, direction: Direction, limit: number, maySkip: boolean): Promise<number[]> {
    await this.loading?.catch(() => {});
    const next = direction === 'Before' ? from - 1 : from + 1;
    // An inaccessible channel refuses every request.
    if (from > 0 && (this.error || next < this.timeline.oldest || (maySkip ? this.timeline.isCovered(next) : this.timeline.isLoaded(next)))) return [];
    this.pages += 1;
    this.loading = (async () => {
      const isBackward = from > 0 && direction === 'Before';
      const skips = from > 0 && maySkip;
      const request = {
        ...this.channelId,
        anchor: from,
        direction,
        limit,
        skip_publications: isBackward,
        skip_replies: skips && this.hidesReplies,
        skip_removed: skips,
        skip_superseded: true,
      };
      const page = await this.removed.load(this.client.request('History', request, Number.POSITIVE_INFINITY));
      // A chat that shows replies may have opened meanwhile. For it, the skipped range stays a gap.
      this.timeline.page(page, !request.skip_replies || this.hidesReplies ? from : 0, !isBackward);
      this.hasSkippedReplies ||= request.skip_replies;
      this.head = Math.max(this.head, Number(page.head));
      // The user can read no earlier message.
      if (isBackward && !request.skip_replies && page.entries.length === 0) this.timeline.truncateBefore(from);
      this.delivered(entriesOf(page));
      // The page may lack changes that were skipped.
      if (page.head < this.prev) void this.refresh();
      this.notifyAndSave();
      return page.entries.map(({ seq }) => Number(seq));
    })();
    try {
      return await this.loading;
    } catch (error) {
      // Closing the client is not an error of the channel.
      if ((error as ThrongError).code !== 'closed') {
        this.error = error as ThrongError;
        this.notifyAndSave();
      }
      return [];
    } finally {
      this.pages -= 1;
      if (this.applyWindow()) this.notify();
    }
  }

  /** Returns whether it has unloaded messages. An open thread or list of pins needs the messages that were delivered to it. */
  private applyWindow(): boolean {
    const window = Math.max(0, ...[...this.holders.values()].map((holder) => holder.window ?? 0));
    if (!window || this.pages || this.lists.size > 0 || !this.timeline.trim(window, this.focus)) return false;
    this.quotes.evicted();
    return true;
  }

  private applyEvent(event: FollowEvent, epoch: number): void {
    if ('entries' in event) {
      const { entries } = event;
      const prev = this.prev || (entries[0] as Entry).seq - 1;
      this.timeline.follow(epoch, prev, entries);
      this.prev = (entries.at(-1) as Entry).seq;
      this.head = Math.max(this.head, this.prev);
      this.delivered(entries);
      for (const entry of entries) if (entry.kind === 'message') this.typingState.remove(entry.sender);
      for (const list of this.lists) list.onLiveEntries(entries);
    } else if ('skip' in event) this.applySkip(epoch, event.skip as Skip);
    else if ('reset' in event) this.resetTo(event.reset);
    else if ('gone' in event) this.timeline.truncateBefore(event.gone + 1);
    else {
      this.error = new ThrongError(codeName(event.ended), event.message || 'you have no access to this channel');
      this.unsubscribe();
    }
    if ('reset' in event || 'gone' in event) for (const list of this.lists) list.reread('skip' in event);
    this.applyWindow();
    this.loadAcked();
    this.notifyAndSave();
  }

  private applySkip(epoch: number, skip: Skip): void {
    this.timeline.skip(epoch, skip);
    this.prev = skip.to;
    this.head = Math.max(this.head, this.prev);
    if (!this.pages && this.timeline.evict(this.head, this.focus)) this.quotes.evicted();
    // Entries are sure to follow only after `busy` and `overload`.
    if (skip.reason === 'slow' || skip.reason === 'other') void this.load(0, 'Before', 1);
    this.mustRevalidate ||= skip.revalidate || skip.changed.some((seq) => this.quotes.isOriginal(seq));
    this.isHot = true;
    void this.refresh();
  }

  private resetTo(position: Position): void {
    // Positions in another log do not apply to this one.
    if (position.epoch !== this.timeline.epoch) this.head = 0;
    this.prev = position.seq;
    this.timeline.follow(position.epoch, position.seq, []);
    void this.load(0).then(() => this.fill());
  }

  private delivered(entries: Entry[]): void {
    this.quotes.follow(entries);
    this.reactionState.applied(entries);
    const ids = entries.filter((entry) => entry.senderNumber === this.client.userNumber).map((entry) => entry.id);
    this.client.outbox.delivered(this.channelId, ids);
  }

  /** The timeline learns the oldest entry from pages and deliveries, `removed` from the list: each needs the other's. */
  private shareOldest(): void {
    const { timeline, removed } = this;
    if (timeline.epoch === removed.epoch) timeline.truncateBefore(removed.oldest);
    removed.add(timeline.epoch, timeline.oldest);
  }

  private notify(): void {
    this.typingState.deriveAudience(this.client.user, this.timeline);
    notify(this.listeners);
  }

  private notifyAndSave(): void {
    this.shareOldest();
    this.notify();
    if (this.isSaveScheduled) return;
    this.isSaveScheduled = true;
    this.client.host.after(SAVE_INTERVAL_MS, () => {
      this.isSaveScheduled = false;
      this.saveToCache();
    });
  }
}

guard(Channel.prototype, CHANNEL_THROWING, CHANNEL_REJECTING);
