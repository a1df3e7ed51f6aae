// Hooks for one channel: its messages and its audience.
import type { Audience, ChatOptions } from '../index.ts';
import { type ChatSnapshot, chatStore, watch } from './channel.ts';
import { useClient, useStore } from './client.ts';

/** A hook that shows no messages must not keep the channel's chats from skipping replies. */
const NO_MESSAGES: ChatOptions = { hideReplies: true };

/** Opens a channel while the component is mounted. Any number of components can share it. */
export function useChat(group: string, channelName: string, options?: ChatOptions): ChatSnapshot {
  const client = useClient();
  const channel = client.channel(group, channelName);
  return useStore(() => chatStore(client, channel, options), [channel, options?.allowSkip, options?.hideReplies, options?.window]);
}

/** The other users who are typing, earliest first. It opens the channel like {@link useChat}, because only subscribers receive signals. */
export function useTyping(group: string, channelName: string): readonly string[] {
  const client = useClient();
  const channel = client.channel(group, channelName);
  return useStore(() => ({ get: () => channel.typingUsers, subscribe: (changed) => watch(client, channel, changed, NO_MESSAGES) }), [channel]);
}

/** Up to three typists, the number of all typists, and the number of viewers. It opens the channel like {@link useChat}. */
export function useAudience(group: string, channelName: string): Audience {
  const client = useClient();
  const channel = client.channel(group, channelName);
  return useStore(() => ({ get: () => channel.audience, subscribe: (changed) => watch(client, channel, changed, NO_MESSAGES) }), [channel]);
}
