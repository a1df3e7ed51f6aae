// The user's permissions in a channel, and the reason if the user cannot write there.
import { isDirect, type Permission, type Rights } from '@throng/client';
import { useClient, useConnectionState } from '@throng/client/react';
import { useCallback, useEffect, useRef, useState } from 'react';
import { sentenceFor } from '../errors.ts';
import { deadlineOf } from '../format.ts';
import type { Place } from '../site.ts';
import { hasAttention, useAttention } from '../state/attention.ts';
import { useChannel } from '../state/chat.ts';
import { noteMute } from '../state/muted.ts';

/** The cluster announces neither mutes nor roles, so they are read again this often while the user types, or is restricted in a focused window. */
const FRESH_MS = 5_000;
/** The defaults of a group, which are assumed until the cluster has responded. */
const ASSUMED: Rights = { permissions: ['send', 'expand'], roles: [], mutedUntil: undefined };

export interface Access {
  permissions: readonly Permission[];
  allowedReactions: readonly string[] | undefined;
  /** A sentence, if the user cannot write. */
  restriction: string | undefined;
  refresh: () => void;
  /** Like `refresh`, unless the values are fresh. */
  revalidate: () => void;
}

export function useAccess({ group, channel }: Place): Access {
  const client = useClient();
  const { error, outgoing } = useChannel({ group, channel });
  const isConnected = useConnectionState().is === 'open';
  const [rights, setRights] = useState(ASSUMED);
  const [isArchived, setArchived] = useState(false);
  const readAt = useRef(0);
  const reading = useRef<AbortController>(undefined);

  const revalidate = useCallback(() => {
    if (Date.now() - readAt.current < FRESH_MS) return;
    readAt.current = Date.now();
    // In an outage the previous request is still retrying.
    reading.current?.abort();
    reading.current = new AbortController();
    // On a failure the last values stay; the cluster enforces the real ones.
    client.rights(group, reading.current).then(
      (now) => {
        noteMute(group, now.mutedUntil);
        setRights((before) => (JSON.stringify(now) === JSON.stringify(before) ? before : now));
      },
      () => {},
    );
  }, [client, group]);
  const refresh = useCallback(() => {
    readAt.current = 0;
    revalidate();
    client.groupChannels(group).then(
      (all) => setArchived(all.some((other) => other.channel === channel && other.archived)),
      () => {},
    );
  }, [client, group, channel, revalidate]);

  let restriction: string | undefined;
  if (error) restriction = sentenceFor(error.code);
  else if (isArchived) restriction = sentenceFor('channel_archived');
  else if (rights.mutedUntil) restriction = `A moderator has muted you until ${deadlineOf(rights.mutedUntil)}.`;
  else if (!rights.permissions.includes('send'))
    restriction = isDirect(group) ? 'This user has blocked you, so you cannot write here.' : 'You do not have permission to write in this group.';

  const refusals = outgoing.filter(({ refused }) => refused).length;
  // biome-ignore lint/correctness/useExhaustiveDependencies: a refusal is a sign that the values are stale
  useEffect(() => {
    if (!isConnected || error) return;
    refresh();
    const timer = restriction ? setInterval(() => hasAttention() && refresh(), FRESH_MS) : undefined;
    return () => clearInterval(timer);
  }, [refresh, isConnected, error, restriction, refusals]);
  useAttention(refresh);
  return { permissions: rights.permissions, allowedReactions: rights.allowedReactions, restriction, refresh, revalidate };
}
