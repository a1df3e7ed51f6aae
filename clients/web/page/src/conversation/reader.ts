// The reader's position in one channel: where the log opens, and which messages count as read.
import type { Channel, Client, Listed, Position } from '@throng/client';
import { AppError, type Place } from '../site.ts';
import { ChannelTable } from '../state/session.ts';
import { Store } from '../state/store.ts';
import { findUnreadStart, readHere, readOf } from '../state/unread.ts';
import { showError } from '../ui/Toasts.tsx';

const SPOTS_MAX = 200;
/** The room above a message that is scrolled to, which shows its context. */
export const CONTEXT_PX = 72;

/** A place in the log: the first message from `seq` on, `offset` pixels below the top of the viewport. Without an offset, the end. */
export interface Spot extends Position {
  offset?: number;
}

/** Where the user left each channel, unless that was the end. */
const spots = new ChannelTable<Spot>(sessionStorage, 'spots', SPOTS_MAX);

export interface ReaderState {
  /** The last place that the log was sent to. It is `undefined` until the list has the channel's read position. */
  target?: Spot;
  /** The "New" line is above the first unread message after this seq. */
  line?: number | undefined;
  /**
   * Why messages on screen do not count as read. The read position is a watermark, so after a `jump` it would cover unseen messages; that
   * ends when the first of them is shown. After the user has `marked` messages unread, it takes an explicit action.
   */
  hold?: 'jump' | 'marked' | undefined;
}

export class Reader {
  readonly state = new Store<ReaderState>({});
  /** Everything up to this seq is read. */
  read = Number.POSITIVE_INFINITY;
  private readonly channel: Channel;
  /** The row as of the last change of its log or its generation. */
  private base: Listed | undefined;
  private isStarted = false;
  /** A link that waits for the read position. */
  private link: Position | undefined;
  private moves = 0;

  constructor(
    private readonly client: Client,
    private readonly place: Place,
  ) {
    this.channel = client.channel(place.group, place.channel);
  }

  private get row(): Listed | undefined {
    return this.client.list.isCurrent ? this.client.list.get(this.place.group, this.place.channel) : undefined;
  }

  private update(fields: ReaderState): void {
    this.state.set({ ...this.state.get(), ...fields });
  }

  /** Follows the channel's row in the list, until the returned function is called. */
  watch(): () => void {
    this.sync();
    return this.client.on('list', () => this.sync());
  }

  private sync(): void {
    const { row, base } = this;
    if (!row) {
      if (this.client.list.isCurrent) this.base = undefined;
    } else if (row.epoch !== base?.epoch) {
      this.base = row;
      void this.start(row);
    } else if (row.generation > base.generation) {
      this.base = row;
      this.read = row.read;
      spots.set(this.place, undefined);
      this.update({ line: row.read, hold: 'marked' });
    } else this.read = Math.max(this.read, row.read);
  }

  /** Opens at a linked message, or where the user left, or else at the first unread message or the end. */
  private async start(row: Listed): Promise<void> {
    this.isStarted = false;
    // A reload may have interrupted the report.
    if (readOf(row) > row.read) this.client.hasRead(row.group, row.channel, { epoch: row.epoch, seq: readOf(row) });
    this.read = await findUnreadStart(this.client, row);
    const hasUnread = this.read < row.head;
    const spot = spots.get(this.place);
    this.update({ line: hasUnread ? this.read : undefined, hold: undefined });
    this.isStarted = true;
    if (this.link) void this.showMessage(this.link);
    else if (spot?.epoch === row.epoch && spot.seq <= this.read + 1) void this.move(spot);
    else void this.move(hasUnread ? { epoch: row.epoch, seq: this.read + 1, offset: CONTEXT_PX } : { epoch: row.epoch, seq: row.head });
  }

  /** Loads the messages at a place and then shows them, unless another move has begun meanwhile. */
  private async move(to: Spot, fields: ReaderState = {}): Promise<void> {
    const { channel } = this;
    const move = ++this.moves;
    const seq = Math.max(Math.min(to.seq, this.head), this.row?.oldest ?? 1);
    if (seq <= this.head && !channel.timeline.isLoaded(seq)) await (to.offset === undefined ? channel.older(seq + 1) : channel.newer(seq - 1));
    if (move === this.moves) this.update({ ...fields, target: { ...to, seq } });
  }

  private get head(): number {
    return Math.max(this.channel.head, this.row?.head ?? 0);
  }

  private get epoch(): number {
    return this.base?.epoch ?? this.channel.timeline.epoch;
  }

  async showMessage(link: Position): Promise<void> {
    this.link = this.isStarted ? undefined : link;
    if (this.link) return;
    const isInLog = link.epoch === this.epoch;
    await this.move({ ...link, seq: isInLog ? link.seq : this.head, offset: CONTEXT_PX }, { hold: this.state.get().hold ?? 'jump' });
    if (!this.channel.error && !(isInLog && this.channel.timeline.get(link.seq))) showError(new AppError('That message is no longer available.'));
  }

  showUnread(): void {
    void this.move({ epoch: this.epoch, seq: this.read + 1, offset: CONTEXT_PX }, { line: this.read, hold: undefined });
  }

  /** Goes to the newest message, and so reads everything. */
  showEnd(): void {
    if (this.state.get().target) void this.move({ epoch: this.epoch, seq: this.head }, { hold: undefined });
  }

  /** Marks everything as read without moving. */
  readAll(): void {
    this.advance(this.head);
    this.update({ line: undefined, hold: undefined });
  }

  /** Records where the user is, for the next visit. */
  remember(spot: Spot | undefined): void {
    const next = this.state.get().hold === 'marked' ? undefined : spot;
    if (JSON.stringify(next) !== JSON.stringify(spots.get(this.place))) spots.set(this.place, next);
  }

  /** Moves the "New" line to the read position. */
  markLine(): void {
    if (this.state.get().line !== this.read) this.update({ line: this.read });
  }

  /** The user has the messages up to `seq` in view. `isContiguous` is whether no unread message lies above the viewport. */
  saw(seq: number, isContiguous: boolean): void {
    if (this.state.get().hold === 'jump' && isContiguous) this.update({ hold: undefined });
    if (!this.state.get().hold) this.advance(seq);
  }

  private advance(seq: number): void {
    const { row } = this;
    this.read = Math.max(this.read, seq);
    if (row?.epoch !== this.channel.timeline.epoch || seq <= readOf(row)) return;
    this.channel.read(seq);
    readHere.set(this.place, { epoch: row.epoch, generation: row.generation, read: seq });
  }
}
