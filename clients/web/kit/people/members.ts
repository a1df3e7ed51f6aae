// The size of a group, its online members, and the search for members. The cluster announces no changes of these.
import type { ThrongError } from '@throng/client';
import { useClient } from '@throng/client/react';
import { useEffect, useState } from 'react';
import { type Kit, useKit } from '../kit.ts';
import { perClient } from '../state/session.ts';
import { Store, useStore } from '../state/store.ts';
import { useThrottled } from '../ui/useThrottled.ts';

const RECOUNT_MS = 5_000;
/** Every viewer polls, so a group with more members than this is counted less often. */
const SMALL_GROUP_MAX = 1_000;
const RECOUNT_LARGE_MS = 30_000;
const ONLINE_EVERY_MS = 30_000;
/** Scrolling changes the users on screen with every frame. */
const ONLINE_SCROLL_MS = 1_000;
export const SEARCH_DEBOUNCE_MS = 200;

/** Counts the user's own changes to memberships. Member lists and counts reload on this signal. */
export const memberChanges = perClient(() => new Store(0));
export const notifyMemberChange = (kit: Kit): void => memberChanges(kit).set(memberChanges(kit).get() + 1);

/** The number of members, polled while the page is visible and when the window regains the focus. */
export function useMemberCount(group: string, isEnabled: boolean): number | undefined {
  const kit = useKit();
  const client = useClient();
  const changes = useStore(memberChanges(kit));
  const [count, setCount] = useState<number>();
  const interval = (count ?? 0) > SMALL_GROUP_MAX ? RECOUNT_LARGE_MS : RECOUNT_MS;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `changes` signals another count
  useEffect(() => {
    if (!isEnabled) return;
    const abort = new AbortController();
    // In an outage a request retries for longer than the interval, so only one is in flight.
    // Its answer may predate a return of the focus, so another one follows it then.
    let isCounting = false;
    let isDue = false;
    const recount = async (): Promise<void> => {
      isDue = true;
      if (isCounting) return;
      isCounting = true;
      while (isDue && !abort.signal.aborted) {
        isDue = false;
        // On a failure the last count stays.
        await client.memberCount(group, abort).then(setCount, () => {});
      }
      isCounting = false;
    };
    const timer = setInterval(() => !isCounting && !document.hidden && client.state.is === 'open' && recount(), interval);
    addEventListener('focus', recount, { signal: abort.signal });
    void recount();
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [client, group, isEnabled, changes, interval]);
  return isEnabled ? count : undefined;
}

/** The online ones among some members, polled while the page is visible. It stays empty in a group that does not show presence. */
export function useOnline(group: string, users: string[]): ReadonlySet<string> {
  const client = useClient();
  const usersKey = useThrottled(users.join('\n'), ONLINE_SCROLL_MS);
  const [online, setOnline] = useState<ReadonlySet<string>>(new Set());
  const [isRefused, setRefused] = useState(false);
  useEffect(() => {
    if (!usersKey || isRefused) return setOnline(new Set());
    const names = usersKey.split('\n');
    const abort = new AbortController();
    const poll = (): void => {
      if (document.hidden) return;
      client.online(group, names, abort).then(
        (states) => setOnline(new Set(names.filter((_, index) => states[index] === 'online'))),
        ({ code }: ThrongError) => setRefused(code === 'forbidden' || code === 'not_supported'),
      );
    };
    const timer = setInterval(() => client.state.is === 'open' && poll(), ONLINE_EVERY_MS);
    document.addEventListener('visibilitychange', poll, { signal: abort.signal });
    poll();
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [client, group, usersKey, isRefused]);
  return online;
}

export interface MemberSearch {
  /** The last answer. It stays while the next one is pending, for the caller to filter. */
  users: readonly string[];
  incomplete: boolean;
  /** A search fails without the permission `list_members`, and on an older cluster. */
  status: 'pending' | 'done' | 'failed';
}

const NO_MATCHES = { users: [], incomplete: false };

/** Searches a whole group, or a private channel of it, once the user pauses in typing. */
export function useMemberSearch(group: string, channel: string | undefined, prefix: string, limit: number): MemberSearch {
  const kit = useKit();
  const client = useClient();
  const changes = useStore(memberChanges(kit));
  const [answer, setAnswer] = useState<MemberSearch & { prefix: string }>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: `changes` signals other members
  useEffect(() => {
    if (!prefix) return setAnswer(undefined);
    // An aborted call rejects at once, so no answer to an earlier prefix arrives.
    const abort = new AbortController();
    const search = (): Promise<unknown> =>
      client.searchMembers(group, prefix, { channel, limit, signal: abort.signal }).then(
        ({ members, incomplete }) => setAnswer({ prefix, users: members.map(({ user }) => user), incomplete, status: 'done' }),
        () => abort.signal.aborted || setAnswer({ prefix, ...NO_MATCHES, status: 'failed' }),
      );
    const timer = setTimeout(search, SEARCH_DEBOUNCE_MS);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [client, group, channel, prefix, limit, changes]);
  return answer?.prefix === prefix ? answer : { ...NO_MATCHES, ...(prefix && answer), status: 'pending' };
}
