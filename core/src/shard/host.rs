//! The lifecycle of replicas: [`ShardHost`] starts and stops each one together with its Raft group and its tasks.
//!
//! Starting has three steps: [`open`](ShardHost::open) reads the shard from the store, [`load`](ShardHost::load) starts its Raft group
//! and makes it visible, and [`run`](ShardHost::run) spawns its tasks. A booting node loads all replicas before it runs any, because
//! the tasks assume that the set is complete. A running node calls [`start`](ShardHost::start) and [`stop`](ShardHost::stop).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, OnceLock};

use futures_util::future::{BoxFuture, join_all};
use parking_lot::RwLock;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::{Plane, ShardInfo};
use throng_raft_store::{NodeStore, OpenError, Shard, StateReader};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::observer::{LogListener, ObserverReceiver, ShardObserver};
use super::replica::Replica;
use super::{
    ShardContext, ShardEnv, ban_scan, compaction, drafts, fanout, indexer, outbox, publications, purge,
    retention, sealing,
};
use crate::raft::{GroupParts, LogHolds, RaftServer, ShardHandle, Transport};

/// Why a replica did not start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    #[error(transparent)]
    Open(#[from] OpenError),
    /// Its Raft group did not start.
    #[error("{0}")]
    Raft(String),
    #[error("its replica is already running on this node")]
    Running,
    #[error("the node is shutting down")]
    ShuttingDown,
}

/// The replicas of this node.
pub(crate) struct ShardHost {
    context: Arc<ShardContext>,
    store: NodeStore,
    raft: RaftServer,
    listener: Arc<dyn LogListener>,
    replicas: RwLock<BTreeMap<ShardId, HostedReplica>>,
    /// The shards whose replica could not be opened, with the reason.
    corrupt: RwLock<BTreeMap<ShardId, String>>,
    /// The shards whose replica was stopped on request, and stays so whatever the map says.
    suspended: RwLock<BTreeSet<ShardId>>,
    /// Why this node's data must not be served, once that is known.
    halted: OnceLock<String>,
    /// Serialises starts, stops and the shutdown.
    lifecycle: Mutex<()>,
    /// Cancelled when the node stops; ends the tasks of all replicas.
    stop: CancellationToken,
}

/// A replica with its tasks.
#[derive(Clone)]
struct HostedReplica {
    replica: Arc<Replica>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// A shard that was read from the store; its Raft group is not running yet.
pub(crate) struct OpenedShard {
    shard: Shard,
    receiver: ObserverReceiver,
}

/// A replica that is visible, but whose tasks are not running yet.
pub(crate) struct LoadedReplica {
    hosted: HostedReplica,
    /// Present if the store is new, so that the Raft group could not be started yet.
    unstarted: Option<GroupParts>,
}

impl OpenedShard {
    /// The applied state.
    pub fn reader(&self) -> &StateReader {
        &self.shard.reader
    }
}

impl HostedReplica {
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks
            .spawn(until_cancelled(self.stop.clone(), Box::pin(task)));
    }

    async fn stop_tasks(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

impl ShardHost {
    /// A host without replicas. Its groups refuse leadership transfers once `campaigning_stopped` is cancelled.
    pub fn new(
        context: ShardContext,
        store: NodeStore,
        listener: Arc<dyn LogListener>,
        campaigning_stopped: CancellationToken,
        stop: CancellationToken,
    ) -> Self {
        Self {
            raft: RaftServer::new(
                campaigning_stopped,
                context.counters.clone(),
                context.timing,
                context.settings.subscribe(),
            ),
            context: Arc::new(context),
            store,
            listener,
            replicas: RwLock::default(),
            corrupt: RwLock::default(),
            suspended: RwLock::default(),
            halted: OnceLock::new(),
            lifecycle: Mutex::default(),
            stop,
        }
    }

    pub fn context(&self) -> &ShardContext {
        &self.context
    }

    pub fn store(&self) -> &NodeStore {
        &self.store
    }

    /// The server for Raft RPCs from other nodes.
    pub fn raft(&self) -> &RaftServer {
        &self.raft
    }

    /// This node's replica of a shard.
    pub fn get(&self, shard: ShardId) -> Option<Arc<Replica>> {
        let replicas = self.replicas.read();
        replicas.get(&shard).map(|hosted| Arc::clone(&hosted.replica))
    }

    /// A snapshot of the set of replicas, ascending by shard.
    pub fn all(&self) -> Vec<Arc<Replica>> {
        let replicas = self.replicas.read();
        replicas
            .values()
            .map(|hosted| Arc::clone(&hosted.replica))
            .collect()
    }

    /// The shards whose replica could not be opened, with the reason.
    pub fn corrupt(&self) -> BTreeMap<ShardId, String> {
        self.corrupt.read().clone()
    }

    /// Records that a replica could not be opened. The other replicas keep serving.
    pub fn mark_corrupt(&self, shard: ShardId, reason: String) {
        self.corrupt.write().insert(shard, reason);
    }

    /// Stops all replicas until the process restarts and keeps their data, because the store is intact but must not be served. `reason`
    /// names the cause and the remedy; the first one stays.
    pub fn halt(&self, reason: String) {
        let reason = self.halted.get_or_init(|| {
            tracing::error!("this node has stopped serving: {reason}");
            reason
        });
        for replica in self.all() {
            replica.halt(reason);
        }
    }

    /// The reason given to [`Self::halt`].
    pub fn halted(&self) -> Option<&str> {
        self.halted.get().map(String::as_str)
    }

    /// Starts a replica while the node runs, from the data that the store has of its shard.
    pub async fn start(
        &self,
        info: ShardInfo,
        transport: &impl Transport,
        env: &Arc<impl ShardEnv>,
    ) -> Result<(), StartError> {
        let _lifecycle = self.lifecycle.lock().await;
        if self.stop.is_cancelled() {
            return Err(StartError::ShuttingDown);
        }
        if self.get(info.id).is_some() {
            return Err(StartError::Running);
        }
        let opened = self.open(info.id, info.plane).await?;
        self.run(self.load(info, opened, transport).await?, env);
        Ok(())
    }

    /// Stops a replica with its tasks and its Raft group, and keeps its data. Returns whether there was one.
    ///
    /// Leadership is not transferred first. The replica stays in the table until it has stopped completely, so a cancelled call can be
    /// repeated, and no second replica opens the same data meanwhile.
    pub async fn stop(&self, shard: ShardId) -> bool {
        let _lifecycle = self.lifecycle.lock().await;
        let Some(hosted) = self.replicas.read().get(&shard).cloned() else {
            return false;
        };
        self.raft.remove(shard);
        hosted.replica.retire();
        self.listener.shard_reset(shard);
        // The group first: a retired leader refuses every request, and its heartbeats would prevent a failover.
        hosted.replica.handle().shutdown().await;
        hosted.stop_tasks().await;
        // One of the tasks may just have started the group.
        hosted.replica.handle().shutdown().await;
        // The state machine's worker outlives the group by the entries in its queue. It must not write after a successor has opened.
        let mut applied = hosted.replica.watch_applied();
        while applied.changed().await.is_ok() {}
        self.replicas.write().remove(&shard);
        tracing::info!(%shard, "replica stopped");
        true
    }

    /// Like [`Self::stop`], until the replica is started on request.
    pub async fn suspend(&self, shard: ShardId) -> bool {
        if self.get(shard).is_some() {
            self.suspended.write().insert(shard);
        }
        self.stop(shard).await
    }

    /// Whether a replica is neither suspended nor damaged.
    pub fn should_start(&self, shard: ShardId) -> bool {
        !self.suspended.read().contains(&shard) && !self.corrupt.read().contains_key(&shard)
    }

    /// Deletes the data of a stopped replica.
    pub async fn discard(&self, shard: ShardId, plane: Plane) -> std::io::Result<()> {
        let _lifecycle = self.lifecycle.lock().await;
        if self.get(shard).is_some() {
            return Err(std::io::Error::other(StartError::Running));
        }
        self.store.discard(shard, plane).await?;
        self.corrupt.write().remove(&shard);
        tracing::info!(%shard, "replica deleted");
        Ok(())
    }

    /// Stops the tasks and then the Raft groups of all replicas, which stay visible for status queries.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        let _lifecycle = self.lifecycle.lock().await;
        let all: Vec<HostedReplica> = self.replicas.read().values().cloned().collect();
        for hosted in &all {
            hosted.stop_tasks().await;
        }
        join_all(all.iter().map(|hosted| hosted.replica.handle().shutdown())).await;
    }

    /// Reads a shard from the store.
    pub async fn open(&self, id: ShardId, plane: Plane) -> Result<OpenedShard, StartError> {
        let (observer, receiver) =
            ShardObserver::new(Arc::clone(&self.listener), self.context.counters.clone());
        let shard = self.store.shard(id, plane, Arc::new(observer)).await?;
        Ok(OpenedShard { shard, receiver })
    }

    /// Starts the Raft group of an opened shard, unless its store is new, and makes the replica visible.
    pub async fn load(
        &self,
        info: ShardInfo,
        opened: OpenedShard,
        transport: &impl Transport,
    ) -> Result<LoadedReplica, StartError> {
        let id = info.id;
        let local_id = self.context.node;
        let member = opened.shard.member(local_id);
        let Shard {
            log,
            state_machine,
            reader,
        } = opened.shard;
        let holds = LogHolds::new(
            id,
            self.context.settings.subscribe(),
            self.context.counters.clone(),
        );
        let (handle, parts) = ShardHandle::new(
            id,
            info.plane,
            local_id,
            self.context.timing,
            holds,
            log,
            state_machine,
        );
        if member.is_none_or(|member| member.life > 0) {
            // Set before the node can appear ready: only the other nodes know whether this replica is a voter.
            handle.set_wait_reason(Some(
                "its replica is asking its peers whether it has a vote".to_owned(),
            ));
        }
        let unstarted = match member {
            Some(member) => {
                let started = handle.start(member, parts, transport.clone()).await;
                started.map_err(StartError::Raft)?;
                None
            }
            None => Some(parts),
        };
        self.raft.add(&handle, reader.clone());
        let replica = Replica::new(info, handle, reader, opened.receiver, &self.context);
        let hosted = HostedReplica {
            replica: Arc::new(replica),
            stop: self.stop.child_token(),
            tasks: TaskTracker::new(),
        };
        self.replicas.write().insert(id, hosted.clone());
        self.corrupt.write().remove(&id);
        self.suspended.write().remove(&id);
        if let Some(reason) = self.halted() {
            hosted.replica.halt(reason);
        }
        Ok(LoadedReplica { hosted, unstarted })
    }

    /// Spawns the tasks of a loaded replica.
    pub fn run(&self, LoadedReplica { hosted, unstarted }: LoadedReplica, env: &Arc<impl ShardEnv>) {
        let context = || Arc::clone(&self.context);
        let replica = || Arc::clone(&hosted.replica);
        for task in env.replica_tasks(&hosted.replica, unstarted) {
            hosted.spawn(task);
        }
        hosted.spawn(supervise(replica(), Arc::clone(&self.listener)));
        let plane = hosted.replica.plane();
        if plane != Plane::Meta {
            hosted.spawn(outbox::run(context(), Arc::clone(env), replica()));
            hosted.spawn(purge::run(context(), replica()));
        }
        if plane == Plane::Message {
            hosted.spawn(retention::run(context(), replica()));
            hosted.spawn(sealing::run(context(), replica()));
            hosted.spawn(ban_scan::run(context(), replica()));
            hosted.spawn(publications::run(context(), replica()));
            hosted.spawn(indexer::task::run(context(), replica()));
            hosted.spawn(fanout::run(context(), Arc::clone(env), replica()));
        }
        if plane == Plane::Session {
            hosted.spawn(drafts::run(context(), Arc::clone(env), replica()));
        }
        hosted.spawn(compaction::run(context(), replica()));
    }

    /// Waits for the store to fail, and then fails all replicas, idle ones too: their shards need leaders that can write.
    pub async fn fail_with_store(&self) {
        let mut failure = self.store.watch_failure();
        let failed = failure
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|failed| failed.clone());
        let Some(failed) = failed else { return };
        for replica in self.all() {
            // The store has logged its failure.
            replica.halt(&failed.to_string());
        }
    }
}

impl fmt::Debug for ShardHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShardHost")
            .field("replicas", &self.all())
            .finish_non_exhaustive()
    }
}

/// Waits for a replica to fail, and then wakes its feeds: to an edge, silence would look like idle channels.
async fn supervise(replica: Arc<Replica>, listener: Arc<dyn LogListener>) {
    replica.supervise().await;
    listener.shard_reset(replica.shard());
}

/// Runs `task` until it ends or `stop` is cancelled.
///
/// The task is boxed, so that tokio's task machinery is compiled once instead of once per task.
pub(crate) async fn until_cancelled(stop: CancellationToken, task: BoxFuture<'static, ()>) {
    tokio::select! {
        () = task => {}
        () = stop.cancelled() => {}
    }
}
