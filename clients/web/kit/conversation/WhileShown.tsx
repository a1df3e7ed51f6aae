// Ties a dialog to the message that it shows.
import { type ReactNode, useEffect } from 'react';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';
import { useChannel } from '../state/chat.ts';

/** Closes the overlay when its message is hidden or removed. */
export function WhileShown({ conversation, seq, children }: { conversation: ConversationId; seq: number; children: ReactNode }): ReactNode {
  const kit = useKit();
  const isShown = useChannel(conversation).channel.timeline.get(seq)?.hole === 'none';
  useEffect(() => {
    // It renders synchronously, which an effect must not do.
    if (!isShown) queueMicrotask(kit.closeOverlay);
  }, [kit, isShown]);
  return children;
}
