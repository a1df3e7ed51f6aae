// Hooks for one channel: its messages and its typing indicators.
import type { Channel, Client, Entry, Outgoing, Range } from '../index.ts';
import { useClient } from './client.ts';
import { cachedStore, type Store, stopAll, useSnapshot, useStore } from './store.ts';

/** A typing signal counts for this long; senders repeat it every 3 s. */
const TYPING_EXPIRES_MS = 5_000;
/** More typing users than any UI names. */
const TYPING_MAX = 100;

/** A snapshot of an open channel. */
export interface Chat {
  /** For actions: `send`, `react`, `typing`, `read`, `older` and the rest. Its identity is stable. */
  channel: Channel;
  /** The loaded messages, oldest first. */
  messages: readonly Entry[];
  /** The user's messages that are not delivered yet, or were refused. */
  outgoing: readonly Outgoing[];
  /** The unloaded ranges, oldest first. `channel.older(gap.to + 1)` and `channel.newer(gap.from - 1)` load them. */
  gaps: readonly Range[];
  /** The reason why the channel cannot be read, if any. It reopens when the user gains access. */
  closed: string | undefined;
}

/** The number of mounted `useChat` hooks of each channel. */
const holders = new WeakMap<Channel, number>();

/** Keeps a channel open until the returned function is called, and no other hook holds it. */
function hold(client: Client, channel: Channel): () => void {
  holders.set(channel, (holders.get(channel) ?? 0) + 1);
  channel.open();
  const isListed = (): boolean => client.list.get(channel.group, channel.name) !== undefined;
  let wasListed = isListed();
  const stop = client.on('list', () => {
    if (!wasListed && isListed() && channel.closed !== undefined) {
      channel.close();
      channel.open();
    }
    wasListed = isListed();
  });
  return () => {
    stop();
    const left = (holders.get(channel) ?? 1) - 1;
    holders.set(channel, left);
    if (left === 0) channel.close();
  };
}

/** Opens a channel while the component is mounted. Any number of components may share it; do not also call its `open` or `close`. */
export function useChat(group: string, channelName: string): Chat {
  const client = useClient();
  const channel = client.channel(group, channelName);
  return useSnapshot(
    () => ({ channel, messages: channel.timeline.messages, outgoing: channel.outgoing, gaps: channel.gaps, closed: channel.closed }),
    (changed) => stopAll(channel.on(changed), client.on('outgoing', changed), hold(client, channel)),
    [channel],
  );
}

function typingStore(client: Client, channel: Channel): Store<string[]> {
  /** `head` is the channel's at the time of the signal. */
  const typing = new Map<string, { head: number; cancel(): void }>();
  const listen = (changed: () => void): (() => void) => {
    const remove = (user: string): void => {
      typing.get(user)?.cancel();
      if (typing.delete(user)) changed();
    };
    const signals = client.on('signal', ({ group, channel: name, sender, content_type }) => {
      if (content_type !== 'typing' || group !== channel.group || name !== channel.name || sender === client.user) return;
      const before = typing.get(sender);
      if (!before && typing.size >= TYPING_MAX) return;
      before?.cancel();
      typing.set(sender, { head: channel.head, cancel: client.host.after(TYPING_EXPIRES_MS, () => remove(sender)) });
      if (!before) changed();
    });
    const messages = channel.on(() => {
      for (const [user, { head }] of typing) {
        const newest = channel.timeline.messages.findLast(({ seq, sender }) => seq <= head || sender === user);
        if (newest && newest.seq > head) remove(user);
      }
    });
    return stopAll(signals, messages, () => {
      for (const { cancel } of typing.values()) cancel();
      typing.clear();
    });
  };
  return cachedStore(() => [...typing.keys()], listen);
}

/** The other users who are typing in a channel, earliest first. A user drops out after 5 s of silence, or when their message arrives. */
export function useTyping(group: string, channelName: string): readonly string[] {
  const client = useClient();
  const channel = client.channel(group, channelName);
  return useStore(() => typingStore(client, channel), [channel]);
}
