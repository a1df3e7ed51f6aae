// Dialogs to find, create and leave groups, channels and direct chats.
import type { Client, ThrongError } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { AppError, allowMemberList, createPrivateChannel, openGroups } from '../../page/src/site.ts';
import { navigate } from '../../page/src/state/route.ts';
import { describe, explain, explainJoin } from '../errors.ts';
import { checkName, isSameName, plural, TOPIC_CHARS_MAX } from '../format.ts';
import { startChat } from '../people/direct.ts';
import { Tile } from '../people/Name.tsx';
import { PeopleField, resolveNames } from '../people/PeopleField.tsx';
import { hueOf } from '../people/person.ts';
import { hasWords, wordsOf } from '../search.ts';
import { confirm, Field, type Fields, FormDialog, namesIn } from '../ui/Form.tsx';
import { Dialog, openOverlay } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { leaveView } from './channelActions.ts';

const FIRST_CHANNEL = 'general';
const GROUP_EXISTS = 'A group with this name exists already.';
const NO_OPEN_GROUP = 'No open group has this name. You need an invitation link to join a private one.';

export async function leaveGroup(client: Client, group: string, title: string): Promise<void> {
  const { permissions, roles } = await client.rights(group);
  const advice = 'You moderate this group, so it may be left without a moderator, and with nobody who can invite. Its creator can hand it over first. ';
  const warning = permissions.includes('kick') ? advice : '';
  // A creator moderates without a role, and does so again after rejoining.
  const lost = roles.some((role) => role !== 'everyone') ? 'roles and private channels' : 'private channels';
  confirm(`Leave ${title}?`, `${warning}You can join again if the group is open, but you lose your ${lost}.`, 'Leave', async () => {
    await client.leave(group);
    leaveView(group);
  });
}

/** The channel in which a group opens, if it has any. */
export async function firstChannel(client: Client, group: string): Promise<string | undefined> {
  const channels = await client.groupChannels(group);
  return (channels.find((info) => info.isDefault) ?? channels.find((info) => info.channel === FIRST_CHANNEL) ?? channels[0])?.channel;
}

async function openGroup(client: Client, group: string): Promise<void> {
  const channel = await firstChannel(client, group);
  if (channel) navigate({ group, channel });
  else openOverlay(<CreateChannel group={group} />);
}

export function BrowseGroups(): ReactElement {
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => Promise.all([openGroups(), client.groups()]), [client]));
  const [filter, setFilter] = useState('');
  const [failure, setFailure] = useState('');
  const [open, joined = []] = data ?? [];
  const shown = open?.groups.filter(({ group, title }) => hasWords(`${group} ${title}`, wordsOf(filter)));
  const enter = async (group: string): Promise<void> => {
    if (!joined.includes(group)) await client.join(group).catch(explainJoin);
    await openGroup(client, group);
  };
  return (
    <Dialog title="Browse groups">
      <input
        type="search"
        dir="auto"
        aria-label="Find a group"
        placeholder="Find a group"
        value={filter}
        onChange={(event) => setFilter(event.currentTarget.value)}
      />
      <ul className="groups">
        {shown?.map(({ group, title, topic, members }) => {
          const action = joined.includes(group) ? 'Open' : 'Join';
          return (
            <li key={group}>
              <Tile text={title || group} hue={hueOf(group)} />
              <strong dir="auto">{title || group}</strong>
              <small>
                {plural(members, 'member')}
                {topic && ' · '}
                <bdi>{topic}</bdi>
              </small>
              <button
                type="button"
                className={action === 'Join' ? 'button primary' : 'button'}
                aria-label={`${action} ${title || group}`}
                onClick={() => enter(group).catch((cause) => setFailure(describe(cause)))}
              >
                {action}
              </button>
            </li>
          );
        })}
      </ul>
      <p className="empty">
        {shown ? (open?.more ? 'There are more groups than this list can show.' : shown.length === 0 && NO_OPEN_GROUP) : !error && 'Loading…'}
      </p>
      <p className="form-error" role="alert">
        {failure || error}
      </p>
      <footer>
        <button type="button" className="button" onClick={() => openOverlay(<CreateGroup />)}>
          Create a group
        </button>
      </footer>
    </Dialog>
  );
}

/** The cluster compares only exact names, not titles, and lets a creator create the same group again. */
async function isTaken(client: Client, name: string): Promise<boolean> {
  const open = (await openGroups()).groups.flatMap(({ group, title }) => [group, title]);
  const joined = client.list.snapshot.flatMap(({ group, groupTitle }) => [group, groupTitle]);
  return [...open, ...joined].some((other) => isSameName(other, name));
}

export function CreateGroup(): ReactElement {
  const client = useClient();
  const attempted = useRef('');
  // Each step is idempotent, so submitting again completes a group that a failure has left unfinished.
  const create = async (fields: Fields): Promise<void> => {
    const [group, topic] = [checkName(fields('name')), fields('topic').trim()];
    if (group !== attempted.current && (await isTaken(client, group))) throw new AppError(GROUP_EXISTS);
    attempted.current = group;
    const closed = fields('private') !== '';
    await client
      .createGroup(group, { closed })
      // A cluster without private groups still creates open ones.
      .catch((error: ThrongError) => (!closed && error.code === 'not_supported' ? client.createGroup(group) : Promise.reject(error)))
      .catch(explain('already_exists', GROUP_EXISTS));
    await Promise.all([client.createChannel(group, FIRST_CHANNEL), allowMemberList(group), topic && client.setGroupProfile(group, { topic })]);
    navigate({ group, channel: FIRST_CHANNEL });
  };
  return (
    <FormDialog title="Create a group" action="Create" submit={create}>
      <Field label="Name" name="name" hint="You will be its moderator." required />
      <Field label="Description (optional)" name="topic" maxLength={TOPIC_CHARS_MAX} />
      <label className="check">
        <input type="checkbox" name="private" defaultChecked />
        Private: only for people with an invitation link
      </label>
    </FormDialog>
  );
}

export function CreateChannel({ group }: { group: string }): ReactElement {
  const client = useClient();
  const [isPrivate, setPrivate] = useState(false);
  const create = async (fields: Fields): Promise<void> => {
    const conversation = { group, channel: checkName(fields('name').replace(/^\s*#/, '')) };
    if (client.list.snapshot.some((row) => row.group === group && isSameName(row.channel, conversation.channel)))
      throw new AppError('A channel with this name exists already.');
    if (isPrivate) await createPrivateChannel(client.user, conversation, await resolveNames(client, [group], namesIn(fields('members'))));
    else
      await client
        .createChannel(group, conversation.channel)
        .catch(explain('forbidden', 'You cannot create this channel: its name is taken, or you lack the permission.'));
    navigate(conversation);
  };
  return (
    <FormDialog title="Create a channel" action="Create" submit={create}>
      <Field label="Name" name="name" required />
      <label className="check">
        <input type="checkbox" name="private" checked={isPrivate} onChange={(event) => setPrivate(event.currentTarget.checked)} />
        Private: only for people you add
      </label>
      {isPrivate && (
        <PeopleField groups={[group]} label="People to add (optional)" name="members" hint="User names of members of the group, separated by commas." />
      )}
    </FormDialog>
  );
}

export function StartDirectChat(): ReactElement {
  const client = useClient();
  const groups = client.list.snapshot.filter((row) => !row.peer).map((row) => row.group);
  const start = async (fields: Fields): Promise<void> => {
    const [other = ''] = await resolveNames(client, groups, [checkName(fields('name').replace(/^\s*@/, ''))]);
    await startChat(client, other);
  };
  return (
    <FormDialog title="New direct message" action="Open" submit={start}>
      <PeopleField groups={groups} label="User name" name="name" hint="You can also click a name in a channel or in its member list." required />
    </FormDialog>
  );
}
