// The connection of a client: one session at a time, with reconnects, failover and retries until it is closed.
import { abortable } from './abort.ts';
import { resolveAddresses } from './addresses.ts';
import { ensure } from './arguments.ts';
import type { Options, State } from './client.ts';
import { Edges } from './edges.ts';
import { type RateLimit, ThrongError } from './errors.ts';
import type { Host } from './host.ts';
import { Session, type SessionCallbacks } from './session.ts';
import type { Addresses } from './transports.ts';
import type { Message } from './wire/frames.ts';
import type { Intent, Service } from './wire/schema.ts';

/** The callbacks through which a connection drives its client. */
export interface Hooks {
  /** The channels that the next session subscribes to at once. */
  initialSubscriptions(): Intent[];
  /** Whether a delivery is in transit. */
  isReceiving(): boolean;
  /** Rejects if the client must not act as this user. */
  admit(user: string): Promise<void>;
  opened(session: Session): void;
  /** A frame that answers no request. */
  received(message: Message): void;
  lost(): void;
  changed(state: State): void;
  limited(limits: readonly RateLimit[]): void;
}

/** The default deadline of a request. */
export const REQUEST_TIMEOUT_MS = 30_000;

const CLIENT = 'throng-web/0.3.0';
const BACKOFF_MIN_MS = 50;
const BACKOFF_MAX_MS = 2_000;
/** The backoff grows further after refused tokens, which the back end will not fix at once, and in a long outage while no request waits. */
const LONG_BACKOFF_MAX_MS = 30_000;
/** The duration of an outage divided by this is the ceiling of the reconnect backoff. */
const OUTAGE_PER_BACKOFF = 8;
/** The longest wait between two attempts under a rate limit, so that a lifted limit is noticed. */
const RATE_LIMIT_DELAY_MAX_MS = 10_000;
const CHECK_INTERVAL_MS = 5_000;
/** A visible page probes the edge after so long without a frame. */
const IDLE_PROBE_MS = 7_500;
/** A clock step of this size means that the machine slept. */
const CLOCK_JUMP_MS = 10_000;
const RECOVERY_JITTER_MS = 300;

/** Keeps a session open. */
export class Connection {
  state: State = { is: 'connecting' };
  session: Session | undefined;
  /** By how much the edge's clock is ahead of this one, in milliseconds. */
  clockOffsetMs = 0;
  rateLimits: readonly RateLimit[] = [];
  private readonly edges = new Edges();
  /** The session, while its edge does not reach the cluster. */
  private degradedSession: Session | undefined;
  /** The connection cap, while it is the reason for `connecting`. */
  private cap: RateLimit | undefined;
  private mustIsolate = false;
  /** Requests that wait for a session. */
  private readonly waiters = new Set<() => void>();
  /** Retries that wait for their backoff. */
  private readonly retryWaiters = new Set<() => void>();
  /** The reconnect loop, during the part of its backoff that a request ends. */
  private readonly reconnectWaiters = new Set<() => void>();
  /** The waits after `overloaded` that have outlasted their calls, by key. They apply to the next such calls, because views and the outbox repeat them. */
  private readonly overloadedUntil = new Map<string | undefined, number>();
  /** The start of the outage, or the last network change. */
  private offlineSince = performance.now();
  private readonly cleanups = new Set<() => void>();

  constructor(
    private readonly options: Options,
    private readonly device: string,
    private readonly host: Host,
    private readonly hooks: Hooks,
  ) {}

  start(): void {
    this.watch();
    void this.run();
  }

  get isClosed(): boolean {
    return this.state.is === 'closed';
  }

  close(error = new ThrongError('closed', 'the client was closed')): void {
    if (this.isClosed) return;
    const { session } = this;
    this.setState({ is: 'closed', why: error.message, code: error.code });
    session?.close(new ThrongError('closed', 'the client was closed'));
    this.wakeRetries();
    for (const call of [...this.waiters, ...this.cleanups]) call();
    this.host.end();
  }

  /** Calls `cleanup` when the connection is closed, or at once if it is. Returns a function that removes it. */
  onClose(cleanup: () => void): () => void {
    if (this.isClosed) cleanup();
    else this.cleanups.add(cleanup);
    return () => this.cleanups.delete(cleanup);
  }

  /** Starts an operation unless the connection is closed, and rejects with `closed` if it is before the operation ends. */
  whileOpen<T>(start: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const remove = this.onClose(() => reject(new ThrongError('closed', this.state.why ?? '')));
      if (!this.isClosed) start().then(resolve, reject).finally(remove);
    });
  }

  /**
   * Repeats an attempt after temporary errors, with backoff and across connections, until a deadline.
   * After `signal` aborts no attempt is started, but one in flight is awaited, so that writes stay in order.
   * `rate_limited` promises that the call had no effect, so after an attempt with an unknown outcome it becomes `no_answer`.
   */
  retry<T>(attempt: (session: Session) => Promise<T>, timeoutMs: number, signal?: AbortSignal, key?: string): Promise<T> {
    const deadline = performance.now() + timeoutMs;
    let isUncertain = false;
    const tracked = (session: Session): Promise<T> =>
      attempt(session).catch((error: ThrongError) => {
        isUncertain ||= !error.rateLimit;
        throw error;
      });
    return this.retryRateLimited(() => this.retryUnlessLimited(tracked, deadline, signal, key), deadline, signal).catch((error?: ThrongError) => {
      throw isUncertain && error?.rateLimit ? new ThrongError('no_answer', `an earlier attempt may have taken effect: ${error.message}`, true) : error;
    });
  }

  /**
   * Repeats an attempt that a rate limit refuses, after the wait that the edge asks for and without backoff. It fails as soon as that wait would pass
   * `deadline`. An edge that answers from its cache asks for a short one, so the retry of a stored write reaches the leader, which acknowledges it.
   */
  async retryRateLimited<T>(attempt: () => Promise<T>, deadline = Number.POSITIVE_INFINITY, signal?: AbortSignal): Promise<T> {
    let limit: RateLimit | undefined;
    try {
      for (;;) {
        try {
          return await attempt();
        } catch (error) {
          const cause = error as ThrongError;
          if (!cause.rateLimit || this.isClosed || performance.now() + (cause.retryAfterMs ?? 0) > deadline) throw cause;
          limit = this.replaceLimit(limit, cause.rateLimit);
          await this.wait(this.retryWaiters, rateLimitDelay(cause), signal);
        }
      }
    } finally {
      this.replaceLimit(limit);
    }
  }

  /** Like {@link retry}, but leaves rate limits to the caller. */
  async retryUnlessLimited<T>(attempt: (session: Session) => Promise<T>, deadline: number, signal?: AbortSignal, key?: string): Promise<T> {
    let notBefore = this.overloadedUntil.get(key) ?? 0;
    if (notBefore < performance.now()) this.overloadedUntil.delete(key);
    let reason = 'it is overloaded';
    const timeoutError = (): ThrongError => new ThrongError('no_answer', `the cluster does not answer: ${reason}`, true);
    for (let tries = 0; ; tries += 1) {
      if (notBefore > performance.now()) {
        await this.waitUnlessClosed(Math.min(notBefore, deadline) - performance.now(), signal);
        if (notBefore > deadline && !this.isClosed) {
          if (key) this.overloadedUntil.set(key, notBefore);
          throw timeoutError();
        }
      }
      const session = await this.connected(deadline, signal);
      signal?.throwIfAborted();
      try {
        return await attempt(session);
      } catch (error) {
        const cause = error as ThrongError;
        if (!cause.isTemporary || cause.rateLimit || this.isClosed) throw cause;
        reason = cause.message;
        if (cause.code === 'overloaded' && cause.retryAfterMs) notBefore = performance.now() + retryDelay(cause, tries);
        else if (performance.now() > deadline) throw timeoutError();
        else if (cause.code !== 'closed') await this.wait(this.retryWaiters, cause.retryAfterMs || retryDelay(cause, tries), signal);
      }
    }
  }

  /** A wait that ends early at a network change, or when the connection closes. */
  async backOff(ms: number, signal?: AbortSignal): Promise<void> {
    if (!this.isClosed) await this.wait(this.retryWaiters, ms, signal);
  }

  /** A wait that only closing the connection ends early. */
  private async waitUnlessClosed(ms: number, signal?: AbortSignal): Promise<void> {
    if (!this.isClosed) await this.wait(this.cleanups, ms, signal);
  }

  /** Waits for a session until a deadline. */
  async connected(deadline: number, signal?: AbortSignal): Promise<Session> {
    while (!this.session) {
      if (this.state.is === 'closed') throw new ThrongError('closed', this.state.why);
      const remainingMs = deadline - performance.now();
      if (remainingMs <= 0) throw new ThrongError('no_answer', `there is no connection to the cluster${this.state.why ? `: ${this.state.why}` : ''}`, true);
      for (const wake of this.reconnectWaiters) wake();
      await this.wait(this.waiters, remainingMs, signal);
    }
    return this.session;
  }

  /** Waits until the members of `set` are called, or for `ms`. */
  private async wait(set: Set<() => void>, ms: number, signal?: AbortSignal): Promise<void> {
    let wake = (): void => {};
    const woken = new Promise<void>((resolve) => {
      wake = resolve;
    });
    set.add(wake);
    const cancel = Number.isFinite(ms) ? this.host.after(ms, wake) : undefined;
    try {
      await abortable(signal, () => woken);
    } finally {
      set.delete(wake);
      cancel?.();
    }
  }

  /** Ends the wait of all retries. */
  wakeRetries(): void {
    for (const wake of [...this.retryWaiters, ...this.reconnectWaiters]) wake();
  }

  private replaceLimit(old: RateLimit | undefined, limit?: RateLimit): RateLimit | undefined {
    if (old || limit) {
      this.rateLimits = this.rateLimits.filter((rateLimit) => rateLimit !== old).concat(limit ?? []);
      this.hooks.limited(this.rateLimits);
    }
    return limit;
  }

  private setState(state: State, cap?: RateLimit): void {
    this.state = state;
    this.cap = this.replaceLimit(this.cap, cap);
    this.hooks.changed(state);
  }

  /** The reconnect loop, and the one place that decides its backoff. */
  private async run(): Promise<void> {
    for (let tries = 0; !this.isClosed; tries += 1) {
      let minDelayMs = 0;
      let retryAfterMs = 0;
      let maxDelayMs = BACKOFF_MAX_MS;
      try {
        const { addresses } = this.options;
        const [token, endpoints] = await Promise.all([this.fetchToken(), typeof addresses === 'function' ? addresses() : addresses]);
        retryAfterMs = await this.serve(token, resolveAddresses(endpoints, typeof addresses === 'function'));
        tries = -1;
      } catch (error) {
        const cause = error as ThrongError;
        const isRefused = /^token_/.test(cause.code);
        if (cause instanceof ThrongError && !cause.isTemporary && !isRefused) return this.close(cause);
        if (cause.rateLimit) minDelayMs = rateLimitDelay(cause);
        else retryAfterMs = cause.retryAfterMs ?? 0;
        if (isRefused) maxDelayMs = LONG_BACKOFF_MAX_MS;
        if (!this.isClosed)
          this.setState({ is: 'connecting', why: cause.message, code: cause instanceof ThrongError ? cause.code : 'no_connection' }, cause.rateLimit);
      }
      if (retryAfterMs) await this.waitUnlessClosed(retryAfterMs);
      const jitter = Math.random();
      if (!this.isClosed) await this.wait(this.retryWaiters, Math.max(minDelayMs, jitter * backoffCeiling(tries + 1, maxDelayMs) - retryAfterMs));
      const extraDelayMs = Math.min((performance.now() - this.offlineSince) / OUTAGE_PER_BACKOFF, LONG_BACKOFF_MAX_MS) - maxDelayMs;
      if (extraDelayMs > 0 && !minDelayMs && !this.isClosed && this.waiters.size === 0) await this.wait(this.reconnectWaiters, jitter * extraDelayMs);
    }
  }

  private async fetchToken(): Promise<string> {
    ensure(typeof this.options.token === 'function', 'token', 'a function');
    const token = await this.options.token();
    // The next call may succeed.
    if (typeof token !== 'string') throw new ThrongError('invalid_field', 'token must return a string', true);
    return token;
  }

  /** Serves one session until it ends, and returns the wait that the edge has asked for. */
  private async serve(token: string, addresses: Addresses): Promise<number> {
    const { hooks } = this;
    let onClosed: (error: ThrongError) => void = () => {};
    const ended = new Promise<ThrongError>((resolve) => {
      onClosed = resolve;
    });
    const handshake = { token, device: this.device, client: CLIENT, opens: hooks.initialSubscriptions() };
    // Frames that arrive with the `Welcome` wait until the session is adopted.
    const buffered: Message[] = [];
    let receive = (message: Message): unknown => buffered.push(message);
    const callbacks: SessionCallbacks = {
      received: (message) => void receive(message),
      closed: onClosed,
      unresponsive: (kind) => this.edges.markTransportDead(kind),
      isReceiving: hooks.isReceiving,
    };
    const session = await Session.open(this.host, this.edges.choose(addresses), handshake, callbacks).catch((error: ThrongError) => {
      if (error.code === 'no_connection' || error.code === 'no_answer') this.edges.markUnresponsive();
      throw error;
    });
    await hooks.admit(session.welcome.user).catch((error: ThrongError) => {
      session.close(new ThrongError('closed', error.message));
      throw error;
    });
    if (this.isClosed) {
      session.close(new ThrongError('closed', 'the client was closed'));
      return 0;
    }
    if (this.mustIsolate) session.isolate();
    this.session = session;
    this.clockOffsetMs = session.clockOffsetMs;
    hooks.opened(session);
    if (!this.isClosed) this.setState({ is: 'open', by: session.kind });
    for (const wake of this.waiters) wake();
    receive = (message) => this.receive(message);
    for (const message of buffered) receive(message);
    const cause = await ended;
    this.offlineSince = performance.now();
    this.session = undefined;
    this.mustIsolate = session.sentMalformed;
    hooks.lost();
    // One bad request must not close the client.
    if (this.mustIsolate) throw new ThrongError(cause.code, cause.message, true);
    // A new token would undo the sign-out, or sign an erased user up again.
    if (cause.code === 'token_invalid') this.close(cause);
    if (!this.isClosed) this.setState({ is: 'connecting', why: cause.message, code: cause.code });
    if (!cause.isTemporary && cause.code !== 'token_expired') throw cause;
    return cause.retryAfterMs ?? 0;
  }

  private receive(message: Message): void {
    if (message.name === 'Drain' || message.name === 'Error') this.failOver(new ThrongError('draining', 'the edge is draining', true));
    else if (message.name === 'Service') this.onServiceStatus(message.fields);
    else this.hooks.received(message);
  }

  /** Fails over to another edge once all responses have arrived. */
  private failOver(error: ThrongError): void {
    const { session } = this;
    if (!session) return;
    this.session = undefined;
    this.edges.avoid(session.kind);
    session.drain(error);
  }

  /** The edge reports whether it reaches the cluster. */
  private onServiceStatus({ serves, reason }: Service): void {
    const { session } = this;
    if (!session) return;
    this.degradedSession = serves ? undefined : session;
    if (!serves) return this.checkFailover(session, reason);
    this.setState({ is: 'open', by: session.kind });
    // Waiting retries go soon, with jitter against a thundering herd.
    this.host.after(Math.random() * RECOVERY_JITTER_MS, () => this.wakeRetries());
  }

  /** Fails over to an edge that may reach the cluster. While none is known the client stays, and checks again. */
  private checkFailover(session: Session, reason: string): void {
    if (session !== this.session || session !== this.degradedSession) return;
    if (this.edges.avoid(session.kind)) return this.failOver(new ThrongError('unavailable', reason, true));
    this.setState({ is: 'open', by: session.kind, why: reason });
    this.host.after(CHECK_INTERVAL_MS, () => this.checkFailover(session, reason));
  }

  /** Probes the session, and ends any backoff. */
  probe(): void {
    this.offlineSince = performance.now();
    this.wakeRetries();
    this.session?.probe();
  }

  /** Probes the connection at once when the page returns, the network changes or the machine wakes. */
  private watch(): void {
    const probe = (): void => this.probe();
    let last = Date.now();
    const check = (): void => {
      if (this.isClosed) return;
      const isVisible = typeof document !== 'undefined' && document.visibilityState === 'visible';
      if (Math.abs(Date.now() - last - CHECK_INTERVAL_MS) > CLOCK_JUMP_MS) probe();
      else if (isVisible && this.session && performance.now() - this.session.lastReceivedAt > IDLE_PROBE_MS) this.session.probe();
      last = Date.now();
      this.host.after(CHECK_INTERVAL_MS, check);
    };
    this.host.after(CHECK_INTERVAL_MS, check);
    // React Native has a `window`, but no `document`.
    if (typeof document === 'undefined') return;
    const onVisibilityChange = (): void => {
      if (document.visibilityState === 'visible') probe();
    };
    const all: [EventTarget, string, () => void][] = [
      [window, 'online', probe],
      [window, 'pageshow', probe],
      [document, 'visibilitychange', onVisibilityChange],
    ];
    for (const [target, name, listener] of all) {
      target.addEventListener(name, listener);
      this.onClose(() => target.removeEventListener(name, listener));
    }
  }
}

const rateLimitDelay = (error: ThrongError): number => Math.min(error.retryAfterMs || BACKOFF_MAX_MS, RATE_LIMIT_DELAY_MAX_MS);

const backoffCeiling = (tries: number, maxDelayMs: number): number => Math.min(maxDelayMs, BACKOFF_MIN_MS * 2 ** tries);

/** The wait before a retry that follows `tries` earlier ones: exponential backoff with full jitter, and at least the wait that the edge has asked for. */
export const retryDelay = (error: ThrongError | undefined, tries: number): number =>
  Math.max(error?.retryAfterMs ?? 0, Math.random() * backoffCeiling(tries + 1, BACKOFF_MAX_MS));
