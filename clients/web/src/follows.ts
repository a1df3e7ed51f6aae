// Routes deliveries to the subscriptions of a client. An edge has one subscription per channel, which any number of them share.
import type { Connection } from './connection.ts';
import { Follow, type Follower } from './follow.ts';
import type { Host } from './host.ts';
import type { Place, Position } from './model.ts';
import type { Session } from './session.ts';
import type { Audience, Deliver, Ended, Intent, Skipped } from './wire/schema.ts';

/** The frames of a channel's live lane. */
type Live = Deliver | Skipped | Audience | Ended;

/** Deliveries that are buffered because they may have overtaken their `Subscribed`. */
const EARLY_MAX = 200;
/** An `Authenticate` names at most so many channels. */
const OPENS_MAX = 16;

/** The subscriptions of a client. */
export class Follows {
  private readonly all = new Set<Follow>();
  private early: Live[] = [];

  constructor(
    private readonly host: Host,
    private readonly connection: Connection,
    /** Called with a channel's `Audience`, and without one when the connection is lost. */
    private readonly audience: (place: Place, frame?: Audience) => void,
  ) {}

  /** Subscribes to a channel. Returns a function that unsubscribes. */
  add(group: string, channel: string, from: Position | undefined, skips: number, follower: Follower): () => void {
    const options = () => ({
      allow_skip: this.sharing(follow).every((one) => one.follower.allowSkip),
      audience: this.sharing(follow).some((one) => one.follower.audience),
    });
    const retry = (session: Session) => this.begin(follow, session);
    const follow: Follow = new Follow(this.host, this.connection, group, channel, from, skips, follower, options, retry, (response) => {
      for (const other of this.numbered(response.channel)) if (other !== follow) other.restarted(response);
    });
    this.all.add(follow);
    const { session } = this.connection;
    if (session) void this.begin(follow, session);
    return () => {
      if (!this.all.delete(follow)) return;
      follow.isOver = true;
      this.unsubscribe(follow);
    };
  }

  get opens(): Intent[] {
    return [...this.all].slice(0, OPENS_MAX).map(({ group, channel }) => ({ group, channel }));
  }

  get isReceiving(): boolean {
    return [...this.all].some((follow) => follow.isReceiving);
  }

  opened(session: Session): void {
    for (const follow of this.all) void this.begin(follow, session);
  }

  lost(): void {
    this.early = [];
    for (const follow of this.all) {
      follow.lost();
      this.audience(follow);
    }
  }

  /** An `Ack` shows that entries up to `seq` are about to be delivered. */
  expect(channel: bigint, seq: number): void {
    for (const follow of this.numbered(channel)) follow.expect(seq);
  }

  deliver(delivery: Live): void {
    const known = this.numbered(delivery.channel);
    for (const follow of known) this.route(follow, delivery);
    const [first] = known;
    const isAwaited = (first ? this.sharing(first) : [...this.all]).some((one) => one.number === 0n);
    if (isAwaited && this.early.length < EARLY_MAX) this.early.push(delivery);
  }

  private async begin(follow: Follow, session: Session): Promise<void> {
    await follow.begin(session);
    // It may have been stopped meanwhile.
    if (follow.isOver && session === this.connection.session) return this.unsubscribe(follow);
    const mine = this.early.filter((one) => one.channel === follow.number);
    this.early = this.early.filter((one) => one.channel !== follow.number);
    for (const one of mine) this.route(follow, one);
  }

  private route(follow: Follow, frame: Live): void {
    if ('typists' in frame) this.audience(follow, frame);
    else if ('code' in frame) follow.ended(frame);
    else follow.deliver(frame);
  }

  /** Ends the edge's subscription if no other one shares it. */
  private unsubscribe(follow: Follow): void {
    const isShared = this.sharing(follow).length > 0;
    if (follow.number > 0n && !isShared) this.connection.session?.ask('Unsubscribe', { channel: follow.number }).catch(() => {});
  }

  private sharing({ group, channel }: Follow): Follow[] {
    return [...this.all].filter((one) => one.group === group && one.channel === channel);
  }

  private numbered(channel: bigint): Follow[] {
    return [...this.all].filter((one) => one.number === channel);
  }
}
