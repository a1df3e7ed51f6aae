//! More core nodes than replicas: an operator moves replicas and adds shards under faults, while clients write.
//!
//! ```text
//!  rounds ──► operator, faults ──► cluster ◄── traffic
//!                                     │           │
//!                        members ◄── disks ──► audit
//! ```
//!
//! The script runs between the simulation's windows, so it can aim a fault at a node by its current role.

use std::ops::RangeInclusive;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use rand::rngs::StdRng;
use throng_protocol::cluster::ShardsReport;
use throng_protocol::ids::{NodeId, Region, ShardId};

use self::members::Members;
use self::traffic::Traffic;
use super::kit::{MS, SECOND, Stage, wait};
use super::{Findings, Options, Scenario};
use crate::cluster::{self, Core};
use crate::net::Us;
use crate::rng;

mod audit;
mod faults;
mod members;
mod operator;
mod rounds;
mod traffic;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "scale_out",
    run,
};

/// The longest that one step of the script may take.
const STEP_MAX: Us = 60 * SECOND;
/// The interval at which the disks are read: shorter than a membership entry stays in a log.
const OBSERVE_EVERY: Us = 50 * MS;

const NODES: RangeInclusive<u8> = 6..=8;
const REPLICAS: u32 = 3;
const ZONES: u8 = 3;

/// The invariants that need neither the standard workload nor a replica on every node.
const INVARIANTS: [&str; 3] = ["log_matching", "one_leader", "state_machine_safety"];

/// The cluster and the state of the script.
struct World {
    stage: Stage,
    random: StdRng,
    traffic: Arc<Traffic>,
    /// The last report of the meta leader.
    report: ShardsReport,
    members: Members,
}

fn run(options: Options, findings: &mut Findings) -> Result<()> {
    let mut world = World::start(options)?;
    let played = world.play();
    let (nodes, maps) = (world.stage.cores.len(), world.report.map.version);
    findings.figures.push(format!("{nodes} nodes and {maps} maps"));
    let (env, outcome) = (world.stage.env.clone(), world.stage.finish());
    env.check_invariants(&outcome, &INVARIANTS);
    world.members.check(&world.report.map, &env.tallies);
    env.tallies.count("acked messages", world.traffic.acked());
    env.conclude(findings, outcome, played)
}

/// The index of a node in `Simulation::cores`.
fn place(node: NodeId) -> usize {
    node.0 as usize - 1
}

fn node_of(core: &Core) -> NodeId {
    NodeId(core.id.into())
}

impl World {
    fn start(options: Options) -> Result<Self> {
        let mut random = rng::stream(options.seed, "scale out");
        let mut stage = Stage::with_nodes(options, random.random_range(NODES), STEP_MAX)?;
        if random.random() {
            for core in &mut stage.cores {
                core.zone = Some(Region::new(&format!("zone-{}", core.id % ZONES))?);
            }
        }
        Ok(Self {
            traffic: stage.set_up(Traffic::start)?,
            stage,
            random,
            report: ShardsReport::default(),
            members: Members::default(),
        })
    }

    fn run_for(&mut self, time: Us) {
        let until = self.stage.now + time;
        while self.stage.now < until {
            self.stage.window();
            if self.stage.now.is_multiple_of(OBSERVE_EVERY) {
                self.observe();
            }
        }
    }

    fn run_between(&mut self, times: RangeInclusive<Us>) {
        let time = self.random.random_range(times);
        self.run_for(time);
    }

    fn observe(&mut self) {
        self.members.observe(&self.stage, &self.stage.env.tallies);
    }

    /// Runs until `attempt` succeeds, or returns its last error after [`STEP_MAX`].
    fn eventually<T>(&mut self, mut attempt: impl FnMut(&mut Self) -> Result<T>) -> Result<T> {
        let deadline = self.stage.now + STEP_MAX;
        loop {
            match attempt(self) {
                Err(_) if self.stage.now < deadline => self.run_for(OBSERVE_EVERY),
                result => return result,
            }
        }
    }

    /// Runs a task on the clients' host until it is done.
    fn call<T: Send + 'static>(&mut self, task: impl Future<Output = T> + Send + 'static) -> Result<T> {
        let mut result = self.stage.spawn(task);
        self.eventually(|_| result.try_recv().context("a request hangs"))
    }

    fn core(&self, node: NodeId) -> &Core {
        &self.stage.cores[place(node)]
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.stage.cores.iter().map(node_of).collect()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        cluster::leader(&self.stage.cores, shard).map(|id| NodeId(id.into()))
    }

    /// Counts a check. `seen` describes it if it fails.
    fn check(&self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        self.stage.env.check(subject, holds, seen);
    }
}
