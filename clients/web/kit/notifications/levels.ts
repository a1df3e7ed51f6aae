// The level of a channel as this window applies it, and the words for levels and rules.
import type { EffectiveLevel, Level, ListedChannel, Rule } from '@throng/client';
import { deadlineOf } from '../format.ts';
import type { Kit } from '../kit.ts';
import { countsOf } from '../state/unread.ts';
import type { TextKey } from '../strings.ts';
import { localMuteOf } from './mutes.ts';

export const LEVEL_NAMES: Record<Level, TextKey> = {
  all: 'All messages',
  mentions: 'Mentions',
  named: 'Mentions of my name',
  none: 'Nothing',
};

/** Each completes "set by …". */
const ORIGINS: Record<Rule, TextKey> = {
  small_group: 'default',
  large_group: 'the size of the group',
  app_default: 'the app’s default',
  group_default: 'the group’s default',
  channel_default: 'the channel’s default',
  group_setting: 'your choice for the group',
  channel_setting: 'your choice for the channel',
  global_level: 'your limit for all groups',
  quiet_hours: 'your quiet hours',
  uncounted: 'the sender',
};

export const levelOf = (kit: Kit, row: ListedChannel): EffectiveLevel => localMuteOf(kit, row) ?? row;

export const isMuted = (kit: Kit, row: ListedChannel): boolean => levelOf(kit, row).level === 'none';

/** Whether the user has muted this very channel, so that removing the setting unmutes it. */
export const isMutedByChoice = (kit: Kit, row: ListedChannel): boolean => isMuted(kit, row) && levelOf(kit, row).rule === 'channel_setting';

/** Like `row.badge`, without the messages that this window has read and not reported yet. */
export function badgeOf(kit: Kit, row: ListedChannel): number {
  const { unread, mentions } = countsOf(kit, row);
  return { all: unread, mentions, named: Math.min(row.named, mentions), none: 0 }[levelOf(kit, row).level];
}

export const untilOf = (kit: Kit, { until }: EffectiveLevel): string => (until ? kit.t(' until {time}', { time: deadlineOf(kit, until) }) : '');

/** Such as `Mentions until 14:00, set by your choice for the group`. */
export const describeLevel = (kit: Kit, effective: EffectiveLevel): string =>
  kit.t('{level}{until}, set by {origin}', {
    level: kit.t(LEVEL_NAMES[effective.level]),
    until: untilOf(kit, effective),
    origin: kit.t(ORIGINS[effective.rule]),
  });
