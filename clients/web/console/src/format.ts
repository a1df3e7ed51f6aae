// Formatting of times, numbers and the API's identifiers.
const dateTime = new Intl.DateTimeFormat('en', { dateStyle: 'medium', timeStyle: 'short' });

/** With non-breaking spaces. */
export const formatTime = (ms: number): string => dateTime.format(ms).replaceAll(' ', '\u00a0');

export const formatEnd = (ms: number | null | undefined): string => (ms ? `until ${formatTime(ms)}` : 'permanently');

export const count = (number: number, noun: string): string => `${number.toLocaleString('en')} ${noun}${number === 1 ? '' : 's'}`;

const UNITS = { day: 86_400, hour: 3_600, minute: 60 };

/** Rounds to one decimal of the largest unit that fits. */
export function formatDuration(seconds: number): string {
  const [unit, size] = Object.entries(UNITS).find(([, size]) => seconds >= size) ?? ['second', 1];
  return count(Math.round((seconds / size) * 10) / 10, unit);
}

export const formatSize = (bytes: number): string => (bytes < 1e6 ? `${Math.ceil(bytes / 1e3)} kB` : `${(bytes / 1e6).toFixed(1)} MB`);

/** Turns `suspend_user` into `Suspend user`. */
export const humanize = (identifier: string): string => identifier.charAt(0).toUpperCase() + identifier.slice(1).replaceAll('_', ' ');

export const isDirectChat = (group: string): boolean => group.startsWith('~direct~');

/** Whether the name is the placeholder that the API returns for an erased user. */
export const isErased = (user: string): boolean => user === '(erased user)';
