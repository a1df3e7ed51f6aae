// Short forms of a message: for quotes, the channel list, search results and mentions.

import type { Entry } from '@throng/client';
import type { ReactElement } from 'react';
import { briefTimeOf } from '../format.ts';
import { Avatar, Name } from '../people/Name.tsx';
import type { Place } from '../site.ts';
import { Link } from '../ui/Link.tsx';
import { directionOf, plainOf } from './markdown.ts';
import { Thumbnail } from './Picture.tsx';
import { isPicture } from './pictures.ts';

const SUMMARY_CHARS = 300;
/** The characters that a search result shows before its match. */
const CONTEXT_CHARS = 40;

export const isText = (contentType: string): boolean => contentType === '' || contentType.startsWith('text/');

/** A message without a type is Markdown, as people type it. */
export const isMarkdown = (contentType: string): boolean => contentType === '' || contentType.startsWith('text/markdown');

const shortened = (text: string): string => (text.length > SUMMARY_CHARS ? `${text.slice(0, SUMMARY_CHARS)}…` : text);

export function summaryOf({ contentType, text }: Pick<Entry, 'contentType' | 'text'>): string {
  if (!isText(contentType)) return isPicture(contentType) ? 'Picture' : 'Attachment';
  return isMarkdown(contentType) ? plainOf(shortened(text)) : shortened(text);
}

export function Summary({ content }: { content: Pick<Entry, 'contentType' | 'text'> }): ReactElement {
  const summary = summaryOf(content);
  return (
    <bdi className="summary" dir={directionOf(summary)}>
      {summary}
    </bdi>
  );
}

/** A system message has the app's name, which a user may have too, so it gets no profile. */
export function Sender({ entry }: { entry: Entry }): ReactElement {
  if (entry.senderNumber !== 0n) return <Name user={entry.sender} />;
  return (
    <span className="name">
      <bdi>{entry.sender}</bdi>
      <small className="label">App</small>
    </span>
  );
}

/** One line with the sender and the content of a quoted message. */
export function Quoted({ entry }: { entry: Entry | undefined }): ReactElement {
  if (entry?.hole !== 'none') return <em>{entry?.hole === 'recalled' || entry?.hole === 'deleted' ? 'Deleted message' : 'Original message'}</em>;
  return (
    <>
      <Sender entry={entry} />
      {isPicture(entry.contentType) && <Thumbnail body={entry.body} />}
      <Summary content={entry} />
    </>
  );
}

interface Props {
  place: Place;
  entry: Entry;
  /** The name of the channel, if it is not the open one. */
  where?: string | undefined;
  /** The word to mark, from `wordsOf`. */
  match?: RegExp;
}

/** A link to a message. */
export function Excerpt({ place, entry, where, match }: Props): ReactElement {
  // The source has the matches that lie in markup or beyond the summary.
  const found = match?.exec(summaryOf(entry).normalize('NFD')) ?? match?.exec(entry.text.normalize('NFD'));
  return (
    <Link className="excerpt" to={{ ...place, message: entry.position }}>
      {entry.senderNumber !== 0n && <Avatar user={entry.sender} />}
      <span className="byline">
        <Sender entry={entry} />
        {where && <bdi className="where">{where}</bdi>}
        <time>{briefTimeOf(entry.time)}</time>
      </span>
      <span className="summary" dir={directionOf(summaryOf(entry))}>
        {found ? <Marked found={found} /> : summaryOf(entry)}
      </span>
    </Link>
  );
}

function Marked({ found: { input, index, 0: match } }: { found: RegExpExecArray }): ReactElement {
  const start = Math.max(0, index - CONTEXT_CHARS);
  return (
    <>
      {start > 0 && '…'}
      {input.slice(start, index)}
      <mark>{match}</mark>
      {shortened(input.slice(index + match.length))}
    </>
  );
}
