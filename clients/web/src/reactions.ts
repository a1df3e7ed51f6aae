// Reactions, encoded as key-value extensions (`expansion`) in the format that all throng clients share.
import { bytes } from './wire/flat.ts';

const KEY_BYTES_MAX = 32;
const DIGEST_CHARS = 10;
/** A longer reaction would leave less than six characters of a key for the member. */
const REACTION_BYTES_MAX = 24;
const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

/** One reaction to a message. */
export interface Reaction {
  reaction: string;
  count: number;
  /** The users that its keys name. A name that is too long for a key appears as `~` and a hash; {@link reactions} recognises the user's own. */
  users: string[];
}

/** A short hash of some texts (FNV-1a, 64 bits). */
function digest(texts: string[], chars: number): string {
  let hash = 0xcbf29ce484222325n;
  for (const byte of texts.flatMap((one) => [...bytes(one), 0])) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100000001b3n);
  return Array.from({ length: chars }, (_, place) => ALPHABET[Number((hash >> BigInt(place * 6)) & 63n)]).join('');
}

/** The value of a reaction's key: empty, unless the reaction is too long for a key or contains its separator. */
export const reactionValue = (reaction: string): string => (bytes(reaction).length > REACTION_BYTES_MAX || reaction.includes('/') ? reaction : '');

/** The extension key of a member's reaction. */
export function reactionKey(reaction: string, member: string): string {
  if (reactionValue(reaction)) return `/~${digest([reaction, member], DIGEST_CHARS)}`;
  const plain = `${reaction}/${member}`;
  if (bytes(plain).length <= KEY_BYTES_MAX && !member.startsWith('~')) return plain;
  return `${reaction}/~${digest([member], Math.min(DIGEST_CHARS, KEY_BYTES_MAX - bytes(reaction).length - 2))}`;
}

/** The reactions among a message's keys. */
export function reactionsOf(expansion: Map<string, string>): Reaction[] {
  const found = new Map<string, string[]>();
  for (const [key, value] of expansion) {
    const end = key.indexOf('/');
    const reaction = key.startsWith('/~') ? value : key.slice(0, Math.max(0, end));
    if (!reaction) continue;
    const users = found.get(reaction) ?? [];
    users.push(key.slice(end + 1));
    found.set(reaction, users);
  }
  return [...found].map(([reaction, users]) => ({ reaction, count: users.length, users }));
}

/** Counts each reaction, and reports whether the given member has set it. */
export function reactions(expansion: Map<string, string>, member: string): { reaction: string; count: number; isOwn: boolean }[] {
  return reactionsOf(expansion).map(({ reaction, count }) => ({ reaction, count, isOwn: expansion.has(reactionKey(reaction, member)) }));
}
