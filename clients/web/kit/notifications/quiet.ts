// The user's quiet hours, as far as this browser can read and evaluate them.
import { isDirect, type Preferences, type QuietHours, type Setting } from '@throng/client';

export function isKnownZone(timeZone: string): boolean {
  try {
    new Intl.DateTimeFormat('en', { timeZone });
    return true;
  } catch {
    return false;
  }
}

/** Combines the effective level of a channel in a group with quiet hours, which apply differently to a direct chat. */
export const withQuietHours = (group: string, level: Setting, quietHours: QuietHours | undefined): Preferences => ({
  channel: level,
  quietHours,
  direct: isDirect(group),
});

type ReadQuietHours = () => Promise<QuietHours | undefined>;

/** Wraps `read`: callers share a request in flight, and get the last known hours if it fails. Hours in an unknown zone count as none. */
export function quietHoursReader(read: ReadQuietHours): ReadQuietHours {
  let cached: QuietHours | undefined;
  let reading: ReturnType<ReadQuietHours> | undefined;
  return () => {
    reading ??= read()
      .catch(() => cached)
      .then((hours) => {
        reading = undefined;
        cached = hours && isKnownZone(hours.zone) ? hours : undefined;
        return cached;
      });
    return reading;
  };
}
