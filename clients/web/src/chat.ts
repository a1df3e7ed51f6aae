// A reference-counted handle on the view of a channel.
import type { CallOptions } from './abort.ts';
import { callback } from './arguments.ts';
import type { Channel } from './channel.ts';
import type { ThrongError } from './errors.ts';
import type { Entry } from './model.ts';
import type { Audience } from './signals.ts';
import type { Outgoing } from './store.ts';
import type { Gap, Range } from './timeline.ts';

/** The options of {@link Client.chat}. */
export interface ChatOptions {
  /** Whether the edge may skip entries of a hot channel; by default it may. A channel skips only if all its chats and subscriptions allow it. */
  allowSkip?: boolean | undefined;
  /** Whether to leave out the replies that are only in their threads, and uncounted placeholders. By default replies appear as quotes. */
  hideReplies?: boolean | undefined;
  /**
   * Bounds the loaded messages to about this number, at least 400: the newest 200 and those around {@link Channel.focus}. The others become gaps.
   * The largest window of a channel's chats applies to all of them. By default there is none.
   */
  window?: number | undefined;
}

/** An open view of a channel. The channel stays subscribed until all of its chats are closed. Each array keeps its identity until it changes. */
export class Chat {
  private readonly cleanups = new Set<() => void>();

  /** @internal */
  constructor(
    /** The view that all chats of this channel share. It has the methods to send, change and read messages. */
    readonly channel: Channel,
    private readonly options?: ChatOptions,
  ) {
    channel.retain(this, options);
  }

  /** The loaded messages in their current state, oldest first. */
  get messages(): readonly Entry[] {
    return this.options?.hideReplies ? this.channel.withoutReplies.messages : this.channel.messages;
  }

  /** The unloaded ranges, oldest first. */
  get gaps(): readonly Gap[] {
    return this.channel.gaps;
  }

  /** The messages that are waiting to be stored, or were refused. */
  get outgoing(): readonly Outgoing[] {
    return this.options?.hideReplies ? this.channel.withoutReplies.outgoing : this.channel.outgoing;
  }

  /** The other users who are typing. */
  get typingUsers(): readonly string[] {
    return this.channel.typingUsers;
  }

  /** The typists and the number of viewers. */
  get audience(): Audience {
    return this.channel.audience;
  }

  /** The reason why the channel cannot be read, if any. */
  get error(): ThrongError | undefined {
    return this.channel.error;
  }

  /** Registers a listener for changes to any of the above, until the chat is closed. Returns a function that removes it. */
  on(listener: () => void): () => void {
    callback(listener, 'listener');
    const off = this.channel.on(() => listener());
    this.cleanups.add(off);
    return () => {
      this.cleanups.delete(off);
      off();
    };
  }

  /** Loads a page at the newer end of a gap, by default the first one: for scrolling up. */
  loadOlder(options?: LoadOptions): Promise<void> {
    return this.channel.loadOlder(options);
  }

  /** Loads a page at the older end of a gap, by default the first one: for scrolling down. */
  loadNewer(options?: LoadOptions): Promise<void> {
    return this.channel.loadNewer(options);
  }

  /** Releases the channel. Further calls have no effect. */
  close(): void {
    for (const off of this.cleanups) off();
    this.cleanups.clear();
    this.channel.release(this);
  }
}

/** The options of {@link Chat.loadOlder} and {@link Chat.loadNewer}. */
export interface LoadOptions extends CallOptions {
  /** One of the view's `gaps`. */
  gap?: Range | undefined;
}
