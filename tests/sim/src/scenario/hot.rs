//! One hot channel, read by screens that allow skipping and by streams that do not.
//!
//! ```text
//!  rounds ──► traffic, access ──► cluster ──► wire ──► devices
//!                                    │          │         │
//!                                    ▼          ▼         ▼
//!                                   log ───► frames     views ◄── log
//! ```
//!
//! The channel allows four entries per second and an edge's ring holds sixteen, so a few hundred entries reach every kind of skip. After
//! each round the views are compared with the log, and after the run the recorded frames are.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use throng_client::{ChannelId, Client as Sdk, Entry, GroupId, Seq, UserId};
use throng_protocol::ids::{AppId, ShardId};
use tokio::time::sleep;

use self::access::Access;
use self::device::Device;
use self::traffic::Journal;
use super::tallies::Tallies;
use super::{Findings, Options, Scenario};
use crate::clients::BackEnd;
use crate::cluster::Core;
use crate::history::User;
use crate::net::{Network, Us};
use crate::rng;
use crate::simulation::Simulation;

mod access;
mod device;
mod frames;
mod rounds;
mod setup;
mod traffic;
mod views;
mod wire;

pub(crate) const SCENARIO: Scenario = Scenario { name: "hot", run };

const MS: Us = 1_000;
const SECOND: Us = 1_000 * MS;

/// The longest that one step of the script may take.
const STEP_MAX: Us = 120 * SECOND;

/// Creates the group, and is a target of every targeted message.
const OWNER: User = User(0);
const ALICE: User = User(1);
const BOB: User = User(2);
/// Is kicked and rejoins.
const GUEST: User = User(3);
/// These two are muted and kicked in the first round, and keep typing.
const MUTED: User = User(4);
const OUTCAST: User = User(5);
const USERS: [User; 6] = [OWNER, ALICE, BOB, GUEST, MUTED, OUTCAST];

/// The app's back end and all clients, which share one host and so one clock.
#[derive(Debug)]
struct World {
    net: Network,
    seed: u64,
    app: AppId,
    group: GroupId,
    channel: ChannelId,
    /// The channel's shard.
    shard: ShardId,
    back_end: BackEnd,
    /// One session per user that subscribes to nothing, by user.
    sessions: Vec<Sdk>,
    devices: Vec<Arc<Device>>,
    /// Locked during a change of access, so that changes do not overlap.
    access: tokio::sync::Mutex<Access>,
    journal: Mutex<Journal>,
    log: Mutex<Log>,
    tallies: Mutex<Tallies>,
}

/// The entries as the owner's stream has received them, including those that retention has removed since.
#[derive(Debug, Default)]
struct Log(BTreeMap<Seq, Entry>);

fn run(Options { seed, .. }: Options, findings: &mut Findings) -> Result<()> {
    let mut simulation = Simulation::without_workload(seed, Core::with_fewest_shards);
    let (host, net) = (simulation.boot()?, simulation.net.clone());
    let set_up = simulation.spawn(setup::run(net, host, seed));
    let world = simulation.wait_for(set_up, STEP_MAX);
    let world = world.context("the setup hangs")??;
    let ran = rounds::play(&mut simulation, &world);
    let outcome = simulation.finish();

    let cases = frames::check(&world)?;
    std::mem::take(&mut *world.tallies.lock()).report(findings);
    for (case, count) in cases {
        findings.check(count > 0, format!("{case}: {count}"));
    }
    let (entries, seconds) = (world.log.lock().0.len(), outcome.lasted / SECOND);
    findings.check(entries > 0, format!("entries in {seconds} s: {entries}"));
    match outcome.broken {
        Some(reason) => bail!(reason),
        None => ran,
    }
}

async fn wait(time: Us) {
    sleep(Duration::from_micros(time)).await;
}

fn user_id(user: User) -> UserId {
    user.id().expect("invariant: the scenario's names are valid")
}

impl World {
    fn now(&self) -> Us {
        self.net.now()
    }

    fn session(&self, user: User) -> &Sdk {
        &self.sessions[usize::from(user.0)]
    }

    /// A random stream for an activity that starts now.
    fn random(&self, activity: &str) -> StdRng {
        rng::stream(self.seed, &format!("hot: {activity} at {}", self.now()))
    }

    /// Counts a check. `seen` describes it if it fails.
    fn check(&self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        self.tallies.lock().check(subject, self.now(), holds, seen);
    }
}

impl Log {
    /// Whether a user may read the entry at `seq`; `None` if the owner has not received it.
    fn may_read(&self, user: User, seq: Seq) -> Option<bool> {
        let message = match self.0.get(&seq)? {
            change if change.target != Seq(0) => self.0.get(&change.target)?,
            message => message,
        };
        let (user, targets) = (user_id(user), targets(message));
        Some(targets.is_empty() || targets.contains(&user) || message.sender == user)
    }
}

fn targets(message: &Entry) -> &[UserId] {
    message
        .qualities
        .as_ref()
        .map_or(&[], |qualities| &qualities.targets)
}
