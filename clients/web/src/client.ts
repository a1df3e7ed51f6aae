// The public API. Each method documents an operation and delegates it to the module of its subject.
import { abortable, type BoundCall, type CallOptions } from './abort.ts';
import type { AddressOptions } from './addresses.ts';
import { guard } from './arguments.ts';
import { Channel } from './channel.ts';
import { Chat, type ChatOptions } from './chat.ts';
import { notify } from './collections.ts';
import { Connection, type Hooks, REQUEST_TIMEOUT_MS } from './connection.ts';
import { defaultDevice } from './device.ts';
import { type ErrorCode, type RateLimit, ThrongError } from './errors.ts';
import * as files from './files.ts';
import * as groups from './groups.ts';
import * as log from './history.ts';
import { type Host, inThisThread, inWorker, type WebWorker } from './host.ts';
import { blocked, type DirectChat, setBlock } from './inbox/direct.ts';
import type { InboxEvent } from './inbox/receiver.ts';
import { type InboxOptions, inbox } from './inbox/stream.ts';
import {
  createInvitation,
  type GroupOptions,
  type Invitation,
  type InvitationOptions,
  type InvitationPreview,
  invitationOf,
  type JoinPolicy,
} from './invitations.ts';
import type { Level } from './levels.ts';
import { ChannelList, type ListedChannel, type ReadUpdate } from './list.ts';
import { ListSync } from './listSync.ts';
import { type Attachment, type Body, bodyOf, type ChannelId, type Entry, keyOf, type Position } from './model.ts';
import * as moderation from './moderation.ts';
import { Activity } from './notifications/activity.ts';
import type { Device, DeviceOptions, WebPushSubscription } from './notifications/devices.ts';
import { Notifier } from './notifications/notifier.ts';
import type { QuietHoursInput } from './notifications/quiet.ts';
import type { NotificationSettings, Scope, SettingInput } from './notifications/settings.ts';
import { Outbox } from './outbox.ts';
import { type Heading, type HeadingUpdate, type Profile, type ProfileChange, Profiles, type ProfileUpdate } from './profiles.ts';
import type { PushedMessage } from './push/payload.ts';
import { type NotificationReview, reviewNotifications } from './push/review.ts';
import { Queues } from './queues.ts';
import * as reactionState from './reactionState.ts';
import { reactionChange } from './reactions.ts';
import { type LiveReceipts, type Receipt, type ReceiptSharing, ReceiptWatches } from './receipts.ts';
import type { FollowEvent } from './receiver.ts';
import { SubscriptionRouter } from './router.ts';
import { type SearchPage, type SearchQuery, search } from './search.ts';
import type { Session } from './session.ts';
import { Settings } from './settings.ts';
import { type Signal, type SignalOptions, signalOf, TYPING } from './signals.ts';
import { CLIENT_REJECTING, CLIENT_THROWING, clientOptions } from './signatures.ts';
import { memoryStore, type Outgoing, type Store, USER } from './store.ts';
import { Pipe, type Stream } from './stream.ts';
import type { Follower } from './subscriber.ts';
import { feed, type SubscribeOptions, type Subscription, subscribe } from './subscription.ts';
import { FOLLOW, type ThreadList, ThreadSync, UNFOLLOW } from './threadList.ts';
import * as threads from './threads.ts';
import type { Message } from './wire/frames.ts';
import type { Ack, Audience, Fields, InboxNews, Messages, Receipts, Responses, Signalled } from './wire/schema.ts';
import { change, DELETE, type EnqueueOptions, extension, type ModifyOptions, modification, RECALL, type SendOptions, type SendResult } from './writes.ts';

/** Client configuration. */
export interface Options {
  /** The edge addresses. A function is called before each connection, since a certificate may have changed. */
  addresses: AddressOptions | (() => AddressOptions | Promise<AddressOptions>);
  /** Fetches a fresh token from the app's back end. Called before each connection. */
  token: () => string | Promise<string>;
  /** The name of this installation among the user's devices. By default a random one that a browser keeps in `localStorage`, and `web` outside a page. */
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
  /** `why` and `code` describe the last error, if any. */
  | { is: 'connecting'; why?: string; code?: ErrorCode }
  /** `why` is set while the edge cannot serve requests. */
  | { is: 'open'; by: 'WebTransport' | 'WebSocket'; why?: string }
  /** Closed permanently; `why` gives the reason and the remedy. */
  | { is: 'closed'; why: string; code?: ErrorCode };

/** The events of {@link Client.on}, with their payloads. */
export interface ClientEvents {
  state: State;
  rateLimits: readonly RateLimit[];
  /** The channel list has changed. */
  list: ChannelList;
  signal: Signal & Signalled;
  /** The pending messages have changed. */
  outgoing: undefined;
  /** A pending message can never be sent, and has left the store. Its fields may have any type. Without a listener it is a `warning`. */
  dropped: { message: Outgoing; error: ThrongError };
  /** Profiles that were read have changed. */
  profiles: ProfileChange;
  /** A problem with the setup or a background call that the client works around. Without a listener it goes to the console. */
  warning: string;
  /** @internal */
  InboxNews: InboxNews;
}

/** The events that a stream of signals or profile changes buffers for a slow consumer. */
const BUFFERED_MAX = 1_000;
const ALL_PROFILES: ProfileChange = { users: [], groups: [], all: true };

/**
 * A user's connection to a cluster. It connects at once, and reconnects until it is closed.
 *
 * Calls can be made in any state. They are retried for 30 s, and reject with a {@link ThrongError}. A wrong argument
 * fails that call alone, with the code `invalid_field`. An unknown option is ignored, with a warning on the console.
 */
export class Client {
  /** The token's user; known after the first connection. */
  user = '';
  /** The user's number, as in {@link Entry.senderNumber}. */
  userNumber = 0n;
  /** The name of this device; see {@link Options.device}. */
  readonly device: string;
  /** The user's channel list, updated live. */
  readonly list = new ChannelList();
  /** The pending messages of all channels. */
  readonly outbox: Outbox;
  readonly store: Store;
  /** @internal */
  readonly host: Host;
  /** @internal */
  readonly connection: Connection;
  /** @internal */
  readonly subscriptions: SubscriptionRouter;
  /** @internal */
  readonly listSync: ListSync;
  /** @internal */
  readonly settings = new Settings(this);
  /** @internal */
  readonly threadSync = new ThreadSync(this);
  /** @internal */
  readonly channels = new Map<string, Channel>();
  private readonly cache = new Profiles(this);
  private readonly queues = new Queues<string>();
  private readonly listeners = new Map<string, Set<(event: never) => void>>();
  private readonly notifier = new Notifier(this);
  private readonly activity = new Activity(this);
  private readonly watches = new ReceiptWatches(this);
  private readonly outboxLoaded: Promise<void>;
  private lastSession: Session | undefined;

  constructor(options: Options) {
    clientOptions(options, 'options');
    guard(this, CLIENT_THROWING, CLIENT_REJECTING);
    this.host = options.worker ? inWorker(options.worker, (reason) => this.warn(reason)) : inThisThread(options.ca);
    this.store = options.store ?? memoryStore();
    this.device = options.device ?? defaultDevice();
    this.connection = new Connection(options, this.device, this.host, this.hooks());
    this.subscriptions = new SubscriptionRouter(this.host, this.connection, (channelId, frame) => this.audienceChanged(channelId, frame));
    this.listSync = new ListSync(this, () => this.emit('list', this.list));
    this.outbox = new Outbox(
      this,
      this.store,
      options.storeName ?? '',
      () => this.outgoingChanged(),
      (message, error) => this.dropped(message, error),
    );
    this.outboxLoaded = this.outbox.begin();
    this.connection.onClose(() => {
      this.outbox.close();
      const { state } = this;
      // An application that closes the client itself needs no error.
      if (state.is === 'closed' && state.code !== 'closed') for (const channel of this.channels.values()) channel.clientClosed(state.why);
    });
    this.connection.start();
  }

  // ---- connection

  /** The connection state. It keeps its identity until the `state` event. */
  get state(): State {
    return this.connection.state;
  }

  /** The rate limits that requests or the connection are waiting for, one for each wait. The array keeps its identity until the `rateLimits` event. */
  get rateLimits(): readonly RateLimit[] {
    return this.connection.rateLimits;
  }

  /** The edge's clock, Unix milliseconds. */
  get now(): number {
    return Date.now() + this.connection.clockOffsetMs;
  }

  /** Whether the edge of the last connection serves a request, such as `ReadIndexed` for threads and pins. False before the first connection. */
  supports(request: keyof Responses): boolean {
    return this.lastSession?.supports(request) ?? false;
  }

  /** Registers an event listener. Returns a function that removes it. */
  on<Name extends keyof ClientEvents>(name: Name, listener: (event: ClientEvents[Name]) => void): () => void {
    const all = this.listeners.get(name) ?? new Set();
    this.listeners.set(name, all.add(listener));
    return () => all.delete(listener);
  }

  /** Waits until the client is connected, without a timeout. */
  async opened(options?: CallOptions): Promise<void> {
    options?.signal?.throwIfAborted();
    await this.connection.connected(Number.POSITIVE_INFINITY, options?.signal);
  }

  /** Closes the client. The next client with the same store sends the pending messages. */
  close(): void {
    this.connection.close();
  }

  // ---- groups and channels

  /** Creates a group, with the user as its first member. With `closed: true`, others need an invitation to join. */
  createGroup = ((group: string, options?: GroupOptions) => {
    const closed = options?.closed;
    return this.thenRefreshList(this.requestInOrder(group, closed === undefined ? 'CreateGroup' : 'CreateGroupWithPolicy', { group, closed }, options));
  }) as BoundCall<string, GroupOptions>;

  /** Creates a public channel. Requires the permission `create_channels`. */
  createChannel = (group: string, channel: string, options?: CallOptions): Promise<void> =>
    this.thenRefreshList(this.request('CreateChannel', { group, channel }, { signal: options?.signal }));

  /** Joins a group. A closed one is `forbidden`; see {@link acceptInvitation}. */
  join = ((group: string, options?: CallOptions) => this.thenRefreshList(this.requestInOrder(group, 'Join', { group }, options))) as BoundCall<string>;

  /** Leaves a group, which ends its subscriptions. */
  leave = (async (group: string, options?: CallOptions) => {
    await this.thenRefreshList(this.requestInOrder(group, 'Leave', { group }, options));
    this.cache.invalidate({ users: [], groups: [group], all: false });
  }) as BoundCall<string>;

  /** Lists the user's groups. */
  groups(options?: CallOptions): Promise<string[]> {
    return groups.groups(this, options);
  }

  /** Lists the channels of a group that the user can access. */
  groupChannels(group: string, options?: CallOptions): Promise<groups.GroupChannel[]> {
    return groups.groupChannels(this, group, options);
  }

  /** Like {@link groupChannels}, with names only. */
  async channelsOf(group: string, options?: CallOptions): Promise<string[]> {
    return (await this.groupChannels(group, options)).map((info) => info.channel);
  }

  // ---- closed groups and invitations

  /** Closes or opens a group. Requires the permission `manage`, and that the app has not locked the group. */
  async setJoinPolicy(group: string, closed: boolean, options?: CallOptions): Promise<void> {
    await this.requestInOrder(group, 'SetJoinPolicy', { group, closed }, options);
  }

  /** Returns who may join a group that the user is in. */
  async joinPolicy(group: string, options?: CallOptions): Promise<JoinPolicy> {
    const { closed, locked, is_creator } = await this.request('ReadJoinPolicy', { group }, options);
    return { closed, locked, isCreator: is_creator };
  }

  /** Gives the creator's rights to another member. Only the creator may, who then stays as an ordinary member. */
  async handOver(group: string, user: string, options?: CallOptions): Promise<groups.Fence> {
    return groups.fenceOf(await this.requestInOrder(group, 'HandOver', { group, user }, options));
  }

  /** Creates an invitation. Requires the permission `invite`, and ends early if the user loses it. */
  createInvitation(group: string, options: InvitationOptions = {}): Promise<Invitation> {
    return createInvitation(this, group, options);
  }

  /** Lists valid invitations, oldest first: the user's own with the permission `invite`, and all with `manage`. */
  async invitations(group: string, options?: CallOptions): Promise<Invitation[]> {
    return (await this.request('ReadInvitations', { group }, options)).invitations.map(invitationOf);
  }

  /** Ends one of the {@link invitations}, if it is still valid. Its users stay members. */
  async revokeInvitation(group: string, code: string, options?: CallOptions): Promise<void> {
    await this.request('RevokeInvitation', { group, code }, options);
  }

  /** Returns the title and size of the group to which a code invites. Every invalid code is `forbidden` alike. */
  async previewInvitation(group: string, code: string, options?: CallOptions): Promise<InvitationPreview> {
    const { title, members, is_member } = await this.request('PreviewInvitation', { group, code }, options);
    return { title, members: Number(members), isMember: is_member };
  }

  /** Joins a group with a code. For a member it does nothing, so a retry spends no use. */
  acceptInvitation(group: string, code: string, options?: CallOptions): Promise<void> {
    return this.thenRefreshList(this.requestInOrder(group, 'AcceptInvitation', { group, code }, options));
  }

  // ---- rights and moderation

  /** Returns the user's permissions, roles and mute in a group, and the reactions that it allows. */
  rights(group: string, options?: CallOptions): Promise<groups.Rights> {
    return groups.rights(this, group, options);
  }

  /** Removes a member from a group. Requires the permission `kick`. */
  async kick(group: string, user: string, options?: moderation.SanctionOptions): Promise<groups.Fence> {
    return groups.fenceOf(await this.request('Kick', { group, user, reason: options?.reason }, { signal: options?.signal }));
  }

  /** Stops a member from sending until a time, or for a number of milliseconds by the edge's clock. Requires the permission `mute`. */
  async mute(group: string, user: string, until: Date | number, options?: moderation.SanctionOptions): Promise<groups.Fence> {
    const fields = () => ({
      group,
      user,
      until_ms: Math.max(0, Math.round(until instanceof Date ? until.getTime() : this.now + until)),
      reason: options?.reason,
    });
    return groups.fenceOf(await this.requestInOrder(`${group}\n${user}\nmute`, 'Mute', fields, options));
  }

  /** Ends a member's mute. */
  unmute(group: string, user: string, options?: CallOptions): Promise<groups.Fence> {
    return this.mute(group, user, new Date(0), options);
  }

  /** Removes a user from a group and refuses their joins. The user need not be a member; a new ban replaces the old one. Requires the permission `kick`. */
  ban(group: string, user: string, options: moderation.BanOptions = {}): Promise<groups.Fence> {
    return moderation.ban(this, group, user, options);
  }

  /** Lifts a ban, if there is one. It does not make the user a member again. A locked ban is `forbidden` to lift or replace. */
  async unban(group: string, user: string, options?: CallOptions): Promise<void> {
    await this.requestInOrder(`${group}\n${user}\nban`, 'Unban', { group, user }, options);
  }

  /** Lists the bans of a group. Requires the permission `kick`. */
  bans(group: string, options: moderation.ListOptions = {}): Promise<moderation.BannedUser[]> {
    return moderation.bans(this, group, options);
  }

  /** Reports a message to the moderators. Reporting it again only adds an edited body to the evidence. */
  report(group: string, channel: string, target: Position, reason: moderation.ReportReason, options?: CallOptions): Promise<void> {
    return this.requestForMessage('Report', { group, channel, ...target, reason: moderation.reasonNumber(reason) }, options);
  }

  /** Lists a group's open reports of others' messages that the user can read, oldest first. Requires the permission `delete_messages`. */
  reports(group: string, options: moderation.ReportListOptions = {}): Promise<moderation.ReportedMessage[]> {
    return moderation.reports(this, group, options);
  }

  /** Like {@link fileUrls}, for the files of a report's evidence, also after a recall. Rejects with `target_unknown` if the message has no report. */
  reportedFileUrls(group: string, channel: string, target: Position, options?: CallOptions): Promise<files.FileUrls> {
    return files.fileUrls(this, { group, channel }, target, options, true);
  }

  /** Closes the report of a message, if there is one, and keeps the message. Requires the permission `delete_messages`. */
  closeReport(group: string, channel: string, target: Position, options?: CallOptions): Promise<void> {
    return this.requestForMessage('CloseReport', { group, channel, ...target }, options);
  }

  // ---- direct chats and the inbox

  /**
   * Creates or finds the direct chat with a user. Rejects with `forbidden` if the app lacks the setting `direct_chats` or that user has blocked
   * this one, with `target_unknown` for an unknown user, and with `invalid_field` for oneself.
   */
  async openDirect(user: string, options?: CallOptions): Promise<DirectChat> {
    const { group, channel } = await this.request('OpenDirect', { user }, options);
    return { group, channel };
  }

  /** Stops a user from addressing this one: in their direct chat, and with targeted messages and signals. Calls for one user apply in call order. */
  block(user: string, options?: CallOptions): Promise<void> {
    return setBlock(this, user, true, options);
  }

  /** Lifts a block, if there is one. */
  unblock(user: string, options?: CallOptions): Promise<void> {
    return setBlock(this, user, false, options);
  }

  /** Lists all users whom this one has blocked. */
  blocked(options?: CallOptions): Promise<string[]> {
    return blocked(this, options);
  }

  /**
   * Streams the entries of all the user's capped groups and direct chats without subscriptions: each once, in order within its channel, and across
   * reconnects. Resolves after the cluster's first response. A cursor of another user or cluster, or from before a disaster recovery, fails with
   * `invalid_field`.
   */
  inbox(options?: InboxOptions): Promise<Stream<InboxEvent>> {
    return inbox(this, options);
  }

  // ---- sending and changing

  /**
   * Sends a message, and resolves once the cluster has stored it. It is retried without a timeout and stored exactly once, in call order.
   * A refusal rejects and drops the message; {@link Channel.send} keeps it for the user to retry instead.
   */
  send(group: string, channel: string, body: Body, options: SendOptions = {}): Promise<SendResult> {
    return abortable(options.signal, () => this.connection.whileOpen(() => this.outbox.addOrDrop({ group, channel }, body, options)));
  }

  /**
   * Queues a message, and resolves with its key once it is in the store, also offline. The outbox uploads its `files` first, and continues after a
   * reload. A refused message stays in the outbox until {@link Outbox.again} or {@link Outbox.cancel}.
   */
  enqueue(group: string, channel: string, body: Body, options: EnqueueOptions = {}): Promise<bigint> {
    return abortable(options.signal, () => this.connection.whileOpen(() => this.outbox.addDetached({ group, channel }, body, options)));
  }

  /** Waits up to `timeoutMs` until no message is pending, and returns how many still are. Refused ones do not count. */
  async flush(timeoutMs: number): Promise<number> {
    await this.outboxLoaded;
    return this.outbox.flush(timeoutMs);
  }

  /** Returns the position of the message that the user has stored under an id, within the idempotency window. */
  async querySend(group: string, channel: string, id: bigint | number, options?: CallOptions): Promise<Position | undefined> {
    try {
      const { epoch, seq } = await this.request('QuerySend', { group, channel, client_message_id: id }, options);
      return { epoch, seq: Number(seq) };
    } catch (error) {
      if (error instanceof ThrongError && error.code === 'send_unknown') return undefined;
      throw error;
    }
  }

  /** Edits a message. Like all changes, it returns the position of the change's own entry. */
  modify(group: string, channel: string, target: Position, body: Body, options?: ModifyOptions): Promise<Position> {
    return change(this, { group, channel }, target, () => modification(body, options?.mentions), options);
  }

  /** Recalls (unsends) a message. That of another user requires the permission `recall_others`. */
  recall(group: string, channel: string, target: Position, options?: CallOptions): Promise<Position> {
    return change(this, { group, channel }, target, () => ({ kind: RECALL }), options);
  }

  /** Deletes a message for everyone. Requires the permission `delete_messages`. */
  delete(group: string, channel: string, target: Position, options?: CallOptions): Promise<Position> {
    return change(this, { group, channel }, target, () => ({ kind: DELETE }), options);
  }

  /** Sets 1 to 20 key-value extensions of a message; an `undefined` value removes its key. */
  expand(group: string, channel: string, target: Position, keys: Record<string, string | undefined>, options?: CallOptions): Promise<Position> {
    const fields = extension(keys);
    return change(this, { group, channel }, target, () => fields, options);
  }

  /** Returns all key-value extensions of a message, also if they are too large for its entry. */
  async expansion(group: string, channel: string, target: Position, options?: CallOptions): Promise<Map<string, string>> {
    return (await log.expansion(this, { group, channel }, target, options)).expansion;
  }

  // ---- reactions

  /** Adds the user's reaction to a message: an emoji, or a name of at most 64 bytes. Calls for one message and reaction apply in call order. */
  addReaction(group: string, channel: string, target: Position, reaction: string, options?: CallOptions): Promise<void> {
    return this.channel(group, channel).reactionState.change(target, reaction, reactionState.ADD, options);
  }

  /** Removes the user's reaction from a message, if there is one. */
  removeReaction(group: string, channel: string, target: Position, reaction: string, options?: CallOptions): Promise<void> {
    return this.channel(group, channel).reactionState.change(target, reaction, reactionState.REMOVE, options);
  }

  /** Removes a reaction of all users. Requires the permission `delete_messages`. */
  clearReaction(group: string, channel: string, target: Position, reaction: string, options?: CallOptions): Promise<void> {
    return this.channel(group, channel).reactionState.change(target, reaction, reactionState.CLEAR, options);
  }

  /** Reads a page of the users who have added a reaction. */
  reactors(group: string, channel: string, target: Position, reaction: string, options: reactionState.ReactorOptions = {}): Promise<reactionState.ReactorPage> {
    return reactionState.reactors(this, { group, channel }, target, reaction, options);
  }

  /** Returns the user's reactions by seq, omitting messages without any. A view has them in {@link Channel.reactions}. */
  async ownReactions(group: string, channel: string, epoch: number, seqs: readonly number[], options?: CallOptions): Promise<Map<number, string[]>> {
    const sets = await reactionState.ownSets(this, { group, channel }, epoch, seqs, options);
    return new Map(sets.filter(({ reactions }) => reactions.length > 0).map(({ seq, reactions }) => [Number(seq), reactions]));
  }

  /** Returns the only reactions that a group allows, which may be none; `undefined` if it allows all. */
  async allowedReactions(group: string, options?: CallOptions): Promise<string[] | undefined> {
    return (await this.rights(group, options)).allowedReactions;
  }

  /** @deprecated Stores the reaction as an extension key, of which a message has at most 300. Use {@link addReaction}. */
  react(group: string, channel: string, target: Position, reaction: string, options?: CallOptions): Promise<Position> {
    return change(this, { group, channel }, target, () => extension(reactionChange(reaction, this.user, 'first')), options);
  }

  /** @deprecated Removes only a reaction that {@link react} has stored. Use {@link removeReaction}. */
  unreact(group: string, channel: string, target: Position, reaction: string, options?: CallOptions): Promise<Position> {
    return change(this, { group, channel }, target, () => extension(reactionChange(reaction, this.user)), options);
  }

  // ---- threads and pins

  /** Sends a reply in the thread of a root, like {@link send} with the option `thread`. */
  reply(group: string, channel: string, root: Position, body: Body, options?: SendOptions): Promise<SendResult> {
    return this.send(group, channel, body, { ...options, thread: root });
  }

  /** Reads a page of a thread's replies, oldest first. Like the next two reads, it includes hidden messages. */
  thread(group: string, channel: string, root: Position, options: threads.IndexOptions = {}): Promise<threads.IndexedPage> {
    return threads.thread(this, { group, channel }, root, options);
  }

  /** Reads a page of the roots of a channel's threads, latest reply first. */
  threads(group: string, channel: string, options: threads.IndexOptions = {}): Promise<threads.IndexedPage> {
    return threads.threads(this, { group, channel }, options);
  }

  /** Reads all pinned messages of a channel, newest pin first. */
  pins(group: string, channel: string, options?: CallOptions): Promise<Entry[]> {
    return threads.pins(this, { group, channel }, options);
  }

  /** Pins a message for all readers. Requires the permission `manage`, except in a direct chat. Calls for one message apply in call order. */
  pinMessage(group: string, channel: string, target: Position, options?: CallOptions): Promise<void> {
    return this.requestForMessage('PinMessage', { group, channel, ...target, pinned: true }, options);
  }

  /** Removes the pin of a message, if there is one. */
  unpinMessage(group: string, channel: string, target: Position, options?: CallOptions): Promise<void> {
    return this.requestForMessage('PinMessage', { group, channel, ...target }, options);
  }

  /** Opens the live view of a thread. Close it when it leaves the screen. */
  threadView(group: string, channel: string, root: Position): threads.MessageList {
    return new threads.MessageList(this, this.channel(group, channel), root);
  }

  /** Follows a thread: its later replies count as unread, and notify. Calls for one thread apply in call order. */
  followThread(group: string, channel: string, root: Position, options?: CallOptions): Promise<void> {
    return this.threadSync.change({ group, channel }, root, { follow: FOLLOW }, options);
  }

  /** Unfollows a thread, until the user replies or is mentioned by name. */
  unfollowThread(group: string, channel: string, root: Position, options?: CallOptions): Promise<void> {
    return this.threadSync.change({ group, channel }, root, { follow: UNFOLLOW }, options);
  }

  /** Advances the user's read position in a thread to the reply with the seq `upTo`, on all devices. Reading the channel does not read its threads. */
  markThreadRead(group: string, channel: string, root: Position, upTo: number, options?: CallOptions): Promise<void> {
    return this.threadSync.change({ group, channel }, root, { read: upTo }, options);
  }

  /** Opens the live list of the user's threads in all channels. Any number of them share their requests; close each one. */
  threadList(): ThreadList {
    return this.threadSync.openHandle();
  }

  /** Opens the live list of a channel's pinned messages. */
  pinsView(group: string, channel: string): threads.MessageList {
    return new threads.MessageList(this, this.channel(group, channel));
  }

  // ---- attachments

  /** Uploads a file without buffering it, for the option `attachments` of one message in this channel. A failed transfer is tried three times. */
  upload(group: string, channel: string, file: Blob, options: files.UploadOptions = {}): Promise<Attachment> {
    return files.upload(this, { group, channel }, file, options);
  }

  /** Downloads an attachment or a thumbnail of a message. Read the stream to its end, or cancel it. It fails if the transfer is cut off. */
  download(group: string, channel: string, target: Position, id: bigint, options: files.TransferOptions = {}): Promise<ReadableStream<Uint8Array>> {
    return files.download(this, { group, channel }, target, id, options);
  }

  /** For an upload with another HTTP client: returns where to PUT the file. Repeat the call after each PUT, until `undefined` says that it is stored. */
  prepareUpload(group: string, channel: string, id: bigint, size: number, mediaType: string, options?: CallOptions): Promise<files.UploadUrl | undefined> {
    return files.prepareUpload(this, { group, channel }, id, size, mediaType, options);
  }

  /** Returns short-lived URLs for the attachments of a message and their thumbnails. */
  fileUrls(group: string, channel: string, target: Position, options?: CallOptions): Promise<files.FileUrls> {
    return files.fileUrls(this, { group, channel }, target, options);
  }

  // ---- read receipts

  /** Returns how far the other members of a direct chat or capped group have read. Rejects with `receipts_unavailable` if a setting forbids it. */
  receipts(group: string, channel: string, options?: CallOptions): Promise<Receipt[]> {
    return this.watches.readOnce({ group, channel }, options);
  }

  /** Follows the receipts of a channel, across reconnects. A connection watches at most 16 channels. */
  liveReceipts(group: string, channel: string): LiveReceipts {
    return this.watches.openHandle({ group, channel });
  }

  /** Opts the user in or out on all devices. A user who has opted out neither gives nor sees receipts. */
  shareReceipts(sharing: boolean, options?: CallOptions): Promise<ReceiptSharing> {
    return this.watches.setSharing(sharing, options);
  }

  /** Returns the app's and the user's setting for read receipts. */
  receiptSharing(options?: CallOptions): Promise<ReceiptSharing> {
    return this.watches.setSharing(undefined, options);
  }

  // ---- reading

  /** Reads a page of the log before or after a sequence number or a time; by default the newest entries. It includes changes and hidden messages. */
  history(group: string, channel: string, options: log.HistoryOptions = {}): Promise<log.HistoryPage> {
    return log.history(this, { group, channel }, options);
  }

  /** Reads a page of the entries after a position or a time. Another epoch in the page means that the log was rebuilt. */
  sync(group: string, channel: string, after: Position | Date, options: log.PageOptions = {}): Promise<log.HistoryPage> {
    return log.sync(this, { group, channel }, after, options);
  }

  /** Reads messages in their current state, oldest first. Sequence numbers that hold no message are omitted. */
  messages(group: string, channel: string, epoch: number, seqs: readonly number[], options?: CallOptions): Promise<Entry[]> {
    return log.messages(this, { group, channel }, epoch, seqs, options);
  }

  /** Reads the messages of the range `from` to `to`, at most 300 entries, that have changed after the entry `since`. */
  async changes(group: string, channel: string, from: Position, to: number, since: number, options?: CallOptions): Promise<log.HistoryPage> {
    return log.pageOf(await log.changes(this, { group, channel }, from, to, since, options));
  }

  /** Finds the blocks of a range of any length that have changed after the entry `since`, to revalidate a cache with {@link changes}. */
  versions(group: string, channel: string, from: Position, to: number, since: number, options?: CallOptions): Promise<log.BlockVersions> {
    return log.versions(this, { group, channel }, from, to, since, options);
  }

  /** Hides messages for this user, permanently and on all devices. */
  hide(group: string, channel: string, epoch: number, seqs: readonly number[], options?: CallOptions): Promise<void> {
    return this.channel(group, channel).removed.hide(epoch, seqs, options);
  }

  /** Lists the messages that the user has hidden in a channel. */
  hidden(group: string, channel: string, options?: CallOptions): Promise<Position[]> {
    return this.channel(group, channel).removed.fetch(options);
  }

  /** Reads a page of the user's mentions in a group, newest first. Pass each `next` as `cursor`; `limit` is at most 50. */
  mentions(group: string, options: groups.CursorOptions = {}): Promise<groups.MentionPage> {
    return groups.mentions(this, group, false, options);
  }

  /** Like {@link mentions}, but skips the older mentions that `cursor` has not reached and returns only new ones. */
  newMentions(group: string, options: groups.CursorOptions = {}): Promise<groups.MentionPage> {
    return groups.mentions(this, group, true, options);
  }

  /** Searches a group or a direct chat, without the user's hidden messages. Rejects with `not_supported` unless the app has turned search on. */
  search(group: string, query: SearchQuery): Promise<SearchPage> {
    return search(this, group, query);
  }

  // ---- live

  /**
   * Subscribes to a channel's log, and resolves once the edge has confirmed it. Each entry arrives once and in order, across reconnects.
   *
   * @example
   * for await (const event of await client.subscribe('readers', 'books')) {
   *   if (event.type === 'entry' && event.entry.kind === 'message') console.log(event.entry.text);
   * }
   */
  subscribe(group: string, channel: string, options?: SubscribeOptions): Promise<Subscription>;
  /** Subscribes with callbacks, and restarts at the head if more than `skips` entries are missing. Returns a function that unsubscribes. */
  subscribe(group: string, channel: string, from: Position | undefined, skips: number, follower: Follower): () => void;
  subscribe(group: string, channel: string, from?: SubscribeOptions | Position, skips = 0, follower?: Follower): unknown {
    if (follower) return this.subscriptions.add(group, channel, from as Position | undefined, skips, follower);
    return subscribe(this, { group, channel }, (from ?? {}) as SubscribeOptions);
  }

  /** Like {@link subscribe}, in batches, and starting only with the first iteration. Without a position, yields new entries only. */
  async *follow(group: string, channel: string, from?: Position, options?: CallOptions): AsyncGenerator<FollowEvent, void> {
    options?.signal?.throwIfAborted();
    const pipe = this.pipe<FollowEvent>(options?.signal);
    feed(this, { group, channel }, from, pipe, { convert: (event) => [event] });
    yield* pipe;
  }

  /** Opens the view of a channel for a UI. Any number of chats can be open on one channel; close each one. */
  chat(group: string, channel: string, options?: ChatOptions): Chat {
    return new Chat(this.channel(group, channel), options);
  }

  /** Returns the view of a channel without opening it, always the same object. */
  channel(group: string, channel: string): Channel {
    const key = keyOf({ group, channel });
    const view = this.channels.get(key) ?? new Channel(this, group, channel);
    this.channels.set(key, view);
    return view;
  }

  // ---- signals

  /**
   * Sends a signal: an ephemeral event of at most 1024 bytes for online users, in a channel or, without one, in the whole group.
   * It is never retried, and dropped while the client is not connected.
   */
  async signal(group: string, channel: string | undefined, contentType: string, body: Body = '', options: SignalOptions = {}): Promise<void> {
    const fields = { group, channel, users: options.users, content_type: contentType, priority: options.lowPriority ? 1 : 0, body: bodyOf(body) };
    await abortable(options.signal, async () => this.connection.session?.request('Signal', fields));
  }

  /** Streams the signals of subscribed channels, and those sent to the user. A slow consumer loses the oldest ones. */
  signals(options?: CallOptions): Stream<Signal> {
    return this.stream<'signal', Signal>('signal', options, (pipe, signal) => {
      if (pipe.queue.length >= BUFFERED_MAX) pipe.queue.shift();
      pipe.push(signal);
    });
  }

  /** Sends a typing indicator, at most once every 3 s per channel. Call it at every keystroke. */
  typing(group: string, channel: string): void {
    this.channel(group, channel).typing();
  }

  // ---- read positions

  /** Advances the user's read position in the background, at most once every 5 s per channel. Call it whenever the user has seen an entry. */
  hasRead(group: string, channel: string, position: Position): void;
  /** @internal */
  hasRead(read: ReadUpdate): void;
  hasRead(group: string | ReadUpdate, channel = '', position?: Position): void {
    if (typeof group !== 'string') this.listSync.hasRead(group);
    else if (position) this.channel(group, channel).position.advance(position.epoch, position.seq);
  }

  /** Advances the user's read position on all devices. Returns the effective position, which may be a later one. */
  markRead(group: string, channel: string, position: Position, options?: CallOptions): Promise<Position> {
    return this.channel(group, channel).position.mark(position, false, options);
  }

  /** Marks the messages after a position as unread, on all devices. Returns the effective read position. */
  markUnread(group: string, channel: string, position: Position, options?: CallOptions): Promise<Position> {
    return this.channel(group, channel).position.mark(position, true, options);
  }

  /** Marks everything in the channel list as read, and all threads. */
  markAllRead(options?: CallOptions): Promise<void> {
    return this.thenRefreshList(this.listSync.markAllRead(options));
  }

  /** Returns the unread counts of a group's channels. {@link list} has them too, live and without a request. */
  unreadChannels(group: string, options?: CallOptions): Promise<groups.UnreadChannel[]> {
    return groups.unreadChannels(this, group, options);
  }

  /** Returns the unread counts of the user's groups. */
  unreadGroups(options?: CallOptions): Promise<groups.UnreadGroup[]> {
    return groups.unreadGroups(this, options);
  }

  // ---- channel list

  /** Streams the visible rows of {@link list} in display order: first the current ones, then each change. A slow consumer gets only the latest. */
  channelList(options?: CallOptions): Stream<readonly ListedChannel[]> {
    let last: readonly ListedChannel[] | undefined;
    const update = (pipe: Pipe<readonly ListedChannel[]>): void => {
      if (last === this.list.snapshot) return;
      last = this.list.snapshot;
      pipe.queue = [];
      pipe.push(last);
    };
    const pipe = this.stream('list', options, update);
    if (this.list.version.length > 0) update(pipe);
    return pipe;
  }

  /** Pins or unpins a channel in the list. The last call wins. */
  pin = (group: string, channel: string, pinned: boolean, options?: CallOptions): Promise<void> => this.settings.pin({ group, channel }, pinned, options);

  /** Hides a channel from the list until it has a message after `upTo`, by default its last entry in the list. The last call wins. */
  async hideChannel(group: string, channel: string, upTo?: Position, options?: CallOptions): Promise<void> {
    const row = this.list.get(group, channel);
    const position = upTo ?? (row?.epoch && { epoch: row.epoch, seq: row.head });
    if (!position) throw new ThrongError('channel_unknown', `${group}/${channel} is not in the list`);
    await this.settings.hide({ group, channel }, position, options);
  }

  /** Shows a hidden channel in the list again. */
  unhideChannel(group: string, channel: string, options?: CallOptions): Promise<void> {
    return this.settings.hide({ group, channel }, { epoch: 0, seq: 0 }, options);
  }

  /** Saves the first 4096 bytes of the user's draft for all devices; an empty text clears it. The last call wins. */
  keepDraft(group: string, channel: string, text: string, options?: CallOptions): Promise<void> {
    return this.settings.saveDraft({ group, channel }, text, options);
  }

  /** Returns the user's draft, saved on any device; empty if there is none. */
  draft(group: string, channel: string, options?: CallOptions): Promise<string> {
    return this.settings.draft({ group, channel }, options);
  }

  // ---- members

  /** Reads a page of a group's members. Like the next three methods, it requires the permission `list_members`. */
  members(group: string, options: groups.MemberOptions = {}): Promise<groups.MemberPage> {
    return groups.members(this, group, options);
  }

  /** Returns the number of a group's members. */
  async memberCount(group: string, options?: CallOptions): Promise<number> {
    return Number((await this.request('FindMembers', { group }, options)).count);
  }

  /** Returns those of the named users who are members of a group, with their roles. */
  findMembers(group: string, users: readonly string[], options?: CallOptions): Promise<groups.Member[]> {
    return groups.findMembers(this, group, users, options);
  }

  /** Finds the members whose user name, or a word of whose display name, starts with `prefix`. Case and accents do not matter. */
  searchMembers(group: string, prefix: string, options: groups.MemberSearchOptions = {}): Promise<groups.MemberMatches> {
    return groups.searchMembers(this, group, prefix, options);
  }

  /** Returns whether members of a group are online, in the order of `users`. Rejects with `forbidden` unless the app has made presence visible there. */
  online(group: string, users: readonly string[], options?: CallOptions): Promise<groups.OnlineState[]> {
    return groups.online(this, group, users, options);
  }

  // ---- profiles

  /** Returns a user's profile, if there is one. Profiles are cached, and the lookups of one tick share a request. */
  async profile(user: string, options?: CallOptions): Promise<Profile | undefined> {
    return (await this.profiles([user], options)).get(user);
  }

  /** Returns profiles by user name. Users without one, unknown and erased users are omitted. */
  profiles(users: readonly string[], options?: CallOptions): Promise<Map<string, Profile>> {
    return abortable(options?.signal, () => this.cache.read(users));
  }

  /** Changes the user's own profile, if the app allows clients to. */
  setProfile(update: ProfileUpdate, options?: CallOptions): Promise<void> {
    return this.cache.set(update, options);
  }

  /** Returns the title and topic of a group that the user is in. */
  groupProfile(group: string, options?: CallOptions): Promise<Heading> {
    return abortable(options?.signal, () => this.cache.heading(group));
  }

  /** Returns the title and topic of a channel; rejects with `channel_unknown` if the user cannot access it. */
  channelProfile(group: string, channel: string, options?: CallOptions): Promise<Heading> {
    return abortable(options?.signal, () => this.cache.heading(group, channel));
  }

  /** Changes a group's title or topic, if the app allows clients to. Requires the permission `manage`. */
  setGroupProfile(group: string, update: HeadingUpdate, options?: CallOptions): Promise<void> {
    return this.thenRefreshList(this.cache.setHeading(group, undefined, update, options));
  }

  /** Changes a channel's title or topic, if the app allows clients to. Requires the permission `manage`. */
  setChannelProfile(group: string, channel: string, update: HeadingUpdate, options?: CallOptions): Promise<void> {
    return this.thenRefreshList(this.cache.setHeading(group, channel, update, options));
  }

  /** Streams the `profiles` event: notices about profiles that this client has read. A slow consumer gets one notice with `all`. */
  profileChanges(options?: CallOptions): Stream<ProfileChange> {
    return this.stream<'profiles', ProfileChange>('profiles', options, (pipe, notice) => {
      const isFull = pipe.queue.length >= BUFFERED_MAX;
      if (isFull) pipe.queue = [];
      pipe.push(isFull ? ALL_PROFILES : notice);
    });
  }

  // ---- notifications and devices

  /** Returns the notification settings that apply in a scope, and the level that results now. */
  notifications(scope: Scope, options?: CallOptions): Promise<NotificationSettings> {
    return this.notifier.notifications(scope, options);
  }

  /** Sets the user's level on all devices; `undefined` or `null` removes the setting. The global level can only lower the others. */
  setNotifications(scope: Scope, setting: SettingInput | null | undefined, options?: CallOptions): Promise<void> {
    return this.notifier.setNotifications(scope, setting, options);
  }

  /** Sets or removes the default level of a channel or, without one, of a group. Requires the permission `manage`. */
  setDefaultNotifications(group: string, channel: string | undefined, level: Level | null | undefined, options?: CallOptions): Promise<void> {
    return this.notifier.setDefaultNotifications(group, channel, level, options);
  }

  /** Sets or removes the user's quiet hours. They do not change the list or the badge. */
  setQuietHours(hours: QuietHoursInput | null | undefined, options?: CallOptions): Promise<void> {
    return this.notifier.setQuietHours(hours, options);
  }

  /** Creates or replaces a device, by default this one. Call it at every start: an unchanged device is written at most once a day. */
  registerDevice(device: DeviceOptions | WebPushSubscription = {}, options?: CallOptions): Promise<void> {
    return this.notifier.registerDevice(device, options);
  }

  /** Lists the user's devices, at most 20, by name. */
  devices(options?: CallOptions): Promise<Device[]> {
    return this.notifier.devices(options);
  }

  /** Removes a device. Its sessions continue, and it may register again. */
  removeDevice(name: string, options?: CallOptions): Promise<void> {
    return this.notifier.removeDevice(name, options);
  }

  /** Removes this device, and then acts like {@link signOutLocally}. After a failure the client stays open, because the device may still receive pushes. */
  signOut(options?: CallOptions): Promise<void> {
    return this.notifier.signOut(options);
  }

  /** Closes the client and erases its store with all pending messages, without the network. The clients of other tabs with this `storeName` close too. */
  signOutLocally(): Promise<void> {
    return this.outbox.signOut();
  }

  /** With `true`, reports input: the user is active for 60 s, or until a call with `false`. Only changes are sent, and an older edge gets none. */
  setActive(isActive: boolean): void {
    this.activity.set(isActive);
  }

  /** In a browser, calls {@link setActive} at each input and when the page is shown or hidden. Returns a function that stops it. */
  watchActivity(): () => void {
    return this.activity.watch();
  }

  /**
   * Returns the shown notifications whose message is read, hidden, removed or no longer accessible, and the badge count. Call it at each start with
   * at most 300 parsed pushes. One without a message is never obsolete. If the state of any is unknown, the call rejects.
   */
  reviewNotifications<Shown extends { message?: PushedMessage | undefined }>(
    shown: readonly Shown[],
    options?: CallOptions,
  ): Promise<NotificationReview<Shown>> {
    return reviewNotifications(this, shown, options);
  }

  // ---- raw requests

  /** Sends a request of the protocol and retries it until it is answered. A number as `options` replaces the deadline, in milliseconds. */
  request<Name extends keyof Responses>(name: Name, fields: Fields<Messages[Name]>, options?: CallOptions | number): Promise<Responses[Name]> {
    if (typeof options === 'number') return this.retry(name, fields, options);
    return abortable(options?.signal, () => this.retry(name, fields, REQUEST_TIMEOUT_MS, options?.signal));
  }

  /** Like {@link request}, but unknown fields are ignored and the response is untyped. */
  ask<Response>(name: keyof Messages, fields: object, timeoutMs?: number): Promise<Response> {
    return this.retry(name as keyof Responses, fields, timeoutMs) as Promise<Response>;
  }

  /** Requests with the same name and group share the wait after `overloaded`. */
  private retry<Name extends keyof Responses>(name: Name, fields: Fields<Messages[Name]>, timeoutMs = REQUEST_TIMEOUT_MS, signal?: AbortSignal) {
    return this.connection.retry((session) => this.attempt(session, name, fields), timeoutMs, signal, name + (fields as { group?: string })?.group);
  }

  /**
   * Like `request`, after all earlier requests with the same key: otherwise a retry could overtake a later call.
   * A function as `fields` is called once, at the first attempt.
   * @internal
   */
  requestInOrder<Name extends keyof Responses>(
    key: string,
    name: Name,
    fields: Fields<Messages[Name]> | (() => Fields<Messages[Name]>),
    options?: CallOptions,
  ): Promise<Responses[Name]> {
    const deadline = performance.now() + REQUEST_TIMEOUT_MS;
    const signal = options?.signal;
    let request: Fields<Messages[Name]> | undefined;
    const attempt = (session: Session): Promise<Responses[Name]> => {
      request ??= typeof fields === 'function' ? fields() : fields;
      return this.attempt(session, name, request);
    };
    return abortable(signal, () => this.queues.run(key, () => this.connection.retry(attempt, deadline - performance.now(), signal, key)));
  }

  /** Like `requestInOrder`, after the earlier requests for the same message. */
  private async requestForMessage<Name extends keyof Responses>(
    name: Name,
    fields: Fields<Messages[Name]> & ChannelId & Position,
    options?: CallOptions,
  ): Promise<void> {
    await this.requestInOrder(`${keyOf(fields)}\n${fields.seq}`, name, fields, options);
  }

  /**
   * A stream that ends with the client.
   * @internal
   */
  pipe<T>(signal: AbortSignal | undefined): Pipe<T> {
    const pipe = new Pipe<T>(signal);
    pipe.onEnd(this.connection.onClose(() => pipe.end()));
    return pipe;
  }

  private stream<Name extends keyof ClientEvents, T>(
    name: Name,
    options: CallOptions | undefined,
    push: (pipe: Pipe<T>, event: ClientEvents[Name]) => void,
  ): Pipe<T> {
    const pipe = this.pipe<T>(options?.signal);
    pipe.onEnd(this.on(name, (event) => push(pipe, event)));
    return pipe;
  }

  /** @internal */
  async attempt<Name extends keyof Responses>(session: Session, name: Name, fields: Fields<Messages[Name]>): Promise<Responses[Name]> {
    const response = await session.request(name, fields);
    if (name === 'Send' || name === 'Change') this.subscriptions.expect((response as Ack).channel, Number((response as Ack).seq));
    return response;
  }

  /** Awaits a write that changes the list, and refetches the list at once instead of waiting for the notice. */
  private async thenRefreshList(write: Promise<unknown>): Promise<void> {
    await write;
    this.listSync.refresh();
  }

  private hooks(): Hooks {
    const restored = this.store.get(USER).then((user) => {
      if (user) [this.user, this.userNumber] = user as [string, bigint];
    });
    let isReconnect = false;
    return {
      initialSubscriptions: () => this.subscriptions.initialSubscriptions,
      isReceiving: () => this.subscriptions.isReceiving,
      admit: async (user) => {
        await Promise.all([restored, this.listSync.restored]);
        if (!this.user || this.user === user) return;
        throw new ThrongError('other_user', `the store belongs to ${this.user}, but the token is for ${user}: use one client and one store per user`);
      },
      opened: (session) => {
        this.user = session.welcome.user;
        this.userNumber = session.welcome.user_number;
        void this.store.set(USER, [this.user, this.userNumber]);
        this.lastSession = session;
        this.subscriptions.opened(session);
        this.watches.renewAll();
        this.threadSync.setLive(false);
        this.listSync.refresh();
        // Watches end with their connection, and stored profiles have none.
        if (isReconnect || this.cache.hasServedStored) this.profilesChanged(ALL_PROFILES);
        isReconnect = true;
      },
      received: (message) => this.receive(message),
      lost: () => this.subscriptions.lost(),
      changed: (state) => this.emit('state', state),
      limited: (limits) => this.emit('rateLimits', limits),
    };
  }

  private receive({ name, fields }: Message): void {
    if (name === 'Deliver' || name === 'Skipped' || name === 'Audience' || name === 'Ended') this.subscriptions.deliver(fields);
    else if (name === 'ListChanged') this.listSync.invalidate(fields);
    else if (name === 'ListRead') this.listSync.hasRead(fields);
    else if (name === 'ListNews') this.listSync.applyUpdate(fields);
    else if (name === 'ThreadsChanged') this.threadSync.invalidate(fields.channels);
    else if (name === 'InboxNews') this.emit(name, fields);
    else if (name === 'ProfilesChanged') this.profilesChanged(fields);
    else if (name === 'ReactionChanged') this.channels.get(keyOf(fields))?.reactionState.applyNotification(fields);
    else if (name === 'Receipts') this.watches.applyFrame(fields as Receipts & ChannelId);
    else if (name === 'ReceiptsChanged') this.watches.applyFrame(fields);
    else if (name === 'Signalled') {
      const signal = signalOf(fields);
      if (signal.isTyping && signal.sender !== this.user) this.channels.get(keyOf(signal))?.typingState.add(signal.sender);
      this.emit('signal', signal);
    }
  }

  /** `Audience` replaces the typing signals on the wire, but the `signal` event still reports them. */
  private audienceChanged({ group, channel }: ChannelId, frame?: Audience): void {
    for (const { user: sender, user_number: sender_number, sent_ms } of this.channel(group, channel).typingState.setAudience(frame)) {
      if (sender !== this.user) this.emit('signal', signalOf({ group, channel, sender, sender_number, sent_ms, content_type: TYPING, body: new Uint8Array() }));
    }
  }

  private profilesChanged(notice: ProfileChange): void {
    this.cache.invalidate(notice);
    this.emit('profiles', notice);
  }

  private outgoingChanged(): void {
    this.emit('outgoing', undefined);
    for (const channel of this.channels.values()) channel.outgoingChanged();
  }

  private dropped(message: Outgoing, error: ThrongError): void {
    if (this.listeners.get('dropped')?.size) this.emit('dropped', { message, error });
    else this.warn(`a message to ${message.group}/${message.channel} can never be sent, and was dropped: ${error.code}: ${error.message}`);
  }

  /** @internal */
  warn(reason: string): void {
    if (this.listeners.get('warning')?.size) this.emit('warning', reason);
    else console.warn(`throng: ${reason}`);
  }

  private emit<Name extends keyof ClientEvents>(name: Name, event: ClientEvents[Name]): void {
    notify(this.listeners.get(name) ?? [], event as never);
  }
}

guard(Client.prototype, CLIENT_THROWING, CLIENT_REJECTING);
