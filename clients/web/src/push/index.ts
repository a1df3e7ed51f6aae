/**
 * Push payloads. A service worker that parses them bundles none of the client.
 * @module @throng/client/push
 */
import type { CallOptions, Client, NotificationReview } from '../index.ts';
import type { PushedMessage } from './payload.ts';

export { type Push, type PushedMessage, parsePush, withdraws } from './payload.ts';
export type { NotificationReview };

/** Calls {@link Client.reviewNotifications}. */
export const reviewNotifications = <Shown extends { message?: PushedMessage | undefined }>(
  client: Client,
  shown: readonly Shown[],
  options?: CallOptions,
): Promise<NotificationReview<Shown>> => client.reviewNotifications(shown, options);
