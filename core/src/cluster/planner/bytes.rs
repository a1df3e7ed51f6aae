//! Evens out the bytes per node by local search, after the flow has evened out the counts of one plane.
//!
//! A step moves a replica from a heavy node to a lighter one, if necessary in exchange for a smaller replica. It keeps roles, zones and
//! even counts, so the next flow undoes nothing. Hysteresis keeps drifting sizes from causing moves.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use throng_protocol::ids::NodeId;
use throng_protocol::placement::ShardInfo;

use super::Planner;

/// The conditions for a step.
struct Thresholds {
    /// The source has more than this percentage of the mean of the nodes that may hold the shard.
    overload_percent: i128,
    /// The target stays below the source's former bytes by this percentage of them.
    margin_percent: i128,
    /// The source loses this percentage of the shard's size, which rules out an exchange of nearly equal shards.
    relief_percent: i128,
    /// The source loses this many bytes, so that a nearly empty cluster is placed by counts alone.
    relief_bytes: i128,
}

/// For the first step of a plan that otherwise moves nothing.
const START: Thresholds = Thresholds {
    overload_percent: 115,
    margin_percent: 6,
    relief_percent: 10,
    relief_bytes: 1 << 20,
};

/// For all other steps.
const CONTINUE: Thresholds = Thresholds {
    overload_percent: 110,
    margin_percent: 2,
    relief_percent: 5,
    relief_bytes: 1 << 19,
};

struct Shard<'a> {
    bytes: i128,
    /// The voters before the plan, which need no copy.
    current: &'a [NodeId],
    /// The available nodes that may hold it.
    candidates: Vec<NodeId>,
    voters: &'a mut Vec<NodeId>,
}

/// A node's share of the plane.
#[derive(Clone, Copy, Default)]
struct Load {
    replicas: usize,
    bytes: i128,
}

/// `shard` moves from `from` to `to`, and `other` in the opposite direction. Both are indexes.
struct Step {
    shard: usize,
    other: Option<usize>,
    from: NodeId,
    to: NodeId,
}

struct Search<'a> {
    planner: &'a Planner<'a>,
    shards: Vec<Shard<'a>>,
    /// The shards of the plane that stay where they are.
    fixed: Vec<&'a ShardInfo>,
    /// Whether a node is leaving. Steps then only redirect copies, because further ones would delay the repair.
    is_repair: bool,
}

impl Planner<'_> {
    /// Improves `voters`, the planned nodes of `shards`. Does nothing unless all their sizes are known.
    pub(super) fn even_out_bytes(
        &self,
        shards: &[&ShardInfo],
        fixed: Vec<&ShardInfo>,
        voters: &mut [Vec<NodeId>],
    ) {
        let mut search = Search {
            planner: self,
            shards: Vec::new(),
            fixed,
            is_repair: shards
                .iter()
                .flat_map(|shard| &shard.voters)
                .any(|node| !self.nodes.contains(node)),
        };
        let mut thresholds = &START;
        for (shard, voters) in shards.iter().zip(voters) {
            let Some(bytes) = self.sizes.get(&shard.id) else {
                return;
            };
            if voters.len() != shard.voters.len() || voters.iter().any(|node| !shard.voters.contains(node)) {
                thresholds = &CONTINUE;
            }
            let mut candidates = self.assignment(shard).candidates;
            candidates.retain(|node| !self.unavailable.contains(node));
            search.shards.push(Shard {
                bytes: (*bytes).into(),
                current: &shard.voters,
                candidates,
                voters,
            });
        }
        // Every step lowers the sum of the squared loads, so this ends.
        while let Some(step) = search.best_step(thresholds) {
            search.relocate(step.shard, step.from, step.to);
            if let Some(other) = step.other {
                search.relocate(other, step.to, step.from);
            }
            thresholds = &CONTINUE;
        }
    }
}

impl Search<'_> {
    fn loads(&self) -> BTreeMap<NodeId, Load> {
        let mut loads: BTreeMap<NodeId, Load> = BTreeMap::new();
        let mut add = |voters: &[NodeId], bytes: i128| {
            for node in voters {
                let load = loads.entry(*node).or_default();
                (load.replicas, load.bytes) = (load.replicas + 1, load.bytes + bytes);
            }
        };
        for shard in &self.shards {
            add(shard.voters.as_slice(), shard.bytes);
        }
        for shard in &self.fixed {
            add(
                &shard.voters,
                self.planner
                    .sizes
                    .get(&shard.id)
                    .map_or(0, |bytes| (*bytes).into()),
            );
        }
        loads
    }

    /// The step that removes the most excess per copied byte.
    fn best_step(&self, thresholds: &Thresholds) -> Option<Step> {
        let loads = self.loads();
        let load = |node: NodeId| loads.get(&node).copied().unwrap_or_default();
        let mut best = None;
        for (index, shard) in self.shards.iter().enumerate() {
            let total: i128 = shard.candidates.iter().map(|node| load(*node).bytes).sum();
            let limit = |percent: i128| total * percent / (100 * shard.candidates.len().max(1) as i128);
            let sources = shard
                .voters
                .iter()
                .filter(|node| load(**node).bytes > limit(thresholds.overload_percent));
            for (&from, &to) in sources.flat_map(|from| shard.candidates.iter().map(move |to| (from, to))) {
                let Some(copied) = self.copied(shard, from, to) else {
                    continue;
                };
                let (source, target) = (load(from), load(to));
                let exchanges = self.shards.iter().enumerate().filter_map(|(index, other)| {
                    Some((Some(index), other.bytes, self.copied(other, to, from)?))
                });
                let alone = (source.replicas > target.replicas).then_some((None, 0, 0));
                for (other, returned, copied_back) in exchanges.chain(alone) {
                    let relief = shard.bytes - returned;
                    let margin = source.bytes - target.bytes - relief;
                    let cost = copied + copied_back;
                    if self.is_repair && cost > 0
                        || relief < thresholds.relief_bytes
                        || relief * 100 < shard.bytes * thresholds.relief_percent
                        || margin * 100 < source.bytes * thresholds.margin_percent
                    {
                        continue;
                    }
                    let gain = relief
                        .min(margin)
                        .min(source.bytes - limit(CONTINUE.overload_percent));
                    let score = ((gain << 32) / cost.max(1), Reverse(cost));
                    if best.as_ref().is_none_or(|(highest, _)| score > *highest) {
                        best = Some((
                            score,
                            Step {
                                shard: index,
                                other,
                                from,
                                to,
                            },
                        ));
                    }
                }
            }
        }
        best.map(|(_, step)| step)
    }

    /// The bytes that a move adds to the copies of the plan, or saves; `None` if it is not allowed. A shard with an unavailable voter
    /// stays, because it has no replica to spare.
    fn copied(&self, shard: &Shard<'_>, from: NodeId, to: NodeId) -> Option<i128> {
        let is_available = |node: &NodeId| !self.planner.unavailable.contains(node);
        if !shard.voters.contains(&from)
            || shard.voters.contains(&to)
            || !shard.candidates.contains(&to)
            || !shard.voters.iter().all(is_available)
        {
            return None;
        }
        let after: Vec<NodeId> = shard
            .voters
            .iter()
            .map(|node| if *node == from { to } else { *node })
            .collect();
        let copy = |node| i128::from(!shard.current.contains(&node)) * shard.bytes;
        (self.planner.zone_conflicts(&after) <= self.planner.zone_conflicts(shard.voters.as_slice()))
            .then(|| copy(to) - copy(from))
    }

    /// Keeps the voters in rendezvous order, as the flow returns them.
    fn relocate(&mut self, shard: usize, from: NodeId, to: NodeId) {
        let Shard {
            candidates, voters, ..
        } = &mut self.shards[shard];
        let stays = |node: &NodeId| *node == to || *node != from && voters.contains(node);
        **voters = candidates.iter().copied().filter(stays).collect();
    }
}
