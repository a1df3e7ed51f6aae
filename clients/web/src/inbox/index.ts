/**
 * The inbox, direct chats and blocks. A separate entry point, so that an app without them does not load it.
 * @module @throng/client/inbox
 */
export { block, blocked, type DirectChat, isDirect, openDirect, unblock } from './direct.ts';
export type { InboxEvent } from './receiver.ts';
export { type InboxOptions, inbox } from './stream.ts';
