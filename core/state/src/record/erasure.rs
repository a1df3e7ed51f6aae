//! The records of user erasure.

use throng_protocol::cluster::{ErasureNotice, ErasurePhase, NameDigest};

use super::*;

/// Meta: the state that all erasures share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasuresRecord {
    /// The salt of name digests.
    pub salt: [u8; 16],
    /// The position of the last notice; 0 for none.
    pub notices: u64,
}

/// Meta: the last erasure under a name. It outlives the job, and does not contain the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureRecord {
    pub number: UserNumber,
    /// Whether the user's messages are deleted too.
    pub messages: bool,
    /// When it was requested, Unix milliseconds.
    pub requested_ms: u64,
    /// When it was done, Unix milliseconds; 0 before.
    pub finished_ms: u64,
}

/// Meta: an unfinished erasure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureJobRecord {
    /// The user.
    pub subject: Subject,
    /// The digest of the user's name.
    pub digest: NameDigest,
    /// When it was requested, Unix milliseconds.
    pub requested_ms: u64,
    /// Where a new leader resumes.
    pub checkpoint: Checkpoint,
}

impl ErasureJobRecord {
    /// Identifies the job in commands.
    pub fn job_ref(&self) -> JobRef {
        JobRef {
            digest: self.digest,
            number: self.subject.number,
            messages: self.subject.messages,
        }
    }
}

/// Meta: an entry of the log that edges poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureNoticeRecord {
    pub notice: ErasureNotice,
}

/// Management, message and session: the tombstone of an erased user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasedRecord {
    /// The log index at which it was written. Later mentions of the name refer to another user.
    pub index: u64,
    /// On a session shard: the state under the name was removed, so any state there now belongs to another user.
    pub released: bool,
}

/// Message: a channel whose entries an erasure has rewritten in place, without a change entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RewrittenRecord {
    /// The log index of the last rewrite.
    pub index: u64,
}

/// Message: a block of a log in which entries refer to a user, or did.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserBlockRecord {
    /// No earlier entry of the block refers to the user.
    pub first: Seq,
}

/// Management, message and session: the progress of indexing the records from before cluster version 5.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexBackfillRecord {
    /// The key at which it resumes; `None` when it is complete.
    pub next: Option<Bytes>,
}

/// A user who is being erased.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subject {
    pub app: AppId,
    /// The user's name.
    pub user: UserId,
    pub number: UserNumber,
    /// Whether the user's messages are deleted too.
    pub messages: bool,
}

/// The checkpoint of a job, from which a new leader resumes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The current phase.
    pub phase: ErasurePhase,
    /// The position of the next task in the coordinator's plan for the phase.
    pub task: u32,
    /// The cursor within the next task.
    pub cursor: Bytes,
}

impl Checkpoint {
    /// The beginning of a phase.
    pub fn start_of(phase: ErasurePhase) -> Self {
        let task = 0;
        let cursor = Bytes::new();
        Self { phase, task, cursor }
    }

    /// The end of the scan: the live data is removed, and the job only waits for held Raft logs.
    pub fn scrubbed() -> Self {
        Self {
            task: u32::MAX,
            ..Self::start_of(ErasurePhase::Scrubbing)
        }
    }

    /// Whether the scan is complete.
    pub fn is_scrubbed(&self) -> bool {
        *self >= Self::scrubbed()
    }
}

/// Identifies a job without the user's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRef {
    /// The digest of the name.
    pub digest: NameDigest,
    pub number: UserNumber,
    /// As in [`Subject`]. A job that was extended to messages meanwhile does not match.
    pub messages: bool,
}
