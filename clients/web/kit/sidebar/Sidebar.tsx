// The sidebar: its tools, the search for a channel, the list of channels and the account.
import { useChannelList, useClient, useIsListPartial, useIsListTruncated, useProfiles } from '@throng/client/react';
import { AtSign, CheckCheck, Clock, Compass, MessageCircle, Plus, UsersRound } from 'lucide-react';
import { type KeyboardEvent, type ReactElement, type RefObject, useEffect, useMemo, useRef, useState } from 'react';
import { flushSync } from 'react-dom';
import { type Kit, useKit } from '../kit.ts';
import { isMuted } from '../notifications/levels.ts';
import { keyOf, perClient, persisted } from '../state/session.ts';
import { Store, stringsOf, useStore } from '../state/store.ts';
import { countsOf, localReads } from '../state/unread.ts';
import { Slot } from '../ui/Box.tsx';
import { IconButton } from '../ui/IconButton.tsx';
import { isComposing } from '../ui/keys.ts';
import { Link } from '../ui/Link.tsx';
import { anchorOf, type MenuItems, openMenu } from '../ui/Menu.tsx';
import { Account } from './Account.tsx';
import { BrowseGroups, CreateGroup, StartDirectChat } from './GroupDialogs.tsx';
import { RowList } from './RowList.tsx';
import { ThreadsRow } from './Rows.tsx';
import { findRows, type Item, itemsOf } from './sections.ts';

/** The most active direct chats, which are also found by display names. */
const PROFILES_MAX = 200;

const creationActions = (kit: Kit): MenuItems => [
  kit.backend.openGroups && { label: kit.t('Browse groups'), icon: Compass, run: () => kit.openOverlay(<BrowseGroups />) },
  { label: kit.t('Create a group'), icon: UsersRound, run: () => kit.openOverlay(<CreateGroup />) },
  { label: kit.t('New direct message'), icon: MessageCircle, run: () => kit.openOverlay(<StartDirectChat />) },
];

const collapsedStore = perClient((kit) => persisted(kit, 'localStorage', 'collapsed', stringsOf));

export function Sidebar(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const rows = useChannelList();
  const isTruncated = useIsListTruncated();
  const isPartial = useIsListPartial();
  const view = useStore(kit.route);
  const openKey = typeof view === 'object' && 'channel' in view ? keyOf(view) : undefined;
  const [filter, setFilter] = useState('');
  const collapsed = useStore(collapsedStore(kit));
  const profiles = useProfiles(filter ? rows.flatMap((row) => row.peer || []).slice(0, PROFILES_MAX) : []).data;
  const { strings } = kit.options;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `strings` has the titles of the sections
  const items = useMemo(
    () =>
      itemsOf(
        kit,
        findRows(rows, filter, profiles),
        filter ? [] : collapsed,
        (row) => keyOf(row) === openKey || (row.mentions > 0 && row.badge > 0 && !isMuted(kit, row)),
      ),
    [kit, rows, filter, profiles, collapsed, openKey, strings],
  );
  const toggle = (key: string): void => collapsedStore(kit).set(collapsed.includes(key) ? collapsed.filter((other) => other !== key) : [...collapsed, key]);

  const search = useRef<HTMLInputElement>(null);
  const focusRequest = useReturningFocus(openKey);
  const onEscape = (event: KeyboardEvent): void => {
    if (event.key !== 'Escape' || isComposing(event)) return;
    setFilter('');
    kit.find('textarea')?.focus();
  };
  const onSearchKey = (event: KeyboardEvent): void => {
    if (isComposing(event)) return;
    const first = items.find((item) => item.kind === 'channel');
    if (!first || (event.key !== 'ArrowDown' && event.key !== 'Enter')) return;
    event.preventDefault();
    if (event.key === 'ArrowDown') focusRequest.set(first.key);
    else kit.navigate(first.row);
  };
  useEffect(() => kit.route.subscribe(() => setFilter('')), [kit]);
  useShortcuts(items, openKey, search);

  return (
    <nav className="sidebar" aria-label={kit.t('Channels')} onKeyDown={onEscape}>
      <header className="bar">
        <Link className="brand" to="home">
          {kit.options.brand ? <Slot>{kit.options.brand}</Slot> : kit.t('Chats')}
        </Link>
        <MentionsLink isOpen={view === 'mentions'} />
        <IconButton icon={CheckCheck} label={kit.t('Mark all read')} onClick={() => client.markAllRead().catch(kit.showError)} />
        <IconButton
          icon={Plus}
          label={kit.t('Add a group or chat')}
          aria-haspopup="menu"
          onClick={(event) => openMenu(kit, anchorOf(event), kit.t('Add'), creationActions(kit))}
        />
      </header>
      <input
        ref={search}
        type="search"
        dir="auto"
        aria-label={kit.t('Find a channel')}
        placeholder={kit.t('Find a channel')}
        aria-keyshortcuts="Control+K"
        value={filter}
        onChange={(event) => setFilter(event.currentTarget.value)}
        onKeyDown={onSearchKey}
      />
      <ThreadsRow isOpen={view === 'threads'} />
      <RowList items={items} openKey={openKey} focusRequest={focusRequest} search={search} onToggle={toggle}>
        {items.length === 0 && client.list.isCurrent && !isPartial && (
          <p className="empty">{filter ? kit.t('No channel has this name.') : kit.t('You are in no group yet.')}</p>
        )}
        {isTruncated && <p className="empty">{kit.t('You are in too many channels to list them all. Leave some groups to see the rest.')}</p>}
        {kit.backend.openGroups && (
          <button type="button" className="browse" onClick={() => kit.openOverlay(<BrowseGroups />)}>
            <Compass size={16} /> {kit.t('Browse groups')}
          </button>
        )}
      </RowList>
      <p className="partial" role="status">
        {isPartial && (
          <>
            <Clock size={13} /> {kit.t('Some channels may be out of date or missing. They will catch up automatically.')}
          </>
        )}
      </p>
      <Account />
    </nav>
  );
}

/** Closing a channel removes the focused element. The focus then returns to the channel's row. */
function useReturningFocus(openKey: string | undefined): Store<string | undefined> {
  const kit = useKit();
  const [request] = useState(() => new Store<string | undefined>(undefined));
  const before = useRef(openKey);
  useEffect(() => {
    request.set(openKey === undefined && kit.mayFocus && document.activeElement === document.body ? before.current : undefined);
    before.current = openKey;
  }, [kit, openKey, request]);
  return request;
}

function MentionsLink({ isOpen }: { isOpen: boolean }): ReactElement {
  const kit = useKit();
  const rows = useChannelList();
  useStore(localReads(kit).store);
  const count = rows.reduce((sum, row) => sum + (row.mentions > 0 ? countsOf(kit, row).mentions : 0), 0);
  return (
    <Link
      className={count > 0 ? 'icon-button dotted' : 'icon-button'}
      title={kit.t('Mentions')}
      aria-label={count > 0 ? kit.t('Mentions, {count} unread', { count }) : kit.t('Mentions')}
      aria-current={isOpen ? 'page' : undefined}
      to="mentions"
    >
      <AtSign size={18} />
    </Link>
  );
}

/** While the user is in the chat, Ctrl+K finds a channel. Alt+Up and Alt+Down open the previous and the next one, and with Shift the unread ones. */
function useShortcuts(items: Item[], openKey: string | undefined, search: RefObject<HTMLElement | null>): void {
  const kit = useKit();
  useEffect(() => {
    const onKey = (event: globalThis.KeyboardEvent): void => {
      if (!kit.mayFocus || kit.provider.overlay.get()) return;
      if (event.key === 'k' && (event.ctrlKey || event.metaKey)) {
        // At phone width the open view hides the sidebar.
        if (!search.current?.offsetParent) flushSync(() => kit.navigate('home'));
        search.current?.focus();
      } else if (event.altKey && (event.key === 'ArrowDown' || event.key === 'ArrowUp')) {
        const rows = items.flatMap((item) => (item.kind === 'channel' ? item.row : []));
        if (event.key === 'ArrowUp') rows.reverse();
        const index = rows.findIndex((row) => keyOf(row) === openKey);
        const next = [...rows.slice(index + 1), ...rows.slice(0, Math.max(0, index))].find((row) => !event.shiftKey || countsOf(kit, row).unread > 0);
        if (next) kit.navigate(next);
      } else return;
      event.preventDefault();
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, [kit, items, openKey, search]);
}
