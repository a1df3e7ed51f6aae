// Serializes stored values as text: JSON with type tags, after a checksum. Installed apps hold this format, so it can only be extended.
import { measure } from './requests.ts';

/** Bounds the arguments of one call. */
const CHUNK = 4_096;

/** A file that React Native's `XMLHttpRequest` reads by its `uri`. It stands in for a `Blob`, which can neither hold bytes there nor outlive the process. */
export class UriFile {
  constructor(
    readonly uri: string,
    readonly name: string,
    readonly type: string,
    readonly size: number,
  ) {}

  /** The client recognizes a file by this method, but never calls it. */
  arrayBuffer(): Promise<ArrayBuffer> {
    return Promise.reject(new TypeError('read this file by its uri'));
  }

  /** After a failed upload, the client reads a slice to learn whether the file is intact. This one has no content, and rejects unless it is. */
  slice(): Pick<Blob, 'arrayBuffer'> {
    return {
      arrayBuffer: async () => {
        // Bytes cannot change, and a remote file is unreadable in any outage.
        const isLocal = !/^(data|https?):/i.test(this.uri);
        if (isLocal && (await measure(this.uri)) !== this.size) throw new Error('the file has another size');
        return new ArrayBuffer(0);
      },
    };
  }
}

export function toBase64(data: Uint8Array): string {
  let binary = '';
  for (let start = 0; start < data.length; start += CHUNK) binary += String.fromCharCode(...data.subarray(start, start + CHUNK));
  return btoa(binary);
}

const mapValues = (record: object, convert: (value: unknown) => unknown): object =>
  Object.fromEntries(Object.entries(record).map(([key, value]) => [key, convert(value)]));

/** Every array of the result begins with a tag, so no content can be mistaken for one. */
function tag(value: unknown): unknown {
  if (value === undefined) return ['undefined'];
  if (typeof value === 'bigint') return ['bigint', String(value)];
  if (typeof value === 'number' && !Number.isFinite(value)) return ['number', String(value)];
  if (value === null || typeof value !== 'object') return value;
  if (Array.isArray(value)) return ['array', Array.from(value, tag)];
  if (value instanceof Uint8Array) return ['bytes', toBase64(value)];
  if (value instanceof Map) return ['map', tag([...value])];
  if (value instanceof Set) return ['set', tag([...value])];
  if (value instanceof Date) return ['date', tag(value.getTime())];
  if (value instanceof UriFile) return ['file', { ...value }];
  return mapValues(value, tag);
}

const UNTAG: Record<string, (content: never) => unknown> = {
  undefined: () => undefined,
  bigint: (digits: string) => BigInt(digits),
  number: (digits: string) => Number(digits),
  array: (items: unknown[]) => items.map(untag),
  bytes: (base64: string) => Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)),
  map: (entries: unknown) => new Map(untag(entries) as [unknown, unknown][]),
  set: (items: unknown) => new Set(untag(items) as unknown[]),
  date: (time: unknown) => new Date(untag(time) as number),
  file: ({ uri, name, type, size }: UriFile) => new UriFile(uri, name, type, size),
};

function untag(value: unknown): unknown {
  if (!Array.isArray(value)) return value !== null && typeof value === 'object' ? mapValues(value, untag) : value;
  const convert = UNTAG[value[0]];
  if (!convert) throw new Error('unknown type tag');
  return convert(value[1] as never);
}

/** FNV-1a over UTF-16 code units, as eight hex digits. */
function checksum(text: string): string {
  let hash = 0x811c9dc5;
  for (let index = 0; index < text.length; index += 1) hash = Math.imul(hash ^ text.charCodeAt(index), 0x01000193);
  return (hash >>> 0).toString(16).padStart(8, '0');
}

export function encode(value: unknown): string {
  const json = JSON.stringify(tag(value));
  return checksum(json) + json;
}

/** Throws if the text is damaged. */
export function decode(text: string): unknown {
  const json = text.slice(8);
  if (checksum(json) !== text.slice(0, 8)) throw new Error('wrong checksum');
  return untag(JSON.parse(json));
}
