// Quiet hours: a weekly schedule in local time.
import { ensure, ensureKeys } from '../arguments.ts';
import { LEVELS, type Level } from '../levels.ts';
import type { QuietHours as WireHours } from '../wire/schema.ts';

const DAYS = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun'] as const;

/** A day of the week. */
export type Day = (typeof DAYS)[number];

/** A period of the day in which the user's level is lowered. It follows the wall clock, also across daylight-saving changes. */
export interface QuietHours {
  /** The days on which a period starts. */
  days: readonly Day[];
  /** The first minute of a period, such as `22:00`. */
  start: string;
  /** The first minute after it. It is on the next day unless it is later than `start`. */
  end: string;
  /** An IANA time zone, such as `Europe/Berlin`. */
  zone: string;
  /** The highest level during a period. */
  level: Level;
}

/** Quiet hours to set. By default they apply every day, in this device's zone, with the level `none`. */
export type QuietHoursInput = Pick<QuietHours, 'start' | 'end'> & Partial<QuietHours>;

/** A wall-clock time within a week. */
export interface LocalTime {
  /** 0 is Monday, and 6 Sunday. */
  day: number;
  /** Minutes since midnight. */
  minute: number;
}

/** The wall-clock time in an IANA zone. Throws a `RangeError` if `Intl` does not know the zone. */
export function localTime(zone: string, time: Date): LocalTime {
  const format = new Intl.DateTimeFormat('en-US', { timeZone: zone, weekday: 'short', hour: 'numeric', minute: 'numeric', hourCycle: 'h23' });
  const { weekday = '', hour, minute } = Object.fromEntries(format.formatToParts(time).map(({ type, value }) => [type, value]));
  return { day: DAYS.indexOf(weekday.toLowerCase() as Day), minute: Number(hour) * 60 + Number(minute) };
}

/** Whether a time is within a period. */
export function isQuiet(hours: QuietHours, { day, minute }: LocalTime): boolean {
  const [start, end] = [minuteOf('start', hours.start), minuteOf('end', hours.end)];
  const startsOn = (index: number): boolean => hours.days.includes(DAYS[index % 7] as Day);
  const hasStarted = startsOn(day) && minute >= start;
  return start < end ? hasStarted && minute < end : hasStarted || (startsOn(day + 6) && minute < end);
}

/** The number of a level on the wire. */
export function levelNumber(level: Level): number {
  ensure(LEVELS.includes(level), 'level', 'all, mentions, named or none');
  return LEVELS.indexOf(level) + 1;
}

/** Checks and converts quiet hours. Only the cluster knows whether the zone exists. */
export function hoursToWire(hours: QuietHoursInput): WireHours {
  ensureKeys('hours', hours, ['days', 'start', 'end', 'zone', 'level']);
  const { start, end, zone = Intl.DateTimeFormat().resolvedOptions().timeZone, level = 'none' } = hours;
  const days = hours.days ?? DAYS;
  ensure(typeof zone === 'string' && /^[!-~]{1,64}$/.test(zone), 'zone', 'an IANA time zone');
  ensure(Array.isArray(days) && days.length > 0 && days.every((day) => DAYS.includes(day)), 'days', `one or more of ${DAYS.join(', ')}`);
  const mask = days.reduce((mask, day) => mask | (1 << DAYS.indexOf(day)), 0);
  return { days: mask, start: minuteOf('start', start), end: minuteOf('end', end), zone, level: levelNumber(level) };
}

export function hoursFromWire({ days, start, end, zone, level }: WireHours): QuietHours {
  return { days: DAYS.filter((_, index) => days & (1 << index)), start: clockOf(start), end: clockOf(end), zone, level: LEVELS[level - 1] ?? 'none' };
}

function minuteOf(field: string, clock: string): number {
  const [, hour, minute] = /^([01]?\d|2[0-3]):([0-5]\d)$/.exec(typeof clock === 'string' ? clock : '') ?? [];
  ensure(hour !== undefined, field, 'a time from 00:00 to 23:59');
  return Number(hour) * 60 + Number(minute);
}

const clockOf = (minute: number): string => new Date(minute * 60_000).toISOString().slice(11, 16);
