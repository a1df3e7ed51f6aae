/**
 * The decision function for notifications, and the types of settings and devices. The main entry point exports them too.
 * @module @throng/client/notifications
 */
import type { Client } from '../client.ts';

export { type Decision, decide, effectiveLevel, type Preferences, type Relevance, type Setting } from './decide.ts';
export type { Device, DeviceOptions, WebPushSubscription } from './devices.ts';
export { type Day, type LocalTime, localTime, type QuietHours, type QuietHoursInput } from './quiet.ts';
export type { NotificationSettings, Scope, SettingInput } from './settings.ts';

/** The client's methods for notification settings, devices and activity. */
export type Notifier = Pick<
  Client,
  | 'notifications'
  | 'setNotifications'
  | 'setDefaultNotifications'
  | 'setQuietHours'
  | 'registerDevice'
  | 'devices'
  | 'removeDevice'
  | 'signOut'
  | 'setActive'
  | 'watchActivity'
>;

/** Returns the client itself. */
export const notifier = (client: Client): Notifier => client;
