// The address of the current view: `#KEY`, `#KEY/mentions`, `#KEY/threads` or `#KEY/group/channel`.
// A channel may be followed by `/thread/epoch-seq`, and by `/epoch-seq` for a message.
// An invitation is `#KEY/group/invitation=code`; in a channel's name, `=` is escaped. Browsers send no fragment to a server, so no log has the code.
import type { Entry, Position, UserThread } from '@throng/client';
import { isName } from '../../../kit/format.ts';
import { Store } from '../../../kit/state/store.ts';
import { type ConversationId, key } from '../site.ts';
import { pathOf, type Route } from './path.ts';

export type ThreadId = Pick<UserThread, 'group' | 'channel' | 'root'>;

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

/** Each navigation yields a new object, so following a link to the same message twice jumps to it twice. */
export const route = new Store<Route>(parse());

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

export const urlOf = (to: Route): string => new URL(hrefOf(to), location.href).href;

export function navigate(to: Route): void {
  if (hrefOf(to) !== location.hash) history.pushState({ from: location.hash }, '', hrefOf(to));
  depth = depthOr(depth + 1);
  route.set(parse());
}

/** Like {@link navigate}, in place of the current view. */
export function redirect(to: Route): void {
  history.replaceState(history.state, '', hrefOf(to));
  route.set(parse());
}

/** Leaves a thread for its channel, without growing the history if that was the previous view. */
export function leaveThread({ group, channel }: ConversationId): void {
  if (history.state?.from === hrefOf({ group, channel })) history.back();
  else navigate({ group, channel });
}

/** The address of a message. That of a reply opens its thread. */
export function routeTo({ group, channel }: ConversationId, { position, annotations }: Entry): Route {
  return { group, channel, message: position, thread: annotations?.threadRoot ? { epoch: position.epoch, seq: annotations.threadRoot } : undefined };
}

/** The address of a thread, at its first unread reply if it has one. */
export function routeToThread({ group, channel, root, firstUnread }: ThreadId & Partial<Pick<UserThread, 'firstUnread'>>): Route {
  return { group, channel, thread: root, message: firstUnread ? { epoch: root.epoch, seq: firstUnread } : undefined };
}

/** Returns to the channel list without growing the history, if the list was the previous view. */
export function goHome(): void {
  if (history.state?.from === hrefOf('home')) history.back();
  else navigate('home');
}
