// Decodes the packed rows of the channel list and of its updates (SPEC.md section 5.10).
import { DEFAULT_LEVEL, type EffectiveLevel, effectiveOf } from '../levels.ts';
import { concat, sortsAfter, strictText, text, verify } from './encoding.ts';

const ROWS_MAX = 10_000;
const ITEMS_MAX = 1_000;
const NAME_BYTES_MAX = 64;
const BODY_BYTES_MAX = 200;
const TITLE_BYTES_MAX = 256;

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
export interface RowUpdate {
  channel: string;
  epoch: number;
  from: number;
  head: number;
  oldest: number;
  /** In a personal update, `mentions` refers to the user instead of everybody, and `sender` has another meaning. */
  items: { seq: number; removes: number; sender: bigint; mentions: boolean; uncounted: boolean }[];
  last: LastMessage | undefined;
  /** The channel was deleted. */
  gone: boolean;
  /** The update is a summary, and more will follow. */
  busy: boolean;
}

/** A cursor over packed rows. Each function consumes one part, and throws if it is malformed. */
function reader(data: Uint8Array, nowS: number) {
  let offset = 0;
  let previous: Uint8Array = new Uint8Array();

  /** A LEB128 number of at most 64 bits. */
  const big = (): bigint => {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      const byte = data[offset++];
      verify(byte !== undefined && shift < 64n);
      value |= BigInt(byte & 0x7f) << shift;
      verify(value < 1n << 64n);
      if (byte < 0x80) return value;
    }
  };
  const number = (): number => Number(big());
  const slice = (max = NAME_BYTES_MAX): Uint8Array => {
    const length = number();
    offset += length;
    verify(length <= max && offset <= data.length);
    return data.slice(offset - length, offset);
  };
  /** A name without the prefix that it shares with the previous one. */
  const name = (): string => {
    const shared = number();
    const whole = concat(previous.subarray(0, shared), slice());
    verify(shared <= previous.length && sortsAfter(whole, previous));
    previous = whole;
    return strictText(whole);
  };
  const last = (head: number, gone: boolean, hasContent: boolean): LastMessage => {
    const seq = head - number();
    const atS = nowS - number();
    verify(seq >= 0);
    const message: LastMessage = { seq, time: new Date(atS * 1_000), atS, gone };
    if (hasContent) {
      const sender = strictText(slice());
      const contentType = strictText(slice());
      const body = slice(BODY_BYTES_MAX);
      message.content = { sender, contentType, body, text: text(body) };
    }
    return message;
  };
  /** Reads rows to the end of the data. */
  const all = <T>(row: () => T): T[] => {
    const rows: T[] = [];
    while (offset < data.length) verify(rows.push(row()) <= ROWS_MAX);
    return rows;
  };
  return { big, number, slice, name, last, all };
}

/** Decodes the rows of a group. Those without a level of their own have the group's. */
export function unpack(data: Uint8Array, nowS: number, groupLevel = DEFAULT_LEVEL): (Row & RowLevel)[] {
  const { number, slice, name, last, all } = reader(data, nowS);
  return all(() => {
    const flags = number();
    const has = (flag: number): boolean => (flags & flag) > 0;
    const row = { channel: name(), epoch: number(), head: number(), oldest: number(), unread: number(), mentions: number() };
    const behind = number();
    const read = behind && row.head - behind + 1;
    verify(read >= 0);
    // The parts are read in the order of these properties.
    return {
      ...row,
      private: has(1),
      pinned: has(2),
      hidden: has(4),
      draft: has(8),
      read,
      generation: number(),
      last: has(16) ? last(row.head, has(32), has(64)) : undefined,
      title: has(128) ? strictText(slice(TITLE_BYTES_MAX)) : '',
      ...(has(256) ? effectiveOf(number(), number(), number()) : groupLevel),
      named: has(256) ? number() : 0,
    };
  });
}

/** Decodes the updates for the channels of a group. */
export function unpackUpdates(data: Uint8Array, nowS: number): RowUpdate[] {
  const { big, number, name, last, all } = reader(data, nowS);
  return all(() => {
    const channel = name();
    const epoch = number();
    const from = number();
    const head = from + number();
    const oldest = number();
    const count = number();
    const items: RowUpdate['items'] = [];
    for (let seq = from; items.length < count;) {
      const step = number();
      const word = big();
      seq += step;
      const removes = word & 1n ? seq - number() : 0;
      verify(count <= ITEMS_MAX && step > 0 && seq <= head && removes >= 0);
      items.push({ seq, removes, sender: word >> 3n, mentions: (word & 2n) > 0n, uncounted: (word & 4n) > 0n });
    }
    const flags = number();
    const has = (flag: number): boolean => (flags & flag) > 0;
    return { channel, epoch, from, head, oldest, items, last: has(1) ? last(head, has(4), has(2)) : undefined, gone: has(8), busy: has(16) };
  });
}
