//! The system under test: core nodes on simulated disks, and edges.

use std::fmt;
use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use throng_core::{
    CoreConfig, CoreNode, CoreParts, InitialShards, PeerConfig, PeerReport, Progress, Storage, Timings,
    TlsFiles,
};
use throng_gateway::{
    ClientListener, ClientTlsFiles, ClusterTlsFiles, CoreAddress, Gateway, GatewayConfig, GatewayLimits,
    GatewayParts, HistoryCacheConfig, PageStore, TimeSource,
};
use throng_protocol::cluster::PeerId;
use throng_protocol::ids::{EdgeId, NodeId, Region, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::DataPlane;
use throng_raft_store::sim_disk::Image;
use throng_raft_store::store::segments::SEGMENTS_DIR;
use throng_raft_store::{NodeStore, SimDisk};
use throng_state::limits::Bounds;
use throng_transport::cluster::node_name;
use throng_transport::{ClusterEndpoint, Limits, ServerEndpoint};

use crate::carrier::{Role, SimCarrier};
use crate::cpu::Cpu;
use crate::host::Host;
use crate::net::{Network, Us};
use crate::sealing::{self, Damage};

/// The number of core nodes.
pub const CORES: u8 = 3;
/// The number of edges.
pub const EDGES: u8 = 2;
pub const CLUSTER: &str = "sim";
/// The name on the certificates of edges.
pub const SERVER_NAME: &str = "edge.sim";
const CORE_PORT: u16 = 7_001;
const EDGE_PORT: u16 = 7_100;

/// Raft timings under which an election takes a fraction of a second, so that a short run has several.
const TIMINGS: Timings = Timings {
    heartbeat_ms: 150,
    election_min_ms: 400,
    election_max_ms: 700,
};
/// Snapshots and log purges happen every second or two, so a node that was down for a few seconds needs a snapshot.
const STORAGE: Storage = Storage {
    mib_max: 64,
    snapshot_every: 40,
    log_keep: 10,
};
const SHARDS: InitialShards = InitialShards {
    management: 1,
    message: 2,
    session: 1,
    replicas: CORES as usize,
};

/// The interval of retention passes, which is short enough for entries to expire during a run.
const SWEEP_EVERY: Duration = Duration::from_millis(400);

/// The size of an edge's history cache in bytes, small enough to cause evictions.
const PAGES: usize = 64 * 1024;

/// A component that runs in the process of a core node.
pub trait Guest: fmt::Debug + Send + Sync {
    /// Starts it on the runtime of a node that has just started.
    fn start(&self, node: &CoreNode);
}

/// A core node: its host, its disk, and the node while it runs.
#[derive(Debug)]
pub struct Core {
    pub id: u8,
    pub host: Host,
    /// Survives crashes.
    pub disk: SimDisk,
    /// One key in this many is not in the page cache.
    pub cold_reads: Option<NonZeroU64>,
    pub(crate) cpu: Arc<Cpu>,
    /// The number of times that its disk has been replaced.
    pub lost: u8,
    /// Whether its disk is a restored snapshot.
    pub is_restored: bool,
    /// Whether it has declared the store on this disk stale.
    pub has_declared_stale: bool,
    /// A component to run in the node's process. A change takes effect at the node's next start.
    pub guest: Option<Arc<dyn Guest>>,
    /// The node's failure domain. A change takes effect at its next start.
    pub zone: Option<Region>,
    /// Overrides the setting `grant_lifetime_seconds`. A change takes effect at the node's next start.
    pub grant_lifetime_s: Option<u32>,
    /// Overrides the setting `storage.seal_after_seconds`. A change takes effect at the node's next start.
    pub(crate) seal_after_s: Option<u64>,
    /// Whether the segments on its disk were damaged on purpose, so that the disk cannot be dumped.
    pub(crate) is_damaged: bool,
    /// The only plane that it holds; `None` for all.
    pub plane: Option<DataPlane>,
    /// The cluster version at which it founds the cluster.
    initial_level: u16,
    sweep_every: Duration,
    config: CoreConfig,
    node: Arc<Mutex<Slot<Arc<CoreNode>>>>,
}

/// An edge's host, and its gateway while it runs.
#[derive(Debug)]
pub struct Edge {
    pub id: u8,
    pub host: Host,
    /// The history cache, which survives crashes as if it were on disk.
    pages: Option<PageStore>,
    gateway: Arc<Mutex<Slot<Gateway>>>,
}

/// The state of a host's process.
#[derive(Debug)]
enum Slot<T> {
    Starting,
    Running(T),
    /// It failed to start, for this reason.
    Failed(String),
}

/// The address of a core node. The first [`CORES`] hosts of the network are core nodes, and further ones follow the edges.
pub fn core_address(id: u8) -> SocketAddr {
    let place = if id > CORES { id + EDGES } else { id };
    Network::address(crate::net::HostId(usize::from(place) - 1), CORE_PORT)
}

/// The address of an edge, whose hosts come after those of the core nodes.
pub fn edge_address(id: u8) -> SocketAddr {
    Network::address(crate::net::HostId(usize::from(CORES + id) - 1), EDGE_PORT)
}

/// The id of the node that leads a shard in the highest term.
pub fn leader(cores: &[Core], shard: ShardId) -> Option<u8> {
    let claims = cores.iter().filter_map(|core| {
        let progress = core
            .progress()
            .into_iter()
            .find(|progress| progress.shard == shard)?;
        Some((progress.leads?, core.id))
    });
    claims.max().map(|(_, node)| node)
}

impl Core {
    /// Creates a stopped core node with an empty disk.
    pub fn new(net: &Network, id: u8, seed: u64) -> Self {
        Self {
            id,
            host: Host::new(net),
            disk: SimDisk::new(seed.wrapping_mul(31).wrapping_add(u64::from(id))),
            cold_reads: None,
            cpu: Arc::default(),
            lost: 0,
            is_restored: false,
            has_declared_stale: false,
            guest: None,
            zone: None,
            grant_lifetime_s: None,
            seal_after_s: sealing::age_s(seed, id),
            is_damaged: false,
            plane: None,
            initial_level: crate::levels::initial(seed).number(),
            sweep_every: SWEEP_EVERY,
            config: core_config(id),
            node: Arc::new(Mutex::new(Slot::Starting)),
        }
    }

    /// Configures this node as one of `nodes` founders of a cluster that starts at the newest version.
    pub fn found_newest(&mut self, nodes: u8) {
        self.initial_level = ClusterVersion::NEWEST.number();
        self.config.peers = peers(nodes);
    }

    /// Sets the number of a plane's shards, before the cluster is founded.
    pub fn set_shards(&mut self, plane: DataPlane, count: u8) {
        let shards = &mut self.config.shards;
        match plane {
            DataPlane::Management => shards.management = count.into(),
            DataPlane::Message => shards.message = count.into(),
            DataPlane::Session => shards.session = count.into(),
        }
    }

    /// Makes it take snapshots as rarely as a real node.
    pub fn snapshot_rarely(&mut self) {
        self.config.storage = Storage::default();
    }

    /// Doubles its Raft timeouts and runs retention passes rarely, so that an idle minute takes less CPU time.
    pub fn slow_down(&mut self) {
        self.config.timings = Timings {
            heartbeat_ms: 300,
            election_min_ms: 800,
            election_max_ms: 1_200,
        };
        self.sweep_every = Duration::from_secs(10);
    }

    /// Starts the process.
    pub fn start(&mut self, net: &Network, now: Us) -> std::io::Result<()> {
        let clock = self.host.boot(now)?;
        let (net, host, disk, id) = (net.clone(), self.host.id, self.disk.clone(), self.id);
        if let Some(one_in) = self.cold_reads {
            disk.set_cold_reads(one_in);
        }
        // The previous process died with its host.
        self.node = Arc::new(Mutex::new(Slot::Starting));
        self.cpu.reset();
        let (slot, cpu) = (Arc::clone(&self.node), Arc::clone(&self.cpu));
        let (config, guest, sweep_every) = (self.config.clone(), self.guest.clone(), self.sweep_every);
        let mut settings = config.settings();
        settings.zone = self.zone.clone();
        settings.planes = self.plane.map(|plane| vec![plane]);
        if let Some(seconds) = self.grant_lifetime_s {
            settings.grant_lifetime_seconds = seconds;
        }
        if let Some(seconds) = self.seal_after_s {
            settings.storage.seal_after_seconds = seconds;
            settings.storage.segment_purge_after_seconds = sealing::PURGE_S;
            // Damage is left for a query to find.
            if !self.is_damaged {
                settings.storage.scrub_interval_seconds = sealing::SCRUB_S;
            }
        }
        settings.initial_level = Some(self.initial_level);
        // Short enough to race sends that a fault delays.
        settings.files.abandoned_after_s = 2;
        self.host.spawn(async move {
            let peer = PeerId::Core(NodeId(id.into()));
            let names = vec![node_name(peer, CLUSTER)];
            let carrier = SimCarrier::bind(&net, host, Some(CORE_PORT), Role::Cluster, names);
            let started = match carrier.map(|carrier| carrier.tapped(cpu)) {
                Ok(carrier) => {
                    let bounds = Bounds {
                        short_retentions: true,
                        ..Bounds::default()
                    };
                    let parts = CoreParts {
                        clock: Arc::new(clock),
                        store: NodeStore::in_memory(disk.store()).with_bounds(bounds),
                        endpoint: ClusterEndpoint::on_carrier(Arc::new(carrier), CLUSTER, peer),
                        observe: None,
                        sweep_every,
                    };
                    let started = CoreNode::start_on_with_settings(config, settings, parts).await;
                    started.map_err(|error| error.to_string())
                }
                Err(error) => Err(error.to_string()),
            };
            if let (Ok(node), Some(guest)) = (&started, guest) {
                guest.start(node);
            }
            *slot.lock() = Slot::of(started.map(Arc::new));
        });
        Ok(())
    }

    /// Starts or stops one replica of a running node. This happens when the scheduler next runs the node's host.
    pub fn set_replica(&self, shard: ShardId, runs: bool) {
        let Slot::Running(node) = &*self.node.lock() else {
            return;
        };
        let node = Arc::clone(node);
        self.host.spawn(async move {
            let done = match runs {
                true => node.start_replica(shard).await,
                false => node.stop_replica(shard).await,
            };
            if let Err(error) = done {
                tracing::warn!("{error}");
            }
        });
    }

    /// Starts a leadership transfer without checking the target, as if that failed right after the check.
    pub(crate) fn start_transfer(&self, shard: ShardId, to: u8) {
        if let Slot::Running(node) = &*self.node.lock() {
            let node = Arc::clone(node);
            let to = NodeId(to.into());
            self.host
                .spawn(async move { drop(node.transfer_leader(shard, to).await) });
        }
    }

    /// Kills the host. Writes that were not fsynced may be lost.
    pub fn crash(&mut self) {
        self.host.crash();
        self.disk.crash();
        *self.node.lock() = Slot::Starting;
    }

    /// Replaces the disk of a stopped node with an empty one.
    pub fn lose_disk(&mut self, seed: u64) {
        self.disk = SimDisk::new(seed);
        self.lost += 1;
        (self.is_restored, self.has_declared_stale, self.is_damaged) = (false, false, false);
    }

    /// Damages all segments on the disk of a stopped node.
    pub(crate) fn damage_segments(&mut self, seed: u64, damage: Damage) {
        self.disk = SimDisk::with_image(seed, sealing::damaged(&self.disk.durable(), damage));
        self.is_damaged = true;
    }

    /// Replaces the disk of a stopped node with a snapshot.
    pub fn restore_disk(&mut self, seed: u64, snapshot: Image) {
        self.disk = SimDisk::with_image(seed, snapshot);
        self.lost += 1;
        self.is_restored = true;
    }

    /// Whether it has halted because its store is stale.
    pub fn is_stale(&self) -> bool {
        matches!(&*self.node.lock(), Slot::Running(node) if node.is_stale())
    }

    /// Whether this node may resync its stale store, because a majority of nodes has the history that the store lacks.
    pub fn can_resync(&self) -> bool {
        matches!(&*self.node.lock(), Slot::Running(node) if node.can_resync())
    }

    /// The progress of its Raft groups; empty unless it is running.
    pub fn progress(&self) -> Vec<Progress> {
        match &*self.node.lock() {
            Slot::Running(node) => node.progress(),
            Slot::Starting | Slot::Failed(_) => Vec::new(),
        }
    }

    /// The applied index of each replica; empty unless it is running.
    pub fn applied(&self) -> Vec<(ShardId, u64)> {
        match &*self.node.lock() {
            Slot::Running(node) => {
                let shards = self.host.ask(|| node.status()).shards.into_iter();
                shards.map(|shard| (shard.shard, shard.applied)).collect()
            }
            Slot::Starting | Slot::Failed(_) => Vec::new(),
        }
    }

    /// The commands that it has proposed since its start; 0 unless it is running.
    pub fn proposals(&self) -> u64 {
        match &*self.node.lock() {
            Slot::Running(node) => node.proposals(),
            Slot::Starting | Slot::Failed(_) => 0,
        }
    }

    /// The report that this node gives to a peer that wants to discard the peer's own store.
    pub fn report(&self) -> PeerReport {
        match &*self.node.lock() {
            Slot::Running(node) => self.host.ask(|| node.report()),
            Slot::Starting | Slot::Failed(_) => PeerReport::Unreachable,
        }
    }

    /// The reason why it is not ready, if any.
    pub fn unready(&self) -> Option<String> {
        match &*self.node.lock() {
            Slot::Running(node) => {
                let reasons = self.host.ask(|| node.unready());
                (!reasons.is_empty()).then(|| reasons.join("; "))
            }
            Slot::Starting => Some("it is not running".to_owned()),
            Slot::Failed(reason) => Some(reason.clone()),
        }
    }

    /// The replicas that have halted because of a segment, each with the reason.
    pub(crate) fn segment_failures(&self) -> Vec<(ShardId, String)> {
        let Slot::Running(node) = &*self.node.lock() else {
            return Vec::new();
        };
        let shards = self.host.ask(|| node.status()).shards.into_iter();
        let failures = shards.filter_map(|shard| Some((shard.shard, shard.failed?)));
        failures
            .filter(|(_, reason)| reason.contains(SEGMENTS_DIR))
            .collect()
    }

    /// Whether it failed to start or one of its replicas has failed, which only a restart fixes. False if it has halted as stale.
    pub fn has_stopped(&self) -> bool {
        match &*self.node.lock() {
            Slot::Running(node) if node.is_stale() => false,
            Slot::Running(node) => self
                .host
                .ask(|| node.status())
                .shards
                .iter()
                .any(|shard| shard.failed.is_some() && shard.waiting_for().is_none()),
            Slot::Starting => false,
            Slot::Failed(_) => true,
        }
    }
}

impl Edge {
    /// Creates a stopped edge.
    pub fn new(net: &Network, id: u8) -> Self {
        Self {
            id,
            host: Host::new(net),
            pages: PageStore::in_memory(PAGES),
            gateway: Arc::new(Mutex::new(Slot::Starting)),
        }
    }

    /// Starts the process.
    pub fn start(&mut self, net: &Network, now: Us) -> std::io::Result<()> {
        let clock = self.host.boot(now)?;
        let (net, host, id, pages) = (net.clone(), self.host.id, self.id, self.pages.clone());
        self.gateway = Arc::new(Mutex::new(Slot::Starting));
        let slot = Arc::clone(&self.gateway);
        self.host.spawn(async move {
            let started = open_edge(&net, host, id, pages, throng_core::Clock::now_ms(&clock));
            *slot.lock() = Slot::of(started);
        });
        Ok(())
    }

    /// Kills the host.
    pub fn crash(&mut self) {
        self.host.crash();
        *self.gateway.lock() = Slot::Starting;
    }

    /// The reason why it is not ready, if any.
    pub fn unready(&self) -> Option<String> {
        match &*self.gateway.lock() {
            Slot::Running(gateway) => self.host.ask(|| gateway.unready().map(str::to_owned)),
            Slot::Starting => Some("it is not running".to_owned()),
            Slot::Failed(reason) => Some(reason.clone()),
        }
    }
}

impl<T> Slot<T> {
    fn of(started: Result<T, String>) -> Self {
        match started {
            Ok(running) => Self::Running(running),
            Err(reason) => Self::Failed(reason),
        }
    }
}

fn open_edge(
    net: &Network,
    host: crate::net::HostId,
    id: u8,
    pages: Option<PageStore>,
    now_ms: u64,
) -> Result<Gateway, String> {
    let peer = PeerId::Edge(EdgeId(id.into()));
    let text = |error: std::io::Error| error.to_string();
    let names = vec![SERVER_NAME.to_owned()];
    let clients = SimCarrier::bind(net, host, Some(EDGE_PORT), Role::Server, names).map_err(text)?;
    let names = vec![node_name(peer, CLUSTER)];
    let cluster = SimCarrier::bind(net, host, None, Role::Cluster, names).map_err(text)?;
    let parts = GatewayParts {
        time: TimeSource::From(now_ms),
        clients: ClientListener::Endpoint(ServerEndpoint::on_carrier(Arc::new(clients), Limits::default())),
        cluster: ClusterEndpoint::on_carrier(Arc::new(cluster), CLUSTER, peer),
        observe: None,
        web_socket: None,
        pages,
    };
    Gateway::start_on(edge_config(id), parts).map_err(|error| error.to_string())
}

fn peers(nodes: u8) -> Vec<PeerConfig> {
    let peers = (1..=nodes).map(|id| PeerConfig {
        id: NodeId(id.into()),
        address: core_address(id).to_string(),
    });
    peers.collect()
}

fn core_config(id: u8) -> CoreConfig {
    CoreConfig {
        group_limits: Default::default(),
        clients_create_groups: true,
        id: NodeId(id.into()),
        cluster: CLUSTER.to_owned(),
        listen: core_address(id),
        advertise: None,
        data: "simulated".into(),
        observe: None,
        tls: TlsFiles {
            ca: "simulated".into(),
            cert: "simulated".into(),
            key: "simulated".into(),
        },
        peers: peers(CORES),
        shards: SHARDS,
        timings: TIMINGS,
        leaders: Default::default(),
        storage: STORAGE,
    }
}

fn edge_config(id: u8) -> GatewayConfig {
    let cores = (1..=CORES).map(|id| CoreAddress {
        id: NodeId(id.into()),
        address: core_address(id).to_string(),
    });
    GatewayConfig {
        id: EdgeId(id.into()),
        name: None,
        region: None,
        cluster: CLUSTER.to_owned(),
        listen: edge_address(id),
        advertise: None,
        observe: None,
        cores: cores.collect(),
        tls: ClientTlsFiles {
            cert: "simulated".into(),
            key: "simulated".into(),
        },
        cluster_tls: ClusterTlsFiles {
            ca: "simulated".into(),
            cert: "simulated".into(),
            key: "simulated".into(),
        },
        edges: (1..=EDGES)
            .filter(|other| *other != id)
            .map(|other| edge_address(other).to_string())
            .collect(),
        workers: Some(1),
        web_socket: None,
        web_origins: Vec::new(),
        // The history cache is passed in through `GatewayParts`.
        pages: HistoryCacheConfig::default(),
        limits: GatewayLimits {
            // Keep the ring small, so that slow sessions must catch up from the core.
            ring_frames_max: 16,
            ..GatewayLimits::default()
        },
    }
}

/// The deadline of a client's request. It is short so that some requests fail.
pub const REQUEST_DEADLINE: Duration = Duration::from_secs(3);
