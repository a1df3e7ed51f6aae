// An open channel: header, log, composer and the side panel.
import { isDirect, type Position, type ThrongError } from '@throng/client';
import { useAudience, useChannelList, useClient, useSupports } from '@throng/client/react';
import { ArrowLeft, UserPlus } from 'lucide-react';
import { type ReactElement, type ReactNode, useCallback, useEffect, useLayoutEffect, useMemo, useRef, useState } from 'react';
import { dropHandlers } from '../composer/Attachments.tsx';
import { Composer } from '../composer/Composer.tsx';
import { explainJoin, LOST_ACCESS } from '../errors.ts';
import { useKit } from '../kit.ts';
import { ReportsPanel } from '../moderation/Reports.tsx';
import type { ConversationId } from '../options.ts';
import { peerOf } from '../people/direct.ts';
import { AddMembers, MemberPanel } from '../people/MemberPanel.tsx';
import { Name } from '../people/Name.tsx';
import { usePerson } from '../people/person.ts';
import { useChannel } from '../state/chat.ts';
import { isSameRoute } from '../state/route.ts';
import { keyOf } from '../state/session.ts';
import { Main } from '../ui/Box.tsx';
import { isPanelCovering } from '../ui/Panel.tsx';
import { type Access, useAccess } from './access.ts';
import type { MessageScope } from './actions.ts';
import { Header, type PanelName } from './Header.tsx';
import { PinsPanel, ThreadsPanel } from './ListPanels.tsx';
import { Log } from './Log.tsx';
import { Reader } from './reader.ts';
import { SearchPanel } from './SearchPanel.tsx';
import { ThreadPanel } from './ThreadPanel.tsx';

const TYPISTS_SHOWN = 3;

type Props = ConversationId & Record<'thread' | 'message', Position | undefined>;

/** A search is `aside` while its panel would cover the hit that the user has opened. */
type SearchView = 'open' | 'aside' | undefined;

/** Render it with a `key` for the group: a search lasts while the user moves among the group's channels. */
export function ConversationPane(props: Props): ReactElement {
  const kit = useKit();
  const { channel, thread } = props;
  const [search, setSearch] = useState<SearchView>();
  const leave = (): void => setSearch((view) => view && 'aside');
  // biome-ignore lint/correctness/useExhaustiveDependencies: the panel must not cover a channel that was just opened
  useLayoutEffect(() => void (!thread && isPanelCovering(kit) && leave()), [kit, channel]);
  return (
    <>
      <OpenChannel key={channel} {...props} search={search} setSearch={setSearch} />
      <SearchPanel conversation={{ group: props.group, channel }} isShown={search === 'open' && !thread} onClose={() => setSearch(undefined)} onLeave={leave} />
    </>
  );
}

function OpenChannel({
  group,
  channel,
  thread,
  message,
  search,
  setSearch,
}: Props & { search: SearchView; setSearch: (view: SearchView) => void }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const conversation = useMemo(() => ({ group, channel }), [group, channel]);
  const { error } = useChannel(conversation);
  const access = useAccess(conversation);
  // A thread covers the other panels, so that closing it returns to the list that has opened it.
  const [selectedPanel, setSelectedPanel] = useState<PanelName>();
  const panel = thread ? undefined : search === 'open' ? 'Search' : selectedPanel;
  const setPanel = (name: PanelName | undefined): void => {
    if (thread) kit.navigate(conversation);
    setSelectedPanel(name === 'Search' ? undefined : name);
    setSearch(name === 'Search' ? 'open' : undefined);
  };
  const toResults = search && panel !== 'Search' && <BackToResults onClick={() => setPanel('Search')} />;
  useChannelList();
  const row = client.list.get(group, channel);
  const wasListed = useRef(false);
  wasListed.current ||= row !== undefined;
  const peer = peerOf(kit, group, row);
  const label = usePerson(peer ?? '').label || (peer === '' ? kit.t('Direct chat') : `#${row?.title || channel}`);

  const reader = useReader(conversation, message, thread !== undefined);

  const textareaRef = useRef<HTMLTextAreaElement>(null);
  const focusComposer = useCallback(() => textareaRef.current?.focus(), []);
  useEffect(() => {
    // On a touch screen the keyboard would cover the messages.
    if (matchMedia('(pointer: coarse)').matches) return;
    const isSelected = (): boolean => {
      const view = kit.route.get();
      return typeof view === 'object' && 'channel' in view && keyOf(view) === keyOf(conversation);
    };
    // A thread has focused its own box, and a search keeps the focus on its hit.
    if (kit.mayFocus && !kit.find('.thread, .search :focus') && isSelected()) focusComposer();
    // Choosing the channel that is open already leads to the box too.
    return kit.route.subscribe(() => kit.mayFocus && isSameRoute(kit.route.get(), conversation) && focusComposer());
  }, [kit, focusComposer, conversation]);

  const scope = useScope(conversation, access, focusComposer);
  const closePanel = (): void => setSelectedPanel(undefined);
  return (
    <>
      <Main className={panel || thread ? 'conversation with-panel' : 'conversation'} {...dropHandlers(kit, conversation)}>
        <Header scope={scope} row={row} label={label} panel={panel} setPanel={setPanel} />
        {!thread && toResults}
        {error ? (
          <AccessError scope={scope} error={error} wasListed={wasListed.current} />
        ) : (
          <Log
            scope={scope}
            reader={reader}
            linked={thread ? undefined : message?.seq}
            intro={
              peer === undefined ? (
                <Intro conversation={conversation} isPrivate={row?.private ?? false} label={label} />
              ) : (
                <ChatIntro peer={peer} label={label} />
              )
            }
          />
        )}
        <Composer conversation={conversation} access={access} label={label} textareaRef={textareaRef} onSent={() => reader.showEnd()} />
        <Audience conversation={conversation} showsViewers={peer === undefined} />
      </Main>
      {panel === 'Members' && <MemberPanel scope={scope} isPrivate={row?.private ?? false} onClose={closePanel} />}
      {panel === 'Reports' && <ReportsPanel scope={scope} onClose={closePanel} />}
      {panel === 'Threads' && <ThreadsPanel conversation={conversation} onClose={closePanel} />}
      {panel === 'Pinned messages' && <PinsPanel scope={scope} onClose={closePanel} />}
      {thread && (
        <ThreadPanel
          key={`${thread.epoch}-${thread.seq}`}
          scope={scope}
          access={access}
          root={thread}
          linked={message?.seq}
          onClose={() => kit.navigate(conversation, 'back')}
        >
          {toResults}
        </ThreadPanel>
      )}
    </>
  );
}

export function useScope(conversation: ConversationId, access: Access, focusComposer: () => void): MessageScope {
  const hasThreads = useSupports('ReadIndexed');
  const { permissions, allowedReactions, restriction, refresh } = access;
  const canPin = hasThreads && (isDirect(conversation.group) ? !restriction : permissions.includes('manage'));
  return useMemo(
    () => ({ conversation, permissions, allowedReactions, canWrite: !restriction, hasThreads, canPin, focusComposer, refreshAccess: refresh }),
    [conversation, permissions, allowedReactions, restriction, hasThreads, canPin, focusComposer, refresh],
  );
}

function BackToResults({ onClick }: { onClick: () => void }): ReactElement {
  const kit = useKit();
  const button = useRef<HTMLButtonElement>(null);
  // The link that had the focus is gone, and only a thread takes it over.
  useEffect(() => void (kit.mayFocus && document.activeElement === document.body && button.current?.focus()), [kit]);
  return (
    <button ref={button} type="button" className="link to-results" onClick={onClick}>
      <ArrowLeft size={16} /> {kit.t('Back to results')}
    </button>
  );
}

function useReader(conversation: ConversationId, message: Position | undefined, isInThread: boolean): Reader {
  const kit = useKit();
  const [reader] = useState(() => new Reader(kit, conversation));
  useLayoutEffect(() => {
    // The log stays where it is beside a thread.
    if (isInThread) return;
    if (!message) reader.leaveMessage();
    else void reader.showMessage(message);
  }, [reader, message, isInThread]);
  useLayoutEffect(() => reader.watch(), [reader]);
  return reader;
}

function ChatIntro({ peer, label }: { peer: string; label: string }): ReactElement {
  const kit = useKit();
  return (
    <div className="intro">
      <h2>{peer ? <Name user={peer} /> : label}</h2>
      <p>{kit.t('This is the start of your direct chat.')}</p>
    </div>
  );
}

function Intro({ conversation, isPrivate, label }: { conversation: ConversationId; isPrivate: boolean; label: string }): ReactElement {
  const kit = useKit();
  const { startAction } = kit.options;
  return (
    <div className="intro">
      <h2>
        <bdi>{kit.t('Welcome to {name}', { name: label })}</bdi>
      </h2>
      <p>
        {kit.t('This is the start of the channel.')} {isPrivate ? kit.t('Only its members can see it.') : startAction?.hint}
      </p>
      {isPrivate && kit.backend.changeAccess && (
        <button type="button" className="button" onClick={() => kit.openOverlay(<AddMembers conversation={conversation} />)}>
          <UserPlus size={16} /> {kit.t('Add people')}
        </button>
      )}
      {!isPrivate && startAction && (
        <button type="button" className="button" onClick={startAction.run}>
          {startAction.icon && <startAction.icon size={16} />} {startAction.label}
        </button>
      )}
    </div>
  );
}

/** Takes the place of the log if the user cannot read the channel, as after a kick or a link to another group. */
function AccessError({ scope, error, wasListed }: { scope: MessageScope; error: ThrongError; wasListed: boolean }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { group, channel } = scope.conversation;
  const button = useRef<HTMLButtonElement>(null);
  // A user who is kicked while typing must not join by the next key.
  useEffect(() => {
    if (!wasListed && kit.mayFocus) button.current?.focus();
  }, [kit, wasListed]);
  const join = async (): Promise<void> => {
    await client.join(group).catch((error) => explainJoin(kit, error));
    // A private channel does not return to the list, so only another attempt to open it renews the error.
    client.chat(group, channel, { hideReplies: true }).close();
    if (!matchMedia('(pointer: coarse)').matches) scope.focusComposer();
  };
  const lost = wasListed && LOST_ACCESS[error.code];
  if (isDirect(group)) return <p className="closed">{kit.t('This direct chat is not available to you.')}</p>;
  return (
    <div className="closed">
      <p>{lost ? kit.t(lost) : kit.describe(error)}</p>
      {error.code === 'not_member' && (
        <button ref={button} type="button" className="button primary" onClick={() => join().catch(kit.showError)}>
          {kit.rich('Join {name}', { name: <bdi>{group}</bdi> })}
        </button>
      )}
    </div>
  );
}

/** The typists, as in "Ann, Bo and 12 others are typing", and the number of viewers. */
function Audience({ conversation, showsViewers }: { conversation: ConversationId; showsViewers: boolean }): ReactElement {
  const kit = useKit();
  const { typists, typing, viewers = 0 } = useAudience(conversation.group, conversation.channel);
  const named = typists.slice(0, typing > TYPISTS_SHOWN ? TYPISTS_SHOWN - 1 : TYPISTS_SHOWN);
  const others = typing - named.length;
  const parts: ReactNode[] = named.map((user) => <Name key={user} user={user} />);
  if (others > 0)
    parts.push(named.length > 0 ? kit.t('{count} others', { count: others }) : others > 1 ? kit.t('{count} people', { count: others }) : kit.t('Someone'));
  const names = parts.flatMap((part, index) => [index > 0 && (index === parts.length - 1 ? kit.t(' and ') : kit.t(', ')), part]);
  return (
    <div className="audience">
      <p className="typing">{typing > 0 && kit.rich(typing === 1 ? '{names} is typing…' : '{names} are typing…', { names })}</p>
      {showsViewers && viewers > 1 && <p className="viewers">{kit.t('{count} viewing', { count: viewers })}</p>}
    </div>
  );
}
