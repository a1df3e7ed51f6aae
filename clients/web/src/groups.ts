// Queries about groups: channels, rights, members, unread counts and mentions.
import type { CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { batches } from './collections.ts';
import type { PageOptions } from './history.ts';
import { serializable } from './json.ts';
import { expiryOf } from './levels.ts';
import type { Position } from './model.ts';
import type * as Wire from './wire/schema.ts';

/** A channel that the user can access. */
export interface GroupChannel {
  channel: string;
  /** Whether only the members on its access list are in it. */
  private: boolean;
  /** Whether it is read-only. */
  archived: boolean;
  /** Whether clients open it first. */
  isDefault: boolean;
}

/** A permission in a group. `expand` implies `react`, which is listed only if a role has it. A later server may add others. */
export type Permission =
  | 'send'
  | 'expand'
  | 'react'
  | 'create_channels'
  | 'mention_all'
  | 'modify_others'
  | 'recall_others'
  | 'delete_messages'
  | 'kick'
  | 'mute'
  | 'manage'
  | 'list_members'
  | 'invite'
  | (string & {});

/** The user's rights in a group. */
export interface Rights {
  permissions: Permission[];
  roles: string[];
  /** The end of the user's mute, if any. */
  mutedUntil: Date | undefined;
  /** The only reactions that the group allows, which may be none; absent if it allows all. */
  allowedReactions?: string[];
}

/** The result of a kick, a ban or a mute. It is in effect in all channels except the pending ones, which follow when their shards respond. */
export interface Fence {
  /** At most 100 names. */
  pending: string[];
  /** The number of further pending channels. */
  more: number;
}

/** A member of a group. */
export interface Member {
  user: string;
  /** The user's number, as in {@link Entry.senderNumber}. */
  number: bigint;
  roles: string[];
}

/** The options of a read that continues at a cursor. */
export interface CursorOptions extends PageOptions {
  /** The `next` of the previous page. */
  cursor?: string | undefined;
}

/** The options of {@link Client.members}. `limit` is at most 100. */
export interface MemberOptions extends CursorOptions {
  /** Lists only the members who can access this channel. */
  channel?: string | undefined;
}

/** A page of members. It may be short, even empty, while `next` is set. */
export interface MemberPage {
  members: Member[];
  /** The cursor of the next page; `undefined` after the last one. */
  next: string | undefined;
  /** The number of members of the whole group, also if the page is that of a private channel. */
  count: number;
}

/** The options of {@link Client.searchMembers}. */
export interface MemberSearchOptions extends CallOptions {
  /** Finds only the members who can access this channel. */
  channel?: string | undefined;
  /** The most matches, at most 100; by default 20. */
  limit?: number | undefined;
}

/** A member that a search has found. */
export interface MemberMatch extends Member {
  /** Empty if the user has none. */
  displayName: string;
}

/** The result of {@link Client.searchMembers}. */
export interface MemberMatches {
  /** Sorted by the text that matched. */
  members: MemberMatch[];
  /** Whether other members may match too. A longer prefix finds them. */
  incomplete: boolean;
}

/** Whether a user has a session. It is `'unknown'` for a user who is not a member, and if the cluster cannot tell right now. */
export type OnlineState = 'online' | 'offline' | 'unknown';

/** The unread counts of a channel. */
export interface UnreadChannel {
  channel: string;
  unread: number;
  /** The number of unread messages that mention the user. */
  mentions: number;
  /** The last entry that was counted. */
  head: Position;
  /** The user's read position; its `seq` is 0 if nothing of this log was read. */
  read: Position;
}

/** The unread counts of a group, summed over its channels. */
export interface UnreadGroup {
  group: string;
  unread: number;
  mentions: number;
}

/** A message that mentions the user. {@link Client.messages} fetches its content. */
export interface Mention {
  channel: string;
  position: Position;
  /** The time of the message, or of the edit that added the mention. */
  time: Date;
  sender: string;
  /** Whether it mentions everybody. */
  all: boolean;
  /** Whether it mentions one of the user's roles. */
  role: boolean;
  /** Whether it mentions one of the user's user groups. */
  userGroup: boolean;
  /** Whether it mentions the user by name. */
  user: boolean;
}

/** A page of mentions, newest first. */
export interface MentionPage {
  mentions: Mention[];
  /** The cursor for older mentions while `more` is set, and for new ones from then on. */
  next: string;
  more: boolean;
  /** The number of shards that did not respond. Their mentions come with a later page. */
  missing: number;
}

/** The most members of a page, a `FindMembers` or a `ReadOnline`. */
const MEMBERS_MAX = 100;

/** Reads all pages of a set that is ordered by name. `read` gets the last item so far, and returns a page and whether there are more. */
async function allPages<T>(read: (last: T | undefined) => Promise<[T[], boolean]>): Promise<T[]> {
  const all: T[] = [];
  for (;;) {
    const [items, more] = await read(all.at(-1));
    all.push(...items);
    if (!more) return all;
  }
}

export const groups = (client: Client, options?: CallOptions): Promise<string[]> =>
  allPages<string>(async (last) => {
    const page = await client.request('ReadGroups', { after_name: last }, options);
    return [page.groups, page.more];
  });

export const groupChannels = (client: Client, group: string, options?: CallOptions): Promise<GroupChannel[]> =>
  allPages<GroupChannel>(async (last) => {
    const page = await client.request('ReadChannels', { group, after_name: last?.channel }, options);
    return [page.channels.map(({ number: _, ...item }) => ({ ...item, isDefault: item.channel === page.default_channel })), page.more];
  });

export const unreadChannels = (client: Client, group: string, options?: CallOptions): Promise<UnreadChannel[]> =>
  allPages<UnreadChannel>(async (last) => {
    const page = await client.request('ReadUnread', { group, after_name: last?.channel }, options);
    const channels = page.channels.map(({ channel, epoch, ...item }) => ({
      channel,
      ...countsOf(item),
      head: { epoch, seq: Number(item.head) },
      read: { epoch, seq: item.read_epoch === epoch ? Number(item.read_seq) : 0 },
    }));
    return [channels, page.more];
  });

export const unreadGroups = (client: Client, options?: CallOptions): Promise<UnreadGroup[]> =>
  allPages<UnreadGroup>(async (last) => {
    const page = await client.request('ReadTotals', { after_name: last?.group }, options);
    return [page.groups.map((total) => ({ group: total.group, ...countsOf(total) })), page.more];
  });

const countsOf = ({ unread, mentions }: { unread: bigint; mentions: bigint }): { unread: number; mentions: number } => ({
  unread: Number(unread),
  mentions: Number(mentions),
});

export async function rights(client: Client, group: string, options?: CallOptions): Promise<Rights> {
  const { permissions, roles, muted_until_ms: until, restricts_reactions, reactions } = await client.request('ReadRights', { group }, options);
  return { permissions, roles, mutedUntil: expiryOf(until), ...(restricts_reactions && { allowedReactions: reactions }) };
}

export const fenceOf = ({ pending, more }: Wire.Fenced): Fence => ({ pending, more });

export async function members(client: Client, group: string, options: MemberOptions): Promise<MemberPage> {
  const { channel, cursor, limit, signal } = options;
  const page = await client.request('ReadMembers', { group, channel, cursor, limit }, { signal });
  return { members: page.members.map(serializable), next: page.next || undefined, count: Number(page.count) };
}

export async function findMembers(client: Client, group: string, users: readonly string[], options?: CallOptions): Promise<Member[]> {
  const results: Member[] = [];
  const names = [...new Set(users)];
  for (const batch of batches(names, MEMBERS_MAX)) results.push(...(await client.request('FindMembers', { group, users: batch }, options)).members);
  return results.map(serializable);
}

export async function searchMembers(client: Client, group: string, prefix: string, { channel, limit, signal }: MemberSearchOptions): Promise<MemberMatches> {
  const { members, incomplete } = await client.request('SearchMembers', { group, channel, prefix, limit }, { signal });
  return { members: members.map(({ display_name, ...member }) => serializable({ ...member, displayName: display_name })), incomplete };
}

export async function online(client: Client, group: string, users: readonly string[], options?: CallOptions): Promise<OnlineState[]> {
  const results: OnlineState[] = [];
  for (const batch of batches([...users], MEMBERS_MAX)) {
    const { states } = await client.request('ReadOnline', { group, users: batch }, options);
    results.push(...batch.map((_, index) => (states[index] === 1 ? 'online' : states[index] === 2 ? 'offline' : 'unknown')));
  }
  return results;
}

export async function mentions(client: Client, group: string, newer: boolean, { cursor, limit, signal }: CursorOptions): Promise<MentionPage> {
  const { mentions: results, next, more, missing } = await client.request('ReadMentions', { group, since: cursor, newer, limit }, { signal });
  const convert = ({ channel, epoch, seq, ts, sender, all, role, user_group: userGroup, user }: Wire.Mention): Mention => ({
    channel,
    position: { epoch, seq: Number(seq) },
    time: new Date(Number(ts >> 16n)),
    sender,
    all,
    role,
    userGroup,
    user,
  });
  return { mentions: results.map(convert), next, more, missing };
}
