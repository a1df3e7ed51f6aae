/**
 * Notification settings, devices and activity. A separate entry point, so that an app without notifications does not load it.
 * @module @throng/client/notifications
 */
export { type Decision, decide, effectiveLevel, type Preferences, type Relevance, type Setting } from './decide.ts';
export type { Device, DeviceOptions, WebPushSubscription } from './devices.ts';
export { type Notifier, notifier } from './notifier.ts';
export { type Day, type LocalTime, localTime, type QuietHours, type QuietHoursInput } from './quiet.ts';
export type { NotificationSettings, Scope, SettingInput } from './settings.ts';
