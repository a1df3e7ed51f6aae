// The actions on a channel, for its header and its row.
import type { ListedChannel } from '@throng/client';
import { Bell, BellOff, BellRing, CheckCheck, Link2, LogOut, MailWarning, Pin, PinOff, X } from 'lucide-react';
import type { Kit } from '../kit.ts';
import { openLevelDialog } from '../notifications/LevelDialog.tsx';
import { isMuted, isMutedByChoice, LEVEL_NAMES } from '../notifications/levels.ts';
import { mute, unmute } from '../notifications/mutes.ts';
import { blockAction } from '../people/direct.ts';
import { nameOf } from '../people/person.ts';
import { countsOf, isCounted, withoutHidden } from '../state/unread.ts';
import { confirm } from '../ui/Form.tsx';
import type { MenuItems } from '../ui/Menu.tsx';
import { copy } from '../ui/Toasts.tsx';

const HOUR_MS = 3_600_000;

/** Leaves the view if it shows the given group, or the given channel of it. */
export function leaveView(kit: Kit, group: string, channel?: string): void {
  const view = kit.route.get();
  if (typeof view === 'object' && 'channel' in view && view.group === group && (channel ?? view.channel) === view.channel) kit.navigate('home');
}

async function markLastUnread(kit: Kit, { group, channel }: ListedChannel): Promise<void> {
  let { entries } = await kit.client.history(group, channel, { limit: 100 });
  const before = entries[0]?.seq;
  if (before && !entries.some((entry) => isCounted(entry, kit.client))) {
    ({ entries } = await kit.client.history(group, channel, { before, limit: 100, skipPublications: true, skipRemoved: true }));
  }
  const last = (await withoutHidden(kit.client, { group, channel }, entries)).findLast((entry) => isCounted(entry, kit.client));
  if (last) await kit.client.markUnread(group, channel, { epoch: last.position.epoch, seq: last.seq - 1 });
  else kit.showNotice(kit.t('There is no recent message from somebody else.'));
}

/** A channel has one setting, so a mute replaces the user's level for it. */
async function muteChannel(kit: Kit, { group, channel, level, rule }: ListedChannel, forMs?: number): Promise<void> {
  await mute(kit, { group, channel }, forMs);
  if (rule === 'channel_setting')
    kit.showNotice(kit.t('The mute replaces your choice “{level}”. Afterwards, the default applies.', { level: kit.t(LEVEL_NAMES[level]) }));
}

export function openChannelLevel(kit: Kit, row: ListedChannel): void {
  openLevelDialog(kit, { group: row.group, channel: row.channel, title: nameOf(kit, row.peer) || row.title || row.channel });
}

export function channelActions(kit: Kit, row: ListedChannel): MenuItems {
  const { group, channel, epoch, head, pinned } = row;
  const conversation = { group, channel };
  const leave = async (): Promise<void> => {
    await kit.backend.changeAccess?.(conversation, [], [kit.client.user]);
    leaveView(kit, group, channel);
  };
  const close = async (): Promise<void> => {
    await kit.client.hideChannel(group, channel);
    leaveView(kit, group, channel);
  };
  return [
    { label: pinned ? kit.t('Unpin') : kit.t('Pin'), icon: pinned ? PinOff : Pin, run: () => kit.client.pin(group, channel, !pinned) },
    countsOf(kit, row).unread > 0
      ? { label: kit.t('Mark read'), icon: CheckCheck, run: () => kit.client.markRead(group, channel, { epoch, seq: head }) }
      : { label: kit.t('Mark unread'), icon: MailWarning, run: () => markLastUnread(kit, row) },
    isMutedByChoice(kit, row) && { label: kit.t('Unmute'), icon: BellRing, run: () => unmute(kit, conversation) },
    !isMuted(kit, row) && { label: kit.t('Mute for 1 hour'), icon: BellOff, run: () => muteChannel(kit, row, HOUR_MS) },
    !isMuted(kit, row) && { label: kit.t('Mute until I unmute'), icon: BellOff, run: () => muteChannel(kit, row) },
    { label: kit.t('Notifications'), icon: Bell, run: () => openChannelLevel(kit, row) },
    !row.peer && kit.options.hrefOf && { label: kit.t('Copy link'), icon: Link2, run: () => copy(kit, kit.urlOf(conversation), kit.t('Link copied.')) },
    row.peer !== '' && { label: kit.t('Close chat'), icon: X, run: close },
    row.peer !== '' && blockAction(kit, row.peer),
    row.private &&
      kit.backend.changeAccess && {
        label: kit.t('Leave channel'),
        icon: LogOut,
        isDangerous: true,
        run: () =>
          confirm(
            kit,
            kit.t('Leave {name}?', { name: row.title || channel }),
            kit.t('It is private, so a member would have to add you again.'),
            kit.t('Leave'),
            leave,
          ),
      },
  ];
}
