//! The cluster wire: the internal protocol from edge to core and from core to core.
//!
//! It uses ALPN `throng-cluster/1`, mutual TLS and the framing of the client wire. Payloads are the types of this module in the
//! versioned [`encoding`]. Nodes of different releases meet during a rolling upgrade, so [`ClusterHello`] negotiates a version first,
//! and [`encode_at`] and [`decode_at`] take it.
//!
//! The order of variants and fields is the format: add a variant at the end, and mark a new field with
//! [`Since`]. `protocol/golden` pins the bytes.

mod access;
mod apps;
mod audience;
#[doc(hidden)]
pub mod audit;
mod backup;
#[doc(hidden)]
pub mod bans;
#[doc(hidden)]
pub mod blocks;
mod capped;
mod codes;
mod delivery;
mod devices;
mod digest;
pub mod encoding;
mod erasure;
pub mod events;
pub mod fair;
mod fence;
#[doc(hidden)]
pub mod files;
mod grant;
mod group_changes;
mod identity;
#[doc(hidden)]
pub mod import;
pub mod inbox;
mod inventory;
#[doc(hidden)]
pub mod invitations;
mod leaders;
mod legacy_update;
mod list_update;
mod list_version;
mod member_list;
mod membership;
mod mention;
pub mod mentions;
#[doc(hidden)]
pub mod moderation;
#[doc(hidden)]
pub mod names;
mod nodes;
pub(crate) mod notify;
mod pages;
pub mod placement;
mod prefetch;
mod presence;
mod profile;
pub mod push;
mod rate_limits;
#[doc(hidden)]
pub mod reactions;
#[doc(hidden)]
pub mod receipts;
#[doc(hidden)]
pub mod recovery;
mod reply;
#[doc(hidden)]
pub mod reports;
mod request;
#[doc(hidden)]
pub mod sanctions;
#[doc(hidden)]
pub mod search;
mod settings;
mod shards;
mod signal;
#[doc(hidden)]
pub mod slow_log;
#[doc(hidden)]
pub mod spec;
#[doc(hidden)]
pub mod suspensions;
mod tally;
#[doc(hidden)]
pub mod threads;
mod typed;
mod unread;
mod upgrade;
#[doc(hidden)]
pub mod user_content;
mod versions;
mod wire8;

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use self::encoding::{As, Since};
use crate::model::ids::{
    ChannelId, ChannelNumber, ClientMessageId, EdgeId, Epoch, NodeId, Position, RoleId, Seq, ShardId, Ts,
    UserId, UserNumber,
};

pub use access::{
    AccessList, AccessQuery, AccessReply, MEMBER_USER_GROUPS_MAX, PRINCIPALS_MAX, USER_GROUPS_MAX,
    UserGroupInfo,
};
pub use apps::{APPS_PAGE_MAX, AppChange, AppOutcome, AppSummary, AppsReply, AppsRequest};
pub use audience::{
    AUDIENCE_SINCE, AudienceState, NamedTypist, ReportedTypist, TYPING_GRANTS_MAX, TYPING_REPORT_MAX,
    TypingReport, is_notable_change,
};
pub use backup::{BACKUP_LANE, BACKUP_SINCE, BackupEvent, LogEnd, SHARD_BACKUP_LANE, ShardBackupRequest};
pub use capped::{
    BLOCKS_PER_SHARD_MAX, BlocksQuery, CAPPED_CHANNELS_MAX, CAPPED_MEMBERS_MAX, CAPPED_UNSUPPORTED,
    CappedRequest, GroupKind, UserPair, direct_channel, direct_group, direct_users,
};
pub use delivery::DeliverySettings;
pub use devices::{DeviceOperation, DeviceReply, DeviceRequest};
pub use digest::DigestReply;
pub use erasure::{
    ERASED_NAME, ErasureNotice, ErasureNotices, ErasurePhase, ErasureReply, ErasureRequest, ErasureStatus,
    NameDigest, erased_user,
};
pub use fence::{FenceAt, FenceTable, Fenced};
pub use grant::{Grant, Requester};
pub use group_changes::{AffectedMembers, GroupChange};
pub use identity::{Claim, ClusterId, ClusterIdentity, FIRST_INCARNATION, IDENTITY_SINCE, InvalidClusterId};
pub use inventory::{InventoryReply, InventoryRequest};
pub use leaders::{LEADER_SKEW_MS, LeaderNode, LeadersStatus, RttWarning};
pub use legacy_update::{LegacyGroupUpdate, RevokedUsers, UpdateTarget};
pub use list_update::{
    AccessLoss, AccessLosses, ChannelUpdate, GroupUpdate, LossScope, MentionHashes, Recipient,
    UPDATE_ENTRIES_MAX, UpdateEntry,
};
pub use list_version::{CachedRows, Coverage, GroupComparison, GroupDigest, ListOwner, ListVersion};
pub use member_list::{CursorScope, ListedMember, MEMBERS_UNSUPPORTED, MemberPage, MemberQuery};
pub use membership::{
    ChannelLocation, GroupAccess, MEMBERSHIP_CHANNELS_MAX, MEMBERSHIP_TITLE_BYTES_MAX, Membership,
    Memberships, NamedChannels, SELECTED_GROUPS_MAX, Selection,
};
pub use mention::MentionsPage;
pub use nodes::{
    ClusterNodes, GroupMembers, NewNode, NodeDirectory, NodeGroups, NodeParticipation, NodesChange,
    NodesReply, NodesRequest, PreconditionFailure,
};
#[doc(hidden)]
pub use nodes::{NodeOverview, NodeState};
pub use notify::{NotifyChange, NotifyReply, NotifyRequest};
pub use pages::{
    BlockState, EntryRange, PAGE_BLOCKS_MAX, PAGE_READERS_MAX, PageState, RANGE_BYTES_MAX, RevalidationQuery,
    RevalidationReply,
};
pub use prefetch::{ResolvedChannel, UserPrefetch};
pub use presence::{
    ADDRESS_BYTES_MAX, DEVICE_READS_MAX, DEVICE_READS_PER_FRAME, DeviceRead, DeviceReads,
    EDGE_LOCATION_SINCE, EdgeLocation, OnlineEdge, PRESENCE_HEARTBEAT, PRESENCE_LANE, PRESENCE_UNSUPPORTED,
    PresenceEvent, PresenceRequest, REACTION_NOTICES_SINCE, ROW_CHANGES_SINCE, ReactionNotice, RowChange,
    SIGN_OUTS_SINCE, group_hash,
};
pub use profile::{
    AppSettings, AppSettingsUpdate, ChangedProfiles, DisplayInfo, DisplayInfoUpdate, ProfileReply,
    ProfileRequest, UserProfile, UserProfileUpdate, user_hash,
};
pub use rate_limits::{
    ChannelNames, EDGE_RULES_PER_APP_MAX, EDGE_USAGE_ROWS_MAX, EdgeRules, EdgeUsage, LimitsReply,
    LimitsRequest, NamedRule, RULES_PAGE_MAX, RULES_PER_APP_MAX, RuleChange, TOP_ROWS_MAX, Usage,
};
pub use reply::{Refusal, Reply, ReplyResult};
pub use request::{
    ChannelRequest, FenceRequest, GroupRequest, MetaRequest, NodeRequest, Request, ShardRequest, UserRequest,
};
pub use shards::{ShardSizes, ShardsChange, ShardsReport};
pub use signal::{FeedSignal, Signal, SignalContent};
pub use tally::{ThreadTotals, UnreadTally};
#[doc(hidden)]
pub use typed::{ResponseDecoder, Rpc, Signatures, UnexpectedReply, response};
pub use unread::{
    ChannelPrefs, ChannelRead, ChannelUnread, GroupUnreadQuery, HIDDEN_UNREAD_MAX, LastEntry, READS_MAX,
    UNREAD_CHANNELS_MAX, UnreadQuery, UnreadResult, UserRead, UserReads, unread_queries,
};
pub use upgrade::{
    ClusterVersions, EdgeVersions, NodeVersions, PeerVersions, UpgradeBlocker, UpgradeReply, UpgradeRequest,
};
pub use versions::{
    BUILD, BUILD_SINCE, CLUSTER_V2_SINCE, FIRST_VERSION, JOIN_SINCE, NEWEST_VERSION, OlderNode, VERSIONS,
    decode_at, decode_reply, encode_at, encode_reply, max_level_for_wire, versions_at,
};

#[doc(hidden)]
pub use crate::compat::cluster::*;
pub use crate::model::{
    AccessChange, Anchor, ApiKey, AppKey, CHANNELS_PER_GROUP_MAX, Change, ChangeError, ChannelInfo,
    ChannelPrefsChange, Direction, EVERYONE, EntryKind, Fence, FenceKind, GrantClaims, GroupLimits, Hole,
    LimitTooHigh, MEMBER_ROLES_MAX, MemberPrincipal, Mention, MentionFlags, Mentions, MessageOptions,
    OptionsError, OverLimit, PENDING_CHANNELS_MAX, Permissions, Quote, RETENTION_AGE_MS_MIN,
    RETENTION_ENTRIES_MIN, ReadUpTo, ResolvedMentions, Retention, RetentionError, StoredChange,
    StoredMentions, StoredOptions, StoredQuote, TokenAlgorithm, check_extension_key, check_extensions,
};

/// The ALPN protocol id of the cluster wire.
pub const ALPN: &[u8] = b"throng-cluster/1";

/// The lane kind for RPCs: [`Request`]s and their [`ReplyResult`]s.
pub const REQUEST_LANE: u8 = 1;

/// The lane kind for the RPCs of clients' work, which carry a deadline. Polls on the [`REQUEST_LANE`] do not wait behind them.
pub const WORK_LANE: u8 = 6;

/// The first wire version with the [`WORK_LANE`].
pub const WORK_SINCE: u16 = 13;

/// The lane kind for feeds: [`FeedRequest`]s in one direction and [`FeedEvent`]s in the other, one per frame.
pub const FEED_LANE: u8 = 2;

/// Lane kinds from this one on are used only between core nodes.
pub const CORE_LANES: u8 = 16;

/// The first message of a connection, in both directions, on its own lane. Without a common version the connection is closed.
///
/// It precedes the negotiation, so it can never get another field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterHello {
    /// The wire versions that the sender supports.
    pub versions: Vec<u16>,
    /// The sender's cluster; a node of another cluster is rejected.
    pub cluster: String,
}

/// A peer's identity, taken from its TLS certificate and never from its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PeerId {
    Core(NodeId),
    Edge(EdgeId),
    /// An operator's tool, such as `throng ctl`.
    Admin,
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Core(node) => write!(f, "core node {node}"),
            Self::Edge(edge) => write!(f, "edge {edge}"),
            Self::Admin => f.write_str("an operator's tool"),
        }
    }
}

/// One entry of a channel's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub seq: Seq,
    pub ts: Ts,
    #[serde(with = "encoding::EntryKind")]
    pub kind: EntryKind,
    pub sender_number: UserNumber,
    pub sender: UserId,
    /// The sender's idempotency key.
    pub client_message_id: ClientMessageId,
    /// The opaque payload. For an edit: its target's current body. Empty for other changes.
    pub body: Bytes,
    /// For a change: the seq of the message that it changes. 0 for other entries.
    pub target: Seq,
    /// For a message: the seq of the last change that it includes. For a change: the seq of its target's previous change. For an
    /// [`EntryKind::Quoted`]: the seq of the quoted message's last change. 0 if there is none.
    pub version: Seq,
    /// Why the entry has no content. For a change: its target's hole.
    #[serde(with = "encoding::Hole")]
    pub hole: Hole,
    /// For a message: its key-value extensions. For a change to them: the keys that it touched, with their current values.
    pub expansion: Vec<(String, String)>,
    /// For a change to extensions: the keys that it touched and that no longer exist.
    pub removed: Vec<String>,
    /// For a message: its extensions are too large to be inlined, and must be read separately.
    pub keys_elsewhere: bool,
    /// The running total of messages that count as unread for everybody, up to and including this entry.
    pub counted: u64,
    /// The message options; `None` for a plain message. For an edit, they hold its target's current mentions. For an
    /// [`EntryKind::Quoted`], they identify the message that has changed.
    #[serde(with = "As::<Option<Box<encoding::ReaderOptions>>>")]
    pub qualities: Option<Box<StoredOptions>>,
    /// The annotations of a message or, for an edit or a publication, the current ones of its target; `None` if they are empty.
    #[serde(with = "Since::<4, Option<Box<encoding::Annotations>>>")]
    pub annotations: Option<Box<crate::model::Annotations>>,
}

impl Entry {
    /// Whether this is a publication: a change of extensions without keys, which carries its target's annotations.
    pub fn is_publication(&self) -> bool {
        self.kind == EntryKind::Expand
            && self.sender_number == UserNumber(0)
            && self.client_message_id == ClientMessageId(0)
            && self.expansion.is_empty()
            && self.removed.is_empty()
    }

    /// Whether this is a reply that was not also sent to the channel. A recalled or deleted one cannot be recognised.
    pub fn is_thread_only(&self) -> bool {
        let root = self.annotations.as_ref().and_then(|some| some.thread_root);
        root.is_some()
            && self
                .qualities
                .as_ref()
                .is_some_and(|stored| stored.said.uncounted)
    }

    /// Whether `reader` may see the content: the message is unrestricted, or `reader` is its sender or a recipient.
    pub fn is_visible_to(&self, reader: UserNumber) -> bool {
        let options = self.qualities.as_deref();
        reader == self.sender_number || options.is_none_or(|options| options.is_visible_to(reader))
    }

    /// The approximate size in a page, in bytes.
    pub fn size(&self) -> usize {
        let pairs = self
            .expansion
            .iter()
            .map(|(key, value)| key.len() + value.len() + 16);
        let removed = self.removed.iter().map(|key| key.len() + 8);
        let texts = pairs.sum::<usize>()
            + removed.sum::<usize>()
            + self.qualities.as_deref().map_or(0, StoredOptions::size)
            + self
                .annotations
                .as_ref()
                .map_or(0, |annotations| annotations.size());
        self.body.len() + self.sender.as_str().len() + texts + ENTRY_OVERHEAD_BYTES
    }

    /// The size in a page for `reader`. A withheld entry counts as a constant, so that page boundaries do not leak its size.
    pub fn size_for(&self, reader: UserNumber) -> usize {
        if self.is_visible_to(reader) {
            self.size()
        } else {
            WITHHELD_BYTES
        }
    }
}

/// The approximate size of an entry's fixed fields.
const ENTRY_OVERHEAD_BYTES: usize = 48;

/// The size of a withheld entry, whose sender is a one-letter placeholder.
const WITHHELD_BYTES: usize = ENTRY_OVERHEAD_BYTES + 1;

/// A message to append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    pub channel: ChannelNumber,
    /// The sender's authorization.
    pub by: Requester,
    /// The sender's idempotency key.
    pub client_message_id: ClientMessageId,
    /// The time of the first attempt, in Unix milliseconds by the client's estimate of the cluster's clock.
    pub first_attempt_ms: u64,
    pub body: Bytes,
    /// The message options.
    #[serde(with = "As::<encoding::MessageOptions>")]
    pub qualities: Option<Box<StoredOptions>>,
    /// The initial key-value extensions.
    pub expansion: Vec<(String, String)>,
}

/// A change to append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendChange {
    pub channel: ChannelNumber,
    /// The sender's authorization.
    pub by: Requester,
    /// The sender's idempotency key. Messages and changes share one key space.
    pub client_message_id: ClientMessageId,
    /// As in [`Append`].
    pub first_attempt_ms: u64,
    /// The message to change.
    pub target: Position,
    #[serde(with = "As::<encoding::Change>")]
    pub change: StoredChange,
    /// For the event of a recall or deletion.
    #[serde(with = "encoding::Since::<5>")]
    pub note: sanctions::Note,
    /// Locks or unlocks the extension keys that the app sets; `None` keeps their locks.
    #[serde(with = "encoding::Since::<5>")]
    pub lock: Option<bool>,
    /// Whether an edit makes a message that was sent as silent notify.
    #[serde(with = "encoding::Since::<5>")]
    pub notify: bool,
}

/// The maximum number of groups in one page; the same as for members.
pub const GROUPS_PAGE_MAX: u32 = 500;

/// The maximum number of members in one request or page: about 40 KiB with 64-byte names, which is a small part of a frame.
pub const MEMBERS_PAGE_MAX: u32 = 500;

/// The maximum number of users in one [`GroupRequest::Departed`]: at most 100 KB, and a few milliseconds of reads.
pub const DEPARTED_CHECK_MAX: usize = 5_000;

/// The maximum number of roles per group, not counting the implicit role of everyone. This is Discord's limit.
pub const ROLES_MAX: usize = 250;

/// The maximum number of channels in one page; the same as for members.
pub const CHANNELS_PAGE_MAX: u32 = 500;

/// A group's state on its management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    /// The version at which the group was created, which distinguishes it from earlier groups with the same name.
    pub since: u64,
    /// The group version, which grows with every management change.
    pub version: u64,
    /// The group's creator, while a member. `None` for a direct chat, and once a kick has ended the creator's rights.
    pub creator: Option<UserId>,
    pub members: u64,
    pub channels: u32,
    pub default_channel: Option<ChannelId>,
    #[serde(with = "encoding::GroupLimits")]
    pub limits: GroupLimits,
    /// Whether users cannot join without an invitation.
    pub closed: bool,
    /// The interval between its list updates, in seconds; 0 for the default.
    #[serde(with = "encoding::Since::<3>")]
    pub list_interval_s: u8,
    /// Whether its members may query each other's presence.
    #[serde(with = "encoding::Since::<3>")]
    pub presence_visible: bool,
    #[serde(with = "encoding::Since::<3>")]
    pub kind: GroupKind,
    /// The only reactions that it allows; `None` if it allows all.
    #[serde(with = "encoding::Since::<4>")]
    pub allowed_reactions: Option<Vec<crate::model::ReactionName>>,
    /// Whether it accepts invitations although it is closed.
    #[serde(with = "encoding::Since::<5>")]
    pub accepts_invitations: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberInfo {
    pub user: UserId,
    pub number: UserNumber,
    /// The group version at which the membership began.
    pub since: u64,
    /// The end of the member's mute in Unix milliseconds, which may have passed; 0 if none is set.
    pub muted_until: u64,
    /// The member's roles, sorted by name.
    pub roles: Vec<RoleId>,
    /// When the membership began, Unix milliseconds; 0 for the group's creator and for one from before cluster version 2.
    #[serde(with = "encoding::Since::<3>")]
    pub joined_at_ms: u64,
    /// The actor and reason of the member's mute, if they are recorded.
    #[serde(with = "encoding::Since::<5>")]
    pub muted_by: Option<Box<sanctions::Attribution>>,
}

/// A channel's state on its group's management shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedChannel {
    #[serde(with = "encoding::ChannelInfo")]
    pub info: ChannelInfo,
    /// Whether the channel is read-only for members.
    pub archived: bool,
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    /// Whether only the members on its access list have access.
    pub private: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleInfo {
    pub role: RoleId,
    #[serde(with = "encoding::Permissions")]
    pub permissions: Permissions,
}

/// A page of a channel's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    pub epoch: Epoch,
    /// The seq that precedes the page's first entry, for this reader.
    pub prev: Seq,
    /// The entries, ascending.
    pub entries: Vec<Entry>,
    /// The last seq of the log when the page was read.
    pub head: Seq,
    /// The version of the last of the group's fences that the shard had when the page was read. A feed below this version is lagging.
    pub fenced: u64,
    /// If requested, the fences located within the page, ascending. That range runs from `prev` to just before the last entry, or to the
    /// end of the log if the last entry is the head, so consecutive pages report each fence once.
    pub fences: Vec<FenceAt>,
    /// The oldest retained seq; `head + 1` if no entry is retained.
    pub oldest: Seq,
}

/// The status of a node's replicas, for operators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    pub node: NodeId,
    pub shards: Vec<ShardStatus>,
    /// The snapshot that it is receiving.
    #[serde(with = "encoding::Since::<3>")]
    pub snapshot: Option<SnapshotProgress>,
    #[doc(hidden)]
    #[serde(with = "encoding::Since::<5>")]
    pub recently_shed: Vec<RecentlyShed>,
}

/// The requests of one app that a queue has refused in the last seconds. The texts are the labels of the metric.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct RecentlyShed {
    pub queue: String,
    /// The core node or shard that the queue serves; empty if the process has only one such queue.
    pub target: String,
    /// Empty for the sum of all apps that are unknown or not named.
    pub app: String,
    pub count: u32,
}

impl RecentlyShed {
    pub fn labels(&self) -> [(&str, &str); 3] {
        [
            ("queue", &self.queue),
            ("target", &self.target),
            ("app", &self.app),
        ]
    }
}

/// The progress of an incoming snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotProgress {
    pub shard: ShardId,
    pub from: NodeId,
    pub received_bytes: u64,
    /// The size; unknown while the sender prepares the snapshot, or if it runs an older release.
    pub total_bytes: Option<u64>,
    /// Whether the snapshot is complete and being installed.
    pub installing: bool,
    /// The number of shards that wait for their turn.
    pub waiting: u32,
}

/// The status of one replica on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardStatus {
    pub shard: ShardId,
    /// The leader, as far as this replica knows.
    pub leader: Option<NodeId>,
    /// The current Raft term.
    pub term: u64,
    /// The index of the last Raft log entry.
    pub last_log: u64,
    /// The index of the last applied entry.
    pub applied: u64,
    /// Why the replica is not serving, if so: it has stopped, or it is waiting (see [`Self::waiting_for`]).
    pub failed: Option<String>,
}

/// The prefix of `failed` for a replica that is only waiting. Tools of every release can print such a reason verbatim.
const WAITING_PREFIX: &str = "waits: ";

impl ShardStatus {
    /// Builds the `failed` text of a replica that is waiting before it can participate.
    pub fn waiting(condition: &str) -> String {
        format!("{WAITING_PREFIX}{condition}")
    }

    /// The condition that the replica is waiting for; `None` if it is serving or has failed.
    pub fn waiting_for(&self) -> Option<&str> {
        self.failed.as_deref()?.strip_prefix(WAITING_PREFIX)
    }
}

/// A request of an edge on its feed lane to a core node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedRequest {
    /// Starts a feed of a channel after a position. The response is `Opened` or `Reset`, followed by the feed's events, or `Refused`.
    Follow {
        #[serde(with = "encoding::ChannelInfo")]
        channel: ChannelInfo,
        /// The edge has all entries up to here; `Position::default()` starts at the head.
        position: Position,
        /// The edge holds the fences up to this version, in the epoch of `position`, so the table may omit them. An older
        /// node ignores it.
        #[serde(with = "encoding::Since::<3>")]
        fenced: u64,
    },
    /// Ends a channel's feed.
    Unfollow { channel: ChannelNumber },
    /// The number of the edge's subscriptions to a followed channel. It holds until the feed ends. From [`AUDIENCE_SINCE`] on.
    Viewers { channel: ChannelNumber, count: u32 },
}

/// An event that a core node sends on an edge's feed lane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedEvent {
    /// The feed is open. Batches begin after `from`.
    Opened {
        channel: ChannelNumber,
        epoch: Epoch,
        from: Seq,
        /// The current last seq of the log.
        head: Seq,
        /// The fences located at or before `from`; later ones follow as events.
        fences: FenceTable,
    },
    /// Consecutive entries in ascending order.
    Batch {
        channel: ChannelNumber,
        epoch: Epoch,
        /// The seq that precedes the first entry in this feed.
        prev: Seq,
        /// Never empty.
        entries: Vec<Entry>,
        /// The oldest retained seq.
        oldest: Seq,
    },
    /// The feed's position is in another epoch or beyond the end of the log, so the feed restarts at `head`.
    Reset {
        channel: ChannelNumber,
        epoch: Epoch,
        /// The last seq of the log.
        head: Seq,
        /// The fences located at or before `head`.
        fences: FenceTable,
    },
    /// This node cannot feed the channel; the edge should try another one.
    Refused {
        channel: ChannelNumber,
        refusal: Refusal,
    },
    /// A fence, in log order: all entries up to `after` have been sent, and no later ones.
    Fence {
        channel: ChannelNumber,
        /// The fence lies between this entry and the next.
        after: Seq,
        #[serde(with = "encoding::Fence")]
        fence: Fence,
    },
    /// A signal. It is not ordered with the entries, and may be dropped.
    Signal {
        /// The followed channels whose subscribers receive the signal; never empty.
        channels: Vec<ChannelNumber>,
        signal: Box<FeedSignal>,
    },
    /// Retention has removed entries, and there is no `Batch` to report it.
    Kept {
        channel: ChannelNumber,
        epoch: Epoch,
        /// The oldest retained seq.
        oldest: Seq,
    },
    /// The channel's typists and viewers. It holds until the next one. From [`AUDIENCE_SINCE`] on.
    Audience {
        channel: ChannelNumber,
        /// The newest state; earlier ones may have been left out.
        state: AudienceState,
    },
}

/// The bytes are not a valid cluster message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a cluster message cannot be decoded: {0}")]
pub struct ClusterDecodeError(String);

/// Encodes a message at [`NEWEST_VERSION`]. A connection may have negotiated an older version: use [`encode_at`] there.
pub fn encode<T: Serialize>(message: &T) -> Bytes {
    encode_at(message, NEWEST_VERSION)
}

/// Decodes a message of [`NEWEST_VERSION`]; see [`decode_at`].
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, ClusterDecodeError> {
    decode_at(bytes, NEWEST_VERSION)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ids::{AppId, GroupId};

    #[test]
    fn a_message_round_trips_and_trailing_or_missing_bytes_are_rejected() {
        let app = AppId::new("app").expect("valid");
        let group = GroupId::new("group").expect("valid");
        let join = GroupRequest::Join {
            user: UserId::new("user").expect("valid"),
            number: UserNumber(7),
        };
        let request = join.for_group(&app, &group);
        let mut bytes = encode(&request).to_vec();
        assert_eq!(decode::<Request>(&bytes), Ok(request));
        bytes.push(0);
        assert!(decode::<Request>(&bytes).is_err());
        assert!(decode::<Request>(&bytes[..3]).is_err());
    }
}
