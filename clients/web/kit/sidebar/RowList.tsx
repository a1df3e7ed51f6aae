// The rows of the sidebar. The list is virtual, so thousands of channels cost no more than one screen.
import { useVirtualizer } from '@tanstack/react-virtual';
import { type KeyboardEvent, type ReactElement, type ReactNode, type RefObject, useCallback, useEffect, useLayoutEffect, useRef, useState } from 'react';
import { type Store, useStore } from '../state/store.ts';
import { ChannelRow, SectionRow } from './Rows.tsx';
import type { Item } from './sections.ts';

const HEIGHTS = { section: 40, channel: 50 };

interface Props {
  items: Item[];
  openKey: string | undefined;
  /** The key of a row that gets the focus as soon as it is rendered. */
  focusRequest: Store<string | undefined>;
  /** The field above the first row. */
  search: RefObject<HTMLElement | null>;
  onToggle: (key: string) => void;
  children: ReactNode;
}

export function RowList({ items, openKey, focusRequest, search, onToggle, children }: Props): ReactElement {
  const scroller = useRef<HTMLDivElement>(null);
  const list = useVirtualizer({
    count: items.length,
    getScrollElement: () => scroller.current,
    getItemKey: useCallback((index: number) => items[index]?.key ?? index, [items]),
    estimateSize: (index) => HEIGHTS[items[index]?.kind ?? 'channel'],
    overscan: 8,
  });
  const shown = list.getVirtualItems();
  const openIndex = items.findIndex(({ key }) => key === openKey);
  const isListed = openIndex >= 0;
  // biome-ignore lint/correctness/useExhaustiveDependencies: only another channel scrolls the list, not another order
  useEffect(() => {
    if (isListed) list.scrollToIndex(openIndex);
  }, [openKey, isListed]);

  const requested = useStore(focusRequest);
  useLayoutEffect(() => {
    if (requested === undefined) return;
    const index = items.findIndex(({ key }) => key === requested);
    const row = scroller.current?.querySelector<HTMLElement>(`[data-index="${index}"] :is(a, button)`);
    if (row || index < 0) focusRequest.set(undefined);
    else list.scrollToIndex(index);
    row?.focus();
  });

  // The list is one stop for Tab, and the arrow keys move within it.
  const [focusedKey, setFocusedKey] = useState<string>();
  const tabStop = [focusedKey, openKey].find((key) => shown.some((item) => item.key === key)) ?? shown[0]?.key;
  const onKey = (event: KeyboardEvent, index: number): void => {
    const to = event.altKey ? undefined : { ArrowDown: index + 1, ArrowUp: index - 1, Home: 0, End: items.length - 1 }[event.key];
    if (to === undefined) return;
    event.preventDefault();
    if (to < 0) search.current?.focus();
    else focusRequest.set(items[to]?.key);
  };
  return (
    <div ref={scroller} className="scroller">
      <ul className="rows" style={{ height: list.getTotalSize() }}>
        {shown.map(({ key, index, start, size }) => {
          const item = items[index] as Item;
          const tabIndex = key === tabStop ? 0 : -1;
          return (
            <li
              key={key}
              data-index={index}
              style={{ top: start, height: size }}
              onFocus={() => setFocusedKey(item.key)}
              onKeyDown={(event) => onKey(event, index)}
            >
              {item.kind === 'section' ? (
                <SectionRow section={item} tabIndex={tabIndex} onToggle={() => onToggle(item.key)} />
              ) : (
                <ChannelRow row={item.row} isOpen={key === openKey} tabIndex={tabIndex} />
              )}
            </li>
          );
        })}
      </ul>
      {children}
    </div>
  );
}
