// This browser as a device of the user: its registration, its activity, and both kinds of sign-out.
import type { Client } from '@throng/client';
import { useClient } from '@throng/client/react';
import { useEffect } from 'react';
import { dropPush, isPushOn, syncDevice } from '../push/registration.ts';
import { endSession, endSessionInAllWindows, wasSignedOut } from '../state/session.ts';
import { persisted } from '../state/store.ts';

/** A device that stays behind is harmless, because its subscription ends. */
const SIGN_OUT_TIMEOUT_MS = 3_000;

/** Patterns of the user agent. The first match counts, since Edge also claims to be Chrome, and Chrome to be Safari. */
const BROWSERS = { Edge: /Edg/, Opera: /OPR/, Firefox: /Firefox|FxiOS/, Chrome: /Chrome|CriOS/, Safari: /Safari/ };
const SYSTEMS = { Android: /Android/, iOS: /iPhone|iPad/, Windows: /Windows/, macOS: /Mac/, ChromeOS: /CrOS/, Linux: /Linux/ };

const storedName = persisted(localStorage, 'throng device name', (stored) => (typeof stored === 'string' && /^[\w ]{1,64}$/.test(stored) ? stored : ''));

/** The name that all windows of this browser share, such as `Firefox on Linux v9l8`. */
export function deviceName(): string {
  const match = (patterns: Record<string, RegExp>): string | undefined =>
    Object.entries(patterns).find(([, pattern]) => pattern.test(navigator.userAgent))?.[0];
  const kind = [match(BROWSERS) ?? 'Browser', match(SYSTEMS)].filter(Boolean).join(' on ');
  if (!storedName.get()) storedName.set(`${kind} ${Math.random().toString(36).slice(2, 6)}`);
  return storedName.get();
}

/** Browsers end a subscription locally at once, but may wait for their push service before they report it. */
async function stopPushes(): Promise<void> {
  if (isPushOn()) await Promise.race([dropPush(), new Promise((resolve) => setTimeout(resolve, SIGN_OUT_TIMEOUT_MS))]);
}

export async function signOut(client: Client): Promise<void> {
  // Not `client.signOut`, which would erase the unsent messages that the app keeps for the next sign-in.
  const removed = client.removeDevice(client.device, { signal: AbortSignal.timeout(SIGN_OUT_TIMEOUT_MS) });
  await Promise.allSettled([stopPushes(), removed.then(() => client.close())]);
  endSessionInAllWindows();
}

export function useDevice(): void {
  const client = useClient();
  useEffect(() => client.watchActivity(), [client]);
  useEffect(() => {
    const update = (): void => {
      const { state } = client;
      if (state.is === 'closed' && state.code === 'token_invalid') {
        wasSignedOut.set(true);
        void stopPushes().then(endSession);
      }
      if (state.is === 'open') void syncDevice(client);
    };
    update();
    return client.on('state', update);
  }, [client]);
}
