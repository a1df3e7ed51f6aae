// The reader's position in one channel: where the log opens, and which messages count as read.
import type { Channel, ListedChannel, Position } from '@throng/client';
import { AppError } from '../errors.ts';
import type { Kit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { isSameRoute, routeTo } from '../state/route.ts';
import { ChannelTable, perClient } from '../state/session.ts';
import { Store } from '../state/store.ts';
import { findUnreadStart, readOf, recordProgress } from '../state/unread.ts';

const BOOKMARKS_MAX = 200;
/** The room above a message that is scrolled to, which shows its context. */
export const CONTEXT_PX = 72;
/** The entries that are loaded before such a message. The first one has a byline, which would shift the rows below it. */
const CONTEXT_ENTRIES = 10;

/** A scroll position: the first message from `seq` on, `offset` pixels below the top of the viewport. Without an offset, the end. */
export interface ScrollAnchor extends Position {
  offset?: number;
}

/** A saved scroll position. Marking messages as unread starts a new generation, which voids it. */
type Bookmark = ScrollAnchor & { generation: number };

/** Where the user left each channel, unless that was the end. */
const bookmarks = perClient((kit) => new ChannelTable<Bookmark>(kit, 'sessionStorage', 'spots', BOOKMARKS_MAX, { seq: 0, offset: 0 }));

export interface ReaderState {
  /** The last scroll target. It is `undefined` until the list has the channel's read position, or is partial. */
  target?: ScrollAnchor;
  /** The "New" line is above the first unread message after this seq. */
  unreadLine?: number | undefined;
  /**
   * Why messages on screen do not count as read. The read position is a watermark, so after a `jump` it would cover unseen messages; that
   * ends when the first of them is shown. After the user has `marked` messages unread, it takes an explicit action.
   */
  hold?: 'jump' | 'marked' | undefined;
}

export class Reader {
  readonly state = new Store<ReaderState>({});
  /** Everything up to this seq is read. */
  read = Number.POSITIVE_INFINITY;
  private readonly channel: Channel;
  /** The row as of the last change of its log or its generation. */
  private base: ListedChannel | undefined;
  /** The read position when the channel was opened or marked as unread; `undefined` until it is known. */
  private startedAt: number | undefined;
  /** Where the user was before following links. */
  private origin: { anchor: Bookmark | undefined } | undefined;
  /** A link that waits for the read position. */
  private link: Position | undefined;
  private moves = 0;

  constructor(
    private readonly kit: Kit,
    private readonly conversation: ConversationId,
  ) {
    this.channel = kit.client.channel(conversation.group, conversation.channel);
  }

  private get row(): ListedChannel | undefined {
    const { list } = this.kit.client;
    const row = list.get(this.conversation.group, this.conversation.channel);
    // A placeholder has epoch 0, and no read position.
    return (list.isCurrent || list.isPartial) && !this.channel.error && row?.epoch ? row : undefined;
  }

  private update(fields: ReaderState): void {
    this.state.set({ ...this.state.get(), ...fields });
  }

  /** Follows the channel's row in the list, until the returned function is called. */
  watch(): () => void {
    this.sync();
    const stops = [this.kit.client.on('list', () => this.sync()), this.channel.on(() => this.sync())];
    return () => {
      for (const stop of stops) stop();
      this.report();
    };
  }

  private sync(): void {
    const { row, base } = this;
    const { isCurrent, isPartial } = this.kit.client.list;
    if (!row && !base) {
      // An outage withholds the read position, so the log opens at its end.
      if (!isPartial || this.head === 0 || this.state.get().target) return;
      this.update({ target: { epoch: this.epoch, seq: this.head } });
      if (this.link) void this.showMessage(this.link);
    } else if (!row) {
      if (!isCurrent && !isPartial) return;
      // The user has lost the channel, and starts anew if it comes back.
      this.base = this.startedAt = undefined;
      this.state.set({});
    } else if (row.epoch !== base?.epoch) {
      this.base = row;
      void this.start(row, !base && this.state.get().target !== undefined);
    } else if (row.generation > base.generation) {
      this.base = row;
      this.read = this.startedAt = row.read;
      this.update({ unreadLine: row.read, hold: 'marked' });
    } else {
      // "Mark read" in a menu, or another device, ends the hold.
      if (row.read > this.read && this.state.get().hold === 'marked') this.update({ hold: undefined });
      this.read = Math.max(this.read, row.read);
      if (readOf(this.kit, row) > row.read) this.record(row, readOf(this.kit, row));
    }
  }

  /** Sends the read position now, if the list lags behind it. The cluster then counts the rest. */
  private report(): void {
    const { row } = this;
    if (row && readOf(this.kit, row) > row.read)
      this.kit.client.markRead(row.group, row.channel, { epoch: row.epoch, seq: readOf(this.kit, row) }).catch(() => {});
  }

  /** Adopts the row's read position. A log that was placed without it stays where it is. */
  private async start(row: ListedChannel, isPositioned: boolean): Promise<void> {
    this.startedAt = undefined;
    // A reload may have interrupted the report.
    this.report();
    const read = await findUnreadStart(this.kit, row);
    if (this.base?.epoch !== row.epoch) return;
    // A later generation has set its own position.
    if (this.base === row) {
      this.read = this.startedAt = read;
      this.update({ unreadLine: read < row.head ? read : undefined, hold: isPositioned ? 'jump' : undefined });
    }
    if (this.link) void this.showMessage(this.link);
    else if (!isPositioned) this.resume(bookmarks(this.kit).get(this.conversation));
  }

  /** Goes to where the user was, or else to the first unread message or the end. */
  private resume(anchor: Bookmark | undefined): void {
    const { epoch, head, read } = this;
    if (anchor?.epoch === epoch && anchor.generation === this.base?.generation) void this.jump(anchor);
    else void this.move(read < head ? { epoch, seq: read + 1, offset: CONTEXT_PX } : { epoch, seq: head });
  }

  /** Moves to an anchor that may lie beyond unread messages. */
  private jump(to: ScrollAnchor): Promise<void> {
    return this.move(to, { hold: this.state.get().hold ?? 'jump' });
  }

  /** Loads the messages at an anchor and then shows them, unless another move has begun meanwhile. */
  private async move(to: ScrollAnchor, fields: ReaderState = {}): Promise<void> {
    const { channel } = this;
    const move = ++this.moves;
    const seq = Math.max(Math.min(to.seq, this.head), this.row?.oldest ?? 1);
    const isMissing = (): boolean => seq <= this.head && !channel.timeline.isCovered(seq);
    if (isMissing() && to.offset !== undefined) await channel.newer(Math.max(seq - CONTEXT_ENTRIES, this.row?.oldest ?? 1) - 1);
    if (isMissing()) await (to.offset === undefined ? channel.older(seq + 1) : channel.newer(seq - 1));
    // Stored messages may end just below the anchor, and a log that is scrolled to its end follows new messages.
    if (to.offset !== undefined && channel.head < this.head) await channel.newer(channel.head);
    if (move === this.moves) this.update({ ...fields, target: { ...to, seq } });
  }

  private get head(): number {
    return Math.max(this.channel.head, this.row?.head ?? 0);
  }

  private get epoch(): number {
    return this.base?.epoch ?? this.channel.timeline.epoch;
  }

  async showMessage(link: Position): Promise<void> {
    this.link = this.startedAt === undefined && (this.base || !this.state.get().target) ? link : undefined;
    if (this.link) return;
    this.origin ??= { anchor: bookmarks(this.kit).get(this.conversation) };
    const isInLog = link.epoch === this.epoch;
    await this.jump({ epoch: this.epoch, seq: isInLog ? link.seq : this.head, offset: CONTEXT_PX });
    if (this.channel.error) return;
    const loaded = isInLog ? this.channel.timeline.get(link.seq) : undefined;
    // History skips replies, and a push does not say that its message is one.
    const [entry] =
      loaded || !isInLog
        ? [loaded]
        : await this.kit.client.messages(this.conversation.group, this.conversation.channel, link.epoch, [link.seq]).catch(() => []);
    if (entry?.annotations?.threadRoot) {
      if (!isSameRoute(this.kit.route.get(), { ...this.conversation, message: link })) return;
      this.leaveMessage();
      this.kit.navigate(routeTo(this.conversation, entry), 'replace');
    } else if (!loaded || (loaded.uncounted && loaded.hole !== 'none')) this.kit.showError(new AppError(this.kit.t('That message is no longer available.')));
  }

  /** Undoes the jumps of {@link showMessage}, as for the browser's Back. */
  leaveMessage(): void {
    if (this.origin) this.resume(this.origin.anchor);
    this.origin = this.link = undefined;
  }

  showUnread(): void {
    void this.move({ epoch: this.epoch, seq: this.read + 1, offset: CONTEXT_PX }, { unreadLine: this.read, hold: undefined });
  }

  /** Loads skipped messages, and shows the first one in place of their row. */
  showSkipped(seq: number, offset: number): void {
    void this.move({ epoch: this.epoch, seq, offset });
  }

  /** Goes to the newest message, and so reads everything. */
  showEnd(): void {
    if (this.state.get().target) void this.move({ epoch: this.epoch, seq: this.head }, { hold: undefined });
  }

  /** Marks everything as read without moving. */
  readAll(): void {
    this.advance(this.head);
    this.update({ unreadLine: undefined, hold: undefined });
  }

  /** Records where the user is, for the next visit. */
  saveBookmark(anchor: ScrollAnchor | undefined): void {
    const next = anchor && this.base && this.state.get().hold !== 'marked' ? { ...anchor, generation: this.base.generation } : undefined;
    if (JSON.stringify(next) !== JSON.stringify(bookmarks(this.kit).get(this.conversation))) bookmarks(this.kit).set(this.conversation, next);
  }

  /** Moves the "New" line to the read position. */
  markUnreadLine(): void {
    const { unreadLine, hold } = this.state.get();
    if (!hold && unreadLine !== this.read) this.update({ unreadLine: this.read });
  }

  /** The user has the messages up to `seq` in view. `isContiguous` is whether no unread message lies above the viewport. */
  markSeen(seq: number, isContiguous: boolean): void {
    if (this.state.get().hold === 'jump' && isContiguous) this.update({ hold: undefined });
    if (!this.state.get().hold) this.advance(seq);
  }

  private advance(seq: number): void {
    const { row } = this;
    this.read = Math.max(this.read, seq);
    if (row?.epoch !== this.channel.timeline.epoch || seq <= readOf(this.kit, row)) return;
    // Publications of reaction counts extend the log but not the list. Every viewer would report each of them as read.
    if (readOf(this.kit, row) >= Math.max(row.head, this.channel.messages.at(-1)?.seq ?? 0)) return;
    this.channel.read(seq);
    this.record(row, seq);
  }

  private record(row: ListedChannel, seq: number): void {
    if (this.startedAt !== undefined) recordProgress(this.kit, row, this.startedAt, seq);
  }
}
