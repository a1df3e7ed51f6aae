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

use anyhow::Result;
use parking_lot::Mutex;
use throng_client::{ChannelId, Client as Sdk, Entry, GroupId, Seq, UserId};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::DataPlane;

use self::access::Access;
use self::device::Device;
use self::traffic::Journal;
use super::kit::{Env, MS, SECOND, Stage, extend, wait};
use super::{Findings, Options, Scenario};
use crate::history::User;
use crate::net::Us;

mod access;
mod device;
mod frames;
mod rounds;
mod setup;
mod traffic;
mod views;
mod wire;

pub(crate) const SCENARIO: Scenario = Scenario { name: "hot", run };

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
    env: Env,
    group: GroupId,
    channel: ChannelId,
    /// The channel's shard.
    shard: ShardId,
    /// One session per user that subscribes to nothing, by user.
    sessions: Vec<Sdk>,
    devices: Vec<Arc<Device>>,
    /// Locked during a change of access, so that changes do not overlap.
    access: tokio::sync::Mutex<Access>,
    journal: Mutex<Journal>,
    log: Mutex<Log>,
}

/// The entries as the owner's stream has received them, including those that retention has removed since.
#[derive(Debug, Default)]
struct Log(BTreeMap<Seq, Entry>);

extend!(World, env: Env);

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut stage = Stage::new(options, STEP_MAX)?.with_shards(DataPlane::Message, 1);
    let world = stage.set_up(setup::run)?;
    let played = rounds::play(&mut stage, &world);
    let outcome = stage.finish();
    frames::check(&world)?;
    world.tallies.count("entries", world.log.lock().0.len());
    world.conclude(findings, outcome, played)
}

impl World {
    fn session(&self, user: User) -> &Sdk {
        &self.sessions[usize::from(user.0)]
    }
}

impl Log {
    /// Whether a user may read the entry at `seq`; `None` if the owner has not received it.
    fn may_read(&self, user: User, seq: Seq) -> Option<bool> {
        let message = match self.0.get(&seq)? {
            change if change.target != Seq(0) => self.0.get(&change.target)?,
            message => message,
        };
        let (user, targets) = (user.id(), targets(message));
        Some(targets.is_empty() || targets.contains(&user) || message.sender == user)
    }
}

fn targets(message: &Entry) -> &[UserId] {
    message
        .qualities
        .as_ref()
        .map_or(&[], |qualities| &qualities.targets)
}
