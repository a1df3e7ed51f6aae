//! A core node from startup to shutdown: configuration, reload, repair, readiness and metrics. The top layer, which wires up the others.

mod backup;
pub(crate) mod config;
mod drain;
pub(crate) mod error;
mod hosting;
mod http;
mod listener;
mod metrics;
mod readiness;
pub(crate) mod recover;
mod reload;
pub(crate) mod repair;
mod start;
pub(crate) mod starting;
mod status_log;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use throng_protocol::cluster::files::FileStore;
use throng_protocol::cluster::moderation::HookClient;
use throng_protocol::cluster::{NodeStatus, Refusal, ReplyResult, Request};
use throng_protocol::code::{CLOSE_NORMAL, Code};
use throng_protocol::ids::{AppId, GroupId, NodeId, ShardId};
use throng_protocol::placement::META_SHARD;
use throng_protocol::rate_limit::Kind;
use throng_raft_store::NodeStore;
use throng_search::Engine;
use throng_transport::overload::Overloads;
use throng_transport::{CertificatesInUse, ClusterEndpoint};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::clock::{SharedClock, SystemClock};
use crate::cluster::Cluster;
use crate::cluster::rate_limits::AdmissionRequest;
use crate::dispatch::push::hosted::HostedPush;
use crate::dispatch::{Context, forward, outage};
use crate::limits::RETENTION_INTERVAL;
use crate::refusal::refused;
use crate::settings::CoreSettings;
use crate::shard::replica::Progress;
use config::CoreConfig;
use error::CoreError;
use readiness::Readiness;

/// The store's directory inside a node's data directory.
pub const STORE_DIR: &str = "store";

/// How long [`CoreNode::transfer_leader`] waits for this node to step down.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// The polling interval while waiting for readiness: a fraction of an election timeout.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a stopping node waits for its peers to receive the close of its connections: three probe timeouts between core nodes.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(750);

/// A running core node. Dropping it stops it without transferring leadership, like a crash that leaves the disk consistent;
/// [`Self::drain`] shuts it down gracefully.
#[derive(Debug)]
pub struct CoreNode {
    cluster: Arc<Cluster>,
    ctx: Arc<Context>,
    certificates: Arc<CertificatesInUse>,
    endpoint: Arc<ClusterEndpoint>,
    address: SocketAddr,
    observe: Option<SocketAddr>,
    tasks: TaskTracker,
    stop: CancellationToken,
    stopped: CancellationToken,
}

/// The clock, disk and network that a node runs on.
#[derive(Debug)]
pub struct CoreParts {
    /// The source of the timestamps in proposals.
    pub clock: SharedClock,
    /// The store of all replicas.
    pub store: NodeStore,
    /// The QUIC endpoint for incoming and outgoing cluster connections.
    pub endpoint: ClusterEndpoint,
    /// The listener for the health and metrics endpoints; `None` disables them.
    pub observe: Option<TcpListener>,
    /// The interval of retention passes and of checks for deleted data. Only tests change the default of 10 s.
    pub sweep_every: Duration,
}

impl CoreNode {
    /// Starts a node, and returns once it listens. Its shards elect their leaders afterwards; see [`Self::ready`]. Must be called
    /// inside a tokio runtime.
    pub async fn start(config: CoreConfig) -> Result<Self, CoreError> {
        let settings = config.settings();
        Self::start_with_settings(config, settings).await
    }

    /// [`Self::start`] with all settings. They override the fields of `config` that mean the same.
    pub async fn start_with_settings(config: CoreConfig, settings: CoreSettings) -> Result<Self, CoreError> {
        Self::start_observed(config, settings, None).await
    }

    /// [`Self::start_with_settings`] with the socket of `config.observe`, if the caller has bound it already.
    #[doc(hidden)]
    pub async fn start_observed(
        config: CoreConfig,
        settings: CoreSettings,
        observe: Option<TcpListener>,
    ) -> Result<Self, CoreError> {
        let config = config.with_settings(&settings);
        Self::open(config, settings, Arc::new(SystemClock), observe).await
    }

    /// [`Self::start`] with a custom wall clock.
    pub async fn start_with_clock(config: CoreConfig, clock: SharedClock) -> Result<Self, CoreError> {
        let settings = config.settings();
        Self::open(config, settings, clock, None).await
    }

    fn open(
        config: CoreConfig,
        settings: CoreSettings,
        clock: SharedClock,
        observe: Option<TcpListener>,
    ) -> BoxFuture<'static, Result<Self, CoreError>> {
        Box::pin(async move {
            config.check().map_err(CoreError::Config)?;
            let tls = start::load_tls(&config)?;
            let store = start::open_store(&config, &settings).await?;
            let endpoint = ClusterEndpoint::bind(config.listen, &tls)?;
            let observe = match config.observe {
                Some(address) if observe.is_none() => Some(start::bind_http(address).await?),
                _ => observe,
            };
            let parts = CoreParts {
                clock,
                store,
                endpoint,
                observe,
                sweep_every: RETENTION_INTERVAL,
            };
            let node = Self::start_on_with_settings(config, settings, parts).await?;
            reload::record_certificates(node.certificates(), &tls);
            Ok(node)
        })
    }

    /// [`Self::start`] with the caller's clock, store and sockets, instead of creating them from `config`.
    pub async fn start_on(config: CoreConfig, parts: CoreParts) -> Result<Self, CoreError> {
        let settings = config.settings();
        Self::start_on_with_settings(config, settings, parts).await
    }

    /// [`Self::start_on`] with all settings. They override the fields of `config` that mean the same.
    pub fn start_on_with_settings(
        config: CoreConfig,
        settings: CoreSettings,
        parts: CoreParts,
    ) -> BoxFuture<'static, Result<Self, CoreError>> {
        Box::pin(async move {
            let config = config.with_settings(&settings);
            let checked = config.check().and_then(|()| settings.check());
            checked.map_err(CoreError::Config)?;
            start::start(&config, settings, parts).await
        })
    }

    /// The bound address of the cluster endpoint.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The bound address of the health and metrics endpoints, if they are enabled.
    pub fn observe_address(&self) -> Option<SocketAddr> {
        self.observe
    }

    /// Publishes this node's configured health and Server API addresses, as `host:port`, for discovery by operators' tools.
    pub fn publish_addresses(&self, observe: Option<String>, server_api: Option<String>) {
        self.cluster.local.publish(observe, server_api);
    }

    /// The status of this node's replicas.
    pub fn status(&self) -> NodeStatus {
        self.cluster.status()
    }

    /// The shards that this node leads according to Raft, with or without a quorum.
    pub fn claims_to_lead(&self) -> Vec<ShardId> {
        let led = self
            .cluster
            .replicas()
            .filter(|replica| replica.handle().leadership().leads);
        led.map(|replica| replica.shard()).collect()
    }

    /// The executor for requests of app back ends, which forwards each to the leader of its shard. It stops with the node.
    pub fn back_ends(&self) -> BackEnds {
        BackEnds {
            ctx: Arc::clone(&self.ctx),
        }
    }

    /// Routes the requests that need a push engine to `engine`, in place of any earlier one. The node releases it when it stops or is
    /// dropped, so the engine may own [`BackEnds`].
    pub fn host_push(&self, engine: Arc<dyn HostedPush>) {
        self.ctx.push_engine.set(Some(engine));
    }

    /// Gives the node the client through which it calls pre-send hooks. Until then, a message that needs a hook gets `unavailable`. Only
    /// the first client counts.
    #[doc(hidden)]
    pub fn host_hooks(&self, client: Arc<dyn HookClient>) {
        self.cluster.moderation.hooks.client.get_or_init(|| client);
    }

    /// Gives the node the store for attachments. Until then, requests that need it get `unavailable` if the settings name a store, and
    /// otherwise `not_supported`. Only the first store counts.
    #[doc(hidden)]
    pub fn host_files(&self, store: Arc<dyn FileStore>) {
        self.ctx.files.store.get_or_init(|| store);
    }

    /// Gives the node its search engine, and starts the indexers. Only the first engine counts.
    #[doc(hidden)]
    pub fn host_search(&self, engine: Arc<dyn Engine>) {
        self.cluster.shards.context().indexing.set_engine(engine);
    }

    /// The Raft progress of each replica, ascending by shard.
    pub fn progress(&self) -> Vec<Progress> {
        self.cluster
            .replicas()
            .map(|replica| replica.progress())
            .collect()
    }

    /// The number of node heartbeats that this node has received.
    pub fn heartbeats_received(&self) -> u64 {
        self.cluster.heartbeats.received()
    }

    /// The number of commands that this node has proposed. Each message of a batch counts.
    #[doc(hidden)]
    pub fn proposals(&self) -> u64 {
        self.cluster.shards.context().counters.proposals.get()
    }

    /// Why the node cannot serve every shard of the cluster, a line for each reason; empty if it can.
    pub fn unready(&self) -> Vec<String> {
        let readiness = Readiness::of(&self.cluster);
        let mut reasons = readiness.unready_reasons();
        reasons.extend(readiness.degraded());
        reasons
    }

    /// Waits until the cluster has a map and every shard has a leader that a quorum follows, and this node has caught up.
    /// Replicas that have stopped are not waited for.
    pub async fn ready(&self) {
        self.wait_until(Readiness::all_shards_have_leaders).await;
    }

    /// [`Self::ready`] for the shards that this node holds. An outage of other shards does not delay it.
    pub async fn serving(&self) {
        self.wait_until(Readiness::local_shards_have_leaders).await;
    }

    fn wait_until(&self, condition: fn(&Readiness) -> bool) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut metadata = self.cluster.metadata.subscribe();
            // This fails only if the sender is dropped, and `self` keeps it alive.
            let _ = metadata.wait_for(Option::is_some).await;
            while !condition(&Readiness::of(&self.cluster)) {
                tokio::time::sleep(READY_POLL_INTERVAL).await;
            }
        })
    }

    /// Transfers a shard that this node leads to another voter, and waits until that voter leads it.
    pub fn transfer_leader(&self, shard: ShardId, to: NodeId) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let replica = self
                .cluster
                .shards
                .get(shard)
                .ok_or_else(|| format!("shard {shard} is not on this node"))?;
            replica.handle().transfer_leader(to).await?;
            let mut leadership = replica.handle().watch_leadership();
            let resigned =
                tokio::time::timeout(TRANSFER_TIMEOUT, leadership.wait_for(|state| !state.leads)).await;
            match resigned {
                Ok(_) => Ok(()),
                Err(_) => Err(format!("node {to} did not take over leadership of shard {shard}")),
            }
        })
    }

    /// Stops this node's replica of a shard, with its tasks, while the other replicas keep serving. Its data stays. If it leads, the
    /// shard fails over; call [`Self::transfer_leader`] first to avoid that. The meta shard's replica cannot be stopped.
    pub fn stop_replica(&self, shard: ShardId) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if shard == META_SHARD {
                return Err("every node needs its replica of the meta shard".to_owned());
            }
            match self.cluster.shards.suspend(shard).await {
                true => Ok(()),
                false => Err(format!("shard {shard} is not on this node")),
            }
        })
    }

    /// Starts a replica that the map places on this node and that is not running. It catches up from the shard's leader.
    pub fn start_replica(&self, shard: ShardId) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let cluster = &self.cluster;
            let state = cluster.metadata.current();
            let info = state.and_then(|state| state.map.shard(shard).cloned());
            let info = info.filter(|info| info.voters.contains(&cluster.id()));
            let info = info.ok_or_else(|| format!("the map does not place shard {shard} on this node"))?;
            let started = cluster.shards.start(info, &cluster.peers, &self.ctx).await;
            started.map_err(|error| format!("shard {shard} cannot be started: {error}"))
        })
    }

    /// Stops at once, without transferring leadership. Its shards fail over after the election timeout.
    pub async fn stop(&self) {
        self.halt(CLOSE_NORMAL, "stopped").await;
    }

    /// Waits until a read from the store detects corruption, and returns its description, which is also recorded beside the
    /// store.
    pub async fn damaged(&self) -> String {
        self.cluster.shards.store().wait_corrupt().await
    }

    /// Like [`Self::damaged`], but records nothing, so that the store is intact again once a lost file is put back.
    #[doc(hidden)]
    pub async fn first_corruption(&self) -> String {
        self.cluster.shards.store().first_corruption().await
    }

    /// Waits until the node has stopped, by a drain or by [`Self::stop`].
    pub async fn wait(&self) {
        self.stopped.cancelled().await;
    }

    fn halt<'a>(&'a self, code: u32, reason: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // Stop the request handlers and feeds before the replicas, so that peers do not see the shutdown as a replica failure.
            self.stop.cancel();
            self.endpoint.close(code, reason);
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.endpoint.wait_idle()).await;
            self.tasks.close();
            self.tasks.wait().await;
            self.ctx.push_engine.set(None);
            self.cluster.shards.shutdown().await;
            tracing::info!("stopped");
            self.stopped.cancel();
        })
    }
}

/// Executes the requests of app back ends. The caller authorizes them: a back end may act only for its own app.
#[derive(Debug, Clone)]
pub struct BackEnds {
    ctx: Arc<Context>,
}

impl BackEnds {
    /// Executes a request, possibly more than once. All requests are idempotent; a kick is so unless the user rejoins in between.
    pub fn call<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, ReplyResult> {
        Box::pin(async move {
            let in_flight = self.ctx.requests.token();
            if self.ctx.cluster.draining.is_cancelled() {
                return Err(refused(Code::Draining, "the node is draining"));
            }
            let cluster = &self.ctx.cluster;
            if cluster.shards.halted().is_some() && cluster.identity.is_isolated() {
                // No peer accepts a forwarded request, so retries would only delay the refusal.
                let text =
                    "this core node has stopped serving: use another one; its /readyz gives the reason";
                return Err(refused(Code::StoreFailed, text));
            }
            let reply = forward::for_back_end(&self.ctx, request).await;
            self.ctx.cluster.counters().count_back_end_request(&reply);
            drop(in_flight);
            reply
        })
    }

    /// [`Self::call`] for the node's own push engine and webhook worker. The request is not counted as a back end's, and a draining
    /// node still accepts it, so that they can store their progress.
    pub fn call_for_push<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, ReplyResult> {
        Box::pin(async move {
            let _in_flight = self.ctx.requests.token();
            forward::for_back_end(&self.ctx, request).await
        })
    }

    /// The shards that this node leads with a quorum and is fit to serve.
    pub fn leads(&self) -> Vec<ShardId> {
        let cluster = &self.ctx.cluster;
        if cluster.shards.halted().is_none() && cluster.identity.is_confirmed() {
            cluster.led_shards()
        } else {
            Vec::new()
        }
    }

    /// Whether a shard has no leader, and too few live nodes to elect one.
    pub fn is_down(&self, shard: ShardId) -> bool {
        outage::is_down(&self.ctx, shard)
    }

    /// The node's clock, in Unix milliseconds.
    pub fn now_ms(&self) -> u64 {
        self.ctx.cluster.now_ms()
    }

    /// Charges one Server API call to the `api_call` rate limits of an app, and of the group that the call addresses.
    pub fn admit_call(&self, app: &AppId, group: Option<&GroupId>) -> Result<(), Refusal> {
        let admission = AdmissionRequest::new(app, group, Kind::ApiCall);
        self.ctx.cluster.rate_limits.admit(&admission).map(drop)
    }

    /// The setting `console`.
    #[doc(hidden)]
    pub fn serves_console(&self) -> bool {
        self.ctx.cluster.settings().borrow().console
    }

    /// The node's counts of shed work.
    #[doc(hidden)]
    pub fn overloads(&self) -> Overloads {
        self.ctx.cluster.counters().overloads.clone()
    }
}

impl Drop for CoreNode {
    fn drop(&mut self) {
        self.stop.cancel();
        self.endpoint.close(CLOSE_NORMAL, "stopped");
        self.ctx.push_engine.set(None);
    }
}
