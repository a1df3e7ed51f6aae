//! The shards and nodes that a round loses, and the moves after which no other shard loses its quorum.

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use throng_protocol::placement::{META_SHARD, SHARDS_PER_PLANE_MAX};

use self::Source::{Backup, Replica};
use crate::deployment::SHARDS_PER_PLANE;
use crate::shards::Shard;

pub const NODES: usize = 6;

/// In the order of their shard ids.
pub const PLANES: [&str; 3] = ["management", "message", "session"];

/// The source of the lost shard of each of [`PLANES`], by round. The first three rounds have every plane and a backup.
const SCHEDULE: [[Option<Source>; 3]; 6] = [
    [None, Some(Replica), None],
    [Some(Replica), None, None],
    [None, Some(Backup), Some(Replica)],
    [None, None, Some(Replica)],
    [Some(Replica), Some(Replica), Some(Replica)],
    [Some(Backup), None, Some(Backup)],
];

/// The origin of a recovered shard's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Two replicas are lost.
    Replica,
    /// All three are lost.
    Backup,
}

#[derive(Debug, Clone)]
pub struct Plan {
    /// From 1.
    pub round: usize,
    /// The index within its plane of each lost shard.
    pub index: u32,
    /// The nodes that lose their disks.
    pub victims: Vec<usize>,
    /// The shard, source and target of each move before the loss.
    pub moves: Vec<(u32, usize, usize)>,
}

impl Plan {
    /// Chooses among the victims that leave the meta shard a quorum and need the fewest moves.
    pub fn choose(round: usize, shards: &[Shard], random: &mut StdRng) -> Result<Self> {
        let index = random.random_range(0..SHARDS_PER_PLANE);
        let subsets = (0..1_usize << NODES).map(|bits| Self {
            round,
            index,
            victims: (1..=NODES).filter(|node| bits >> (node - 1) & 1 == 1).collect(),
            moves: Vec::new(),
        });
        let subsets = subsets.filter(|plan| plan.victims.len() == 2 + usize::from(plan.uses_backup()));
        let mut plans: Vec<Self> = subsets.filter_map(|plan| plan.arranged(shards)).collect();
        plans.shuffle(random);
        let fewest = plans.into_iter().min_by_key(|plan| plan.moves.len());
        fewest.with_context(|| format!("any loss costs the meta shard its quorum: {shards:?}"))
    }

    fn arranged(mut self, shards: &[Shard]) -> Option<Self> {
        for shard in shards {
            let select = |is_victim: bool, holds: bool| -> Vec<usize> {
                let is_such = |node: &usize| {
                    (self.victims.contains(node), shard.nodes.contains(node)) == (is_victim, holds)
                };
                (1..=NODES).filter(is_such).collect()
            };
            let lost = select(true, true).len();
            let wanted = match self.source_of(shard.shard) {
                Some(Backup) => 3,
                Some(Replica) => 2,
                None if shard.shard != META_SHARD.0 => lost.min(1),
                None if 2 * lost < shard.nodes.len() => lost,
                None => return None,
            };
            let moves = select(lost > wanted, true)
                .into_iter()
                .zip(select(lost < wanted, false));
            let moves = moves.take(lost.abs_diff(wanted));
            self.moves.extend(moves.map(|(from, to)| (shard.shard, from, to)));
        }
        Some(self)
    }

    /// The plane, id and source of each lost shard.
    pub fn targets(&self) -> Vec<(&'static str, u32, Source)> {
        let ids = (0..).map(|plane| plane * SHARDS_PER_PLANE_MAX + self.management());
        let sources = SCHEDULE[(self.round - 1) % SCHEDULE.len()];
        let all = PLANES.into_iter().zip(ids).zip(sources);
        all.filter_map(|((plane, id), source)| Some((plane, id, source?)))
            .collect()
    }

    /// The management shard with the round's index, whether or not it is lost.
    pub fn management(&self) -> u32 {
        self.index + 1
    }

    /// Likewise the message shard.
    pub fn message(&self) -> u32 {
        SHARDS_PER_PLANE_MAX + self.management()
    }

    /// `None` if the shard keeps its quorum.
    pub fn source_of(&self, shard: u32) -> Option<Source> {
        let target = self.targets().into_iter().find(|(_, id, _)| *id == shard);
        target.map(|(.., source)| source)
    }

    pub fn uses_backup(&self) -> bool {
        self.targets().iter().any(|(.., source)| *source == Backup)
    }

    /// The victims that return with their old disks: in turn all, which are a quorum of the old members, and one.
    pub fn returning(&self) -> &[usize] {
        // Each cycle of the schedule swaps the turns, so that every kind of round gets both.
        match (self.round + (self.round - 1) / SCHEDULE.len()) % 2 {
            1 => &self.victims,
            _ => &self.victims[..1],
        }
    }

    /// The arguments of `throng ctl` that recover the shards without the `named` nodes. Every other round selects them with `all`.
    pub fn command(&self, named: &[usize], backup: &Path) -> Vec<String> {
        let ids: Vec<String> = self.targets().iter().map(|(_, id, _)| id.to_string()).collect();
        let shards = if self.round % 2 == 1 {
            &ids.join(",")
        } else {
            "all"
        };
        let named: Vec<String> = named.iter().map(ToString::to_string).collect();
        let mut args = ["recover", "--json", "--shard", shards, "--lost", &named.join(",")]
            .map(String::from)
            .to_vec();
        args.extend(self.uses_backup().then(|| format!("--from={}", backup.display())));
        args
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "nodes {:?} lose", self.victims)?;
        let mut targets = self.targets().into_iter();
        targets.try_for_each(|(plane, id, source)| write!(f, " [{plane} shard {id}, source {source:?}]"))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::seq::IteratorRandom;

    use super::*;

    #[test]
    fn from_any_placement_exactly_the_scheduled_shards_lose_their_quorum() {
        for seed in 0..120 {
            let mut random = StdRng::seed_from_u64(seed);
            let mut shards = [0, 1, 2, 101, 102, 201, 202].map(|shard| Shard {
                shard,
                nodes: (1..=NODES).sample(&mut random, if shard == 0 { 5 } else { 3 }),
                voters: Vec::new(),
                leader: None,
            });
            let plan = Plan::choose(seed as usize + 1, &shards, &mut random).unwrap();
            for shard in &mut shards {
                for (_, from, to) in plan.moves.iter().filter(|(id, ..)| *id == shard.shard) {
                    assert!(
                        shard.nodes.contains(from) && !shard.nodes.contains(to),
                        "seed {seed}"
                    );
                    shard.nodes.retain(|node| node != from);
                    shard.nodes.push(*to);
                }
                let source = match shard
                    .nodes
                    .iter()
                    .filter(|node| !plan.victims.contains(node))
                    .count()
                {
                    0 => Some(Backup),
                    left => (2 * left < shard.nodes.len()).then_some(Replica),
                };
                assert_eq!(
                    source,
                    plan.source_of(shard.shard),
                    "seed {seed}: {shard:?}, {plan}"
                );
            }
        }
    }
}
