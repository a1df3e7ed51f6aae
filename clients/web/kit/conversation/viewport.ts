// The scroll position of the log: placement, following new messages, loading history, and reporting what is in view.
import type { VirtualItem, Virtualizer } from '@tanstack/react-virtual';
import type { Channel, Client } from '@throng/client';
import { isInView } from '../state/focus.ts';
import { Store } from '../state/store.ts';
import { isCounted } from '../state/unread.ts';
import { CONTEXT_PX, type Reader, type ScrollAnchor } from './reader.ts';
import { indexAfter, type Row, type Segment } from './rows.ts';

/** Absorbs rounding at fractional zoom. Any more would undo the first steps of a slow scroll. */
const AT_END_PX = 2;
/** The next page is loaded this far from an end. */
const PREFETCH_PX = 1_100;
/** A channel counts as hot while one of this many last rows is a skip. That spans several notices. */
const HOT_ROWS = 100;
/** A catch-up ends after this long without a delivery: its last entries may be targeted at other users. */
const CATCH_UP_TIMEOUT_MS = 2_000;

export type List = Virtualizer<HTMLDivElement, HTMLDivElement>;

/** The log as it was last rendered. */
export interface Layout {
  element: HTMLElement;
  list: List;
  segment: Segment;
  target: ScrollAnchor | undefined;
}

export class Viewport {
  /** Whether the log is at its end and stays there. */
  readonly isFollowing = new Store(true);
  readonly hasUnreadAbove = new Store(false);
  /** The room above the row that was last scrolled to. */
  offset = CONTEXT_PX;
  /** The target that was last scrolled to. */
  private appliedTarget: ScrollAnchor | undefined;
  /** The last message that the user has had in view, or has chosen to skip. */
  private lastSeenSeq = Number.POSITIVE_INFINITY;
  /** Whether the user has seen the end since the "New" line was drawn. */
  private isCaughtUp = false;
  /** The message at which a burst has stopped the following, while it is in view. A burst's first entries arrive before its first skip. */
  private pausedAt: Row['key'] | undefined;
  private scrollTop = 0;
  /** The channel's head at the last sample, and since when it has stood there. */
  private progress = { head: 0, at: 0 };
  /** The row that the list is still scrolling to. The list knows it by its index, which changes when history arrives. */
  readonly scrollTarget = new Store<{ key: Row['key'] | undefined; index: number } | undefined>(undefined);

  constructor(
    private readonly client: Client,
    private readonly channel: Channel,
    private readonly reader: Reader,
  ) {}

  /** Reacts to a change of the target, the content or the size. */
  arrange(layout: Layout): void {
    const { target, segment } = layout;
    const scrollTarget = this.scrollTarget.get();
    if (target && target !== this.appliedTarget) this.scrollToAnchor(layout, target);
    else if (scrollTarget && segment.rows[scrollTarget.index]?.key !== scrollTarget.key)
      this.scrollToRow(
        layout,
        segment.rows.findIndex(({ key }) => key === scrollTarget.key),
        this.offset,
      );
    this.follow(layout);
    this.scrollTop = layout.element.scrollTop;
  }

  scrolled(element: HTMLElement): void {
    if (element.scrollTop < this.scrollTop && distanceToBottom(element) > AT_END_PX) this.isFollowing.set(false);
    this.scrollTop = element.scrollTop;
  }

  /** Whether entries that were missed before a reconnect are still arriving. */
  isCatchingUp(): boolean {
    const { head, expected } = this.channel;
    if (head !== this.progress.head) this.progress = { head, at: performance.now() };
    return head < expected && performance.now() < this.progress.at + CATCH_UP_TIMEOUT_MS;
  }

  /** Looks at the settled layout, once per frame. */
  sample({ element, list, segment: { rows, before, after }, target }: Layout): void {
    const { channel, reader } = this;
    const [top, bottom] = [element.scrollTop, element.scrollTop + element.clientHeight];
    const isAtEnd = distanceToBottom(element) <= AT_END_PX && !after;
    const visible = list.getVirtualItems().flatMap(({ index, start, end }) => {
      const row = rows[index];
      return row?.kind === 'message' && end > top && start < bottom ? { index, seq: row.entry.seq, start, end } : [];
    });
    const [first] = visible;
    const unread = indexAfter(rows, reader.read, (entry) => isCounted(entry, this.client));
    this.hasUnreadAbove.set(reader.read < (before?.to ?? 0) || (unread >= 0 && unread < (first?.index ?? rows.length)));
    if (isAtEnd) this.isFollowing.set(true);
    if (!target || target !== this.appliedTarget) return;

    if (before && top < PREFETCH_PX) void channel.loadOlder({ gap: before });
    if (after && distanceToBottom(element) < innerHeight + PREFETCH_PX) void channel.loadNewer({ gap: after });
    // On its way to a row, the list passes positions that the user has not chosen.
    if (this.scrollTarget.get()) return;
    if (this.isFollowing.get() || !visible.some(({ seq }) => seq === this.pausedAt)) this.pausedAt = undefined;
    if (this.isFollowing.get()) {
      channel.focus = Number.POSITIVE_INFINITY;
      reader.saveBookmark(undefined);
    } else if (first) {
      this.fillSkips(list, rows, top, bottom);
      channel.focus = first.seq;
      reader.saveBookmark({ epoch: target.epoch, seq: first.seq, offset: first.start - top });
    }

    // A backlog arrives in parts. Counting the first as seen would let the rest scroll it out of view.
    if (this.isFollowing.get() && this.isCatchingUp()) return;
    // Positions from an unmeasured row on are estimates.
    const measuredTo = Math.min(bottom + AT_END_PX, visible.find(({ seq }) => !list.itemSizeCache.has(seq))?.start ?? Number.POSITIVE_INFINITY);
    // The log may end with entries that are not messages, such as reactions.
    const last = isAtEnd ? channel.head : visible.findLast(({ end }) => end <= measuredTo)?.seq;
    if (last === undefined || !isInView(element)) return;
    this.lastSeenSeq = Math.max(this.lastSeenSeq, last);
    this.isCaughtUp ||= isAtEnd;
    reader.markSeen(last, !this.hasUnreadAbove.get());
  }

  /** Loads the skipped messages that the user is scrolling towards, from the near side. A skip in view waits for a click: filling it would move rows. */
  private fillSkips(list: List, rows: Row[], top: number, bottom: number): void {
    const skips = rows.flatMap((row, index) => {
      const item = list.measurementsCache[index];
      return row.kind === 'skip' && item ? { gaps: row.gaps, start: item.start, end: item.end } : [];
    });
    const above = skips.findLast(({ end }) => end <= top);
    const below = skips.find(({ start }) => start >= bottom);
    if (above && top - above.end < PREFETCH_PX) void this.channel.loadOlder({ gap: above.gaps.at(-1) });
    if (below && below.start - bottom < PREFETCH_PX) void this.channel.loadNewer({ gap: below.gaps[0] });
  }

  private scrollToAnchor(layout: Layout, to: ScrollAnchor): void {
    const index = to.offset === undefined ? -1 : indexAfter(layout.segment.rows, to.seq - 1);
    this.appliedTarget = to;
    this.pausedAt = undefined;
    this.lastSeenSeq = Math.max(this.reader.read, index < 0 ? to.seq : 0);
    this.isFollowing.set(index < 0);
    this.scrollTarget.set(undefined);
    if (index < 0) layout.list.scrollToEnd();
    else this.scrollToRow(layout, index, to.offset ?? 0);
  }

  /** Follows new messages, but never moves a selected one. Unless the user is watching a hot channel, it never scrolls an unseen one out of view. */
  private follow(layout: Layout): void {
    const { element, list } = layout;
    const { rows, after } = layout.segment;
    const unseen = indexAfter(rows, this.lastSeenSeq, (entry) => isCounted(entry, this.client));
    // With a high allowed rate, one notice has more than `HOT_ROWS` rows.
    const recent = Math.min(rows.length - HOT_ROWS, unseen < 0 ? rows.length : unseen - 1);
    const isLive = rows.slice(Math.max(0, recent)).some(({ kind }) => kind === 'skip') && isInView(element);
    if (isLive && this.pausedAt !== undefined) {
      this.pausedAt = undefined;
      this.scrollTarget.set(undefined);
      this.isFollowing.set(true);
    }
    // After a long absence, the first missed messages are still being loaded. In a hot channel, the next notice covers them.
    if (this.isFollowing.get() && after && (isLive || after.from === this.lastSeenSeq + 1)) return;
    if (unseen >= 0 && distanceToBottom(element) > AT_END_PX && hasSelection(element)) this.isFollowing.set(false);
    const isOverflowing = unseen >= 0 && (list.measurementsCache[unseen]?.start ?? 0) - CONTEXT_PX < list.getTotalSize() - element.clientHeight;
    if (this.isFollowing.get() && ((isOverflowing && !isLive) || after)) {
      this.isFollowing.set(false);
      if (isInView(element)) this.pausedAt = rows[unseen]?.key;
      // A hidden page is not sampled.
      this.channel.focus = this.lastSeenSeq;
      if (unseen >= 0) this.scrollToRow(layout, unseen, CONTEXT_PX);
    }
    if (this.isFollowing.get()) list.scrollToEnd();
    if (unseen < 0 || !this.isCaughtUp || (this.isFollowing.get() && isInView(element))) return;
    this.isCaughtUp = false;
    this.reader.markUnreadLine();
  }

  private scrollToRow({ list, segment }: Layout, index: number, offset: number): void {
    // The list reads the option again while it corrects for the rows that it measures.
    list.options.scrollPaddingStart = this.offset = offset;
    const scrollTarget = { key: segment.rows[index]?.key, index };
    const onSettled = (): void => {
      if (this.scrollTarget.get() === scrollTarget) this.scrollTarget.set(undefined);
    };
    this.scrollTarget.set(scrollTarget);
    list.scrollToIndex(index, { align: 'start', onSettled });
  }
}

/** Whether the scroll position must make up for a row's new height, so that the rows that the user is reading stand still. */
export function isAboveReader({ key, index, start, end }: VirtualItem, _delta: number, list: List): boolean {
  const top = list.scrollOffset ?? 0;
  if (list.itemSizeCache.has(key)) return end <= top;
  if (start < top) return true;
  // A long step upwards brings unmeasured rows into view, above those that were in view before.
  for (let below = index + 1; below <= (list.range?.endIndex ?? 0); below += 1) if (list.itemSizeCache.has(list.options.getItemKey(below))) return true;
  return false;
}

/** Whether a message is selected by keyboard or by a tap. A click leaves the focus in a message too, but the mouse needs no selection. */
const hasSelection = (log: HTMLElement): boolean =>
  log.querySelector(matchMedia('(pointer: coarse)').matches ? '.message:focus, .tools :focus' : '.message:focus-visible, .tools :focus-visible') !== null;

const distanceToBottom = ({ scrollHeight, scrollTop, clientHeight }: HTMLElement): number => scrollHeight - scrollTop - clientHeight;
