// A subscription as a stream of events: start positions, backpressure and the stored cursor.
import { abortable, type CallOptions } from './abort.ts';
import type { Client } from './client.ts';
import { REQUEST_TIMEOUT_MS } from './connection.ts';
import { codeName, type ErrorCode, ThrongError } from './errors.ts';
import { history } from './history.ts';
import { type ChannelId, type Entry, keyOf, type Position } from './model.ts';
import type { FollowEvent, Skip } from './receiver.ts';
import type { Pipe, Stream } from './stream.ts';
import { positionAfter } from './subscriber.ts';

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
export async function subscribe(client: Client, channelId: ChannelId, { from = 'head', allowSkip, signal }: SubscribeOptions): Promise<Subscription> {
  const cursor = `cursor ${keyOf(channelId)}`;
  const start = from === 'stored' ? ((await client.store.get(cursor)) as Position | undefined) : await locate(client, channelId, from, signal);
  signal?.throwIfAborted();
  const pipe = client.pipe<SubscriptionEvent>(signal);
  const save = from === 'stored' ? cursorWriter(client, cursor) : undefined;
  const confirmed = new Promise<Position>((resolve, reject) => {
    const cancel = client.host.after(REQUEST_TIMEOUT_MS, () =>
      reject(new ThrongError('no_answer', `the subscription was not confirmed: ${client.state.why ?? 'the cluster does not answer'}`, true)),
    );
    pipe.onEnd(cancel);
    feed(client, channelId, start, pipe, {
      allowSkip,
      subscribed(position) {
        cancel();
        if (position) save?.(position);
        resolve((position ?? start) as Position);
      },
      convert(event, epoch) {
        if ('ended' in event) reject(new ThrongError(codeName(event.ended), event.message));
        return eventsOf(event, epoch);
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
  convert(event: FollowEvent, epoch: number): T[];
  /** The edge has confirmed the subscription; `head` is where it starts if it had no position. */
  subscribed?(head?: Position): void;
  processed?(event: T): void;
}

/** Feeds a channel's log into a pipe. Instead of buffering without bound it unsubscribes, and later resumes at its position. */
export function feed<T>(client: Client, { group, channel }: ChannelId, from: Position | undefined, pipe: Pipe<T>, consumer: Consumer<T>): void {
  let position = from;
  let stop: (() => void) | undefined;
  let isPaused = true;
  const resume = (): void => {
    isPaused = false;
    stop = client.subscriptions.add(group, channel, position, Number.POSITIVE_INFINITY, {
      allowSkip: consumer.allowSkip,
      begun(start) {
        position = start;
        consumer.subscribed?.(start);
      },
      subscribed: () => consumer.subscribed?.(),
      told(followEvent, epoch) {
        position = positionAfter(followEvent, epoch) ?? position;
        for (const event of consumer.convert(followEvent, epoch)) pipe.push(event);
        if ('ended' in followEvent) return pipe.end();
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

async function locate(client: Client, channelId: ChannelId, from: 'head' | 'first' | Position | Date, signal?: AbortSignal): Promise<Position | undefined> {
  if (from === 'head') return undefined;
  if (from !== 'first' && !(from instanceof Date)) return from;
  const { entries, head } = await history(client, channelId, { after: from === 'first' ? 0 : from, limit: 1, signal });
  const [next] = entries;
  return next ? { epoch: head.epoch, seq: next.seq - 1 } : head;
}

function eventsOf(event: FollowEvent, epoch: number): SubscriptionEvent[] {
  if ('entries' in event) return event.entries.map((entry) => ({ type: 'entry', entry }));
  if ('ended' in event) return [{ type: 'ended', code: codeName(event.ended), message: event.message }];
  if ('gone' in event) return [{ type: 'gap', reason: 'retention', position: { epoch, seq: event.gone } }];
  const { reset: position, skip } = event;
  return [skip ? { type: 'gap', reason: 'skipped', position, skip } : { type: 'gap', reason: 'reset', position }];
}

/** Saves the latest position, with one write in flight. */
function cursorWriter({ store }: Client, key: string): (position: Position) => void {
  let latest: Position | undefined;
  return async (position) => {
    const isWriting = latest !== undefined;
    latest = position;
    if (isWriting) return;
    for (let written: Position | undefined; written !== latest;) {
      written = latest;
      await store.set(key, written);
    }
    latest = undefined;
  };
}
