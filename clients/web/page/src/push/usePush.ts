// The work of a window whose user gets this browser's pushes: it follows clicks on notifications, closes obsolete ones and sets the badge.
import type { Client, ThreadList } from '@throng/client';
import type { ChatControls } from '@throng/client/kit';
import type { Push } from '@throng/client/push';
import { useEffect, useRef } from 'react';
import { pushOwner } from '../state/pushOwner.ts';
import { Store, useStore } from '../state/store.ts';
import { isPushOn, syncDevice } from './registration.ts';
import { workerRegistration } from './subscription.ts';
import { lockOf, type WorkerMessage } from './windows.ts';

/** The limit of `reviewNotifications`. */
const REVIEWED_MAX = 300;

/** `badge` is the kit's count of unread messages. */
export function usePush(client: Client, controls: ChatControls | undefined, badge: number): void {
  useStore(pushOwner);
  const isOn = isPushOn();
  const count = useRef(new Store(badge)).current;
  useEffect(() => count.set(badge), [count, badge]);
  useEffect(() => (isOn && controls ? watchPushes(client, controls, count) : undefined), [client, controls, count, isOn]);
}

/** Returns a function that stops it. */
function watchPushes(client: Client, controls: ChatControls, badge: Store<number>): () => void {
  const ended = new AbortController();
  const { signal } = ended;
  const released = new Promise((resolve) => signal.addEventListener('abort', resolve));
  const failed = (error: unknown): void => console.info(`throng: notifications were not updated: ${error}`);
  const threadList = client.threadList();
  const update = (): void => void closeRead(client, threadList, controls, badge).catch(failed);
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
    if (data.kind === 'open') controls.navigate(data.route);
  };
  navigator.serviceWorker.addEventListener('message', receive, { signal });
  void navigator.serviceWorker.ready.then(({ active }) => active?.postMessage('id'));
  // The cluster holds pushes back while the user is active, and this window shows no notifications of its own.
  addEventListener('blur', () => client.setActive(false), { signal });
  threadList.on(onListChange);
  const stops = [client.on('state', review), client.on('list', onListChange), badge.subscribe(update), threadList.close, () => ended.abort()];
  review();
  update();
  return () => {
    for (const stop of stops) stop();
  };
}

const shown = async (): Promise<Notification[]> => (await (await workerRegistration())?.getNotifications()) ?? [];

const messageOf = (notification: Notification): Push['message'] => (notification.data as Push | null)?.message;

/** Closes the notifications of messages that are read, and sets the badge. It makes no request. */
async function closeRead({ list }: Client, threadList: ThreadList, controls: ChatControls, badge: Store<number>): Promise<void> {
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
    if (controls.readPosition(row) >= seq && !mayBeReply) notification.close();
  }
  // Only installed apps have a badge.
  await navigator.setAppBadge?.(badge.get()).catch(() => {});
}

/** Also finds the messages that were removed, or became inaccessible, while the app was closed or offline. */
async function closeObsolete(client: Client, signal: AbortSignal): Promise<void> {
  const pushes = (await shown()).slice(0, REVIEWED_MAX).map((notification) => ({ message: messageOf(notification) }));
  if (pushes.length === 0) return;
  const obsolete = (await client.reviewNotifications(pushes, { signal })).obsolete.map(({ message }) => JSON.stringify(message));
  // Read again, because closing a notification that was replaced meanwhile would close its successor.
  for (const notification of await shown()) if (obsolete.includes(JSON.stringify(messageOf(notification)))) notification.close();
}
