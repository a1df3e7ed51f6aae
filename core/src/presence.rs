//! Presence: the edges at which users are online, for the session shards that this node leads.
//!
//! An edge reports its users over one lane per shard, and receives the events addressed to those users on it. Presence is soft
//! state, neither stored nor replicated: a lane ends when the node loses the leadership of its shard, and the edge reports
//! everything again to the new leader.
//!
//! The edge's side is `gateway/src/live/presence.rs`, and `core/src/dispatch/signal.rs` uses presence to route signals to named users.

mod lane;
mod list_changes;
mod registry;

pub(crate) use lane::serve;
pub(crate) use registry::Presence;
