//! The commands of a user [erasure](crate::erasure).

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::ids::{AppId, UserId, UserNumber};

use crate::record::{Checkpoint, JobRef, Subject};

/// A part of an erasure that a shard completes in one or more steps. Each task first writes missing tombstones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// Writes the tombstones; on a management shard it also removes the profiles, and on a session shard the devices.
    Mark,
    /// On a management shard: ends all memberships, with fences.
    Leave,
    /// Waits until the records that are now in the shard's outboxes are delivered.
    Flush,
    /// Removes the records that are keyed by the name: per-user state on a session shard, the directory entry on a management shard.
    Release,
    /// Removes or anonymizes the remaining references to the users.
    Scrub,
}

/// One bounded step of a task. Reply: [`Erased`](crate::reply::Reply::Erased).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    pub task: Task,
    /// The users; they share one scan.
    pub subjects: Vec<Subject>,
    /// The cursor from the previous step's reply; empty for the first step.
    pub cursor: Bytes,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
}

/// A change of the jobs on the meta shard. Reply: `Done`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobCommand {
    /// Creates a job, or extends an earlier erasure of the same user to messages.
    Begin {
        app: AppId,
        user: UserId,
        /// The user's number; `None` for that of the last erasure under the name.
        number: Option<UserNumber>,
        /// Whether the user's messages are deleted too.
        messages: bool,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Advances the checkpoint of some jobs, as a compare-and-swap.
    Advance {
        jobs: Vec<JobRef>,
        /// Jobs at another checkpoint are skipped.
        from: Checkpoint,
        /// The new checkpoint.
        to: Checkpoint,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
}
