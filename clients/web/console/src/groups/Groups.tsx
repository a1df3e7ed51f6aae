// The list of groups, and the frame of one group.
import { useQuery } from '../api/query.ts';
import { count, isDirectChat } from '../format.ts';
import { href, navigate, type Route } from '../route.ts';
import { textOf } from '../ui/fields.tsx';
import { Card, Loaded, Row, Screen, Tabs } from '../ui/layout.tsx';
import { Avatar, GroupLink } from '../ui/names.tsx';
import { PagedList } from '../ui/PagedList.tsx';
import { Channels } from './Channels.tsx';
import { Bans, Members } from './Members.tsx';

export function Groups({ path: [group, tab], query: { search = '' } }: Route) {
  if (group) return <GroupDetail key={group} group={group} tab={tab} search={search} />;
  return (
    <Screen title="Groups" detail="Open a group to manage its members, bans and channels.">
      <form
        className="toolbar"
        onSubmit={(event) => {
          event.preventDefault();
          navigate(href(['groups', textOf(new FormData(event.currentTarget), 'group')]));
        }}
      >
        <input name="group" aria-label="Exact group name" placeholder="Exact group name" required autoCapitalize="off" spellCheck={false} />
        <button type="submit">Open</button>
      </form>
      <Card>
        <PagedList operation="list_groups" items={(page) => page.groups} empty="The app has no groups yet.">
          {(group) => <Row key={group} icon={<Avatar name={group} />} title={<GroupLink group={group} />} />}
        </PagedList>
      </Card>
    </Screen>
  );
}

function GroupDetail({ group, tab, search }: { group: string; tab: string | undefined; search: string }) {
  const query = useQuery('get_group', { group });
  const isDirect = isDirectChat(group);
  const profile = useQuery('get_group_profile', isDirect ? null : { group }).data;
  const tabs = { Members: href(['groups', group]), Bans: href(['groups', group, 'bans']), Channels: href(['groups', group, 'channels']) };
  const { data } = query;
  return (
    <Screen
      title={
        <span className="name">
          <bdi>{isDirect ? 'Direct chat' : profile?.title || group}</bdi> {profile?.title && <bdi className="handle">{group}</bdi>}
        </span>
      }
      back={['Groups', href(['groups'])]}
      detail={
        data && (
          <>
            {count(data.members, 'member')} · {count(data.channels, 'channel')} · {data.policy.join === 'open' ? 'anyone can join' : 'closed'}
            {profile?.topic && ' · '}
            <bdi>{profile?.topic}</bdi>
          </>
        )
      }
    >
      <Loaded query={query} missing="No group has this name.">
        {({ creator }) => (
          <>
            {!isDirect && <Tabs tabs={tabs} current={tab ? href(['groups', group, tab]) : tabs.Members} />}
            {tab === 'bans' ? <Bans group={group} /> : tab === 'channels' ? <Channels group={group} /> : <Members {...{ group, creator, search }} />}
          </>
        )}
      </Loaded>
    </Screen>
  );
}
