// The bar above a conversation: its name and topic, and its tools.
import type { Listed } from '@throng/client';
import { useChannelProfile, useClient, useSupports } from '@throng/client/react';
import { ArrowLeft, BellOff, Ellipsis, Hash, Info, Lock, MessagesSquare, Pencil, Pin, Search, Users } from 'lucide-react';
import type { MouseEvent, ReactElement, ReactNode } from 'react';
import type { ConversationId } from '../../page/src/site.ts';
import { goHome } from '../../page/src/state/route.ts';
import { useEntry } from '../../page/src/state/session.ts';
import { TOPIC_CHARS_MAX } from '../format.ts';
import { moderationActions } from '../moderation/Settings.tsx';
import { describeLevel, isMuted, isMutedByChoice, levelOf, untilOf } from '../notifications/levels.ts';
import { localMutes, unmute } from '../notifications/mutes.ts';
import { blockedUsers, ERASED_USER, peerOf } from '../people/direct.ts';
import { notifyMemberChange, useMemberCount } from '../people/members.ts';
import { Avatar, Name } from '../people/Name.tsx';
import type { Scope } from '../people/PersonCard.tsx';
import { channelActions, openChannelLevel } from '../sidebar/channelActions.ts';
import { useIsMuted } from '../state/muted.ts';
import { useStore } from '../state/store.ts';
import { Field, FormDialog } from '../ui/Form.tsx';
import { IconButton } from '../ui/IconButton.tsx';
import { anchorOf, openMenu } from '../ui/Menu.tsx';
import { Dialog, openOverlay } from '../ui/Overlay.tsx';
import { showError } from '../ui/Toasts.tsx';

export type PanelName = 'Members' | 'Search' | 'Reports' | 'Threads' | 'Pinned messages';

const LISTS = [
  { label: 'Threads', icon: MessagesSquare },
  { label: 'Pinned messages', icon: Pin },
] as const;

interface Props {
  scope: Scope;
  /** `undefined` if the user is not in the channel. */
  row: Listed | undefined;
  /** The conversation's name as plain text. */
  label: string;
  panel: PanelName | undefined;
  setPanel: (panel: PanelName | undefined) => void;
}

export function Header({ scope, row, label, panel, setPanel }: Props): ReactElement {
  const { conversation, permissions } = scope;
  const client = useClient();
  const topic = useChannelProfile(conversation.group, conversation.channel).data?.topic ?? '';
  const peer = peerOf(conversation.group, row);
  const isChat = peer !== undefined;
  const isBlocked = useStore(blockedUsers).includes(peer ?? '');
  const count = useMemberCount(conversation.group, row?.private === false && !isChat && permissions.includes('list_members'));
  const mayManage = !useIsMuted(conversation.group) && permissions.includes('manage');
  const lists = useSupports('ReadIndexed') && row ? LISTS : [];
  const Icon = row?.private ? Lock : Hash;
  const toggle = (name: PanelName): { 'aria-pressed': boolean; onClick: () => void } => ({
    'aria-pressed': panel === name,
    onClick: () => {
      // The header and the panel then count at the same moments.
      if (name === 'Members') notifyMemberChange();
      setPanel(panel === name ? undefined : name);
    },
  });
  const more = (event: MouseEvent): void => {
    const editTopic = { label: 'Edit topic', icon: Pencil, run: () => openOverlay(<TopicDialog conversation={conversation} topic={topic} />) };
    const showTopic = {
      label: 'Show topic',
      icon: Info,
      run: () =>
        openOverlay(
          <Dialog title="Topic">
            <p dir="auto">{topic}</p>
          </Dialog>,
        ),
    };
    if (row)
      openMenu(anchorOf(event), 'Channel actions', [
        topic !== '' && showTopic,
        mayManage && editTopic,
        ...lists.map((list) => ({ ...list, run: () => setPanel(list.label) })),
        ...channelActions(client, row),
        ...moderationActions(client, scope, mayManage, () => setPanel('Reports')),
      ]);
  };
  return (
    <header className="bar">
      <IconButton icon={ArrowLeft} label="Back" className="back" onClick={goHome} />
      {isChat ? <Avatar user={peer} /> : <Icon size={18} />}
      <div className="heading">
        <h1>{peer ? <Name user={peer} /> : <bdi>{isChat ? label : row?.title || conversation.channel}</bdi>}</h1>
        {peer && peer !== ERASED_USER && (
          <p>
            @<bdi>{peer}</bdi>
            {isBlocked && ' · blocked'}
          </p>
        )}
        {!isChat && (
          <p title={topic}>
            <bdi>{row?.groupTitle || conversation.group}</bdi>
            {topic && ' · '}
            <bdi>{topic}</bdi>
          </p>
        )}
      </div>
      {row && <MutedButton row={row} />}
      {lists.map((list) => (
        <IconButton key={list.label} className="roomy" {...list} {...toggle(list.label)} />
      ))}
      {row && !isChat && (
        <button type="button" className="icon-button" title="Members" {...toggle('Members')}>
          <Users size={18} />
          <span className="visually-hidden">Members</span>
          {count !== undefined && <span className="count">{count.toLocaleString()}</span>}
        </button>
      )}
      {row && <IconButton icon={Search} label="Search" {...toggle('Search')} />}
      {row && <IconButton icon={Ellipsis} label="Channel actions" aria-haspopup="menu" onClick={more} />}
    </header>
  );
}

function MutedButton({ row }: { row: Listed }): ReactNode {
  const client = useClient();
  useEntry(localMutes, row);
  if (isMutedByChoice(row))
    return <IconButton icon={BellOff} label={`Muted${untilOf(levelOf(row))}; unmute`} onClick={() => unmute(client, row).catch(showError)} />;
  return isMuted(row) && <IconButton icon={BellOff} label={`Notifications: ${describeLevel(row)}`} onClick={() => openChannelLevel(row)} />;
}

function TopicDialog({ conversation, topic }: { conversation: ConversationId; topic: string }): ReactElement {
  const client = useClient();
  return (
    <FormDialog
      title="Edit topic"
      action="Save"
      submit={(fields) => client.setChannelProfile(conversation.group, conversation.channel, { topic: fields('topic').trim() })}
    >
      <Field label="Topic" name="topic" defaultValue={topic} maxLength={TOPIC_CHARS_MAX} />
    </FormDialog>
  );
}
