//! Cluster requests, grouped by destination. `spec/table.rs` declares the route, peers and wire version of each.

mod node;

use serde::{Deserialize, Serialize};

pub use self::node::NodeRequest;
use super::sanctions::Note;
use super::{
    AccessChange, AccessQuery, Anchor, ApiKey, AppKey, Append, AppendChange, ChannelPrefsChange, Direction,
    Grant, GroupLimits, GroupUnreadQuery, NamedChannels, Permissions, Retention, RevalidationQuery, Signal,
    UserRead,
};
use crate::cluster::encoding::{self, As, Since};
use crate::model::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, RoleId, Seq, ShardId, UserId,
    UserNumber,
};

/// An RPC from one node to another, which gets exactly one [`ReplyResult`](super::ReplyResult).
///
/// Postcard encodes variants by position, so add a new one at the end of its enum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// To the meta shard.
    Meta(MetaRequest),
    /// To the management shard of a group.
    Group {
        app: AppId,
        group: GroupId,
        request: GroupRequest,
    },
    /// To the management shard of a group, which propagates the change to the group's message shards.
    Fence {
        app: AppId,
        group: GroupId,
        request: FenceRequest,
    },
    /// A read of a channel's log, to the channel's message shard.
    Channel {
        shard: ShardId,
        channel: ChannelNumber,
        request: ChannelRequest,
    },
    /// To the leader of the given shard.
    Shard { shard: ShardId, request: ShardRequest },
    /// To the shard that holds a user's directory entry or session state.
    User(UserRequest),
    /// To the receiving node itself.
    Node(NodeRequest),
    /// About the erasure of users.
    Erasure(super::ErasureRequest),
    /// About profiles and app settings.
    Profile(super::ProfileRequest),
    /// About rate limits.
    Limits(super::LimitsRequest),
    /// About notification settings.
    Notify(super::NotifyRequest),
    /// About a user's devices.
    Devices(Box<super::DeviceRequest>),
    /// About offline push.
    Push(Box<super::push::PushRequest>),
    /// About events and webhooks.
    Events(Box<super::events::EventsRequest>),
    /// About reports of messages.
    #[doc(hidden)]
    Reports(Box<super::reports::ReportsRequest>),
    /// About word lists, pre-send hooks and moderation policies.
    #[doc(hidden)]
    Moderation(Box<super::moderation::ModerationRequest>),
    /// About reactions to messages.
    #[doc(hidden)]
    Reactions(Box<super::reactions::ReactionsRequest>),
    /// About threads and pinned messages.
    #[doc(hidden)]
    Threads(Box<super::threads::ThreadsRequest>),
    /// About read receipts.
    #[doc(hidden)]
    Receipts(Box<super::receipts::ReceiptsRequest>),
    /// About the files of attachments.
    #[doc(hidden)]
    Files(Box<super::files::FilesRequest>),
    /// About search and its indexes.
    #[doc(hidden)]
    Search(Box<super::search::SearchRequest>),
    /// Imports history into a channel.
    #[doc(hidden)]
    Import(Box<super::import::ImportRequest>),
    /// About suspensions of users.
    #[doc(hidden)]
    Suspensions(Box<super::suspensions::SuspensionRequest>),
    /// About the search for members and users.
    #[doc(hidden)]
    Names(Box<super::names::NamesRequest>),
    /// About the records and limits of imports.
    #[doc(hidden)]
    Importer(Box<super::import::ImporterRequest>),
    /// About the audit log of an app.
    #[doc(hidden)]
    Audit(Box<super::audit::AuditRequest>),
}

/// A request to the meta shard, about the cluster map or about apps and their keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaRequest {
    /// Reads the cluster map. Any node answers from its local copy.
    Map,
    /// An app's token keys, from the leader; older releases answer from any replica.
    App { app: AppId },
    /// Registers an app or replaces its keys. Admin only.
    PutApp {
        app: AppId,
        /// Its token keys.
        #[serde(with = "As::<Vec<encoding::AppKey>>")]
        keys: Vec<AppKey>,
    },
    /// Adds a Server API key to an app. Idempotent. Admin only.
    AddApiKey {
        app: AppId,
        #[serde(with = "encoding::ApiKey")]
        key: ApiKey,
    },
    /// Removes a Server API key. Idempotent. Admin only.
    RemoveApiKey {
        app: AppId,
        /// The key id.
        kid: String,
    },
    /// Reads an app's Server API keys. Linearizable; not from edges.
    ApiKeys { app: AppId },
    /// Lists or changes apps, or polls their token keys.
    Apps(super::AppsRequest),
}

impl From<MetaRequest> for Request {
    fn from(request: MetaRequest) -> Self {
        Self::Meta(request)
    }
}

/// A request to a group's management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupRequest {
    /// Creates a group with its creator as the first member. Idempotent for the same creator.
    CreateGroup {
        /// The creator.
        user: UserId,
        number: UserNumber,
    },
    /// Creates a channel. Idempotent: if it exists, the reply has the existing channel, unless `by` cannot access it, or `private` is set
    /// and the channel is public.
    CreateChannel {
        channel: ChannelId,
        /// The requesting member; `None` for the app's back end. `None` is not accepted from edges.
        by: Option<UserNumber>,
        /// Whether a new channel is private, with an empty access list. Edges may not set this.
        private: bool,
    },
    /// Joins a group. Idempotent.
    Join { user: UserId, number: UserNumber },
    /// Leaves a group. Idempotent.
    Leave { number: UserNumber },
    /// Issues a grant for a member.
    Grant { user: UserId, number: UserNumber },
    /// Resolves a channel by name. Linearizable.
    Channel { channel: ChannelId },
    /// Reads the [`GroupInfo`](super::GroupInfo). Linearizable; not from edges.
    Info,
    /// A page of the group's members, by ascending user number. Linearizable; not from edges.
    Members {
        /// The last user number of the previous page; 0 for the first page.
        after: UserNumber,
        /// The page size, at most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX).
        limit: u32,
    },
    /// A page of the group's channels, sorted by name. Linearizable; not from edges.
    Channels {
        /// The last name of the previous page; `None` for the first page.
        after: Option<ChannelId>,
        /// The page size, at most [`CHANNELS_PAGE_MAX`](super::CHANNELS_PAGE_MAX).
        limit: u32,
    },
    /// Adds many members in one command. Idempotent; not from edges.
    JoinAll {
        /// At most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX).
        members: Vec<(UserId, UserNumber)>,
    },
    /// The group's roles, sorted by name, including `everyone` if the group has changed it. Linearizable; not from edges.
    Roles,
    /// The group version, and the shards that store the group's mentions. Linearizable.
    Extent {
        /// The user whose mentions will be read, if any; the reply then includes that user's session shard.
        user: Option<UserId>,
    },
    /// Queries the group's access lists and user groups. Linearizable; not from edges.
    ReadAccess { question: AccessQuery },
    /// Filters channels down to those that a member can access. Linearizable.
    Accessible {
        number: UserNumber,
        /// At most [`MENTIONS_PAGE_MAX`](crate::model::limits::MENTIONS_PAGE_MAX); further ones are ignored.
        channels: Vec<ChannelId>,
    },
    /// A page of the channels that a member can access, sorted by name. Linearizable.
    MemberChannels {
        number: UserNumber,
        /// The last name of the previous page; `None` for the first page.
        after: Option<ChannelId>,
    },
    /// Checks which of the given users are members, under the leader's lease.
    MembersAmong {
        /// At most [`TARGETS_MAX`](crate::model::limits::TARGETS_MAX); further ones are ignored.
        users: Vec<UserNumber>,
    },
    /// A member's join time and a page of their accessible channels, sorted by name. The reply is `Memberships` with only this group, and
    /// its `more` refers to the channels.
    Membership {
        number: UserNumber,
        /// The last name of the previous page; `None` for the first page.
        after: Option<ChannelId>,
    },
    /// Members of a group, for a member with the permission `list_members`. Linearizable.
    ListMembers {
        /// The requesting member.
        by: UserNumber,
        /// The members to return.
        query: super::MemberQuery,
    },
    /// Which of some users have lost the membership that their grant was issued for. Linearizable.
    Departed {
        /// Each user with the group version of the grant, at most [`DEPARTED_CHECK_MAX`](super::DEPARTED_CHECK_MAX).
        users: Vec<(UserNumber, u64)>,
    },
    /// The delivery policy of the group or of a channel, under the leader's lease.
    Delivery {
        /// The channel; `None` for the group.
        channel: Option<ChannelId>,
    },
    /// Replaces the delivery settings of the group or of a channel. Answered with `Delivery`. Idempotent; not from edges.
    SetDelivery {
        /// The channel; `None` for the group.
        channel: Option<ChannelId>,
        /// The new settings.
        settings: super::DeliverySettings,
    },
    /// Sets whether members may query each other's presence. Answered with `Done`. Idempotent; not from edges.
    SetPresence {
        /// Whether they may.
        visible: bool,
    },
    /// Authorizes a member's presence query. Answered with `MembersAmong`. Linearizable.
    VisibleMembers {
        /// The requesting member.
        by: UserNumber,
        /// At most [`ONLINE_USERS_MAX`](crate::model::limits::ONLINE_USERS_MAX).
        users: Vec<UserNumber>,
    },
    /// A request about a group's member cap, a direct chat, or one user blocking another.
    Capped(Box<super::CappedRequest>),
    /// A request about the group's bans.
    #[doc(hidden)]
    Bans(Box<super::bans::BanRequest>),
    /// Like `CreateGroup`, whatever the app's default policy. Unless that is `Open`, an existing open group is refused.
    #[doc(hidden)]
    CreateWithPolicy {
        user: UserId,
        number: UserNumber,
        /// The cap, if any. Not from edges.
        members_max: Option<u32>,
        /// Edges may not pass `Locked`.
        policy: super::invitations::JoinPolicy,
    },
    /// A request about the group's invitations.
    #[doc(hidden)]
    Invitations(Box<super::invitations::InvitationRequest>),
}

impl GroupRequest {
    /// Addresses the request to a group.
    pub fn for_group(self, app: &AppId, group: &GroupId) -> Request {
        Request::Group {
            app: app.clone(),
            group: group.clone(),
            request: self,
        }
    }
}

/// An idempotent change of a group that must reach its message shards, usually as a fence in its channels' logs. The reply is `Fenced`,
/// except for `Remove`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FenceRequest {
    /// Removes a member from the group. A retry would also end a later membership of the user, unless `since` is set.
    Kick {
        user: UserId,
        number: UserNumber,
        /// The requesting member; `None` for the app's back end. `None` is not accepted from edges.
        by: Option<UserNumber>,
        /// Restricts the kick to the membership that began at this group version; `None` for the current one.
        since: Option<u64>,
        #[serde(with = "Since::<5>")]
        note: Note,
    },
    /// Revokes a member's right to send until `until_ms`.
    Mute {
        user: UserId,
        number: UserNumber,
        /// The end of the mute in Unix milliseconds; 0 unmutes.
        until_ms: u64,
        /// The requesting member; `None` for the app's back end. `None` is not accepted from edges.
        by: Option<UserNumber>,
        #[serde(with = "Since::<5>")]
        note: Note,
    },
    /// Makes a channel read-only for members, or writable again. Not from edges.
    ArchiveChannel {
        channel: ChannelId,
        archived: bool,
        /// The requesting member, who needs the permission `manage`; `None` for the app's back end.
        by: Option<UserNumber>,
    },
    /// Creates a role, or replaces its permissions. Not from edges.
    PutRole {
        /// The role `everyone` applies to all members.
        role: RoleId,
        #[serde(with = "encoding::Permissions")]
        permissions: Permissions,
    },
    /// Removes a role. Not from edges.
    RemoveRole { role: RoleId },
    /// Replaces a member's roles. Not from edges.
    AssignRoles {
        user: UserId,
        number: UserNumber,
        /// At most [`MEMBER_ROLES_MAX`](super::MEMBER_ROLES_MAX).
        roles: Vec<RoleId>,
    },
    /// Sets a channel's retention policy. Not from edges.
    SetRetention {
        channel: ChannelId,
        #[serde(with = "encoding::Retention")]
        retention: Retention,
        /// The requesting member, who needs the permission `manage`; `None` for the app's back end.
        by: Option<UserNumber>,
    },
    /// Applies an [`AccessChange`], such as to an access list or a user group. Not from edges.
    ChangeAccess {
        #[serde(with = "encoding::AccessChange")]
        change: AccessChange,
        /// The requesting member, who needs the permission `manage` and may make only the changes that concern a channel; `None` for the
        /// app's back end.
        by: Option<UserNumber>,
    },
    /// Replaces all limits of the group. Not from edges.
    SetLimits {
        #[serde(with = "encoding::GroupLimits")]
        limits: GroupLimits,
    },
    /// Sets the interval between the group's list updates. Not from edges.
    SetListInterval {
        /// Within [`LIST_INTERVALS_S`](crate::model::limits::LIST_INTERVALS_S).
        seconds: u8,
    },
    /// Kicks those of the users who are members. Not from edges. Answer: `Removed`.
    Remove {
        /// At most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX) users, with their numbers.
        members: Vec<(UserId, UserNumber)>,
        /// Only members who joined after this time, Unix milliseconds.
        joined_after_ms: Option<u64>,
        #[serde(with = "Since::<5>")]
        note: Note,
    },
    /// Sets the only reactions that the group allows, or with `None` allows all. Not from edges.
    #[doc(hidden)]
    SetReactions {
        allowed: Option<Vec<crate::model::ReactionName>>,
    },
    /// Sets who may join. A member can neither set nor leave `Locked`.
    #[doc(hidden)]
    SetJoinPolicy {
        policy: super::invitations::JoinPolicy,
        /// The requesting member, who needs the permission `manage`; `None` for the app's back end, not from edges.
        by: Option<UserNumber>,
    },
    /// Gives the creator's rights to a member.
    #[doc(hidden)]
    HandOver {
        user: UserId,
        number: UserNumber,
        /// The creator; `None` for the app's back end, not from edges.
        by: Option<UserNumber>,
    },
}

impl FenceRequest {
    /// Addresses the request to a group.
    pub fn for_group(self, app: &AppId, group: &GroupId) -> Request {
        Request::Fence {
            app: app.clone(),
            group: group.clone(),
            request: self,
        }
    }
}

/// A read of a channel's log at its message shard, confirmed by a quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChannelRequest {
    /// A page of a channel's log.
    Page {
        anchor: Anchor,
        direction: Direction,
        /// The page size, at most `PAGE_ENTRIES_MAX`.
        limit: u32,
        /// The reader's grant, which is checked against the group's fences. `None` for operators, the app's back end, and an edge that
        /// repairs a gap in its feed.
        grant: Option<Grant>,
        /// Whether to include the fences located within the page. Not allowed with a grant, because readers must not learn of other users'
        /// removals.
        fences: bool,
    },
    /// The messages of a range that have changed after `since`. The reply is a `Page` with their current state.
    Changes {
        /// The first entry of the range.
        from: Position,
        /// The last entry of the range, in the same epoch. The range spans at most [`CHANGES_RANGE_MAX`] entries.
        ///
        /// [`CHANGES_RANGE_MAX`]: crate::model::limits::CHANGES_RANGE_MAX
        to: Seq,
        /// The reader already has the changes up to this seq.
        since: Seq,
        /// The reader's grant.
        grant: Grant,
    },
    /// A page of a message's key-value extensions.
    Expansion {
        /// The message.
        target: Position,
        /// The page starts after this key; empty for the first page.
        after: String,
        /// The reader's grant; `None` for the app's back end. `None` is not accepted from edges.
        grant: Option<Grant>,
    },
    /// Looks up the entry that a member has stored under an idempotency key. Answered with `Changed`.
    Sent {
        /// The key.
        client_message_id: ClientMessageId,
        /// The grant of the member who used the key.
        grant: Grant,
    },
    /// Reads messages by seq. The reply is a `Page` with the current state of those that exist.
    Messages {
        epoch: Epoch,
        /// Ascending; at most `PAGE_ENTRIES_MAX`.
        seqs: Vec<Seq>,
        /// The reader's grant; `None` for the app's back end. `None` is not accepted from edges.
        grant: Option<Grant>,
    },
    /// The blocks of a range that have changed after `since`. Answered with `Versions`.
    Versions {
        /// The first entry of the range.
        from: Position,
        /// The last entry of the range, in the same epoch. The range may have any length.
        to: Seq,
        /// The reader already has the changes up to this seq.
        since: Seq,
        /// The reader's grant.
        grant: Grant,
    },
    /// At most two full pages of unfiltered entries for an edge's history cache; the edge filters them per reader. Answered with `Stretch`.
    Stretch {
        epoch: Epoch,
        /// The inclusive start.
        from: Seq,
        /// The exclusive end. The reply is truncated at [`RANGE_BYTES_MAX`](super::RANGE_BYTES_MAX).
        to: Seq,
    },
    /// The unfiltered page before `anchor` and the publications that directly precede it. Answered with `Page`.
    PageBeforePublications {
        anchor: Seq,
        limit: u32,
        /// Whether the replies that are only in their threads are skipped too.
        skip_replies: bool,
    },
    /// The anchor of the page beyond the changes and removed messages that adjoin `anchor`. Answered with `Anchor`.
    SkipRemoved {
        anchor: Seq,
        direction: Direction,
        /// Whether the replies that are only in their threads are skipped too.
        skip_replies: bool,
    },
    /// Like `Page`, but an edit has no body if a later one has superseded it, or if its message is in the page.
    CompactPage {
        anchor: Anchor,
        direction: Direction,
        limit: u32,
        /// The reader's grant; `None` for the app's back end. `None` is not accepted from edges.
        grant: Option<Grant>,
    },
}

impl ChannelRequest {
    /// Addresses the request to a channel on its shard.
    pub fn for_channel(self, shard: ShardId, channel: ChannelNumber) -> Request {
        Request::Channel {
            shard,
            channel,
            request: self,
        }
    }
}

/// A request to a shard's leader, other than a read of one channel's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardRequest {
    /// Appends a message to a channel's log.
    Append(Append),
    /// A page of an app's groups on one management shard, sorted by name. Linearizable; not from edges.
    Groups {
        app: AppId,
        /// The last name of the previous page; `None` for the first page.
        after: Option<GroupId>,
        /// The page size, at most [`GROUPS_PAGE_MAX`](super::GROUPS_PAGE_MAX).
        limit: u32,
    },
    /// Appends a change to a channel's log. Answered with `Changed`.
    Change(AppendChange),
    /// Forwards a signal to online users. Answered with `Done`.
    Signal(Signal),
    /// A user's mentions on one shard, confirmed by a quorum. Session shards normally store mentions by name. Message shards store the
    /// others, such as those in private channels and in messages that mention everyone, a role or a user group.
    Mentions {
        /// The exclusive lower bound of the records' log indexes.
        after: u64,
        /// The exclusive upper bound.
        before: u64,
        /// The page size, at most [`MENTIONS_PAGE_MAX`](crate::model::limits::MENTIONS_PAGE_MAX).
        limit: u32,
        /// The grant of the mentioned user.
        grant: Grant,
    },
    /// A page of a user's groups on one management shard, sorted by name. Linearizable.
    Memberships {
        app: AppId,
        number: UserNumber,
        /// The last name of the previous page; `None` for the first page.
        after: Option<GroupId>,
        /// The page size, at most [`GROUPS_PAGE_MAX`](super::GROUPS_PAGE_MAX).
        limit: u32,
        /// Whether to include the user's grant and accessible channels for each group.
        open: bool,
        /// Whether `open` includes titles. A node of an older release has no titles, and ignores this field.
        #[serde(with = "Since::<3>")]
        titles: bool,
        /// Restricts the reply to these channels, at most [`LIST_NAMED_MAX`](crate::model::limits::LIST_NAMED_MAX), in one page and as
        /// with `open`. An older node ignores it.
        #[serde(with = "Since::<3>")]
        only: Option<NamedChannels>,
        /// Which groups to list, unless `only` is set. A node of an older release has only super groups, and ignores this field.
        #[serde(with = "Since::<3>")]
        select: super::Selection,
    },
    /// Stores a batch of read positions on their users' session shard. Idempotent.
    Read {
        /// At most [`READS_MAX`](super::READS_MAX).
        reads: Vec<UserRead>,
    },
    /// Counts a user's unread messages in channels of one message shard, confirmed by a quorum.
    Unread {
        /// At most [`UNREAD_CHANNELS_MAX`](super::UNREAD_CHANNELS_MAX) channels in total.
        groups: Vec<GroupUnreadQuery>,
    },
    /// Polls a message shard for the groups that have changed. Answered with `News`.
    News {
        /// After this log index.
        since: u64,
    },
    /// Fetches the channel list updates of some groups from one message shard. Answered with `GroupNews`.
    GroupNews {
        /// After this log index.
        since: u64,
        /// The groups, by their [marks](super::group_hash).
        groups: Vec<u64>,
        /// Up to this log index; 0 for the latest. Unless it is 0, a shard at level 3 answers with `ListUpdates`.
        #[serde(with = "Since::<3>")]
        until: u64,
    },
    /// Makes a session shard notify these users' devices that their channel lists have changed. Not from edges.
    Listed { users: Vec<UserNumber> },
    /// Revalidates cached history pages on one message shard and authorizes their readers, confirmed by a quorum. Answered with `Pages`.
    Pages {
        /// At most [`PAGE_READERS_MAX`](super::PAGE_READERS_MAX) readers in total.
        questions: Vec<RevalidationQuery>,
    },
    /// Whether the shard still holds data of a deleted group, or of a group's deleted channels. Linearizable; not from edges.
    Deletion {
        app: AppId,
        group: GroupId,
        /// For a message shard: its log index through which all session shards have removed the drafts of deleted channels.
        forgotten: u64,
    },
    /// The changes on one management shard that affect channel lists. Answered with `GroupChanges`.
    GroupChanges {
        /// After this log index.
        since: u64,
    },
    /// Whether users of one session shard are online, under the leader's lease. Answered with `Presence`.
    Presence {
        /// At most [`ONLINE_USERS_MAX`](crate::model::limits::ONLINE_USERS_MAX).
        users: Vec<UserNumber>,
    },
    /// Typing signals for a channel of a message shard. Answered with `Typing`.
    Typing(super::TypingReport),
    /// A query of the shard's channels, under the leader's lease. Answered with `Inventory`; not from edges.
    Inventory(super::InventoryRequest),
    /// Writes or reads inboxes.
    Inbox(Box<super::inbox::InboxRequest>),
    /// Reads a user's blocks.
    Blocks(super::BlocksQuery),
    /// A linearizable read of a management shard's part of an app's user directory. Answer: `Directory`. Not from edges.
    Directory {
        app: AppId,
        /// The page starts after this name.
        after: Option<UserId>,
        /// The maximum number of users.
        limit: u32,
        /// Only the user with this number. The shard then ignores `limit`, and may scan a long range.
        number: Option<UserNumber>,
    },
    /// Looks up blocks between given users. Not from edges.
    #[doc(hidden)]
    CheckBlocks(super::blocks::BlockCheck),
    /// Makes a session shard tell users' devices of the users' own reactions. Not from edges.
    #[doc(hidden)]
    Reacted { notices: Vec<super::ReactionNotice> },
    /// Makes a session shard tell a user's devices that a row of their lists has changed. Not from edges.
    #[doc(hidden)]
    RowChanged(super::RowChange),
    /// A page of one user's messages or reactions on a message shard. Linearizable; not from edges.
    #[doc(hidden)]
    UserContent(super::user_content::ContentQuery),
}

impl ShardRequest {
    /// Addresses the request to a shard.
    pub fn to(self, shard: ShardId) -> Request {
        let request = self;
        Request::Shard { shard, request }
    }
}

/// A request about a user's directory entry or session state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserRequest {
    /// Returns a user's number, and issues one on the first call.
    Number { app: AppId, user: UserId },
    /// Looks up a user's number without issuing one. Linearizable.
    KnownNumber { app: AppId, user: UserId },
    /// Hides messages of a channel for one user, on the user's session shard. The calling node has verified that the user can read the
    /// channel and that the messages exist. Idempotent.
    Hide {
        /// The grant of the user who hides them.
        grant: Grant,
        channel: ChannelNumber,
        epoch: Epoch,
        /// The messages, at most [`HIDDEN_SEQS_MAX`](crate::model::limits::HIDDEN_SEQS_MAX).
        seqs: Vec<Seq>,
    },
    /// A page of the seqs that a user has hidden in a channel. Linearizable.
    Hidden {
        /// Identifies the user.
        grant: Grant,
        channel: ChannelNumber,
        epoch: Epoch,
        /// The page starts after this seq.
        after: Seq,
    },
    /// The edges at which a user is online, according to the leader of the user's session shard. Admin only.
    Online {
        app: AppId,
        user: UserId,
        number: UserNumber,
    },
    /// Resolves a user at login, and prefetches grants and channels for `opens`. The receiving node queries their shards with a short
    /// timeout, and omits late results.
    Arrive {
        app: AppId,
        user: UserId,
        /// Whether to issue a number for an unknown name, like `Number`.
        registers: bool,
        /// The client's prefetch hints, at most [`INTENTS_MAX`](crate::model::limits::INTENTS_MAX); further ones are ignored.
        opens: Vec<(GroupId, Option<ChannelId>)>,
    },
    /// A user's read positions and list settings in some channels. Linearizable.
    Reads {
        app: AppId,
        user: UserId,
        /// At most [`UNREAD_CHANNELS_MAX`](super::UNREAD_CHANNELS_MAX).
        channels: Vec<ChannelNumber>,
        /// If set, notification settings are read too. It holds the user's number and at most
        /// [`LIST_GROUPS_MAX`](crate::model::limits::LIST_GROUPS_MAX) groups. A node of an older release ignores this field.
        #[serde(with = "Since::<3>")]
        settings: Option<(UserNumber, Vec<GroupId>)>,
    },
    /// Marks all of a user's channels as read up to a point in time, on the user's session shard. Idempotent.
    ReadAll {
        app: AppId,
        user: UserId,
        number: UserNumber,
        /// That point, as a log index of each message shard; ascending by shard.
        shards: Vec<(ShardId, u64)>,
    },
    /// Changes a user's pin, hidden state or draft for a channel, on the user's session shard. Idempotent.
    Keep {
        /// Identifies the user.
        grant: Grant,
        channel: ChannelNumber,
        change: ChannelPrefsChange,
        /// The channel's name in the grant's group, for the notification of the user's devices. Without it they request their lists.
        #[serde(with = "Since::<3>")]
        name: Option<ChannelId>,
    },
    /// Reads a user's draft in a channel. Linearizable.
    Draft {
        /// Identifies the user.
        grant: Grant,
        channel: ChannelNumber,
    },
    /// The numbers of many users, issued as by `Number`. A back end's node splits the request by directory shard; between
    /// nodes, all users belong to one shard.
    Numbers {
        app: AppId,
        /// The users, at most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX).
        users: Vec<UserId>,
    },
}

impl From<UserRequest> for Request {
    fn from(request: UserRequest) -> Self {
        Self::User(request)
    }
}
