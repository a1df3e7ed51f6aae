// Counted reactions: the calls, and the overlay of the user's own state on the published counts of a view.
import type { CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { ascending, stable } from './collections.ts';
import { messages, type PageOptions, SEQS_MAX } from './history.ts';
import { type ChannelId, type Entry, keyOf, type Position, type ReactionCount } from './model.ts';
import type { Session } from './session.ts';
import type { Timeline } from './timeline.ts';
import type { OwnReactionSet, Reacted, ReactionChanged } from './wire/schema.ts';

/** A reaction as a view shows it: with the user's changes that are not published yet. */
export interface ShownReaction extends ReactionCount {
  isOwn: boolean;
}

/** The options of {@link Client.reactors}. `limit` is at most 100. */
export interface ReactorOptions extends PageOptions {
  /** The `next` of the previous page. */
  cursor?: string | undefined;
}

/** A page of the users who have added a reaction. */
export interface ReactorPage {
  users: string[];
  /** The number of all reactors. */
  count: number;
  /** `undefined` after the last page. */
  next: string | undefined;
}

/** The actions of a `React`. */
export const ADD = 1;
export const REMOVE = 2;
export const CLEAR = 3;
/** The state of this many messages is kept beyond the loaded ones, since a notice may precede its message's page. */
const UNLOADED_MAX = 300;

/** A reaction without variation selectors. Reactions are equal if these forms are. */
export const canonicalReaction = (reaction: string): string => reaction.replace(/\ufe0e|\ufe0f/g, '');

export async function reactors(client: Client, channelId: ChannelId, target: Position, reaction: string, options: ReactorOptions): Promise<ReactorPage> {
  const { cursor, limit, signal } = options;
  const { users, count, next } = await client.request('ReadReactors', { ...channelId, ...target, reaction, after: BigInt(cursor ?? 0), limit }, { signal });
  return { users, count: Number(count), next: next ? String(next) : undefined };
}

export async function ownSets(
  client: Client,
  channelId: ChannelId,
  epoch: number,
  seqs: readonly number[],
  options?: CallOptions | number,
): Promise<OwnReactionSet[]> {
  const results: OwnReactionSet[] = [];
  for (let remaining = ascending(seqs); remaining.length > 0;) {
    const page = await client.request('ReadOwnReactions', { ...channelId, epoch, seqs: remaining.slice(0, SEQS_MAX) }, options);
    results.push(...page.messages);
    // Each response covers at least the first, whatever the edge claims.
    remaining = remaining.slice(1).filter((seq) => seq > page.through);
  }
  return results;
}

/** The newest knowledge about one reaction of the user. A read has no count. */
interface OwnReaction {
  reaction: string;
  own: boolean;
  revision: number;
  count?: number;
}

interface MessageState {
  position: Position;
  /** By canonical name. */
  ownReactions: Map<string, OwnReaction>;
  /** The calls without a response, in call order. */
  pending: Pick<OwnReaction, 'reaction' | 'own'>[];
  /** The revision of the last read, at which the user had no other reactions than those in `ownReactions`. */
  revision: number;
  /** The message's `cleared` when its own reactions were last requested in this session; -1 if they were not. */
  requestedAt: number;
}

/** The user's reactions in one channel. */
export class ReactionState {
  /** Whether an older SDK or edge may have dropped annotations of the loaded messages. */
  lacksAnnotations = false;
  private readonly states = new Map<string, MessageState>();
  private readonly results = new WeakMap<Entry, ShownReaction[]>();
  private session: Session | undefined;
  /** The head at the last subscription. Later publications are live, so the user's own part in them arrives as a notice. */
  private headAtSubscribe = 0;

  constructor(
    private readonly client: Client,
    private readonly channelId: ChannelId,
    private readonly timeline: Timeline,
    private readonly changed: () => void,
  ) {}

  /** Sends a call after the earlier ones for this message and reaction, and shows its effect meanwhile. */
  async change(target: Position, reaction: string, action: number, options?: CallOptions): Promise<void> {
    const key = `${keyOf(this.channelId)}\n${target.seq}\n${canonicalReaction(reaction)}`;
    const response = this.client.requestInOrder(key, 'React', { ...this.channelId, ...target, reaction, action }, options);
    const [state, call] = [this.stateOf(target), { reaction, own: action === ADD }];
    if (action !== CLEAR) state.pending.push(call);
    this.changed();
    try {
      this.record(target, { ...call, ...(await response) });
    } finally {
      state.pending = state.pending.filter((item) => item !== call);
      this.changed();
    }
  }

  /** Applies a change that the user has made, usually on another device. */
  applyNotification(notification: ReactionChanged): void {
    this.record({ epoch: notification.epoch, seq: Number(notification.seq) }, notification);
    this.changed();
  }

  /** Applies an ack or a notice, unless something newer is known. */
  private record(position: Position, { reaction, own, revision, count }: Omit<Reacted, 'request'> & Pick<OwnReaction, 'reaction' | 'own'>): void {
    const [state, key] = [this.stateOf(position), canonicalReaction(reaction)];
    if (revision < Math.max(state.revision, state.ownReactions.get(key)?.revision ?? 0)) return;
    state.ownReactions.set(key, { reaction, own, revision: Number(revision), count: Number(count) });
    this.reconcile([position.seq]);
  }

  /** The reactions to show. The array keeps its identity until it or the message changes. */
  shownFor(message: Entry): ShownReaction[] {
    const { reactions = [], revision = 0 } = message.annotations ?? {};
    const state = message.hole === 'none' ? this.states.get(stateKey(message.position)) : undefined;
    const all = new Map(reactions.map((count) => [canonicalReaction(count.reaction), { ...count, isOwn: false }]));
    const overlay = (reaction: string, isOwn: boolean, countOf: (before: ShownReaction) => number): void => {
      const before = all.get(canonicalReaction(reaction)) ?? { reaction, count: 0, isOwn: false };
      all.set(canonicalReaction(reaction), { ...before, isOwn, count: Math.max(Number(isOwn), countOf(before)) });
    };
    for (const ownReaction of state?.ownReactions.values() ?? [])
      overlay(ownReaction.reaction, ownReaction.own, ({ count }) => (revision < ownReaction.revision ? (ownReaction.count ?? count) : count));
    for (const { reaction, own } of state?.pending ?? []) overlay(reaction, own, ({ count, isOwn }) => count + Number(own) - Number(isOwn));
    const current = [...all.values()].filter(({ count }) => count > 0);
    const result = stable(this.results.get(message) ?? current, current, (a, b) => JSON.stringify(a) === JSON.stringify(b));
    this.results.set(message, result);
    return result;
  }

  /** Takes note of entries that the timeline has applied. With `isRefetch` they are new copies of loaded messages. */
  applied(entries: readonly Entry[], isRefetch = false): void {
    const annotated = entries.filter((entry) => entry.annotations);
    const loaded = annotated.filter(({ seq, target, version }) => (!target && !isRefetch) || Math.max(seq, version) <= this.headAtSubscribe);
    const seqsOf = (all: Entry[]): number[] => all.map(({ seq, target }) => target || seq);
    this.reconcile(seqsOf(annotated), new Set(seqsOf(loaded)));
  }

  /** Reads what the view may have missed before this subscription. */
  resubscribed(head: number): void {
    const { client, timeline } = this;
    const { session } = client.connection;
    // Notices end with their session.
    if (this.session && this.session !== session) for (const state of this.states.values()) state.requestedAt = -1;
    this.session = session;
    this.headAtSubscribe = head;
    this.applied(timeline.messages);
    if (!session?.supports('React')) this.lacksAnnotations = true;
    else if (this.lacksAnnotations) this.refetch(session).catch(() => {});
  }

  /** Version checks cannot find a copy that lacks only its annotations. After a failure the next subscription tries again. */
  private async refetch(session: Session): Promise<void> {
    const { timeline } = this;
    const { epoch } = timeline;
    // Also unchanged messages: nothing in a copy shows that it has lost its attachments.
    const seqs = timeline.messages.flatMap(({ seq, hole }) => (hole === 'none' ? seq : []));
    const copies = await messages(this.client, this.channelId, epoch, seqs);
    timeline.refetched(epoch, copies);
    this.applied(copies);
    if (session === this.session) this.lacksAnnotations = false;
    this.changed();
  }

  /** Reconciles messages with their published counts. Reads the own reactions of the `loaded` ones, and of those that a clear may have affected. */
  private reconcile(seqs: number[], loaded?: Set<number>): void {
    const seqsToRead = seqs.filter((seq) => {
      const message = this.timeline.get(seq);
      if (!message?.annotations) return false;
      const { reactions, revision, cleared } = message.annotations;
      const state = this.stateOf(message.position);
      let needsRead = state.requestedAt < 0 && reactions.length > 0 && loaded?.has(seq);
      for (const [key, ownReaction] of state.ownReactions) {
        if (!ownReaction.own || ownReaction.revision > revision) continue;
        if (reactions.some(({ reaction }) => canonicalReaction(reaction) === key)) needsRead ||= cleared > Math.max(ownReaction.revision, state.requestedAt);
        else state.ownReactions.set(key, { reaction: ownReaction.reaction, own: false, revision });
      }
      if (needsRead) state.requestedAt = cleared;
      return needsRead;
    });
    // A channel that refuses this read is closed to the user, which its subscription reports.
    if (seqsToRead.length > 0) this.readOwn(this.timeline.epoch, seqsToRead).catch(() => {});
  }

  private async readOwn(epoch: number, seqs: number[]): Promise<void> {
    for (const set of await ownSets(this.client, this.channelId, epoch, seqs, Number.POSITIVE_INFINITY)) {
      const [state, revision] = [this.stateOf({ epoch, seq: Number(set.seq) }), Number(set.revision)];
      if (revision < state.revision) continue;
      state.revision = revision;
      for (const [key, ownReaction] of state.ownReactions) if (ownReaction.revision < revision) state.ownReactions.delete(key);
      for (const reaction of set.reactions) {
        const key = canonicalReaction(reaction);
        if (!state.ownReactions.has(key)) state.ownReactions.set(key, { reaction, own: true, revision });
      }
    }
    this.reconcile(seqs);
    this.changed();
  }

  private stateOf({ epoch, seq }: Position): MessageState {
    const { states, timeline } = this;
    const position = { epoch, seq };
    let state = states.get(stateKey(position));
    if (state) return state;
    if (states.size > UNLOADED_MAX && states.size > timeline.messages.length + UNLOADED_MAX) {
      for (const [key, other] of states)
        if (other.pending.length === 0 && timeline.get(other.position.seq)?.position.epoch !== other.position.epoch) states.delete(key);
    }
    state = { position, ownReactions: new Map(), pending: [], revision: 0, requestedAt: -1 };
    states.set(stateKey(position), state);
    return state;
  }
}

const stateKey = ({ epoch, seq }: Position): string => `${epoch} ${seq}`;
