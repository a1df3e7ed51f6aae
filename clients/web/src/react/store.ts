// Adapts the SDK's mutable objects to React, which needs a snapshot that keeps its identity until something changes.
import { useMemo, useSyncExternalStore } from 'react';

/** Starts listening, and returns a function that stops. */
export type Listen = (changed: () => void) => () => void;

/** An external store in React's sense. */
export interface Store<T> {
  subscribe: Listen;
  get(): T;
}

/** Caches the result of `read` until `listen` reports a change. Nothing starts before `subscribe`, so a render may discard the store. */
export function cachedStore<T>(read: () => T, listen: Listen): Store<T> {
  let cached: { value: T } | undefined;
  return {
    subscribe(notify) {
      const changed = (): void => {
        cached = undefined;
        notify();
      };
      const stop = listen(changed);
      // Events between the render and this effect were missed.
      changed();
      return stop;
    },
    get() {
      cached ??= { value: read() };
      return cached.value;
    },
  };
}

/** Returns the snapshot of a store, which is replaced when `keys` change. */
export function useStore<T>(create: () => Store<T>, keys: readonly unknown[]): T {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the caller names them
  const { subscribe, get } = useMemo(create, keys);
  return useSyncExternalStore(subscribe, get, get);
}

/** `useStore` for a store without state of its own. */
export function useSnapshot<T>(read: () => T, listen: Listen, keys: readonly unknown[]): T {
  return useStore(() => cachedStore(read, listen), keys);
}

/** Combines functions that stop listeners. */
export function stopAll(...stops: (() => void)[]): () => void {
  return () => {
    for (const stop of stops) stop();
  };
}
