// The messages that mention the user, across all groups.
import type { Client, Mention } from '@throng/client';
import { useChannelList, useClient, useIsListPartial } from '@throng/client/react';
import { ArrowLeft, AtSign } from 'lucide-react';
import { type ReactElement, useCallback, useState } from 'react';
import { Excerpt } from './content/Excerpt.tsx';
import { labelOf } from './format.ts';
import { useKit } from './kit.ts';
import type { ConversationId } from './options.ts';
import { useNames } from './people/person.ts';
import { useMessages } from './state/messages.ts';
import { keyOf } from './state/session.ts';
import { countsOf, readOf } from './state/unread.ts';
import { Main } from './ui/Box.tsx';
import { IconButton } from './ui/IconButton.tsx';
import { useLoad } from './ui/useLoad.ts';

/** The most active groups, which are searched. Each one costs a request. */
const GROUPS_MAX = 50;
const PAGE_SIZE = 30;
const MENTIONS_MAX = 150;

interface MentionResults {
  newest: (Mention & ConversationId)[];
  hasMore: boolean;
}

/** Reads the newest mentions in one group: one more than `limit`, if there are as many. */
async function mentionsIn(client: Client, group: string, limit: number): Promise<(Mention & ConversationId)[]> {
  const results: Mention[] = [];
  for (let cursor: string | undefined, more = true; more && results.length <= limit;) {
    const page = await client.mentions(group, { cursor });
    results.push(...page.mentions);
    [cursor, more] = [page.next, page.more && page.missing === 0];
  }
  return results.map((mention) => ({ ...mention, group }));
}

async function find(client: Client, groups: string[], limit: number): Promise<MentionResults> {
  const all = (await Promise.all(groups.map((group) => mentionsIn(client, group, limit)))).flat();
  return { newest: all.sort((a, b) => b.time.getTime() - a.time.getTime()).slice(0, limit), hasMore: all.length > limit };
}

export function Mentions(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const rows = useChannelList();
  const isPartial = useIsListPartial();
  const [limit, setLimit] = useState(PAGE_SIZE);
  const ranked = [...rows.filter((row) => row.mentions > 0), ...rows];
  const groups = [...new Set(ranked.map((row) => row.group))].slice(0, GROUPS_MAX).sort().join('\n');
  const unread = rows.reduce((sum, row) => sum + row.mentions, 0);
  // biome-ignore lint/correctness/useExhaustiveDependencies: a change of `unread` signals a new mention, and one of `isPartial` the end of an outage
  const load = useCallback(() => find(client, groups.split('\n').filter(Boolean), limit), [client, groups, limit, unread, isPartial]);
  const { data: results, error: findError } = useLoad(load);
  const { data, error: readError } = useMessages(results?.newest);
  const mentioned = data?.flatMap(({ conversation, entry }) => (entry?.hole === 'none' ? { conversation, entry } : [])).sort((a, b) => b.entry.at - a.entry.at);
  const displayNameOf = useNames(mentioned?.map(({ conversation }) => client.list.get(conversation.group, conversation.channel)?.peer ?? '') ?? []);
  return (
    <Main className="mentions-view">
      <header className="bar">
        <IconButton icon={ArrowLeft} label={kit.t('Back')} className="back" onClick={kit.goHome} />
        <AtSign size={18} />
        <h1>{kit.t('Mentions')}</h1>
      </header>
      <div className="results">
        {mentioned?.map(({ conversation, entry }) => {
          const row = client.list.get(conversation.group, conversation.channel);
          const isUnread = row && countsOf(kit, row).mentions > 0 && entry.seq > readOf(kit, row);
          return (
            <div key={`${keyOf(conversation)}\n${entry.seq}`} className="mentioned">
              <Excerpt conversation={conversation} entry={entry} channelLabel={row && labelOf(row, displayNameOf(row.peer))} />
              {isUnread && <span className="dot" role="img" aria-label={kit.t('unread')} />}
            </div>
          );
        })}
        {results?.hasMore && limit < MENTIONS_MAX && (
          <button type="button" className="button" onClick={() => setLimit(limit + PAGE_SIZE)}>
            {kit.t('Show more')}
          </button>
        )}
        <p className="empty" role="status">
          {findError ?? readError ?? (mentioned ? mentioned.length === 0 && kit.t('Nobody has mentioned you yet.') : kit.t('Loading…'))}
        </p>
      </div>
    </Main>
  );
}
