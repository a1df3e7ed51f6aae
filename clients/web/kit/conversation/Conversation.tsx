// An open channel: header, log, composer and the side panel.
import { isDirect, type Position, type ThrongError } from '@throng/client';
import { useAudience, useChannelList, useClient, useSupports } from '@throng/client/react';
import { AppWindow, ArrowLeft, UserPlus } from 'lucide-react';
import { type ReactElement, type ReactNode, useCallback, useEffect, useLayoutEffect, useMemo, useRef, useState } from 'react';
import type { ConversationId } from '../../page/src/site.ts';
import { hrefOf, leaveThread, navigate, route } from '../../page/src/state/route.ts';
import { signedIn } from '../../page/src/state/session.ts';
import { openSecondWindow } from '../../page/src/Welcome.tsx';
import { dropHandlers } from '../composer/Attachments.tsx';
import { Composer } from '../composer/Composer.tsx';
import { describe, explainJoin, LOST_ACCESS } from '../errors.ts';
import { plural } from '../format.ts';
import { ReportsPanel } from '../moderation/Reports.tsx';
import { peerOf } from '../people/direct.ts';
import { AddMembers, MemberPanel } from '../people/MemberPanel.tsx';
import { Name } from '../people/Name.tsx';
import { usePerson } from '../people/person.ts';
import { useChannel } from '../state/chat.ts';
import { openOverlay } from '../ui/Overlay.tsx';
import { isPanelCovering } from '../ui/Panel.tsx';
import { showError } from '../ui/Toasts.tsx';
import { useAccess } from './access.ts';
import type { MessageScope } from './actions.ts';
import { Header, type PanelName } from './Header.tsx';
import { PinsPanel, ThreadsPanel } from './ListPanels.tsx';
import { Log } from './Log.tsx';
import { Reader } from './reader.ts';
import { SearchPanel } from './SearchPanel.tsx';
import { ThreadPanel } from './ThreadPanel.tsx';

const TYPISTS_SHOWN = 3;

const firstView = route.get();
const isReload = (performance.getEntriesByType('navigation')[0] as PerformanceNavigationTiming | undefined)?.type === 'reload';
/** The address still names a message that the user may have scrolled away from long before the reload. */
const reloadedLink = isReload && signedIn.get() && typeof firstView === 'object' && 'message' in firstView ? firstView.message : undefined;

type Props = ConversationId & Record<'thread' | 'message', Position | undefined>;

/** A search is `aside` while its panel would cover the hit that the user has opened. */
type SearchView = 'open' | 'aside' | undefined;

/** Render it with a `key` for the group: a search lasts while the user moves among the group's channels. */
export function Conversation(props: Props): ReactElement {
  const { channel, thread } = props;
  const [search, setSearch] = useState<SearchView>();
  const leave = (): void => setSearch((view) => view && 'aside');
  // biome-ignore lint/correctness/useExhaustiveDependencies: the panel must not cover a channel that was just opened
  useLayoutEffect(() => void (!thread && isPanelCovering() && leave()), [channel]);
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
  const client = useClient();
  const conversation = useMemo(() => ({ group, channel }), [group, channel]);
  const { error } = useChannel(conversation);
  const access = useAccess(conversation);
  const hasThreads = useSupports('ReadIndexed');
  // A thread covers the other panels, so that closing it returns to the list that has opened it.
  const [selectedPanel, setSelectedPanel] = useState<PanelName>();
  const panel = thread ? undefined : search === 'open' ? 'Search' : selectedPanel;
  const setPanel = (name: PanelName | undefined): void => {
    if (thread) navigate(conversation);
    setSelectedPanel(name === 'Search' ? undefined : name);
    setSearch(name === 'Search' ? 'open' : undefined);
  };
  const toResults = search && panel !== 'Search' && <BackToResults onClick={() => setPanel('Search')} />;
  useChannelList();
  const row = client.list.get(group, channel);
  const wasListed = useRef(false);
  wasListed.current ||= row !== undefined;
  const peer = peerOf(group, row);
  const label = usePerson(peer ?? '').label || (peer === '' ? 'Direct chat' : `#${row?.title || channel}`);

  const reader = useReader(conversation, message, thread !== undefined);

  const textareaRef = useRef<HTMLTextAreaElement>(null);
  const focusComposer = useCallback(() => textareaRef.current?.focus(), []);
  useEffect(() => {
    // On a touch screen the keyboard would cover the messages.
    if (matchMedia('(pointer: coarse)').matches) return;
    // A thread has focused its own box, and a search keeps the focus on its hit.
    if (!document.querySelector('.thread, .search :focus')) focusComposer();
    // Choosing the channel that is open already leads to the box too.
    return route.subscribe(() => location.hash === hrefOf(conversation) && focusComposer());
  }, [focusComposer, conversation]);

  const { permissions, allowedReactions, restriction, refresh } = access;
  const canPin = hasThreads && (isDirect(group) ? !restriction : permissions.includes('manage'));
  const scope: MessageScope = useMemo(
    () => ({ conversation, permissions, allowedReactions, canWrite: !restriction, hasThreads, canPin, focusComposer, refreshAccess: refresh }),
    [conversation, permissions, allowedReactions, restriction, hasThreads, canPin, focusComposer, refresh],
  );
  const closePanel = (): void => setSelectedPanel(undefined);
  return (
    <>
      <main className={panel || thread ? 'conversation with-panel' : 'conversation'} {...dropHandlers(client, conversation)}>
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
      </main>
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
          onClose={() => leaveThread(conversation)}
        >
          {toResults}
        </ThreadPanel>
      )}
    </>
  );
}

function BackToResults({ onClick }: { onClick: () => void }): ReactElement {
  const button = useRef<HTMLButtonElement>(null);
  // The link that had the focus is gone, and only a thread takes it over.
  useEffect(() => void (document.activeElement === document.body && button.current?.focus()), []);
  return (
    <button ref={button} type="button" className="link to-results" onClick={onClick}>
      <ArrowLeft size={16} /> Back to results
    </button>
  );
}

function useReader(conversation: ConversationId, message: Position | undefined, isInThread: boolean): Reader {
  const client = useClient();
  const [reader] = useState(() => new Reader(client, conversation));
  useLayoutEffect(() => {
    // The log stays where it is beside a thread.
    if (isInThread) return;
    if (!message) reader.leaveMessage();
    else if (message !== reloadedLink) void reader.showMessage(message);
  }, [reader, message, isInThread]);
  useLayoutEffect(() => reader.watch(), [reader]);
  return reader;
}

function ChatIntro({ peer, label }: { peer: string; label: string }): ReactElement {
  return (
    <div className="intro">
      <h2>{peer ? <Name user={peer} /> : label}</h2>
      <p>This is the start of your direct chat.</p>
    </div>
  );
}

function Intro({ conversation, isPrivate, label }: { conversation: ConversationId; isPrivate: boolean; label: string }): ReactElement {
  return (
    <div className="intro">
      <h2>
        <bdi>Welcome to {label}</bdi>
      </h2>
      <p>This is the start of the channel. {isPrivate ? 'Only its members can see it.' : 'Each window of this app can be another user.'}</p>
      {isPrivate && (
        <button type="button" className="button" onClick={() => openOverlay(<AddMembers conversation={conversation} />)}>
          <UserPlus size={16} /> Add people
        </button>
      )}
      {!isPrivate && (
        <button type="button" className="button" onClick={openSecondWindow}>
          <AppWindow size={16} /> Open a second window
        </button>
      )}
    </div>
  );
}

/** Takes the place of the log if the user cannot read the channel, as after a kick or a link to another group. */
function AccessError({ scope, error, wasListed }: { scope: MessageScope; error: ThrongError; wasListed: boolean }): ReactElement {
  const client = useClient();
  const { group, channel } = scope.conversation;
  const button = useRef<HTMLButtonElement>(null);
  // A user who is kicked while typing must not join by the next key.
  useEffect(() => {
    if (!wasListed) button.current?.focus();
  }, [wasListed]);
  const join = async (): Promise<void> => {
    await client.join(group).catch(explainJoin);
    // A private channel does not return to the list, so only another attempt to open it renews the error.
    client.chat(group, channel, { hideReplies: true }).close();
    if (!matchMedia('(pointer: coarse)').matches) scope.focusComposer();
  };
  if (isDirect(group)) return <p className="closed">This direct chat is not available to you.</p>;
  return (
    <div className="closed">
      <p>{(wasListed && LOST_ACCESS[error.code]) || describe(error)}</p>
      {error.code === 'not_member' && (
        <button ref={button} type="button" className="button primary" onClick={() => join().catch(showError)}>
          Join <bdi>{group}</bdi>
        </button>
      )}
    </div>
  );
}

/** The typists, as in "Ann, Bo and 12 others are typing", and the number of viewers. */
function Audience({ conversation, showsViewers }: { conversation: ConversationId; showsViewers: boolean }): ReactElement {
  const { typists, typing, viewers = 0 } = useAudience(conversation.group, conversation.channel);
  const named = typists.slice(0, typing > TYPISTS_SHOWN ? TYPISTS_SHOWN - 1 : TYPISTS_SHOWN);
  const others = typing - named.length;
  const parts: ReactNode[] = named.map((user) => <Name key={user} user={user} />);
  if (others > 0) parts.push(named.length > 0 ? plural(others, 'other') : others > 1 ? `${others.toLocaleString()} people` : 'Someone');
  return (
    <div className="audience">
      <p className="typing">
        {parts.flatMap((part, index) => [index > 0 && (index === parts.length - 1 ? ' and ' : ', '), part])}
        {typing > 0 && (typing === 1 ? ' is typing…' : ' are typing…')}
      </p>
      {showsViewers && viewers > 1 && <p className="viewers">{viewers.toLocaleString()} viewing</p>}
    </div>
  );
}
