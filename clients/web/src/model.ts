// The client's domain types: positions, entries and messages, with plain numbers instead of bigints where they fit.
import type { Qualities, Entry as WireEntry } from './wire/schema.ts';

/** A position in a channel's log. */
export interface Position {
  /** The incarnation of the log. */
  epoch: number;
  /** The sequence number; 0 is before the first entry. */
  seq: number;
}

/** The reason why a message has no content. */
export type Hole = 'none' | 'recalled' | 'deleted' | 'retention' | 'no_permission' | 'targeted' | 'unknown';

const HOLES: Hole[] = ['none', 'recalled', 'deleted', 'retention', 'no_permission', 'targeted'];

/** The type of an entry. */
export type Kind = 'message' | 'modification' | 'recall' | 'deletion' | 'expansion' | 'quoted' | 'unknown';

const KINDS: Kind[] = ['unknown', 'message', 'modification', 'recall', 'deletion', 'expansion', 'quoted'];

/** An entry of a log: a message, or a change to one. */
export interface Entry {
  seq: number;
  /** The server's timestamp, in Unix milliseconds. */
  at: number;
  kind: Kind;
  sender: string;
  /** The sender's number; 0 for the app itself. */
  senderNumber: bigint;
  /** The sender's idempotency key. */
  key: bigint;
  body: Uint8Array;
  /** For a change, the seq of the changed message; 0 for a message. */
  target: number;
  /** The seq of the message's last change; for a change, that of the previous one. */
  version: number;
  hole: Hole;
  /** Key-value extensions that members have set, such as reactions. */
  expansion: Map<string, string>;
  /** For a change to the extensions, the keys that no longer exist. */
  removed: string[];
  /** Whether the extensions are too large to be included. */
  expansionElsewhere: boolean;
  /** Message options; `null` for a plain message. */
  qualities: Qualities | null;
}

/** Converts an entry from its wire form. */
export function entry(wire: WireEntry): Entry {
  return {
    seq: Number(wire.seq),
    at: Number(wire.ts >> 16n),
    kind: KINDS[wire.kind] ?? 'unknown',
    sender: wire.sender,
    senderNumber: wire.sender_number,
    key: wire.client_message_id,
    body: wire.body,
    target: Number(wire.target),
    version: Number(wire.version),
    hole: HOLES[wire.hole] ?? 'unknown',
    expansion: new Map(wire.keys.map((key, place) => [key, wire.values[place] as string])),
    removed: wire.removed,
    expansionElsewhere: wire.keys_elsewhere,
    qualities: wire.qualities,
  };
}

const utf8 = new TextDecoder();

/** Decodes a body as UTF-8. Invalid bytes become replacement characters. */
export function text(body: Uint8Array): string {
  return utf8.decode(body);
}
