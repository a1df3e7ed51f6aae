//! The deterministic replicated state machines: applying one committed command to one shard.
//!
//! A shard's state is a set of ordered key/value records. [`apply`] is a pure function: it reads through a
//! [`View`] and returns a list of [`Effect`]s. The same log produces the same records, byte for byte, on
//! every replica, because the proposing leader puts time and randomness into the commands. This crate has no
//! access to disks, Raft, sockets or clocks.

pub mod codec;
pub mod command;
pub mod devices;
pub mod digest;
pub mod effect;
pub mod erasure;
pub mod events;
pub mod format;
pub mod keys;
mod level;
pub mod limits;
mod management;
mod message;
mod meta;
pub mod outbox;
mod outcome;
mod purge;
pub mod query;
pub mod rebuild;
pub mod record;
#[doc(hidden)]
pub mod recovery;
pub mod reply;
mod session;
#[doc(hidden)]
pub mod testing;
pub mod view;

pub use command::Command;
pub use effect::{Effect, ListChange, Outgoing};
#[doc(hidden)]
pub use message::files;
pub use outcome::Verdict;
pub use reply::Reply;
pub use view::{View, ViewError};

use effect::Effects;
use limits::Bounds;
use outcome::Stop;
use throng_protocol::placement::Plane;

/// Why a command could not be applied: the store is unreadable, or a record or command cannot be decoded. It stops the replica. A refusal
/// is not an error, but a [`Reply`].
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    #[error(transparent)]
    View(#[from] ViewError),
    /// A command in the log cannot be decoded, is for another plane, or needs a newer build.
    #[error("command at index {index} cannot be decoded: {reason}")]
    Command {
        /// The log index of the command.
        index: u64,
        reason: String,
    },
    /// A stored record cannot be decoded, is missing, or violates an invariant.
    #[error("record {key} cannot be decoded: {reason}")]
    Record {
        /// The record's key, in hexadecimal.
        key: String,
        reason: String,
    },
}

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
    let unreadable = |reason: String| ApplyError::Command { index, reason };
    let command = Command::decode(command).map_err(|error| unreadable(error.to_string()))?;
    let level = level::read(view)?;
    let mut effects = Effects::at(level);
    let outcome = match (plane, &command) {
        (Plane::Management, Command::Raise { level: to }) => {
            management::raise(view, index, *to, &mut effects)
        }
        (_, Command::Raise { level: to }) => level::raise(index, level, *to, &mut effects),
        (_, Command::Digest) => {
            effects.push(Effect::Digest);
            Ok(Reply::Digesting { index })
        }
        (Plane::Meta, Command::Meta(command)) => meta::apply(view, index, command, &mut effects),
        (Plane::Management, Command::Management(command)) => {
            management::apply(view, bounds, command, &mut effects)
        }
        (Plane::Message, Command::Message(command)) => {
            let at = message::At {
                view,
                index,
                bounds,
                level,
            };
            message::apply(&at, command, &mut effects)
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
        (_, Command::Events(command)) if events::is_valid_on(plane, command) => {
            let at = message::At {
                view,
                index,
                bounds,
                level,
            };
            events::apply(&at, plane, command, &mut effects)
        }
        // Stop instead of refusing: a build that supports this command here would apply it, and the replicas would diverge.
        _ => {
            return Err(unreadable(format!(
                "the command is not valid on a shard of plane {plane:?}"
            )));
        }
    };
    match outcome {
        Ok(reply) => Ok(effects.finish(&reply)),
        Err(Stop::Answer(reply)) => Ok(Effects::at(level).finish(&reply)),
        Err(Stop::Failure(error)) => Err(error),
    }
}
