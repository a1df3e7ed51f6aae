//! Putting a node together: its replicas are opened, their Raft groups started, its tasks run.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use throng_protocol::ids::ShardId;
use throng_protocol::placement::{ClusterMap, FIRST_MAP, META_SHARD, Plane, ShardInfo};
use throng_raft_store::{NodeStore, OpenError, Shard};
use throng_transport::{CertificatesInUse, ClusterEndpoint};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{CoreNode, give_up_with_store};
use crate::clock::SharedClock;
use crate::cluster::heartbeats::Beats;
use crate::cluster::levels::Levels;
use crate::cluster::map::{ClusterState, ClusterWatch};
use crate::cluster::peers::Peers;
use crate::cluster::rtt::Distances;
use crate::cluster::traffic::Ways;
use crate::core::Core;
use crate::dispatch::list_notifier::Listed;
use crate::feed::FeedRegistry;
use crate::node::config::CoreConfig;
use crate::node::error::CoreError;
use crate::node::http;
use crate::node::metrics::Metrics;
use crate::node::readiness::{NAMED_MAX, list};
use crate::presence::Presence;
use crate::raft::{NetworkFactory, Parts, RaftServer, ShardHandle, patience};
use crate::shard::change_log::News;
use crate::shard::observer::ShardObserver;
use crate::shard::outbox::OutboxSignals;
use crate::shard::replica::Replica;

/// What a node is put together from.
pub(super) struct Assembly {
    pub(super) config: CoreConfig,
    pub(super) clock: SharedClock,
    pub(super) sweep_every: Duration,
    pub(super) store: NodeStore,
    pub(super) peers: Arc<Peers>,
    pub(super) feeds: Arc<FeedRegistry>,
    pub(super) metrics: Metrics,
    pub(super) raft: RaftServer,
    pub(super) resting: CancellationToken,
    /// What the groups of replicas are started with that are no members yet.
    pub(super) newcomers: BTreeMap<ShardId, Parts>,
}

/// An opened replica, before its Raft group runs.
struct Opened {
    shard: Shard,
    outbox: OutboxSignals,
    news: Arc<News>,
    installed: Arc<AtomicU64>,
    applied: watch::Receiver<u64>,
}

/// The replicas of a node, and why others are not among them.
type Hosted = (BTreeMap<ShardId, Arc<Replica>>, BTreeMap<ShardId, String>);

impl Assembly {
    pub(super) async fn assemble(
        mut self,
        initial: ClusterMap,
        endpoint: Arc<ClusterEndpoint>,
        address: SocketAddr,
        observe: Option<TcpListener>,
    ) -> Result<CoreNode, CoreError> {
        let meta_info = ShardInfo {
            id: META_SHARD,
            plane: Plane::Meta,
            voters: Vec::new(),
        };
        let opened = BTreeMap::from([(META_SHARD, self.open(&meta_info).await?)]);
        let known = opened[&META_SHARD]
            .shard
            .reader
            .read(|view, _| ClusterState::read(view));
        let known = known.map_err(|error| self.shard_error(META_SHARD, error))?;
        self.announce(known.as_ref(), address, observe.as_ref());
        let map = known.as_ref().map_or(&initial, |state| &state.map).clone();
        self.check_nodes(&map, &initial)?;
        self.peers.update(&map);
        let me = self.config.id;
        let meta_applied = opened[&META_SHARD].applied.clone();
        let (replicas, damaged) = self.host_all(&map, opened).await?;
        let observe_address = observe.as_ref().and_then(|listener| listener.local_addr().ok());
        let core = Arc::new(Core {
            node: me,
            clock: self.clock,
            clock_wrong_ms: AtomicI64::new(0),
            limits: RwLock::new(self.config.group_limits),
            clients_create_groups: AtomicBool::new(self.config.clients_create_groups),
            certificates: CertificatesInUse::default(),
            other_clocks_wrong: Mutex::default(),
            sweep_every: self.sweep_every,
            // Before its shards are missed, so that both are told together.
            silence_max: patience(self.config.shard_timing()) / 2,
            replicas,
            damaged,
            leaders: self.config.leaders.clone(),
            distances: Distances::new(self.config.shard_timing()),
            cluster: ClusterWatch::new(known),
            peers: self.peers,
            beats: Beats::default(),
            feeds: self.feeds,
            presence: Presence::default(),
            listed: Listed::default(),
            ways: Ways::default(),
            levels: Levels::new(self.store.clone(), Arc::clone(&endpoint)),
            metrics: self.metrics,
            draining: CancellationToken::new(),
            resting: self.resting,
            requests: TaskTracker::new(),
        });
        let node = CoreNode {
            core,
            endpoint,
            address,
            observe: observe_address,
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
            stopped: CancellationToken::new(),
            store: self.store.clone(),
        };
        node.run(self.raft, initial, meta_applied, &self.config, self.newcomers);
        node.spawn(give_up_with_store(Arc::clone(&node.core), self.store.clone()));
        if let Some(listener) = observe {
            node.spawn(http::serve(
                listener,
                Arc::clone(&node.core),
                self.store,
                node.stop.clone(),
            ));
        }
        Ok(node)
    }

    /// Refuses the store of another cluster: it knows nodes that the configuration does not, and the other way round. Nodes that
    /// were only added to the configuration, or only left out of it, keep nobody from starting. Once operators have changed which nodes
    /// there are, the configuration may be the older one.
    fn check_nodes(&self, stored: &ClusterMap, configured: &ClusterMap) -> Result<(), CoreError> {
        if stored.version > FIRST_MAP {
            return Ok(());
        }
        let knows_all =
            |map: &ClusterMap, of: &ClusterMap| of.nodes.iter().all(|node| map.node(node.id).is_some());
        if knows_all(stored, configured) || knows_all(configured, stored) {
            return Ok(());
        }
        let ids = |map: &ClusterMap| {
            list(
                &map.nodes.iter().map(|node| node.id).collect::<Vec<_>>(),
                NAMED_MAX,
            )
        };
        Err(CoreError::OtherNodes {
            path: self.config.data.clone(),
            found: ids(stored),
            configured: ids(configured),
        })
    }

    /// Writes down what starts, and which settings do not mean what they say.
    fn announce(&self, known: Option<&ClusterState>, listen: SocketAddr, observe: Option<&TcpListener>) {
        let observe = observe.and_then(|listener| listener.local_addr().ok());
        tracing::info!(
            version = env!("CARGO_PKG_VERSION"),
            cluster = self.config.cluster,
            %listen,
            advertise = self.config.address(),
            observe = observe.map(|address| address.to_string()),
            data = %self.config.data.display(),
            "core node {} starts",
            self.config.id
        );
        for advice in self.config.advice(known.map(|state| &state.map)) {
            tracing::warn!("{advice}");
        }
    }

    /// Starts this node's replicas. Those that cannot be opened come with the reason.
    async fn host_all(
        &mut self,
        map: &ClusterMap,
        mut opened: BTreeMap<ShardId, Opened>,
    ) -> Result<Hosted, CoreError> {
        let me = self.config.id;
        // A map without this node may be from before it was added. All replicas are opened then: that of the meta shard gets the newer map,
        // and nothing would open the others later.
        let is_missing = !map.has(me);
        let hosted = map.shards.iter();
        let hosted = hosted.filter(|shard| is_missing || shard.voters.contains(&me));
        let (mut replicas, mut damaged) = (BTreeMap::new(), BTreeMap::new());
        for info in hosted.cloned() {
            let (id, found) = (info.id, opened.remove(&info.id));
            match self.host(info, found).await {
                Ok(replica) => drop(replicas.insert(id, Arc::new(replica))),
                // Without the meta shard the node knows nothing of the cluster; any other is one less.
                Err(error @ CoreError::Shard { .. }) if id != META_SHARD => {
                    tracing::error!(shard = %id, %error, "this replica cannot be opened; the others serve");
                    damaged.insert(id, error.to_string());
                }
                Err(error) => return Err(error),
            }
        }
        Ok((replicas, damaged))
    }

    async fn open(&self, info: &ShardInfo) -> Result<Opened, CoreError> {
        let outbox = OutboxSignals::default();
        let installed = Arc::<AtomicU64>::default();
        let news = Arc::<News>::default();
        let (sender, applied) = watch::channel(0);
        let observer = ShardObserver {
            feeds: Arc::clone(&self.feeds),
            outbox: outbox.clone(),
            news: Arc::clone(&news),
            applied: sender,
            metrics: self.metrics.clone(),
            installed: Arc::clone(&installed),
        };
        let id = info.id;
        let shard = self.store.shard(id, info.plane, Arc::new(observer)).await;
        Ok(Opened {
            shard: shard.map_err(|error| match error {
                OpenError::Shard { .. } => self.shard_error(id, error),
                error => CoreError::store(&self.config.data, error),
            })?,
            outbox,
            news,
            installed,
            applied,
        })
    }

    async fn host(&mut self, info: ShardInfo, opened: Option<Opened>) -> Result<Replica, CoreError> {
        let opened = match opened {
            Some(opened) => opened,
            None => self.open(&info).await?,
        };
        self.replica(info, opened).await
    }

    async fn replica(&mut self, info: ShardInfo, opened: Opened) -> Result<Replica, CoreError> {
        let (me, timing) = (self.config.id, self.config.shard_timing());
        let member = opened.shard.member(me);
        let Shard {
            log,
            state_machine,
            reader,
        } = opened.shard;
        let network = NetworkFactory::new(info.id, me, timing, Arc::clone(&self.peers));
        let (handle, parts) = ShardHandle::new(info.id, me, timing, network, log, state_machine);
        if member.is_none_or(|member| member.life > 0) {
            // Before anybody can take the node for ready: only the others know whether this replica has a vote.
            handle.wait_for(Some(
                "its replica asks the others whether it has a vote".to_owned(),
            ));
        }
        match member {
            Some(member) => {
                let begun = handle.begin(member, parts).await;
                begun.map_err(|error| self.shard_error(info.id, error))?;
            }
            None => drop(self.newcomers.insert(info.id, parts)),
        }
        self.raft.add(&handle, reader.clone());
        Ok(Replica::new(
            info,
            handle,
            reader,
            opened.outbox,
            opened.news,
            opened.installed,
            self.metrics.clone(),
        ))
    }

    fn shard_error(&self, shard: ShardId, error: impl ToString) -> CoreError {
        CoreError::Shard {
            shard: shard.0,
            reason: error.to_string(),
        }
    }
}
