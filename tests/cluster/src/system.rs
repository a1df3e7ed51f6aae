//! A cluster for fault injection: three core nodes on disks that can be blocked or filled, and some edges. Traffic between the
//! processes passes through the proxy, as does that of clients in simulated regions.
//!
//! Each process is a `--supervised` child whose stdin is a pipe from this one, so it exits when this process ends for any reason.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rustix::process::Signal;
pub use throng_harness::blocking;
use throng_harness::observe;
use throng_raft_store::inspect::Replica;
use tokio::time::timeout;

use crate::ctl::{Addresses, Ctl};
use crate::disk::{self, Disk};
use crate::process::{Binary, NODE_PATIENCE, Running, log_file};
use crate::proxy::{Net, Party};
use crate::status::{self, Status};
use crate::{PATIENCE, logs};

/// The number of core nodes, which tolerates one failure.
pub const CORES: usize = 3;

/// The subdirectory of the main `cluster.json`.
const CLUSTER: &str = "cluster";

/// The first port of the first cluster. All ports are below the ephemeral range, so that a killed node's is still free at its restart.
const PORTS_FIRST: u16 = 7_000;

/// The ports reserved per cluster.
const PORTS_EACH: u16 = 100;

/// The number of clusters in one process before their ports are reused.
const SYSTEMS_MAX: u16 = 200;

/// The maximum number of regions, and of edges in a cluster with regions: each region needs a port for its front of each edge.
pub const REGIONS_MAX: usize = 3;

/// The size and settings of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Shape {
    pub edges: usize,
    /// Regions with clients, at most [`REGIONS_MAX`]. Edge N is in region N.
    pub regions: usize,
    /// The number of management shards.
    pub management: u32,
    /// The number of message shards.
    pub message: u32,
    /// A shard's log entries between two snapshots.
    pub snapshot_every: u64,
    /// A shard's log entries that are retained after a snapshot.
    pub log_keep: u64,
    /// Further TOML tables for the core nodes.
    pub settings: &'static str,
}

impl Shape {
    /// Two edges, few shards, and the default log settings.
    pub const LONG_LOGS: Self = Self {
        edges: 2,
        regions: 0,
        management: 1,
        message: 2,
        snapshot_every: 20_000,
        log_keep: 2_000,
        settings: "",
    };

    /// Frequent snapshots and log purges, so that a node needs a snapshot even after a short outage.
    pub const SHORT_LOGS: Self = Self {
        snapshot_every: 150,
        log_keep: 50,
        ..Self::LONG_LOGS
    };
}

/// The size of an LMDB page.
const PAGE: usize = 4_096;

/// LMDB's page flag for branch pages.
const PAGE_BRANCH: u8 = 1;
/// LMDB's page flag for the two meta pages.
const PAGE_META: u8 = 8;

/// A running cluster. Dropping it kills every process.
#[derive(Debug)]
pub struct System {
    pub net: Net,
    /// Core node N has the index N - 1.
    pub disks: Vec<Disk>,
    shape: Shape,
    ctl: Ctl,
    dir: PathBuf,
    addresses: AddressPlan,
    variables: Vec<(&'static str, String)>,
    cores: Vec<Option<Running>>,
    edges: Vec<Option<Running>>,
}

/// Assigns the addresses of a cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AddressPlan {
    ip: IpAddr,
    first: u16,
}

impl AddressPlan {
    /// Takes a loopback address that is derived from the process id, and the next range of ports.
    pub(crate) fn new() -> Self {
        static SYSTEMS: AtomicU16 = AtomicU16::new(0);
        let turn = SYSTEMS.fetch_add(1, Ordering::Relaxed) % SYSTEMS_MAX;
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        // 127.64.0.0/10: process ids have at most 22 bits.
        let ip = Ipv4Addr::new(127, 64 | (high & 63), middle, low.max(1));
        Self {
            ip: ip.into(),
            first: PORTS_FIRST + turn * PORTS_EACH,
        }
    }

    pub(crate) fn at(self, offset: usize) -> SocketAddr {
        SocketAddr::new(self.ip, self.first + offset as u16)
    }

    /// The listening address of a core node.
    fn core(self, id: usize) -> SocketAddr {
        self.at(id)
    }

    /// The front that a core node advertises.
    fn front(self, id: usize) -> SocketAddr {
        self.at(10 + id)
    }

    fn edge(self, id: usize) -> SocketAddr {
        self.at(20 + id)
    }

    /// The front of a core node that is dedicated to one edge.
    fn front_of(self, edge: usize, core: usize) -> SocketAddr {
        self.at(30 + edge * 10 + core)
    }

    /// The front of an edge that is dedicated to the clients of a region.
    fn client_front(self, region: usize, edge: usize) -> SocketAddr {
        self.at(28 + region * REGIONS_MAX + edge)
    }

    fn observe_core(self, id: usize) -> SocketAddr {
        self.at(80 + id)
    }

    fn server_api(self, id: usize) -> SocketAddr {
        self.at(85 + id)
    }

    fn observe_edge(self, id: usize) -> SocketAddr {
        self.at(90 + id)
    }
}

impl System {
    /// Starts a new cluster in `dir`, and registers an app.
    pub async fn start(binary: &Binary, dir: &Path, seed: u64, shape: Shape) -> Result<Self> {
        Self::with_variables(binary, dir, seed, shape, Vec::new()).await
    }

    /// Like [`Self::start`], with environment variables for all processes.
    pub async fn with_variables(
        binary: &Binary,
        dir: &Path,
        seed: u64,
        shape: Shape,
        variables: Vec<(&'static str, String)>,
    ) -> Result<Self> {
        fs::create_dir_all(dir).context("creating the directory")?;
        let addresses = AddressPlan::new();
        let library = disk::build(dir)?;
        let mut system = Self {
            net: Net::new(seed),
            disks: (1..=CORES)
                .map(|id| Disk::new(&library, dir, &format!("disk-{id}")))
                .collect(),
            shape,
            ctl: Ctl::new(binary, &dir.join(CLUSTER)),
            dir: dir.to_owned(),
            addresses,
            variables,
            cores: (0..CORES).map(|_| None).collect(),
            edges: (0..shape.edges).map(|_| None).collect(),
        };
        system.open_fronts().await?;
        system.configure()?;
        for id in 1..=CORES {
            system.spawn_core(id)?;
        }
        system.await_cores()?;
        for id in 1..=shape.edges {
            system.spawn_edge(id)?;
        }
        for id in 1..=shape.edges {
            system.await_edge(id)?;
        }
        let edges: Vec<SocketAddr> = (1..=shape.edges).map(|id| addresses.edge(id)).collect();
        system.adopt(CLUSTER, edges, &[])?;
        Ok(system)
    }

    async fn open_fronts(&mut self) -> Result<()> {
        let addresses = self.addresses;
        for id in 1..=CORES {
            let (core, node) = (Party::Core(id), addresses.core(id));
            self.net.know(node, core);
            self.net.front(addresses.front(id), core, node, None).await?;
            for edge in 1..=self.shape.edges {
                let of = Some(Party::Edge(edge));
                self.net
                    .front(addresses.front_of(edge, id), core, node, of)
                    .await?;
            }
        }
        for (region, edge) in self.client_fronts() {
            let (client_front, at) = (addresses.client_front(region, edge), addresses.edge(edge));
            let of = Some(Party::Clients(region));
            self.net.front(client_front, Party::Edge(edge), at, of).await?;
        }
        Ok(())
    }

    /// All pairs of a region and an edge.
    fn client_fronts(&self) -> impl Iterator<Item = (usize, usize)> + use<> {
        let Shape { edges, regions, .. } = self.shape;
        (1..=regions).flat_map(move |region| (1..=edges).map(move |edge| (region, edge)))
    }

    /// Writes one configuration for all core nodes, and one per edge.
    fn configure(&self) -> Result<()> {
        let (dir, addresses) = (self.dir.display(), self.addresses);
        let Shape {
            management,
            message,
            snapshot_every,
            log_keep,
            settings,
            ..
        } = self.shape;
        let head = format!("id = 1\ncluster = \"throng\"\n[tls]\ndevelopment_ca = \"{dir}/tls\"\n");
        let mut core = format!(
            "data = \"{dir}/core-{{id}}\"\n{head}[shards]\nmanagement = {management}\nmessage = {message}\n\
             replicas = {CORES}\n[storage]\nsnapshot_every = {snapshot_every}\nlog_keep = {log_keep}\n{settings}"
        );
        for id in 1..=CORES {
            let (addr, front) = (addresses.core(id), addresses.front(id));
            let (observe, api) = (addresses.observe_core(id), addresses.server_api(id));
            write!(
                core,
                "[[nodes]]\nid = {id}\naddr = \"{addr}\"\nadvertise = \"{front}\"\nobserve = \"{observe}\"\n\
                 server_api = \"{api}\"\n"
            )?;
        }
        fs::write(self.dir.join("core.toml"), core).context("writing a configuration")?;
        for edge in 1..=self.shape.edges {
            let mut text = head.clone();
            for id in 1..=self.shape.edges {
                // An edge passes these addresses on to its clients, who must reach other edges through their region's fronts.
                let listen = match id == edge || edge > self.shape.regions {
                    true => addresses.edge(id),
                    false => addresses.client_front(edge, id),
                };
                let observe = addresses.observe_edge(id);
                write!(
                    text,
                    "[[edges]]\nid = {id}\nlisten = \"{listen}\"\nobserve = \"{observe}\"\n"
                )?;
            }
            for id in 1..=CORES {
                let front = addresses.front_of(edge, id);
                write!(text, "[[nodes]]\nid = {id}\naddr = \"{front}\"\n")?;
            }
            fs::write(self.dir.join(format!("edge-{edge}.toml")), text).context("writing a configuration")?;
        }
        Ok(())
    }

    /// Writes a `cluster.json` with these edges into the subdirectory `name`, and registers the app if it is new. Only the main
    /// file lists the Server API.
    fn adopt(&self, name: &str, edges: Vec<SocketAddr>, flags: &[&str]) -> Result<PathBuf> {
        let apis = (1..=CORES).filter(|_| name == CLUSTER);
        let nodes = Addresses {
            cores: (1..=CORES).map(|id| self.addresses.core(id)).collect(),
            server_apis: apis.map(|id| self.addresses.server_api(id)).collect(),
            edges,
        };
        let ctl = Ctl::new(self.binary(), &self.dir.join(name));
        ctl.adopt(&self.dir.join("tls"), &nodes, flags)?;
        Ok(ctl.cluster)
    }

    /// The name and the `observe` address of each core node, and then of each edge.
    pub fn observed(&self) -> Vec<(String, SocketAddr)> {
        let cores = (1..=CORES).map(|id| (format!("core-{id}"), self.addresses.observe_core(id)));
        let edges = (1..=self.edges()).map(|id| (format!("edge-{id}"), self.addresses.observe_edge(id)));
        cores.chain(edges).collect()
    }

    /// Adds the `observe` addresses to `cluster.json`, so that `throng ctl` reads the metrics too.
    pub fn adopt_observed(&self) -> Result<()> {
        let observed = self.observed().into_iter();
        let flags = Vec::from_iter(observed.map(|(name, address)| format!("--observe={name}={address}")));
        let edges = (1..=self.edges()).map(|id| self.addresses.edge(id)).collect();
        self.adopt(CLUSTER, edges, &Vec::from_iter(flags.iter().map(String::as_str)))
            .map(drop)
    }

    /// The process id of a running core node or edge.
    pub fn pid(&self, party: Party) -> Result<u32> {
        let process = match party {
            Party::Core(id) => self.cores[id - 1].as_ref(),
            Party::Edge(id) => self.edges[id - 1].as_ref(),
            Party::Clients(_) => None,
        };
        process
            .map(Running::pid)
            .with_context(|| format!("{party:?} does not run"))
    }

    /// Writes a `cluster.json` with which a region's clients reach these edges through the proxy, and returns its directory.
    pub fn cluster_of(&self, region: usize, edges: &[usize]) -> Result<PathBuf> {
        let client_fronts: Vec<SocketAddr> = edges
            .iter()
            .map(|edge| self.addresses.client_front(region, *edge))
            .collect();
        let names: Vec<String> = edges.iter().map(ToString::to_string).collect();
        self.adopt(
            &format!("cluster-of-{region}-at-{}", names.join("-")),
            client_fronts,
            &[],
        )
    }

    pub fn binary(&self) -> &Binary {
        &self.ctl.binary
    }

    /// Selects the build for all processes and commands that are started from now on.
    pub fn use_binary(&mut self, binary: &Binary) {
        self.ctl.binary = binary.clone();
    }

    /// The directory of `cluster.json`.
    pub fn cluster(&self) -> PathBuf {
        self.ctl.cluster.clone()
    }

    /// The number of edges.
    pub fn edges(&self) -> usize {
        self.shape.edges
    }

    /// The directory of all configurations, data and logs.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The directories of the core nodes' stores.
    pub fn stores(&self) -> Vec<PathBuf> {
        let store = |id| self.dir.join(format!("core-{id}/store"));
        (1..=CORES).map(store).collect()
    }

    /// Starts a stopped core node without waiting for it.
    pub fn spawn_core(&mut self, id: usize) -> Result<()> {
        let mut command = self.command("core", &self.dir.join("core.toml"), id)?;
        self.disks[id - 1].preload(&mut command);
        self.cores[id - 1] = Some(Running::start(&mut command)?);
        Ok(())
    }

    /// Starts a stopped edge without waiting for it.
    pub fn spawn_edge(&mut self, id: usize) -> Result<()> {
        let config = self.dir.join(format!("edge-{id}.toml"));
        let mut command = self.command("gateway", &config, id)?;
        self.edges[id - 1] = Some(Running::start(&mut command)?);
        Ok(())
    }

    /// Waits until a started edge has printed `ready`.
    pub fn await_edge(&mut self, id: usize) -> Result<()> {
        let edge = self.edges[id - 1].as_mut();
        let edge = edge.ok_or_else(|| anyhow!("edge {id} does not run"))?;
        edge.await_ready().with_context(|| format!("edge {id}"))
    }

    /// Sends SIGKILL to an edge if it is running, and waits for its exit.
    pub fn kill_edge(&mut self, id: usize) -> Result<()> {
        self.edges[id - 1].take().map_or(Ok(()), |mut edge| edge.kill())
    }

    /// Sends SIGTERM to an edge, and waits for a clean exit.
    pub fn stop_edge(&mut self, id: usize) -> Result<()> {
        stop(self.edges[id - 1].take()).with_context(|| format!("stopping edge {id}"))
    }

    /// Sends SIGTERM to a core node, and waits for a clean exit.
    pub fn stop_core(&mut self, id: usize) -> Result<()> {
        stop(self.cores[id - 1].take()).with_context(|| format!("stopping core node {id}"))
    }

    /// [`Self::await_core`] for all core nodes.
    pub fn await_cores(&mut self) -> Result<()> {
        (1..=CORES).try_for_each(|id| self.await_core(id))
    }

    /// Waits until a core node has printed `ready` since its start. Fails if it is not running.
    pub fn await_core(&mut self, id: usize) -> Result<()> {
        let core = self.core(id)?;
        core.await_ready().with_context(|| format!("core node {id}"))
    }

    /// Sends SIGKILL to a core node if it is running, and waits for its exit.
    pub fn kill_core(&mut self, id: usize) -> Result<()> {
        self.cores[id - 1].take().map_or(Ok(()), |mut core| core.kill())
    }

    /// Simulates the loss of a stopped core node's disk, by moving its store aside.
    pub fn lose_disk(&self, id: usize) -> Result<()> {
        let (store, aside) = self.disk_of(id);
        if aside.exists() {
            fs::remove_dir_all(&aside).context("removing the previously lost store")?;
        }
        fs::rename(store, aside).context("moving a store aside")
    }

    /// Replaces a stopped core node's store by the one that [`Self::lose_disk`] last moved aside.
    pub fn find_disk(&self, id: usize) -> Result<()> {
        let (store, aside) = self.disk_of(id);
        fs::remove_dir_all(&store).context("removing the new store")?;
        fs::rename(aside, store).context("moving a store back")
    }

    /// Flips a random bit in a stopped core node's LMDB file: half of the time in a branch or meta page, and otherwise anywhere.
    pub fn flip_bit(&self, id: usize, random: &mut StdRng) -> Result<()> {
        let path = self.disk_of(id).0.join("data/data.mdb");
        let bytes = fs::read(&path).context("reading a store")?;
        let is_structural = |page: &[u8]| {
            page.get(10)
                .is_some_and(|kind| kind & (PAGE_BRANCH | PAGE_META) != 0)
        };
        let pages: Vec<usize> = (0..bytes.len() / PAGE)
            .filter(|page| is_structural(&bytes[page * PAGE..]))
            .collect();
        let anywhere = random.random_range(0..bytes.len());
        let at = match pages.choose(random) {
            Some(page) if random.random() => page * PAGE + random.random_range(0..PAGE),
            _ => anywhere,
        };
        let flipped = bytes[at] ^ 1 << random.random_range(0..8);
        let file = File::options()
            .write(true)
            .open(&path)
            .context("opening a store")?;
        file.write_all_at(&[flipped], at as u64).context("flipping a bit")
    }

    fn disk_of(&self, id: usize) -> (PathBuf, PathBuf) {
        let data = self.data(id);
        (data.join("store"), data.join("store-lost"))
    }

    /// Whether a core node's `/readyz` succeeds.
    pub async fn is_ready(&self, id: usize) -> bool {
        matches!(self.readyz(id).await, Some((true, _)))
    }

    /// Whether a core node's `/readyz` succeeds, and its text; `None` if the node does not answer.
    pub async fn readyz(&self, id: usize) -> Option<(bool, String)> {
        self.observe(id, "/readyz").await
    }

    /// Like [`Self::readyz`], for any path at the node's `observe` address.
    pub async fn observe(&self, id: usize, path: &str) -> Option<(bool, String)> {
        let address = self.addresses.observe_core(id).to_string();
        let response = timeout(Duration::from_secs(2), observe::get(&address, path)).await;
        let (status, text) = response.ok()?.ok()?;
        Some((status == 200, text))
    }

    /// The data directory of a core node.
    pub fn data(&self, id: usize) -> PathBuf {
        self.dir.join(format!("core-{id}"))
    }

    /// Whether a core node that was started has exited by itself.
    pub fn has_exited(&mut self, id: usize) -> Result<bool> {
        self.core(id)?.has_exited()
    }

    /// Raises the cluster version to the newest that the current build supports.
    pub fn finish_upgrade(&self) -> Result<()> {
        self.binary().finish_upgrade(&self.cluster())
    }

    /// Whether a core node was started, and has not been killed or stopped since.
    pub fn runs(&self, id: usize) -> bool {
        self.cores[id - 1].is_some()
    }

    /// Sends SIGSTOP to a core node.
    pub fn pause_core(&mut self, id: usize) -> Result<()> {
        self.core(id)?.signal(Signal::STOP)
    }

    /// Sends SIGCONT to a core node.
    pub fn resume_core(&mut self, id: usize) -> Result<()> {
        self.core(id)?.signal(Signal::CONT)
    }

    /// Kills all core nodes, but no edge.
    pub fn kill_all(&mut self) -> Result<()> {
        (1..=CORES).try_for_each(|id| self.kill_core(id))
    }

    /// Starts a stopped core node, and waits until it has printed `ready`.
    pub fn start_core(&mut self, id: usize) -> Result<()> {
        self.spawn_core(id)?;
        self.await_core(id)
    }

    /// Starts a stopped edge, and waits until it has printed `ready`.
    pub fn start_edge(&mut self, id: usize) -> Result<()> {
        self.spawn_edge(id)?;
        self.await_edge(id)
    }

    /// Drains a core node, starts it with the current build, and waits until it has caught up.
    pub fn restart_core(&mut self, id: usize) -> Result<()> {
        self.stop_core(id)?;
        self.start_core(id)?;
        self.await_whole().map(drop)
    }

    pub fn status(&self) -> Result<Status> {
        Status::ask(self.binary(), &self.cluster())
    }

    /// Waits until every shard has a leader and every replica has caught up.
    pub fn await_whole(&self) -> Result<Status> {
        status::await_whole(self.binary(), &self.cluster(), PATIENCE)
    }

    /// Kills all core nodes, and reads the replicas in each one's store.
    pub fn kill_and_read(&mut self) -> Result<Vec<Vec<Replica>>> {
        self.kill_all()?;
        blocking(|| logs::read(&self.stores()))
    }

    /// Kills all processes, and removes their data if the run has passed.
    pub fn finish(self, has_passed: bool) -> Result<()> {
        let dir = self.dir.clone();
        drop(self);
        crate::clean_up(&dir, has_passed)
    }

    fn core(&mut self, id: usize) -> Result<&mut Running> {
        let core = self.cores[id - 1].as_mut();
        core.ok_or_else(|| anyhow!("core node {id} does not run"))
    }

    fn command(&self, kind: &str, config: &Path, id: usize) -> Result<Command> {
        let mut command = self.binary().node_command(kind, config, id);
        command.arg("--supervised");
        // A node must reach no object store but the test's own.
        let inherited = std::env::vars_os().map(|(name, _)| name);
        for name in inherited.filter(|name| name.as_encoded_bytes().starts_with(b"AWS_")) {
            command.env_remove(name);
        }
        command.envs(self.variables.iter().cloned());
        if id == 2 {
            // With one thread a node uses another kind of tokio runtime, and faults should exercise both kinds.
            command.env("TOKIO_WORKER_THREADS", "1");
        }
        command.stderr(log_file(&self.dir.join(format!("{kind}-{id}.log")))?);
        // A separate process group is orphaned when this process ends. The kernel then sends SIGHUP and SIGCONT to a paused
        // node, which resumes and sees its stdin close.
        command.process_group(0);
        Ok(command)
    }
}

impl AsRef<Ctl> for System {
    fn as_ref(&self) -> &Ctl {
        &self.ctl
    }
}

fn stop(node: Option<Running>) -> Result<()> {
    node.map_or(Ok(()), |mut node| node.stop_cleanly(NODE_PATIENCE))
}
