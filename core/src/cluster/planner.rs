//! The placement planner: assigns the replicas and then the leaders of each plane to nodes, as a minimum-cost flow. Pure.
//!
//! Its goals are strictly ordered: a shard's replicas in different zones, even counts per plane, fewest moves, even counts over all
//! planes, and the rendezvous order.

mod flow;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{NodeId, Region};
use throng_protocol::placement::{Plane, ShardInfo, rendezvous};

use crate::limits::META_VOTERS_MAX;
use flow::{Network, SINK, Vertex};

/// The weights of the goals. No sum of costs reaches the next weight.
const SAME_ZONE: i128 = 1 << 100;
const PLANE_LOAD: i128 = 1 << 75;
const MOVE: i128 = 1 << 50;
const TOTAL_LOAD: i128 = 1 << 25;

/// The inputs of a plan.
pub(super) struct Planner<'a> {
    pub nodes: &'a [NodeId],
    /// A node without a zone is a zone of its own.
    pub zones: &'a BTreeMap<NodeId, Region>,
    /// The nodes that may keep replicas, but get no new ones.
    pub unavailable: &'a BTreeSet<NodeId>,
    pub replicas: usize,
}

/// One shard's part of an assignment.
struct Choice<'a> {
    /// In rendezvous order.
    candidates: Vec<NodeId>,
    /// The nodes that cost no move.
    current: &'a [NodeId],
}

impl Planner<'_> {
    /// Replaces the voters of `shards`, which name the leader first, before and after. The `fixed` shards only count as load.
    /// `None` if too few nodes are available.
    pub fn plan(&self, shards: &[ShardInfo], fixed: &[ShardInfo]) -> Option<Vec<ShardInfo>> {
        let mut placed = fixed.to_vec();
        for plane in [Plane::Message, Plane::Management, Plane::Session, Plane::Meta] {
            let of_plane: Vec<&ShardInfo> = shards.iter().filter(|shard| shard.plane == plane).collect();
            let planned = self.plan_plane(plane, &of_plane, &placed)?;
            placed.extend(planned);
        }
        let mut planned = placed.split_off(fixed.len());
        planned.sort_by_key(|shard| shard.id);
        Some(planned)
    }

    fn plan_plane(
        &self,
        plane: Plane,
        shards: &[&ShardInfo],
        placed: &[ShardInfo],
    ) -> Option<Vec<ShardInfo>> {
        // The cost of a node's being among the first `count` voters of the placed shards.
        let load = |node: NodeId, count: usize| -> i128 {
            let held = placed
                .iter()
                .filter(|shard| shard.voters.iter().take(count).any(|id| *id == node));
            held.map(|shard| {
                if shard.plane == plane {
                    PLANE_LOAD
                } else {
                    TOTAL_LOAD
                }
            })
            .sum()
        };
        let count = match plane {
            // An even number of voters tolerates no more failures than one less.
            Plane::Meta => (self.nodes.len().saturating_sub(1) | 1).min(META_VOTERS_MAX),
            _ => self.replicas,
        };
        let choices = shards.iter().map(|shard| {
            let mut candidates = rendezvous(shard.id, self.nodes, self.nodes.len());
            candidates.retain(|node| !self.unavailable.contains(node) || shard.voters.contains(node));
            Choice {
                candidates,
                current: &shard.voters,
            }
        });
        let voters = self.assign(choices.collect(), count, |node| load(node, usize::MAX))?;
        let choices = shards.iter().zip(&voters).map(|(shard, voters)| Choice {
            candidates: voters.clone(),
            current: shard.voters.get(..1).unwrap_or_default(),
        });
        let leaders = self.assign(choices.collect(), 1, |node| load(node, 1))?;
        let planned = shards
            .iter()
            .zip(voters)
            .zip(leaders)
            .map(|((shard, mut voters), leader)| {
                voters.sort_by_key(|node| !leader.contains(node));
                ShardInfo {
                    id: shard.id,
                    plane,
                    voters,
                }
            });
        Some(planned.collect())
    }

    /// Picks `count` candidates of each choice. Flow runs from a shard through one of its zones to a node.
    fn assign(
        &self,
        choices: Vec<Choice<'_>>,
        count: usize,
        load: impl Fn(NodeId) -> i128,
    ) -> Option<Vec<Vec<NodeId>>> {
        let mut network = Network::default();
        let nodes: BTreeMap<NodeId, Vertex> = self
            .nodes
            .iter()
            .map(|node| (*node, network.add_vertex()))
            .collect();
        let mut shards = Vec::new();
        for choice in choices {
            let source = network.add_vertex();
            let (mut zones, mut edges) = (BTreeMap::new(), Vec::new());
            for (rank, node) in (0..).zip(choice.candidates) {
                let mut from = source;
                if let Some(zone) = self.zones.get(&node) {
                    let (vertex, earlier) = zones.entry(zone).or_insert_with(|| (network.add_vertex(), 0));
                    network.add_edge(source, *vertex, *earlier * SAME_ZONE);
                    (from, *earlier) = (*vertex, *earlier + 1);
                }
                let cost = rank + if choice.current.contains(&node) { 0 } else { MOVE };
                edges.push((node, network.add_edge(from, *nodes.get(&node)?, cost)));
            }
            shards.push((source, edges));
        }
        for (node, vertex) in nodes {
            let load = load(node);
            for earlier in (0..).take(shards.len()) {
                network.add_edge(vertex, SINK, load + earlier * PLANE_LOAD);
            }
        }
        for (source, _) in &shards {
            (0..count).try_for_each(|_| network.send(*source))?;
        }
        let chosen = shards.into_iter().map(|(_, edges)| {
            let used = edges.into_iter().filter(|(_, edge)| network.is_used(*edge));
            used.map(|(node, _)| node).collect()
        });
        Some(chosen.collect())
    }
}
