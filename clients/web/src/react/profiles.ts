// Hooks for profiles: stale-while-revalidate queries over the client's cache.
import { useMemo } from 'react';
import { touch } from '../collections.ts';
import type { CallOptions, Client, Heading, Profile, ThrongError } from '../index.ts';
import { useClient } from './client.ts';
import { onAccess, type Store, stopAll, useStore } from './store.ts';

/** The state of a read that follows changes. */
export interface Query<T> {
  /** The last known value. It stays while a newer one is read, and if that fails temporarily. */
  data: T | undefined;
  /** The failure of the last read, if any. */
  error: ThrongError | undefined;
  /** Whether the first read is still in flight. */
  isLoading: boolean;
}

/** As many as the client caches. */
const REMEMBERED_MAX = 1_000;

/** The profiles that hooks have last seen. The client's cache is asynchronous, so without them each mount would first render the bare user name. */
const remembered = new WeakMap<Client, Map<string, Profile>>();

/** Runs `read` on subscription, and again whenever `listen` reports that its result is stale. */
function queryStore<T>(initial: T | undefined, read: (options: CallOptions) => Promise<T>, listen: (stale: () => void) => () => void): Store<Query<T>> {
  let query: Query<T> = { data: initial, error: undefined, isLoading: true };
  return {
    get: () => query,
    subscribe(changed) {
      let current: AbortController | undefined;
      const load = (): void => {
        current?.abort();
        current = new AbortController();
        const { signal } = current;
        const settle = (data: T | undefined, error?: ThrongError): void => {
          if (signal.aborted) return;
          query = { data, error, isLoading: false };
          changed();
        };
        read({ signal }).then(settle, (error: ThrongError) => settle(error.isTemporary ? query.data : undefined, error));
      };
      load();
      return stopAll(listen(load), () => current?.abort());
    },
  };
}

function profilesStore(client: Client, users: readonly string[]): Store<Query<ReadonlyMap<string, Profile>>> {
  const seen = remembered.get(client) ?? new Map<string, Profile>();
  remembered.set(client, seen);
  const initial = new Map(users.flatMap((user) => seen.get(user) ?? []).map((profile) => [profile.user, profile]));
  const read = async (options: CallOptions): Promise<ReadonlyMap<string, Profile>> => {
    const found = await client.profiles(users, options);
    for (const user of users) if (!found.has(user)) seen.delete(user);
    for (const [user, profile] of found) touch(seen, user, profile, REMEMBERED_MAX);
    return found;
  };
  const listen = (stale: () => void): (() => void) =>
    client.on('profiles', (change) => (change.all || change.users.some((user) => users.includes(user))) && stale());
  return queryStore(initial.size > 0 ? initial : undefined, read, listen);
}

/** The profiles of some users, by name. Users without one are omitted, and empty names are ignored. The array need not be memoized. */
export function useProfiles(users: readonly string[]): Query<ReadonlyMap<string, Profile>> {
  const client = useClient();
  const names = [...new Set(users)].filter(Boolean).sort();
  return useStore(() => profilesStore(client, names), [client, JSON.stringify(names)]);
}

/** A user's profile, if there is one. The lookups of all components share batches. */
export function useProfile(user: string): Query<Profile> {
  const query = useProfiles([user]);
  return useMemo(() => ({ ...query, data: query.data?.get(user) }), [query, user]);
}

function useHeading(group: string, channel: string | undefined): Query<Heading> {
  const client = useClient();
  const read = (options: CallOptions): Promise<Heading> =>
    channel === undefined ? client.groupProfile(group, options) : client.channelProfile(group, channel, options);
  const listen = (stale: () => void): (() => void) =>
    stopAll(
      client.on('profiles', ({ all, groups }) => (all || groups.includes(group)) && stale()),
      onAccess(client, group, channel, stale),
    );
  return useStore(() => queryStore(undefined, read, listen), [client, group, channel]);
}

/** A group's title and topic. */
export function useGroupProfile(group: string): Query<Heading> {
  return useHeading(group, undefined);
}

/** A channel's title and topic. */
export function useChannelProfile(group: string, channel: string): Query<Heading> {
  return useHeading(group, channel);
}
