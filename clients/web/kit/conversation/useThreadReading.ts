// Advances the user's read position in a thread to the last reply that was on screen.
import { useClient, useConnectionState } from '@throng/client/react';
import { type RefObject, useEffect, useRef, useState } from 'react';
import { useUserThread } from '../state/chat.ts';
import { isInView, useSampling } from '../state/focus.ts';
import type { ThreadId } from '../state/route.ts';
import { useThrottled } from '../ui/useThrottled.ts';

/** Each report is a write, and a busy thread has many viewers. */
const REPORT_EVERY_MS = 3_000;
/** Absorbs rounding at fractional zoom. */
const ROUNDING_PX = 2;

/** `isPlaced` is whether the replies are loaded and scrolled to their place. Returns the scroll handler. */
export function useThreadReading(id: ThreadId, scroller: RefObject<HTMLElement | null>, isPlaced: boolean): () => void {
  const client = useClient();
  const thread = useUserThread(id);
  const [seen, setSeen] = useState(0);
  const requestSample = useSampling(() => {
    const element = scroller.current;
    if (!element || !isPlaced || !isInView(element)) return;
    const bottom = element.getBoundingClientRect().bottom + ROUNDING_PX;
    const last = [...element.querySelectorAll<HTMLElement>('[data-seq]')].findLast((message) => message.getBoundingClientRect().bottom <= bottom);
    // The last reply may be hidden. The direction is reversed, so the end is at 0.
    const isAtEnd = thread && element.scrollTop >= -ROUNDING_PX && thread.lastReply <= client.channel(id.group, id.channel).head;
    setSeen((before) => Math.max(before, Number(last?.dataset['seq'] ?? 0), isAtEnd ? thread.lastReply : 0));
  });

  // Only the user's own threads have unread replies. A new reply is reported before the list counts it.
  const due = useRef(0);
  if (thread && seen >= (thread.firstUnread ?? thread.lastReply + 1)) due.current = seen;
  const reported = useRef(0);
  const report = (): void => {
    if (due.current <= reported.current) return;
    reported.current = due.current;
    client.markThreadRead(id.group, id.channel, id.root, due.current).catch(() => {
      reported.current = 0;
    });
  };
  // biome-ignore lint/correctness/useExhaustiveDependencies: a new connection repeats a report that has failed
  useEffect(report, [useThrottled(due.current, REPORT_EVERY_MS), useConnectionState()]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: closing the thread sends the report that is waiting
  useEffect(() => report, []);
  return requestSample;
}
