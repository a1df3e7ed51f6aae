//! The records of users' inboxes.

use throng_protocol::cluster::inbox::{InboxRow, Watermarks};

use super::*;

/// Session: adjacent rows of a user's inbox; absent if there are none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxBlockRecord {
    /// Ascending by version, from the block's id to below that of the next block. Some may be stale copies.
    pub rows: Vec<InboxRow>,
}

/// Session: the location of a channel's row in a user's inbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxPointerRecord {
    /// The id of its block.
    pub block: u64,
}

/// Session: keeps a user's inbox version from falling when its newest row is purged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxPurgedRecord {
    /// The highest version of a purged row.
    pub version: u64,
}

/// Session: the rows that one batch has turned into tombstones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxExpiryRecord {
    /// When they may be purged, Unix milliseconds.
    pub due_ms: u64,
    /// The user and version of each. A row that has changed since has another version, and stays.
    pub rows: Vec<(UserNumber, u64)>,
}

/// Session: the progress of all message shards in sending references.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxWatermarksRecord {
    /// The end of the last batch from each.
    pub watermarks: Watermarks,
}
