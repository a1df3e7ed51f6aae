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

use anyhow::{Context as _, Result, bail};
use rand::Rng as _;
use rand::rngs::StdRng;
use throng_protocol::cluster::ShardsReport;
use throng_protocol::ids::{NodeId, Region, ShardId};

use self::members::Members;
use self::traffic::Traffic;
use super::tallies::Tallies;
use super::{Findings, Options, Scenario};
use crate::clients::BackEnd;
use crate::cluster::{self, Core};
use crate::net::Us;
use crate::simulation::Simulation;
use crate::{invariants, rng};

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

const MS: Us = 1_000;
const SECOND: Us = 1_000 * MS;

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
    simulation: Simulation,
    random: StdRng,
    operator: BackEnd,
    traffic: Arc<Traffic>,
    /// The last report of the meta leader.
    report: ShardsReport,
    members: Members,
    tallies: Tallies,
}

fn run(Options { seed, .. }: Options, findings: &mut Findings) -> Result<()> {
    let mut world = World::start(seed)?;
    let ran = world.play();
    let (nodes, maps) = (world.simulation.cores.len(), world.report.map.version);
    let outcome = world.simulation.finish();
    for invariant in invariants::ALL
        .iter()
        .filter(|invariant| INVARIANTS.contains(&invariant.name))
    {
        let violation = (invariant.check)(&outcome.run)
            .err()
            .map(|violation| violation.text);
        world
            .tallies
            .check(invariant.name, outcome.lasted, violation.is_none(), || {
                violation.unwrap_or_default()
            });
    }
    world.members.check(&world.report.map, &mut world.tallies);
    world.tallies.report(findings);
    let (acked, seconds) = (world.traffic.acked(), outcome.lasted / SECOND);
    findings.check(
        acked > 0,
        format!("{nodes} nodes, {maps} maps and {acked} messages in {seconds} s"),
    );
    match outcome.broken {
        Some(reason) => bail!(reason),
        None => ran,
    }
}

/// The index of a node in [`Simulation::cores`].
fn place(node: NodeId) -> usize {
    node.0 as usize - 1
}

fn node_of(core: &Core) -> NodeId {
    NodeId(core.id.into())
}

impl World {
    fn start(seed: u64) -> Result<Self> {
        let mut random = rng::stream(seed, "scale out");
        let nodes = random.random_range(NODES);
        let mut simulation =
            Simulation::with_nodes(seed, nodes, |net, id, seed| Core::one_of(nodes, net, id, seed));
        if random.random() {
            for core in &mut simulation.cores {
                core.zone = Some(Region::new(&format!("zone-{}", core.id % ZONES))?);
            }
        }
        let host = simulation.boot()?;
        let set_up = simulation.spawn(Traffic::start(simulation.net.clone(), host, seed));
        let (operator, traffic) = simulation
            .wait_for(set_up, STEP_MAX)
            .context("the setup hangs")??;
        Ok(Self {
            simulation,
            random,
            operator,
            traffic,
            report: ShardsReport::default(),
            members: Members::default(),
            tallies: Tallies::default(),
        })
    }

    fn run_for(&mut self, time: Us) {
        let until = self.simulation.now + time;
        while self.simulation.now < until {
            self.simulation.window();
            if self.simulation.now.is_multiple_of(OBSERVE_EVERY) {
                self.observe();
            }
        }
    }

    fn run_between(&mut self, times: RangeInclusive<Us>) {
        let time = self.random.random_range(times);
        self.run_for(time);
    }

    fn observe(&mut self) {
        self.members.observe(&self.simulation, &mut self.tallies);
    }

    /// Runs until `attempt` succeeds, or returns its last error after [`STEP_MAX`].
    fn eventually<T>(&mut self, mut attempt: impl FnMut(&mut Self) -> Result<T>) -> Result<T> {
        let deadline = self.simulation.now + STEP_MAX;
        loop {
            match attempt(self) {
                Err(_) if self.simulation.now < deadline => self.run_for(OBSERVE_EVERY),
                result => return result,
            }
        }
    }

    /// Runs a task on the clients' host until it is done.
    fn call<T: Send + 'static>(&mut self, task: impl Future<Output = T> + Send + 'static) -> Result<T> {
        let mut result = self.simulation.spawn(task);
        self.eventually(|_| result.try_recv().context("a request hangs"))
    }

    fn core(&self, node: NodeId) -> &Core {
        &self.simulation.cores[place(node)]
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.simulation.cores.iter().map(node_of).collect()
    }

    fn leader(&self, shard: ShardId) -> Option<NodeId> {
        cluster::leader(&self.simulation.cores, shard).map(|id| NodeId(id.into()))
    }

    /// Counts a check. `seen` describes it if it fails.
    fn check(&mut self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        self.tallies.check(subject, self.simulation.now, holds, seen);
    }
}
