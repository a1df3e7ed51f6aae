// The signed-in user. Each window has its own user.
import type { ChatControls } from '@throng/client/kit';
import { key } from '../site.ts';
import { openedFromPush } from './pushOwner.ts';
import { persisted, Store } from './store.ts';

/** Separates the data of clusters that have run on the same port. */
export const SYSTEM = `throng ${key.slice(0, 8)}`;
const RECENT_USERS_MAX = 5;

export const signedIn: Store<string> = persisted(sessionStorage, `${SYSTEM} user`, (stored) => (typeof stored === 'string' ? stored : ''));
if (openedFromPush && !signedIn.get()) signedIn.set(openedFromPush.user);
/** Whether the back end has ended this window's last session. */
export const wasSignedOut: Store<boolean> = persisted(sessionStorage, `${SYSTEM} signed out`, (stored) => stored === true);
export const recentUsers: Store<string[]> = persisted(localStorage, `${SYSTEM} recent users`, (stored) =>
  Array.isArray(stored) ? stored.filter((user) => typeof user === 'string') : [],
);

/** The kit's controls, while a user is signed in. */
export const controls = new Store<ChatControls | undefined>(undefined);

export function signIn(user: string): void {
  recentUsers.set([user, ...recentUsers.get().filter((other) => other !== user)].slice(0, RECENT_USERS_MAX));
  wasSignedOut.set(false);
  signedIn.set(user);
}

/** Drafts and unsent messages stay for the user's next sign-in. The reload discards all state in memory. */
export function endSession(): void {
  sessionStorage.removeItem(`${SYSTEM} user`);
  history.replaceState(history.state, '', `#${key}`);
  void Promise.resolve(controls.get()?.endSession({ keepStorage: true })).then(() => location.reload());
}

const signOuts = new BroadcastChannel(`${SYSTEM} sign-out`);
signOuts.onmessage = ({ data: user }) => {
  if (user === signedIn.get()) endSession();
};

/** The windows of a browser are one device, so those of the same user sign out together. */
export function endSessionInAllWindows(): void {
  signOuts.postMessage(signedIn.get());
  endSession();
}
