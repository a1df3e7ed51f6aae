// Muted channels, desktop notifications, and the unread count in the window's title.
import type { Client, Listed } from '@throng/client';
import { useChannelList, useClient } from '@throng/client/react';
import { useEffect } from 'react';
import { type Place, partner } from '../site.ts';
import { hasAttention } from './attention.ts';
import { navigate } from './route.ts';
import { ChannelTable, keyOf } from './session.ts';
import { useStore } from './store.ts';
import { countsOf, readHere } from './unread.ts';

const MUTES_MAX = 1_000;
export const FOREVER = Number.MAX_SAFE_INTEGER;

/** The time until which the user has muted a channel in this browser. */
export const mutes = new ChannelTable<number>(localStorage, 'mutes', MUTES_MAX, FOREVER);

export const isMuted = (place: Place): boolean => (mutes.get(place) ?? 0) > Date.now();

/** Removes each mute when it ends, so that everything that depends on it renders again. */
export function useMuteExpiry(): void {
  const all = useStore(mutes.store);
  useEffect(() => {
    const expire = (): void => mutes.store.set(Object.fromEntries(Object.entries(all).filter(([, until]) => until > Date.now())));
    const next = Math.min(...Object.values(all));
    const timer = next < FOREVER ? setTimeout(expire, next - Date.now()) : undefined;
    return () => clearTimeout(timer);
  }, [all]);
}

/** The name of a channel as plain text. */
export const labelOf = (row: Listed, user: string): string => partner(row, user) ?? `${row.title || row.channel} · ${row.groupTitle || row.group}`;

/** The unread messages that are meant for the user: mentions, and all of a direct chat. */
const personalOf = (row: Listed, user: string): number => countsOf(row)[partner(row, user) ? 'unread' : 'mentions'];

export function useUnreadTitle(): void {
  const { user } = useClient();
  const rows = useChannelList();
  useStore(mutes.store);
  useStore(readHere.store);
  const counted = rows.filter((row) => row.unread > 0 && !isMuted(row));
  const unread = counted.reduce((sum, row) => sum + countsOf(row).unread, 0);
  const personal = counted.reduce((sum, row) => sum + personalOf(row, user), 0);
  useEffect(() => {
    document.title = [unread > 0 && `(${unread})`, personal > 0 && `@${personal}`, 'throng'].filter(Boolean).join(' ');
  }, [unread, personal]);
}

/** Announces new mentions and direct messages while the user is in another window. */
export function useDesktopNotifications(): void {
  const client = useClient();
  useEffect(() => {
    let before: Map<string, number> | undefined;
    return client.on('list', (list) => {
      if (!list.isCurrent) return;
      const now = new Map<string, number>();
      for (const row of list.snapshot) {
        const count = partner(row, client.user) ? row.unread : row.mentions;
        if (count > 0) now.set(keyOf(row), count);
        if (before && count > (before.get(keyOf(row)) ?? 0)) notify(client, row);
      }
      before = now;
    });
  }, [client]);
}

function notify(client: Client, row: Listed): void {
  if (hasAttention() || isMuted(row) || globalThis.Notification?.permission !== 'granted') return;
  const title = `${partner(row, client.user) ? 'New message from' : 'You were mentioned in'} ${labelOf(row, client.user)}`;
  try {
    const notification = new Notification(title, { tag: `${client.user}\n${keyOf(row)}`, icon: '/icon.svg' });
    notification.onclick = () => {
      focus();
      navigate(row);
    };
  } catch {
    // Browsers on phones show notifications only from a service worker.
  }
}
