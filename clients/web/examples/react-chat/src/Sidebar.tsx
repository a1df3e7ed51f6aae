// The user, the connection, the channel list and the members.
import { useChannelList, useClient, useConnectionState, useGroupProfile, useMembers, useUser } from '@throng/client/react';
import { type ReactNode, useState } from 'react';
import { Name } from './Name.tsx';

export interface Place {
  group: string;
  channel: string;
}

export function Sidebar({ place, onOpen }: { place: Place; onOpen(place: Place): void }): ReactNode {
  const rows = useChannelList();
  return (
    <nav>
      <Account />
      <h2>Channels</h2>
      <ul>
        {rows.map(({ group, channel, title, unread, mentions }) => (
          <li key={`${group}\n${channel}`}>
            <button type="button" aria-current={group === place.group && channel === place.channel} onClick={() => onOpen({ group, channel })}>
              {title || channel} {unread > 0 && `(${unread})`} {mentions > 0 && '@'}
            </button>
          </li>
        ))}
      </ul>
      <Members group={place.group} />
    </nav>
  );
}

function Account(): ReactNode {
  const [client, user, state] = [useClient(), useUser(), useConnectionState()];
  const [error, setError] = useState<Error>();
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        const displayName = String(new FormData(event.currentTarget).get('name'));
        client.setProfile({ displayName }).then(() => setError(undefined), setError);
      }}
    >
      <h2>
        <Name user={user} />
      </h2>
      <input name="name" aria-label="Display name" placeholder="Display name" />
      <p role="status">{error?.message ?? state.why ?? state.is}</p>
    </form>
  );
}

function Members({ group }: { group: string }): ReactNode {
  const { members, count, hasMore, loadMore, reload } = useMembers(group);
  const heading = useGroupProfile(group).data;
  // By default only the group's creator has the permission `list_members`.
  if (count === undefined) return null;
  return (
    <section>
      <h2>
        Members of {heading?.title || group}: {count}
      </h2>
      <ul>
        {members.map(({ user }) => (
          <li key={user}>
            <Name user={user} />
          </li>
        ))}
      </ul>
      <button type="button" onClick={hasMore ? loadMore : reload}>
        {hasMore ? 'More' : 'Refresh'}
      </button>
    </section>
  );
}
