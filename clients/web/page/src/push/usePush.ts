// The work of a window whose user gets this browser's pushes: it follows clicks on notifications, closes obsolete ones and sets the badge.
import type { Client, ThreadList } from '@throng/client';
import type { Push } from '@throng/client/push';
import { useClient } from '@throng/client/react';
import { useEffect } from 'react';
import { badgeOf } from '../../../kit/notifications/levels.ts';
import { useStore } from '../../../kit/state/store.ts';
import { localReads, readOf } from '../../../kit/state/unread.ts';
import { closeOverlay } from '../../../kit/ui/Overlay.tsx';
import { pushOwner } from '../state/pushOwner.ts';
import { navigate } from '../state/route.ts';
import { isPushOn, syncDevice } from './registration.ts';
import { workerRegistration } from './subscription.ts';
import { lockOf, type WorkerMessage } from './windows.ts';

/** The limit of `reviewNotifications`. */
const REVIEWED_MAX = 300;

export function usePush(): void {
  const client = useClient();
  useStore(pushOwner);
  const isOn = isPushOn();
  useEffect(() => (isOn ? watchPushes(client) : undefined), [client, isOn]);
}

/** Returns a function that stops it. */
function watchPushes(client: Client): () => void {
  const ended = new AbortController();
  const { signal } = ended;
  const released = new Promise((resolve) => signal.addEventListener('abort', resolve));
  const failed = (error: unknown): void => console.info(`throng: notifications were not updated: ${error}`);
  const threadList = client.threadList();
  const update = (): void => void closeRead(client, threadList).catch(failed);
  const review = (): void => void (client.state.is === 'open' && closeObsolete(client, signal).catch(failed));
  // Hiding or removing an unread message lowers the count, and no push may follow while the app is open.
  let unread = 0;
  const onListChange = (): void => {
    const before = unread;
    unread = client.list.snapshot.reduce((sum, row) => sum + row.unread, threadList.unread);
    update();
    if (unread < before) review();
  };
  const receive = ({ data }: MessageEvent<WorkerMessage>): void => {
    if (data.kind === 'id') void navigator.locks.request(lockOf(data.id), () => released);
    if (data.kind === 'shown') update();
    if (data.kind === 'subscription-changed') void syncDevice(client);
    if (data.kind === 'open') {
      closeOverlay();
      navigate(data.route);
    }
  };
  navigator.serviceWorker.addEventListener('message', receive, { signal });
  void navigator.serviceWorker.ready.then(({ active }) => active?.postMessage('id'));
  // The cluster holds pushes back while the user is active, and this window shows no notifications of its own.
  addEventListener('blur', () => client.setActive(false), { signal });
  threadList.on(onListChange);
  const stops = [client.on('state', review), client.on('list', onListChange), localReads.store.subscribe(update), threadList.close, () => ended.abort()];
  review();
  update();
  return () => {
    for (const stop of stops) stop();
  };
}

const shown = async (): Promise<Notification[]> => (await (await workerRegistration())?.getNotifications()) ?? [];

const messageOf = (notification: Notification): Push['message'] => (notification.data as Push | null)?.message;

/** Closes the notifications of messages that are read, and sets the badge. It makes no request. */
async function closeRead({ list }: Client, threadList: ThreadList): Promise<void> {
  if (!list.isCurrent || threadList.isLoading) return;
  for (const notification of await shown()) {
    const message = messageOf(notification);
    const row = message && list.get(message.group, message.channel);
    if (!row || row.epoch !== message.position.epoch) continue;
    const { seq } = message.position;
    // Reading the channel does not read a reply. Only the review can tell whether the message is one.
    const mayBeReply = threadList.threads.some(
      ({ group, channel, firstUnread, lastReply }) => group === row.group && channel === row.channel && firstUnread && firstUnread <= seq && seq <= lastReply,
    );
    if (readOf(row) >= seq && !mayBeReply) notification.close();
  }
  // Only installed apps have a badge.
  await navigator.setAppBadge?.(list.snapshot.reduce((sum, row) => sum + (row.badge > 0 ? badgeOf(row) : 0), threadList.badge)).catch(() => {});
}

/** Also finds the messages that were removed, or became inaccessible, while the app was closed or offline. */
async function closeObsolete(client: Client, signal: AbortSignal): Promise<void> {
  const pushes = (await shown()).slice(0, REVIEWED_MAX).map((notification) => ({ message: messageOf(notification) }));
  if (pushes.length === 0) return;
  const obsolete = (await client.reviewNotifications(pushes, { signal })).obsolete.map(({ message }) => JSON.stringify(message));
  // Read again, because closing a notification that was replaced meanwhile would close its successor.
  for (const notification of await shown()) if (obsolete.includes(JSON.stringify(messageOf(notification)))) notification.close();
}
