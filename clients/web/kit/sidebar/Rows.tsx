// The rows of the sidebar: the user's threads, a section's heading, and a channel with its last message and its badges.

import type { Entry, LastMessage, Listed } from '@throng/client';
import { useClient, useThreadList } from '@throng/client/react';
import { Bell, BellOff, ChevronDown, ChevronRight, Clock, Ellipsis, Hash, Link2, Lock, LogOut, MessagesSquare, Plus, UserPlus } from 'lucide-react';
import { type MouseEvent, memo, type ReactElement, type ReactNode, useEffect, useState } from 'react';
import { navigate, urlOf } from '../../page/src/state/route.ts';
import { useEntry } from '../../page/src/state/session.ts';
import { drafts } from '../composer/drafts.ts';
import { Summary } from '../content/Excerpt.tsx';
import { briefTimeOf, labelOf, plural } from '../format.ts';
import { openLevelDialog } from '../notifications/LevelDialog.tsx';
import { badgeOf, levelOf } from '../notifications/levels.ts';
import { localMutes } from '../notifications/mutes.ts';
import { InvitationsDialog } from '../people/Invitations.tsx';
import { Avatar, Name } from '../people/Name.tsx';
import { usePerson } from '../people/person.ts';
import { useIsMuted } from '../state/muted.ts';
import { countsOf, localReads } from '../state/unread.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { Link } from '../ui/Link.tsx';
import { anchorOf, openMenu } from '../ui/Menu.tsx';
import { openOverlay } from '../ui/Overlay.tsx';
import { copy } from '../ui/Toasts.tsx';
import { channelActions } from './channelActions.ts';
import { CreateChannel, leaveGroup } from './GroupDialogs.tsx';
import type { Section } from './sections.ts';

/** A row that scrolls past, or whose message is replaced this soon, causes no request. */
const PREVIEW_AFTER_MS = 300;
const BADGE_MAX = 999;

const LEVEL_LABELS = { all: '', mentions: 'notifies of mentions', named: 'notifies of mentions by name', none: 'muted' };

const capped = (count: number): string => (count > BADGE_MAX ? `${BADGE_MAX}+` : String(count));

/** Leads to the user's threads. As in a channel's row, a count that the title leaves out is grey. */
export function ThreadsRow({ isOpen }: { isOpen: boolean }): ReactNode {
  const { unread, mentions, badge, error } = useThreadList();
  if (error?.code === 'not_supported') return null;
  return (
    <Link className={`threads-row${unread > 0 ? ' has-unread' : ''}${badge > 0 ? '' : ' muted'}`} aria-current={isOpen ? 'page' : undefined} to="threads">
      <MessagesSquare size={18} />
      <span>
        Threads
        {unread > 0 && <span className="visually-hidden">{`, ${unread} unread${mentions > 0 ? `, ${plural(mentions, 'mention')}` : ''}`}</span>}
      </span>
      <span className="badges" aria-hidden>
        {mentions > 0 && <b className="mentions">@{capped(mentions)}</b>}
        {unread > mentions && <b className="count">{capped(unread)}</b>}
      </span>
    </Link>
  );
}

export function SectionRow({ section, tabIndex, onToggle }: { section: Section; tabIndex: number; onToggle: () => void }): ReactElement {
  const client = useClient();
  const { group, title, isCollapsed } = section;
  const Chevron = isCollapsed ? ChevronRight : ChevronDown;
  const mayCreate = !useIsMuted(group ?? '');
  const create = (): void => void (group && openOverlay(<CreateChannel group={group} />));
  const more = (event: MouseEvent): void => {
    // Pinned channels are in another section.
    const first = [...section.rows, ...client.list.snapshot].find((row) => row.group === group && !row.private);
    openMenu(anchorOf(event), 'Group actions', [
      mayCreate && { label: 'Create a channel', icon: Plus, run: create },
      { label: 'Notifications', icon: Bell, run: () => group && openLevelDialog({ group, title }) },
      { label: 'Invite people', icon: UserPlus, run: () => group && openOverlay(<InvitationsDialog group={group} />) },
      first !== undefined && { label: 'Copy link', icon: Link2, run: () => copy(urlOf(first), 'Link copied.') },
      { label: 'Leave group', icon: LogOut, isDangerous: true, run: () => group && leaveGroup(client, group, title) },
    ]);
  };
  return (
    <>
      <button type="button" className="section" aria-expanded={!isCollapsed} tabIndex={tabIndex} onClick={onToggle}>
        <Chevron size={14} />
        <bdi>{title}</bdi>
        {isCollapsed && section.rows.some((row) => row.unread > 0) && <span className="dot" role="img" aria-label="has unread messages" />}
      </button>
      {group && mayCreate && <IconButton icon={Plus} label={`Create a channel in ${title}`} tabIndex={tabIndex} onClick={create} />}
      {group && <IconButton icon={Ellipsis} label={`Actions for ${title}`} aria-haspopup="menu" tabIndex={tabIndex} onClick={more} />}
    </>
  );
}

export const ChannelRow = memo(function ChannelRow({ row, isOpen, tabIndex }: { row: Listed; isOpen: boolean; tabIndex: number }): ReactElement {
  const client = useClient();
  useEntry(localMutes, row);
  const { level } = levelOf(row);
  const isMuted = level === 'none';
  const draft = useEntry(drafts, row);
  useEntry(localReads, row);
  const { unread } = countsOf(row);
  // Only the counts that the title sums up are in colour.
  const mentions = level === 'named' ? badgeOf(row) : countsOf(row).mentions;
  const Icon = row.private ? Lock : Hash;
  const hasDraft = !isOpen && (draft ? draft.text.trim() !== '' : row.draft);
  const labelParts = [
    labelOf(row),
    unread > 0 && `${unread} unread`,
    mentions > 0 && plural(mentions, 'mention'),
    LEVEL_LABELS[level],
    hasDraft && 'draft',
    row.stale && 'may be out of date',
  ];
  const onContextMenu = (event: MouseEvent): void => {
    event.preventDefault();
    openMenu(new DOMRect(event.clientX, event.clientY), 'Channel actions', channelActions(client, row));
  };
  return (
    // Only the title is a link, so that screen readers can read the rest as text.
    // biome-ignore lint/a11y/useSemanticElements: a fieldset is for forms
    // biome-ignore lint/a11y/useKeyWithClickEvents: the keyboard uses the link
    <div
      role="group"
      className={`row${unread > 0 ? ' has-unread' : ''}${level === 'all' ? '' : ' quiet'}${isMuted ? ' muted' : ''}`}
      aria-label={labelParts.filter(Boolean).join(', ')}
      onClick={(event) => (event.target as Element).closest('a') ?? navigate(row)}
      onContextMenu={onContextMenu}
    >
      {row.peer ? <Avatar user={row.peer} /> : <Icon size={18} />}
      <Link className="title" aria-current={isOpen ? 'page' : undefined} tabIndex={tabIndex} to={row}>
        {row.peer ? <Name user={row.peer} /> : <bdi>{row.title || row.channel}</bdi>}
        {row.pinned && !row.peer && <bdi className="where">{row.groupTitle || row.group}</bdi>}
        {isMuted && <BellOff size={12} />}
      </Link>
      <time title={row.stale ? 'May be out of date' : undefined}>
        {row.stale && <Clock size={11} />}
        {row.last && briefTimeOf(row.last.time)}
      </time>
      <span className="line">
        {hasDraft ? <span className="draft">Draft</span> : <Preview row={row} />} {hasDraft && <bdi>{draft?.text.slice(0, 100)}</bdi>}
      </span>
      <span className="badges">
        {mentions > 0 && <b className="mentions">@{capped(mentions)}</b>}
        {unread > mentions && <b className={row.peer ? 'count direct' : 'count'}>{capped(unread)}</b>}
      </span>
    </div>
  );
});

type Content = Pick<NonNullable<LastMessage['content']>, 'sender' | 'contentType' | 'text'>;

/** The list has the content of short messages in its first 50 rows. That of others is fetched. */
function useLastContent(row: Listed): Content | undefined {
  const client = useClient();
  const { group, channel, epoch, head, last, stale } = row;
  const loaded = last && client.channel(group, channel).timeline.get(last.seq);
  const known = last?.content ?? (loaded?.position.epoch === epoch ? loaded : undefined);
  const missingSeq = known || last?.gone ? undefined : last?.seq;
  const [fetched, setFetched] = useState<Entry>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: an edit changes only `head`
  useEffect(() => {
    if (missingSeq === undefined || stale) return;
    const abort = new AbortController();
    const fetch = async (): Promise<void> => setFetched((await client.messages(group, channel, epoch, [missingSeq], abort))[0]);
    const timer = setTimeout(() => fetch().catch(() => {}), PREVIEW_AFTER_MS);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [client, group, channel, epoch, head, missingSeq, stale]);
  return known ?? (fetched?.seq === missingSeq ? fetched : undefined);
}

function Preview({ row }: { row: Listed }): ReactNode {
  const content = useLastContent(row);
  const { label } = usePerson(content?.sender ?? '');
  if (!row.last) return row.epoch > 0 && 'No messages yet';
  if (row.last.gone) return 'Message deleted';
  return (
    content && (
      <>
        <bdi className="sender">{label}</bdi>: <Summary content={content} />
      </>
    )
  );
}
