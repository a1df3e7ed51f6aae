// The client in a React tree: its lifetime, its context, its state and its channel list.
import { createContext, createElement, type ReactElement, type ReactNode, useContext, useEffect, useMemo, useState, useSyncExternalStore } from 'react';
import type { Client, Listed, RateLimit, State } from '../index.ts';
import { type Store, stopAll } from './store.ts';

const Context = createContext<Client | undefined>(undefined);

/** The properties of `ThrongProvider`. */
export interface ThrongProviderProps {
  client: Client;
  children?: ReactNode;
}

/** Makes a client available to the hooks below it. It does not close the client. */
export function ThrongProvider({ client, children }: ThrongProviderProps): ReactElement {
  return createElement(Context.Provider, { value: client }, children);
}

/**
 * Creates a client on mount and closes it on unmount; `undefined` until then. A new `key`, such as the signed-in user, replaces the client.
 * Create the worker inside `create` too, because closing a client terminates it.
 */
export function useNewClient(create: () => Client, key = ''): Client | undefined {
  const [owned, setOwned] = useState<{ client: Client; key: string }>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: `create` is usually an inline function, so `key` alone decides
  useEffect(() => {
    const client = create();
    setOwned({ client, key });
    return () => client.close();
  }, [key]);
  return owned?.key === key ? owned.client : undefined;
}

/** The client of the nearest `ThrongProvider`. */
export function useClient(): Client {
  const client = useContext(Context);
  if (!client) throw new Error('throng hooks need a <ThrongProvider client={…}> above them');
  return client;
}

/** Returns the snapshot of a store, which is replaced when `keys` change. */
export function useStore<T>(create: () => Store<T>, keys: readonly unknown[]): T {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the caller names them
  const { subscribe, get } = useMemo(create, keys);
  return useSyncExternalStore(subscribe, get, get);
}

/** The connection state. */
export function useConnectionState(): State {
  const client = useClient();
  return useStore(() => ({ get: () => client.state, subscribe: (changed) => client.on('state', changed) }), [client]);
}

/** The rate limits that requests are waiting for. */
export function useRateLimits(): readonly RateLimit[] {
  const client = useClient();
  return useStore(() => ({ get: () => client.rateLimits, subscribe: (changed) => client.on('rateLimits', changed) }), [client]);
}

/** The signed-in user; empty until the client has connected or restored its store. */
export function useUser(): string {
  const client = useClient();
  return useStore(() => ({ get: () => client.user, subscribe: (changed) => stopAll(client.on('state', changed), client.on('list', changed)) }), [client]);
}

/** The visible rows of the channel list: pinned first, then by newest message. */
export function useChannelList(): readonly Listed[] {
  const client = useClient();
  return useStore(() => ({ get: () => client.list.snapshot, subscribe: (changed) => client.on('list', changed) }), [client]);
}

/** Whether a shard is unavailable, so that rows of the channel list may be `stale` or missing. */
export function useIsListPartial(): boolean {
  const client = useClient();
  return useStore(() => ({ get: () => client.list.isPartial, subscribe: (changed) => client.on('list', changed) }), [client]);
}

/** Whether the channel list is cut at a limit, so that some of the user's channels are missing. */
export function useIsListTruncated(): boolean {
  const client = useClient();
  return useStore(() => ({ get: () => client.list.isTruncated, subscribe: (changed) => client.on('list', changed) }), [client]);
}
