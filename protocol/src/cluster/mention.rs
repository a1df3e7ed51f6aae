//! Responses of shards to mention queries.

use serde::{Deserialize, Serialize};

use super::Mention;
use crate::cluster::encoding::{self, As, Same};

/// One shard's page of a member's mentions. Records are addressed by the Raft log index that created them, so a later record has a higher
/// index regardless of its timestamp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionsPage {
    /// The mentions with their log indexes, descending.
    #[serde(with = "As::<Vec<(Same, encoding::Mention)>>")]
    pub mentions: Vec<(u64, Mention)>,
    /// The highest index of any record in the requested range, even one for other users; the start of the range if it has none.
    pub newest: u64,
    /// The lowest index that the scan has reached.
    pub looked: u64,
    /// Whether the range has records below `looked`.
    pub more: bool,
}
