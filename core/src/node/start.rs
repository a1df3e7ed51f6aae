//! Node startup: opens the store, the endpoint and the replicas, builds the layers bottom-up, and spawns their tasks.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use throng_protocol::cluster::PeerId;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::{ClusterMap, FIRST_MAP, META_SHARD, Plane};
use throng_raft_store::{NodeStore, OpenError, StoreOptions};
use throng_transport::{ClusterPool, ClusterTls};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::config::CoreConfig;
use super::error::CoreError;
use super::http::{self, HttpSources};
use super::listener::Listener;
use super::metrics::Metrics;
use super::metrics::placement::PlacementMetrics;
use super::readiness::Readiness;
use super::status_log::StatusLog;
use super::{CoreNode, CoreParts, STORE_DIR};
use crate::clock::SharedClock;
use crate::cluster::clock_skew::{self, ClockSkew};
use crate::cluster::heartbeats::{self, Heartbeats};
use crate::cluster::identity::{self, Identity};
use crate::cluster::map::{ClusterState, ClusterWatch};
use crate::cluster::peers::Peers;
use crate::cluster::rate_limits::{self, RateLimits};
use crate::cluster::recovery;
use crate::cluster::rtt::RttMonitor;
use crate::cluster::stale::{self, StoreChecks};
use crate::cluster::versions::{self, VersionState};
use crate::cluster::{Cluster, bootstrap, leader_placement, membership, moderation};
use crate::counters::Counters;
use crate::dispatch::Context;
use crate::dispatch::admission::Attempts;
use crate::dispatch::blocks::BlockBatches;
use crate::dispatch::erasure::coordinator;
use crate::dispatch::list_notifier::{self, ListNotifier};
use crate::dispatch::push::hosted::EngineSlot;
use crate::feed::{FeedRegistry, audience};
use crate::presence::Presence;
use crate::raft::leaderless_timeout;
use crate::settings::CoreSettings;
use crate::shard::{
    LoadedReplica, OpenedShard, ShardContext, ShardHost, StartError, indexer, until_cancelled,
};
use crate::text::{LISTED_MAX, list};

/// Starts a node on its clock, store and endpoint.
pub(super) async fn start(
    config: &CoreConfig,
    settings: CoreSettings,
    parts: CoreParts,
) -> Result<CoreNode, CoreError> {
    let endpoint = Arc::new(parts.endpoint);
    check_identity(config, endpoint.local_id())?;
    let address = endpoint.local_addr().map_err(|error| CoreError::Listen {
        address: config.listen,
        reason: error.to_string(),
    })?;
    let observe = parts.observe.as_ref().and_then(|http| http.local_addr().ok());
    let initial = config.initial_map();
    let pool = ClusterPool::new(Arc::clone(&endpoint));
    let peers = Arc::new(Peers::new(pool.clone(), &initial));
    let feeds = Arc::<FeedRegistry>::default();
    let campaigning_stopped = CancellationToken::new();
    let stop = CancellationToken::new();
    let context = shard_context(config, settings, parts.clock, parts.sweep_every);
    let store = parts.store;
    let listener = feeds.clone();
    let shards = ShardHost::new(
        context,
        store,
        listener,
        campaigning_stopped.clone(),
        stop.clone(),
    );
    let (meta, stored) = open_meta(config, &shards).await?;
    log_start(config, stored.as_ref(), address, observe);
    let map = stored.as_ref().map_or(&initial, |state| &state.map);
    check_nodes(config, map, &initial)?;
    peers.update(map);
    let identity = open_identity(config, pool, &shards, stored.as_ref()).await?;
    let loaded = load_all(config, &shards, &peers, map, meta).await?;
    let cluster = Arc::new(Cluster {
        metadata: ClusterWatch::new(stored),
        peers,
        identity,
        // Shorter than the time after which a shard counts as leaderless, so that both are reported together.
        peer_timeout: leaderless_timeout(config.shard_timing()) / 2,
        heartbeats: Heartbeats::default(),
        health: Default::default(),
        detector: Default::default(),
        sharing: Default::default(),
        skew: ClockSkew::default(),
        rtt: RttMonitor::new(config.shard_timing()),
        store_checks: StoreChecks::default(),
        recovery_guard: recovery::Guard::default(),
        leaders: config.leaders.clone(),
        versions: VersionState::new(shards.store().clone(), Arc::clone(&endpoint)),
        rate_limits: RateLimits::new(shards.context().counters.rate_limits.clone()),
        moderation: Default::default(),
        local: membership::LocalNode::default(),
        draining: CancellationToken::new(),
        campaigning_stopped,
        shards,
    });
    cluster.rate_limits.policies.load(&cluster.shards).await;
    cluster.moderation.policies.load(&cluster.shards).await;
    cluster.moderation.suspensions.load(&cluster.shards);
    let node = CoreNode {
        ctx: Arc::new(dispatch_context(Arc::clone(&cluster), feeds)),
        cluster,
        certificates: Arc::default(),
        endpoint,
        address,
        observe,
        tasks: TaskTracker::new(),
        stop,
        stopped: CancellationToken::new(),
    };
    node.spawn_tasks(config, initial, loaded, parts.observe);
    Ok(node)
}

fn shard_context(
    config: &CoreConfig,
    settings: CoreSettings,
    clock: SharedClock,
    retention_interval: Duration,
) -> ShardContext {
    ShardContext {
        node: config.id,
        timing: config.shard_timing(),
        events: crate::shard::EventRecorder::new(Arc::clone(&clock)),
        clock,
        retention_interval,
        counters: Counters::default(),
        cold_reads: Arc::default(),
        writers: Arc::default(),
        disk: Arc::default(),
        indexing: Default::default(),
        settings: watch::Sender::new(settings),
    }
}

fn dispatch_context(cluster: Arc<Cluster>, feeds: Arc<FeedRegistry>) -> Context {
    Context {
        slow_log: Default::default(),
        started: Instant::now(),
        backups: TaskTracker::new(),
        attempts: Attempts::default(),
        block_batches: BlockBatches::default(),
        push_engine: EngineSlot::default(),
        counter_pacing: tokio::sync::Mutex::default(),
        uploads: Default::default(),
        files: Default::default(),
        searches: Default::default(),
        removed_runs: Default::default(),
        cluster,
        feeds,
        presence: Presence::default(),
        list_notifier: ListNotifier::default(),
        requests: TaskTracker::new(),
    }
}

impl CoreNode {
    /// Spawns the tasks of the node and of its replicas; all end with `stop`.
    fn spawn_tasks(
        &self,
        config: &CoreConfig,
        initial: ClusterMap,
        loaded: Vec<LoadedReplica>,
        observe: Option<TcpListener>,
    ) {
        stale::on_start(&self.cluster);
        recovery::hold_replicas(&self.cluster);
        let cluster = || Arc::clone(&self.cluster);
        let traffic = Arc::default();
        let listener = Listener {
            ctx: Arc::clone(&self.ctx),
            traffic: Arc::clone(&traffic),
            tasks: self.tasks.clone(),
            stop: self.stop.clone(),
        };
        self.spawn(listener.run(Arc::clone(&self.endpoint)));
        for replica in loaded {
            self.cluster.shards.run(replica, &self.ctx);
        }
        let mut status_log = StatusLog::new(Instant::now());
        self.spawn(heartbeats::run(cluster(), move |cluster, leads| {
            status_log.log_changes(Instant::now(), &Readiness::of(cluster), leads);
        }));
        self.spawn(identity::run(cluster()));
        self.spawn(leader_placement::run(cluster()));
        self.spawn(list_notifier::run(Arc::clone(&self.ctx)));
        self.spawn(audience::run(cluster(), Arc::clone(&self.ctx.feeds)));
        self.spawn(versions::track_format(cluster()));
        self.spawn(super::hosting::run(Arc::clone(&self.ctx)));
        self.spawn(membership::watch(cluster()));
        self.spawn(membership::regain_votes(cluster()));
        if let Some(meta) = self.cluster.shards.get(META_SHARD) {
            self.spawn(coordinator::run(Arc::clone(&self.ctx), Arc::clone(&meta)));
            self.spawn(membership::complete_changes(cluster(), Arc::clone(&meta)));
            self.spawn(bootstrap::watch(cluster(), Arc::clone(&meta)));
            let node = cluster();
            let apps = Arc::clone(&meta);
            self.spawn(async move { indexer::maintain(&node.shards, &apps).await });
            self.spawn(bootstrap::initialize(cluster(), meta, initial));
        }
        self.spawn(rate_limits::run(cluster()));
        self.spawn(moderation::run(cluster()));
        self.spawn(clock_skew::run(cluster()));
        let watched = cluster();
        self.spawn(async move { watched.shards.fail_with_store().await });
        if let Some(listener) = observe {
            let metrics = Metrics::new(self.cluster.counters().clone());
            metrics.identify(config.id, config.leaders.regions.get(&config.id));
            let mut registry = metrics.registry();
            registry.register_collector(Box::new(PlacementMetrics(cluster())));
            let sources = HttpSources {
                ctx: Arc::clone(&self.ctx),
                traffic,
                certificates: Arc::clone(&self.certificates),
                store: config.data.join(STORE_DIR),
                registry,
                metrics,
            };
            self.spawn(http::serve(listener, sources, self.stop.clone()));
        }
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks
            .spawn(until_cancelled(self.stop.clone(), Box::pin(task)));
    }
}

/// Opens the meta shard, and reads the stored cluster state if the cluster is bootstrapped.
async fn open_meta(
    config: &CoreConfig,
    shards: &ShardHost,
) -> Result<(OpenedShard, Option<ClusterState>), CoreError> {
    let meta = shards.open(META_SHARD, Plane::Meta).await;
    let meta = meta.map_err(|error| start_error(config, META_SHARD, error))?;
    let stored = meta.reader().read(|view, _| {
        shards.context().events.load(view)?;
        ClusterState::read(view)
    });
    let stored = stored.map_err(|error| shard_error(META_SHARD, &error))?;
    Ok((meta, stored))
}

/// Claims the store's cluster identity before any replica connects, and halts a store that is known to be superseded.
async fn open_identity(
    config: &CoreConfig,
    pool: ClusterPool,
    shards: &ShardHost,
    stored: Option<&ClusterState>,
) -> Result<Identity, CoreError> {
    let configured = config.initial_map().nodes.iter().map(|node| node.id).collect();
    let opened = Identity::open(pool, shards.store(), stored, configured).await;
    let identity = opened.map_err(|error| CoreError::Store {
        path: config.data.clone(),
        reason: format!("its cluster identity cannot be read: {error}"),
    })?;
    if let Some(reason) = identity.halt_reason() {
        shards.halt(reason);
    }
    Ok(identity)
}

/// Loads this node's replicas. One that cannot be opened is marked as damaged, unless it is the meta shard's.
async fn load_all(
    config: &CoreConfig,
    shards: &ShardHost,
    peers: &Arc<Peers>,
    map: &ClusterMap,
    meta: OpenedShard,
) -> Result<Vec<LoadedReplica>, CoreError> {
    let run = stale::run_id(shards.context().clock.now_ms());
    let opened = shards.store().lineages().open(config.id, run);
    opened.map_err(|error| shard_error(META_SHARD, &error))?;
    let mut meta = Some(meta);
    let mut loaded = Vec::new();
    for info in &map.shards {
        // A replica that the map has moved away may still have its vote.
        let has_data = || shards.store().has_shard(info.id).unwrap_or(true);
        if info.id != META_SHARD && !info.voters.contains(&config.id) && !has_data() {
            continue;
        }
        let id = info.id;
        let load = async {
            let opened = match meta.take_if(|_| id == META_SHARD) {
                Some(meta) => meta,
                None => shards.open(id, info.plane).await?,
            };
            shards.load(info.clone(), opened, peers).await
        };
        match load.await.map_err(|error| start_error(config, id, error)) {
            Ok(replica) => loaded.push(replica),
            // Without the meta shard the node knows nothing of the cluster; it can do without any other.
            Err(error @ CoreError::Shard { .. }) if id != META_SHARD => {
                tracing::error!(shard = %id, %error, "replica cannot be opened; the other replicas keep serving");
                shards.mark_corrupt(id, error.to_string());
            }
            Err(error) => return Err(error),
        }
    }
    Ok(loaded)
}

/// Separates failures of the whole store from those of one shard.
fn start_error(config: &CoreConfig, shard: ShardId, error: StartError) -> CoreError {
    match error {
        StartError::Open(error) if !matches!(error, OpenError::Shard { .. }) => {
            CoreError::store(&config.data, error)
        }
        error => shard_error(shard, &error),
    }
}

fn shard_error(shard: ShardId, error: &impl ToString) -> CoreError {
    CoreError::Shard {
        shard: shard.0,
        reason: error.to_string(),
    }
}

/// Refuses the store of another cluster: its map and the configuration each have nodes that the other lacks. Nodes that were only
/// added to the configuration, or only removed from it, are accepted. After a membership change the check is skipped, because the
/// configuration may be older than the map.
fn check_nodes(config: &CoreConfig, stored: &ClusterMap, configured: &ClusterMap) -> Result<(), CoreError> {
    if stored.version > FIRST_MAP {
        return Ok(());
    }
    let contains_all =
        |map: &ClusterMap, other: &ClusterMap| other.nodes.iter().all(|node| map.node(node.id).is_some());
    if contains_all(stored, configured) || contains_all(configured, stored) {
        return Ok(());
    }
    let ids = |map: &ClusterMap| {
        list(
            &map.nodes.iter().map(|node| node.id).collect::<Vec<_>>(),
            LISTED_MAX,
        )
    };
    Err(CoreError::OtherNodes {
        path: config.data.clone(),
        found: ids(stored),
        configured: ids(configured),
    })
}

/// Logs the start, and warns of settings that have no effect.
fn log_start(
    config: &CoreConfig,
    stored: Option<&ClusterState>,
    listen: SocketAddr,
    observe: Option<SocketAddr>,
) {
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        commit = throng_transport::build::commit(),
        cluster = config.cluster,
        identity = stored.and_then(ClusterState::identity).map(|identity| identity.to_string()),
        %listen,
        advertise = config.address(),
        observe = observe.map(|address| address.to_string()),
        data = %config.data.display(),
        "core node {} starts",
        config.id
    );
    for warning in config.warnings(stored.map(|state| &state.map)) {
        tracing::warn!("{warning}");
    }
}

/// Refuses a certificate that belongs to another node.
fn check_identity(config: &CoreConfig, found: PeerId) -> Result<(), CoreError> {
    if found == PeerId::Core(config.id) {
        return Ok(());
    }
    Err(CoreError::OtherIdentity {
        expected: config.id.0,
        found,
    })
}

pub(super) fn load_tls(config: &CoreConfig) -> Result<ClusterTls, CoreError> {
    let files = &config.tls;
    let tls = ClusterTls::load(&files.ca, &files.cert, &files.key, &config.cluster)?;
    check_identity(config, tls.local_id())?;
    Ok(tls)
}

pub(super) async fn open_store(config: &CoreConfig, settings: &CoreSettings) -> Result<NodeStore, CoreError> {
    let dir = config.data.join(STORE_DIR);
    let options = StoreOptions {
        map_bytes: config.map_bytes(&settings.storage),
    };
    let opening = tokio::task::spawn_blocking(move || NodeStore::open(&dir, &options)).await;
    // LMDB enlarges a map to its file, but the node would then stop at one of its first writes.
    if let (Ok(Ok(store)), Some(map_bytes)) = (&opening, settings.storage.map_bytes)
        && let Some(space) = *store.metrics().space.lock()
        && space.used > map_bytes
    {
        let reason = format!(
            "storage.map_bytes is {map_bytes}, but the store already has {} bytes; raise or unset it",
            space.used
        );
        return Err(CoreError::Config(reason));
    }
    match opening {
        Ok(opened) => opened.map_err(|error| CoreError::store(&config.data, error)),
        Err(error) => Err(CoreError::Store {
            path: config.data.clone(),
            reason: error.to_string(),
        }),
    }
}

pub(super) async fn bind_http(address: SocketAddr) -> Result<TcpListener, CoreError> {
    TcpListener::bind(address)
        .await
        .map_err(|error| match error.kind() {
            std::io::ErrorKind::AddrInUse => CoreError::AddressInUse { address },
            _ => CoreError::Listen {
                address,
                reason: error.to_string(),
            },
        })
}
