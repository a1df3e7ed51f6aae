//! The placement planner: assigns the replicas and then the leaders of each plane to nodes, as a minimum-cost flow. Pure.
//!
//! Node roles are hard constraints. The goals are strictly ordered: a shard's replicas in different zones, no majority of the meta
//! shard's votes in one plane, even counts per plane, fewest moves, fewest copied bytes, even counts over all planes, and the
//! rendezvous order. A flow cannot weigh shards, so [`bytes`] then exchanges replicas until the bytes per node are even too.

mod bytes;
mod flow;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::ids::{NodeId, Region, ShardId};
use throng_protocol::placement::{Placement, Plane, ShardInfo, rendezvous};
use throng_protocol::sort;

use crate::limits::{META_VOTERS_MAX, REPLICAS_MIN};
use flow::{Network, SINK, Vertex};

/// The weights of the goals. No sum of costs reaches the next weight.
const SAME_ZONE: i128 = 1 << 112;
const PLANE_LOAD: i128 = 1 << 94;
const MOVE: i128 = 1 << 80;
const MEBIBYTE: i128 = 1 << 44;
const TOTAL_LOAD: i128 = 1 << 25;

/// The largest size that the flow distinguishes, in MiB: 1 TiB. It keeps the sums of sizes below the weight of a move.
const MEBIBYTES_MAX: u64 = 1 << 20;

/// The inputs of a plan.
pub(super) struct Planner<'a> {
    pub nodes: &'a [NodeId],
    /// A node without a zone is a zone of its own.
    pub zones: &'a BTreeMap<NodeId, Region>,
    /// The nodes that may keep replicas, but get no new ones.
    pub unavailable: &'a BTreeSet<NodeId>,
    /// The roles of the nodes and the pools of the shards.
    pub placement: &'a Placement,
    pub replicas: usize,
    /// The bytes of the shards, as far as they are known.
    pub sizes: &'a BTreeMap<ShardId, u64>,
}

/// One shard's part of an assignment.
struct ShardAssignment<'a> {
    /// In rendezvous order.
    candidates: Vec<NodeId>,
    /// The nodes that cost no move.
    current: &'a [NodeId],
    /// The cost of any other node.
    move_cost: i128,
}

impl Planner<'_> {
    /// Replaces the voters of `shards`, which name the leader first, before and after. The `fixed` shards only count as load.
    /// `None` if too few nodes are available.
    pub fn plan(&self, shards: &[ShardInfo], fixed: &[ShardInfo]) -> Option<Vec<ShardInfo>> {
        let mut placed = fixed.to_vec();
        for plane in [Plane::Message, Plane::Management, Plane::Session, Plane::Meta] {
            let plane_shards: Vec<&ShardInfo> = shards.iter().filter(|shard| shard.plane == plane).collect();
            let planned = self.plan_plane(plane, &plane_shards, &placed)?;
            placed.extend(planned);
        }
        let mut planned = placed.split_off(fixed.len());
        sort::sort_by_key(&mut planned, |shard| shard.id);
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
            let hosted = placed
                .iter()
                .filter(|shard| shard.voters.iter().take(count).any(|id| *id == node));
            hosted
                .map(|shard| {
                    if shard.plane == plane {
                        PLANE_LOAD + self.size_cost(shard.id).unwrap_or_default()
                    } else {
                        TOTAL_LOAD
                    }
                })
                .sum()
        };
        let voters = match shards {
            [meta] if plane == Plane::Meta => vec![self.meta_voters(meta, |node| load(node, usize::MAX))?],
            _ => {
                let assignments = shards.iter().map(|shard| self.assignment(shard));
                let mut voters = self.assign(assignments.collect(), self.replicas, |node| {
                    load(node, usize::MAX)
                })?;
                let fixed = placed.iter().filter(|shard| shard.plane == plane);
                self.even_out_bytes(shards, fixed.collect(), &mut voters);
                voters
            }
        };
        let assignments = shards.iter().zip(&voters).map(|(shard, voters)| ShardAssignment {
            candidates: voters.clone(),
            current: shard.voters.get(..1).unwrap_or_default(),
            move_cost: MOVE,
        });
        let leaders = self.assign(assignments.collect(), 1, |node| load(node, 1))?;
        let planned = shards
            .iter()
            .zip(voters)
            .zip(leaders)
            .map(|((shard, mut voters), leader)| {
                sort::sort_by_key(&mut voters, |node| !leader.contains(node));
                ShardInfo {
                    id: shard.id,
                    plane,
                    voters,
                }
            });
        Some(planned.collect())
    }

    fn assignment<'s>(&self, shard: &'s ShardInfo) -> ShardAssignment<'s> {
        let mut candidates = rendezvous(shard.id, self.nodes, self.nodes.len());
        candidates.retain(|node| {
            self.placement.admits(*node, shard)
                && (!self.unavailable.contains(node) || shard.voters.contains(node))
        });
        ShardAssignment {
            candidates,
            current: &shard.voters,
            // A shard of unknown size may be the largest.
            move_cost: MOVE
                + self
                    .size_cost(shard.id)
                    .unwrap_or(i128::from(MEBIBYTES_MAX) * MEBIBYTE),
        }
    }

    fn size_cost(&self, shard: ShardId) -> Option<i128> {
        Some(i128::from((self.sizes.get(&shard)? >> 20).min(MEBIBYTES_MAX)) * MEBIBYTE)
    }

    /// A flow cannot spread over zones and planes at once, so its result is improved by swapping one or two voters at a time.
    fn meta_voters(&self, meta: &ShardInfo, load: impl Fn(NodeId) -> i128) -> Option<Vec<NodeId>> {
        let candidates = self.assignment(meta).candidates;
        // An even number of voters tolerates no more failures than one less.
        let count = (candidates.len().saturating_sub(1) | 1).clamp(REPLICAS_MIN as usize, META_VOTERS_MAX);
        let mut voters = self.assign(vec![self.assignment(meta)], count, load)?.pop()?;
        let cost = |voters: &Vec<NodeId>| {
            let moves = voters.iter().filter(|node| !meta.voters.contains(node)).count();
            (
                self.zone_conflicts(voters),
                self.role_excess(voters),
                self.plane_excess(voters),
                moves,
            )
        };
        let swaps = |voters: &Vec<NodeId>| {
            // Nodes that are alike cost the same, so one of each kind is tried.
            let mut kinds = BTreeSet::new();
            let outside = candidates.iter().filter(|node| {
                let kind = (
                    self.zones.get(node),
                    self.placement.roles.get(node),
                    meta.voters.contains(node),
                );
                !voters.contains(node) && kinds.insert(kind)
            });
            let pairs = outside.flat_map(|new| voters.iter().map(move |old| (old, new)));
            let swap = |(old, new)| {
                voters
                    .iter()
                    .filter(|node| *node != old)
                    .chain([new])
                    .copied()
                    .collect()
            };
            pairs.map(swap).collect::<Vec<Vec<NodeId>>>()
        };
        loop {
            let once = swaps(&voters);
            match once
                .iter()
                .cloned()
                .chain(once.iter().flat_map(swaps))
                .min_by_key(cost)
            {
                Some(better) if cost(&better) < cost(&voters) => voters = better,
                _ => {
                    return Some(
                        candidates
                            .iter()
                            .copied()
                            .filter(|node| voters.contains(node))
                            .collect(),
                    );
                }
            }
        }
    }

    /// The number of pairs of voters that share a zone.
    fn zone_conflicts(&self, voters: &[NodeId]) -> usize {
        let zones: Vec<&Region> = voters.iter().filter_map(|node| self.zones.get(node)).collect();
        let earlier = |(index, zone)| zones.iter().take(index).filter(|other| *other == zone).count();
        zones.iter().enumerate().map(earlier).sum()
    }

    /// The votes that the nodes of one declared role have beyond a minority. Beside nodes that hold all planes, some plane may
    /// have a majority in any case, but its dedicated nodes need not.
    fn role_excess(&self, voters: &[NodeId]) -> usize {
        let roles = || voters.iter().filter_map(|node| self.placement.roles.get(node));
        let votes = roles().map(|role| roles().filter(|other| *other == role).count());
        votes.max().unwrap_or(0).saturating_sub(voters.len() / 2)
    }

    /// The votes that the nodes of each plane have beyond a minority, summed over the planes.
    fn plane_excess(&self, voters: &[NodeId]) -> usize {
        let excess = |plane| {
            let holds = |node: &&NodeId| {
                self.placement
                    .roles
                    .get(node)
                    .is_none_or(|role| role.admits(plane, None))
            };
            voters
                .iter()
                .filter(holds)
                .count()
                .saturating_sub(voters.len() / 2)
        };
        [Plane::Management, Plane::Message, Plane::Session]
            .map(excess)
            .iter()
            .sum()
    }

    /// Picks `count` candidates of each choice. Flow runs from a shard through one of its zones to a node.
    fn assign(
        &self,
        assignments: Vec<ShardAssignment<'_>>,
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
        for assignment in assignments {
            let source = network.add_vertex();
            let mut zones = BTreeMap::new();
            let mut edges = Vec::new();
            for (rank, node) in (0..).zip(assignment.candidates) {
                let mut from = source;
                if let Some(zone) = self.zones.get(&node) {
                    let (vertex, earlier) = zones.entry(zone).or_insert_with(|| (network.add_vertex(), 0));
                    network.add_edge(source, *vertex, *earlier * SAME_ZONE);
                    from = *vertex;
                    *earlier += 1;
                }
                let cost = rank
                    + if assignment.current.contains(&node) {
                        0
                    } else {
                        assignment.move_cost
                    };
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
