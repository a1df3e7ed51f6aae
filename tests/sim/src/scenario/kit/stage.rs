//! The cluster as a script drives it: tasks on the clients' host, the passing of time, and common faults.

use std::panic::Location;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use throng_protocol::cluster::NodeRequest;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, DataPlane, Plane};
use tokio::sync::oneshot;

use super::{Env, MS, extend};
use crate::cluster::{self, CORES, Core};
use crate::net::{Conditions, HostId, Us};
use crate::scenario::Options;
use crate::simulation::{Outcome, Simulation, WINDOW};

/// The attempts to transfer a leadership, and the time that each gets.
const TRANSFERS_MAX: usize = 100;
const TRANSFER: Us = 100 * MS;

/// Time passes only within its methods, and those of its [`Simulation`].
#[derive(Debug)]
pub struct Stage {
    simulation: Simulation,
    pub env: Env,
    /// The longest that one step of the script may take.
    step_max: Us,
    fail_fast: bool,
}

extend!(Stage, mut simulation: Simulation);

impl Stage {
    /// The standard cluster at the newest version, down: one management shard, two message shards and one session shard.
    pub fn new(options: Options, step_max: Us) -> Result<Self> {
        Self::with_nodes(options, CORES, step_max)
    }

    pub fn with_nodes(options: Options, nodes: u8, step_max: Us) -> Result<Self> {
        let simulation = Simulation::for_scenario(options.seed, nodes, Vec::new());
        Self::on(options, simulation, step_max)
    }

    pub fn on(options: Options, mut simulation: Simulation, step_max: Us) -> Result<Self> {
        let env = Env::new(options, simulation.net.clone(), simulation.boot_operator()?)?;
        Ok(Self {
            simulation,
            env,
            step_max,
            fail_fast: options.fail_fast,
        })
    }

    pub fn with_shards(mut self, plane: DataPlane, count: u8) -> Self {
        self.cores
            .iter_mut()
            .for_each(|core| core.set_shards(plane, count));
        self
    }

    pub fn with_rare_snapshots(mut self) -> Self {
        self.cores.iter_mut().for_each(Core::snapshot_rarely);
        self
    }

    /// Starts the cluster, and runs the task that creates the scenario's app and clients.
    pub fn set_up<T: Send + 'static, F>(&mut self, task: impl FnOnce(Env) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>> + Send + 'static,
    {
        self.start_nodes();
        self.call(task(self.env.clone())).context("the setup hangs")?
    }

    /// Stops all hosts and reads the disks.
    pub fn finish(self) -> Outcome {
        self.simulation.finish()
    }

    pub fn run_for(&mut self, time: Us) {
        (0..time.div_ceil(WINDOW)).for_each(|_| self.window());
    }

    /// Runs for one to three times `least`.
    pub fn run_for_some(&mut self, least: Us) {
        self.run_for(self.env.random("wait").random_range(least..=3 * least));
    }

    /// Runs until a condition holds, which is tested at an interval.
    #[track_caller]
    pub fn run_until(&mut self, interval: Us, holds: &mut dyn FnMut(&Self) -> bool) -> Result<()> {
        let (deadline, caller) = (self.now + self.step_max, Location::caller());
        while !holds(self) {
            ensure!(self.now < deadline, "at {deadline} us the step at {caller} hangs");
            ensure!(
                !(self.fail_fast && self.env.tallies.has_failed()),
                "stopped at a failed check"
            );
            self.run_for(interval);
        }
        Ok(())
    }

    /// Runs until a spawned task is done.
    #[track_caller]
    pub fn join<T>(&mut self, mut task: oneshot::Receiver<T>) -> Result<T> {
        let mut result = None;
        self.run_until(WINDOW, &mut |_| {
            result = task.try_recv().ok();
            result.is_some()
        })?;
        Ok(result.expect("invariant: the task is done"))
    }

    /// Runs a task on the clients' host until it is done.
    #[track_caller]
    pub fn call<T: Send + 'static>(&mut self, task: impl Future<Output = T> + Send + 'static) -> Result<T> {
        self.join(self.spawn(task))
    }

    /// The same for a task that needs the scenario's shared state.
    #[track_caller]
    pub fn call_on<W, F>(&mut self, world: &Arc<W>, task: impl FnOnce(Arc<W>) -> F) -> Result<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        self.call(task(Arc::clone(world)))
    }

    /// Runs a task while `faults` happen, and then until the cluster has recovered and the task is done.
    #[track_caller]
    pub fn during<T: Send + 'static>(
        &mut self,
        task: impl Future<Output = T> + Send + 'static,
        faults: &dyn Fn(&mut Self) -> Result<()>,
    ) -> Result<T> {
        let task = self.spawn(task);
        faults(self)?;
        self.converge();
        self.join(task)
    }

    /// The place of a shard's leader. Waits for an election or a transfer to end.
    pub fn leader(&mut self, shard: ShardId) -> Result<usize> {
        let leader = |stage: &Self| cluster::leader(&stage.cores, shard);
        let _ = self.run_until(WINDOW, &mut |stage| leader(stage).is_some());
        let id = leader(self).with_context(|| format!("shard {shard} has no leader"))?;
        Ok(usize::from(id) - 1)
    }

    /// A task that requests once that a shard's current leader hands over to a node.
    pub fn hand_over(&self, shard: ShardId, target: u8) -> impl Future<Output = ()> + use<> {
        let (operator, leader) = (self.env.back_end.clone(), cluster::leader(&self.cores, shard));
        let hand_over = Some((vec![shard], NodeId(target.into())));
        async move {
            if let Some(leader) = leader {
                operator
                    .ask_node(leader, &NodeRequest::Leaders { hand_over }.into())
                    .await;
            }
        }
    }

    /// Makes the core node at a place the leader of a shard.
    pub fn transfer(&mut self, shard: ShardId, place: usize) -> Result<()> {
        let target = self.cores[place].id;
        for _ in 0..TRANSFERS_MAX {
            if cluster::leader(&self.cores, shard) == Some(target) {
                return Ok(());
            }
            self.call(self.hand_over(shard, target))?;
            self.run_for(TRANSFER);
        }
        bail!("node {target} does not become the leader of shard {shard}")
    }

    pub fn any_shard(&self, map: &ClusterMap, plane: Plane) -> Result<ShardId> {
        let shards: Vec<ShardId> = map.shard_ids(plane).collect();
        let shard = shards.choose(&mut self.env.random("shard"));
        shard.copied().context("a plane without shards")
    }

    /// The place of a random edge.
    pub fn any_edge(&self) -> usize {
        self.env.random("edge").random_range(0..self.edges.len())
    }

    /// Keeps a shard's leader down for one to three times `least`.
    pub fn kill_leader(&mut self, shard: ShardId, least: Us) -> Result<()> {
        let place = self.leader(shard)?;
        self.crash_core(place);
        self.run_for_some(least);
        self.start_core(place);
        Ok(())
    }

    pub fn restart_edge(&mut self) -> Result<()> {
        let place = self.any_edge();
        self.crash_edge(place);
        self.run_for_some(100 * MS);
        self.start_edge(place);
        Ok(())
    }

    pub fn random_faults(&mut self) -> Result<()> {
        self.run_random_faults();
        Ok(())
    }

    /// Cuts a host off from all other core nodes. It keeps its links to edges and clients.
    pub fn isolate(&self, host: HostId) {
        tracing::debug!("{} us: {host:?} is isolated", self.now);
        let cores: Vec<HostId> = self.cores.iter().map(|core| core.host.id).collect();
        self.net.set(|net| net.separate(&[host], &cores));
    }

    /// Isolates a shard's leader for a time.
    pub fn isolate_leader(&mut self, shard: ShardId, time: Us) -> Result<()> {
        let place = self.leader(shard)?;
        self.isolate(self.cores[place].host.id);
        self.run_for(time);
        self.heal();
        Ok(())
    }

    /// Cuts the link between the core nodes at two places.
    pub fn cut(&self, one: usize, other: usize) {
        let [one, other] = [one, other].map(|place| self.cores[place].host.id);
        self.net.set(|net| net.separate(&[one], &[other]));
    }

    /// Ends all cuts.
    pub fn heal(&self) {
        self.net.set(Conditions::heal);
    }
}
