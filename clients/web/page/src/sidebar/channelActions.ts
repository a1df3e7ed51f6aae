// The actions on a channel, for its header and its row.
import type { Client, Listed } from '@throng/client';
import { Bell, BellOff, CheckCheck, Link2, LogOut, MailWarning, Pin, PinOff } from 'lucide-react';
import { changeAccess, partner } from '../site.ts';
import { FOREVER, isMuted, mutes } from '../state/notifications.ts';
import { navigate, route, urlOf } from '../state/route.ts';
import { countsOf, isCounted } from '../state/unread.ts';
import { confirm } from '../ui/Form.tsx';
import type { MenuItems } from '../ui/Menu.tsx';
import { copy, showNotice } from '../ui/Toasts.tsx';

const HOUR_MS = 3_600_000;

/** Leaves the view if it shows the given group, or the given channel of it. */
export function leaveView(group: string, channel?: string): void {
  const view = route.get();
  if (typeof view === 'object' && view.group === group && (channel ?? view.channel) === view.channel) navigate('home');
}

async function markLastUnread(client: Client, { group, channel }: Listed): Promise<void> {
  const last = (await client.history(group, channel, { limit: 100 })).entries.findLast((entry) => isCounted(entry, client));
  if (last) await client.markUnread(group, channel, { epoch: last.position.epoch, seq: last.seq - 1 });
  else showNotice('There is no recent message from somebody else.');
}

export function channelActions(client: Client, row: Listed): MenuItems {
  const { group, channel, epoch, head, pinned } = row;
  const place = { group, channel };
  const leave = async (): Promise<void> => {
    await changeAccess(client.user, place, [], [client.user]);
    leaveView(group, channel);
  };
  return [
    { label: pinned ? 'Unpin' : 'Pin', icon: pinned ? PinOff : Pin, run: () => client.pin(group, channel, !pinned) },
    countsOf(row).unread > 0
      ? { label: 'Mark read', icon: CheckCheck, run: () => client.markRead(group, channel, { epoch, seq: head }) }
      : { label: 'Mark unread', icon: MailWarning, run: () => markLastUnread(client, row) },
    isMuted(place) && { label: 'Unmute', icon: Bell, run: () => mutes.set(place, undefined) },
    !isMuted(place) && { label: 'Mute for 1 hour', icon: BellOff, run: () => mutes.set(place, Date.now() + HOUR_MS) },
    !isMuted(place) && { label: 'Mute until I unmute', icon: BellOff, run: () => mutes.set(place, FOREVER) },
    !partner(place, client.user) && { label: 'Copy link', icon: Link2, run: () => copy(urlOf(place), 'Link copied.') },
    row.private && {
      label: 'Leave channel',
      icon: LogOut,
      isDangerous: true,
      run: () => confirm(`Leave ${row.title || channel}?`, 'It is private, so a member would have to add you again.', 'Leave', leave),
    },
  ];
}
