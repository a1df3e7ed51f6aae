// One message with its quote and reactions. React renders strings as text, so no body becomes markup.
import type { Channel, Entry } from '@throng/client';
import { useUser } from '@throng/client/react';
import type { ReactNode } from 'react';
import { Sender } from './Name.tsx';

const OFFERED = ['👍', '❤️', '🎉'];

interface Props {
  channel: Channel;
  message: Entry;
  onReply(message: Entry): void;
  onError(error: Error): void;
}

const textOf = (message: Entry | undefined): string => (message?.hole === 'none' ? message.text : '(unavailable)');

export function Message({ channel, message, onReply, onError }: Props): ReactNode {
  const user = useUser();
  const counts = new Map(channel.reactions(message).map((one) => [one.reaction, one]));
  const isMentioned = message.mentions.all || message.mentions.users.includes(user);
  return (
    <li className={isMentioned ? 'mention' : undefined}>
      <b>
        <Sender message={message} />
      </b>
      {message.quote && <blockquote>{textOf(channel.original(message))}</blockquote>}
      <p dir="auto">{textOf(message)}</p>
      {Boolean(message.annotations?.editedMs) && <small>(edited)</small>}
      {[...new Set([...OFFERED, ...counts.keys()])].map((reaction) => {
        const { count, isOwn = false } = counts.get(reaction) ?? {};
        return (
          <button
            key={reaction}
            type="button"
            aria-pressed={isOwn}
            onClick={() => channel[isOwn ? 'removeReaction' : 'addReaction'](message.seq, reaction).catch(onError)}
          >
            {reaction} {count}
          </button>
        );
      })}
      <button type="button" onClick={() => onReply(message)}>
        Reply
      </button>
    </li>
  );
}
