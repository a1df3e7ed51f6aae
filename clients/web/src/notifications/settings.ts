// Converts notification settings to and from their frames.
import { ensure, isRecord } from '../arguments.ts';
import { DATE_MS_MAX, type EffectiveLevel, expiryOf, LEVELS, type Level, levelOf } from '../levels.ts';
import type { Fields, Notifications, SetNotifications } from '../wire/schema.ts';
import type { Preferences, Setting } from './decide.ts';
import { hoursFromWire, levelNumber } from './quiet.ts';

/** Where a setting applies: everywhere, in a group, or in one of its channels. A row of the list is the scope of its channel. */
export type Scope = 'global' | { group: string; channel?: string | undefined };

/** A level, for good or until a time. A number is a duration in milliseconds, by the edge's clock. */
export type SettingInput = Level | { level: Level; until?: Date | number | undefined };

/** The settings that apply in a scope, without expired ones. */
export interface NotificationSettings extends Preferences {
  /** The level at the time of the response, with quiet hours applied. */
  current: EffectiveLevel;
}

type Request = Fields<SetNotifications>;

/** On the wire an empty name selects the wider scope, so a missing one must not pass. */
export function scopeToWire(scope: Scope): Request {
  if (scope === 'global') return {};
  const isSet = (name: unknown): boolean => typeof name === 'string' && name !== '';
  ensure(isRecord(scope) && isSet(scope.group), 'scope', "'global' or an object with a group");
  ensure(scope.channel === undefined || isSet(scope.channel), 'channel', 'a name');
  return { group: scope.group, channel: scope.channel };
}

/** Checks a setting. The result converts it at a time, from which a duration counts. */
export function settingToWire(setting: SettingInput | undefined): (nowMs: number) => Request {
  if (setting === undefined) return () => ({});
  const { level, until } = isRecord(setting) ? (setting as Exclude<SettingInput, Level>) : { level: setting as Level };
  const fields = { level: levelNumber(level) };
  if (until === undefined) return () => fields;
  ensure(Number.isFinite(until instanceof Date ? until.getTime() : until), 'until', 'a Date or a number of milliseconds');
  // At least 1, which the cluster refuses as past: 0 would mean for good.
  return (nowMs) => ({ ...fields, until_ms: Math.min(Math.max(1, Math.round(until instanceof Date ? until.getTime() : nowMs + until)), DATE_MS_MAX) });
}

export function settingsFromWire(wire: Notifications): NotificationSettings {
  const setting = (number: number, untilMs: bigint): Setting | undefined => {
    const level = LEVELS[number - 1];
    return level && { level, until: expiryOf(untilMs) };
  };
  return {
    channel: setting(wire.channel_level, wire.channel_until_ms),
    group: setting(wire.group_level, wire.group_until_ms),
    channelDefault: LEVELS[wire.channel_default - 1],
    groupDefault: LEVELS[wire.group_default - 1],
    appDefault: LEVELS[wire.app_default - 1],
    largeGroup: wire.large_group,
    global: setting(wire.global_level, wire.global_until_ms),
    quietHours: wire.quiet_hours ? hoursFromWire(wire.quiet_hours) : undefined,
    current: { ...levelOf(wire) },
  };
}
