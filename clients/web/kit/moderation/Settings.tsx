// The moderators' menu items, and their settings: the join policy, and through the back end slow mode and a member's role.
import type { Client } from '@throng/client';
import { Ban, DoorClosed, Flag, Timer, Trash2, UserPlus } from 'lucide-react';
import type { ReactElement } from 'react';
import { AppError, deleteChannel, MODERATOR, setModerator, slowMode } from '../../page/src/site.ts';
import { plural } from '../format.ts';
import { InvitationsDialog, LOCKED } from '../people/Invitations.tsx';
import type { Scope } from '../people/PersonCard.tsx';
import { leaveView } from '../sidebar/channelActions.ts';
import { Choices, confirm, FormDialog, Loading } from '../ui/Form.tsx';
import type { MenuItems } from '../ui/Menu.tsx';
import { openOverlay } from '../ui/Overlay.tsx';
import { showNotice } from '../ui/Toasts.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { BansDialog } from './Bans.tsx';

const SLOW_MODE_SECONDS = [0, 5, 30, 60, 300, 3_600];

interface Setting {
  title: string;
  legend: string;
  /** Returns the current value, and the labels of all values. */
  load: () => Promise<[value: string, options: Record<string, string>]>;
  save: (value: string) => Promise<unknown>;
}

function SettingDialog({ title, legend, load, save }: Setting): ReactElement {
  const { data, error } = useLoad(load);
  const submit = async (value: string): Promise<void> => {
    // Before the setting has loaded, there is nothing to save.
    if (!value) return;
    await save(value);
    showNotice('Saved.');
  };
  return (
    <FormDialog title={title} action="Save" submit={(fields) => submit(fields('value'))}>
      {data ? <Choices legend={legend} name="value" initial={data[0]} options={data[1]} /> : <Loading error={error} />}
    </FormDialog>
  );
}

const openSetting = (setting: Setting): void => openOverlay(<SettingDialog {...setting} />);

const intervalOf = (seconds: number): string => (seconds % 60 ? plural(seconds, 'second') : seconds ? plural(seconds / 60, 'minute') : 'Off');

export function moderationActions(client: Client, { conversation, permissions }: Scope, mayManage: boolean, openReports: () => void): MenuItems {
  const { user } = client;
  const { group, channel } = conversation;
  const editSlowMode = (): void =>
    openSetting({
      title: 'Slow mode',
      legend: 'The time between the messages of a member in this channel. Moderators are exempt.',
      async load() {
        const { seconds } = await slowMode(user, conversation);
        return [String(seconds), Object.fromEntries([...SLOW_MODE_SECONDS, seconds].map((item) => [item, intervalOf(item)]))];
      },
      save: (seconds) => slowMode(user, conversation, Number(seconds)),
    });
  const editJoinPolicy = (): void =>
    openSetting({
      title: 'Who can join',
      legend: 'This applies to the whole group. Its members stay.',
      async load() {
        const { closed, locked } = await client.joinPolicy(group);
        if (locked) throw new AppError(LOCKED);
        return [closed ? 'closed' : 'open', { closed: 'Only people with an invitation link', open: 'Anybody who is not banned' }];
      },
      save: (join) => client.setJoinPolicy(group, join === 'closed'),
    });
  const remove = (): void =>
    confirm(
      `Delete ${client.list.get(group, channel)?.title || channel}?`,
      'Its messages are deleted for everyone. This cannot be undone.',
      'Delete',
      async () => {
        await deleteChannel(user, conversation);
        leaveView(group, channel);
      },
    );
  // A group without channels has no row in the list, and so no menu.
  const isLast = !client.list.snapshot.some((row) => row.group === group && row.channel !== channel);
  return [
    permissions.includes('delete_messages') && { label: 'Reports', icon: Flag, run: openReports },
    permissions.includes('kick') && { label: 'Bans', icon: Ban, run: () => openOverlay(<BansDialog group={group} />) },
    mayManage && { label: 'Slow mode', icon: Timer, run: editSlowMode },
    mayManage && { label: 'Who can join', icon: DoorClosed, run: editJoinPolicy },
    permissions.includes('invite') && { label: 'Invite people', icon: UserPlus, run: () => openOverlay(<InvitationsDialog group={group} />) },
    mayManage && !isLast && { label: 'Delete channel', icon: Trash2, isDangerous: true, run: remove },
  ];
}

export const editRole = (client: Client, group: string, user: string): void =>
  openSetting({
    title: `Role of ${user}`,
    legend: 'Moderators handle reports, mute, kick and ban members, and manage channels.',
    async load() {
      const [member] = await client.findMembers(group, [user]);
      return [member?.roles.includes(MODERATOR) ? MODERATOR : 'member', { member: 'Member', [MODERATOR]: 'Moderator' }];
    },
    save: (role) => setModerator(client.user, group, user, role === MODERATOR),
  });
