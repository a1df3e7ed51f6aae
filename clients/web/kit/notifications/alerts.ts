// Desktop notifications.
import { type ChannelList, decide, type ListedChannel, type QuietHours, type Relevance, type UserThread } from '@throng/client';
import { useClient } from '@throng/client/react';
import { useEffect } from 'react';
import { labelOf } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import type { Route } from '../options.ts';
import { isPageFocused } from '../state/focus.ts';
import { routeToThread } from '../state/route.ts';
import { conversationOf, keyOf, perClient } from '../state/session.ts';
import { levelOf } from './levels.ts';
import { quietHoursReader, withQuietHours } from './quiet.ts';

/** A row that has new unread messages, and the number of new mentions in it. */
interface Arrival {
  row: ListedChannel;
  mentions: number;
}

const mayNotify = (kit: Kit): boolean =>
  kit.options.desktopNotifications !== undefined && !isPageFocused() && globalThis.Notification?.permission === 'granted';

/** This window's notifications, by channel. */
const shown = perClient(() => new Map<string, Notification>());

/** Closes the notifications of channels whose messages were read, hidden or removed. */
async function closeObsolete(kit: Kit, list: ChannelList): Promise<void> {
  for (const [key, notification] of shown(kit)) {
    const { group, channel } = conversationOf(key);
    if (!list.get(group, channel)?.badge && shown(kit).delete(key)) notification.close();
  }
}

const failed = (error: unknown): void => console.info(`throng: notifications were not updated: ${error}`);

/** Announces new messages while the user is in another window, if the decision function admits them. */
export function useDesktopNotifications(): void {
  const kit = useKit();
  const client = useClient();
  useEffect(() => {
    let before = new Map<string, ListedChannel>();
    let wasCurrent = false;
    // No event reports a change of quiet hours, so they are read when needed.
    const readQuietHours = quietHoursReader(async () => (await client.notifications('global')).quietHours);
    // Also at the start, so that a failure at the first arrival has a fallback.
    if (kit.options.desktopNotifications && globalThis.Notification?.permission === 'granted') void readQuietHours();
    return client.on('list', (list) => {
      if (!list.isCurrent && !list.isPartial) return;
      const known = before;
      // Until the first complete list, the unread messages of a row that appears are old ones.
      const rows = wasCurrent ? list.snapshot : list.snapshot.filter((row) => known.has(keyOf(row)));
      wasCurrent ||= list.isCurrent;
      before = new Map(list.all.filter((row) => (wasCurrent ? row.unread > 0 || row.generation > 0 : !row.stale)).map((row) => [keyOf(row), row]));
      closeObsolete(kit, list).catch(failed);
      if (!mayNotify(kit)) return;
      for (const arrival of rows.flatMap((row) => arrivalOf(row, known.get(keyOf(row))) ?? [])) {
        readQuietHours()
          .then((hours) => announce(kit, arrival, hours))
          .catch(failed);
      }
    });
  }, [kit, client]);
}

function arrivalOf(
  row: ListedChannel,
  old: Pick<ListedChannel, 'unread' | 'mentions' | 'generation'> = { unread: 0, mentions: 0, generation: 0 },
): Arrival | undefined {
  // A new generation means that the user has marked old messages as unread.
  if (row.badge === 0 || row.generation > old.generation) return undefined;
  const mentions = Math.max(0, row.mentions - old.mentions);
  return mentions > 0 || (row.unread > old.unread && row.level === 'all') ? { row, mentions } : undefined;
}

async function announce(kit: Kit, { row, mentions }: Arrival, quietHours: QuietHours | undefined): Promise<void> {
  const admits = (message: Relevance): boolean => decide(withQuietHours(row.group, levelOf(kit, row), quietHours), message, new Date(kit.client.now)).notify;
  const isNamed = async (): Promise<boolean> => {
    const newest = (await kit.client.mentions(row.group)).mentions.filter(({ channel }) => channel === row.channel);
    return newest.slice(0, mentions).some(({ user }) => user);
  };
  const isAdmitted = mentions === 0 ? admits('ordinary') : admits('mention') || (admits('named') && (await isNamed()));
  const name = await titleOf(kit, row);
  if (!isAdmitted || !mayNotify(kit) || !kit.client.list.get(row.group, row.channel)?.badge) return;
  const title = kit.t(row.peer ? 'New message from {name}' : row.mentions > 0 ? 'You were mentioned in {name}' : 'New message in {name}', { name });
  shown(kit).set(keyOf(row), show(kit, title, `${kit.client.user}\n${keyOf(row)}`, row));
}

async function titleOf(kit: Kit, row: ListedChannel): Promise<string> {
  const profile = row.peer ? await kit.client.profile(row.peer).catch(() => undefined) : undefined;
  return labelOf(row, profile?.displayName.trim() || row.peer);
}

/** Browsers on phones throw: they show notifications only from a service worker. */
function show(kit: Kit, title: string, tag: string, to: Route): Notification {
  const notification = new Notification(title, { tag, ...kit.options.desktopNotifications });
  notification.onclick = () => {
    focus();
    kit.navigate(to);
  };
  return notification;
}

/** Like {@link useDesktopNotifications}, for the replies that raise the badge of one of the user's threads. */
export function useReplyNotifications(): void {
  const kit = useKit();
  const client = useClient();
  useEffect(() => {
    const list = client.threadList();
    const shownReplies = new Map<string, Notification>();
    const readQuietHours = quietHoursReader(async () => (await client.notifications('global')).quietHours);
    let before: Map<string, UserThread> | undefined;
    const announceReply = async (key: string, thread: UserThread): Promise<void> => {
      const [hours, row] = [await readQuietHours(), client.list.get(thread.group, thread.channel)];
      const name = row && (await titleOf(kit, row));
      if (!row || !name || !before?.get(key)?.badge || !mayNotify(kit)) return;
      // The badge has applied the channel's level, so only quiet hours remain to be checked.
      if (!decide(withQuietHours(row.group, levelOf(kit, row), hours), row.level === 'named' ? 'named' : 'mention', new Date(client.now)).notify) return;
      shownReplies.set(
        key,
        show(kit, kit.t(row.peer ? 'New reply from {name}' : 'New reply in {name}', { name }), `${client.user}\n${key}`, routeToThread(thread)),
      );
    };
    list.on(() => {
      if (list.error) return;
      const known = before;
      before = new Map(list.threads.map((thread) => [keyOf(thread), thread]));
      for (const [key, notification] of shownReplies) if (!before.get(key)?.badge && shownReplies.delete(key)) notification.close();
      // The unread replies of the first list are old ones, and so are those that a higher level adds to the badge.
      if (!known || !mayNotify(kit)) return;
      for (const [key, thread] of before) {
        const { badge = 0, lastReply = 0 } = known.get(key) ?? {};
        if (thread.badge > badge && thread.lastReply > lastReply) announceReply(key, thread).catch(failed);
      }
    });
    return list.close;
  }, [kit, client]);
}
