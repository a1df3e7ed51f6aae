// Notification levels and rules, and their numbers on the wire (SPEC.md section 5.11).

/** In ascending order. A level's number is its index plus one; 0 means unset. */
export const LEVELS = ['none', 'named', 'mentions', 'all'] as const;
export const RULES = [
  'small_group',
  'large_group',
  'app_default',
  'group_default',
  'channel_default',
  'group_setting',
  'channel_setting',
  'global_level',
  'quiet_hours',
  'uncounted',
] as const;

/** Which messages notify the user: none, mentions by name, all mentions, or every message that counts as unread. */
export type Level = (typeof LEVELS)[number];

/** The setting, default or fallback that has determined a level. */
export type Rule = (typeof RULES)[number];

/** A level and its origin. */
export interface EffectiveLevel {
  level: Level;
  rule: Rule;
  /** When the deciding setting expires; `undefined` if it does not. */
  until: Date | undefined;
}

/** The level without any setting, and that of a cluster without notification settings. */
export const DEFAULT_LEVEL: EffectiveLevel = { level: 'all', rule: 'small_group', until: undefined };

/** The latest time that a `Date` can hold. */
export const DATE_MS_MAX = 8.64e15;

/** Converts an expiry, where 0 means never. */
export const expiryOf = (ms: bigint | number): Date | undefined => (ms ? new Date(Math.min(Number(ms), DATE_MS_MAX)) : undefined);

/** Converts a level that is set. */
export function effectiveOf(levelNumber: number, ruleNumber: number, untilMs: bigint | number): EffectiveLevel {
  const level = LEVELS[levelNumber - 1];
  const rule = RULES[ruleNumber];
  if (!level || !rule) throw new Error('unknown level');
  return { level, rule, until: expiryOf(untilMs) };
}

/** Converts the level fields of a table. */
export const levelOf = (wire: { level: number; rule: number; until_ms: bigint }): EffectiveLevel =>
  wire.level ? effectiveOf(wire.level, wire.rule, wire.until_ms) : DEFAULT_LEVEL;
