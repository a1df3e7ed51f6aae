// The user's channel list (conversation list): a snapshot plus incremental updates (SPEC.md section 5.10).

import { stable } from './collections.ts';
import { DEFAULT_LEVEL, type EffectiveLevel, levelOf } from './levels.ts';
import { keyOf } from './model.ts';
import { advance, countPersonal, countShared } from './updates.ts';
import { text } from './wire/encoding.ts';
import { type LastMessage, type NewsRow, type Row, type RowLevel, unpack, unpackNews } from './wire/rows.ts';
import type { ChannelName, Fields, List, ListNews, ListRead, NewsIndex, ReadList } from './wire/schema.ts';

/** A row of the channel list. It never changes; the list replaces it. */
export interface Listed extends Omit<Row, 'last'>, RowLevel {
  group: string;
  /** The group's title; empty if it has none. */
  groupTitle: string;
  /** The other user of a direct chat, to show in place of its names; empty for any other group. */
  peer: string;
  last: LastMessage | undefined;
  /** The row's share of {@link ChannelList.badge}: the unread messages that its level admits, or 0 if it is hidden. */
  badge: number;
  /** Whether the row may be out of date, because one of its shards is unavailable. With `epoch` 0, only its names, titles and `private` are known. */
  stale: boolean;
  /** @internal The last entry that the cluster has counted for the user. */
  counted: number;
  /** @internal Set while the channel is known from `ListNews` alone: no `List` has named it yet. */
  unconfirmed?: true;
}

/** A row without the fields that the list derives. */
type NewRow = Omit<Listed, 'badge' | 'peer'>;

/** With more groups a list is long: sorting or saving it at each update would take quadratic time in a burst. */
const SHORT_GROUPS_MAX = 500;
/** Tombstones kept per list. They only have to outlast updates that are in flight: the `ListChanged` that follows corrects any others. */
const TOMBSTONES_MAX = 256;
/** Updates kept for replay while a `ReadList` is in flight. One batch has up to 1,000, one per group. After more the client asks again. */
export const REPLAY_MAX = 4_096;
/** The channels of one row request. */
const NAMED_MAX = 50;
/** In a `ListRead`, the row's own generation. */
const CURRENT_GENERATION = 2 ** 32 - 1;

/** The row of a channel without messages or settings. */
const EMPTY = {
  ...DEFAULT_LEVEL,
  title: '',
  groupTitle: '',
  peer: '',
  private: false,
  pinned: false,
  hidden: false,
  draft: false,
  head: 0,
  unread: 0,
  mentions: 0,
  named: 0,
  read: 0,
  generation: 0,
  counted: 0,
  badge: 0,
  last: undefined,
};

/** A channel that has left the list. A late `ListNews` must not create its row again. */
type Tombstone = Pick<Listed, 'group' | 'channel' | 'epoch'>;

/** The last personal update of a row since its last `List`. A read position from `base` on needs no request, because the rest is in `news`. */
interface Recent {
  news: NewsRow;
  base: number;
}

/** A read position. Only an edge with personal updates reports whether it is stored. */
export type Read = Omit<ListRead, 'stored'> & Partial<ListRead>;

/** When to refetch the list: not at all, within a minute, or immediately. Single rows are in `ChannelList.wanted` instead. */
export type Ask = 'no' | 'soon' | 'now';

/** The persisted form of the list. */
export interface Kept {
  version: Uint8Array;
  groups: Map<string, Map<string, Listed>>;
  /** The titles of groups. Absent if `version` covers no titles, as in the lists of older releases. */
  titles?: Map<string, string> | undefined;
  /** The levels of groups. Absent if `version` covers no levels. */
  levels?: Map<string, EffectiveLevel> | undefined;
  /** The groups that are held as capped, each with its peer or an empty name. */
  capped?: Map<string, string>;
  isTruncated?: boolean;
}

/** The user's channel list. */
export class ChannelList {
  /** @internal */
  version: Uint8Array = new Uint8Array();
  /** Whether the whole list has been synced with the cluster since it was restored. */
  isCurrent = false;
  /** Whether a shard was unavailable at the last sync, so that rows may be `stale` or missing. The list completes itself when the shard is back. */
  isPartial = false;
  /** Whether the list is cut at a limit (1,000 groups, 10,000 channels, or the size of one group), so that some channels are missing. */
  isTruncated = false;
  /** @internal The rows that need a row request, by `keyOf`. */
  readonly wanted = new Map<string, ChannelName>();
  /** @internal Whether a channel was removed since this flag was last cleared. */
  hasLost = false;
  private groups = new Map<string, Map<string, Listed>>();
  private capped = new Map<string, string>();
  private titles: Kept['titles'];
  private levels: Kept['levels'];
  /** The optional parts that the last request has asked for, and whether it starts over to get them. */
  private asked = { titles: true, levels: true, isRestart: false };
  /** The keys of the wanted rows that the last request covers. */
  private covered: string[] = [];
  private readonly recent = new Map<string, Recent>();
  /** The rows whose counts are estimated from a summary. */
  private readonly approximate = new Set<string>();
  private visible: Listed[] = [];
  private isSorted = true;
  private heard = new Map<number, bigint>();
  private tombstones: Tombstone[] = [];
  /** Updates received since `question()`; `undefined` while no request is in flight. */
  private replay: (() => Ask)[] | undefined;

  /** @internal The list as of the last response, for persistence. */
  get kept(): Kept {
    return { version: this.version, groups: this.groups, titles: this.titles, levels: this.levels, capped: this.capped, isTruncated: this.isTruncated };
  }

  /** @internal */
  get isLong(): boolean {
    return this.groups.size > SHORT_GROUPS_MAX;
  }

  /** @internal Restores a persisted list. */
  restore(kept: Kept): void {
    this.version = kept.version;
    this.groups = kept.groups;
    this.titles = kept.titles;
    this.levels = kept.levels;
    this.capped = kept.capped ?? new Map();
    this.isTruncated = kept.isTruncated ?? false;
    for (const row of this.all) this.put(upgrade(row));
    this.isSorted = false;
  }

  /** @internal The fields of a live `ReadList` that is about to be sent. Its answer may be older than updates that arrive first, so `apply` replays those. */
  question(titles = false, levels = false): Fields<ReadList> {
    this.record();
    // Unchanged rows are not sent again, so a list without titles or levels starts over (LI-5.10-S3). Its rows stay until the answer.
    const isRestart = (titles && !this.titles) || (levels && !this.levels);
    this.asked = { titles, levels, isRestart };
    return { version: isRestart ? undefined : this.version, live: true, titles, levels, personal: true, partial: true, inbox: true };
  }

  /** @internal Like `question`, for the wanted rows and `applyRows`; `undefined` if it takes a general request. */
  rowQuestion(): Fields<ReadList> | undefined {
    const only = [...this.wanted.values()];
    if (only.length === 0 || only.length > NAMED_MAX) return undefined;
    this.record();
    return { only, titles: this.asked.titles, levels: this.asked.levels, partial: true, inbox: true };
  }

  /** @internal Applies a response. Returns whether to refetch immediately. */
  apply(said: List): boolean {
    const carried = said.groups.map(({ group }) => group);
    // A page in the middle of a long list costs only its own rows.
    const affectsAll = !said.more || said.partial || said.others || said.reset || this.isPartial || this.asked.isRestart;
    const affected = affectsAll ? [...this.groups.keys()] : [...carried, ...said.removed];
    const before = affected.flatMap((group) => [...(this.groups.get(group)?.values() ?? [])]);
    const isUnavailable = (group: string): boolean =>
      said.partial && !(this.capped.has(group) ? said.others || carried.includes(group) : said.all.includes(group));
    // A row with epoch 0 is a placeholder for the one that the client has.
    const received = rowsOf(said).map((row) => (row.epoch ? row : { ...(this.get(row.group, row.channel) ?? row), groupTitle: row.groupTitle, stale: true }));
    this.titles = this.asked.titles ? (this.titles ?? new Map()) : undefined;
    this.levels = this.asked.levels ? (this.levels ?? new Map()) : undefined;
    for (const group of affected) {
      const isRemoved = this.capped.has(group) ? said.reset || said.removed.includes(group) : said.others && !said.all.includes(group);
      if (isRemoved || (this.asked.isRestart && !said.partial)) for (const part of [this.groups, this.titles, this.levels, this.capped]) part?.delete(group);
    }
    for (const told of said.groups) {
      const rows = (!told.whole && this.groups.get(told.group)) || new Map<string, Listed>();
      const { group, title: groupTitle } = told;
      for (const row of rows.values()) if (row.groupTitle !== groupTitle) rows.set(row.channel, { ...row, groupTitle });
      this.groups.set(group, rows);
      this.titles?.set(group, groupTitle);
      if (told.capped) this.capped.set(group, told.peer);
      else this.capped.delete(group);
      if (!isUnavailable(group)) this.levels?.set(group, levelOf(told));
    }
    for (const row of received) this.replace(row);
    if (said.partial) for (const row of this.all) if (isUnavailable(row.group)) this.put({ ...row, stale: true });
    this.isSorted = false;
    for (const row of before) {
      const now = this.get(row.group, row.channel);
      // The version did not cover an unconfirmed channel, so the answer would name it if the user were still in it.
      if (!now || (now.unconfirmed && !said.more && !said.partial)) this.remove(row);
      // Unchanged capped groups are not sent again after an outage.
      else if (now.stale && now.epoch && !said.partial && this.capped.has(now.group)) this.put({ ...now, stale: false });
    }
    this.version = said.version;
    this.heard.clear();
    if (!said.partial) this.isCurrent = !said.more;
    this.isPartial = said.partial;
    this.isTruncated = said.truncated;
    return this.catchUp() || said.more;
  }

  /** @internal Applies the response to a row request. Returns whether to refetch the list immediately. */
  applyRows(said: List): boolean {
    for (const row of rowsOf(said)) {
      const held = this.get(row.group, row.channel);
      if (held) this.replace(held.unconfirmed ? { ...row, unconfirmed: true } : row);
    }
    return this.catchUp();
  }

  /** Starts to record updates for `catchUp`. */
  private record(): void {
    this.replay = [];
    this.covered = [...this.wanted.keys()];
  }

  /** Replays the updates that arrived during the request. Returns whether to refetch the list immediately. */
  private catchUp(): boolean {
    const replay = this.replay ?? [];
    this.replay = undefined;
    for (const key of this.covered.splice(0)) this.wanted.delete(key);
    return replay.map((update) => update()).includes('now') || replay.length > REPLAY_MAX;
  }

  /** Runs an update now, and again after the response to a request that is in flight. */
  private replayed(update: () => Ask): Ask {
    if (this.replay && this.replay.length <= REPLAY_MAX) this.replay.push(update);
    return update();
  }

  /** @internal Applies a `ListChanged` that names these channels. */
  invalidate(channels: ChannelName[]): Ask {
    if (channels.length === 0) return 'now';
    return this.replayed(() => (channels.map((name) => this.want(name)).includes('now') ? 'now' : 'no'));
  }

  private want({ group, channel }: ChannelName): Ask {
    const held = this.get(group, channel);
    if (!held) return 'now';
    if (!held.stale) this.wanted.set(keyOf({ group, channel }), { group, channel });
    return 'no';
  }

  /** @internal Applies list updates for the user with the given number. */
  take(said: ListNews, user: bigint): Ask {
    return this.replayed(() => {
      if (!this.groups.has(said.group)) return 'now';
      const asks = unpackNews(said.rows, Number(said.now_s)).map((news) => {
        const ask = this.update(said, news, user);
        // The edge cannot compute a stale row, and sends it when it can (LI-5.10-S7).
        return this.get(said.group, news.channel)?.stale ? 'no' : ask;
      });
      if (asks.includes('now')) return 'now';
      if (said.index > (this.heard.get(said.shard) ?? 0n)) this.heard.set(said.shard, said.index);
      return asks.includes('soon') ? 'soon' : 'no';
    });
  }

  /** Applies the update of one channel. */
  private update({ group, personal }: ListNews, news: NewsRow, user: bigint): Ask {
    const { channel, epoch, from, busy } = news;
    let held = this.get(group, channel);
    if (held && held.epoch > epoch) return 'no';
    if (news.gone) {
      this.remove({ group, channel, epoch });
      return 'no';
    }
    if (held?.epoch !== epoch) {
      if (from > 0 || this.tombstones.some((one) => one.group === group && one.channel === channel && one.epoch >= epoch)) return 'now';
      held = {
        ...EMPTY,
        ...this.levels?.get(group),
        group,
        channel,
        epoch,
        groupTitle: this.titles?.get(group) ?? '',
        oldest: news.oldest,
        stale: held?.stale ?? false,
        unconfirmed: true,
      };
      this.replace(held);
    }
    const row = { ...held };
    const key = keyOf(held);
    const hasGap = from > held.head;
    if (personal) {
      if (hasGap && !busy) return this.want(row);
      if (countPersonal(row, news, row.head) || hasGap) this.approximate.add(key);
      this.recent.set(key, { news, base: Math.max(from, row.head) });
    } else {
      if (hasGap || !countShared(row, news, user)) return 'now';
      this.recent.delete(key);
    }
    const losesUnread = advance(row, news);
    this.put(row);
    if (!busy && this.approximate.has(key)) return this.want(row);
    return losesUnread ? 'soon' : 'no';
  }

  /** @internal Applies a read position of any device of the user. */
  hasRead(read: Read): Ask {
    return this.replayed(() => {
      const held = this.get(read.group, read.channel);
      // The update that creates the row may still be on its way.
      if (!held || read.epoch > held.epoch) return read.stored ? 'now' : 'no';
      const seq = Number(read.seq);
      const key = keyOf(held);
      const generation = read.generation === CURRENT_GENERATION ? held.generation : read.generation;
      const order = generation - held.generation || seq - held.read;
      if (read.epoch < held.epoch || order === 0) return 'no';
      const recent = this.recent.get(key);
      // A stored position before the row's corrects an unstored one that has lost.
      if (order < 0 || seq < (recent?.base ?? held.head)) return read.stored ? this.want(held) : 'no';
      const row = { ...held, read: seq, generation, unread: 0, mentions: 0, named: 0 };
      this.approximate.delete(key);
      if (recent && countPersonal(row, recent.news, seq)) {
        this.approximate.add(key);
        if (!recent.news.busy) this.want(row);
      }
      this.put(row);
      return 'no';
    });
  }

  /** Stores a new row with its badge. */
  private put(row: NewRow): void {
    const admitted = { all: row.unread, mentions: row.mentions, named: Math.min(row.named, row.mentions), none: 0 };
    this.groups.get(row.group)?.set(row.channel, { ...row, peer: this.capped.get(row.group) ?? '', badge: row.hidden ? 0 : admitted[row.level] });
    this.isSorted = false;
  }

  /** Stores a row that is not derived from the previous one. */
  private replace(row: NewRow): void {
    this.forget(row);
    this.put(row);
  }

  /** Replaces the row of a channel, if there is one, with a tombstone. */
  private remove({ group, channel, epoch }: Tombstone): void {
    this.hasLost = true;
    this.forget({ group, channel });
    this.groups.get(group)?.delete(channel);
    this.isSorted = false;
    if (this.tombstones.push({ group, channel, epoch }) > TOMBSTONES_MAX) this.tombstones.shift();
  }

  /** Drops the state of a row that is in memory only. */
  private forget(name: ChannelName): void {
    for (const state of [this.wanted, this.recent, this.approximate]) state.delete(keyOf(name));
  }

  /** @internal The positions up to which updates were applied, for `MarkAllRead`. */
  get news(): NewsIndex[] {
    return [...this.heard].map(([shard, index]) => ({ shard, index }));
  }

  /** The row of a channel, also of a hidden one. */
  get(group: string, channel: string): Listed | undefined {
    return this.groups.get(group)?.get(channel);
  }

  /** The number for the app's icon: the unread messages of channels at the level `all`, plus the mentions that the level admits elsewhere. */
  get badge(): number {
    return this.all.reduce((sum, row) => sum + row.badge, 0);
  }

  /** All channels, unordered, in a new array. */
  get all(): Listed[] {
    return [...this.groups.values()].flatMap((rows) => [...rows.values()]);
  }

  /** The channels that are not hidden, in a new array and in display order: pinned first, then by newest message. */
  get shown(): Listed[] {
    const rank = (row: Listed): number => (row.pinned ? 1e12 : 0) + (row.last?.atS ?? 0);
    return this.all.filter((row) => !row.hidden).sort((one, other) => rank(other) - rank(one) || (one.channel < other.channel ? -1 : 1));
  }

  /** The rows of {@link shown} in a shared array, which keeps its identity until they change. */
  get snapshot(): readonly Listed[] {
    if (!this.isSorted) this.visible = stable(this.visible, this.shown);
    this.isSorted = true;
    return this.visible;
  }
}

/** Adds the fields that a row stored by an older release lacks. A row that it has only updated keeps its titles and level, but not the rest. */
function upgrade(row: Omit<Listed, 'title' | 'groupTitle' | 'stale' | keyof RowLevel>): Listed {
  const { last } = row;
  if (last) last.time = new Date(last.atS * 1_000);
  if (last?.content) last.content.text = text(last.content.body);
  // Only a placeholder stays stale: the outage may be long over.
  return { ...EMPTY, ...row, stale: !row.epoch };
}

function rowsOf({ groups, now_s }: List): NewRow[] {
  return groups.flatMap((told) =>
    unpack(told.rows, Number(now_s), levelOf(told)).map((row) => ({ ...row, group: told.group, groupTitle: told.title, counted: row.head, stale: false })),
  );
}
