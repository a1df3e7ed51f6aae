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

use anyhow::Result;
use parking_lot::Mutex;
use throng_protocol::placement::{ClusterMap, DataPlane};

use self::access::Access;
use self::device::{Device, Session};
use self::traffic::Journal;
use super::kit::{Env, MS, RETRY_PAUSE, SECOND, Stage, extend, wait};
use super::{Findings, Options, Scenario};
use crate::carrier::Tap;
use crate::history::User;
use crate::net::{Network, Us};
use crate::requests::Member;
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

/// The longest that one step of the script may take.
const STEP_MAX: Us = 300 * SECOND;

/// The app's back end and all clients, which share one host and so one clock.
#[derive(Debug)]
struct World {
    env: Env,
    map: ClusterMap,
    /// By user.
    members: Vec<Member>,
    /// One session per user that follows no list, by user.
    sessions: Vec<Session>,
    devices: Vec<Arc<Device>>,
    /// Locked during a change of access, so that changes do not overlap.
    access: tokio::sync::Mutex<Access>,
    journal: Mutex<Journal>,
}

extend!(World, env: Env);

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?.with_shards(DataPlane::Session, 2);
    let world = Arc::new(stage.set_up(setup::run)?);
    let played = faults::play(&mut stage, &world);
    let outcome = stage.finish();
    check::frames(&world)?;
    world
        .tallies
        .count("crashes", Counts::of(&outcome.run).crashes.try_into()?);
    world.conclude(findings, outcome, played)
}

/// A tap that only traces a client's list frames.
pub(super) fn list_tracer(net: Network, name: String) -> Arc<dyn Tap> {
    Arc::new(wire::Wire::new(net, name, layout::Style::Personal))
}

impl World {
    fn member(&self, user: User) -> Member {
        self.members[usize::from(user.0)].clone()
    }
}
