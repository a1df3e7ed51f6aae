// The window's observable values, optionally persisted in Web Storage.
import { useSyncExternalStore } from 'react';

export class Store<T> {
  private readonly listeners = new Set<() => void>();

  constructor(private value: T) {}

  get = (): T => this.value;

  set(value: T): void {
    if (value === this.value) return;
    this.value = value;
    for (const listener of this.listeners) listener();
  }

  subscribe = (listener: () => void): (() => void) => {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  };
}

export const useStore = <T>(store: Store<T>): T => useSyncExternalStore(store.subscribe, store.get);

/** Whether a write to the browser's storage has failed. */
export const isStorageFull = new Store(false);

/** A store of JSON that survives a reload. `validate` makes a value of whatever is stored. In `localStorage`, all windows share it. */
export function persisted<T>(storage: Storage, name: string, validate: (stored: unknown) => T): Store<T> {
  const read = (): T => {
    try {
      return validate(JSON.parse(storage.getItem(name) ?? ''));
    } catch {
      return validate(undefined);
    }
  };
  const store = new Store(read());
  let isReading = false;
  store.subscribe(() => {
    try {
      if (!isReading) storage.setItem(name, JSON.stringify(store.get()));
    } catch {
      isStorageFull.set(true);
    }
  });
  window.addEventListener('storage', (event) => {
    if (event.storageArea !== storage || event.key !== name) return;
    isReading = true;
    store.set(read());
    isReading = false;
  });
  return store;
}
