// Connects the virtual list and the `Viewport` to the component's lifecycle.
import { defaultRangeExtractor, type Range, useVirtualizer } from '@tanstack/react-virtual';
import type { Channel } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type RefObject, useCallback, useLayoutEffect, useState } from 'react';
import { useSampling } from '../state/focus.ts';
import { useStore } from '../state/store.ts';
import type { Reader } from './reader.ts';
import { estimateOf, type Segment } from './rows.ts';
import { isAboveReader, type List, Viewport } from './viewport.ts';

/** The room above the first row, for the channel's introduction or a spinner. It is constant, so that neither moves the rows. */
export const HEADER_PX = 190;
/** The list remembers the height of every row that it has rendered. Beyond this many rows that no longer exist, it forgets those. */
const STALE_SIZES_MAX = 2_000;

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
  const { rows, after } = segment;
  const [viewport] = useState(() => new Viewport(client, channel, reader));

  const list: List = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    getItemKey: useCallback((index: number) => rows[index]?.key ?? index, [rows]),
    estimateSize: (index) => estimateOf(rows[index]),
    rangeExtractor: useCallback(
      (range: Range) => [...new Set([...defaultRangeExtractor(range), ...(focused < 0 ? [] : [focused])])].sort((a, b) => a - b),
      [focused],
    ),
    // Keeps the first visible row in place when rows are added before it.
    anchorTo: 'end',
    // Following is decided by the viewport, not by the list.
    scrollEndThreshold: -1,
    overscan: 6,
    scrollPaddingStart: viewport.offset,
    paddingStart: HEADER_PX,
    // While newer messages are unloaded, there is room to scroll any row to the top.
    paddingEnd: after ? innerHeight : 8,
  });
  list.shouldAdjustScrollPositionOnItemSizeChange = isAboveReader;
  if (list.itemSizeCache.size > rows.length + STALE_SIZES_MAX) {
    const keys = new Set<unknown>(rows.map(({ key }) => key));
    for (const key of list.itemSizeCache.keys()) if (!keys.has(key)) list.itemSizeCache.delete(key);
  }

  // biome-ignore lint/correctness/useExhaustiveDependencies: it runs when the content or the size changes, not on every scroll
  useLayoutEffect(() => {
    if (scroller.current && list.scrollRect?.height) viewport.arrange({ element: scroller.current, list, segment, target });
  }, [target, rows, list.getTotalSize(), list.scrollRect?.height]);

  const requestSample: () => void = useSampling(() => {
    if (!scroller.current) return;
    // A catch-up can end without a render.
    if (viewport.isCatchingUp()) requestSample();
    viewport.sample({ element: scroller.current, list, segment, target });
  });
  // Each render is sampled, and so is the arrival at a row.
  useStore(viewport.scrollTarget);

  const onScroll = (): void => {
    if (scroller.current) viewport.scrolled(scroller.current);
    requestSample();
  };
  return { list, onScroll, isAtEnd: useStore(viewport.isFollowing), hasUnreadAbove: useStore(viewport.hasUnreadAbove) };
}
