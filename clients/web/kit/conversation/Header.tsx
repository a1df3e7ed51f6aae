// The bar above a conversation: its name and topic, and its tools.
import type { ListedChannel } from '@throng/client';
import { useChannelProfile, useClient, useSupports } from '@throng/client/react';
import { ArrowLeft, BellOff, Ellipsis, Hash, Info, Lock, MessagesSquare, Pencil, Pin, Search, Users } from 'lucide-react';
import type { MouseEvent, ReactElement, ReactNode } from 'react';
import { TOPIC_CHARS_MAX } from '../format.ts';
import { useKit } from '../kit.ts';
import { moderationActions } from '../moderation/Settings.tsx';
import { describeLevel, isMuted, isMutedByChoice, levelOf, untilOf } from '../notifications/levels.ts';
import { localMutes, unmute } from '../notifications/mutes.ts';
import type { ConversationId } from '../options.ts';
import { blockedUsers, ERASED_USER, peerOf } from '../people/direct.ts';
import { notifyMemberChange, useMemberCount } from '../people/members.ts';
import { Avatar, Name } from '../people/Name.tsx';
import type { Scope } from '../people/PersonCard.tsx';
import { channelActions, openChannelLevel } from '../sidebar/channelActions.ts';
import { useIsMuted } from '../state/muted.ts';
import { useEntry } from '../state/session.ts';
import { useStore } from '../state/store.ts';
import { Field, FormDialog } from '../ui/Form.tsx';
import { IconButton } from '../ui/IconButton.tsx';
import { anchorOf, openMenu } from '../ui/Menu.tsx';
import { Dialog } from '../ui/Overlay.tsx';

export type PanelName = 'Members' | 'Search' | 'Reports' | 'Threads' | 'Pinned messages';

const LISTS = [
  { label: 'Threads', icon: MessagesSquare },
  { label: 'Pinned messages', icon: Pin },
] as const;

interface Props {
  scope: Scope;
  /** `undefined` if the user is not in the channel. */
  row: ListedChannel | undefined;
  /** The conversation's name as plain text. */
  label: string;
  panel: PanelName | undefined;
  setPanel: (panel: PanelName | undefined) => void;
}

export function Header({ scope, row, label, panel, setPanel }: Props): ReactElement {
  const kit = useKit();
  const { conversation, permissions } = scope;
  const topic = useChannelProfile(conversation.group, conversation.channel).data?.topic ?? '';
  const peer = peerOf(kit, conversation.group, row);
  const isChat = peer !== undefined;
  const isBlocked = useStore(blockedUsers(kit)).includes(peer ?? '');
  const count = useMemberCount(conversation.group, row?.private === false && !isChat && permissions.includes('list_members'));
  const mayManage = !useIsMuted(conversation.group) && permissions.includes('manage');
  const lists = useSupports('ReadIndexed') && row ? LISTS : [];
  const Icon = row?.private ? Lock : Hash;
  const toggle = (name: PanelName): { 'aria-pressed': boolean; onClick: () => void } => ({
    'aria-pressed': panel === name,
    onClick: () => {
      // The header and the panel then count at the same moments.
      if (name === 'Members') notifyMemberChange(kit);
      setPanel(panel === name ? undefined : name);
    },
  });
  const more = (event: MouseEvent): void => {
    const editTopic = { label: kit.t('Edit topic'), icon: Pencil, run: () => kit.openOverlay(<TopicDialog conversation={conversation} topic={topic} />) };
    const showTopic = {
      label: kit.t('Show topic'),
      icon: Info,
      run: () =>
        kit.openOverlay(
          <Dialog title={kit.t('Topic')}>
            <p dir="auto">{topic}</p>
          </Dialog>,
        ),
    };
    if (row)
      openMenu(kit, anchorOf(event), kit.t('Channel actions'), [
        topic !== '' && showTopic,
        mayManage && editTopic,
        ...lists.map((list) => ({ icon: list.icon, label: kit.t(list.label), run: () => setPanel(list.label) })),
        ...channelActions(kit, row),
        ...moderationActions(kit, scope, mayManage, () => setPanel('Reports')),
      ]);
  };
  return (
    <header className="bar">
      <IconButton icon={ArrowLeft} label={kit.t('Back')} className="back" onClick={kit.goHome} />
      {isChat ? <Avatar user={peer} /> : <Icon size={18} />}
      <div className="heading">
        <h1>{peer ? <Name user={peer} /> : <bdi>{isChat ? label : row?.title || conversation.channel}</bdi>}</h1>
        {peer && peer !== ERASED_USER && (
          <p>
            {kit.options.showUserNames && (
              <>
                @<bdi>{peer}</bdi>
                {isBlocked && ' · '}
              </>
            )}
            {isBlocked && kit.t('blocked')}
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
        <IconButton key={list.label} className="roomy" icon={list.icon} label={kit.t(list.label)} {...toggle(list.label)} />
      ))}
      {row && !isChat && (
        <button type="button" className="icon-button" title={kit.t('Members')} {...toggle('Members')}>
          <Users size={18} />
          <span className="visually-hidden">{kit.t('Members')}</span>
          {count !== undefined && <span className="count">{count.toLocaleString(kit.options.locale)}</span>}
        </button>
      )}
      {row && <IconButton icon={Search} label={kit.t('Search')} className="open-search" {...toggle('Search')} />}
      {row && <IconButton icon={Ellipsis} label={kit.t('Channel actions')} aria-haspopup="menu" onClick={more} />}
    </header>
  );
}

function MutedButton({ row }: { row: ListedChannel }): ReactNode {
  const kit = useKit();
  useEntry(localMutes(kit), row);
  if (isMutedByChoice(kit, row))
    return (
      <IconButton
        icon={BellOff}
        label={kit.t('Muted{until}; unmute', { until: untilOf(kit, levelOf(kit, row)) })}
        onClick={() => unmute(kit, row).catch(kit.showError)}
      />
    );
  return (
    isMuted(kit, row) && (
      <IconButton icon={BellOff} label={kit.t('Notifications: {level}', { level: describeLevel(kit, row) })} onClick={() => openChannelLevel(kit, row)} />
    )
  );
}

function TopicDialog({ conversation, topic }: { conversation: ConversationId; topic: string }): ReactElement {
  const kit = useKit();
  const client = useClient();
  return (
    <FormDialog
      title={kit.t('Edit topic')}
      action={kit.t('Save')}
      submit={(fields) => client.setChannelProfile(conversation.group, conversation.channel, { topic: fields('topic').trim() })}
    >
      <Field label={kit.t('Topic')} name="topic" defaultValue={topic} maxLength={TOPIC_CHARS_MAX} />
    </FormDialog>
  );
}
