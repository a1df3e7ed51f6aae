// The user who gets this browser's push notifications. A browser has one subscription, while each window has its own user.
import { persisted, type Store } from './store.ts';

interface PushOwner {
  /** The key of the link, which identifies the cluster. */
  key: string;
  user: string;
}

export const pushOwner: Store<PushOwner | null> = persisted(localStorage, 'throng push', (stored) => {
  const { key, user } = (stored ?? {}) as Partial<PushOwner>;
  return typeof key === 'string' && typeof user === 'string' ? { key, user } : null;
});

/** Set in a window that a notification has opened. The service worker knows neither key nor user, so its addresses begin with `#/`. */
export const openedFromPush: PushOwner | null = location.hash.startsWith('#/') ? pushOwner.get() : null;
if (openedFromPush) history.replaceState(history.state, '', `#${openedFromPush.key}${location.hash.slice(1)}`);
