//! User erasure: the commands of its jobs, and their steps on the shards that hold user data.
//!
//! The meta shard stores the jobs, and its leader sends [`Step`]s to the other shards. Each step is bounded and idempotent. A shard
//! keeps only a tombstone under the user's number. The declarations in `keys/tables.rs` select the tables that it scrubs. It finds
//! their records by the user index (`user_index.rs`), or by a full scan while that is incomplete, as below cluster version 5.
//!
//! | data | keyed by | removed by |
//! |---|---|---|
//! | the profile, indexed names, devices with their push tokens, the sign-out | number | [`Task::Mark`] |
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

use bytes::Bytes;
use throng_protocol::code::Code;
use throng_protocol::encoding;
use throng_protocol::ids::{ShardId, UserNumber};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;

pub use crate::command::erasure::{JobCommand, Step, Task};
pub use crate::record::{Checkpoint, JobRef, Subject};
pub use crate::tombstone::is_erased;

use crate::batch::Batch;
use crate::effect::Effects;
use crate::limits::Bounds;
use crate::message::erase::Scrub;
use crate::message::reaction;
use crate::outbox::query;
use crate::outcome::{EarlyExit, Outcome};
use crate::record::{ErasedRecord, read};
use crate::reply::Reply;
use crate::tombstone::TombstonedSubject;
use crate::user_index::walk::{self, Visitor};
use crate::view::View;
use crate::{backfill, codec, devices, keys, management, session};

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
    let missed_tombstone = plane == Plane::Message && step.task != Task::Mark;
    let erased_at = if missed_tombstone { 0 } else { index };
    for subject in &step.subjects {
        let tombstone =
            batch.run(|view, effects| ensure_tombstone(view, erased_at, subject.number, effects))?;
        subjects.push(TombstonedSubject { subject, tombstone });
    }
    let batch = &mut batch;
    let cursor = &step.cursor[..];
    let next = match (step.task, plane) {
        (Task::Mark, Plane::Management) => management::erase::remove_profiles(batch, &subjects)?,
        (Task::Mark, Plane::Session) => devices::erase(batch, &subjects)?,
        (Task::Mark, _) => None,
        (Task::Flush, _) => flush(view, cursor)?,
        (Task::Leave, Plane::Management) => management::erase::leave(batch, &subjects, step.proposed_ms)?,
        (Task::Release, Plane::Management) => management::erase::release(batch, &subjects)?,
        (Task::Release, Plane::Session) => session::erase::release(batch, &subjects)?,
        (Task::Scrub, Plane::Management) => scrub(batch, plane, &subjects, cursor, &|batch, key, value| {
            management::erase::scrub(batch, &subjects, key, value)
        })?,
        (Task::Scrub, Plane::Session) => scrub(batch, plane, &subjects, cursor, &|batch, key, value| {
            session::erase::scrub(batch, &subjects, key, value)
        })?,
        (Task::Scrub, Plane::Message) => {
            let scrub = Scrub {
                subjects: &subjects,
                index,
                bounds,
                now_ms: step.proposed_ms,
            };
            scrub_messages(batch, &scrub, cursor)?
        }
        (task, plane) => {
            let text = format!("a shard of plane {plane:?} has no erasure task {task:?}");
            return Err(EarlyExit::refused(Code::Internal, text));
        }
    };
    Ok(Reply::Erased { next })
}

/// Whether a step at `cursor` is part of a full scan, which precedes the walk over an incomplete index. The walk is still needed then,
/// to remove the names from the index. If the backfill ends meanwhile, the walk takes over from its own start.
fn needs_scan(batch: &Batch<'_>, cursor: &[u8]) -> Outcome<bool> {
    Ok(!batch.level().indexes_users() || !walk::has_begun(cursor) && !backfill::is_done(batch)?)
}

/// One step of [`Task::Scrub`] on a management or session shard. Returns the next cursor, or `None` at the end.
fn scrub(
    batch: &mut Batch<'_>,
    plane: Plane,
    subjects: &[TombstonedSubject<'_>],
    cursor: &[u8],
    visit: &Visitor<'_>,
) -> Outcome<Option<Bytes>> {
    if needs_scan(batch, cursor)? {
        let next = batch.visit_tables(&keys::scrubbed_tables(plane), cursor, visit)?;
        if next.is_some() || !batch.level().indexes_users() {
            return Ok(next);
        }
    }
    walk::step(batch, subjects, cursor, visit)
}

/// The same on a message shard, which also has reactions and files.
fn scrub_messages(batch: &mut Batch<'_>, scrub: &Scrub<'_>, cursor: &[u8]) -> Outcome<Option<Bytes>> {
    if needs_scan(batch, cursor)? {
        let next = scrub.scan(batch, cursor)?;
        if next.is_some() || !batch.level().indexes_users() {
            return Ok(next);
        }
    }
    let visit: &Visitor<'_> = &|batch, key, value| scrub.record(batch, key, value);
    Ok(match walk::step(batch, scrub.subjects, cursor, visit)? {
        // Reactions have an index of their own, which shrinks with each step.
        None => reaction::erase(batch, scrub.subjects, scrub.index)?.map(|_| Bytes::from_static(walk::END)),
        next => next,
    })
}

/// A user's tombstone, which is written if it is missing.
fn ensure_tombstone(
    view: &dyn View,
    index: u64,
    number: UserNumber,
    effects: &mut Effects,
) -> Outcome<ErasedRecord> {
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
    let awaited: Vec<(ShardId, u64)> = if cursor.is_empty() {
        let outboxes = query::outboxes(view, crate::limits::FLUSHED_OUTBOXES_MAX)?;
        outboxes
            .iter()
            .map(|outbox| (outbox.target, outbox.last))
            .collect()
    } else {
        codec::decode(cursor, ClusterVersion::V3)
            .map_err(|error| EarlyExit::refused(Code::Internal, format!("the cursor is invalid: {error}")))?
    };
    let mut pending = Vec::new();
    for (target, last) in awaited {
        if query::outbox_acked(view, target)? < last {
            pending.push((target, last));
        }
    }
    Ok((!pending.is_empty()).then(|| encoding::encode(&[], &pending, ClusterVersion::V3)))
}
