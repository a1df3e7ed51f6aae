//! `throng ctl leaders spread`: balances shard leadership across core nodes, per plane and overall.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use clap::Args;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::SHARDS_PER_PLANE_MAX;

use super::{Seen, answers, named, take};
use crate::cli::admin::Admin;
use crate::cli::failure::{Exit, Failure};
use crate::cli::tell;

/// The arguments of `throng ctl leaders spread`.
#[derive(Debug, Clone, Args)]
pub(super) struct SpreadArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Print the transfers without making them
    #[arg(long)]
    dry_run: bool,
}

/// The shards that nodes are to take from others.
type Moves = BTreeMap<NodeId, BTreeSet<ShardId>>;

/// Moves leaders until all core nodes that may lead have about as many.
pub(super) async fn run(args: SpreadArgs) -> Result<Exit, Failure> {
    let admin = Admin::open(&args.cluster).await?;
    let seen = Seen::look(&admin).await;
    if seen.shards.is_empty() {
        return Err(Failure::new(
            "no core node reports its leaders",
            "the cluster",
            "check that the core nodes run (`throng ctl status --cluster DIR`)",
        ));
    }
    let moves = moves(&seen.shards, &may_lead(&seen));
    let mut exit = Exit::Holds;
    let unled = seen.unled();
    if !unled.is_empty() {
        tell::say(format!("no leader for {} yet: run this again", named(&unled)));
        exit = Exit::Broken;
    } else if moves.is_empty() {
        tell::say("the leaders are already balanced; nothing was changed");
    } else if !args.dry_run {
        admin.remember(&args.cluster, |_| ());
    }
    for (to, shards) in moves {
        if args.dry_run {
            let shards: Vec<ShardId> = shards.into_iter().collect();
            tell::say(format!("core-{to} would take {}", named(&shards)));
        } else if take(&admin, &seen, shards, to).await != Exit::Holds {
            exit = Exit::Broken;
        }
    }
    Ok(exit)
}

/// The nodes that answer and are preferred, or all that answer if none is.
fn may_lead(seen: &Seen) -> Vec<NodeId> {
    let there: Vec<NodeId> = answers(&seen.told).map(|(node, _)| node).collect();
    let first = there.iter().filter_map(|node| seen.rank(*node)).min();
    there
        .into_iter()
        .filter(|node| seen.rank(*node) == first)
        .collect()
}

/// Which shards have to move, so that some nodes lead about as many of each plane and in all. As few as that takes within a plane.
fn moves(shards: &BTreeMap<ShardId, Option<NodeId>>, nodes: &[NodeId]) -> Moves {
    let mut moves = Moves::new();
    // How many of the planes before each node leads.
    let mut before: BTreeMap<NodeId, usize> = nodes.iter().map(|node| (*node, 0)).collect();
    let mut planes: BTreeMap<u32, Vec<(ShardId, NodeId)>> = BTreeMap::new();
    for (shard, leader) in shards {
        if let Some(leader) = leader {
            planes.entry(plane(*shard)).or_default().push((*shard, *leader));
        }
    }
    for led in planes.into_values() {
        let mut leads: BTreeMap<NodeId, Vec<ShardId>> =
            nodes.iter().map(|node| (*node, Vec::new())).collect();
        let mut astray = Vec::new();
        for (shard, leader) in led {
            leads.get_mut(&leader).unwrap_or(&mut astray).push(shard);
        }
        loop {
            let load = |node: &NodeId| {
                let here = leads.get(node).map_or(0, Vec::len);
                (here, here + before.get(node).copied().unwrap_or(0))
            };
            let least = nodes.iter().copied().min_by_key(load);
            let most = nodes.iter().copied().max_by_key(load);
            let (Some(least), Some(most)) = (least, most) else {
                return moves;
            };
            let ((few, few_in_all), (many, many_in_all)) = (load(&least), load(&most));
            let is_even = many <= few + 1 && (many == few || many_in_all <= few_in_all + 1);
            let giver = if is_even { None } else { leads.get_mut(&most) };
            let Some(shard) = astray.pop().or_else(|| giver?.pop()) else {
                break;
            };
            leads.entry(least).or_default().push(shard);
            moves.entry(least).or_default().insert(shard);
        }
        for (node, led) in leads {
            *before.entry(node).or_default() += led.len();
        }
    }
    moves
}

/// Shards of one plane bear about the same load. The meta shard counts as one of management.
fn plane(shard: ShardId) -> u32 {
    shard.0.saturating_sub(1) / SHARDS_PER_PLANE_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many shards each node leads, of each plane and in all.
    fn counts(shards: &BTreeMap<ShardId, Option<NodeId>>, nodes: &[NodeId]) -> Vec<Vec<usize>> {
        let of = |node: &NodeId, wanted: Option<u32>| {
            let led = shards.iter().filter(|(shard, leader)| {
                **leader == Some(*node) && wanted.is_none_or(|wanted| plane(**shard) == wanted)
            });
            led.count()
        };
        let kinds = [Some(0), Some(1), Some(2), None];
        kinds
            .iter()
            .map(|kind| nodes.iter().map(|node| of(node, *kind)).collect())
            .collect()
    }

    #[test]
    fn all_nodes_lead_about_as_many_of_each_plane_and_in_all() {
        let ids = (0..=6).chain(101..=108).chain([201, 202, 203]).map(ShardId);
        let ids: Vec<ShardId> = ids.collect();
        for case in 0_usize..500 {
            // Nodes up to 6 lead; those that may are the first one to five.
            let nodes: Vec<NodeId> = (1..=1 + case as u64 % 5).map(NodeId).collect();
            let leader =
                |place: usize| NodeId(((place * (case + 3) + case * case / 7) % (case % 6 + 1)) as u64 + 1);
            let mut shards: BTreeMap<ShardId, Option<NodeId>> = ids
                .iter()
                .enumerate()
                .map(|(place, shard)| (*shard, Some(leader(place))))
                .collect();
            for (node, taken) in moves(&shards, &nodes) {
                for shard in taken {
                    assert_ne!(shards.insert(shard, Some(node)), Some(Some(node)), "case {case}");
                }
            }
            for counts in counts(&shards, &nodes) {
                let (least, most) = (counts.iter().min().unwrap(), counts.iter().max().unwrap());
                assert!(most - least <= 1, "case {case}: {counts:?}");
            }
            assert!(
                shards.values().flatten().all(|leader| nodes.contains(leader)),
                "case {case}"
            );
            assert!(moves(&shards, &nodes).is_empty(), "case {case}");
        }
    }

    #[test]
    fn shards_without_a_leader_stay_and_nodes_are_needed() {
        let shards = BTreeMap::from([(ShardId(0), None), (ShardId(1), Some(NodeId(1)))]);
        assert!(moves(&shards, &[NodeId(1), NodeId(2)]).is_empty());
        assert!(moves(&shards, &[]).is_empty());
    }
}
