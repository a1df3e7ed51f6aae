// The staff token of this tab. It is kept in sessionStorage, so it survives a reload but not the tab.
import { Store } from './store.ts';

export type SignedOutReason = 'missing' | 'malformed' | 'expired' | 'revoked' | 'left';
export type Session = { token: string } | { token: null; reason: SignedOutReason };

const STORAGE_KEY = 'throng.console.token';

/** Anything else, an API key in particular, is neither stored nor sent. */
const isStaffToken = (text: string): boolean => /^staff\.[!-~]+$/.test(text);

function restore(): Session {
  try {
    const token = sessionStorage.getItem(STORAGE_KEY) ?? '';
    if (isStaffToken(token)) return { token };
  } catch {
    // The browser blocks storage.
  }
  return { token: null, reason: 'missing' };
}

export const session = new Store(restore());

function change(next: Session): void {
  try {
    if (next.token === null) sessionStorage.removeItem(STORAGE_KEY);
    else sessionStorage.setItem(STORAGE_KEY, next.token);
  } catch {
    // Without storage, the session lasts until the next reload.
  }
  session.set(next);
}

export const signOut = (reason: SignedOutReason): void => change({ token: null, reason });

export const signIn = (token: string): void => (isStaffToken(token) ? change({ token }) : signOut('malformed'));
