// A schema-driven FlatBuffers reader and writer. Payloads are untrusted, so every read is verified first.
import { bytes, isBytes, strictText, verify } from './encoding.ts';
import { ENUMS, TABLES } from './schema.ts';

type Fields = Record<string, unknown>;
/** A type is a letter for a scalar or a string, or `#` (enum), `@` (table) or `[` (vector) followed by the inner type. The default is a ulong. */
export type Field = [name: string, type?: string];

const DEPTH_MAX = 8;
const TABLES_MAX = 1024;
const SCALAR_SIZES: Record<string, number> = { b: 1, y: 1, h: 2, i: 4, l: 8, '#': 1 };

/** The size of a value within its table or vector. Any other than a scalar is an offset there. */
const sizeOf = (type: string): number => SCALAR_SIZES[type[0] as string] ?? 4;

const tables = new Map<string, Field[]>();
/** The names of the frame types, by number. */
export const names: string[] = [];

TABLES.forEach((text, isNested) => {
  text.split(';').forEach((line, kind) => {
    const [name, ...fields] = line.split(/\??,/) as [string, ...string[]];
    if (!isNested) names[kind] = name;
    tables.set(
      name,
      fields.map((field) => (field || 'request').split(':') as Field),
    );
  });
});

export const fieldsOf = (table: string): Field[] => tables.get(table) as Field[];

/** The value of a field that is left out. */
function absent(type: string): unknown {
  if (type === '[y') return new Uint8Array();
  if (type[0] === '[') return [];
  if (type[0] === '#') return ENUMS[type.slice(1)]?.[0];
  return { b: false, l: 0n, s: '' }[type] ?? (type[0] === '@' ? null : 0);
}

function isDefault(type: string, value: unknown): boolean {
  if (value === undefined || value === null) return true;
  if (Array.isArray(value) || value instanceof Uint8Array) return value.length === 0;
  return value === absent(type) || (type === 'l' && value === 0);
}

/** Throws unless a value has the type of its field. The writer would otherwise wrap it around, or produce a malformed payload. */
function ensureType(field: string, type: string, value: unknown): void {
  const [kind, inner] = [type[0], type.slice(1)];
  const ensure = (isValid: unknown, expected: string): void => {
    if (!isValid) throw new Error(`${field} must be ${expected}`);
  };
  if (kind === 's') ensure(typeof value === 'string', 'a string');
  else if (kind === '@') ensure(value && typeof value === 'object', 'an object');
  else if (kind === '#' && typeof value !== 'number') ensure(ENUMS[inner]?.includes(value as string), `one of ${ENUMS[inner]}`);
  else if (kind === '[') {
    if (inner === 'y' && isBytes(value)) return;
    ensure(Array.isArray(value), inner === 'y' ? 'a Uint8Array' : 'an array');
    for (const item of value as unknown[]) ensureType(`each item of ${field}`, inner, item);
  } else if (kind === 'b') ensure(typeof value === 'boolean' || value === 0 || value === 1, 'a boolean');
  else {
    const bits = 8 * sizeOf(type);
    ensure(typeof value !== 'object' && /^\d+$/.test(String(value)) && BigInt(value as number) < 2 ** bits, `an unsigned integer of ${bits} bits`);
  }
}

/** The fields of a payload. Throws if it is malformed. */
export function decode(root: string, payload: Uint8Array): Fields {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.length);
  let count = 0;
  const checked = (offset: number, size: number, align = size): number => {
    verify(offset % align === 0 && offset >= 0 && offset + size <= payload.length);
    return offset;
  };
  const u16 = (offset: number): number => view.getUint16(checked(offset, 2), true);
  const u32 = (offset: number): number => view.getUint32(checked(offset, 4), true);

  const table = (name: string, position: number, depth: number): Fields => {
    count += 1;
    const vtable = position - view.getInt32(checked(position, 4), true);
    const length = u16(vtable);
    verify(depth <= DEPTH_MAX && count <= TABLES_MAX && length >= 4 && length % 2 === 0);
    checked(vtable, length, 2);
    checked(position, u16(vtable + 2), 4);
    const fields: Fields = {};
    (tables.get(name) as Field[]).forEach(([field, type = 'l'], slot) => {
      const offset = 4 + 2 * slot < length ? u16(vtable + 4 + 2 * slot) : 0;
      fields[field] = offset > 0 ? read(type, position + offset, depth) : absent(type);
    });
    return fields;
  };

  const read = (type: string, offset: number, depth: number): unknown => {
    const kind = type[0];
    const inner = type.slice(1);
    const size = sizeOf(type);
    if (kind === 'h') return u16(offset);
    if (kind === 'i') return u32(offset);
    if (kind === 'l') return view.getBigUint64(checked(offset, 8), true);
    if (size === 1) {
      const byte = view.getUint8(checked(offset, 1));
      return kind === 'b' ? byte > 0 : (ENUMS[inner]?.[byte] ?? byte);
    }
    const target = offset + u32(offset);
    if (kind === '@') return table(inner, target, depth + 1);
    const length = u32(target);
    const start = target + 4;
    if (kind === 's') {
      verify(payload[start + length] === 0);
      return strictText(payload.subarray(start, start + length));
    }
    const step = sizeOf(inner);
    checked(start, length * step, step);
    return inner === 'y' ? payload.slice(start, start + length) : Array.from({ length }, (_, index) => read(inner, start + index * step, depth));
  };

  return table(root, u32(0), 1);
}

/** A payload with these fields; those that are left out have their defaults. Throws if one has the wrong type. */
export function encode(root: string, fields: Fields): Uint8Array {
  let payload = new Uint8Array(256);
  let view = new DataView(payload.buffer);
  let length = 0;

  /** Allocates aligned space, which may replace `payload` and `view`. */
  const reserve = (size: number, align = 4): number => {
    const offset = Math.ceil(length / align) * align;
    length = offset + size;
    if (length > payload.length) {
      const larger = new Uint8Array(Math.max(length, payload.length * 2));
      larger.set(payload);
      payload = larger;
      view = new DataView(payload.buffer);
    }
    return offset;
  };

  const table = (name: string, values: Fields): number => {
    const present = (tables.get(name) as Field[])
      .map(([field, type = 'l'], slot) => ({ field, slot, type, value: values[field], size: sizeOf(type) }))
      .filter(({ type, value }) => !isDefault(type, value));
    for (const { field, type, value } of present) ensureType(field, type, value);
    const vtableSize = Math.max(4, ...present.map(({ slot }) => 6 + 2 * slot));
    const vtable = reserve(vtableSize, 2);
    const offset = reserve(4);
    // Largest first, to minimize padding.
    const laidOut = present.sort((a, b) => b.size - a.size).map((field) => ({ ...field, at: reserve(field.size, field.size) }));
    write('i', offset, offset - vtable);
    write('h', vtable, vtableSize);
    write('h', vtable + 2, length - offset);
    for (const field of laidOut) {
      write('h', vtable + 4 + 2 * field.slot, field.at - offset);
      write(field.type, field.at, field.value);
    }
    return offset;
  };

  const vector = (inner: string, items: unknown[] | Uint8Array): number => {
    const step = sizeOf(inner);
    const isRaw = inner === 'y';
    // The items follow the length, and are aligned to their own size.
    if (step === 8 && reserve(0) % 8 === 0) reserve(4);
    // A string is terminated.
    const offset = reserve(4 + items.length * step + Number(isRaw));
    write('i', offset, items.length);
    if (isRaw) payload.set(items as Uint8Array, offset + 4);
    else for (const [index, item] of items.entries()) write(inner, offset + 4 + index * step, item);
    return offset;
  };

  const write = (type: string, offset: number, value: unknown): void => {
    const kind = type[0];
    const inner = type.slice(1);
    const size = sizeOf(type);
    if (kind === 'h') return view.setUint16(offset, value as number, true);
    if (kind === 'i') return view.setUint32(offset, value as number, true);
    if (kind === 'l') return view.setBigUint64(offset, BigInt(value as bigint), true);
    if (size === 1) return view.setUint8(offset, kind === '#' && typeof value !== 'number' ? (ENUMS[inner] as unknown[]).indexOf(value) : Number(value));
    const target = kind === '@' ? table(inner, value as Fields) : kind === 's' ? vector('y', bytes(value as string)) : vector(inner, value as unknown[]);
    write('i', offset, target - offset);
  };

  write(`@${root}`, reserve(4), fields);
  return payload.subarray(0, length);
}
