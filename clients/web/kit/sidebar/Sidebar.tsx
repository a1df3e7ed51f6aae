// The sidebar: its tools, the search for a channel, the list of channels and the account.
import { useChannelList, useClient, useIsListPartial, useIsListTruncated, useProfiles } from '@throng/client/react';
import { AtSign, CheckCheck, Clock, Compass, MessageCircle, Plus, UsersRound } from 'lucide-react';
import { type KeyboardEvent, type ReactElement, type RefObject, useEffect, useMemo, useRef, useState } from 'react';
import { flushSync } from 'react-dom';
import { navigate, route } from '../../page/src/state/route.ts';
import { keyOf, storeName } from '../../page/src/state/session.ts';
import { isMuted } from '../notifications/levels.ts';
import { persisted, Store, stringsOf, useStore } from '../state/store.ts';
import { countsOf, localReads } from '../state/unread.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { isComposing } from '../ui/keys.ts';
import { Link } from '../ui/Link.tsx';
import { anchorOf, type MenuItems, openMenu } from '../ui/Menu.tsx';
import { openOverlay } from '../ui/Overlay.tsx';
import { showError } from '../ui/Toasts.tsx';
import { Account } from './Account.tsx';
import { ChannelList } from './ChannelList.tsx';
import { BrowseGroups, CreateGroup, StartDirectChat } from './GroupDialogs.tsx';
import { ThreadsRow } from './Rows.tsx';
import { findRows, type Item, itemsOf } from './sections.ts';

/** The most active direct chats, which are also found by display names. */
const PROFILES_MAX = 200;

const NEW: MenuItems = [
  { label: 'Browse groups', icon: Compass, run: () => openOverlay(<BrowseGroups />) },
  { label: 'Create a group', icon: UsersRound, run: () => openOverlay(<CreateGroup />) },
  { label: 'New direct message', icon: MessageCircle, run: () => openOverlay(<StartDirectChat />) },
];

export function Sidebar(): ReactElement {
  const client = useClient();
  const rows = useChannelList();
  const isTruncated = useIsListTruncated();
  const isPartial = useIsListPartial();
  const view = useStore(route);
  const openKey = typeof view === 'object' && 'channel' in view ? keyOf(view) : undefined;
  const [filter, setFilter] = useState('');
  const [collapsedStore] = useState(() => persisted(localStorage, `${storeName()}\ncollapsed`, stringsOf));
  const collapsed = useStore(collapsedStore);
  const profiles = useProfiles(filter ? rows.flatMap((row) => row.peer || []).slice(0, PROFILES_MAX) : []).data;
  const items = useMemo(
    () =>
      itemsOf(
        findRows(rows, filter, profiles),
        filter ? [] : collapsed,
        (row) => keyOf(row) === openKey || (row.mentions > 0 && row.badge > 0 && !isMuted(row)),
      ),
    [rows, filter, profiles, collapsed, openKey],
  );
  const toggle = (key: string): void => collapsedStore.set(collapsed.includes(key) ? collapsed.filter((other) => other !== key) : [...collapsed, key]);

  const search = useRef<HTMLInputElement>(null);
  const focusRequest = useReturningFocus(openKey);
  const onEscape = (event: KeyboardEvent): void => {
    if (event.key !== 'Escape' || isComposing(event)) return;
    setFilter('');
    document.querySelector('textarea')?.focus();
  };
  const onSearchKey = (event: KeyboardEvent): void => {
    if (isComposing(event)) return;
    const first = items.find((item) => item.kind === 'channel');
    if (!first || (event.key !== 'ArrowDown' && event.key !== 'Enter')) return;
    event.preventDefault();
    if (event.key === 'ArrowDown') focusRequest.set(first.key);
    else navigate(first.row);
  };
  useEffect(() => route.subscribe(() => setFilter('')), []);
  useShortcuts(items, openKey, search);

  return (
    <nav className="sidebar" aria-label="Channels" onKeyDown={onEscape}>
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
      <ThreadsRow isOpen={view === 'threads'} />
      <ChannelList items={items} openKey={openKey} focusRequest={focusRequest} search={search} onToggle={toggle}>
        {items.length === 0 && client.list.isCurrent && !isPartial && (
          <p className="empty">{filter ? 'No channel has this name.' : 'You are in no group yet.'}</p>
        )}
        {isTruncated && <p className="empty">You are in too many channels to list them all. Leave some groups to see the rest.</p>}
        <button type="button" className="browse" onClick={() => openOverlay(<BrowseGroups />)}>
          <Compass size={16} /> Browse groups
        </button>
      </ChannelList>
      <p className="partial" role="status">
        {isPartial && (
          <>
            <Clock size={13} /> Some channels may be out of date or missing. They will catch up automatically.
          </>
        )}
      </p>
      <Account />
    </nav>
  );
}

/** Closing a channel removes the focused element. The focus then returns to the channel's row. */
function useReturningFocus(openKey: string | undefined): Store<string | undefined> {
  const [request] = useState(() => new Store<string | undefined>(undefined));
  const before = useRef(openKey);
  useEffect(() => {
    request.set(openKey === undefined && document.activeElement === document.body ? before.current : undefined);
    before.current = openKey;
  }, [openKey, request]);
  return request;
}

function MentionsLink({ isOpen }: { isOpen: boolean }): ReactElement {
  const rows = useChannelList();
  useStore(localReads.store);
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
function useShortcuts(items: Item[], openKey: string | undefined, search: RefObject<HTMLElement | null>): void {
  useEffect(() => {
    const onKey = (event: globalThis.KeyboardEvent): void => {
      if (document.querySelector('dialog')) return;
      if (event.key === 'k' && (event.ctrlKey || event.metaKey)) {
        // At phone width the open view hides the sidebar.
        if (!search.current?.offsetParent) flushSync(() => navigate('home'));
        search.current?.focus();
      } else if (event.altKey && (event.key === 'ArrowDown' || event.key === 'ArrowUp')) {
        const rows = items.flatMap((item) => (item.kind === 'channel' ? item.row : []));
        if (event.key === 'ArrowUp') rows.reverse();
        const index = rows.findIndex((row) => keyOf(row) === openKey);
        const next = [...rows.slice(index + 1), ...rows.slice(0, Math.max(0, index))].find((row) => !event.shiftKey || countsOf(row).unread > 0);
        if (next) navigate(next);
      } else return;
      event.preventDefault();
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, [items, openKey, search]);
}
