//! The first placement of a cluster that is restored on several nodes: longest-processing-time bin packing of the shards, by bytes.
//!
//! Each shard gets one replica. Zones are unknown while the nodes are stopped, so the core's planner adds the others later.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, NodeInfo, Placement, Plane};
use throng_protocol::sort;

use super::{Rebuild, Recovery, RecoveryScan};
use crate::incarnation::ClockError;

/// The fewest nodes of such a cluster. It is also the number of the meta shard's voters, and the default replication factor.
pub const NODES_MIN: usize = 3;

impl RecoveryScan {
    /// Like [`Self::recover`], but divides the shards among `nodes` if there are several; `None` without a map or a node.
    #[doc(hidden)]
    pub fn recover_on(self, nodes: &[NodeInfo], recovery: &Recovery) -> Result<Option<Rebuild>, ClockError> {
        let Some(first) = nodes.first() else {
            return Ok(None);
        };
        let (previous, bytes) = (self.placement.clone(), self.bytes.clone());
        let mut rebuild = self.recover(first.clone(), recovery)?;
        if let Some(Rebuild { map, placement, .. }) = rebuild.as_mut().filter(|_| nodes.len() > 1) {
            map.nodes = nodes.to_vec();
            sort::sort_by_key(&mut map.nodes, |node| node.id);
            let fits = |replicas: &u32| *replicas as usize <= nodes.len();
            placement.replicas = Some(previous.replicas.filter(fits).unwrap_or(NODES_MIN as u32));
            // A node that keeps its id probably keeps its role. The first `balance` reads the actual roles.
            placement.roles = previous.roles;
            placement.roles.retain(|node, _| map.has(*node));
            assign(map, placement, &bytes);
        }
        Ok(rebuild)
    }
}

/// Gives each shard, the largest first, to the node with the fewest bytes of its plane, and then of all planes. A node whose role does
/// not admit the shard is the last choice.
fn assign(map: &mut ClusterMap, placement: &Placement, bytes: &BTreeMap<ShardId, u64>) {
    let size = |shard: ShardId| bytes.get(&shard).copied().unwrap_or_default();
    let mut nodes: Vec<NodeId> = map.nodes.iter().map(|node| node.id).collect();
    let mut placed: Vec<(NodeId, Plane, u64)> = Vec::new();
    sort::sort_by_key(&mut map.shards, |shard| Reverse(size(shard.id)));
    for shard in &mut map.shards {
        let load = |node: NodeId, plane: Option<Plane>| -> u64 {
            let hosted = placed.iter().filter(|(host, ..)| *host == node);
            let counted = hosted.filter(|(_, hosted, _)| plane.is_none_or(|plane| plane == *hosted));
            counted.map(|(.., bytes)| bytes).sum()
        };
        sort::sort_by_key(&mut nodes, |node| {
            let is_excluded = !placement.admits(*node, shard);
            (
                is_excluded,
                load(*node, Some(shard.plane)),
                load(*node, None),
                *node,
            )
        });
        let count = if shard.plane == Plane::Meta { NODES_MIN } else { 1 };
        shard.voters = nodes.iter().take(count).copied().collect();
        // Every node has the meta shard, and an empty shard must count too.
        if shard.plane != Plane::Meta {
            placed.extend(nodes.first().map(|node| (*node, shard.plane, size(shard.id) + 1)));
        }
    }
    sort::sort_by_key(&mut map.shards, |shard| shard.id);
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::PoolId;
    use throng_protocol::placement::NodeRole;

    use super::*;

    #[test]
    fn shards_are_packed_by_bytes_on_the_nodes_that_admit_them() {
        let node = |id| NodeInfo {
            id: NodeId(id),
            address: String::new(),
        };
        let mut map = ClusterMap::initial((1..=4).map(node).collect(), (0, 7, 0), 3);
        let pool = PoolId::new("large").expect("valid");
        let mut placement = Placement::default();
        placement.roles.insert(NodeId(1), NodeRole::Pool(pool.clone()));
        placement.pools.insert(ShardId(107), pool);
        let bytes = (101..).map(ShardId).zip([10, 90, 50, 60, 30, 20, 5]).collect();
        assign(&mut map, &placement, &bytes);
        let voters = |shard: &[NodeId]| shard.iter().map(|node| node.0).collect::<Vec<_>>();
        let mut voters: Vec<_> = map.shards.iter().map(|shard| voters(&shard.voters)).collect();
        voters[0].sort_unstable();
        assert_eq!(voters.remove(0), [2, 3, 4]);
        assert_eq!(voters, [[3], [2], [4], [3], [4], [3], [1]]);
    }
}
