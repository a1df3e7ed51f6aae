// The hooks for a host that shows badges, or drives the chat from its own controls.
import type { ListedChannel } from '@throng/client';
import { useContext, useEffect, useMemo, useState } from 'react';
import { KitContext } from './kit.ts';
import { badgeOf } from './notifications/levels.ts';
import { localMutes } from './notifications/mutes.ts';
import type { Route } from './options.ts';
import { evictPictures } from './state/pictureCache.ts';
import { eraseStorage, isSigningOut, storeName } from './state/session.ts';
import { countsOf, localReads, readOf } from './state/unread.ts';

export interface Unread {
  /** The unread messages and replies that the user's notification levels admit. */
  badge: number;
  /** Those of them that are meant for the user: mentions and direct messages. */
  personal: number;
}

const NO_UNREAD: Unread = { badge: 0, personal: 0 };

/** The unread counts of all channels and threads. Unlike the channel list's, they fall as soon as the kit has shown a message. */
export function useUnread(): Unread {
  const kit = useContext(KitContext)?.kit;
  const [unread, setUnread] = useState(NO_UNREAD);
  useEffect(() => {
    if (!kit) return;
    const { list } = kit.client;
    const threadList = kit.client.threadList();
    const update = (): void => {
      const rows = list.snapshot.filter((row) => row.badge > 0);
      const badge = rows.reduce((sum, row) => sum + badgeOf(kit, row), threadList.badge);
      const personal = [
        ...rows.map((row) => Math.min(badgeOf(kit, row), countsOf(kit, row)[row.peer ? 'unread' : 'mentions'])),
        ...threadList.threads.map(({ group, channel, badge, mentions }) => (list.get(group, channel)?.peer ? badge : Math.min(badge, mentions))),
      ].reduce((sum, count) => sum + count, 0);
      setUnread((before) => (before.badge === badge && before.personal === personal ? before : { badge, personal }));
    };
    threadList.on(update);
    const stops = [kit.client.on('list', update), localMutes(kit).store.subscribe(update), localReads(kit).store.subscribe(update), threadList.close];
    update();
    return () => {
      for (const stop of stops) stop();
      setUnread(NO_UNREAD);
    };
  }, [kit]);
  return unread;
}

export interface ChatControls {
  /** Opens a view, and closes any dialog. */
  navigate: (to: Route) => void;
  /** Shows a notice that stays until the user dismisses it. */
  warn: (text: string) => void;
  /** A sentence for the user about a failure. */
  describeError: (error: unknown) => string;
  /** The seq up to which the user has read a channel, including what the client has not reported yet. */
  readPosition: (row: ListedChannel) => number;
  /**
   * Call it at sign-out. It erases the user's cached pictures, and ends the warning about unfinished uploads.
   * It also erases the user's keys in Web Storage, such as drafts and read positions, unless `keepStorage` is set.
   */
  endSession: (options?: { keepStorage?: boolean }) => Promise<void>;
}

/** `undefined` until the provider's client knows its user. The object keeps its identity from then on. */
export function useChatControls(): ChatControls | undefined {
  const kit = useContext(KitContext)?.kit;
  return useMemo(
    () =>
      kit && {
        navigate: (to) => kit.navigate(to),
        warn: kit.showWarning,
        describeError: kit.describe,
        readPosition: (row) => readOf(kit, row),
        endSession(options) {
          isSigningOut(kit).set(true);
          if (!options?.keepStorage) eraseStorage(kit);
          return evictPictures(kit, { owner: storeName(kit) });
        },
      },
    [kit],
  );
}
