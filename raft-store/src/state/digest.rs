//! Consistency checks: computes the digest of a shard's state as of one log entry, off the apply path.
//!
//! `apply` only copies the write buffer, which is bounded. A blocking task then merges that copy over one read transaction of the store.
//! The copy covers every change that was not durable at the entry, so the result is exact unless the store already has later entries.
//! Those are flushed about a second later; the task checks that it was in time.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use throng_protocol::ids::ShardId;
use throng_state::digest::{StateDigest, StateHasher};

use super::overlay::Overlay;
use super::{LiveState, ShardState};
use crate::log::decode_meta;
use crate::raft::health::Health;
use crate::raft::types::Applied;
use crate::store::keys::{self, Meta};
use crate::store::sealed::{ReadError, StateReads};
use crate::store::{KEY_BYTES_MAX, Reads, Store, StoreFailure, Table, record};

/// The digests that a replica keeps or computes at a time, for concurrent operators. A further one cancels the oldest.
const DIGESTS_MAX: usize = 3;

/// The state of one digest computation.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum DigestOutcome {
    /// The replica is still reading its state.
    Running,
    Done(StateDigest),
    /// There will be no digest at this entry, for this reason.
    Failed(String),
}

type Slot = OnceLock<DigestOutcome>;

/// The most recent digests of a replica, by log index.
#[derive(Debug, Default)]
pub(crate) struct Digests(Mutex<VecDeque<(u64, Arc<Slot>)>>);

impl Digests {
    /// The digest that was started at `index`, unless it was evicted.
    pub fn get(&self, index: u64) -> Option<DigestOutcome> {
        let digests = self.0.lock();
        let (_, slot) = digests.iter().find(|(at, _)| *at == index)?;
        Some(slot.get().cloned().unwrap_or(DigestOutcome::Running))
    }

    fn add(&self, index: u64) -> Weak<Slot> {
        let (mut digests, slot) = (self.0.lock(), Arc::<Slot>::default());
        if digests.len() == DIGESTS_MAX {
            digests.pop_front();
        }
        let weak = Arc::downgrade(&slot);
        digests.push_back((index, slot));
        weak
    }
}

impl ShardState {
    /// Starts to compute the digest of `live`, which is the state as of the entry at `index`.
    pub fn start_digest(&self, live: &LiveState, index: u64) {
        let job = Job {
            shard: self.shard,
            index,
            generation: live.applied.generation,
            overlay: live.overlay.clone(),
            store: Arc::clone(&self.store),
            health: Arc::clone(&self.health),
            slot: self.digests.add(index),
        };
        let spool = self.spool.clone();
        tokio::spawn(async move {
            let work = move || {
                job.run();
                Ok(())
            };
            spool.run(work).await
        });
    }
}

struct Job {
    shard: ShardId,
    index: u64,
    generation: u32,
    overlay: Overlay,
    store: Arc<dyn Store>,
    health: Arc<Health>,
    /// Gone if the digest was evicted or the replica has stopped, which cancels the job.
    slot: Weak<Slot>,
}

/// Why a job ends without a digest.
enum Abort {
    Store(StoreFailure),
    Other(String),
}

impl From<StoreFailure> for Abort {
    fn from(failure: StoreFailure) -> Self {
        Self::Store(failure)
    }
}

impl Job {
    fn run(self) {
        let mut outcome = DigestOutcome::Running;
        let read = self.store.read(&mut |reads| {
            outcome = match self.digest(reads) {
                Ok(digest) => DigestOutcome::Done(digest),
                Err(Abort::Other(reason)) => DigestOutcome::Failed(reason),
                Err(Abort::Store(failure)) => return Err(failure),
            };
            Ok(())
        });
        if let Err(failure) = read {
            outcome = DigestOutcome::Failed(failure.to_string());
        }
        if let Some(slot) = self.slot.upgrade() {
            slot.get_or_init(|| outcome);
        }
    }

    fn digest(&self, reads: &dyn Reads) -> Result<StateDigest, Abort> {
        self.check_position(reads)?;
        let mut hasher = StateHasher::default();
        let mut add = |key: &[u8], value: Option<&[u8]>| {
            if let Some(value) = value {
                hasher.add(key, value);
            }
        };
        let mut buffered = self
            .overlay
            .range(&[], &[u8::MAX; KEY_BYTES_MAX], false)
            .peekable();
        let stored = StateReads::new(reads, self.shard, self.generation);
        let mut cursor = Bytes::new();
        loop {
            if self.slot.strong_count() == 0 {
                return Err(Abort::Other("it was cancelled".to_owned()));
            }
            let page = stored.next_page(&mut cursor).map_err(|error| self.abort(error))?;
            if page.is_empty() {
                break;
            }
            for (key, value) in &page {
                let mut is_replaced = false;
                while let Some((newer, value)) = buffered.next_if(|(newer, _)| **newer <= **key) {
                    is_replaced = *newer == **key;
                    add(newer, value);
                }
                if !is_replaced {
                    add(key, Some(value));
                }
            }
        }
        buffered.for_each(|(key, value)| add(key, value));
        Ok(hasher.finish())
    }

    /// Refuses a view of the store that is newer than the entry.
    fn check_position(&self, reads: &dyn Reads) -> Result<(), Abort> {
        let key = keys::meta(self.shard, Meta::Applied);
        let durable: Applied = match reads.get(Table::Meta, &key)? {
            Some(record) => decode_meta(
                record::open(Table::Meta, &key, &record).map_err(|error| self.abort(error.into()))?,
            )
            .map_err(|error| Abort::Other(error.to_string()))?,
            None => Applied::default(),
        };
        if durable.generation != self.generation || durable.log_id.is_some_and(|id| id.index > self.index) {
            return Err(Abort::Other(
                "later entries were stored before it began".to_owned(),
            ));
        }
        Ok(())
    }

    fn abort(&self, error: ReadError) -> Abort {
        match error {
            ReadError::Store(failure) => Abort::Store(failure),
            ReadError::Record(error) => Abort::Other(self.health.corrupt_record(&*self.store, &error)),
            ReadError::Miss => Abort::Other(error.to_string()),
        }
    }
}
