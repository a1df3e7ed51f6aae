//! Faults that are aimed at the nodes of a change.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::META_SHARD;

use super::operator::Move;
use super::{MS, World, place};
use crate::net::Us;
use crate::simulation::WINDOW;

/// From a request to its fault: about as long as a move takes, with the deletion of the old replica.
const DELAY_MAX: Us = 2_000 * MS;
/// The membership entries of a move: the learner, the joint configuration and the final one.
const ENTRIES: RangeInclusive<u32> = 1..=3;
const DURATION: RangeInclusive<Us> = 50 * MS..=2_500 * MS;
const SLOW_SYNC_MS: RangeInclusive<u64> = 20..=700;

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    Crash,
    /// Source, target and both leaders crash together.
    CrashAll,
    Partition,
    FullTarget,
    SlowDisk,
    EmptiedDisk,
}

impl World {
    /// Injects a fault at a random point of a change, and ends it.
    pub(super) fn disturb(&mut self, step: Move, fault: Fault) {
        self.run_into_change(step.shard);
        let node = self.victim(step);
        tracing::debug!("{} us: {fault:?}, aimed at node {node}", self.stage.now);
        match fault {
            Fault::Crash => self.crash(node),
            Fault::CrashAll => self.involved(step).into_iter().for_each(|node| self.crash(node)),
            Fault::Partition => {
                let (side, is_one_way) = ([node, self.victim(step)], self.random.random_bool(0.3));
                self.isolate(&side, is_one_way);
            }
            Fault::FullTarget => self.core(step.to).disk.set_full(true),
            Fault::SlowDisk => {
                let delay = Duration::from_millis(self.random.random_range(SLOW_SYNC_MS));
                self.core(node).disk.set_slow(delay);
            }
            Fault::EmptiedDisk => self.stage.empty_core(place(node), self.random.random()),
        }
        self.run_between(DURATION);
        self.heal();
    }

    /// Any fault that loses no disk.
    pub(super) fn transient_fault(&mut self) -> Fault {
        let all = [
            Fault::Crash,
            Fault::CrashAll,
            Fault::Partition,
            Fault::FullTarget,
            Fault::SlowDisk,
        ];
        all[self.random.random_range(0..all.len())]
    }

    /// Runs to a random point of a change that was just requested. Half of the points closely follow a membership entry.
    pub(super) fn run_into_change(&mut self, shard: ShardId) {
        if self.random.random() {
            let longest = DELAY_MAX >> self.random.random_range(0..3_u32);
            self.run_between(0..=longest);
        } else {
            let deadline = self.stage.now + DELAY_MAX;
            for _ in 0..self.random.random_range(ENTRIES) {
                let before = self.last_membership(shard);
                while self.last_membership(shard) <= before && self.stage.now < deadline {
                    self.run_for(WINDOW);
                }
            }
            self.run_between(0..=3 * WINDOW);
        }
        // A crash would hide a commit that only its node knows.
        self.observe();
    }

    /// The source, the target, the shard's leader or the meta leader.
    pub(super) fn victim(&mut self, step: Move) -> NodeId {
        *self.involved(step).choose(&mut self.random).unwrap_or(&step.to)
    }

    /// Kills a node's process, whose unsynced writes then survive, or cuts its power.
    pub(super) fn crash(&mut self, node: NodeId) {
        if self.random.random() {
            self.core(node).disk.crash_keeping(usize::MAX);
        }
        self.stage.crash_core(place(node));
    }

    /// Cuts some nodes off from the other core nodes. Edges and the operator still reach them.
    pub(super) fn isolate(&self, side: &[NodeId], is_one_way: bool) {
        for other in self.nodes().into_iter().filter(|node| !side.contains(node)) {
            for node in side {
                let (inside, outside) = (self.core(*node).host.id, self.core(other).host.id);
                self.stage.net.set(|net| {
                    net.cut(outside, inside);
                    if !is_one_way {
                        net.cut(inside, outside);
                    }
                });
            }
        }
    }

    /// Ends all faults.
    pub(super) fn heal(&mut self) {
        tracing::debug!("{} us: all faults end", self.stage.now);
        self.stage.heal();
        for node in self.nodes() {
            self.core(node).disk.set_full(false);
            self.core(node).disk.set_slow(Duration::ZERO);
            self.stage.start_core(place(node));
        }
        self.stage.restart_stopped();
    }

    /// The index of the last membership entry on the disks of a shard's voters.
    fn last_membership(&self, shard: ShardId) -> Option<u64> {
        let disks = self
            .voters(shard)
            .into_iter()
            .map(|node| self.core(node).disk.durable());
        let entries = disks.flat_map(|disk| disk.memberships().into_keys());
        entries
            .filter(|(id, _)| *id == shard)
            .map(|(_, index)| index)
            .max()
    }

    fn involved(&self, step: Move) -> Vec<NodeId> {
        let leaders = [step.shard, META_SHARD]
            .into_iter()
            .filter_map(|shard| self.leader(shard));
        leaders.chain([step.from, step.to]).collect()
    }
}
