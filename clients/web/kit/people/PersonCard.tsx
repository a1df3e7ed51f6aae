// The popover of a user: who it is, a direct chat, and moderation.
import type { Permission } from '@throng/client';
import { useClient } from '@throng/client/react';
import { Ban, Crown, LockKeyhole, MessageCircle, MicOff, Pencil, Shield, UserMinus } from 'lucide-react';
import type { ReactElement } from 'react';
import { explain } from '../errors.ts';
import { type Kit, useKit } from '../kit.ts';
import { BanDialog, ReasonField } from '../moderation/Bans.tsx';
import { editRole } from '../moderation/Settings.tsx';
import type { ConversationId } from '../options.ts';
import { useStore } from '../state/store.ts';
import { Choices, confirm, type Fields, FormDialog } from '../ui/Form.tsx';
import { Menu, type MenuItems } from '../ui/Menu.tsx';
import { Modal } from '../ui/Overlay.tsx';
import { blockAction, blockedUsers, ERASED_USER, startChat } from './direct.ts';
import { notifyMemberChange } from './members.ts';
import { Avatar, Handle, Name } from './Name.tsx';
import { ProfileDialog } from './ProfileDialog.tsx';
import { nameOf } from './person.ts';

const MINUTE_MS = 60_000;
/** By their minutes. Clients cannot read who is muted, so ending a mute is always offered. */
const MUTES = { 5: '5 minutes', 60: '1 hour', 1440: '1 day', 10080: '1 week', end: 'End the mute' } as const;

/** The channel in which a user was clicked, and the viewer's permissions there. */
export interface Scope {
  conversation: ConversationId;
  permissions: readonly Permission[];
  /** Reads the permissions again. */
  refreshAccess: () => void;
}

export function openPerson(kit: Kit, anchor: DOMRect, user: string, scope: Scope): void {
  kit.openOverlay(<PersonCard anchor={anchor} user={user} scope={scope} />);
}

function PersonCard({ anchor, user, scope }: { anchor: DOMRect; user: string; scope: Scope }): ReactElement {
  const kit = useKit();
  const client = useClient();
  useStore(blockedUsers(kit));
  const own: MenuItems = [{ label: kit.t('Edit profile'), icon: Pencil, run: () => kit.openOverlay(<ProfileDialog />) }];
  return (
    <Modal label={nameOf(kit, user)} className="popover" anchor={anchor}>
      <div className="card">
        <Avatar user={user} />
        <Name user={user} />
        <Handle user={user} />
      </div>
      <Menu label={kit.t('Actions')} items={user === client.user ? own : actionsOn(kit, user, scope)} />
    </Modal>
  );
}

/** Explains why a moderator's action on a member was refused. */
const moderated = (kit: Kit, user: string, action: Promise<unknown>): Promise<unknown> =>
  action
    .catch(explain('not_member', kit.t('{name} is not a member of this group.', { name: nameOf(kit, user) })))
    .catch(explain('forbidden', kit.t('The creator of the group and other moderators cannot be kicked or muted.')));

function actionsOn(kit: Kit, user: string, { conversation, permissions, refreshAccess }: Scope): MenuItems {
  const { group, channel } = conversation;
  const kick = (fields: Fields): Promise<void> =>
    moderated(kit, user, kit.client.kick(group, user, { reason: fields('reason') })).then(() => notifyMemberChange(kit));
  const remove = async (): Promise<void> => kit.backend.changeAccess?.(conversation, [], [user]).then(() => notifyMemberChange(kit));
  const handOver = async (): Promise<void> => {
    await kit.client.handOver(group, user).catch(explain('not_member', kit.t('{name} is not a member of this group.', { name: nameOf(kit, user) })));
    refreshAccess();
    kit.showNotice(kit.t('{name} now has the creator’s rights.', { name: nameOf(kit, user) }));
  };
  const row = kit.client.list.get(group, channel);
  // Rights do not name the creator, who has all permissions. Moderators lack this one, and the back end checks.
  const isCreator = permissions.includes('modify_others') && permissions.includes('manage');
  return [
    row?.peer !== user && user !== ERASED_USER && { label: kit.t('Message'), icon: MessageCircle, run: () => startChat(kit, user) },
    isCreator && kit.backend.setModerator && user !== ERASED_USER && { label: kit.t('Change role'), icon: Shield, run: () => editRole(kit, group, user) },
    isCreator &&
      user !== ERASED_USER && {
        label: kit.t('Hand over the group'),
        icon: Crown,
        run: () =>
          confirm(
            kit,
            kit.t('Hand the group over to {name}?', { name: nameOf(kit, user) }),
            kit.t('They get your rights as its creator, and you stay as an ordinary member.'),
            kit.t('Hand over'),
            handOver,
          ),
      },
    permissions.includes('mute') && { label: kit.t('Mute'), icon: MicOff, run: () => kit.openOverlay(<MuteDialog group={group} user={user} />) },
    row?.private === true &&
      kit.backend.changeAccess && {
        label: kit.t('Remove from channel'),
        icon: LockKeyhole,
        isDangerous: true,
        run: () =>
          confirm(kit, kit.t('Remove {name}?', { name: nameOf(kit, user) }), kit.t('They lose access to this private channel.'), kit.t('Remove'), remove),
      },
    permissions.includes('kick') && {
      label: kit.t('Kick'),
      icon: UserMinus,
      isDangerous: true,
      run: () =>
        kit.openOverlay(
          <FormDialog title={kit.t('Kick {name}?', { name: nameOf(kit, user) })} action={kit.t('Kick')} isDangerous submit={kick}>
            <p>{kit.t('They are removed from the group, and can join again if it is open.')}</p>
            <ReasonField />
          </FormDialog>,
        ),
    },
    permissions.includes('kick') &&
      user !== ERASED_USER && {
        label: kit.t('Ban'),
        icon: Ban,
        isDangerous: true,
        run: () => kit.openOverlay(<BanDialog group={group} user={user} permissions={permissions} />),
      },
    blockAction(kit, user),
  ];
}

function MuteDialog({ group, user }: { group: string; user: string }): ReactElement {
  const kit = useKit();
  const client = useClient();
  const mute = async (minutes: number, reason: string): Promise<void> => {
    await moderated(kit, user, minutes > 0 ? client.mute(group, user, minutes * MINUTE_MS, { reason }) : client.unmute(group, user));
    kit.showNotice(minutes > 0 ? kit.t('{name} is muted.', { name: nameOf(kit, user) }) : kit.t('{name} can write again.', { name: nameOf(kit, user) }));
  };
  return (
    <FormDialog
      title={kit.t('Mute {name}', { name: nameOf(kit, user) })}
      action={kit.t('Apply')}
      submit={(fields) => mute(Number(fields('minutes')) || 0, fields('reason'))}
    >
      <Choices legend={kit.t('A muted member can read, but not write in this group.')} name="minutes" options={kit.labels(MUTES)} />
      <ReasonField />
    </FormDialog>
  );
}
