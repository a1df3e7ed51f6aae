//! Live conversation lists of personal and released clients, compared with fresh ones.
//!
//! ```text
//!  episodes, faults ──► traffic, access ──► cluster ──► wire ──► devices
//!                          │                  │          │         │
//!                          ▼                  ▼          ▼         ▼
//!                       journal          fresh lists   frames   live lists ──► check
//! ```
//!
//! A run is a series of short rounds, each followed by a comparison, because any list request repairs a wrong row. For the same reason
//! the fresh lists come from sessions of their own, and every device stays on one edge.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use throng_protocol::ids::{AppId, UserNumber};
use throng_protocol::placement::ClusterMap;
use tokio::time::sleep;

use self::access::Access;
use self::device::{Device, Session};
use self::faults::Stage;
use self::traffic::Journal;
use super::tallies::Tallies;
use super::{Findings, Options, Scenario};
use crate::carrier::Tap;
use crate::clients::BackEnd;
use crate::cluster::Core;
use crate::net::{Network, Us};
use crate::rng;
use crate::simulation::Simulation;
use crate::summary::Counts;

mod access;
mod check;
mod device;
mod episodes;
mod faults;
mod layout;
mod setup;
mod traffic;
mod wire;

pub(crate) const SCENARIO: Scenario = Scenario { name: "lists", run };

const MS: Us = 1_000;
const SECOND: Us = 1_000 * MS;

/// Before a failed request is repeated.
const RETRY_PAUSE: Us = 100 * MS;

/// The longest that one step of the script may take.
const STEP_MAX: Us = 300 * SECOND;

/// The app's back end and all clients, which share one host and so one clock.
#[derive(Debug)]
struct World {
    net: Network,
    seed: u64,
    app: AppId,
    back_end: BackEnd,
    map: ClusterMap,
    /// By user.
    numbers: Vec<UserNumber>,
    /// One session per user that follows no list, by user.
    sessions: Vec<Session>,
    devices: Vec<Arc<Device>>,
    /// Locked during a change of access, so that changes do not overlap.
    access: tokio::sync::Mutex<Access>,
    journal: Mutex<Journal>,
    tallies: Mutex<Tallies>,
}

fn run(Options { seed, .. }: Options, findings: &mut Findings) -> Result<()> {
    let mut simulation = Simulation::without_workload(seed, Core::for_push);
    let (host, net) = (simulation.boot()?, simulation.net.clone());
    let set_up = simulation.spawn(setup::run(net, host, seed));
    let world = simulation.wait_for(set_up, STEP_MAX);
    let world = Arc::new(world.context("the setup hangs")??);
    let ran = Stage::new(&mut simulation, &world).play();
    let outcome = simulation.finish();

    let cases = check::frames(&world)?;
    std::mem::take(&mut *world.tallies.lock()).report(findings);
    for (case, count) in cases {
        findings.check(count > 0, format!("{case}: {count}"));
    }
    let Counts {
        crashes, partitions, ..
    } = Counts::of(&outcome.run);
    let seconds = outcome.lasted / SECOND;
    findings.check(
        crashes > 0,
        format!("crashes in {seconds} s: {crashes}, and {partitions} random partitions"),
    );
    match outcome.broken {
        Some(reason) => bail!(reason),
        None => ran,
    }
}

/// A tap that only traces a client's list frames.
pub(super) fn list_tracer(net: Network, name: String) -> Arc<dyn Tap> {
    Arc::new(wire::Wire::new(net, name, layout::Style::Personal))
}

async fn wait(time: Us) {
    sleep(Duration::from_micros(time)).await;
}

impl World {
    fn now(&self) -> Us {
        self.net.now()
    }

    /// A random stream for an activity that starts now.
    fn random(&self, activity: &str) -> StdRng {
        rng::stream(self.seed, &format!("lists: {activity} at {}", self.now()))
    }

    /// Counts a check. `seen` describes it if it fails.
    fn check(&self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        self.tallies.lock().check(subject, self.now(), holds, seen);
    }
}
