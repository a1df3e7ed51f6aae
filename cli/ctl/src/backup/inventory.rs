//! Finds the most advanced replica of each shard, without a quorum.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{join, join_all};
use throng_admin::{Admin, NoResponse};
use throng_core::safety::{Model, NodeHealth};
use throng_output::collect::CollectTree as _;
use throng_protocol::cluster::LogEnd;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::Plane;

use super::await_applied;

/// The replicas of the nodes that answered.
#[derive(Debug, Default)]
pub(super) struct ReplicaInventory {
    /// Their health, and the newest map that any of them has.
    model: Model,
    /// The last applied index of each of a node's shards.
    applied: BTreeMap<NodeId, BTreeMap<ShardId, u64>>,
    replicas: BTreeMap<ShardId, Vec<Replica>>,
    /// Whether a node runs a release that sends only its whole store.
    has_older_node: bool,
}

/// A replica with data. The greater one is the better source.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Replica {
    end: LogEnd,
    is_healthy: bool,
    applied: u64,
    node: NodeId,
}

/// The replica to copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Source {
    pub node: NodeId,
    /// Whether it is the best of a quorum, and so has every write that was acked before the survey.
    pub has_quorum: bool,
}

impl ReplicaInventory {
    /// Queries the nodes concurrently.
    pub async fn query(admin: &Admin, nodes: Vec<NodeId>) -> Self {
        let queries = nodes
            .iter()
            .map(|node| join(admin.status(*node), admin.stored_replicas(*node)));
        let (responses, directories) = join(join_all(queries), admin.directories_of(&nodes)).await;
        let mut inventory = Self::default();
        let mut statuses = Vec::new();
        for (node, response) in nodes.into_iter().zip(responses) {
            let (status, (report, ends)) = match response {
                (Ok(status), Ok(stored)) => (status, stored),
                (Ok(status), Err(NoResponse::Older)) => {
                    inventory.has_older_node = true;
                    (status, Default::default())
                }
                _ => continue,
            };
            if report.map.version > inventory.model.report.map.version {
                inventory.model.report = report;
            }
            for (shard, end) in ends {
                let status = status.shards.iter().find(|status| status.shard == shard);
                inventory.replicas.entry(shard).or_default().push(Replica {
                    end,
                    is_healthy: status.is_some_and(|status| status.failed.is_none()),
                    applied: status.map_or(0, |status| status.applied),
                    node,
                });
            }
            let applied = status.shards.iter().map(|status| (status.shard, status.applied));
            inventory.applied.insert(node, applied.collect_tree());
            statuses.push((node, status));
        }
        for (node, status) in statuses {
            let health = NodeHealth::of(&inventory.model.report, &status, directories.get(&node));
            inventory.model.nodes.insert(node, health);
        }
        inventory
    }

    /// The nodes that answered.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.applied.keys().copied().collect()
    }

    /// Whether a node may lack shards by design.
    pub fn is_partial(&self) -> bool {
        self.model.report.placement.replicas.is_some()
    }

    /// Whether a shard has no quorum, so that no copy is known to have all its acked writes.
    pub fn lacks_quorum(&self) -> bool {
        let has_quorum = |shard| self.source(shard, &[]).is_some_and(|source| source.has_quorum);
        !self.has_older_node && !self.model.shards().all(has_quorum)
    }

    /// A node whose store alone is a current backup. That is preferred, because its shards are of one moment.
    pub async fn single_source(&self, admin: &Admin, preferred: Option<NodeId>) -> Option<NodeId> {
        let total =
            |applied: &BTreeMap<ShardId, u64>| applied.values().copied().map(u128::from).sum::<u128>();
        let (&node, _) = self.applied.iter().max_by_key(|(_, applied)| total(applied))?;
        if self.has_older_node {
            return Some(node);
        }
        let map = &self.model.report.map;
        let is_on_all_nodes = |shard| {
            self.replicas
                .get(&shard)
                .is_some_and(|all| all.len() >= map.nodes.len())
        };
        if self.is_partial()
            || self.lacks_quorum()
            || map.shards.is_empty()
            || !map.shards.iter().all(|shard| is_on_all_nodes(shard.id))
        {
            return None;
        }
        let target = map
            .shards
            .iter()
            .map(|shard| (shard.id.0, self.applied(shard.id)))
            .collect_tree();
        let is_healthy = |node: &NodeId| map.shards.iter().all(|shard| self.is_healthy(shard.id, *node));
        let preferred = preferred
            .filter(|preferred| *preferred != node)
            .filter(is_healthy);
        for node in preferred.into_iter().chain([node]) {
            if await_applied(admin, node, &target).await.is_none() {
                return Some(node);
            }
        }
        None
    }

    /// The index that the replica on `node` must have applied to be as good a source as the best one, which must have a quorum.
    pub fn substitute_index(&self, shard: ShardId, node: NodeId) -> Option<u64> {
        let best = self
            .source(shard, &[])
            .filter(|best| best.has_quorum && best.node != node)?;
        let index = self.replica(shard, best.node)?.end.index.max(self.applied(shard));
        self.is_healthy(shard, node).then_some(index)
    }

    fn is_healthy(&self, shard: ShardId, node: NodeId) -> bool {
        self.replica(shard, node)
            .is_some_and(|replica| replica.is_healthy)
    }

    fn replica(&self, shard: ShardId, node: NodeId) -> Option<&Replica> {
        self.replicas
            .get(&shard)?
            .iter()
            .find(|replica| replica.node == node)
    }

    /// The shards of a plane. Those being added count once they have data: the copied meta log may already put them into the map.
    pub fn shards(&self, plane: Plane) -> BTreeSet<ShardId> {
        let mapped = self
            .model
            .report
            .map
            .shards
            .iter()
            .filter(|shard| shard.plane == plane);
        let forming = self.model.report.placement.forming.keys().copied();
        let forming = forming.filter(|shard| plane == Plane::Message && self.replicas.contains_key(shard));
        mapped.map(|shard| shard.id).chain(forming).collect_tree()
    }

    /// The shards of the newest map.
    pub fn mapped_shards(&self) -> Vec<ShardId> {
        self.model.shards().collect()
    }

    /// The shards of the map that have no [source](Self::source).
    pub fn lost(&self) -> Vec<ShardId> {
        let shards = self.model.report.map.shards.iter().map(|shard| shard.id);
        shards
            .filter(|shard| self.source(*shard, &[]).is_none())
            .collect()
    }

    /// The highest index that any replica of a shard has applied.
    pub fn applied(&self, shard: ShardId) -> u64 {
        let applied = self.applied.values().filter_map(|shards| shards.get(&shard));
        applied.copied().max().unwrap_or_default()
    }

    /// The best replica of a shard outside the `excluded` nodes. A failed one may be corrupt, and counts only without a healthy quorum.
    pub fn source(&self, shard: ShardId, excluded: &[NodeId]) -> Option<Source> {
        let all = self.replicas.get(&shard)?.iter();
        let all: Vec<&Replica> = all.filter(|replica| !excluded.contains(&replica.node)).collect();
        let healthy: Vec<&Replica> = all.iter().copied().filter(|replica| replica.is_healthy).collect();
        let candidates = if !healthy.is_empty() && self.is_quorum(shard, &healthy) {
            healthy
        } else {
            all
        };
        let (node, has_quorum) = (candidates.iter().max()?.node, self.is_quorum(shard, &candidates));
        let is_usable = has_quorum
            || candidates
                .iter()
                .any(|replica| self.is_established(shard, replica.node));
        is_usable.then_some(Source { node, has_quorum })
    }

    /// Whether a node's replica is neither moving in nor left over from a move. Those may be behind by any amount.
    fn is_established(&self, shard: ShardId, node: NodeId) -> bool {
        let report = self
            .model
            .report
            .map
            .shard(shard)
            .filter(|info| self.is_partial() && info.plane != Plane::Meta);
        report.is_none_or(|info| {
            self.model
                .report
                .placement
                .moving
                .get(&shard)
                .unwrap_or(&info.voters)
                .contains(&node)
        })
    }

    fn is_quorum(&self, shard: ShardId, replicas: &[&Replica]) -> bool {
        let copies: Vec<NodeId> = replicas.iter().map(|replica| replica.node).collect();
        self.model.is_read_quorum(shard, &copies)
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::placement::ShardInfo;

    use super::*;

    const SHARD: ShardId = ShardId(101);

    /// The replicas of [`SHARD`], given as node, term, index and health. Nodes 1 to 3 vote.
    fn inventory(replicas: &[(u64, u64, u64, bool)]) -> ReplicaInventory {
        let mut inventory = ReplicaInventory::default();
        let id = SHARD;
        let plane = Plane::Message;
        let voters = [1, 2, 3].map(NodeId).to_vec();
        inventory
            .model
            .report
            .map
            .shards
            .push(ShardInfo { id, plane, voters });
        inventory.model.report.placement.replicas = Some(3);
        for &(node, term, index, is_healthy) in replicas {
            let node = NodeId(node);
            let end = LogEnd { term, index };
            inventory.model.nodes.insert(node, NodeHealth::default());
            inventory.replicas.entry(id).or_default().push(Replica {
                end,
                is_healthy,
                applied: 0,
                node,
            });
        }
        inventory
    }

    fn source(replicas: &[(u64, u64, u64, bool)]) -> Option<(u64, bool)> {
        let source = inventory(replicas).source(SHARD, &[]);
        source.map(|source| (source.node.0, source.has_quorum))
    }

    #[test]
    fn only_a_healthy_replica_that_has_applied_the_best_log_substitutes_for_it() {
        let inventory = inventory(&[(1, 1, 12, true), (2, 1, 10, true), (3, 1, 12, false)]);
        let indexes = [2, 3, 4].map(|node| inventory.substitute_index(SHARD, NodeId(node)));
        assert_eq!(indexes, [Some(12), None, None]);
    }

    #[test]
    fn a_later_term_wins_over_the_longer_log_of_a_deposed_leader() {
        assert_eq!(source(&[(1, 2, 10, true), (2, 1, 50, true)]), Some((1, true)));
    }

    #[test]
    fn a_failed_replica_is_copied_only_without_a_healthy_quorum() {
        let replicas = [(1, 1, 12, false), (2, 1, 11, true), (3, 1, 10, true)];
        assert_eq!(source(&replicas), Some((2, true)));
        assert_eq!(source(&replicas[..2]), Some((1, true)));
    }

    #[test]
    fn a_replica_without_a_vote_completes_no_quorum() {
        assert_eq!(source(&[(1, 1, 10, true), (4, 1, 3, true)]), Some((1, false)));
        assert_eq!(source(&[(4, 1, 3, true)]), None);
    }
}
