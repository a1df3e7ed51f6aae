// Routing by URL fragment, such as `#/groups/town/bans` or `#/reports?reason=spam`.
import { signIn } from './session.ts';
import { Store } from './store.ts';

export interface Route {
  path: string[];
  query: Record<string, string>;
}

export const route = new Store<Route>({ path: [], query: {} });

/** The fragment of a route. Empty query values are left out. */
export function href(path: string[], query: Route['query'] = {}): string {
  const search = new URLSearchParams(Object.entries(query).filter(([, value]) => value !== '')).toString();
  return `#/${path.map(encodeURIComponent).join('/')}${search && `?${search}`}`;
}

function parse(fragment: string): Route {
  const [, path = '', search = ''] = /^#\/?([^?]*)\??(.*)/.exec(fragment) ?? [];
  try {
    return { path: path.split('/').filter(Boolean).map(decodeURIComponent), query: Object.fromEntries(new URLSearchParams(search)) };
  } catch {
    return { path: [], query: {} };
  }
}

function readAddress(): void {
  const token = new URLSearchParams(location.hash.slice(1)).get('token');
  if (token === null) return route.set(parse(location.hash));
  // The history entry with the token is overwritten. A new link in an open tab keeps the current screen.
  const { path, query } = route.get();
  history.replaceState(null, '', href(path, query));
  signIn(token);
}

export function followAddress(): void {
  readAddress();
  addEventListener('hashchange', readAddress);
}

export function navigate(fragment: string): void {
  location.hash = fragment;
}

/** Changes the current screen's query without adding a history entry. */
export function setQuery(changes: Route['query']): void {
  const { path, query } = route.get();
  history.replaceState(null, '', href(path, { ...query, ...changes }));
  readAddress();
}
