// The limits of the frames that a client sends. The vectors test these rules, and mock edges hold the SDK to them.
import { readFileSync } from 'node:fs';
import { CURSOR_BYTES_MAX } from '../src/inbox/checks.ts';
import { isInvalidDevices, isInvalidHours, isInvalidNotifications } from '../src/notifications/checks.ts';
import {
  areNames,
  check,
  checkCommonFields,
  type Fields,
  hasControl,
  type InvalidField,
  isInvalidSeqs,
  isMediaType,
  isName,
  REASON_BYTES_MAX,
  REPORTS_CURSOR_BYTES_MAX,
  type Rules,
} from '../src/wire/checks.ts';
import { decodeFrame, type Message } from '../src/wire/frames.ts';
import type { Devices, Notifications } from '../src/wire/schema.ts';

const SCHEMA = readFileSync('../../protocol/schema/client.fbs', 'utf8');
const CLIENT_FRAMES = new Set(Array.from(SCHEMA.matchAll(/\/\/ Frame \d+, client.*\n(?:\/\/.*\n)*table (\w+)/g), ([, name]) => name));
/** Fields of requests that hold a name or nothing. */
const OPTIONAL_NAMES = /^(after_name|name)$/;
/** The requests in which a channel may be left out. */
const NO_CHANNEL = /^(Signal|(Read|Search)Members|SetGroupProfile|(Read|Set)Notifications)$/;
const TEXTS: Record<string, number> = { token: 4_096, client: 1_024, since: 16_384, after: 32, cursor: 512, push_text: 1_024, prefix: 256 };

const hasTsAndPlace = (place: Fields): boolean => place['ts'] !== 0n && Boolean(place['epoch'] || place['seq'] || place['anchor']);
const isTwice = (all: string[]): boolean => new Set(all).size !== all.length;
const noPlace = (epoch: unknown, seq: unknown): boolean => epoch === 0 || seq === 0n;
/** Whether a text has no control character, line separator or bidirectional override. */
const isLine = (text: string): boolean => !hasControl(text) && !/[\u2028-\u202e\u2066-\u2069]/.test(text);
const namesNoMessages = (fields: Fields): boolean => fields['epoch'] === 0 || fields['seqs'].length === 0 || isInvalidSeqs(fields);
const isStray = ({ group, channel }: Fields): boolean => group === '' && channel !== '';

const isBadUpload = ({ id, size, media_type }: Fields): boolean => id === 0n || size === 0n || !isMediaType(media_type);
const areBadFiles = (all: Fields[]): boolean => all.some(isBadUpload) || isTwice(all.flatMap(({ id, thumbnail }) => (thumbnail ? [id, thumbnail] : id)));

function isBadDevice({ provider, token, p256dh, auth, language }: Fields): boolean {
  const hasKeys = p256dh.length + auth.length > 0;
  if (!/^[a-z\d_-]{0,32}$/.test(provider) || !/^[!-~]{0,2048}$/.test(token) || !/^[a-z\d-]{0,35}$/i.test(language)) return true;
  if ((provider === '') !== (token === '') || (provider === '' && hasKeys)) return true;
  if (provider === 'webpush' && !(hasKeys && /^https?:\/\//.test(token))) return true;
  return hasKeys && (p256dh.length !== 65 || p256dh[0] !== 4 || auth.length !== 16);
}

const RULES: Rules = {
  Hello: ({ versions }) => versions.length < 1 || versions.length > 16,
  Authenticate: ({ opens, device }) => opens.length > 16 || !isName(device),
  Resume: ({ places }) => places.length < 1 || places.length > 500 || places.some(hasTsAndPlace),
  Subscribe: hasTsAndPlace,
  Sync: hasTsAndPlace,
  History: (fields) => hasTsAndPlace(fields) || typeof fields['direction'] === 'number',
  ReadMentions: ({ limit }) => limit > 50,
  ReadExpansion: ({ epoch, seq }) => noPlace(epoch, seq),
  Changes: ({ epoch, from, to }) => noPlace(epoch, from) || to < from || to - from >= 300n,
  ReadVersions: ({ epoch, from, to }) => noPlace(epoch, from) || to < from,
  Signal: ({ users, priority }) => users.length > 300 || priority > 1,
  Send: ({ keys, thread_epoch, thread_seq, attachments }) => keys.length > 20 || isTwice(keys) || !thread_epoch !== !thread_seq || areBadFiles(attachments),
  PrepareUpload: isBadUpload,
  Change: (fields) => {
    const { kind, epoch, target, keys, removed, qualities: said } = fields;
    const all = [...keys, ...removed];
    const counts = kind !== 5 || (all.length >= 1 && all.length <= 20);
    const others = kind === 2 && said && (said.content_type || said.quote || said.uncounted || said.targets.length > 0 || said.priority);
    return noPlace(epoch, target) || kind < 2 || kind > 5 || !counts || isTwice(all) || Boolean(others);
  },
  ReadMessages: namesNoMessages,
  Hide: namesNoMessages,
  MarkRead: ({ epoch }) => epoch === 0,
  ReadList: ({ only }) => only.length > 50,
  ReadInbox: ({ cursor }) => cursor.length > CURSOR_BYTES_MAX,
  KeepChannel: ({ change }) => change < 1 || change > 4,
  ReadMembers: ({ limit }) => limit > 100,
  FindMembers: ({ users }) => users.length > 100,
  SearchMembers: ({ limit }) => limit > 100,
  CreateInvitation: ({ lifetime_s }) => lifetime_s > 365 * 86_400,
  ReadOnline: ({ users }) => users.length < 1 || users.length > 100,
  ReadProfiles: ({ users }) => users.length < 1 || users.length > 64,
  SetProfile: ({ fields, display_name, avatar_url }) =>
    fields > 7 || !isLine(display_name + avatar_url) || !/^(https?:\/\/\P{White_Space}+)?$/u.test(avatar_url),
  ReadGroupProfile: ({ channels }) => !areNames(channels, 100),
  SetGroupProfile: ({ fields, title, topic }) => fields > 3 || !isLine(title + topic.replace(/[\n\t]/g, '')),
  ReadNotifications: isStray,
  SetNotifications: (fields) => {
    const { group, level, until_ms, as_default } = fields;
    return isStray(fields) || level > 4 || (as_default && group === '') || (until_ms !== 0n && (as_default || level === 0));
  },
  SetQuietHours: ({ hours }) => isInvalidHours(hours),
  RegisterDevice: isBadDevice,
  React: ({ action }) => action < 1 || action > 3,
  ReadReactors: ({ limit }) => limit > 100,
  ReadOwnReactions: ({ seqs }) => seqs.length === 0 || isInvalidSeqs({ seqs }),
  ReadIndexed: ({ index, root_epoch, root_seq, direction }) =>
    index < 1 || index > 3 || !root_epoch !== !root_seq || (index === 1) === !root_seq || typeof direction === 'number',
  UpdateThread: ({ follow }) => follow > 2,
  ReadThreads: ({ only }) => only.length > 50,
  ShareReceipts: ({ change }) => change > 2,
  Kick: ({ reason }) => Buffer.byteLength(reason) > REASON_BYTES_MAX,
  Mute: ({ reason }) => Buffer.byteLength(reason) > REASON_BYTES_MAX,
  Ban: ({ delete_messages_s, reason }) => delete_messages_s > 86_400 || Buffer.byteLength(reason) > REASON_BYTES_MAX,
  Search: ({ query, channels, cursor, limit }) => Buffer.byteLength(query) > 256 || !areNames(channels, 50) || Buffer.byteLength(cursor) > 128 || limit > 50,
  ReadReports: ({ cursor, reasons }) => Buffer.byteLength(cursor) > REPORTS_CURSOR_BYTES_MAX || reasons.length > 20,
};

/** The responses that are checked by their caller, not by the decoder. */
const OPTIONAL_RULES: Rules = {
  Notifications: (fields) => isInvalidNotifications(fields as Notifications),
  Devices: (fields) => isInvalidDevices(fields as Devices),
};

const special = (name: string, fields: Fields, rules: Rules): InvalidField => (rules[name]?.(fields) ? 'fields' : undefined);

/** Checks the fields that only requests have, and then the others like those of any frame. */
function checkRequest(name: string, fields: Fields): InvalidField {
  if (fields['request'] === 0n) return 'request';
  const shared = { ...fields };
  for (const [field, value] of Object.entries(fields)) {
    if (field === 'limit' && value > 300) return field;
    if (typeof value !== 'string') continue;
    if (Buffer.byteLength(value) > (TEXTS[field] ?? Number.POSITIVE_INFINITY)) return field;
    if (OPTIONAL_NAMES.test(field) && value !== '' && !isName(value)) return field;
    const isOptional = field === 'channel' ? NO_CHANNEL.test(name) : field === 'sender' || (field === 'group' && name.endsWith('Notifications'));
    if (isOptional && value === '') delete shared[field];
  }
  if (name === 'Authenticate') shared['opens'] = fields['opens'].map(({ group, channel }: Fields) => (channel ? { group, channel } : { group }));
  return checkCommonFields(name, shared) ?? special(name, fields, RULES);
}

/** Decodes and validates a frame of either side. */
export const decodeAny = (frame: Uint8Array): Message | undefined =>
  decodeFrame(frame, (name, fields) => (CLIENT_FRAMES.has(name) ? checkRequest(name, fields) : (check(name, fields) ?? special(name, fields, OPTIONAL_RULES))));
