// Short forms of a message: for quotes, the channel list, search results and mentions.

import { attachmentKind, type Entry } from '@throng/client';
import { useProfiles } from '@throng/client/react';
import { type ReactElement, type ReactNode, useMemo } from 'react';
import { briefTimeOf, fullTimeOf, isName } from '../format.ts';
import { type Kit, useKit } from '../kit.ts';
import type { ConversationId, Route } from '../options.ts';
import { Avatar, Name } from '../people/Name.tsx';
import { shownUsers } from '../people/person.ts';
import { routeTo } from '../state/route.ts';
import type { TextKey } from '../strings.ts';
import { Link } from '../ui/Link.tsx';
import { applyEdits, directionOf, plainOf } from './markdown.ts';
import { matchNames } from './mentions.ts';
import { Thumbnail } from './Picture.tsx';
import { isPicture } from './pictures.ts';
import { matchesIn, type Pattern, searchedTexts } from './terms.ts';

const SUMMARY_CHARS = 300;
/** The characters that a search result shows before its match. */
const CONTEXT_CHARS = 30;

export const isText = (contentType: string): boolean => contentType === '' || contentType.startsWith('text/');

/** A message without a type is Markdown, as people type it. */
export const isMarkdown = (contentType: string): boolean => contentType === '' || contentType.startsWith('text/markdown');

const shortened = (text: string): string => (text.length > SUMMARY_CHARS ? `${text.slice(0, SUMMARY_CHARS)}…` : text);

/** By the content type of the channel list's preview, whose text is the file's name. */
const FILE_LABELS = new Map<string, TextKey | undefined>(
  Object.entries({ 'throng/photo': 'Photo', 'throng/video': 'Video', 'throng/audio': 'Audio', 'throng/file': undefined } as const),
);

export function summaryOf(kit: Kit, { contentType, text, annotations }: Content): string {
  const first = annotations?.attachments?.[0];
  const isFileOnly = first && !text;
  const label = FILE_LABELS.get(isFileOnly ? `throng/${attachmentKind(first)}` : contentType);
  if (label) return kit.t(label);
  if (isFileOnly) return first.name;
  if (FILE_LABELS.has(contentType)) return shortened(text);
  if (!isText(contentType)) return isPicture(contentType) ? kit.t('Picture') : kit.t('Attachment');
  return isMarkdown(contentType) ? plainOf(shortened(text)) : shortened(text);
}

/** The channel list has no mentions with its last messages. */
type Content = Pick<Entry, 'contentType' | 'text'> & Partial<Pick<Entry, 'mentions' | 'annotations'>>;

/** A summary in which mentions show display names. */
export function useLabelled(summary: string, { mentions }: Content): string {
  const kit = useKit();
  // Without the mentions, any word after an `@` may be a user name.
  const guessed = (): string[] => [
    ...shownUsers(kit, () => true),
    ...(kit.options.showUserNames ? [] : (summary.match(/(?<=@)[\w|:.-]*\w/g) ?? []).filter(isName)),
  ];
  const matches = summary.includes('@') ? matchNames(summary, mentions?.users ?? guessed()) : [];
  const profiles = useProfiles(matches.map(({ name }) => name)).data;
  const edits = matches.flatMap((match) => {
    const label = profiles?.get(match.name)?.displayName.trim();
    return label ? { ...match, text: `@${label}` } : [];
  });
  return applyEdits(summary, edits);
}

export function Summary({ content }: { content: Content }): ReactElement {
  const kit = useKit();
  const summary = summaryOf(kit, content);
  const labelled = useLabelled(summary, content);
  return (
    <bdi className="summary" dir={directionOf(summary)}>
      {labelled}
    </bdi>
  );
}

/** A system message has the app's name, which a user may have too, so it gets no profile. */
export function Sender({ entry }: { entry: Entry }): ReactElement {
  const kit = useKit();
  if (entry.senderNumber !== 0n) return <Name user={entry.sender} />;
  return (
    <span className="name">
      <bdi>{entry.sender}</bdi>
      <small className="label">{kit.t('App')}</small>
    </span>
  );
}

/** One line with the sender and the content of a quoted message. */
export function QuotedMessage({ entry }: { entry: Entry | undefined }): ReactElement {
  const kit = useKit();
  if (entry?.hole !== 'none') return <em>{entry?.hole === 'recalled' || entry?.hole === 'deleted' ? kit.t('Deleted message') : kit.t('Original message')}</em>;
  return (
    <>
      <Sender entry={entry} />
      {isPicture(entry.contentType) && <Thumbnail body={entry.body} />}
      <Summary content={entry} />
    </>
  );
}

interface Props {
  conversation: ConversationId;
  entry: Entry;
  /** The name of the channel, if it is not the open one. */
  channelLabel?: string | undefined;
  /** For a search result: what to mark. */
  patterns?: readonly Pattern[];
  /** By default the message itself. */
  to?: Route;
  footer?: string | undefined;
}

/** A link to a message. */
export function Excerpt({ conversation, entry, channelLabel, patterns, to = routeTo(conversation, entry), footer }: Props): ReactElement {
  const kit = useKit();
  const summary = useLabelled(summaryOf(kit, entry), entry);
  const marked = useMemo(() => {
    if (!patterns) return undefined;
    const names = entry.annotations?.attachments?.map(({ name }) => name).filter((name) => name !== summary) ?? [];
    // The source has the matches that lie in markup, in JSON or beyond the summary.
    const body = mark(summary, patterns) ?? mark(searchedTexts(entry.contentType, entry.text).join(' · '), patterns);
    const files = names.map((name, index) => ({ index, text: mark(name, patterns) ?? (index === 0 && name) }));
    return { body, files: files.filter(({ text }) => text) };
  }, [entry, summary, patterns]);
  return (
    <Link className="excerpt" to={to}>
      {entry.senderNumber !== 0n && <Avatar user={entry.sender} />}
      <span className="byline">
        <Sender entry={entry} />
        {channelLabel && <bdi className="where">{channelLabel}</bdi>}
        <time>{(patterns ? fullTimeOf : briefTimeOf)(kit, entry.time)}</time>
      </span>
      <span className="summary" dir={directionOf(summaryOf(kit, entry))}>
        {marked?.body ?? summary}
      </span>
      {marked?.files.map(({ index, text }) => (
        <bdi key={index} className="summary where">
          {text}
        </bdi>
      ))}
      {footer && <span className="where">{footer}</span>}
    </Link>
  );
}

/** The part of a text around its first match, with all matches in it marked; `undefined` without a match. */
function mark(text: string, patterns: readonly Pattern[]): ReactNode[] | undefined {
  const spans = matchesIn(text, patterns);
  if (!spans[0]) return undefined;
  // A cut must not split a surrogate pair.
  const cut = (offset: number): number => (/[\udc00-\udfff]/.test(text.charAt(offset)) ? offset + 1 : offset);
  let index = cut(Math.max(0, spans[0].start - CONTEXT_CHARS));
  // Begin with a whole word, if the script has spaces.
  if (index > 0) index += Math.max(0, text.slice(index - 1, spans[0].start).search(/\s/));
  const limit = cut(index + SUMMARY_CHARS);
  const parts: ReactNode[] = [index > 0 && '…'];
  for (const { start, end } of spans.filter((span) => span.start < limit)) {
    parts.push(text.slice(index, start), <mark key={start}>{text.slice(start, end)}</mark>);
    index = end;
  }
  return [...parts, text.slice(index, limit), Math.max(index, limit) < text.length && '…'];
}
