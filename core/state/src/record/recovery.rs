//! The records of shard recovery, from cluster version 4 on. A disaster recovery of the whole cluster removes them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::inbox::Watermarks;
use throng_protocol::cluster::recovery::ShardRecovery;
use throng_protocol::ids::ShardId;

/// Meta: the last recovery of each shard that has had one.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveriesRecord {
    pub shards: BTreeMap<ShardId, ShardRecovery>,
}

/// Management, message and session: the shard's own last recovery, and its progress in reconciling with the others.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryRecord {
    /// The tick of its own recovery; 0 if only other shards were recovered.
    pub tick: u32,
    /// Whether it serves no clients yet.
    pub is_closed: bool,
    /// The erasures that finished before this time are complete in the recovered data, Unix milliseconds.
    pub erased_until_ms: Option<u64>,
    /// Management: the lowest user number that the recovered data had not issued.
    pub lost_users_from: Option<u64>,
    /// Session: the references that the data of its first recovery had.
    pub watermarks: Watermarks,
    /// For each peer, the later tick of the two at which this shard last sent it everything that either may have lost.
    pub sent: BTreeMap<ShardId, u32>,
    /// The same for the peers that have sent theirs here.
    pub received: BTreeMap<ShardId, u32>,
    /// The peers whose outbox has skipped records, and that are sending their state again.
    pub resending: BTreeSet<ShardId>,
    /// Management: the peers whose users are in the directory again.
    pub adopted: BTreeSet<ShardId>,
}
