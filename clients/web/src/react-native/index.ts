/**
 * The SDK for React Native. It imports no native module: the app passes `AppState`, its storage and NetInfo.
 * Metro resolves `@throng/client` to the same bundle, which therefore also has all exports of that module.
 * @module @throng/client/react-native
 */
import { callback, ensure, name } from '../arguments.ts';
import { Client, type Options } from '../client.ts';
import { notify } from '../collections.ts';
import { ThrongError } from '../errors.ts';
import type { TransferOptions } from '../files.ts';
import type { Body, Position } from '../model.ts';
import type { EnqueueOptions } from '../writes.ts';
import { downloadBytes, ensureStorable } from './files.ts';
import { type AppStateLike, Lifecycle, type NetInfoLike } from './lifecycle.ts';
import { deviceId, type KeyValueStorage, KeyValueStore, type StorageErrorListener } from './store.ts';

export * from '../index.ts';
export { type FileSource, nativeFile } from './files.ts';
export type { AppStateLike, NetInfoLike, NetworkState } from './lifecycle.ts';
export type { AsyncStorageLike, KeyValueStorage, MmkvLike, StorageErrorListener } from './store.ts';
export type { NativeClient };

/** The options of {@link openClient}. */
export interface NativeOptions extends Pick<Options, 'addresses' | 'token'> {
  /** The signed-in user, which selects the store. A token of another user closes the client with `other_user`. */
  user: string;
  /** AsyncStorage or an MMKV instance. */
  storage: KeyValueStorage;
  /** React Native's `AppState`. */
  appState: AppStateLike;
  /** NetInfo. Without it, the client keeps reconnecting while there is no network. */
  netInfo?: NetInfoLike | undefined;
  /** By default a random id that the storage keeps for this installation. */
  device?: string | undefined;
  /** Called when the storage fails or holds a damaged record; the client continues. By default the error goes to the console. */
  onStorageError?: StorageErrorListener | undefined;
}

/** A client that is connected only while the app is in the foreground or a flush is running, and the device has a network. */
class NativeClient extends Client {
  /** @internal */
  constructor(
    options: Options,
    private readonly lifecycle: Lifecycle,
  ) {
    super(options);
  }

  /** Like {@link Client.flush}. In the background it connects for the pending messages, and disconnects afterwards. */
  override flush(timeoutMs: number): Promise<number> {
    return this.lifecycle.whileFlushing(() => super.flush(timeoutMs));
  }

  /** Like {@link Client.enqueue}, with files from {@link nativeFile}. */
  override enqueue(group: string, channel: string, body: Body, options?: EnqueueOptions): Promise<bigint> {
    return new Promise((resolve) => {
      if (Array.isArray(options?.files)) ensureStorable(options.files);
      resolve(super.enqueue(group, channel, body, options));
    });
  }

  /** Rejects with `not_supported`, because React Native has no streams. */
  override download(): Promise<never> {
    return Promise.reject(new ThrongError('not_supported', 'React Native has no streams: use downloadBytes or fileUrls'));
  }

  /** Downloads an attachment or a thumbnail into memory. For an `<Image>` or a large file, use {@link Client.fileUrls}. */
  async downloadBytes(group: string, channel: string, target: Position, id: bigint, options: TransferOptions = {}): Promise<Uint8Array> {
    const url = (await this.fileUrls(group, channel, target, { signal: options.signal })).urls.get(id);
    if (!url) throw new ThrongError('target_unknown', 'the message has no such file');
    return downloadBytes(this, url, options);
  }
}

/** The open client of each user of a storage. A second one would not see its pending messages, and would write after its sign-out. */
const openClients = new WeakMap<KeyValueStorage, Map<string, Client>>();

/**
 * Creates a client with a persistent store and a device id, bound to the app's lifecycle. It does not wait for the network.
 * Rejects with `invalid_field` while the user has an open client on this storage.
 */
export async function openClient(options: NativeOptions): Promise<NativeClient> {
  const { addresses, token, user, storage, appState, netInfo, onStorageError = (error) => console.warn(`throng: ${error.message}`) } = options;
  name(user, 'user');
  callback(token, 'token');
  ensure(typeof storage?.getAllKeys === 'function', 'storage', 'AsyncStorage or an MMKV instance');
  ensure(typeof appState?.addEventListener === 'function', 'appState', "React Native's AppState");
  ensure(netInfo == null || (typeof netInfo.fetch === 'function' && typeof netInfo.addEventListener === 'function'), 'netInfo', 'NetInfo');
  const report: StorageErrorListener = (error) => notify([onStorageError], error);
  let isOffline = false;
  // NetInfo may never answer. A late answer also reaches the lifecycle's listener.
  netInfo?.fetch().then(
    (network) => {
      isOffline = network?.isConnected === false;
    },
    () => {},
  );
  const device = await (options.device ?? deviceId(storage, report));
  const clients = openClients.get(storage) ?? new Map<string, Client>();
  if (clients.get(user)?.connection.isClosed === false) throw new ThrongError('invalid_field', `${user} has an open client on this storage: close it first`);
  const store = new KeyValueStore(storage, user, report);
  const lifecycle = new Lifecycle(appState, netInfo, isOffline);
  const gated = { token: lifecycle.gated(token), addresses: typeof addresses === 'function' ? lifecycle.gated(addresses) : addresses };
  const client = new NativeClient({ ...gated, device, store }, lifecycle);
  lifecycle.attach(client, () => void store.commit());
  openClients.set(storage, clients.set(user, client));
  client.connection.onClose(() => {
    if (clients.get(user) === client) clients.delete(user);
    // The last chance for the writes that have failed.
    void store.commit();
  });
  return client;
}
