// Originals of quotes from other channels: which are to be read, and what is known of each (SPEC.md section 5.5).
import type { Entry } from './model.ts';

/** Messages of a channel that are to be read by their places. */
export interface Wanted {
  channel: string;
  number: bigint;
  epoch: number;
  seqs: number[];
  /** The last change that was told of each. */
  versions: number[];
}

/** What is known of an original. */
export interface Original {
  channel: string;
  number: bigint;
  epoch: number;
  seq: number;
  state: 'not_read' | 'read' | 'gone';
  entry?: Entry;
  told: number;
  asked: number;
}

const PLACES_MAX = 300;

/** The originals that one channel quotes from others. */
export class Originals {
  private all = new Map<string, Original>();

  /** Takes note of what entries of a channel quote. */
  follow(channel: bigint, entries: Entry[]): void {
    for (const one of entries) {
      const quote = one.qualities?.quote;
      if (!quote || quote.channel === '' || quote.number === channel) continue;
      const place = { channel: quote.channel, number: quote.number, epoch: quote.epoch, seq: Number(quote.seq) };
      this.note(place, one.kind === 'quoted' ? one.version : 0);
    }
  }

  /** Takes note of an original, and of its last change as far as that was told. */
  note(place: Pick<Original, 'channel' | 'number' | 'epoch' | 'seq'>, told: number): void {
    const key = `${place.number} ${place.epoch} ${place.seq}`;
    const original = this.all.get(key) ?? { ...place, state: 'not_read' as const, told: 0, asked: 0 };
    original.told = Math.max(original.told, told);
    this.all.set(key, original);
  }

  /** Changes may have gone untold: everything is to be read again. Until then what is known stays. */
  doubt(): void {
    for (const original of this.all.values()) original.state = 'not_read';
  }

  /** What is to be read, a channel and epoch at a time. */
  get wanted(): Wanted[] {
    const found: Wanted[] = [];
    for (const original of this.known) {
      const isWanted = original.state === 'read' ? Math.max(original.entry?.version ?? 0, original.asked) < original.told : original.state === 'not_read';
      if (!isWanted) continue;
      let last = found.at(-1);
      if (!last || last.number !== original.number || last.epoch !== original.epoch || last.seqs.length === PLACES_MAX) {
        last = { channel: original.channel, number: original.number, epoch: original.epoch, seqs: [], versions: [] };
        found.push(last);
      }
      last.seqs.push(original.seq);
      last.versions.push(original.told);
    }
    return found;
  }

  /** Takes the page that answers one of these. */
  read(of: Wanted, entries: Entry[]): void {
    const found = new Map(entries.map((one) => [one.seq, one]));
    const last = Math.max(0, ...found.keys());
    of.seqs.forEach((seq, place) => {
      const original = this.all.get(`${of.number} ${of.epoch} ${seq}`);
      const one = found.get(seq);
      if (!original) return;
      if (!one) {
        if (found.size === 0 || seq < last) {
          original.state = 'gone';
          delete original.entry;
        }
      } else if (one.hole === 'no_permission' || one.hole === 'targeted') {
        Object.assign(original, { state: 'read', entry: one, asked: of.versions[place] });
      } else if (!original.entry || one.version >= original.entry.version) Object.assign(original, { state: 'read', entry: one });
    });
  }

  /** Marks originals as gone and forgets their content; returns whether any had content. */
  prune(isRemoved: (original: Original) => boolean): boolean {
    let isChanged = false;
    for (const original of this.all.values()) {
      if (!isRemoved(original)) continue;
      isChanged ||= original.entry !== undefined;
      original.state = 'gone';
      delete original.entry;
    }
    return isChanged;
  }

  /** All of them, by channel and place. */
  get known(): Original[] {
    const order = (one: Original, other: Original): number => Number(one.number - other.number) || one.epoch - other.epoch || one.seq - other.seq;
    return [...this.all.values()].sort(order);
  }

  /** The original of a quote. */
  of(quote: { number: bigint; epoch: number; seq: bigint }): Original | undefined {
    return this.all.get(`${quote.number} ${quote.epoch} ${quote.seq}`);
  }
}
