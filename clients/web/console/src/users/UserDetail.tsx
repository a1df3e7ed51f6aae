// One user: profile, suspension, groups, devices and erasure.
import { useQuery } from '../api/query.ts';
import type { Profile } from '../api/types.ts';
import { formatEnd } from '../format.ts';
import { href } from '../route.ts';
import { LiftSuspension, Suspend } from '../sanctions.tsx';
import { Card, Loaded, Notice, Row, Screen } from '../ui/layout.tsx';
import { GroupLink, Imposed, UserName } from '../ui/names.tsx';
import { PagedList } from '../ui/PagedList.tsx';
import { Devices } from './Devices.tsx';
import { Erase, ErasureProgress } from './Erasure.tsx';

export function UserDetail({ user }: { user: string }) {
  const query = useQuery('query_profiles', {}, { users: [user] });
  const suspension = useQuery('get_suspension', { user });
  const profile = query.data?.profiles[0];
  return (
    <Screen
      title={<UserName user={user} />}
      back={['Users', href(['users'])]}
      actions={
        profile && (
          <>
            <a className="button" href={href(['reports'], { sender: user })}>
              Open reports
            </a>
            {suspension.data ? <LiftSuspension user={user} /> : <Suspend user={user} />}
            <Erase user={user} />
          </>
        )
      }
    >
      <ErasureProgress user={user} isNameInUse={profile !== undefined} />
      <Loaded query={suspension} missing={null}>
        {(suspension) => (
          <Notice tone="warning">
            <p>
              Suspended {formatEnd(suspension.until_ms)}
              <Imposed {...suspension} />
            </p>
          </Notice>
        )}
      </Loaded>
      <Loaded query={query}>
        {() =>
          profile ? (
            <div className="columns">
              <div>
                <ProfileCard profile={profile} />
                <Devices user={user} />
              </div>
              <Card title="Groups">
                <PagedList operation="list_memberships" params={{ user }} items={(page) => page.groups} empty="This user is in no group.">
                  {(group) => <Row key={group} title={<GroupLink group={group} />} />}
                </PagedList>
              </Card>
            </div>
          ) : (
            <p className="empty">No user has this name.</p>
          )
        }
      </Loaded>
    </Screen>
  );
}

function ProfileCard({ profile: { user, user_number, display_name, avatar_url, data } }: { profile: Profile }) {
  const fields = { 'User name': user, 'User number': user_number, 'Display name': display_name, 'Avatar URL': avatar_url, 'App data': data };
  return (
    <Card title="Profile">
      <dl>
        {Object.entries(fields).map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value === '' ? <em>Not set</em> : <bdi>{value}</bdi>}</dd>
          </div>
        ))}
      </dl>
    </Card>
  );
}
