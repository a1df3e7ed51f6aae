// Validation of the frames that an edge sends (SPEC.md, sections 2 to 6 and Appendix C). Requests are the edge's to validate.
import { levelOf } from '../levels.ts';
import { bytes, sortsAfter } from './encoding.ts';
import { unpack, unpackNews } from './rows.ts';
import type { ListGroup } from './schema.ts';

// biome-ignore lint/suspicious/noExplicitAny: fields are looked at by their names
export type Fields = Record<string, any>;
/** Per frame type, a function that returns `true` or a reason if a message violates its limits. */
export type Rules = Record<string, (fields: Fields) => boolean | string | undefined>;
export type Wrong = [code: string, text: string] | undefined;

const NAME_BYTES_MAX = 64;
const BODY_BYTES_MAX = 131_072;
const TEXT_BYTES_MAX = 1_024;
const KEY_BYTES_MAX = 32;
const CURSOR_BYTES_MAX = 16_384;
const MEMBERS_CURSOR_BYTES_MAX = 512;
const LINE_BYTES_MAX = 256;
const SEQS_MAX = 300;

const NAMES = ['group', 'channel', 'channel_name', 'default_channel', 'user', 'sender'];
const TEXTS: Record<string, number> = {
  edge: TEXT_BYTES_MAX,
  reason: TEXT_BYTES_MAX,
  message: TEXT_BYTES_MAX,
  next: CURSOR_BYTES_MAX,
  content_type: 64,
  display_name: LINE_BYTES_MAX,
  avatar_url: TEXT_BYTES_MAX,
  data: TEXT_BYTES_MAX,
  title: LINE_BYTES_MAX,
  topic: TEXT_BYTES_MAX,
};

const size = (text: string): number => bytes(text).length;
// biome-ignore lint/suspicious/noControlCharactersInRegex: those are what no name has
export const hasControl = (text: string): boolean => /[\u0000-\u001f\u007f-\u009f]/.test(text);
const isWord = (text: string, most: number): boolean => text !== '' && size(text) <= most && !hasControl(text);

/** Whether a text can be the name of a group, a channel or a user. */
export const isName = (text: string): boolean => isWord(text, NAME_BYTES_MAX);

const ascends = (seqs: bigint[]): boolean => seqs.every((seq, at) => at === 0 || seq > (seqs[at - 1] as bigint));

export const invalid = (text: string): Wrong => ['invalid_field', text];

/** What is wrong with a message; `undefined` for nothing. */
export function check(name: string, fields: Fields): Wrong {
  return common(name, fields) ?? special(name, fields, EDGE_RULES);
}

/** What holds for fields of a name, wherever they are. */
export function common(table: string, fields: Fields): Wrong {
  for (const [field, value] of Object.entries(fields)) {
    if (typeof value === 'string') {
      const mayLack = field === 'default_channel' || (field === 'channel' && table === 'Signalled');
      if (NAMES.includes(field) && !(mayLack && value === '') && !isName(value)) return invalid(field);
      if (size(value) > (TEXTS[field] ?? Number.POSITIVE_INFINITY)) return invalid(field);
    } else if (field === 'body' && value.length > (table.startsWith('Signal') ? TEXT_BYTES_MAX : BODY_BYTES_MAX)) {
      return ['message_too_large', 'the body is too long'];
    } else if (Array.isArray(value)) {
      const wrong = list(field, value);
      if (wrong) return wrong;
    }
  }
  return expansion(fields) ?? qualities(fields['qualities']);
}

function list(field: string, all: unknown[]): Wrong {
  if (/^(keys|removed)$/.test(field) && !all.every((key) => isWord(key as string, KEY_BYTES_MAX))) return invalid(field);
  if (field === 'values' && all.some((value) => size(value as string) > 4_096)) return invalid(field);
  if (/^(pending|all|roles|users|targets|mentioned_\w+)$/.test(field) && typeof all[0] === 'string' && !all.every((name) => isName(name as string)))
    return invalid(field);
  if (field === 'edges' && all.some((edge) => size(edge as string) > TEXT_BYTES_MAX)) return invalid(field);
  for (const one of all) {
    const wrong = typeof one === 'object' && one !== null ? common(field, one) : undefined;
    if (wrong) return wrong;
  }
  return undefined;
}

function expansion({ keys = [], values = [] }: Fields): Wrong {
  return keys.length !== values.length || keys.length > 300 ? invalid('keys and values') : undefined;
}

function qualities(said: Fields | null | undefined): Wrong {
  if (!said) return undefined;
  const groups = said['mentioned_roles'].length + said['mentioned_user_groups'].length;
  const wide = said['mention_all'] || groups > 0;
  const mentions = groups + said['mentioned_users'].length;
  const { targets, priority, quote } = said;
  if (mentions > 100 || targets.length > 300 || (targets.length > 0 && wide) || priority > 1) return invalid('qualities');
  if (quote && (quote.epoch === 0 || quote.seq === 0n || (quote.channel !== '' && !isName(quote.channel)))) return invalid('quote');
  return common('Qualities', said);
}

/** Limits of single messages. */
export function special(name: string, fields: Fields, rules: Rules): Wrong {
  const says = rules[name]?.(fields);
  return says === undefined || says === false ? undefined : invalid(typeof says === 'string' ? says : name);
}

export const seqsWrong = ({ seqs }: Fields): boolean => seqs.length > SEQS_MAX || seqs[0] === 0n || !ascends(seqs);
const column = <T>(all: Fields[], field: string): T[] => all.map((one) => one[field]);
const sorted = (names: string[]): boolean => areNames(names, 100) && names.every((name, at) => sortsAfter(bytes(name), bytes(names[at - 1] ?? '')));
export const areNames = (names: string[], most: number): boolean => names.length <= most && names.every(isName);

const EDGE_RULES: Rules = {
  Subscribed: ({ start }) => typeof start === 'number',
  Fenced: ({ pending }) => pending.length > 100,
  Mentioned: ({ mentions }) => mentions.length > 50,
  Versions: ({ blocks, versions }) => blocks.length !== versions.length || blocks.length > 1_000 || !ascends(blocks),
  Hidden: seqsWrong,
  ListChanged: ({ channels }) => channels.length > 50,
  ListRead: ({ epoch }) => epoch === 0,
  Channels: ({ channels }) => !sorted(column(channels, 'channel')),
  Unread: ({ channels }) => !sorted(column(channels, 'channel')),
  Totals: ({ groups }) => !sorted(column(groups, 'group')),
  Groups: ({ groups }) => !sorted(groups),
  Rights: ({ permissions, roles }) => permissions.length > 32 || roles.length > 32 || permissions.some((one: string) => size(one) > 64),
  List: ({ groups, now_s }) => groups.map((told: ListGroup) => reason(() => unpack(told.rows, Number(now_s), levelOf(told)))).find(Boolean),
  ListNews: ({ rows, now_s }) => reason(() => unpackNews(rows, Number(now_s))),
  Capabilities: ({ requests }) => requests.length > 256,
  Members: ({ members, next }) => members.length > 100 || size(next) > MEMBERS_CURSOR_BYTES_MAX || members.some((one: Fields) => one['roles'].length > 32),
  Profiles: ({ profiles }) => profiles.length > 64,
  GroupProfile: ({ channels }) => channels.length > 100,
  ProfilesChanged: ({ users, groups }) => users.length > 100 || !areNames(groups, 100),
  Deliver: ({ entries, prev }) => entries.length === 0 || !ascends(column<bigint>(entries, 'seq')) || entries[0].seq <= prev,
  Skipped: ({ prev, seq, changed }) => seq <= prev || changed.length > 64 || !ascends([0n, ...changed, prev + 1n]),
  Audience: ({ typists }) => typists.length > 3,
  Online: ({ states }) => states.length > 100,
  Page: ({ entries }) => !ascends(column<bigint>(entries, 'seq')),
};

function reason(read: () => unknown): string | undefined {
  try {
    read();
    return undefined;
  } catch (error) {
    return String(error);
  }
}
