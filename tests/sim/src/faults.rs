//! Fault injection: the seed schedules each fault and its recovery.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use crate::history::{Host as Where, What};
use crate::net::{Far, HostId, Us};
use crate::simulation::Simulation;
use crate::stale::{self, StaleDisks};
use crate::{grey, rng};

/// The time between the starts of two consecutive faults.
const PAUSE: std::ops::RangeInclusive<Us> = 150_000..=1_100_000;
/// The downtime of a process: as short as a supervisor's restart, or long enough for its peers to elect a leader and sometimes to drop
/// their links to it.
const DOWN: std::ops::RangeInclusive<Us> = 50_000..=2_500_000;
/// The duration of a partition.
const APART: std::ops::RangeInclusive<Us> = 200_000..=2_500_000;
/// The duration of heavy packet loss and delay.
const ROUGH: std::ops::RangeInclusive<Us> = 200_000..=2_000_000;
/// How long a disk is slow or full.
const DISK: std::ops::RangeInclusive<Us> = 300_000..=2_000_000;
/// The extra fsync latency of a slow disk, in milliseconds.
const SLOW_MS: std::ops::RangeInclusive<u64> = 20..=700;
/// How long a disk hangs. The range includes the time after which its node gives up its leaderships.
const HUNG: std::ops::RangeInclusive<Us> = 500_000..=4_000_000;
/// The offset of a wall clock after a jump, in milliseconds. The range includes offsets that make a leader step down, which it does
/// when its clock is more than half a second ahead of the majority's.
const JUMP_MS: std::ops::RangeInclusive<i64> = -2_000..=2_000;
/// The days by which a clock leaps forward or back, which exceed the maximum age of a retry.
const LEAP_DAYS: std::ops::RangeInclusive<i64> = 3..=9;
/// How long a clock stays off by [`LEAP_DAYS`].
const LEAPT: std::ops::RangeInclusive<Us> = 200_000..=3_000_000;
/// Clock drift in parts per million. Real clocks drift by 100 to 200, and those of virtual machines by more.
const DRIFT_PPM: std::ops::RangeInclusive<i64> = -3_000..=3_000;

/// One in this many emptied nodes is removed and added again by an operator.
const EXCHANGED_ONE_IN: u64 = 2;

/// The share of seeds in which an edge is far from the core.
const FAR_SEEDS: f64 = 0.3;
/// The minimum one-way delay to the far region.
const FAR_DELAY: std::ops::RangeInclusive<Us> = 40_000..=130_000;
const FAR_JITTER: std::ops::RangeInclusive<Us> = 0..=30_000;
/// The extra packet loss to and from the far region, in parts per million.
const FAR_LOST_PPM: std::ops::RangeInclusive<u32> = 0..=20_000;

/// The share of seeds whose core nodes have a finite service rate.
const THROTTLED_SEEDS: f64 = 0.25;
/// Such a node's time per request, in milliseconds.
const SERVICE_MS: std::ops::RangeInclusive<u64> = 1..=8;

/// The fault schedule of a run.
#[derive(Debug)]
pub struct Faults {
    random: StdRng,
    next: Us,
    ends: Vec<(Us, End)>,
    /// Whether a disk is still to be emptied. That happens as soon as the rule for discarding a store allows it.
    empties: bool,
    stale_disks: StaleDisks,
}

/// The recovery from a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    StartCore(usize),
    StartEdge(usize),
    Heal,
    Calm,
    /// The disk's latency returns to normal.
    Quick(usize),
    /// The disk has free space again, and the node is restarted if it has failed.
    Room(usize),
    /// The clock's leap is undone.
    ClockBack(usize),
}

impl Faults {
    /// Creates the schedule of a seed. The first fault comes soon after `now`.
    pub fn new(seed: u64, now: Us) -> Self {
        let mut random = rng::stream(seed, "faults");
        let next = now + random.random_range(PAUSE) * 2;
        Self {
            random,
            next,
            ends: Vec::new(),
            empties: false,
            stale_disks: StaleDisks::new(seed, now),
        }
    }

    /// Chooses the seed's clock errors and baseline network conditions.
    pub fn dress(seed: u64, simulation: &mut Simulation) {
        let mut random = rng::stream(seed, "dress");
        let calm = random.random_bool(0.25);
        simulation.net.set(|net| {
            net.jitter = random.random_range(0..=12_000);
            if !calm {
                net.lost_ppm = random.random_range(0..=10_000);
                net.doubled_ppm = random.random_range(0..=10_000);
                net.held_up_ppm = random.random_range(0..=40_000);
                net.held_up_max = random.random_range(10_000..=80_000);
            }
        });
        for host in simulation.hosts_mut() {
            host.wrong_ms = random.random_range(-150..=150);
            host.fast_ppm = random.random_range(-200..=200);
        }
    }

    /// In some seeds, moves one edge and about half of the clients to a region far from the core. Clients still use either edge, so some of
    /// their connections cross regions.
    pub fn send_away(seed: u64, simulation: &mut Simulation) {
        let mut random = rng::stream(seed, "far");
        if !random.random_bool(FAR_SEEDS) {
            return;
        }
        let edge = simulation.edges.choose(&mut random).map(|edge| edge.host.id);
        let mut hosts: BTreeSet<HostId> = edge.into_iter().collect();
        let clients = simulation.devices.iter().map(|device| device.host.id);
        hosts.extend(clients.filter(|_| random.random_bool(0.5)));
        let far = Far {
            hosts,
            delay: random.random_range(FAR_DELAY),
            jitter: random.random_range(FAR_JITTER),
            lost_ppm: random.random_range(FAR_LOST_PPM),
        };
        simulation.net.set(|net| net.far = Some(far));
    }

    /// In some seeds, gives each core node a finite service rate for the rest of the run.
    pub(crate) fn throttle(seed: u64, simulation: &Simulation) {
        let mut random = rng::stream(seed, "throttle");
        if random.random_bool(THROTTLED_SEEDS) {
            for core in &simulation.cores {
                let service_ms = random.random_range(SERVICE_MS);
                core.cpu.set_service_ms(service_ms);
                simulation.record(Where::Core(core.id), What::Throttled { service_ms });
            }
        }
    }

    /// Starts and ends the faults that are due.
    pub fn due(&mut self, simulation: &mut Simulation) {
        let now = simulation.now;
        while let Some(place) = self.ends.iter().position(|(at, _)| *at <= now) {
            let (_, end) = self.ends.remove(place);
            Self::end(simulation, end);
        }
        if now >= self.next {
            self.next = now + self.random.random_range(PAUSE);
            self.begin(simulation);
        }
        if self.empties {
            self.empty_disk(simulation);
        }
        if let Some(place) = self.stale_disks.due(simulation) {
            self.later(simulation, stale::DOWN, End::StartCore(place));
        }
    }

    /// Ends all faults, and restarts failed nodes.
    pub fn stop(&mut self, simulation: &mut Simulation) {
        for (_, end) in std::mem::take(&mut self.ends) {
            Self::end(simulation, end);
        }
        Self::end(simulation, End::Heal);
        simulation.restart_stopped();
    }

    fn begin(&mut self, simulation: &mut Simulation) {
        match self.random.random_range(0..100) {
            0..22 => self.crash_core(simulation),
            22..28 => self.crash_several(simulation),
            28..42 => self.crash_edge(simulation),
            42..55 => self.part(simulation),
            55..60 => self.cut_one_path(simulation),
            60..70 => self.rough(simulation),
            70..77 => self.slow_disk(simulation, SLOW_MS, DISK),
            77..80 => self.slow_disk(simulation, grey::HUNG_MS..=grey::HUNG_MS, HUNG),
            80..86 => self.full_disk(simulation),
            86..90 => self.jump(simulation),
            90..92 => self.leap(simulation),
            92..96 => self.drift(simulation),
            _ => self.empties = true,
        }
    }

    fn later(&mut self, simulation: &Simulation, after: std::ops::RangeInclusive<Us>, end: End) {
        let at = simulation.now + self.random.random_range(after);
        self.ends.push((at, end));
    }

    fn one_core(&mut self, simulation: &Simulation) -> Option<usize> {
        let up: Vec<usize> = (0..simulation.cores.len())
            .filter(|place| simulation.cores[*place].host.is_up())
            .collect();
        up.choose(&mut self.random).copied()
    }

    fn crash_core(&mut self, simulation: &mut Simulation) {
        // Prefer leaders, whose crashes cause failovers.
        let leaders: Vec<usize> = (0..simulation.cores.len())
            .filter(|place| {
                let progress = simulation.cores[*place].progress();
                progress.iter().any(|progress| progress.leads.is_some())
            })
            .collect();
        let place = if self.random.random_bool(0.6) {
            leaders.choose(&mut self.random).copied()
        } else {
            self.one_core(simulation)
        };
        if let Some(place) = place {
            simulation.crash_core(place);
            self.later(simulation, DOWN, End::StartCore(place));
        }
    }

    fn crash_several(&mut self, simulation: &mut Simulation) {
        let all = self.random.random_bool(0.3);
        for place in 0..simulation.cores.len() {
            if simulation.cores[place].host.is_up() && (all || self.random.random_bool(0.6)) {
                simulation.crash_core(place);
                self.later(simulation, DOWN, End::StartCore(place));
            }
        }
    }

    fn empty_disk(&mut self, simulation: &mut Simulation) {
        let candidates = simulation.may_discard_store();
        if let Some(&place) = candidates.choose(&mut self.random) {
            self.empties = false;
            let seed: u64 = self.random.random();
            if seed.is_multiple_of(EXCHANGED_ONE_IN) {
                // The node is restarted once the operator has removed it.
                return simulation.exchange_core(place, seed);
            }
            simulation.empty_core(place, seed);
            self.later(simulation, DOWN, End::StartCore(place));
        }
    }

    fn crash_edge(&mut self, simulation: &mut Simulation) {
        let place = self.random.random_range(0..simulation.edges.len());
        if simulation.edges[place].host.is_up() {
            simulation.crash_edge(place);
            self.later(simulation, DOWN, End::StartEdge(place));
        }
    }

    /// Partitions some core nodes and edges from the others, in one direction or both. The links of clients are not cut.
    fn part(&mut self, simulation: &mut Simulation) {
        let nodes = simulation.cores.len() + simulation.edges.len();
        let one_way = self.random.random_bool(0.35);
        let lone = self.random.random_range(0..nodes);
        let wide = self.random.random_bool(0.4);
        let side: Vec<bool> = (0..nodes)
            .map(|node| node == lone || (wide && self.random.random_bool(0.4)))
            .collect();
        let inward = self.random.random_bool(0.5);
        simulation.net.set(|net| {
            for (from, apart) in side.iter().enumerate() {
                for (to, other) in side.iter().enumerate() {
                    if *apart && !other {
                        if !one_way || !inward {
                            net.cut(HostId(from), HostId(to));
                        }
                        if !one_way || inward {
                            net.cut(HostId(to), HostId(from));
                        }
                    }
                }
            }
        });
        let bits = side
            .iter()
            .rev()
            .fold(0, |bits, apart| bits << 1 | u32::from(*apart));
        simulation.record(Where::World, What::Partition { side: bits, one_way });
        self.later(simulation, APART, End::Heal);
    }

    /// A partial partition: one core node loses its path to another one or to an edge.
    fn cut_one_path(&mut self, simulation: &mut Simulation) {
        let nodes = simulation.cores.len() + simulation.edges.len();
        let core = self.random.random_range(0..simulation.cores.len());
        let other = (core + self.random.random_range(1..nodes)) % nodes;
        grey::cut(simulation, &mut self.random, core, &[other]);
        self.later(simulation, APART, End::Heal);
    }

    fn rough(&mut self, simulation: &mut Simulation) {
        let lost = self.random.random_range(20_000..=300_000);
        let held_up = self.random.random_range(0..=300_000);
        simulation.rough(lost, held_up);
        self.later(simulation, ROUGH, End::Calm);
    }

    fn slow_disk(
        &mut self,
        simulation: &mut Simulation,
        ms: std::ops::RangeInclusive<u64>,
        lasts: std::ops::RangeInclusive<Us>,
    ) {
        let place = self.random.random_range(0..simulation.cores.len());
        grey::slow_disk(simulation, place, self.random.random_range(ms));
        self.later(simulation, lasts, End::Quick(place));
    }

    fn full_disk(&mut self, simulation: &mut Simulation) {
        let place = self.random.random_range(0..simulation.cores.len());
        simulation.cores[place].disk.set_full(true);
        simulation.record(Where::Core(simulation.cores[place].id), What::DiskFull(true));
        self.later(simulation, DISK, End::Room(place));
    }

    fn jump(&mut self, simulation: &mut Simulation) {
        let nodes = simulation.cores.len() + simulation.edges.len();
        let (place, jump_ms) = (
            self.random.random_range(0..nodes),
            self.random.random_range(JUMP_MS),
        );
        let host = simulation.place_of(place);
        // `jump_ms` is the clock's new offset, so that jumps do not accumulate.
        let jumped = simulation.hosts_mut().nth(place).map(|found| {
            let by = jump_ms - found.wrong_ms;
            found.jump(by);
            by
        });
        if let Some(jump_ms) = jumped {
            simulation.record(host, What::Clock { jump_ms });
        }
    }

    /// Sets a core node's clock days forward or back for a moment.
    fn leap(&mut self, simulation: &mut Simulation) {
        let place = self.random.random_range(0..simulation.cores.len());
        let days = self.random.random_range(LEAP_DAYS);
        let jump_ms = if self.random.random() { days } else { -days } * 24 * 3_600 * 1_000;
        simulation.cores[place].host.leap(jump_ms);
        simulation.record(Where::Core(simulation.cores[place].id), What::Clock { jump_ms });
        self.later(simulation, LEAPT, End::ClockBack(place));
    }

    fn drift(&mut self, simulation: &mut Simulation) {
        for host in simulation.hosts_mut() {
            host.fast_ppm = self.random.random_range(DRIFT_PPM);
        }
    }

    fn end(simulation: &mut Simulation, end: End) {
        match end {
            End::StartCore(place) => simulation.start_core(place),
            End::StartEdge(place) => simulation.start_edge(place),
            End::Heal => {
                simulation.net.set(|net| net.heal());
                simulation.record(Where::World, What::Heal);
            }
            End::Calm => simulation.calm(),
            End::Quick(place) => grey::slow_disk(simulation, place, 0),
            End::ClockBack(place) => simulation.cores[place].host.leap(0),
            End::Room(place) => {
                simulation.cores[place].disk.set_full(false);
                simulation.record(Where::Core(simulation.cores[place].id), What::DiskFull(false));
                if simulation.cores[place].has_stopped() {
                    simulation.restart_core(place);
                }
            }
        }
    }
}
