// The offline message cache: stored messages let the next page render at once, even without a connection.
import type { StoredEntry } from './model.ts';
import { Queues } from './queues.ts';
import type { Removed } from './removed.ts';
import type { Store } from './store.ts';

/** The newest messages of a channel, without a gap. */
export interface KeptMessages {
  epoch: number;
  oldest: number;
  /** All messages from here to the end of the log. */
  from: number;
  to: number;
  messages: StoredEntry[];
  /** Whether the messages have their annotations, which an older SDK or edge drops. */
  isAnnotated?: boolean;
}

/** Of so many channels messages are kept: those that were looked at last. */
const CHANNELS_MAX = 50;
/** Under this name the store has those channels, the last one at the end. */
const CHANNELS = 'kept channels';

type Place = [group: string, channel: string];

const nameOf = ([group, channel]: Place): string => `messages ${group}\n${channel}`;
/** Each update reads before it writes: two at once could restore messages that one of them has removed. */
const updates = new Queues<Store>();

/** Runs an operation when the updates that were started before it are committed. */
export const afterUpdates = (store: Store, operation: () => Promise<void>): Promise<void> => updates.run(store, operation);

/** The channels that have messages in the store. */
export const keptChannels = async (store: Store): Promise<Place[]> => ((await store.get(CHANNELS)) as Place[] | undefined) ?? [];

/** What was kept of a channel. */
export const kept = (store: Store, ...of: Place): Promise<KeptMessages | undefined> => store.get(nameOf(of)) as Promise<KeptMessages | undefined>;

/** Keeps the messages of a channel. */
export function keep(store: Store, of: Place, messages: KeptMessages): Promise<void> {
  return updates.run(store, async () => {
    const before = await keptChannels(store);
    const last = before.at(-1);
    if (!last || nameOf(last) !== nameOf(of)) {
      const all = [...before.filter((one) => nameOf(one) !== nameOf(of)), of];
      for (const old of all.splice(0, Math.max(0, all.length - CHANNELS_MAX))) await store.set(nameOf(old), undefined);
      await store.set(CHANNELS, all);
    }
    await store.set(nameOf(of), messages);
  });
}

/** Deletes the stored messages of a channel that are hidden or removed by retention. */
export function prune(store: Store, of: Place, removed: Removed): Promise<void> {
  return updates.run(store, async () => {
    const before = await kept(store, ...of);
    if (!before) return;
    const messages = before.messages.filter((one) => !removed.has(before.epoch, one.seq));
    if (messages.length === before.messages.length) return;
    const oldest = Math.max(before.oldest, removed.oldest);
    await store.set(nameOf(of), messages.length > 0 ? { ...before, oldest, from: Math.max(before.from, oldest), messages } : undefined);
  });
}

/** Gives up what was kept of other channels than some. */
export function keepOnly(store: Store, isWanted: (...of: Place) => boolean): Promise<void> {
  return updates.run(store, async () => {
    const before = await keptChannels(store);
    const wanted = before.filter((one) => isWanted(...one));
    for (const one of before) if (!wanted.includes(one)) await store.set(nameOf(one), undefined);
    if (wanted.length < before.length) await store.set(CHANNELS, wanted);
  });
}
