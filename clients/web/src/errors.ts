// Error codes and the SDK's error type.
import type { Error as WireError } from './wire/schema.ts';

/** The names of the codes from 100 on, from 200 on, and so on; empty for one that is not assigned. */
const CODES = [
  [
    'malformed_frame',
    'frame_too_large',
    'out_of_order',
    'unknown_critical_frame',
    'version_unsupported',
    'invalid_field',
    'too_many_requests',
    'timeout',
    'flooding',
    'not_supported',
  ],
  ['token_invalid', 'token_expired', 'app_unknown', 'suspended'],
  [
    'group_unknown',
    'channel_unknown',
    'not_member',
    'forbidden',
    'already_exists',
    'too_many_subscriptions',
    'not_subscribed',
    'muted',
    '',
    'channel_archived',
  ],
  [
    'message_too_large',
    'idempotency_conflict',
    'retry_too_old',
    'target_unknown',
    'target_gone',
    'expansion_full',
    'send_unknown',
    'group_limit',
    'rate_limited',
    'rejected',
    'under_review',
    'reactions_full',
    'receipts_unavailable',
  ],
  ['unavailable', 'store_failed', 'draining', 'overloaded', 'internal'],
] as const;

/**
 * The reason for an error: a code of the protocol (SPEC.md section 8), or one of this client. A later server may add others, which appear as
 * `code_NUMBER`.
 */
export type ErrorCode =
  Exclude<(typeof CODES)[number][number], ''> | 'closed' | 'no_connection' | 'no_answer' | 'other_user' | 'cancelled' | 'transfer_failed' | (string & {});

/** The name of an error code (SPEC.md section 8). */
export const codeName = (code: number): string => CODES[Math.floor(code / 100) - 1]?.[code % 100] || `code_${code}`;

/** The number of an error code. */
export const codeNumber = (name: string): number =>
  Math.max(0, ...CODES.flatMap((names, row) => names.map((item, index) => (item === name ? 100 * row + 100 + index : 0))));

/** A rate limit that delays requests ({@link Client.rateLimits}) or has refused one ({@link ThrongError.rateLimit}). */
export interface RateLimit {
  /** The traffic that shares the limit. */
  scope: 'app' | 'group' | 'channel' | 'user' | (string & {});
  /** The kind of request that it counts. */
  kind: 'message' | 'change' | 'signal' | 'join' | 'mass_mention' | 'history_bytes' | 'search' | 'slow_mode' | 'connection' | (string & {});
  /** When it admits the next request, by this device's clock. Other users of a shared limit may take that turn. */
  until: Date;
  /** The group of the request; absent for the connection cap. */
  group?: string | undefined;
  /** Its channel, if it has one. */
  channel?: string | undefined;
}

/** An error from the cluster or from this client. `message` is human-readable. */
export class ThrongError extends Error {
  override readonly name = 'ThrongError';
  /** With the code `rate_limited`: the limit. */
  declare rateLimit?: RateLimit;
  /** @internal The wait that the edge has asked for. */
  declare retryAfterMs?: number;

  constructor(
    readonly code: ErrorCode,
    message: string,
    /** Whether a retry may succeed. */
    readonly isTemporary = false,
  ) {
    super(message);
  }
}

/** Converts an error frame, in response to a request with these fields. */
export function errorFromFrame(frame: WireError, { group, channel }: Pick<RateLimit, 'group' | 'channel'> = {}): ThrongError {
  const error = new ThrongError(codeName(frame.code), frame.message, frame.class === 'Retryable' || frame.class === 'Redirect');
  error.retryAfterMs = frame.retry_after_ms;
  // With neither scope nor group it is the edge's budget for list requests: a temporary error like others, and no limit of the app.
  if (error.code === 'rate_limited' && (frame.scope || group))
    error.rateLimit = { scope: frame.scope, kind: frame.kind, until: new Date(Date.now() + frame.limited_for_ms), group, channel };
  return error;
}
