// One connection with an open session: request-response matching and liveness detection (SPEC.md sections 3, 4 and 7).
import { type Addresses, type Carrier, withAdvice } from './carriers.ts';
import { codeName, codeNumber, refusal, ThrongError } from './errors.ts';
import type { Host } from './host.ts';
import { names } from './wire/flat.ts';
import { decodeFrame, encodeFrame, FRAME_BYTES_MAX, type Message, Refused } from './wire/frames.ts';
import type { Fields, Intent, Messages, Responses, Welcome, Error as WireError } from './wire/schema.ts';

/** What a session tells its client. */
export interface Events {
  /** A frame that is no response, an `Error` that redirects the client, or `Receipts` with the fields of its request. */
  heard(message: Message): void;
  /** Once, when the session is over. */
  closed(why: ThrongError): void;
  /** Before that, if the transport opened and then carried nothing, or stopped doing so at once. */
  silent(kind: Carrier['kind']): void;
  /** Whether a delivery is in transit, which may be a large frame. */
  isReceiving(): boolean;
}

/** Who opens it. */
export interface Opening {
  token: string;
  device: string;
  client: string;
  /** Channels that it asks for at once. */
  opens: Intent[];
}

const WELCOME_WITHIN_MS = 10_000;
/** A connection is dead when nothing has come for so long after a `Ping`. */
const SILENCE_MS = 8_000;
/** The same when there is reason to doubt it: the machine slept, or the network has changed. */
const DOUBT_MS = 2_500;
const IN_FLIGHT_MAX = 60;
/** A request that waits for so long is reason to doubt as well. */
const ANSWER_MS = 2_000;
/** How long answers may take on a connection that is left. */
const LEAVE_WITHIN_MS = 1_500;
/** An edge answers `Hello` without the core. WebTransport that stays silent for so long gives way to WebSocket. */
const FIRST_FRAME_WITHIN_MS = 4_000;
/** The slowest link that is not taken for dead: 48 kbit/s, which leaves room for packet headers and loss at 64 kbit/s. */
const BYTES_PER_MS_MIN = 6;
/** How long the largest frame takes on that link. */
export const FRAME_TRANSFER_MS = FRAME_BYTES_MAX / BYTES_PER_MS_MIN;
/** A shorter transfer fits into the ordinary timeouts. */
const LONG_TRANSFER_MS = 1_000;
/** Requests whose response, or a delivery ahead of it, may be a frame of any size. */
const LARGE_RESPONSES =
  /^(History|Sync|Changes|ReadMessages|ReadIndexed|ReadFiles|ReadReceipts|ReadExpansion|ReadList|ReadInbox|Subscribe|ReadMembers|FindMembers|ReadProfiles|ReadGroupProfile|Search)$/;
/** How long a session sends one request at a time, after the edge has closed the previous one for a malformed frame. */
const ISOLATE_MS = 10_000;
/** Every edge serves the requests up to this frame type. It lists later ones in `Capabilities`. */
const BASE_KIND_MAX = 66;

interface Waiting {
  /** How long it and its response may block the connection on a slow link. */
  transferMs: number;
  /** Whether the connection has shown life since it was sent. */
  isInTransit: boolean;
  fields: object;
  frame(request: bigint): Uint8Array;
  resolve(answer: unknown): void;
  reject(why: ThrongError): void;
}

/** An open session. */
export class Session {
  private readonly waiting = new Map<bigint, Waiting>();
  private queue: Waiting[] = [];
  private last = 0n;
  private pings = 0n;
  private carrier!: Carrier;
  private judge: (() => void) | undefined;
  private judgedAt = 0;
  private heardAt = performance.now();
  private firstHeardAt: number | undefined;
  private isOver = false;
  /** Why the session is left once it has its answers. */
  private leaving: ThrongError | undefined;
  private greet: { resolve(welcome: Welcome): void; reject(why: ThrongError): void } | undefined;
  /** What the edge has said of itself before it closed the connection. */
  private said: WireError | undefined;
  /** By how much the edge's clock is ahead of this one, milliseconds. */
  private ahead = 0;
  /** The later requests that the edge serves, by frame type. */
  private capabilities: number[] = [];
  private isIsolating = false;
  /** Whether the edge has closed the connection for a malformed frame. */
  sentMalformed = false;
  welcome!: Welcome;

  private constructor(
    private readonly host: Host,
    private readonly events: Events,
  ) {}

  /** Connects, and opens a session. */
  static async open(host: Host, addresses: Addresses, opening: Opening, events: Events): Promise<Session> {
    const session = new Session(host, events);
    const { client, ...proof } = opening;
    const first = [encodeFrame('Hello', { versions: [1], client }), encodeFrame('Authenticate', { ...proof, capabilities: true })];
    const welcomed = new Promise<Welcome>((resolve, reject) => {
      session.greet = { resolve, reject };
    });
    welcomed.catch(() => {});
    try {
      session.carrier = await host.connect(addresses, first, {
        frame: (frame) => session.take(frame),
        progress: () => session.alive(),
        closed: (code, reason) => session.closedByEdge(session.why(code, reason)),
      });
    } catch (error) {
      throw new ThrongError('no_connection', `no connection: ${withAdvice((error as Error).message, addresses)}`, true);
    }
    const giveUp = (): void => session.close(new ThrongError('no_answer', 'timed out opening the session', true));
    const timers = [host.after(WELCOME_WITHIN_MS, giveUp)];
    const hasFallback = session.kind === 'WebTransport' && addresses.webSockets.length > 0;
    if (hasFallback) timers.push(host.after(FIRST_FRAME_WITHIN_MS, () => session.firstHeardAt ?? giveUp()));
    try {
      await welcomed;
    } finally {
      for (const cancel of timers) cancel();
      session.greet = undefined;
    }
    session.keep();
    return session;
  }

  get kind(): Carrier['kind'] {
    return this.carrier.kind;
  }

  /** The edge's clock, Unix milliseconds. */
  get now(): number {
    return Date.now() + this.ahead;
  }

  /** Whether the edge knows a request. An older one would skip the frame and never answer. */
  supports(name: keyof Responses): boolean {
    const kind = names.indexOf(name);
    return kind <= BASE_KIND_MAX || this.capabilities.includes(kind);
  }

  /** Sends a request and waits for its answer. */
  ask<Name extends keyof Responses>(name: Name, fields: Fields<Messages[Name]>): Promise<Responses[Name]> {
    return new Promise((resolve, reject) => {
      if (this.isOver || this.leaving) return reject(new ThrongError('closed', 'the connection was closed', true));
      // An older edge would store the message without its files, or a reply as an ordinary message.
      const send: Fields<Messages['Send']> = name === 'Send' ? fields : {};
      const needed = send.attachments?.length ? 'PrepareUpload' : send.thread_seq ? 'ReadIndexed' : name;
      if (!this.supports(needed)) return reject(new ThrongError('not_supported', `${needed} is not supported: the edge is older than this SDK; upgrade it`));
      const transferMs = LARGE_RESPONSES.test(name) ? FRAME_TRANSFER_MS : 0;
      this.queue.push({ transferMs, isInTransit: false, fields, frame: (request) => encodeFrame(name, { ...fields, request }), resolve, reject });
      this.fill();
    });
  }

  /** Sends something that has no answer. */
  send<Name extends keyof Messages>(name: Name, fields: Fields<Messages[Name]>): void {
    this.carrier.send(encodeFrame(name, fields));
  }

  /** For how long nothing has come. */
  get quietMs(): number {
    return performance.now() - this.heardAt;
  }

  /** Asks whether the edge is there, and ends the session if it does not say so soon. */
  doubt(): void {
    this.ping(DOUBT_MS);
  }

  /** Ends the session as soon as all answers have come. Nobody asks here any more. */
  leave(why: ThrongError): void {
    this.leaving = why;
    this.host.after(LEAVE_WITHIN_MS, () => this.close(why));
    this.fill();
  }

  /** Finds the request that the edge cannot parse, which its error does not name: it is the only one in flight when the connection closes. */
  isolate(): void {
    this.isIsolating = true;
    this.host.after(ISOLATE_MS, () => {
      this.isIsolating = false;
      this.fill();
    });
  }

  /** Ends the session. */
  close(why: ThrongError): void {
    if (this.isOver) return;
    // First, because a carrier may report its closing at once, with a less exact reason.
    this.over(why);
    this.carrier.close(codeNumber(why.code), why.message);
  }

  private fill(): void {
    if (this.leaving && this.waiting.size === 0) return this.close(this.leaving);
    const most = this.isIsolating ? 1 : Math.min(IN_FLIGHT_MAX, this.welcome.requests_in_flight_max || IN_FLIGHT_MAX);
    while (!this.leaving && this.waiting.size < most && this.queue.length > 0) {
      const next = this.queue.shift() as Waiting;
      const request = ++this.last;
      try {
        const frame = next.frame(request);
        // Twice: a message comes back to its sender as a delivery, possibly ahead of the `Ack`.
        next.transferMs = Math.max(next.transferMs, (2 * frame.length) / BYTES_PER_MS_MIN);
        // A ping behind a large frame waits for it. One ahead of it still finds a dead connection quickly.
        if (next.transferMs > LONG_TRANSFER_MS && !this.judge) this.ping(ANSWER_MS + DOUBT_MS);
        this.waiting.set(request, next);
        this.carrier.send(frame);
        this.host.after(ANSWER_MS, () => {
          if (this.waiting.has(request)) this.doubt();
        });
      } catch (error) {
        next.reject(new ThrongError((error as Refused).code ?? 'invalid_field', (error as Error).message));
      }
    }
  }

  private keep(): void {
    this.host.after(this.welcome.ping_interval_ms, () => {
      if (this.isOver) return;
      this.ping(SILENCE_MS);
      this.keep();
    });
  }

  private ping(within: number): void {
    if (this.isOver) return;
    this.send('Ping', { nonce: ++this.pings });
    const at = performance.now() + within;
    // Another doubt gives no more time.
    if (this.judge && this.judgedAt <= at) return;
    this.judge?.();
    this.judgedAt = at;
    this.judge = this.host.after(within, () => this.timeOut());
  }

  /** A ping is overdue. That ends the session, unless a large frame may still be ahead of it in either direction. */
  private timeOut(): void {
    // The longest transfer, not their sum: each one ends with a response, which restarts the clock.
    const transfers = [...this.waiting.values()].filter((one) => one.isInTransit).map((one) => one.transferMs);
    const transferMs = Math.max(this.events.isReceiving() ? FRAME_TRANSFER_MS : 0, ...transfers);
    const left = transferMs > LONG_TRANSFER_MS ? DOUBT_MS + transferMs - this.quietMs : 0;
    if (left > 0) this.judge = this.host.after(left, () => this.timeOut());
    else this.close(new ThrongError('no_answer', 'the edge does not answer', true));
  }

  /** Any received byte shows that the edge is there. */
  private alive(): void {
    this.judge?.();
    this.judge = undefined;
    this.heardAt = performance.now();
    this.firstHeardAt ??= this.heardAt;
    for (const one of this.waiting.values()) one.isInTransit = true;
  }

  private take(frame: Uint8Array): void {
    // A connection that was given up may still drain.
    if (this.isOver) return;
    this.alive();
    try {
      const message = decodeFrame(frame);
      if (message) this.hear(message);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      this.close(new ThrongError(error.code, `protocol violation by the edge: ${error.message}`, true));
    }
  }

  private hear(message: Message): void {
    const { name, fields } = message;
    if (name === 'Welcome') {
      this.ahead = Number(fields.server_time_ms) - Date.now();
      this.welcome ??= fields;
      return this.greet?.resolve(fields);
    }
    if (name === 'Capabilities') {
      this.capabilities = fields.requests;
      return;
    }
    if (name === 'Ping') return this.send('Pong', { nonce: fields.nonce });
    // A signal can overtake `Welcome` (SG-5.6-M8).
    if (name === 'Pong' || name === 'HelloOk' || (name === 'Signalled' && !this.welcome)) return;
    if (name === 'Error' && fields.request === 0n) {
      this.said = fields;
      if (!this.welcome) this.close(refusal(fields));
      return;
    }
    const request = 'request' in fields && name !== 'Ended' ? fields.request : 0n;
    const waiting = this.waiting.get(request);
    if (!waiting) return name === 'Ended' || request === 0n ? this.events.heard(message) : undefined;
    this.waiting.delete(request);
    if (name === 'Error') waiting.reject(refusal(fields, waiting.fields));
    else waiting.resolve(fields);
    if (name === 'Error' && fields.class === 'Redirect') this.events.heard(message);
    // A promise resolves too late: a `ReceiptsChanged` that refines this response may follow in the same task.
    if (name === 'Receipts') this.events.heard({ name, fields: { ...waiting.fields, ...fields } });
    this.fill();
  }

  private why(code: number, reason: string): ThrongError {
    if (this.said) return refusal(this.said);
    // Of these the same client may try again; the others say that it is not served as it is.
    const isFatal = /^(version_unsupported|forbidden|token_invalid|app_unknown)$/.test(codeName(code));
    return code ? new ThrongError(codeName(code), reason, !isFatal) : new ThrongError('closed', reason || 'the connection was closed', true);
  }

  private closedByEdge(why: ThrongError): void {
    if (this.isOver) return;
    this.sentMalformed = why.code === 'malformed_frame';
    if (this.sentMalformed && this.isIsolating) for (const one of this.waiting.values()) one.reject(new ThrongError(why.code, why.message));
    this.over(why);
  }

  private over(why: ThrongError): void {
    if (this.isOver) return;
    this.isOver = true;
    this.judge?.();
    const { firstHeardAt } = this;
    const isSilent = firstHeardAt === undefined || (why.code === 'no_answer' && this.heardAt - firstHeardAt < WELCOME_WITHIN_MS);
    // There is no carrier yet if it closes while it is being handed over.
    if (isSilent && this.carrier) this.events.silent(this.kind);
    const ended = new ThrongError('closed', 'the connection was closed', true);
    for (const one of [...this.waiting.values(), ...this.queue]) one.reject(ended);
    this.waiting.clear();
    this.queue = [];
    // Both, because `Welcome` may have settled the greeting in this same task.
    this.greet?.reject(why);
    this.events.closed(why);
  }
}
