// The public API of this entry point. Each method documents an operation and delegates it to the module of its subject.
import type { CallOptions } from '../abort.ts';
import { ensure } from '../arguments.ts';
import type { Client } from '../client.ts';
import { SHARED_DEVICE } from '../device.ts';
import type { ThrongError } from '../errors.ts';
import type { Level } from '../levels.ts';
import { type Fields, NOTIFICATION_TABLES, type SetNotifications } from '../wire/schema.ts';
import { Activity } from './activity.ts';
import { checked, devicesWrong, notificationsWrong } from './checks.ts';
import { type Device, type DeviceOptions, deviceFromWire, deviceToWire, nameToWire, type WebPushSubscription } from './devices.ts';
import { hoursToWire, levelNumber, type QuietHoursInput } from './quiet.ts';
import { type NotificationSettings, type Scope, type SettingInput, scopeToWire, settingsFromWire, settingToWire } from './settings.ts';

/** The queue of all writes to devices: a retried registration must not overtake a removal. */
const DEVICES = '\ndevices';

const notifiers = new WeakMap<Client, Notifier>();

/** Returns the notification settings, devices and activity of a client's user, always the same object. */
export function notifier(client: Client): Notifier {
  const known = notifiers.get(client) ?? new Notifier(client);
  notifiers.set(client, known);
  return known;
}

/** See {@link notifier}. Calls behave like those of the client, and writes to one setting apply in call order. */
export class Notifier {
  private readonly activity: Activity;

  /** @internal */
  constructor(private readonly client: Client) {
    client.defineFrames(NOTIFICATION_TABLES);
    this.activity = new Activity(client);
  }

  // ---- settings

  /** Returns the settings that apply in a scope, and the level that results now. */
  async notifications(scope: Scope, options?: CallOptions): Promise<NotificationSettings> {
    return settingsFromWire(checked(await this.client.request('ReadNotifications', scopeToWire(scope), options), notificationsWrong));
  }

  /** Sets the user's level on all devices; `undefined` or `null` removes the setting. The global level can only lower the others. */
  async setNotifications(scope: Scope, setting: SettingInput | null | undefined, options?: CallOptions): Promise<void> {
    const convert = settingToWire(setting);
    await this.setLevel(scopeToWire(scope), () => convert(this.client.now), options);
  }

  /** Sets or removes the default level of a channel or, without one, of a group. Requires the permission `manage`. */
  async setDefaultNotifications(group: string, channel: string | undefined, level: Level | null | undefined, options?: CallOptions): Promise<void> {
    const fields = { level: level === undefined || level === null ? 0 : levelNumber(level) };
    await this.setLevel({ ...scopeToWire({ group, channel }), as_default: true }, () => fields, options);
  }

  /** Sets or removes the user's quiet hours. They do not change the list or the badge. */
  async setQuietHours(hours: QuietHoursInput | null | undefined, options?: CallOptions): Promise<void> {
    await this.client.askInOrder('\nquiet hours', 'SetQuietHours', { hours: hours === undefined || hours === null ? null : hoursToWire(hours) }, options);
  }

  // ---- devices

  /** Creates or replaces a device, by default this one. Call it at every start: an unchanged device is written at most once a day. */
  async registerDevice(device: DeviceOptions | WebPushSubscription = {}, options?: CallOptions): Promise<void> {
    const fields = deviceToWire(device);
    // Each installation would replace the registration of the others.
    ensure(Boolean(fields.name) || this.client.device !== SHARED_DEVICE, 'device', 'unique: create the client with one, such as a stored UUID');
    await this.client.askInOrder(DEVICES, 'RegisterDevice', fields, options);
  }

  /** Lists the user's devices, at most 20, by name. */
  async devices(options?: CallOptions): Promise<Device[]> {
    return checked(await this.client.request('ReadDevices', {}, options), devicesWrong).devices.map(deviceFromWire);
  }

  /** Removes a device. Its sessions continue, and it may register again. */
  async removeDevice(name: string, options?: CallOptions): Promise<void> {
    await this.client.askInOrder(DEVICES, 'RemoveDevice', { name: nameToWire(name) }, options);
  }

  /** Removes this device, and closes the client. After a failure the client stays open, because the device may still receive pushes. */
  async signOut(options?: CallOptions): Promise<void> {
    await this.removeDevice(this.client.device, options).catch((error?: ThrongError) => {
      if (error?.code !== 'not_supported') throw error;
    });
    this.client.close();
  }

  // ---- activity

  /** With `true`, reports input: the user is active for 60 s, or until a call with `false`. Only changes are sent, and an older edge gets none. */
  setActive(isActive: boolean): void {
    this.activity.set(isActive);
  }

  /** In a browser, calls {@link setActive} at each input and when the page is shown or hidden. Returns a function that stops it. */
  watchActivity(): () => void {
    return this.activity.watch();
  }

  private async setLevel(target: Fields<SetNotifications>, level: () => Fields<SetNotifications>, options?: CallOptions): Promise<void> {
    const { group = '', channel = '', as_default } = target;
    await this.client.askInOrder(`${group}\n${channel}\n${as_default ? 'default' : 'level'}`, 'SetNotifications', () => ({ ...target, ...level() }), options);
    this.client.listing.refresh();
  }
}
