//! Half-write diffusion: the inbox streams and lists of capped groups and direct chats, compared with a model.
//!
//! ```text
//!  episodes, faults ──► traffic, changes ──► cluster ──► devices
//!                              │                │           │
//!                              ▼                ▼           ▼
//!                            model            disks   streams, lists ──► check, audit
//! ```
//!
//! A later reference or a reconnect can repair a loss, so a run is a series of short rounds, each followed by a comparison.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use throng_client::{ChannelList, Client as Sdk, GroupId, Seq, UserNumber};
use throng_protocol::ids::AppId;
use throng_protocol::placement::ClusterMap;

use self::device::{Device, Dialer};
use self::faults::Stage;
use self::model::{Group, Model};
use super::tallies::Tallies;
use super::{Findings, Options, Scenario};
use crate::clients::BackEnd;
use crate::cluster::Core;
use crate::history::User;
use crate::net::Us;
use crate::rng;
use crate::simulation::Simulation;

mod audit;
mod changes;
mod check;
mod device;
mod episodes;
mod faults;
mod model;
mod setup;
mod traffic;

pub(crate) const SCENARIO: Scenario = Scenario { name: "inbox", run };

const MS: Us = 1_000;
const SECOND: Us = 1_000 * MS;

/// Before a failed request is repeated.
const RETRY_PAUSE: Us = 100 * MS;

/// The longest that one step of the script may take.
const STEP_MAX: Us = 120 * SECOND;

/// The app's back end and all clients, which share one host and so one clock.
#[derive(Debug)]
struct World {
    dialer: Dialer,
    app: AppId,
    back_end: BackEnd,
    map: ClusterMap,
    /// By user.
    numbers: Vec<UserNumber>,
    /// The sessions that write and read fresh lists, by user.
    sessions: Vec<Sdk>,
    devices: Vec<Arc<Device>>,
    /// The lists that are only ever refreshed by their version.
    incremental: BTreeMap<User, tokio::sync::Mutex<ChannelList>>,
    /// The position of the subscription that shares a session with an inbox.
    subscribed: Mutex<Seq>,
    /// The groups that exist or are being opened.
    groups: Mutex<BTreeMap<GroupId, Group>>,
    /// The groups that take no random change: one is in flight, or a lost attempt may still arrive and undo the next.
    busy: Mutex<BTreeSet<Group>>,
    model: Mutex<Model>,
    tallies: Mutex<Tallies>,
}

fn run(Options { seed, .. }: Options, findings: &mut Findings) -> Result<()> {
    let mut simulation = Simulation::without_workload(seed, Core::with_two_shards_per_plane);
    let (host, net) = (simulation.boot()?, simulation.net.clone());
    let set_up = simulation.spawn(setup::run(Dialer { net, host, seed }));
    let world = simulation
        .wait_for(set_up, STEP_MAX)
        .context("the setup hangs")??;
    let ran = Stage::new(&mut simulation, &world).play();
    simulation.flush();
    let audited = audit::run(&world, &simulation.cores);
    let outcome = simulation.finish();

    std::mem::take(&mut *world.tallies.lock()).report(findings);
    for (case, count) in audit::cases(&world) {
        findings.check(count > 0, format!("{case}: {count}"));
    }
    match outcome.broken {
        Some(reason) => bail!(reason),
        None => ran.and(audited),
    }
}

async fn wait(time: Us) {
    tokio::time::sleep(Duration::from_micros(time)).await;
}

/// Whether the session shards stay down for a whole minute.
fn has_long_outage(seed: u64) -> bool {
    seed % 4 == 1
}

/// Whether one user gets more chats than a page holds.
fn has_many_chats(seed: u64) -> bool {
    seed.is_multiple_of(2)
}

impl World {
    fn now(&self) -> Us {
        self.dialer.net.now()
    }

    fn session(&self, user: User) -> &Sdk {
        &self.sessions[usize::from(user.0)]
    }

    /// A random stream for an activity that starts now.
    fn random(&self, activity: &str) -> StdRng {
        rng::stream(self.dialer.seed, &format!("inbox: {activity} at {}", self.now()))
    }

    /// Counts a check. `seen` describes it if it fails.
    fn check(&self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        self.tallies.lock().check(subject, self.now(), holds, seen);
    }
}
