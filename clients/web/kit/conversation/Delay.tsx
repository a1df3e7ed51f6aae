// Explains why a pending message waits for a rate limit, with a countdown and a way to cancel it.
import type { RateLimit } from '@throng/client';
import { useRateLimits } from '@throng/client/react';
import { type ReactElement, useEffect, useReducer } from 'react';
import { rateLimitTextOf } from '../errors.ts';
import { countdownOf } from '../format.ts';
import { useKit } from '../kit.ts';
import type { ConversationId } from '../options.ts';

export const delaysSends = ({ kind }: RateLimit): boolean => ['slow_mode', 'message', 'mass_mention'].includes(kind);

interface Props {
  conversation: ConversationId;
  /** Whether the message is the next to be sent. */
  isNext: boolean;
  onCancel: () => void;
}

export function Delay({ conversation, isNext, onCancel }: Props): ReactElement {
  const kit = useKit();
  const limit = useRateLimits().find(
    (rateLimit) => rateLimit.group === conversation.group && rateLimit.channel === conversation.channel && delaysSends(rateLimit),
  );
  // The status element is always there, because screen readers announce only changes of one. The countdown is outside of it.
  return (
    <div className="delay">
      <span role={isNext ? 'status' : undefined}>{limit && (isNext ? rateLimitTextOf(kit, limit) : kit.t('Waiting for the previous message.'))}</span>
      {limit && isNext && <Countdown until={limit.until} />}
      {limit && (
        <button type="button" className="link" onClick={onCancel}>
          {kit.t('Cancel')}
        </button>
      )}
    </div>
  );
}

function Countdown({ until }: Pick<RateLimit, 'until'>): ReactElement {
  const kit = useKit();
  const [, tick] = useReducer((ticks: number) => ticks + 1, 0);
  const remainingMs = until.getTime() - Date.now();
  useEffect(() => {
    if (remainingMs <= 0) return;
    const timer = setTimeout(tick, remainingMs % 1_000 || 1_000);
    return () => clearTimeout(timer);
  });
  return <span role="timer">{remainingMs > 0 ? kit.t('Sending in {time}', { time: countdownOf(remainingMs) }) : kit.t('Sending…')}</span>;
}
