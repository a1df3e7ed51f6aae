// The messages of a channel, as a virtual list.
import { type Channel, type Entry, type Gap, isDirect } from '@throng/client';
import { useChannelList, useClient, useProfile, useReceipts, useSupports } from '@throng/client/react';
import { ArrowDown } from 'lucide-react';
import {
  type DOMAttributes,
  type FocusEvent,
  type KeyboardEvent,
  type ReactElement,
  type ReactNode,
  type RefObject,
  useEffect,
  useMemo,
  useRef,
  useState,
} from 'react';
import { flushSync } from 'react-dom';
import { summaryOf, useLabelled } from '../content/Excerpt.tsx';
import { dayOf } from '../format.ts';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { useChannel } from '../state/chat.ts';
import { useEntry } from '../state/session.ts';
import { useStore } from '../state/store.ts';
import { countsOf, isCounted, localReads } from '../state/unread.ts';
import { ErrorBoundary } from '../ui/ErrorBoundary.tsx';
import type { MessageScope } from './actions.ts';
import { Message, PendingMessage } from './Message.tsx';
import type { Reader } from './reader.ts';
import { indexAfter, type Row, segmentAt } from './rows.ts';
import { HEADER_PX, useScrolling } from './useScrolling.ts';
import type { List } from './viewport.ts';

interface Props {
  scope: MessageScope;
  reader: Reader;
  /** The seq of the message that the address names. */
  linked: number | undefined;
  /** Shown above the first message. */
  intro: ReactNode;
}

export function Log({ scope, reader, linked, intro }: Props): ReactElement {
  const kit = useKit();
  const client = useClient();
  const chat = useChannel(scope.conversation);
  const { target, unreadLine, hold } = useStore(reader.state);
  const [starts] = useState(() => new Set<number>());
  const anchorSeq = target?.seq ?? Number.POSITIVE_INFINITY;
  const segment = useMemo(() => segmentAt(chat, anchorSeq, client.userNumber, starts), [chat, anchorSeq, client.userNumber, starts]);
  const { rows } = segment;

  const scroller = useRef<HTMLDivElement>(null);
  const [focusedKey, setFocusedKey] = useState<Row['key']>();
  const focused = useMemo(() => (focusedKey === undefined ? -1 : rows.findLastIndex(({ key }) => key === focusedKey)), [rows, focusedKey]);
  const { list, onScroll, isAtEnd, hasUnreadAbove } = useScrolling({ scroller, channel: chat.channel, segment, reader, focused });
  const isLineLoaded = unreadLine !== undefined && unreadLine >= (segment.before?.to ?? 0);
  const firstNew = useMemo(
    () => (isLineLoaded ? indexAfter(rows, unreadLine, (entry) => isCounted(entry, client)) : -1),
    [rows, unreadLine, isLineLoaded, client],
  );

  const keys = keyboardOf({ scroller, list, rows, focused, setFocusedKey, scope, reader });

  const tickOf = useTicks(scope.conversation);
  const render = (row: Row, start: number): ReactNode => {
    if (row.kind === 'day') return <div className="day">{dayOf(kit, row.time)}</div>;
    if (row.kind === 'skip') {
      return (
        <div className="day skipped">
          <button
            type="button"
            title={kit.t('Load them')}
            onClick={() => reader.showSkipped((row.gaps[0] as Gap).from, start - (scroller.current?.scrollTop ?? 0))}
          >
            {kit.t('{count} messages skipped', { count: row.count })}
          </button>
        </div>
      );
    }
    if (row.kind === 'pending') return <PendingMessage message={row.message} isContinued={row.isContinued} isNext={row.isNext} scope={scope} />;
    const { entry, from, isContinued } = row;
    return (
      <Message
        entry={entry}
        reactions={chat.channel.reactions(entry)}
        original={chat.channel.original(entry)}
        isContinued={isContinued}
        isRun={from < entry.seq}
        isTarget={linked !== undefined && from <= linked && linked <= entry.seq}
        tick={tickOf(entry)}
        scope={scope}
      />
    );
  };
  return (
    <div className="timeline">
      {/* Rows come and go with scrolling, so the log itself must not announce them. */}
      <div
        ref={scroller}
        className={target ? 'log' : 'log placing'}
        role="log"
        aria-label={kit.t('Messages')}
        aria-live="off"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, and its arrow keys move among the messages
        tabIndex={0}
        onScroll={onScroll}
        {...keys}
      >
        <div className="canvas" style={{ height: list.getTotalSize() }}>
          <div className="log-head" style={{ height: HEADER_PX }}>
            {/* Out of view, the introduction's button would be a Tab stop that scrolls the log to its start. */}
            {segment.before || (!target && rows.length === 0) ? <span className="spinner" /> : !list.range?.startIndex && intro}
          </div>
          {list.getVirtualItems().map(({ key, index, start }) => (
            <div key={key} ref={list.measureElement} className="item" data-index={index} style={{ top: start }}>
              {index === firstNew && <div className="unread">{kit.t('New')}</div>}
              <ErrorBoundary fallback={<p className="empty">{kit.t('This message cannot be shown.')}</p>}>{render(rows[index] as Row, start)}</ErrorBoundary>
            </div>
          ))}
        </div>
      </div>
      <Shortcuts scope={scope} reader={reader} isAtEnd={isAtEnd} isHeld={hold === 'marked' || (hold === 'jump' && hasUnreadAbove)} />
      <Announcer channel={chat.channel} last={chat.messages.at(-1)} />
    </div>
  );
}

/** Returns a function that gives the tick of a message: the user's own messages in a direct chat have one. */
function useTicks({ group, channel }: ConversationId): (entry: Entry) => 'Sent' | 'Read' | undefined {
  const client = useClient();
  const hasTicks = useSupports('ReadReceipts') && isDirect(group);
  const read = useReceipts(group, channel, hasTicks)[0]?.read;
  return ({ senderNumber, position }) => {
    if (!hasTicks || senderNumber !== client.userNumber) return undefined;
    return read?.epoch === position.epoch && read.seq >= position.seq ? 'Read' : 'Sent';
  };
}

interface KeyboardOptions extends Pick<Props, 'scope' | 'reader'> {
  scroller: RefObject<HTMLElement | null>;
  list: List;
  rows: Row[];
  focused: number;
  setFocusedKey: (key: Row['key'] | undefined) => void;
}

/** The handlers that move the focus among the messages. A row is mounted before it gets the focus. */
function keyboardOf({ scroller, list, rows, focused, setFocusedKey, scope, reader }: KeyboardOptions): DOMAttributes<HTMLElement> {
  const indexOf = (element: EventTarget): number => Number((element as Element).closest<HTMLElement>('[data-index]')?.dataset['index'] ?? -1);
  const onFocus = (event: FocusEvent): void => setFocusedKey(rows[indexOf(event.target)]?.key);
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = event.altKey ? undefined : { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (event.key === 'Escape') scope.focusComposer();
    if (event.key === 'End') {
      // The browser would scroll only to the end of the loaded messages.
      event.preventDefault();
      scroller.current?.focus();
      reader.showEnd();
    }
    if (step === undefined) return;
    event.preventDefault();
    let index = focused < 0 ? (list.range?.endIndex ?? 0) : focused + step;
    while (rows[index]?.kind === 'day' || rows[index]?.kind === 'skip') index += step;
    if (!rows[index]) return;
    flushSync(() => setFocusedKey(rows[index]?.key));
    scroller.current?.querySelector<HTMLElement>(`[data-index="${index}"] article`)?.focus();
  };
  return { onFocus, onKeyDown };
}

/** The controls that float over the log: to the first unread message, and to the newest one. */
function Shortcuts({ scope, reader, isAtEnd, isHeld }: { scope: MessageScope; reader: Reader; isAtEnd: boolean; isHeld: boolean }): ReactElement {
  const kit = useKit();
  const client = useClient();
  useChannelList();
  useEntry(localReads(kit), scope.conversation);
  const row = client.list.get(scope.conversation.group, scope.conversation.channel);
  const unread = row ? countsOf(kit, row).unread : 0;
  const thenFocus = (action: () => void) => (): void => {
    action();
    scope.focusComposer();
  };
  return (
    <>
      {isHeld && unread > 0 && (
        <div className="unread-bar">
          <button type="button" onClick={thenFocus(() => reader.showUnread())}>
            {kit.t('{count} unread messages', { count: unread })}
          </button>
          <button type="button" onClick={thenFocus(() => reader.readAll())}>
            {kit.t('Mark read')}
          </button>
        </div>
      )}
      {!isAtEnd && (
        <button type="button" className="jump" onClick={thenFocus(() => reader.showEnd())}>
          <ArrowDown size={16} />
          {unread > 0 && !isHeld ? kit.t('{count} new messages', { count: unread }) : kit.t('Jump to latest')}
        </button>
      )}
    </>
  );
}

/** Reads the messages of others to a screen reader as they arrive. */
function Announcer({ channel, last }: { channel: Channel; last: Entry | undefined }): ReactElement {
  const client = useClient();
  const [since] = useState(() => client.now);
  const [announced, setAnnounced] = useState<Entry>();
  // biome-ignore lint/correctness/useExhaustiveDependencies: an edit or a reaction is not a new message
  useEffect(() => {
    if (last && last.at > since && isCounted(last, client)) setAnnounced(last);
  }, [last?.seq]);
  return (
    <div className="visually-hidden" aria-live="polite" aria-atomic>
      {announced && channel.timeline.get(announced.seq)?.hole === 'none' && <Announcement entry={announced} />}
    </div>
  );
}

/** It waits for the sender's name, because a screen reader would repeat a text that changes. */
function Announcement({ entry }: { entry: Entry }): ReactNode {
  const kit = useKit();
  const { data, isLoading } = useProfile(entry.senderNumber === 0n ? '' : entry.sender);
  const summary = useLabelled(summaryOf(kit, entry), entry);
  return (data || !isLoading) && `${data?.displayName.trim() || entry.sender}: ${summary}`;
}
