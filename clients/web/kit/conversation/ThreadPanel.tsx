// A thread beside its channel: the root, the replies and a composer of its own.
import type { Entry, Position } from '@throng/client';
import { useClient, useSupports, useThread } from '@throng/client/react';
import { type KeyboardEvent, type ReactElement, type ReactNode, useCallback, useEffect, useLayoutEffect, useMemo, useRef, useState } from 'react';
import { dropHandlers } from '../composer/Attachments.tsx';
import { Composer } from '../composer/Composer.tsx';
import { useKit } from '../kit.ts';
import { useUserThread } from '../state/chat.ts';
import type { ThreadId } from '../state/route.ts';
import { withoutHidden } from '../state/unread.ts';
import { ErrorBoundary } from '../ui/ErrorBoundary.tsx';
import { moveFocus } from '../ui/Menu.tsx';
import { Panel } from '../ui/Panel.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { useThrottled } from '../ui/useThrottled.ts';
import type { Access } from './access.ts';
import type { MessageScope } from './actions.ts';
import { Message, PendingMessage } from './Message.tsx';
import { isRemoved } from './rows.ts';
import { useThreadReading } from './useThreadReading.ts';

/** A link loads this many replies on its way back to an older one. One that is older still is read alone. */
const SEARCHED_MAX = 600;
/** `container` keeps the host's page from scrolling too. */
const IN_LIST = { block: 'nearest', container: 'nearest' } as const;
const REREAD_EVERY_MS = 2_000;

interface Props {
  /** The channel's. */
  scope: MessageScope;
  access: Access;
  root: Position;
  /** The seq of the reply that the address names. */
  linked: number | undefined;
  onClose: (() => void) | undefined;
  /** Shown above the thread. */
  children?: ReactNode;
}

/** Render it with a `key` for the root. */
export function ThreadPanel({ scope: outer, access, root: { epoch, seq }, linked, onClose, children }: Props): ReactElement {
  const kit = useKit();
  const conversation = useMemo(() => ({ ...outer.conversation, root: { epoch, seq } }), [outer.conversation, epoch, seq]);
  const client = useClient();
  const channel = client.channel(conversation.group, conversation.channel);
  const { root, messages, outgoing, hasOlder, isLoading, error, loadOlder } = useThread(conversation.group, conversation.channel, conversation.root);
  const textareaRef = useRef<HTMLTextAreaElement>(null);
  const scroller = useRef<HTMLDivElement>(null);
  const focusComposer = useCallback(() => textareaRef.current?.focus(), []);
  const isRootGone = !isLoading && !error && root?.hole !== 'none';
  const restriction = access.restriction ?? (isRootGone ? kit.t('The first message of this thread is gone, so you cannot reply.') : undefined);
  const scope = useMemo(() => ({ ...outer, conversation, focusComposer }), [outer, conversation, focusComposer]);

  const first = messages[0]?.seq ?? 0;
  const mustSearch = linked !== undefined && linked < first && hasOlder && !error && messages.length < SEARCHED_MAX;
  const isDistant = linked !== undefined && linked < first && messages.length >= SEARCHED_MAX;
  // Editing, removing or hiding a message changes the row of its channel.
  const row = useThrottled(isDistant && client.list.get(conversation.group, conversation.channel), REREAD_EVERY_MS);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `row` signals a change
  const readDistant = useCallback(
    async () => (isDistant ? withoutHidden(client, conversation, await client.messages(conversation.group, conversation.channel, epoch, [linked])) : []),
    [client, conversation, epoch, linked, isDistant, row],
  );
  const distant = useLoad(readDistant).data?.filter((entry) => entry.seq < first && entry.annotations?.threadRoot === seq) ?? [];
  const hasLinked = [...distant, ...messages].some((entry) => entry.seq === linked);
  // biome-ignore lint/correctness/useExhaustiveDependencies: each page leads to the next
  useEffect(() => void (mustSearch && loadOlder()), [mustSearch, first]);
  // Before the next frame, which would count the newest replies as read.
  useLayoutEffect(() => {
    if (hasLinked) scroller.current?.querySelector(`[data-seq="${linked}"]`)?.scrollIntoView(IN_LIST);
  }, [hasLinked, linked]);
  const onScroll = useThreadReading(conversation, scroller, !isLoading && !mustSearch);

  const onKeyDown = (event: KeyboardEvent<HTMLElement>): void => {
    if (event.altKey) return;
    if (event.target === event.currentTarget && event.key === 'ArrowUp') [...event.currentTarget.querySelectorAll('article')].at(-1)?.focus();
    else moveFocus(event, 'article');
  };
  const render = (entry: Entry, index = 0, all: readonly Entry[] = []): ReactNode =>
    !(isRemoved(entry) && isRemoved(all[index + 1])) && (
      <ErrorBoundary key={entry.seq} fallback={<p className="empty">{kit.t('This message cannot be shown.')}</p>}>
        <Message
          entry={entry}
          reactions={channel.reactions(entry)}
          original={channel.original(entry)}
          isContinued={false}
          isRun={isRemoved(all[index - 1])}
          isTarget={entry.seq === linked}
          scope={scope}
        />
      </ErrorBoundary>
    );
  const count = hasOlder ? Math.max(messages.length, root?.annotations?.replies?.count ?? 0) : messages.length;
  const next = outgoing.find(({ refused }) => !refused);
  return (
    <Panel title={kit.t('Thread')} className="thread" hasAddress tools={<FollowButton id={conversation} root={root} />} onClose={onClose}>
      {children}
      <div
        ref={scroller}
        className="replies"
        role="log"
        aria-label={kit.t('Replies')}
        // biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, and its arrow keys move among the messages
        tabIndex={0}
        onScroll={onScroll}
        onKeyDown={onKeyDown}
        {...dropHandlers(kit, conversation)}
      >
        <div>
          {root && render(root)}
          <p className="day">
            {error ? kit.describe(error) : isLoading ? kit.t('Loading…') : count > 0 ? kit.t('{count} replies', { count }) : kit.t('No replies yet')}
          </p>
          {distant.map(render)}
          {hasOlder && (
            <button type="button" className="button" onClick={() => loadOlder()}>
              {kit.t('Show earlier replies')}
            </button>
          )}
          {messages.map(render)}
          {outgoing.map((message) => (
            <PendingMessage key={String(message.key)} message={message} isContinued={false} isNext={message === next} scope={scope} />
          ))}
        </div>
      </div>
      <Composer
        conversation={conversation}
        access={{ ...access, restriction }}
        textareaRef={textareaRef}
        messages={messages}
        onSent={() => scroller.current?.scrollTo(0, 0)}
      />
    </Panel>
  );
}

function FollowButton({ id, root }: { id: ThreadId; root: Entry | undefined }): ReactNode {
  const kit = useKit();
  const client = useClient();
  const listed = useUserThread(id)?.following;
  // The user's choice shows until the list has it. A thread without replies is not listed, and its author will follow it by default.
  const [choice, setChoice] = useState<boolean>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: `listed` signals a change, also on another device
  useEffect(() => setChoice(undefined), [listed]);
  const isFollowing = choice ?? listed ?? (root?.senderNumber === client.userNumber && !root.annotations?.replies);
  const toggle = (): void => {
    setChoice(!isFollowing);
    client[isFollowing ? 'unfollowThread' : 'followThread'](id.group, id.channel, id.root).catch((error) => {
      setChoice(undefined);
      kit.showError(error);
    });
  };
  return (
    useSupports('UpdateThread') && (
      <button type="button" className="button" onClick={toggle}>
        {isFollowing ? kit.t('Unfollow') : kit.t('Follow')}
      </button>
    )
  );
}
