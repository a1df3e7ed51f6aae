// The client's domain types: positions, entries and messages, with plain numbers instead of bigints where they fit.
import { serializable } from './json.ts';
import { type Reaction, reactionsOf } from './reactions.ts';
import { bytes, text } from './wire/encoding.ts';
import type { Qualities, Attachment as WireAttachment, Entry as WireEntry } from './wire/schema.ts';

/** A position in a channel's log. */
export interface Position {
  /** The incarnation of the log. */
  epoch: number;
  /** The sequence number; 0 is before the first entry. */
  seq: number;
}

/** A channel's address. */
export interface ChannelId {
  group: string;
  channel: string;
}

/** A channel's address as the key of a map. */
export const keyOf = ({ group, channel }: ChannelId): string => `${group}\n${channel}`;

/** The content of a message or a signal. A string is sent as UTF-8. */
export type Body = string | Uint8Array;

/** The mentions of a message. */
export interface Mentions {
  /** Whether it mentions every member. */
  all: boolean;
  roles: string[];
  userGroups: string[];
  users: string[];
}

/** A reference to a quoted message. */
export interface Quote extends Position {
  /** Set if the message is in another channel of the group. */
  channel?: string;
}

/** The reason why a message has no content. */
export type Hole = 'none' | 'recalled' | 'deleted' | 'retention' | 'no_permission' | 'targeted' | 'unknown';

const HOLES: Hole[] = ['none', 'recalled', 'deleted', 'retention', 'no_permission', 'targeted'];

/** The type of an entry. */
export type Kind = 'message' | 'modification' | 'recall' | 'deletion' | 'expansion' | 'quoted' | 'unknown';

const KINDS: Kind[] = ['unknown', 'message', 'modification', 'recall', 'deletion', 'expansion', 'quoted'];

/** A reaction with its number of reactors. */
export interface ReactionCount {
  reaction: string;
  count: number;
}

/** The replies to a message, without recalled and deleted ones. */
export interface ThreadSummary {
  count: number;
  /** The seq of the last reply. */
  last: number;
  /** Its time, in Unix milliseconds. */
  lastMs: number;
}

/** A file of a message. The cluster vouches for `size` and `mediaType` as those of the upload; it does not inspect the content. */
export interface Attachment {
  /** The id of the upload. */
  id: bigint;
  /** Readers receive it without directories, control characters and bidirectional marks. */
  name: string;
  mediaType: string;
  /** In bytes. */
  size: number;
  /** In pixels, as displayed. */
  width?: number | undefined;
  height?: number | undefined;
  durationMs?: number | undefined;
  /** The id of another upload with a small picture of this file. */
  thumbnail?: bigint | undefined;
}

/** The part of a message that the cluster owns. */
export interface Annotations {
  /** The time of the last edit, in Unix milliseconds; 0 for none. */
  editedMs: number;
  /** The published counts, in the order of first use. {@link Channel.reactions} adds the user's own state. */
  reactions: ReactionCount[];
  /** The number of changes to the reactions that the counts include. */
  revision: number;
  /** The revision at which a moderator last cleared a reaction; 0 for none. */
  cleared: number;
  /** For a reply: the seq of its thread's root. */
  threadRoot?: number;
  /** For the root of a thread: the published summary of its replies. A recalled or deleted root keeps it. */
  replies?: ThreadSummary;
  /** If the message is pinned: since when, in Unix milliseconds. */
  pinnedMs?: number;
  /** The message's files, if it has any. They never change. */
  attachments?: Attachment[];
}

/** An entry of a log: a message, or a change to one. It never changes; a view replaces a changed message with a new object. */
export interface Entry extends StoredEntry {
  position: Position;
  /** The server's timestamp. */
  time: Date;
  /** The sender's idempotency key: {@link SendOptions.id}. */
  id: bigint;
  /** The body, decoded as UTF-8. */
  text: string;
  /** The app-defined type of the body; empty if there is none. */
  contentType: string;
  quote: Quote | undefined;
  mentions: Mentions;
  /** The only users, beside the sender, who can read it; empty for everybody. */
  targets: string[];
  /** Whether it does not count as unread. */
  uncounted: boolean;
  lowPriority: boolean;
  /** The reactions that are stored as keys in `expansion`. The others are in `annotations`. */
  reactions: Reaction[];
}

/** The fields of an {@link Entry} that a store holds. The others are derived from them. */
export interface StoredEntry {
  seq: number;
  /** The server's timestamp, in Unix milliseconds. */
  at: number;
  kind: Kind;
  sender: string;
  /** The sender's number; 0 for the app itself. */
  senderNumber: bigint;
  /** The same as `id`. */
  key: bigint;
  body: Uint8Array;
  /** For a change, the seq of the changed message; 0 for a message. */
  target: number;
  /** The seq of the message's last change; for a change, that of the previous one. */
  version: number;
  /** Why the message is gone or unreadable; `'none'` if it is not. */
  hole: Hole;
  /** Key-value extensions that members have set. */
  expansion: Map<string, string>;
  /** For a change to the extensions, the keys that no longer exist. */
  removed: string[];
  /** Whether the extensions are too large to be included, so that `expansion` is incomplete. {@link Client.expansion} reads them. */
  expansionElsewhere: boolean;
  /** The message options as on the wire; `null` for a plain message. */
  qualities: Qualities | null;
  /** Absent if they are empty. An edit or a publication has the complete annotations of its message. */
  annotations?: Annotations | undefined;
}

/** Whether an entry only publishes new annotations of its message. */
export const isPublication = ({ kind, hole, expansion, removed }: StoredEntry): boolean =>
  kind === 'expansion' && hole === 'none' && expansion.size + removed.length === 0;

/** Whether a message has lost its content for good. */
export const isGone = (entry: StoredEntry): boolean => entry.hole !== 'none' && entry.hole !== 'no_permission';

/** Whether a message stays out of the channel's view. A removed reply has lost its root, so that includes uncounted placeholders without replies. */
export const isOnlyInThread = ({ uncounted, hole, annotations }: Entry): boolean =>
  uncounted && (hole === 'none' ? annotations?.threadRoot !== undefined : !annotations?.replies);

/** Whether a message has something to show: content, or the replies of a removed root. */
export const isShown = (entry: Entry): boolean => !isGone(entry) || entry.annotations?.replies !== undefined;

export const DEFAULT_QUALITIES: Qualities = {
  content_type: '',
  quote: null,
  mention_all: false,
  mentioned_roles: [],
  mentioned_user_groups: [],
  mentioned_users: [],
  uncounted: false,
  targets: [],
  priority: 0,
};

/** Completes message options; `null` if they all have their defaults. */
export function qualitiesOf(fields: Partial<Qualities>): Qualities | null {
  const all = { ...DEFAULT_QUALITIES, ...fields };
  return Object.values(all).some((value) => (Array.isArray(value) ? value.length > 0 : value)) ? all : null;
}

/** Adds the derived fields to an entry of the log `epoch`. */
export function derive(stored: StoredEntry, epoch: number): Entry {
  const options = stored.qualities ?? DEFAULT_QUALITIES;
  const { quote } = options;
  return serializable({
    ...stored,
    position: { epoch, seq: stored.seq },
    time: new Date(stored.at),
    id: stored.key,
    text: text(stored.body),
    contentType: options.content_type,
    quote: quote ? { epoch: quote.epoch, seq: Number(quote.seq), ...(quote.channel && { channel: quote.channel }) } : undefined,
    mentions: { all: options.mention_all, roles: options.mentioned_roles, userGroups: options.mentioned_user_groups, users: options.mentioned_users },
    targets: options.targets,
    uncounted: options.uncounted,
    lowPriority: options.priority > 0,
    reactions: reactionsOf(stored.expansion),
  });
}

/** The inverse of `derive`. */
export function storedOf({
  position,
  time,
  id,
  text,
  contentType,
  quote,
  mentions,
  targets,
  uncounted,
  lowPriority,
  reactions,
  ...stored
}: Entry): StoredEntry {
  return stored;
}

/** Converts the entries of a page or a delivery. */
export const entriesOf = ({ epoch, entries }: { epoch: number; entries: WireEntry[] }): Entry[] => entries.map((wire) => derive(fromWire(wire), epoch));

export const bodyOf = (body: Body): Uint8Array => (typeof body === 'string' ? bytes(body) : body);

/** Omits the fields that have their defaults on the wire. */
export const withoutDefaults = <T extends object>(fields: T): Partial<T> =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value)) as Partial<T>;

export function attachmentOf({ id, name, media_type, size, width, height, duration_ms, thumbnail }: WireAttachment): Attachment {
  return { id, name, mediaType: media_type, size: Number(size), ...withoutDefaults({ width, height, durationMs: Number(duration_ms), thumbnail }) };
}

function annotationsOf(wire: Required<WireEntry>): Annotations | undefined {
  const { edited_ms, reactions, reaction_counts, reactions_revision, reactions_cleared, thread_root, replies, pinned_ms, attachments } = wire;
  if (!(edited_ms || reactions_revision || reactions_cleared || thread_root || replies || pinned_ms || reactions.length + attachments.length > 0))
    return undefined;
  const counts = reactions.map((reaction, index) => ({ reaction, count: Number(reaction_counts[index]) }));
  const all: Annotations = { editedMs: Number(edited_ms), reactions: counts, revision: Number(reactions_revision), cleared: Number(reactions_cleared) };
  if (thread_root) all.threadRoot = Number(thread_root);
  if (replies) all.replies = { count: Number(replies), last: Number(wire.last_reply), lastMs: Number(wire.last_reply_ms) };
  if (pinned_ms) all.pinnedMs = Number(pinned_ms);
  if (attachments.length > 0) all.attachments = attachments.map(attachmentOf);
  return all;
}

function fromWire(wire: WireEntry): StoredEntry {
  const annotations = annotationsOf(wire as Required<WireEntry>);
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
    expansion: new Map(wire.keys.map((key, index) => [key, wire.values[index] as string])),
    removed: wire.removed,
    expansionElsewhere: wire.keys_elsewhere,
    qualities: wire.qualities,
    ...(annotations && { annotations }),
  };
}
