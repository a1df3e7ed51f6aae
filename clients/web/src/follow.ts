// A subscription that survives reconnects and delivers each entry once and in order.
import { type Connection, retryPause } from './connection.ts';
import { codeName, codeNumber, ThrongError } from './errors.ts';
import type { Host } from './host.ts';
import type { Position } from './model.ts';
import { Receiver, type Told } from './receiving.ts';
import { FRAME_TRANSFER_MS, type Session } from './session.ts';
import type { Deliver, Ended, Fields, Messages, Page, Responses, Skipped, Subscribe, Subscribed } from './wire/schema.ts';

/** Callbacks of a subscription. */
export interface Follower {
  /** @internal Whether the edge may skip entries. */
  allowSkip?: boolean | undefined;
  /** @internal Whether it wants `Audience` frames. */
  audience?: boolean;
  /** Called before each `Subscribe`: at the start, and on every new connection. */
  subscribing?(): void;
  /** The subscription starts after this position: the channel's head, unless a position was given. */
  begun?(at: Position): void;
  /** Called after each `Subscribed`, with the channel's head. */
  subscribed?(head: number): void;
  /** `epoch` is the epoch of the log that the entries belong to. */
  told(told: Told, epoch: number): void;
  /** The subscription restarted at the head, because more than `skips` entries were missing. */
  skipped(): void;
}

const GAP_LOOK_MS = 500;
const ACK_AFTER = 48;
const ACK_WITHIN_MS = 2_500;

/** The position of a subscription after an event. */
export function placeAfter(told: Told, epoch: number): Position | undefined {
  if ('reset' in told) return told.reset;
  if ('gone' in told) return { epoch, seq: told.gone };
  const last = 'entries' in told ? told.entries.at(-1) : undefined;
  return last && { epoch, seq: last.seq };
}

/** A subscription to one channel. */
export class Follow {
  /** The channel number used in deliveries; 0 while not subscribed. */
  number = 0n;
  /** Setting it stops all callbacks. */
  isOver = false;
  private receiver: Receiver;
  private last: Position | undefined;
  private epoch: number;
  private begunBy = 0n;
  private session: Session | undefined;
  /** The retries since the last delivery or page. */
  private retries = 0;
  private isLooking = false;
  private untold = 0;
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
    private readonly skips: number,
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
    if (this.isOver) return;
    this.lost();
    this.session = session;
    this.follower.subscribing?.();
    try {
      let said = await this.subscribe(session, this.last);
      if (this.last && said.start === 'Resumed' && Number(said.head - said.seq) > this.skips) {
        said = await this.subscribe(session, undefined);
        this.receiver = this.receiverAt();
        this.follower.skipped();
      }
      this.number = said.channel;
      this.begunBy = said.request;
      this.confirmed(said);
      if (!this.receiver.position) {
        this.epoch = said.epoch;
        this.follower.begun?.({ epoch: said.epoch, seq: Number(said.seq) });
      }
      this.receiver.subscribed(said, performance.now());
      this.expect(Number(said.head));
      this.follower.subscribed?.(this.expected);
      this.dispatch();
    } catch (error) {
      if (this.isOver || session !== this.session) return;
      const why = error as ThrongError;
      // On the next connection it is asked for again.
      if (why.code === 'closed') return;
      if (why.isTemporary) this.again(session, why);
      else this.end(new ThrongError(why.code, `${this.group}/${this.channel}: ${why.message}`));
    }
  }

  private receiverAt(position?: Position): Receiver {
    return new Receiver(position, this.follower.allowSkip);
  }

  private subscribe(session: Session, from: Position | undefined): Promise<Subscribed> {
    return this.askPaced(session, 'Subscribe', { group: this.group, channel: this.channel, ...from, ...this.options() });
  }

  /** Sends a request on one session, and again after a rate limit unless the subscription is over. */
  private askPaced<Name extends 'Subscribe' | 'Sync'>(session: Session, name: Name, fields: Fields<Messages[Name]>): Promise<Responses[Name]> {
    return this.connection.paced(() => (this.isOver ? Promise.reject(new ThrongError('closed', 'the subscription is over')) : session.ask(name, fields)));
  }

  /** Another subscription of this client has restarted the channel's deliveries. An `Ended` now names its request. */
  restarted({ request, epoch, seq }: Subscribed): void {
    this.begunBy = request;
    this.receiver.restarted(epoch, Number(seq));
    this.dispatch();
  }

  private again(session: Session, why?: ThrongError): void {
    this.host.after(retryPause(why, this.retries++), () => {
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

  deliver(said: Deliver | Skipped): void {
    this.retries = 0;
    this.progressAt = performance.now();
    this.receiver.deliver(said, performance.now());
    this.dispatch();
  }

  ended(said: Ended): void {
    if (said.request !== this.begunBy) return;
    this.receiver.ended(said, performance.now());
    this.dispatch();
  }

  /** Handles the loss of the connection. */
  lost(): void {
    this.session = undefined;
    this.number = 0n;
    this.receiver.lost();
  }

  private end(why: ThrongError): void {
    this.isOver = true;
    this.follower.told({ ended: codeNumber(why.code), message: why.message }, this.epoch);
  }

  /** Hands over what there is to be told, and looks after gaps. */
  private dispatch(): void {
    if (this.isOver) return;
    for (const told of this.receiver.told.splice(0)) {
      // The follower may have stopped it.
      if (this.isOver) return;
      if ('reset' in told) this.epoch = told.reset.epoch;
      this.last = placeAfter(told, this.epoch) ?? this.last;
      if ('ended' in told && /^(unavailable|store_failed|internal|overloaded)$/.test(codeName(told.ended)) && this.session) {
        // It may go on where it was: only asking again tells (SPEC.md, AC-4.4-M3).
        this.receiver = this.receiverAt(this.last);
        this.again(this.session);
        continue;
      }
      if ('ended' in told) this.isOver = true;
      this.untold += 'entries' in told ? told.entries.length : Number('skip' in told);
      this.follower.told(told, this.epoch);
    }
    this.last = this.receiver.position ?? this.last;
    this.acknowledge();
    this.look();
  }

  private look(): void {
    const { session, group, channel } = this;
    const at = session && this.receiver.sync(performance.now());
    if (at) {
      const take = (page?: Page): void => {
        if (session !== this.session) return;
        if (page) this.retries = 0;
        this.receiver.page(page, performance.now());
        this.dispatch();
      };
      const failed = (why: ThrongError): unknown => (why.isTemporary ? this.host.after(retryPause(why, this.retries++), take) : take());
      this.askPaced(session, 'Sync', { group, channel, ...at }).then(take, failed);
    } else if (this.receiver.hasGap && !this.isLooking) {
      this.isLooking = true;
      this.host.after(GAP_LOOK_MS, () => {
        this.isLooking = false;
        this.look();
      });
    }
  }

  private acknowledge(): void {
    if (this.untold === 0 || this.isAcking) return;
    this.isAcking = true;
    const wait = this.untold >= ACK_AFTER ? 0 : ACK_WITHIN_MS * (1 + Math.random());
    this.host.after(wait, () => {
      this.isAcking = false;
      this.untold = 0;
      const at = this.receiver.position;
      if (at && this.number > 0n) this.session?.send('ClientAck', { channel: this.number, ...at });
    });
  }
}
