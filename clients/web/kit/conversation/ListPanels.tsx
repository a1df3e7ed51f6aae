// The lists of a channel's threads and of its pinned messages.
import type { Entry } from '@throng/client';
import { useClient, usePins } from '@throng/client/react';
import { PinOff } from 'lucide-react';
import { type ReactElement, useCallback, useState } from 'react';
import { Excerpt } from '../content/Excerpt.tsx';
import { ThreadExcerpt } from '../content/ThreadExcerpt.tsx';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { useChannel } from '../state/chat.ts';
import { withoutHidden } from '../state/unread.ts';
import { IconButton } from '../ui/IconButton.tsx';
import { closeAfterLink, Panel } from '../ui/Panel.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { useThrottled } from '../ui/useThrottled.ts';
import { type MessageScope, setPinned } from './actions.ts';

const PAGE_SIZE = 30;
/** A busy channel changes all the time, and each change costs at least two requests. */
const REREAD_EVERY_MS = 3_000;

/** The list is read again when the log grows, as by a reply or a removal, and when the user hides a message. */
export function ThreadsPanel({ conversation, onClose }: { conversation: ConversationId; onClose: () => void }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const [limit, setLimit] = useState(PAGE_SIZE);
  const { channel, messages } = useChannel(conversation);
  const version = useThrottled(`${channel.head} ${messages.length}`, REREAD_EVERY_MS);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `version` signals a change
  const load = useCallback(async () => {
    const roots: Entry[] = [];
    let before: number | undefined;
    do {
      const page = await client.threads(conversation.group, conversation.channel, { before, limit: PAGE_SIZE });
      roots.push(...page.messages);
      before = page.next;
    } while (before && roots.length < limit);
    return { roots: await withoutHidden(client, conversation, roots), hasMore: before !== undefined };
  }, [client, conversation, limit, version]);
  const { data, error } = useLoad(load);
  return (
    <Panel title={kit.t('Threads')} onClose={onClose}>
      <div className="results">
        {data?.roots.map((entry) => (
          <ThreadExcerpt key={entry.seq} id={{ ...conversation, root: entry.position }} entry={entry} />
        ))}
        {data?.hasMore && (
          <button type="button" className="button" onClick={() => setLimit(limit + PAGE_SIZE)}>
            {kit.t('Show more')}
          </button>
        )}
        <p className="empty" role="status">
          {error ??
            (data ? data.roots.length === 0 && kit.t('There are no threads yet. Choose “Reply in thread” on a message to start one.') : kit.t('Loading…'))}
        </p>
      </div>
    </Panel>
  );
}

export function PinsPanel({ scope, onClose }: { scope: MessageScope; onClose: () => void }): ReactElement {
  const kit = useKit();
  const { conversation } = scope;
  const { messages, isLoading, error } = usePins(conversation.group, conversation.channel);
  return (
    <Panel title={kit.t('Pinned messages')} onClose={onClose}>
      <div className="results" onClickCapture={closeAfterLink(kit, onClose)}>
        {messages.map((entry) => (
          <div key={entry.seq} className="pin">
            <Excerpt conversation={conversation} entry={entry} />
            {scope.canPin && (
              <IconButton
                icon={PinOff}
                label={kit.t('Unpin message')}
                onClick={({ currentTarget }) => {
                  // The button is about to disappear.
                  currentTarget.closest<HTMLElement>('.panel')?.focus();
                  setPinned(kit, conversation, entry, false);
                }}
              />
            )}
          </div>
        ))}
        <p className="empty" role="status">
          {error
            ? kit.describe(error)
            : isLoading
              ? kit.t('Loading…')
              : messages.length === 0 && (scope.canPin ? kit.t('No message is pinned. Pin one from its menu.') : kit.t('No message is pinned.'))}
        </p>
      </div>
    </Panel>
  );
}
