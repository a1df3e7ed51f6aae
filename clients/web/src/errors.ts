// Error codes and the SDK's error type.
import type { Error as WireError } from './wire/schema.ts';

const NAMES: Record<number, string> = Object.fromEntries(
  (
    '100 malformed_frame 101 frame_too_large 102 out_of_order 103 unknown_critical_frame 104 version_unsupported 105 invalid_field 106 too_many_requests ' +
    '107 timeout 108 flooding 200 token_invalid 201 token_expired 202 app_unknown 300 group_unknown 301 channel_unknown 302 not_member 303 forbidden ' +
    '304 already_exists 305 too_many_subscriptions 306 not_subscribed 307 muted 309 channel_archived 400 message_too_large 401 idempotency_conflict ' +
    '402 retry_too_old 403 target_unknown 404 target_gone 405 expansion_full 406 send_unknown 407 group_limit 500 unavailable 501 store_failed ' +
    '502 draining 503 overloaded 504 internal'
  )
    .split(/ (?=\d)/)
    .map((one) => one.split(' ') as [string, string]),
);

/** The name of an error code (SPEC.md section 8). */
export const codeName = (code: number): string => NAMES[code] ?? `code_${code}`;

/** The number of an error code. */
export const codeNumber = (name: string): number => Number(Object.entries(NAMES).find(([, known]) => known === name)?.[0] ?? 0);

/** An error from the cluster or from this client. `message` is human-readable. */
export class ThrongError extends Error {
  override readonly name = 'ThrongError';

  constructor(
    /** The name of the code (SPEC.md section 8), or `closed`, `no_connection` or `no_answer`. */
    readonly code: string,
    message: string,
    /** Whether a retry may succeed. */
    readonly isTemporary = false,
  ) {
    super(message);
  }
}

/** Converts an error frame. */
export function refusal(said: Pick<WireError, 'code' | 'class' | 'message'>): ThrongError {
  return new ThrongError(codeName(said.code), said.message, said.class === 'Retryable' || said.class === 'Redirect');
}
