// The members of a group or a private channel, paged and virtualized.
import { useVirtualizer } from '@tanstack/react-virtual';
import { type MemberList, useClient, useMembers, useProfiles } from '@throng/client/react';
import { UserPlus } from 'lucide-react';
import { type ReactElement, useCallback, useEffect, useRef, useState } from 'react';
import { isName } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { hasWords, wordsOf } from '../search.ts';
import { useChannel } from '../state/chat.ts';
import { type Fields, FormDialog, namesIn } from '../ui/Form.tsx';
import { anchorOf, moveFocus } from '../ui/Menu.tsx';
import { Panel } from '../ui/Panel.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { useThrottled } from '../ui/useThrottled.ts';
import { PROFILES_MAX, recentSenders } from './directory.ts';
import { type MemberSearch, memberChanges, notifyMemberChange, useMemberCount, useMemberSearch, useOnline } from './members.ts';
import { Avatar, Name } from './Name.tsx';
import { PeopleField, resolveNames } from './PeopleField.tsx';
import { openPerson, type Scope } from './PersonCard.tsx';
import { shownUsers } from './person.ts';

const ROW_PX = 44;
const RECENT_MAX = 20;
/** In a hot channel the recent senders change all the time, and each change costs a request. */
const RECENT_EVERY_MS = 5_000;
/** The matches from the cluster, and the senders and the users on screen among whom the page searches too. */
const SEARCHED_MAX = 100;
/** Up to this size, the list reloads when the number of members changes. A longer one would lose its pages. */
const LIVE_MEMBERS_MAX = 100;

interface FilteredMembers extends MemberList {
  users: string[];
  title: string;
  search: MemberSearch;
}

/** The known members whose names contain `query`, then those that the cluster finds, and the panel's title. */
function useFilteredMembers({ group, channel }: ConversationId, isPrivate: boolean, query: string): FilteredMembers {
  const kit = useKit();
  const client = useClient();
  const list = useMembers(group, isPrivate ? channel : undefined);
  const { members, hasMore, reload } = list;
  const count = useMemberCount(group, !isPrivate && list.count !== undefined) ?? list.count;
  const isStale = count !== list.count && members.length <= LIVE_MEMBERS_MAX;
  useEffect(() => memberChanges(kit).subscribe(reload), [kit, reload]);
  useEffect(() => {
    if (isStale) reload();
  }, [isStale, reload]);

  // In a large group the pages never reach the people of interest. Recent senders and the typed name are looked up, and listed first.
  const senders = recentSenders(useThrottled(useChannel({ group, channel }).messages, RECENT_EVERY_MS), query ? SEARCHED_MAX : RECENT_MAX);
  const words = wordsOf(query);
  const shown = query ? shownUsers(kit, (name) => hasWords(name, words)).slice(0, SEARCHED_MAX) : [];
  const candidates = [client.user, ...senders, ...shown, query, query.toLowerCase()].filter(isName);
  const lookup = isPrivate || count === undefined ? '' : [...new Set(candidates)].sort().join('\n');
  // biome-ignore lint/correctness/useExhaustiveDependencies: a change of `count` signals a kick
  const active = useLoad(useCallback(async () => (lookup ? client.findMembers(group, lookup.split('\n')) : []), [client, group, lookup, count])).data ?? [];
  const search = useMemberSearch(group, isPrivate ? channel : undefined, query, SEARCHED_MAX);
  const found = search.status === 'done' ? search.users : [];
  // Without the permission to list members, only senders are known.
  const others = list.error && query ? senders : search.users;
  const all = [...new Set([...[...active, ...members].map(({ user }) => user), ...others])];
  const profiles = useProfiles(query ? all.slice(0, PROFILES_MAX) : []).data;
  const users = all.filter((user) => found.includes(user) || shown.includes(user) || hasWords(`${user} ${profiles?.get(user)?.displayName ?? ''}`, words));
  // The `count` of a private channel's page is that of the whole group.
  const total = kit.t(isPrivate && hasMore ? '{count} members and more' : '{count} members', { count: isPrivate ? members.length : (count ?? 0) });
  return { ...list, users, search, title: count === undefined ? kit.t('Members') : total };
}

function noteOn(kit: Kit, { status, incomplete }: MemberSearch, matches: number, hasMore: boolean): string | undefined {
  if (status === 'done' && incomplete) return kit.t('Other members may match too. Type more of the name.');
  if (matches > 0) return undefined;
  if (status === 'pending') return kit.t('Searching…');
  return status === 'failed' && hasMore ? kit.t('Type the full user name to search the whole group.') : kit.t('No member has this name.');
}

export function MemberPanel({ scope, isPrivate, onClose }: { scope: Scope; isPrivate: boolean; onClose: () => void }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const [filter, setFilter] = useState('');
  const query = filter.trim().replace(/^[@＠]/, '');
  const { users, title, search, members, hasMore, error, loadMore } = useFilteredMembers(scope.conversation, isPrivate, query);
  const note = query && !error && noteOn(kit, search, users.length, hasMore);
  const scroller = useRef<HTMLDivElement>(null);
  const list = useVirtualizer({ count: users.length, getScrollElement: () => scroller.current, estimateSize: () => ROW_PX, overscan: 5 });
  const online = useOnline(
    scope.conversation.group,
    list.getVirtualItems().map(({ index }) => users[index] as string),
  );
  const isNearEnd = (list.range?.endIndex ?? 0) > users.length - 20;
  useEffect(() => {
    if (isNearEnd && !query && members.length > 0) loadMore();
  }, [isNearEnd, query, members, loadMore]);

  return (
    <Panel title={title} onClose={onClose}>
      <div className="panel-tools">
        <input
          type="search"
          dir="auto"
          aria-label={kit.t('Find a member')}
          placeholder={kit.t('Find a member')}
          value={filter}
          onChange={(event) => setFilter(event.currentTarget.value)}
        />
        {isPrivate && kit.backend.changeAccess && (
          <button type="button" className="button" onClick={() => kit.openOverlay(<AddMembers conversation={scope.conversation} />)}>
            <UserPlus size={16} /> {kit.t('Add people')}
          </button>
        )}
      </div>
      <div ref={scroller} className="members">
        <ul style={{ height: list.getTotalSize() }} onKeyDown={(event) => moveFocus(event, 'button')}>
          {list.getVirtualItems().map(({ index, start }) => {
            const user = users[index] as string;
            return (
              <li key={user} style={{ top: start, height: ROW_PX }}>
                <button type="button" onClick={(event) => openPerson(kit, anchorOf(event), user, scope)}>
                  <Avatar user={user} />
                  <Name user={user} />
                  {user === client.user && <small>{kit.t('you')}</small>}
                  {online.has(user) && <span className="online" role="img" aria-label={kit.t('online')} />}
                </button>
              </li>
            );
          })}
        </ul>
        {note && <p className="empty">{note}</p>}
        {error && <p className="empty">{error.code === 'forbidden' ? kit.t('This group does not show its members.') : kit.describe(error)}</p>}
        {error?.code === 'forbidden' && scope.permissions.includes('manage') && kit.backend.allowMemberList && (
          <button
            type="button"
            className="button"
            onClick={() => kit.backend.allowMemberList?.(scope.conversation.group).then(() => notifyMemberChange(kit), kit.showError)}
          >
            {kit.t('Show them to all members')}
          </button>
        )}
      </div>
    </Panel>
  );
}

export function AddMembers({ conversation }: { conversation: ConversationId }): ReactElement {
  const kit = useKit();
  const add = async (fields: Fields): Promise<void> => {
    await kit.backend.changeAccess?.(conversation, await resolveNames(kit, [conversation.group], namesIn(fields('members'))), []);
    notifyMemberChange(kit);
  };
  return (
    <FormDialog title={kit.t('Add people')} action={kit.t('Add')} submit={add}>
      <PeopleField
        groups={[conversation.group]}
        label={kit.options.showUserNames ? kit.t('User names') : kit.t('People')}
        name="members"
        hint={kit.t('Members of the group, separated by commas. They can read the whole history.')}
        required
      />
    </FormDialog>
  );
}
