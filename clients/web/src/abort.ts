// Cancellation of waiting calls with an `AbortSignal`.

/** The options of every call that waits. */
export interface CallOptions {
  /**
   * Ends the wait: the call rejects with the signal's reason. Nothing is sent if the signal is already aborted. A write that has been started
   * may still take effect, and a message stays in the outbox until it is stored or refused.
   */
  signal?: AbortSignal | undefined;
}

/** A bound method with one argument. The second signature lets it be a callback of `map`, which passes an index in place of the options. */
export interface BoundCall<Argument, Options = CallOptions> {
  (argument: Argument, options?: Options): Promise<void>;
  (argument: Argument): Promise<void>;
}

/** Starts an operation unless `signal` is aborted, and stops waiting for it when `signal` aborts. */
export function abortable<T>(signal: AbortSignal | undefined, start: () => Promise<T>): Promise<T> {
  if (!signal) return start();
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort);
    start()
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', abort));
  });
}
