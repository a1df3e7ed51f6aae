//! Grey failures that last: in some seeds, one of them replaces the mix of short faults. Each leaves a healthy, connected quorum that every
//! edge can reach, so the invariant `progress` expects service to resume while the fault is still there.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::history::{Host as Where, What};
use crate::net::{HostId, Us};
use crate::simulation::Simulation;
use crate::{cluster, rng};

/// The fsync latency of a disk that hangs: longer than any run.
pub(crate) const HUNG_MS: u64 = 3_600_000;

/// The time from the start of the workload to the fault.
const ONSET: RangeInclusive<Us> = 500_000..=2_000_000;
/// The fsync latency of slow survivors. A send that waits for a few of them still meets its client's deadline.
const SLOW_MS: RangeInclusive<u64> = 350..=450;
/// The time after which a new send must meet its deadline. It has to be short: a leader that never steps down still loses its
/// connections, and with them its shards, after seven seconds.
const RECOVERY_MS: u64 = 3_000;

/// Whether a seed has a lasting fault. None of these has rate limits or a far region: with either, a burst of sends can outlast its
/// client's deadline without any fault.
pub(crate) fn applies_to(seed: u64) -> bool {
    seed % 5 == 2
}

/// The lasting fault of a seed.
#[derive(Debug)]
pub(crate) struct GreyFault {
    random: StdRng,
    onset: Option<Us>,
}

impl GreyFault {
    pub fn new(seed: u64, now: Us) -> Self {
        let mut random = rng::stream(seed, "grey");
        let onset = Some(now + random.random_range(ONSET));
        Self { random, onset }
    }

    /// Starts the fault when it is due. Its victim leads a shard.
    pub fn due(&mut self, simulation: &mut Simulation) {
        if self.onset.take_if(|onset| *onset <= simulation.now).is_none() {
            return;
        }
        let (random, cores) = (&mut self.random, simulation.cores.len());
        let shards: Vec<_> = simulation.cores[0].progress();
        let leader = shards
            .choose(random)
            .and_then(|shard| cluster::leader(&simulation.cores, shard.shard));
        let victim = leader.map_or(0, |id| usize::from(id) - 1);
        let peers: Vec<usize> = (0..cores).filter(|place| *place != victim).collect();
        let mut recovery_ms = RECOVERY_MS;
        match random.random_range(0..6) {
            0 => slow_disk(simulation, victim, HUNG_MS),
            1 => {
                let ms = random.random_range(SLOW_MS);
                let slow = &peers[..random.random_range(1..=peers.len())];
                slow.iter().for_each(|place| slow_disk(simulation, *place, ms));
                simulation.crash_core(victim);
                recovery_ms += 10 * ms;
            }
            2 => cut(simulation, random, victim, &peers),
            3 => {
                let all = (0..cores + simulation.edges.len()).filter(|place| *place != victim);
                cut(simulation, random, victim, &Vec::from_iter(all));
            }
            4 => {
                let peer = peers[random.random_range(0..peers.len())];
                cut(simulation, random, victim, &[peer]);
            }
            _ => {
                let edge = cores + random.random_range(0..simulation.edges.len());
                cut(simulation, random, victim, &[edge]);
            }
        }
        simulation.record(Where::World, What::HealthyQuorum { recovery_ms });
    }

    pub fn stop(simulation: &mut Simulation) {
        simulation.net.set(|net| net.heal());
        for place in 0..simulation.cores.len() {
            simulation.cores[place].disk.set_slow(Duration::ZERO);
            simulation.start_core(place);
        }
        simulation.record(Where::World, What::Heal);
    }
}

/// Adds this latency to the fsyncs of a core node; 0 ends the fault.
pub(crate) fn slow_disk(simulation: &Simulation, place: usize, ms: u64) {
    let core = &simulation.cores[place];
    core.disk.set_slow(Duration::from_millis(ms));
    simulation.record(Where::Core(core.id), What::DiskSlow { ms });
}

/// Cuts the paths between a node and some others: to it, from it, or both. Places count core nodes and then edges.
pub(crate) fn cut(simulation: &Simulation, random: &mut StdRng, node: usize, others: &[usize]) {
    let (inward, outward) = [(true, false), (false, true), (true, true)][random.random_range(0..3)];
    for &other in others {
        let ways = [(inward, other, node), (outward, node, other)];
        for (_, from, to) in ways.into_iter().filter(|(is_cut, ..)| *is_cut) {
            simulation.net.set(|net| net.cut(HostId(from), HostId(to)));
            let (from, to) = (simulation.place_of(from), simulation.place_of(to));
            simulation.record(Where::World, What::Cut { from, to });
        }
    }
}
