// This browser as a device of the user: its registration, its activity, and both kinds of sign-out.
import type { Client } from '@throng/client';
import { notifier } from '@throng/client/notifications';
import { useClient } from '@throng/client/react';
import { useEffect } from 'react';
import { endSession, wasSignedOut } from '../state/session.ts';

/** The device has no push address, so one that stays behind is harmless. */
const REMOVE_WITHIN_MS = 3_000;

export async function signOut(client: Client): Promise<void> {
  await notifier(client)
    .signOut({ signal: AbortSignal.timeout(REMOVE_WITHIN_MS) })
    .catch(() => {});
  endSession();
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
