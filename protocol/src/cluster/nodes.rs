//! Cluster membership: listing, adding and removing core nodes while the cluster runs.
//!
//! A change is one new cluster map. Shard leaders then reconcile their Raft membership with the map, so an
//! interrupted change continues and the request can be retried.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{ShardSizes, ShardsChange, ShardsReport};
use crate::cluster::encoding::Since;
use crate::cluster::placement::NodeRole;
use crate::model::ids::{NodeId, Region, ShardId};

/// The payload of [`NodeRequest::Nodes`](super::NodeRequest::Nodes).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodesRequest {
    /// The node's view of its Raft groups. Core nodes, and admins from wire 11 on.
    Look,
    /// The version of the map, confirmed by a quorum. For the leader of the meta shard. Core nodes only.
    MapVersion,
    /// Transfers all of the node's leaderships, and keeps it from leading until it restarts, unless a shard needs it. Admin only.
    Drain,
    /// Lists the core nodes with the progress of any change. For the leader of the meta shard. Admin only.
    Survey,
    /// Makes a change if its preconditions hold, and replies like `Survey`. For the leader of the meta shard. Admin only.
    Change {
        change: NodesChange,
        /// Checks the preconditions without committing the change.
        dry_run: bool,
        /// Allows a removal even if the cluster then tolerates no node failure. When the removal cancels a replacement, the replaced node
        /// is then not restored if it is dead.
        force: bool,
    },
    /// The addresses that the node knows, answered locally. Admin only.
    Directory,
    /// The node's own map and placement record, without actual voters. It needs no quorum. Admin only.
    Placement,
    /// The placement of all shards, after an optional change. For the leader of the meta shard. Admin only.
    Shards {
        change: Option<ShardsChange>,
        /// Returns the plan without committing it.
        dry_run: bool,
    },
    /// Issues the generation of a new replica's member id. For the leader of the meta shard. Core nodes only.
    NextGeneration {
        /// The replica's shard.
        shard: ShardId,
        /// The replica's node.
        node: NodeId,
    },
    /// Whether empty replicas may form a shard's Raft group. For the leader of the meta shard. Core nodes only.
    MayForm(ShardId),
    /// Whether a replica's removal is committed, so that its data may be deleted. For the shard's leader. Core nodes only.
    MayDelete {
        /// The replica's shard.
        shard: ShardId,
        /// The replica's node.
        node: NodeId,
    },
    /// `Drain` for a node that cannot reach all its peers. The caller checks that no shard needs it, before and after. Admin only.
    #[doc(hidden)]
    DrainUnchecked,
}

/// A change to the set of core nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodesChange {
    Add(NewNode),
    /// Replaces a node, which may be dead, with a new one.
    Replace {
        old: NodeId,
        new: NewNode,
    },
    Remove(NodeId),
}

/// A core node to add to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewNode {
    pub node: NodeId,
    /// Its cluster address, as `host:port`.
    pub address: String,
}

/// The payload of [`Reply::Nodes`](super::Reply::Nodes).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodesReply {
    /// Reply to `Look`.
    Node(NodeGroups),
    /// Reply to `MapVersion`.
    MapVersion(u64),
    /// Reply to `Drain`: the shards that the node still leads, because no other node took them over.
    Drained(Vec<ShardId>),
    /// Reply to `Survey` and `Change`.
    Cluster(ClusterNodes),
    /// Reply to `Change`, `Shards` and `Drain`, if a precondition failed and nothing was changed.
    Hindered(PreconditionFailure),
    /// Reply to `Directory`.
    Directory(NodeDirectory),
    /// Reply to `Placement` and `Shards`.
    Shards(Box<ShardsReport>),
    /// Reply to `NextGeneration`.
    Generation(u64),
    /// Reply to `MayForm` and `MayDelete`.
    Allowed(bool),
}

/// One core node's view of the cluster's addresses, for service discovery by operators' tools.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeDirectory {
    /// The version of the node's map; 0 if it has none, or has stopped serving.
    pub version: u64,
    /// The cluster addresses of the map's nodes, and of leaving nodes that still vote.
    pub nodes: Vec<(NodeId, String)>,
    /// The former core nodes; `None` if nodes may have left without a record.
    pub past: Option<Vec<NodeId>>,
    /// This node's health and metrics address, as configured.
    pub observe: Option<String>,
    /// This node's Server API address, as configured.
    pub server_api: Option<String>,
    /// Whether this node has given up leadership until its next start.
    pub is_drained: bool,
    #[doc(hidden)]
    #[serde(with = "Since::<4>")]
    pub overview: Option<NodeOverview>,
}

/// A core node's state, and the unfinished work that it knows of.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeOverview {
    pub state: NodeState,
    /// The cluster version.
    pub level: u16,
    /// The time since the node learned of each unfinished move.
    pub move_seconds: BTreeMap<ShardId, u64>,
    /// The number of unfinished erasures.
    pub erasures: u64,
    /// The age of the oldest of them.
    pub oldest_erasure_seconds: u64,
    /// The replicas that are catching up.
    pub lagging: BTreeSet<ShardId>,
    /// The latency of the store's recent commits.
    #[serde(with = "Since::<5>")]
    pub disk_latency_ms: u64,
    /// The members from which no heartbeat arrives.
    #[serde(with = "Since::<5>")]
    pub unreachable: BTreeSet<NodeId>,
    /// The size of each replica.
    #[serde(with = "Since::<5>")]
    pub shard_bytes: BTreeMap<ShardId, u64>,
    /// The replicas that are sealing a backlog of old history, with their progress in percent.
    #[serde(with = "Since::<5>")]
    pub sealing: BTreeMap<ShardId, u8>,
}

/// Whether a cluster can rely on a core node.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    #[default]
    Up,
    /// It is checking whether it may be drained.
    Draining,
    /// It still votes, but may be stopped at any moment.
    Drained,
    /// It does not answer.
    Down,
    /// It has stopped serving, although its store is not known to be stale.
    Halted,
    /// It has halted because its store went back in time.
    Stale,
    /// It has no map yet.
    Empty,
}

/// A failed precondition of a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreconditionFailure {
    /// The problem, as text for the operator.
    pub what: String,
    /// The step that the operator should take first.
    pub next: String,
}

/// A core node's report on its Raft groups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeGroups {
    /// Whether any of its replicas has data.
    pub holds: bool,
    /// Whether all of its replicas have joined their groups, and none is missing, failed or stalled. Replicas that are still moving in or
    /// out are ignored.
    pub takes_part: bool,
    /// The groups that it participates in, ascending by shard.
    pub groups: Vec<GroupMembers>,
    /// The node's zone.
    #[serde(with = "Since::<3>")]
    pub zone: Option<Region>,
    /// All shards of its map, including those that it does not hold.
    #[serde(with = "Since::<3>")]
    pub shards: Vec<ShardId>,
    /// The new shards that it leads and that are ready to enter the map.
    #[serde(with = "Since::<3>")]
    pub formed: Vec<ShardId>,
    /// The role that its settings declare.
    #[serde(with = "Since::<3>")]
    pub role: NodeRole,
    /// Whether its store may have gone back in time: it is stale, or has not been compared with those of a majority yet.
    #[serde(with = "Since::<4>")]
    pub unchecked: bool,
    /// The sizes of its replicas that have joined their groups.
    #[doc(hidden)]
    #[serde(with = "Since::<5>")]
    pub sizes: ShardSizes,
}

/// The membership of a shard's Raft group, as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMembers {
    pub shard: ShardId,
    /// The node's current Raft term.
    pub term: u64,
    /// Whether the node is the leader in this term.
    pub leads: bool,
    /// Ascending.
    pub voters: Vec<NodeId>,
    /// Whether the group is in a joint configuration, between two sets of voters.
    pub is_changing: bool,
}

/// The core nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterNodes {
    /// The version of the cluster map.
    pub version: u64,
    pub shards: u32,
    /// The nodes in the map, and leaving nodes that still vote; ascending.
    pub nodes: Vec<NodeParticipation>,
    /// The shards' placement; `None` while every node holds every shard. After a dry run it is the plan.
    #[serde(with = "Since::<3>")]
    pub placed: Option<Box<ShardsReport>>,
}

/// A core node's participation in the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeParticipation {
    pub node: NodeId,
    /// Its address in the map; `None` for a node that is leaving.
    pub address: Option<String>,
    /// Whether it has responded to the survey.
    pub answers: bool,
    /// Whether it has responded, and all of its replicas have joined their groups and are healthy.
    pub takes_part: bool,
    /// The number of shards in which it votes.
    pub votes: u32,
    /// The number of shards that it leads.
    pub leads: u32,
}

impl ClusterNodes {
    /// The nodes whose actual votes do not match the map yet.
    pub fn changing(&self) -> impl Iterator<Item = &NodeParticipation> {
        self.nodes.iter().filter(|node| {
            if let Some(placement) = &self.placed {
                return !placement.matches_map(node.node);
            }
            let target = if node.address.is_some() { self.shards } else { 0 };
            node.votes != target
        })
    }
}
