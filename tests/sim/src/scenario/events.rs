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

use anyhow::Result;
use parking_lot::Mutex;
use throng_protocol::placement::DataPlane;
use tokio::sync::mpsc;

use self::consumers::{Consumer, Health};
use self::hosting::{ApiCall, Hosting};
use self::journal::Journal;
use self::workload::Workload;
use super::kit::{Env, MS, SECOND, Stage, extend, wait};
use super::{Findings, Options, Scenario};
use crate::net::Us;

mod consumers;
mod hosting;
mod journal;
mod script;
mod workload;

pub(crate) const SCENARIO: Scenario = Scenario { name: "events", run };

/// The longest that one step of the script may take.
const STEP_MAX: Us = 120 * SECOND;

/// The state that outlives crashes: that of the apps' back ends.
#[derive(Debug)]
struct World {
    env: Env,
    /// The Server API of each core node that has started, by its id.
    nodes: Mutex<BTreeMap<u8, mpsc::Sender<ApiCall>>>,
    /// A consumer without an entry is healthy.
    health: Mutex<BTreeMap<Consumer, Health>>,
    /// The time by which all wall clocks were advanced.
    skipped_ms: Mutex<u64>,
    journal: Mutex<Journal>,
    /// Locked by the step that writes.
    workload: tokio::sync::Mutex<Workload>,
}

extend!(World, env: Env);

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?.with_shards(DataPlane::Message, 1);
    let world = Arc::new(World {
        env: stage.env.clone(),
        nodes: Mutex::default(),
        health: Mutex::default(),
        skipped_ms: Mutex::default(),
        journal: Mutex::new(Journal::new(stage.env.tallies.clone())),
        workload: Default::default(),
    });
    for core in &mut stage.cores {
        let (world, node) = (Arc::clone(&world), core.id);
        core.guest = Some(Arc::new(Hosting { world, node }));
    }
    let played = script::play(&mut stage, &world);
    stage.flush();
    let (outcome, journal) = (stage.finish(), world.journal.lock());
    journal.compare(outcome.lasted);
    findings
        .figures
        .push(format!("digest of the deliveries: {:016x}", journal.digest()));
    world.check_invariants(&outcome, &["replicas"]);
    world.conclude(findings, outcome, played)
}
