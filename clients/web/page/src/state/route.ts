// The address of the current view: `#KEY`, `#KEY/mentions`, `#KEY/threads` or `#KEY/group/channel`.
// A channel may be followed by `/thread/epoch-seq`, and by `/epoch-seq` for a message.
// An invitation is `#KEY/group/invitation=code`; in a channel's name, `=` is escaped. Browsers send no fragment to a server, so no log has the code.
import type { Position } from '@throng/client';
import type { Navigation, Route } from '@throng/client/kit';
import { isName } from '../names.ts';
import { key } from '../site.ts';
import { pathOf } from './path.ts';
import { signedIn } from './session.ts';
import { Store } from './store.ts';

function positionOf(part = ''): Position | undefined {
  const [, epoch, seq] = /^([1-9]\d{0,8})-([1-9]\d{0,14})$/.exec(part) ?? [];
  return seq ? { epoch: Number(epoch), seq: Number(seq) } : undefined;
}

function parse(): Route {
  try {
    const [, group = '', channel = '', ...rest] = location.hash.split('/').map(decodeURIComponent);
    if (isName(group) && location.hash.split('/')[2]?.startsWith('invitation=')) return { group, code: channel.replace('invitation=', '') };
    if (!isName(group) || !isName(channel)) return group === 'mentions' || group === 'threads' ? group : 'home';
    if (rest[0] === 'thread') return { group, channel, thread: positionOf(rest[1]), message: positionOf(rest[2]) };
    return { group, channel, message: positionOf(rest[0]) };
  } catch {
    return 'home';
  }
}

/** After a reload, the address still names a message that the user may have scrolled away from long before. */
function firstRoute(): Route {
  const first = parse();
  const isReload = (performance.getEntriesByType('navigation')[0] as PerformanceNavigationTiming | undefined)?.type === 'reload';
  return isReload && signedIn.get() && typeof first === 'object' && 'channel' in first && !first.thread ? { ...first, message: undefined } : first;
}

export const route = new Store(firstRoute());

/** Returns the position of the current history entry. A new entry gets the position `next`. */
function depthOr(next: number): number {
  if (history.state?.depth === undefined) history.replaceState({ ...history.state, depth: next }, '');
  return history.state.depth;
}

let depth = depthOr(0);
/** The functions that close the dialog and the panel that cover the view, topmost last. */
const layers = new Set<() => void>();

/** Makes Back call `close` and stay in the view, until the returned function is called. */
export function closeOnBack(close: () => void): () => void {
  layers.add(close);
  return () => layers.delete(close);
}

addEventListener('popstate', () => {
  // The link of another cluster on the same port differs only after the #.
  if (location.hash.slice(1).split('/')[0] !== key) return location.reload();
  const reached = depthOr(depth + 1);
  const close = [...layers].at(-1);
  if (close && reached < depth) {
    // Back cannot be cancelled, so it is undone. That causes another event, at the unchanged depth.
    close();
    history.forward();
  } else if (reached !== depth) {
    depth = reached;
    route.set(parse());
  }
});

export const hrefOf = (to: Route): string => `#${key}${pathOf(to)}`;

/** Going `back` does not grow the history, if the target was the previous view. */
export function navigate(to: Route, how: Navigation = 'push'): void {
  if (how === 'back' && history.state?.from === hrefOf(to)) return history.back();
  if (how === 'replace') history.replaceState(history.state, '', hrefOf(to));
  else if (hrefOf(to) !== location.hash) history.pushState({ from: location.hash }, '', hrefOf(to));
  depth = depthOr(depth + 1);
  route.set(parse());
}
