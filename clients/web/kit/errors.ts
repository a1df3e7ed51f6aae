// Turns failures into sentences for people. The messages of the SDK and the cluster are written for developers.
import { type ErrorCode, type RateLimit, type State, ThrongError } from '@throng/client';
import { deadlineOf, fileSizeOf } from './format.ts';
import type { Kit } from './kit.ts';
import type { TextKey } from './strings.ts';

/** A failure whose message is a sentence for the user. */
export class AppError extends Error {
  readonly userMessage = this.message;
}

const BUSY = 'The server is busy. Try again in a moment.';

export const TOKEN_REFUSED = 'Your sign-in was not accepted. Sign in again if this continues.';

/** The client keeps asking the back end for another token. */
export const isTokenRefused = (state: State): boolean => state.is === 'connecting' && /^token_/.test(state.code ?? '');

const ERROR_TEXTS: Partial<Record<ErrorCode, TextKey>> = {
  already_exists: 'This name is taken.',
  channel_archived: 'This channel is archived, so it is read-only.',
  channel_unknown: 'This channel does not exist, or you have no access to it.',
  closed: 'You are disconnected. Reload the page to continue.',
  forbidden: 'You do not have permission to do this.',
  group_limit: 'This is over a limit that the group has set.',
  group_unknown: 'This group does not exist.',
  invalid_field: 'This is too long, or contains characters that are not allowed.',
  message_too_large: 'This message is too long. Split it into smaller ones.',
  muted: 'You are muted in this group.',
  no_answer: 'The server does not respond at the moment. Check your connection, or try again later.',
  no_connection: 'The server cannot be reached. Check your connection and try again.',
  not_member: 'You are not a member of this group.',
  not_supported: 'The server is too old for this.',
  overloaded: BUSY,
  rate_limited: BUSY,
  reactions_full: 'This message has too many different reactions. Choose one of those.',
  retry_too_old: 'This message was not confirmed in time.',
  suspended: 'Your account is suspended.',
  target_gone: 'This message was deleted.',
  target_unknown: 'This message no longer exists.',
  too_many_requests: BUSY,
  transfer_failed: 'The file storage cannot be reached.',
  unavailable: BUSY,
};

export const errorTextFor = (kit: Kit, code: ErrorCode | undefined): string => kit.t(ERROR_TEXTS[code ?? ''] ?? 'Something went wrong. Try again.');

/** For a refused message, which stays in the log when the cause is gone. */
export const SEND_ERROR_TEXTS: Partial<Record<ErrorCode, TextKey>> = {
  channel_archived: 'This channel was archived.',
  forbidden: 'You did not have permission.',
  muted: 'You were muted in this group.',
  not_member: 'You were not a member of this group.',
};

/** For a channel that the user could read before. */
export const LOST_ACCESS: Partial<Record<ErrorCode, TextKey>> = {
  channel_unknown: 'You no longer have access to this channel.',
  not_member: 'You are no longer a member of this group.',
};

const LIMITS: Partial<Record<RateLimit['kind'], TextKey>> = {
  change: 'There are too many edits and reactions at the moment.',
  history_bytes: 'Too many messages were loaded in a short time.',
  join: 'Too many groups and channels were joined or created in a short time.',
  mass_mention: 'Mentions of everyone are limited.',
  search: 'You are searching too fast.',
  slow_mode: 'Slow mode is on.',
  upload_bytes: 'Too much was uploaded in a short time.',
};

export function rateLimitTextOf(kit: Kit, { scope, kind }: RateLimit): string {
  return kit.t(LIMITS[kind] ?? (scope === 'user' ? 'You are sending too fast.' : 'Many messages are being sent at the moment.'));
}

function waitOf(kit: Kit, { until }: RateLimit): string {
  const seconds = Math.max(1, Math.ceil((until.getTime() - Date.now()) / 1_000));
  if (seconds < 90) return kit.t('{count} seconds', { count: seconds });
  return seconds < 90 * 60 ? kit.t('{count} minutes', { count: Math.ceil(seconds / 60) }) : kit.t('{count} hours', { count: Math.ceil(seconds / 3_600) });
}

/** The reason of a word list or of the app's pre-send hook is written for the sender. A hook may give none, and the outbox then has the code. */
export const rejectionOf = (kit: Kit, reason: string): string =>
  reason && reason !== 'rejected' ? kit.t('This was rejected: {reason}', { reason }) : kit.t('This was rejected.');

export function describeError(kit: Kit, error: unknown): string {
  // The host's errors can have this field too.
  if (error instanceof Error && 'userMessage' in error) return String(error.userMessage);
  if (error instanceof ThrongError && error.rateLimit)
    return kit.t('{reason} Try again in {wait}.', { reason: rateLimitTextOf(kit, error.rateLimit), wait: waitOf(kit, error.rateLimit) });
  if (error instanceof ThrongError) return error.code === 'rejected' ? rejectionOf(kit, error.message) : errorTextFor(kit, error.code);
  console.error(error);
  return errorTextFor(kit, undefined);
}

/** Only the messages have the size limit and the store's HTTP status. */
export function describeUpload(kit: Kit, error: unknown): string {
  const { code, message } = error as ThrongError;
  const limit = /the limit is (\d+)/.exec(message);
  if (code === 'message_too_large')
    return limit
      ? kit.t('This file is too large. The limit is {size}.', { size: fileSizeOf(Number(limit[1]), kit.options.locale) })
      : kit.t('This file is too large.');
  if (code === 'not_supported') return kit.t('This server does not accept files.');
  if (code === 'transfer_failed' && /HTTP \d/.test(message))
    return message.endsWith('507') ? kit.t('The file storage is full.') : kit.t('The file storage has refused this file.');
  return code === 'no_answer' ? errorTextFor(kit, 'transfer_failed') : kit.describe(error);
}

/** A `catch` handler that gives one error code a more specific sentence. */
export const explain =
  (code: ErrorCode, text: string) =>
  (error: unknown): never => {
    throw error instanceof ThrongError && error.code === code ? new AppError(text) : error;
  };

/** Such as ` until 14:02`, from the cluster's text for a ban or a suspension; empty for a permanent one. */
export function endOf(kit: Kit, text: string): string {
  const end = / until (\d{1,15}) \(Unix milliseconds\)/.exec(text)?.[1];
  return end ? kit.t(' until {time}', { time: deadlineOf(kit, new Date(Number(end))) }) : '';
}

/** A ban has the same code as the other refusals of a join, and differs only in its message. */
const explainRefusal = (kit: Kit, error: ThrongError, text: string): never =>
  explain(
    'forbidden',
    error.message.includes(' is banned') ? kit.t('You are banned from this group{until}.', { until: endOf(kit, error.message) }) : text,
  )(error);

export const explainJoin = (kit: Kit, error: ThrongError): never =>
  explainRefusal(kit, error, kit.t('This group is private. You need an invitation link to join it.'));

const INVALID_INVITATION = 'This invitation link is not valid. It may have expired, or have been used up or revoked. Ask for a new one.';

/** A mangled link may have a code that is too long. */
export const explainInvitation = (kit: Kit, error: ThrongError): never =>
  error.code === 'invalid_field' ? explain(error.code, kit.t(INVALID_INVITATION))(error) : explainRefusal(kit, error, kit.t(INVALID_INVITATION));
