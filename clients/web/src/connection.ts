// The connection of a client: one session at a time, with reconnects, failover and retries until it is closed.
import { abortable } from './abort.ts';
import { resolveAddresses } from './addresses.ts';
import { ensure } from './arguments.ts';
import type { Addresses } from './carriers.ts';
import type { Options, State } from './client.ts';
import { Edges } from './edges.ts';
import { type RateLimit, ThrongError } from './errors.ts';
import type { Host } from './host.ts';
import { type Events, Session } from './session.ts';
import type { Message } from './wire/frames.ts';
import type { Intent, Service } from './wire/schema.ts';

/** The callbacks through which a connection drives its client. */
export interface Hooks {
  /** The channels that the next session subscribes to at once. */
  opens(): Intent[];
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
export const ANSWER_WITHIN_MS = 30_000;

const CLIENT = 'throng-web/0.2.0';
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 2_000;
/** The backoff grows further after refused tokens, which the back end will not fix at once, and in a long outage while no request waits. */
const LONG_PAUSE_MAX_MS = 30_000;
/** The duration of an outage divided by this is the ceiling of the reconnect backoff. */
const OUTAGE_PER_PAUSE = 8;
/** The longest wait between two attempts under a rate limit, so that a lifted limit is noticed. */
const LIMITED_PAUSE_MAX_MS = 10_000;
const LOOK_MS = 5_000;
/** A visible page probes the edge after so long without a frame. */
const QUIET_MS = 7_500;
/** A clock step of this size means that the machine slept. */
const LEAP_MS = 10_000;
const SERVED_WITHIN_MS = 300;

/** Keeps a session open. */
export class Connection {
  state: State = { is: 'connecting' };
  session: Session | undefined;
  /** By how much the edge's clock is ahead of this one, in milliseconds. */
  ahead = 0;
  rateLimits: readonly RateLimit[] = [];
  private readonly edges = new Edges();
  /** The session, while its edge does not reach the cluster. */
  private unserved: Session | undefined;
  /** The connection cap, while it is the reason for `connecting`. */
  private cap: RateLimit | undefined;
  private mustIsolate = false;
  /** Requests that wait for a session. */
  private readonly waiters = new Set<() => void>();
  /** Retries that wait for their backoff. */
  private readonly sleepers = new Set<() => void>();
  /** The reconnect loop, during the part of its backoff that a request ends. */
  private readonly idlers = new Set<() => void>();
  /** The waits after `overloaded` that have outlasted their calls, by key. They apply to the next such calls, because views and the outbox repeat them. */
  private readonly heldUntil = new Map<string | undefined, number>();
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

  close(why = new ThrongError('closed', 'the client was closed')): void {
    if (this.isClosed) return;
    const { session } = this;
    this.become({ is: 'closed', why: why.message, code: why.code });
    session?.close(new ThrongError('closed', 'the client was closed'));
    this.nudge();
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
  retry<T>(attempt: (session: Session) => Promise<T>, withinMs: number, signal?: AbortSignal, key?: string): Promise<T> {
    const until = performance.now() + withinMs;
    let isUncertain = false;
    const tracked = (session: Session): Promise<T> =>
      attempt(session).catch((why: ThrongError) => {
        isUncertain ||= !why.rateLimit;
        throw why;
      });
    return this.paced(() => this.retryUnlessLimited(tracked, until, signal, key), until, signal).catch((why?: ThrongError) => {
      throw isUncertain && why?.rateLimit ? new ThrongError('no_answer', `an earlier attempt may have taken effect: ${why.message}`, true) : why;
    });
  }

  /**
   * Repeats an attempt that a rate limit refuses, after the wait that the edge asks for and without backoff. It fails as soon as that wait would pass
   * `until`. An edge that answers from its cache asks for a short one, so the retry of a stored write reaches the leader, which acknowledges it.
   */
  async paced<T>(attempt: () => Promise<T>, until = Number.POSITIVE_INFINITY, signal?: AbortSignal): Promise<T> {
    let limit: RateLimit | undefined;
    try {
      for (;;) {
        try {
          return await attempt();
        } catch (error) {
          const why = error as ThrongError;
          if (!why.rateLimit || this.isClosed || performance.now() + (why.retryAfterMs ?? 0) > until) throw why;
          limit = this.replaceLimit(limit, why.rateLimit);
          await this.wait(this.sleepers, limitedPause(why), signal);
        }
      }
    } finally {
      this.replaceLimit(limit);
    }
  }

  /** Like {@link retry}, but leaves rate limits to the caller. */
  async retryUnlessLimited<T>(attempt: (session: Session) => Promise<T>, until: number, signal?: AbortSignal, key?: string): Promise<T> {
    let notBefore = this.heldUntil.get(key) ?? 0;
    if (notBefore < performance.now()) this.heldUntil.delete(key);
    let reason = 'it is overloaded';
    const late = (): ThrongError => new ThrongError('no_answer', `the cluster does not answer: ${reason}`, true);
    for (let tries = 0; ; tries += 1) {
      if (notBefore > performance.now()) {
        await this.hold(Math.min(notBefore, until) - performance.now(), signal);
        if (notBefore > until && !this.isClosed) {
          if (key) this.heldUntil.set(key, notBefore);
          throw late();
        }
      }
      const session = await this.connected(until, signal);
      signal?.throwIfAborted();
      try {
        return await attempt(session);
      } catch (error) {
        const why = error as ThrongError;
        if (!why.isTemporary || why.rateLimit || this.isClosed) throw why;
        reason = why.message;
        if (why.code === 'overloaded' && why.retryAfterMs) notBefore = performance.now() + retryPause(why, tries);
        else if (performance.now() > until) throw late();
        else if (why.code !== 'closed') await this.wait(this.sleepers, why.retryAfterMs || retryPause(why, tries), signal);
      }
    }
  }

  /** A wait that ends early at a network change, or when the connection closes. */
  async backOff(ms: number, signal?: AbortSignal): Promise<void> {
    if (!this.isClosed) await this.wait(this.sleepers, ms, signal);
  }

  /** A wait that only closing the connection ends early. */
  private async hold(ms: number, signal?: AbortSignal): Promise<void> {
    if (!this.isClosed) await this.wait(this.cleanups, ms, signal);
  }

  /** Waits for a session until a deadline. */
  async connected(until: number, signal?: AbortSignal): Promise<Session> {
    while (!this.session) {
      if (this.state.is === 'closed') throw new ThrongError('closed', this.state.why);
      const left = until - performance.now();
      if (left <= 0) throw new ThrongError('no_answer', `there is no connection to the cluster${this.state.why ? `: ${this.state.why}` : ''}`, true);
      for (const wake of this.idlers) wake();
      await this.wait(this.waiters, left, signal);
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
  nudge(): void {
    for (const wake of [...this.sleepers, ...this.idlers]) wake();
  }

  private replaceLimit(old: RateLimit | undefined, limit?: RateLimit): RateLimit | undefined {
    if (old || limit) {
      this.rateLimits = this.rateLimits.filter((one) => one !== old).concat(limit ?? []);
      this.hooks.limited(this.rateLimits);
    }
    return limit;
  }

  private become(state: State, cap?: RateLimit): void {
    this.state = state;
    this.cap = this.replaceLimit(this.cap, cap);
    this.hooks.changed(state);
  }

  /** The reconnect loop, and the one place that decides its backoff. */
  private async run(): Promise<void> {
    for (let tries = 0; !this.isClosed; tries += 1) {
      let least = 0;
      let asked = 0;
      let most = PAUSE_MAX_MS;
      try {
        const { addresses } = this.options;
        const [token, where] = await Promise.all([this.fetchToken(), typeof addresses === 'function' ? addresses() : addresses]);
        asked = await this.serve(token, resolveAddresses(where, typeof addresses === 'function'));
        tries = -1;
      } catch (error) {
        const why = error as ThrongError;
        const isRefused = /^token_/.test(why.code);
        if (why instanceof ThrongError && !why.isTemporary && !isRefused) return this.close(why);
        if (why.rateLimit) least = limitedPause(why);
        else asked = why.retryAfterMs ?? 0;
        if (isRefused) most = LONG_PAUSE_MAX_MS;
        if (!this.isClosed) this.become({ is: 'connecting', why: why.message, code: why instanceof ThrongError ? why.code : 'no_connection' }, why.rateLimit);
      }
      if (asked) await this.hold(asked);
      const jitter = Math.random();
      if (!this.isClosed) await this.wait(this.sleepers, Math.max(least, jitter * ceiling(tries + 1, most) - asked));
      const longer = Math.min((performance.now() - this.offlineSince) / OUTAGE_PER_PAUSE, LONG_PAUSE_MAX_MS) - most;
      if (longer > 0 && !least && !this.isClosed && this.waiters.size === 0) await this.wait(this.idlers, jitter * longer);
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
    let over: (why: ThrongError) => void = () => {};
    const ended = new Promise<ThrongError>((resolve) => {
      over = resolve;
    });
    const opening = { token, device: this.device, client: CLIENT, opens: hooks.opens() };
    // Frames that arrive with the `Welcome` wait until the session is adopted.
    const early: Message[] = [];
    let receive = (message: Message): unknown => early.push(message);
    const events: Events = {
      heard: (message) => void receive(message),
      closed: over,
      silent: (kind) => this.edges.distrust(kind),
      isReceiving: hooks.isReceiving,
    };
    const session = await Session.open(this.host, this.edges.choose(addresses), opening, events).catch((error: ThrongError) => {
      if (error.code === 'no_connection' || error.code === 'no_answer') this.edges.silent();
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
    this.ahead = session.now - Date.now();
    hooks.opened(session);
    if (!this.isClosed) this.become({ is: 'open', by: session.kind });
    for (const wake of this.waiters) wake();
    receive = (message) => this.receive(message);
    for (const message of early) receive(message);
    const why = await ended;
    this.offlineSince = performance.now();
    this.session = undefined;
    this.mustIsolate = session.sentMalformed;
    hooks.lost();
    // One bad request must not close the client.
    if (this.mustIsolate) throw new ThrongError(why.code, why.message, true);
    // A new token would undo the sign-out, or sign an erased user up again.
    if (why.code === 'token_invalid') this.close(why);
    if (!this.isClosed) this.become({ is: 'connecting', why: why.message, code: why.code });
    if (!why.isTemporary && why.code !== 'token_expired') throw why;
    return why.retryAfterMs ?? 0;
  }

  private receive(message: Message): void {
    if (message.name === 'Drain' || message.name === 'Error') this.moveOn(new ThrongError('draining', 'the edge is draining', true));
    else if (message.name === 'Service') this.served(message.fields);
    else this.hooks.received(message);
  }

  /** Fails over to another edge once all responses have arrived. */
  private moveOn(why: ThrongError): void {
    const { session } = this;
    this.session = undefined;
    if (session) this.edges.avoid(session.kind);
    session?.leave(why);
  }

  /** The edge reports whether it reaches the cluster. */
  private served({ serves, reason }: Service): void {
    const { session } = this;
    if (!session) return;
    this.unserved = serves ? undefined : session;
    if (!serves) return this.look(session, reason);
    this.become({ is: 'open', by: session.kind });
    // Waiting retries go soon, with jitter against a thundering herd.
    this.host.after(Math.random() * SERVED_WITHIN_MS, () => this.nudge());
  }

  /** Fails over to an edge that may reach the cluster. While none is known the client stays, and checks again. */
  private look(session: Session, reason: string): void {
    if (session !== this.session || session !== this.unserved) return;
    if (this.edges.avoid(session.kind)) return this.moveOn(new ThrongError('unavailable', reason, true));
    this.become({ is: 'open', by: session.kind, why: reason });
    this.host.after(LOOK_MS, () => this.look(session, reason));
  }

  /** Probes the connection at once when the page returns, the network changes or the machine wakes. */
  private watch(): void {
    const doubt = (): void => {
      this.offlineSince = performance.now();
      this.nudge();
      this.session?.doubt();
    };
    let last = Date.now();
    const look = (): void => {
      if (this.isClosed) return;
      const isSeen = typeof document !== 'undefined' && document.visibilityState === 'visible';
      if (Math.abs(Date.now() - last - LOOK_MS) > LEAP_MS) doubt();
      else if (isSeen && this.session && this.session.quietMs > QUIET_MS) this.session.doubt();
      last = Date.now();
      this.host.after(LOOK_MS, look);
    };
    this.host.after(LOOK_MS, look);
    if (typeof window === 'undefined') return;
    const shown = (): void => {
      if (document.visibilityState === 'visible') doubt();
    };
    const all: [EventTarget, string, () => void][] = [
      [window, 'online', doubt],
      [window, 'pageshow', doubt],
      [document, 'visibilitychange', shown],
    ];
    for (const [target, name, listener] of all) {
      target.addEventListener(name, listener);
      this.onClose(() => target.removeEventListener(name, listener));
    }
  }
}

const limitedPause = (why: ThrongError): number => Math.min(why.retryAfterMs || PAUSE_MAX_MS, LIMITED_PAUSE_MAX_MS);

const ceiling = (tries: number, most: number): number => Math.min(most, PAUSE_MIN_MS * 2 ** tries);

/** The wait before a retry that follows `tries` earlier ones: exponential backoff with full jitter, and at least the wait that the edge has asked for. */
export const retryPause = (why: ThrongError | undefined, tries: number): number =>
  Math.max(why?.retryAfterMs ?? 0, Math.random() * ceiling(tries + 1, PAUSE_MAX_MS));
