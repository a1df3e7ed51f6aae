// Searches the messages that are loaded. The cluster has no full-text index.
import { useChat } from '@throng/client/react';
import { type ReactElement, useMemo, useState } from 'react';
import { Excerpt, isText } from '../content/Excerpt.tsx';
import { plural } from '../format.ts';
import type { Place } from '../site.ts';
import { Panel } from '../ui/Panel.tsx';

const RESULTS_MAX = 50;
/** The pages that one click on "Search older messages" loads. */
const OLDER_PAGES = 10;

export function SearchPanel({ place, onClose }: { place: Place; onClose: () => void }): ReactElement {
  const { channel, messages, gaps } = useChat(place.group, place.channel);
  const [query, setQuery] = useState('');
  const match = useMemo(() => (query.trim() ? new RegExp(query.trim().replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'), 'iu') : undefined), [query]);
  const found = useMemo(() => messages.filter((entry) => match && isText(entry.contentType) && match.test(entry.text)), [messages, match]);
  const loadOlder = async (): Promise<void> => {
    for (let pages = 0; pages < OLDER_PAGES; pages += 1) await channel.loadOlder({ gap: channel.gaps.at(-1) });
  };
  const summary = `${match ? `${plural(found.length, 'result')} in` : 'Searches'} the ${plural(messages.length, 'loaded message')}.`;
  return (
    <Panel title="Search" onClose={onClose}>
      <div className="panel-tools">
        <input
          type="search"
          dir="auto"
          aria-label="Search messages"
          placeholder="Search messages"
          maxLength={200}
          value={query}
          onChange={(event) => setQuery(event.currentTarget.value)}
          data-initial-focus
        />
        <p role="status">
          {summary} {found.length > RESULTS_MAX && `The newest ${RESULTS_MAX} are shown.`}
        </p>
      </div>
      {/* At phone width the panel covers the message that a result leads to. */}
      <div
        className="results"
        onClickCapture={(event) => (event.target as Element).closest('a') && matchMedia('(max-width: 1000px)').matches && setTimeout(onClose)}
      >
        {found
          .slice(-RESULTS_MAX)
          .reverse()
          .map((entry) => match && <Excerpt key={entry.seq} place={place} entry={entry} match={match} />)}
        {gaps.length > 0 && (
          <button type="button" className="button" onClick={loadOlder}>
            Search older messages
          </button>
        )}
      </div>
    </Panel>
  );
}
