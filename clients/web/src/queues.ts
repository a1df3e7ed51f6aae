// Runs asynchronous operations one at a time per key, in call order.

/** One FIFO queue per key. A queue exists only while it has operations, and callers bound those by their deadlines. */
export class Queues<Key> {
  private readonly tails = new Map<Key, Promise<void>>();

  /** Starts `operation` when all earlier ones with this key have succeeded or failed. */
  run<T>(key: Key, operation: () => Promise<T>): Promise<T> {
    const result = (this.tails.get(key) ?? Promise.resolve()).then(operation);
    const finish = (): void => {
      if (this.tails.get(key) === tail) this.tails.delete(key);
    };
    const tail: Promise<void> = result.then(finish, finish);
    this.tails.set(key, tail);
    return result;
  }
}
