// Made from protocol/schema/client.fbs by scripts/schema.mjs. Do not edit.
/* eslint-disable */

export type Start = 'Resumed' | 'Head' | 'FullEpoch' | 'FullAhead' | 'FullFence' | 'FullRetention' | number;
export type Direction = 'After' | 'Before' | number;
export type ErrorClass = 'Retryable' | 'Redirect' | 'Fatal' | number;

export interface Hello {
  versions: number[];
  client: string;
}

export interface HelloOk {
  version: number;
  edge: string;
  server_time_ms: bigint;
}

export interface Intent {
  group: string;
  channel: string;
}

export interface Authenticate {
  token: string;
  device: string;
  opens: Intent[];
  capabilities: boolean;
}

export interface Welcome {
  session: bigint;
  user: string;
  user_number: bigint;
  server_time_ms: bigint;
  token_expires_ms: bigint;
  idempotency_window_ms: bigint;
  ping_interval_ms: number;
  body_bytes_max: number;
  requests_in_flight_max: number;
  subscriptions_max: number;
}

export interface CreateGroup {
  request: bigint;
  group: string;
}

export interface CreateChannel {
  request: bigint;
  group: string;
  channel: string;
}

export interface Join {
  request: bigint;
  group: string;
}

export interface Leave {
  request: bigint;
  group: string;
}

export interface Done {
  request: bigint;
}

export interface Quote {
  channel: string;
  number: bigint;
  epoch: number;
  seq: bigint;
}

export interface Qualities {
  content_type: string;
  quote: Quote | null;
  mention_all: boolean;
  mentioned_roles: string[];
  mentioned_user_groups: string[];
  mentioned_users: string[];
  uncounted: boolean;
  targets: string[];
  priority: number;
}

export interface Send {
  request: bigint;
  group: string;
  channel: string;
  client_message_id: bigint;
  first_attempt_ms: bigint;
  body: Uint8Array;
  qualities: Qualities | null;
  keys: string[];
  values: string[];
  push_text: string;
  silent: boolean;
  thread_epoch?: number;
  thread_seq?: bigint;
  attachments?: Attachment[];
}

export interface Ack {
  request: bigint;
  channel: bigint;
  epoch: number;
  seq: bigint;
  ts: bigint;
  repeat: boolean;
  before: bigint;
}

export interface Subscribe {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  ts: bigint;
  allow_skip: boolean;
  audience: boolean;
}

export interface Subscribed {
  request: bigint;
  group: string;
  channel_name: string;
  channel: bigint;
  epoch: number;
  seq: bigint;
  head: bigint;
  start: Start;
  ts: bigint;
}

export interface Unsubscribe {
  request: bigint;
  channel: bigint;
}

export interface Entry {
  seq: bigint;
  ts: bigint;
  kind: number;
  sender: string;
  sender_number: bigint;
  client_message_id: bigint;
  body: Uint8Array;
  target: bigint;
  version: bigint;
  hole: number;
  keys: string[];
  values: string[];
  removed: string[];
  keys_elsewhere: boolean;
  counted: bigint;
  qualities: Qualities | null;
  edited_ms?: bigint;
  reactions?: string[];
  reaction_counts?: bigint[];
  reactions_revision?: bigint;
  reactions_cleared?: bigint;
  thread_root?: bigint;
  replies?: bigint;
  last_reply?: bigint;
  last_reply_ms?: bigint;
  pinned_ms?: bigint;
  attachments?: Attachment[];
}

export interface Deliver {
  channel: bigint;
  epoch: number;
  prev: bigint;
  entries: Entry[];
  oldest: bigint;
}

export interface ClientAck {
  channel: bigint;
  epoch: number;
  seq: bigint;
}

export interface Sync {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  limit: number;
  ts: bigint;
}

export interface History {
  request: bigint;
  group: string;
  channel: string;
  anchor: bigint;
  direction: Direction;
  limit: number;
  ts: bigint;
  skip_publications: boolean;
  skip_replies?: boolean;
  skip_removed?: boolean;
  skip_superseded?: boolean;
}

export interface Page {
  request: bigint;
  channel: bigint;
  epoch: number;
  prev: bigint;
  head: bigint;
  entries: Entry[];
  oldest: bigint;
}

export interface Ping {
  nonce: bigint;
}

export interface Pong {
  nonce: bigint;
  time_ms: bigint;
}

export interface Drain {
  deadline_ms: number;
  reason: string;
  edges: string[];
}

export interface Error {
  request: bigint;
  code: number;
  class: ErrorClass;
  message: string;
  retry_after_ms: number;
  scope: string;
  kind: string;
  limited_for_ms: number;
}

export interface Place {
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  ts: bigint;
}

export interface Resume {
  request: bigint;
  places: Place[];
  allow_skip: boolean;
  audience: boolean;
}

export interface Kick {
  request: bigint;
  group: string;
  user: string;
  reason?: string;
}

export interface Mute {
  request: bigint;
  group: string;
  user: string;
  until_ms: bigint;
  reason?: string;
}

export interface Fenced {
  request: bigint;
  version: bigint;
  pending: string[];
  more: number;
}

export interface Ended {
  request: bigint;
  channel: bigint;
  epoch: number;
  seq: bigint;
  code: number;
  message: string;
}

export interface Change {
  request: bigint;
  group: string;
  channel: string;
  client_message_id: bigint;
  first_attempt_ms: bigint;
  epoch: number;
  target: bigint;
  kind: number;
  body: Uint8Array;
  keys: string[];
  values: string[];
  removed: string[];
  qualities: Qualities | null;
}

export interface Changes {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  from: bigint;
  to: bigint;
  since: bigint;
}

export interface ReadExpansion {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  after: string;
}

export interface Expansion {
  request: bigint;
  channel: bigint;
  epoch: number;
  seq: bigint;
  version: bigint;
  keys: string[];
  values: string[];
  more: boolean;
}

export interface QuerySend {
  request: bigint;
  group: string;
  channel: string;
  client_message_id: bigint;
}

export interface ReadMessages {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seqs: bigint[];
}

export interface Signal {
  request: bigint;
  group: string;
  channel: string;
  users: string[];
  content_type: string;
  priority: number;
  body: Uint8Array;
}

export interface Signalled {
  group: string;
  channel: string;
  sender: string;
  sender_number: bigint;
  sent_ms: bigint;
  content_type: string;
  body: Uint8Array;
}

export interface ReadMentions {
  request: bigint;
  group: string;
  since: string;
  newer: boolean;
  limit: number;
}

export interface Mention {
  channel: string;
  number: bigint;
  epoch: number;
  seq: bigint;
  ts: bigint;
  sender: string;
  sender_number: bigint;
  all: boolean;
  role: boolean;
  user_group: boolean;
  user: boolean;
}

export interface Mentioned {
  request: bigint;
  mentions: Mention[];
  next: string;
  more: boolean;
  missing: number;
}

export interface ReadVersions {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  from: bigint;
  to: bigint;
  since: bigint;
}

export interface Versions {
  request: bigint;
  channel: bigint;
  epoch: number;
  head: bigint;
  oldest: bigint;
  through: bigint;
  blocks: bigint[];
  versions: bigint[];
}

export interface Hide {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seqs: bigint[];
}

export interface ReadHidden {
  request: bigint;
  group: string;
  channel: string;
  after: bigint;
}

export interface Hidden {
  request: bigint;
  channel: bigint;
  epoch: number;
  seqs: bigint[];
  more: boolean;
}

export interface ReadChannels {
  request: bigint;
  group: string;
  after_name: string;
}

export interface ListedChannel {
  channel: string;
  number: bigint;
  private: boolean;
  archived: boolean;
}

export interface Channels {
  request: bigint;
  channels: ListedChannel[];
  default_channel: string;
  more: boolean;
}

export interface Service {
  serves: boolean;
  reason: string;
  edges: string[];
}

export interface ReadRights {
  request: bigint;
  group: string;
}

export interface Rights {
  request: bigint;
  permissions: string[];
  roles: string[];
  muted_until_ms: bigint;
  restricts_reactions?: boolean;
  reactions?: string[];
}

export interface ReadGroups {
  request: bigint;
  after_name: string;
}

export interface Groups {
  request: bigint;
  groups: string[];
  more: boolean;
}

export interface MarkRead {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  generation: number;
  back: boolean;
}

export interface ReadUpTo {
  request: bigint;
  epoch: number;
  seq: bigint;
  generation: number;
}

export interface ReadUnread {
  request: bigint;
  group: string;
  after_name: string;
}

export interface UnreadChannel {
  channel: string;
  number: bigint;
  epoch: number;
  head: bigint;
  oldest: bigint;
  unread: bigint;
  read_epoch: number;
  read_seq: bigint;
  generation: number;
  mentions: bigint;
}

export interface Unread {
  request: bigint;
  channels: UnreadChannel[];
  more: boolean;
}

export interface ReadTotals {
  request: bigint;
  after_name: string;
}

export interface GroupTotal {
  group: string;
  unread: bigint;
  mentions: bigint;
}

export interface Totals {
  request: bigint;
  groups: GroupTotal[];
  more: boolean;
}

export interface ReadList {
  request: bigint;
  version: Uint8Array;
  live: boolean;
  titles: boolean;
  levels: boolean;
  personal: boolean;
  only: ChannelName[];
  partial: boolean;
  inbox: boolean;
}

export interface ChannelName {
  group: string;
  channel: string;
}

export interface ListGroup {
  group: string;
  whole: boolean;
  rows: Uint8Array;
  title: string;
  level: number;
  rule: number;
  until_ms: bigint;
  capped: boolean;
  peer: string;
}

export interface List {
  request: bigint;
  version: Uint8Array;
  now_s: bigint;
  others: boolean;
  all: string[];
  groups: ListGroup[];
  more: boolean;
  truncated: boolean;
  partial: boolean;
  removed: string[];
  reset: boolean;
}

export interface KeepChannel {
  request: bigint;
  group: string;
  channel: string;
  change: number;
  epoch: number;
  seq: bigint;
  draft: Uint8Array;
}

export interface ReadDraft {
  request: bigint;
  group: string;
  channel: string;
}

export interface KeptDraft {
  request: bigint;
  draft: Uint8Array;
}

export interface NewsIndex {
  shard: number;
  index: bigint;
}

export interface MarkAllRead {
  request: bigint;
  version: Uint8Array;
  news: NewsIndex[];
}

export interface ListChanged {
  channels: ChannelName[];
}

export interface ListNews {
  group: string;
  now_s: bigint;
  shard: number;
  index: bigint;
  rows: Uint8Array;
  personal: boolean;
}

export interface ListRead {
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  generation: number;
  stored: boolean;
}

export interface Capabilities {
  requests: number[];
}

export interface ReadMembers {
  request: bigint;
  group: string;
  channel: string;
  cursor: string;
  limit: number;
}

export interface Member {
  user: string;
  number: bigint;
  roles: string[];
}

export interface Members {
  request: bigint;
  members: Member[];
  next: string;
  count: bigint;
}

export interface FindMembers {
  request: bigint;
  group: string;
  users: string[];
}

export interface ReadProfiles {
  request: bigint;
  users: string[];
  watch: boolean;
}

export interface Profile {
  user: string;
  display_name: string;
  avatar_url: string;
  data: string;
}

export interface Profiles {
  request: bigint;
  profiles: Profile[];
}

export interface SetProfile {
  request: bigint;
  fields: number;
  display_name: string;
  avatar_url: string;
  data: string;
}

export interface ReadGroupProfile {
  request: bigint;
  group: string;
  channels: string[];
  watch: boolean;
}

export interface ChannelProfile {
  channel: string;
  title: string;
  topic: string;
}

export interface GroupProfile {
  request: bigint;
  title: string;
  topic: string;
  channels: ChannelProfile[];
}

export interface SetGroupProfile {
  request: bigint;
  group: string;
  channel: string;
  fields: number;
  title: string;
  topic: string;
}

export interface ProfilesChanged {
  users: string[];
  groups: string[];
  all: boolean;
}

export interface QuietHours {
  days: number;
  start: number;
  end: number;
  zone: string;
  level: number;
}

export interface ReadNotifications {
  request: bigint;
  group: string;
  channel: string;
}

export interface Notifications {
  request: bigint;
  channel_level: number;
  channel_until_ms: bigint;
  group_level: number;
  group_until_ms: bigint;
  channel_default: number;
  group_default: number;
  app_default: number;
  large_group: boolean;
  global_level: number;
  global_until_ms: bigint;
  quiet_hours: QuietHours | null;
  level: number;
  rule: number;
  until_ms: bigint;
}

export interface SetNotifications {
  request: bigint;
  group: string;
  channel: string;
  level: number;
  until_ms: bigint;
  as_default: boolean;
}

export interface SetQuietHours {
  request: bigint;
  hours: QuietHours | null;
}

export interface RegisterDevice {
  request: bigint;
  name: string;
  provider: string;
  token: string;
  p256dh: Uint8Array;
  auth: Uint8Array;
  language: string;
  hide_previews: boolean;
  thread_badge?: boolean;
}

export interface ReadDevices {
  request: bigint;
}

export interface ListedDevice {
  name: string;
  provider: string;
  token_hint: string;
  language: string;
  hide_previews: boolean;
  seen_ms: bigint;
}

export interface Devices {
  request: bigint;
  devices: ListedDevice[];
}

export interface RemoveDevice {
  request: bigint;
  name: string;
}

export interface SetActivity {
  request: bigint;
  active: boolean;
}

export interface Skipped {
  channel: bigint;
  epoch: number;
  prev: bigint;
  seq: bigint;
  reason: number;
  messages: number;
  changed: bigint[];
  revalidate: boolean;
}

export interface Typist {
  user: string;
  user_number: bigint;
  sent_ms: bigint;
}

export interface Audience {
  channel: bigint;
  typists: Typist[];
  typing: number;
  viewers: number;
}

export interface ReadOnline {
  request: bigint;
  group: string;
  users: string[];
}

export interface Online {
  request: bigint;
  states: Uint8Array;
}

export interface ReadInbox {
  request: bigint;
  cursor: Uint8Array;
  from_start: boolean;
  live: boolean;
}

export interface InboxItem {
  group: string;
  channel: string;
  number: bigint;
  epoch: number;
  prev: bigint;
  head: bigint;
  oldest: bigint;
  entries: Entry[];
  more: boolean;
  state: number;
}

export interface Inbox {
  request: bigint;
  cursor: Uint8Array;
  version: bigint;
  more: boolean;
  items: InboxItem[];
}

export interface InboxNews {
  after: bigint;
  version: bigint;
  cursor: Uint8Array;
  items: InboxItem[];
}

export interface OpenDirect {
  request: bigint;
  user: string;
}

export interface Direct {
  request: bigint;
  group: string;
  channel: string;
}

export interface SetBlock {
  request: bigint;
  user: string;
  blocked: boolean;
}

export interface ReadBlocks {
  request: bigint;
  after: bigint;
}

export interface Blocks {
  request: bigint;
  users: string[];
  next: bigint;
}

export interface Ban {
  request: bigint;
  group: string;
  user: string;
  until_ms: bigint;
  delete_messages_s: number;
  reason?: string;
}

export interface Unban {
  request: bigint;
  group: string;
  user: string;
}

export interface ReadBans {
  request: bigint;
  group: string;
  after: bigint;
}

export interface BannedUser {
  user: string;
  until_ms: bigint;
  by?: string;
  reason?: string;
  locked?: boolean;
}

export interface Bans {
  request: bigint;
  bans: BannedUser[];
  next: bigint;
}

export interface Report {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  reason: number;
}

export interface ReadReports {
  request: bigint;
  group: string;
  cursor: string;
  reasons?: Uint8Array;
  sender?: string;
}

export interface ReportedVersion {
  reported_ms: bigint;
  body: Uint8Array;
  truncated: boolean;
}

export interface ReportedMessage {
  channel: string;
  epoch: number;
  seq: bigint;
  reported_ms: bigint;
  reasons: Uint8Array;
  sender?: string;
  versions?: ReportedVersion[];
  content_type?: string;
  attachments?: Attachment[];
}

export interface Reports {
  request: bigint;
  reports: ReportedMessage[];
  next: string;
}

export interface CloseReport {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
}

export interface React {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  reaction: string;
  action: number;
}

export interface Reacted {
  request: bigint;
  revision: bigint;
  count: bigint;
}

export interface ReadReactors {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  reaction: string;
  after: bigint;
  limit: number;
}

export interface Reactors {
  request: bigint;
  users: string[];
  count: bigint;
  next: bigint;
}

export interface ReadOwnReactions {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seqs: bigint[];
}

export interface OwnReactionSet {
  seq: bigint;
  revision: bigint;
  reactions: string[];
}

export interface OwnReactions {
  request: bigint;
  messages: OwnReactionSet[];
  through: bigint;
}

export interface ReactionChanged {
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  reaction: string;
  own: boolean;
  revision: bigint;
  count: bigint;
}

export interface PinMessage {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  pinned: boolean;
}

export interface ReadIndexed {
  request: bigint;
  group: string;
  channel: string;
  index: number;
  root_epoch: number;
  root_seq: bigint;
  anchor: bigint;
  direction: Direction;
  limit: number;
}

export interface ReadReceipts {
  request: bigint;
  group: string;
  channel: string;
  watch: boolean;
}

export interface Receipt {
  user: string;
  seq: bigint;
}

export interface Receipts {
  request: bigint;
  epoch: number;
  receipts: Receipt[];
}

export interface ReceiptsChanged {
  group: string;
  channel: string;
  epoch: number;
  receipts: Receipt[];
  ended: boolean;
}

export interface ShareReceipts {
  request: bigint;
  change: number;
}

export interface ReceiptSharing {
  request: bigint;
  enabled: boolean;
  sharing: boolean;
}

export interface Attachment {
  id: bigint;
  name: string;
  media_type: string;
  size: bigint;
  width: number;
  height: number;
  duration_ms: bigint;
  thumbnail: bigint;
}

export interface PrepareUpload {
  request: bigint;
  group: string;
  channel: string;
  id: bigint;
  size: bigint;
  media_type: string;
}

export interface HttpHeader {
  name: string;
  value: string;
}

export interface Upload {
  request: bigint;
  stored: boolean;
  url: string;
  headers: HttpHeader[];
  expires_in_ms: number;
}

export interface ReadFiles {
  request: bigint;
  group: string;
  channel: string;
  epoch: number;
  seq: bigint;
  reported?: boolean;
}

export interface FileUrl {
  id: bigint;
  url: string;
}

export interface Files {
  request: bigint;
  files: FileUrl[];
  expires_in_ms: number;
}

export interface Search {
  request: bigint;
  group: string;
  query: string;
  channels: string[];
  sender: string;
  since_ms: bigint;
  until_ms: bigint;
  has_attachment: boolean;
  cursor: string;
  limit: number;
}

export interface ChannelHits {
  channel: string;
  number: bigint;
  epoch: number;
  entries: Entry[];
}

export interface Found {
  request: bigint;
  channels: ChannelHits[];
  next: string;
  missing: number;
  unindexed: bigint;
}

export interface UpdateThread {
  request: bigint;
  group: string;
  channel: string;
  root_epoch: number;
  root_seq: bigint;
  follow: number;
  read: bigint;
}

export interface ReadThreads {
  request: bigint;
  after_name: string;
  only: ChannelName[];
  live: boolean;
}

export interface UserThread {
  group: string;
  channel: string;
  root_epoch: number;
  root_seq: bigint;
  following: boolean;
  last_reply: bigint;
  last_reply_ms: bigint;
  first_unread: bigint;
  unread: number;
  mentions: number;
  badge: number;
}

export interface Threads {
  request: bigint;
  threads: UserThread[];
  next: string;
}

export interface ThreadsChanged {
  channels: ChannelName[];
}

export interface CreateGroupWithPolicy {
  request: bigint;
  group: string;
  closed: boolean;
}

export interface SetJoinPolicy {
  request: bigint;
  group: string;
  closed: boolean;
}

export interface ReadJoinPolicy {
  request: bigint;
  group: string;
}

export interface JoinPolicy {
  request: bigint;
  closed: boolean;
  locked: boolean;
  is_creator: boolean;
}

export interface HandOver {
  request: bigint;
  group: string;
  user: string;
}

export interface CreateInvitation {
  request: bigint;
  group: string;
  key: bigint;
  lifetime_s: number;
  uses_max: number;
}

export interface ReadInvitations {
  request: bigint;
  group: string;
}

export interface Invitation {
  code: string;
  inviter: string;
  expires_ms: bigint;
  uses: number;
  uses_max: number;
}

export interface Invitations {
  request: bigint;
  invitations: Invitation[];
}

export interface RevokeInvitation {
  request: bigint;
  group: string;
  code: string;
}

export interface PreviewInvitation {
  request: bigint;
  group: string;
  code: string;
}

export interface InvitationPreview {
  request: bigint;
  title: string;
  members: bigint;
  is_member: boolean;
}

export interface AcceptInvitation {
  request: bigint;
  group: string;
  code: string;
}

export interface SearchMembers {
  request: bigint;
  group: string;
  channel: string;
  prefix: string;
  limit: number;
}

export interface MemberMatch {
  user: string;
  number: bigint;
  display_name: string;
  roles: string[];
}

export interface MemberMatches {
  request: bigint;
  members: MemberMatch[];
  incomplete: boolean;
}

/** All messages, by the names of their frame types. */
export interface Messages {
  Hello: Hello;
  HelloOk: HelloOk;
  Authenticate: Authenticate;
  Welcome: Welcome;
  CreateGroup: CreateGroup;
  CreateChannel: CreateChannel;
  Join: Join;
  Leave: Leave;
  Done: Done;
  Send: Send;
  Ack: Ack;
  Subscribe: Subscribe;
  Subscribed: Subscribed;
  Unsubscribe: Unsubscribe;
  Deliver: Deliver;
  ClientAck: ClientAck;
  Sync: Sync;
  History: History;
  Page: Page;
  Ping: Ping;
  Pong: Pong;
  Drain: Drain;
  Error: Error;
  Resume: Resume;
  Kick: Kick;
  Mute: Mute;
  Fenced: Fenced;
  Ended: Ended;
  Change: Change;
  Changes: Changes;
  ReadExpansion: ReadExpansion;
  Expansion: Expansion;
  QuerySend: QuerySend;
  ReadMessages: ReadMessages;
  Signal: Signal;
  Signalled: Signalled;
  ReadMentions: ReadMentions;
  Mentioned: Mentioned;
  ReadVersions: ReadVersions;
  Versions: Versions;
  Hide: Hide;
  ReadHidden: ReadHidden;
  Hidden: Hidden;
  ReadChannels: ReadChannels;
  Channels: Channels;
  Service: Service;
  ReadRights: ReadRights;
  Rights: Rights;
  ReadGroups: ReadGroups;
  Groups: Groups;
  MarkRead: MarkRead;
  ReadUpTo: ReadUpTo;
  ReadUnread: ReadUnread;
  Unread: Unread;
  ReadTotals: ReadTotals;
  Totals: Totals;
  ReadList: ReadList;
  List: List;
  KeepChannel: KeepChannel;
  ReadDraft: ReadDraft;
  KeptDraft: KeptDraft;
  MarkAllRead: MarkAllRead;
  ListChanged: ListChanged;
  ListNews: ListNews;
  ListRead: ListRead;
  Capabilities: Capabilities;
  ReadMembers: ReadMembers;
  Members: Members;
  FindMembers: FindMembers;
  ReadProfiles: ReadProfiles;
  Profiles: Profiles;
  SetProfile: SetProfile;
  ReadGroupProfile: ReadGroupProfile;
  GroupProfile: GroupProfile;
  SetGroupProfile: SetGroupProfile;
  ProfilesChanged: ProfilesChanged;
  ReadNotifications: ReadNotifications;
  Notifications: Notifications;
  SetNotifications: SetNotifications;
  SetQuietHours: SetQuietHours;
  RegisterDevice: RegisterDevice;
  ReadDevices: ReadDevices;
  Devices: Devices;
  RemoveDevice: RemoveDevice;
  SetActivity: SetActivity;
  Skipped: Skipped;
  Audience: Audience;
  ReadOnline: ReadOnline;
  Online: Online;
  ReadInbox: ReadInbox;
  Inbox: Inbox;
  InboxNews: InboxNews;
  OpenDirect: OpenDirect;
  Direct: Direct;
  SetBlock: SetBlock;
  ReadBlocks: ReadBlocks;
  Blocks: Blocks;
  Ban: Ban;
  Unban: Unban;
  ReadBans: ReadBans;
  Bans: Bans;
  Report: Report;
  ReadReports: ReadReports;
  Reports: Reports;
  CloseReport: CloseReport;
  React: React;
  Reacted: Reacted;
  ReadReactors: ReadReactors;
  Reactors: Reactors;
  ReadOwnReactions: ReadOwnReactions;
  OwnReactions: OwnReactions;
  ReactionChanged: ReactionChanged;
  PinMessage: PinMessage;
  ReadIndexed: ReadIndexed;
  ReadReceipts: ReadReceipts;
  Receipts: Receipts;
  ReceiptsChanged: ReceiptsChanged;
  ShareReceipts: ShareReceipts;
  ReceiptSharing: ReceiptSharing;
  PrepareUpload: PrepareUpload;
  Upload: Upload;
  ReadFiles: ReadFiles;
  Files: Files;
  Search: Search;
  Found: Found;
  UpdateThread: UpdateThread;
  ReadThreads: ReadThreads;
  Threads: Threads;
  ThreadsChanged: ThreadsChanged;
  CreateGroupWithPolicy: CreateGroupWithPolicy;
  SetJoinPolicy: SetJoinPolicy;
  ReadJoinPolicy: ReadJoinPolicy;
  JoinPolicy: JoinPolicy;
  HandOver: HandOver;
  CreateInvitation: CreateInvitation;
  ReadInvitations: ReadInvitations;
  Invitations: Invitations;
  RevokeInvitation: RevokeInvitation;
  PreviewInvitation: PreviewInvitation;
  InvitationPreview: InvitationPreview;
  AcceptInvitation: AcceptInvitation;
  SearchMembers: SearchMembers;
  MemberMatches: MemberMatches;
}

/** The requests that have one response, with its type. */
export interface Responses {
  CreateGroup: Done;
  CreateChannel: Done;
  Join: Done;
  Leave: Done;
  Send: Ack;
  Subscribe: Subscribed;
  Unsubscribe: Done;
  Sync: Page;
  History: Page;
  Kick: Fenced;
  Mute: Fenced;
  Change: Ack;
  Changes: Page;
  ReadExpansion: Expansion;
  QuerySend: Ack;
  ReadMessages: Page;
  Signal: Done;
  ReadMentions: Mentioned;
  ReadVersions: Versions;
  Hide: Done;
  ReadHidden: Hidden;
  ReadChannels: Channels;
  ReadRights: Rights;
  ReadGroups: Groups;
  MarkRead: ReadUpTo;
  ReadUnread: Unread;
  ReadTotals: Totals;
  ReadList: List;
  KeepChannel: Done;
  ReadDraft: KeptDraft;
  MarkAllRead: Done;
  ReadMembers: Members;
  FindMembers: Members;
  ReadProfiles: Profiles;
  SetProfile: Done;
  ReadGroupProfile: GroupProfile;
  SetGroupProfile: Done;
  ReadNotifications: Notifications;
  SetNotifications: Done;
  SetQuietHours: Done;
  RegisterDevice: Done;
  ReadDevices: Devices;
  RemoveDevice: Done;
  SetActivity: Done;
  ReadOnline: Online;
  ReadInbox: Inbox;
  OpenDirect: Direct;
  SetBlock: Done;
  ReadBlocks: Blocks;
  Ban: Fenced;
  Unban: Done;
  ReadBans: Bans;
  Report: Done;
  ReadReports: Reports;
  CloseReport: Done;
  React: Reacted;
  ReadReactors: Reactors;
  ReadOwnReactions: OwnReactions;
  PinMessage: Done;
  ReadIndexed: Page;
  ReadReceipts: Receipts;
  ShareReceipts: ReceiptSharing;
  PrepareUpload: Upload;
  ReadFiles: Files;
  Search: Found;
  UpdateThread: Done;
  ReadThreads: Threads;
  CreateGroupWithPolicy: Done;
  SetJoinPolicy: Done;
  ReadJoinPolicy: JoinPolicy;
  HandOver: Fenced;
  CreateInvitation: Invitations;
  ReadInvitations: Invitations;
  RevokeInvitation: Done;
  PreviewInvitation: InvitationPreview;
  AcceptInvitation: Done;
  SearchMembers: MemberMatches;
}

/** The fields of a message to send. An absent one has its default, and a number may stand for a bigint. */
export type Fields<Message> = { [Name in keyof Message]?: Input<Message[Name]> | undefined };
type Input<Value> = Value extends bigint ? bigint | number : Value extends (infer Item)[] ? readonly Input<Item>[] : Value;

/** The values of enums, in order. */
export const ENUMS: Record<string, string[]> = {"Start":["Resumed","Head","FullEpoch","FullAhead","FullFence","FullRetention"],"Direction":["After","Before"],"ErrorClass":["Retryable","Redirect","Fatal"]};

/**
 * The table of each frame type, at the index of its number, and the tables that occur only within others. A table is its name, and the fields with
 * their types. The default name is request, the default type ulong. A question mark follows the frames that a client sends with a request id.
 */
export type Tables = [frames: string, nested: string];

export const TABLES: Tables = [
`;\
Hello,versions:[h,client:s;\
HelloOk,version:h,edge:s,server_time_ms;\
Authenticate,token:s,device:s,opens:[@Intent,capabilities:b;\
Welcome,session,user:s,user_number,server_time_ms,token_expires_ms,idempotency_window_ms,ping_interval_ms:i,body_bytes_max:i,requests_in_flight_max:i,subscriptions_max:i;\
CreateGroup?,,group:s;\
CreateChannel?,,group:s,channel:s;\
Join?,,group:s;\
Leave?,,group:s;\
Done,;\
Send?,,group:s,channel:s,client_message_id,first_attempt_ms,body:[y,qualities:@Qualities,keys:[s,values:[s,push_text:s,silent:b,thread_epoch:i,thread_seq,attachments:[@Attachment;\
Ack,,channel,epoch:i,seq,ts,repeat:b,before;\
Subscribe?,,group:s,channel:s,epoch:i,seq,ts,allow_skip:b,audience:b;\
Subscribed,,group:s,channel_name:s,channel,epoch:i,seq,head,start:#Start,ts;\
Unsubscribe?,,channel;\
Deliver,channel,epoch:i,prev,entries:[@Entry,oldest;\
ClientAck,channel,epoch:i,seq;\
Sync?,,group:s,channel:s,epoch:i,seq,limit:i,ts;\
History?,,group:s,channel:s,anchor,direction:#Direction,limit:i,ts,skip_publications:b,skip_replies:b,skip_removed:b,skip_superseded:b;\
Page,,channel,epoch:i,prev,head,entries:[@Entry,oldest;\
Ping,nonce;\
Pong,nonce,time_ms;\
Drain,deadline_ms:i,reason:s,edges:[s;\
Error,,code:h,class:#ErrorClass,message:s,retry_after_ms:i,scope:s,kind:s,limited_for_ms:i;\
Resume?,,places:[@Place,allow_skip:b,audience:b;\
Kick?,,group:s,user:s,reason:s;\
Mute?,,group:s,user:s,until_ms,reason:s;\
Fenced,,version,pending:[s,more:i;\
Ended,,channel,epoch:i,seq,code:h,message:s;\
Change?,,group:s,channel:s,client_message_id,first_attempt_ms,epoch:i,target,kind:y,body:[y,keys:[s,values:[s,removed:[s,qualities:@Qualities;\
Changes?,,group:s,channel:s,epoch:i,from,to,since;\
ReadExpansion?,,group:s,channel:s,epoch:i,seq,after:s;\
Expansion,,channel,epoch:i,seq,version,keys:[s,values:[s,more:b;\
ReadMessages?,,group:s,channel:s,epoch:i,seqs:[l;\
QuerySend?,,group:s,channel:s,client_message_id;;\
Signal?,,group:s,channel:s,users:[s,content_type:s,priority:y,body:[y;\
Signalled,group:s,channel:s,sender:s,sender_number,sent_ms,content_type:s,body:[y;\
ReadMentions?,,group:s,since:s,newer:b,limit:i;\
Mentioned,,mentions:[@Mention,next:s,more:b,missing:i;\
Hide?,,group:s,channel:s,epoch:i,seqs:[l;\
ReadHidden?,,group:s,channel:s,after;\
Hidden,,channel,epoch:i,seqs:[l,more:b;\
ReadVersions?,,group:s,channel:s,epoch:i,from,to,since;\
Versions,,channel,epoch:i,head,oldest,through,blocks:[l,versions:[l;\
ReadChannels?,,group:s,after_name:s;\
Channels,,channels:[@ListedChannel,default_channel:s,more:b;\
Service,serves:b,reason:s,edges:[s;\
ReadRights?,,group:s;\
Rights,,permissions:[s,roles:[s,muted_until_ms,restricts_reactions:b,reactions:[s;\
ReadGroups?,,after_name:s;\
Groups,,groups:[s,more:b;\
MarkRead?,,group:s,channel:s,epoch:i,seq,generation:i,back:b;\
ReadUpTo,,epoch:i,seq,generation:i;\
ReadUnread?,,group:s,after_name:s;\
Unread,,channels:[@UnreadChannel,more:b;\
ReadTotals?,,after_name:s;\
Totals,,groups:[@GroupTotal,more:b;\
ReadList?,,version:[y,live:b,titles:b,levels:b,personal:b,only:[@ChannelName,partial:b,inbox:b;\
List,,version:[y,now_s,others:b,all:[s,groups:[@ListGroup,more:b,truncated:b,partial:b,removed:[s,reset:b;\
KeepChannel?,,group:s,channel:s,change:y,epoch:i,seq,draft:[y;\
ReadDraft?,,group:s,channel:s;\
KeptDraft,,draft:[y;\
MarkAllRead?,,version:[y,news:[@NewsIndex;\
ListChanged,channels:[@ChannelName;\
ListNews,group:s,now_s,shard:i,index,rows:[y,personal:b;\
ListRead,group:s,channel:s,epoch:i,seq,generation:i,stored:b;\
Capabilities,requests:[h;\
ReadMembers?,,group:s,channel:s,cursor:s,limit:i;\
Members,,members:[@Member,next:s,count;\
FindMembers?,,group:s,users:[s;\
ReadProfiles?,,users:[s,watch:b;\
Profiles,,profiles:[@Profile;\
SetProfile?,,fields:y,display_name:s,avatar_url:s,data:s;\
ReadGroupProfile?,,group:s,channels:[s,watch:b;\
GroupProfile,,title:s,topic:s,channels:[@ChannelProfile;\
SetGroupProfile?,,group:s,channel:s,fields:y,title:s,topic:s;\
ProfilesChanged,users:[s,groups:[s,all:b;\
ReadNotifications?,,group:s,channel:s;\
Notifications,,channel_level:y,channel_until_ms,group_level:y,group_until_ms,channel_default:y,group_default:y,app_default:y,large_group:b,global_level:y,global_until_ms,quiet_hours:@QuietHours,level:y,rule:y,until_ms;\
SetNotifications?,,group:s,channel:s,level:y,until_ms,as_default:b;\
SetQuietHours?,,hours:@QuietHours;\
RegisterDevice?,,name:s,provider:s,token:s,p256dh:[y,auth:[y,language:s,hide_previews:b,thread_badge:b;\
ReadDevices?,;\
Devices,,devices:[@ListedDevice;\
RemoveDevice?,,name:s;\
SetActivity?,,active:b;\
Skipped,channel,epoch:i,prev,seq,reason:y,messages:i,changed:[l,revalidate:b;\
Audience,channel,typists:[@Typist,typing:i,viewers:i;\
ReadOnline?,,group:s,users:[s;;\
Online,,states:[y;\
ReadInbox?,,cursor:[y,from_start:b,live:b;\
Inbox,,cursor:[y,version,more:b,items:[@InboxItem;\
InboxNews,after,version,cursor:[y,items:[@InboxItem;\
OpenDirect?,,user:s;\
Direct,,group:s,channel:s;\
SetBlock?,,user:s,blocked:b;\
ReadBlocks?,,after;\
Blocks,,users:[s,next;;\
Unban?,,group:s,user:s;\
ReadBans?,,group:s,after;\
Bans,,bans:[@BannedUser,next;\
Report?,,group:s,channel:s,epoch:i,seq,reason:y;\
ReadReports?,,group:s,cursor:s,reasons:[y,sender:s;\
Reports,,reports:[@ReportedMessage,next:s;\
CloseReport?,,group:s,channel:s,epoch:i,seq;\
Ban?,,group:s,user:s,until_ms,delete_messages_s:i,reason:s;\
React?,,group:s,channel:s,epoch:i,seq,reaction:s,action:y;\
Reacted,,revision,count;\
ReadReactors?,,group:s,channel:s,epoch:i,seq,reaction:s,after,limit:i;\
Reactors,,users:[s,count,next;\
ReadOwnReactions?,,group:s,channel:s,epoch:i,seqs:[l;\
OwnReactions,,messages:[@OwnReactionSet,through;\
ReactionChanged,group:s,channel:s,epoch:i,seq,reaction:s,own:b,revision,count;\
PinMessage?,,group:s,channel:s,epoch:i,seq,pinned:b;\
ReadIndexed?,,group:s,channel:s,index:y,root_epoch:i,root_seq,anchor,direction:#Direction,limit:i;\
ReadReceipts?,,group:s,channel:s,watch:b;\
Receipts,,epoch:i,receipts:[@Receipt;;\
ShareReceipts?,,change:y;\
ReceiptSharing,,enabled:b,sharing:b;\
ReceiptsChanged,group:s,channel:s,epoch:i,receipts:[@Receipt,ended:b;;;;;;\
PrepareUpload?,,group:s,channel:s,id,size,media_type:s;\
Upload,,stored:b,url:s,headers:[@HttpHeader,expires_in_ms:i;\
ReadFiles?,,group:s,channel:s,epoch:i,seq,reported:b;\
Files,,files:[@FileUrl,expires_in_ms:i;\
Search?,,group:s,query:s,channels:[s,sender:s,since_ms,until_ms,has_attachment:b,cursor:s,limit:i;\
Found,,channels:[@ChannelHits,next:s,missing:i,unindexed;\
UpdateThread?,,group:s,channel:s,root_epoch:i,root_seq,follow:y,read;\
ReadThreads?,,after_name:s,only:[@ChannelName,live:b;\
Threads,,threads:[@UserThread,next:s;\
ThreadsChanged,channels:[@ChannelName;\
CreateGroupWithPolicy?,,group:s,closed:b;\
SetJoinPolicy?,,group:s,closed:b;\
ReadJoinPolicy?,,group:s;\
JoinPolicy,,closed:b,locked:b,is_creator:b;\
HandOver?,,group:s,user:s;\
CreateInvitation?,,group:s,key,lifetime_s:i,uses_max:i;\
ReadInvitations?,,group:s;\
Invitations,,invitations:[@Invitation;\
RevokeInvitation?,,group:s,code:s;\
PreviewInvitation?,,group:s,code:s;\
InvitationPreview,,title:s,members,is_member:b;\
AcceptInvitation?,,group:s,code:s;\
SearchMembers?,,group:s,channel:s,prefix:s,limit:i;\
MemberMatches,,members:[@MemberMatch,incomplete:b`,
`Intent,group:s,channel:s;\
Quote,channel:s,number,epoch:i,seq;\
Qualities,content_type:s,quote:@Quote,mention_all:b,mentioned_roles:[s,mentioned_user_groups:[s,mentioned_users:[s,uncounted:b,targets:[s,priority:y;\
Entry,seq,ts,kind:y,sender:s,sender_number,client_message_id,body:[y,target,version,hole:y,keys:[s,values:[s,removed:[s,keys_elsewhere:b,counted,qualities:@Qualities,edited_ms,reactions:[s,reaction_counts:[l,reactions_revision,reactions_cleared,thread_root,replies,last_reply,last_reply_ms,pinned_ms,attachments:[@Attachment;\
Place,group:s,channel:s,epoch:i,seq,ts;\
Mention,channel:s,number,epoch:i,seq,ts,sender:s,sender_number,all:b,role:b,user_group:b,user:b;\
ListedChannel,channel:s,number,private:b,archived:b;\
UnreadChannel,channel:s,number,epoch:i,head,oldest,unread,read_epoch:i,read_seq,generation:i,mentions;\
GroupTotal,group:s,unread,mentions;\
ChannelName,group:s,channel:s;\
ListGroup,group:s,whole:b,rows:[y,title:s,level:y,rule:y,until_ms,capped:b,peer:s;\
NewsIndex,shard:i,index;\
Member,user:s,number,roles:[s;\
Profile,user:s,display_name:s,avatar_url:s,data:s;\
ChannelProfile,channel:s,title:s,topic:s;\
QuietHours,days:y,start:h,end:h,zone:s,level:y;\
ListedDevice,name:s,provider:s,token_hint:s,language:s,hide_previews:b,seen_ms;\
Typist,user:s,user_number,sent_ms;\
InboxItem,group:s,channel:s,number,epoch:i,prev,head,oldest,entries:[@Entry,more:b,state:y;\
BannedUser,user:s,until_ms,by:s,reason:s,locked:b;\
ReportedVersion,reported_ms,body:[y,truncated:b;\
ReportedMessage,channel:s,epoch:i,seq,reported_ms,reasons:[y,sender:s,versions:[@ReportedVersion,content_type:s,attachments:[@Attachment;\
OwnReactionSet,seq,revision,reactions:[s;\
Receipt,user:s,seq;\
Attachment,id,name:s,media_type:s,size,width:i,height:i,duration_ms,thumbnail;\
HttpHeader,name:s,value:s;\
FileUrl,id,url:s;\
ChannelHits,channel:s,number,epoch:i,entries:[@Entry;\
UserThread,group:s,channel:s,root_epoch:i,root_seq,following:b,last_reply,last_reply_ms,first_unread,unread:i,mentions:i,badge:i;\
Invitation,code:s,inviter:s,expires_ms,uses:i,uses_max:i;\
MemberMatch,user:s,number,display_name:s,roles:[s`,
];
