//! Local reads of a shard's applied state, outside Raft.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use throng_protocol::ids::ShardId;
use throng_state::{View, ViewError};

use crate::raft::member::Member;
use crate::snapshot::SnapshotReceiver;
use crate::state::ShardState;
use crate::state::digest::DigestOutcome;
use crate::state::sealer::Sealer;
use crate::store::StoreFailure;
use crate::store::lookup::{Miss, cold_read};

/// A read that can move to another thread.
type OwnedRead = Box<dyn FnMut(&dyn View) + Send>;

/// A cheap handle that reads a replica's applied state, durable or not. The state may be stale: for a linearizable read, the caller
/// must first confirm leadership through Raft.
#[derive(Debug, Clone)]
pub struct StateReader {
    state: Arc<ShardState>,
}

impl StateReader {
    pub(crate) fn new(state: Arc<ShardState>) -> Self {
        Self { state }
    }

    pub(crate) fn state(&self) -> &Arc<ShardState> {
        &self.state
    }

    pub fn shard(&self) -> ShardId {
        self.state.shard
    }

    /// The index of the last applied entry; 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.state
            .live
            .read()
            .applied
            .log_id
            .map_or(0, |log_id| log_id.index)
    }

    /// The members of the Raft group according to the last applied membership entry.
    pub(crate) fn members(&self) -> Vec<Member> {
        let live = self.state.live.read();
        let ids = live
            .applied
            .membership
            .nodes()
            .map(|(id, _)| Member::from_id(*id));
        ids.collect()
    }

    /// Runs `work` with a consistent view and its applied index. This blocks the shard's `apply`, also while it waits for the disk, so
    /// `work` must be short.
    pub fn read<R>(&self, work: impl FnOnce(&dyn View, u64) -> R) -> R {
        self.state.with_view(|view| work(view, view.index()))
    }

    /// Like [`Self::read`], but never waits for the disk. After a miss, discard what `work` has computed, [fetch](Self::fetch) and retry.
    #[doc(hidden)]
    pub fn try_read(&self, work: &mut dyn FnMut(&dyn View)) -> Result<(), Miss> {
        self.state.try_with_view(work)
    }

    /// Brings the data of a miss into memory, on a blocking thread.
    #[doc(hidden)]
    pub fn fetch(&self, miss: Miss) -> BoxFuture<'static, ()> {
        let (spool, store) = (self.state.spool.clone(), Arc::clone(&self.state.store));
        Box::pin(async move { miss.fetch_on(&spool, &store).await })
    }

    /// Like [`Self::read`], but blocks only the calling thread and not the shard. It copies the shard's write buffer.
    #[doc(hidden)]
    pub fn read_frozen(&self, work: &mut dyn FnMut(&dyn View)) -> Result<(), StoreFailure> {
        self.state.with_frozen_view(work)
    }

    /// [`Self::read_frozen`] on a blocking thread. `work` is dropped without a call if the store has failed.
    #[doc(hidden)]
    pub fn spawn_frozen(&self, mut work: OwnedRead) -> BoxFuture<'static, ()> {
        let state = Arc::clone(&self.state);
        Box::pin(async move {
            let owned = Arc::clone(&state);
            let read = move || drop(owned.with_frozen_view(&mut work));
            cold_read(&state.spool, &*state.store, Box::new(read)).await;
        })
    }

    /// The digest that the `Digest` command at `index` has started. `None` if the replica has not applied that entry since it was
    /// opened, or has started several digests since.
    pub fn digest(&self, index: u64) -> Option<DigestOutcome> {
        self.state.digests.get(index)
    }

    /// Why the replica has stopped, if it has: damaged records, an entry that cannot be applied, or a failed store.
    pub fn stopped(&self) -> Option<String> {
        let corruption = self.state.health.reason().map(str::to_owned);
        corruption.or_else(|| {
            let failure = self.state.store.failure().borrow().clone();
            failure.map(|failure| failure.to_string())
        })
    }

    /// The sealer of this replica, which the caller drives. There must be only one.
    #[doc(hidden)]
    pub fn sealer(&self) -> Sealer {
        Sealer::new(Arc::clone(&self.state))
    }

    /// Passes an import's buffered entries on to the sealer. Returns whether so many wait for it that the import should wait too.
    #[doc(hidden)]
    pub fn throttle_import(&self) -> bool {
        self.state.throttle_import()
    }

    /// Begins to receive a snapshot of this shard from another node.
    pub fn receive_snapshot(&self) -> std::io::Result<SnapshotReceiver> {
        Ok(SnapshotReceiver::new(&self.state))
    }
}

impl View for StateReader {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        self.state.with_view(|view| view.get(key))
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.state.with_view(|view| view.scan(from, to, limit))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.state.with_view(|view| view.scan_back(from, to, limit))
    }
}
