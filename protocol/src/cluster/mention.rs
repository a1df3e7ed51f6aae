//! Responses of shards to mention queries.

use serde::{Deserialize, Serialize};

use super::Mention;
use crate::cluster::encoding::{self, As, Same};

/// What one shard knows of a member's mentions within a range of places. A place is the log index at which a record was
/// made: what is recorded later has a greater one, whatever its time stamp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MentionsPage {
    /// The mentions with their places, the greatest first.
    #[serde(with = "As::<Vec<(Same, encoding::Mention)>>")]
    pub mentions: Vec<(u64, Mention)>,
    /// The greatest place of a record in the range, whomever it mentions; the beginning of the range if it has none.
    pub newest: u64,
    /// Records from this place on were looked at.
    pub looked: u64,
    /// Whether there are records before it.
    pub more: bool,
}
