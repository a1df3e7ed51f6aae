// The rows of the sidebar: the user's threads, a section's heading, and a channel with its last message and its badges.

import type { Entry, LastMessage, ListedChannel } from '@throng/client';
import { useClient, useThreadList } from '@throng/client/react';
import { Bell, BellOff, ChevronDown, ChevronRight, Clock, Ellipsis, Hash, Link2, Lock, LogOut, MessagesSquare, Plus, UserPlus } from 'lucide-react';
import { type MouseEvent, memo, type ReactElement, type ReactNode, useEffect, useState } from 'react';
import { drafts } from '../composer/drafts.ts';
import { Summary } from '../content/Excerpt.tsx';
import { briefTimeOf, labelOf } from '../format.ts';
import { useKit } from '../kit.ts';
import { openLevelDialog } from '../notifications/LevelDialog.tsx';
import { badgeOf, levelOf } from '../notifications/levels.ts';
import { localMutes } from '../notifications/mutes.ts';
import { InvitationsDialog } from '../people/Invitations.tsx';
import { Avatar, Name } from '../people/Name.tsx';
import { usePerson } from '../people/person.ts';
import { useIsMuted } from '../state/muted.ts';
import { useEntry } from '../state/session.ts';
import { countsOf, localReads } from '../state/unread.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { Link } from '../ui/Link.tsx';
import { anchorOf, openMenu } from '../ui/Menu.tsx';
import { copy } from '../ui/Toasts.tsx';
import { channelActions } from './channelActions.ts';
import { CreateChannel, leaveGroup } from './GroupDialogs.tsx';
import type { Section } from './sections.ts';

/** A row that scrolls past, or whose message is replaced this soon, causes no request. */
const PREVIEW_AFTER_MS = 300;
const BADGE_MAX = 999;

const LEVEL_LABELS = { mentions: 'notifies of mentions', named: 'notifies of mentions by name', none: 'muted' } as const;

const capped = (count: number): string => (count > BADGE_MAX ? `${BADGE_MAX}+` : String(count));

/** Leads to the user's threads. As in a channel's row, a count that the title leaves out is grey. */
export function ThreadsRow({ isOpen }: { isOpen: boolean }): ReactNode {
  const kit = useKit();
  const { unread, mentions, badge, error } = useThreadList();
  if (error?.code === 'not_supported') return null;
  return (
    <Link className={`threads-row${unread > 0 ? ' has-unread' : ''}${badge > 0 ? '' : ' muted'}`} aria-current={isOpen ? 'page' : undefined} to="threads">
      <MessagesSquare size={18} />
      <span>
        {kit.t('Threads')}
        {unread > 0 && (
          <span className="visually-hidden">
            {['', kit.t('{count} unread', { count: unread }), ...(mentions > 0 ? [kit.t('{count} mentions', { count: mentions })] : [])].join(kit.t(', '))}
          </span>
        )}
      </span>
      <span className="badges" aria-hidden>
        {mentions > 0 && <b className="mentions">@{capped(mentions)}</b>}
        {unread > mentions && <b className="count">{capped(unread)}</b>}
      </span>
    </Link>
  );
}

export function SectionRow({ section, tabIndex, onToggle }: { section: Section; tabIndex: number; onToggle: () => void }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { group, title, isCollapsed } = section;
  const Chevron = isCollapsed ? ChevronRight : ChevronDown;
  const mayCreate = !useIsMuted(group ?? '');
  const create = (): void => void (group && kit.openOverlay(<CreateChannel group={group} />));
  const more = (event: MouseEvent): void => {
    // Pinned channels are in another section.
    const first = [...section.rows, ...client.list.snapshot].find((row) => row.group === group && !row.private);
    openMenu(kit, anchorOf(event), kit.t('Group actions'), [
      mayCreate && { label: kit.t('Create a channel'), icon: Plus, run: create },
      { label: kit.t('Notifications'), icon: Bell, run: () => group && openLevelDialog(kit, { group, title }) },
      kit.options.hrefOf && { label: kit.t('Invite people'), icon: UserPlus, run: () => group && kit.openOverlay(<InvitationsDialog group={group} />) },
      first && kit.options.hrefOf && { label: kit.t('Copy link'), icon: Link2, run: () => copy(kit, kit.urlOf(first), kit.t('Link copied.')) },
      { label: kit.t('Leave group'), icon: LogOut, isDangerous: true, run: () => group && leaveGroup(kit, group, title) },
    ]);
  };
  return (
    <>
      <button type="button" className="section" aria-expanded={!isCollapsed} tabIndex={tabIndex} onClick={onToggle}>
        <Chevron size={14} />
        <bdi>{title}</bdi>
        {isCollapsed && section.rows.some((row) => row.unread > 0) && <span className="dot" role="img" aria-label={kit.t('has unread messages')} />}
      </button>
      {group && mayCreate && <IconButton icon={Plus} label={kit.t('Create a channel in {name}', { name: title })} tabIndex={tabIndex} onClick={create} />}
      {group && <IconButton icon={Ellipsis} label={kit.t('Actions for {name}', { name: title })} aria-haspopup="menu" tabIndex={tabIndex} onClick={more} />}
    </>
  );
}

export const ChannelRow = memo(function ChannelRow({ row, isOpen, tabIndex }: { row: ListedChannel; isOpen: boolean; tabIndex: number }): ReactElement {
  const kit = useKit();
  useEntry(localMutes(kit), row);
  const { level } = levelOf(kit, row);
  const isMuted = level === 'none';
  const draft = useEntry(drafts(kit), row);
  useEntry(localReads(kit), row);
  const { unread } = countsOf(kit, row);
  // Only the counts that the title sums up are in colour.
  const mentions = level === 'named' ? badgeOf(kit, row) : countsOf(kit, row).mentions;
  const Icon = row.private ? Lock : Hash;
  const hasDraft = !isOpen && (draft ? draft.text.trim() !== '' : row.draft);
  const labelParts = [
    labelOf(row, usePerson(row.peer).label),
    unread > 0 && kit.t('{count} unread', { count: unread }),
    mentions > 0 && kit.t('{count} mentions', { count: mentions }),
    level !== 'all' && kit.t(LEVEL_LABELS[level]),
    hasDraft && kit.t('draft'),
    row.stale && kit.t('may be out of date'),
  ];
  const onContextMenu = (event: MouseEvent): void => {
    event.preventDefault();
    openMenu(kit, new DOMRect(event.clientX, event.clientY), kit.t('Channel actions'), channelActions(kit, row));
  };
  return (
    // Only the title is a link, so that screen readers can read the rest as text.
    // biome-ignore lint/a11y/useSemanticElements: a fieldset is for forms
    // biome-ignore lint/a11y/useKeyWithClickEvents: the keyboard uses the link
    <div
      role="group"
      className={`row${unread > 0 ? ' has-unread' : ''}${level === 'all' ? '' : ' quiet'}${isMuted ? ' muted' : ''}`}
      aria-label={labelParts.filter(Boolean).join(kit.t(', '))}
      onClick={(event) => (event.target as Element).closest('a') ?? kit.navigate(row)}
      onContextMenu={onContextMenu}
    >
      {row.peer ? <Avatar user={row.peer} /> : <Icon size={18} />}
      <Link className="title" aria-current={isOpen ? 'page' : undefined} tabIndex={tabIndex} to={row}>
        {row.peer ? <Name user={row.peer} /> : <bdi>{row.title || row.channel}</bdi>}
        {row.pinned && !row.peer && <bdi className="where">{row.groupTitle || row.group}</bdi>}
        {isMuted && <BellOff size={12} />}
      </Link>
      <time title={row.stale ? kit.t('May be out of date') : undefined}>
        {row.stale && <Clock size={11} />}
        {row.last && briefTimeOf(kit, row.last.time)}
      </time>
      <span className="line">
        {hasDraft ? <span className="draft">{kit.t('Draft')}</span> : <Preview row={row} />} {hasDraft && <bdi>{draft?.text.slice(0, 100)}</bdi>}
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
function useLastContent(row: ListedChannel): Content | undefined {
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

function Preview({ row }: { row: ListedChannel }): ReactNode {
  const kit = useKit();
  const content = useLastContent(row);
  const { label } = usePerson(content?.sender ?? '');
  if (!row.last) return row.epoch > 0 && kit.t('No messages yet');
  if (row.last.gone) return kit.t('Message deleted');
  return (
    content && (
      <>
        <bdi className="sender">{label}</bdi>: <Summary content={content} />
      </>
    )
  );
}
