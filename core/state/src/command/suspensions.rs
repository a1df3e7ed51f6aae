//! The commands by which shards act on the change log of suspensions. Each has its position in that log, and is applied at most once.

use serde::{Deserialize, Serialize};
use throng_protocol::ids::{AppId, Ts, UserNumber};

use crate::record::SuspensionRecord;

/// Records the event of a change on the user's directory shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnnounceSuspension {
    pub app: AppId,
    pub change: SuspensionRecord,
}

/// Queues the deletion of a suspended user's recent writes on a message shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspensionCleanup {
    pub position: Ts,
    pub app: AppId,
    pub number: UserNumber,
    /// The start of the period, Unix milliseconds.
    pub from_ms: u64,
    /// The end of the suspension, as far as it is known.
    pub until_ms: u64,
}
