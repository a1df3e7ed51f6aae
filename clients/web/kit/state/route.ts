// Builds and compares routes.
import type { Entry, Position, UserThread } from '@throng/client';
import type { ConversationId, Route } from '../options.ts';

export type ThreadId = Pick<UserThread, 'group' | 'channel' | 'root'>;

const positionOf = (position: Position | undefined): Position | undefined => position && { epoch: position.epoch, seq: position.seq };

/** A deep copy without other fields, such as those of a row of the channel list. */
export function copyOf(route: Route): Route {
  if (typeof route === 'string') return route;
  if ('code' in route) return { group: route.group, code: route.code, isAccepted: route.isAccepted };
  return { group: route.group, channel: route.channel, thread: positionOf(route.thread), message: positionOf(route.message) };
}

export const isSameRoute = (a: Route, b: Route): boolean => JSON.stringify(copyOf(a)) === JSON.stringify(copyOf(b));

/** The address of a message. That of a reply opens its thread. */
export function routeTo({ group, channel }: ConversationId, { position, annotations }: Entry): Route {
  return { group, channel, message: position, thread: annotations?.threadRoot ? { epoch: position.epoch, seq: annotations.threadRoot } : undefined };
}

/** The address of a thread, at its first unread reply if it has one. */
export function routeToThread({ group, channel, root, firstUnread }: ThreadId & Partial<Pick<UserThread, 'firstUnread'>>): Route {
  return { group, channel, thread: root, message: firstUnread ? { epoch: root.epoch, seq: firstUnread } : undefined };
}
