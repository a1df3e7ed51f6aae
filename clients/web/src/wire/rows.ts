// Decodes the packed rows of the channel list and of its updates (SPEC.md section 5.10).
import { DEFAULT_LEVEL, type EffectiveLevel, effectiveOf } from '../levels.ts';

const ROWS_MAX = 10_000;
const ITEMS_MAX = 1_000;
const NAME_BYTES_MAX = 64;
const BODY_BYTES_MAX = 200;
const TITLE_BYTES_MAX = 256;
const lenient = new TextDecoder();
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The last message of a channel. */
export interface LastMessage {
  seq: number;
  /** The server's timestamp, to the second. */
  time: Date;
  /** The same in Unix seconds. */
  atS: number;
  /** Whether the message was recalled or deleted. */
  gone: boolean;
  /** The content, if the row includes it. `text` is the body, decoded as UTF-8. */
  content?: { sender: string; contentType: string; body: Uint8Array; text: string };
}

/** A row of a list response. */
export interface Row {
  channel: string;
  /** The channel's title; empty if it has none. */
  title: string;
  private: boolean;
  pinned: boolean;
  hidden: boolean;
  /** Whether the user has saved a draft. */
  draft: boolean;
  /** The epoch of the sequence numbers in this row. */
  epoch: number;
  /** The last entry of the log. */
  head: number;
  /** The oldest entry that retention has kept. */
  oldest: number;
  unread: number;
  /** The number of unread messages that mention the user. */
  mentions: number;
  /** The user's read position; 0 for none. */
  read: number;
  generation: number;
  last: LastMessage | undefined;
}

/** The notification level of a row, without quiet hours. */
export interface RowLevel extends EffectiveLevel {
  /** At the level `named`, the number of unread messages that mention the user by name; otherwise 0. */
  named: number;
}

/** A list update for one channel. */
export interface NewsRow {
  channel: string;
  epoch: number;
  from: number;
  head: number;
  oldest: number;
  items: { seq: number; removes: number; sender: bigint; mentionsAll: boolean; uncounted: boolean }[];
  last: LastMessage | undefined;
  /** The channel was deleted. */
  gone: boolean;
}

class Packed {
  at = 0;

  constructor(private readonly data: Uint8Array) {}

  get isLeft(): boolean {
    return this.at < this.data.length;
  }

  big(): bigint {
    let number = 0n;
    for (let place = 0n; place < 10n; place += 1n) {
      const byte = this.data[this.at];
      if (byte === undefined) throw new Error('a row is truncated');
      this.at += 1;
      number |= BigInt(byte & 0x7f) << (7n * place);
      if (byte < 0x80) {
        if (number >= 1n << 64n) break;
        return number;
      }
    }
    throw new Error('a number has more than 64 bits');
  }

  number(): number {
    return Number(this.big());
  }

  slice(most: number): Uint8Array {
    const length = this.number();
    if (length > most || this.at + length > this.data.length) throw new Error('a string is too long');
    this.at += length;
    return this.data.slice(this.at - length, this.at);
  }

  text(most = NAME_BYTES_MAX): string {
    return utf8.decode(this.slice(most));
  }

  /** A name, which leaves out what it begins with like the one before it. */
  name(before: Uint8Array): Uint8Array {
    const shared = this.number();
    if (shared > before.length) throw new Error('a shared prefix is longer than the previous name');
    const rest = this.slice(NAME_BYTES_MAX);
    const name = new Uint8Array(shared + rest.length);
    name.set(before.subarray(0, shared));
    name.set(rest, shared);
    const place = name.findIndex((byte, at) => byte !== before[at]);
    if (place < 0 || (name[place] as number) < (before[place] ?? -1)) throw new Error('the names are not sorted');
    return name;
  }

  last(head: number, nowS: number, gone: boolean, hasContent: boolean): LastMessage {
    const [seq, atS] = [head - this.number(), nowS - this.number()];
    const last: LastMessage = { seq, time: new Date(atS * 1_000), atS, gone };
    if (hasContent) {
      const [sender, contentType, body] = [this.text(), this.text(), this.slice(BODY_BYTES_MAX)];
      last.content = { sender, contentType, body, text: lenient.decode(body) };
    }
    if (last.seq < 0) throw new Error('a position precedes the log');
    return last;
  }
}

function all<T>(data: Uint8Array, one: (packed: Packed, before: Uint8Array) => [Uint8Array, T]): T[] {
  const packed = new Packed(data);
  const rows: T[] = [];
  let before: Uint8Array = new Uint8Array();
  while (packed.isLeft) {
    if (rows.length === ROWS_MAX) throw new Error('there are too many rows');
    const [name, row] = one(packed, before);
    before = name;
    rows.push(row);
  }
  return rows;
}

/** Decodes the rows of a group. Those without a level of their own have the group's. */
export function unpack(data: Uint8Array, nowS: number, groupLevel = DEFAULT_LEVEL): (Row & RowLevel)[] {
  return all(data, (packed, before) => {
    const flags = packed.number();
    const is = (place: number): boolean => (flags & (1 << place)) !== 0;
    const name = packed.name(before);
    const [epoch, head, oldest, unread, mentions, behind, generation] = Array.from({ length: 7 }, () => packed.number()) as [
      number,
      number,
      number,
      number,
      number,
      number,
      number,
    ];
    const read = behind > 0 ? head - behind + 1 : 0;
    const last = is(4) ? packed.last(head, nowS, is(5), is(6)) : undefined;
    const title = is(7) ? packed.text(TITLE_BYTES_MAX) : '';
    const level = is(8) ? effectiveOf(packed.number(), packed.number(), packed.number()) : groupLevel;
    const named = is(8) ? packed.number() : 0;
    if (read < 0) throw new Error('a position precedes the log');
    const kept = { private: is(0), pinned: is(1), hidden: is(2), draft: is(3) };
    return [name, { channel: utf8.decode(name), title, ...kept, epoch, head, oldest, unread, mentions, read, generation, last, ...level, named }];
  });
}

/** Decodes the updates for the channels of a group. */
export function unpackNews(data: Uint8Array, nowS: number): NewsRow[] {
  return all(data, (packed, before) => {
    const name = packed.name(before);
    const [epoch, from] = [packed.number(), packed.number()];
    const head = from + packed.number();
    const [oldest, count] = [packed.number(), packed.number()];
    if (count > ITEMS_MAX) throw new Error('there are too many items');
    const items: NewsRow['items'] = [];
    for (let seq = from; items.length < count; ) {
      const step = packed.number();
      const said = packed.big();
      seq += step;
      const removes = said & 1n ? seq - packed.number() : 0;
      if (step === 0 || seq > head || removes < 0) throw new Error('an item is out of range');
      items.push({ seq, removes, sender: said >> 3n, mentionsAll: (said & 2n) !== 0n, uncounted: (said & 4n) !== 0n });
    }
    const flags = packed.number();
    const last = flags & 1 ? packed.last(head, nowS, (flags & 4) !== 0, (flags & 2) !== 0) : undefined;
    return [name, { channel: utf8.decode(name), epoch, from, head, oldest, items, last, gone: (flags & 8) !== 0 }];
  });
}
