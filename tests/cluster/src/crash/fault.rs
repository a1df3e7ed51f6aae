//! The kinds of fault, and their order in a run as a function of the seed.

use std::str::FromStr;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fault {
    /// SIGKILL of one core node.
    KillOne,
    /// SIGKILL of two core nodes in quick succession.
    KillTwo,
    /// SIGKILL of all three core nodes.
    KillAll,
    /// SIGKILL of a node, and again during its startup.
    KillStarting,
    /// SIGKILL of a node, and again while it catches up on more entries than the logs retain.
    KillCatchingUp,
    /// SIGSTOP of a leader for longer than an election takes.
    Pause,
    /// A leader is partitioned from the other core nodes, and sometimes from the edges.
    Partition,
    /// An asymmetric partition: all packets either to or from a leader are dropped.
    OneWay,
    /// Packets are dropped, duplicated, delayed and reordered, and then a node is killed.
    Rough,
    /// A leader's fsync blocks; it is then killed and restarted at once.
    HeldDisk,
    /// A node restarts with a wiped store. As soon as all nodes report ready, a random one is killed.
    EmptyDisk,
    /// Two nodes restart with wiped stores, and one of them gets its old store back later.
    EmptyTwo,
    /// A node restarts with one flipped bit in its store. As soon as all nodes report ready, a random one is killed.
    FlippedBit,
    /// A node starts on an older copy of its own data directory; it must resync by itself, and not be ready before.
    StaleDisk,
    /// A node starts on the data directory of another cluster with the same name and CA; it must refuse it and keep it.
    ForeignDisk,
}

impl Fault {
    pub const ALL: [Self; 15] = [
        Self::KillOne,
        Self::KillTwo,
        Self::KillAll,
        Self::KillStarting,
        Self::KillCatchingUp,
        Self::Pause,
        Self::Partition,
        Self::OneWay,
        Self::Rough,
        Self::HeldDisk,
        Self::EmptyDisk,
        Self::EmptyTwo,
        Self::FlippedBit,
        Self::StaleDisk,
        Self::ForeignDisk,
    ];

    /// The name on the command line and in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::KillOne => "kill-one",
            Self::KillTwo => "kill-two",
            Self::KillAll => "kill-all",
            Self::KillStarting => "kill-starting",
            Self::KillCatchingUp => "kill-catching-up",
            Self::Pause => "pause",
            Self::Partition => "partition",
            Self::OneWay => "one-way",
            Self::Rough => "rough",
            Self::HeldDisk => "held-disk",
            Self::EmptyDisk => "empty-disk",
            Self::EmptyTwo => "empty-two",
            Self::FlippedBit => "flipped-bit",
            Self::StaleDisk => "stale-disk",
            Self::ForeignDisk => "foreign-disk",
        }
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|fault| fault.name() == text);
        found.ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            format!("`{text}` is none of {names}")
        })
    }
}

/// The fault of each round: repeated shuffles of `kinds`, so that their counts differ by at most one.
pub fn plan(kinds: &[Fault], rounds: usize, seed: u64) -> Vec<Fault> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut plan = Vec::with_capacity(rounds);
    while plan.len() < rounds && !kinds.is_empty() {
        let mut turn = kinds.to_vec();
        turn.shuffle(&mut random);
        plan.extend(turn);
    }
    plan.truncate(rounds);
    plan
}

/// The random generator of a round, which is independent of how many numbers earlier rounds drew.
pub fn of_round(seed: u64, round: usize) -> StdRng {
    StdRng::seed_from_u64(StdRng::seed_from_u64(seed ^ (round as u64) << 32).random())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_faults_occur_equally_often_in_a_seeded_order() {
        let plan_of = |seed| plan(&Fault::ALL, 3 * Fault::ALL.len(), seed);
        for kind in Fault::ALL {
            assert_eq!(
                plan_of(1).iter().filter(|fault| **fault == kind).count(),
                3,
                "{kind:?}"
            );
        }
        assert_eq!(plan_of(1), plan_of(1));
        assert_ne!(plan_of(1), plan_of(2));
        assert_eq!(plan(&[Fault::Pause], 3, 1), [Fault::Pause; 3]);
        assert!(plan(&[], 3, 1).is_empty());
    }

    #[test]
    fn names_round_trip() {
        for kind in Fault::ALL {
            assert_eq!(kind.name().parse(), Ok(kind));
        }
        assert!("none".parse::<Fault>().is_err());
    }
}
