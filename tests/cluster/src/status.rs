//! The Raft state of a cluster's replicas, from `throng ctl status`.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use serde::Deserialize;

use crate::ctl::{Ctl, report};
use crate::process::Binary;
use crate::shards::Shard;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
pub struct Replica {
    pub node: u64,
    pub shard: u32,
    /// The leader that this replica knows of.
    pub leader: Option<u64>,
    pub term: u64,
    /// The index of its last log entry.
    pub last_log: u64,
    /// The index of its last applied entry.
    pub applied: u64,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub struct Status {
    /// Nodes that did not respond.
    pub unreachable: Vec<String>,
    /// The replicas of the nodes that responded.
    pub shards: Vec<Replica>,
}

impl Status {
    /// Queries all core nodes.
    pub fn ask(binary: &Binary, cluster: &Path) -> Result<Self> {
        report(&Ctl::new(binary, cluster).tool_output(&["ctl", "status", "--json"])?)
    }

    /// The leader of a shard: of the replicas that claim to lead, the one with the highest term.
    pub fn leader(&self, shard: u32) -> Option<u64> {
        self.lead(shard).map(|(node, _)| node)
    }

    /// Like [`Self::leader`], with the leader's term.
    pub fn lead(&self, shard: u32) -> Option<(u64, u64)> {
        let leads = |replica: &&Replica| replica.shard == shard && replica.leader == Some(replica.node);
        let newest = self
            .shards
            .iter()
            .filter(leads)
            .max_by_key(|replica| replica.term);
        newest.map(|replica| (replica.node, replica.term))
    }

    /// Whether a majority of a shard's voters follow a leader that answered.
    pub fn has_quorum(&self, shard: &Shard) -> bool {
        let leader = self.leader(shard.shard);
        let follows = |replica: &&Replica| {
            replica.shard == shard.shard
                && replica.leader == leader
                && shard.nodes.contains(&(replica.node as usize))
        };
        leader.is_some() && 2 * self.shards.iter().filter(follows).count() > shard.nodes.len()
    }

    /// Whether all nodes responded, all replicas of each shard agree on its leader, and each has applied at least as much as any
    /// replica of its shard had in `before`.
    pub fn has_caught_up(&self, before: &Self) -> bool {
        let follows = |replica: &Replica| {
            let goal = before.shards.iter().filter(|other| other.shard == replica.shard);
            let goal = goal.map(|other| other.applied).max().unwrap_or(0);
            replica.leader.is_some()
                && replica.leader == self.leader(replica.shard)
                && replica.applied >= goal
        };
        self.unreachable.is_empty() && !self.shards.is_empty() && self.shards.iter().all(follows)
    }
}

/// Polls until every shard has a leader, and every replica has applied all that any had at the first poll.
pub fn await_whole(binary: &Binary, cluster: &Path, patience: Duration) -> Result<Status> {
    let deadline = Instant::now() + patience;
    let mut goal: Option<Status> = None;
    loop {
        let status = Status::ask(binary, cluster)?;
        let before = goal.get_or_insert_with(|| status.clone());
        if status.has_caught_up(before) {
            return Ok(status);
        }
        if Instant::now() > deadline {
            bail!("the cluster has not caught up after {patience:?}: {status:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(node: u64, leader: Option<u64>, term: u64, applied: u64) -> Replica {
        Replica {
            node,
            shard: 101,
            leader,
            term,
            last_log: applied,
            applied,
        }
    }

    fn status(shards: Vec<Replica>) -> Status {
        Status {
            unreachable: Vec::new(),
            shards,
        }
    }

    #[test]
    fn the_leader_with_the_highest_term_wins() {
        let deposed = status(vec![
            replica(1, Some(1), 3, 9),
            replica(2, Some(2), 4, 9),
            replica(3, Some(2), 4, 9),
        ]);
        assert_eq!(deposed.leader(101), Some(2));
        assert_eq!(deposed.lead(101), Some((2, 4)));
        assert_eq!(deposed.leader(102), None);
        assert!(!deposed.has_caught_up(&deposed), "node 1 still claims to lead");
    }

    #[test]
    fn a_cluster_has_caught_up_when_all_replicas_reach_the_earlier_maximum() {
        let before = status(vec![replica(1, Some(1), 3, 9), replica(2, Some(1), 3, 4)]);
        assert!(!before.has_caught_up(&before));
        let after = status(vec![replica(1, Some(1), 3, 12), replica(2, Some(1), 3, 9)]);
        assert!(after.has_caught_up(&before));
        let mut away = after;
        away.unreachable.push("core-3".to_owned());
        assert!(!away.has_caught_up(&before));
    }
}
