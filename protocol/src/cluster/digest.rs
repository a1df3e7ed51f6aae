//! Consistency checks: the digests of a shard's replicas at one log index.

use serde::{Deserialize, Serialize};

/// The reply to [`NodeRequest::StartDigest`](super::NodeRequest::StartDigest) and [`NodeRequest::Digest`](super::NodeRequest::Digest).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DigestReply {
    /// The command is committed at this log index.
    Started(u64),
    /// The replica has not reached the entry; this is its applied index.
    Behind(u64),
    /// The replica is reading its state.
    Running,
    /// The replica's state as of the entry.
    Done {
        /// The number of records.
        records: u64,
        /// Their SHA-256.
        hash: [u8; 32],
    },
    /// The replica has no digest at this entry, for this reason. A new one may succeed.
    Missed(String),
}
