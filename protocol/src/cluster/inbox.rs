//! Half-write diffusion: the references that message shards send to the inboxes of capped groups' members, and the reads of an inbox.

mod update;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use update::{InboxUpdate, RowUpdate, UserUpdate};

pub use crate::model::InboxState;

use super::{Entry, Grant};
use crate::model::ids::{AppId, ChannelId, ChannelNumber, Epoch, GroupId, Seq, ShardId, UserId, UserNumber};

/// The first version of the cluster wire with inboxes.
pub const INBOX_SINCE: u16 = 11;

/// The error message with which inbox reads are refused below cluster version 3.
pub const INBOX_UNSUPPORTED: &str =
    "inboxes need cluster version 3; upgrade all nodes, then run `throng ctl upgrade finish`";

/// Once a batch holds this many references, no further journal record is added to it.
pub const BATCH_REFERENCES_MAX: usize = 2_000;

/// The maximum number of bytes of entries that accompany a batch. Clients fetch further entries with `Sync`.
pub const BATCH_ENTRY_BYTES_MAX: usize = 1024 * 1024;

/// The maximum number of records in an [`InboxPage`].
pub const INBOX_PAGE_MAX: usize = 200;

/// Time after which the record of a removed channel may be purged.
pub const INBOX_TOMBSTONE_MS: u64 = 30 * 24 * 60 * 60 * 1_000;

/// A position in a message shard's journal of changes to capped groups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JournalPosition {
    /// The Raft log index of the change.
    pub index: u64,
    /// The number of the channel: one log entry can change many.
    pub channel: u64,
}

impl JournalPosition {
    /// The last log index whose changes to `channel` are at or before this position.
    pub fn index_for(self, channel: ChannelNumber) -> u64 {
        self.index.saturating_sub(u64::from(channel.0 > self.channel))
    }
}

/// For each message shard, the position up to which a session shard has stored its references. A missing shard is at the default.
pub type Watermarks = BTreeMap<ShardId, JournalPosition>;

/// The channel that a reference points to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxChannel {
    pub group: GroupId,
    /// The channel's name.
    pub name: ChannelId,
    pub number: ChannelNumber,
    /// The message shard that holds its log.
    pub shard: ShardId,
    pub epoch: Epoch,
}

/// A change of a channel for one user. Without new entries, `prev` equals `head`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    pub user: UserNumber,
    /// The entries after this one are new to the user.
    pub prev: Seq,
    /// The last entry that the reference covers. It is never after the user's fence.
    pub head: Seq,
    /// The state after `head`.
    pub state: InboxState,
}

/// The references to one channel, at most one per user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelReferences {
    pub app: AppId,
    pub channel: InboxChannel,
    pub references: Vec<Reference>,
}

/// All references for one session shard from a range of a message shard's journal, applied atomically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceBatch {
    /// The message shard.
    pub source: ShardId,
    /// The batch is applied only if this is the stored watermark of `source` (compare-and-set).
    pub expected: JournalPosition,
    /// The end of the range, which becomes the watermark.
    pub to: JournalPosition,
    /// The channels, ordered by their last change.
    pub channels: Vec<ChannelReferences>,
}

/// Entries for the online recipients of a channel's references. They are never stored outside the channel's log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveEntries {
    /// The entries after the lowest `prev`, ascending. A targeted entry is paired with the only users who may receive it.
    pub entries: Vec<(Entry, Option<Vec<UserNumber>>)>,
    /// No entry up to this one is missing.
    pub through: Seq,
    /// Whether list rows may also have changed in other ways than by these entries.
    pub touched: bool,
}

/// The record in a user's inbox for one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxRow {
    /// The inbox version of the record's last change.
    pub version: u64,
    pub channel: InboxChannel,
    /// The entries up to this one predate the user's access, or the group's cap.
    pub floor: Seq,
    /// The `head` of the last reference.
    pub head: Seq,
    /// The `state` of the last reference.
    pub state: InboxState,
}

/// The records that an inbox read selects, by inbox version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxRange {
    /// The exclusive lower bound.
    pub after: u64,
    /// The exclusive upper bound.
    pub before: u64,
    /// Whether the page starts at the upper bound and descends.
    pub newest_first: bool,
    /// At most [`INBOX_PAGE_MAX`]; 0 reads no record.
    pub limit: u32,
}

/// Records of an inbox, from one linearizable view.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxPage {
    /// The records.
    pub rows: Vec<InboxRow>,
    /// Whether the range has further records.
    pub more: bool,
    /// The user's inbox version. It grows with each change and never falls; 0 for an inbox that was never written.
    pub version: u64,
    /// The shard's watermarks.
    pub watermarks: Watermarks,
    /// The highest version of a purged record. A reader at a lower version may have missed a removal.
    pub purged: u64,
    /// The cluster in which these versions and watermarks are valid.
    pub origin: InboxOrigin,
}

/// A short form of the [`ClusterIdentity`](super::ClusterIdentity), for inbox cursors.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxOrigin {
    /// A prefix of the cluster id.
    pub cluster: [u8; 4],
    /// A prefix of the incarnation's fingerprint.
    pub incarnation: [u8; 4],
}

/// A read of the entries of one inbox record that follow a cursor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissedRange {
    /// The reader's grant.
    pub grant: Grant,
    /// The record.
    pub row: InboxRow,
    /// The cursor's watermark of the channel's shard.
    pub after: JournalPosition,
}

/// The entries of a [`MissedRange`] that the reader may see.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissedEntries {
    /// The later of the record's floor and the channel's head at the watermark, at most the record's head.
    pub prev: Seq,
    /// The oldest retained entry.
    pub oldest: Seq,
    /// The first entries after `prev`, up to the record's head.
    pub entries: Vec<Entry>,
    /// Whether further entries were omitted because the byte budget was used up.
    pub more: bool,
}

/// A request about inboxes, addressed to a shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InboxRequest {
    /// From a message shard's leader to a session shard. A batch without channels only reads the watermark.
    Store {
        /// The references.
        batch: ReferenceBatch,
        /// The entries that accompany them.
        live: BTreeMap<ChannelNumber, LiveEntries>,
    },
    /// Reads a page of a user's inbox. Sent to the user's session shard.
    Read {
        app: AppId,
        user: UserId,
        number: UserNumber,
        /// The records.
        range: InboxRange,
    },
    /// Reads the entries that a user has missed since a cursor. Sent to a message shard.
    Missed {
        /// At most [`INBOX_PAGE_MAX`] reads.
        ranges: Vec<MissedRange>,
        /// The budget for all their entries.
        bytes: u32,
    },
}

impl InboxRequest {
    /// The request to a shard.
    pub fn to(self, shard: ShardId) -> super::Request {
        super::ShardRequest::Inbox(Box::new(self)).to(shard)
    }
}

/// The reply to an [`InboxRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InboxReply {
    /// The watermark after `Store`, whether or not the batch was applied.
    Watermark(JournalPosition),
    /// Reply to `Read`.
    Page(InboxPage),
    /// Reply to `Missed`, in the order of the ranges.
    Missed(Vec<Result<MissedEntries, super::Refusal>>),
}
