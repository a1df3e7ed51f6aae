//! The crate's entry point: a node's store, with its directory, its single writer and the shards opened on it.

mod discard;
pub mod rebuild;
mod side_file;

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_state::limits::Bounds;
use tokio::sync::{Semaphore, watch};

use crate::backup::BackupStream;
#[cfg(doc)]
use crate::lmdb::closed::ClosedStore;
use crate::lmdb::{HeedStore, MAP_AUTO};
use crate::log::LogStore;
use crate::log::lineages::Lineages;
use crate::raft::health::{CorruptionSender, Health};
use crate::raft::member::Member;
use crate::replica::reader::StateReader;
use crate::replica::state_machine::{Observer, StateMachine};
use crate::state::ShardState;
use crate::store::dir::{self, OpenError};
use crate::store::keys::{self, Meta};
use crate::store::metrics::StoreMetrics;
use crate::store::record::RecordError;
use crate::store::spool::Spool;
use crate::store::{Batch, FailureKind, Store, StoreFailure, Table, flush, submit_and_wait};

/// The maximum number of concurrent backups. Each reads the whole store, and prevents LMDB from reusing freed pages.
const BACKUPS_MAX: usize = 1;

#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// The size of the memory map, which limits the size of the store. The default is [`MAP_AUTO`].
    pub map_bytes: usize,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self { map_bytes: MAP_AUTO }
    }
}

/// The store of a node. Its directory stays locked until this and all handles of its shards are dropped.
#[derive(Debug, Clone)]
pub struct NodeStore {
    store: Arc<dyn Store>,
    spool: Spool,
    bounds: Bounds,
    backups: Arc<Semaphore>,
    /// The state of every shard that was opened, so that its buffered writes can be flushed.
    states: Arc<Mutex<HashMap<ShardId, Weak<ShardState>>>>,
    corruption: CorruptionSender,
    lineages: Arc<Lineages>,
    /// The store's directory, if it was opened from one.
    dir: Option<Arc<Path>>,
}

/// The three handles of one shard's replica.
#[derive(Debug)]
pub struct Shard {
    /// The Raft log, for openraft.
    pub log: LogStore,
    /// The state machine, for openraft.
    pub state_machine: StateMachine,
    /// Read access to the applied state, for queries.
    pub reader: StateReader,
}

impl Shard {
    /// The replica's member id in its Raft group. `None` if the replica is empty and has no id stored for `node`: it has never joined,
    /// or its disk was wiped.
    pub fn member(&self, node: NodeId) -> Option<Member> {
        let stored = self.log.member().filter(|member| member.node == node);
        if stored.is_some() || self.log.is_new() && self.reader.applied_index() == 0 {
            return stored;
        }
        // No id is stored for this node: the store is from the first release, or is a copy of another node's.
        let node_members = self
            .reader
            .members()
            .into_iter()
            .filter(|member| member.node == node);
        Some(node_members.max().unwrap_or(Member::first(node)))
    }
}

impl NodeStore {
    /// Opens or creates the store in a directory. Blocks on file IO.
    pub fn open(dir: &Path, options: &StoreOptions) -> Result<Self, OpenError> {
        let store = Arc::new(HeedStore::open(dir, options.map_bytes)?);
        let sealed = store.sealed_shards();
        let opened =
            Self::from_store(store, &dir.join("spool")).map_err(|error| OpenError::io(dir, error))?;
        if let Err(error) = opened.remove_orphans(sealed.into_iter()) {
            tracing::warn!(%error, "cannot delete the segments of a discarded replica");
        }
        Ok(Self {
            dir: Some(dir.into()),
            ..opened
        })
    }

    /// Wraps any [`Store`]. `spool` is a directory for temporary files, and is emptied.
    pub fn from_store(store: Arc<dyn Store>, spool: &Path) -> io::Result<Self> {
        Ok(Self::with_spool(store, Spool::in_dir(spool)?))
    }

    /// Wraps any [`Store`] without using files or threads, for simulated disks: snapshots are spooled in memory, and blocking work runs
    /// inline.
    pub fn in_memory(store: Arc<dyn Store>) -> Self {
        Self::with_spool(store, Spool::Memory)
    }

    fn with_spool(store: Arc<dyn Store>, spool: Spool) -> Self {
        Self {
            lineages: Arc::new(Lineages::new(Arc::clone(&store))),
            store,
            spool,
            bounds: Bounds::default(),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
            states: Arc::default(),
            corruption: CorruptionSender::default(),
            dir: None,
        }
    }

    /// Overrides the bounds of the state machines. For tests only, because all nodes must use the same bounds.
    #[doc(hidden)]
    #[must_use]
    pub fn with_bounds(self, bounds: Bounds) -> Self {
        Self { bounds, ..self }
    }

    /// Opens one shard, and cleans up after an interrupted snapshot install. A shard must not be open twice at the same time: two state
    /// machines would overwrite each other's records.
    pub async fn shard(
        &self,
        shard: ShardId,
        plane: Plane,
        observer: Arc<dyn Observer>,
    ) -> Result<Shard, OpenError> {
        let shard_error = |error: io::Error| OpenError::Shard {
            shard: shard.0,
            reason: error.to_string(),
        };
        self.flush_previous(shard).await;
        let store = Arc::clone(&self.store);
        let spool = self.spool.clone();
        let corruption = self.corruption.clone();
        let lineages = Arc::clone(&self.lineages);
        let load = move || {
            let health = Arc::new(Health::new(corruption));
            let log = LogStore::load(
                shard,
                Arc::clone(&store),
                spool.clone(),
                Arc::clone(&health),
                lineages,
            )?;
            let state = ShardState::load(shard, plane, store, health, spool)?;
            Ok((log, Arc::new(state)))
        };
        let (log, state) = self.spool.run(load).await.map_err(shard_error)?;
        state.delete_stale_generations().await.map_err(shard_error)?;
        self.states.lock().insert(shard, Arc::downgrade(&state));
        log.spawn_expiry();
        Ok(Shard {
            log,
            state_machine: StateMachine::new(Arc::clone(&state), observer, self.bounds),
            reader: StateReader::new(state),
        })
    }

    /// Completes the pending writes of a shard's previous handles, which must not follow later writes.
    async fn flush_previous(&self, shard: ShardId) {
        let Some(previous) = self.states.lock().get(&shard).cloned() else {
            return;
        };
        if let Some(state) = previous.upgrade() {
            state.retire();
        }
        // An error can be ignored: a failed store writes nothing more.
        let _ = flush(&*self.store).await;
    }

    /// The lineages (write histories) of this store and of its peers' stores, which reveal a stale data directory.
    pub fn lineages(&self) -> &Lineages {
        &self.lineages
    }

    pub(crate) fn store(&self) -> &dyn Store {
        &*self.store
    }

    /// The store's format: the highest cluster version whose data it may contain. Releases that do not know it refuse the directory.
    pub fn level(&self) -> ClusterVersion {
        self.store.level()
    }

    /// Durably raises the store's format to `level` if it is lower. A write that needs a higher format also raises it.
    pub async fn raise_format(&self, level: ClusterVersion) -> io::Result<()> {
        let mut batch = Batch::new();
        batch.require_level(level);
        Ok(submit_and_wait(&*self.store, batch).await?)
    }

    /// Starts a consistent online backup of everything that is applied or durable now. Fails if another backup is running.
    pub fn backup(&self) -> io::Result<BackupStream> {
        let permit = Arc::clone(&self.backups).try_acquire_owned();
        let permit = permit.map_err(|_| {
            io::Error::new(
                io::ErrorKind::WouldBlock,
                "another backup of this store is in progress",
            )
        })?;
        let states: Vec<_> = self.states.lock().values().filter_map(Weak::upgrade).collect();
        states.iter().for_each(ShardState::start_flush);
        // The key of a corrupt record begins with its shard.
        let states = Arc::clone(&self.states);
        let halt = move |error: &RecordError| {
            let shard = error
                .key
                .get(..8)
                .and_then(|shard| u32::from_str_radix(shard, 16).ok());
            let state = shard.and_then(|shard| states.lock().get(&ShardId(shard))?.upgrade());
            if let Some(state) = state {
                state.health.corrupt_record(&*state.store, error);
            }
        };
        BackupStream::begin(
            Arc::clone(&self.store),
            self.spool.clone(),
            permit,
            Box::new(halt),
        )
    }

    /// Waits until corruption is detected in the store, and describes it. Also writes the `DAMAGED` marker, so that the check of
    /// [`ClosedStore`] reports the directory as damaged from then on.
    pub async fn wait_corrupt(&self) -> String {
        let reason = self.first_corruption().await;
        if let Some(dir) = &self.dir
            && let Err(error) = dir::mark_corrupt(dir, &reason)
        {
            tracing::error!(%error, "cannot write the store's DAMAGED marker");
        }
        reason
    }

    /// Like [`Self::wait_corrupt`], without the marker.
    #[doc(hidden)]
    pub async fn first_corruption(&self) -> String {
        let mut corruption = self.corruption.subscribe();
        let mut failure = self.store.failure();
        let is_corruption = |failure: &Option<StoreFailure>| {
            let kind = failure.as_ref().map(|failure| failure.kind);
            kind == Some(FailureKind::Damaged)
        };
        let reason = tokio::select! {
            Ok(reported) = corruption.wait_for(Option::is_some) => reported.clone(),
            Ok(failed) = failure.wait_for(is_corruption) => failed.as_ref().map(ToString::to_string),
            // The store was dropped.
            else => std::future::pending().await,
        };
        reason.unwrap_or_default()
    }

    /// Why the store has failed, if it has.
    pub fn failure(&self) -> Option<StoreFailure> {
        self.store.failure().borrow().clone()
    }

    /// Subscribes to the store's failure.
    pub fn watch_failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.store.failure()
    }

    /// Queues a write that changes no data, so that the [metrics](Self::metrics) of an idle store show whether its disk works.
    #[doc(hidden)]
    pub fn probe(&self) {
        let mut batch = Batch::new();
        batch.delete(Table::Meta, keys::meta(META_SHARD, Meta::Probe));
        self.store.submit(batch, Box::new(|_| {}));
    }

    /// See [`Store::shard_bytes`].
    #[doc(hidden)]
    pub fn shard_bytes(&self) -> Option<BTreeMap<ShardId, u64>> {
        self.store.shard_bytes()
    }

    pub fn metrics(&self) -> &StoreMetrics {
        self.store.metrics()
    }
}
