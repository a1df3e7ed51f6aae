//! The commands of users' inboxes.

use serde::{Deserialize, Serialize};
use throng_protocol::cluster::inbox::ReferenceBatch;
use throng_protocol::ids::{GroupId, UserNumber};

/// The user's number and the channel's group, which locate the inbox row that a command bumps.
pub type InboxKey = Option<(UserNumber, GroupId)>;

/// A change of the inboxes on a session shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InboxCommand {
    /// Stores a batch of references, as a compare-and-set of the sending shard's watermark. Reply: `Done`, also if the comparison fails.
    Store {
        /// The references.
        batch: ReferenceBatch,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Purges the oldest tombstones that are due. Reply: `Purged`.
    Expire {
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
}
