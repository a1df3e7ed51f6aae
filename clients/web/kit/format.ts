// Formats times and counts in the user's locale, and formats and validates names.
import type { Entry, Listed } from '@throng/client';
import { AppError } from '../page/src/site.ts';

const clock = new Intl.DateTimeFormat(undefined, { timeStyle: 'short' });
const shortDate = new Intl.DateTimeFormat(undefined, { month: 'short', day: 'numeric' });
const shortDateWithYear = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium' });
const longDate = new Intl.DateTimeFormat(undefined, { dateStyle: 'full' });
const dateAndTime = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' });

export const isSameDay = (a: Date, b: Date): boolean => a.getDate() === b.getDate() && a.getMonth() === b.getMonth() && a.getFullYear() === b.getFullYear();

export const timeOf = (time: Date): string => clock.format(time);

export const fullTimeOf = (time: Date): string => dateAndTime.format(time);

/** The time for today, and the date for other days, with the year unless it is this one. */
export function briefTimeOf(time: Date): string {
  const now = new Date();
  return (isSameDay(time, now) ? clock : time.getFullYear() === now.getFullYear() ? shortDate : shortDateWithYear).format(time);
}

/** The end of a mute. */
export const deadlineOf = (time: Date): string => (isSameDay(time, new Date()) ? timeOf(time) : fullTimeOf(time));

export function dayOf(time: Date): string {
  const day = new Date();
  if (isSameDay(time, day)) return 'Today';
  day.setDate(day.getDate() - 1);
  return isSameDay(time, day) ? 'Yesterday' : longDate.format(time);
}

/** Such as `0:07` or `5:59:30`. */
export function countdownOf(ms: number): string {
  const seconds = Math.ceil(ms / 1_000);
  const [hours, minutes] = [Math.floor(seconds / 3_600), Math.floor(seconds / 60) % 60];
  const padded = (value: number): string => String(value).padStart(2, '0');
  return `${hours > 0 ? `${hours}:${padded(minutes)}` : minutes}:${padded(seconds % 60)}`;
}

export const plural = (count: number, noun: string, nouns = `${noun}s`): string => `${count.toLocaleString()} ${count === 1 ? noun : nouns}`;

/** Such as `3 replies · last 14:02`; `undefined` for a message without replies. */
export function repliesOf({ annotations }: Entry): string | undefined {
  const replies = annotations?.replies;
  return replies && `${plural(replies.count, 'reply', 'replies')} · last ${briefTimeOf(new Date(replies.lastMs))}`;
}

/** The name of a channel as plain text. */
export const labelOf = (row: Listed): string => row.peer || `${row.title || row.channel} · ${row.groupTitle || row.group}`;

export function fileSizeOf(bytes: number): string {
  const power = Math.min(3, Math.floor(Math.log2(bytes || 1) / 10));
  return `${(bytes / 1_024 ** power).toLocaleString(undefined, { maximumFractionDigits: 1 })} ${['B', 'KB', 'MB', 'GB'][power]}`;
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
export function checkName(input: string): string {
  const name = input.normalize().replace(/\s+/g, ' ').trim();
  if (!/[\p{L}\p{N}\p{S}]/u.test(name)) throw new AppError('Enter a name with at least one letter.');
  if (INVISIBLE.test(name)) throw new AppError('This name contains invisible characters.');
  if (byteLength(name) > NAME_BYTES_MAX) throw new AppError('This name is too long.');
  return name;
}
