// The client: one connection at a time, with automatic reconnects until it is closed.
import { type AddressOptions, resolveAddresses } from './addresses.ts';
import type { Addresses } from './carriers.ts';
import { Channel } from './channel.ts';
import { Edges } from './edges.ts';
import { ThrongError } from './errors.ts';
import { Follow, type Follower } from './follow.ts';
import { type Host, here, inWorker, type WebWorker } from './host.ts';
import { keepOnly, keptChannels } from './kept.ts';
import { ChannelList, type Kept } from './list.ts';
import type { Position } from './model.ts';
import { Outbox } from './outbox.ts';
import { Queues } from './queues.ts';
import type { Told } from './receiving.ts';
import { type Events, Session } from './session.ts';
import { Settings } from './settings.ts';
import { memoryStore, type Store, USER } from './store.ts';
import { Sweep } from './sweep.ts';
import type { Message } from './wire/frames.ts';
import { unpackNews } from './wire/rows.ts';
import type { Channels, Deliver, Groups, KeepChannel, List, ListNews, ListRead, Messages, Service, Signalled } from './wire/schema.ts';

/** Client configuration. */
export interface Options {
  /** The edge addresses. A function is called before each connection, since a certificate may have changed. */
  addresses: AddressOptions | (() => AddressOptions | Promise<AddressOptions>);
  /** Fetches a fresh token from the app's back end. Called before each connection. */
  token: () => string | Promise<string>;
  /** The name of this installation. */
  device?: string;
  /** Persists pending messages and loaded data. Defaults to an in-memory store. */
  store?: Store;
  /** The name of the store; tabs that use the same name share it. */
  storeName?: string;
  /** A worker running this package's `worker.js`, which keeps the connection alive in hidden pages. */
  worker?: WebWorker;
  /** Node only: the CAs to trust for `wss://` instead of the system's, as PEM text. */
  ca?: string | undefined;
}

/** The connection state. */
export type State =
  /** `why` is the last error, if any. */
  | { is: 'connecting'; why?: string }
  /** `why` is set while the edge cannot serve requests. */
  | { is: 'open'; by: 'WebTransport' | 'WebSocket'; why?: string }
  /** Closed permanently; `why` gives the reason and the remedy. */
  | { is: 'closed'; why: string };

interface Happenings {
  state: State;
  /** The channel list has changed. */
  list: ChannelList;
  signal: Signalled;
  /** The pending messages have changed. */
  outgoing: undefined;
  /** A problem with the setup that the client works around. Without a listener it goes to the console. */
  warning: string;
}

const CLIENT = 'throng-web/0.1.0';
const ANSWER_WITHIN_MS = 30_000;
const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 2_000;
/** After so many refused tokens the pauses grow further: the back end has a problem that it will not solve at once. */
const REFUSED_PAUSE_MAX_MS = 30_000;
const LOOK_MS = 5_000;
/** Somebody who looks at a page waits for messages: it asks whether the edge is there when nothing has come for so long. */
const QUIET_MS = 7_500;
/** The clock has leapt: the machine slept. */
const LEAP_MS = 10_000;
const SOON_MS = 60_000;
const SERVED_WITHIN_MS = 300;
/** A list of thousands of rows is not saved at each update. */
const SAVE_LIST_AFTER_MS = 2_000;
const EARLY_MAX = 200;
/** The key of the list in the store. */
const LIST = 'list';
/** An `Authenticate` names at most so many channels. */
const OPENS_MAX = 16;

/** A user's connection to a cluster. */
export class Client {
  state: State = { is: 'connecting' };
  /** The token's user; known after the first connection. */
  user = '';
  userNumber = 0n;
  /** The user's channel list, updated live. */
  readonly list = new ChannelList();
  readonly outbox: Outbox;
  /** Pending writes of pins, hidden channels and drafts. The list reflects the first two immediately. */
  readonly settings: Settings = new Settings(this, ANSWER_WITHIN_MS, ({ value }) => typeof value === 'boolean' && this.refresh());
  readonly host: Host;
  readonly store: Store;
  private session: Session | undefined;
  private ahead = 0;
  private waiters = new Set<() => void>();
  private follows = new Set<Follow>();
  private channels = new Map<string, Channel>();
  private early: Deliver[] = [];
  private readonly edges = new Edges();
  private readonly sweep: Sweep = new Sweep(this);
  private readonly queues = new Queues<string>();
  /** The session, while its edge does not reach the cluster. */
  private unserved: Session | undefined;
  private listeners = new Map<string, Set<(happened: never) => void>>();
  private readonly restored: Promise<void>;
  private isListAsked = false;
  private isListOld = false;
  private isListSaving = false;
  /** Whoever waits to try again. */
  private sleepers = new Set<() => void>();
  private cleanups: (() => void)[] = [];

  constructor(private readonly options: Options) {
    this.host = options.worker ? inWorker(options.worker, (why) => this.warn(why)) : here(options.ca);
    this.store = options.store ?? memoryStore();
    this.outbox = new Outbox(this, this.store, options.storeName ?? '', () => this.tell('outgoing', undefined));
    void this.outbox.begin();
    this.restored = this.restore();
    this.watch();
    void this.run();
  }

  /** Begins with what an earlier page has kept. */
  private async restore(): Promise<void> {
    const [user, list] = await Promise.all([this.store.get(USER), this.store.get(LIST)]);
    if (user && !this.user) [this.user, this.userNumber] = user as [string, bigint];
    if (!list) return;
    this.list.restore(list as Kept);
    this.tell('list', this.list);
  }

  /** Registers an event listener. Returns a function that removes it. */
  on<What extends keyof Happenings>(what: What, listener: (happened: Happenings[What]) => void): () => void {
    const all = this.listeners.get(what) ?? new Set();
    this.listeners.set(what, all.add(listener));
    return () => all.delete(listener);
  }

  /** The edge's clock, Unix milliseconds. */
  get now(): number {
    return Date.now() + this.ahead;
  }

  /** Returns the view of a channel. Its messages are loaded once it is opened. */
  channel(group: string, channel: string): Channel {
    const key = `${group}\n${channel}`;
    const known = this.channels.get(key) ?? new Channel(this, group, channel);
    this.channels.set(key, known);
    return known;
  }

  /** Yields a channel's entries after a position, in order and without duplicates. Without a position, yields new entries only. */
  async *follow(group: string, channel: string, from?: Position): AsyncGenerator<Told, void> {
    const all: Told[] = [];
    let wake = (): void => {};
    const told = (one: Told): void => {
      all.push(one);
      wake();
    };
    const stop = this.subscribe(group, channel, from, Number.POSITIVE_INFINITY, { told, skipped() {} });
    try {
      for (;;) {
        const next = all.shift();
        if (next) {
          yield next;
          if ('ended' in next) return;
        } else {
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
        }
      }
    } finally {
      stop();
    }
  }

  /** Subscribes to a channel. Returns a function that unsubscribes. */
  subscribe(group: string, channel: string, from: Position | undefined, skips: number, follower: Follower): () => void {
    const follow = new Follow(this.host, group, channel, from, skips, follower);
    this.follows.add(follow);
    if (this.session) void this.begin(follow, this.session);
    return () => {
      this.follows.delete(follow);
      follow.stop();
      this.unsubscribe(follow);
    };
  }

  /** Ends a subscription that nobody follows any more. */
  private unsubscribe({ number, group, channel }: Follow): void {
    const isFollowed = [...this.follows].some((one) => one.group === group && one.channel === channel);
    if (number > 0n && !isFollowed) this.session?.ask('Unsubscribe', { channel: number }).catch(() => {});
  }

  createGroup = (group: string): Promise<void> => this.done('CreateGroup', { group });
  createChannel = (group: string, channel: string): Promise<void> => this.done('CreateChannel', { group, channel });
  join = (group: string): Promise<void> => this.askInOrder(group, 'Join', { group }).then(() => this.refresh());
  leave = (group: string): Promise<void> => this.askInOrder(group, 'Leave', { group }).then(() => this.refresh());

  /** Lists the user's groups. */
  async groups(): Promise<string[]> {
    const all: string[] = [];
    for (let more = true; more; ) {
      const page = await this.ask<Groups>('ReadGroups', { after_name: all.at(-1) ?? '' });
      all.push(...page.groups);
      more = page.more;
    }
    return all;
  }

  /** Lists the channels of a group that the user can access. */
  async channelsOf(group: string): Promise<string[]> {
    const all: string[] = [];
    for (let more = true; more; ) {
      const page = await this.ask<Channels>('ReadChannels', { group, after_name: all.at(-1) ?? '' });
      all.push(...page.channels.map((one) => one.channel));
      more = page.more;
    }
    return all;
  }

  /** Sends a signal: an ephemeral event that only online users receive. */
  async signal(group: string, channel: string, contentType: string, body: Uint8Array = new Uint8Array()): Promise<void> {
    // A second one would be another signal.
    await this.session?.ask('Signal', { group, channel, users: [], content_type: contentType, body });
  }

  /** Marks all channels in the list as read. */
  async markAllRead(): Promise<void> {
    await this.done('MarkAllRead', { version: this.list.version, news: this.list.news });
  }

  /** Pins or unpins a channel in the list. The last call wins. */
  pin = (group: string, channel: string, pinned: boolean): Promise<void> => this.setFlag('pinned', pinned, { group, channel, change: pinned ? 1 : 2 });

  /** Hides a channel from the list until its next message, or shows it again. The last call wins. */
  async hideChannel(group: string, channel: string, hidden: boolean): Promise<void> {
    const row = this.list.get(group, channel);
    if (!row) throw new ThrongError('channel_unknown', `${group}/${channel} is not in the list`);
    await this.setFlag('hidden', hidden, { group, channel, change: 3, epoch: row.epoch, seq: BigInt(hidden ? row.head : 0) });
  }

  private setFlag(flag: 'pinned' | 'hidden', value: boolean, fields: Partial<KeepChannel> & { group: string; channel: string }): Promise<void> {
    const { group, channel } = fields;
    return this.settings.set(`${group}\n${channel}\n${flag}`, { value, fields, read: async () => this.list.get(group, channel)?.[flag] });
  }

  /** Sends a request and retries it until it is answered or the deadline passes. */
  ask<Answer>(name: keyof Messages, fields: object, withinMs = ANSWER_WITHIN_MS): Promise<Answer> {
    return this.retry(async (session) => {
      const answer = await session.ask(name, fields as Partial<Messages[typeof name]>);
      if (answer.name === 'Ack') for (const follow of this.numbered(answer.fields.channel)) follow.expect(Number(answer.fields.seq));
      return answer.fields as Answer;
    }, withinMs);
  }

  /** Like `ask`, after all earlier requests with the same key: otherwise a retry could overtake a later call. */
  askInOrder(key: string, name: keyof Messages, fields: object): Promise<unknown> {
    const until = performance.now() + ANSWER_WITHIN_MS;
    return this.queues.run(key, () => this.ask(name, fields, until - performance.now()));
  }

  /** Repeats an attempt after temporary errors, with backoff and across connections, until a deadline. */
  async retry<T>(attempt: (session: Session) => Promise<T>, withinMs: number): Promise<T> {
    const until = performance.now() + withinMs;
    for (let tries = 0; ; tries += 1) {
      const session = await this.connected(until);
      try {
        return await attempt(session);
      } catch (error) {
        const why = error as ThrongError & { retryAfterMs?: number };
        if (!why.isTemporary || this.state.is === 'closed') throw why;
        if (performance.now() > until) throw new ThrongError('no_answer', `the cluster does not answer: ${why.message}`, true);
        if (why.code !== 'closed') await this.sleep(why.retryAfterMs || pause(tries + 1, PAUSE_MAX_MS));
      }
    }
  }

  /** Waits until the client is connected. */
  async opened(): Promise<void> {
    await this.connected(Number.POSITIVE_INFINITY);
  }

  /** Closes the client. The next client with the same store sends the pending messages. */
  close(): void {
    if (this.state.is === 'closed') return;
    this.end('the client was closed');
  }

  private get isClosed(): boolean {
    return this.state.is === 'closed';
  }

  /** Applies a local read position to the list without waiting for the server's update. */
  hasRead(read: ListRead): void {
    this.list.hasRead(read);
    this.tell('list', this.list);
  }

  /** Messages of a group were removed: any of its channels may show them as quotes. */
  prune(group: string): void {
    for (const channel of [...this.channels.values()]) if (channel.group === group) channel.prune();
  }

  private warn(why: string): void {
    if (this.listeners.get('warning')?.size) this.tell('warning', why);
    else console.warn(`throng: ${why}`);
  }

  private async done(name: keyof Messages, fields: object): Promise<void> {
    await this.ask(name, fields);
    // All of these change the list, and whoever did it wants to see that at once.
    this.refresh();
  }

  private tell<What extends keyof Happenings>(what: What, happened: Happenings[What]): void {
    for (const listener of this.listeners.get(what) ?? []) (listener as (happened: Happenings[What]) => void)(happened);
  }

  private become(state: State): void {
    this.state = state;
    this.tell('state', state);
  }

  private end(why: string): void {
    const { session } = this;
    this.become({ is: 'closed', why });
    session?.close(new ThrongError('closed', 'the client was closed'));
    this.nudge();
    for (const call of [...this.waiters, ...this.cleanups]) call();
    this.outbox.close();
    this.host.end();
  }

  private sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.sleepers.delete(wake);
        cancel();
        resolve();
      };
      const cancel = this.host.after(ms, wake);
      this.sleepers.add(wake);
    });
  }

  private nudge(): void {
    for (const wake of [...this.sleepers]) wake();
  }

  private async connected(until: number): Promise<Session> {
    while (!this.session) {
      if (this.state.is === 'closed') throw new ThrongError('closed', this.state.why);
      const left = until - performance.now();
      if (left <= 0) throw new ThrongError('no_answer', `there is no connection to the cluster${this.state.why ? `: ${this.state.why}` : ''}`, true);
      await new Promise<void>((resolve) => {
        const call = (): void => {
          this.waiters.delete(call);
          cancel();
          resolve();
        };
        const cancel = Number.isFinite(left) ? this.host.after(left, call) : () => {};
        this.waiters.add(call);
      });
    }
    return this.session;
  }

  /** Connects again and again. This is the one place that decides how long to wait. */
  private async run(): Promise<void> {
    for (let tries = 0; !this.isClosed; tries += 1) {
      let most = PAUSE_MAX_MS;
      try {
        const { addresses } = this.options;
        const [token, where] = await Promise.all([this.options.token(), typeof addresses === 'function' ? addresses() : addresses]);
        await this.serve(token, resolveAddresses(where, typeof addresses === 'function'));
        tries = -1;
      } catch (error) {
        const why = error as ThrongError;
        const isRefused = /^token_/.test(why.code);
        if (why instanceof ThrongError && !why.isTemporary && !isRefused) return this.end(why.message);
        if (isRefused) most = REFUSED_PAUSE_MAX_MS;
        if (!this.isClosed) this.become({ is: 'connecting', why: why.message });
      }
      if (!this.isClosed) await this.sleep(pause(tries + 1, most));
    }
  }

  /** Serves one connection until it ends. */
  private async serve(token: string, addresses: Addresses): Promise<void> {
    let over: (why: ThrongError) => void = () => {};
    const ended = new Promise<ThrongError>((resolve) => {
      over = resolve;
    });
    const opens = [...this.follows].slice(0, OPENS_MAX).map(({ group, channel }) => ({ group, channel }));
    const opening = { token, device: this.options.device ?? 'web', client: CLIENT, opens };
    // What comes together with the `Welcome` is heard once the session is this client's.
    const early: Message[] = [];
    let hear = (message: Message): unknown => early.push(message);
    const events: Events = {
      heard: (message) => void hear(message),
      closed: over,
      silent: (kind) => this.edges.distrust(kind),
      isReceiving: () => [...this.follows].some((follow) => follow.isReceiving),
    };
    const session = await Session.open(this.host, this.edges.choose(addresses), opening, events).catch((error: ThrongError) => {
      if (error.code === 'no_connection' || error.code === 'no_answer') this.edges.silent();
      throw error;
    });
    await this.restored;
    if (this.user && this.user !== session.welcome.user) {
      const why = `the store belongs to ${this.user}, but the token is for ${session.welcome.user}: use one client and one store per user`;
      session.close(new ThrongError('closed', why));
      throw new ThrongError('other_user', why);
    }
    if (this.state.is === 'closed') return session.close(new ThrongError('closed', 'the client was closed'));
    this.session = session;
    this.ahead = session.now - Date.now();
    this.user = session.welcome.user;
    this.userNumber = session.welcome.user_number;
    void this.store.set(USER, [this.user, this.userNumber]);
    this.become({ is: 'open', by: session.kind });
    for (const call of [...this.waiters]) call();
    for (const follow of this.follows) void this.begin(follow, session);
    this.refresh();
    hear = (message) => this.hear(message);
    for (const message of early) hear(message);
    const why = await ended;
    this.session = undefined;
    this.early = [];
    for (const follow of this.follows) follow.lost();
    if (!this.isClosed) this.become({ is: 'connecting', why: why.message });
    if (!why.isTemporary && why.code !== 'token_expired') throw why;
  }

  private async begin(follow: Follow, session: Session): Promise<void> {
    await follow.begin(session);
    // It may have been given up meanwhile.
    if (follow.isOver && session === this.session) return this.unsubscribe(follow);
    // What came before its answer.
    const mine = this.early.filter((one) => one.channel === follow.number);
    this.early = this.early.filter((one) => one.channel !== follow.number);
    for (const one of mine) follow.deliver(one);
  }

  private numbered(channel: bigint): Follow[] {
    return [...this.follows].filter((one) => one.number === channel);
  }

  private hear({ name, fields }: Message): void {
    if (name === 'Ended') {
      for (const follow of this.numbered(fields.channel)) follow.ended(fields);
    } else if (name === 'Deliver') {
      const all = this.numbered(fields.channel);
      for (const follow of all) follow.deliver(fields);
      // It may belong to a subscription whose answer comes later.
      const isAsking = [...this.follows].some((one) => one.number === 0n);
      if (all.length === 0 && isAsking && this.early.length < EARLY_MAX) this.early.push(fields);
    } else if (name === 'Signalled') this.tell('signal', fields);
    else if (name === 'ListChanged') this.refresh();
    else if (name === 'ListRead') {
      this.list.hasRead(fields);
      this.tell('list', this.list);
    } else if (name === 'ListNews') {
      this.saveListIfCut(fields);
      const ask = this.list.take(fields, this.userNumber);
      this.applyRetention();
      if (this.list.hasLost) this.forget();
      if (ask === 'now') this.refresh();
      if (ask === 'soon') this.host.after(SOON_MS * Math.random(), () => this.refresh());
      this.tell('list', this.list);
    } else if (name === 'Drain') this.moveOn(new ThrongError('draining', 'the edge is draining', true));
    else if (name === 'Service') this.served(fields);
  }

  /** Goes to another edge once all answers have come. */
  private moveOn(why: ThrongError): void {
    const { session } = this;
    this.session = undefined;
    if (session) this.edges.avoid(session.kind);
    session?.leave(why);
  }

  /** The edge says whether it reaches the cluster. */
  private served({ serves, reason }: Service): void {
    const { session } = this;
    if (!session) return;
    this.unserved = serves ? undefined : session;
    if (!serves) return this.look(session, reason);
    this.become({ is: 'open', by: session.kind });
    // Who waits to try again does so soon, and not together with all other clients.
    this.host.after(Math.random() * SERVED_WITHIN_MS, () => this.nudge());
  }

  /** Goes to an edge that may reach the cluster. While none is known the client stays, and looks again. */
  private look(session: Session, reason: string): void {
    if (session !== this.session || session !== this.unserved) return;
    if (this.edges.avoid(session.kind)) return this.moveOn(new ThrongError('unavailable', reason, true));
    this.become({ is: 'open', by: session.kind, why: reason });
    this.host.after(LOOK_MS, () => this.look(session, reason));
  }

  /** Keeps no messages of channels that the user has lost. */
  private forget(): void {
    this.list.hasLost = false;
    void keepOnly(this.store, (group, channel) => this.list.get(group, channel) !== undefined);
  }

  /** Messages leave the store also in channels that are not open, and in those that another tab has stored. */
  private async watchStored(): Promise<void> {
    const stored = (await keptChannels(this.store)).map((place) => this.channel(...place));
    for (const { removed } of stored) removed.isWatched = true;
    await this.sweep.resume(stored);
  }

  /** Each row of the list names the oldest entry that its channel keeps. */
  private applyRetention(): void {
    for (const { group, name, removed } of [...this.channels.values()]) {
      const row = this.list.get(group, name);
      if (row) removed.add(row.epoch, row.oldest);
    }
  }

  /** The stored list has the text of last messages, which retention may have removed. */
  private saveListIfCut({ group, rows, now_s }: ListNews): void {
    if (this.isListSaving) return;
    this.isListSaving = unpackNews(rows, Number(now_s)).some(({ channel, oldest }) => oldest > (this.list.get(group, channel)?.oldest ?? oldest));
    if (!this.isListSaving) return;
    this.host.after(SAVE_LIST_AFTER_MS, () => {
      this.isListSaving = false;
      void this.store.set(LIST, this.list.kept);
    });
  }

  /** Brings the list up to date, one question at a time. */
  private refresh(): void {
    this.isListOld = true;
    if (this.isListAsked) return;
    this.isListAsked = true;
    void (async () => {
      try {
        await this.restored;
        await this.watchStored();
        while (this.isListOld) {
          this.isListOld = false;
          const answer = await this.ask<List>('ReadList', this.list.question(), Number.POSITIVE_INFINITY);
          const rows = new Map([...this.channels.values()].map((one) => [one, this.list.get(one.group, one.name)]));
          // Taken in also when more has changed meanwhile: in a lively group something always has.
          const isMore = this.list.apply(answer);
          this.isListOld ||= isMore;
          // Hiding a message changes the row of its channel, and there is no other notification.
          this.sweep.add([...rows.keys()].filter((one) => one.removed.isWatched && rows.get(one) !== this.list.get(one.group, one.name)));
          this.applyRetention();
          this.tell('list', this.list);
        }
        // Not awaited: a change that is announced meanwhile would be missed.
        void this.store.set(LIST, this.list.kept);
        this.forget();
        this.settings.repair();
      } catch {
        // The client is closed, or the cluster has no lists yet.
      } finally {
        this.isListAsked = false;
      }
    })();
  }

  /** A page that comes back, and a machine that slept, ask at once whether the connection is alive. */
  private watch(): void {
    const doubt = (): void => {
      this.nudge();
      this.session?.doubt();
    };
    let last = Date.now();
    const look = (): void => {
      if (this.state.is === 'closed') return;
      const isSeen = typeof document !== 'undefined' && document.visibilityState === 'visible';
      if (Math.abs(Date.now() - last - LOOK_MS) > LEAP_MS) doubt();
      else if (isSeen && this.session && this.session.quietMs > QUIET_MS) this.session.doubt();
      last = Date.now();
      this.host.after(LOOK_MS, look);
    };
    this.host.after(LOOK_MS, look);
    if (typeof window === 'undefined') return;
    const shown = (): void => {
      if (document.visibilityState === 'visible') doubt();
    };
    const all: [EventTarget, string, () => void][] = [
      [window, 'online', doubt],
      [window, 'pageshow', doubt],
      [document, 'visibilitychange', shown],
    ];
    for (const [target, name, listener] of all) {
      target.addEventListener(name, listener);
      this.cleanups.push(() => target.removeEventListener(name, listener));
    }
  }
}

/** How long to wait before a try: longer each time, and half of it by chance. */
function pause(tries: number, most: number): number {
  const all = Math.min(most, PAUSE_MIN_MS * 2 ** tries);
  return all / 2 + (Math.random() * all) / 2;
}
