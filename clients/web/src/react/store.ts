// Adapts the SDK's event emitters to React's external stores.
import { useMemo, useSyncExternalStore } from 'react';
import type { Client } from '../index.ts';

/** An external store. Creating one starts nothing, because React may discard a render; `subscribe` may be called again after it was stopped. */
export interface Store<T> {
  subscribe(changed: () => void): () => void;
  /** The snapshot, which keeps its identity until it changes. */
  get(): T;
}

/** Returns the snapshot of a store, which is replaced when `keys` change. */
export function useStore<T>(create: () => Store<T>, keys: readonly unknown[]): T {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the caller names them
  const { subscribe, get } = useMemo(create, keys);
  return useSyncExternalStore(subscribe, get, get);
}

/** Combines functions that stop listeners. */
export function stopAll(...stops: (() => void)[]): () => void {
  return () => {
    for (const stop of stops) stop();
  };
}

/** Calls `gained` when a channel, or the first one of a group, enters the user's list: a refused read may now succeed. */
export function onAccess(client: Client, group: string, channel: string | undefined, gained: () => void): () => void {
  const { list } = client;
  const isListed = (): boolean => (channel === undefined ? list.snapshot.some((row) => row.group === group) : list.get(group, channel) !== undefined);
  let wasListed = isListed();
  return client.on('list', () => {
    const before = wasListed;
    wasListed = isListed();
    if (wasListed && !before) gained();
  });
}
