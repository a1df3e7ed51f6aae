// This browser's Web Push subscription, and the service worker that it belongs to.
import { t } from '../language.ts';
import { AppError } from '../site.ts';

/** Without a connection to its push service, a browser may never answer. */
const SUBSCRIBE_TIMEOUT_MS = 30_000;
const NOT_SUBSCRIBED = 'This browser could not subscribe to its push service. It may be offline, in a private window, or have push messaging disabled.';

/** Browsers hide these in an insecure context. */
export const isPushSupported = (): boolean => Boolean(navigator.serviceWorker && navigator.locks && globalThis.PushManager && globalThis.Notification);

/** Only browsers in which push was turned on have one. */
export const workerRegistration = async (): Promise<ServiceWorkerRegistration | undefined> =>
  isPushSupported() ? navigator.serviceWorker.getRegistration().catch(() => undefined) : undefined;

export const currentSubscription = async (): Promise<PushSubscription | null> =>
  (await (await workerRegistration())?.pushManager.getSubscription().catch(() => null)) ?? null;

/** Returns the subscription for a VAPID public key in base64url. One for another key is replaced. */
export function subscribe(serverKey: string): Promise<PushSubscription> {
  return new Promise((resolve, reject) => {
    const fail = (error: unknown): void => {
      console.info(`throng: no push subscription: ${error}`);
      reject(new AppError(t(NOT_SUBSCRIBED)));
    };
    const timer = setTimeout(fail, SUBSCRIBE_TIMEOUT_MS, 'timed out');
    findOrCreate(serverKey)
      .then(resolve, fail)
      .finally(() => clearTimeout(timer));
  });
}

async function findOrCreate(serverKey: string): Promise<PushSubscription> {
  const applicationServerKey = Uint8Array.from(atob(serverKey.replaceAll('-', '+').replaceAll('_', '/')), (character) => character.charCodeAt(0));
  await navigator.serviceWorker.register('/service-worker.js');
  const { pushManager } = await navigator.serviceWorker.ready;
  const existing = await pushManager.getSubscription();
  if (existing && new Uint8Array(existing.options.applicationServerKey ?? []).join() === applicationServerKey.join()) return existing;
  await existing?.unsubscribe();
  return pushManager.subscribe({ userVisibleOnly: true, applicationServerKey });
}

/** Ends the subscription, and clears its notifications and the badge. It never fails. */
export async function unsubscribe(): Promise<void> {
  const registration = await workerRegistration();
  if (!registration) return;
  const close = async (): Promise<void> => {
    for (const notification of await registration.getNotifications()) notification.close();
  };
  await Promise.allSettled([currentSubscription().then((existing) => existing?.unsubscribe()), close(), navigator.clearAppBadge?.()]);
}
