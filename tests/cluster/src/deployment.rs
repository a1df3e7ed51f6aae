//! A cluster whose processes have individual settings, such as planes and pools. Unlike [`crate::system`], it has no proxy.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use throng_client::{Client, ClientConfig, DeviceId, StaticToken};

use crate::ctl::{Addresses, Ctl};
use crate::disk::Disk;
use crate::process::{Binary, NODE_PATIENCE, Running, log_file};
use crate::system::{AddressPlan, blocking};
use crate::{PATIENCE, sdk};

/// The number of shards per plane. Two is the minimum that lets one shard fail while another keeps serving.
pub const SHARDS_PER_PLANE: u32 = 2;

pub const EDGES: usize = 2;

/// Port offsets, to which a process adds its id.
const EDGE_PORTS: usize = 20;
const API_PORTS: usize = 40;
const CORE_OBSERVE_PORTS: usize = 60;
const EDGE_OBSERVE_PORTS: usize = 80;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The processes. Dropping it kills them.
#[derive(Debug)]
pub struct Deployment {
    /// Each core node's own top-level settings as TOML, which apply at its next start.
    pub roles: Vec<&'static str>,
    /// Additional TOML tables for the configuration of every core node.
    pub tables: String,
    /// The build of the processes that are started from now on.
    pub binary: Binary,
    /// The fault switches of core nodes, by id, which they get at their next start.
    pub disks: BTreeMap<usize, Disk>,
    dir: PathBuf,
    addresses: AddressPlan,
    cores: BTreeMap<usize, Running>,
    edges: Vec<Running>,
}

/// An app's access to the cluster.
#[derive(Debug, Clone)]
pub struct App {
    pub ctl: Ctl,
}

impl Deployment {
    /// Starts one core node per role. All of them hold every shard until the cluster is balanced.
    pub fn start(binary: &Binary, dir: &Path, roles: Vec<&'static str>, tables: String) -> Result<Self> {
        fs::create_dir_all(dir).context("creating the cluster's directory")?;
        let ids: Vec<usize> = (1..=roles.len()).collect();
        let mut deployment = Self {
            roles,
            tables,
            binary: binary.clone(),
            disks: BTreeMap::new(),
            dir: dir.to_owned(),
            addresses: AddressPlan::new(),
            cores: BTreeMap::new(),
            edges: Vec::new(),
        };
        deployment.start_cores(&ids)?;
        Ok(deployment)
    }

    /// Starts those of the core nodes that are down, and waits until they are ready.
    pub fn start_cores(&mut self, ids: &[usize]) -> Result<()> {
        self.spawn_cores(ids)?;
        self.cores.values_mut().try_for_each(Running::await_ready)
    }

    /// Like [`Self::start_cores`], without waiting: a new node becomes ready only when it is added.
    pub fn spawn_cores(&mut self, ids: &[usize]) -> Result<()> {
        let count = SHARDS_PER_PLANE;
        let mut shared = format!(
            "data = '{}/core-{{id}}'\n[shards]\nmanagement = {count}\nmessage = {count}\nsession = {count}\n{}",
            self.dir.display(),
            self.tables
        );
        for id in 1..=self.roles.len() {
            let (addr, api) = (self.addresses.at(id), self.addresses.at(API_PORTS + id));
            let observe = self.addresses.at(CORE_OBSERVE_PORTS + id);
            writeln!(
                shared,
                "[[nodes]]\nid = {id}\naddr = '{addr}'\nserver_api = '{api}'\nobserve = '{observe}'"
            )?;
        }
        for &id in ids {
            if !self.cores.contains_key(&id) {
                let core = self.spawn("core", id, &format!("{}\n{shared}", self.roles[id - 1]))?;
                self.cores.insert(id, core);
            }
        }
        Ok(())
    }

    /// Starts the edges, each with its own top-level settings.
    pub fn start_edges(&mut self, settings: [&str; EDGES]) -> Result<()> {
        for (id, own) in (1..).zip(settings) {
            self.edges.push(self.spawn_edge(id, own, "")?);
        }
        self.edges.iter_mut().try_for_each(Running::await_ready)
    }

    /// Drains a core node, and starts it again.
    pub fn restart_core(&mut self, id: usize) -> Result<()> {
        let mut core = self.cores.remove(&id).context("the node does not run")?;
        core.stop_cleanly(NODE_PATIENCE).context("draining a core node")?;
        self.start_cores(&[id])
    }

    /// Drains an edge, and starts it again without settings of its own.
    pub fn restart_edge(&mut self, id: usize) -> Result<()> {
        self.edges[id - 1]
            .stop_cleanly(NODE_PATIENCE)
            .context("draining an edge")?;
        self.edges[id - 1] = self.spawn_edge(id, "", "")?;
        self.edges[id - 1].await_ready()
    }

    /// Fails if a process has exited by itself.
    pub fn ensure_running(&mut self) -> Result<()> {
        for process in self.cores.values_mut().chain(&mut self.edges) {
            ensure!(!process.has_exited()?, "a node has exited; see the logs");
        }
        Ok(())
    }

    /// The kind and the id of each running process.
    pub fn pids(&self) -> Vec<(&'static str, u32)> {
        let cores = self.cores.values().map(|core| ("core", core.pid()));
        cores
            .chain(self.edges.iter().map(|edge| ("edge", edge.pid())))
            .collect()
    }

    /// The name and the `observe` address of each running core node, and then of each edge.
    pub fn observed(&self) -> Vec<(String, SocketAddr)> {
        let at = |kind, ports, id| (format!("{kind}-{id}"), self.addresses.at(ports + id));
        let cores = self.cores.keys().map(|id| at("core", CORE_OBSERVE_PORTS, *id));
        cores
            .chain((1..=self.edges.len()).map(|id| at("edge", EDGE_OBSERVE_PORTS, id)))
            .collect()
    }

    /// The cluster wire address of a core node.
    pub fn address(&self, id: usize) -> SocketAddr {
        self.addresses.at(id)
    }

    /// Drains and stops the running edges, and starts only the first, with `wss://`. Returns its address, for both UDP and TCP.
    pub fn restart_web_socket_edge(&mut self) -> Result<SocketAddr> {
        for mut edge in self.edges.drain(..) {
            edge.stop_cleanly(NODE_PATIENCE).context("draining an edge")?;
        }
        let address = self.addresses.at(EDGE_PORTS + 1);
        // An edge omits TLS on a loopback address, but not on its IPv4-mapped form.
        let entry = format!("web_socket = '[::ffff:{}]:{}'", address.ip(), address.port());
        let mut edge = self.spawn_edge(1, "", &entry)?;
        edge.await_ready()?;
        self.edges.push(edge);
        Ok(address)
    }

    /// Kills core nodes with SIGKILL, and waits until they are gone.
    pub fn kill(&mut self, ids: &[usize]) {
        blocking(|| self.cores.retain(|id, _| !ids.contains(id)));
    }

    /// Sends a signal to a running core node.
    pub fn signal(&self, id: usize, signal: Signal) -> Result<()> {
        self.cores
            .get(&id)
            .context("the node does not run")?
            .signal(signal)
    }

    /// Registers an app.
    pub fn adopt(&self, name: &str) -> Result<App> {
        let at = |offset, count| (1..=count).map(|id| self.addresses.at(offset + id)).collect();
        let nodes = Addresses {
            cores: at(0, self.roles.len()),
            server_apis: at(API_PORTS, self.roles.len()),
            edges: at(EDGE_PORTS, EDGES),
        };
        let ctl = Ctl::new(&self.binary, &self.dir.join(name));
        ctl.adopt(&self.dir.join("tls"), &nodes, &["--app", name])?;
        Ok(App { ctl })
    }

    /// A core node's data directory.
    pub fn data(&self, id: usize) -> PathBuf {
        self.dir.join(format!("core-{id}"))
    }

    /// The directory of a core node's store.
    pub fn store(&self, id: usize) -> PathBuf {
        self.data(id).join("store")
    }

    /// Kills all processes, and removes their data if the run has passed.
    pub fn finish(self, has_passed: bool) -> Result<()> {
        let dir = self.dir.clone();
        drop(self);
        crate::clean_up(&dir, has_passed)
    }

    /// `own` has top-level settings, and `entry` those of the edge's entry in `edges`.
    fn spawn_edge(&self, id: usize, own: &str, entry: &str) -> Result<Running> {
        // Each edge's configuration lists no other edge, so that its clients do not move.
        let listen = self.addresses.at(EDGE_PORTS + id);
        let observe = self.addresses.at(EDGE_OBSERVE_PORTS + id);
        let mut text =
            format!("{own}\n[[edges]]\nid = {id}\nlisten = '{listen}'\nobserve = '{observe}'\n{entry}\n");
        for id in 1..=self.roles.len() {
            writeln!(text, "[[nodes]]\nid = {id}\naddr = '{}'", self.addresses.at(id))?;
        }
        self.spawn("gateway", id, &text)
    }

    fn spawn(&self, kind: &str, id: usize, settings: &str) -> Result<Running> {
        let (config, dir) = (self.dir.join(format!("{kind}-{id}.toml")), self.dir.display());
        let text = format!("id = {id}\ncluster = 'throng'\n{settings}[tls]\ndevelopment_ca = '{dir}/tls'\n");
        fs::write(&config, text).context("writing a configuration")?;
        let mut command = self.binary.node_command(kind, &config, id);
        if let Some(disk) = self.disks.get(&id).filter(|_| kind == "core") {
            disk.preload(&mut command);
        }
        Running::start(
            command
                .arg("--supervised")
                .stderr(log_file(&config.with_extension("log"))?),
        )
    }
}

impl App {
    /// Retries an idempotent `throng ctl` command for up to [`PATIENCE`], because shard changes are refused during an election.
    pub async fn operate(&self, args: &[&str]) -> Result<()> {
        eventually(async || self.ctl.run(args).await.map(drop)).await
    }

    /// The configuration of a client that knows only the edge with this index, modulo their number.
    pub fn config(&self, user: &str, edge: usize) -> Result<ClientConfig> {
        let (edges, trust) = sdk::reach(&self.ctl.cluster)?;
        let token = Arc::new(StaticToken(self.ctl.token(user)?));
        let edge = edges[edge % edges.len()].clone();
        Ok(ClientConfig::new(
            vec![edge],
            trust,
            token,
            DeviceId::new("phone")?,
        ))
    }

    /// Connects a client with [`Self::config`].
    pub async fn connect(&self, user: &str, edge: usize) -> Result<Client> {
        Ok(Client::connect(self.config(user, edge)?).await?)
    }

    /// Connects the users of a [`crate::load::Load`], one to each of `edges`.
    pub async fn users(&self, edges: impl IntoIterator<Item = usize>) -> Result<Vec<Client>> {
        let mut clients = Vec::new();
        for (user, edge) in edges.into_iter().enumerate() {
            clients.push(self.connect(&format!("user-{user}"), edge).await?);
        }
        Ok(clients)
    }
}

/// Polls for up to [`PATIENCE`].
pub async fn eventually<T>(attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    throng_harness::poll(PATIENCE, POLL_INTERVAL, attempt).await
}
