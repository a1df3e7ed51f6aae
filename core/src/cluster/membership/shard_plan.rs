//! The preconditions of a change of shards: returns the new map and placement record, or the obstacle and its remedy. Pure.

use std::collections::BTreeMap;

use throng_protocol::cluster::{GroupMembers, PreconditionFailure, ShardSizes, ShardsChange, ShardsReport};
use throng_protocol::ids::{NodeId, PoolId, Region, ShardId};
use throng_protocol::placement::{ClusterMap, Plane, SHARDS_PER_PLANE_MAX, ShardInfo, rendezvous};
use throng_protocol::sort;

use super::plan::{ClusterView, concurrent_change, failure, node_names};
use super::pool_plan;
use crate::cluster::planner::Planner;
use crate::limits::REPLICAS_MIN;
use crate::text::{LISTED_MAX, list};

pub(super) type PlanCheck = Result<(), PreconditionFailure>;

/// Whether two lists of distinct nodes are equal apart from their order.
pub(super) fn same_nodes(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}

impl ClusterView {
    /// The current placement of all shards.
    pub fn shards_report(&self) -> ShardsReport {
        let leads = |node: &NodeId, group: &GroupMembers| matches!(self.nodes.get(node), Some(Some(reported)) if reported.groups.contains(group));
        let voters = self.groups().into_iter().map(|(shard, group)| {
            let mut voters = group.voters.clone();
            sort::sort_by_key(&mut voters, |node| !leads(node, group));
            (shard, voters)
        });
        let mut sizes = ShardSizes::default();
        self.nodes
            .values()
            .flatten()
            .for_each(|node| sizes.merge(&node.sizes));
        ShardsReport {
            sizes,
            map: self.map.clone(),
            placement: self.placement.clone(),
            voters: voters.collect(),
        }
    }

    /// The placement after a change. Its map keeps the version if the change is already in effect.
    pub fn plan_shards(&self, change: &ShardsChange) -> Result<ShardsReport, PreconditionFailure> {
        let mut plan = self.shards_report();
        match *change {
            ShardsChange::Balance { replicas } => self.balance(&mut plan, replicas)?,
            ShardsChange::Move { shard, from, to } => self.move_replica(&mut plan, shard, from, to)?,
            ShardsChange::Add { total, ref pool } => self.add_shards(&mut plan, total, pool.as_ref())?,
            ShardsChange::Assign { ref tenant, ref pool } => {
                pool_plan::assign(&mut plan, tenant, pool.as_ref())?
            }
            ShardsChange::Dissolve(ref pool) => pool_plan::dissolve(&mut plan, pool)?,
            ShardsChange::SetClosed { shard, closed } => self.set_closed(&mut plan, shard, closed)?,
        }
        if plan.map != self.map || plan.placement != self.placement {
            plan.map.version += 1;
        }
        Ok(plan)
    }

    /// The placement on the nodes of `map`, after a membership change.
    pub fn plan_nodes(&self, map: ClusterMap, replicas: u32) -> Result<ShardsReport, PreconditionFailure> {
        let mut plan = ShardsReport {
            map,
            ..self.shards_report()
        };
        let declared = self.roles(&plan.map).into_iter();
        plan.placement
            .roles
            .extend(declared.filter(|(node, _)| !self.map.has(*node)));
        self.replan(&mut plan, replicas)?;
        pool_plan::forget_former_roles(&mut plan);
        Ok(plan)
    }

    fn balance(&self, plan: &mut ShardsReport, replicas: Option<u32>) -> PlanCheck {
        let replicas = replicas.or(self.placement.replicas).ok_or_else(not_balanced)?;
        if replicas < REPLICAS_MIN {
            return Err(failure(
                format!("a shard with fewer than {REPLICAS_MIN} replicas tolerates no failure"),
                "use --replicas 3 or --replicas 5",
            ));
        }
        if self.placement.is_changing()
            && self.placement.replicas == Some(replicas)
            && self.is_balanced(replicas)
        {
            // A retry of the change in progress.
            return Ok(());
        }
        self.check_settled(None)?;
        self.check_available(&self.shared_nodes())?;
        plan.placement.roles = self.roles(&self.map);
        self.replan(plan, replicas)
    }

    fn is_balanced(&self, replicas: u32) -> bool {
        let planned = self.run_planner(&self.declared_report(), replicas, &self.map.shards, &[]);
        planned.is_ok_and(|planned| planned == self.map.shards)
    }

    /// Plans all shards from their actual voters and leaders.
    fn replan(&self, plan: &mut ShardsReport, replicas: u32) -> PlanCheck {
        let actual = plan.map.shards.iter().map(|shard| ShardInfo {
            voters: plan.voters.get(&shard.id).cloned().unwrap_or_default(),
            ..shard.clone()
        });
        let actual: Vec<ShardInfo> = actual.filter(|shard| !plan.has_lost_quorum(shard.id)).collect();
        let stranded = self.stranded();
        let stays = |node: &NodeId| plan.map.has(*node);
        if let Some(shard) = stranded.iter().find(|shard| !shard.voters.iter().all(stays)) {
            return Err(pool_plan::no_quorum(shard));
        }
        let mut constraints = plan.clone();
        for shard in actual
            .iter()
            .filter(|shard| self.awaits_pool(plan, shard, replicas))
        {
            constraints.placement.pools.remove(&shard.id);
        }
        plan.map.shards = self.run_planner(&constraints, replicas, &actual, &stranded)?;
        plan.placement.replicas = Some(replicas);
        plan.placement.zones = self.zones(&plan.map);
        plan.placement.moving.clear();
        for (before, after) in actual.into_iter().zip(&plan.map.shards) {
            if !same_nodes(&before.voters, &after.voters) || before.voters.first() != after.voters.first() {
                self.model().check_majority(&after.voters)?;
                plan.placement.moving.insert(before.id, before.voters);
            }
        }
        plan.map.shards.extend(stranded);
        sort::sort_by_key(&mut plan.map.shards, |shard| shard.id);
        Ok(())
    }

    fn run_planner(
        &self,
        ShardsReport {
            map,
            placement,
            sizes,
            ..
        }: &ShardsReport,
        replicas: u32,
        shards: &[ShardInfo],
        fixed: &[ShardInfo],
    ) -> Result<Vec<ShardInfo>, PreconditionFailure> {
        let nodes: Vec<NodeId> = map.nodes.iter().map(|node| node.id).collect();
        if nodes.len() < replicas as usize {
            return Err(failure(
                format!(
                    "{replicas} replicas need {replicas} core nodes, but the cluster would have {}",
                    nodes.len()
                ),
                "add core nodes first: `throng ctl node add`",
            ));
        }
        for shard in shards {
            pool_plan::check_enough_nodes(placement, &nodes, shard, replicas)?;
        }
        let unavailable = self.model().unavailable(&nodes);
        let planner = Planner {
            placement,
            nodes: &nodes,
            zones: &self.zones(map),
            unavailable: &unavailable.iter().copied().collect(),
            replicas: replicas as usize,
            sizes: &sizes.bytes,
        };
        // The roles admit enough nodes, so only unavailable ones can prevent a plan.
        let plan = planner.plan(shards, fixed);
        plan.ok_or_else(|| {
            self.check_available(&nodes)
                .err()
                .unwrap_or_else(concurrent_change)
        })
    }

    /// The zones that the nodes of a map report; for an unreachable node, its last known zone.
    pub(super) fn zones(&self, map: &ClusterMap) -> BTreeMap<NodeId, Region> {
        let zone = |node: NodeId| match self.nodes.get(&node) {
            Some(Some(reported)) => reported.zone.clone(),
            _ => self.placement.zones.get(&node).cloned(),
        };
        map.nodes
            .iter()
            .filter_map(|node| Some((node.id, zone(node.id)?)))
            .collect()
    }

    fn move_replica(&self, plan: &mut ShardsReport, shard: ShardId, from: NodeId, to: NodeId) -> PlanCheck {
        self.placement.replicas.ok_or_else(not_balanced)?;
        for (flag, node) in [("--from", from), ("--to", to)] {
            if !self.map.has(node) {
                let unknown = self.unknown_node(node);
                return Err(failure(format!("{flag}: {}", unknown.what), unknown.next));
            }
        }
        let info = plan.map.shards.iter_mut().find(|info| info.id == shard);
        let voters = &mut info.ok_or_else(|| unknown_shard("shard", shard))?.voters;
        match (voters.iter().position(|node| *node == from), voters.contains(&to)) {
            (Some(index), false) => voters[index] = to,
            (None, true) => return Ok(()),
            (None, false) => {
                return Err(failure(
                    format!(
                        "--from: shard {shard} is not on core-{from}, but on {}",
                        node_names(voters)
                    ),
                    "move it from one of these nodes",
                ));
            }
            (Some(_), true) => {
                return Err(failure(
                    format!("--to: shard {shard} is already on core-{to}"),
                    format!("move it to a node other than {}", node_names(voters)),
                ));
            }
        }
        let Some(actual) = plan.voters.get(&shard) else {
            return Err(failure(
                format!("shard {shard} has no leader with a quorum"),
                "wait a moment; if this persists, run `throng ctl status` for advice",
            ));
        };
        // Only the unfinished move itself can be redirected or undone.
        if actual.contains(&from) && voters.iter().any(|node| *node != to && !actual.contains(node)) {
            return Err(still_moving(&[shard]));
        }
        if !actual.contains(&to) {
            pool_plan::check_target(&plan.placement, to, self.map.shard(shard))?;
            self.check_available(&[to])?;
        }
        self.model().check_majority(voters)?;
        // A leader that stays keeps leading, and an unavailable node is the last choice.
        let unavailable = self.model().unavailable(voters);
        sort::sort_by_key(voters, |node| {
            (Some(node) != actual.first(), unavailable.contains(node))
        });
        plan.placement.moving.insert(shard, actual.clone());
        plan.placement.zones = self.zones(&self.map);
        Ok(())
    }

    fn add_shards(&self, plan: &mut ShardsReport, total: u32, pool: Option<&PoolId>) -> PlanCheck {
        let existing = self.message_shards().count() + self.placement.forming.len();
        let missing = total.saturating_sub(u32::try_from(existing).unwrap_or(u32::MAX));
        let last = self.message_shards().chain(self.placement.last_added).max();
        if missing == 0 {
            // A retry, unless another operator has added shards to another pool.
            let is_same_pool = last.and_then(|last| self.placement.pools.get(&last)) == pool;
            return is_same_pool.then_some(()).ok_or_else(concurrent_change);
        }
        let last = last.map_or(SHARDS_PER_PLANE_MAX, |shard| shard.0);
        let capacity = (2 * SHARDS_PER_PLANE_MAX).saturating_sub(last);
        if missing > capacity {
            return Err(failure(
                format!(
                    "a cluster has ids for {SHARDS_PER_PLANE_MAX} message shards, and {capacity} are left"
                ),
                "add fewer",
            ));
        }
        let nodes = self.ids();
        self.check_settled(None)?;
        self.check_available(&self.shared_nodes())?;
        let on_all_nodes = |id| ShardInfo {
            id,
            plane: Plane::Message,
            voters: rendezvous(id, &nodes, nodes.len()),
        };
        let mut added: Vec<ShardInfo> = (last + 1..=last + missing)
            .map(ShardId)
            .map(on_all_nodes)
            .collect();
        if let Some(pool) = pool {
            self.placement.replicas.ok_or_else(not_balanced)?;
            pool_plan::check_known(&plan.placement, pool)?;
            plan.placement
                .pools
                .extend(added.iter().map(|shard| (shard.id, pool.clone())));
        }
        if let Some(replicas) = self.placement.replicas {
            added = self.run_planner(plan, replicas, &added, &self.map.shards)?;
        }
        added
            .iter()
            .try_for_each(|shard| self.check_available(&shard.voters))?;
        plan.placement.forming = added.into_iter().map(|shard| (shard.id, shard.voters)).collect();
        plan.placement.last_added = Some(ShardId(last + missing));
        Ok(())
    }

    fn set_closed(&self, plan: &mut ShardsReport, shard: ShardId, is_closed: bool) -> PlanCheck {
        if self.message_shards().all(|id| id != shard) {
            return Err(unknown_shard("message shard", shard));
        }
        if is_closed {
            plan.placement.closed.insert(shard);
            return pool_plan::check_any_open(plan, shard);
        }
        plan.placement.closed.remove(&shard);
        pool_plan::check_may_open(plan, shard)
    }

    fn message_shards(&self) -> impl Iterator<Item = ShardId> {
        let shards = self
            .map
            .shards
            .iter()
            .filter(|shard| shard.plane == Plane::Message);
        shards.map(|shard| shard.id)
    }

    /// Checks that no shard is being added or moved. A node that holds moves up, `except`, can be taken out meanwhile.
    pub(super) fn check_shards_settled(&self, except: Option<NodeId>) -> PlanCheck {
        if !self.placement.forming.is_empty() {
            return Err(failure(
                "shards are being added",
                "wait for that change to complete: `throng ctl shards list` shows its progress",
            ));
        }
        let is_blocking = |node: NodeId| self.is_joining(node) || !self.is_participating(node);
        let moving: Vec<ShardId> = self.placement.moving.keys().copied().collect();
        if moving.is_empty() || except.is_some_and(is_blocking) {
            Ok(())
        } else {
            Err(still_moving(&moving))
        }
    }

    fn check_available(&self, nodes: &[NodeId]) -> PlanCheck {
        Ok(self.model().check_available(nodes, "take replicas")?)
    }
}

pub(super) fn not_balanced() -> PreconditionFailure {
    failure(
        "every core node holds every shard, because no replication factor was chosen yet",
        "choose one with `throng ctl shards balance --replicas 3`",
    )
}

fn unknown_shard(kind: &str, shard: ShardId) -> PreconditionFailure {
    failure(
        format!("the cluster has no {kind} {shard}"),
        "`throng ctl shards list` shows the shards",
    )
}

fn still_moving(shards: &[ShardId]) -> PreconditionFailure {
    failure(
        format!("shards are still moving ({})", list(shards, LISTED_MAX)),
        "wait for that change to complete: `throng ctl shards list` shows its progress. If a target node is dead, move its replica \
         elsewhere, or replace the node",
    )
}
