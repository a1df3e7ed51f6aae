//! The stale-disk fault: a core node restarts on an earlier snapshot of its disk, and is resynced as `throng core` would do it.

use rand::RngExt;
use rand::rngs::StdRng;
use throng_protocol::ids::NodeId;
use throng_raft_store::sim_disk::Image;
use throng_raft_store::{Lineages, Relation};

use crate::cluster::Core;
use crate::history::{Host as Where, What};
use crate::net::Us;
use crate::rng;
use crate::simulation::Simulation;

/// The share of seeds that try this fault; other faults often prevent it. All seeds check that no intact store is declared stale.
const SEEDS: f64 = 0.7;
/// The delay before a snapshot is taken, and before it is restored.
const PAUSE: std::ops::RangeInclusive<Us> = 300_000..=3_000_000;
/// How long a node is down while its disk is restored. This is longer than any packet of the killed process can be in flight.
pub const DOWN: std::ops::RangeInclusive<Us> = 400_000..=1_500_000;
/// The retry interval while the fault's preconditions are unmet.
const RETRY: Us = 50_000;

/// Takes snapshots of disks and restores them, one node at a time.
#[derive(Debug)]
pub struct StaleDisks {
    random: StdRng,
    next: Us,
    /// The index of a node, and a snapshot of its disk.
    snapshot: Option<(usize, Image)>,
}

impl StaleDisks {
    pub fn new(seed: u64, now: Us) -> Self {
        let mut random = rng::stream(seed, "stale disks");
        let next = match random.random_bool(SEEDS) {
            true => now + random.random_range(PAUSE),
            false => Us::MAX,
        };
        Self {
            random,
            next,
            snapshot: None,
        }
    }

    /// Takes or restores a snapshot if that is due. After a restore, returns the index of the killed node, which the caller must restart.
    pub fn due(&mut self, simulation: &mut Simulation) -> Option<usize> {
        if simulation.now < self.next {
            return None;
        }
        self.next = simulation.now + RETRY;
        let Some((place, image)) = &self.snapshot else {
            let place = self.random.random_range(0..simulation.cores.len());
            let core = &simulation.cores[place];
            if !core.is_restored && core.unready().is_none() {
                self.snapshot = Some((place, Image::clone(&core.disk.durable())));
                self.next += self.random.random_range(PAUSE);
            }
            return None;
        };
        if !simulation.may_discard_store().contains(place) || !is_detectable(&simulation.cores, *place, image)
        {
            return None;
        }
        let (place, image) = self.snapshot.take()?;
        simulation.crash_core(place);
        simulation.cores[place].restore_disk(self.random.random(), image);
        simulation.record(Where::Core(simulation.cores[place].id), What::DiskRestored);
        Some(place)
    }
}

/// Whether the peers have durably recorded a later state than the snapshot's. Detection is guaranteed only from then on.
pub fn is_detectable(cores: &[Core], place: usize, snapshot: &Image) -> bool {
    let node = NodeId(cores[place].id.into());
    let lineage = |disk: &Image| Lineages::stored(disk).ok()?.remove(&node);
    let old = lineage(snapshot).unwrap_or_default();
    let mut peers = cores.iter().filter(|core| core.id != cores[place].id);
    peers.all(|peer| {
        let known = lineage(&peer.disk.durable());
        known.is_some_and(|known| known.counter() > 0 && known.compare(&old) == Relation::Ahead)
    })
}

/// Records the nodes that have declared their store stale, and empties them once the product's rules allow it.
pub fn resync(simulation: &mut Simulation) {
    for place in 0..simulation.cores.len() {
        if !simulation.cores[place].is_stale() {
            continue;
        }
        if !std::mem::replace(&mut simulation.cores[place].has_declared_stale, true) {
            simulation.record(Where::Core(simulation.cores[place].id), What::DeclaredStale);
        }
        if simulation.cores[place].can_resync() && simulation.peers_suffice(place) {
            simulation.empty_core(place, simulation.now);
            simulation.start_core(place);
        }
    }
}
