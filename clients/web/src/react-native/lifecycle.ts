// Suspends a client in the background and without a network, by holding its reconnect loop before the token is fetched.
import type { Client } from '../client.ts';
import { ThrongError } from '../errors.ts';

/** The part of React Native's `AppState` that the SDK uses. */
export interface AppStateLike {
  readonly currentState: string | null | undefined;
  addEventListener(type: 'change', listener: (state: string) => void): { remove(): void };
}

/** The part of NetInfo's state that the SDK uses. An unknown state counts as connected. */
export interface NetworkState {
  isConnected: boolean | null;
}

/** The part of `@react-native-community/netinfo` that the SDK uses. */
export interface NetInfoLike {
  fetch(): Promise<NetworkState>;
  addEventListener(listener: (state: NetworkState) => void): () => void;
}

/** How long pending messages keep the connection after the app has left the screen. */
const BACKGROUND_FLUSH_MS = 5_000;

/** Decides whether a client may be connected. */
export class Lifecycle {
  private client!: Client;
  private isInBackground: boolean;
  private flushes = 0;
  /** The running reports of read positions, which keep a session but open none. */
  private reports = 0;
  private wasSuspended = false;
  /** The callbacks of the one connection attempt that is being held. */
  private readonly waiters: (() => void)[] = [];

  constructor(
    private readonly appState: AppStateLike,
    private readonly netInfo: NetInfoLike | undefined,
    private isOffline: boolean,
  ) {
    this.isInBackground = appState.currentState === 'background';
  }

  /** Follows the app and the network until the client closes. `persist` is called when the app leaves the screen. */
  attach(client: Client, persist: () => void): void {
    this.client = client;
    const subscription = this.appState.addEventListener('change', (state) => {
      // iOS is `inactive` in the app switcher and under system dialogs.
      if (state !== 'active' && state !== 'background') return;
      this.isInBackground = state === 'background';
      if (!this.isInBackground) return this.update(true);
      void this.leave();
      persist();
    });
    const unsubscribe = this.netInfo?.addEventListener(({ isConnected }) => {
      this.isOffline = isConnected === false;
      this.update(true);
    });
    // An attempt that was under way may still open a session.
    client.on('state', () => queueMicrotask(() => this.update()));
    client.on('outgoing', () => this.flushes > 0 && this.update());
    client.connection.onClose(() => {
      subscription.remove();
      unsubscribe?.();
    });
    this.update();
  }

  /** Delays a callback of the reconnect loop until the client may connect. */
  gated<T>(callback: () => T | Promise<T>): () => Promise<T> {
    return async () => {
      // The first call comes from the client's constructor, before `attach`.
      await Promise.resolve();
      await this.resumed();
      const result = await callback();
      await this.resumed();
      return result;
    };
  }

  /** Lets pending messages connect in the background while `flush` runs. */
  async whileFlushing(flush: () => Promise<number>): Promise<number> {
    this.flushes += 1;
    this.update();
    try {
      return await flush();
    } finally {
      this.flushes -= 1;
      this.update();
    }
  }

  /** Does the work that timers have put off, because they stop in the background. */
  private async leave(): Promise<void> {
    const { client } = this;
    const channels = [...client.channels.values()].filter((channel) => channel.isOpen);
    this.reports += 1;
    client.setActive(false);
    void client.flush(BACKGROUND_FLUSH_MS);
    for (const channel of channels) channel.saveToCache();
    const reported = Promise.all(channels.map((channel) => channel.position.report()));
    await Promise.race([reported, new Promise<void>((resolve) => client.host.after(BACKGROUND_FLUSH_MS, resolve))]);
    this.reports -= 1;
    this.update();
  }

  /** The reason not to be connected, if there is one. */
  private get suspension(): ThrongError | undefined {
    if (this.isOffline) return new ThrongError('offline', 'the device has no network', true);
    const isSending = this.flushes > 0 && this.client.outbox.all.some((message) => !message.refused);
    const isReporting = this.reports > 0 && this.client.connection.session;
    return this.isInBackground && !isSending && !isReporting ? new ThrongError('background', 'the app is in the background', true) : undefined;
  }

  private async resumed(): Promise<void> {
    for (let reason = this.suspension; reason; reason = this.suspension) {
      const { state } = this.client;
      // Failing the attempt publishes the reason in the client's state. The next attempt waits.
      if (state.is !== 'connecting' || state.code !== reason.code) throw reason;
      await new Promise<void>((resolve) => this.waiters.push(resolve));
    }
  }

  private update(mustProbe = false): void {
    const { connection } = this.client;
    const reason = this.suspension;
    const { session } = connection;
    if (reason) {
      connection.session = undefined;
      // Draining lets the responses in flight arrive.
      if (this.isOffline) session?.close(reason);
      else session?.drain(reason);
    } else if (mustProbe || this.wasSuspended) connection.probe();
    this.wasSuspended = reason !== undefined;
    for (const wake of this.waiters.splice(0)) wake();
  }
}
