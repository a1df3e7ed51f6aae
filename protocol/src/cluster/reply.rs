//! Replies and refusals: the responses to cluster requests.

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    AccessReply, ApiKey, AppKey, ChannelInfo, EntryRange, Grant, GroupInfo, LeadersStatus, LegacyGroupUpdate,
    ListedChannel, MemberInfo, Memberships, MentionsPage, NodeStatus, NodesReply, OnlineEdge, Page, ReadUpTo,
    RevalidationReply, RoleInfo, UnreadResult, UpgradeReply, UserPrefetch, UserReads,
};
use crate::cluster::encoding::{self, As};
use crate::cluster::placement::ClusterMap;
use crate::model::ClusterVersion;
use crate::model::block::BlockVersions;
use crate::model::code::Code;
use crate::model::ids::{ChannelId, Epoch, GroupId, NodeId, Seq, ShardId, Ts, UserNumber};
use crate::model::rate_limit::RateLimited;

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum Refusal {
    /// This node does not lead the shard. Retry at `leader`, or later if there is none.
    NotLeader {
        /// `None` if this node knows no leader, as during an election.
        leader: Option<NodeId>,
    },
    /// An error to pass on to the client.
    Code {
        #[serde(with = "super::codes")]
        code: Code,
        /// A human-readable description.
        text: String,
    },
    /// The grant is outdated, for example because it has expired or predates a fence that affects its user. Clients never see this: the
    /// edge retries with a fresh grant, and reports the resulting outcome.
    GrantStale,
    /// The channel is private, and its access list does not admit the grant. Clients never see this: to them the channel does not exist.
    NoAccess,
    /// A rate limit is exceeded, and this attempt had no effect. Older wire versions carry it as [`Code::RateLimited`].
    RateLimited(Box<RateLimited>),
    /// The request was shed, and this attempt had no effect. Wire versions below 13 carry it as [`Code::Overloaded`], without the delay.
    Overloaded {
        /// A human-readable description.
        text: String,
        /// The time to wait before a retry; 0 if there is no estimate.
        retry_after_ms: u32,
    },
}

impl Refusal {
    /// Whether the request was shed, with or without a delay for its retry.
    #[doc(hidden)]
    pub fn is_overloaded(&self) -> bool {
        matches!(
            self,
            Self::Overloaded { .. }
                | Self::Code {
                    code: Code::Overloaded,
                    ..
                }
        )
    }
}

// `remote = "Self"` turns the derived implementations into inherent functions, which these two call.
impl Serialize for Refusal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct DerivedRefusal<'a>(#[serde(with = "Refusal")] &'a Refusal);

        let Self::Overloaded { text, .. } = self else {
            return Self::serialize(self, serializer);
        };
        let code = Code::Overloaded;
        let text = text.clone();
        let older = Self::Code { code, text };
        encoding::with_fallback(ClusterVersion::V5, DerivedRefusal(self), DerivedRefusal(&older))
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Refusal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize(deserializer)
    }
}

/// The answer to a [`Request`](super::Request).
pub type ReplyResult = Result<Reply, Refusal>;

/// The result of a successful request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// Reply to `Map`.
    Map(#[serde(with = "encoding::ClusterMap")] ClusterMap),
    /// Reply to `App`; `None` for an unknown app.
    App(#[serde(with = "As::<Option<Vec<encoding::AppKey>>>")] Option<Vec<AppKey>>),
    /// Reply to requests that return no data.
    Done,
    /// Reply to `Number`.
    User(UserNumber),
    /// Reply to `CreateChannel` and `Channel`.
    Channel {
        /// The channel.
        #[serde(with = "encoding::ChannelInfo")]
        info: ChannelInfo,
        /// Whether only the members on its access list have access.
        private: bool,
    },
    /// Reply to `Grant`.
    Grant(Grant),
    /// Reply to `Append`.
    Appended {
        epoch: Epoch,
        seq: Seq,
        ts: Ts,
        /// Whether this is a deduplicated retry: an earlier attempt appended the message.
        repeat: bool,
    },
    /// Reply to `Page`, `Changes` and `Messages`.
    Page(Page),
    /// Reply to `Status`.
    Status(NodeStatus),
    /// Reply to `Deliver`, if earlier records are missing. The record was not applied.
    DeliverFrom {
        /// The number of the record that the shard expects next.
        expected: u64,
    },
    /// Reply to `LeaseNumbers`: the range `start..end`.
    Leased { start: u64, end: u64 },
    /// Reply to `Clock`: Unix milliseconds.
    Clock(u64),
    /// Reply to a [`FenceRequest`](super::FenceRequest) other than `Remove`.
    Fenced {
        /// The group version that the change created; an existing version if the request changed nothing.
        version: u64,
        /// The channels whose shard has not committed the fence yet, at most [`super::PENDING_CHANNELS_MAX`]. Empty if the change is in
        /// effect everywhere.
        pending: Vec<ChannelId>,
        /// The number of further pending channels that are not listed.
        more: u32,
    },
    /// Reply to `Info`.
    Group(GroupInfo),
    /// Reply to `Groups`.
    Groups(Vec<GroupId>),
    /// Reply to `Members`.
    Members(Vec<MemberInfo>),
    /// Reply to `Channels`.
    Channels(Vec<ListedChannel>),
    /// Reply to `JoinAll`.
    Joined {
        /// The number of users who were not members before.
        joined: u32,
    },
    /// Reply to `ApiKeys`; empty for an unknown app.
    ApiKeys(#[serde(with = "As::<Vec<encoding::ApiKey>>")] Vec<ApiKey>),
    /// Reply to `KnownNumber`.
    KnownUser(Option<UserNumber>),
    /// Reply to `Change` and `Sent`.
    Changed {
        epoch: Epoch,
        seq: Seq,
        ts: Ts,
        /// Whether an earlier attempt appended the entry.
        repeat: bool,
        /// The seq of the target's previous change; 0 if there is none.
        before: Seq,
    },
    /// Reply to `Roles`.
    Roles(Vec<RoleInfo>),
    /// Reply to `Expansion`.
    Expansion {
        epoch: Epoch,
        /// The seq of the message's last change; 0 if there is none.
        version: Seq,
        /// Ascending by key.
        expansion: Vec<(String, String)>,
        /// Whether another page follows.
        more: bool,
    },
    /// Reply to `Extent`.
    Extent {
        /// The group version.
        version: u64,
        /// The message shards that hold the group's channels, and the session shard of the requested user, if any.
        shards: Vec<ShardId>,
    },
    /// Reply to `Mentions`.
    Mentions(MentionsPage),
    /// Reply to `ReadAccess`.
    Access(AccessReply),
    /// Reply to `Versions`.
    Versions(BlockVersions),
    /// Reply to `Hidden`.
    Hidden {
        /// The messages, ascending; at most [`HIDDEN_SEQS_MAX`](crate::model::limits::HIDDEN_SEQS_MAX).
        seqs: Vec<Seq>,
        /// Whether another page follows.
        more: bool,
    },
    /// Reply to `Accessible`: the requested channels that exist and that the member can access.
    Accessible(#[serde(with = "As::<Vec<encoding::ChannelInfo>>")] Vec<ChannelInfo>),
    /// Reply to `MemberChannels`.
    MemberChannels {
        /// The channels, at most [`CHANNELS_LISTED_MAX`](crate::model::limits::CHANNELS_LISTED_MAX).
        channels: Vec<ListedChannel>,
        /// The group's default channel, if the member can access it.
        default_channel: Option<ChannelId>,
        /// Whether another page follows.
        more: bool,
    },
    /// Reply to `MembersAmong` and `VisibleMembers`.
    MembersAmong {
        /// The group version.
        version: u64,
        /// The users in the order of the request, with the unused number 0 in place of each non-member.
        members: Vec<UserNumber>,
    },
    /// Reply to `Leads`.
    Leads(Vec<ShardId>),
    /// Reply to `Online`, ascending by edge; `None` in a cluster without session shards, which does not track presence.
    Online(Option<Vec<OnlineEdge>>),
    /// Reply to `Leaders`.
    Leaders(LeadersStatus),
    /// Reply to `Arrive`.
    Arrived(UserPrefetch),
    /// Reply to `Upgrade`.
    Upgrade(UpgradeReply),
    /// Reply to `Memberships` and `Membership`.
    Memberships(Memberships),
    /// Reply to `Read`: the resulting read positions, in the order of the request.
    Read(Vec<ReadUpTo>),
    /// Reply to `Reads`.
    Reads(UserReads),
    /// Reply to `Unread`.
    Unread {
        /// The shard's log index that the counts reflect.
        index: u64,
        /// One per channel, in the order of the request.
        counts: Vec<UnreadResult>,
    },
    /// Reply to `News`.
    News {
        /// The log index through which changes are reported.
        index: u64,
        /// The [hashes](super::group_hash) of the changed groups; `None` if any group may have changed.
        groups: Option<Vec<u64>>,
    },
    /// Reply to `Draft`; empty if there is no draft.
    Draft(Bytes),
    /// Reply to `GroupNews`.
    GroupNews {
        /// The log index through which updates are reported.
        index: u64,
        /// The groups that have updates; `None` if the shard cannot determine the changes since the requested index.
        groups: Option<Vec<LegacyGroupUpdate>>,
    },
    /// Reply to `Nodes`.
    Nodes(NodesReply),
    /// Reply to `Stretch`.
    Stretch(EntryRange),
    /// Reply to `Pages`, in the order of the queries. One query may fail alone, such as for a channel that is not on this shard.
    Pages(Vec<Result<RevalidationReply, Refusal>>),
    /// Reply to `StartDigest` and `Digest`.
    Digest(super::DigestReply),
    /// Reply to `Deletion`.
    Deletion {
        /// Whether the shard has work left.
        pending: bool,
        /// From a session shard: the log index of each message shard through which it has removed the drafts of deleted channels.
        forgotten: Vec<(ShardId, u64)>,
    },
    /// Reply to `Erasure`.
    Erasure(super::ErasureReply),
    /// Reply to `Apps`.
    Apps(super::AppsReply),
    /// Reply to `Profile`.
    Profile(super::ProfileReply),
    /// Reply to `ListMembers`.
    MemberPage(super::MemberPage),
    /// Reply to `Limits`.
    Limits(super::LimitsReply),
    /// Reply to `Notify`.
    Notify(Box<super::NotifyReply>),
    /// Reply to `Devices`.
    Devices(super::DeviceReply),
    /// Reply to `Push`.
    Push(Box<super::push::PushReply>),
    /// Reply to `Departed`, in request order: the users who are not members or have rejoined since their grant; all if the group is gone.
    Departed(Vec<UserNumber>),
    /// Reply to `GroupChanges`.
    GroupChanges {
        /// The log index through which changes are known.
        index: u64,
        /// The changes, with those of a group adjacent; `None` if the change log does not reach back far enough.
        changes: Option<Vec<super::GroupChange>>,
    },
    /// Reply to `GroupNews` with `until`.
    ListUpdates {
        /// The log index through which updates are reported.
        index: u64,
        /// The requested groups that have changed.
        groups: Vec<super::GroupUpdate>,
    },
    /// Reply to `Delivery` and `SetDelivery`.
    Delivery {
        /// The settings made on the requested group or channel itself, without inherited ones.
        own: super::DeliverySettings,
        /// The policy in effect for that group or channel.
        #[serde(with = "crate::cluster::encoding::DeliveryPolicy")]
        effective: crate::model::DeliveryPolicy,
    },
    /// Reply to `Presence`: whether each user is online. The state of a user who is left out is unknown.
    Presence(Vec<(UserNumber, bool)>),
    /// Reply to `Typing`: whether each typist was accepted, in the order of the request.
    Typing(Vec<Result<(), Refusal>>),
    /// Reply to `Numbers`, in the order of the request.
    Users(Vec<UserNumber>),
    /// Reply to `DeliverBatch`.
    Delivered {
        /// The number of leading records that the shard has committed, now or earlier.
        count: u32,
    },
    /// Reply to `Remove` and `Ban`.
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
    /// Reply to `Inventory`.
    Inventory(super::InventoryReply),
    /// Reply to `GrantLifetime`.
    GrantLifetime {
        /// The node's `grant_lifetime_seconds`.
        seconds: u32,
    },
    /// The reply to a request about inboxes.
    Inbox(Box<super::inbox::InboxReply>),
    /// Reply to `OpenDirect`.
    Direct {
        /// The chat's channel.
        #[serde(with = "encoding::ChannelInfo")]
        info: ChannelInfo,
        /// Whether this attempt created the chat.
        created: bool,
    },
    /// Reply to `Blocks`: the blocked users, ascending by number.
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
    /// Reply to `Recovery`.
    #[doc(hidden)]
    Recovery(Box<super::recovery::RecoveryReply>),
    /// The reply to a request about bans.
    #[doc(hidden)]
    Bans(super::bans::BanReply),
    /// A page of a shard's open reports.
    #[doc(hidden)]
    Reports(super::reports::ReportPage),
    /// Reply to `CheckBlocks`: the blocks that exist.
    #[doc(hidden)]
    Blocked(Vec<super::blocks::BlockPair>),
    /// Reply to `Moderation`.
    #[doc(hidden)]
    Moderation(Box<super::moderation::ModerationReply>),
    /// Reply to `Reactions`.
    #[doc(hidden)]
    Reactions(super::reactions::ReactionsReply),
    /// Reply to a read of `Threads`.
    #[doc(hidden)]
    Indexed(Box<super::threads::IndexedPage>),
    /// Reply to `Receipts`.
    #[doc(hidden)]
    Receipts(Box<super::receipts::ReceiptsReply>),
    /// Reply to `Files`.
    #[doc(hidden)]
    Files(Box<super::files::FilesReply>),
    /// Reply to `Search`.
    #[doc(hidden)]
    Search(Box<super::search::SearchReply>),
    /// Reply to `Import`.
    #[doc(hidden)]
    Import(super::import::ImportReply),
    /// Reply to `SlowLog`.
    #[doc(hidden)]
    SlowLog(Box<super::slow_log::Snapshot>),
    /// Reply to `ChannelNames`.
    #[doc(hidden)]
    ChannelNames(#[serde(with = "As::<Vec<encoding::ChannelInfo>>")] Vec<ChannelInfo>),
    /// Reply to `Suspensions`.
    #[doc(hidden)]
    Suspensions(Box<super::suspensions::SuspensionReply>),
    /// Reply to `SkipRemoved`.
    #[doc(hidden)]
    Anchor(crate::model::ids::Position),
    /// The reply to a request about invitations.
    #[doc(hidden)]
    Invitations(Box<super::invitations::InvitationReply>),
    /// Reply to `Names`.
    #[doc(hidden)]
    Names(Box<super::names::NamesReply>),
    /// Reply to `Importer`.
    #[doc(hidden)]
    Importer(Box<super::import::ImporterReply>),
    /// Reply to `UserContent`.
    #[doc(hidden)]
    UserContent(super::user_content::ContentPage),
    /// Reply to `Audit`.
    #[doc(hidden)]
    Audit(Vec<super::audit::AuditEntry>),
}
