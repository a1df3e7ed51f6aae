//! Events for back ends: the real webhook worker on every core node, and the real reader of the stream.
//!
//! ```text
//!  script ──► workload ──► cluster ──► worker ──► receivers ──┐
//!                │            └──────► reader ────────────────┤
//!                └─────────────────► journal ◄────────────────┘
//! ```
//!
//! Each channel and each group's management has one sequential writer, so the journal knows the exact sequence of its events.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use tokio::sync::mpsc;
use tokio::time::sleep;

use self::consumers::{Consumer, Health};
use self::hosting::{ApiCall, Hosting};
use self::journal::Journal;
use self::script::Stage;
use super::{Findings, Options, Scenario};
use crate::cluster::Core;
use crate::invariants::replicas;
use crate::net::{Network, Us};
use crate::rng;
use crate::simulation::Simulation;
use crate::summary::Counts;

mod consumers;
mod hosting;
mod journal;
mod script;
mod workload;

pub(crate) const SCENARIO: Scenario = Scenario { name: "events", run };

const MS: Us = 1_000;
const SECOND: Us = 1_000 * MS;

/// The state that outlives crashes: that of the apps' back ends.
#[derive(Debug)]
struct World {
    net: Network,
    seed: u64,
    /// The Server API of each core node that has started, by its id.
    nodes: Mutex<BTreeMap<u8, mpsc::Sender<ApiCall>>>,
    /// A consumer without an entry is healthy.
    health: Mutex<BTreeMap<Consumer, Health>>,
    /// The time by which all wall clocks were advanced.
    skipped_ms: Mutex<u64>,
    journal: Mutex<Journal>,
}

fn run(Options { seed, .. }: Options, findings: &mut Findings) -> Result<()> {
    let mut simulation = Simulation::without_workload(seed, Core::with_fewest_shards);
    let world = Arc::new(World {
        net: simulation.net.clone(),
        seed,
        nodes: Mutex::default(),
        health: Mutex::default(),
        skipped_ms: Mutex::default(),
        journal: Mutex::default(),
    });
    for core in &mut simulation.cores {
        let (world, node) = (Arc::clone(&world), core.id);
        core.guest = Some(Arc::new(Hosting { world, node }));
    }
    let ran = Stage::new(&mut simulation, &world).and_then(Stage::play);
    simulation.flush();
    let outcome = simulation.finish();

    let journal = std::mem::take(&mut *world.journal.lock());
    let digest = journal.digest();
    journal.report(outcome.lasted, findings);
    let Counts {
        crashes, partitions, ..
    } = Counts::of(&outcome.run);
    let equal = (replicas::INVARIANT.check)(&outcome.run).map_err(|violation| violation.text);
    let figure = format!(
        "equal replicas after {} s, {crashes} crashes, {partitions} partitions and deliveries with the digest {digest:016x}: {equal:?}",
        outcome.lasted / SECOND
    );
    findings.check(equal.is_ok(), figure);
    match outcome.broken {
        Some(reason) => bail!(reason),
        None => ran,
    }
}

impl World {
    fn now(&self) -> Us {
        self.net.now()
    }

    /// A random stream for an activity that starts now.
    fn random(&self, activity: &str) -> StdRng {
        rng::stream(self.seed, &format!("events: {activity} at {}", self.now()))
    }

    async fn wait(&self, time: Us) {
        sleep(Duration::from_micros(time)).await;
    }

    /// Counts a check. `seen` describes it if it fails.
    fn check(&self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        let now = self.now();
        self.journal.lock().tallies.check(subject, now, holds, seen);
    }
}
