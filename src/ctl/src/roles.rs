//! Node roles in the output of commands, and warnings about placements that defeat their isolation. Pure.

use std::collections::BTreeSet;

use serde::Serialize;
use throng_admin::names;
use throng_output::collect::CollectTree as _;
use throng_protocol::cluster::ShardsReport;
use throng_protocol::ids::{NodeId, PoolId};
use throng_protocol::placement::{DataPlane, META_SHARD, NodeRole, Placement, Plane};

/// A node's role as JSON fields.
#[derive(Debug, Serialize)]
pub struct RoleFields {
    planes: BTreeSet<DataPlane>,
    pool: Option<PoolId>,
}

impl RoleFields {
    pub fn of(placement: &Placement, node: NodeId) -> Self {
        let (planes, pool) = match placement.roles.get(&node).cloned().unwrap_or_default() {
            NodeRole::Shared(planes) => (planes, None),
            NodeRole::Pool(pool) => ([DataPlane::Message].into(), Some(pool)),
        };
        Self { planes, pool }
    }
}

/// The suffix of a node's line, such as ` (pool gold)`; empty for the default role.
pub fn suffix(placement: &Placement, node: NodeId) -> String {
    placement
        .roles
        .get(&node)
        .map(|role| format!(" ({role})"))
        .unwrap_or_default()
}

/// The warnings about roles, each with its remedy.
pub fn warnings(report: &ShardsReport) -> Vec<String> {
    [misplaced(report), meta_majority(report)]
        .into_iter()
        .flatten()
        .collect()
}

fn misplaced(ShardsReport { map, placement, .. }: &ShardsReport) -> Option<String> {
    let (mut shards, mut nodes) = (BTreeSet::new(), BTreeSet::new());
    for shard in &map.shards {
        for node in shard
            .voters
            .iter()
            .filter(|node| !placement.admits(**node, shard))
        {
            shards.insert(shard.id);
            nodes.insert(*node);
        }
    }
    let node_count = |pool: &PoolId| {
        placement
            .roles
            .values()
            .filter(|role| role.admits(Plane::Message, Some(pool)))
            .count()
    };
    let mut pools = shards.iter().filter_map(|shard| placement.pools.get(shard));
    let remedy = match placement.replicas {
        None => "run `throng ctl shards balance --replicas 3`".to_owned(),
        Some(replicas) => match pools.find(|pool| node_count(pool) < replicas as usize) {
            Some(pool) => format!("give pool {pool} {replicas} nodes with `throng ctl node add`"),
            None => "run `throng ctl shards balance`".to_owned(),
        },
    };
    (!shards.is_empty()).then(|| {
        format!(
            "replicas of {} are on nodes whose `planes` or `pool` do not admit them ({}): {remedy}",
            names::shards(&Vec::from_iter(shards)),
            names::nodes(&Vec::from_iter(nodes))
        )
    })
}

/// A plane whose failure would stop the meta shard, and with it a plane on other nodes.
fn meta_majority(ShardsReport { map, placement, .. }: &ShardsReport) -> Option<String> {
    placement.replicas?;
    let voters = &map.shard(META_SHARD)?.voters;
    let planes = [Plane::Management, Plane::Message, Plane::Session].map(|plane| {
        let holds = |node: &NodeId| {
            placement
                .roles
                .get(node)
                .is_none_or(|role| role.admits(plane, None))
        };
        let nodes: BTreeSet<NodeId> = map.nodes.iter().map(|node| node.id).filter(holds).collect_tree();
        (plane, nodes)
    });
    planes.iter().find_map(|(plane, nodes)| {
        let is_apart = planes.iter().any(|(_, others)| !others.is_empty() && others.is_disjoint(nodes));
        let votes = voters.iter().filter(|node| nodes.contains(node)).count();
        (is_apart && votes * 2 >= voters.len()).then(|| {
            format!(
                "the nodes of {} have {votes} of the meta shard's {} votes, so their loss also stops the other planes: give each \
                 plane its own nodes in the same zones, and run `throng ctl shards balance`",
                names::owner(*plane, None),
                voters.len()
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{pooled, six_nodes};

    #[test]
    fn the_shard_of_a_recovered_or_dissolved_pool_needs_a_balance() {
        assert!(warnings(&six_nodes()).is_empty() && warnings(&pooled()).is_empty());
        let (mut recovered, mut dissolved) = (pooled(), pooled());
        recovered.placement.roles.clear();
        assert!(warnings(&recovered)[0].contains("give pool gold 3 nodes"));
        recovered.placement.replicas = None;
        assert!(warnings(&recovered)[0].ends_with("balance --replicas 3`"));
        dissolved.placement.pools.clear();
        assert!(warnings(&dissolved)[0].starts_with("replicas of shard 101 are on nodes"));
    }

    #[test]
    fn a_separate_plane_with_the_meta_majority_is_named() {
        let mut report = six_nodes();
        let roles = DataPlane::ALL.into_iter().flat_map(|plane| [plane; 2]);
        report.placement.roles = (1..)
            .map(NodeId)
            .zip(roles.map(|plane| NodeRole::Shared([plane].into())))
            .collect();
        assert!(
            meta_majority(&report)
                .unwrap()
                .contains("management plane have 2 of the meta shard's 3 votes")
        );
        report.map.shards[0].voters = [1, 3, 5].map(NodeId).to_vec();
        assert_eq!(meta_majority(&report), None);
    }
}
