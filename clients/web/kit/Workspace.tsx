// The exported components. Each is a box that fills its parent.
import type { Position } from '@throng/client';
import { Compass, MessageCircle, Plus } from 'lucide-react';
import { type ReactElement, type ReactNode, useMemo } from 'react';
import { useAccess } from './conversation/access.ts';
import { ConversationPane, useScope } from './conversation/Conversation.tsx';
import { ThreadPanel } from './conversation/ThreadPanel.tsx';
import { useKit } from './kit.ts';
import { Mentions } from './Mentions.tsx';
import type { Action } from './options.ts';
import { InvitationView } from './people/Invitations.tsx';
import { Name } from './people/Name.tsx';
import { BrowseGroups, CreateGroup, StartDirectChat } from './sidebar/GroupDialogs.tsx';
import { Sidebar } from './sidebar/Sidebar.tsx';
import { keyOf } from './state/session.ts';
import { useStore } from './state/store.ts';
import { Threads } from './Threads.tsx';
import { Box, type BoxProps, Main } from './ui/Box.tsx';

export type ChannelProps = { group: string; channel: string };

/** The whole chat: the channel list beside the open view. Up to 700 pixels of width it shows one of them at a time. */
export function Workspace(props: BoxProps): ReactElement {
  return (
    <Box {...props}>
      <Panes />
    </Box>
  );
}

/** The user's channels and direct chats. Choosing one changes the provider's route. */
export function ChannelList(props: BoxProps): ReactElement {
  return (
    <Box {...props}>
      <div className="app single">
        <Sidebar />
      </div>
    </Box>
  );
}

/** A channel with its composer, threads and panels. Without `group` and `channel` it shows the view of the provider's route. */
export function Conversation({ group, channel, ...props }: BoxProps & (ChannelProps | { group?: undefined; channel?: undefined })): ReactElement {
  return (
    <Box {...props}>
      <div className="app single">{group === undefined ? <OpenView /> : <ChannelView group={group} channel={channel} />}</div>
    </Box>
  );
}

type ThreadProps = ChannelProps & { root: Position; onClose?: (() => void) | undefined };

/** The replies to the message at `root`, with a composer. With `onClose` it has a close button. */
export function Thread({ group, channel, root, onClose, ...props }: BoxProps & ThreadProps): ReactElement {
  return (
    <Box {...props}>
      <div className="app single">
        <ThreadView key={keyOf({ group, channel, root })} group={group} channel={channel} root={root} onClose={onClose} />
      </div>
    </Box>
  );
}

function Panes(): ReactElement {
  return (
    <div className={useStore(useKit().route) === 'home' ? 'app split at-home' : 'app split'}>
      <Sidebar />
      <OpenView />
    </div>
  );
}

function OpenView(): ReactNode {
  const view = useStore(useKit().route);
  if (typeof view === 'string') return { home: <Home />, mentions: <Mentions />, threads: <Threads /> }[view];
  return 'code' in view ? <InvitationView key={view.code} invitation={view} /> : <ChannelView group={view.group} channel={view.channel} />;
}

/** The route selects a thread or a message only while it names this channel. */
function ChannelView(id: ChannelProps): ReactElement {
  const view = useStore(useKit().route);
  const own = typeof view === 'object' && 'channel' in view && keyOf(view) === keyOf(id) ? view : undefined;
  return <ConversationPane key={id.group} {...id} thread={own?.thread} message={own?.message} />;
}

const keepFocus = (): void => {};

function ThreadView({ group, channel, root, onClose }: ThreadProps): ReactElement {
  const conversation = useMemo(() => ({ group, channel }), [group, channel]);
  const access = useAccess(conversation);
  return <ThreadPanel scope={useScope(conversation, access, keepFocus)} access={access} root={root} linked={undefined} onClose={onClose} />;
}

function Home(): ReactElement {
  const kit = useKit();
  const cards: ((Action & { hint: string }) | undefined)[] = [
    kit.options.startAction,
    kit.backend.openGroups
      ? { label: kit.t('Browse groups'), hint: kit.t('Join any open group.'), icon: Compass, run: () => kit.openOverlay(<BrowseGroups />) }
      : { label: kit.t('New direct message'), hint: kit.t('Write to one person.'), icon: MessageCircle, run: () => kit.openOverlay(<StartDirectChat />) },
    { label: kit.t('Create a group'), hint: kit.t('You will be its moderator.'), icon: Plus, run: () => kit.openOverlay(<CreateGroup />) },
  ];
  return (
    <Main className="home">
      <h1>{kit.rich('Welcome, {name}', { name: <Name user={kit.user} /> })}</h1>
      <p>{kit.t('Pick a channel, or start with one of these.')}</p>
      <div className="cards">
        {cards.map(
          (card) =>
            card && (
              <button key={card.label} type="button" onClick={card.run}>
                {card.icon && <card.icon />}
                <strong>{card.label}</strong>
                {card.hint}
              </button>
            ),
        )}
      </div>
    </Main>
  );
}
