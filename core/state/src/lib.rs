//! The deterministic replicated state machines: applying one committed command to one shard.
//!
//! A shard's state is a set of ordered key/value records. [`apply()`] is a pure function: it reads through a
//! [`View`] and returns a list of [`Effect`]s. The same log produces the same records, byte for byte, on
//! every replica, because the proposing leader puts time and randomness into the commands. This crate has no
//! access to disks, Raft, sockets or clocks.

mod apply;
mod backfill;
mod batch;
mod cluster_version;
pub mod codec;
pub mod command;
mod compat;
pub mod devices;
pub mod digest;
pub mod effect;
pub mod erasure;
mod error;
mod event_log;
pub mod events;
pub mod format;
#[doc(hidden)]
pub mod incarnation;
pub mod keys;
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
mod resync;
#[doc(hidden)]
pub mod sealing;
mod session;
mod suspension_cursor;
#[doc(hidden)]
pub mod testing;
mod tombstone;
mod user_index;
pub mod view;

pub use apply::apply;
#[doc(hidden)]
pub use apply::{apply_shared, apply_within};
pub use command::Command;
pub use effect::{Effect, ListChange, Outgoing};
pub use error::ApplyError;
#[doc(hidden)]
pub use message::files;
pub use outcome::Verdict;
pub use reply::Reply;
pub use view::{View, ViewError};
