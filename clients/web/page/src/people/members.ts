// The size of a group. The cluster announces no changes of membership.
import { useClient } from '@throng/client/react';
import { useEffect, useState } from 'react';
import { Store, useStore } from '../state/store.ts';

const RECOUNT_MS = 5_000;
/** Every viewer polls, so a group with more members than this is counted less often. */
const SMALL_GROUP_MAX = 1_000;
const RECOUNT_LARGE_MS = 30_000;

/** Counts the user's own changes to memberships. Member lists and counts reload on this signal. */
export const memberChanges = new Store(0);
export const noteMemberChange = (): void => memberChanges.set(memberChanges.get() + 1);

/** The number of members, polled while the page is visible and when the window regains the focus. */
export function useMemberCount(group: string, isEnabled: boolean): number | undefined {
  const client = useClient();
  const changes = useStore(memberChanges);
  const [count, setCount] = useState<number>();
  const interval = (count ?? 0) > SMALL_GROUP_MAX ? RECOUNT_LARGE_MS : RECOUNT_MS;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `changes` signals another count
  useEffect(() => {
    if (!isEnabled) return;
    const abort = new AbortController();
    // On a failure the last count stays.
    const recount = (): void => void client.memberCount(group, abort).then(setCount, () => {});
    const timer = setInterval(() => !document.hidden && client.state.is === 'open' && recount(), interval);
    addEventListener('focus', recount, { signal: abort.signal });
    recount();
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [client, group, isEnabled, changes, interval]);
  return isEnabled ? count : undefined;
}
