// The popover of a user: who it is, a direct chat, and moderation.
import type { Client, Permission } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Ban, Crown, LockKeyhole, MessageCircle, MicOff, Pencil, Shield, UserMinus } from 'lucide-react';
import type { ReactElement } from 'react';
import { type ConversationId, changeAccess } from '../../page/src/site.ts';
import { explain } from '../errors.ts';
import { BanDialog, ReasonField } from '../moderation/Bans.tsx';
import { editRole } from '../moderation/Settings.tsx';
import { useStore } from '../state/store.ts';
import { Choices, confirm, type Fields, FormDialog } from '../ui/Form.tsx';
import { Menu, type MenuItems } from '../ui/Menu.tsx';
import { Modal, openOverlay } from '../ui/Overlay.tsx';
import { showNotice } from '../ui/Toasts.tsx';
import { blockAction, blockedUsers, ERASED_USER, startChat } from './direct.ts';
import { notifyMemberChange } from './members.ts';
import { Avatar, Name } from './Name.tsx';
import { ProfileDialog } from './ProfileDialog.tsx';

const MINUTE_MS = 60_000;
/** By their minutes. Clients cannot read who is muted, so ending a mute is always offered. */
const MUTES = { 5: '5 minutes', 60: '1 hour', 1440: '1 day', 10080: '1 week', end: 'End the mute' };

/** The channel in which a user was clicked, and the viewer's permissions there. */
export interface Scope {
  conversation: ConversationId;
  permissions: readonly Permission[];
  /** Reads the permissions again. */
  refreshAccess: () => void;
}

export function openPerson(anchor: DOMRect, user: string, scope: Scope): void {
  openOverlay(<PersonCard anchor={anchor} user={user} scope={scope} />);
}

function PersonCard({ anchor, user, scope }: { anchor: DOMRect; user: string; scope: Scope }): ReactElement {
  const client = useClient();
  useStore(blockedUsers);
  const own: MenuItems = [{ label: 'Edit profile', icon: Pencil, run: () => openOverlay(<ProfileDialog />) }];
  return (
    <Modal label={user} className="popover" anchor={anchor}>
      <div className="card">
        <Avatar user={user} />
        <Name user={user} />
        <small>
          @<bdi>{user}</bdi>
        </small>
      </div>
      <Menu label="Actions" items={user === client.user ? own : actionsOn(client, user, scope)} />
    </Modal>
  );
}

/** Explains why a moderator's action on a member was refused. */
const moderated = (user: string, action: Promise<unknown>): Promise<unknown> =>
  action
    .catch(explain('not_member', `${user} is not a member of this group.`))
    .catch(explain('forbidden', 'The creator of the group and other moderators cannot be kicked or muted.'));

function actionsOn(client: Client, user: string, { conversation, permissions, refreshAccess }: Scope): MenuItems {
  const { group, channel } = conversation;
  const kick = (fields: Fields): Promise<void> => moderated(user, client.kick(group, user, { reason: fields('reason') })).then(notifyMemberChange);
  const remove = (): Promise<void> => changeAccess(client.user, conversation, [], [user]).then(notifyMemberChange);
  const handOver = async (): Promise<void> => {
    await client.handOver(group, user).catch(explain('not_member', `${user} is not a member of this group.`));
    refreshAccess();
    showNotice(`${user} now has the creator’s rights.`);
  };
  const row = client.list.get(group, channel);
  // Rights do not name the creator, who has all permissions. Moderators lack this one, and the back end checks.
  const isCreator = permissions.includes('modify_others') && permissions.includes('manage');
  return [
    row?.peer !== user && user !== ERASED_USER && { label: 'Message', icon: MessageCircle, run: () => startChat(client, user) },
    isCreator && user !== ERASED_USER && { label: 'Change role', icon: Shield, run: () => editRole(client, group, user) },
    isCreator &&
      user !== ERASED_USER && {
        label: 'Hand over the group',
        icon: Crown,
        run: () =>
          confirm(`Hand the group over to ${user}?`, 'They get your rights as its creator, and you stay as an ordinary member.', 'Hand over', handOver),
      },
    permissions.includes('mute') && { label: 'Mute', icon: MicOff, run: () => openOverlay(<MuteDialog group={group} user={user} />) },
    row?.private === true && {
      label: 'Remove from channel',
      icon: LockKeyhole,
      isDangerous: true,
      run: () => confirm(`Remove ${user}?`, 'They lose access to this private channel.', 'Remove', remove),
    },
    permissions.includes('kick') && {
      label: 'Kick',
      icon: UserMinus,
      isDangerous: true,
      run: () =>
        openOverlay(
          <FormDialog title={`Kick ${user}?`} action="Kick" isDangerous submit={kick}>
            <p>They are removed from the group, and can join again if it is open.</p>
            <ReasonField />
          </FormDialog>,
        ),
    },
    permissions.includes('kick') &&
      user !== ERASED_USER && {
        label: 'Ban',
        icon: Ban,
        isDangerous: true,
        run: () => openOverlay(<BanDialog group={group} user={user} permissions={permissions} />),
      },
    blockAction(client, user),
  ];
}

function MuteDialog({ group, user }: { group: string; user: string }): ReactElement {
  const client = useClient();
  const mute = async (minutes: number, reason: string): Promise<void> => {
    await moderated(user, minutes > 0 ? client.mute(group, user, minutes * MINUTE_MS, { reason }) : client.unmute(group, user));
    showNotice(minutes > 0 ? `${user} is muted.` : `${user} can write again.`);
  };
  return (
    <FormDialog title={`Mute ${user}`} action="Apply" submit={(fields) => mute(Number(fields('minutes')) || 0, fields('reason'))}>
      <Choices legend="A muted member can read, but not write in this group." name="minutes" options={MUTES} />
      <ReasonField />
    </FormDialog>
  );
}
