//! Drills: short scripts that stage situations which random faults and the random workload rarely produce.
//!
//! A drill runs on the standard world with a perfect network. Its clients do only what the script orders, and the standard
//! invariants check the history. An injected bug that needs such a situation names its drill in [`crate::planted`].

use anyhow::{Context as _, Result, bail};
use throng_protocol::ids::{ClientMessageId, Position, Seq, ShardId};
use throng_protocol::placement::Plane;

use super::kit::{RETRY_PAUSE, SECOND, Stage, extend};
use super::{Findings, Options, Scenario};
use crate::changes::{Changing, Deed};
use crate::cluster::{CORES, EDGES};
use crate::history::{Anchor, Answer, Ask, BodyHash, Channel, Client, Direction, Group, Op, User};
use crate::net::Us;
use crate::qualities::{self, SimQualities};
use crate::requests::GroupRequests;
use crate::simulation::{Simulation, WINDOW};
use crate::{quotes, runner, setup, workload, world};

mod grey;
mod leadership;
mod replication;
mod rules;
mod sealed;

type Script = fn(&mut Drill) -> Result<()>;

const ALL: &[(&str, Script)] = &[
    ("clock_leap", replication::clock_leap),
    ("cut_leaders", grey::cut_leaders),
    ("damaged_segment", sealed::damaged_segment),
    ("deaf_leader", grey::deaf_leader),
    ("deposed_leader", replication::deposed_leader),
    ("emptied_disk", replication::emptied_disk),
    ("failed_transfer", leadership::failed_transfer),
    ("hung_leader", grey::hung_leader),
    ("kick_in_flight", rules::kick_in_flight),
    ("late_fence", rules::late_fence),
    ("lost_access", rules::lost_access),
    ("power_loss", replication::power_loss),
    ("prompt_kick", rules::prompt_kick),
    ("refreshed_list", rules::refreshed_list),
    ("restarted_follower", leadership::restarted_follower),
    ("restarted_leader", replication::restarted_leader),
    ("restarted_replica", replication::restarted_replica),
    ("retry_after_removal", rules::retry_after_removal),
    ("rights", rules::rights),
    ("sealed_changes", sealed::sealed_changes),
    ("slow_election", grey::slow_election),
    ("unread_counts", rules::unread_counts),
];

/// The places of the core nodes.
const NODES: [usize; 3] = [0, 1, 2];

/// The creator's client, at the first edge.
const OWNER: Client = Client(0);
/// The clients of [`USER`], at the second edge and at the first.
const MEMBER: Client = Client(1);
const TWIN: Client = Client(2);
const USER: User = User(1);

const GROUP: Group = Group(0);
const CHANNEL: Channel = Channel(0);

/// The attempts at an operation that must succeed.
const ATTEMPTS_MAX: usize = 6;
/// After the last answer, for outboxes to deliver their backlog and for applied state to reach the disks.
const REST: Us = 3 * SECOND;

struct Drill {
    stage: Stage,
    /// The message shard of [`CHANNEL`].
    shard: ShardId,
    management: ShardId,
    /// The shards of all planes.
    shards: Vec<ShardId>,
    last_key: u64,
}

extend!(Drill, mut stage: Stage);

pub(super) fn all() -> impl Iterator<Item = Scenario> + Clone {
    ALL.iter().map(|&(name, _)| Scenario { name, run })
}

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let drill = ALL.iter().find(|(name, _)| *name == options.name);
    let (_, script) = drill.context("unknown drill")?;
    let mut drill = Drill::new(options)?;
    let played = script(&mut drill);
    drill.heal();
    drill.start_nodes();
    drill.converge();
    drill.run_for(REST);
    drill.flush();
    let env = drill.env.clone();
    let outcome = drill.stage.finish();
    findings.violations = runner::violations(&outcome.run);
    // It expects the workload's final subscriptions to all channels.
    findings
        .violations
        .retain(|violation| violation.invariant != "converged");
    env.conclude(findings, outcome, played)
}

fn page(channel: Channel) -> Ask {
    Ask::Page {
        channel,
        anchor: Anchor::Seq(Seq(0)),
        direction: Direction::After,
        limit: 50,
    }
}

impl Drill {
    /// The standard world, in which [`USER`] has joined both groups.
    fn new(options: Options) -> Result<Self> {
        let mut simulation = Simulation::for_scenario(options.seed, CORES, vec![OWNER, MEMBER, TWIN]);
        let seal_after_s = sealed::NAMES.contains(&options.name).then_some(0);
        for core in &mut simulation.cores {
            core.seal_after_s = seal_after_s;
        }
        simulation.use_perfect_network();
        simulation.recorder.use_script();
        let mut stage = Stage::on(options, simulation, 30 * SECOND)?.with_rare_snapshots();
        let (map, channel) = stage.set_up(|env| async move {
            setup::run(env.net.clone(), env.host, env.seed).await?;
            let find = GroupRequests::new(GROUP.id()).find_channel(CHANNEL.id());
            Ok((env.back_end.map().await?, env.back_end.channel(&find).await?))
        })?;
        for place in 0..stage.devices.len() {
            let device = &mut stage.devices[place];
            device.edge = Some(device.client.0 % EDGES + 1);
            stage.start_device(place);
        }
        let planes = [Plane::Meta, Plane::Management, Plane::Message, Plane::Session];
        let mut drill = Self {
            shard: channel.shard,
            management: stage.any_shard(&map, Plane::Management)?,
            shards: planes.iter().flat_map(|plane| map.shard_ids(*plane)).collect(),
            last_key: 0,
            stage,
        };
        for group in world::groups() {
            drill.achieve(MEMBER, Ask::Join { group })?;
        }
        Ok(drill)
    }

    /// Starts an operation.
    fn order(&self, client: Client, ask: Ask) -> Op {
        self.recorder.order(client, ask)
    }

    fn answer(&mut self, op: Op) -> Result<Answer> {
        self.run_until(WINDOW, &mut |stage| stage.recorder.answer(op).is_some())?;
        self.recorder.answer(op).context("no answer")
    }

    /// Performs an operation, and leaves its answer to the invariants.
    fn attempt(&mut self, client: Client, ask: Ask) -> Result<Answer> {
        self.answer(self.order(client, ask))
    }

    /// Repeats an operation until it succeeds.
    fn achieve(&mut self, client: Client, ask: Ask) -> Result<Answer> {
        for _ in 0..ATTEMPTS_MAX {
            match self.attempt(client, ask)? {
                Answer::Refused { .. } => self.run_for(RETRY_PAUSE),
                answer => return Ok(answer),
            }
        }
        bail!("{client} is refused {ask:?} {ATTEMPTS_MAX} times")
    }

    /// A new key, under which a message counts as unread and neither quotes nor mentions.
    fn key(&mut self, client: Client, channel: Channel) -> ClientMessageId {
        loop {
            self.last_key += 1;
            let key = ClientMessageId(self.last_key);
            let is_plain = qualities::of(channel, (client.user(), key)) == SimQualities::default();
            if is_plain && quotes::of(channel, key).is_none() {
                return key;
            }
        }
    }

    /// The operation that sends a new message.
    fn message(&mut self, client: Client, channel: Channel) -> Ask {
        let key = self.key(client, channel);
        let hash = BodyHash::of(&workload::body(key, 0));
        Ask::Send { channel, key, hash }
    }

    /// Starts sending a message to [`CHANNEL`].
    fn start_send(&mut self, client: Client) -> Op {
        let message = self.message(client, CHANNEL);
        self.order(client, message)
    }

    /// Sends a message to [`CHANNEL`] until it is acked.
    fn send(&mut self, client: Client) -> Result<()> {
        let message = self.message(client, CHANNEL);
        self.achieve(client, message).map(drop)
    }

    /// Sends a message of [`OWNER`], and returns an operation that changes it.
    fn send_for(&mut self, deed: Deed) -> Result<Ask> {
        let message = self.message(OWNER, CHANNEL);
        let answer = self.achieve(OWNER, message)?;
        let (Ask::Send { channel, key, hash }, Answer::Acked { epoch, seq, .. }) = (message, answer) else {
            bail!("a send is answered without an ack");
        };
        let (target, owner) = (Position { epoch, seq }, OWNER.user());
        let change = Changing {
            target,
            owner,
            key,
            hash,
            deed,
        };
        let key = self.key(OWNER, channel);
        Ok(Ask::Change { channel, key, change })
    }

    /// Makes the node at `place` the leader of one shard, and the node at `others` the leader of all others.
    fn lead(&mut self, shard: ShardId, place: usize, others: usize) -> Result<()> {
        for other in self.shards.clone() {
            self.transfer(other, if other == shard { place } else { others })?;
        }
        Ok(())
    }

    /// Sets the time that a node's disk takes for a sync.
    fn slow_disk(&self, place: usize, ms: u64) {
        crate::grey::slow_disk(self, place, ms);
    }
}
