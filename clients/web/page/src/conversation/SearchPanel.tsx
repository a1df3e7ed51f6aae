// Searches the messages that are loaded. The cluster has no full-text index.
import { type KeyboardEvent, type ReactElement, useMemo, useState } from 'react';
import { Excerpt, isText } from '../content/Excerpt.tsx';
import { plural } from '../format.ts';
import { hasWords, wordsOf } from '../search.ts';
import type { Place } from '../site.ts';
import { useChannel } from '../state/chat.ts';
import { navigate, routeTo } from '../state/route.ts';
import { isComposing } from '../ui/keys.ts';
import { closeAfterLink, isPanelCovering, Panel } from '../ui/Panel.tsx';

const RESULTS_MAX = 50;
/** The pages that one click loads, from the newest gap backwards. */
const OLDER_PAGES = 10;

export function SearchPanel({ place, onClose }: { place: Place; onClose: () => void }): ReactElement {
  const { channel, gaps } = useChannel(place);
  // With the replies that are loaded.
  const { messages } = channel;
  const [query, setQuery] = useState('');
  const words = useMemo(() => wordsOf(query), [query]);
  const [match] = words;
  const found = useMemo(
    () => (words.length > 0 ? messages.filter((entry) => isText(entry.contentType) && hasWords(entry.text, words)) : []),
    [messages, words],
  );
  const loadOlder = async (): Promise<void> => {
    for (let pages = 0; pages < OLDER_PAGES; pages += 1) await channel.loadOlder({ gap: channel.gaps.at(-1) });
  };
  const onKey = (event: KeyboardEvent): void => {
    const newest = found.at(-1);
    if (event.key !== 'Enter' || isComposing(event) || !newest) return;
    event.preventDefault();
    navigate(routeTo(place, newest));
    if (isPanelCovering()) onClose();
  };
  const hasSkipped = gaps.some((gap) => gap.from > (messages[0]?.seq ?? gap.from));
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
          onKeyDown={onKey}
          data-initial-focus
        />
        <p role="status">
          {summary} {hasSkipped && 'Part of the history is not loaded yet. '}
          {found.length > RESULTS_MAX && `The newest ${RESULTS_MAX} are shown.`}
        </p>
      </div>
      <div className="results" onClickCapture={closeAfterLink(onClose)}>
        {found
          .slice(-RESULTS_MAX)
          .reverse()
          .map((entry) => match && <Excerpt key={entry.seq} place={place} entry={entry} match={match} />)}
        {gaps.length > 0 && (
          <button type="button" className="button" onClick={loadOlder}>
            {hasSkipped ? 'Search more messages' : 'Search older messages'}
          </button>
        )}
      </div>
    </Panel>
  );
}
