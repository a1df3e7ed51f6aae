// Hooks for one channel: its messages and its typing indicators.
import { type ChatSnapshot, chatStore, watch } from './channel.ts';
import { useClient, useStore } from './client.ts';

/** Opens a channel while the component is mounted. Any number of components can share it. */
export function useChat(group: string, channelName: string): ChatSnapshot {
  const client = useClient();
  const channel = client.channel(group, channelName);
  return useStore(() => chatStore(client, channel), [channel]);
}

/** The other users who are typing, earliest first. It opens the channel like {@link useChat}, because only subscribers receive signals. */
export function useTyping(group: string, channelName: string): readonly string[] {
  const client = useClient();
  const channel = client.channel(group, channelName);
  return useStore(() => ({ get: () => channel.typingUsers, subscribe: (changed) => watch(client, channel, changed) }), [channel]);
}
