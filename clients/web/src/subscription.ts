// A subscription as a stream of events: start positions, backpressure and the stored cursor.
import { abortable, type CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { ANSWER_WITHIN_MS } from './connection.ts';
import { codeName, type ErrorCode, ThrongError } from './errors.ts';
import { placeAfter } from './follow.ts';
import { history } from './history.ts';
import { type Entry, keyOf, type Place, type Position } from './model.ts';
import type { Skip, Told } from './receiving.ts';
import type { Pipe, Stream } from './stream.ts';

/** The options of {@link Client.subscribe}. `signal` also ends the stream. */
export interface SubscribeOptions extends CallOptions {
  /**
   * Where to start: with new entries (`'head'`, the default), with the oldest retained one (`'first'`), or after a position or a time.
   * `'stored'` resumes after the last event that an earlier `'stored'` subscription with this store has processed, or else at the head.
   * An event counts as processed when the next one is requested.
   */
  from?: 'head' | 'first' | 'stored' | Position | Date | undefined;
  /** Lets the edge skip entries of a hot channel, which a `gap` event reports. By default every entry is delivered. */
  allowSkip?: boolean | undefined;
}

/** An event of a subscription. */
export type SubscriptionEvent =
  /** The next entry of the log, including changes and messages that the user has hidden. */
  | { type: 'entry'; entry: Entry }
  /** Entries were skipped, and delivery continues after `position`: retention removed them, or the log or the membership was reset. */
  | { type: 'gap'; reason: 'retention' | 'reset'; position: Position }
  /** Only with `allowSkip`: the edge has skipped the entries up to `position`. */
  | { type: 'gap'; reason: 'skipped'; position: Position; skip: Skip }
  /** The last event: the cluster has ended the subscription, for example with `not_member` after a kick. */
  | { type: 'ended'; code: ErrorCode; message: string };

/** The events of a channel's log. */
export interface Subscription extends Stream<SubscriptionEvent> {
  /** The position after which the events begin. */
  readonly start: Position;
}

/** With so many buffered events a subscription pauses, until its consumer has taken them. */
const BUFFERED_MAX = 1_000;

/** Subscribes, and resolves once the edge has confirmed it. */
export async function subscribe(client: Client, place: Place, { from = 'head', allowSkip, signal }: SubscribeOptions): Promise<Subscription> {
  const cursor = `cursor ${keyOf(place)}`;
  const start = from === 'stored' ? ((await client.store.get(cursor)) as Position | undefined) : await locate(client, place, from, signal);
  signal?.throwIfAborted();
  const pipe = client.pipe<SubscriptionEvent>(signal);
  const save = from === 'stored' ? saver(client, cursor) : undefined;
  const confirmed = new Promise<Position>((resolve, reject) => {
    const cancel = client.host.after(ANSWER_WITHIN_MS, () =>
      reject(new ThrongError('no_answer', `the subscription was not confirmed: ${client.state.why ?? 'the cluster does not answer'}`, true)),
    );
    pipe.onEnd(cancel);
    feed(client, place, start, pipe, {
      allowSkip,
      subscribed(at) {
        cancel();
        if (at) save?.(at);
        resolve((at ?? start) as Position);
      },
      convert(told, epoch) {
        if ('ended' in told) reject(new ThrongError(codeName(told.ended), told.message));
        return eventsOf(told, epoch);
      },
      processed(event) {
        if (event.type !== 'ended') save?.(event.type === 'entry' ? event.entry.position : event.position);
      },
    });
  });
  try {
    return Object.assign(pipe, { start: await abortable(signal, () => client.connection.whileOpen(() => confirmed)) });
  } catch (error) {
    pipe.close();
    throw error;
  }
}

/** How `feed` serves one kind of stream. */
interface Consumer<T> {
  allowSkip?: boolean | undefined;
  convert(told: Told, epoch: number): T[];
  /** The edge has confirmed the subscription; `head` is where it starts if it had no position. */
  subscribed?(head?: Position): void;
  processed?(event: T): void;
}

/** Feeds a channel's log into a pipe. Instead of buffering without bound it unsubscribes, and later resumes at its position. */
export function feed<T>(client: Client, { group, channel }: Place, from: Position | undefined, pipe: Pipe<T>, consumer: Consumer<T>): void {
  let position = from;
  let stop: (() => void) | undefined;
  let isPaused = true;
  const resume = (): void => {
    isPaused = false;
    stop = client.follows.add(group, channel, position, Number.POSITIVE_INFINITY, {
      allowSkip: consumer.allowSkip,
      begun(at) {
        position = at;
        consumer.subscribed?.(at);
      },
      subscribed: () => consumer.subscribed?.(),
      told(told, epoch) {
        position = placeAfter(told, epoch) ?? position;
        for (const event of consumer.convert(told, epoch)) pipe.push(event);
        if ('ended' in told) return pipe.end();
        isPaused = pipe.queue.length >= BUFFERED_MAX;
        if (isPaused) stop?.();
      },
      skipped() {},
    });
  };
  pipe.onNext = (processed) => {
    if (processed) consumer.processed?.(processed);
    if (isPaused && pipe.queue.length === 0) resume();
  };
  resume();
  pipe.onEnd(() => {
    isPaused = false;
    stop?.();
  });
}

async function locate(client: Client, place: Place, from: 'head' | 'first' | Position | Date, signal?: AbortSignal): Promise<Position | undefined> {
  if (from === 'head') return undefined;
  if (from !== 'first' && !(from instanceof Date)) return from;
  const { entries, head } = await history(client, place, { after: from === 'first' ? 0 : from, limit: 1, signal });
  const [next] = entries;
  return next ? { epoch: head.epoch, seq: next.seq - 1 } : head;
}

function eventsOf(told: Told, epoch: number): SubscriptionEvent[] {
  if ('entries' in told) return told.entries.map((entry) => ({ type: 'entry', entry }));
  if ('ended' in told) return [{ type: 'ended', code: codeName(told.ended), message: told.message }];
  if ('gone' in told) return [{ type: 'gap', reason: 'retention', position: { epoch, seq: told.gone } }];
  const { reset: position, skip } = told;
  return [skip ? { type: 'gap', reason: 'skipped', position, skip } : { type: 'gap', reason: 'reset', position }];
}

/** Saves the latest position, with one write in flight. */
function saver({ store }: Client, key: string): (position: Position) => void {
  let latest: Position | undefined;
  return async (position) => {
    const isWriting = latest !== undefined;
    latest = position;
    if (isWriting) return;
    for (let written: Position | undefined; written !== latest; ) {
      written = latest;
      await store.set(key, written);
    }
    latest = undefined;
  };
}
