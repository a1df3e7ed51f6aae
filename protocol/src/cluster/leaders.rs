//! Leader status for operators: current and preferred leaders, and whether the election timeouts suit the
//! round-trip times between nodes.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::model::ids::{NodeId, Region, ShardId};

/// The most that the clocks of leaders differ, in milliseconds: a node that is half a second ahead of the majority, or five seconds
/// behind, leads nothing. A time that is further ahead comes from a wrong clock.
pub const LEADERS_APART_MS: u64 = 10_000;

/// What a core node knows of leaders, answered to [`NodeRequest::Leaders`](super::NodeRequest::Leaders).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeadersStatus {
    /// All core nodes, ascending.
    pub nodes: Vec<LeaderNode>,
    /// This node's shards, ascending, and who leads each with a quorum as far as it knows.
    pub shards: Vec<(ShardId, Option<NodeId>)>,
    /// Why shards that were to be handed over stay.
    pub kept: Vec<(ShardId, String)>,
    /// The node to which the way is longer than the timings of elections bear.
    pub too_far: Option<TooFar>,
}

/// A core node, as the configuration and the connections of another one have it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderNode {
    /// The node.
    pub node: NodeId,
    /// Its region, if it was given one.
    pub region: Option<Region>,
    /// Its place among those that are to lead: 0 comes first, and nodes of one place are liked alike. `None` if leaders stay
    /// where they are.
    pub rank: Option<u32>,
    /// Milliseconds of a round trip to it; `None` for the node itself and where that is not known.
    pub round_trip_ms: Option<u32>,
}

/// Timings of elections that do not fit the way to another node, and some that do. In milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TooFar {
    /// The other node.
    pub node: NodeId,
    /// How long nine of ten round trips took at most in the last minutes.
    pub round_trip_ms: u32,
    /// How long one may take as things are.
    pub round_trip_ms_max: u32,
    /// `timings.heartbeat_ms` that fits.
    pub heartbeat_ms: u32,
    /// `timings.election_min_ms` that fits.
    pub election_min_ms: u32,
    /// `timings.election_max_ms` that fits.
    pub election_max_ms: u32,
}

impl fmt::Display for TooFar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node,
            round_trip_ms,
            round_trip_ms_max,
            heartbeat_ms,
            election_min_ms,
            election_max_ms,
        } = self;
        write!(
            f,
            "a round trip to core node {node} takes {round_trip_ms} ms, and the timings of elections bear {round_trip_ms_max} ms: \
             shards may lose their leaders though all nodes run. Set timings.heartbeat_ms = {heartbeat_ms}, \
             timings.election_min_ms = {election_min_ms} and timings.election_max_ms = {election_max_ms} on all core nodes"
        )
    }
}
