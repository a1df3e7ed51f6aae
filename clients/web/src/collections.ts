// Helpers for arrays, maps and sets of listeners.

/** Returns `before` if `now` has the same items, so that a snapshot keeps its identity until it changes. */
export function stable<T>(before: T[], now: T[], isSame: (one: T, other: T) => boolean = Object.is): T[] {
  return before.length === now.length && now.every((one, at) => isSame(one, before[at] as T)) ? before : now;
}

/** Splits items into batches of at most `size`. */
export const batches = <T>(all: T[], size: number): T[][] =>
  Array.from({ length: Math.ceil(all.length / size) }, (_, at) => all.slice(at * size, (at + 1) * size));

/** Sorts numbers and drops duplicates. */
export const ascending = (all: readonly number[]): number[] => [...new Set(all)].sort((one, other) => one - other);

/** Sets a key as the most recently used one, and evicts the least recently used one beyond `max`. */
export function touch<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, max: number): Value {
  map.delete(key);
  map.set(key, value);
  if (map.size > max) map.delete(map.keys().next().value as Key);
  return value;
}

/** Calls each listener. The exception of one is reported, and must disturb neither the others nor the client. */
export function notify<Args extends unknown[]>(listeners: Iterable<(...args: Args) => void>, ...args: Args): void {
  for (const listener of listeners) {
    try {
      listener(...args);
    } catch (error) {
      (globalThis.reportError ?? console.error)(error);
    }
  }
}
