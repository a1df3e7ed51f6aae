/**
 * The inbox, direct chats and blocks as functions. Each one calls the client's method of the same name.
 * @module @throng/client/inbox
 */
import type { CallOptions, Client, DirectChat, InboxEvent, InboxOptions, Stream } from '../index.ts';

export { type DirectChat, isDirect } from './direct.ts';
export type { InboxEvent, InboxOptions };

export const openDirect = (client: Client, user: string, options?: CallOptions): Promise<DirectChat> => client.openDirect(user, options);
export const block = (client: Client, user: string, options?: CallOptions): Promise<void> => client.block(user, options);
export const unblock = (client: Client, user: string, options?: CallOptions): Promise<void> => client.unblock(user, options);
export const blocked = (client: Client, options?: CallOptions): Promise<string[]> => client.blocked(options);
export const inbox = (client: Client, options?: InboxOptions): Promise<Stream<InboxEvent>> => client.inbox(options);
