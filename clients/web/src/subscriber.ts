// A subscription that survives reconnects and delivers each entry once and in order.
import { type Connection, retryDelay } from './connection.ts';
import { codeName, codeNumber, ThrongError } from './errors.ts';
import type { Host } from './host.ts';
import type { Position } from './model.ts';
import { type FollowEvent, Receiver } from './receiver.ts';
import { FRAME_TRANSFER_MS, type Session } from './session.ts';
import type { Deliver, Ended, Fields, Messages, Page, Responses, Skipped, Subscribe, Subscribed } from './wire/schema.ts';

/** Callbacks of a subscription. */
export interface Follower {
  /** @internal Whether the edge may skip entries. */
  allowSkip?: boolean | undefined;
  /** @internal Whether it wants `Audience` frames. */
  audience?: boolean;
  /** @internal If it is given, and pages can omit superseded edits, the subscription restarts at the head: this must load the entries in between. */
  missed?(after: number, head: number): void;
  /** Called before each `Subscribe`: at the start, and on every new connection. */
  subscribing?(): void;
  /** The subscription starts after this position: the channel's head, unless a position was given. */
  begun?(position: Position): void;
  /** Called after each `Subscribed`, with the channel's head. */
  subscribed?(head: number): void;
  /** `epoch` is the epoch of the log that the entries belong to. */
  told(event: FollowEvent, epoch: number): void;
  /** The subscription restarted at the head, because more than `catchUpMax` entries were missing. */
  skipped(): void;
}

const GAP_CHECK_MS = 500;
const ACK_AFTER = 48;
const ACK_DELAY_MS = 2_500;

/** The position of a subscription after an event. */
export function positionAfter(event: FollowEvent, epoch: number): Position | undefined {
  if ('reset' in event) return event.reset;
  if ('gone' in event) return { epoch, seq: event.gone };
  const last = 'entries' in event ? event.entries.at(-1) : undefined;
  return last && { epoch, seq: last.seq };
}

/** A subscription to one channel. */
export class Subscriber {
  /** The channel number used in deliveries; 0 while not subscribed. */
  number = 0n;
  /** Setting it stops all callbacks. */
  isStopped = false;
  private receiver: Receiver;
  private last: Position | undefined;
  private epoch: number;
  private subscribeRequest = 0n;
  private session: Session | undefined;
  /** The retries since the last delivery or page. */
  private retries = 0;
  private isGapCheckScheduled = false;
  private unacked = 0;
  private isAcking = false;
  /** The last entry that is known to exist, and when the subscription last made progress. */
  private expected = 0;
  private progressAt = 0;

  constructor(
    private readonly host: Host,
    private readonly connection: Connection,
    readonly group: string,
    readonly channel: string,
    from: Position | undefined,
    private readonly catchUpMax: number,
    readonly follower: Follower,
    /** The options of the edge's subscription, which others may share. */
    private readonly options: () => Pick<Subscribe, 'allow_skip' | 'audience'>,
    /** Calls `begin`, and then replays the frames that have overtaken its `Subscribed`. */
    private readonly retry: (session: Session) => Promise<void>,
    /** Called with each `Subscribed`, which restarts the channel's deliveries for other subscriptions too. */
    private readonly confirmed: (response: Subscribed) => void,
  ) {
    this.last = from;
    this.epoch = from?.epoch ?? 0;
    this.receiver = this.receiverAt(from);
  }

  /** Subscribes on a new connection. Resolves on the response. */
  async begin(session: Session): Promise<void> {
    if (this.isStopped) return;
    this.lost();
    this.session = session;
    this.follower.subscribing?.();
    try {
      // A delivered backlog repeats a message's body for each edit. `skip_superseded` is as old as `ReadThreads`.
      const missed = session.supports('ReadThreads') && this.follower.missed;
      let response = await this.subscribe(session, missed ? undefined : this.last);
      if (missed && this.last?.epoch === response.epoch && this.last.seq < response.seq) {
        this.receiver = this.receiverAt();
        missed(this.last.seq, Number(response.seq));
      } else if (this.last && response.start === 'Resumed' && Number(response.head - response.seq) > this.catchUpMax) {
        response = await this.subscribe(session, undefined);
        this.receiver = this.receiverAt();
        this.follower.skipped();
      }
      this.number = response.channel;
      this.subscribeRequest = response.request;
      this.confirmed(response);
      if (!this.receiver.position) {
        this.epoch = response.epoch;
        this.follower.begun?.({ epoch: response.epoch, seq: Number(response.seq) });
      }
      this.receiver.subscribed(response, performance.now());
      this.expect(Number(response.head));
      this.follower.subscribed?.(this.expected);
      this.dispatch();
    } catch (error) {
      if (this.isStopped || session !== this.session) return;
      const cause = error as ThrongError;
      // The next connection resubscribes.
      if (cause.code === 'closed') return;
      if (cause.isTemporary) this.scheduleRetry(session, cause);
      else this.end(new ThrongError(cause.code, `${this.group}/${this.channel}: ${cause.message}`));
    }
  }

  private receiverAt(position?: Position): Receiver {
    return new Receiver(position, this.follower.allowSkip);
  }

  private subscribe(session: Session, from: Position | undefined): Promise<Subscribed> {
    return this.requestPaced(session, 'Subscribe', { group: this.group, channel: this.channel, ...from, ...this.options() });
  }

  /** Sends a request on one session, and again after a rate limit unless the subscription is over. */
  private requestPaced<Name extends 'Subscribe' | 'Sync'>(session: Session, name: Name, fields: Fields<Messages[Name]>): Promise<Responses[Name]> {
    return this.connection.retryRateLimited(() =>
      this.isStopped ? Promise.reject(new ThrongError('closed', 'the subscription is over')) : session.request(name, fields),
    );
  }

  /** Another subscription of this client has restarted the channel's deliveries. An `Ended` now names its request. */
  restarted({ request, epoch, seq }: Subscribed): void {
    this.subscribeRequest = request;
    this.receiver.restarted(epoch, Number(seq));
    this.dispatch();
  }

  private scheduleRetry(session: Session, error?: ThrongError): void {
    this.host.after(retryDelay(error, this.retries++), () => {
      if (session === this.session) void this.retry(session);
    });
  }

  /** Entries up to this one exist, and are about to be delivered. */
  expect(seq: number): void {
    this.expected = seq;
    this.progressAt = performance.now();
  }

  /** Whether a delivery is probably in transit. That expires, since a log may be rebuilt without the expected entries. */
  get isReceiving(): boolean {
    const { position } = this.receiver;
    return position !== undefined && position.seq < this.expected && performance.now() < this.progressAt + FRAME_TRANSFER_MS;
  }

  deliver(frame: Deliver | Skipped): void {
    this.retries = 0;
    this.progressAt = performance.now();
    this.receiver.deliver(frame, performance.now());
    this.dispatch();
  }

  ended(frame: Ended): void {
    if (frame.request !== this.subscribeRequest) return;
    this.receiver.ended(frame, performance.now());
    this.dispatch();
  }

  /** Handles the loss of the connection. */
  lost(): void {
    this.session = undefined;
    this.number = 0n;
    this.receiver.lost();
  }

  private end(error: ThrongError): void {
    this.isStopped = true;
    this.follower.told({ ended: codeNumber(error.code), message: error.message }, this.epoch);
  }

  /** Passes the receiver's events to the follower, and checks for gaps. */
  private dispatch(): void {
    if (this.isStopped) return;
    for (const event of this.receiver.events.splice(0)) {
      // The follower may have stopped it.
      if (this.isStopped) return;
      if ('reset' in event) this.epoch = event.reset.epoch;
      this.last = positionAfter(event, this.epoch) ?? this.last;
      if ('ended' in event && /^(unavailable|store_failed|internal|overloaded)$/.test(codeName(event.ended)) && this.session) {
        // The subscription may be resumable, which only a new `Subscribe` shows (SPEC.md, AC-4.4-M3).
        this.receiver = this.receiverAt(this.last);
        this.scheduleRetry(this.session);
        continue;
      }
      if ('ended' in event) this.isStopped = true;
      this.unacked += 'entries' in event ? event.entries.length : Number('skip' in event);
      this.follower.told(event, this.epoch);
    }
    this.last = this.receiver.position ?? this.last;
    this.acknowledge();
    this.checkGap();
  }

  private checkGap(): void {
    const { session, group, channel } = this;
    const position = session && this.receiver.sync(performance.now());
    if (position) {
      const applyPage = (page?: Page): void => {
        if (session !== this.session) return;
        if (page) this.retries = 0;
        this.receiver.page(page, performance.now());
        this.dispatch();
      };
      const failed = (error: ThrongError): unknown => (error.isTemporary ? this.host.after(retryDelay(error, this.retries++), applyPage) : applyPage());
      this.requestPaced(session, 'Sync', { group, channel, ...position }).then(applyPage, failed);
    } else if (this.receiver.hasGap && !this.isGapCheckScheduled) {
      this.isGapCheckScheduled = true;
      this.host.after(GAP_CHECK_MS, () => {
        this.isGapCheckScheduled = false;
        this.checkGap();
      });
    }
  }

  private acknowledge(): void {
    if (this.unacked === 0 || this.isAcking) return;
    this.isAcking = true;
    const wait = this.unacked >= ACK_AFTER ? 0 : ACK_DELAY_MS * (1 + Math.random());
    this.host.after(wait, () => {
      this.isAcking = false;
      this.unacked = 0;
      const position = this.receiver.position;
      if (position && this.number > 0n) this.session?.send('ClientAck', { channel: this.number, ...position });
    });
  }
}
