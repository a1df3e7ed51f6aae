// State that belongs to a client, and so to one user: values in memory, and tables in Web Storage.
import type { Client } from '@throng/client';
import { useSyncExternalStore } from 'react';
import type { Kit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { hasShapeOf, Store } from './store.ts';

type StorageArea = 'localStorage' | 'sessionStorage';

/** Returns the accessor of a value that each client gets on first use. It gets another if its user turns out not to be the one that the host has named. */
export function perClient<T>(create: (kit: Kit) => T): (kit: Kit) => T {
  const values = new WeakMap<Client, Map<string, T>>();
  return (kit) => {
    const byUser = values.get(kit.client) ?? new Map<string, T>();
    values.set(kit.client, byUser);
    if (!byUser.has(kit.user)) byUser.set(kit.user, create(kit));
    return byUser.get(kit.user) as T;
  };
}

/** Whether the client acts as the kit's user, which may be only the host's claim. If the client knows no user, this waits for its first connection. */
export async function isOwnClient({ client, user }: Kit): Promise<boolean> {
  if (!client.user) await client.opened().catch(() => {});
  return client.user === user;
}

/** The name of the user's storage. */
export const storeName = (kit: Kit): string => `${kit.options.storageName ?? 'throng'} ${kit.user}`;

/** Whether a write to Web Storage has failed, so that values last only until the page closes. */
export const isStorageFull = perClient(() => new Store(false));

/** Whether the user is signing out. No picture is cached then, and nothing may offer to cancel a reload. */
export const isSigningOut = perClient(() => new Store(false));

/** The clients whose state is no longer saved. A view that unmounts after the sign-out would write its position again. */
const erased = new WeakSet<Client>();

/** Removes the user's keys from Web Storage. */
export function eraseStorage(kit: Kit): void {
  erased.add(kit.client);
  try {
    for (const area of [localStorage, sessionStorage]) {
      for (const key of Object.keys(area)) if (key.startsWith(`${storeName(kit)}\n`)) area.removeItem(key);
    }
  } catch {
    // A browser that blocks Web Storage has saved nothing.
  }
}

/** Aborts when the app closes the client, which removes the listeners of its state. */
export const lifetime = perClient(({ client }) => {
  const abort = new AbortController();
  client.on('state', (state) => state.is === 'closed' && state.code === 'closed' && abort.abort());
  return abort.signal;
});

/**
 * A store of the user's JSON that survives a reload. In `localStorage`, all windows share it.
 * `validate` makes a value of whatever is stored: it may be missing, or from another version.
 */
export function persisted<T>(kit: Kit, area: StorageArea, name: string, validate: (stored: unknown) => T): Store<T> {
  const key = `${storeName(kit)}\n${name}`;
  const read = (): T => {
    try {
      return validate(JSON.parse(window[area].getItem(key) ?? ''));
    } catch {
      return validate(undefined);
    }
  };
  const store = new Store(read());
  let isReading = false;
  store.subscribe(() => {
    try {
      if (!isReading && !erased.has(kit.client)) window[area].setItem(key, JSON.stringify(store.get()));
    } catch {
      isStorageFull(kit).set(true);
    }
  });
  const onStorage = (event: StorageEvent): void => {
    if (event.key !== key || event.storageArea !== window[area]) return;
    isReading = true;
    store.set(read());
    isReading = false;
  };
  window.addEventListener('storage', onStorage, { signal: lifetime(kit) });
  return store;
}

/** Names contain no control characters, so the key is unambiguous. */
export const keyOf = ({ group, channel, root }: ConversationId): string => `${group}\n${channel}${root ? `\n${root.epoch}\n${root.seq}` : ''}`;

export function conversationOf(conversationKey: string): ConversationId {
  const [group = '', channel = '', epoch, seq] = conversationKey.split('\n');
  return { group, channel, ...(seq && { root: { epoch: Number(epoch), seq: Number(seq) } }) };
}

/** A persisted value for each channel. Beyond `entriesMax`, the least recently written entry is dropped. */
export class ChannelTable<T> {
  readonly store: Store<Record<string, T>>;

  /** Stored entries that lack the fields of `example` are ignored. */
  constructor(
    kit: Kit,
    area: StorageArea,
    name: string,
    private readonly entriesMax: number,
    example: Partial<T>,
  ) {
    this.store = persisted(kit, area, name, (stored) =>
      Object.fromEntries(Object.entries((stored ?? {}) as Record<string, T>).filter(([, value]) => hasShapeOf(value, example))),
    );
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
