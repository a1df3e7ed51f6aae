// The lists of users and of suspensions.
import { useQuery } from '../api/query.ts';
import { formatEnd } from '../format.ts';
import { href, type Route, setQuery } from '../route.ts';
import { LiftSuspension } from '../sanctions.tsx';
import { SearchField, useDebounced } from '../ui/fields.tsx';
import { Card, Loaded, Row, Screen, Tabs } from '../ui/layout.tsx';
import { Matches } from '../ui/Matches.tsx';
import { Imposed, UserAvatar, UserLink } from '../ui/names.tsx';
import { PAGE_SIZE, PagedList } from '../ui/PagedList.tsx';
import { UserDetail } from './UserDetail.tsx';

const TABS = { 'All users': href(['users']), Suspended: href(['users'], { tab: 'suspended' }) };

export function Users({ path: [user], query: { tab, search = '' } }: Route) {
  if (user) return <UserDetail key={user} user={user} />;
  return (
    <Screen title="Users" detail="Find a user to see their groups and devices, or to suspend them.">
      <Tabs tabs={TABS} current={tab === 'suspended' ? TABS.Suspended : TABS['All users']} />
      {tab === 'suspended' ? <Suspensions /> : <Directory search={search} />}
    </Screen>
  );
}

function Directory({ search }: { search: string }) {
  const prefix = useDebounced(search.trim());
  const matches = useQuery('search_users', prefix ? { prefix, limit: PAGE_SIZE } : null);
  const row = (user: string) => <Row key={user} icon={<UserAvatar user={user} />} title={<UserLink user={user} />} />;
  return (
    <>
      <div className="toolbar">
        <SearchField label="Search by user name or display name" value={search} onChange={(search) => setQuery({ search })} />
      </div>
      <Card>
        {prefix ? (
          <Loaded query={matches}>{(found) => <Matches {...found}>{row}</Matches>}</Loaded>
        ) : (
          <PagedList operation="list_users" items={(page) => page.users} empty="The app has no users yet.">
            {({ user }) => row(user)}
          </PagedList>
        )}
      </Card>
    </>
  );
}

function Suspensions() {
  return (
    <Card>
      <PagedList operation="list_suspensions" items={(page) => page.suspensions} empty="No user is suspended.">
        {({ user, ...suspension }) => (
          <Row
            key={user}
            icon={<UserAvatar user={user} />}
            title={<UserLink user={user} />}
            detail={
              <>
                Suspended {formatEnd(suspension.until_ms)}
                <Imposed {...suspension} />
              </>
            }
            actions={<LiftSuspension user={user} />}
          />
        )}
      </PagedList>
    </Card>
  );
}
