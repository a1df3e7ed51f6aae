// A schema-driven FlatBuffers reader and writer. Payloads are untrusted, so every read is verified first.
import { ENUMS, FRAMES, NESTED } from './schema.ts';

/** A payload is not the table that it should be. */
export class Malformed extends Error {}

type Value = unknown;
type Fields = Record<string, Value>;
interface Field {
  name: string;
  type: string;
}

const DEPTH_MAX = 8;
const TABLES_MAX = 1024;
const SIZES: Record<string, number> = { b: 1, y: 1, h: 2, i: 4, l: 8, '#': 1 };

const rowsOf = (text: string): [name: string, ...fields: string[]][] => text.split('\n').map((line) => line.split(',') as [string]);

function fieldOf(text: string): Field {
  const [name, type = 'l'] = text.split(':') as [string, string?];
  return { name, type };
}

const tables = new Map([FRAMES, NESTED].flatMap(rowsOf).map(([name, ...fields]) => [name, fields.map(fieldOf)]));
/** The names of the frame types, by number; empty for one that is not assigned. */
export const names = rowsOf(FRAMES).map(([name]) => name);

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

/** The bytes of a text. */
export function bytes(text: string): Uint8Array {
  return encoder.encode(text);
}

class Reader {
  private readonly view: DataView;
  private count = 0;

  constructor(private readonly payload: Uint8Array) {
    this.view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength);
  }

  /** Makes sure that something lies in the payload, where it may. */
  private check(at: number, size: number, align: number): number {
    if (at % align !== 0 || at < 0 || at + size > this.payload.length) throw new Malformed('an offset is out of bounds');
    return at;
  }

  private u16(at: number): number {
    return this.view.getUint16(this.check(at, 2, 2), true);
  }

  private u32(at: number): number {
    return this.view.getUint32(this.check(at, 4, 4), true);
  }

  private scalar(type: string, at: number): Value {
    switch (type) {
      case 'h':
        return this.u16(at);
      case 'i':
        return this.u32(at);
      case 'l':
        return this.view.getBigUint64(this.check(at, 8, 8), true);
      default: {
        const value = this.view.getUint8(this.check(at, 1, 1));
        if (type === 'b') return value !== 0;
        return type[0] === '#' ? (ENUMS[type.slice(1)]?.[value] ?? value) : value;
      }
    }
  }

  private text(at: number): string {
    const start = at + this.u32(at);
    const length = this.u32(start);
    this.check(start + 4, length + 1, 1);
    if (this.payload[start + 4 + length] !== 0) throw new Malformed('a string is not terminated');
    try {
      return utf8.decode(this.payload.subarray(start + 4, start + 4 + length));
    } catch {
      throw new Malformed('a string is not UTF-8');
    }
  }

  private list(type: string, at: number, depth: number): Value {
    const start = at + this.u32(at);
    const length = this.u32(start);
    const size = SIZES[type[0] as string] ?? 4;
    this.check(start + 4, length * size, size);
    if (type === 'y') return this.payload.slice(start + 4, start + 4 + length);
    return Array.from({ length }, (_, place) => this.value(type, start + 4 + place * size, depth));
  }

  private value(type: string, at: number, depth: number): Value {
    if (type[0] === '[') return this.list(type.slice(1), at, depth);
    if (type === 's') return this.text(at);
    return type[0] === '@' ? this.table(type.slice(1), at + this.u32(at), depth + 1) : this.scalar(type, at);
  }

  table(name: string, at: number, depth: number): Fields {
    this.count += 1;
    if (depth > DEPTH_MAX || this.count > TABLES_MAX) throw new Malformed('there are too many tables');
    const layout = this.check(at - this.view.getInt32(this.check(at, 4, 4), true), 4, 2);
    const length = this.u16(layout);
    this.check(layout, length, 2);
    if (length < 4 || length % 2 !== 0) throw new Malformed('a table has an invalid vtable');
    this.check(at, this.u16(layout + 2), 4);
    const found: Fields = {};
    (tables.get(name) as Field[]).forEach((field, slot) => {
      const offset = 4 + 2 * slot < length ? this.u16(layout + 4 + 2 * slot) : 0;
      found[field.name] = offset > 0 ? this.value(field.type, at + offset, depth) : absent(field.type);
    });
    return found;
  }

  root(name: string): Fields {
    return this.table(name, this.u32(0), 1);
  }
}

/** What a field has that is not there. */
function absent(type: string): Value {
  if (type === '[y') return new Uint8Array();
  if (type[0] === '[') return [];
  if (type[0] === '#') return ENUMS[type.slice(1)]?.[0];
  return { b: false, l: 0n, s: '' }[type] ?? (type[0] === '@' ? null : 0);
}

/** The fields of a payload. */
export function decode(name: string, payload: Uint8Array): Fields {
  return new Reader(payload).root(name);
}

class Writer {
  private data = new Uint8Array(256);
  private view = new DataView(this.data.buffer);
  private length = 0;

  /** Room for so many bytes, aligned. */
  private take(size: number, align: number): number {
    const at = Math.ceil(this.length / align) * align;
    this.length = at + size;
    if (this.length > this.data.length) {
      const larger = new Uint8Array(Math.max(this.length, this.data.length * 2));
      larger.set(this.data);
      this.data = larger;
      this.view = new DataView(larger.buffer);
    }
    return at;
  }

  private scalar(type: string, at: number, value: Value): void {
    switch (type[0]) {
      case 'h':
        return this.view.setUint16(at, value as number, true);
      case 'i':
        return this.view.setUint32(at, value as number, true);
      case 'l':
        return this.view.setBigUint64(at, BigInt(value as bigint), true);
      case '#': {
        const place = typeof value === 'number' ? value : (ENUMS[type.slice(1)] as string[]).indexOf(value as string);
        return this.view.setUint8(at, place);
      }
      default:
        return this.view.setUint8(at, Number(value));
    }
  }

  /** Writes what a field refers to; where it is. */
  private referred(type: string, value: Value): number {
    if (type[0] === '@') return this.table(type.slice(1), value as Fields);
    const raw = type === 's' ? bytes(value as string) : type === '[y' ? (value as Uint8Array) : undefined;
    if (raw) {
      const at = this.take(5 + raw.length, 4);
      this.view.setUint32(at, raw.length, true);
      this.data.set(raw, at + 4);
      return at;
    }
    const inner = type.slice(1);
    const all = value as Value[];
    const size = SIZES[inner[0] as string] ?? 4;
    // The items begin after the length, at a place of their own size.
    this.take(0, 4);
    if (size === 8 && this.length % 8 === 0) this.take(4, 4);
    const at = this.take(4 + all.length * size, 4);
    this.view.setUint32(at, all.length, true);
    for (const [place, one] of all.entries()) this.put(inner, at + 4 + place * size, one);
    return at;
  }

  private put(type: string, at: number, value: Value): void {
    if (SIZES[type[0] as string] !== undefined) return this.scalar(type, at, value);
    const referred = this.referred(type, value);
    this.view.setUint32(at, referred - at, true);
  }

  table(name: string, value: Fields): number {
    const fields = tables.get(name) as Field[];
    const there = fields
      .map((field, slot) => ({ slot, type: field.type, value: value[field.name], size: SIZES[field.type[0] as string] ?? 4 }))
      .filter((field) => field.value !== undefined && field.value !== null && !isDefault(field.type, field.value));
    const slots = Math.max(0, ...there.map((field) => field.slot + 1));
    const layout = this.take(4 + 2 * slots, 2);
    const at = this.take(4, 4);
    this.view.setInt32(at, at - layout, true);
    // Large ones first, so that few gaps are between them.
    const places = there.sort((one, other) => other.size - one.size).map((field) => ({ ...field, at: this.take(field.size, field.size) }));
    this.view.setUint16(layout, 4 + 2 * slots, true);
    this.view.setUint16(layout + 2, this.length - at, true);
    for (const field of places) {
      this.view.setUint16(layout + 4 + 2 * field.slot, field.at - at, true);
      this.put(field.type, field.at, field.value);
    }
    return at;
  }

  root(name: string, value: Fields): Uint8Array {
    const at = this.take(4, 4);
    const table = this.table(name, value);
    this.view.setUint32(at, table, true);
    return this.data.subarray(0, this.length);
  }
}

function isDefault(type: string, value: Value): boolean {
  const none = absent(type);
  return Array.isArray(value) || value instanceof Uint8Array ? value.length === 0 : value === none || (type === 'l' && BigInt(value as bigint) === 0n);
}

/** A payload with these fields; those that are left out have their defaults. */
export function encode(name: string, value: Fields): Uint8Array {
  return new Writer().root(name, value);
}
