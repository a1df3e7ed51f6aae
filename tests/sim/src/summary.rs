//! Coverage counters across all seeds. A run without enough load and faults proves nothing, so it fails.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use throng_protocol::code::Code;

use crate::history::{Answer, Ask, Host, What};
use crate::run::{Asked, Run};

/// The minimum mean of acked sends and changes per seed. A seed has about 215, or 155 under rate limits.
const ACKED_MEAN_MIN: u64 = 180;
/// The minimum mean of crashes per seed.
const CRASHES_MEAN_MIN: u64 = 2;
/// The minimum mean of partitions per seed.
const PARTITIONS_MEAN_MIN: u64 = 1;
/// The minimum mean of leader changes per seed, not counting each shard's first leader.
const LEADER_CHANGES_MEAN_MIN: u64 = 2;

/// The counters of one seed, or their sums over several.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct Counts {
    pub operations: u64,
    /// Acked sends and changes.
    pub acked: u64,
    /// Acks of deduplicated retries.
    pub repeats: u64,
    /// Entries handed to applications.
    pub delivered: u64,
    /// Crashes of core nodes and edges.
    pub crashes: u64,
    /// Partitions, including one-way ones.
    pub partitions: u64,
    /// Elections that gave a shard a different leader.
    pub leader_changes: u64,
    /// Snapshots that replicas installed after the setup.
    pub snapshots: u64,
    /// Purges of Raft logs.
    pub purges: u64,
    /// Successful kicks, mutes and back-end operations.
    pub fences: u64,
    /// Kicks and mutes that were requested while their user had a send or change in flight in that group.
    pub fences_in_flight: u64,
    pub clock_jumps: u64,
    /// Disks that were filled, emptied or restored, and changes of a disk's latency.
    pub disk_faults: u64,
    /// Edges that were far from the core.
    pub far_edges: u64,
    /// Upgrades of the cluster version.
    pub rises: u64,
    /// Core nodes that were removed and added again.
    pub exchanges: u64,
    /// Requests that a rate limit held up until their deadline, or refused at once.
    pub rate_limited: u64,
    /// Acked changes of messages that were sealed before the change was requested.
    pub sealed_changes: u64,
    /// Deduplicated retries of entries that were sealed before the retry was requested.
    pub sealed_retries: u64,
}

impl Counts {
    #[must_use]
    pub fn of(run: &Run) -> Self {
        let mut counts = Self::default();
        let mut leaders = BTreeMap::new();
        for event in run.history.events() {
            match &event.what {
                What::Asked(..) => counts.operations += 1,
                What::Answered(_, Answer::Acked { repeat, .. }) => {
                    counts.acked += 1;
                    counts.repeats += u64::from(*repeat);
                }
                What::Answered(_, Answer::Fenced { .. }) => counts.fences += 1,
                What::Answered(_, Answer::Refused { code, .. }) => {
                    counts.rate_limited += u64::from(*code == Code::RateLimited.number());
                }
                What::Delivered { .. } => counts.delivered += 1,
                What::Crash if !matches!(event.host, Host::Client(_)) => counts.crashes += 1,
                What::Partition { .. } => counts.partitions += 1,
                What::LeaderChanged { shard, node, .. } => {
                    let before = leaders.insert(*shard, *node);
                    counts.leader_changes += u64::from(before.is_some_and(|before| before != *node));
                }
                What::Installed { .. } => counts.snapshots += 1,
                What::Purged { .. } => counts.purges += 1,
                What::Clock { .. } => counts.clock_jumps += 1,
                What::Far { .. } => counts.far_edges += 1,
                What::Raised => counts.rises += 1,
                What::Exchanged => counts.exchanges += 1,
                What::DiskFull(true) | What::DiskSlow { .. } | What::DiskEmptied | What::DiskRestored => {
                    counts.disk_faults += 1
                }
                _ => {}
            }
        }
        counts.fences_in_flight = fences_in_flight(run);
        counts.count_sealed(run);
        counts
    }

    fn count_sealed(&mut self, run: &Run) {
        let mut sealed = BTreeMap::new();
        for event in run.history.events() {
            let (op, channel, target) = match &event.what {
                What::Sealed { channel, upto } => {
                    sealed.insert(channel, upto);
                    continue;
                }
                What::Asked(op, Ask::Send { channel, .. }) => (op, channel, None),
                What::Asked(op, Ask::Change { channel, change, .. }) => {
                    (op, channel, Some(&change.target.seq))
                }
                _ => continue,
            };
            let is_sealed = |seq| sealed.get(channel).is_some_and(|upto| seq <= *upto);
            match run.ops.get(op).and_then(Asked::answer) {
                Some(Answer::Acked {
                    seq, repeat: true, ..
                }) => self.sealed_retries += u64::from(is_sealed(seq)),
                Some(Answer::Acked { .. }) => self.sealed_changes += u64::from(target.is_some_and(is_sealed)),
                _ => {}
            }
        }
    }

    pub fn add(&mut self, other: &Self) {
        for (sum, more) in self.all_mut().into_iter().zip(other.all()) {
            *sum += more;
        }
    }

    fn all(&self) -> [u64; 19] {
        let mut copy = *self;
        copy.all_mut().map(|count| *count)
    }

    fn all_mut(&mut self) -> [&mut u64; 19] {
        [
            &mut self.operations,
            &mut self.acked,
            &mut self.repeats,
            &mut self.delivered,
            &mut self.crashes,
            &mut self.partitions,
            &mut self.leader_changes,
            &mut self.snapshots,
            &mut self.purges,
            &mut self.fences,
            &mut self.fences_in_flight,
            &mut self.clock_jumps,
            &mut self.disk_faults,
            &mut self.far_edges,
            &mut self.rises,
            &mut self.exchanges,
            &mut self.rate_limited,
            &mut self.sealed_changes,
            &mut self.sealed_retries,
        ]
    }

    /// Describes each counter that is too low for `seeds` seeds; empty if the coverage suffices.
    #[must_use]
    pub fn too_little(&self, seeds: u64) -> Vec<String> {
        let means = [
            ("acked sends", self.acked, ACKED_MEAN_MIN),
            ("crashes", self.crashes, CRASHES_MEAN_MIN),
            ("partitions", self.partitions, PARTITIONS_MEAN_MIN),
            ("leader changes", self.leader_changes, LEADER_CHANGES_MEAN_MIN),
        ];
        let mut missing: Vec<String> = means
            .into_iter()
            .filter(|(_, sum, mean)| *sum < mean * seeds)
            .map(|(what, sum, mean)| format!("{sum} {what} in {seeds} seeds, fewer than {mean} per seed"))
            .collect();
        for (what, sum) in [("fence", self.fences_in_flight), ("snapshot", self.snapshots)] {
            if sum == 0 {
                missing.push(format!("no seed had a {what} under load"));
            }
        }
        for (what, sum) in [("change", self.sealed_changes), ("retry", self.sealed_retries)] {
            if sum == 0 {
                missing.push(format!("no seed had a {what} of a sealed message"));
            }
        }
        if self.far_edges == 0 {
            missing.push("no seed had an edge far from the core".to_owned());
        }
        if self.rises == 0 {
            missing.push("no seed raised the cluster version".to_owned());
        }
        if self.rate_limited == 0 {
            missing.push("no seed had a request refused by a rate limit".to_owned());
        }
        missing
    }
}

/// See [`Counts::fences_in_flight`].
fn fences_in_flight(run: &Run) -> u64 {
    let mut sending = BTreeSet::new();
    let mut fences = 0;
    for event in run.history.events() {
        match &event.what {
            What::Asked(op, Ask::Send { .. } | Ask::Change { .. }) => {
                sending.insert(*op);
            }
            What::Answered(op, _) => {
                sending.remove(op);
            }
            What::Asked(_, Ask::Kick { group, user } | Ask::Mute { group, user, .. }) => {
                let hit = sending.iter().filter_map(|op| run.ops.get(op)).any(|asked| {
                    let there = matches!(asked.ask, Ask::Send { channel, .. } | Ask::Change { channel, .. } if channel.group() == *group);
                    there && asked.client.user() == *user
                });
                fences += u64::from(hit);
            }
            _ => {}
        }
    }
    fences
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "operations {}, acks {} ({} repeats), deliveries {}, crashes {}, partitions {}, leader changes {}, \
             snapshots {}, purges {}, fences {} ({} with sends in flight), clock jumps {}, disk faults {}, \
             far edges {}, version upgrades {}, replaced nodes {}, rate-limited requests {}, \
             changes of sealed messages {}, retries of sealed messages {}",
            self.operations,
            self.acked,
            self.repeats,
            self.delivered,
            self.crashes,
            self.partitions,
            self.leader_changes,
            self.snapshots,
            self.purges,
            self.fences,
            self.fences_in_flight,
            self.clock_jumps,
            self.disk_faults,
            self.far_edges,
            self.rises,
            self.exchanges,
            self.rate_limited,
            self.sealed_changes,
            self.sealed_retries,
        )
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::ids::{ClientMessageId, Epoch, Seq, ShardId, Ts};

    use super::*;
    use crate::history::{BodyHash, Channel, Client, Group, History, Op, User};
    use crate::logs::FinalLogs;

    fn lively() -> Run {
        let mut history = History::default();
        let mut at_us = 0;
        let mut push = |host, what| {
            at_us += 1;
            history.push(at_us, host, what);
        };
        let (key, hash) = (ClientMessageId(1), BodyHash(1));
        let channel = Channel(0);
        push(
            Host::Client(Client(1)),
            What::Asked(Op(1), Ask::Send { channel, key, hash }),
        );
        let (group, user) = (Group(0), User(1));
        push(
            Host::Client(Client(0)),
            What::Asked(Op(2), Ask::Kick { group, user }),
        );
        let (epoch, seq, ts, repeat) = (Epoch(1), Seq(1), Ts(1), false);
        push(
            Host::Client(Client(1)),
            What::Answered(
                Op(1),
                Answer::Acked {
                    epoch,
                    seq,
                    ts,
                    repeat,
                },
            ),
        );
        push(
            Host::Client(Client(0)),
            What::Asked(Op(3), Ask::Kick { group, user }),
        );
        for (term, node) in [(1, 1), (2, 1), (3, 2)] {
            let shard = ShardId(9);
            push(Host::Core(node), What::LeaderChanged { shard, term, node });
        }
        push(Host::Core(1), What::Crash);
        push(Host::Client(Client(1)), What::Crash);
        Run::new(history, FinalLogs::default())
    }

    #[test]
    fn the_counters_match_the_history() {
        let counts = Counts::of(&lively());
        assert_eq!((counts.operations, counts.acked, counts.crashes), (3, 1, 1));
        assert_eq!(
            counts.leader_changes, 1,
            "neither the first leader nor a re-election counts"
        );
        assert_eq!(counts.fences_in_flight, 1, "the second kick met no send");
    }

    #[test]
    fn any_counter_below_its_minimum_is_reported() {
        let enough = Counts {
            acked: 2 * ACKED_MEAN_MIN,
            crashes: 4,
            partitions: 2,
            leader_changes: 4,
            snapshots: 1,
            fences_in_flight: 1,
            far_edges: 1,
            rises: 1,
            rate_limited: 1,
            sealed_changes: 1,
            sealed_retries: 1,
            ..Counts::default()
        };
        assert!(enough.too_little(2).is_empty());
        assert_eq!(enough.too_little(3).len(), 4);
        for place in [1, 4, 5, 6, 7, 10, 13, 14, 16, 17, 18] {
            let mut less = enough;
            *less.all_mut()[place] -= 1;
            assert_eq!(less.too_little(2).len(), 1, "{place}");
        }
    }

    #[test]
    fn the_counters_of_seeds_add_up() {
        let one = Counts::of(&lively());
        let mut two = one;
        two.add(&one);
        assert_eq!((two.operations, two.acked, two.fences_in_flight), (6, 2, 2));
    }
}
