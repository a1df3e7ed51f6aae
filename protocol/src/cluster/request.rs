//! Cluster requests, grouped by destination. `spec/table.rs` declares the route, peers and wire version of each.

mod node;

use serde::{Deserialize, Serialize};

pub use self::node::NodeRequest;
use super::{
    AccessChange, AccessQuestion, Anchor, ApiKey, AppKey, Append, AppendChange, Direction, Grant, GroupAsk,
    GroupLimits, KeepChange, NamedChannels, PageQuestion, Permissions, Retention, Signal, UserRead,
};
use crate::cluster::encoding::{self, As, Since};
use crate::model::ids::{
    AppId, ChannelId, ChannelNumber, ClientMessageId, Epoch, GroupId, Position, RoleId, Seq, ShardId, UserId,
    UserNumber,
};

/// A request of one node to another; answered by exactly one [`Answer`](super::Answer).
///
/// Postcard numbers variants by their order: a new one goes to the end of its enum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// To the meta shard.
    Meta(MetaRequest),
    /// To the management shard of a group.
    Group {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// What is asked.
        request: GroupRequest,
    },
    /// To the management shard of a group, which tells the group's message shards.
    Fence {
        /// The app.
        app: AppId,
        /// The group.
        group: GroupId,
        /// What changes.
        request: FenceRequest,
    },
    /// To the message shard of a channel, which reads its log.
    Channel {
        /// The message shard of the channel.
        shard: ShardId,
        /// The channel.
        channel: ChannelNumber,
        /// What is asked.
        request: ChannelRequest,
    },
    /// To a shard.
    Shard {
        /// The shard.
        shard: ShardId,
        /// What is asked.
        request: ShardRequest,
    },
    /// To a shard of a user.
    User(UserRequest),
    /// To the node itself.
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
}

/// What is asked of the meta shard: the cluster's map, apps and their keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaRequest {
    /// The cluster's map; any node answers from what it holds.
    Map,
    /// An app's token keys, from the leader; older releases answer from any replica.
    App {
        /// The app.
        app: AppId,
    },
    /// Registers an app or replaces its keys. Admin only.
    PutApp {
        /// The app.
        app: AppId,
        /// Its keys.
        #[serde(with = "As::<Vec<encoding::AppKey>>")]
        keys: Vec<AppKey>,
    },
    /// Adds a key that a back end of an app uses the Server API with. Idempotent. Admin only.
    AddApiKey {
        /// The app.
        app: AppId,
        /// The key.
        #[serde(with = "encoding::ApiKey")]
        key: ApiKey,
    },
    /// Removes such a key. Idempotent. Admin only.
    RemoveApiKey {
        /// The app.
        app: AppId,
        /// Its id.
        kid: String,
    },
    /// An app's keys of the Server API. Linearizable; not from edges.
    ApiKeys {
        /// The app.
        app: AppId,
    },
    /// Lists or changes apps, or polls their token keys.
    Apps(super::AppsRequest),
}

impl From<MetaRequest> for Request {
    fn from(request: MetaRequest) -> Self {
        Self::Meta(request)
    }
}

/// What is asked of a group at its management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupRequest {
    /// Creates a group, its creator being the first member. Idempotent for the same creator.
    CreateGroup {
        /// The creator.
        user: UserId,
        /// The creator's number.
        number: UserNumber,
    },
    /// Creates a channel. Idempotent: answers with the channel if a member creates it again.
    CreateChannel {
        /// The channel.
        channel: ChannelId,
        /// Who asks, a member; `None` for the app itself, not from edges.
        by: Option<UserNumber>,
        /// Whether a new one is private, with nobody on its access list; not from edges.
        private: bool,
    },
    /// Joins a group. Idempotent.
    Join {
        /// The user.
        user: UserId,
        /// The user's number.
        number: UserNumber,
    },
    /// Leaves a group. Idempotent.
    Leave {
        /// The user's number.
        number: UserNumber,
    },
    /// A grant for a member.
    Grant {
        /// The user.
        user: UserId,
        /// The user's number.
        number: UserNumber,
    },
    /// A channel by name. Linearizable.
    Channel {
        /// The channel.
        channel: ChannelId,
    },
    /// What a group is. Linearizable; not from edges.
    Info,
    /// Members of a group by ascending number. Linearizable; not from edges.
    Members {
        /// The last number of the page before; 0 for the first page.
        after: UserNumber,
        /// Most members, at most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX).
        limit: u32,
    },
    /// Channels of a group in the order of their names. Linearizable; not from edges.
    Channels {
        /// The last name of the page before.
        after: Option<ChannelId>,
        /// Most channels, at most [`CHANNELS_PAGE_MAX`](super::CHANNELS_PAGE_MAX).
        limit: u32,
    },
    /// Makes many users members, in one step. Idempotent; not from edges.
    JoinAll {
        /// The users with their numbers, at most [`MEMBERS_PAGE_MAX`](super::MEMBERS_PAGE_MAX).
        members: Vec<(UserId, UserNumber)>,
    },
    /// The roles of a group in the order of their names, `everyone` among them if the group has changed it.
    /// Linearizable; not from edges.
    Roles,
    /// How far a group has come, and where mentions in it are kept. Linearizable.
    Extent {
        /// Whose mentions are to be read; `None` if none are.
        user: Option<UserId>,
    },
    /// Who gets into channels of a group. Linearizable; not from edges.
    ReadAccess {
        /// The question.
        question: AccessQuestion,
    },
    /// Those of some channels that a member gets into, as management knows it. Linearizable.
    Accessible {
        /// The member.
        number: UserNumber,
        /// The channels, at most [`MENTIONS_PAGE_MAX`](crate::model::limits::MENTIONS_PAGE_MAX); others are not looked at.
        channels: Vec<ChannelId>,
    },
    /// The channels of a group that a member gets into, a page of them in the order of their names. Linearizable.
    MemberChannels {
        /// The member.
        number: UserNumber,
        /// The last channel of the page before; `None` for the first.
        after: Option<ChannelId>,
    },
    /// Which of some users are members of a group. Linearizable.
    MembersAmong {
        /// The users, at most [`TARGETS_MAX`](crate::model::limits::TARGETS_MAX); others are not looked at.
        users: Vec<UserNumber>,
    },
    /// When a member became one, and channels that let the member in, a page of them in the order of their names. Answered with
    /// `Memberships`, of this group alone; `more` is about the channels.
    Membership {
        /// The member's number.
        number: UserNumber,
        /// Channels with a name after this one; `None` for the first.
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
    /// About a cap, a direct chat or a block.
    Capped(Box<super::CappedRequest>),
}

impl GroupRequest {
    /// The request about a group.
    pub fn of(self, app: &AppId, group: &GroupId) -> Request {
        Request::Group {
            app: app.clone(),
            group: group.clone(),
            request: self,
        }
    }
}

/// A change of a group that its message shards must hear of: most of them as a fence in the logs of its channels. Answered
/// with `Fenced`; idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FenceRequest {
    /// Ends a membership against the member's will. Idempotent until the
    /// user comes back, and with `since` for ever.
    Kick {
        /// Who is kicked.
        user: UserId,
        /// That user's number.
        number: UserNumber,
        /// The member who asks; `None` for the app itself, not from edges.
        by: Option<UserNumber>,
        /// The version at which the membership began that is to end; `None` for whichever there is.
        since: Option<u64>,
    },
    /// Takes the right to send away until a moment.
    Mute {
        /// Who is muted.
        user: UserId,
        /// That user's number.
        number: UserNumber,
        /// Until when, Unix milliseconds; 0 gives the right back.
        until_ms: u64,
        /// The member who asks; `None` for the app itself, not from edges.
        by: Option<UserNumber>,
    },
    /// Ends writing to a channel by members, or lets it go on. Not from edges.
    ArchiveChannel {
        /// The channel.
        channel: ChannelId,
        /// Whether it is to be archived.
        archived: bool,
        /// The member who asks, with the permission `manage`; `None` for the app itself.
        by: Option<UserNumber>,
    },
    /// Makes a role of a group, or gives it other permissions. Not from edges.
    PutRole {
        /// The role; `everyone` is what all members have.
        role: RoleId,
        /// What it lets do.
        #[serde(with = "encoding::Permissions")]
        permissions: Permissions,
    },
    /// Removes a role. Not from edges.
    RemoveRole {
        /// The role.
        role: RoleId,
    },
    /// Gives a member roles, and takes others away. Not from edges.
    AssignRoles {
        /// The member.
        user: UserId,
        /// The member's number.
        number: UserNumber,
        /// The roles, at most [`MEMBER_ROLES_MAX`](super::MEMBER_ROLES_MAX).
        roles: Vec<RoleId>,
    },
    /// Says how long the entries of a channel are kept. Not from edges.
    SetRetention {
        /// The channel.
        channel: ChannelId,
        /// How long.
        #[serde(with = "encoding::Retention")]
        retention: Retention,
        /// The member who asks, with the permission `manage`; `None` for the app itself.
        by: Option<UserNumber>,
    },
    /// Changes who gets into channels of a group. Not from edges.
    ChangeAccess {
        /// The change.
        #[serde(with = "encoding::AccessChange")]
        change: AccessChange,
        /// The member who asks, with the permission `manage`; `None` for the app itself.
        by: Option<UserNumber>,
    },
    /// Sets the limits of a group. Not from edges.
    SetLimits {
        /// All of them.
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
    },
}

impl FenceRequest {
    /// The request about a group.
    pub fn of(self, app: &AppId, group: &GroupId) -> Request {
        Request::Fence {
            app: app.clone(),
            group: group.clone(),
            request: self,
        }
    }
}

/// What is read of a channel's log at its message shard, confirmed by a quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChannelRequest {
    /// A page of a channel's log.
    Page {
        /// The anchor.
        anchor: Anchor,
        /// Which way.
        direction: Direction,
        /// Most entries, at most `PAGE_ENTRIES_MAX`.
        limit: u32,
        /// Whom the page is for, judged against the fences of the group; `None` for operators and
        /// for what an edge repairs on its own behalf.
        grant: Option<Grant>,
        /// Whether the fences that lie within the page are wanted. Not together with a grant: who
        /// else was removed is no reader's business.
        fences: bool,
    },
    /// Which messages of a range have changed after an entry. Answered with a page of
    /// them as they are now.
    Changes {
        /// The first entry of the range.
        from: Position,
        /// The last one, at most [`CHANGES_RANGE_MAX`] further; of the same epoch.
        ///
        /// [`CHANGES_RANGE_MAX`]: crate::model::limits::CHANGES_RANGE_MAX
        to: Seq,
        /// Changes up to this entry are known.
        since: Seq,
        /// Whom it is for.
        grant: Grant,
    },
    /// Keys of a message's expansion.
    Expansion {
        /// The message.
        target: Position,
        /// Keys after this one; empty for the first.
        after: String,
        /// Whom it is for; `None` for the app itself, not from edges.
        grant: Option<Grant>,
    },
    /// What is stored under a key of a member. Answered with `Appended`.
    Sent {
        /// The key.
        client_message_id: ClientMessageId,
        /// Whose key it is.
        grant: Grant,
    },
    /// Messages by their places, ascending. Answered with a page of those there are, as they are
    /// now.
    Messages {
        /// The incarnation of its log.
        epoch: Epoch,
        /// The places, at most `PAGE_ENTRIES_MAX`.
        seqs: Vec<Seq>,
        /// Whom it is for; `None` for the app itself, not from edges.
        grant: Option<Grant>,
    },
    /// Which blocks of a range have changed after an entry. Answered with `Versions`.
    Versions {
        /// The first entry of the range.
        from: Position,
        /// The last one, of the same epoch, however far away.
        to: Seq,
        /// Changes up to this entry are known.
        since: Seq,
        /// Whom it is for.
        grant: Grant,
    },
    /// Entries of a log for an edge that keeps them and judges for whom they are, at most two blocks. Answered with `Stretch`.
    Stretch {
        /// The incarnation of the log.
        epoch: Epoch,
        /// The first entry.
        from: Seq,
        /// The entry after the last one. What would take the answer over [`STRETCH_BYTES_MAX`](super::STRETCH_BYTES_MAX)
        /// is left out.
        to: Seq,
    },
}

impl ChannelRequest {
    /// The request about a channel, to its shard.
    pub fn of(self, shard: ShardId, channel: ChannelNumber) -> Request {
        Request::Channel {
            shard,
            channel,
            request: self,
        }
    }
}

/// What the leader of a shard carries out that is no reading of one channel's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardRequest {
    /// Appends a message to a channel's log.
    Append(Append),
    /// Groups of an app on one management shard, in the order of their names. Linearizable; not from edges.
    Groups {
        /// The app.
        app: AppId,
        /// The last name of the page before; `None` for the first page.
        after: Option<GroupId>,
        /// Most groups, at most [`GROUPS_PAGE_MAX`](super::GROUPS_PAGE_MAX).
        limit: u32,
    },
    /// Appends a change to a channel's log. Answered with `Changed`.
    Change(AppendChange),
    /// Passes a signal on to whoever is online. Answered with `Done`.
    Signal(Signal),
    /// Where the holder of a grant was mentioned, as one shard knows it, confirmed by a quorum: on a message shard with
    /// others, on a session shard by name.
    Mentions {
        /// Only records after this place.
        after: u64,
        /// Only records before this place.
        before: u64,
        /// Most mentions, at most [`MENTIONS_PAGE_MAX`](crate::model::limits::MENTIONS_PAGE_MAX).
        limit: u32,
        /// Whom it is for.
        grant: Grant,
    },
    /// Groups of an app on one management shard that a user is in, in the order of their names. Linearizable.
    Memberships {
        /// The app.
        app: AppId,
        /// The user's number.
        number: UserNumber,
        /// Groups with a name after this one; `None` for the first.
        after: Option<GroupId>,
        /// Most groups, at most [`GROUPS_PAGE_MAX`](super::GROUPS_PAGE_MAX).
        limit: u32,
        /// Whether what the user may read there is wanted too.
        open: bool,
        /// Whether `open` includes titles. An older node, which has none, ignores it.
        #[serde(with = "Since::<3>")]
        titles: bool,
        /// Restricts the reply to these channels, at most [`LIST_NAMED_MAX`](crate::model::limits::LIST_NAMED_MAX), in one page and as with `open`.
        /// An older node ignores it.
        #[serde(with = "Since::<3>")]
        only: Option<NamedChannels>,
        /// The groups, unless `only` is set. An older node, which has only super groups, ignores it.
        #[serde(with = "Since::<3>")]
        select: super::Selection,
    },
    /// Takes note up to where users have read channels, on their session shard. Idempotent.
    Read {
        /// Up to where, at most [`READS_MAX`](super::READS_MAX).
        reads: Vec<UserRead>,
    },
    /// What the holder of grants has not read of channels on one message shard, confirmed by a quorum.
    Unread {
        /// The channels by their groups, at most [`UNREAD_CHANNELS_MAX`](super::UNREAD_CHANNELS_MAX) in all.
        groups: Vec<GroupAsk>,
    },
    /// Which groups have changed on one message shard. Answered with `News`.
    News {
        /// After this log index.
        since: u64,
    },
    /// What has come to channels of groups on one message shard, for the lists of their members. Answered with `GroupNews`.
    GroupNews {
        /// After this log index.
        since: u64,
        /// The groups, by their [marks](super::group_mark).
        groups: Vec<u64>,
        /// Up to this log index; 0 for the latest. Unless it is 0, a shard at level 3 answers with `ListUpdates`.
        #[serde(with = "Since::<3>")]
        until: u64,
    },
    /// Tells devices of users that something in their lists has changed, by their session shard. Core nodes only.
    Listed {
        /// The users.
        users: Vec<UserNumber>,
    },
    /// Where pages of logs on one message shard lie, and who may read them, confirmed by a quorum. Answered with `Pages`.
    Pages {
        /// The pages, with at most [`PAGE_READERS_MAX`](super::PAGE_READERS_MAX) readers in all.
        questions: Vec<PageQuestion>,
    },
    /// Whether the shard still holds data of a deleted group, or of a group's deleted channels. Linearizable; not from edges.
    Deletion {
        /// The app.
        app: AppId,
        /// The group.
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
        /// The app.
        app: AppId,
        /// The page starts after this name.
        after: Option<UserId>,
        /// The most users.
        limit: u32,
        /// Only the user with this number. The shard then ignores `limit`, and reads a long stretch.
        number: Option<UserNumber>,
    },
}

impl ShardRequest {
    /// The request to a shard.
    pub fn to(self, shard: ShardId) -> Request {
        let request = self;
        Request::Shard { shard, request }
    }
}

/// What is asked of a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserRequest {
    /// A user's number, issued at the first call.
    Number {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
    },
    /// A user's number, if one was issued. Linearizable.
    KnownNumber {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
    },
    /// Hides messages of a channel from the holder of a grant, on the user's session shard. Whoever asks has made sure that
    /// the user may read the channel and that it has them. Idempotent.
    Hide {
        /// Whom they are hidden from.
        grant: Grant,
        /// The channel.
        channel: ChannelNumber,
        /// The incarnation of its log.
        epoch: Epoch,
        /// The messages, at most [`HIDDEN_SEQS_MAX`](crate::model::limits::HIDDEN_SEQS_MAX).
        seqs: Vec<Seq>,
    },
    /// What the holder of a grant has hidden of a channel. Linearizable.
    Hidden {
        /// Whose it is.
        grant: Grant,
        /// The channel.
        channel: ChannelNumber,
        /// The incarnation of its log.
        epoch: Epoch,
        /// Messages after this place.
        after: Seq,
    },
    /// At which edges a user is online, as the leader of the user's session shard has heard. Admin only.
    Online {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
        /// The user's number.
        number: UserNumber,
    },
    /// Who a user is, with grants and channels of places that the user is about to open. The node asks the shards of these
    /// itself, for a moment, and leaves out what does not come by then.
    Arrive {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
        /// Whether a name that nobody has gets a number, as with `Number`.
        registers: bool,
        /// Groups, and channels of them, at most [`INTENTS_MAX`](crate::model::limits::INTENTS_MAX); others are not looked at.
        opens: Vec<(GroupId, Option<ChannelId>)>,
    },
    /// Up to where a user has read channels. Linearizable.
    Reads {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
        /// The channels, at most [`UNREAD_CHANNELS_MAX`](super::UNREAD_CHANNELS_MAX).
        channels: Vec<ChannelNumber>,
        /// To read notification settings too: the user's number, and at most [`LIST_GROUPS_MAX`](crate::model::limits::LIST_GROUPS_MAX)
        /// groups. An older node, which has none, ignores it.
        #[serde(with = "Since::<3>")]
        settings: Option<(UserNumber, Vec<GroupId>)>,
    },
    /// Takes note that a user has read everything that there was at a moment, on the user's session shard. Idempotent.
    ReadAll {
        /// The app.
        app: AppId,
        /// The user.
        user: UserId,
        /// The user's number.
        number: UserNumber,
        /// How far each message shard had come then, ascending.
        shards: Vec<(ShardId, u64)>,
    },
    /// Changes what the holder of a grant keeps of a channel, on the user's session shard. Idempotent.
    Keep {
        /// Whose it is.
        grant: Grant,
        /// The channel.
        channel: ChannelNumber,
        /// The change.
        change: KeepChange,
        /// The channel's name in the grant's group, for the notification of the user's devices. Without it they request their lists.
        #[serde(with = "Since::<3>")]
        name: Option<ChannelId>,
    },
    /// What the holder of a grant has begun to write in a channel. Linearizable.
    Draft {
        /// Whose it is.
        grant: Grant,
        /// The channel.
        channel: ChannelNumber,
    },
    /// The numbers of many users, issued as by `Number`. A back end's node splits the request by directory shard; between
    /// nodes, all users belong to one shard.
    Numbers {
        /// The app.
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
