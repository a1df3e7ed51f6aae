// The signed-in user, and the tables that belong to that user. Each window has its own user.
import { useSyncExternalStore } from 'react';
import { erasePictures } from '../../../kit/state/pictureCache.ts';
import { hasShapeOf, persisted, type Store, stringsOf } from '../../../kit/state/store.ts';
import { type ConversationId, key } from '../site.ts';
import { openedFromPush } from './pushOwner.ts';

/** Separates the data of clusters that have run on the same port. */
const SYSTEM = `throng ${key.slice(0, 8)}`;
const RECENT_USERS_MAX = 5;

export const signedIn: Store<string> = persisted(sessionStorage, `${SYSTEM} user`, (stored) => (typeof stored === 'string' ? stored : ''));
if (openedFromPush && !signedIn.get()) signedIn.set(openedFromPush.user);
/** Whether the back end has ended this window's last session. */
export const wasSignedOut: Store<boolean> = persisted(sessionStorage, `${SYSTEM} signed out`, (stored) => stored === true);
export const recentUsers: Store<string[]> = persisted(localStorage, `${SYSTEM} recent users`, stringsOf);

/** The name of the user's storage. */
export const storeName = (): string => `${SYSTEM} ${signedIn.get()}`;

export function signIn(user: string): void {
  recentUsers.set([user, ...recentUsers.get().filter((other) => other !== user)].slice(0, RECENT_USERS_MAX));
  wasSignedOut.set(false);
  signedIn.set(user);
}

/** Once it is set, nothing may offer to cancel the reload: the page would stay signed in. */
export let isSessionEnding = false;

/** Drafts and unsent messages stay for the user's next sign-in. The reload discards all state in memory. */
export function endSession(): void {
  isSessionEnding = true;
  sessionStorage.removeItem(`${SYSTEM} user`);
  history.replaceState(history.state, '', `#${key}`);
  void erasePictures(storeName()).then(() => location.reload());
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

/** Names contain no control characters, so the key is unambiguous. */
export const keyOf = ({ group, channel, root }: ConversationId): string => `${group}\n${channel}${root ? `\n${root.epoch}\n${root.seq}` : ''}`;

export function conversationOf(conversationKey: string): ConversationId {
  const [group = '', channel = '', epoch, seq] = conversationKey.split('\n');
  return { group, channel, ...(seq && { root: { epoch: Number(epoch), seq: Number(seq) } }) };
}

/** A persisted value for each channel. Beyond `entriesMax`, the least recently written entry is dropped. */
export class ChannelTable<T> {
  private opened: Store<Record<string, T>> | undefined;

  constructor(
    private readonly storage: Storage,
    private readonly name: string,
    private readonly entriesMax: number,
    /** Stored entries that lack its fields are ignored. */
    private readonly example: Partial<T>,
  ) {}

  /** Opened on first use, when the user is known. */
  get store(): Store<Record<string, T>> {
    this.opened ??= persisted(this.storage, `${storeName()}\n${this.name}`, (stored) =>
      Object.fromEntries(Object.entries((stored ?? {}) as Record<string, T>).filter(([, value]) => hasShapeOf(value, this.example))),
    );
    return this.opened;
  }

  get(conversation: ConversationId): T | undefined {
    return this.store.get()[keyOf(conversation)];
  }

  set(conversation: ConversationId, value: T | undefined): void {
    const entries = Object.entries(this.store.get()).filter(([name]) => name !== keyOf(conversation));
    if (value !== undefined) entries.push([keyOf(conversation), value]);
    this.store.set(Object.fromEntries(entries.slice(-this.entriesMax)));
  }
}

export const useEntry = <T>(table: ChannelTable<T>, conversation: ConversationId): T | undefined =>
  useSyncExternalStore(table.store.subscribe, () => table.get(conversation));
