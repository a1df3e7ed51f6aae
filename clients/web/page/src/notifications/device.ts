// This browser as a device of the user: its registration, its activity, and both kinds of sign-out.
import type { Client } from '@throng/client';
import { notifier } from '@throng/client/notifications';
import { useClient } from '@throng/client/react';
import { useEffect } from 'react';
import { endSession, endSessionInAllWindows, wasSignedOut } from '../state/session.ts';
import { persisted } from '../state/store.ts';

/** The device has no push address, so one that stays behind is harmless. */
const REMOVE_WITHIN_MS = 3_000;

/** Patterns of the user agent. The first match counts, since Edge also claims to be Chrome, and Chrome to be Safari. */
const BROWSERS = { Edge: /Edg/, Opera: /OPR/, Firefox: /Firefox|FxiOS/, Chrome: /Chrome|CriOS/, Safari: /Safari/ };
const SYSTEMS = { Android: /Android/, iOS: /iPhone|iPad/, Windows: /Windows/, macOS: /Mac/, ChromeOS: /CrOS/, Linux: /Linux/ };

const storedName = persisted(localStorage, 'throng device name', (stored) => (typeof stored === 'string' && /^[\w ]{1,64}$/.test(stored) ? stored : ''));

/** The name that all windows of this browser share, such as `Firefox on Linux v9l8`. */
export function deviceName(): string {
  const match = (patterns: Record<string, RegExp>): string | undefined => Object.entries(patterns).find(([, one]) => one.test(navigator.userAgent))?.[0];
  const kind = [match(BROWSERS) ?? 'Browser', match(SYSTEMS)].filter(Boolean).join(' on ');
  if (!storedName.get()) storedName.set(`${kind} ${Math.random().toString(36).slice(2, 6)}`);
  return storedName.get();
}

export async function signOut(client: Client): Promise<void> {
  await notifier(client)
    .signOut({ signal: AbortSignal.timeout(REMOVE_WITHIN_MS) })
    .catch(() => {});
  endSessionInAllWindows();
}

export function useDevice(): void {
  const client = useClient();
  useEffect(() => notifier(client).watchActivity(), [client]);
  useEffect(() => {
    let isRegistered = false;
    const update = (): void => {
      const { state } = client;
      if (state.is === 'closed' && state.code === 'token_invalid') {
        wasSignedOut.set(true);
        endSession();
      }
      if (state.is !== 'open' || isRegistered) return;
      isRegistered = true;
      // Some systems append a variant that BCP 47 does not allow, as in `en-US@posix`.
      const language = /^[a-z\d-]{0,35}/i.exec(navigator.language)?.[0];
      notifier(client)
        .registerDevice({ language })
        .catch(() => {
          isRegistered = false;
        });
    };
    update();
    return client.on('state', update);
  }, [client]);
}
