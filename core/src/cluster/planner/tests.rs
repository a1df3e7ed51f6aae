//! The planner's goals, over all small clusters.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_protocol::ids::PoolId;
use throng_protocol::placement::{ClusterMap, DataPlane, NodeInfo, NodeRole};

use super::*;

fn ids(nodes: u64) -> Vec<NodeId> {
    (1..=nodes).map(NodeId).collect()
}

fn everywhere(nodes: u64, message: u32) -> Vec<ShardInfo> {
    let info = |id| NodeInfo {
        id,
        address: String::new(),
    };
    ClusterMap::initial(
        ids(nodes).into_iter().map(info).collect(),
        (4, message, 8),
        usize::MAX,
    )
    .shards
}

/// Node `n` is in zone `n % zones`, or in none.
fn with_planner<T>(nodes: u64, zones: u64, unavailable: &[u64], run: impl FnOnce(Planner<'_>) -> T) -> T {
    let zone = |node: NodeId| {
        Some((
            node,
            Region::new(&format!("z{}", node.0.checked_rem(zones)?)).unwrap(),
        ))
    };
    run(Planner {
        nodes: &ids(nodes),
        zones: &ids(nodes).into_iter().filter_map(zone).collect(),
        unavailable: &unavailable.iter().copied().map(NodeId).collect(),
        placement: &Placement::default(),
        replicas: 3,
        sizes: &BTreeMap::new(),
    })
}

fn plan(nodes: u64, zones: u64, shards: &[ShardInfo]) -> Vec<ShardInfo> {
    with_planner(nodes, zones, &[], |planner| planner.plan(shards, &[]).unwrap())
}

fn assert_even(nodes: u64, shards: &[ShardInfo]) {
    for plane in [Plane::Management, Plane::Message, Plane::Session] {
        for first in [1, 3] {
            let of_plane = || shards.iter().filter(|shard| shard.plane == plane);
            let count = |node| {
                of_plane()
                    .filter(|shard| shard.voters[..first].contains(&node))
                    .count()
            };
            let counts: BTreeSet<usize> = ids(nodes).into_iter().map(count).collect();
            assert!(
                counts.last().unwrap() - counts.first().unwrap() <= 1,
                "{plane:?}, {first}: {shards:?}"
            );
        }
    }
}

fn copies(before: &[ShardInfo], after: &[ShardInfo]) -> usize {
    let pairs = before.iter().zip(after).skip(1);
    pairs
        .map(|(old, new)| {
            new.voters
                .iter()
                .filter(|node| !old.voters.contains(node))
                .count()
        })
        .sum()
}

#[test]
fn plans_are_even_and_stable_and_a_new_node_gets_only_its_share() {
    for nodes in 3..=10 {
        for message in 1..=12 {
            let planned = plan(nodes, 0, &everywhere(nodes, message));
            assert_even(nodes, &planned);
            assert_eq!(planned[0].voters.len(), if nodes < 5 { 3 } else { 5 });
            assert_eq!(plan(nodes, 0, &planned), planned);
            let grown = plan(nodes + 1, 0, &planned);
            assert_even(nodes + 1, &grown);
            let share = [4, u64::from(message), 8].map(|shards| shards * 3 / (nodes + 1));
            assert_eq!(copies(&planned, &grown) as u64, share.iter().sum::<u64>());
        }
    }
}

#[test]
fn zones_outrank_even_counts() {
    for nodes in 4..=10 {
        for zones in 2..=4 {
            let unzoned = plan(nodes, 0, &everywhere(nodes, 6));
            for shard in plan(nodes, zones, &unzoned) {
                for zone in 0..zones {
                    let inside = shard.voters.iter().filter(|node| node.0 % zones == zone).count();
                    assert!(
                        inside as u64 <= (shard.voters.len() as u64).div_ceil(zones),
                        "{shard:?}"
                    );
                }
            }
        }
    }
    assert_even(9, &plan(9, 3, &everywhere(9, 9)));
}

#[test]
fn added_shards_fill_the_emptiest_nodes() {
    let fixed = plan(6, 0, &everywhere(6, 3));
    let mut new = everywhere(6, 4);
    new.retain(|shard| shard.id.0 == 104);
    new[0].voters.clear();
    let added = with_planner(6, 0, &[], |planner| planner.plan(&new, &fixed).unwrap());
    let all = [fixed, added].concat();
    for node in ids(6) {
        let held = all
            .iter()
            .filter(|shard| shard.plane == Plane::Message && shard.voters.contains(&node));
        assert_eq!(held.count(), 2);
    }
}

#[test]
fn an_unavailable_node_gets_no_new_replica() {
    let three = everywhere(3, 6);
    let planned = with_planner(4, 0, &[4], |planner| planner.plan(&three, &[]).unwrap());
    assert_eq!(copies(&three, &planned), 0);
    assert_eq!(
        with_planner(3, 0, &[3], |planner| planner.plan(&everywhere(2, 6), &[])),
        None
    );
}

#[test]
fn roles_are_obeyed_and_no_plane_or_zone_has_a_majority_of_the_meta_shard() {
    let gold = PoolId::new("gold").unwrap();
    for (sizes, zones) in [
        ([3, 3, 3], 0),
        ([3, 3, 3], 3),
        ([3, 12, 3], 3),
        ([4, 9, 3], 0),
        ([6, 3, 5], 4),
    ] {
        let planes = DataPlane::ALL.map(|plane| NodeRole::Shared([plane].into()));
        let roles = planes
            .iter()
            .zip(sizes)
            .flat_map(|(role, size)| vec![role.clone(); size]);
        let mut placement = Placement::default();
        placement.roles = (1..)
            .map(NodeId)
            .zip(roles.chain(vec![NodeRole::Pool(gold.clone()); 3]))
            .collect();
        placement.pools.insert(ShardId(104), gold.clone());
        let (nodes, placement) = (placement.roles.len() as u64, &placement);
        let with_roles = |shards: &[ShardInfo]| {
            with_planner(nodes, zones, &[], |planner| {
                Planner { placement, ..planner }.plan(shards, &[]).unwrap()
            })
        };
        for start in [
            everywhere(3, 4),
            everywhere(nodes, 4),
            plan(nodes, zones, &everywhere(nodes, 4)),
        ] {
            let planned = with_roles(&start);
            assert_eq!(with_roles(&planned), planned);
            for shard in &planned[1..] {
                let wanted = match shard.id.0 {
                    104 => NodeRole::Pool(gold.clone()),
                    id => planes[id as usize / 100].clone(),
                };
                assert!(
                    shard.voters.iter().all(|node| placement.roles[node] == wanted),
                    "{shard:?}"
                );
            }
            let meta = &planned[0].voters;
            let mut votes = planes
                .each_ref()
                .map(|role| meta.iter().filter(|node| placement.roles[node] == *role).count());
            votes.sort_unstable();
            assert_eq!(votes, [1, 2, 2], "{sizes:?}: {meta:?}");
            assert!((0..zones).all(|zone| meta.iter().filter(|node| node.0 % zones == zone).count() <= 2));
        }
    }
}

#[test]
fn a_majority_that_only_two_swaps_remove_is_removed() {
    let zones = "aaaaabbbc"
        .chars()
        .map(|zone| Region::new(&zone.to_string()).unwrap());
    let role = |node: NodeId| NodeRole::Shared([DataPlane::ALL[(node.0 as usize - 1) / 3]].into());
    let mut placement = Placement::default();
    placement.roles = ids(9).into_iter().map(|node| (node, role(node))).collect();
    let (zones, placement) = (&ids(9).into_iter().zip(zones).collect(), &placement);
    let mut shards = everywhere(9, 3);
    shards[0].voters = [4, 5, 7, 8, 9].map(NodeId).into();
    with_planner(9, 0, &[], |planner| {
        let planner = Planner {
            zones,
            placement,
            ..planner
        };
        assert_eq!(
            planner.plane_excess(&planner.plan(&shards, &[]).unwrap()[0].voters),
            0
        );
    });
}

#[test]
fn dedicated_nodes_get_no_majority_beside_nodes_that_hold_all_planes() {
    let role = NodeRole::Shared([DataPlane::Management].into());
    let mut placement = Placement::default();
    placement.roles = ids(3).into_iter().map(|node| (node, role.clone())).collect();
    let placement = &placement;
    let planned = with_planner(8, 0, &[], |planner| {
        Planner { placement, ..planner }
            .plan(&everywhere(3, 3), &[])
            .unwrap()
    });
    assert_eq!(planned[0].voters.iter().filter(|node| node.0 <= 3).count(), 2);
}

type Sizes = BTreeMap<ShardId, u64>;

fn plan_sized(nodes: u64, zones: u64, sizes: &Sizes, shards: &[ShardInfo]) -> Vec<ShardInfo> {
    with_planner(nodes, zones, &[], |planner| {
        Planner { sizes, ..planner }.plan(shards, &[]).unwrap()
    })
}

fn bytes_on(node: NodeId, sizes: &Sizes, shards: &[ShardInfo]) -> u64 {
    let held = shards.iter().filter(|shard| shard.voters.contains(&node));
    held.filter_map(|shard| sizes.get(&shard.id)).sum()
}

fn heaviest(nodes: u64, sizes: &Sizes, shards: &[ShardInfo]) -> u64 {
    let loads = ids(nodes).into_iter().map(|node| bytes_on(node, sizes, shards));
    loads.max().unwrap()
}

#[test]
fn twelve_shards_of_sizes_one_to_twelve_leave_no_node_of_six_above_the_mean_by_a_fifth() {
    let (mean, mut uneven) = (39 << 30, 0);
    for seed in 0..100 {
        let (mut random, mut gib) = (StdRng::seed_from_u64(seed), Vec::from_iter(1..=12_u64));
        let size = |id| {
            (
                ShardId(id),
                gib.swap_remove(random.random_range(0..gib.len())) << 30,
            )
        };
        let sizes: Sizes = (101..=112).map(size).collect();
        let zones = seed % 2 * 3;
        let by_count = plan(6, zones, &everywhere(6, 12));
        uneven += u32::from(heaviest(6, &sizes, &by_count) * 10 > mean * 12);
        for start in [everywhere(3, 12), everywhere(6, 12), by_count] {
            let planned = plan_sized(6, zones, &sizes, &start);
            assert!(heaviest(6, &sizes, &planned) * 10 <= mean * 12, "seed {seed}");
        }
    }
    assert!(uneven > 20, "counts alone suffice in all but {uneven} cases");
}

#[test]
fn weighing_bytes_keeps_the_other_goals_copies_little_and_ignores_drift() {
    let (mut relieved, mut copied) = (0, 0);
    for seed in 0..200 {
        let mut random = StdRng::seed_from_u64(seed);
        let (nodes, zones) = (random.random_range(4..=9), random.random_range(0..=4));
        let message = random.random_range(2..=20);
        let size = |id| (ShardId(100 + id), random.random_range(0..=100_u64).pow(2) << 22);
        let mut sizes: Sizes = (1..=message).map(size).collect();
        let start = plan(nodes, zones, &everywhere(nodes, message));
        let planned = plan_sized(nodes, zones, &sizes, &start);
        assert_eq!(
            plan(nodes, zones, &planned),
            planned,
            "seed {seed}: zones and counts"
        );
        assert!(
            heaviest(nodes, &sizes, &planned) <= heaviest(nodes, &sizes, &start),
            "seed {seed}"
        );
        for node in ids(nodes) {
            relieved += bytes_on(node, &sizes, &start).saturating_sub(bytes_on(node, &sizes, &planned));
            let had: Vec<ShardInfo> = start
                .iter()
                .filter(|old| old.voters.contains(&node))
                .cloned()
                .collect();
            let mut added = planned.clone();
            added.retain(|new| had.iter().all(|old| old.id != new.id));
            copied += bytes_on(node, &sizes, &added);
        }
        if planned != start {
            sizes
                .values_mut()
                .for_each(|bytes| *bytes += random.random_range(0..=*bytes / 100));
        }
        assert_eq!(
            plan_sized(nodes, zones, &sizes, &planned),
            planned,
            "seed {seed}: drift"
        );
    }
    println!("copied {copied} bytes to take {relieved} off heavy nodes");
    assert!(relieved > 0 && copied < 2 * relieved);
}

#[test]
fn bytes_cause_no_move_during_a_repair_or_with_unknown_sizes_or_unavailable_or_dedicated_nodes() {
    let mut start = plan(6, 0, &everywhere(6, 4));
    let message = start.iter_mut().filter(|shard| shard.plane == Plane::Message);
    for (shard, voters) in message.zip([[1, 2, 3], [2, 1, 3], [4, 5, 6], [5, 4, 6]]) {
        shard.voters = voters.map(NodeId).into();
    }
    let start = plan(6, 0, &start);
    let mut sizes: Sizes = (101..).map(ShardId).zip([9 << 30, 9 << 30, 0, 0]).collect();
    assert_eq!(heaviest(6, &sizes, &plan_sized(6, 0, &sizes, &start)), 9 << 30);
    let mut pooled = Placement::default();
    let gold = PoolId::new("gold").unwrap();
    pooled.roles = [4, 5, 6]
        .map(|node| (NodeId(node), NodeRole::Pool(gold.clone())))
        .into();
    pooled.pools = [103, 104].map(|shard| (ShardId(shard), gold.clone())).into();
    for (unavailable, placement) in [(&[1_u64][..], &Placement::default()), (&[][..], &pooled)] {
        let planned = with_planner(6, 0, unavailable, |planner| {
            Planner {
                placement,
                sizes: &sizes,
                ..planner
            }
            .plan(&start, &[])
            .unwrap()
        });
        assert_eq!(bytes_on(NodeId(2), &sizes, &planned), 18 << 30);
    }
    let mut leaving = start.clone();
    let light = leaving.iter_mut().find(|shard| shard.id.0 == 104).unwrap();
    light.voters = [4, 5, 7].map(NodeId).into();
    assert_eq!(copies(&leaving, &plan_sized(6, 0, &sizes, &leaving)), 1);
    sizes.remove(&ShardId(104));
    assert_eq!(plan_sized(6, 0, &sizes, &start), start);
}
