//! Online backup: streaming a running core node's store to an operator's machine.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::ids::ShardId;

/// The lane kind for a backup. As soon as an operator's tool opens the lane, the core node streams [`BackupEvent`]s, one per frame.
pub const BACKUP_LANE: u8 = 4;

/// The first wire version with [`BACKUP_LANE`].
pub const BACKUP_SINCE: u16 = 9;

/// The kind of a lane on which an operator's tool sends one [`ShardBackupRequest`]. From wire 11 on.
pub const SHARD_BACKUP_LANE: u8 = 5;

/// A request for a backup that is gathered from several nodes. It is answered from the node's store, without a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardBackupRequest {
    /// Answered by one frame: a map from each shard with data to its [`LogEnd`].
    Ends,
    /// Answered by the [`BackupEvent`]s of a store that has only this shard.
    Copy(ShardId),
    /// Answered by [`BackupEvent::Done`]. Until the tool closes the lane, no erasure job is removed while this node leads any shard.
    HoldErasures,
    /// An incremental backup of one shard or of all, from wire 13 on. The tool then sends frames with the ids of the blocks that it has,
    /// and an empty frame. Answered by [`BackupEvent`]s that omit the contents of those blocks.
    CopyExcept(Option<ShardId>),
}

/// The last entry of a replica's log. As in a Raft election, the greater one is more up to date.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    /// The term in which the entry was proposed.
    pub term: u64,
    /// The log index.
    pub index: u64,
}

/// A frame that a core node sends on a backup lane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupEvent {
    /// The next bytes of the backup.
    Chunk(Bytes),
    /// The backup is complete.
    Done,
    /// The backup was aborted for this reason; the chunks received so far must be discarded.
    Failed(String),
}
