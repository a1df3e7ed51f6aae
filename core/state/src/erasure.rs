//! User erasure: the commands of its jobs, and their steps on the shards that hold user data.
//!
//! The meta shard stores the jobs, and its leader sends [`Step`]s to the other shards. Each step is bounded and idempotent. A shard
//! keeps only a tombstone under the user's number.
//!
//! | data | keyed by | removed by |
//! |---|---|---|
//! | the profile, devices with their push tokens, the sign-out | number | [`Task::Mark`] |
//! | memberships, roles, user groups | number | [`Task::Leave`] |
//! | names in outbox records | – | [`Task::Flush`], which waits for their delivery |
//! | read positions, hidden messages, drafts, pins, mention inboxes, the directory entry | name | [`Task::Release`] |
//! | notification settings and their index, the inbox | number | [`Task::Release`] |
//! | mutes, kicks and bans, blocks in both directions, access lists, fences, senders of entries and mentions, targets, idempotency keys, reporters, reactions, names in events | number | [`Task::Scrub`] |
//! | uploaded files, if the messages are deleted too | number | [`Task::Scrub`], which queues them |
//! | mentions of the user and their unread index | name | [`Task::Scrub`], if they precede the tombstone |
//!
//! The name can be registered again only after every shard has the tombstone and the session shard is cleared. Data under the name
//! that is newer than the tombstone therefore never belongs to the erased user.
//!
//! `core/src/dispatch/erasure/coordinator.rs` drives the jobs, and `gateway/src/live/erasures.rs` ends an erased user's sessions.

mod batch;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{ErasurePhase, NameDigest, erased_user};
use throng_protocol::code::Code;
use throng_protocol::encoding;
use throng_protocol::ids::{AppId, ShardId, UserId, UserNumber};
use throng_protocol::model::Level;
use throng_protocol::placement::Plane;

pub(crate) use batch::Batch;

use crate::effect::Effects;
use crate::limits::Bounds;
use crate::outcome::{Outcome, Stop};
use crate::record::{ErasedRecord, read};
use crate::{ApplyError, Reply, View, codec, devices, keys, management, message, query, session};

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
    /// Scans the shard for remaining references to the users.
    Scrub,
}

/// One bounded step of a task. Reply: [`Reply::Erased`].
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
        let (task, cursor) = (0, Bytes::new());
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

/// A subject with this shard's tombstone.
pub(crate) struct Marked<'a> {
    pub(crate) subject: &'a Subject,
    pub(crate) tombstone: ErasedRecord,
}

/// Whether one of the subjects has this number.
pub(crate) fn is_among(subjects: &[Marked<'_>], number: UserNumber) -> bool {
    subjects.iter().any(|marked| marked.subject.number == number)
}

/// Whether this shard has the tombstone of a user.
pub fn is_erased(view: &dyn View, number: UserNumber) -> Result<bool, ApplyError> {
    Ok(view.get(&keys::erased(number))?.is_some())
}

/// Hides an erased name before the scrub reaches it: `user.erased` may have been delivered already.
pub(crate) fn unless_erased(view: &dyn View, user: UserId, number: UserNumber) -> Result<UserId, ApplyError> {
    Ok(if is_erased(view, number)? {
        erased_user()
    } else {
        user
    })
}

/// Applies a step to a shard of `plane`.
pub(crate) fn apply(
    view: &dyn View,
    index: u64,
    bounds: &Bounds,
    plane: Plane,
    step: &Step,
    effects: &mut Effects,
) -> Outcome {
    let mut batch = Batch::new(view, effects);
    let mut subjects = Vec::with_capacity(step.subjects.len());
    // A message shard that missed `Mark` was added after it. All its mentions of the name are later, and may be a new user's.
    let missed_mark = plane == Plane::Message && step.task != Task::Mark;
    let marked_at = if missed_mark { 0 } else { index };
    for subject in &step.subjects {
        let tombstone = batch.run(|view, effects| mark(view, marked_at, subject.number, effects))?;
        subjects.push(Marked { subject, tombstone });
    }
    let (batch, cursor) = (&mut batch, &step.cursor[..]);
    let next = match (step.task, plane) {
        (Task::Mark, Plane::Management) => management::erase::remove_profiles(batch, &subjects)?,
        (Task::Mark, Plane::Session) => devices::erase(batch, &subjects)?,
        (Task::Mark, _) => None,
        (Task::Flush, _) => flush(view, cursor)?,
        (Task::Leave, Plane::Management) => management::erase::leave(batch, &subjects, step.proposed_ms)?,
        (Task::Release, Plane::Management) => management::erase::release(batch, &subjects)?,
        (Task::Release, Plane::Session) => session::erase::release(batch, &subjects)?,
        (Task::Scrub, Plane::Management) => management::erase::scrub(batch, &subjects, cursor)?,
        (Task::Scrub, Plane::Session) => session::erase::scrub(batch, &subjects, cursor)?,
        (Task::Scrub, Plane::Message) => {
            let scrub = message::erase::Scrub {
                subjects: &subjects,
                index,
                bounds,
                now_ms: step.proposed_ms,
            };
            scrub.step(batch, cursor)?
        }
        (task, plane) => {
            let text = format!("a shard of plane {plane:?} has no erasure task {task:?}");
            return Err(Stop::refused(Code::Internal, text));
        }
    };
    Ok(Reply::Erased { next })
}

/// A user's tombstone, which is written if it is missing.
fn mark(view: &dyn View, index: u64, number: UserNumber, effects: &mut Effects) -> Outcome<ErasedRecord> {
    let key = keys::erased(number);
    if let Some(tombstone) = read(view, &key)? {
        return Ok(tombstone);
    }
    let tombstone = ErasedRecord {
        index,
        released: false,
    };
    effects.put(key, &tombstone);
    Ok(tombstone)
}

/// Checks whether the outbox records that existed at the first step are acknowledged; returns a cursor until they are. The cursor lists
/// the last such record of each outbox, so that later traffic does not prolong the wait.
fn flush(view: &dyn View, cursor: &[u8]) -> Outcome<Option<Bytes>> {
    let awaited: Vec<(ShardId, u64)> = match cursor.is_empty() {
        true => {
            let outboxes = query::outboxes(view, crate::limits::FLUSHED_OUTBOXES_MAX)?;
            outboxes
                .iter()
                .map(|outbox| (outbox.target, outbox.last))
                .collect()
        }
        false => codec::decode(cursor, Level::THIRD)
            .map_err(|error| Stop::refused(Code::Internal, format!("the cursor is invalid: {error}")))?,
    };
    let mut pending = Vec::new();
    for (target, last) in awaited {
        if query::outbox_acked(view, target)? < last {
            pending.push((target, last));
        }
    }
    Ok((!pending.is_empty()).then(|| encoding::encode(&[], &pending, Level::THIRD)))
}
