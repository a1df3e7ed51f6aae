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

use anyhow::Result;
use parking_lot::Mutex;
use throng_client::{ChannelList, Client as Sdk, GroupId, Seq};
use throng_protocol::placement::{ClusterMap, DataPlane};

use self::device::Device;
use self::model::{Group, Model};
use super::kit::{Env, MS, RETRY_PAUSE, SECOND, Stage, extend, wait};
use super::{Findings, Options, Scenario};
use crate::history::User;
use crate::net::Us;
use crate::requests::Member;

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

/// The longest that one step of the script may take.
const STEP_MAX: Us = 120 * SECOND;

/// The app's back end and all clients, which share one host and so one clock.
#[derive(Debug)]
struct World {
    env: Env,
    map: ClusterMap,
    /// By user.
    members: Vec<Member>,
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
}

extend!(World, env: Env);

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?
        .with_shards(DataPlane::Management, 2)
        .with_shards(DataPlane::Session, 2);
    let world = stage.set_up(setup::run)?;
    let played = faults::play(&mut stage, &world);
    stage.flush();
    let audited = audit::run(&world, &stage.cores);
    audit::count_cases(&world);
    world.conclude(findings, stage.finish(), played.and(audited))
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
    fn session(&self, user: User) -> &Sdk {
        &self.sessions[usize::from(user.0)]
    }
}
