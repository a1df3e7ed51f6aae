// The level of a channel as this window applies it, and the words for levels and rules.
import type { EffectiveLevel, Level, Listed, Rule } from '@throng/client';
import { deadlineOf } from '../format.ts';
import { countsOf } from '../state/unread.ts';
import { localMuteOf } from './mutes.ts';

export const LEVEL_NAMES: Record<Level, string> = {
  all: 'All messages',
  mentions: 'Mentions',
  named: 'Mentions of my name',
  none: 'Nothing',
};

/** Each completes "set by …". */
const ORIGINS: Record<Rule, string> = {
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

export const levelOf = (row: Listed): EffectiveLevel => localMuteOf(row) ?? row;

export const isMuted = (row: Listed): boolean => levelOf(row).level === 'none';

/** Whether the user has muted this very channel, so that removing the setting unmutes it. */
export const isMutedByChoice = (row: Listed): boolean => isMuted(row) && levelOf(row).rule === 'channel_setting';

/** Like `row.badge`, without the messages that this window has read and not reported yet. */
export function badgeOf(row: Listed): number {
  const { unread, mentions } = countsOf(row);
  return { all: unread, mentions, named: Math.min(row.named, mentions), none: 0 }[levelOf(row).level];
}

export const untilOf = ({ until }: EffectiveLevel): string => (until ? ` until ${deadlineOf(until)}` : '');

/** Such as `Mentions until 14:00, set by your choice for the group`. */
export const describeLevel = (effective: EffectiveLevel): string => `${LEVEL_NAMES[effective.level]}${untilOf(effective)}, set by ${ORIGINS[effective.rule]}`;
