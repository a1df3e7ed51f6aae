// Dialogs to find, create and leave groups, channels and direct chats.
import type { Client, ThrongError } from '@throng/client';
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback, useRef, useState } from 'react';
import { AppError, explain, explainJoin } from '../errors.ts';
import { checkName, isSameName, TOPIC_CHARS_MAX } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import { startChat } from '../people/direct.ts';
import { Tile } from '../people/Name.tsx';
import { PeopleField, resolveNames } from '../people/PeopleField.tsx';
import { hueOf } from '../people/person.ts';
import { hasWords, wordsOf } from '../search.ts';
import { confirm, Field, type Fields, FormDialog, namesIn } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { leaveView } from './channelActions.ts';

const FIRST_CHANNEL = 'general';
const GROUP_EXISTS = 'A group with this name exists already.';
const NO_OPEN_GROUP = 'No open group has this name. You need an invitation link to join a private one.';

export async function leaveGroup(kit: Kit, group: string, title: string): Promise<void> {
  const { permissions, roles } = await kit.client.rights(group);
  const advice = kit.t('You moderate this group, so it may be left without a moderator, and with nobody who can invite. Its creator can hand it over first.');
  // A creator moderates without a role, and does so again after rejoining.
  const loss = roles.some((role) => role !== 'everyone')
    ? kit.t('You can join again if the group is open, but you lose your roles and private channels.')
    : kit.t('You can join again if the group is open, but you lose your private channels.');
  confirm(kit, kit.t('Leave {name}?', { name: title }), permissions.includes('kick') ? `${advice} ${loss}` : loss, kit.t('Leave'), async () => {
    await kit.client.leave(group);
    leaveView(kit, group);
  });
}

/** The channel in which a group opens, if it has any. */
export async function firstChannel(client: Client, group: string): Promise<string | undefined> {
  const channels = await client.groupChannels(group);
  return (channels.find((info) => info.isDefault) ?? channels.find((info) => info.channel === FIRST_CHANNEL) ?? channels[0])?.channel;
}

async function openGroup(kit: Kit, group: string): Promise<void> {
  const channel = await firstChannel(kit.client, group);
  if (channel) kit.navigate({ group, channel });
  else kit.openOverlay(<CreateChannel group={group} />);
}

export function BrowseGroups(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => Promise.all([kit.backend.openGroups?.(), client.groups()]), [kit, client]));
  const [filter, setFilter] = useState('');
  const [failure, setFailure] = useState('');
  const [open, joined = []] = data ?? [];
  const shown = open?.groups.filter(({ group, title }) => hasWords(`${group} ${title}`, wordsOf(filter)));
  const enter = async (group: string): Promise<void> => {
    if (!joined.includes(group)) await client.join(group).catch((error) => explainJoin(kit, error));
    await openGroup(kit, group);
  };
  return (
    <Dialog title={kit.t('Browse groups')}>
      <input
        type="search"
        dir="auto"
        aria-label={kit.t('Find a group')}
        placeholder={kit.t('Find a group')}
        value={filter}
        onChange={(event) => setFilter(event.currentTarget.value)}
      />
      <ul className="groups">
        {shown?.map(({ group, title, topic, members }) => {
          const isMember = joined.includes(group);
          return (
            <li key={group}>
              <Tile text={title || group} hue={hueOf(group)} />
              <strong dir="auto">{title || group}</strong>
              <small>
                {kit.t('{count} members', { count: members })}
                {topic && ' · '}
                <bdi>{topic}</bdi>
              </small>
              <button
                type="button"
                className={isMember ? 'button' : 'button primary'}
                aria-label={kit.t(isMember ? 'Open {name}' : 'Join {name}', { name: title || group })}
                onClick={() => enter(group).catch((cause) => setFailure(kit.describe(cause)))}
              >
                {isMember ? kit.t('Open') : kit.t('Join')}
              </button>
            </li>
          );
        })}
      </ul>
      <p className="empty">
        {shown
          ? open?.more
            ? kit.t('There are more groups than this list can show.')
            : shown.length === 0 && kit.t(NO_OPEN_GROUP)
          : !error && kit.t('Loading…')}
      </p>
      <p className="form-error" role="alert">
        {failure || error}
      </p>
      <footer>
        <button type="button" className="button" onClick={() => kit.openOverlay(<CreateGroup />)}>
          {kit.t('Create a group')}
        </button>
      </footer>
    </Dialog>
  );
}

/** The cluster compares only exact names, not titles, and lets a creator create the same group again. */
async function isTaken(kit: Kit, name: string): Promise<boolean> {
  const open = (await kit.backend.openGroups?.())?.groups.flatMap(({ group, title }) => [group, title]) ?? [];
  const joined = kit.client.list.snapshot.flatMap(({ group, groupTitle }) => [group, groupTitle]);
  return [...open, ...joined].some((other) => isSameName(other, name));
}

export function CreateGroup(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const attempted = useRef('');
  // Each step is idempotent, so submitting again completes a group that a failure has left unfinished.
  const create = async (fields: Fields): Promise<void> => {
    const [group, topic] = [checkName(kit, fields('name')), fields('topic').trim()];
    if (group !== attempted.current && (await isTaken(kit, group))) throw new AppError(kit.t(GROUP_EXISTS));
    attempted.current = group;
    const closed = fields('private') !== '';
    await client
      .createGroup(group, { closed })
      // A cluster without private groups still creates open ones.
      .catch((error: ThrongError) => (!closed && error.code === 'not_supported' ? client.createGroup(group) : Promise.reject(error)))
      .catch(explain('already_exists', kit.t(GROUP_EXISTS)));
    await Promise.all([client.createChannel(group, FIRST_CHANNEL), kit.backend.allowMemberList?.(group), topic && client.setGroupProfile(group, { topic })]);
    kit.navigate({ group, channel: FIRST_CHANNEL });
  };
  return (
    <FormDialog title={kit.t('Create a group')} action={kit.t('Create')} submit={create}>
      <Field label={kit.t('Name')} name="name" hint={kit.t('You will be its moderator.')} required />
      <Field label={kit.t('Description (optional)')} name="topic" maxLength={TOPIC_CHARS_MAX} />
      <label className="check">
        <input type="checkbox" name="private" defaultChecked />
        {kit.t('Private: only for people with an invitation link')}
      </label>
    </FormDialog>
  );
}

export function CreateChannel({ group }: { group: string }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const [isPrivate, setPrivate] = useState(false);
  const create = async (fields: Fields): Promise<void> => {
    const conversation = { group, channel: checkName(kit, fields('name').replace(/^\s*#/, '')) };
    if (client.list.snapshot.some((row) => row.group === group && isSameName(row.channel, conversation.channel)))
      throw new AppError(kit.t('A channel with this name exists already.'));
    if (isPrivate) await kit.backend.createPrivateChannel?.(conversation, await resolveNames(kit, [group], namesIn(fields('members'))));
    else
      await client
        .createChannel(group, conversation.channel)
        .catch(explain('forbidden', kit.t('You cannot create this channel: its name is taken, or you lack the permission.')));
    kit.navigate(conversation);
  };
  return (
    <FormDialog title={kit.t('Create a channel')} action={kit.t('Create')} submit={create}>
      <Field label={kit.t('Name')} name="name" required />
      {kit.backend.createPrivateChannel && (
        <label className="check">
          <input type="checkbox" name="private" checked={isPrivate} onChange={(event) => setPrivate(event.currentTarget.checked)} />
          {kit.t('Private: only for people you add')}
        </label>
      )}
      {isPrivate && (
        <PeopleField groups={[group]} label={kit.t('People to add (optional)')} name="members" hint={kit.t('Members of the group, separated by commas.')} />
      )}
    </FormDialog>
  );
}

export function StartDirectChat(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const groups = client.list.snapshot.filter((row) => !row.peer).map((row) => row.group);
  const start = async (fields: Fields): Promise<void> => {
    const [other = ''] = await resolveNames(kit, groups, [checkName(kit, fields('name').replace(/^\s*@/, ''))]);
    const hasSuggestions = kit.find('.suggested button') !== undefined;
    await startChat(kit, other, hasSuggestions ? kit.t('Choose a suggestion, or type the whole name.') : undefined);
  };
  return (
    <FormDialog title={kit.t('New direct message')} action={kit.t('Open')} submit={start}>
      <PeopleField
        groups={groups}
        label={kit.options.showUserNames ? kit.t('User name') : kit.t('Name')}
        name="name"
        hint={kit.t('You can also click a name in a channel or in its member list.')}
        required
      />
    </FormDialog>
  );
}
