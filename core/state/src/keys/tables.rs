//! The declaration of every table, ascending by tag. [`Table`] explains the clauses.

use super::references as read;
use super::schema::Cleanup::{self, Explicit, Retained, Scan};
use super::schema::{Owner, Table, Users};
use super::*;
use crate::format::Stored;
use crate::record;

const TOMBSTONE: Cleanup = Retained("it records the deletion");
const RESTORABLE: Cleanup = Retained("a deleted app can be restored with its data");
const NUMBER_ONLY: Cleanup = Retained("a number identifies nobody once its name is erased");
const INDEXED_NUMBER: Cleanup =
    Retained("an erasure removes the names; the numbers find the messages if it is extended to them");

tables! {
    /// The cluster map.
    MAP = 0x01: pub fn map() -> MapRecord,
        on Meta, since V1, owner Shard, users Nobody;
    /// A key that seals grants.
    CLUSTER_KEY = 0x02: pub fn cluster_key(id: u32) -> ClusterKeyRecord,
        on Meta, since V1, owner Shard, users Nobody;
    /// An app's token verification keys.
    APP = 0x03: pub fn app(app: &AppId) -> AppRecord,
        on Meta, since V1, owner App(TOMBSTONE), users Nobody;
    /// The first user number not leased.
    LEASE_HEAD = 0x04: pub fn lease_head() -> LeaseHeadRecord,
        on Meta, since V1, owner Shard, users Nobody;
    /// The last lease of a management shard.
    LEASE = 0x05: pub fn lease(shard: ShardId) -> LeaseRecord,
        on Meta, since V1, owner Shard, users Nobody;
    /// An app's Server API keys.
    API_KEYS = 0x06: pub fn api_keys(app: &AppId) -> ApiKeysRecord,
        on Meta, since V1, owner App(Explicit), users Nobody;
    /// An app's deletion mark and the ids of its removed keys.
    APP_HISTORY = 0x0a: pub fn app_history(app: &AppId) -> AppHistoryRecord,
        on Meta, since V3, owner App(TOMBSTONE), users Nobody;
    /// An app's settings.
    APP_SETTINGS = 0x0b: pub fn app_settings(app: &AppId) -> AppSettingsRecord,
        on Meta, since V3, owner App(RESTORABLE), users Nobody;
    /// The last completed backup.
    LAST_BACKUP = 0x0c: pub fn last_backup() -> BackupRecord,
        on Meta, since V3, owner Shard, users Nobody;
    /// The ids that core nodes have had.
    PAST_NODES = 0x0e: pub fn past_nodes() -> PastNodesRecord,
        on Meta, since V3, owner Shard, users Nobody;
    /// The last change of any app's rate limits.
    RATE_LIMITS_CHANGED = 0x10: pub fn rate_limits_changed() -> RateLimitsChangedRecord,
        on Meta, since V3, owner Shard, users Nobody;
    /// The versions and counts of an app's rate limits.
    APP_RATE_LIMITS = 0x11: pub fn app_rate_limits(app: &AppId) -> AppRateLimitsRecord,
        on Meta, since V3, owner App(Explicit), users Nobody;
    /// A rate limit. The rules of an app sort by target and kind.
    RULE = 0x12: pub fn rule(app: &AppId, target: &Target, kind: Kind) -> RuleRecord,
        on Meta, since V3, owner App(Explicit), users Secondary(Explicit);
    /// The copy of a rule that edges enforce, so that their polls do not scan all rules.
    EDGE_RULE = 0x13: pub(super) fn edge_rule(app: &AppId, target: &Target, kind: Kind) -> RuleRecord,
        on Meta, since V3, owner App(Explicit), users Secondary(Explicit);
    /// The copy of a channel's rule under its name, so that a deletion does not scan all rules.
    CHANNEL_RULE = 0x14: pub(super) fn channel_rule(
        app: &AppId, group: &GroupId, channel: &ChannelId, target: &Target, kind: Kind
    ) -> RuleRecord,
        on Meta, since V3, owner App(Explicit), users Nobody;
    /// The salt of name digests, and the position of the last notice.
    ERASURES = 0x18: pub fn erasures() -> ErasuresRecord,
        on Meta, since V3, owner Shard, users Nobody;
    /// The last erasure under a name.
    ERASURE = 0x19: pub fn erasure(digest: NameDigest) -> ErasureRecord,
        on Meta, since V3, owner Shard, users Secondary(TOMBSTONE);
    /// An unfinished erasure.
    ERASURE_JOB = 0x1a: pub fn erasure_job(digest: NameDigest, number: UserNumber) -> ErasureJobRecord,
        on Meta, since V3, owner Shard, users Secondary(Explicit);
    /// A notice of an erasure for edges.
    ERASURE_NOTICE = 0x1b: pub fn erasure_notice(position: u64) -> ErasureNoticeRecord,
        on Meta, since V3, owner Shard, users Secondary(TOMBSTONE);
    /// The replication factor, zones and moves.
    PLACEMENT = 0x1c: pub fn placement() -> PlacementRecord,
        on Meta, since V3, owner Shard, users Nobody;
    /// The last generation of a shard's replicas on a node. The bare tag is the [`generation_floor`].
    GENERATION = 0x1d: pub fn generation(shard: ShardId, node: NodeId) -> GenerationRecord,
        on Meta, since V3, owner Shard, users Nobody;
    /// The last recovery of each shard.
    RECOVERIES = 0x1e: pub(crate) fn recoveries() -> RecoveriesRecord,
        on Meta, since V4, owner Shard, users Nobody;
    /// Leased numbers not issued yet.
    NUMBER_POOL = 0x20: pub fn number_pool() -> NumberPoolRecord,
        on Management, since V1, owner Shard, users Nobody;
    /// A user of the directory.
    USER = 0x21: pub fn user(app: &AppId, user: &UserId) -> UserRecord,
        on Management, since V1, owner UserName(Explicit), users Names(Explicit, read::user);
    /// A group.
    GROUP = 0x22: pub fn group(app: &AppId, group: &GroupId) -> GroupRecord,
        on Management, since V1, owner Group(Explicit), users Secondary(NUMBER_ONLY);
    /// A member of a group.
    MEMBER = 0x23: pub fn member(app: &AppId, group: &GroupId, number: UserNumber) -> MemberRecord,
        on Management, since V1, owner Group(Scan), users Names(Explicit, read::member);
    /// A channel by its name.
    CHANNEL = 0x24: pub fn channel(app: &AppId, group: &GroupId, channel: &ChannelId) -> ChannelRecord,
        on Management, since V1, owner Group(Scan), users Nobody;
    /// The last channel number issued.
    CHANNEL_COUNTER = 0x25: pub fn channel_counter() -> ChannelCounterRecord,
        on Management, since V1, owner Shard, users Nobody;
    /// The rights that fences have revoked from a user in a group.
    LEDGER = 0x26: pub fn ledger(app: &AppId, group: &GroupId, number: UserNumber) -> LedgerRecord,
        on Management, since V1, owner Group(Scan), users Names(Scan, read::ledger);
    /// A message shard that holds channels of a group.
    GROUP_SHARD = 0x27: pub fn group_shard(app: &AppId, group: &GroupId, shard: ShardId) -> GroupShardRecord,
        on Management, since V1,
        owner Group(Retained("the next group of the name sends its fences to these shards too")), users Nobody;
    /// A role of a group.
    ROLE = 0x28: pub fn role(app: &AppId, group: &GroupId, role: &RoleId) -> RoleRecord,
        on Management, since V1, owner Group(Scan), users Nobody;
    /// The roles of a member.
    MEMBER_ROLES = 0x29:
        pub fn member_roles(app: &AppId, group: &GroupId, number: UserNumber) -> MemberRolesRecord,
        on Management, since V1, owner Group(Scan), users Secondary(Explicit);
    /// An entry of a channel's access list, on the management shard.
    ACL_ENTRY = 0x2b: pub fn acl_entry(
        app: &AppId, group: &GroupId, channel: ChannelNumber, number: UserNumber
    ) -> AclEntryRecord,
        on Management, since V1, owner Group(Scan), users Numbers(Scan, read::key_end);
    /// A user group.
    USER_GROUP = 0x2c:
        pub fn user_group(app: &AppId, group: &GroupId, user_group: &UserGroupId) -> UserGroupRecord,
        on Management, since V1, owner Group(Scan), users Nobody;
    /// The user groups of a member.
    MEMBER_USER_GROUPS = 0x2d:
        pub fn member_user_groups(app: &AppId, group: &GroupId, number: UserNumber) -> MemberUserGroupsRecord,
        on Management, since V1, owner Group(Scan), users Secondary(Explicit);
    /// A member of a user group.
    USER_GROUP_MEMBER = 0x2e:
        pub fn user_group_member(app: &AppId, group: &GroupId, badge: PrincipalId, number: UserNumber) -> AclEntryRecord,
        on Management, since V1, owner Group(Scan), users Numbers(Scan, read::key_end);
    /// The purge queue's record for the deletion that produced the group version `version`.
    PENDING_PURGE = 0x2f: pub fn pending_purge(app: &AppId, group: &GroupId, version: u64) -> PendingPurge,
        on Management | Message, since V1, owner Group(Explicit), users Nobody;
    /// The tombstone of a deleted group.
    GROUP_TOMBSTONE = 0x30: pub fn group_tombstone(app: &AppId, group: &GroupId) -> GroupTombstone,
        on Management, since V1, owner Group(TOMBSTONE), users Nobody;
    /// The index of users' super groups; see [`membership`].
    MEMBERSHIP = 0x31: fn _(number: UserNumber, app: &AppId, group: &GroupId) -> MembershipRecord,
        on Management, since V2, owner Group(Explicit), users Secondary(Explicit);
    /// The backfill progress of the membership index.
    MEMBERSHIPS = 0x32: pub fn memberships() -> MembershipsRecord,
        on Management, since V2, owner Shard, users Nobody;
    /// The index of users' capped groups.
    CAPPED_MEMBERSHIP = 0x33: fn _(number: UserNumber, app: &AppId, group: &GroupId) -> MembershipRecord,
        on Management, since V3, owner Group(Explicit), users Secondary(Explicit);
    /// The index of users' direct chats.
    DIRECT_MEMBERSHIP = 0x34: fn _(number: UserNumber, app: &AppId, group: &GroupId) -> MembershipRecord,
        on Management, since V3, owner Group(Explicit), users Secondary(Explicit);
    /// The block of the second user by the first.
    BLOCKED_USER = 0x35: pub fn blocked_user(users: [UserNumber; 2]) -> BlockedUserRecord,
        on Management, since V3, owner User, users Names(Scan, read::block);
    /// The access history of a member.
    ACCESS_HISTORY = 0x36:
        pub fn access_history(app: &AppId, group: &GroupId, number: UserNumber) -> AccessHistoryRecord,
        on Management, since V3, owner Group(Scan), users Secondary(Explicit);
    /// The app of a user who has ever blocked another. A block lacks it, and a shard recovery needs it to restore the blocked user.
    BLOCKER_APP = 0x37: pub(crate) fn blocker_app(number: UserNumber, app: &AppId) -> IndexRecord,
        on Management, since V5, owner User, users Numbers(Scan, read::key_start);
    /// A user's profile. It is keyed by the number, so the next user of the name cannot inherit it.
    PROFILE = 0x38: pub fn profile(number: UserNumber) -> ProfileRecord,
        on Management, since V3, owner UserNumber(Explicit), users OwnerOnly;
    /// The title and topic of a channel, or of the group itself.
    DISPLAY_INFO = 0x39:
        pub fn display_info(app: &AppId, group: &GroupId, channel: Option<&ChannelId>) -> DisplayInfoRecord,
        on Management, since V3, owner Group(Explicit), users Nobody;
    /// An entry of the log of profile changes.
    PROFILE_CHANGE = 0x3a: pub fn profile_change(position: u64) -> ProfileChangeRecord,
        on Management, since V3, owner Shard, users Nobody;
    /// The notification defaults of a group and its channels.
    GROUP_DEFAULTS = 0x3b: pub fn group_defaults(app: &AppId, group: &GroupId) -> GroupDefaultsRecord,
        on Management, since V3, owner Group(Explicit), users Nobody;
    /// A timer of retention; see [`retention_timers`]. It sorts before [`retained`], from which an offline recovery writes it again.
    RETENTION_TIMER = 0x3c: pub(super) fn retention_timer(clock: u8, due_ms: u64, channel: ChannelNumber) -> IndexRecord,
        on Message, since V5, owner Channel(Explicit), users Nobody;
    /// A user to whom an entry of a block no longer refers. It sorts before the entries, so a purge removes it after them.
    FORMER_USER = 0x3d: pub(crate) fn former_user(channel: ChannelNumber, block: Block, user: &UserRef) -> IndexRecord,
        on Message, since V5, owner Channel(Scan), users Secondary(INDEXED_NUMBER);
    /// A channel whose log is on this shard.
    LOG = 0x40: pub fn log(channel: ChannelNumber) -> LogRecord,
        on Message, since V1, owner Channel(Explicit), users Nobody;
    /// The end of a channel's log.
    TAIL = 0x41: pub fn tail(channel: ChannelNumber) -> TailRecord,
        on Message, since V1, owner Channel(Explicit), users Nobody;
    /// An entry of a channel's log.
    ENTRY = 0x42: pub fn entry(channel: ChannelNumber, seq: Seq) -> EntryRecord,
        on Message, since V1, owner Channel(Scan), users Names(Scan, read::entry);
    /// The idempotency record of a sent message.
    IDEMPOTENCY = 0x43: pub fn idempotency(channel: ChannelNumber, sender: UserNumber, id: ClientMessageId) -> IdempotencyRecord,
        on Message, since V1, owner Channel(Scan), users Secondary(Explicit);
    /// The bounds of a group's fence history.
    FENCES = 0x44: pub fn fences(app: &AppId, group: &GroupId) -> FencesRecord,
        on Message, since V1,
        owner Group(Retained("its floor voids the grants of the deleted group")), users Nobody;
    /// A fence of a group.
    FENCE = 0x45: pub fn fence(app: &AppId, group: &GroupId, version: u64) -> FenceRecord,
        on Message, since V1, owner Group(Explicit), users Names(Scan, read::fence);
    /// The last fences of a user of a group.
    FENCED_USER = 0x46:
        pub fn fenced_user(app: &AppId, group: &GroupId, number: UserNumber) -> FencedUserRecord,
        on Message, since V1, owner Group(Explicit), users Secondary(NUMBER_ONLY);
    /// One key-value extension of a message.
    EXTENSION = 0x47: pub fn extension(channel: ChannelNumber, seq: Seq, key: &str) -> ExtensionRecord,
        on Message, since V1, owner Channel(Scan), users Secondary(Explicit);
    /// The change state of a message: its last change, whether it was recalled or deleted, and its number of extensions.
    CHANGE_STATE = 0x48: pub fn change_state(channel: ChannelNumber, seq: Seq) -> ChangeStateRecord,
        on Message, since V1, owner Channel(Scan), users Nobody;
    /// A message of another channel that a channel quotes.
    QUOTES = 0x49:
        pub fn quotes(channel: ChannelNumber, of: ChannelNumber, original: Position) -> QuotesRecord,
        on Message, since V1, owner Channel(Scan), users Nobody;
    /// Another channel that quotes a message.
    QUOTED_BY = 0x4a:
        pub fn quoted_by_channel(channel: ChannelNumber, seq: Seq, by: ChannelNumber) -> QuotedByRecord,
        on Message, since V1, owner Channel(Scan), users Nobody;
    /// Marks a channel that retention passes must examine.
    RETAINED = 0x4b: pub fn retained(channel: ChannelNumber) -> RetainedRecord,
        on Message, since V1, owner Channel(Explicit), users Nobody;
    /// An entry of a channel's access list, on the message shard.
    LOG_ACL_ENTRY = 0x4c: pub fn log_acl_entry(channel: ChannelNumber, number: UserNumber) -> AclEntryRecord,
        on Message, since V1, owner Channel(Scan), users Numbers(Scan, read::key_end);
    /// The purge queue's record for a deleted channel. That of a cleared reaction also has its seq and generation.
    PENDING_LOG_PURGE = 0x4d: pub fn pending_log_purge(channel: ChannelNumber) -> PendingPurge,
        on Message, since V1, owner Channel(Explicit), users Nobody;
    /// A mention that is stored on the message shard instead of in inboxes, keyed by the log index that wrote it.
    MENTION = 0x4e: pub fn mention(app: &AppId, group: &GroupId, index: u64) -> MentionRecord,
        on Message, since V1, owner Channel(Explicit), users Names(Scan, read::mention);
    /// A block of a channel's log in which messages have changed.
    BLOCK = 0x4f: pub fn block(channel: ChannelNumber, block: Block) -> BlockRecord,
        on Message, since V1, owner Channel(Scan), users Nobody;
    /// The monotonic shard clock.
    CLOCK = 0x50: pub fn clock() -> ClockRecord,
        on Message, since V2, owner Shard, users Nobody;
    /// An exception: the correction that one message makes to one user's unread count.
    EXCEPTION = 0x51: pub fn exception(channel: ChannelNumber, user: UserNumber, seq: Seq) -> ExceptionRecord,
        on Message, since V2, owner Channel(Scan), users Secondary(NUMBER_ONLY);
    /// A node of a channel's segment tree: `user` selects the tree, `level` is the height, and `stretch` the node's index at that height.
    SUMS = 0x52: pub fn sums(channel: ChannelNumber, user: UserNumber, level: u8, stretch: u64) -> SumsRecord,
        on Message, since V2, owner Channel(Scan), users Secondary(NUMBER_ONLY);
    /// An entry of the index of unread mentions. `under` names the mentioned user, role or user group.
    UNREAD_MENTION = 0x53: pub fn unread_mention(channel: ChannelNumber, under: &str, seq: Seq) -> UnreadMentionRecord,
        on Message, since V2, owner Channel(Scan), users Secondary(Explicit);
    /// The head of a channel's log when its shard was upgraded to cluster version 2.
    UPGRADED = 0x54: pub fn upgraded(channel: ChannelNumber) -> UpgradedRecord,
        on Message, since V2, owner Channel(Scan), users Nobody;
    /// The backfill progress of the unread index.
    UNREAD_BACKFILL = 0x55: pub fn unread_backfill() -> UnreadBackfillRecord,
        on Message, since V2, owner Shard, users Nobody;
    /// The members and local channels of a capped group.
    ROSTER = 0x56: pub fn roster(app: &AppId, group: &GroupId) -> RosterRecord,
        on Message, since V3, owner Group(Explicit), users Secondary(Explicit);
    /// The recipients of a channel from a log index on.
    AUDIENCE = 0x57: pub fn audience(channel: ChannelNumber, index: u64) -> AudienceRecord,
        on Message, since V3, owner Channel(Explicit), users Secondary(NUMBER_ONLY);
    /// A change whose inbox references are pending.
    JOURNAL = 0x58: pub fn journal(position: JournalPosition) -> JournalRecord,
        on Message, since V3, owner Channel(Explicit), users Secondary(NUMBER_ONLY);
    /// A user's state in a thread. It is keyed by the name, because a mention has no number.
    USER_THREAD = 0x59: pub(crate) fn user_thread(channel: ChannelNumber, user: &UserId, root: Seq) -> UserThreadRecord,
        on Message, since V5, owner Channel(Scan), users Names(Scan, read::user_thread);
    /// A copy of that state in the index of its thread: by last activity, the other users, the mentioned followers and the participants.
    THREAD_USER = 0x5a: pub(super) fn thread_user(
        channel: ChannelNumber, root: Seq, rank: u8, index: u64, user: &UserId
    ) -> UserThreadRecord,
        on Message, since V5, owner Channel(Scan), users Secondary(Explicit);
    /// An entry of the index of mentions in threads. `under` is as in [`unread_mention`], and everybody is the role `everyone`.
    THREAD_MENTION = 0x5b: pub(crate) fn thread_mention(channel: ChannelNumber, under: &str, seq: Seq) -> ThreadMentionRecord,
        on Message, since V5, owner Channel(Scan), users Secondary(Explicit);
    /// The channels that a message shard deleted at a log index.
    DELETED_CHANNELS = 0x5c: pub fn deleted_channels(index: u64) -> DeletedChannelsRecord,
        on Message, since V3, owner Channel(TOMBSTONE), users Nobody;
    /// The last in-place rewrite of a channel's entries.
    REWRITTEN = 0x5e: pub fn rewritten(channel: ChannelNumber) -> RewrittenRecord,
        on Message, since V3, owner Channel(Explicit), users Nobody;
    /// An unacknowledged record of the outbox.
    OUTGOING = 0x60: pub fn outgoing(target: ShardId, number: u64) -> OutgoingRecord,
        on Meta | Management | Message | Session, since V1, owner Shard, users Secondary(Explicit);
    /// The outbox to one shard: the last numbers issued and acknowledged.
    OUTBOX = 0x61: pub fn outbox(target: ShardId) -> OutboxRecord,
        on Meta | Management | Message | Session, since V1, owner Shard, users Nobody;
    /// The last number received from another shard.
    INBOX = 0x62: pub fn inbox(source: ShardId) -> InboxRecord,
        on Meta | Management | Message | Session, since V1, owner Shard, users Nobody;
    /// A group's share of the outbox to one shard.
    OUTBOX_SHARE = 0x63:
        pub fn outbox_share(app: &AppId, group: &GroupId, target: ShardId) -> OutboxShareRecord,
        on Management, since V3, owner Group(Explicit), users Nobody;
    /// The number of mentions in a user's inbox for a group.
    USER_MENTIONS = 0x80: pub fn user_mentions(app: &AppId, user: &UserId, group: &GroupId) -> MentionsRecord,
        on Session, since V1, owner UserName(Scan), users OwnerOnly;
    /// A mention of a user by name, by the log index at which the session shard stored it.
    USER_MENTION = 0x81:
        pub fn user_mention(app: &AppId, user: &UserId, group: &GroupId, index: u64) -> MentionRecord,
        on Session, since V1, owner UserName(Scan), users Names(Scan, read::mention);
    /// An entry of the index of a user's mentions by name, keyed by the message's position.
    USER_MENTIONED = 0x82: pub fn user_mentioned(
        app: &AppId, user: &UserId, channel: ChannelNumber, at: Position
    ) -> MentionedRecord,
        on Session, since V1, owner UserName(Scan), users OwnerOnly;
    /// Messages of one block of a log that a user has hidden.
    HIDDEN = 0x83: pub fn hidden(
        app: &AppId, user: &UserId, channel: ChannelNumber, epoch: Epoch, block: u64
    ) -> HiddenRecord,
        on Session, since V1, owner UserName(Scan), users OwnerOnly;
    /// The number of a channel's blocks in which a user has hidden messages.
    HIDDEN_BLOCKS = 0x84:
        pub fn hidden_blocks(app: &AppId, user: &UserId, channel: ChannelNumber) -> HiddenBlocksRecord,
        on Session, since V1, owner UserName(Scan), users OwnerOnly;
    /// A user's read position in a channel.
    READ = 0x85: pub fn read_position(app: &AppId, user: &UserId, channel: ChannelNumber) -> ReadRecord,
        on Session, since V2, owner UserName(Scan), users OwnerOnly;
    /// A user's "mark all as read" positions.
    READ_ALL = 0x86: pub fn read_all(app: &AppId, user: &UserId) -> ReadAllRecord,
        on Session, since V2, owner UserName(Scan), users OwnerOnly;
    /// A user's pin, hidden flag and draft for a channel.
    LIST_SETTINGS = 0x87:
        pub fn list_settings(app: &AppId, user: &UserId, channel: ChannelNumber) -> ListSettingsRecord,
        on Session, since V2, owner UserName(Scan), users OwnerOnly;
    /// A user's global level and quiet hours.
    USER_SETTINGS = 0x88: pub fn user_settings(number: UserNumber) -> UserSettingsRecord,
        on Session, since V3, owner UserNumber(Scan), users OwnerOnly;
    /// A user's settings for a group and its channels.
    GROUP_SETTINGS = 0x89:
        pub fn group_settings(number: UserNumber, app: &AppId, group: &GroupId) -> GroupSettingsRecord,
        on Session, since V3, owner UserNumber(Scan), users OwnerOnly;
    /// An entry of the index of users who have chosen `all` in a group.
    FOLLOWER = 0x8a: pub fn follower(app: &AppId, group: &GroupId, number: UserNumber) -> FollowerRecord,
        on Session, since V3, owner User, users Secondary(Explicit);
    /// The index of [`list_settings`] by channel; see [`to_settings_index`].
    LIST_SETTINGS_INDEX = 0x8c: fn _(channel: ChannelNumber, app: &AppId, user: &UserId) -> ChannelMarkRecord,
        on Session, since V3, owner Channel(Explicit), users Secondary(Explicit);
    /// The tombstone of a deleted channel on a session shard.
    CHANNEL_TOMBSTONE = 0x8d: pub fn channel_tombstone(channel: ChannelNumber) -> ChannelMarkRecord,
        on Session, since V3, owner Channel(TOMBSTONE), users Nobody;
    /// The progress of a session shard in removing drafts.
    DRAFT_CLEANUP = 0x8e: pub fn draft_cleanup() -> DraftCleanupRecord,
        on Session, since V3, owner Shard, users Nobody;
    /// A device of a user.
    DEVICE = 0x90: pub fn device(user: UserNumber, name: &DeviceId) -> DeviceRecord,
        on Session, since V3, owner UserNumber(Explicit), users OwnerOnly;
    /// The last sign-out of a user.
    SIGN_OUT = 0x91: pub fn sign_out(user: UserNumber) -> SignOutRecord,
        on Session, since V3, owner UserNumber(Explicit), users OwnerOnly;
    /// The owner of a push token.
    TOKEN_OWNER = 0x92: pub fn token_owner(digest: TokenDigest) -> TokenOwnerRecord,
        on Session, since V3, owner User, users Secondary(Explicit);
    /// The push worker's claim and poll cursors.
    PUSH_PROGRESS = 0x98: pub fn push_progress() -> PushProgressRecord,
        on Management, since V3, owner Shard, users Nobody;
    /// One provider's pending push rounds of a group and kind.
    PUSH_ROUNDS = 0x99: pub fn push_rounds(key: &RoundKey, provider: &str) -> PushRoundsRecord,
        on Management, since V3,
        owner Group(Retained("only the push worker removes its rounds")), users Nobody;
    /// A group's overrides of its app's push policy.
    GROUP_PUSH = 0x9a: pub fn group_push(app: &AppId, group: &GroupId) -> GroupPushRecord,
        on Management, since V3, owner Group(Explicit), users Nobody;
    /// An app's push policy and pauses.
    APP_PUSH = 0x9b: pub fn app_push(app: &AppId) -> AppPushRecord,
        on Meta, since V3, owner App(Explicit), users Nobody;
    /// A block of a user's inbox rows, by the inbox version at which it was started.
    INBOX_BLOCK = 0xa0: pub fn inbox_block(user: UserNumber, block: u64) -> InboxBlockRecord,
        on Session, since V3, owner UserNumber(Scan), users OwnerOnly;
    /// The pointer to the inbox block with a channel's row.
    INBOX_POINTER = 0xa1:
        pub fn inbox_pointer(user: UserNumber, group: &GroupId, channel: ChannelNumber) -> InboxPointerRecord,
        on Session, since V3, owner UserNumber(Scan), users OwnerOnly;
    /// The highest purged version of a user's inbox.
    INBOX_PURGED = 0xa2: pub fn inbox_purged(user: UserNumber) -> InboxPurgedRecord,
        on Session, since V3, owner UserNumber(Scan), users OwnerOnly;
    /// The inbox tombstones that the command at a log index wrote.
    INBOX_EXPIRY = 0xa3: pub fn inbox_expiry(index: u64) -> InboxExpiryRecord,
        on Session, since V3, owner Shard, users Secondary(NUMBER_ONLY);
    /// The last batch of inbox references from each message shard.
    INBOX_WATERMARKS = 0xa4: pub fn inbox_watermarks() -> InboxWatermarksRecord,
        on Session, since V3, owner Shard, users Nobody;
    /// The event references of the command at a log index.
    EVENT = 0xb0: pub fn event(stream: Stream, index: u64) -> EventRecord,
        on Management | Message, since V3, owner App(RESTORABLE), users Numbers(Scan, read::event);
    /// The low watermark of an event stream.
    EVENTS_TRIMMED = 0xb1: pub fn events_trimmed(stream: Stream) -> EventsTrimmedRecord,
        on Management | Message, since V3, owner App(RESTORABLE), users Nobody;
    /// The names of a deleted channel that event references may point to.
    CLOSED_LOG = 0xb2: pub fn closed_log(channel: ChannelNumber) -> ClosedLogRecord,
        on Message, since V3, owner Channel(Explicit), users Nobody;
    /// A webhook.
    WEBHOOK = 0xb3: pub fn webhook(app: &AppId, name: &str) -> WebhookRecord,
        on Management, since V3, owner App(RESTORABLE), users Nobody;
    /// An invitation to a group.
    INVITATION = 0xb8: pub(crate) fn invitation(of: GroupRef<'_>, code: &str) -> InvitationRecord,
        on Management, since V5, owner Group(Scan), users Secondary(NUMBER_ONLY);
    /// The index of users by the terms of their names.
    NAME_TERM = 0xb9: pub(crate) fn name_term(app: &AppId, term: &str, number: UserNumber) -> NameTermRecord,
        on Management, since V5, owner User, users Secondary(Explicit);
    /// The terms of a user.
    USER_TERMS = 0xba: pub(crate) fn user_terms(number: UserNumber) -> UserTermsRecord,
        on Management, since V5, owner UserNumber(Explicit), users OwnerOnly;
    /// The backfill progress of that index.
    NAME_BACKFILL = 0xbb: pub(crate) fn name_backfill() -> NameBackfillRecord,
        on Management, since V5, owner Shard, users Nobody;
    /// A note of an app's importer about a user, or about nobody under the number 0.
    IMPORT_RECORD = 0xbc: pub(crate) fn import_record(app: &AppId, key: &str, user: UserNumber) -> ImporterRecord,
        on Management, since V5, owner App(RESTORABLE), users Numbers(Scan, read::import_record);
    /// An entry of an app's audit log. Both numbers are inverted, so that the newest entry is the first.
    AUDIT_ENTRY = 0xbd: pub(crate) fn audit_entry(app: &AppId, at_ms: u64, id: u64) -> AuditRecord,
        on Management, since V5, owner App(RESTORABLE), users Secondary(NUMBER_ONLY);
    /// The name of a user in those entries.
    AUDIT_NAME = 0xbe: pub(crate) fn audit_name(app: &AppId, user: UserNumber) -> AuditNameRecord,
        on Management, since V5, owner App(RESTORABLE), users Numbers(Scan, read::key_end);
    /// The last change of any app's moderation.
    MODERATION_VERSION = 0xc0: pub(crate) fn moderation_version() -> ModerationVersionRecord,
        on Meta, since V4, owner Shard, users Nobody;
    /// An app's word lists, pre-send hooks and default policy.
    APP_MODERATION = 0xc1: pub(crate) fn app_moderation(app: &AppId) -> AppModerationRecord,
        on Meta, since V4, owner App(Explicit), users Nobody;
    /// The words of a list.
    WORD_LIST = 0xc2: pub(crate) fn word_list(app: &AppId, name: &str) -> WordListRecord,
        on Meta, since V4, owner App(Explicit), users Nobody;
    /// A group's own moderation policy.
    GROUP_MODERATION = 0xc3:
        pub(crate) fn group_moderation(app: &AppId, group: &GroupId) -> GroupModerationRecord,
        on Meta, since V4, owner App(Explicit), users Nobody;
    /// One of the last suspensions of a user, or a lifting, by its position in the change log.
    SUSPENSION = 0xc4: pub(crate) fn suspension(app: &AppId, number: UserNumber, position: Ts) -> SuspensionRecord,
        on Meta, since V5, owner App(RESTORABLE), users Names(Explicit, read::suspension);
    /// An entry of the change log of suspensions.
    SUSPENSION_CHANGE = 0xc5: pub(crate) fn suspension_change(position: Ts) -> SuspensionChangeRecord,
        on Meta, since V5, owner App(RESTORABLE), users Secondary(NUMBER_ONLY);
    /// The last change of a suspension that a shard has acted on.
    SUSPENSION_CURSOR = 0xc6: pub(crate) fn suspension_cursor() -> SuspensionCursorRecord,
        on Management | Message, since V5, owner Shard, users Nobody;
    /// The ban of a user from a group.
    BAN = 0xc8: pub(crate) fn ban(of: GroupRef<'_>, number: UserNumber) -> BanRecord,
        on Management, since V4, owner Group(Scan), users Names(Scan, read::ban);
    /// The quotas of members' bans in a group.
    BAN_COUNT = 0xc9: pub(crate) fn ban_count(of: GroupRef<'_>) -> BanCountRecord,
        on Management, since V4, owner Group(Scan), users Nobody;
    /// The index of timed bans by their end; see [`ban_expiry`].
    BAN_EXPIRY = 0xca: fn _(until_ms: u64, of: GroupRef<'_>, number: UserNumber) -> BanExpiryRecord,
        on Management, since V4, owner Group(Explicit), users Secondary(Explicit);
    /// A scan that deletes the messages of banned users. Its id is the log index of the command that queued it.
    MESSAGE_SCAN = 0xcb: pub(crate) fn message_scan(of: GroupRef<'_>, id: u64) -> MessageScanRecord,
        on Message, since V4, owner Group(Explicit), users Nobody;
    /// A user whose messages a scan deletes.
    SCAN_TARGET = 0xcc: pub(crate) fn scan_target(scan: u64, number: UserNumber) -> ScanTargetRecord,
        on Message, since V4, owner Group(Explicit), users Secondary(NUMBER_ONLY);
    /// Like [`message_scan`], for suspended users and all channels of an app.
    APP_SCAN = 0xcd: pub(crate) fn app_scan(app: &AppId, id: u64) -> MessageScanRecord,
        on Message, since V5, owner Shard, users Nobody;
    /// One version of a reported message, in the order in which an app's copies expire.
    EVIDENCE = 0xcf: pub(crate) fn evidence(app: &AppId, at: QueuePosition) -> EvidenceRecord,
        on Message, since V5, owner Channel(Explicit), users Secondary(Explicit);
    /// The open report of a message.
    REPORT = 0xd0: pub(crate) fn report(channel: ChannelNumber, seq: Seq) -> ReportRecord,
        on Message, since V4, owner Channel(Scan), users Names(Scan, read::report);
    /// A report in the queue of its group.
    GROUP_REPORTS = 0xd1:
        pub(super) fn group_report(app: &AppId, group: &GroupId, at: QueuePosition) -> QueuedReportRecord,
        on Message, since V4, owner Channel(Explicit), users Secondary(NUMBER_ONLY);
    /// A report in the queue of its app.
    APP_REPORTS = 0xd2: pub(super) fn app_report(app: &AppId, at: QueuePosition) -> QueuedReportRecord,
        on Message, since V4, owner Channel(Explicit), users Secondary(NUMBER_ONLY);
    /// The live annotations of a message.
    ANNOTATIONS = 0xd3: pub(crate) fn annotations(channel: ChannelNumber, seq: Seq) -> AnnotationsRecord,
        on Message, since V4, owner Channel(Scan), users Nobody;
    /// One user's reaction to a message.
    REACTOR = 0xd4: pub(super) fn reactor(
        channel: ChannelNumber, seq: Seq, generation: u64, user: UserNumber
    ) -> ReactorRecord,
        on Message, since V4, owner Channel(Scan), users Names(Explicit, read::reactor);
    /// The index of reactions by user.
    USER_REACTION = 0xd5: pub(super) fn user_reaction(
        user: UserNumber, channel: ChannelNumber, seq: Seq, generation: u64
    ) -> IndexRecord,
        on Message, since V4, owner Channel(Explicit), users Secondary(Explicit);
    /// The mark of a message whose annotations have had unpublished changes since a log index.
    UNPUBLISHED = 0xd6:
        pub(crate) fn unpublished(channel: ChannelNumber, index: u64, seq: Seq) -> IndexRecord,
        on Message, since V4, owner Channel(Scan), users Nobody;
    /// A reply in the index of its thread.
    REPLY = 0xd7: pub(crate) fn reply(channel: ChannelNumber, root: Seq, seq: Seq) -> ReplyRecord,
        on Message, since V4, owner Channel(Scan), users Secondary(NUMBER_ONLY);
    /// A thread in the list of its channel, under its last published reply.
    THREAD = 0xd8: pub(crate) fn thread(channel: ChannelNumber, last: Seq) -> ThreadRecord,
        on Message, since V4, owner Channel(Scan), users Nobody;
    /// A pinned message.
    PIN = 0xd9: pub(crate) fn pin(channel: ChannelNumber, seq: Seq) -> IndexRecord,
        on Message, since V4, owner Channel(Scan), users Nobody;
    /// An uploaded file.
    FILE = 0xda: pub(crate) fn file(file: FileKey) -> FileRecord,
        on Message, since V4, owner Channel(Explicit), users Secondary(NUMBER_ONLY);
    /// A file in the queue that it entered at a time.
    QUEUED_FILE = 0xdb: pub(crate) fn queued_file(queue: Queue, since_ms: u64, file: FileKey) -> IndexRecord,
        on Message, since V4, owner Channel(Explicit), users Secondary(NUMBER_ONLY);
    /// A file whose first deletion the erasure of its uploader awaits; see [`erased_file`].
    ERASED_FILE = 0xdc: fn _(user: UserNumber, channel: ChannelNumber, id: FileId) -> IndexRecord,
        on Message, since V4, owner User, users Secondary(Explicit);
    /// The mark of a restored cluster that has not claimed its files.
    UNCLAIMED_FILES = 0xde: pub(crate) fn unclaimed_files() -> UnclaimedFilesRecord,
        on Meta, since V4, owner Shard, users Nobody;
    /// The tombstone of an erased user.
    ERASED = 0xe0: pub fn erased(number: UserNumber) -> ErasedRecord,
        on Management | Message | Session, since V3, owner Shard, users Secondary(TOMBSTONE);
    /// A shard's progress in reconciling with recovered shards.
    #[doc(hidden)]
    RECOVERY = 0xe1: pub fn recovery() -> RecoveryRecord,
        on Management | Message | Session, since V4, owner Shard, users Nobody;
    /// The index of entries by user. Both indexes sort after all tables that an erasure scans, so their keys can continue its cursor.
    USER_BLOCK = 0xe2: pub(crate) fn user_block(user: &UserRef, channel: ChannelNumber, block: Block) -> UserBlockRecord,
        on Message, since V5, owner Channel(Explicit), users Secondary(INDEXED_NUMBER);
    /// The index of all other records that an erasure visits.
    USER_RECORD = 0xe3: pub(crate) fn user_record(user: &UserRef, key: &[u8]) -> IndexRecord,
        on Management | Message | Session, since V5, owner User, users Secondary(Explicit);
    /// The backfill progress of those indexes and of the retention timers.
    #[doc(hidden)]
    INDEX_BACKFILL = 0xe4: pub fn index_backfill() -> IndexBackfillRecord,
        on Management | Message | Session, since V5, owner Shard, users Nobody;
    /// The shard's cluster version, if above 1.
    CLUSTER_VERSION = 0xf0: pub fn cluster_version() -> ClusterVersionRecord,
        on Meta | Management | Message | Session, since V2, owner Shard, users Nobody;
}
