//! The planner's goals, over all small clusters.

use throng_protocol::placement::{ClusterMap, NodeInfo};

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
        replicas: 3,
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
