// One connection with an open session: request-response matching and liveness detection (SPEC.md sections 3, 4 and 7).

import { codeName, codeNumber, errorFromFrame, ThrongError } from './errors.ts';
import type { Host } from './host.ts';
import { type Addresses, type Transport, withHint } from './transports.ts';
import { names } from './wire/flat.ts';
import { decodeFrame, encodeFrame, FRAME_BYTES_MAX, type Message, ProtocolError } from './wire/frames.ts';
import type { Fields, Intent, Messages, Responses, Welcome } from './wire/schema.ts';

/** Callbacks from a session to its connection. */
export interface SessionCallbacks {
  /** A frame that is no response, an `Error` that redirects the client, or `Receipts` with the fields of its request. */
  received(message: Message): void;
  /** Once, when the session is over. */
  closed(error: ThrongError): void;
  /** Before that, if the transport opened and then carried nothing, or stopped doing so at once. */
  unresponsive(kind: Transport['kind']): void;
  /** Whether a delivery is in transit, which may be a large frame. */
  isReceiving(): boolean;
}

/** The fields of `Hello` and `Authenticate`. */
export interface Handshake {
  token: string;
  device: string;
  client: string;
  /** Channels to subscribe to at once. */
  opens: Intent[];
}

const WELCOME_TIMEOUT_MS = 10_000;
/** A connection is dead if it receives nothing for this long after a `Ping`. */
const PING_TIMEOUT_MS = 8_000;
/** The same for a probe, as after sleep or a network change. */
const PROBE_TIMEOUT_MS = 2_500;
/** The token bucket that limits optional pings: half of the rate at which an edge slows a client down (LM-9.1-Y1), and a burst of 100. */
const PING_SPACING_MS = 100;
const PING_BURST_MS = 10_000;
const IN_FLIGHT_MAX = 60;
/** A request that is pending for this long triggers a probe. */
const SLOW_RESPONSE_MS = 2_000;
/** How long a draining session waits for its responses. */
const DRAIN_TIMEOUT_MS = 1_500;
/** An edge answers `Hello` without the core. WebTransport that receives nothing for this long gives way to WebSocket. */
const FIRST_FRAME_TIMEOUT_MS = 4_000;
/** The slowest link that is not taken for dead: 48 kbit/s, which leaves room for packet headers and loss at 64 kbit/s. */
const BYTES_PER_MS_MIN = 6;
/** How long the largest frame takes on that link. */
export const FRAME_TRANSFER_MS = FRAME_BYTES_MAX / BYTES_PER_MS_MIN;
/** A shorter transfer fits into the ordinary timeouts. */
const LONG_TRANSFER_MS = 1_000;
/** Requests whose response, or a delivery ahead of it, may be a frame of any size. */
const LARGE_RESPONSES =
  /^(History|Sync|Changes|Subscribe|Search|SearchMembers|FindMembers|Read(Messages|Indexed|Invitations|Files|Bans|Reports|Receipts|Expansion|List|Inbox|Members|Profiles|GroupProfile|Threads))$/;
/** How long a session sends one request at a time, after the edge has closed the previous one for a malformed frame. */
const ISOLATE_MS = 10_000;
/** Every edge serves the requests up to this frame type. It lists later ones in `Capabilities`. */
const BASE_KIND_MAX = 66;

interface PendingRequest {
  /** How long it and its response may block the connection on a slow link. */
  transferMs: number;
  /** Whether the connection has shown life since it was sent. */
  isInTransit: boolean;
  fields: object;
  frame(request: bigint): Uint8Array;
  resolve(response: unknown): void;
  reject(error: ThrongError): void;
}

/** An open session. */
export class Session {
  private readonly inFlight = new Map<bigint, PendingRequest>();
  private queue: PendingRequest[] = [];
  private lastRequestId = 0n;
  private pings = 0n;
  private transport!: Transport;
  private cancelPingTimeout: (() => void) | undefined;
  private pingDeadline = 0;
  /** When the token bucket of pings is full again. */
  private pingsRepaidAt = 0;
  /** When the last byte was received. */
  lastReceivedAt = performance.now();
  private firstReceivedAt: number | undefined;
  private isClosed = false;
  /** Set while the session drains: the error with which it then closes. */
  private drainReason: ThrongError | undefined;
  private pendingWelcome!: { resolve(welcome: Welcome): void; reject(error: ThrongError): void };
  /** The error frame that the edge sent before it closed the connection. */
  private closeError: ThrongError | undefined;
  /** By how much the edge's clock is ahead of this one, milliseconds. */
  clockOffsetMs = 0;
  /** The later requests that the edge serves, by frame type. */
  private capabilities: number[] = [];
  private isIsolating = false;
  /** Whether the edge has closed the connection for a malformed frame. */
  sentMalformed = false;
  welcome!: Welcome;

  private constructor(
    private readonly host: Host,
    private readonly callbacks: SessionCallbacks,
  ) {}

  /** Connects, and opens a session. */
  static async open(host: Host, addresses: Addresses, handshake: Handshake, callbacks: SessionCallbacks): Promise<Session> {
    const session = new Session(host, callbacks);
    const { client, ...credentials } = handshake;
    const initialFrames = [encodeFrame('Hello', { versions: [1], client }), encodeFrame('Authenticate', { ...credentials, capabilities: true })];
    const welcomed = new Promise<Welcome>((resolve, reject) => {
      session.pendingWelcome = { resolve, reject };
    });
    welcomed.catch(() => {});
    try {
      session.transport = await host.connect(addresses, initialFrames, {
        frame: (frame) => session.receiveFrame(frame),
        progress: () => session.markAlive(),
        closed: (code, reason) => session.closedByEdge(code, reason),
      });
    } catch (error) {
      throw new ThrongError('no_connection', `no connection: ${withHint((error as Error).message, addresses)}`, true);
    }
    const giveUp = (): void => session.close(new ThrongError('no_answer', 'timed out opening the session', true));
    const timers = [host.after(WELCOME_TIMEOUT_MS, giveUp)];
    const hasFallback = session.kind === 'WebTransport' && addresses.webSockets.length > 0;
    if (hasFallback) timers.push(host.after(FIRST_FRAME_TIMEOUT_MS, () => session.firstReceivedAt ?? giveUp()));
    try {
      await welcomed;
    } finally {
      for (const cancel of timers) cancel();
    }
    session.keepAlive();
    return session;
  }

  get kind(): Transport['kind'] {
    return this.transport.kind;
  }

  /** Whether the edge knows a request. An older one would skip the frame and never answer. */
  supports(name: keyof Responses): boolean {
    const kind = names.indexOf(name);
    return kind <= BASE_KIND_MAX || this.capabilities.includes(kind);
  }

  /** Sends a request and waits for its answer. */
  request<Name extends keyof Responses>(name: Name, fields: Fields<Messages[Name]>): Promise<Responses[Name]> {
    return new Promise((resolve, reject) => {
      if (this.isClosed || this.drainReason) return reject(new ThrongError('closed', 'the connection was closed', true));
      // An older edge would store the message without its files, or a reply as an ordinary message.
      const send: Fields<Messages['Send']> = name === 'Send' ? fields : {};
      const needed = send.attachments?.length ? 'PrepareUpload' : send.thread_seq ? 'ReadIndexed' : name;
      if (!this.supports(needed)) return reject(new ThrongError('not_supported', `${needed} is not supported: the edge is older than this SDK; upgrade it`));
      const transferMs = LARGE_RESPONSES.test(name) ? FRAME_TRANSFER_MS : 0;
      this.queue.push({ transferMs, isInTransit: false, fields, frame: (request) => encodeFrame(name, { ...fields, request }), resolve, reject });
      this.flushQueue();
    });
  }

  /** Sends a frame that has no response. */
  send<Name extends keyof Messages>(name: Name, fields: Fields<Messages[Name]>): void {
    this.transport.send(encodeFrame(name, fields));
  }

  /** Checks liveness: ends the session unless the edge answers a ping soon. */
  probe(): void {
    this.ping(PROBE_TIMEOUT_MS);
  }

  /** Refuses new requests, and ends the session once all responses have arrived. */
  drain(error: ThrongError): void {
    this.drainReason = error;
    this.host.after(DRAIN_TIMEOUT_MS, () => this.close(error));
    this.flushQueue();
  }

  /** Finds the request that the edge cannot parse, which its error does not name: it is the only one in flight when the connection closes. */
  isolate(): void {
    this.isIsolating = true;
    this.host.after(ISOLATE_MS, () => {
      this.isIsolating = false;
      this.flushQueue();
    });
  }

  /** Ends the session. */
  close(error: ThrongError): void {
    if (this.isClosed) return;
    // First, because a transport may report its closing at once, with a less exact reason.
    this.tearDown(error);
    this.transport.close(codeNumber(error.code), error.message);
  }

  private flushQueue(): void {
    if (this.drainReason && this.inFlight.size === 0) return this.close(this.drainReason);
    const maxInFlight = this.isIsolating ? 1 : Math.min(IN_FLIGHT_MAX, this.welcome.requests_in_flight_max || IN_FLIGHT_MAX);
    while (!this.drainReason && this.inFlight.size < maxInFlight && this.queue.length > 0) {
      const next = this.queue.shift() as PendingRequest;
      const request = ++this.lastRequestId;
      try {
        const frame = next.frame(request);
        // Twice: a message comes back to its sender as a delivery, possibly ahead of the `Ack`.
        next.transferMs = Math.max(next.transferMs, (2 * frame.length) / BYTES_PER_MS_MIN);
        // A ping behind a large frame waits for it. One ahead of it still finds a dead connection quickly.
        if (next.transferMs > LONG_TRANSFER_MS && !this.cancelPingTimeout) {
          // If the bucket is empty, a ping has just been answered, so the connection is alive.
          if (this.pingsRepaidAt > performance.now() + PING_BURST_MS) next.isInTransit = true;
          else this.ping(SLOW_RESPONSE_MS + PROBE_TIMEOUT_MS);
        }
        this.inFlight.set(request, next);
        this.transport.send(frame);
        this.host.after(SLOW_RESPONSE_MS, () => {
          if (this.inFlight.has(request)) this.probe();
        });
      } catch (error) {
        next.reject(new ThrongError((error as ProtocolError).code ?? 'invalid_field', (error as Error).message));
      }
    }
  }

  private keepAlive(): void {
    this.host.after(this.welcome.ping_interval_ms, () => {
      if (this.isClosed) return;
      this.ping(PING_TIMEOUT_MS);
      this.keepAlive();
    });
  }

  private ping(timeoutMs: number): void {
    if (this.isClosed) return;
    this.send('Ping', { nonce: ++this.pings });
    this.pingsRepaidAt = Math.max(this.pingsRepaidAt, performance.now()) + PING_SPACING_MS;
    const deadline = performance.now() + timeoutMs;
    // A second probe does not extend the deadline.
    if (this.cancelPingTimeout && this.pingDeadline <= deadline) return;
    this.cancelPingTimeout?.();
    this.pingDeadline = deadline;
    this.cancelPingTimeout = this.host.after(timeoutMs, () => this.timeOut());
  }

  /** A ping is overdue. That ends the session, unless a large frame may still be ahead of it in either direction. */
  private timeOut(): void {
    // The longest transfer, not their sum: each one ends with a response, which restarts the clock.
    let transferMs = this.callbacks.isReceiving() ? FRAME_TRANSFER_MS : 0;
    for (const pending of this.inFlight.values()) if (pending.isInTransit) transferMs = Math.max(transferMs, pending.transferMs);
    const remainingMs = transferMs > LONG_TRANSFER_MS ? PROBE_TIMEOUT_MS + transferMs + this.lastReceivedAt - performance.now() : 0;
    if (remainingMs > 0) this.cancelPingTimeout = this.host.after(remainingMs, () => this.timeOut());
    else this.close(new ThrongError('no_answer', 'the edge does not answer', true));
  }

  /** Any received byte proves liveness. */
  private markAlive(): void {
    this.cancelPingTimeout?.();
    this.cancelPingTimeout = undefined;
    this.lastReceivedAt = performance.now();
    this.firstReceivedAt ??= this.lastReceivedAt;
    for (const pending of this.inFlight.values()) pending.isInTransit = true;
  }

  private receiveFrame(frame: Uint8Array): void {
    // A connection that was given up may still drain.
    if (this.isClosed) return;
    this.markAlive();
    try {
      const message = decodeFrame(frame);
      if (message) this.dispatch(message);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.close(new ThrongError(error.code, `protocol violation by the edge: ${error.message}`, true));
    }
  }

  private dispatch(message: Message): void {
    const { name, fields } = message;
    if (name === 'Welcome') {
      this.clockOffsetMs = Number(fields.server_time_ms) - Date.now();
      this.welcome ??= fields;
      return this.pendingWelcome.resolve(fields);
    }
    if (name === 'Capabilities') {
      this.capabilities = fields.requests;
      return;
    }
    if (name === 'Ping') return this.send('Pong', { nonce: fields.nonce });
    // A signal can overtake `Welcome` (SG-5.6-M8).
    if (name === 'Pong' || name === 'HelloOk' || (name === 'Signalled' && !this.welcome)) return;
    // Also in response to a request, which must not count as refused: a pending message stays in the outbox.
    if (name === 'Error' && codeName(fields.code) === 'suspended') return this.close(errorFromFrame(fields));
    if (name === 'Error' && fields.request === 0n) {
      this.closeError = errorFromFrame(fields);
      if (!this.welcome) this.close(this.closeError);
      return;
    }
    const request = 'request' in fields && name !== 'Ended' ? fields.request : 0n;
    const pending = this.inFlight.get(request);
    if (!pending) return name === 'Ended' || request === 0n ? this.callbacks.received(message) : undefined;
    this.inFlight.delete(request);
    if (name === 'Error') pending.reject(errorFromFrame(fields, pending.fields));
    else pending.resolve(fields);
    if (name === 'Error' && fields.class === 'Redirect') this.callbacks.received(message);
    // A promise resolves too late: a `ReceiptsChanged` that refines this response may follow in the same task.
    if (name === 'Receipts') this.callbacks.received({ name, fields: { ...pending.fields, ...fields } });
    this.flushQueue();
  }

  private closedByEdge(code: number, reason: string): void {
    if (this.isClosed) return;
    // After these codes a retry by the same client cannot succeed.
    const isFatal = /^(version_unsupported|forbidden|token_invalid|app_unknown|suspended)$/.test(codeName(code));
    const error =
      this.closeError ?? (code ? new ThrongError(codeName(code), reason, !isFatal) : new ThrongError('closed', reason || 'the connection was closed', true));
    this.sentMalformed = error.code === 'malformed_frame';
    if (this.sentMalformed && this.isIsolating) for (const pending of this.inFlight.values()) pending.reject(new ThrongError(error.code, error.message));
    this.tearDown(error);
  }

  private tearDown(error: ThrongError): void {
    this.isClosed = true;
    this.cancelPingTimeout?.();
    const isUnresponsive =
      this.firstReceivedAt === undefined || (error.code === 'no_answer' && this.lastReceivedAt - this.firstReceivedAt < WELCOME_TIMEOUT_MS);
    // There is no transport yet if it closes while it is being handed over.
    if (isUnresponsive && this.transport) this.callbacks.unresponsive(this.kind);
    for (const pending of [...this.inFlight.values(), ...this.queue]) pending.reject(new ThrongError('closed', 'the connection was closed', true));
    this.inFlight.clear();
    this.queue = [];
    // Both, because `Welcome` may have settled the greeting in this same task.
    this.pendingWelcome.reject(error);
    this.callbacks.closed(error);
  }
}
