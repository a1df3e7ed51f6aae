// The actions on a channel, for its header and its row.
import type { Client, Listed } from '@throng/client';
import { Bell, BellOff, BellRing, CheckCheck, Link2, LogOut, MailWarning, Pin, PinOff, X } from 'lucide-react';
import { changeAccess } from '../../page/src/site.ts';
import { navigate, route, urlOf } from '../../page/src/state/route.ts';
import { openLevelDialog } from '../notifications/LevelDialog.tsx';
import { isMuted, isMutedByChoice, LEVEL_NAMES } from '../notifications/levels.ts';
import { mute, unmute } from '../notifications/mutes.ts';
import { blockAction } from '../people/direct.ts';
import { countsOf, isCounted, withoutHidden } from '../state/unread.ts';
import { confirm } from '../ui/Form.tsx';
import type { MenuItems } from '../ui/Menu.tsx';
import { copy, showNotice } from '../ui/Toasts.tsx';

const HOUR_MS = 3_600_000;

/** Leaves the view if it shows the given group, or the given channel of it. */
export function leaveView(group: string, channel?: string): void {
  const view = route.get();
  if (typeof view === 'object' && 'channel' in view && view.group === group && (channel ?? view.channel) === view.channel) navigate('home');
}

async function markLastUnread(client: Client, { group, channel }: Listed): Promise<void> {
  let { entries } = await client.history(group, channel, { limit: 100 });
  const before = entries[0]?.seq;
  if (before && !entries.some((entry) => isCounted(entry, client))) {
    ({ entries } = await client.history(group, channel, { before, limit: 100, skipPublications: true, skipRemoved: true }));
  }
  const last = (await withoutHidden(client, { group, channel }, entries)).findLast((entry) => isCounted(entry, client));
  if (last) await client.markUnread(group, channel, { epoch: last.position.epoch, seq: last.seq - 1 });
  else showNotice('There is no recent message from somebody else.');
}

/** A channel has one setting, so a mute replaces the user's level for it. */
async function muteChannel(client: Client, { group, channel, level, rule }: Listed, forMs?: number): Promise<void> {
  await mute(client, { group, channel }, forMs);
  if (rule === 'channel_setting') showNotice(`The mute replaces your choice “${LEVEL_NAMES[level]}”. Afterwards, the default applies.`);
}

export function openChannelLevel(row: Listed): void {
  openLevelDialog({ group: row.group, channel: row.channel, title: row.peer || row.title || row.channel });
}

export function channelActions(client: Client, row: Listed): MenuItems {
  const { group, channel, epoch, head, pinned } = row;
  const conversation = { group, channel };
  const leave = async (): Promise<void> => {
    await changeAccess(client.user, conversation, [], [client.user]);
    leaveView(group, channel);
  };
  const close = async (): Promise<void> => {
    await client.hideChannel(group, channel);
    leaveView(group, channel);
  };
  return [
    { label: pinned ? 'Unpin' : 'Pin', icon: pinned ? PinOff : Pin, run: () => client.pin(group, channel, !pinned) },
    countsOf(row).unread > 0
      ? { label: 'Mark read', icon: CheckCheck, run: () => client.markRead(group, channel, { epoch, seq: head }) }
      : { label: 'Mark unread', icon: MailWarning, run: () => markLastUnread(client, row) },
    isMutedByChoice(row) && { label: 'Unmute', icon: BellRing, run: () => unmute(client, conversation) },
    !isMuted(row) && { label: 'Mute for 1 hour', icon: BellOff, run: () => muteChannel(client, row, HOUR_MS) },
    !isMuted(row) && { label: 'Mute until I unmute', icon: BellOff, run: () => muteChannel(client, row) },
    { label: 'Notifications', icon: Bell, run: () => openChannelLevel(row) },
    !row.peer && { label: 'Copy link', icon: Link2, run: () => copy(urlOf(conversation), 'Link copied.') },
    row.peer !== '' && { label: 'Close chat', icon: X, run: close },
    row.peer !== '' && blockAction(client, row.peer),
    row.private && {
      label: 'Leave channel',
      icon: LogOut,
      isDangerous: true,
      run: () => confirm(`Leave ${row.title || channel}?`, 'It is private, so a member would have to add you again.', 'Leave', leave),
    },
  ];
}
