// The default device name.
import { isName } from './wire/checks.ts';

const KEY = 'throng device';
/** The name of all installations that run outside a page. */
export const SHARED_DEVICE = 'web';

/** Shared by the clients of a page that has no storage. */
let name: string | undefined;

/** In a browser a random name, which all its tabs share through `localStorage`. Elsewhere `web`: a bot would be a new device at each start. */
export function defaultDevice(): string {
  if (typeof document === 'undefined') return SHARED_DEVICE;
  name ??= `web-${Math.random().toString(36).slice(2, 10)}`;
  try {
    const stored = localStorage.getItem(KEY) ?? '';
    if (isName(stored)) return stored;
    localStorage.setItem(KEY, name);
  } catch {
    // Storage is blocked or full.
  }
  return name;
}
