//! Offline push: the real engine on every core node, with two recording providers.
//!
//! ```text
//!  episodes, faults ──► workload ──► app ──► cluster ──► engine ──► providers
//!                                     │                                │
//!                                     └──────────► journal ◄───────────┘
//!                                                     │
//!                                           rules ──► check
//! ```
//!
//! Scripted episodes guarantee that each rare case occurs, and the seed's random faults follow them. The rules restate the manual and
//! share no code with the engine.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;
use parking_lot::Mutex;
use throng_protocol::cluster::ChannelInfo;
use throng_protocol::ids::UserNumber;
use throng_protocol::placement::{ClusterMap, DataPlane};

use self::hosting::Health;
use self::journal::Journal;
use self::layout::{Channel, Device, Group, Provider, User};
use super::kit::{Env, MS, RETRY_PAUSE, SECOND, Stage, extend, wait};
use super::{Findings, Options, Scenario};
use crate::net::Us;

mod app;
mod check;
mod episodes;
mod faults;
mod hosting;
mod journal;
mod layout;
mod rules;
mod setup;
mod workload;

pub(crate) const SCENARIO: Scenario = Scenario { name: "push", run };

/// The longest that one step of the script may take.
const STEP_MAX: Us = 200 * SECOND;

/// The environment of the app's back end and the providers.
#[derive(Debug)]
struct World {
    env: Env,
    map: ClusterMap,
    numbers: BTreeMap<User, UserNumber>,
    /// The version at which each group began.
    groups: BTreeMap<Group, u64>,
    channels: BTreeMap<Channel, ChannelInfo>,
    devices: Vec<Device>,
    health: Mutex<BTreeMap<Provider, Health>>,
    journal: Mutex<Journal>,
}

extend!(World, env: Env);

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?.with_shards(DataPlane::Session, 2);
    let world = Arc::new(stage.set_up(setup::run)?);
    let played = faults::play(&mut stage, &world);
    stage.flush();
    let (outcome, journal) = (stage.finish(), world.journal.lock());
    check::run(&world, &journal, &outcome.run, &world.tallies);
    findings
        .figures
        .push(format!("digest of the pushes: {:016x}", journal.digest()));
    world.check_invariants(&outcome, &["replicas"]);
    world.conclude(findings, outcome, played)
}

impl World {
    fn set_health(&self, providers: &[Provider], health: Health) {
        tracing::debug!("{} us: {providers:?}: {health:?}", self.now());
        self.health
            .lock()
            .extend(providers.iter().map(|provider| (*provider, health)));
    }
}
