//! Online backup: streaming a running core node's store to an operator's machine.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::ids::ShardId;

/// The kind of a lane over which a core node sends [`BackupEvent`]s, one per frame, as soon as an operator's tool opens it.
pub const BACKUP_LANE: u8 = 4;

/// Since which version of the wire core nodes know such lanes.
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
}

/// The last entry of a replica's log. As in a Raft election, the greater one is more up to date.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    /// The term in which the entry was proposed.
    pub term: u64,
    /// The log index.
    pub index: u64,
}

/// What comes over a backup lane.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BackupEvent {
    /// The next bytes of the copy.
    Chunk(Bytes),
    /// The copy is complete.
    Done,
    /// There will be no more, for this reason; what has come is no copy.
    Failed(String),
}
