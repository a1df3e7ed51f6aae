// The list of groups and channels. It is virtual, so thousands of channels cost no more than one screen.

import { useVirtualizer } from '@tanstack/react-virtual';
import { useChannelList, useClient } from '@throng/client/react';
import { AtSign, CheckCheck, Compass, MessageCircle, Plus, UsersRound } from 'lucide-react';
import { type KeyboardEvent, type ReactElement, useCallback, useEffect, useMemo, useRef, useState } from 'react';
import { isMuted } from '../state/notifications.ts';
import { navigate, route } from '../state/route.ts';
import { keyOf, signedIn, storeName } from '../state/session.ts';
import { persisted, useStore } from '../state/store.ts';
import { countsOf, readHere } from '../state/unread.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { Link } from '../ui/Link.tsx';
import { anchorOf, type MenuItems, openMenu } from '../ui/Menu.tsx';
import { openOverlay } from '../ui/Overlay.tsx';
import { showError } from '../ui/Toasts.tsx';
import { Account } from './Account.tsx';
import { BrowseGroups, CreateGroup, StartDirectChat } from './GroupDialogs.tsx';
import { ChannelRow, SectionRow } from './Rows.tsx';
import { type Item, itemsOf } from './sections.ts';

const HEIGHTS = { section: 40, channel: 50 };

const NEW: MenuItems = [
  { label: 'Browse groups', icon: Compass, run: () => openOverlay(<BrowseGroups />) },
  { label: 'Create a group', icon: UsersRound, run: () => openOverlay(<CreateGroup />) },
  { label: 'New direct message', icon: MessageCircle, run: () => openOverlay(<StartDirectChat />) },
];

export function Sidebar(): ReactElement {
  const client = useClient();
  const rows = useChannelList();
  const view = useStore(route);
  const openKey = typeof view === 'object' ? keyOf(view) : undefined;
  const [filter, setFilter] = useState('');
  const [collapsedStore] = useState(() => persisted<string[]>(localStorage, `${storeName()}\ncollapsed`, []));
  const collapsed = useStore(collapsedStore);
  const items = useMemo(
    () => itemsOf(rows, signedIn.get(), filter, collapsed, (row) => keyOf(row) === openKey || (row.mentions > 0 && !isMuted(row))),
    [rows, filter, collapsed, openKey],
  );
  const toggle = (key: string): void => collapsedStore.set(collapsed.includes(key) ? collapsed.filter((other) => other !== key) : [...collapsed, key]);

  const scroller = useRef<HTMLDivElement>(null);
  const search = useRef<HTMLInputElement>(null);
  const list = useVirtualizer({
    count: items.length,
    getScrollElement: () => scroller.current,
    getItemKey: useCallback((index: number) => items[index]?.key ?? index, [items]),
    estimateSize: (index) => HEIGHTS[items[index]?.kind ?? 'channel'],
    overscan: 8,
  });
  const shown = list.getVirtualItems();
  // The list is one stop for Tab, and the arrow keys move within it.
  const [focusedKey, setFocusedKey] = useState<string>();
  const tabStop = [focusedKey, openKey].find((key) => shown.some((one) => one.key === key)) ?? shown[0]?.key;
  const focusRow = (index: number): void => scroller.current?.querySelector<HTMLElement>(`[data-index="${index}"] > :first-child`)?.focus();
  const onListKey = (event: KeyboardEvent, index: number): void => {
    const step = event.altKey ? undefined : { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step === undefined) return;
    event.preventDefault();
    if (index + step < 0) search.current?.focus();
    else focusRow(index + step);
  };
  const onSearchKey = (event: KeyboardEvent): void => {
    const first = items.findIndex(({ kind }) => kind === 'channel');
    const item = items[first];
    if (event.nativeEvent.isComposing || item?.kind !== 'channel' || (event.key !== 'ArrowDown' && event.key !== 'Enter')) return;
    event.preventDefault();
    if (event.key === 'ArrowDown') return focusRow(first);
    navigate(item.row);
    setFilter('');
  };

  useShortcuts(items, openKey, search.current);
  const openIndex = items.findIndex(({ key }) => key === openKey);
  const isListed = openIndex >= 0;
  // biome-ignore lint/correctness/useExhaustiveDependencies: only another channel scrolls the list, not another order
  useEffect(() => {
    if (isListed) list.scrollToIndex(openIndex);
  }, [openKey, isListed]);

  return (
    <nav className="sidebar" aria-label="Channels">
      <header className="bar">
        <Link className="brand" to="home">
          <img src="/icon.svg" alt="" width={26} height={26} />
          throng
        </Link>
        <MentionsLink isOpen={view === 'mentions'} />
        <IconButton icon={CheckCheck} label="Mark all read" onClick={() => client.markAllRead().catch(showError)} />
        <IconButton icon={Plus} label="Add a group or chat" aria-haspopup="menu" onClick={(event) => openMenu(anchorOf(event), 'Add', NEW)} />
      </header>
      <input
        ref={search}
        type="search"
        dir="auto"
        aria-label="Find a channel"
        placeholder="Find a channel"
        aria-keyshortcuts="Control+K"
        value={filter}
        onChange={(event) => setFilter(event.currentTarget.value)}
        onKeyDown={onSearchKey}
      />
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
                onKeyDown={(event) => onListKey(event, index)}
              >
                {item.kind === 'section' ? (
                  <SectionRow section={item} tabIndex={tabIndex} onToggle={() => toggle(item.key)} />
                ) : (
                  <ChannelRow row={item.row} isOpen={key === openKey} tabIndex={tabIndex} />
                )}
              </li>
            );
          })}
        </ul>
        {items.length === 0 && client.list.isCurrent && <p className="empty">{filter ? 'No channel has this name.' : 'You are in no group yet.'}</p>}
        <button type="button" className="browse" onClick={() => openOverlay(<BrowseGroups />)}>
          <Compass size={16} /> Browse groups
        </button>
      </div>
      <Account />
    </nav>
  );
}

function MentionsLink({ isOpen }: { isOpen: boolean }): ReactElement {
  const rows = useChannelList();
  useStore(readHere.store);
  const count = rows.reduce((sum, row) => sum + (row.mentions > 0 ? countsOf(row).mentions : 0), 0);
  return (
    <Link
      className={count > 0 ? 'icon-button dotted' : 'icon-button'}
      title="Mentions"
      aria-label={count > 0 ? `Mentions, ${count} unread` : 'Mentions'}
      aria-current={isOpen ? 'page' : undefined}
      to="mentions"
    >
      <AtSign size={18} />
    </Link>
  );
}

/** Ctrl+K finds a channel. Alt+Up and Alt+Down open the previous and the next one, and with Shift the unread ones. */
function useShortcuts(items: Item[], openKey: string | undefined, search: HTMLElement | null): void {
  useEffect(() => {
    const onKey = (event: globalThis.KeyboardEvent): void => {
      if (document.querySelector('dialog')) return;
      if (event.key === 'k' && (event.ctrlKey || event.metaKey)) search?.focus();
      else if (event.altKey && (event.key === 'ArrowDown' || event.key === 'ArrowUp')) {
        const rows = items.flatMap((item) => (item.kind === 'channel' ? item.row : []));
        if (event.key === 'ArrowUp') rows.reverse();
        const at = rows.findIndex((row) => keyOf(row) === openKey);
        const next = [...rows.slice(at + 1), ...rows.slice(0, Math.max(0, at))].find((row) => !event.shiftKey || countsOf(row).unread > 0);
        if (next) navigate(next);
      } else return;
      event.preventDefault();
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, [items, openKey, search]);
}
