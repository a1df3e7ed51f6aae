// Registers this browser as a device, with a push address while its user has turned push on.

import type { Client } from '@throng/client';
import { t } from '../language.ts';
import { AppError, describe, key, webPushKey } from '../site.ts';
import { pushOwner } from '../state/pushOwner.ts';
import { controls, signedIn } from '../state/session.ts';
import { currentSubscription, isPushSupported, subscribe, unsubscribe } from './subscription.ts';

export const NO_SERVER_KEY = 'The server sends no pushes. Start it with “throng up --web-push”.';
const NO_PERMISSION = 'This browser no longer allows notifications.';

/** The endpoint that this window has last registered; empty for none. */
let registered: string | undefined;

/** Whether the pushes of this browser are those of this window's user. */
export const isPushOn = (): boolean => isPushSupported() && pushOwner.get()?.key === key && pushOwner.get()?.user === signedIn.get();

/** All windows share the subscription, so they change it in turn. */
const exclusively = (change: () => Promise<void>): Promise<void> =>
  isPushSupported() ? navigator.locks.request('throng push subscription', change) : change();

async function register(client: Client, subscription: PushSubscription | null): Promise<void> {
  // Some systems append a variant that BCP 47 does not allow, as in `en-US@posix`.
  const language = /^[a-z\d-]{0,35}/i.exec(navigator.language)?.[0];
  registered = undefined;
  await client.registerDevice({ language, subscription, threadBadge: true });
  registered = subscription?.endpoint ?? '';
}

/** Stops this browser's pushes without the cluster, which drops an address once its push service reports it as gone. */
export function dropPush(): Promise<void> {
  pushOwner.set(null);
  return unsubscribe();
}

/** Ends a subscription without an owner. One that completes during a sign-out would otherwise keep showing that user's messages. */
export function dropOwnerlessPush(): Promise<void> {
  return exclusively(async () => {
    if (!pushOwner.get()) await unsubscribe();
  });
}

/** The user's subscription, renewed if it has lapsed or the server has a new key. If that is impossible, push is turned off with a warning. */
async function renewed(): Promise<PushSubscription | null> {
  const serverKey = await webPushKey();
  try {
    if (!serverKey) throw new AppError(t(NO_SERVER_KEY));
    if (Notification.permission !== 'granted') throw new AppError(t(NO_PERMISSION));
    return await subscribe(serverKey);
  } catch (error) {
    controls.get()?.warn(t('Push notifications were turned off. {reason}', { reason: describe(error) }));
    await dropPush();
    return null;
  }
}

/** Registers the device once per start, and again if its push address has changed. After a failure, the next call repeats it. */
export function syncDevice(client: Client): Promise<void> {
  return exclusively(async () => {
    const subscription = isPushOn() ? await renewed() : null;
    if ((subscription?.endpoint ?? '') !== registered) await register(client, subscription);
  }).catch((error) => console.info(`throng: the device is not registered: ${error}`));
}

/** Needs the permission for notifications. It takes push over from any other user of this browser. */
export function turnPushOn(client: Client, serverKey: string): Promise<void> {
  return exclusively(async () => {
    try {
      // A push address has one owner, so registering it removes it from the previous user. The new one gets none of that user's queued pushes.
      const previous = await currentSubscription();
      if (previous) await register(client, previous);
      await dropPush();
      await register(client, await subscribe(serverKey));
      pushOwner.set({ key, user: signedIn.get() });
    } catch (error) {
      await dropPush();
      register(client, null).catch(() => {});
      throw error;
    }
  });
}

export function turnPushOff(client: Client): Promise<void> {
  return exclusively(async () => {
    // After a failure, the next connection repeats it.
    register(client, null).catch(() => {});
    await dropPush();
  });
}
