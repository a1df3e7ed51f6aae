// Validation of the frames that an edge sends (SPEC.md, sections 2 to 6 and Appendix C). Requests are the edge's to validate.
import { INBOX_RULES } from '../inbox/checks.ts';
import { levelOf } from '../levels.ts';
import { bytes, sortsAfter } from './encoding.ts';
import { unpack, unpackUpdates } from './rows.ts';
import type { ListGroup } from './schema.ts';

// biome-ignore lint/suspicious/noExplicitAny: fields are looked at by their names
export type Fields = Record<string, any>;
/** Per frame type, a function that returns whether a message violates its limits. */
export type Rules = Record<string, (fields: Fields) => boolean>;
/** The name of an invalid field, if there is one. */
export type InvalidField = string | undefined;

const NAME_BYTES_MAX = 64;
const BODY_BYTES_MAX = 131_072;
const TEXT_BYTES_MAX = 1_024;
const KEY_BYTES_MAX = 32;
const CURSOR_BYTES_MAX = 16_384;
const MEMBERS_CURSOR_BYTES_MAX = 512;
export const REPORTS_CURSOR_BYTES_MAX = 128;
export const REASON_BYTES_MAX = 512;
const LINE_BYTES_MAX = 256;
const SEQS_MAX = 300;
const REACTIONS_MAX = 50;
const RECEIPTS_MAX = 500;
export const ATTACHMENTS_MAX = 10;
export const FILE_NAME_BYTES_MAX = 255;
const URL_BYTES_MAX = 8_192;
export const SEARCH_HITS_MAX = 50;
export const SEARCH_CURSOR_BYTES_MAX = 128;

const NAMES = ['group', 'channel', 'channel_name', 'default_channel', 'user', 'sender', 'peer', 'inviter'];
/** The most bytes of a string, or of each string in a vector. */
const TEXTS: Record<string, number> = {
  edge: TEXT_BYTES_MAX,
  edges: TEXT_BYTES_MAX,
  values: 4_096,
  permissions: NAME_BYTES_MAX,
  reason: TEXT_BYTES_MAX,
  message: TEXT_BYTES_MAX,
  next: CURSOR_BYTES_MAX,
  content_type: 64,
  by: NAME_BYTES_MAX,
  code: 64,
  display_name: LINE_BYTES_MAX,
  avatar_url: TEXT_BYTES_MAX,
  data: TEXT_BYTES_MAX,
  title: LINE_BYTES_MAX,
  topic: TEXT_BYTES_MAX,
  media_type: 127,
  url: URL_BYTES_MAX,
};

const size = (text: string): number => bytes(text).length;
export const hasControl = (text: string): boolean => /\p{Cc}/u.test(text);
const isIdentifier = (text: string, max: number): boolean => text !== '' && size(text) <= max && !hasControl(text);

/** Whether a text can be the name of a group, a channel or a user. */
export const isName = (text: string): boolean => isIdentifier(text, NAME_BYTES_MAX);

/** Whether a text can be a reaction. */
export const isReaction = (text: string): boolean => isName(text) && !/^( |\ufe0e|\ufe0f)*$/.test(text);

/** Whether a text is `type/subtype` with optional parameters, in at most 127 bytes of ASCII. */
export const isMediaType = (text: string): boolean => /^(?=[ -~]{0,127}$)[^ /;]+\/[^ /;]+ *(;|$)/.test(text);

const ascends = (seqs: bigint[]): boolean => seqs.every((seq, index) => index === 0 || seq > (seqs[index - 1] as bigint));

/** Validates a frame from an edge. */
export function check(name: string, fields: Fields): InvalidField {
  return checkCommonFields(name, fields) ?? (EDGE_RULES[name]?.(fields) ? 'fields' : undefined);
}

/** The limits that follow from a field's name, in any table. */
export function checkCommonFields(table: string, fields: Fields): InvalidField {
  for (const [field, value] of Object.entries(fields)) {
    if (typeof value === 'string') {
      const isOptional = /default_channel|peer|inviter|Signalled channel|reports sender/.test(`${table} ${field}`);
      if (NAMES.includes(field) && !(isOptional && value === '') && !isName(value)) return field;
      if (field === 'reaction' && !isReaction(value)) return field;
      if (size(value) > (TEXTS[field] ?? Number.POSITIVE_INFINITY)) return field;
    } else if (Array.isArray(value)) {
      for (const item of value) {
        // In a `List`, `removed` has names like `all`, and not keys.
        const invalid = typeof item === 'string' ? isInvalidItem(table === 'List' ? 'all' : field, item) && field : checkCommonFields(field, item);
        if (invalid) return invalid;
      }
    } else if (field === 'body' && value.length > (table.startsWith('Signal') ? TEXT_BYTES_MAX : BODY_BYTES_MAX)) return field;
  }
  const { keys = [], values = [], qualities, reactions = [], reaction_counts = reactions, attachments = [] } = fields;
  if (attachments.length > ATTACHMENTS_MAX || attachments.some((item: Fields) => size(item['name']) > FILE_NAME_BYTES_MAX)) return 'attachments';
  if (reactions.length !== reaction_counts.length || reactions.length > REACTIONS_MAX) return 'reactions';
  if (keys.length !== values.length || keys.length > 300) return 'keys';
  return qualities && isInvalidQualities(qualities) ? 'qualities' : undefined;
}

function isInvalidItem(field: string, item: string): boolean {
  if (field === 'reactions') return !isReaction(item);
  if (/^(keys|removed)$/.test(field)) return !isIdentifier(item, KEY_BYTES_MAX);
  if (/^(pending|all|roles|users|targets|mentioned_\w+)$/.test(field)) return !isName(item);
  return size(item) > (TEXTS[field] ?? Number.POSITIVE_INFINITY);
}

function isInvalidQualities(qualities: Fields): unknown {
  const { mention_all, mentioned_roles, mentioned_user_groups, mentioned_users, targets, priority, quote } = qualities;
  const groups = mentioned_roles.length + mentioned_user_groups.length;
  return (
    groups + mentioned_users.length > 100 ||
    targets.length > (mention_all || groups > 0 ? 0 : 300) ||
    priority > 1 ||
    (quote && (quote.epoch === 0 || quote.seq === 0n || (quote.channel !== '' && !isName(quote.channel)))) ||
    checkCommonFields('Qualities', qualities)
  );
}

export const isInvalidSeqs = ({ seqs }: Fields): boolean => seqs.length > SEQS_MAX || seqs[0] === 0n || !ascends(seqs);
const column = <T>(all: Fields[], field: string): T[] => all.map((item) => item[field]);
const sorted = (names: string[]): boolean => areNames(names, 100) && names.every((name, index) => sortsAfter(bytes(name), bytes(names[index - 1] ?? '')));
export const areNames = (names: string[], max: number): boolean => names.length <= max && names.every(isName);
const isInvalidMembers = ({ members }: Fields): boolean => members.length > 100 || members.some((item: Fields) => item['roles'].length > 32);

const EDGE_RULES: Rules = {
  ...INBOX_RULES,
  Subscribed: ({ start }) => typeof start === 'number',
  Fenced: ({ pending }) => pending.length > 100,
  Mentioned: ({ mentions }) => mentions.length > 50,
  Versions: ({ blocks, versions }) => blocks.length !== versions.length || blocks.length > 1_000 || !ascends(blocks),
  Hidden: isInvalidSeqs,
  ListChanged: ({ channels }) => channels.length > 50,
  ThreadsChanged: ({ channels }) => channels.length > 50,
  Threads: ({ threads, next }) => threads.length > 500 || (next !== '' && !isName(next)),
  ListRead: ({ epoch }) => epoch === 0,
  Channels: ({ channels }) => !sorted(column(channels, 'channel')),
  Unread: ({ channels }) => !sorted(column(channels, 'channel')),
  Totals: ({ groups }) => !sorted(column(groups, 'group')),
  Groups: ({ groups }) => !sorted(groups),
  Rights: ({ permissions, roles }) => permissions.length > 32 || roles.length > 32,
  List: ({ groups, now_s }) => groups.some((group: ListGroup) => throws(() => unpack(group.rows, Number(now_s), levelOf(group)))),
  ListNews: ({ rows, now_s }) => throws(() => unpackUpdates(rows, Number(now_s))),
  Capabilities: ({ requests }) => requests.length > 256,
  Profiles: ({ profiles }) => profiles.length > 64,
  GroupProfile: ({ channels }) => channels.length > 100,
  ProfilesChanged: ({ users, groups }) => users.length > 100 || !areNames(groups, 100),
  Deliver: ({ entries, prev }) => entries.length === 0 || !ascends(column<bigint>(entries, 'seq')) || entries[0].seq <= prev,
  Skipped: ({ prev, seq, changed }) => seq <= prev || changed.length > 64 || !ascends([0n, ...changed, prev + 1n]),
  Audience: ({ typists }) => typists.length > 3,
  Online: ({ states }) => states.length > 100,
  Members: (fields) => isInvalidMembers(fields) || size(fields['next']) > MEMBERS_CURSOR_BYTES_MAX,
  MemberMatches: isInvalidMembers,
  Invitations: ({ invitations }) => invitations.length > 1_000,
  Bans: ({ bans }) => bans.length > 200 || bans.some((item: Fields) => size(item['reason']) > REASON_BYTES_MAX),
  Reports: ({ reports, next }) =>
    reports.length > 100 ||
    size(next) > REPORTS_CURSOR_BYTES_MAX ||
    reports.some((item: Fields) => item['versions'].length > 10 || item['reasons'].length > 20),
  Reactors: ({ users }) => users.length > 100,
  OwnReactions: ({ messages }) => messages.length > SEQS_MAX,
  Receipts: ({ receipts }) => receipts.length > RECEIPTS_MAX,
  ReceiptsChanged: ({ receipts }) => receipts.length > 2 * RECEIPTS_MAX,
  Upload: ({ headers }) => headers.length > 8 || headers.some(({ name, value }: Fields) => Math.max(size(name), size(value)) > URL_BYTES_MAX),
  Files: ({ files }) => files.length > 2 * ATTACHMENTS_MAX,
  Found: ({ channels, next }) =>
    channels.length > SEARCH_HITS_MAX || size(next) > SEARCH_CURSOR_BYTES_MAX || channels.some(({ entries }: Fields) => !ascends(column(entries, 'seq'))),
  Page: ({ entries }) => !ascends(column<bigint>(entries, 'seq')),
};

function throws(read: () => unknown): boolean {
  try {
    read();
    return false;
  } catch {
    return true;
  }
}
