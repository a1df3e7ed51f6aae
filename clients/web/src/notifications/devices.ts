// Converts devices to and from their frames (SPEC.md section 5.12).
import { name as checkName, ensure, ensureKeys, flag, isRecord, optional } from '../arguments.ts';
import type { Fields, ListedDevice, RegisterDevice } from '../wire/schema.ts';

/** The DOM's `PushSubscription`, or the result of its `toJSON`. */
export type WebPushSubscription = { endpoint?: string; keys?: Record<string, string> } | { toJSON(): { endpoint?: string; keys?: Record<string, string> } };

/** A device to register. Without a token or a subscription it receives no pushes. */
export interface DeviceOptions {
  /** By default the client's `device`. */
  name?: string | undefined;
  /** Stands for `provider`, `token` and `keys`. `null` is none, as from `getSubscription`. */
  subscription?: WebPushSubscription | null | undefined;
  /** Such as `apns`, `fcm` or `webpush`. */
  provider?: string | undefined;
  /** The address at the provider, at most 2048 bytes. Registering it removes any other device that has it, also another user's. */
  token?: string | undefined;
  /** The encryption keys of RFC 8291, as bytes or in base64url. */
  keys?: { p256dh: Uint8Array | string; auth: Uint8Array | string } | undefined;
  /** A BCP 47 tag, such as `navigator.language`. */
  language?: string | undefined;
  /** Whether notifications omit the message text. */
  hidePreviews?: boolean | undefined;
  /** For an app that shows the user's threads: the badge in its pushes includes their unread replies. */
  threadBadge?: boolean | undefined;
}

/** A registered device, without its secrets. */
export interface Device {
  name: string;
  /** Empty if the device receives no pushes. */
  provider: string;
  /** The last four characters of the push token; empty if it has fewer than 16. */
  tokenHint: string;
  language: string;
  hidePreviews: boolean;
  /** The last registration, to within a day. */
  seen: Date;
}

/** Checks a registration, and converts it. */
export function deviceToWire(device: DeviceOptions | WebPushSubscription): Fields<RegisterDevice> {
  ensure(isRecord(device), 'device', 'an object');
  const options = ('endpoint' in device ? { subscription: device } : device) as DeviceOptions;
  ensureKeys('device', options, ['name', 'subscription', 'provider', 'token', 'keys', 'language', 'hidePreviews', 'threadBadge']);
  // Options that are spread into a subscription's JSON would be dropped.
  if ('endpoint' in device && !('toJSON' in device)) ensureKeys('subscription', device as PushSubscriptionJSON, ['endpoint', 'expirationTime', 'keys']);
  const { name, subscription, language, hidePreviews, threadBadge } = options;
  const { provider, token, keys } = subscription ? addressOf(subscription) : options;
  const matches = (text: unknown, pattern: RegExp): boolean => text == null || (typeof text === 'string' && pattern.test(text));
  ensure(matches(provider, /^[a-z\d_-]{0,32}$/), 'provider', 'at most 32 of the characters a to z, 0 to 9, - and _');
  ensure(matches(token, /^[!-~]{0,2048}$/) && !token === !provider, 'token', 'at most 2048 printable ASCII characters, and given with a provider');
  ensure(matches(language, /^[a-z\d-]{0,35}$/i), 'language', 'a BCP 47 tag');
  optional(flag)(hidePreviews, 'hidePreviews');
  optional(flag)(threadBadge, 'threadBadge');
  return {
    ...{ provider, token, language },
    ...(name !== undefined && { name: checkName(name, 'name') as string }),
    ...(keys && { p256dh: keyOf('p256dh', keys.p256dh), auth: keyOf('auth', keys.auth) }),
    hide_previews: Boolean(hidePreviews),
    thread_badge: Boolean(threadBadge),
  };
}

export function deviceFromWire({ name, provider, token_hint, language, hide_previews, seen_ms }: ListedDevice): Device {
  return { name, provider, tokenHint: token_hint, language, hidePreviews: hide_previews, seen: new Date(Number(seen_ms)) };
}

function addressOf(subscription: WebPushSubscription): DeviceOptions {
  ensure(isRecord(subscription), 'subscription', 'a PushSubscription or its JSON object');
  const { endpoint, keys } = 'toJSON' in subscription ? subscription.toJSON() : subscription;
  return { provider: 'webpush', token: endpoint, keys: keys as DeviceOptions['keys'] };
}

function keyOf(field: string, key: Uint8Array | string): Uint8Array {
  if (key instanceof Uint8Array) return key;
  const digits = typeof key === 'string' ? /^([\w+/-]+)={0,2}$/.exec(key)?.[1] : undefined;
  ensure(digits !== undefined && digits.length % 4 !== 1, field, 'a Uint8Array or base64url');
  return Uint8Array.from(atob((digits as string).replaceAll('-', '+').replaceAll('_', '/')), (character) => character.charCodeAt(0));
}
