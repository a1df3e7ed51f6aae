// Observable values outside the component tree, and checks for values from Web Storage.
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

/** Whether a value has the type of an example. It may have more fields; all items of an array are like the example's first. */
export function hasShapeOf<T>(value: unknown, example: T): value is T {
  if (Array.isArray(example)) return Array.isArray(value) && value.every((item) => hasShapeOf(item, example[0]));
  if (typeof value !== typeof example || value === null) return false;
  return typeof value !== 'object' || Object.entries(example as object).every(([name, field]) => hasShapeOf(Reflect.get(value, name), field));
}

export const stringsOf = (stored: unknown): string[] => (hasShapeOf(stored, ['']) ? stored : []);
