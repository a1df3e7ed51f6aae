//! The crate's entry point: a node's store, with its directory, its single writer and the shards opened on it.

mod discard;
pub mod rebuild;
mod side_file;

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::Level;
use throng_protocol::placement::Plane;
use throng_state::limits::Bounds;
use tokio::sync::{Semaphore, watch};

use crate::backup::StoreCopy;
#[cfg(doc)]
use crate::lmdb::closed::ClosedStore;
use crate::lmdb::{HeedStore, MAP_BYTES};
use crate::log::LogStore;
use crate::log::lineages::Lineages;
use crate::raft::health::{Damage, Health};
use crate::raft::member::Member;
use crate::replica::reader::StateReader;
use crate::replica::state_machine::{Observer, StateMachine};
use crate::state::ShardState;
use crate::store::folder::{self, OpenError};
use crate::store::metrics::StoreMetrics;
use crate::store::spool::Spool;
use crate::store::{Batch, FailureKind, Store, StoreFailure, settle, submit_and_wait};

/// Copies of a store that are made at a time: each reads all of it, and keeps freed pages from being used again.
const COPIES_MAX: usize = 1;

/// How a node's store is opened.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// Size of the memory map: how large the store can grow. [`MAP_BYTES`] unless a test wants the
    /// disk to be full.
    pub map_bytes: usize,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self { map_bytes: MAP_BYTES }
    }
}

/// The store of a node. The folder stays locked until this and all handles of its shards are gone.
#[derive(Debug, Clone)]
pub struct NodeStore {
    store: Arc<dyn Store>,
    spool: Spool,
    bounds: Bounds,
    copies: Arc<Semaphore>,
    /// Of all shards that were opened.
    states: Arc<Mutex<HashMap<ShardId, Weak<ShardState>>>>,
    damage: Damage,
    lineages: Arc<Lineages>,
    /// Where the store is, if it is in a folder.
    folder: Option<Arc<Path>>,
}

/// The three handles of one shard's replica.
#[derive(Debug)]
pub struct Shard {
    /// For openraft.
    pub log: LogStore,
    /// For openraft.
    pub state_machine: StateMachine,
    /// For everybody else.
    pub reader: StateReader,
}

impl Shard {
    /// Who the replica of a node is in its Raft group; `None` if it has never been in it, or has forgotten it with everything else.
    pub fn member(&self, node: NodeId) -> Option<Member> {
        let known = self.log.member().filter(|member| member.node == node);
        if known.is_some() || self.log.is_new() && self.reader.applied_index() == 0 {
            return known;
        }
        // A store of the first release, or a copy that was another node's.
        let of_node = self
            .reader
            .members()
            .into_iter()
            .filter(|member| member.node == node);
        Some(of_node.max().unwrap_or(Member::first(node)))
    }
}

impl NodeStore {
    /// Opens the store in a folder, creating it if need be. Blocks for file work.
    pub fn open(dir: &Path, options: &StoreOptions) -> Result<Self, OpenError> {
        let store = Arc::new(HeedStore::open(dir, options.map_bytes)?);
        let opened = Self::over(store, &dir.join("spool")).map_err(|error| OpenError::io(dir, error))?;
        Ok(Self {
            folder: Some(dir.into()),
            ..opened
        })
    }

    /// A node's store over any [`Store`]; `spool` is a folder for temporary files, emptied here.
    pub fn over(store: Arc<dyn Store>, spool: &Path) -> io::Result<Self> {
        Ok(Self::with_spool(store, Spool::folder(spool)?))
    }

    /// A node's store over any [`Store`], without files and threads: snapshots that travel wait in
    /// memory, and reads run where they are asked for. For stores whose disk is simulated.
    pub fn in_memory(store: Arc<dyn Store>) -> Self {
        Self::with_spool(store, Spool::Memory)
    }

    fn with_spool(store: Arc<dyn Store>, spool: Spool) -> Self {
        Self {
            lineages: Arc::new(Lineages::new(Arc::clone(&store))),
            store,
            spool,
            bounds: Bounds::default(),
            copies: Arc::new(Semaphore::new(COPIES_MAX)),
            states: Arc::default(),
            damage: Damage::default(),
            folder: None,
        }
    }

    /// The same with other bounds of states. All nodes must have the same ones, so only tests have others.
    #[doc(hidden)]
    #[must_use]
    pub fn within(self, bounds: Bounds) -> Self {
        Self { bounds, ..self }
    }

    /// Opens one shard, and cleans up after an interrupted install. Each shard is opened once at a
    /// time: two state machines on the same records would overwrite each other.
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
        let (store, spool, damage) = (Arc::clone(&self.store), self.spool.clone(), self.damage.clone());
        let lineages = Arc::clone(&self.lineages);
        let load = move || {
            let health = Arc::new(Health::new(damage));
            let log = LogStore::load(shard, Arc::clone(&store), Arc::clone(&health), lineages)?;
            let state = ShardState::load(shard, plane, store, health, spool)?;
            Ok((log, Arc::new(state)))
        };
        let (log, state) = self.spool.run(load).await.map_err(shard_error)?;
        state.clear_leftovers().await.map_err(shard_error)?;
        self.states.lock().insert(shard, Arc::downgrade(&state));
        Ok(Shard {
            log,
            state_machine: StateMachine::new(Arc::clone(&state), observer, self.bounds),
            reader: StateReader::new(state),
        })
    }

    /// Completes the pending writes of a shard's previous handles, which must not follow later writes.
    async fn flush_previous(&self, shard: ShardId) {
        let Some(before) = self.states.lock().get(&shard).cloned() else {
            return;
        };
        if let Some(state) = before.upgrade() {
            state.start_flush();
        }
        // A store that has failed writes nothing more.
        let _ = settle(&*self.store).await;
    }

    /// The lineages of this store and of its peers' stores.
    pub fn lineages(&self) -> &Lineages {
        &self.lineages
    }

    /// The store itself, for this crate.
    pub(crate) fn store(&self) -> &dyn Store {
        &*self.store
    }

    /// What the store may hold: nothing of a higher level is in it, and builds that do not know this one refuse its folder.
    pub fn level(&self) -> Level {
        self.store.level()
    }

    /// Lets the store hold what belongs to a level, durably when this returns. It never falls, and rises by itself before
    /// anything of a higher level is written.
    pub async fn hold(&self, level: Level) -> io::Result<()> {
        let mut batch = Batch::new();
        batch.needs(level);
        Ok(submit_and_wait(&*self.store, batch).await?)
    }

    /// Begins a consistent copy of everything that is applied or durable by now, which holds nobody up. One is made at a time.
    pub fn copy(&self) -> io::Result<StoreCopy> {
        let permit = Arc::clone(&self.copies).try_acquire_owned();
        let permit = permit.map_err(|_| {
            io::Error::new(
                io::ErrorKind::WouldBlock,
                "another backup of this store is in progress",
            )
        })?;
        let states: Vec<_> = self.states.lock().values().filter_map(Weak::upgrade).collect();
        states.iter().for_each(ShardState::start_flush);
        StoreCopy::begin(Arc::clone(&self.store), permit)
    }

    /// Waits until a shard finds something that is not what was written, and says what. From then on [`ClosedStore`] takes the folder for
    /// damaged.
    pub async fn damaged(&self) -> String {
        let (mut damage, mut failure) = (self.damage.subscribe(), self.store.failure());
        let is_damage = |failure: &Option<StoreFailure>| {
            let kind = failure.as_ref().map(|failure| failure.kind);
            kind == Some(FailureKind::Damaged)
        };
        let reason = tokio::select! {
            Ok(told) = damage.wait_for(Option::is_some) => told.clone(),
            Ok(failed) = failure.wait_for(is_damage) => failed.as_ref().map(ToString::to_string),
            // The store is gone.
            else => std::future::pending().await,
        };
        let reason = reason.unwrap_or_default();
        if let Some(folder) = &self.folder
            && let Err(error) = folder::note_damage(folder, &reason)
        {
            tracing::error!(%error, "cannot write the store's DAMAGED marker");
        }
        reason
    }

    /// Why the store has failed, if it has.
    pub fn failure(&self) -> Option<StoreFailure> {
        self.store.failure().borrow().clone()
    }

    /// Tells when the store fails.
    pub fn watch_failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.store.failure()
    }

    /// The store's counters.
    pub fn metrics(&self) -> &StoreMetrics {
        self.store.metrics()
    }
}
