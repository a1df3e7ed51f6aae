// The user's quiet hours, as far as this browser can read and evaluate them.
import type { QuietHours } from '@throng/client';

export function isKnownZone(timeZone: string): boolean {
  try {
    new Intl.DateTimeFormat('en', { timeZone });
    return true;
  } catch {
    return false;
  }
}

type Read = () => Promise<QuietHours | undefined>;

/** Wraps `read`: callers share a request in flight, and get the last known hours if it fails. Hours in an unknown zone count as none. */
export function quietHoursReader(read: Read): Read {
  let known: QuietHours | undefined;
  let reading: ReturnType<Read> | undefined;
  return () => {
    reading ??= read()
      .catch(() => known)
      .then((hours) => {
        reading = undefined;
        known = hours && isKnownZone(hours.zone) ? hours : undefined;
        return known;
      });
    return reading;
  };
}
