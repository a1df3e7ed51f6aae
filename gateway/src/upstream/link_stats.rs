//! Link statistics per core node, for monitoring.

use throng_protocol::cluster::PeerId;
use throng_protocol::ids::NodeId;
use throng_transport::PathStats;

use super::Upstream;

/// The way to a core node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Way {
    pub node: NodeId,
    /// Whether the node has answered lately.
    pub reached: bool,
    /// Of all connections to it together.
    pub path: PathStats,
}

impl Upstream {
    /// The ways to all core nodes.
    pub fn ways(&self) -> Vec<Way> {
        let way = |node| Way {
            node,
            reached: self.is_reached(node),
            path: self.pool.path(PeerId::Core(node)).unwrap_or_default(),
        };
        self.all_nodes().into_iter().map(way).collect()
    }
}
