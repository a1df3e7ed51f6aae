//! The entry point: decodes a committed command and dispatches it to the state machine of its plane.

use bytes::Bytes;
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;

use crate::codec::DecodeError;
use crate::command::{AppendBatch, Command};
use crate::effect::{Effect, Effects};
use crate::error::ApplyError;
use crate::limits::Bounds;
use crate::outcome::EarlyExit;
use crate::reply::Reply;
use crate::view::View;
use crate::{
    backfill, cluster_version, erasure, events, management, message, meta, outbox, recovery, session,
    user_index,
};

/// Applies one committed command to a shard of `plane`.
///
/// `index` is the command's log index. The effects are complete: after the puts and deletes are
/// done, the state is that of `index`. Exactly one [`Effect::Reply`] is among them.
pub fn apply(plane: Plane, view: &dyn View, index: u64, command: &[u8]) -> Result<Vec<Effect>, ApplyError> {
    apply_within(&Bounds::default(), plane, view, index, command)
}

/// [`apply`] with custom bounds, for tests only: all replicas of a shard must use the same ones.
#[doc(hidden)]
pub fn apply_within(
    bounds: &Bounds,
    plane: Plane,
    view: &dyn View,
    index: u64,
    command: &[u8],
) -> Result<Vec<Effect>, ApplyError> {
    apply_decoded(bounds, plane, view, index, Command::decode(command))
}

/// [`apply_within`] without a copy of the bodies of messages.
#[doc(hidden)]
pub fn apply_shared(
    bounds: &Bounds,
    plane: Plane,
    view: &dyn View,
    index: u64,
    command: &Bytes,
) -> Result<Vec<Effect>, ApplyError> {
    let command = match AppendBatch::decode(command) {
        Some(batch) => batch.map(Command::AppendBatch),
        None => Command::decode(command),
    };
    apply_decoded(bounds, plane, view, index, command)
}

fn apply_decoded(
    bounds: &Bounds,
    plane: Plane,
    view: &dyn View,
    index: u64,
    command: Result<Command, DecodeError>,
) -> Result<Vec<Effect>, ApplyError> {
    let unreadable = |reason: String| ApplyError::Command { index, reason };
    let command = command.map_err(|error| unreadable(error.to_string()))?;
    let level = cluster_version::read(view)?;
    let mut effects = Effects::at(level);
    let cx = message::ApplyContext {
        view,
        index,
        bounds,
        level,
    };
    let outcome = match (plane, &command) {
        (Plane::Management, Command::Raise { level: to }) => {
            management::raise_version(view, index, *to, &mut effects)
        }
        (_, Command::Raise { level: to }) => cluster_version::raise(index, level, *to, &mut effects),
        (_, Command::Digest) => {
            effects.push(Effect::Digest);
            Ok(Reply::Digesting { index })
        }
        (Plane::Meta, Command::Meta(command)) => meta::apply(view, index, command, &mut effects),
        (Plane::Management, Command::Management(command)) => {
            management::apply(view, bounds, command, &mut effects)
        }
        (Plane::Message, Command::Message(command)) => message::apply(&cx, command, &mut effects),
        (Plane::Message, Command::AppendBatch(batch)) => {
            let replies = message::append_batch::apply(&cx, batch, &mut effects)?;
            update_indexes(&cx, plane, &command, &mut effects)?;
            return Ok(effects.finish_all(&replies));
        }
        (Plane::Session, Command::Session(command)) => {
            session::apply(view, index, bounds, command, &mut effects)
        }
        (Plane::Management | Plane::Message | Plane::Session, Command::Erase(step)) => {
            erasure::apply(view, index, bounds, plane, step, &mut effects)
        }
        (Plane::Management | Plane::Message | Plane::Session, Command::Recovery(step)) => {
            recovery::apply(view, index, plane, step, &mut effects)
        }
        (Plane::Management | Plane::Message | Plane::Session, Command::Backfill) => {
            let more = backfill::step(view, plane, &mut effects)?;
            Ok(Reply::Purged { more })
        }
        (_, Command::Events(command)) if events::is_valid_on(plane, command) => {
            events::apply(&cx, plane, command, &mut effects)
        }
        // Stop instead of refusing: a build that supports this command here would apply it, and the replicas would diverge.
        _ => {
            return Err(unreadable(format!(
                "the command is not valid on a shard of plane {plane:?}"
            )));
        }
    };
    match outcome {
        Ok(reply) => {
            // A message shard takes its targets from the command, which may name one twice.
            debug_assert!(
                plane == Plane::Message || outbox::is_consecutive(effects.as_slice()),
                "an outbox number is reused or skipped"
            );
            update_indexes(&cx, plane, &command, &mut effects)?;
            Ok(effects.finish(&reply))
        }
        Err(EarlyExit::Reply(reply)) => Ok(Effects::at(level).finish(&reply)),
        Err(EarlyExit::Failure(error)) => Err(error),
    }
}

/// Maintains the user index. The command that turns it on begins its backfill, which completes it at once on a new or small shard.
fn update_indexes(
    cx: &message::ApplyContext<'_>,
    plane: Plane,
    command: &Command,
    effects: &mut Effects,
) -> Result<(), ApplyError> {
    match command {
        _ if plane == Plane::Meta => Ok(()),
        _ if cx.level.indexes_users() => user_index::update(cx.view, cx.index, effects),
        Command::Raise { level }
            if ClusterVersion::new(*level).is_some_and(ClusterVersion::indexes_users) =>
        {
            backfill::step(cx.view, plane, effects).map(drop)
        }
        _ => Ok(()),
    }
}
