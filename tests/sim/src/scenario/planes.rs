//! Nine core nodes with one plane each: whole planes and single shards fail while clients write, subscribe and keep live lists.
//!
//! ```text
//!  rounds ──► outage ──► cluster ◄── clients
//!     │                     ▲           │
//!     └─────► probes ───────┘        journal ──► monitor
//! ```
//!
//! The script runs between the simulation's windows. The monitor runs throughout, so it also sees the start and the end of an outage.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use rand::rngs::StdRng;
use throng_protocol::cluster::{NodeRequest, NodesReply, NodesRequest, Reply, ShardsChange, ShardsReport};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, DataPlane, META_SHARD};

use self::clients::Clients;
use super::tallies::Tallies;
use super::{Findings, Scenario};
use crate::clients::BackEnd;
use crate::cluster::{self, Core};
use crate::net::Us;
use crate::rng;
use crate::simulation::Simulation;

mod clients;
mod monitor;
mod outage;
mod probes;
mod rounds;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "planes",
    run: |options, findings| run(options.seed, None, World::play_outages, findings),
};

/// The same cluster with grants that expire during an outage of management.
pub(crate) const GRANT_EXPIRY: Scenario = Scenario {
    name: "grant_expiry",
    run: |options, findings| run(options.seed, Some(SHORT_GRANT_S), World::play_expiry, findings),
};

const MS: Us = 1_000;
const SECOND: Us = 1_000 * MS;

/// The longest that one step of the script may take.
const STEP_MAX: Us = 60 * SECOND;
const MONITOR_EVERY: Us = 250 * MS;

const NODES_PER_PLANE: u8 = 3;
const NODES: u8 = 3 * NODES_PER_PLANE;
const SHORT_GRANT_S: u32 = 60;

/// The cluster and the state of the script.
struct World {
    seed: u64,
    simulation: Simulation,
    random: StdRng,
    operator: BackEnd,
    map: ClusterMap,
    clients: Arc<Clients>,
    /// The shards that are down, and since when.
    down: BTreeMap<ShardId, Us>,
    /// The time by which edges and clients must have adapted to each shard's last failure, return or leader change.
    adapted_at: BTreeMap<ShardId, Us>,
    /// The current round, for error messages.
    round: String,
    tallies: Tallies,
}

fn run(
    seed: u64,
    grant_lifetime_s: Option<u32>,
    script: fn(&mut World) -> Result<()>,
    findings: &mut Findings,
) -> Result<()> {
    let mut world = World::start(seed, grant_lifetime_s)?;
    let ran = script(&mut world).and_then(|()| world.audit());
    let outcome = world.simulation.finish();
    world.tallies.report(findings);
    let acked: usize = world
        .clients
        .channels
        .iter()
        .map(|channel| channel.journal.lock().acked.len())
        .sum();
    findings.check(
        acked > 0,
        format!("{acked} messages in {} s", outcome.lasted / SECOND),
    );
    match outcome.broken {
        Some(reason) => bail!(reason),
        None => ran.context(world.round),
    }
}

async fn wait(time: Us) {
    tokio::time::sleep(Duration::from_micros(time)).await;
}

/// Whether management stays down for six minutes, which takes most of a run's CPU time.
fn is_long(seed: u64) -> bool {
    seed % 4 == 1
}

fn plane_of(node: u8) -> DataPlane {
    DataPlane::ALL[usize::from((node - 1) / NODES_PER_PLANE)]
}

/// Moves all shards to the nodes of their planes, and returns the map.
async fn balance(operator: BackEnd) -> ClusterMap {
    let mut change = Some(ShardsChange::Balance {
        replicas: Some(NODES_PER_PLANE.into()),
    });
    let is_complete = |report: &ShardsReport| {
        !report.placement.is_changing() && (1..=NODES).all(|node| report.is_in_place(NodeId(node.into())))
    };
    loop {
        let request = NodesRequest::Shards {
            change: change.take(),
            dry_run: false,
        };
        match operator.insist(&NodeRequest::Nodes(request).into()).await {
            Reply::Nodes(NodesReply::Shards(report)) if is_complete(&report) => return report.map,
            _ => wait(500 * MS).await,
        }
    }
}

impl World {
    fn start(seed: u64, grant_lifetime_s: Option<u32>) -> Result<Self> {
        let mut simulation = Simulation::with_nodes(seed, NODES, |net, id, seed| {
            let mut core = Core::of_plane(plane_of(id), NODES, net, id, seed);
            core.grant_lifetime_s = grant_lifetime_s;
            if is_long(seed) {
                core.slow_down();
            }
            core
        });
        // The seed's packet loss stays, but a far region would need looser latency bounds.
        simulation.net.set(|net| net.far = None);
        let (host, net) = (simulation.boot()?, simulation.net.clone());
        simulation.converge();
        let set_up = simulation.spawn(async move {
            let operator = BackEnd::new(&net, host)?;
            let map = balance(operator.clone()).await;
            let clients = Clients::start(net, host, seed, &operator, &map).await?;
            anyhow::Ok((operator, map, clients))
        });
        let (operator, map, clients) = simulation
            .wait_for(set_up, 2 * STEP_MAX)
            .context("the setup hangs")??;
        tracing::debug!("{} us: {:?}", simulation.now, map.shards);
        for shard in map.shards.iter().filter(|shard| shard.id != META_SHARD) {
            let mut planes = shard.voters.iter().map(|node| plane_of(node.0 as u8));
            ensure!(
                planes.all(|plane| Some(plane) == DataPlane::of(shard.plane)),
                "{shard:?} is on a node of another plane"
            );
        }
        Ok(Self {
            seed,
            simulation,
            random: rng::stream(seed, "planes"),
            operator,
            map,
            clients,
            down: BTreeMap::new(),
            adapted_at: BTreeMap::new(),
            round: "the start".to_owned(),
            tallies: Tallies::default(),
        })
    }

    fn now(&self) -> Us {
        self.simulation.now
    }

    fn run_until(&mut self, time: Us) {
        while self.now() < time {
            self.simulation.window();
            if self.now().is_multiple_of(MONITOR_EVERY) {
                self.monitor();
            }
        }
    }

    fn run_for(&mut self, time: Us) {
        self.run_until(self.now() + time);
    }

    /// Runs a task on the clients' host until it is done.
    fn call<T: Send + 'static>(&mut self, task: impl Future<Output = T> + Send + 'static) -> Result<T> {
        let (mut result, deadline) = (self.simulation.spawn(task), self.now() + STEP_MAX);
        while self.now() < deadline {
            self.run_for(MS);
            if let Ok(result) = result.try_recv() {
                return Ok(result);
            }
        }
        bail!("a request hangs")
    }

    fn leader(&self, shard: ShardId) -> Option<u8> {
        cluster::leader(&self.simulation.cores, shard)
    }

    /// Counts a check. `seen` describes it if it fails.
    fn check(&mut self, subject: &'static str, holds: bool, seen: impl FnOnce() -> String) {
        let seen = || format!("in {}, {}", self.round, seen());
        self.tallies.check(subject, self.simulation.now, holds, seen);
    }

    /// Checks that a task succeeds.
    fn probe(&mut self, subject: &'static str, task: impl Future<Output = Result<()>> + Send + 'static) {
        let error = self.call(task).flatten().err().map(|error| format!("{error:#}"));
        self.check(subject, error.is_none(), || error.unwrap_or_default());
    }
}
