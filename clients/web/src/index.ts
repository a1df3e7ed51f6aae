/**
 * The TypeScript SDK of throng.
 * @module @throng/client
 */
export type { BoundCall, CallOptions } from './abort.ts';
export type { AddressOptions } from './addresses.ts';
export { Channel } from './channel.ts';
export { Chat, type ChatOptions, type LoadOptions } from './chat.ts';
export { Client, type ClientEvents, type Options, type State } from './client.ts';
export type { Fate, Fenced, Listed, Sent, Told, Wanted } from './deprecated.ts';
export { type ErrorCode, type RateLimit, ThrongError } from './errors.ts';
export { type AttachmentKind, attachmentKind, type FileUrls, type LocalFile, type TransferOptions, type UploadOptions, type UploadUrl } from './files.ts';
export type {
  CursorOptions,
  Fence,
  GroupChannel,
  Member,
  MemberMatch,
  MemberMatches,
  MemberOptions,
  MemberPage,
  MemberSearchOptions,
  Mention,
  MentionPage,
  OnlineState,
  Permission,
  Rights,
  UnreadChannel,
  UnreadGroup,
} from './groups.ts';
export type { BlockVersions, HistoryOptions, HistoryPage, PageOptions } from './history.ts';
export type { WebWorker } from './host.ts';
export { type DirectChat, isDirect } from './inbox/direct.ts';
export type { InboxEvent } from './inbox/receiver.ts';
export type { InboxOptions } from './inbox/stream.ts';
export type { GroupOptions, Invitation, InvitationOptions, InvitationPreview, JoinPolicy } from './invitations.ts';
export type { EffectiveLevel, Level, Rule } from './levels.ts';
export { ChannelList, type ListedChannel } from './list.ts';
export type { Annotations, Attachment, Body, Entry, Hole, Kind, Mentions, Position, Quote, ReactionCount, StoredEntry, ThreadSummary } from './model.ts';
export type {
  BannedUser,
  BanOptions,
  Evidence,
  ListOptions,
  ReportedMessage,
  ReportedVersion,
  ReportListOptions,
  ReportReason,
  SanctionOptions,
} from './moderation.ts';
export { type Decision, decide, effectiveLevel, type Preferences, type Relevance, type Setting } from './notifications/decide.ts';
export type { Device, DeviceOptions, WebPushSubscription } from './notifications/devices.ts';
export { type Day, type LocalTime, localTime, type QuietHours, type QuietHoursInput } from './notifications/quiet.ts';
export type { NotificationSettings, Scope, SettingInput } from './notifications/settings.ts';
export { type Original, Originals, type OriginalsRequest } from './originals.ts';
export type { Draft, Outbox, SendOutcome } from './outbox.ts';
export type { Heading, HeadingUpdate, Profile, ProfileChange, ProfileUpdate } from './profiles.ts';
export type { PushedMessage } from './push/payload.ts';
export type { NotificationReview } from './push/review.ts';
export { canonicalReaction, type ReactorOptions, type ReactorPage, type ShownReaction } from './reactionState.ts';
export { type Reaction, reactionKey, reactions } from './reactions.ts';
export type { LiveReceipts, Receipt, ReceiptSharing } from './receipts.ts';
export type { FollowEvent, Skip } from './receiver.ts';
export type { SearchHit, SearchPage, SearchQuery } from './search.ts';
export type { Audience, Signal, SignalOptions } from './signals.ts';
export { indexedStore, memoryStore, type Outgoing, type Store } from './store.ts';
export type { Stream } from './stream.ts';
export type { Follower } from './subscriber.ts';
export type { SubscribeOptions, Subscription, SubscriptionEvent } from './subscription.ts';
export type { ThreadList, ThreadListSnapshot, UserThread } from './threadList.ts';
export { type IndexedPage, type IndexOptions, MessageList } from './threads.ts';
export type { Gap, Range, Timeline } from './timeline.ts';
export type { Addresses, Edge } from './transports.ts';
export { text } from './wire/encoding.ts';
export type { LastMessage, Row, RowLevel } from './wire/rows.ts';
/** The frames of the protocol, for {@link Client.request}. */
export type * as Wire from './wire/schema.ts';
export type { Qualities, Signalled } from './wire/schema.ts';
export type { EnqueueOptions, MentionsInput, ModifyOptions, SendOptions, SendResult } from './writes.ts';
