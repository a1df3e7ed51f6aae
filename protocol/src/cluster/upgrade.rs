//! Rolling upgrades: surveying the releases that nodes run, and raising the cluster version (`level`) once
//! all support it.
//!
//! The operator's tool contacts one core node, which queries the others. Every step can be interrupted and
//! retried.

use serde::{Deserialize, Serialize};

use super::PeerId;
use crate::model::ids::{EdgeId, NodeId};

/// What is asked with [`NodeRequest::Upgrade`](super::NodeRequest::Upgrade).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpgradeRequest {
    /// The level of the cluster, as the node has it.
    Level,
    /// What the node runs and may store, and which edges it knows. Core nodes only.
    Look,
    /// Stores what belongs to a level from now on, if it is to, and takes no older nodes any more. Core nodes only.
    Hold {
        /// The number of the level.
        level: u16,
    },
    /// What all nodes run, and which of them keep the level from rising. Admin only.
    Survey {
        /// Edges that are not waited for if they are away.
        without: Vec<EdgeId>,
    },
    /// The same, after the level has risen if nobody keeps it from that. For the leader of the meta shard. Admin only.
    Finish {
        /// As in `Survey`.
        without: Vec<EdgeId>,
    },
    /// `Finish` that also gives up on dead core nodes. Admin only.
    FinishWithout {
        /// As `without` in `Survey`.
        edges: Vec<EdgeId>,
        /// Core nodes that do not block the upgrade if they are unreachable.
        cores: Vec<NodeId>,
    },
}

/// What is answered with [`Reply::Upgrade`](super::Reply::Upgrade).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpgradeReply {
    /// To `Level`: its number.
    Level(u16),
    /// To `Look`.
    Node(NodeVersions),
    /// To `Hold`.
    Held,
    /// To `Survey` and `Finish`.
    Cluster(ClusterVersions),
}

/// What a core node runs and knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeVersions {
    /// The node.
    pub node: NodeId,
    /// What it runs.
    pub build: String,
    /// The newest version of this wire that it speaks.
    pub wire: u16,
    /// The highest level it knows.
    pub newest: u16,
    /// The level whose records its folder may hold, which is also the number of the folder's format.
    pub format: u16,
    /// The lowest level among its replicas.
    pub level: u16,
    /// The edges that have been connected to it since it started.
    pub edges: Vec<EdgeVersions>,
}

/// An edge, as a core node knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeVersions {
    /// The edge.
    pub edge: EdgeId,
    /// What it runs; `None` for the first release, which does not say it.
    pub build: Option<String>,
    /// The version of this wire that it spoke last.
    pub wire: u16,
    /// Whether it is connected now.
    pub connected: bool,
}

/// What all nodes of a cluster run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterVersions {
    /// The level of the cluster.
    pub level: u16,
    /// The highest one that the asked node knows: the level is to rise to it.
    pub newest: u16,
    /// All core nodes and the edges they know, each in order.
    pub nodes: Vec<KnownNode>,
}

/// A node of a cluster, as far as it is known.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNode {
    /// The node.
    pub peer: PeerId,
    /// What it runs, if it has said so.
    pub build: Option<String>,
    /// The version of this wire that it speaks, if it was heard.
    pub wire: Option<u16>,
    /// The format of its folder; `None` for edges, and where nobody knows.
    pub format: Option<u16>,
    /// The lowest level among its replicas; `None` for edges, and where nobody knows.
    pub level: Option<u16>,
    /// Why the level cannot rise on account of it.
    pub holds_back: Option<HoldsBack>,
}

/// Why the level of a cluster cannot rise on account of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum HoldsBack {
    /// It runs an older release.
    Older,
    /// It does not answer, or is not connected.
    Away,
}

impl ClusterVersions {
    /// Stops waiting for those of `cores` that are unreachable. One that runs an older release still blocks the upgrade.
    pub fn give_up(&mut self, cores: &[NodeId]) {
        for node in &mut self.nodes {
            if matches!(node.peer, PeerId::Core(id) if cores.contains(&id)) {
                node.holds_back.take_if(|why| *why == HoldsBack::Away);
            }
        }
    }

    /// The nodes on whose account the level cannot rise.
    pub fn holding_back(&self) -> impl Iterator<Item = (PeerId, HoldsBack)> {
        let nodes = self.nodes.iter();
        nodes.filter_map(|node| Some((node.peer, node.holds_back?)))
    }
}
