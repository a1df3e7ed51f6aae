// Scrolling of the log: placement, following new messages, loading history, and reporting what is in view.
import { defaultRangeExtractor, type Range, useVirtualizer, type Virtualizer } from '@tanstack/react-virtual';
import type { Channel } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type RefObject, useCallback, useEffect, useLayoutEffect, useRef, useState } from 'react';
import { hasAttention, useAttention } from '../state/attention.ts';
import { useStore } from '../state/store.ts';
import { isCounted } from '../state/unread.ts';
import { CONTEXT_PX, type Reader, type Spot } from './reader.ts';
import { estimateOf, indexAfter, type Segment } from './rows.ts';

/** The room above the first row, for the channel's introduction or a spinner. It is constant, so that neither moves the rows. */
export const HEAD_PX = 190;
const AT_END_PX = 6;
/** The next page is loaded this far from an end. */
const LOAD_WITHIN_PX = 900;

type List = Virtualizer<HTMLDivElement, HTMLDivElement>;

interface Options {
  scroller: RefObject<HTMLDivElement | null>;
  channel: Channel;
  segment: Segment;
  reader: Reader;
  /** The row that has the focus, which stays mounted; -1 for none. */
  focused: number;
}

export interface Scrolling {
  list: List;
  onScroll: () => void;
  isAtEnd: boolean;
  /** Whether there are unread messages above the viewport. */
  hasUnreadAbove: boolean;
}

export function useScrolling({ scroller, channel, segment, reader, focused }: Options): Scrolling {
  const client = useClient();
  const { target } = useStore(reader.state);
  const { rows, before, after } = segment;
  const self = useRef({
    /** The target that was last scrolled to. */
    placed: undefined as Spot | undefined,
    isFollowing: true,
    /** The last message that the user has had in view, or has chosen to skip. */
    shown: Number.POSITIVE_INFINITY,
    /** Whether the user has seen the end since the "New" line was drawn. */
    isCaughtUp: false,
    offset: CONTEXT_PX,
    scrollTop: 0,
  }).current;
  const [view, setView] = useState({ isAtEnd: true, hasUnreadAbove: false });

  const list: List = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    getItemKey: useCallback((index: number) => rows[index]?.key ?? index, [rows]),
    estimateSize: (index) => estimateOf(rows[index]),
    rangeExtractor: useCallback(
      (range: Range) => [...new Set([...defaultRangeExtractor(range), ...(focused < 0 ? [] : [focused])])].sort((one, other) => one - other),
      [focused],
    ),
    // Keeps the first visible row in place when rows are added before it.
    anchorTo: 'end',
    // Following is decided below, not by the list.
    scrollEndThreshold: -1,
    overscan: 6,
    scrollPaddingStart: self.offset,
    paddingStart: HEAD_PX,
    // While newer messages are unloaded, there is room to scroll any row to the top.
    paddingEnd: after ? innerHeight : 8,
  });
  const scrollToRow = (index: number, offset: number): void => {
    // The list reads the option again while it corrects for the rows that it measures.
    list.options.scrollPaddingStart = self.offset = offset;
    list.scrollToIndex(index, { align: 'start' });
  };
  const [height, viewport] = [list.getTotalSize(), list.scrollRect?.height ?? 0];

  const place = (to: Spot): void => {
    const index = to.offset === undefined ? -1 : indexAfter(rows, to.seq - 1);
    Object.assign(self, { placed: to, isFollowing: index < 0 && !after, shown: Math.max(reader.read, index < 0 ? to.seq : 0) });
    if (index < 0) list.scrollToEnd();
    else scrollToRow(index, to.offset ?? 0);
  };

  /** Follows new messages, but never scrolls one out of view that the user has not had on screen. */
  const follow = (): void => {
    const unseen = indexAfter(rows, self.shown, (entry) => isCounted(entry, client));
    const isOverflowing = unseen >= 0 && (list.measurementsCache[unseen]?.start ?? 0) - CONTEXT_PX < height - viewport;
    if (self.isFollowing && (isOverflowing || after)) {
      self.isFollowing = false;
      if (unseen >= 0) scrollToRow(unseen, CONTEXT_PX);
    }
    if (self.isFollowing) list.scrollToEnd();
    if (unseen < 0 || !self.isCaughtUp || (self.isFollowing && hasAttention())) return;
    self.isCaughtUp = false;
    if (!reader.state.get().hold) reader.markLine();
  };

  // biome-ignore lint/correctness/useExhaustiveDependencies: it runs when the content or the viewport changes, not on every scroll
  useLayoutEffect(() => {
    if (viewport === 0) return;
    if (target && target !== self.placed) place(target);
    else follow();
  }, [target, rows, height, viewport]);

  /** Looks at the settled layout, once per frame. */
  const sample = (): void => {
    const element = scroller.current;
    if (!element) return;
    const top = element.scrollTop;
    const left = element.scrollHeight - top - element.clientHeight;
    const isAtEnd = left <= AT_END_PX && !after;
    const visible = list.getVirtualItems().flatMap(({ index, start, end }) => {
      const row = rows[index];
      return row?.kind === 'message' && end > top && start < top + element.clientHeight ? { index, seq: row.entry.seq, start, end } : [];
    });
    const [first] = visible;
    const unread = indexAfter(rows, reader.read, (entry) => isCounted(entry, client));
    const hasUnreadAbove = reader.read < (before?.to ?? 0) || (first !== undefined && unread >= 0 && unread < first.index);
    self.isFollowing ||= isAtEnd;
    if (view.isAtEnd !== self.isFollowing || view.hasUnreadAbove !== hasUnreadAbove) setView({ isAtEnd: self.isFollowing, hasUnreadAbove });
    if (!target || target !== self.placed) return;

    if (before && top < HEAD_PX + LOAD_WITHIN_PX) void channel.loadOlder({ gap: before });
    if (after && left < innerHeight + LOAD_WITHIN_PX) void channel.loadNewer({ gap: after });
    reader.remember(first && !self.isFollowing ? { epoch: target.epoch, seq: first.seq, offset: first.start - top } : undefined);

    // A dialog, or a panel at phone width, covers the log.
    if (!hasAttention() || document.querySelector('dialog:not(.popover)') || getComputedStyle(element).visibility !== 'visible') return;
    // The log may end with entries that are not messages, such as reactions.
    const last = isAtEnd ? channel.head : visible.findLast(({ end }) => end <= top + element.clientHeight + AT_END_PX)?.seq;
    if (last === undefined) return;
    self.shown = Math.max(self.shown, last);
    self.isCaughtUp ||= isAtEnd;
    reader.saw(last, !hasUnreadAbove);
  };
  const requestSample = useFrame(sample);
  useLayoutEffect(() => void requestSample());
  useAttention(requestSample);

  const onScroll = (): void => {
    const { scrollTop, scrollHeight, clientHeight } = scroller.current as HTMLDivElement;
    if (scrollTop < self.scrollTop && scrollHeight - scrollTop - clientHeight > AT_END_PX) self.isFollowing = false;
    self.scrollTop = scrollTop;
    requestSample();
  };
  return { list, onScroll, ...view };
}

/** Returns a stable function that runs the latest `work` in the next frame, once. It also runs when the focus moves, as when a dialog closes. */
function useFrame(work: () => void): () => void {
  const latest = useRef(work);
  const frame = useRef(0);
  latest.current = work;
  const request = useCallback(() => {
    frame.current ||= requestAnimationFrame(() => {
      frame.current = 0;
      latest.current();
    });
  }, []);
  useEffect(() => {
    addEventListener('focusin', request);
    return () => removeEventListener('focusin', request);
  }, [request]);
  return request;
}
