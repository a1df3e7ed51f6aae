// Tracks quoted messages (originals) in other channels: their cached state, and which must be fetched (SPEC.md section 5.5).
import type { Entry } from './model.ts';

/** Messages of one channel to fetch by position. */
export interface Wanted {
  channel: string;
  number: bigint;
  epoch: number;
  seqs: number[];
  /** The last announced version of each. */
  versions: number[];
}

/** The cached state of a quoted message. */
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

/** The messages that one channel quotes from other channels. */
export class Originals {
  private all = new Map<string, Original>();

  /** Records the quotes in a channel's entries. */
  follow(channel: bigint, entries: Entry[]): void {
    for (const one of entries) {
      const quote = one.qualities?.quote;
      if (!quote || quote.channel === '' || quote.number === channel) continue;
      this.note({ ...quote, seq: Number(quote.seq) }, one.kind === 'quoted' ? one.version : 0);
    }
  }

  /** Records an original and its last announced version. */
  note(place: Pick<Original, 'channel' | 'number' | 'epoch' | 'seq'>, told: number): void {
    const key = `${place.number} ${place.epoch} ${place.seq}`;
    const original = this.all.get(key) ?? { ...place, state: 'not_read' as const, told: 0, asked: 0 };
    original.told = Math.max(original.told, told);
    this.all.set(key, original);
  }

  /** Marks all originals as stale, since changes may have been missed. Cached content stays until it is refetched. */
  doubt(): void {
    for (const original of this.all.values()) original.state = 'not_read';
  }

  /** @internal Forgets all other originals. */
  keepOnly(wanted: (Original | undefined)[]): void {
    for (const [key, original] of this.all) if (!wanted.includes(original)) this.all.delete(key);
  }

  /** The originals to fetch, grouped by channel and epoch. */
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

  /** Applies the page fetched for an item of `wanted`. */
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

  /** All originals, by channel and position. */
  get known(): Original[] {
    const order = (one: Original, other: Original): number => Number(one.number - other.number) || one.epoch - other.epoch || one.seq - other.seq;
    return [...this.all.values()].sort(order);
  }

  /** The original of a quote. */
  of(quote: { number: bigint; epoch: number; seq: bigint }): Original | undefined {
    return this.all.get(`${quote.number} ${quote.epoch} ${quote.seq}`);
  }
}
