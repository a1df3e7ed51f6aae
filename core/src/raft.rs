//! The one module that names openraft: shards as Raft groups, and a facade without its types.
//!
//! ```text
//!  ShardHandle ──► Raft ──► Network ──► append · heartbeat · vote · snapshot lanes ──► peer
//!                   ▲                                                                   │
//!                   └── RaftServer ◄─────────────────────────────────────────────────── ┘
//! ```
//!
//! Each class of message has a lane of its own between two nodes, so that a heartbeat never waits
//! after entries or a snapshot. All shards share the lanes: what several of them send at one moment
//! leaves in one packet. Heartbeats are not held back to gather more of them, because the probes of
//! linearizable reads travel as heartbeats. Nothing here knows what a command means.

mod group_commit;
mod handle;
mod lanes;
mod liveness;
mod network;
mod pacing;
mod pre_vote;
mod reconfiguration;
mod server;
mod ticks;
mod transport;

pub(crate) use handle::{GroupParts, Leadership, ProposeError, ShardHandle};
pub(crate) use lanes::{NODE_HEARTBEAT_LANE, VOTE_LANE, is_raft_lane};
pub(crate) use liveness::leaderless_timeout;
pub(crate) use server::RaftServer;
pub(crate) use transport::{SendError, Transport};

/// A shard's Raft group.
pub(crate) type Raft = openraft::Raft<throng_raft_store::TypeConfig, throng_raft_store::StateMachine>;
