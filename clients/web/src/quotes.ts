// Resolves a channel's quotes, from the timeline if the message is loaded and by a separate fetch otherwise (SPEC.md section 5.5).
import { ThrongError } from './errors.ts';
import { type Entry, isPublication } from './model.ts';
import { type Original, Originals, type Wanted } from './originals.ts';
import type { Timeline } from './timeline.ts';

/** Stands for the channel itself, whose number clients need not know. */
const OWN = 0n;

/** Reads messages by their places. */
type Read = (of: Wanted) => Promise<Entry[]>;

/** The originals of one channel's quotes. */
export class Quotes {
  private readonly originals = new Originals();
  private isReading = false;
  /** Whether all originals must be read again. A read in flight may be too early. */
  private isStale = false;

  constructor(
    private readonly name: string,
    private readonly timeline: Timeline,
    private readonly read: Read,
    private readonly isRemoved: (original: Original) => boolean,
    private readonly changed: () => void,
  ) {}

  /** Takes note of what entries quote, and which originals they change. */
  follow(entries: Entry[]): void {
    this.originals.follow(OWN, entries);
    const { epoch } = this.timeline;
    const note = (seq: number, version: number): void => this.originals.note({ channel: this.name, number: OWN, epoch, seq }, version);
    // Quotes show no counts, and all viewers would refetch the original once a second.
    for (const { quote, target, seq } of entries.filter((one) => !isPublication(one))) {
      if (quote?.epoch === epoch && !quote.channel && !this.timeline.get(quote.seq)) note(quote.seq, 0);
      if (this.isOriginal(target)) note(target, seq);
    }
    void this.load();
  }

  /** Entries were skipped that may have told of changes: all originals are read again. */
  doubt(): void {
    this.isStale = true;
    void this.load();
  }

  /** Whether a message of this channel is cached as an original. */
  isOriginal(seq: number): boolean {
    return this.originals.of({ number: OWN, epoch: this.timeline.epoch, seq: BigInt(seq) }) !== undefined;
  }

  /** After an eviction, forgets the originals that no message quotes, and fetches those that have left the timeline. */
  evicted(): void {
    const { messages } = this.timeline;
    this.originals.keepOnly(messages.map((one) => this.originalOf(one)));
    this.follow(messages);
  }

  /** Forgets originals that are hidden or removed by retention; returns whether any was shown. */
  prune(): boolean {
    return this.originals.prune(this.isRemoved);
  }

  /** What a message quotes; `undefined` if that is not there for the user, or not yet. */
  of(one: Entry): Entry | undefined {
    const { quote } = one;
    return (quote && !quote.channel ? this.timeline.get(quote.seq) : undefined) ?? this.originalOf(one)?.entry;
  }

  private originalOf(one: Entry): Original | undefined {
    const quote = one.qualities?.quote;
    return quote ? this.originals.of(quote.channel ? quote : { ...quote, number: OWN }) : undefined;
  }

  private async load(): Promise<void> {
    if (this.isReading) return;
    this.isReading = true;
    try {
      for (;;) {
        if (this.isStale) this.originals.doubt();
        this.isStale = false;
        const [of] = this.originals.wanted;
        if (!of) return;
        this.originals.read(of, await this.ask(of));
        this.prune();
        this.changed();
      }
    } catch {
      // There is no connection, or no client any more. The next entries ask again.
    } finally {
      this.isReading = false;
    }
  }

  private async ask(of: Wanted): Promise<Entry[]> {
    try {
      return await this.read(of);
    } catch (error) {
      // What is refused for good is not there for the user.
      if (error instanceof ThrongError && !error.isTemporary && error.code !== 'closed') return [];
      throw error;
    }
  }
}
