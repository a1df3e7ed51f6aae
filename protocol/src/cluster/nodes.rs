//! Cluster membership: listing, adding and removing core nodes while the cluster runs.
//!
//! A change is one new cluster map. Shard leaders then reconcile their Raft membership with the map, so an
//! interrupted change continues and the request can be retried.

use serde::{Deserialize, Serialize};

use super::{ShardsChange, ShardsReport};
use crate::cluster::encoding::Since;
use crate::cluster::placement::NodeRole;
use crate::model::ids::{NodeId, Region, ShardId};

/// What is asked with [`NodeRequest::Nodes`](super::NodeRequest::Nodes).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodesRequest {
    /// Which groups the node's replicas know. Core nodes, and admins from wire 11 on.
    Look,
    /// The version of the map, confirmed by a quorum. For the leader of the meta shard. Core nodes only.
    MapVersion,
    /// Hands over all that the node leads, and has it lead nothing until it is started again. Admin only.
    Drain,
    /// Which core nodes there are, and how far a change is. For the leader of the meta shard. Admin only.
    Survey,
    /// The same, after a change if nothing is in its way. For the leader of the meta shard. Admin only.
    Change {
        /// The change.
        change: NodesChange,
        /// Only says what is in its way.
        dry_run: bool,
        /// Also where the cluster then bears the loss of no node.
        force: bool,
    },
    /// The addresses that the node knows, answered locally. Admin only.
    Directory,
    /// The node's own map and placement record, without actual voters. It needs no quorum. Admin only.
    Placement,
    /// The placement of all shards, after an optional change. For the leader of the meta shard. Admin only.
    Shards {
        /// The change.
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
}

/// A change of which core nodes a cluster has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodesChange {
    /// One more.
    Add(NewNode),
    /// One in place of another, which may be dead.
    Replace {
        /// The one that goes.
        old: NodeId,
        /// The one that comes.
        new: NewNode,
    },
    /// One less.
    Remove(NodeId),
}

/// A core node that is to take part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewNode {
    /// Its id.
    pub node: NodeId,
    /// Where it listens for the cluster wire, `host:port`.
    pub address: String,
}

/// What is answered with [`Reply::Nodes`](super::Reply::Nodes).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodesReply {
    /// To `Look`.
    Node(NodeGroups),
    /// To `MapVersion`.
    MapVersion(u64),
    /// To `Drain`: the shards that it still leads, as no other node took them.
    Drained(Vec<ShardId>),
    /// To `Survey` and `Change`.
    Cluster(ClusterNodes),
    /// To `Change` and `Shards`, of which nothing was done.
    Hindered(Hindrance),
    /// To `Directory`.
    Directory(NodeDirectory),
    /// To `Placement` and `Shards`.
    Shards(Box<ShardsReport>),
    /// To `NextGeneration`.
    Generation(u64),
    /// To `MayForm` and `MayDelete`.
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
}

/// Why a change cannot be made now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hindrance {
    /// What is in its way.
    pub what: String,
    /// What to do first.
    pub next: String,
}

/// The Raft groups of a core node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeGroups {
    /// Whether any of its replicas holds something.
    pub holds: bool,
    /// Whether all of them have their votes and work.
    pub takes_part: bool,
    /// The groups that it takes part in, ascending by shard.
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
}

/// Who has a vote in a shard's group, as a node knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMembers {
    /// The shard.
    pub shard: ShardId,
    /// The term that the node is in.
    pub term: u64,
    /// Whether it leads the shard in this term.
    pub leads: bool,
    /// The nodes with a vote, ascending.
    pub voters: Vec<NodeId>,
    /// Whether the group is between two sets of voters.
    pub is_changing: bool,
}

/// The core nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterNodes {
    /// The version of the map.
    pub version: u64,
    /// How many shards there are.
    pub shards: u32,
    /// The nodes of the map, and others that have a vote yet; ascending.
    pub nodes: Vec<NodeStanding>,
    /// The shards' placement; `None` while every node holds every shard. After a dry run it is the plan.
    #[serde(with = "Since::<3>")]
    pub placed: Option<Box<ShardsReport>>,
}

/// How a core node takes part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStanding {
    /// The node.
    pub node: NodeId,
    /// Where the map has it; `None` for one that leaves.
    pub address: Option<String>,
    /// Whether it answers.
    pub answers: bool,
    /// Whether it does, and all of its replicas have their votes and work.
    pub takes_part: bool,
    /// In how many shards it has a vote.
    pub votes: u32,
    /// How many shards it leads.
    pub leads: u32,
}

impl ClusterNodes {
    /// The nodes whose part in the cluster is not yet what the map says.
    pub fn changing(&self) -> impl Iterator<Item = &NodeStanding> {
        self.nodes.iter().filter(|node| {
            if let Some(placed) = &self.placed {
                return !placed.is_in_place(node.node);
            }
            let wanted = if node.address.is_some() { self.shards } else { 0 };
            node.votes != wanted
        })
    }
}
