// Turns callbacks into an async iterator. Each producer bounds its own queue.

/**
 * Events for `for await`, buffered from the moment of the call that returned the stream. The loop ends when the stream or its client is closed,
 * and throws the reason of an aborted signal. Leaving the loop closes the stream.
 */
export interface Stream<T> extends AsyncIterableIterator<T> {
  /** Ends the stream and drops buffered events. */
  close(): void;
}

/** The producer's side of a stream. */
export class Pipe<T> implements Stream<T> {
  /** The events that the consumer has not taken. */
  queue: T[] = [];
  /** Called when the consumer asks for an event, with the one that it has processed. */
  onNext: ((processed: T | undefined) => void) | undefined;
  private last: T | undefined;
  private waiters: (() => void)[] = [];
  private readonly cleanups: (() => void)[] = [];
  private isEnded = false;

  constructor(private readonly signal: AbortSignal | undefined) {
    const close = (): void => this.close();
    signal?.addEventListener('abort', close);
    this.onEnd(() => signal?.removeEventListener('abort', close));
    if (signal?.aborted) close();
  }

  /** Calls `cleanup` when no more events are wanted, or at once if none are. */
  onEnd(cleanup: () => void): void {
    if (this.isEnded) cleanup();
    else this.cleanups.push(cleanup);
  }

  push(event: T): void {
    if (this.isEnded) return;
    this.queue.push(event);
    this.wake();
  }

  /** Ends the stream after the buffered events. */
  end(): void {
    this.isEnded = true;
    for (const cleanup of this.cleanups.splice(0)) cleanup();
    this.wake();
  }

  close(): void {
    this.queue = [];
    this.end();
  }

  async next(): Promise<IteratorResult<T, undefined>> {
    this.onNext?.(this.last);
    while (this.queue.length === 0 && !this.isEnded) await new Promise<void>((resolve) => this.waiters.push(resolve));
    this.signal?.throwIfAborted();
    const value = this.queue.shift();
    this.last = value;
    return value === undefined ? { done: true, value: undefined } : { done: false, value };
  }

  async return(): Promise<IteratorResult<T, undefined>> {
    this.close();
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  private wake(): void {
    for (const wake of this.waiters.splice(0)) wake();
  }
}
