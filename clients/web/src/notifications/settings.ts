// Converts notification settings to and from their frames.
import { ensure, ensureKeys, isRecord, name } from '../arguments.ts';
import { isDirect } from '../inbox/direct.ts';
import { DATE_MS_MAX, type EffectiveLevel, expiryOf, LEVELS, type Level, levelOf } from '../levels.ts';
import type { Fields, Notifications, SetNotifications } from '../wire/schema.ts';
import { isSelective, type Preferences, type Setting } from './decide.ts';
import { hoursFromWire, levelNumber } from './quiet.ts';

/** Where a setting applies: everywhere, in a group, or in one of its channels. A row of the list is the scope of its channel. */
export type Scope = 'global' | { group: string; channel?: string | undefined };

/** A level: for good, `until` a time (a `Date` or Unix milliseconds), or `forMs` milliseconds by the edge's clock. It ends within ten years. */
export type SettingInput = Level | { level: Level; until?: Date | number | undefined; forMs?: number | undefined };

/** The settings that apply in a scope, without expired ones. */
export interface NotificationSettings extends Preferences {
  /** The level at the time of the response, with quiet hours applied. */
  current: EffectiveLevel;
}

type Request = Fields<SetNotifications>;

/** On the wire an empty name selects the wider scope, so a missing one must not pass. */
export function scopeToWire(scope: Scope): Request {
  if (scope === 'global') return {};
  ensure(isRecord(scope) && Boolean(scope.group), 'scope', "'global' or an object with a group");
  name(scope.group, 'group');
  // A row has further keys, but a misspelt `channel` must not select the group.
  if (scope.channel === undefined) ensureKeys('scope', scope, ['group', 'channel']);
  else name(scope.channel, 'channel');
  return { group: scope.group, channel: scope.channel };
}

/** Checks a setting. The result converts it at a time, from which a duration counts. */
export function settingToWire(setting: SettingInput | null | undefined): (nowMs: number) => Request {
  if (setting === undefined || setting === null) return () => ({});
  const options = typeof setting === 'object' ? setting : { level: setting };
  ensureKeys('setting', options, ['level', 'until', 'forMs']);
  const { level, until, forMs } = options;
  const fields = { level: levelNumber(level) };
  // At least 1, which the cluster refuses as past: 0 would mean for good.
  const endingAt = (ms: number): Request => ({ ...fields, until_ms: Math.min(Math.max(1, Math.round(ms)), DATE_MS_MAX) });
  if (forMs !== undefined) {
    ensure(Number.isFinite(forMs) && forMs > 0 && until === undefined, 'forMs', 'a positive number, and not combined with until');
    return (nowMs) => endingAt(nowMs + forMs);
  }
  if (until === undefined) return () => fields;
  const untilMs = until instanceof Date ? until.getTime() : until;
  ensure(Number.isFinite(untilMs), 'until', 'a Date or Unix milliseconds');
  return () => endingAt(untilMs);
}

export function settingsFromWire(wire: Notifications, group = ''): NotificationSettings {
  const setting = (number: number, untilMs: bigint): Setting | undefined => {
    const level = LEVELS[number - 1];
    return level && { level, until: expiryOf(untilMs) };
  };
  const settings: NotificationSettings = {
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
  // From version 4 the cluster omits the levels that a direct chat ignores. One that reports any still treats it like a group.
  const levels = [settings.channelDefault, settings.groupDefault, settings.appDefault, settings.global?.level, settings.quietHours?.level];
  return isDirect(group) && !levels.some(isSelective) ? { ...settings, direct: true } : settings;
}
