// Names and other text that users control. It is rendered as text only, and isolated from the direction of its surroundings.
import { useDisplayName } from '../api/profiles.ts';
import { useQuery } from '../api/query.ts';
import type { Attribution, Maybe } from '../api/types.ts';
import { isDirectChat, isErased } from '../format.ts';
import { href } from '../route.ts';

/** The display name, if any, and the user name, which is the only unique one. */
export function UserName({ user }: { user: string }) {
  const displayName = useDisplayName(user);
  return (
    <span className="name">
      <bdi>{displayName || user}</bdi> {displayName && <bdi className="handle">{user}</bdi>}
    </span>
  );
}

/** A null user is the app itself. */
export function UserLink({ user }: { user: Maybe<string> }) {
  if (!user || isErased(user)) return <span className="name">{user ? 'An erased user' : 'The app'}</span>;
  return (
    <a href={href(['users', user])}>
      <UserName user={user} />
    </a>
  );
}

/** A coloured initial. Avatar URLs are never loaded, since they would reveal staff's addresses to their owners. */
export function Avatar({ name }: { name: string }) {
  const hue = [...name].reduce((sum, letter) => (sum * 31 + (letter.codePointAt(0) ?? 0)) % 360, 0);
  return <span className="avatar" aria-hidden="true" data-initial={/[\p{L}\p{N}]/u.exec(name)?.[0] ?? '?'} style={{ '--hue': String(hue) } as object} />;
}

export function UserAvatar({ user }: { user: Maybe<string> }) {
  return user ? <ProfileAvatar user={user} /> : <Avatar name="App" />;
}

function ProfileAvatar({ user }: { user: string }) {
  return <Avatar name={useDisplayName(user) || user} />;
}

/** A direct chat's name is opaque, so its members identify it. */
export function GroupLink({ group }: { group: string }) {
  const members = useQuery('list_members', isDirectChat(group) ? { group } : null).data?.members;
  return (
    <a className="name" href={href(['groups', group])}>
      <bdi>{isDirectChat(group) ? 'Direct chat' : group}</bdi>
      {members?.map(({ user }, index) => (
        <span key={user}>
          {index === 0 ? ' of ' : ' and '}
          <UserName user={user} />
        </span>
      ))}
    </a>
  );
}

export function ChannelName({ group, channel }: { group: string; channel: string }) {
  if (isDirectChat(group)) return <span>Direct chat</span>;
  return (
    <span>
      <bdi>{group}</bdi> / <bdi>{channel}</bdi>
    </span>
  );
}

/** The actor and the reason of a sanction, as the end of a sentence. */
export function Imposed({ by, staff, reason }: Attribution) {
  return (
    <>
      {' by '}
      {by ? <UserName user={by} /> : <bdi>{staff ?? 'the app'}</bdi>}
      {reason && ': '}
      {reason && <bdi className="reason">{reason}</bdi>}
    </>
  );
}
