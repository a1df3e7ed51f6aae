//! Multi-Raft: one Raft group per shard, behind a facade. This is the only module that names openraft.
//!
//! ```text
//!  ShardHandle ──► Raft ──► Network ──► append · heartbeat · vote · snapshot lanes ──► peer
//!                   ▲                                                                   │
//!                   └── RaftServer ◄─────────────────────────────────────────────────── ┘
//! ```
//!
//! Each class of message has its own lane between two nodes, so a heartbeat never queues behind entries or a snapshot (no
//! head-of-line blocking). All shards share the lanes, and messages sent at the same moment leave in one packet. Raft heartbeats
//! are not delayed for batching, because they also carry the probes of linearizable reads. Commands are opaque bytes here.

mod compaction;
mod election_backoff;
mod group_commit;
mod handle;
mod lanes;
mod leadership;
mod liveness;
mod log_hold;
mod log_retention;
mod network;
mod pacing;
mod pre_vote;
mod proposal;
mod reconfiguration;
mod server;
mod snapshot_receiver;
mod snapshot_sender;
mod snapshot_slot;
mod transport;
mod watchdog;

pub(crate) use election_backoff::Elections;
pub(crate) use group_commit::Urgency;
pub(crate) use handle::{GroupParts, ProposeError, ShardHandle};
pub(crate) use lanes::{NODE_HEARTBEAT_LANE, VOTE_LANE, is_raft_lane};
pub(crate) use leadership::Leadership;
pub(crate) use liveness::leaderless_timeout;
pub(crate) use log_hold::LogHolds;
pub(crate) use proposal::Proposal;
pub(crate) use reconfiguration::Target;
pub(crate) use server::{RaftServer, is_log_reverted};
pub(crate) use transport::{SendError, Transport};
pub(crate) use watchdog::Position;

/// A shard's Raft group.
pub(crate) type Raft = openraft::Raft<throng_raft_store::TypeConfig, throng_raft_store::StateMachine>;
