//! The scheduler of one seed: it runs all hosts window by window, from the first boot to the final scan of the disks.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rand::RngExt as _;
use throng_protocol::cluster::NewNode;
use throng_protocol::ids::{NodeId, Seq, ShardId};
use tokio::sync::oneshot;

use crate::clients::Device;
use crate::cluster::{CORES, Core, EDGES, Edge, core_address};
use crate::dumps::Dump;
use crate::exchange::{self, Exchange, Step};
use crate::faults::Faults;
use crate::grey::{self, GreyFault};
use crate::history::{Channel, Client, Host as Where, Phase, What};
use crate::host::Host;
use crate::net::{Conditions, Network, Us};
use crate::rate_limits::{self, Rollout};
use crate::recorder::Recorder;
use crate::rng::stream;
use crate::run::Run;
use crate::{levels, scan, sealing, setup, stale, world};

/// The duration of one scheduling step ("window"), which is also the network's minimum delay.
pub(crate) const WINDOW: Us = 5_000;
/// The time limit for starting the cluster and creating the groups. No faults are injected meanwhile.
const SETUP_MAX: Us = 20_000_000;
/// The duration of the fault phase.
pub(crate) const SAFETY: Us = 14_000_000;
/// The time limit for convergence after the last fault. It covers idle timeouts, elections and retries.
const LIVENESS_MAX: Us = 60_000_000;
/// The maximum number of restarts of failed nodes after the last fault. More indicate a crash loop, which would take minutes to simulate.
const RESTARTS_MAX: usize = 30;
/// The idle time before the disks are read, since applied state reaches them with a delay.
const QUIET: Us = 1_000_000;
/// The time limit for an applied entry to reach the disk. It waits up to a second for the shard's flush, another for the store's
/// checkpoint, and 100 ms for a group commit.
const PERSIST_MAX: Us = 2_500_000;
/// The time limit for all disks to agree, however many entries are committed meanwhile.
const FLUSH_MAX: Us = 8_000_000;
/// The interval at which leaders and Raft progress are polled.
const LOOK: Us = 20_000;
/// The interval at which disks are searched for sealed entries and for removed text.
const LOOK_AT_SEGMENTS: Us = 250_000;
/// The time limit for removed text to leave the segments, including the flushes and the sealer's pauses around [`sealing::PURGE_S`].
const PURGE_MAX: Us = 12_000_000;

/// A run in progress.
#[derive(Debug)]
pub struct Simulation {
    seed: u64,
    /// The true simulated time.
    pub now: Us,
    pub net: Network,
    pub(crate) recorder: Recorder,
    /// The core nodes. A parameter named `place` is an index into this vector, `edges` or `devices`, except in [`Self::place_of`].
    pub cores: Vec<Core>,
    pub edges: Vec<Edge>,
    pub devices: Vec<Device>,
    setup: Host,
    /// Set by the operator's task when the cluster version has been raised.
    raised: Arc<AtomicBool>,
    has_risen: bool,
    exchange: Option<Exchange>,
    /// The rollout of the seed's rate limits, until all nodes have them.
    rollout: Option<Rollout>,
    everyday: Conditions,
    recording: bool,
    leaders: BTreeMap<(ShardId, u64), u8>,
    seen: BTreeMap<(u8, ShardId), (u64, u64)>,
    /// The last sealed entry of each channel that the history has.
    sealed: BTreeMap<Channel, Seq>,
    dumps: Vec<Dump>,
    broken: Option<String>,
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    pub run: Run,
    /// A failure of the run itself: it did not start or converge, a disk is unreadable, or a host started a thread and broke determinism.
    pub broken: Option<String>,
    /// Its duration in simulated time.
    pub lasted: Us,
}

impl Simulation {
    /// Creates all hosts of a seed. They start out down.
    pub fn new(seed: u64) -> Self {
        let mut simulation = Self::with_hosts(seed, CORES, world::clients().collect());
        if grey::applies_to(seed) {
            simulation.everyday.far = None;
            simulation.net.set(|net| net.far = None);
        }
        let cold_reads = NonZeroU64::new(8).filter(|_| stream(seed, "cold reads").random_bool(1.0 / 3.0));
        simulation
            .cores
            .iter_mut()
            .for_each(|core| core.cold_reads = cold_reads);
        simulation
    }

    /// Creates the hosts of a scenario, which start out down: `nodes` core nodes at the newest cluster version, the edges, and a device
    /// for each of `clients`. With more than [`CORES`] nodes, the scenario must inject its own faults.
    pub(crate) fn for_scenario(seed: u64, nodes: u8, clients: Vec<Client>) -> Self {
        let mut simulation = Self {
            has_risen: true,
            recording: true,
            ..Self::with_hosts(seed, nodes, clients)
        };
        simulation
            .cores
            .iter_mut()
            .for_each(|core| core.found_newest(nodes));
        simulation
    }

    fn with_hosts(seed: u64, nodes: u8, clients: Vec<Client>) -> Self {
        let net = Network::new(seed, WINDOW);
        let mut cores: Vec<Core> = (1..=CORES).map(|id| Core::new(&net, id, seed)).collect();
        let edges = (1..=EDGES).map(|id| Edge::new(&net, id)).collect();
        cores.extend((CORES + 1..=nodes).map(|id| Core::new(&net, id, seed)));
        let devices = clients
            .into_iter()
            .map(|client| Device::new(&net, client))
            .collect();
        let mut simulation = Self {
            seed,
            now: 0,
            setup: Host::new(&net),
            raised: Arc::default(),
            has_risen: false,
            exchange: None,
            rollout: None,
            recorder: Recorder::new(seed),
            cores,
            edges,
            devices,
            everyday: Conditions::calm(WINDOW),
            recording: false,
            leaders: BTreeMap::new(),
            seen: BTreeMap::new(),
            sealed: BTreeMap::new(),
            dumps: Vec::new(),
            broken: None,
            net,
        };
        Faults::dress(seed, &mut simulation);
        Faults::send_away(seed, &mut simulation);
        let everyday = &mut simulation.everyday;
        simulation.net.set(|net| everyday.clone_from(net));
        simulation
    }

    /// Runs all phases: setup, faults, convergence and the scan of the disks.
    pub fn run(mut self) -> Outcome {
        if let Err(error) = self.set_up() {
            self.broken.get_or_insert(error);
            return self.finish();
        }
        self.recording = true;
        self.record(Where::World, What::Phase(Phase::Safety));
        if let Some(far) = &self.everyday.far {
            let side = far.hosts.iter().fold(0, |bits, host| bits | 1 << host.0);
            let ms = far.delay / 1_000;
            self.record(Where::World, What::Far { side, ms });
        }
        Faults::throttle(self.seed, &self);
        for place in 0..self.devices.len() {
            self.start_device(place);
        }
        let rise = levels::due(self.seed, SAFETY).map(|after| self.now + after);
        if grey::applies_to(self.seed) {
            let mut fault = GreyFault::new(self.seed, self.now);
            self.run_under(rise, &mut |simulation| fault.due(simulation));
            GreyFault::stop(&mut self);
        } else {
            self.inject_faults(rise);
        }
        self.converge();
        self.flush();
        self.finish()
    }

    fn inject_faults(&mut self, rise: Option<Us>) {
        let mut faults = Faults::new(self.seed, self.now);
        self.run_under(rise, &mut |simulation| faults.due(simulation));
        faults.stop(self);
    }

    /// Runs under faults for [`SAFETY`], and starts raising the cluster version at `rise`.
    fn run_under(&mut self, mut rise: Option<Us>, faults: &mut dyn FnMut(&mut Self)) {
        let until = self.now + SAFETY;
        while self.now < until {
            faults(self);
            if rise.is_some_and(|at| at <= self.now) {
                rise = None;
                self.raise_level();
                self.set_rate_limits(until);
            }
            self.window();
        }
    }

    /// Runs under the seed's faults on the seed's network, and then makes the network perfect.
    pub(crate) fn run_random_faults(&mut self) {
        self.net.set(|net| net.clone_from(&self.everyday));
        self.inject_faults(None);
        self.use_perfect_network();
    }

    /// Ends all cuts, packet loss and long delays.
    pub(crate) fn use_perfect_network(&self) {
        self.net.set(|net| *net = Conditions::calm(WINDOW));
    }

    /// Runs until the cluster and the workload have recovered. The run fails if that exceeds [`LIVENESS_MAX`] or [`RESTARTS_MAX`].
    pub(crate) fn converge(&mut self) {
        self.record(Where::World, What::Phase(Phase::Liveness));
        let (until, mut restarts) = (self.now + LIVENESS_MAX, 0);
        while self.now < until && self.unsettled().is_some() {
            self.window();
            // A node may notice only now that its disk was full.
            restarts += self.restart_stopped();
            if restarts > RESTARTS_MAX {
                self.broken
                    .get_or_insert(format!("nodes have failed {restarts} times after the last fault"));
                return;
            }
        }
        if let Some(reason) = self.unsettled() {
            let reason = format!(
                "not settled {} s after the last fault: {reason}",
                LIVENESS_MAX / 1_000_000
            );
            self.broken.get_or_insert(reason);
        }
    }

    /// Runs for [`QUIET`], and then while the replicas' applied indexes differ in memory or on disk. Background work, such as a leader
    /// transfer, may commit an entry at any time, so each applied entry restarts [`PERSIST_MAX`], up to [`FLUSH_MAX`] in all.
    pub(crate) fn flush(&mut self) {
        self.persist();
        match self.await_purge() {
            Ok(false) => {}
            Ok(true) => self.persist(),
            Err(reason) => self.broken = self.broken.take().or(Some(reason)),
        }
        self.record(Where::World, What::Phase(Phase::Scan));
    }

    fn persist(&mut self) {
        let began = self.now;
        while self.now < began + QUIET {
            self.window();
        }
        let (mut applied, mut since) = (Vec::new(), self.now);
        while self.now < (since + PERSIST_MAX).min(began + FLUSH_MAX) && self.uneven() {
            let current: Vec<_> = self.cores.iter().map(Core::applied).collect();
            if current != applied {
                (applied, since) = (current, self.now);
            }
            self.window();
        }
    }

    /// Runs until the segments of the running nodes have lost the removed text that they hold now, and returns whether there was any.
    /// Fails after [`PURGE_MAX`].
    pub(crate) fn await_purge(&mut self) -> Result<bool, String> {
        let (began, mut waiting) = (self.now, sealing::removed_entries(&self.cores));
        while let Some((node, shard, key)) = waiting.first() {
            if self.now >= began + PURGE_MAX {
                return Err(format!(
                    "a segment of shard {shard} on node {node} keeps the removed entry {key:02x?}"
                ));
            }
            (0..LOOK_AT_SEGMENTS / WINDOW).for_each(|_| self.window());
            waiting = &waiting & &sealing::removed_entries(&self.cores);
        }
        Ok(self.now > began)
    }

    fn set_up(&mut self) -> Result<(), String> {
        self.start_nodes();
        let host = self.boot_operator().map_err(|error| error.to_string())?.id;
        let made = self.spawn(setup::run(self.net.clone(), host, self.seed));
        let made = self.wait_for(made, SETUP_MAX);
        self.setup.crash();
        let made =
            made.ok_or_else(|| format!("the groups were not created within {} s", SETUP_MAX / 1_000_000))?;
        made.map_err(|error| error.to_string())
    }

    /// Starts all core nodes and edges that are down.
    pub(crate) fn start_nodes(&mut self) {
        for place in 0..self.cores.len() {
            self.start_core(place);
        }
        for place in 0..self.edges.len() {
            self.start_edge(place);
        }
    }

    /// Boots the operator's host, which also runs the clients of a scenario.
    pub(crate) fn boot_operator(&mut self) -> std::io::Result<&Host> {
        self.setup.boot(self.now)?;
        Ok(&self.setup)
    }

    /// Starts a task on the operator's host.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (done, result) = oneshot::channel();
        self.setup.spawn(async move { drop(done.send(task.await)) });
        result
    }

    /// Runs until a task is done; `None` if that takes more than `limit`.
    fn wait_for<T>(&mut self, mut result: oneshot::Receiver<T>, limit: Us) -> Option<T> {
        (0..limit / WINDOW).find_map(|_| {
            self.window();
            result.try_recv().ok()
        })
    }

    /// Starts the operator's task that raises the cluster version.
    fn raise_level(&mut self) {
        if let Err(error) = self.setup.boot(self.now) {
            self.broken.get_or_insert(error.to_string());
        }
        let asked = levels::raise(self.net.clone(), self.setup.id, Arc::clone(&self.raised));
        self.setup.spawn(asked);
    }

    /// Starts the operator's task for rate limits, if the seed has them. It shares the host that `raise_level` has booted.
    fn set_rate_limits(&mut self, until: Us) {
        if rate_limits::apply_to(self.seed) {
            let (rollout, operator) = Rollout::new(self.seed, self.net.clone(), self.setup.id, until);
            self.setup.spawn(operator);
            self.rollout = Some(rollout);
        }
    }

    /// Runs all hosts for one window.
    pub(crate) fn window(&mut self) {
        let start = self.now;
        for host in self.hosts_mut() {
            host.run(start, WINDOW);
        }
        self.now = start + WINDOW;
        self.net.step(self.now);
        self.recorder.window_ends();
        if self.raised.swap(false, Ordering::Relaxed) {
            self.has_risen = true;
            self.record(Where::World, What::Raised);
        }
        self.go_on_with_exchange();
        if let Some(rollout) = self.rollout.take_if(|rollout| rollout.is_complete(&self.cores)) {
            for limit in rollout.fixed {
                self.record(Where::World, What::RateLimited(limit));
            }
        }
        for client in self.recorder.take_restarts() {
            let place = usize::from(client.0);
            self.devices[place].crash(&self.recorder, self.now);
            self.start_device(place);
        }
        if self.now.is_multiple_of(LOOK) {
            self.look();
            stale::resync(self);
        }
        if self.now.is_multiple_of(LOOK_AT_SEGMENTS) && !self.devices.is_empty() {
            self.look_at_segments();
        }
    }

    /// All hosts: core nodes, edges, devices, and last the operator's.
    pub fn hosts_mut(&mut self) -> impl Iterator<Item = &mut Host> {
        let cores = self.cores.iter_mut().map(|core| &mut core.host);
        let edges = self.edges.iter_mut().map(|edge| &mut edge.host);
        let devices = self.devices.iter_mut().map(|device| &mut device.host);
        cores.chain(edges).chain(devices).chain([&mut self.setup])
    }

    /// The history's name for a core node or an edge, by its index in [`Self::hosts_mut`].
    pub fn place_of(&self, place: usize) -> Where {
        match self.cores.get(place) {
            Some(core) => Where::Core(core.id),
            None => Where::Edge(self.edges[place - self.cores.len()].id),
        }
    }

    /// Records an event at the current time, unless the run is still in its setup.
    pub fn record(&self, host: Where, what: What) {
        if self.recording {
            tracing::debug!("{} us: {host:?} {what:?}", self.now);
            self.recorder.record(self.now, host, what);
        }
    }

    /// Records new leaders, purges and snapshots.
    fn look(&mut self) {
        for place in 0..self.cores.len() {
            let node = self.cores[place].id;
            for progress in self.cores[place].progress() {
                let shard = progress.shard;
                if let Some(term) = progress.leads
                    && self.leaders.insert((shard, term), node) != Some(node)
                {
                    self.record(Where::Core(node), What::LeaderChanged { shard, term, node });
                }
                let now = (progress.purged, progress.installed);
                let before = self.seen.insert((node, shard), now).unwrap_or(now);
                if now.0 > before.0 {
                    let index = now.0;
                    self.record(Where::Core(node), What::Purged { shard, index });
                }
                if now.1 > before.1 {
                    let index = now.1;
                    self.record(Where::Core(node), What::Installed { shard, index });
                }
            }
        }
    }

    /// Records how far the leaders have sealed each channel.
    fn look_at_segments(&mut self) {
        for core in self.cores.iter().filter(|core| core.seal_after_s.is_some()) {
            for progress in core.progress().iter().filter(|progress| progress.leads.is_some()) {
                for (channel, upto) in sealing::last_sealed(&core.disk.durable(), progress.shard) {
                    if self.sealed.get(&channel) < Some(&upto) {
                        self.sealed.insert(channel, upto);
                        self.record(Where::Core(core.id), What::Sealed { channel, upto });
                    }
                }
            }
        }
    }

    /// Describes a core node or an edge that is not ready.
    pub(crate) fn unready(&self) -> Option<String> {
        let cores = self.cores.iter();
        let mut unready =
            cores.filter_map(|core| core.unready().map(|reason| format!("core {}: {reason}", core.id)));
        let edges = self.edges.iter();
        let mut edges =
            edges.filter_map(|edge| edge.unready().map(|reason| format!("edge {}: {reason}", edge.id)));
        unready.next().or_else(|| edges.next())
    }

    fn unsettled(&self) -> Option<String> {
        let exchanged = self.exchange.as_ref().map(|exchange| exchange.place);
        let exchanged =
            exchanged.map(|place| format!("core {} is still being replaced", self.cores[place].id));
        self.unready()
            .or(exchanged)
            .or_else(|| {
                self.rollout
                    .as_ref()
                    .map(|_| "a core node lacks the rate limits".to_owned())
            })
            .or_else(|| self.recorder.settled().err().filter(|_| !self.devices.is_empty()))
            .or_else(|| self.lagging())
    }

    /// Whether the replicas' applied indexes differ, in memory or on disk. Followers learn of a commit and write its effects with a delay.
    fn uneven(&self) -> bool {
        if self.lagging().is_some() {
            return true;
        }
        let applied = scan::applied(&self.cores);
        let first = applied.first();
        applied.iter().any(|of_node| Some(of_node) != first)
    }

    /// Describes a replica that has applied less than another one of its shard.
    fn lagging(&self) -> Option<String> {
        let mut most: BTreeMap<ShardId, u64> = BTreeMap::new();
        let all: Vec<_> = self
            .cores
            .iter()
            .flat_map(|core| {
                core.applied()
                    .into_iter()
                    .map(|(shard, applied)| (core.id, shard, applied))
            })
            .collect();
        for (_, shard, applied) in &all {
            let known = most.entry(*shard).or_default();
            *known = (*known).max(*applied);
        }
        let lagging = all
            .iter()
            .find(|(_, shard, applied)| most.get(shard) != Some(applied));
        lagging.map(|(node, shard, applied)| {
            format!("node {node} has applied shard {shard} only up to {applied}")
        })
    }

    /// Starts a core node that is down.
    pub fn start_core(&mut self, place: usize) {
        let core = &mut self.cores[place];
        if core.host.is_up() {
            return;
        }
        if let Err(error) = core.start(&self.net, self.now) {
            self.broken.get_or_insert(error.to_string());
        }
        self.record(Where::Core(self.cores[place].id), What::Restart);
    }

    /// Kills a core node.
    pub fn crash_core(&mut self, place: usize) {
        let (id, lost) = (self.cores[place].id, self.cores[place].lost);
        let failures = self.cores[place].segment_failures();
        self.cores[place].crash();
        let event = self.recorder.events();
        if !self.cores[place].is_damaged {
            let durable = self.cores[place].disk.durable();
            self.dumps.extend(Dump::all(event, (id, lost), &*durable));
            // The restart would hide that a reader has missed a segment.
            self.dumps
                .extend(failures.into_iter().map(|(shard, reason)| Dump {
                    event,
                    node: id,
                    lost,
                    shard,
                    found: Err(reason),
                }));
        }
        self.seen.retain(|(node, _), _| *node != id);
        self.record(Where::Core(id), What::Crash);
    }

    /// Kills a core node, and restarts it at once.
    pub fn restart_core(&mut self, place: usize) {
        self.crash_core(place);
        self.start_core(place);
    }

    /// The indices of the running core nodes that may discard their store now, by the product's rule for a damaged store.
    ///
    /// The result is empty until the cluster is upgraded, since it admits no emptied node before. It is also empty while an operator
    /// replaces a node, and while a node has a restored disk.
    pub fn may_discard_store(&self) -> Vec<usize> {
        if !self.has_risen || self.exchange.is_some() || self.cores.iter().any(|core| core.is_restored) {
            return Vec::new();
        }
        (0..self.cores.len())
            .filter(|place| self.cores[*place].host.is_up() && self.peers_suffice(*place))
            .collect()
    }

    /// Whether every shard still has a working majority without the core node at index `place`.
    pub fn peers_suffice(&self, place: usize) -> bool {
        let peers = self.cores.iter().filter(|core| core.id != self.cores[place].id);
        let reports = peers.map(|core| (NodeId(core.id.into()), core.report()));
        throng_core::discard_blocker(&reports.collect()).is_none()
    }

    /// Kills a core node and wipes its disk.
    pub fn empty_core(&mut self, place: usize, seed: u64) {
        self.crash_core(place);
        self.cores[place].lose_disk(seed);
        self.record(Where::Core(self.cores[place].id), What::DiskEmptied);
    }

    /// Wipes a core node's disk, and starts an operator who removes the node and adds it again.
    pub fn exchange_core(&mut self, place: usize, seed: u64) {
        self.empty_core(place, seed);
        let exchange = Exchange::new(place);
        let id = self.cores[place].id;
        let node = NewNode {
            node: NodeId(id.into()),
            address: core_address(id).to_string(),
        };
        let operates = exchange::operate(self.net.clone(), self.setup.id, node, exchange.clone());
        self.setup.spawn(operates);
        self.exchange = Some(exchange);
    }

    /// Whether a node replacement is in progress.
    pub(crate) fn is_exchanging(&self) -> bool {
        self.exchange.is_some()
    }

    fn go_on_with_exchange(&mut self) {
        let Some(exchange) = self.exchange.clone() else {
            return;
        };
        match exchange.step() {
            Step::Out => {
                self.start_core(exchange.place);
                exchange.reach(Step::Adding);
            }
            Step::Done => {
                self.exchange = None;
                let id = self.cores[exchange.place].id;
                self.record(Where::Core(id), What::Exchanged);
            }
            Step::Removing | Step::Adding => {}
        }
    }

    /// Starts an edge that is down.
    pub fn start_edge(&mut self, place: usize) {
        let edge = &mut self.edges[place];
        if edge.host.is_up() {
            return;
        }
        if let Err(error) = edge.start(&self.net, self.now) {
            self.broken.get_or_insert(error.to_string());
        }
        self.record(Where::Edge(self.edges[place].id), What::Restart);
    }

    /// Kills an edge.
    pub fn crash_edge(&mut self, place: usize) {
        self.edges[place].crash();
        self.record(Where::Edge(self.edges[place].id), What::Crash);
    }

    /// Restarts the failed nodes, as an operator would. Returns their number.
    pub fn restart_stopped(&mut self) -> usize {
        let mut restarts = 0;
        for place in 0..self.cores.len() {
            if self.cores[place].has_stopped() {
                self.restart_core(place);
                restarts += 1;
            }
        }
        restarts
    }

    pub(crate) fn start_device(&mut self, place: usize) {
        let device = &mut self.devices[place];
        if let Err(error) = device.start(&self.net, &self.recorder, self.seed, self.now) {
            self.broken.get_or_insert(error.to_string());
        }
        let client = device.client;
        self.record(Where::Client(client), What::Restart);
    }

    /// Sets the rates of packet loss and extra delay.
    pub fn rough(&self, lost_ppm: u32, held_up_ppm: u32) {
        self.net.set(|net| {
            net.lost_ppm = lost_ppm;
            net.held_up_ppm = held_up_ppm;
            net.held_up_max = net.held_up_max.max(150_000);
        });
    }

    /// Restores the seed's baseline loss and extra delay.
    pub fn calm(&self) {
        let everyday = &self.everyday;
        self.net.set(|net| {
            net.lost_ppm = everyday.lost_ppm;
            net.held_up_ppm = everyday.held_up_ppm;
            net.held_up_max = everyday.held_up_max;
        });
    }

    /// Stops all hosts and reads the disks.
    pub(crate) fn finish(mut self) -> Outcome {
        let threads = self.hosts_mut().any(|host| host.has_started_threads());
        if threads {
            self.broken
                .get_or_insert("a host has started a thread".to_owned());
        }
        let lasted = self.now;
        let event = self.recorder.events();
        for core in &self.cores {
            self.dumps
                .extend(Dump::all(event, (core.id, core.lost), &*core.disk.durable()));
        }
        for host in self.hosts_mut() {
            host.crash();
        }
        let mut logs = scan::logs(&self.cores).unwrap_or_else(|error| {
            self.broken.get_or_insert(error);
            crate::logs::FinalLogs::default()
        });
        logs.dumps = self.dumps;
        Outcome {
            run: Run::new(self.recorder.into_history(), logs),
            broken: self.broken,
            lasted,
        }
    }
}
