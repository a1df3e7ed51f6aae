// Muted notifications per channel (for an hour, until tomorrow or indefinitely), stored in this browser.
import type { Listed } from '../../src/index.ts';

const KEY = 'throng quiet';

let [text, all]: [string, Record<string, number>] = ['{}', {}];

/** Asked for each of thousands of channels: it is taken apart only when it has changed. */
function read(): Record<string, number> {
  const now = localStorage.getItem(KEY) ?? '{}';
  if (now !== text) [text, all] = [now, JSON.parse(now)];
  return all;
}

const nameOf = ({ group, channel }: { group: string; channel: string }): string => `${group}\n${channel}`;

export const isQuiet = (of: { group: string; channel: string }): boolean => (read()[nameOf(of)] ?? 0) > Date.now();

/** Silences a channel until a moment; 0 ends that. */
export function silence(of: Listed, until: number): void {
  const kept = { ...read(), [nameOf(of)]: until };
  localStorage.setItem(KEY, JSON.stringify(Object.fromEntries(Object.entries(kept).filter(([, end]) => end > Date.now()))));
}

/** For how long one may silence a channel. */
export function spans(): [string, number][] {
  const tomorrow = new Date();
  tomorrow.setHours(24 + 8, 0, 0, 0);
  return [
    ['for an hour', Date.now() + 3_600_000],
    ['until tomorrow', tomorrow.getTime()],
    ['for ever', 8_640_000_000_000_000],
  ];
}
