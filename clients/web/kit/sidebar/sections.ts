// Arranges the channel list into sections: pinned channels, direct chats (newest first), and one for each group.
import type { ListedChannel, Profile } from '@throng/client';
import { labelOf } from '../format.ts';
import type { Kit } from '../kit.ts';
import { hasWords, wordsOf } from '../search.ts';
import { keyOf } from '../state/session.ts';

export interface Section {
  kind: 'section';
  key: string;
  title: string;
  /** `undefined` for the sections that are not a group. */
  group: string | undefined;
  isCollapsed: boolean;
  rows: ListedChannel[];
}

export type Item = Section | { kind: 'channel'; key: string; row: ListedChannel };

/** Channels with these names lead their group. The rest are alphabetical, so that rows stay in place while messages arrive. */
const LEADING = ['welcome', 'general'];

/** More direct chats than this follow the groups, which they would otherwise push out of reach. */
const LEADING_CHATS_MAX = 20;

const compare = (a: string, b: string): number => Number(a > b) - Number(a < b);

const rankOf = ({ channel, title }: ListedChannel): string => (LEADING.includes(channel) ? `\0${LEADING.indexOf(channel)}` : (title || channel).toLowerCase());

/** The rows that match a filter. A direct chat is also found by the other user's display name. */
export function findRows(rows: readonly ListedChannel[], filter: string, profiles: ReadonlyMap<string, Profile> | undefined): readonly ListedChannel[] {
  const words = wordsOf(filter);
  if (words.length === 0) return rows;
  return rows.filter((row) => hasWords(`${labelOf(row, row.peer)} ${profiles?.get(row.peer)?.displayName ?? ''}`, words));
}

/** A collapsed section still shows the rows for which `stays` holds. */
export function itemsOf(kit: Kit, rows: readonly ListedChannel[], collapsed: readonly string[], stays: (row: ListedChannel) => boolean): Item[] {
  const section = (key: string, title: string, group?: string): Section => ({
    kind: 'section',
    key,
    title,
    group,
    isCollapsed: collapsed.includes(key),
    rows: [],
  });
  const [pinned, direct] = [section('pinned', kit.t('Pinned')), section('direct', kit.t('Direct messages'))];
  const groups = new Map<string, Section>();
  for (const row of rows) {
    const own = row.peer ? direct : (groups.get(row.group) ?? section(`group ${row.group}`, row.groupTitle || row.group, row.group));
    if (own.group) groups.set(row.group, own);
    (row.pinned ? pinned : own).rows.push(row);
  }
  const sorted = [...groups.values()].sort((a, b) => compare(a.title.toLowerCase(), b.title.toLowerCase()));
  for (const item of [pinned, ...sorted]) item.rows.sort((first, second) => compare(rankOf(first), rankOf(second)));
  const sections = direct.rows.length > LEADING_CHATS_MAX ? [pinned, ...sorted, direct] : [pinned, direct, ...sorted];
  return sections
    .filter((item) => item.group || item.rows.length > 0)
    .flatMap((item) => [item, ...item.rows.filter((row) => !item.isCollapsed || stays(row)).map((row): Item => ({ kind: 'channel', key: keyOf(row), row }))]);
}
