//! The cluster wire: the internal protocol from edge to core and from core to core.
//!
//! It uses ALPN `throng-cluster/1`, mutual TLS and the framing of the client wire. Payloads are the types of this module in the
//! versioned [`encoding`]. Nodes of different releases meet during a rolling upgrade, so [`ClusterHello`] negotiates a version first,
//! and [`encode_at`] and [`decode_at`] take it.
//!
//! The order of variants and fields is the format: add a variant at the end, and mark a new field with
//! [`Since`](crate::cluster::encoding::Since). `protocol/golden` pins the bytes.

mod access;
mod apps;
mod arrival;
mod audience;
mod backup;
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
mod grant;
mod group_changes;
mod identity;
pub mod inbox;
mod inventory;
mod leaders;
mod list_update;
mod list_version;
mod member_list;
mod membership;
mod mention;
pub mod mentions;
mod news;
mod nodes;
pub(crate) mod notify;
mod pages;
pub mod placement;
mod presence;
mod profile;
pub mod push;
mod rate_limits;
mod reply;
mod request;
mod settings;
mod shards;
mod signal;
#[doc(hidden)]
pub mod spec;
mod tally;
mod unread;
mod upgrade;
mod versions;
mod wire8;

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use self::encoding::As;
use crate::model::ids::{
    ChannelId, ChannelNumber, ClientMessageId, EdgeId, Epoch, NodeId, Position, RoleId, Seq, ShardId, Ts,
    UserId, UserNumber,
};

pub use access::{
    AccessAnswer, AccessList, AccessQuestion, BADGES_MAX, MEMBER_USER_GROUPS_MAX, USER_GROUPS_MAX,
    UserGroupInfo,
};
pub use apps::{APPS_PAGE_MAX, AppChange, AppOutcome, AppSummary, AppsReply, AppsRequest};
pub use arrival::{Arrival, FoundChannel};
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
pub use grant::{By, Grant};
pub use group_changes::{Affected, GroupChange};
pub use identity::{Claim, ClusterId, ClusterIdentity, FIRST_INCARNATION, IDENTITY_SINCE, InvalidClusterId};
pub use inventory::{InventoryReply, InventoryRequest};
pub use leaders::{LEADERS_APART_MS, LeaderNode, LeadersStatus, TooFar};
pub use list_update::{
    ChannelUpdate, GroupUpdate, Loss, Losses, Lost, Mentioned, Recipient, UPDATE_ENTRIES_MAX, UpdateEntry,
};
pub use list_version::{Coverage, GroupDigest, HeldRows, ListOwner, ListVersion, Set};
pub use member_list::{CursorScope, ListedMember, MEMBERS_UNSUPPORTED, MemberPage, MemberQuery};
pub use membership::{
    ChannelPlace, MEMBERSHIP_CHANNELS_MAX, MEMBERSHIP_TITLE_BYTES_MAX, Membership, Memberships,
    NamedChannels, OpenGroup, SELECTED_GROUPS_MAX, Selection,
};
pub use mention::MentionsPage;
pub use news::{Gone, GroupNews, Whom};
pub use nodes::{
    ClusterNodes, GroupMembers, Hindrance, NewNode, NodeDirectory, NodeGroups, NodeStanding, NodesChange,
    NodesReply, NodesRequest,
};
pub use notify::{NotifyChange, NotifyReply, NotifyRequest};
pub use pages::{
    BlockState, PAGE_BLOCKS_MAX, PAGE_READERS_MAX, PageAnswer, PagePlace, PageQuestion, STRETCH_BYTES_MAX,
    Stretch,
};
pub use presence::{
    ADDRESS_BYTES_MAX, DEVICE_READS_MAX, DEVICE_READS_PER_FRAME, DeviceRead, DeviceReads, EDGE_PLACE_SINCE,
    EdgePlace, OnlineAt, PRESENCE_BEAT, PRESENCE_LANE, PRESENCE_UNSUPPORTED, PresenceEvent, PresenceRequest,
    ROW_CHANGES_SINCE, RowChange, SIGN_OUTS_SINCE, group_mark,
};
pub use profile::{
    AppSettings, AppSettingsUpdate, ChangedProfiles, Heading, HeadingUpdate, ProfileReply, ProfileRequest,
    UserProfile, UserProfileUpdate, user_mark,
};
pub use rate_limits::{
    ChannelNames, EDGE_RULES_PER_APP_MAX, EDGE_USAGE_ROWS_MAX, EdgeRules, EdgeUsage, LimitsReply,
    LimitsRequest, NamedRule, RULES_PAGE_MAX, RULES_PER_APP_MAX, RuleChange, TOP_ROWS_MAX, Usage,
};
pub use reply::{Answer, Refusal, Reply};
pub use request::{
    ChannelRequest, FenceRequest, GroupRequest, MetaRequest, NodeRequest, Request, ShardRequest, UserRequest,
};
pub use shards::{ShardsChange, ShardsReport};
pub use signal::{FedSignal, Signal, SignalContent};
pub use tally::UnreadTally;
pub use unread::{
    ChannelRead, ChannelUnread, Counted, GroupAsk, HIDDEN_UNREAD_MAX, KeptChannel, LastEntry, READS_MAX,
    UNREAD_CHANNELS_MAX, UnreadAsk, UserRead, UserReads, group_asks,
};
pub use upgrade::{
    ClusterVersions, EdgeVersions, HoldsBack, KnownNode, NodeVersions, UpgradeReply, UpgradeRequest,
};
pub use versions::{
    BUILD, BUILD_SINCE, FIRST_VERSION, JOIN_SINCE, NEWEST_VERSION, OlderNode, SECOND_LEVEL_SINCE, VERSIONS,
    decode_answer, decode_at, encode_answer, encode_at, level_of_wire, versions_at,
};

pub use crate::model::{
    AccessChange, Anchor, ApiKey, AppKey, CHANNELS_PER_GROUP_MAX, Change, ChangeError, ChannelInfo,
    Direction, EVERYONE, EntryKind, Fence, FenceKind, Found, GrantClaims, GroupLimits, Hole, How, KeepChange,
    KeptChange, KeptMentions, KeptQualities, KeptQuote, LimitTooHigh, MEMBER_ROLES_MAX, MemberBadge, Mention,
    Mentions, OverLimit, PENDING_CHANNELS_MAX, Permissions, Qualities, QualityError, Quote,
    RETENTION_AGE_MS_MIN, RETENTION_ENTRIES_MIN, ReadUpTo, Retention, RetentionError, TokenAlgorithm,
    check_expansion, check_expansion_key,
};

/// The ALPN of this wire.
pub const ALPN: &[u8] = b"throng-cluster/1";

/// The kind of a lane of [`Request`]s and [`Answer`]s: an RPC lane, each message in [`encode`]'s form.
pub const REQUEST_LANE: u8 = 1;

/// The kind of a lane that carries [`FeedRequest`]s one way and [`FeedEvent`]s the other, one per
/// frame.
pub const FEED_LANE: u8 = 2;

/// First lane kind that core nodes use among themselves only.
pub const CORE_LANES: u8 = 16;

/// The first message of a connection, in both directions, on its own lane. Without a common version the connection is closed.
///
/// It precedes the negotiation, so it can never get another field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterHello {
    /// The versions the sender speaks.
    pub versions: Vec<u16>,
    /// The cluster the sender belongs to; another cluster's node is refused.
    pub cluster: String,
}

/// Who a peer is; taken from its certificate, never from what it says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PeerId {
    /// A core node.
    Core(NodeId),
    /// An edge.
    Edge(EdgeId),
    /// An operator's tool.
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
    /// Position.
    pub seq: Seq,
    /// Time stamp.
    pub ts: Ts,
    /// What it is.
    #[serde(with = "encoding::EntryKind")]
    pub kind: EntryKind,
    /// Who sent it, by number.
    pub sender_number: UserNumber,
    /// Who sent it, by name.
    pub sender: UserId,
    /// The sender's key.
    pub client_message_id: ClientMessageId,
    /// The body, opaque. Of a change: its target's, as it is now.
    pub body: Bytes,
    /// Of a change: the message it changes; 0 for a message.
    pub target: Seq,
    /// Of a message: the last change that is in what is shown here; of a change: the last one of its target
    /// before it. 0 for none.
    pub version: Seq,
    /// Why there is no content. Of a change: its target's.
    #[serde(with = "encoding::Hole")]
    pub hole: Hole,
    /// Of a message its expansion; of a change to one, what it set, as it is now.
    pub expansion: Vec<(String, String)>,
    /// Of a change to an expansion: the keys it touched that are not there any more.
    pub removed: Vec<String>,
    /// Of a message: its expansion is too large to be a part of its entry.
    pub keys_elsewhere: bool,
    /// How many entries of the log up to this one count as unread.
    pub counted: u64,
    /// What it is beside its body; `None` for an ordinary message. Of a [`EntryKind::Quoted`]: which message has
    /// changed.
    #[serde(with = "As::<Option<Box<encoding::Qualities>>>")]
    pub qualities: Option<Box<KeptQualities>>,
}

impl Entry {
    /// Whether a user may read it.
    pub fn is_for(&self, reader: UserNumber) -> bool {
        let qualities = self.qualities.as_deref();
        reader == self.sender_number || qualities.is_none_or(|qualities| qualities.are_for(reader))
    }

    /// About how many bytes it takes in a page.
    pub fn size(&self) -> usize {
        let pairs = self
            .expansion
            .iter()
            .map(|(key, value)| key.len() + value.len() + 16);
        let removed = self.removed.iter().map(|key| key.len() + 8);
        let texts = pairs.sum::<usize>()
            + removed.sum::<usize>()
            + self.qualities.as_deref().map_or(0, KeptQualities::size);
        self.body.len() + self.sender.as_str().len() + texts + ENTRY_OVERHEAD_BYTES
    }

    /// The same for a reader: of what is for others they see that it is there, and nothing tells them how large it is.
    pub fn size_for(&self, reader: UserNumber) -> usize {
        match self.is_for(reader) {
            true => self.size(),
            false => WITHHELD_BYTES,
        }
    }
}

/// Bytes of an entry beside its body, its sender's name and its expansion, about.
const ENTRY_OVERHEAD_BYTES: usize = 48;

/// Bytes of an entry that is withheld, whose sender is named with one letter.
const WITHHELD_BYTES: usize = ENTRY_OVERHEAD_BYTES + 1;

/// A message to append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// The channel's number.
    pub channel: ChannelNumber,
    /// By which right.
    pub by: By,
    /// The sender's key.
    pub client_message_id: ClientMessageId,
    /// When the sender first tried, Unix milliseconds of the server's clock as the client knows it.
    pub first_attempt_ms: u64,
    /// The body.
    pub body: Bytes,
    /// What it is beside its body.
    #[serde(with = "As::<encoding::MessageOptions>")]
    pub qualities: Option<Box<KeptQualities>>,
    /// The expansion it begins with.
    pub expansion: Vec<(String, String)>,
}

/// A change to append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendChange {
    /// The channel's number.
    pub channel: ChannelNumber,
    /// By which right.
    pub by: By,
    /// The sender's key, of the same numbers as those of messages.
    pub client_message_id: ClientMessageId,
    /// As in [`Append`].
    pub first_attempt_ms: u64,
    /// The message to change.
    pub target: Position,
    /// What becomes of it.
    #[serde(with = "As::<encoding::Change>")]
    pub change: KeptChange,
}

/// Most groups in one page: as many as members.
pub const GROUPS_PAGE_MAX: u32 = 500;

/// Most members in one request or page: with names of 64 bytes some 40 KiB, a small part of a frame.
pub const MEMBERS_PAGE_MAX: u32 = 500;

/// Most users in one [`GroupRequest::Departed`]: at most 100 KB, and a few milliseconds of reads.
pub const DEPARTED_CHECK_MAX: usize = 5_000;

/// Most roles of a group, that of everyone not among them: Discord's limit.
pub const ROLES_MAX: usize = 250;

/// Most channels in one page: as many as members.
pub const CHANNELS_PAGE_MAX: u32 = 500;

/// A group, as management knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    /// The version at which it began, which tells it from others that had its name.
    pub since: u64,
    /// The version of its management state; grows with every change.
    pub version: u64,
    /// Who created it, while a member.
    pub creator: Option<UserId>,
    /// How many members it has.
    pub members: u64,
    /// How many channels it has.
    pub channels: u32,
    /// Its default channel, if it names one.
    pub default_channel: Option<ChannelId>,
    /// Its limits.
    #[serde(with = "encoding::GroupLimits")]
    pub limits: GroupLimits,
    /// Whether users become members by the app alone, and not by joining.
    pub closed: bool,
    /// The interval between its list updates, in seconds; 0 for the default.
    #[serde(with = "encoding::Since::<3>")]
    pub list_interval_s: u8,
    /// Whether its members may query each other's presence.
    #[serde(with = "encoding::Since::<3>")]
    pub presence_visible: bool,
    /// Its kind.
    #[serde(with = "encoding::Since::<3>")]
    pub kind: GroupKind,
}

/// A member of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberInfo {
    /// The user.
    pub user: UserId,
    /// The user's number.
    pub number: UserNumber,
    /// The version of the group's management state at which the membership began.
    pub since: u64,
    /// Until when the user may not send, Unix milliseconds; 0 for a user who is not muted.
    pub muted_until: u64,
    /// The member's roles, in the order of their names.
    pub roles: Vec<RoleId>,
    /// When the membership began, Unix milliseconds; 0 for the group's creator and for one from before cluster version 2.
    #[serde(with = "encoding::Since::<3>")]
    pub joined_at_ms: u64,
}

/// A channel of a group as its management knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedChannel {
    /// The channel.
    #[serde(with = "encoding::ChannelInfo")]
    pub info: ChannelInfo,
    /// Whether members may not write to it any more.
    pub archived: bool,
    /// How long its entries are kept.
    #[serde(with = "encoding::Retention")]
    pub retention: Retention,
    /// Whether only members on its access list get in.
    pub private: bool,
}

/// A role of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleInfo {
    /// Its name.
    pub role: RoleId,
    /// What it lets do.
    #[serde(with = "encoding::Permissions")]
    pub permissions: Permissions,
}

/// A page of a channel's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// The channel's epoch.
    pub epoch: Epoch,
    /// The position before the first entry of the page for this reader.
    pub prev: Seq,
    /// The entries, ascending.
    pub entries: Vec<Entry>,
    /// The last entry of the log when the page was read.
    pub head: Seq,
    /// The version up to which the shard knew the fences of the channel's group when the page was
    /// read. A feed that has told less is behind.
    pub fenced: u64,
    /// If asked for: the fences whose place lies in the page, ascending. A page reaches from `prev`
    /// up to before its last entry, or up to the end of the log if that is its last entry, so that
    /// consecutive pages tell each fence once.
    pub fences: Vec<FenceAt>,
    /// The oldest entry that is kept; one after the head if none is.
    pub oldest: Seq,
}

/// A node's shards, for operators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node.
    pub node: NodeId,
    /// Its replicas.
    pub shards: Vec<ShardStatus>,
    /// The snapshot that it is receiving.
    #[serde(with = "encoding::Since::<3>")]
    pub snapshot: Option<SnapshotProgress>,
}

/// The progress of an incoming snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotProgress {
    /// The shard.
    pub shard: ShardId,
    /// The sender.
    pub from: NodeId,
    /// The bytes received so far.
    pub received_bytes: u64,
    /// The size; unknown while the sender prepares the snapshot, or if it runs an older release.
    pub total_bytes: Option<u64>,
    /// Whether the snapshot is complete and being installed.
    pub installing: bool,
    /// The number of shards that wait for their turn.
    pub waiting: u32,
}

/// One replica of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardStatus {
    /// The shard.
    pub shard: ShardId,
    /// The leader this replica knows.
    pub leader: Option<NodeId>,
    /// Raft term.
    pub term: u64,
    /// Last log index.
    pub last_log: u64,
    /// Last applied index.
    pub applied: u64,
    /// Why the replica serves nothing, if so: it has stopped, or it waits for something, see [`Self::waits`].
    pub failed: Option<String>,
}

/// What the reason of a replica begins with that only waits: tools of every release print it as it stands.
const WAITS: &str = "waits: ";

impl ShardStatus {
    /// The reason of a replica that does not take part yet.
    pub fn waiting(what: &str) -> String {
        format!("{WAITS}{what}")
    }

    /// What the replica waits for, if it does not take part yet.
    pub fn waits(&self) -> Option<&str> {
        self.failed.as_deref()?.strip_prefix(WAITS)
    }
}

/// A request of an edge on its feed lane to a core node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedRequest {
    /// Follow a channel from after a position; answered by `Opened` or `Refused`, then `Batch`es.
    Follow {
        /// The channel.
        #[serde(with = "encoding::ChannelInfo")]
        channel: ChannelInfo,
        /// Everything up to here is held; `Position::default()` to start at the head.
        position: Position,
        /// The edge holds the fences up to this version, in the epoch of `position`, so the table may omit them. An older
        /// node ignores it.
        #[serde(with = "encoding::Since::<3>")]
        fenced: u64,
    },
    /// Stop following.
    Unfollow {
        /// The channel.
        channel: ChannelNumber,
    },
    /// The number of the edge's subscriptions to a followed channel. It holds until the feed ends. From [`AUDIENCE_SINCE`] on.
    Viewers {
        /// The channel.
        channel: ChannelNumber,
        /// The number.
        count: u32,
    },
}

/// What an upstream tells a follower.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedEvent {
    /// The feed is open. Batches begin after `from`.
    Opened {
        /// The channel.
        channel: ChannelNumber,
        /// The channel's epoch.
        epoch: Epoch,
        /// The position the feed begins after.
        from: Seq,
        /// The last entry of the log now.
        head: Seq,
        /// The fences with a place at or before `from`; the others follow as events.
        fences: FenceTable,
    },
    /// Entries, ascending, complete.
    Batch {
        /// The channel.
        channel: ChannelNumber,
        /// The channel's epoch.
        epoch: Epoch,
        /// The entry before the first, for this feed.
        prev: Seq,
        /// The entries; at least one.
        entries: Vec<Entry>,
        /// The oldest entry that is kept.
        oldest: Seq,
    },
    /// The position asked for cannot be served (other epoch, or before the oldest kept entry):
    /// start anew from `head`.
    Reset {
        /// The channel.
        channel: ChannelNumber,
        /// The channel's epoch.
        epoch: Epoch,
        /// The last entry of the log.
        head: Seq,
        /// The fences with a place at or before `head`.
        fences: FenceTable,
    },
    /// This upstream cannot feed that channel; ask another node.
    Refused {
        /// The channel.
        channel: ChannelNumber,
        /// Why.
        refusal: Refusal,
    },
    /// A fence at its place: all entries up to `after` have been sent, none after it.
    Fence {
        /// The channel.
        channel: ChannelNumber,
        /// Its place: after this entry and before the next.
        after: Seq,
        /// The fence.
        #[serde(with = "encoding::Fence")]
        fence: Fence,
    },
    /// A signal, beside the entries: it may be dropped on the way, and comes in no order.
    Signal {
        /// The followed channels whose subscribers get it; at least one.
        channels: Vec<ChannelNumber>,
        /// The signal.
        signal: Box<FedSignal>,
    },
    /// Entries are gone by retention, and nothing else has come.
    Kept {
        /// The channel.
        channel: ChannelNumber,
        /// The channel's epoch.
        epoch: Epoch,
        /// The oldest entry that is kept.
        oldest: Seq,
    },
    /// The channel's typists and viewers. It holds until the next one. From [`AUDIENCE_SINCE`] on.
    Audience {
        /// The channel.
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
    fn a_message_comes_out_as_it_went_in_and_leftovers_are_refused() {
        let (app, group) = (
            AppId::new("app").expect("valid"),
            GroupId::new("group").expect("valid"),
        );
        let join = GroupRequest::Join {
            user: UserId::new("user").expect("valid"),
            number: UserNumber(7),
        };
        let request = join.of(&app, &group);
        let mut bytes = encode(&request).to_vec();
        assert_eq!(decode::<Request>(&bytes), Ok(request));
        bytes.push(0);
        assert!(decode::<Request>(&bytes).is_err());
        assert!(decode::<Request>(&bytes[..3]).is_err());
    }
}
