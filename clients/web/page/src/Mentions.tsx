// The messages that mention the user, across all groups.
import type { Client, Entry, Mention } from '@throng/client';
import { useChannelList, useClient, useIsListPartial } from '@throng/client/react';
import { ArrowLeft, AtSign } from 'lucide-react';
import { type ReactElement, useCallback, useState } from 'react';
import { Excerpt } from './content/Excerpt.tsx';
import { labelOf } from './format.ts';
import type { Place } from './site.ts';
import { goHome } from './state/route.ts';
import { keyOf } from './state/session.ts';
import { countsOf, readOf } from './state/unread.ts';
import { IconButton } from './ui/IconButton.tsx';
import { useLoad } from './ui/useLoad.ts';

/** The most active groups, which are searched. Each one costs a request. */
const GROUPS_MAX = 50;
const PAGE = 30;
const MENTIONS_MAX = 150;

interface Found {
  mentions: { place: Place; entry: Entry }[];
  hasMore: boolean;
}

/** Reads the newest mentions in one group: one more than `limit`, if there are as many. */
async function mentionsIn(client: Client, group: string, limit: number): Promise<(Mention & Place)[]> {
  const found: Mention[] = [];
  for (let cursor: string | undefined, more = true; more && found.length <= limit; ) {
    const page = await client.mentions(group, { cursor });
    found.push(...page.mentions);
    [cursor, more] = [page.next, page.more && page.missing === 0];
  }
  return found.map((mention) => ({ ...mention, group }));
}

async function find(client: Client, groups: string[], limit: number): Promise<Found> {
  const all = (await Promise.all(groups.map((group) => mentionsIn(client, group, limit)))).flat();
  const newest = all.sort((one, other) => other.time.getTime() - one.time.getTime()).slice(0, limit);
  const mentions: Found['mentions'] = [];
  const read = async ({ group, channel, position }: Mention & Place): Promise<void> => {
    const seqs = newest.filter((other) => keyOf(other) === keyOf({ group, channel })).map((other) => other.position.seq);
    const entries = await client.messages(group, channel, position.epoch, seqs);
    mentions.push(...entries.filter((entry) => entry.hole === 'none').map((entry) => ({ place: { group, channel }, entry })));
  };
  await Promise.all([...new Map(newest.map((mention) => [keyOf(mention), mention])).values()].map(read));
  return { mentions: mentions.sort((one, other) => other.entry.at - one.entry.at), hasMore: all.length > limit };
}

export function Mentions(): ReactElement {
  const client = useClient();
  const rows = useChannelList();
  const isPartial = useIsListPartial();
  const [limit, setLimit] = useState(PAGE);
  const ranked = [...rows.filter((row) => row.mentions > 0), ...rows];
  const groups = [...new Set(ranked.map((row) => row.group))].slice(0, GROUPS_MAX).sort().join('\n');
  const unread = rows.reduce((sum, row) => sum + row.mentions, 0);
  // biome-ignore lint/correctness/useExhaustiveDependencies: a change of `unread` signals a new mention, and one of `isPartial` the end of an outage
  const load = useCallback(() => find(client, groups.split('\n').filter(Boolean), limit), [client, groups, limit, unread, isPartial]);
  const { data, error } = useLoad(load);
  return (
    <main className="mentions-view">
      <header className="bar">
        <IconButton icon={ArrowLeft} label="Back" className="back" onClick={goHome} />
        <AtSign size={18} />
        <h1>Mentions</h1>
      </header>
      <div className="results">
        {data?.mentions.map(({ place, entry }) => {
          const row = client.list.get(place.group, place.channel);
          const isUnread = row && countsOf(row).mentions > 0 && entry.seq > readOf(row);
          return (
            <div key={`${keyOf(place)}\n${entry.seq}`} className="mentioned">
              <Excerpt place={place} entry={entry} where={row && labelOf(row)} />
              {isUnread && <span className="dot" role="img" aria-label="unread" />}
            </div>
          );
        })}
        {data?.hasMore && limit < MENTIONS_MAX && (
          <button type="button" className="button" onClick={() => setLimit(limit + PAGE)}>
            Show more
          </button>
        )}
        <p className="empty" role="status">
          {error ?? (data ? data.mentions.length === 0 && 'Nobody has mentioned you yet.' : 'Loading…')}
        </p>
      </div>
    </main>
  );
}
