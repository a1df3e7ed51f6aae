// Turns failures into sentences for people. The messages of the SDK and the cluster are written for developers.
import { type ErrorCode, type RateLimit, ThrongError } from '@throng/client';
import { AppError } from '../page/src/site.ts';
import { deadlineOf, fileSizeOf, plural } from './format.ts';

const BUSY = 'The server is busy. Try again in a moment.';

const ERROR_TEXTS: Partial<Record<ErrorCode, string>> = {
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

export const errorTextFor = (code: ErrorCode | undefined): string => ERROR_TEXTS[code ?? ''] ?? 'Something went wrong. Try again.';

/** For a refused message, which stays in the log when the cause is gone. */
export const SEND_ERROR_TEXTS: Partial<Record<ErrorCode, string>> = {
  channel_archived: 'This channel was archived.',
  forbidden: 'You did not have permission.',
  muted: 'You were muted in this group.',
  not_member: 'You were not a member of this group.',
};

/** For a channel that the user could read before. */
export const LOST_ACCESS: Partial<Record<ErrorCode, string>> = {
  channel_unknown: 'You no longer have access to this channel.',
  not_member: 'You are no longer a member of this group.',
};

const LIMITS: Partial<Record<RateLimit['kind'], string>> = {
  change: 'There are too many edits and reactions at the moment.',
  history_bytes: 'Too many messages were loaded in a short time.',
  join: 'Too many groups and channels were joined or created in a short time.',
  mass_mention: 'Mentions of everyone are limited.',
  search: 'You are searching too fast.',
  slow_mode: 'Slow mode is on.',
  upload_bytes: 'Too much was uploaded in a short time.',
};

export function rateLimitTextOf({ scope, kind }: RateLimit): string {
  return LIMITS[kind] ?? (scope === 'user' ? 'You are sending too fast.' : 'Many messages are being sent at the moment.');
}

function waitOf({ until }: RateLimit): string {
  const seconds = Math.max(1, Math.ceil((until.getTime() - Date.now()) / 1_000));
  if (seconds < 90) return plural(seconds, 'second');
  return seconds < 90 * 60 ? plural(Math.ceil(seconds / 60), 'minute') : plural(Math.ceil(seconds / 3_600), 'hour');
}

/** The reason of a word list or of the app's pre-send hook is written for the sender. A hook may give none, and the outbox then has the code. */
export const rejectionOf = (reason: string): string => (reason && reason !== 'rejected' ? `This was rejected: ${reason}` : 'This was rejected.');

export function describe(error: unknown): string {
  if (error instanceof AppError) return error.message;
  if (error instanceof ThrongError && error.rateLimit) return `${rateLimitTextOf(error.rateLimit)} Try again in ${waitOf(error.rateLimit)}.`;
  if (error instanceof ThrongError) return error.code === 'rejected' ? rejectionOf(error.message) : errorTextFor(error.code);
  console.error(error);
  return errorTextFor(undefined);
}

/** Only the messages have the size limit and the store's HTTP status. */
export function describeUpload(error: unknown): string {
  const { code, message } = error as ThrongError;
  const limit = /the limit is (\d+)/.exec(message);
  if (code === 'message_too_large') return `This file is too large.${limit ? ` The limit is ${fileSizeOf(Number(limit[1]))}.` : ''}`;
  if (code === 'not_supported') return 'This server does not accept files.';
  if (code === 'transfer_failed' && /HTTP \d/.test(message)) return `The file storage ${message.endsWith('507') ? 'is full' : 'has refused this file'}.`;
  return code === 'no_answer' ? errorTextFor('transfer_failed') : describe(error);
}

/** A `catch` handler that gives one error code a more specific sentence. */
export const explain =
  (code: ErrorCode, text: string) =>
  (error: unknown): never => {
    throw error instanceof ThrongError && error.code === code ? new AppError(text) : error;
  };

/** Such as ` until 14:02`, from the cluster's text for a ban or a suspension; empty for a permanent one. */
export function endOf(text: string): string {
  const end = / until (\d{1,15}) \(Unix milliseconds\)/.exec(text)?.[1];
  return end ? ` until ${deadlineOf(new Date(Number(end)))}` : '';
}

/** A `catch` handler for a join. A ban has the same code as the other refusals, and differs only in its message. */
const explainRefusal =
  (text: string) =>
  (error: ThrongError): never =>
    explain('forbidden', error.message.includes(' is banned') ? `You are banned from this group${endOf(error.message)}.` : text)(error);

export const explainJoin = explainRefusal('This group is private. You need an invitation link to join it.');

export const INVALID_INVITATION = 'This invitation link is not valid. It may have expired, or have been used up or revoked. Ask for a new one.';

/** A mangled link may have a code that is too long. */
export const explainInvitation = (error: ThrongError): never =>
  (error.code === 'invalid_field' ? explain(error.code, INVALID_INVITATION) : explainRefusal(INVALID_INVITATION))(error);
