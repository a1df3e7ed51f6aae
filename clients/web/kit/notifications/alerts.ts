// The badge count in the window's title, and desktop notifications.
import { type ChannelList, type Client, decide, type Listed, type QuietHours, type Relevance, type UserThread } from '@throng/client';
import { useChannelList, useClient, useThreadList } from '@throng/client/react';
import { useEffect } from 'react';
import { isPushOn } from '../../page/src/push/registration.ts';
import type { Route } from '../../page/src/state/path.ts';
import { navigate, routeToThread } from '../../page/src/state/route.ts';
import { conversationOf, keyOf } from '../../page/src/state/session.ts';
import { labelOf } from '../format.ts';
import { isPageFocused } from '../state/focus.ts';
import { useStore } from '../state/store.ts';
import { countsOf, localReads } from '../state/unread.ts';
import { badgeOf, levelOf } from './levels.ts';
import { localMutes } from './mutes.ts';
import { quietHoursReader, withQuietHours } from './quiet.ts';

/** The part of a row's badge that is meant for the user: mentions, and all of a direct chat. */
const personalOf = (row: Listed): number => Math.min(badgeOf(row), countsOf(row)[row.peer ? 'unread' : 'mentions']);

export function useBadgeTitle(): void {
  const { list } = useClient();
  const threadList = useThreadList();
  const rows = useChannelList().filter((row) => row.badge > 0);
  useStore(localMutes.store);
  useStore(localReads.store);
  const badge = rows.reduce((sum, row) => sum + badgeOf(row), threadList.badge);
  const inThreads = threadList.threads.map(({ group, channel, badge, mentions }) => (list.get(group, channel)?.peer ? badge : Math.min(badge, mentions)));
  const personal = [...rows.map(personalOf), ...inThreads].reduce((sum, count) => sum + count, 0);
  useEffect(() => {
    document.title = [badge > 0 && `(${badge})`, personal > 0 && `@${personal}`, 'throng'].filter(Boolean).join(' ');
  }, [badge, personal]);
}

/** A row that has new unread messages, and the number of new mentions in it. */
interface Arrival {
  row: Listed;
  mentions: number;
}

/** With push on, the service worker announces the same messages. */
const mayNotify = (): boolean => !isPageFocused() && !isPushOn() && globalThis.Notification?.permission === 'granted';

/** This window's notifications, by channel. */
const shown = new Map<string, Notification>();

/** Closes the notifications of channels whose messages were read, hidden or removed. */
async function closeObsolete(list: ChannelList): Promise<void> {
  for (const [key, notification] of shown) {
    const { group, channel } = conversationOf(key);
    if (!list.get(group, channel)?.badge && shown.delete(key)) notification.close();
  }
}

const failed = (error: unknown): void => console.info(`throng: notifications were not updated: ${error}`);

/** Announces new messages while the user is in another window, if the decision function admits them. */
export function useDesktopNotifications(): void {
  const client = useClient();
  useEffect(() => {
    let before = new Map<string, Listed>();
    let wasCurrent = false;
    // No event reports a change of quiet hours, so they are read when needed.
    const readQuietHours = quietHoursReader(async () => (await client.notifications('global')).quietHours);
    // Also at the start, so that a failure at the first arrival has a fallback.
    if (globalThis.Notification?.permission === 'granted') void readQuietHours();
    return client.on('list', (list) => {
      if (!list.isCurrent && !list.isPartial) return;
      const known = before;
      // Until the first complete list, the unread messages of a row that appears are old ones.
      const rows = wasCurrent ? list.snapshot : list.snapshot.filter((row) => known.has(keyOf(row)));
      wasCurrent ||= list.isCurrent;
      before = new Map(list.all.filter((row) => (wasCurrent ? row.unread > 0 || row.generation > 0 : !row.stale)).map((row) => [keyOf(row), row]));
      closeObsolete(list).catch(failed);
      if (!mayNotify()) return;
      for (const arrival of rows.flatMap((row) => arrivalOf(row, known.get(keyOf(row))) ?? [])) {
        readQuietHours()
          .then((hours) => announce(client, arrival, hours))
          .catch(failed);
      }
    });
  }, [client]);
}

function arrivalOf(row: Listed, old: Pick<Listed, 'unread' | 'mentions' | 'generation'> = { unread: 0, mentions: 0, generation: 0 }): Arrival | undefined {
  // A new generation means that the user has marked old messages as unread.
  if (row.badge === 0 || row.generation > old.generation) return undefined;
  const mentions = Math.max(0, row.mentions - old.mentions);
  return mentions > 0 || (row.unread > old.unread && row.level === 'all') ? { row, mentions } : undefined;
}

async function announce(client: Client, { row, mentions }: Arrival, quietHours: QuietHours | undefined): Promise<void> {
  const admits = (message: Relevance): boolean => decide(withQuietHours(row.group, levelOf(row), quietHours), message, new Date(client.now)).notify;
  const isNamed = async (): Promise<boolean> => {
    const newest = (await client.mentions(row.group)).mentions.filter(({ channel }) => channel === row.channel);
    return newest.slice(0, mentions).some(({ user }) => user);
  };
  const isAdmitted = mentions === 0 ? admits('ordinary') : admits('mention') || (admits('named') && (await isNamed()));
  if (!isAdmitted || !mayNotify()) return;
  const titlePrefix = row.peer ? 'New message from' : row.mentions > 0 ? 'You were mentioned in' : 'New message in';
  shown.set(keyOf(row), show(`${titlePrefix} ${labelOf(row)}`, `${client.user}\n${keyOf(row)}`, row));
}

/** Browsers on phones throw: they show notifications only from a service worker. */
function show(title: string, tag: string, to: Route): Notification {
  const notification = new Notification(title, { tag, icon: '/icon.svg' });
  notification.onclick = () => {
    focus();
    navigate(to);
  };
  return notification;
}

/** Like {@link useDesktopNotifications}, for the replies that raise the badge of one of the user's threads. */
export function useReplyNotifications(): void {
  const client = useClient();
  useEffect(() => {
    const list = client.threadList();
    const shownReplies = new Map<string, Notification>();
    const readQuietHours = quietHoursReader(async () => (await client.notifications('global')).quietHours);
    let before: Map<string, UserThread> | undefined;
    const announceReply = async (key: string, thread: UserThread): Promise<void> => {
      const [hours, row] = [await readQuietHours(), client.list.get(thread.group, thread.channel)];
      if (!row || !before?.get(key)?.badge || !mayNotify()) return;
      // The badge has applied the channel's level, so only quiet hours remain to be checked.
      if (!decide(withQuietHours(row.group, levelOf(row), hours), row.level === 'named' ? 'named' : 'mention', new Date(client.now)).notify) return;
      shownReplies.set(key, show(`New reply ${row.peer ? 'from' : 'in'} ${labelOf(row)}`, `${client.user}\n${key}`, routeToThread(thread)));
    };
    list.on(() => {
      if (list.error) return;
      const known = before;
      before = new Map(list.threads.map((thread) => [keyOf(thread), thread]));
      for (const [key, notification] of shownReplies) if (!before.get(key)?.badge && shownReplies.delete(key)) notification.close();
      // The unread replies of the first list are old ones, and so are those that a higher level adds to the badge.
      if (!known || !mayNotify()) return;
      for (const [key, thread] of before) {
        const { badge = 0, lastReply = 0 } = known.get(key) ?? {};
        if (thread.badge > badge && thread.lastReply > lastReply) announceReply(key, thread).catch(failed);
      }
    });
    return list.close;
  }, [client]);
}
