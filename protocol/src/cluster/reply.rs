//! Replies and refusals: the responses to cluster requests.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    AccessAnswer, ApiKey, AppKey, Arrival, ChannelInfo, Counted, Grant, GroupInfo, GroupNews, LeadersStatus,
    ListedChannel, MemberInfo, Memberships, MentionsPage, NodeStatus, NodesReply, OnlineAt, Page, PageAnswer,
    ReadUpTo, RoleInfo, Stretch, UpgradeReply, UserReads,
};
use crate::cluster::encoding::{self, As};
use crate::cluster::placement::ClusterMap;
use crate::model::block::BlockVersions;
use crate::model::code::Code;
use crate::model::ids::{ChannelId, Epoch, GroupId, NodeId, Seq, ShardId, Ts, UserNumber};
use crate::model::rate_limit::Limited;

/// Why a request was refused, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// Another node leads the shard; `None` while an election runs. Ask that one, or again later.
    NotLeader {
        /// The leader, if this node knows one.
        leader: Option<NodeId>,
    },
    /// A numbered error for the client.
    Code {
        /// The code.
        #[serde(with = "super::codes")]
        code: Code,
        /// What happened, for people.
        text: String,
    },
    /// The grant is older than a fence that touches its user. Never told to clients: an edge asks
    /// management for a fresh grant, once, and tells what that comes to.
    GrantStale,
    /// The channel is private, and what the grant says is not on its access list. Never told to clients: for them
    /// there is no such channel.
    NoAccess,
    /// A rate limit is exceeded, and this attempt had no effect. Older wire versions carry it as [`Code::RateLimited`].
    RateLimited(Box<Limited>),
}

/// The answer to a [`Request`](super::Request).
pub type Answer = Result<Reply, Refusal>;

/// What a granted request returns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// To `Map`.
    Map(#[serde(with = "encoding::ClusterMap")] ClusterMap),
    /// To `App`; `None` for an unknown app.
    App(#[serde(with = "As::<Option<Vec<encoding::AppKey>>>")] Option<Vec<AppKey>>),
    /// To requests that only succeed.
    Done,
    /// To `User`.
    User(UserNumber),
    /// To `CreateChannel` and `Channel`.
    Channel {
        /// The channel.
        #[serde(with = "encoding::ChannelInfo")]
        info: ChannelInfo,
        /// Whether only members on its access list get in.
        private: bool,
    },
    /// To `Grant`.
    Grant(Grant),
    /// To `Append`.
    Appended {
        /// The channel's epoch.
        epoch: Epoch,
        /// The message's position.
        seq: Seq,
        /// Its time stamp.
        ts: Ts,
        /// Whether it was appended by an earlier attempt.
        repeat: bool,
    },
    /// To `Page`.
    Page(Page),
    /// To `Status`.
    Status(NodeStatus),
    /// To `Deliver`, when earlier records are missing; nothing was done.
    DeliverFrom {
        /// The number that must come next.
        expected: u64,
    },
    /// To `LeaseNumbers`: the range `start..end`.
    Leased {
        /// The first number.
        start: u64,
        /// The number after the last.
        end: u64,
    },
    /// To `Clock`: Unix milliseconds.
    Clock(u64),
    /// To `Kick`, `Mute`, `ArchiveChannel` and changes of roles and access.
    Fenced {
        /// The version of the group's management state that the change made.
        version: u64,
        /// Channels whose shard has not taken the fence yet, at most [`super::PENDING_CHANNELS_MAX`] of
        /// them. Empty when the change holds everywhere.
        pending: Vec<ChannelId>,
        /// Further such channels that are not named.
        more: u32,
    },
    /// To `Group`.
    Group(GroupInfo),
    /// To `Groups`.
    Groups(Vec<GroupId>),
    /// To `Members`.
    Members(Vec<MemberInfo>),
    /// To `Channels`.
    Channels(Vec<ListedChannel>),
    /// To `JoinAll`.
    Joined {
        /// How many of the users were no members before.
        joined: u32,
    },
    /// To `ApiKeys`: none for an unknown app.
    ApiKeys(#[serde(with = "As::<Vec<encoding::ApiKey>>")] Vec<ApiKey>),
    /// To `KnownUser`.
    KnownUser(Option<UserNumber>),
    /// To `Change` and `Sent`.
    Changed {
        /// The channel's epoch.
        epoch: Epoch,
        /// The change's position.
        seq: Seq,
        /// Its time stamp.
        ts: Ts,
        /// Whether it was appended by an earlier attempt.
        repeat: bool,
        /// The last change of the target before it; 0 for none.
        before: Seq,
    },
    /// To `Roles`.
    Roles(Vec<RoleInfo>),
    /// To `Expansion`.
    Expansion {
        /// The channel's epoch.
        epoch: Epoch,
        /// The last change of the message; 0 for none.
        version: Seq,
        /// Keys and values, ascending.
        expansion: Vec<(String, String)>,
        /// Whether there are more after the last.
        more: bool,
    },
    /// To `Extent`.
    Extent {
        /// The version of the group's management state.
        version: u64,
        /// The message shards that hold channels of the group, and the session shard of the user asked for, if there
        /// is one.
        shards: Vec<ShardId>,
    },
    /// To `Mentions`.
    Mentions(MentionsPage),
    /// To `ReadAccess`.
    Access(AccessAnswer),
    /// To `Versions`.
    Versions(BlockVersions),
    /// To `Hidden`.
    Hidden {
        /// The messages, ascending; at most [`HIDDEN_SEQS_MAX`](crate::model::limits::HIDDEN_SEQS_MAX).
        seqs: Vec<Seq>,
        /// Whether there are more after the last.
        more: bool,
    },
    /// To `Accessible`: those that there are and that let the member in.
    Accessible(#[serde(with = "As::<Vec<encoding::ChannelInfo>>")] Vec<ChannelInfo>),
    /// To `MemberChannels`.
    MemberChannels {
        /// The channels, at most [`CHANNELS_LISTED_MAX`](crate::model::limits::CHANNELS_LISTED_MAX).
        channels: Vec<ListedChannel>,
        /// The group's default channel, if the member gets in.
        default_channel: Option<ChannelId>,
        /// Whether there are more after the last.
        more: bool,
    },
    /// To `MembersAmong`.
    MembersAmong {
        /// The version of the group's management state.
        version: u64,
        /// The users in the order of the question, with 0, which is nobody's number, in place of those who are no members.
        members: Vec<UserNumber>,
    },
    /// To `Leads`.
    Leads(Vec<ShardId>),
    /// To `Online`, ascending by edge; `None` in a cluster without session shards, where nobody knows.
    Online(Option<Vec<OnlineAt>>),
    /// To `Leaders`.
    Leaders(LeadersStatus),
    /// To `Arrive`.
    Arrived(Arrival),
    /// To `Upgrade`.
    Upgrade(UpgradeReply),
    /// To `Memberships`, ascending by the names of the groups.
    Memberships(Memberships),
    /// To `Read`, in its order: the places that hold.
    Read(Vec<ReadUpTo>),
    /// To `Reads`, in its order.
    Reads(UserReads),
    /// To `Unread`.
    Unread {
        /// How far the shard had come.
        index: u64,
        /// The channels, in the order of the question.
        counts: Vec<Counted>,
    },
    /// To `News`.
    News {
        /// Up to where it is known.
        index: u64,
        /// The groups, by their [marks](super::group_mark); `None` if any may have changed.
        groups: Option<Vec<u64>>,
    },
    /// To `Draft`; empty for none.
    Draft(Bytes),
    /// To `GroupNews`.
    GroupNews {
        /// Up to where they go.
        index: u64,
        /// The news of groups that have some; `None` if nobody knows what came since.
        groups: Option<Vec<GroupNews>>,
    },
    /// To `Nodes`.
    Nodes(NodesReply),
    /// To `Stretch`.
    Stretch(Stretch),
    /// To `Pages`, in the order of the questions; a channel may be none of the shard.
    Pages(Vec<Result<PageAnswer, Refusal>>),
    /// To `StartDigest` and `Digest`.
    Digest(super::DigestReply),
    /// To `Deletion`.
    Deletion {
        /// Whether the shard has work left.
        pending: bool,
        /// From a session shard: the log index of each message shard through which it has removed the drafts of deleted channels.
        forgotten: Vec<(ShardId, u64)>,
    },
    /// To `Erasure`.
    Erasure(super::ErasureReply),
    /// To `Apps`.
    Apps(super::AppsReply),
    /// To `Profile`.
    Profile(super::ProfileReply),
    /// To `ListMembers`.
    MemberPage(super::MemberPage),
    /// To `Limits`.
    Limits(super::LimitsReply),
    /// To `Notify`.
    Notify(Box<super::NotifyReply>),
    /// To `Devices`.
    Devices(super::DeviceReply),
    /// To `Push`.
    Push(Box<super::push::PushReply>),
    /// To `Departed`, in its order: the users who are not members, or have rejoined since their grant. All if the group is gone.
    Departed(Vec<UserNumber>),
    /// To `GroupChanges`.
    GroupChanges {
        /// The log index through which changes are known.
        index: u64,
        /// The changes, with those of a group adjacent; `None` if the change log does not reach back far enough.
        changes: Option<Vec<super::GroupChange>>,
    },
    /// To `GroupNews` with `until`.
    ListUpdates {
        /// The log index through which they go.
        index: u64,
        /// The requested groups that have changed.
        groups: Vec<super::GroupUpdate>,
    },
    /// To `Delivery` and `SetDelivery`.
    Delivery {
        /// The settings of exactly that group or channel.
        own: super::DeliverySettings,
        /// The policy in effect there.
        #[serde(with = "crate::cluster::encoding::DeliveryPolicy")]
        effective: crate::model::DeliveryPolicy,
    },
    /// To `Presence`: whether each user is online. The state of a user who is left out is unknown.
    Presence(Vec<(UserNumber, bool)>),
    /// To `Typing`, in its order: the verdict on each typist.
    Typing(Vec<Result<(), Refusal>>),
    /// To `Numbers`, in its order.
    Users(Vec<UserNumber>),
    /// To `DeliverBatch`.
    Delivered {
        /// The number of leading records that the shard has committed, now or earlier.
        count: u32,
    },
    /// To `Remove`.
    Removed {
        /// The number of memberships that it ended.
        removed: u32,
        /// The group's version afterwards.
        version: u64,
        /// As in `Fenced`.
        pending: Vec<ChannelId>,
        /// As in `Fenced`.
        more: u32,
    },
    /// To `Inventory`.
    Inventory(super::InventoryReply),
    /// To `GrantLifetime`.
    GrantLifetime {
        /// The node's `grant_lifetime_seconds`.
        seconds: u32,
    },
    /// The reply to a request about inboxes.
    Inbox(Box<super::inbox::InboxReply>),
    /// To `OpenDirect`.
    Direct {
        /// The chat's channel.
        #[serde(with = "encoding::ChannelInfo")]
        info: ChannelInfo,
        /// Whether this attempt created the chat.
        created: bool,
    },
    /// To `Blocks`: the blocked users, ascending by number.
    Blocks(Vec<(UserNumber, crate::model::ids::UserId)>),
    /// The reply to a request about events.
    Events(Box<super::events::EventsReply>),
    /// A page of a shard's user directory.
    Directory {
        /// The users, by name.
        users: Vec<(crate::model::ids::UserId, UserNumber)>,
        /// The `after` of the next page, if there may be one.
        next: Option<crate::model::ids::UserId>,
    },
}
