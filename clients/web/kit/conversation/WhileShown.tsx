// Ties a dialog to the message that it shows.
import { type ReactNode, useEffect } from 'react';
import type { ConversationId } from '../../page/src/site.ts';
import { useChannel } from '../state/chat.ts';
import { closeOverlay } from '../ui/Overlay.tsx';

/** Closes the overlay when its message is hidden or removed. */
export function WhileShown({ conversation, seq, children }: { conversation: ConversationId; seq: number; children: ReactNode }): ReactNode {
  const isShown = useChannel(conversation).channel.timeline.get(seq)?.hole === 'none';
  useEffect(() => {
    // It renders synchronously, which an effect must not do.
    if (!isShown) queueMicrotask(closeOverlay);
  }, [isShown]);
  return children;
}
