// The user's permissions in a channel, and the reason if the user cannot write there.
import { isDirect, type Permission, type Rights } from '@throng/client';
import { useClient, useConnectionState } from '@throng/client/react';
import { useCallback, useEffect, useRef, useState } from 'react';
import { errorTextFor } from '../errors.ts';
import { deadlineOf } from '../format.ts';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { useChannel } from '../state/chat.ts';
import { isPageFocused, usePageFocus } from '../state/focus.ts';
import { recordMute } from '../state/muted.ts';

/** The cluster announces neither mutes nor roles, so they are read again this often while the user types, or is restricted in a focused window. */
const TTL_MS = 5_000;
/** The defaults of a group, which are assumed until the cluster has responded. */
const DEFAULT_RIGHTS: Rights = { permissions: ['send', 'expand'], roles: [], mutedUntil: undefined };

export interface Access {
  permissions: readonly Permission[];
  allowedReactions: readonly string[] | undefined;
  /** A sentence, if the user cannot write. */
  restriction: string | undefined;
  refresh: () => void;
  /** Like `refresh`, unless the values are fresh. */
  revalidate: () => void;
}

export function useAccess({ group, channel }: ConversationId): Access {
  const kit = useKit();
  const client = useClient();
  const { error, outgoing } = useChannel({ group, channel });
  const isConnected = useConnectionState().is === 'open';
  const [rights, setRights] = useState(DEFAULT_RIGHTS);
  const [isArchived, setArchived] = useState(false);
  const readAt = useRef(0);
  const reading = useRef<AbortController>(undefined);

  const revalidate = useCallback(() => {
    if (Date.now() - readAt.current < TTL_MS) return;
    readAt.current = Date.now();
    // In an outage the previous request is still retrying.
    reading.current?.abort();
    reading.current = new AbortController();
    // On a failure the last values stay; the cluster enforces the real ones.
    client.rights(group, reading.current).then(
      (fetched) => {
        recordMute(kit, group, fetched.mutedUntil);
        setRights((before) => (JSON.stringify(fetched) === JSON.stringify(before) ? before : fetched));
      },
      () => {},
    );
  }, [kit, client, group]);
  const refresh = useCallback(() => {
    readAt.current = 0;
    revalidate();
    client.groupChannels(group).then(
      (all) => setArchived(all.some((other) => other.channel === channel && other.archived)),
      () => {},
    );
  }, [client, group, channel, revalidate]);

  let restriction: string | undefined;
  if (error) restriction = errorTextFor(kit, error.code);
  else if (isArchived) restriction = errorTextFor(kit, 'channel_archived');
  else if (rights.mutedUntil) restriction = kit.t('A moderator has muted you until {time}.', { time: deadlineOf(kit, rights.mutedUntil) });
  else if (!rights.permissions.includes('send'))
    restriction = isDirect(group) ? kit.t('This user has blocked you, so you cannot write here.') : kit.t('You do not have permission to write in this group.');

  const refusals = outgoing.filter(({ refused }) => refused).length;
  // biome-ignore lint/correctness/useExhaustiveDependencies: a refusal is a sign that the values are stale
  useEffect(() => {
    if (!isConnected || error) return;
    refresh();
    const timer = restriction ? setInterval(() => isPageFocused() && refresh(), TTL_MS) : undefined;
    return () => clearInterval(timer);
  }, [refresh, isConnected, error, restriction, refusals]);
  usePageFocus(refresh);
  return { permissions: rights.permissions, allowedReactions: rights.allowedReactions, restriction, refresh, revalidate };
}
