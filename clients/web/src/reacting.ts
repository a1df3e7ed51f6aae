// Counted reactions: the calls, and the overlay of the user's own state on the published counts of a view.
import type { CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { ascending, stable } from './collections.ts';
import { messages, type PageOptions, SEQS_MAX } from './history.ts';
import { type Entry, keyOf, type Place, type Position, type ReactionCount } from './model.ts';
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

export async function reactors(client: Client, place: Place, target: Position, reaction: string, options: ReactorOptions): Promise<ReactorPage> {
  const { cursor, limit, signal } = options;
  const { users, count, next } = await client.request('ReadReactors', { ...place, ...target, reaction, after: BigInt(cursor ?? 0), limit }, { signal });
  return { users, count: Number(count), next: next ? String(next) : undefined };
}

export async function ownSets(client: Client, place: Place, epoch: number, seqs: readonly number[], options?: CallOptions | number): Promise<OwnReactionSet[]> {
  const found: OwnReactionSet[] = [];
  for (let left = ascending(seqs); left.length > 0; ) {
    const page = await client.request('ReadOwnReactions', { ...place, epoch, seqs: left.slice(0, SEQS_MAX) }, options);
    found.push(...page.messages);
    // Each response covers at least the first, whatever the edge claims.
    left = left.slice(1).filter((seq) => seq > page.through);
  }
  return found;
}

/** The newest knowledge about one reaction of the user. A read has no count. */
interface Fact {
  reaction: string;
  own: boolean;
  revision: number;
  count?: number;
}

interface MessageState {
  position: Position;
  /** By canonical name. */
  facts: Map<string, Fact>;
  /** The calls without a response, in call order. */
  pending: Pick<Fact, 'reaction' | 'own'>[];
  /** The revision of the last read, at which the user had no other reactions than those in `facts`. */
  revision: number;
  /** The message's `cleared` when its own reactions were last requested in this session; -1 if they were not. */
  asked: number;
}

/** The user's reactions in one channel. */
export class ReactionState {
  /** Whether an older SDK or edge may have dropped annotations of the loaded messages. */
  lacksAnnotations = false;
  private readonly states = new Map<string, MessageState>();
  private readonly results = new WeakMap<Entry, ShownReaction[]>();
  private session: Session | undefined;
  /** The head at the last subscription. Later publications are live, so the user's own part in them arrives as a notice. */
  private missedTo = 0;

  constructor(
    private readonly client: Client,
    private readonly place: Place,
    private readonly timeline: Timeline,
    private readonly changed: () => void,
  ) {}

  /** Sends a call after the earlier ones for this message and reaction, and shows its effect meanwhile. */
  async change(target: Position, reaction: string, action: number, options?: CallOptions): Promise<void> {
    const key = `${keyOf(this.place)}\n${target.seq}\n${canonicalReaction(reaction)}`;
    const response = this.client.askInOrder(key, 'React', { ...this.place, ...target, reaction, action }, options);
    const [state, call] = [this.stateOf(target), { reaction, own: action === ADD }];
    if (action !== CLEAR) state.pending.push(call);
    this.changed();
    try {
      this.record(target, { ...call, ...(await response) });
    } finally {
      state.pending = state.pending.filter((one) => one !== call);
      this.changed();
    }
  }

  /** Applies a change that the user has made, usually on another device. */
  noticed(notice: ReactionChanged): void {
    this.record({ epoch: notice.epoch, seq: Number(notice.seq) }, notice);
    this.changed();
  }

  /** Applies an ack or a notice, unless something newer is known. */
  private record(position: Position, { reaction, own, revision, count }: Omit<Reacted, 'request'> & Pick<Fact, 'reaction' | 'own'>): void {
    const [state, key] = [this.stateOf(position), canonicalReaction(reaction)];
    if (revision < Math.max(state.revision, state.facts.get(key)?.revision ?? 0)) return;
    state.facts.set(key, { reaction, own, revision: Number(revision), count: Number(count) });
    this.review([position.seq]);
  }

  /** The reactions to show. The array keeps its identity until it or the message changes. */
  shownFor(message: Entry): ShownReaction[] {
    const { reactions = [], revision = 0 } = message.annotations ?? {};
    const state = message.hole === 'none' ? this.states.get(stateKey(message.position)) : undefined;
    const all = new Map(reactions.map((one) => [canonicalReaction(one.reaction), { ...one, isOwn: false }]));
    const overlay = (reaction: string, isOwn: boolean, countOf: (before: ShownReaction) => number): void => {
      const before = all.get(canonicalReaction(reaction)) ?? { reaction, count: 0, isOwn: false };
      all.set(canonicalReaction(reaction), { ...before, isOwn, count: Math.max(Number(isOwn), countOf(before)) });
    };
    for (const fact of state?.facts.values() ?? []) overlay(fact.reaction, fact.own, ({ count }) => (revision < fact.revision ? (fact.count ?? count) : count));
    for (const { reaction, own } of state?.pending ?? []) overlay(reaction, own, ({ count, isOwn }) => count + Number(own) - Number(isOwn));
    const now = [...all.values()].filter(({ count }) => count > 0);
    const result = stable(this.results.get(message) ?? now, now, (one, other) => JSON.stringify(one) === JSON.stringify(other));
    this.results.set(message, result);
    return result;
  }

  /** Takes note of entries that the timeline has applied. With `isRefetch` they are new copies of loaded messages. */
  applied(entries: readonly Entry[], isRefetch = false): void {
    const annotated = entries.filter((one) => one.annotations);
    const loaded = annotated.filter(({ seq, target, version }) => (!target && !isRefetch) || Math.max(seq, version) <= this.missedTo);
    const seqsOf = (all: Entry[]): number[] => all.map(({ seq, target }) => target || seq);
    this.review(seqsOf(annotated), new Set(seqsOf(loaded)));
  }

  /** Reads what the view may have missed before this subscription. */
  resubscribed(head: number): void {
    const { client, timeline } = this;
    const { session } = client.connection;
    // Notices end with their session.
    if (this.session && this.session !== session) for (const state of this.states.values()) state.asked = -1;
    this.session = session;
    this.missedTo = head;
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
    const copies = await messages(this.client, this.place, epoch, seqs);
    timeline.refetched(epoch, copies);
    this.applied(copies);
    if (session === this.session) this.lacksAnnotations = false;
    this.changed();
  }

  /** Reconciles messages with their published counts. Reads the own reactions of the `loaded` ones, and of those where a clear leaves a doubt. */
  private review(seqs: number[], loaded?: Set<number>): void {
    const wanted = seqs.filter((seq) => {
      const message = this.timeline.get(seq);
      if (!message?.annotations) return false;
      const { reactions, revision, cleared } = message.annotations;
      const state = this.stateOf(message.position);
      let isWanted = state.asked < 0 && reactions.length > 0 && loaded?.has(seq);
      for (const [key, fact] of state.facts) {
        if (!fact.own || fact.revision > revision) continue;
        if (reactions.some(({ reaction }) => canonicalReaction(reaction) === key)) isWanted ||= cleared > Math.max(fact.revision, state.asked);
        else state.facts.set(key, { reaction: fact.reaction, own: false, revision });
      }
      if (isWanted) state.asked = cleared;
      return isWanted;
    });
    // A channel that refuses this read is closed to the user, which its subscription reports.
    if (wanted.length > 0) this.readOwn(this.timeline.epoch, wanted).catch(() => {});
  }

  private async readOwn(epoch: number, seqs: number[]): Promise<void> {
    for (const set of await ownSets(this.client, this.place, epoch, seqs, Number.POSITIVE_INFINITY)) {
      const [state, revision] = [this.stateOf({ epoch, seq: Number(set.seq) }), Number(set.revision)];
      if (revision < state.revision) continue;
      state.revision = revision;
      for (const [key, fact] of state.facts) if (fact.revision < revision) state.facts.delete(key);
      for (const reaction of set.reactions) {
        const key = canonicalReaction(reaction);
        if (!state.facts.has(key)) state.facts.set(key, { reaction, own: true, revision });
      }
    }
    this.review(seqs);
    this.changed();
  }

  private stateOf({ epoch, seq }: Position): MessageState {
    const { states, timeline } = this;
    const position = { epoch, seq };
    let state = states.get(stateKey(position));
    if (state) return state;
    if (states.size > UNLOADED_MAX && states.size > timeline.messages.length + UNLOADED_MAX) {
      for (const [key, one] of states)
        if (one.pending.length === 0 && timeline.get(one.position.seq)?.position.epoch !== one.position.epoch) states.delete(key);
    }
    state = { position, facts: new Map(), pending: [], revision: 0, asked: -1 };
    states.set(stateKey(position), state);
    return state;
  }
}

const stateKey = ({ epoch, seq }: Position): string => `${epoch} ${seq}`;
