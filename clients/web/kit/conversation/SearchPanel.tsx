// Searches a group or a direct chat. It stays mounted while the user visits hits, and so keeps its form and results.
import { type Entry, isDirect, type SearchHit } from '@throng/client';
import { useClient, useRateLimits } from '@throng/client/react';
import {
  type ChangeEvent,
  type KeyboardEvent,
  type MouseEvent,
  type ReactElement,
  type ReactNode,
  useId,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
} from 'react';
import { Excerpt } from '../content/Excerpt.tsx';
import { asTyped, hasShortPrefix, PREFIX_CHARS_MIN, patternsOf } from '../content/terms.ts';
import { rateLimitTextOf } from '../errors.ts';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { PROFILES_MAX } from '../people/directory.ts';
import { handleOf, shownUsers } from '../people/person.ts';
import { useChannel } from '../state/chat.ts';
import { Field } from '../ui/Form.tsx';
import { isComposing } from '../ui/keys.ts';
import { moveFocus } from '../ui/Menu.tsx';
import { closeAfterLink, Panel } from '../ui/Panel.tsx';
import { type Form, type Search, useSearch } from './useSearch.ts';

const NO_DETAILS = { sender: '', from: '', to: '', hasDetails: false };

type Fields = Omit<Form, 'channel'> & { isHere: boolean; hasDetails: boolean };

interface Props {
  conversation: ConversationId;
  isShown: boolean;
  onClose: () => void;
  /** Makes room for a hit that the panel would cover. */
  onLeave: () => void;
}

export function SearchPanel({ conversation, isShown, onClose, onLeave }: Props): ReactNode {
  const kit = useKit();
  const [fields, setFields] = useState<Fields>({ ...NO_DETAILS, text: '', isHere: false, hasAttachment: false });
  const { isHere, hasDetails, ...form } = fields;
  const sender = form.sender.normalize().trim().replace(/^@/, '');
  const search = useSearch(conversation.group, { ...form, sender, channel: isHere ? conversation.channel : '' }, isShown);
  const list = useRef<HTMLDivElement>(null);
  /** The index of the link that gets the focus when the results are back or have grown. */
  const resumeAt = useRef<number>(undefined);
  const links = (): HTMLElement[] => [...(list.current?.querySelectorAll('a') ?? [])];
  // biome-ignore lint/correctness/useExhaustiveDependencies: `links` only reads a ref
  useLayoutEffect(() => {
    if (!isShown || resumeAt.current === undefined) return;
    links()[Math.min(resumeAt.current, links().length - 1)]?.focus();
    resumeAt.current = undefined;
  }, [isShown, search.hits.length, search.next]);
  if (!isShown) return null;

  const edit = (changed: Partial<Fields>): void => {
    resumeAt.current = undefined;
    setFields({ ...fields, ...changed });
  };
  const close = (): void => {
    resumeAt.current = undefined;
    onClose();
    // The button that opened the panel is gone after a visit to a hit.
    requestAnimationFrame(() => document.activeElement === document.body && kit.find('.open-search')?.focus());
  };
  const onKey = (event: KeyboardEvent): void => {
    if (isComposing(event) || (event.key !== 'Enter' && event.key !== 'ArrowDown')) return;
    event.preventDefault();
    links()[0]?.focus();
    if (event.key === 'Enter') links()[0]?.click();
  };
  const onClick = (event: MouseEvent): void => {
    const index = links().findIndex((link) => link.contains(event.target as Node));
    // After “Show more”, the first new hit takes the focus: the button may disappear.
    if (index >= 0 || (event.target as Element).matches('button')) resumeAt.current = index < 0 ? links().length : index;
  };
  return (
    <Panel title={kit.t('Search')} className="search" onClose={close}>
      <div className="panel-tools">
        <input
          type="search"
          dir="auto"
          aria-label={kit.t('Search messages')}
          placeholder={isDirect(conversation.group) ? kit.t('Search this chat') : kit.t('Search this group')}
          value={fields.text}
          onChange={(event) => edit({ text: event.currentTarget.value })}
          onKeyDown={onKey}
          data-initial-focus
        />
        <Filters fields={fields} hasChannels={!isDirect(conversation.group)} edit={edit} />
        <Status search={search} text={fields.text} />
      </div>
      {/* biome-ignore lint/a11y/noStaticElementInteractions: the events come from its links */}
      <div ref={list} className="results" onClickCapture={onClick} onKeyDown={(event) => event.altKey || moveFocus(event, 'a')}>
        <Hits conversation={conversation} hits={search.hits} text={fields.text} onLeave={onLeave} />
        {search.next && (
          <button type="button" className="button" aria-busy={search.isBusy} onClick={search.loadMore}>
            {kit.t('Show more')}
          </button>
        )}
      </div>
    </Panel>
  );
}

function Filters({ fields, hasChannels, edit }: { fields: Fields; hasChannels: boolean; edit: (changed: Partial<Fields>) => void }): ReactElement {
  const kit = useKit();
  const listId = useId();
  const chip = (label: string, name: 'isHere' | 'hasAttachment' | 'hasDetails', reset = {}): ReactElement => (
    <button type="button" className="chip" aria-pressed={fields[name]} onClick={() => edit({ ...reset, [name]: !fields[name] })}>
      {label}
    </button>
  );
  const bind = (name: 'sender' | 'from' | 'to') => ({
    name,
    value: fields[name],
    onChange: (event: ChangeEvent<HTMLInputElement>) => edit({ [name]: event.currentTarget.value }),
  });
  return (
    <>
      <div className="suggested">
        {hasChannels && chip(kit.t('This channel'), 'isHere')}
        {chip(kit.t('Has a file'), 'hasAttachment')}
        {chip(kit.t('Sender or date'), 'hasDetails', NO_DETAILS)}
      </div>
      {fields.hasDetails && (
        <div className="filters">
          <Field label={kit.t('Sender')} list={listId} {...bind('sender')} />
          <datalist id={listId}>
            {shownUsers(kit, Boolean)
              .slice(0, PROFILES_MAX)
              .map((user) => (
                <option key={user} value={handleOf(kit, user)} />
              ))}
          </datalist>
          <Field label={kit.t('From')} type="date" max="9999-12-31" {...bind('from')} />
          <Field label={kit.t('To')} type="date" max="9999-12-31" {...bind('to')} />
        </div>
      )}
    </>
  );
}

function Status({ search, text }: { search: Search; text: string }): ReactElement {
  const kit = useKit();
  const { hits, next, missing, unindexed, hint, error, isBusy } = search;
  // The SDK waits for the limit, and then repeats the request.
  const limit = useRateLimits().find(({ kind }) => kind === 'search');
  const statusParts = [
    hits.length > 0 ? kit.t(next ? 'The newest {count} results.' : '{count} results.', { count: hits.length }) : kit.t('No results.'),
    hits.length === 0 && hasShortPrefix(`${text}*`) && kit.t('Type at least {count} characters to find the beginning of a word.', { count: PREFIX_CHARS_MIN }),
    missing > 0 && kit.t('A part of the server did not answer, so results may be missing.'),
    unindexed > 0 && kit.t('Indexing is in progress, with about {count} messages to go, so results may be missing.', { count: unindexed }),
  ];
  const retry = ({ currentTarget }: MouseEvent): void => {
    // The button may be about to disappear.
    currentTarget.closest<HTMLElement>('.panel')?.focus();
    search.retry();
  };
  const waiting = limit ? kit.t('{reason} Waiting…', { reason: rateLimitTextOf(kit, limit) }) : kit.t('Searching…');
  return (
    <div>
      <p role="status">{hint ?? (isBusy && (limit || hits.length === 0) ? waiting : (error ?? statusParts.filter(Boolean).join(' ')))}</p>
      {(error || missing + unindexed > 0) && (
        <button type="button" className="link" aria-busy={isBusy} onClick={retry}>
          {kit.t('Search again')}
        </button>
      )}
    </div>
  );
}

function Hits({ conversation, hits, text, onLeave }: Pick<Props, 'conversation' | 'onLeave'> & { hits: SearchHit[]; text: string }): ReactElement {
  const kit = useKit();
  const { list } = useClient();
  const { timeline } = useChannel(conversation).channel;
  const patterns = useMemo(() => patternsOf(asTyped(text)), [text]);
  /** The open channel knows of edits, deletions and hidden messages since the search. Its history skips replies. */
  const current = ({ channel, position: { epoch, seq }, message }: SearchHit): Entry | undefined => {
    if (channel !== conversation.channel || epoch !== timeline.epoch) return message;
    const loaded = timeline.get(seq);
    if (loaded) return loaded.version < message.version ? message : loaded;
    return timeline.isCovered(seq) && !message.uncounted ? undefined : message;
  };
  return (
    <ul aria-label={kit.t('Results')}>
      {hits.map((hit) => {
        const [entry, { channel }] = [current(hit), hit];
        if (entry?.hole !== 'none') return null;
        const isReply = entry.annotations?.threadRoot !== undefined;
        const where = [!isDirect(conversation.group) && `#${list.get(conversation.group, channel)?.title || channel}`, isReply && kit.t('In a thread')];
        return (
          // A thread covers the panel by itself, until it is closed.
          <li key={`${channel}\n${entry.seq}`} onClickCapture={isReply ? undefined : closeAfterLink(kit, onLeave)}>
            <Excerpt conversation={{ ...conversation, channel }} entry={entry} patterns={patterns} footer={where.filter(Boolean).join(' · ')} />
          </li>
        );
      })}
    </ul>
  );
}
