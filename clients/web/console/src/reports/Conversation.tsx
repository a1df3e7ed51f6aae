// The messages around a reported one, in their current state.
import { useQuery } from '../api/query.ts';
import type { Message } from '../api/types.ts';
import { formatTime } from '../format.ts';
import { Badge, Card, Loaded, Rows } from '../ui/layout.tsx';
import { UserAvatar, UserLink } from '../ui/names.tsx';
import type { MessageTarget } from './Evidence.tsx';

export function Conversation({ target }: { target: MessageTarget }) {
  const query = useQuery('get_report_context', target);
  return (
    <Card title="Conversation">
      <Loaded query={query}>
        {({ messages }) => (
          <Rows items={messages.filter(({ kind }) => kind === 'message')} empty="The channel no longer has these messages.">
            {(message) => <Entry key={message.place} message={message} isReported={message.place === target.message} />}
          </Rows>
        )}
      </Loaded>
    </Card>
  );
}

function Entry({ message: { sender, at_ms, text, hole, annotations }, isReported }: { message: Message; isReported: boolean }) {
  return (
    <li className={isReported ? 'message reported' : 'message'}>
      <UserAvatar user={sender} />
      <div className="summary">
        <p className="title">
          <UserLink user={sender} />
          <small>
            {formatTime(at_ms)} {annotations?.edited_ms && '· edited'}
          </small>
          {isReported && <Badge tone="warning">Reported</Badge>}
        </p>
        <p className="body" dir="auto">
          {hole ? <em>This message was {hole === 'recalled' ? 'recalled' : 'deleted'}.</em> : (text ?? <em>A binary body</em>)}
        </p>
        {annotations?.attachments?.map(({ id, name }) => (
          <p key={id} className="detail">
            File: <bdi>{name}</bdi>
          </p>
        ))}
      </div>
    </li>
  );
}
