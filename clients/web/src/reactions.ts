// Reactions, encoded as key-value extensions (`expansion`) in the format that all throng clients share.
import { bytes } from './wire/flat.ts';

const KEY_BYTES_MAX = 32;
const DIGEST_CHARS = 10;
const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

/** Some characters that tell names apart (FNV-1a, 64 bits). */
function digest(name: string, chars: number): string {
  let hash = 0xcbf29ce484222325n;
  for (const byte of [...bytes(name), 0]) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return Array.from({ length: chars }, (_, place) => ALPHABET[Number((hash >> BigInt(place * 6)) & 63n)]).join('');
}

/** The extension key of a member's reaction. The reaction must be short, such as an emoji. */
export function reactionKey(reaction: string, member: string): string {
  const plain = `${reaction}/${member}`;
  if (bytes(plain).length <= KEY_BYTES_MAX && !member.startsWith('~')) return plain;
  return `${reaction}/~${digest(member, Math.min(DIGEST_CHARS, KEY_BYTES_MAX - bytes(reaction).length - 2))}`;
}

/** Counts each reaction, and reports whether the given member has set it. */
export function reactions(expansion: Map<string, string>, member: string): { reaction: string; count: number; isOwn: boolean }[] {
  const found = new Map<string, { reaction: string; count: number; isOwn: boolean }>();
  for (const key of expansion.keys()) {
    const end = key.indexOf('/');
    if (end < 1) continue;
    const reaction = key.slice(0, end);
    const known = found.get(reaction) ?? { reaction, count: 0, isOwn: false };
    known.count += 1;
    known.isOwn ||= key === reactionKey(reaction, member);
    found.set(reaction, known);
  }
  return [...found.values()];
}
