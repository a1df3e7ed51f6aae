// The app's views of a channel and of the user's state in a thread.
import type { UserThread } from '@throng/client';
import { type ChatSnapshot, useChat, useThreadList } from '@throng/client/react';
import type { ConversationId } from '../options.ts';
import type { ThreadId } from './route.ts';
import { keyOf } from './session.ts';

/** The SDK skips a long thread in history only while all chats of the channel hide replies, so every component opens it this way. */
export const useChannel = ({ group, channel }: ConversationId): ChatSnapshot => useChat(group, channel, { hideReplies: true });

/** `undefined` unless the thread is one of the user's. */
export const useUserThread = (id: ThreadId): UserThread | undefined =>
  useThreadList().threads.find((thread) => thread.root.seq === id.root.seq && keyOf(thread) === keyOf(id));
