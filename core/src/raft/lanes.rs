//! The lanes between core nodes, one per class of message to avoid head-of-line blocking.

use throng_protocol::cluster::CORE_LANES;

/// Entries on their way to a follower.
pub(super) const APPEND_LANE: u8 = CORE_LANES;
/// Heartbeats and the probes of linearizable reads.
pub(super) const HEARTBEAT_LANE: u8 = CORE_LANES + 1;
/// Votes, and the transfer of leadership.
pub(crate) const VOTE_LANE: u8 = CORE_LANES + 2;
/// Snapshots.
pub(super) const SNAPSHOT_LANE: u8 = CORE_LANES + 3;

/// What nodes say of themselves, for all their shards.
pub(crate) const NODE_HEARTBEAT_LANE: u8 = CORE_LANES + 4;

/// Whether a lane carries Raft's messages.
pub(crate) fn is_raft_lane(kind: u8) -> bool {
    (APPEND_LANE..=SNAPSHOT_LANE).contains(&kind)
}
