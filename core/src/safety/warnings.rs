//! Warnings about a cluster that serves, but tolerates less than its operator expects: drains, zones, roles, pools and full shards.

use std::collections::{BTreeMap, BTreeSet};

use throng_protocol::cluster::{NodeState, ShardsReport};
use throng_protocol::ids::{NodeId, PoolId, Region, ShardId};
use throng_protocol::placement::{META_SHARD, NodeRole, Plane, ShardInfo};

use super::{Advice, Model, Problem, names};
use crate::limits::REPLICAS_MIN;

impl Model {
    /// All warnings, each with its remedy.
    pub fn warnings(&self) -> Vec<Problem> {
        let checks = [
            Self::drained,
            Self::misplaced,
            Self::idle_pool,
            Self::meta_majority,
            Self::without_zone,
            Self::shared_zone,
            Self::too_few_zones,
        ];
        let problems = checks
            .iter()
            .filter_map(|check| check(self))
            .chain(self.without_capacity());
        problems.map(|problem| self.for_version(problem)).collect()
    }

    /// Replaces a change of shards that the cluster version would refuse.
    fn for_version(&self, mut problem: Problem) -> Problem {
        if matches!(problem.next, Advice::Balance { .. } | Advice::AddCapacity(_))
            && self.level.is_some_and(|level| !level.places_shards())
        {
            problem.next = Advice::FinishUpgrade;
        }
        problem
    }

    /// The warning for a cluster that has been through a disaster recovery, which forgets the other nodes and the replication factor.
    /// Three nodes need none.
    pub fn after_recovery(&self) -> Option<Problem> {
        let nodes = u32::try_from(self.report.map.nodes.len()).unwrap_or(u32::MAX);
        let next = match nodes {
            _ if self.report.placement.replicas.is_some() => return self.under_replicated(),
            0 | REPLICAS_MIN => return None,
            ..REPLICAS_MIN => Advice::AddNodes {
                total: REPLICAS_MIN,
                pool: None,
            },
            _ => Advice::Balance {
                replicas: Some(REPLICAS_MIN),
            },
        };
        let reason = format!(
            "the cluster has had no replication factor since its recovery, so every core node ({nodes}) holds every shard"
        );
        Some(self.for_version(Problem { what: reason, next }))
    }

    /// A restore on several nodes leaves one replica of each shard.
    fn under_replicated(&self) -> Option<Problem> {
        let replicas = self.report.placement.replicas? as usize;
        let shards = self.report.map.shards.iter();
        let shards = shards.filter(|shard| shard.id != META_SHARD && shard.voters.len() < replicas);
        let shards: Vec<ShardId> = shards.map(|shard| shard.id).collect();
        (!shards.is_empty()).then(|| Problem {
            what: format!(
                "the recovery has left {} with fewer than {replicas} replicas",
                names::shards(&shards)
            ),
            next: Advice::Balance { replicas: None },
        })
    }

    /// The shards with more replicas in one zone than the zones of their eligible nodes require.
    pub fn violating_zones(&self) -> Vec<ShardId> {
        let violates = |shard: &&ShardInfo| {
            let sizes = self.zone_sizes(&self.eligible(shard));
            let max = self.max_per_zone(shard);
            max > 1 && sizes.iter().map(|size| (max - 1).min(*size)).sum::<usize>() >= shard.voters.len()
        };
        self.report
            .map
            .shards
            .iter()
            .filter(violates)
            .map(|shard| shard.id)
            .collect()
    }

    /// The shards with a replica on a node whose role does not admit it.
    pub fn violating_roles(&self) -> Vec<ShardId> {
        let ShardsReport { map, placement, .. } = &self.report;
        let violates = |shard: &&ShardInfo| shard.voters.iter().any(|node| !placement.admits(*node, shard));
        map.shards.iter().filter(violates).map(|shard| shard.id).collect()
    }

    /// One problem for the shared shards and for each assigned pool, if its new channels can only go to full shards. A shard that is being
    /// added counts as open.
    pub(crate) fn without_capacity(&self) -> Vec<Problem> {
        let ShardsReport {
            map,
            placement,
            sizes,
            ..
        } = &self.report;
        let pools: BTreeSet<Option<&PoolId>> = placement.tenants.values().map(Some).chain([None]).collect();
        let problem = |pool: Option<&PoolId>| {
            let forming = placement
                .forming
                .keys()
                .copied()
                .filter(|shard| placement.pools.get(shard) == pool);
            let open: Vec<ShardId> = map.accepting_shards(placement, pool).chain(forming).collect();
            let owner = pool.map(|pool| format!(" of pool {pool}")).unwrap_or_default();
            (!open.is_empty() && open.iter().all(|shard| sizes.full.contains(shard))).then(|| Problem {
                what: format!(
                    "every open message shard{owner} is full ({}), so new channels go to full shards",
                    names::shards(&open)
                ),
                next: Advice::AddCapacity(pool.cloned()),
            })
        };
        pools.into_iter().filter_map(problem).collect()
    }

    fn eligible(&self, shard: &ShardInfo) -> Vec<NodeId> {
        let mut nodes = self.members();
        nodes.retain(|node| self.report.placement.admits(*node, shard));
        nodes
    }

    /// How many of `nodes` each of their zones has. A node without a zone is a zone of its own.
    fn zone_sizes(&self, nodes: &[NodeId]) -> Vec<usize> {
        let mut sizes: BTreeMap<Result<&Region, NodeId>, usize> = BTreeMap::new();
        for node in nodes {
            *sizes
                .entry(self.report.placement.zones.get(node).ok_or(*node))
                .or_default() += 1;
        }
        sizes.into_values().collect()
    }

    fn max_per_zone(&self, shard: &ShardInfo) -> usize {
        self.zone_sizes(&shard.voters)
            .into_iter()
            .max()
            .unwrap_or_default()
    }

    fn drained(&self) -> Option<Problem> {
        let mut nodes = self.members();
        nodes.retain(|node| self.state(*node) == NodeState::Drained);
        let verb = if nodes.len() == 1 { "is" } else { "are" };
        let drained = format!("{} {verb} drained", names::nodes(&nodes));
        (!nodes.is_empty()).then(|| match self.check_stop(&nodes) {
            Ok(()) => Problem {
                what: format!("{drained}, which counts as a failure"),
                next: Advice::EndDrain(nodes),
            },
            Err(Problem { what, next }) => Problem {
                what: format!("{drained}, but must not be stopped now, because {what}"),
                next,
            },
        })
    }

    fn without_zone(&self) -> Option<Problem> {
        let placement = &self.report.placement;
        let mut nodes = self.members();
        // Only a replication factor records the zones of nodes that are down.
        nodes.retain(|node| {
            !placement.zones.contains_key(node)
                && (placement.replicas.is_some() || self.nodes.contains_key(node))
        });
        (!nodes.is_empty() && !self.zones().is_empty()).then(|| Problem {
            what: format!(
                "no zone is known for {}, unlike for the other core nodes, so each counts as a zone of its own",
                names::nodes(&nodes)
            ),
            next: self.set_zones(),
        })
    }

    fn shared_zone(&self) -> Option<Problem> {
        let shards = self.violating_zones();
        (!shards.is_empty()).then(|| Problem {
            what: format!(
                "replicas of {} share a zone, whose loss can stop them",
                names::shards(&shards)
            ),
            next: Advice::Balance { replicas: None },
        })
    }

    /// Zones that no balance can make up for. A cluster in one zone without a replication factor does not try to tolerate its loss.
    fn too_few_zones(&self) -> Option<Problem> {
        let ShardsReport { map, placement, .. } = &self.report;
        let violating = self.violating_zones();
        // The meta shard comes last, because its number of voters is not the replication factor.
        let reason = map.shards.iter().rev().find_map(|shard| {
            let eligible = self.eligible(shard);
            let zones = self.zone_sizes(&eligible).len();
let max = self.max_per_zone(shard);
            let scope = if placement.roles.is_empty() { String::new() } else { format!(" in {}", names::owner(shard.plane, placement.pools.get(&shard.id))) };
            match placement.replicas.map(|replicas| replicas as usize) {
                // Too few nodes are a problem of roles, not of zones.
                Some(replicas) if eligible.len() < replicas => None,
                Some(replicas) if zones < replicas && shard.id != META_SHARD => Some(format!(
                    "there are fewer zones ({zones}) than replicas ({replicas}){scope}, so one zone holds several replicas of a shard"
                )),
                _ => (zones > 1 && max > 1 && max * 2 >= shard.voters.len() && !violating.contains(&shard.id)).then(|| {
                    format!("one zone has {max} of the {} voters of shard {}, so its loss stops that shard", shard.voters.len(), shard.id)
                }),
            }
        })?;
        Some(Problem {
            what: reason,
            next: self.set_zones(),
        })
    }

    fn set_zones(&self) -> Advice {
        Advice::SetZones {
            then_balance: self.report.placement.replicas.is_some(),
        }
    }

    /// The step that gives a pool enough nodes for a shard; `None` if it has them.
    fn grow(&self, pool: &PoolId) -> Option<Advice> {
        let Some(total) = self.report.placement.replicas else {
            return Some(match self.members().len() < REPLICAS_MIN as usize {
                true => Advice::AddNodes {
                    total: REPLICAS_MIN,
                    pool: None,
                },
                false => Advice::Balance {
                    replicas: Some(REPLICAS_MIN),
                },
            });
        };
        let roles = self.report.placement.roles.values();
        let nodes = roles
            .filter(|role| role.admits(Plane::Message, Some(pool)))
            .count();
        (nodes < total as usize).then(|| Advice::AddNodes {
            total,
            pool: Some(pool.clone()),
        })
    }

    fn misplaced(&self) -> Option<Problem> {
        let ShardsReport { map, placement, .. } = &self.report;
        let shards = self.violating_roles();
        let mut nodes = BTreeSet::new();
        for shard in shards.iter().filter_map(|shard| map.shard(*shard)) {
            nodes.extend(
                shard
                    .voters
                    .iter()
                    .filter(|node| !placement.admits(**node, shard)),
            );
        }
        let grow = shards
            .iter()
            .find_map(|shard| self.grow(placement.pools.get(shard)?));
        (!shards.is_empty()).then(|| Problem {
            what: format!(
                "replicas of {} are on nodes whose `planes` or `pool` do not admit them ({})",
                names::shards(&shards),
                names::nodes(&Vec::from_iter(nodes))
            ),
            next: grow.unwrap_or(Advice::Balance {
                replicas: placement.replicas.is_none().then_some(REPLICAS_MIN),
            }),
        })
    }

    /// A pool without a shard, as after a typo in one node's setting.
    fn idle_pool(&self) -> Option<Problem> {
        let placement = &self.report.placement;
        let pool = placement.roles.values().find_map(|role| match role {
            NodeRole::Pool(pool) if placement.pools.values().all(|assigned| assigned != pool) => Some(pool),
            _ => None,
        })?;
        Some(Problem {
            what: format!("pool {pool} has no shard"),
            next: self.grow(pool).unwrap_or_else(|| Advice::AddShard(pool.clone())),
        })
    }

    /// A plane whose failure would stop the meta shard, and with it a plane on other nodes.
    fn meta_majority(&self) -> Option<Problem> {
        let ShardsReport { map, placement, .. } = &self.report;
        placement.replicas?;
        let voters = &map.shard(META_SHARD)?.voters;
        let planes = [Plane::Management, Plane::Message, Plane::Session].map(|plane| {
            let holds = |node: &NodeId| {
                placement
                    .roles
                    .get(node)
                    .is_none_or(|role| role.admits(plane, None))
            };
            (
                plane,
                self.members().into_iter().filter(holds).collect::<BTreeSet<_>>(),
            )
        });
        planes.iter().find_map(|(plane, nodes)| {
            let is_disjoint = planes.iter().any(|(_, others)| !others.is_empty() && others.is_disjoint(nodes));
            let votes = voters.iter().filter(|node| nodes.contains(node)).count();
            (is_disjoint && votes * 2 >= voters.len()).then(|| Problem {
                what: format!(
                    "the nodes of {} have {votes} of the meta shard's {} votes, so their loss also stops the other planes; each plane \
                     needs its own nodes in the same zones",
                    names::owner(*plane, None),
                    voters.len()
                ),
                next: Advice::Balance { replicas: None },
            })
        })
    }
}
