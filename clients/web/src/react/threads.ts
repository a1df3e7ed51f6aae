// Hooks for threads, pinned messages and read receipts.
import type { Client, MessageList, Position, Receipt, ThreadListSnapshot } from '../index.ts';
import { useClient, useStore } from './client.ts';
import type { Store } from './store.ts';

/** A snapshot of a thread or of the pinned messages. Each array keeps its identity until it changes. */
export type ListSnapshot = Pick<MessageList, 'root' | 'messages' | 'outgoing' | 'hasOlder' | 'isLoading' | 'error' | 'loadOlder'>;

const LOADING: ListSnapshot = { root: undefined, messages: [], outgoing: [], hasOlder: false, isLoading: true, error: undefined, loadOlder: async () => {} };
const NO_THREADS: ThreadListSnapshot = { threads: [], unread: 0, mentions: 0, badge: 0, isLoading: true, error: undefined };
const NO_RECEIPTS: readonly Receipt[] = [];

/** A store of a handle that is open while the store is subscribed. */
function handleStore<Handle extends Pick<MessageList, 'on' | 'close'>, T>(initial: T, open: () => Handle | undefined, read: (handle: Handle) => T): Store<T> {
  let snapshot = initial;
  return {
    get: () => snapshot,
    subscribe(changed) {
      const handle = open();
      if (!handle) return () => {};
      const refresh = (): void => {
        snapshot = read(handle);
        changed();
      };
      handle.on(refresh);
      refresh();
      return () => handle.close();
    },
  };
}

function snapshotOf(list: MessageList): ListSnapshot {
  const { root, messages, outgoing, hasOlder, isLoading, error } = list;
  return { root, messages, outgoing, hasOlder, isLoading, error, loadOlder: (options) => list.loadOlder(options) };
}

/** Follows a thread while the component is mounted. */
export function useThread(group: string, channel: string, root: Position): ListSnapshot {
  const client = useClient();
  return useStore(() => handleStore(LOADING, () => client.threadView(group, channel, root), snapshotOf), [client, group, channel, root.epoch, root.seq]);
}

/** The user's threads in all channels, with their unread counts. All components share one list. */
export function useThreadList(): ThreadListSnapshot {
  const client = useClient();
  const open = () => client.threadList();
  return useStore(() => handleStore(NO_THREADS, open, ({ on, close, ...snapshot }) => snapshot), [client]);
}

/** Follows the pinned messages of a channel while the component is mounted. */
export function usePins(group: string, channel: string): ListSnapshot {
  const client = useClient();
  return useStore(() => handleStore(LOADING, () => client.pinsView(group, channel), snapshotOf), [client, group, channel]);
}

/** How far the other members have read a channel; empty while that is unavailable, and unless `isEnabled`. */
export function useReceipts(group: string, channel: string, isEnabled = true): readonly Receipt[] {
  const client = useClient();
  const open = () => (isEnabled ? client.liveReceipts(group, channel) : undefined);
  return useStore(() => handleStore(NO_RECEIPTS, open, ({ receipts }) => receipts), [client, group, channel, isEnabled]);
}

/** Whether the edge serves a request, for hiding a feature at an older one. */
export function useSupports(request: Parameters<Client['supports']>[0]): boolean {
  const client = useClient();
  return useStore(() => ({ get: () => client.supports(request), subscribe: (changed) => client.on('state', changed) }), [client, request]);
}
