// Display names. The lookups of one render are batched into `query_profiles` calls.
import { isErased } from '../format.ts';
import { call } from './call.ts';
import { useCan, useLoad } from './query.ts';
import type { Profile } from './types.ts';

const BATCH_SIZE = 100;

/** The batch that is still collecting names. */
let open: { users: Set<string>; profiles: Promise<Profile[]> } | undefined;

/** Resolves to null for an unknown user. */
export async function loadProfile(user: string): Promise<Profile | null> {
  if (!open || open.users.size === BATCH_SIZE) {
    const users = new Set<string>();
    const profiles = new Promise((resolve) => setTimeout(resolve)).then(async () => {
      if (open?.users === users) open = undefined;
      return (await call('query_profiles', {}, { users: [...users] })).profiles;
    });
    open = { users, profiles };
  }
  open.users.add(user);
  return (await open.profiles).find((profile) => profile.user === user) ?? null;
}

/** Empty while it loads, if it fails to load, or if the user has none. */
export function useDisplayName(user: string): string {
  const isAvailable = useCan('query_profiles') && !isErased(user);
  return useLoad(isAvailable ? user : null, () => loadProfile(user)).data?.display_name ?? '';
}
