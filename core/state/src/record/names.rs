//! The records of the index of names, on the shard of a user's directory entry.

use super::*;

/// Management: an entry of the index from terms to users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameTermRecord {
    pub user: UserId,
}

/// Management: the terms that leaders have computed for a user, by which a rename or an erasure finds the index entries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserTermsRecord {
    /// Ascending.
    pub terms: Vec<String>,
}

/// Management: the progress of a pass over the directory. It is absent while the index is complete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameBackfillRecord {
    /// Counts the restarts of the pass, so that a step from before one is ignored.
    pub round: u64,
    /// The key of the last user that was indexed; empty at first.
    pub through: Bytes,
}
