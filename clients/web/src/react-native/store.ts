// A persistent store and the device id, over a key-value storage of strings.
import { ThrongError } from '../errors.ts';
import { Queues } from '../queues.ts';
import { type Outgoing, type Store, USER } from '../store.ts';
import { isName } from '../wire/checks.ts';
import { randomId } from '../writes.ts';
import { decode, encode } from './codec.ts';

/** The methods of AsyncStorage that the SDK uses. They may also be synchronous. */
export interface AsyncStorageLike {
  getItem(key: string): Promise<string | null | undefined> | string | null | undefined;
  setItem(key: string, value: string): unknown;
  removeItem(key: string): unknown;
  getAllKeys(): Promise<readonly string[]> | readonly string[];
}

/** The methods of MMKV that the SDK uses. */
export interface MmkvLike {
  getString(key: string): string | undefined;
  set(key: string, value: string): unknown;
  remove(key: string): unknown;
  getAllKeys(): readonly string[];
}

/** A storage of strings. The SDK touches only keys that begin with `throng/`. */
export type KeyValueStorage = AsyncStorageLike | MmkvLike;

/** Receives errors with the code `storage_failed` or `storage_damaged`. */
export type StorageErrorListener = (error: ThrongError) => void;

const DEVICE_KEY = 'throng/device';
const OUTBOX = 'outbox/';
const VALUES = 'values/';
/** The message cache, which gives way to pending messages in a full storage. */
const EVICTABLE = `${VALUES}messages%20`;
/** The last damaged record of the outbox, for diagnosis. */
const DAMAGED = 'damaged';

/** Runs one operation at a time per storage, so that a new client reads the last writes of a closed one. */
const operations = new Queues<KeyValueStorage>();
const deviceIds = new WeakMap<KeyValueStorage, Promise<string>>();

const adapt = (storage: KeyValueStorage): AsyncStorageLike =>
  'getItem' in storage
    ? storage
    : {
        getItem: (key) => storage.getString(key),
        setItem: (key, value) => storage.set(key, value),
        removeItem: (key) => storage.remove(key),
        getAllKeys: () => storage.getAllKeys(),
      };

const failure = (action: string, cause: unknown): ThrongError => new ThrongError('storage_failed', `the storage failed to ${action}: ${cause}`, true);

/** The id of this installation, which all its users share. If the storage fails, the id lasts for this launch. */
export function deviceId(storage: KeyValueStorage, report: StorageErrorListener): Promise<string> {
  const load = async (): Promise<string> => {
    const fresh = `app-${randomId().toString(36)}`;
    try {
      const stored = await adapt(storage).getItem(DEVICE_KEY);
      if (stored && isName(stored)) return stored;
      await adapt(storage).setItem(DEVICE_KEY, fresh);
    } catch (error) {
      report(failure('keep the device id', error));
    }
    return fresh;
  };
  const id = deviceIds.get(storage) ?? load();
  deviceIds.set(storage, id);
  return id;
}

/** The store of one user. Each pending message is a record of its own, so damage to one record affects no other. Only `erase` rejects. */
export class KeyValueStore implements Store {
  private readonly items: AsyncStorageLike;
  private readonly prefix: string;
  /** The latest uncommitted write of each key, which reads see; `undefined` deletes. */
  private readonly unsaved = new Map<string, string | undefined>();
  /** The pending messages by record key. */
  private readonly outbox = new Map<string, Outgoing>();
  private isOutboxLoaded = false;
  private isErased = false;
  /** The commit that has not started yet, which further writes join. */
  private nextCommit: Promise<void> | undefined;

  constructor(
    private readonly storage: KeyValueStorage,
    private readonly user: string,
    private readonly report: StorageErrorListener,
  ) {
    this.items = adapt(storage);
    this.prefix = `throng/users/${encodeURIComponent(user)}/`;
  }

  async get(name: string): Promise<unknown> {
    const value = await operations.run(this.storage, () => this.read(VALUES + encodeURIComponent(name))).catch((error) => this.report(failure('read', error)));
    // Even a new or damaged store has an owner, so that the client refuses another user's token.
    return value === undefined && name === USER ? [this.user, 0n] : value;
  }

  set(name: string, value: unknown): Promise<void> {
    return this.write(VALUES + encodeURIComponent(name), value);
  }

  async outgoing(): Promise<Outgoing[]> {
    if (!this.isOutboxLoaded) await operations.run(this.storage, () => this.loadOutbox());
    return [...this.outbox.values()].sort((a, b) => a.order - b.order);
  }

  put(message: Outgoing): Promise<void> {
    this.outbox.set(OUTBOX + message.key, message);
    return this.write(OUTBOX + message.key, message);
  }

  remove(key: bigint): Promise<void> {
    this.outbox.delete(OUTBOX + key);
    return this.write(OUTBOX + key, undefined);
  }

  async erase(): Promise<void> {
    this.isErased = true;
    this.unsaved.clear();
    this.outbox.clear();
    await operations.run(this.storage, () => this.removeAll('')).catch((error) => Promise.reject(failure('erase', error)));
  }

  /** Writes all uncommitted records, including those that have failed before. */
  commit(): Promise<void> {
    this.nextCommit ??= operations.run(this.storage, async () => {
      this.nextCommit = undefined;
      let failed: ThrongError | undefined;
      for (const key of [...this.unsaved.keys()]) {
        try {
          await this.save(key).catch(async (error: unknown) => {
            if (!key.startsWith(OUTBOX)) throw error;
            await this.removeAll(EVICTABLE);
            await this.save(key);
          });
        } catch (error) {
          failed = failure('write', error);
        }
      }
      if (failed) this.report(failed);
    });
    return this.nextCommit;
  }

  private async write(key: string, value: unknown): Promise<void> {
    if (this.isErased) return;
    this.unsaved.set(key, value === undefined ? undefined : encode(value));
    await this.commit();
  }

  private async save(key: string): Promise<void> {
    if (!this.unsaved.has(key)) return;
    const text = this.unsaved.get(key);
    await (text === undefined ? this.items.removeItem(this.prefix + key) : this.items.setItem(this.prefix + key, text));
    if (this.unsaved.get(key) === text) this.unsaved.delete(key);
  }

  /** Reports and removes a damaged record. Rejects if the storage fails, which leaves the record in place. */
  private async read(key: string): Promise<unknown> {
    const stored = await this.items.getItem(this.prefix + key);
    const text = this.unsaved.has(key) ? this.unsaved.get(key) : stored;
    try {
      return text == null ? undefined : decode(text);
    } catch {
      const isMessage = key.startsWith(OUTBOX);
      if (isMessage) this.unsaved.set(DAMAGED, text ?? undefined);
      void this.write(key, undefined);
      this.report(new ThrongError('storage_damaged', isMessage ? 'a pending message is damaged, and cannot be sent' : 'a damaged cache entry was dropped'));
      return undefined;
    }
  }

  /** Skips an unreadable record, which the next call tries again. */
  private async loadOutbox(): Promise<void> {
    if (this.isOutboxLoaded) return;
    let failed: ThrongError | undefined;
    const onError = (error: unknown): undefined => {
      failed = failure('read pending messages', error);
    };
    for (const key of (await this.keys(OUTBOX).catch(onError)) ?? []) {
      const message = await this.read(key).catch(onError);
      if (message && !this.unsaved.has(key) && !this.outbox.has(key) && !this.isErased) this.outbox.set(key, message as Outgoing);
    }
    if (failed) this.report(failed);
    else this.isOutboxLoaded = true;
  }

  private async keys(start: string): Promise<string[]> {
    return (await this.items.getAllKeys()).filter((key) => key.startsWith(this.prefix + start)).map((key) => key.slice(this.prefix.length));
  }

  private async removeAll(start: string): Promise<void> {
    // The owner goes last, so that the remains of a failed erasure are not taken for a later user's.
    const keys = (await this.keys(start)).sort((a, b) => Number(a === VALUES + USER) - Number(b === VALUES + USER));
    for (const key of keys) await this.items.removeItem(this.prefix + key);
  }
}
