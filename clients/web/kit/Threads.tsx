// The threads that the user follows or is mentioned in, across all groups.
import { useClient, useThreadList } from '@throng/client/react';
import { ArrowLeft, MessagesSquare } from 'lucide-react';
import { type ReactElement, useMemo, useState } from 'react';
import { ThreadExcerpt } from './content/ThreadExcerpt.tsx';
import { labelOf } from './format.ts';
import { useKit } from './kit.ts';
import { useNames } from './people/person.ts';
import { useMessages } from './state/messages.ts';
import { keyOf } from './state/session.ts';
import { Main } from './ui/Box.tsx';
import { IconButton } from './ui/IconButton.tsx';

const PAGE_SIZE = 30;
const EMPTY = 'You follow no threads yet. You follow one when you start it, reply in it, are mentioned in it or choose “Follow”.';

export function Threads(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { threads, isLoading, error } = useThreadList();
  const [limit, setLimit] = useState(PAGE_SIZE);
  // Unread threads come first, so that the badge never counts one that is out of sight.
  const shown = [...threads.filter(({ unread }) => unread > 0), ...threads.filter(({ unread }) => unread === 0)].slice(0, limit);
  const keys = shown.map(keyOf).sort().join('\n');
  // biome-ignore lint/correctness/useExhaustiveDependencies: new counts or a new order need no request
  const addresses = useMemo(() => shown.map(({ group, channel, root }) => ({ group, channel, position: root })), [keys]);
  const { data, error: readError } = useMessages(addresses);
  const roots = new Map(data?.map(({ conversation, position, entry }) => [keyOf({ ...conversation, root: position }), entry]));
  const status = isLoading || (shown.length > 0 && roots.size === 0) ? kit.t('Loading…') : shown.length === 0 && kit.t(EMPTY);
  const displayNameOf = useNames(shown.map(({ group, channel }) => client.list.get(group, channel)?.peer ?? ''));
  return (
    <Main className="threads-view">
      <header className="bar">
        <IconButton icon={ArrowLeft} label={kit.t('Back')} className="back" onClick={kit.goHome} />
        <MessagesSquare size={18} />
        <h1>{kit.t('Threads')}</h1>
      </header>
      <div className="results">
        {shown.map((thread) => {
          const [key, row] = [keyOf(thread), client.list.get(thread.group, thread.channel)];
          return (
            (roots.has(key) || readError) && (
              <ThreadExcerpt key={key} id={thread} entry={roots.get(key)} channelLabel={row && labelOf(row, displayNameOf(row.peer))} />
            )
          );
        })}
        {threads.length > limit && (
          <button type="button" className="button" onClick={() => setLimit(limit + PAGE_SIZE)}>
            {kit.t('Show more')}
          </button>
        )}
        <p className="empty" role="status">
          {error ? kit.describe(error) : (readError ?? status)}
        </p>
      </div>
    </Main>
  );
}
