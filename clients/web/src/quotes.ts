// Resolves a channel's quotes, from the timeline if the message is loaded and by a separate fetch otherwise (SPEC.md section 5.5).
import { ThrongError } from './errors.ts';
import type { Entry } from './model.ts';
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
    const own = (seq: number): { channel: string; number: bigint; epoch: number; seq: number } => ({ channel: this.name, number: OWN, epoch, seq });
    for (const one of entries) {
      const quote = one.qualities?.quote;
      const isOutside = quote?.channel === '' && quote.epoch === epoch && !this.timeline.get(Number(quote.seq));
      if (isOutside) this.originals.note(own(Number(quote.seq)), 0);
      if (one.target > 0 && this.originals.of({ number: OWN, epoch, seq: BigInt(one.target) })) this.originals.note(own(one.target), one.seq);
    }
    void this.load();
  }

  /** Entries were skipped that may have told of changes: all originals are read again. */
  doubt(): void {
    this.originals.doubt();
    void this.load();
  }

  /** Forgets originals that are hidden or removed by retention; returns whether any was shown. */
  prune(): boolean {
    return this.originals.prune(this.isRemoved);
  }

  /** What a message quotes; `undefined` if that is not there for the user, or not yet. */
  of(one: Entry): Entry | undefined {
    const quote = one.qualities?.quote;
    if (!quote) return undefined;
    if (quote.channel !== '') return this.originals.of(quote)?.entry;
    return this.timeline.get(Number(quote.seq)) ?? this.originals.of({ ...quote, number: OWN })?.entry;
  }

  private async load(): Promise<void> {
    if (this.isReading) return;
    this.isReading = true;
    try {
      for (let [of] = this.originals.wanted; of; [of] = this.originals.wanted) {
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
