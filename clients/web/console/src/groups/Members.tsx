// The members and the bans of a group.
import { useQuery } from '../api/query.ts';
import type { Maybe, Member } from '../api/types.ts';
import { formatEnd, formatTime, isDirectChat } from '../format.ts';
import { setQuery } from '../route.ts';
import { Ban, Kick, MuteOrUnmute, Unban } from '../sanctions.tsx';
import { SearchField, useDebounced } from '../ui/fields.tsx';
import { Badge, Card, Loaded, Row } from '../ui/layout.tsx';
import { Matches } from '../ui/Matches.tsx';
import { Imposed, UserAvatar, UserLink } from '../ui/names.tsx';
import { PagedList } from '../ui/PagedList.tsx';

/** Each match costs a request for its membership. */
const MATCHES_MAX = 10;

type Group = { group: string; creator: Maybe<string> };

export function Members({ search, ...props }: Group & { search: string }) {
  const { group } = props;
  const prefix = useDebounced(search.trim());
  const matches = useQuery('search_members', prefix ? { group, prefix, limit: MATCHES_MAX } : null);
  return (
    <>
      <div className="toolbar">
        <SearchField label="Search by user name or display name" value={search} onChange={(search) => setQuery({ search })} />
      </div>
      <Card>
        {prefix ? (
          <Loaded query={matches}>
            {({ members, incomplete }) => (
              <Matches users={members} incomplete={incomplete}>
                {(user) => <MatchRow key={user} user={user} {...props} />}
              </Matches>
            )}
          </Loaded>
        ) : (
          <PagedList operation="list_members" params={{ group }} items={(page) => page.members} empty="This group has no members.">
            {(member) => <MemberRow key={member.user} member={member} {...props} />}
          </PagedList>
        )}
      </Card>
    </>
  );
}

function MatchRow({ user, ...props }: Group & { user: string }) {
  const { data, error } = useQuery('get_member', { group: props.group, user });
  if (data) return <MemberRow member={data} {...props} />;
  return <Row icon={<UserAvatar user={user} />} title={<UserLink user={user} />} detail={error?.message} />;
}

function MemberRow({ group, creator, member }: Group & { member: Member }) {
  const { user, roles, joined_at_ms, muted_until_ms, mute } = member;
  return (
    <Row
      icon={<UserAvatar user={user} />}
      title={
        <>
          <UserLink user={user} />
          {user === creator && <Badge>Creator</Badge>}
          {roles.map((role) => (
            <Badge key={role}>
              <bdi>{role}</bdi>
            </Badge>
          ))}
          {muted_until_ms && <Badge tone="warning">Muted</Badge>}
        </>
      }
      detail={
        muted_until_ms ? (
          <>
            Muted {formatEnd(muted_until_ms)}
            {mute && <Imposed {...mute} />}
          </>
        ) : (
          joined_at_ms && `Joined ${formatTime(joined_at_ms)}`
        )
      }
      actions={
        !isDirectChat(group) && (
          <>
            <MuteOrUnmute group={group} member={member} />
            <Kick group={group} member={member} />
            <Ban group={group} user={user} />
          </>
        )
      }
    />
  );
}

export function Bans({ group }: { group: string }) {
  return (
    <Card>
      <PagedList operation="list_bans" params={{ group }} items={(page) => page.bans} empty="No user is banned from this group.">
        {({ user, ...ban }) => (
          <Row
            key={user}
            icon={<UserAvatar user={user} />}
            title={
              <>
                <UserLink user={user} /> {ban.locked && <Badge>Locked</Badge>}
              </>
            }
            detail={
              <>
                Banned {formatEnd(ban.until_ms)}
                <Imposed {...ban} />
              </>
            }
            actions={<Unban group={group} user={user} />}
          />
        )}
      </PagedList>
    </Card>
  );
}
