// Messages of any channels, read by position and kept current.
import type { Entry, ListedChannel, Position } from '@throng/client';
import { useChannelList, useClient } from '@throng/client/react';
import { useCallback, useMemo } from 'react';
import type { ConversationId } from '../options.ts';
import { type LoadState, useLoad } from '../ui/useLoad.ts';
import { useThrottled } from '../ui/useThrottled.ts';
import { keyOf } from './session.ts';
import { withoutHidden } from './unread.ts';

/** The row of a busy channel changes all the time, and each change costs two requests. */
const REREAD_EVERY_MS = 2_000;

type Address = ConversationId & { position: Position };

interface Found {
  conversation: ConversationId;
  position: Position;
  /** `undefined` if it is hidden or has expired. */
  entry: Entry | undefined;
}

/** Editing, removing or hiding a message changes the row of its channel, which is then read again. A new array reads everything. */
export function useMessages(addresses: Address[] | undefined): LoadState<Found[] | undefined> {
  const client = useClient();
  const rows = useThrottled(useChannelList(), REREAD_EVERY_MS);
  const cache = useMemo(() => addresses && new WeakMap<ListedChannel, Found[]>(), [addresses]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `rows` signals a change of any row
  const load = useCallback(async () => {
    if (!addresses) return undefined;
    const read = async ({ group, channel, position: { epoch } }: Address): Promise<Found[]> => {
      const [conversation, row] = [{ group, channel }, client.list.get(group, channel)];
      const cached = row && cache?.get(row);
      if (cached) return cached;
      const positions = addresses.filter((other) => keyOf(other) === keyOf(conversation)).map(({ position }) => position);
      const seqs = positions.map(({ seq }) => seq);
      const entries = await withoutHidden(client, conversation, await client.messages(group, channel, epoch, seqs));
      const found = positions.map((position) => ({ conversation, position, entry: entries.find(({ seq }) => seq === position.seq) }));
      if (row) cache?.set(row, found);
      return found;
    };
    return (await Promise.all([...new Map(addresses.map((address) => [keyOf(address), address])).values()].map(read))).flat();
  }, [client, addresses, cache, rows]);
  return useLoad(load);
}
