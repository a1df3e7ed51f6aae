// The HTTP client of the Server API.
import { session, signOut } from '../session.ts';
import { ApiError, describeError } from './errors.ts';
import { OPERATIONS, type Operation, type ResponseOf } from './operations.ts';

/** Path parameters by name. The rest go into the query, unless they are empty. */
export type Params = Record<string, string | number | boolean | undefined>;

const TIMEOUT_MS = 30_000;

function urlOf(template: string, params: Params): string {
  const path = template.replace(/\{(\w+)\}/g, (_, name) => {
    const value = String(params[name] ?? '');
    // Browsers resolve dot segments even if they are escaped, so removing the device `..` would address its user instead.
    if (/^\.{0,2}$/.test(value)) throw new ApiError(`A browser cannot address the name “${value}”. Use the Server API from your back end.`);
    return encodeURIComponent(value);
  });
  const query = Object.entries(params).filter(([name, value]) => !template.includes(`{${name}}`) && value !== undefined && value !== '');
  const search = query.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join('&');
  // Relative, so that a proxy can serve the console and the API under a common prefix.
  return `../v1/${path}${search && `?${search}`}`;
}

/** Calls an operation with the tab's staff token. Throws an `ApiError`, and ends the session if the token is refused. */
export async function call<Name extends Operation>(name: Name, params: Params = {}, body?: object): Promise<ResponseOf<Name>> {
  const { method, path } = OPERATIONS[name];
  const { token } = session.get();
  if (token === null) throw new ApiError('You are signed out.');
  const headers = { authorization: `Bearer ${token}`, ...(body && { 'content-type': 'application/json' }) };
  const request = { method, headers, body: body ? JSON.stringify(body) : null, cache: 'no-store', signal: AbortSignal.timeout(TIMEOUT_MS) } as const;
  const response = await fetch(urlOf(path, params), request).catch(() => {
    throw new ApiError('The server did not respond. Check your connection and try again.');
  });
  const json = await response.json().catch(() => undefined);
  if (response.ok && json) return json;
  const error = typeof json?.error?.text === 'string' ? json.error : undefined;
  // A late refusal of a previous token must not end the current session.
  if (response.status === 401 && error && session.get().token === token) signOut(error.name === 'token_expired' ? 'expired' : 'revoked');
  throw new ApiError(describeError(response.status, error), response.status);
}
