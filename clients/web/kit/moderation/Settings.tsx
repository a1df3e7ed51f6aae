// The moderators' menu items, and their settings: the join policy, and through the back end slow mode and a member's role.
import { Ban, DoorClosed, Flag, Timer, Trash2, UserPlus } from 'lucide-react';
import type { ReactElement } from 'react';
import { AppError } from '../errors.ts';
import { type Kit, useKit } from '../kit.ts';
import type { Backend } from '../options.ts';
import { InvitationsDialog, LOCKED } from '../people/Invitations.tsx';
import type { Scope } from '../people/PersonCard.tsx';
import { nameOf } from '../people/person.ts';
import { leaveView } from '../sidebar/channelActions.ts';
import { Choices, confirm, FormDialog, Loading } from '../ui/Form.tsx';
import type { MenuItems } from '../ui/Menu.tsx';
import { useLoad } from '../ui/useLoad.ts';
import { BansDialog } from './Bans.tsx';

/** The role that the back end's `setModerator` assigns. */
const MODERATOR = 'moderator';
const SLOW_MODE_SECONDS = [0, 5, 30, 60, 300, 3_600];

interface Setting {
  title: string;
  legend: string;
  /** Returns the current value, and the labels of all values. */
  load: () => Promise<[value: string, options: Record<string, string>]>;
  save: (value: string) => Promise<unknown>;
}

function SettingDialog({ title, legend, load, save }: Setting): ReactElement {
  const kit = useKit();
  const { data, error } = useLoad(load);
  const submit = async (value: string): Promise<void> => {
    // Before the setting has loaded, there is nothing to save.
    if (!value) return;
    await save(value);
    kit.showNotice(kit.t('Saved.'));
  };
  return (
    <FormDialog title={title} action={kit.t('Save')} submit={(fields) => submit(fields('value'))}>
      {data ? <Choices legend={legend} name="value" initial={data[0]} options={data[1]} /> : <Loading error={error} />}
    </FormDialog>
  );
}

const openSetting = (kit: Kit, setting: Setting): void => kit.openOverlay(<SettingDialog {...setting} />);

const intervalOf = (kit: Kit, seconds: number): string =>
  seconds % 60 ? kit.t('{count} seconds', { count: seconds }) : seconds ? kit.t('{count} minutes', { count: seconds / 60 }) : kit.t('Off');

export function moderationActions(kit: Kit, { conversation, permissions }: Scope, mayManage: boolean, openReports: () => void): MenuItems {
  const { slowMode, deleteChannel } = kit.backend;
  const { group, channel } = conversation;
  const editSlowMode = (call: NonNullable<Backend['slowMode']>): void =>
    openSetting(kit, {
      title: kit.t('Slow mode'),
      legend: kit.t('The time between the messages of a member in this channel. Moderators are exempt.'),
      async load() {
        const { seconds } = await call(conversation);
        return [String(seconds), Object.fromEntries([...SLOW_MODE_SECONDS, seconds].map((item) => [item, intervalOf(kit, item)]))];
      },
      save: (seconds) => call(conversation, Number(seconds)),
    });
  const editJoinPolicy = (): void =>
    openSetting(kit, {
      title: kit.t('Who can join'),
      legend: kit.t('This applies to the whole group. Its members stay.'),
      async load() {
        const { closed, locked } = await kit.client.joinPolicy(group);
        if (locked) throw new AppError(kit.t(LOCKED));
        return [closed ? 'closed' : 'open', { closed: kit.t('Only people with an invitation link'), open: kit.t('Anybody who is not banned') }];
      },
      save: (join) => kit.client.setJoinPolicy(group, join === 'closed'),
    });
  const remove = (): void =>
    confirm(
      kit,
      kit.t('Delete {name}?', { name: kit.client.list.get(group, channel)?.title || channel }),
      kit.t('Its messages are deleted for everyone. This cannot be undone.'),
      kit.t('Delete'),
      async () => {
        await deleteChannel?.(conversation);
        leaveView(kit, group, channel);
      },
    );
  // A group without channels has no row in the list, and so no menu.
  const isLast = !kit.client.list.snapshot.some((row) => row.group === group && row.channel !== channel);
  return [
    permissions.includes('delete_messages') && { label: kit.t('Reports'), icon: Flag, run: openReports },
    permissions.includes('kick') && { label: kit.t('Bans'), icon: Ban, run: () => kit.openOverlay(<BansDialog group={group} />) },
    mayManage && slowMode && { label: kit.t('Slow mode'), icon: Timer, run: () => editSlowMode(slowMode) },
    mayManage && { label: kit.t('Who can join'), icon: DoorClosed, run: editJoinPolicy },
    permissions.includes('invite') &&
      kit.options.hrefOf && { label: kit.t('Invite people'), icon: UserPlus, run: () => kit.openOverlay(<InvitationsDialog group={group} />) },
    mayManage && deleteChannel && !isLast && { label: kit.t('Delete channel'), icon: Trash2, isDangerous: true, run: remove },
  ];
}

export const editRole = (kit: Kit, group: string, user: string): void =>
  openSetting(kit, {
    title: kit.t('Role of {name}', { name: nameOf(kit, user) }),
    legend: kit.t('Moderators handle reports, mute, kick and ban members, and manage channels.'),
    async load() {
      const [member] = await kit.client.findMembers(group, [user]);
      return [member?.roles.includes(MODERATOR) ? MODERATOR : 'member', { member: kit.t('Member'), [MODERATOR]: kit.t('Moderator') }];
    },
    save: async (role) => kit.backend.setModerator?.(group, user, role === MODERATOR),
  });
