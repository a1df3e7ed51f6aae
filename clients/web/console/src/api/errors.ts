// Failed requests, and the sentences that the console shows for them.

/** An error whose message is written for the user. `status` is 0 if there was no response. */
export class ApiError extends Error {
  constructor(
    message: string,
    readonly status = 0,
  ) {
    super(message);
  }
}

export interface ErrorBody {
  name: string;
  text: string;
  retry_after_ms?: number;
}

const SENTENCES: Record<string, string> = {
  group_unknown: 'This group does not exist.',
  channel_unknown: 'This channel does not exist.',
  not_member: 'This user is not a member of the group.',
  target_gone: 'This message no longer exists. If it has an open report, dismiss that.',
};

/** `error` is absent if the response is not the API's own, such as a proxy's error page. */
export function describeError(status: number, error: ErrorBody | undefined): string {
  if (status === 429) return `There were too many requests. Try again in ${Math.ceil((error?.retry_after_ms ?? 1_000) / 1_000)} s.`;
  if (status >= 500) return `The server could not complete the request (${error?.text ?? `status ${status}`}). Try again in a moment.`;
  if (!error) return `The server sent an unexpected response (status ${status}). If you use a proxy, check that you are still logged in to it.`;
  const lead = { 400: 'The input is not valid', 403: 'This is not allowed', 404: 'This was not found' }[status] ?? 'The request was refused';
  return SENTENCES[error.name] ?? `${lead}: ${error.text.replace(/\.$/, '')}.`;
}

export const asApiError = (error: unknown): ApiError =>
  error instanceof ApiError ? error : new ApiError(`The console failed unexpectedly (${error}). Reload the page.`);
