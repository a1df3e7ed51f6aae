// Formats times and counts in the provider's locale, and formats and validates names.
import type { Entry, ListedChannel } from '@throng/client';
import { AppError } from './errors.ts';
import type { Kit } from './kit.ts';
import { perClient } from './state/session.ts';

const STYLES = {
  clock: { timeStyle: 'short' },
  shortDate: { month: 'short', day: 'numeric' },
  shortDateWithYear: { dateStyle: 'medium' },
  longDate: { dateStyle: 'full' },
  dateAndTime: { dateStyle: 'medium', timeStyle: 'short' },
} as const;

/** By locale and style. Creating a formatter costs far more than using it. */
const formatters = perClient(() => new Map<string, Intl.DateTimeFormat>());

function format(kit: Kit, style: keyof typeof STYLES, time: Date): string {
  const { locale } = kit.options;
  const [cache, key] = [formatters(kit), `${locale} ${style}`];
  const formatter = cache.get(key) ?? new Intl.DateTimeFormat(locale, STYLES[style]);
  cache.set(key, formatter);
  return formatter.format(time);
}

export const isSameDay = (a: Date, b: Date): boolean => a.getDate() === b.getDate() && a.getMonth() === b.getMonth() && a.getFullYear() === b.getFullYear();

export const timeOf = (kit: Kit, time: Date): string => format(kit, 'clock', time);

export const fullTimeOf = (kit: Kit, time: Date): string => format(kit, 'dateAndTime', time);

/** The time for today, and the date for other days, with the year unless it is this one. */
export function briefTimeOf(kit: Kit, time: Date): string {
  const now = new Date();
  return format(kit, isSameDay(time, now) ? 'clock' : time.getFullYear() === now.getFullYear() ? 'shortDate' : 'shortDateWithYear', time);
}

/** The end of a mute. */
export const deadlineOf = (kit: Kit, time: Date): string => (isSameDay(time, new Date()) ? timeOf(kit, time) : fullTimeOf(kit, time));

export function dayOf(kit: Kit, time: Date): string {
  const day = new Date();
  if (isSameDay(time, day)) return kit.t('Today');
  day.setDate(day.getDate() - 1);
  return isSameDay(time, day) ? kit.t('Yesterday') : format(kit, 'longDate', time);
}

/** Such as `0:07` or `5:59:30`. */
export function countdownOf(ms: number): string {
  const seconds = Math.ceil(ms / 1_000);
  const [hours, minutes] = [Math.floor(seconds / 3_600), Math.floor(seconds / 60) % 60];
  const padded = (value: number): string => String(value).padStart(2, '0');
  return `${hours > 0 ? `${hours}:${padded(minutes)}` : minutes}:${padded(seconds % 60)}`;
}

/** Such as `3 replies · last 14:02`; `undefined` for a message without replies. */
export function repliesOf(kit: Kit, { annotations }: Entry): string | undefined {
  const replies = annotations?.replies;
  return replies && kit.t('{count} replies · last {time}', { count: replies.count, time: briefTimeOf(kit, new Date(replies.lastMs)) });
}

/** The name of a channel as plain text. That of a direct chat is `peerName`. */
export const labelOf = (row: ListedChannel, peerName: string): string => peerName || `${row.title || row.channel} · ${row.groupTitle || row.group}`;

export function fileSizeOf(bytes: number, locale?: string): string {
  const power = Math.min(3, Math.floor(Math.log2(bytes || 1) / 10));
  return `${(bytes / 1_024 ** power).toLocaleString(locale, { maximumFractionDigits: 1 })} ${['B', 'KB', 'MB', 'GB'][power]}`;
}

export const byteLength = (text: string): number => new TextEncoder().encode(text).length;

/** The protocol's limit for the names of users, groups and channels. */
export const NAME_BYTES_MAX = 64;

/** Fits the protocol's limit for the topic of a group or a channel. */
export const TOPIC_CHARS_MAX = 250;

export const isName = (name: string): boolean => name !== '' && byteLength(name) <= NAME_BYTES_MAX && !/[\p{Cc}\p{Cs}]/u.test(name);

export const isSameName = (a: string, b: string): boolean => a.toLowerCase() === b.toLowerCase();

/** Control characters and invisible ones, except the joiners and selectors that emoji and some scripts need. */
const INVISIBLE = /(?!\u200c|\u200d|\ufe0f)[\p{Cc}\p{Default_Ignorable_Code_Point}]/u;

/** Normalizes a name that the user has typed, or throws the reason why it is not valid. */
export function checkName(kit: Kit, input: string): string {
  const name = input.normalize().replace(/\s+/g, ' ').trim();
  if (!/[\p{L}\p{N}\p{S}]/u.test(name)) throw new AppError(kit.t('Enter a name with at least one letter.'));
  if (INVISIBLE.test(name)) throw new AppError(kit.t('This name contains invisible characters.'));
  if (byteLength(name) > NAME_BYTES_MAX) throw new AppError(kit.t('This name is too long.'));
  return name;
}
