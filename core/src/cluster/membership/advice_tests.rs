//! Follows the model's advice through the real preconditions and the real planner, until the problem is gone.

use std::collections::{BTreeMap, HashSet};
use std::mem::discriminant;

use throng_protocol::cluster::{
    GroupMembers, NewNode, NodeGroups, NodeState, NodesChange, ShardsChange, ShardsReport,
};
use throng_protocol::ids::{NodeId, PoolId, Region, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{ClusterMap, DataPlane, NodeInfo, NodeRole, Plane, ShardInfo};

use super::plan::{Candidate, ClusterView};
use crate::safety::{Advice, Model, Problem};

/// The most steps that one problem may take.
const STEPS_MAX: usize = 4;

/// A cluster that completes each change at once. Its model has the declared roles and zones.
#[derive(Clone)]
struct World(Model);

fn pool(name: &str) -> PoolId {
    PoolId::new(name).unwrap()
}

impl World {
    /// One node for each letter, which names its zone.
    fn new(zones: &str) -> Self {
        let nodes = (1..=zones.len() as u64).map(|id| NodeInfo {
            id: NodeId(id),
            address: String::new(),
        });
        let map = ClusterMap::initial(nodes.collect(), (1, 2, 1), zones.len());
        Self(Model::of_plan(&ShardsReport {
            map,
            ..ShardsReport::default()
        }))
        .zoned(zones)
    }

    /// Changes the zones; `-` is none.
    fn zoned(mut self, zones: &str) -> Self {
        let named = (1..)
            .map(NodeId)
            .zip(zones.chars())
            .filter(|(_, zone)| *zone != '-');
        self.0.report.placement.zones = named
            .map(|(node, zone)| (node, Region::new(&zone.to_string()).unwrap()))
            .collect();
        self
    }

    fn with(mut self, node: u64, state: NodeState) -> Self {
        self.0.nodes.insert(NodeId(node), state.into());
        self
    }

    fn balanced(self) -> Self {
        self.follow(&Advice::Balance { replicas: Some(3) })
    }

    fn survey(&self) -> ClusterView {
        let ShardsReport {
            map,
            placement,
            sizes,
            ..
        } = self.0.report.clone();
        let report = |node: NodeId| {
            let held = map.shards.iter().filter(|shard| shard.voters.contains(&node));
            let groups = held.map(|shard| GroupMembers {
                shard: shard.id,
                term: 1,
                leads: shard.voters.iter().find(|voter| self.0.runs(**voter)) == Some(&node),
                voters: shard.voters.clone(),
                is_changing: false,
            });
            let groups = NodeGroups {
                takes_part: self.0.runs(node),
                groups: groups.collect(),
                role: placement.roles.get(&node).cloned().unwrap_or_default(),
                zone: placement.zones.get(&node).cloned(),
                sizes: sizes.clone(),
                ..NodeGroups::default()
            };
            (node, (self.0.state(node) != NodeState::Down).then_some(groups))
        };
        ClusterView {
            nodes: self.0.members().into_iter().map(report).collect(),
            drained: self
                .0
                .members()
                .into_iter()
                .filter(|node| self.0.is_drained(*node))
                .collect(),
            map,
            placement,
            leaving: Vec::new(),
            former: None,
        }
    }

    fn adopt(
        mut self,
        ShardsReport {
            mut map,
            mut placement,
            sizes,
            ..
        }: ShardsReport,
    ) -> Self {
        placement.moving.clear();
        let formed = std::mem::take(&mut placement.forming).into_iter();
        map.shards.extend(formed.map(|(id, voters)| ShardInfo {
            id,
            plane: Plane::Message,
            voters,
        }));
        self.0.report = ShardsReport {
            map,
            placement,
            voters: BTreeMap::new(),
            sizes,
        };
        self
    }

    fn change(self, change: &ShardsChange) -> Self {
        let plan = self.survey().plan_shards(change).unwrap();
        self.adopt(plan)
    }

    fn add(self, role: NodeRole) -> Self {
        let (mut seen, node) = (self.survey(), NodeId(self.0.members().len() as u64 + 1));
        let new = NodeGroups {
            takes_part: true,
            role,
            ..NodeGroups::default()
        };
        let change = NodesChange::Add(NewNode {
            node,
            address: String::new(),
        });
        let map = seen
            .plan(&change, &Candidate::Responded(new.clone()), false)
            .unwrap()
            .unwrap();
        seen.check_new_role(node, &new).unwrap();
        seen.nodes.insert(node, Some(new));
        let plan = match seen.placement.replicas {
            Some(replicas) => seen.plan_nodes(map, replicas).unwrap(),
            None => ShardsReport {
                map,
                ..seen.shards_report()
            },
        };
        self.adopt(plan).with(node.0, NodeState::Up)
    }

    fn follow(self, advice: &Advice) -> Self {
        match advice.clone() {
            Advice::Start(nodes)
            | Advice::StartOrRecover(nodes)
            | Advice::AwaitReady(nodes)
            | Advice::EndDrain(nodes) => nodes
                .iter()
                .fold(self, |world, node| world.with(node.0, NodeState::Up)),
            Advice::AddNodes { total, pool } => {
                let role = pool.map(NodeRole::Pool);
                let roles = &self.0.report.placement.roles;
                let count = self
                    .0
                    .members()
                    .iter()
                    .filter(|node| roles.get(node) == role.as_ref())
                    .count();
                (count..total as usize).fold(self, |world, _| world.add(role.clone().unwrap_or_default()))
            }
            Advice::AddShard(pool) => self.follow(&Advice::AddCapacity(Some(pool))),
            Advice::AddCapacity(pool) => {
                let total = self.0.report.map.shard_ids(Plane::Message).count() as u32 + 1;
                self.change(&ShardsChange::Add { total, pool })
            }
            Advice::FinishUpgrade => Self(Model {
                level: Some(ClusterVersion::NEWEST),
                ..self.0
            }),
            Advice::Balance { replicas } => {
                assert!(self.0.level.is_none_or(ClusterVersion::places_shards));
                self.change(&ShardsChange::Balance { replicas })
            }
            Advice::SetZones { then_balance } => {
                let zones: String = "abc".chars().cycle().take(self.0.members().len()).collect();
                if then_balance {
                    self.zoned(&zones).follow(&Advice::Balance { replicas: None })
                } else {
                    self.zoned(&zones)
                }
            }
            Advice::RecoverShards { .. }
            | Advice::FinishRecovery
            | Advice::BackUpAndRestore { .. }
            | Advice::RecoverNode(_)
            | Advice::AskStatus => {
                panic!("tests/cluster/e2e/advice.rs follows {advice:?}")
            }
            Advice::RestoreBackup => panic!("tests/cluster/e2e/segments.rs follows {advice:?}"),
        }
    }
}

type Check = fn(&Model) -> Option<Problem>;

/// Each cluster with its check, and a part of the first problem.
fn cases() -> Vec<(World, Check, &'static str)> {
    use NodeState::{Down, Drained, Stale};
    let drain: Check = |model| model.check_stop(&[NodeId(1)]).err();
    let warning: Check = |model| model.warnings().into_iter().next();
    let three = World::new("abc");
    let six = World::new("abcabc").balanced();
    let mut recovered = World::new("-");
    recovered
        .0
        .report
        .placement
        .pools
        .insert(ShardId(102), pool("gold"));
    let mut planes = World::new("abcabcabc");
    let roles = DataPlane::ALL.into_iter().flat_map(|plane| [plane; 3]);
    planes.0.report.placement.roles = (1..)
        .map(NodeId)
        .zip(roles.map(|plane| NodeRole::Shared([plane].into())))
        .collect();
    let mut in_one_plane = planes.clone().balanced();
    in_one_plane.0.report.map.shards[0].voters = [1, 2, 3, 4, 8].map(NodeId).into();
    let mut shared = six.clone();
    shared.0.report.map.shards[2].voters = [1, 2, 4].map(NodeId).into();
    let mut full = six.clone();
    full.0.report.placement.closed.insert(ShardId(101));
    full.0.report.sizes.full.insert(ShardId(102));
    let mut old = World::new("-----");
    old.0.level = Some(ClusterVersion::V2);
    vec![
        (
            three.clone().with(2, Down).with(3, Down),
            drain,
            "core-2 does not answer",
        ),
        (three.clone().with(2, Drained), drain, "core-2 is drained"),
        (
            three.clone().with(2, Drained).with(3, Down),
            drain,
            "core-3 does not answer",
        ),
        (three.clone().with(2, Stale), drain, "core-2 has a stale store"),
        (World::new("--"), drain, "its only voters are core-1, core-2"),
        (
            three.with(2, Drained).with(3, Down),
            warning,
            "must not be stopped now",
        ),
        (full, warning, "every open message shard is full (shard 102)"),
        (shared, warning, "shard 101 share a zone"),
        (World::new("ababab").balanced(), warning, "fewer zones (2)"),
        (six.zoned("abcab-"), warning, "no zone is known for core-6"),
        (World::new("aab"), warning, "one zone has 2 of the 3 voters"),
        (planes, warning, "do not admit them"),
        (
            in_one_plane,
            warning,
            "management plane have 3 of the meta shard's 5 votes",
        ),
        (recovered, warning, "replicas of shard 102"),
        (
            World::new("---").balanced().add(NodeRole::Pool(pool("gold"))),
            warning,
            "pool gold has no shard",
        ),
        (World::new("-"), Model::after_recovery, "no replication factor"),
        (old, Model::after_recovery, "no replication factor"),
    ]
}

#[test]
fn following_the_advice_is_accepted_and_solves_each_problem() {
    let mut followed = HashSet::new();
    for (mut world, check, expected) in cases() {
        let first = check(&world.0).expect(expected);
        assert!(first.what.contains(expected), "{first}");
        for _ in 0..STEPS_MAX {
            let Some(problem) = check(&world.0) else { break };
            followed.insert(discriminant(&problem.next));
            world = world.follow(&problem.next);
        }
        assert_eq!(check(&world.0), None, "after {first}");
    }
    assert_eq!(followed.len(), 10, "every kind that needs no processes");
}

#[test]
fn no_change_relies_on_a_drained_node_except_to_replace_a_dead_one() {
    let seen = World::new("abcd").balanced().with(1, NodeState::Drained).survey();
    let shard = seen
        .map
        .shards
        .iter()
        .find(|shard| !shard.voters.contains(&NodeId(1)))
        .unwrap();
    let onto = ShardsChange::Move {
        shard: shard.id,
        from: shard.voters[0],
        to: NodeId(1),
    };
    for change in [ShardsChange::Balance { replicas: None }, onto] {
        let refused = seen.plan_shards(&change).unwrap_err();
        assert!(
            refused.what.contains("core-1 is drained") && refused.next.starts_with("restart core-1"),
            "{refused:?}"
        );
    }
    let (new, three) = (
        Candidate::Responded(NodeGroups::default()),
        World::new("abc").with(1, NodeState::Drained),
    );
    let remove = |node| {
        three
            .survey()
            .plan(&NodesChange::Remove(NodeId(node)), &new, true)
    };
    assert!(remove(1).is_ok() && remove(2).unwrap_err().what.contains("core-1 is drained"));
    let replace = NodesChange::Replace {
        old: NodeId(2),
        new: NewNode {
            node: NodeId(4),
            address: String::new(),
        },
    };
    assert!(
        three
            .with(2, NodeState::Down)
            .survey()
            .plan(&replace, &new, false)
            .is_ok()
    );
}
