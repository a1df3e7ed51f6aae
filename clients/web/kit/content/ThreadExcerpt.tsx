// A thread in a list: its root, or a placeholder for it, with the numbers of its replies.
import type { Entry } from '@throng/client';
import { MessagesSquare } from 'lucide-react';
import type { ReactElement } from 'react';
import { repliesOf } from '../format.ts';
import { useKit } from '../kit.ts';
import { useUserThread } from '../state/chat.ts';
import { routeToThread, type ThreadId } from '../state/route.ts';
import { Link } from '../ui/Link.tsx';
import { Excerpt } from './Excerpt.tsx';

interface Props {
  id: ThreadId;
  /** The root; `undefined` if it is hidden or has expired. */
  entry: Entry | undefined;
  /** The name of the channel, if it is not the open one. */
  channelLabel?: string | undefined;
}

/** A link to the thread's first unread reply. */
export function ThreadExcerpt({ id, entry, channelLabel }: Props): ReactElement {
  const kit = useKit();
  const thread = useUserThread(id);
  const { unread = 0, mentions = 0 } = thread ?? {};
  const to = routeToThread(thread ?? id);
  const footer = [
    unread > 0 && kit.t('{count} unread', { count: unread }),
    mentions > 0 && kit.t('{count} mentions', { count: mentions }),
    entry && repliesOf(kit, entry),
  ]
    .filter(Boolean)
    .join(' · ');
  const isDeleted = entry?.hole === 'recalled' || entry?.hole === 'deleted';
  return (
    <div className="mentioned">
      {entry?.hole === 'none' ? (
        <Excerpt conversation={id} entry={entry} channelLabel={channelLabel} to={to} footer={footer} />
      ) : (
        <Link className="excerpt" to={to}>
          <MessagesSquare size={20} />
          {channelLabel && <bdi className="where">{channelLabel}</bdi>}
          <em className="gone">{isDeleted ? kit.t('This message was deleted.') : kit.t('This message is not available.')}</em>
          <span className="where">{footer}</span>
        </Link>
      )}
      {unread > 0 && <span className="dot" />}
    </div>
  );
}
