//! Compares the replicas of each shard entry by entry, in the stores of stopped core nodes.
//!
//! These invariants hold at any time, even right after a crash. Two logs with an entry of the same index and term are identical up to
//! that entry (Raft's log matching property). Entries that both replicas know to be committed are identical. States with the same
//! applied entry are identical, byte for byte.

mod held;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result};
use throng_protocol::ids::ShardId;
use throng_raft_store::heed_store::MAP_AUTO;
use throng_raft_store::inspect::{self, Replica};
use throng_raft_store::store::submit_and_wait;
use throng_raft_store::{Batch, HeedStore, Table};

pub use self::held::ReplicaWrites;

/// The maximum number of violations that are described; a broken log would have thousands.
const NAMED_MAX: usize = 20;

/// The result of [`compare`].
#[derive(Debug, Default)]
pub struct Compared {
    /// Pairs of Raft logs compared.
    pub logs: u64,
    /// Pairs of log entries compared.
    pub entries: u64,
    /// Pairs of states compared, each at the same applied entry.
    pub states: u64,
    /// Entries and states that differ between replicas, and inconsistent replicas.
    pub divergent: u64,
    /// Replicas whose log begins after a snapshot.
    pub purged: u64,
    /// The terms that have log entries, by shard.
    pub terms: BTreeMap<ShardId, BTreeSet<u64>>,
    /// Descriptions of the first violations.
    pub violations: Vec<String>,
}

/// Reads the replicas in each store, in the order of the directories.
pub fn read(dirs: &[impl AsRef<Path>]) -> Result<Vec<Vec<Replica>>> {
    dirs.iter().map(|dir| read_one(dir.as_ref())).collect()
}

fn read_one(dir: &Path) -> Result<Vec<Replica>> {
    let store = HeedStore::open(dir, MAP_AUTO).with_context(|| format!("opening {}", dir.display()))?;
    inspect::replicas(&store).with_context(|| format!("reading {}", dir.display()))
}

/// Makes a replica of a stopped node diverge, by a record with a valid checksum that no log entry has written.
pub async fn diverge(dir: &Path, shard: ShardId) -> Result<()> {
    let store = HeedStore::open(dir, MAP_AUTO)?;
    let replicas = inspect::replicas(&store)?;
    let replica = replicas.iter().find(|replica| replica.shard == shard);
    let (key, record) = replica.context("no such shard")?.framed(&[0xee], b"extra");
    let mut batch = Batch::new();
    batch.put(Table::State, key, record);
    Ok(submit_and_wait(&store, batch).await?)
}

/// Compares the replicas of every shard with each other.
pub fn compare(nodes: &[Vec<Replica>]) -> Compared {
    let mut compared = Compared::default();
    let mut shards: BTreeMap<ShardId, Vec<(usize, &Replica)>> = BTreeMap::new();
    for (place, replicas) in nodes.iter().enumerate() {
        for replica in replicas {
            compared.alone(place + 1, replica);
            shards
                .entry(replica.shard)
                .or_default()
                .push((place + 1, replica));
        }
    }
    for replicas in shards.values() {
        for (place, one) in replicas.iter().enumerate() {
            for other in &replicas[place + 1..] {
                compared.pair(*one, *other);
            }
        }
    }
    compared
}

impl Compared {
    fn differs(&mut self, text: String) {
        self.divergent += 1;
        if self.violations.len() < NAMED_MAX {
            self.violations.push(text);
        }
    }

    fn alone(&mut self, node: usize, replica: &Replica) {
        if let Err(broken) = replica.check() {
            self.differs(format!("node {node}: {broken}"));
        }
        self.purged += u64::from(replica.purged.is_some());
        let terms = self.terms.entry(replica.shard).or_default();
        terms.extend(replica.log.iter().map(|entry| entry.at.term));
    }

    fn pair(&mut self, (a, one): (usize, &Replica), (b, other): (usize, &Replica)) {
        let shard = one.shard;
        self.logs += 1;
        let first = |replica: &Replica| replica.log.first().map(|entry| entry.at.index);
        let both = first(one).max(first(other)).unwrap_or(u64::MAX);
        let committed = one.committed.min(other.committed).map_or(0, |at| at.index);
        // Walk backwards to the last entry that is committed or has the same term in both logs. It and all earlier ones must be equal.
        let mut same_before = false;
        let last = one.log.last().map_or(0, |entry| entry.at.index);
        for index in (both..=last).rev() {
            let (Some(left), Some(right)) = (one.entry(index), other.entry(index)) else {
                continue;
            };
            self.entries += 1;
            same_before |= left.at == right.at || index <= committed;
            if same_before && left != right {
                self.differs(format!(
                    "shard {shard}, index {index}: node {a} has {left:?}, node {b} has {right:?}"
                ));
            }
        }
        if one.applied == other.applied && one.applied.is_some() {
            self.states += 1;
            if one.state != other.state {
                let applied = one.applied.map_or_else(String::new, |at| at.to_string());
                self.differs(format!(
                    "shard {shard}: the states of nodes {a} and {b} at {applied} differ"
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use throng_raft_store::inspect::{EntryKind, LogEntry, LogPosition};

    use super::*;

    fn entry(index: u64, term: u64, payload: &'static str) -> LogEntry {
        LogEntry {
            at: LogPosition { term, index },
            kind: EntryKind::Command,
            payload: Bytes::from_static(payload.as_bytes()),
        }
    }

    fn replica(log: Vec<LogEntry>, committed: u64) -> Replica {
        let at = log.iter().map(|entry| entry.at).find(|at| at.index == committed);
        Replica {
            shard: ShardId(101),
            vote: Some(inspect::PersistedVote {
                term: 9,
                node: 1,
                committed: true,
            }),
            committed: at,
            purged: None,
            applied: None,
            generation: 0,
            log,
            state: Vec::new(),
        }
    }

    fn divergent(one: Replica, other: Replica) -> (u64, Vec<String>) {
        let compared = compare(&[vec![one], vec![other]]);
        assert_eq!(compared.logs, 1);
        (compared.divergent, compared.violations)
    }

    #[test]
    fn a_shorter_log_or_an_uncommitted_tail_of_an_old_term_is_no_divergence() {
        let long = || replica(vec![entry(1, 1, "a"), entry(2, 1, "b"), entry(3, 3, "c")], 2);
        assert_eq!(divergent(long(), long()).0, 0);
        assert_eq!(divergent(long(), replica(vec![entry(1, 1, "a")], 1)).0, 0);
        let stale = replica(vec![entry(1, 1, "a"), entry(2, 1, "b"), entry(3, 2, "x")], 2);
        assert_eq!(divergent(long(), stale).0, 0);
    }

    #[test]
    fn different_payloads_at_the_same_index_and_term_are_detected() {
        let one = replica(vec![entry(1, 1, "a"), entry(2, 1, "b")], 1);
        let other = replica(vec![entry(1, 1, "a"), entry(2, 1, "x")], 1);
        let (count, named) = divergent(one, other);
        assert_eq!(count, 1);
        assert!(named[0].contains("shard 101, index 2"), "{named:?}");
    }

    #[test]
    fn a_difference_before_a_matching_entry_is_detected() {
        let one = replica(vec![entry(1, 1, "a"), entry(2, 1, "b"), entry(3, 3, "c")], 1);
        let other = replica(vec![entry(1, 1, "a"), entry(2, 2, "b"), entry(3, 3, "c")], 1);
        assert_eq!(divergent(one, other).0, 1);
    }

    #[test]
    fn committed_entries_and_states_at_the_same_applied_index_must_match() {
        let one = replica(vec![entry(1, 1, "a"), entry(2, 1, "b")], 2);
        let other = replica(vec![entry(1, 1, "a"), entry(2, 2, "x")], 2);
        assert_eq!(divergent(one.clone(), other).0, 1);

        let (mut left, mut right) = (one.clone(), one);
        (left.applied, right.applied) = (left.committed, right.committed);
        left.state
            .push((Bytes::from_static(b"k"), Bytes::from_static(b"v")));
        assert_eq!(divergent(left.clone(), right.clone()).0, 1);
        right.applied = right.log.first().map(|entry| entry.at);
        assert_eq!(divergent(left, right).0, 0);
    }
}
