// A paged member list.
import type { Client, Member, ThrongError } from '../index.ts';
import { useClient, useStore } from './client.ts';
import { onAccess, onRetry, type Store, stopAll } from './store.ts';

/** The pages of members that are loaded. */
export interface MemberList {
  members: readonly Member[];
  /** The number of members of the whole group, also for a private channel; `undefined` before the first page. */
  count: number | undefined;
  /** Whether there is a next page. */
  hasMore: boolean;
  isLoading: boolean;
  /** The failure of the last read, such as `forbidden` without the permission `list_members`. */
  error: ThrongError | undefined;
  /** Appends the next page. Does nothing while a page is loading, or after the last one. */
  loadMore(): void;
  /** Replaces the list with a fresh first page. */
  reload(): void;
}

function membersStore(client: Client, group: string, channel: string | undefined): Store<MemberList> {
  let next: string | undefined;
  let current: AbortController | undefined;
  let notify: (() => void) | undefined;
  const update = (fields: Partial<MemberList>): void => {
    list = { ...list, ...fields };
    notify?.();
  };
  const load = async (cursor: string | undefined): Promise<void> => {
    if (!notify) return;
    current?.abort();
    current = new AbortController();
    const { signal } = current;
    update({ isLoading: true });
    try {
      let page = await client.members(group, { channel, cursor, signal });
      // A list that loads on scrolling would stall at an empty page.
      while (page.members.length === 0 && page.next) page = await client.members(group, { channel, cursor: page.next, signal });
      if (signal.aborted) return;
      next = page.next;
      const members = [...(cursor ? list.members : []), ...page.members];
      update({ members, count: page.count, hasMore: next !== undefined, isLoading: false, error: undefined });
    } catch (error) {
      if (!signal.aborted) update({ isLoading: false, error: error as ThrongError });
    }
  };
  const reload = (): void => void load(undefined);
  const loadMore = (): void => {
    if (list.hasMore && !list.isLoading) void load(next);
  };
  let list: MemberList = { members: [], count: undefined, hasMore: false, isLoading: true, error: undefined, loadMore, reload };
  return {
    get: () => list,
    subscribe(changed) {
      notify = changed;
      reload();
      return stopAll(
        onAccess(client, group, channel, () => list.error && reload()),
        onRetry(client, () => list.error?.isTemporary && list.count === undefined && reload()),
        () => {
          notify = undefined;
          current?.abort();
        },
      );
    },
  };
}

/** The members of a group, or those who can access one of its channels. The cluster does not announce joins, so only `reload` refreshes them. */
export function useMembers(group: string, channel?: string): MemberList {
  const client = useClient();
  return useStore(() => membersStore(client, group, channel), [client, group, channel]);
}
