//! The lanes between core nodes, one per class of message to avoid head-of-line blocking.

use throng_protocol::cluster::CORE_LANES;

/// Log replication.
pub(super) const APPEND_LANE: u8 = CORE_LANES;
/// Raft heartbeats, and the probes of linearizable reads.
pub(super) const HEARTBEAT_LANE: u8 = CORE_LANES + 1;
/// Votes, pre-votes, leadership transfers and join requests.
pub(crate) const VOTE_LANE: u8 = CORE_LANES + 2;
pub(super) const SNAPSHOT_LANE: u8 = CORE_LANES + 3;

/// Node heartbeats, each of which covers all shards.
pub(crate) const NODE_HEARTBEAT_LANE: u8 = CORE_LANES + 4;

/// Whether a lane carries Raft RPCs.
pub(crate) fn is_raft_lane(kind: u8) -> bool {
    (APPEND_LANE..=SNAPSHOT_LANE).contains(&kind)
}
