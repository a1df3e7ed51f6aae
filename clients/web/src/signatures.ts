// The parameters of the public methods, with the protocol's limits. A call that fails here has neither sent nor stored anything.
import {
  array,
  type Check,
  type Checks,
  callback,
  date,
  ensure,
  ensureKeys,
  flag,
  identifier,
  integer,
  isInteger,
  isRecord,
  isText,
  must,
  name,
  oneOf,
  optional,
  record,
  type Signatures,
  text,
  warn,
} from './arguments.ts';
import type { Channel } from './channel.ts';
import type { Client } from './client.ts';
import type { GroupChannel } from './groups.ts';
import { SEQS_MAX } from './history.ts';
import type { ListedChannel } from './list.ts';
import type { Mentions } from './model.ts';
import { REPORT_REASONS } from './moderation.ts';
import type { Outgoing } from './store.ts';
import { WINDOW_MIN } from './timeline.ts';
import { ATTACHMENTS_MAX, FILE_NAME_BYTES_MAX, isMediaType, isReaction, SEARCH_CURSOR_BYTES_MAX, SEARCH_HITS_MAX } from './wire/checks.ts';
import { isBytes } from './wire/encoding.ts';
import { fieldsOf } from './wire/flat.ts';
import { TABLES } from './wire/schema.ts';
import type { EnqueueOptions, SendOptions } from './writes.ts';

/** The methods that return a promise. A new one does not compile without a signature. */
type AsyncMethod<T> = { [Name in keyof T]: T[Name] extends (...args: never[]) => Promise<unknown> ? Name : never }[keyof T] & string;

const EPOCH_MAX = 2 ** 32 - 1;
const MENTIONS_MAX = 100;
const RECIPIENTS_MAX = 300;
const KEYS_MAX = 20;
const REASONS_MAX = 20;
const KEY_BYTES_MAX = 32;
const VALUE_BYTES_MAX = 4_096;
const DELETE_MESSAGES_S_MAX = 86_400;
const INVITATION_LIFETIME_MS_MAX = 365 * 86_400_000;
const READS = /^(Read|Find|Query|History|Sync|Changes|Search)/;
const EVENTS = ['state', 'rateLimits', 'list', 'signal', 'outgoing', 'dropped', 'profiles', 'warning'];

// The SDK's own types are assignable to those of some arguments. Their other keys cause no warning there.
const SEND_KEYS: (keyof SendOptions)[] = [
  'id',
  'contentType',
  'quote',
  'targets',
  'uncounted',
  'lowPriority',
  'expansion',
  'pushText',
  'silent',
  'thread',
  'alsoInChannel',
  'attachments',
];
const OUTGOING_KEYS: (keyof Outgoing)[] = [
  'group',
  'channel',
  'order',
  'key',
  'firstAttemptMs',
  'body',
  'groupMentions',
  'refused',
  'code',
  'isTooOld',
  'blobs',
  'progress',
];
const ROW_KEYS: (keyof ListedChannel | keyof GroupChannel)[] = [
  ...(['group', 'groupTitle', 'peer', 'channel', 'private', 'archived', 'isDefault', 'pinned', 'hidden', 'draft', 'stale', 'unconfirmed', 'last'] as const),
  ...(['epoch', 'head', 'oldest', 'read', 'counted', 'generation', 'unread', 'mentions', 'named', 'badge', 'level', 'rule', 'until'] as const),
];

/** For an argument that the method checks while it converts it. */
const converted: Check = (value) => value;
const [epoch, seq, seqOrZero] = [integer(1, EPOCH_MAX), integer(1), integer(0)];
const contentType = text(64);
const reason = text(512);
const code = text(64);
const body = must('a string or a Uint8Array', (value) => isText(value) || isBytes(value));
const reaction = identifier(VALUE_BYTES_MAX);

/** A negative id stands for its two's complement. */
const id: Check = (value, field) => {
  ensure(isInteger(value, -(2 ** 63), 2 ** 64) && value < 2 ** 64, field, 'a 64-bit integer');
  return BigInt.asUintN(64, BigInt(value));
};

/** Copies a position without any other keys that it has. */
const positionFrom =
  (epochMin: number, seqMin: number): ((value: Parameters<Check>[0], field: string) => object) =>
  (value, field) => {
    const isValid = isInteger(value?.epoch, epochMin, EPOCH_MAX) && isInteger(value.seq, seqMin);
    ensure(isValid, field, `{epoch, seq}, such as message.position, with integers from ${epochMin} and ${seqMin}`);
    return { epoch: Number(value.epoch), seq: Number(value.seq) };
  };
const [position, target] = [positionFrom(0, 0), positionFrom(1, 1)];
const orDate =
  (check: Check): Check =>
  (value, field) =>
    (value instanceof Date ? date : check)(value, field);

const until = orDate(must('a Date or milliseconds', (value) => typeof value === 'number' && Math.abs(value) < 2 ** 63));

const mentionKeys = record({ all: flag, roles: array(name), userGroups: array(name), users: array(name) });
const mentions: Check = (value, field) => {
  const all = (isRecord(value) ? mentionKeys(value, field) : { users: array(name)(value, field) }) as Partial<Mentions>;
  ensure([all.users, all.roles, all.userGroups].flatMap((names) => names ?? []).length <= MENTIONS_MAX, field, `at most ${MENTIONS_MAX} names`);
  return all;
};

const extensions =
  (keysMin: number, check: Check): Check =>
  (value, field) => {
    const all = isRecord(value) ? Object.entries(value) : undefined;
    ensure(isInteger(all?.length, keysMin, KEYS_MAX), field, `an object with ${keysMin} to ${KEYS_MAX} keys`);
    return Object.fromEntries(all?.map(([key, item]) => [identifier(KEY_BYTES_MAX)(key, `a key of ${field}`), check(item, `${field}.${key}`)]) ?? []);
  };
/** Only `undefined` removes a key. */
const keys = extensions(1, (value, field) => (value === undefined ? value : text(VALUE_BYTES_MAX)(value, field)));

const signal = must('an AbortSignal', (value) => typeof value.throwIfAborted === 'function');
/** Programs share one `{ signal, limit }` between calls. */
const optionsWith = (checks: Checks, strict?: Checks, ignored: string[] = []): Check => optional(record({ ...checks, signal }, strict, ['limit', ...ignored]));
const options = optionsWith({});
/** A read without pages also takes the options of a paged one. A write does not, since they would seem to restrict it. */
const readOptions = optionsWith({}, {}, ['before', 'after', 'cursor']);
/** As a callback of `map`, a bound method gets an index in place of its options. */
const bound =
  (check: Check): Check =>
  (value, field) =>
    typeof value === 'number' ? undefined : check(value, field);
const boundOptions = bound(options);
const withRule =
  (check: Check, expected: string, isValid: (value: Parameters<Check>[0]) => boolean): Check =>
  (value, field) =>
    must(expected, isValid)(check(value, field), field);

const fileId = withRule(id, 'other than 0', Boolean);
const fileName = text(FILE_NAME_BYTES_MAX);
const mediaType = must('type/subtype, in at most 127 bytes of ASCII', (value) => isText(value) && isMediaType(value));
const pixels = integer(0, 2 ** 32 - 1);
const attachment = withRule(
  record({ id: fileId, name: fileName, mediaType, size: integer(1), width: pixels, height: pixels, durationMs: integer(0), thumbnail: id }),
  'a result of upload',
  (value) => ['id', 'name', 'mediaType', 'size'].every((key) => key in value),
);
const file = must('a Blob that is not empty', (value) => typeof value?.arrayBuffer === 'function' && value.size > 0);

const sendOptions = withRule(
  optionsWith(
    {
      ...{
        id,
        contentType,
        mentions,
        uncounted: flag,
        lowPriority: flag,
        silent: flag,
        thread: target,
        alsoInChannel: flag,
        attachments: array(attachment, ATTACHMENTS_MAX),
        pushText: text(1_024),
        expansion: extensions(0, text(VALUE_BYTES_MAX)),
      },
      quote: (value, field) => ({ ...target(value, field), channel: value.channel ? name(value.channel, 'quote.channel') : undefined }),
    },
    // `null` must not turn a targeted message into one for everybody.
    { targets: array(name, RECIPIENTS_MAX) },
    OUTGOING_KEYS,
  ),
  'without mentions of all, roles or user groups if there are targets',
  ({ targets, mentions }: SendOptions & { mentions?: Partial<Mentions> } = {}) =>
    !(targets?.length && (mentions?.all || mentions?.roles?.length || mentions?.userGroups?.length)),
);
const localFile = withRule(
  record({ file, thumbnail: file, name: fileName, mediaType, width: pixels, height: pixels, durationMs: integer(0) }),
  'an object with a file',
  (value) => 'file' in value,
);
const enqueueOptions: Check = (value, field) => {
  if (!isRecord(value)) return sendOptions(value, field);
  const { files, ...rest } = value;
  const checked = sendOptions(rest, field) as EnqueueOptions;
  const queued = array(localFile)(files ?? [], 'files') as unknown[];
  ensure(queued.length + (checked.attachments?.length ?? 0) <= ATTACHMENTS_MAX, 'files', `at most ${ATTACHMENTS_MAX}, with the attachments`);
  return { ...checked, files: queued };
};
const modifyOptions = optionsWith({ mentions }, {}, [...SEND_KEYS, ...OUTGOING_KEYS]);
const limit = integer(0, SEQS_MAX);
const pagingWith = (checks: Checks): Check =>
  withRule(optionsWith(checks), 'with before or after, not both', (value) => value?.before === undefined || value.after === undefined);
const historyOptions = pagingWith({ before: orDate(seqOrZero), after: orDate(seqOrZero), limit, skipPublications: flag, skipReplies: flag, skipRemoved: flag });
const indexOptions = pagingWith({ before: seqOrZero, after: seqOrZero, limit });
const mentionOptions = optionsWith({ cursor: text(16_384), limit: integer(0, 50) });
const searchQuery = record({
  ...{ text: text(256), channels: array(name, 50), sender: name, since: date, until: date, hasAttachment: flag },
  ...{ cursor: text(SEARCH_CURSOR_BYTES_MAX), limit: integer(0, SEARCH_HITS_MAX), signal },
});
/** An unknown key is refused: without a misspelt `from`, the stream would skip messages. */
const inboxOptions = optional((value, field) => {
  ensureKeys(field, value, ['from', 'signal'], ensure, ['limit']);
  return optionsWith({ from: converted })(value, field);
});
/** An unknown key is refused: without a misspelt limit, a code would admit anybody for a week. */
const invitationOptions = optional((value, field) => {
  ensureKeys(field, value, ['lifetimeMs', 'usesMax', 'signal']);
  return optionsWith({ lifetimeMs: integer(1, INVITATION_LIFETIME_MS_MAX), usesMax: integer(1, 2 ** 32 - 1) })(value, field);
});
/** Ignoring such a key would create an open group. */
const groupOptions = optional((value, field) => {
  ensure(value.private === undefined && value.policy === undefined, field, 'without private and policy: the key is closed');
  return optionsWith({}, { closed: flag })(value, field);
});
const loadOptions = optionsWith({ gap: must('one of gaps', ({ from, to }) => isInteger(from, 1) && isInteger(to, 1)) });
const start: Check = (value, field) => (typeof value === 'string' ? oneOf(['head', 'first', 'stored']) : orDate(position))(value, field);
/** An empty name stands for none, as on the wire. */
const anyChannel: Check = optional((value, field) => (value === '' ? value : name(value, field)));

/** In an update, `null` clears a field. Line separators and bidirectional overrides would let one name imitate another. */
const profileField = (bytesMax: number, expected: string, pattern: RegExp): Check => {
  const check = withRule(text(bytesMax), expected, (value) => pattern.test(value));
  return (value, field) => check(value ?? '', field);
};
const line = profileField(256, 'one line without control characters', /^[^\p{Cc}\u2028-\u202e\u2066-\u2069]*$/u);
const avatarUrl = profileField(1_024, 'an http:// or https:// URL', /^(https?:\/\/[^\p{Cc}\p{White_Space}\u202a-\u202e\u2066-\u2069]+)?$/u);
const topic = profileField(1_024, 'without control characters other than \\n and \\t', /^([\n\t]|[^\p{Cc}\u2028-\u202e\u2066-\u2069])*$/u);
/** With `user`, so that a profile that was read is a valid update. */
const profileUpdate = record({ user: converted }, { displayName: line, avatarUrl, data: (value, field) => text(1_024)(value ?? '', field) });
/** Only a whole row may have other keys: a `private` or a `channel` alone is meant to have an effect. */
const headingUpdate: Check = (value, field) => record({}, { title: line, topic }, value?.channel && 'private' in value ? ROW_KEYS : [])(value, field);

const reactionName = withRule(name, 'more than spaces and variation selectors', isReaction);
const reactorCursor = must('the next of a page', (value) => isText(value) && /^\d*$/.test(value));

const shown: Check = (value, field) => {
  array(
    (other, item) =>
      other?.message && [
        name(other.message.group, `${item}.group`),
        name(other.message.channel, `${item}.channel`),
        target(other.message.position, `${item}.position`),
      ],
    300,
  )(value, field);
  return value;
};
/** The fields of a `ListRead`, which go straight into the list. */
const read: Check = (value, field) => {
  const checks = { group: name, channel: name, epoch: integer(0, EPOCH_MAX), seq: seqOrZero, generation: integer(0, EPOCH_MAX) };
  return { stored: value.stored, ...Object.fromEntries(Object.entries(checks).map(([key, check]) => [key, check(value[key], `${field}.${key}`)])) };
};
const request = must('the name of a request', (value) => (TABLES[0].match(/\w+(?=\?)/g) as string[]).includes(value));
const deadline = must('a number of milliseconds', (value) => typeof value === 'number' && !Number.isNaN(value));

/** Warns if a table, or one within it, has an unknown field. The encoder checks the types. */
function ensureFields(field: string, value: Record<string, unknown>, table: string): void {
  const fields = fieldsOf(table);
  ensureKeys(
    field,
    value,
    fields.map(([key]) => key),
    warn,
  );
  for (const [key, type] of fields) {
    const inner = type?.split('@')[1];
    if (inner) for (const item of [value[key]].flat()) if (item != null) ensureFields(key, item as typeof value, inner);
  }
}

const GROUP = { group: name };
const CHANNEL = { group: name, channel: name };
const MESSAGE = { ...CHANNEL, target };
const REACTION = { ...MESSAGE, reaction: reactionName, options };
const USER = { user: name, options };
/** A view reports an invalid name in its `error`, because components open views while they render. */
const VIEW = { group: text(), channel: text() };
const LISTENER = { listener: callback };

/** The end of a range that starts at the third argument. */
const rangeOf =
  (length?: number) =>
  (args: unknown[]): Checks => {
    const to: Check = (value, field) => {
      const first = (args[2] as { seq: number }).seq;
      return integer(first, length && first + length - 1)(value, field);
    };
    return { ...CHANNEL, from: target, to, since: seqOrZero, options };
  };

export const clientOptions = record({
  ...{ addresses: converted, token: converted, device: name, storeName: text() },
  store: must('a Store, such as memoryStore()', (value) => ['get', 'set', 'outgoing', 'put', 'remove'].every((method) => typeof value[method] === 'function')),
  worker: must('a Worker', (value) => typeof value.postMessage === 'function'),
  ca: must('the text of a PEM file', (value) => isText(value) || isBytes(value)),
});

export const CLIENT_THROWING: Signatures = {
  on: ([event]) => ({ name: event === 'InboxNews' ? converted : oneOf(EVENTS), ...LISTENER }),
  subscribe: (args) =>
    args[4]
      ? {
          ...CHANNEL,
          from: optional(position),
          skips: optional(must('a number from 0', (value) => typeof value === 'number' && value >= 0)),
          follower: must('a Follower', ({ told }) => typeof told === 'function'),
        }
      : {},
  follow: { ...CHANNEL, from: optional(position), options },
  chat: { ...VIEW, options: optional(record({ allowSkip: flag, hideReplies: flag, window: integer(WINDOW_MIN) })) },
  threadView: { ...VIEW, root: target },
  pinsView: VIEW,
  liveReceipts: CHANNEL,
  supports: { request },
  channel: VIEW,
  typing: CHANNEL,
  hasRead: ([first]) => (isRecord(first) ? { read } : { ...CHANNEL, position }),
  signals: { options },
  channelList: { options },
  profileChanges: { options },
  setActive: { isActive: flag },
};

export const CLIENT_REJECTING: Signatures<Exclude<AsyncMethod<Client>, 'requestInOrder' | 'attempt'> | 'subscribe'> = {
  opened: { options },
  // `null` must not turn a closed group into an open one.
  createGroup: { ...GROUP, options: bound(groupOptions) },
  createChannel: { ...CHANNEL, options: boundOptions },
  join: { ...GROUP, options: boundOptions },
  leave: { ...GROUP, options: boundOptions },
  groups: { options: readOptions },
  groupChannels: { ...GROUP, options: readOptions },
  channelsOf: { ...GROUP, options: readOptions },
  setJoinPolicy: { ...GROUP, closed: flag, options },
  joinPolicy: { ...GROUP, options: readOptions },
  handOver: { ...GROUP, ...USER },
  createInvitation: { ...GROUP, options: invitationOptions },
  invitations: { ...GROUP, options: readOptions },
  revokeInvitation: { ...GROUP, code, options },
  previewInvitation: { ...GROUP, code, options: readOptions },
  acceptInvitation: { ...GROUP, code, options },
  rights: { ...GROUP, options: readOptions },
  kick: { ...GROUP, user: name, options: optionsWith({ reason }) },
  mute: { ...GROUP, user: name, until, options: optionsWith({ reason }) },
  unmute: { ...GROUP, ...USER },
  ban: { ...GROUP, user: name, options: optionsWith({ reason, until, deleteMessagesSeconds: integer(0, DELETE_MESSAGES_S_MAX) }) },
  unban: { ...GROUP, ...USER },
  bans: { ...GROUP, options: optionsWith({ limit: integer(0) }) },
  report: { ...MESSAGE, reason: oneOf(REPORT_REASONS), options },
  reports: { ...GROUP, options: optionsWith({ limit: integer(0), reasons: array(oneOf(REPORT_REASONS), REASONS_MAX), sender: name }) },
  reportedFileUrls: { ...MESSAGE, options: readOptions },
  closeReport: { ...MESSAGE, options },
  openDirect: USER,
  block: USER,
  unblock: USER,
  blocked: { options: readOptions },
  inbox: { options: inboxOptions },
  send: { ...CHANNEL, body, options: sendOptions },
  enqueue: { ...CHANNEL, body, options: enqueueOptions },
  flush: { timeoutMs: integer(0, 2 ** 31 - 1) },
  querySend: { ...CHANNEL, id, options: readOptions },
  modify: { ...MESSAGE, body, options: modifyOptions },
  recall: { ...MESSAGE, options },
  delete: { ...MESSAGE, options },
  expand: { ...MESSAGE, keys, options },
  expansion: { ...MESSAGE, options: readOptions },
  addReaction: REACTION,
  removeReaction: REACTION,
  clearReaction: REACTION,
  reactors: { ...REACTION, options: optionsWith({ cursor: reactorCursor, limit: integer(0, 100) }) },
  ownReactions: { ...CHANNEL, epoch, seqs: array(seq), options: readOptions },
  allowedReactions: { ...GROUP, options: readOptions },
  reply: { ...CHANNEL, root: target, body, options: sendOptions },
  thread: { ...CHANNEL, root: target, options: indexOptions },
  threads: { ...CHANNEL, options: indexOptions },
  followThread: { ...CHANNEL, root: target, options },
  unfollowThread: { ...CHANNEL, root: target, options },
  markThreadRead: { ...CHANNEL, root: target, upTo: seq, options },
  pinMessage: { ...MESSAGE, options },
  unpinMessage: { ...MESSAGE, options },
  pins: { ...CHANNEL, options: readOptions },
  upload: { ...CHANNEL, file, options: optionsWith({ name: fileName, mediaType, id: fileId, onProgress: callback }) },
  download: { ...MESSAGE, id: fileId, options: optionsWith({ onProgress: callback }) },
  prepareUpload: { ...CHANNEL, id: fileId, size: integer(1), mediaType, options },
  fileUrls: { ...MESSAGE, options: readOptions },
  receipts: { ...CHANNEL, options: readOptions },
  shareReceipts: { sharing: flag, options },
  receiptSharing: { options: readOptions },
  react: { ...MESSAGE, reaction, options },
  unreact: { ...MESSAGE, reaction, options },
  history: { ...CHANNEL, options: historyOptions },
  sync: { ...CHANNEL, after: orDate(position), options: optionsWith({ limit }) },
  messages: { ...CHANNEL, epoch, seqs: array(seq), options },
  changes: rangeOf(SEQS_MAX),
  versions: rangeOf(),
  hide: { ...CHANNEL, epoch, seqs: array(seq), options },
  hidden: { ...CHANNEL, options: readOptions },
  mentions: { ...GROUP, options: mentionOptions },
  newMentions: { ...GROUP, options: mentionOptions },
  search: { ...GROUP, query: searchQuery },
  subscribe: (args) => (args[4] ? {} : { ...CHANNEL, options: optionsWith({ from: start, allowSkip: flag }) }),
  signal: {
    ...GROUP,
    channel: anyChannel,
    contentType,
    body: (value, field) => (value === undefined ? value : body(value, field)),
    options: optionsWith({ lowPriority: flag }, { users: array(name, RECIPIENTS_MAX) }),
  },
  markRead: { ...CHANNEL, position: positionFrom(1, 0), options },
  markUnread: { ...CHANNEL, position: positionFrom(1, 0), options },
  markAllRead: { options },
  unreadChannels: { ...GROUP, options: readOptions },
  unreadGroups: { options: readOptions },
  pin: { ...CHANNEL, pinned: flag, options },
  hideChannel: { ...CHANNEL, upTo: optional(position), options },
  unhideChannel: { ...CHANNEL, options },
  keepDraft: { ...CHANNEL, text: (value = '', field) => text()(value, field), options },
  draft: { ...CHANNEL, options: readOptions },
  members: { ...GROUP, options: optionsWith({ channel: anyChannel, cursor: text(512), limit: integer(0, 100) }) },
  memberCount: { ...GROUP, options: readOptions },
  findMembers: { ...GROUP, users: array(name), options: readOptions },
  searchMembers: { ...GROUP, prefix: text(256), options: optionsWith({ channel: anyChannel, limit: integer(0, 100) }) },
  online: { ...GROUP, users: array(name), options: readOptions },
  profile: { user: name, options: readOptions },
  profiles: { users: array(name), options: readOptions },
  setProfile: { update: profileUpdate, options },
  groupProfile: { ...GROUP, options: readOptions },
  channelProfile: { ...CHANNEL, options: readOptions },
  setGroupProfile: { ...GROUP, update: headingUpdate, options },
  setChannelProfile: { ...CHANNEL, update: headingUpdate, options },
  notifications: { scope: converted, options: readOptions },
  setNotifications: { scope: converted, setting: converted, options },
  setDefaultNotifications: { ...GROUP, channel: converted, level: converted, options },
  setQuietHours: { hours: converted, options },
  registerDevice: { device: converted, options },
  devices: { options: readOptions },
  removeDevice: { name, options },
  signOut: { options },
  signOutLocally: {},
  reviewNotifications: { shown, options },
  request: ([kind]) => ({
    name: request,
    fields(value, field) {
      // Programs pass whole rows and messages to reads, where an ignored field does no damage.
      if (READS.test(kind as string)) optional(must('an object', isRecord))(value, field);
      else ensureFields(field, value ?? {}, kind as string);
      return value;
    },
    options: (value, field) => (typeof value === 'number' ? deadline : options)(value, field),
  }),
  ask: { name: request, fields: optional(must('an object', isRecord)), withinMs: optional(deadline) },
};

/** In a view, a message is named by its seq or its position. */
const orPosition =
  (check: Check): Check =>
  (value, field) =>
    (isRecord(value) ? target : check)(value, field);
const message = orPosition(seq);
const ENTRY = { message: must('one of messages', (value) => isRecord(value) && 'qualities' in value) };

export const CHANNEL_THROWING: Signatures = {
  on: LISTENER,
  original: ENTRY,
  reactions: ENTRY,
  // An empty view has no last message to pass.
  read: { message: (value, field) => orPosition(seqOrZero)(value ?? 0, field) },
};

export const CHANNEL_REJECTING: Signatures<Exclude<AsyncMethod<Channel>, 'draft' | 'keepDraft'>> = {
  older: { before: seqOrZero, options },
  newer: { after: seqOrZero, options },
  loadOlder: { options: loadOptions },
  loadNewer: { options: loadOptions },
  loadExpansion: { message, options },
  send: { body, options: sendOptions },
  sendOrThrow: { body, options: sendOptions },
  modify: { message, body, options: modifyOptions },
  recall: { message, options: boundOptions },
  delete: { message, options },
  expand: { message, keys, options },
  addReaction: { message, reaction: reactionName, options },
  removeReaction: { message, reaction: reactionName, options },
  clearReaction: { message, reaction: reactionName, options },
  react: { message, reaction, isSet: (value = true, field) => flag(value, field), options },
  unreact: { message, reaction, options },
  hide: { messages: array(message), options },
};

const KEY = { key: must('the key of a pending message', (value) => typeof value === 'bigint') };
export const OUTBOX_REJECTING: Signatures = { again: KEY, discard: KEY, cancel: KEY };
