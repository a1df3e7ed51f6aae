// One channel: its heading, its messages and the composer.
import { type Channel, type Client, type Entry, ThrongError, text } from '@throng/client';
import { useChannelProfile, useChat, useClient, useProfiles, useTyping } from '@throng/client/react';
import { type ReactNode, useEffect, useState } from 'react';
import { Message } from './Message.tsx';
import { label, Sender } from './Name.tsx';
import type { Place } from './Sidebar.tsx';

/** The first user creates the channel; the others join its group. */
async function enter(client: Client, { group, channel }: Place): Promise<void> {
  try {
    await client.join(group);
  } catch (error) {
    if (!(error instanceof ThrongError && error.code === 'group_unknown')) throw error;
    await client.createGroup(group);
    await client.createChannel(group, channel);
    await client.setChannelProfile(group, channel, { topic: 'Mention somebody with @name' });
  }
}

/** Why the channel cannot be read. Loaded messages show that the user has been a member. */
function explain({ code, message }: ThrongError, group: string, hasMessages: boolean): string {
  if (code !== 'not_member' && code !== 'group_unknown') return message;
  return `You are ${hasMessages ? 'no longer' : 'not'} a member of ${group}.`;
}

export function Room(place: Place): ReactNode {
  const client = useClient();
  const { channel, messages, outgoing, gaps, error } = useChat(place.group, place.channel);
  const heading = useChannelProfile(place.group, place.channel).data;
  const [quoted, setQuoted] = useState<Entry>();
  const [failure, setFailure] = useState<Error>();
  const newest = messages.at(-1)?.seq;
  useEffect(() => {
    if (newest) channel.read(newest);
  }, [channel, newest]);

  return (
    <main>
      <h1>
        {label(heading?.title, place.channel)} <small>{heading?.topic}</small>
      </h1>
      <div className="log">
        <ol>
          {messages.map((message) => (
            <Message key={message.seq} channel={channel} message={message} onReply={setQuoted} onError={setFailure} />
          ))}
          {outgoing.map(({ key, body, refused }) => (
            <li key={String(key)} className="pending">
              {text(body)} {refused && <span role="alert">Not sent: {refused}</span>}
            </li>
          ))}
        </ol>
        {gaps.length > 0 && !error && (
          <button type="button" onClick={() => channel.loadOlder()}>
            Load older messages
          </button>
        )}
      </div>
      <Typing {...place} />
      {failure && <p role="alert">{failure.message}</p>}
      {error ? (
        <p>
          {explain(error, place.group, messages.length > 0)}{' '}
          <button type="button" onClick={() => enter(client, place).then(() => setFailure(undefined), setFailure)}>
            Join {place.group}
          </button>
        </p>
      ) : (
        <Composer channel={channel} quoted={quoted} onDone={() => setQuoted(undefined)} />
      )}
    </main>
  );
}

function Typing({ group, channel }: Place): ReactNode {
  const users = useTyping(group, channel);
  const { data } = useProfiles(users);
  const names = users.map((user) => label(data?.get(user)?.displayName, user)).join(', ');
  return <p role="status">{names && `${names} ${users.length === 1 ? 'is' : 'are'} typing…`}</p>;
}

function Composer({ channel, quoted, onDone }: { channel: Channel; quoted: Entry | undefined; onDone(): void }): ReactNode {
  const [draft, setDraft] = useState('');
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        if (!draft.trim()) return;
        const mentions = new Set(Array.from(draft.matchAll(/(?:^|\s)@([\p{L}\p{N}_-]+)/gu), ([, user]) => user));
        // A refused message stays in `outgoing`, with the reason. Only an invalid argument rejects, such as a name that is too long.
        channel.send(draft, { mentions: [...mentions], quote: quoted?.position }).catch((error: Error) => {
          setDraft(draft);
          alert(error.message);
        });
        setDraft('');
        onDone();
      }}
    >
      {quoted && (
        <blockquote>
          Replying to <Sender message={quoted} />{' '}
          <button type="button" onClick={onDone}>
            Cancel
          </button>
        </blockquote>
      )}
      <input
        aria-label="Message"
        placeholder="Message"
        value={draft}
        onChange={(event) => {
          setDraft(event.currentTarget.value);
          channel.typing();
        }}
      />
    </form>
  );
}
