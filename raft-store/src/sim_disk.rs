//! A simulated disk with fault injection (crashes, a full disk, slow and failing fsync) for deterministic tests: an in-memory [`Store`]
//! on the clock of its tokio runtime.
//!
//! ```text
//! submit ─► WriteQueue ─► commit being synced ─► image ─► reads
//!           (production)   (at risk in a crash)  (durable)
//! ```
//!
//! The group commit queue and its failure handling are the production code. A task drives it instead of a thread, and commits go to an
//! [`Image`] instead of LMDB. A commit has a seeded latency and becomes visible when it is durable.
//!
//! A crash disconnects the open store, and the seed decides how much of the commit in flight survives: nothing, a prefix of its
//! batches, or all of it. LMDB keeps all or nothing, but the contract of [`Store`] allows any prefix of whole batches.
//! Torn or corrupt records, which no store may expose, come only from [`SimDisk::crash_torn`] and [`SimDisk::flip_bit`].
//!
//! The module starts no threads, touches no files and reads only the runtime's clock.

mod page_cache;
mod store;

use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use throng_protocol::model::ClusterVersion;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use crate::store::metrics::StoreMetrics;
use crate::store::random::Random;
use crate::store::{Batch, FailureKind, Op, Store, StoreFailure, Table, closed};

#[doc(hidden)]
pub use crate::compat::sim_disk::*;
pub use crate::store::image::Image;
use page_cache::PageCache;
use store::SimStore;

/// The range of a disk's typical fsync latency: from an NVMe drive with a protected write cache to a cloud volume.
const SYNC_MICROS: (u64, u64) = (100, 1_500);

/// Tail latency: one fsync in this many takes [`STALL_MICROS`] instead.
const STALL_ONE_IN: u64 = 64;
/// The range of a stalled fsync's latency.
const STALL_MICROS: (u64, u64) = (5_000, 40_000);

/// A cheap handle on a simulated disk; clones share the disk. It outlives the runtimes of its host.
#[derive(Clone)]
pub struct SimDisk {
    shared: Arc<Shared>,
}

/// The effect of a crash on the commit in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CrashReport {
    /// The number of batches in that commit.
    pub unsynced: usize,
    /// The length of the prefix of those batches that survived.
    pub kept: usize,
}

struct Shared {
    inner: Mutex<Inner>,
    /// The number of running writer tasks.
    writers: watch::Sender<usize>,
    /// Wakes an fsync in progress when the extra latency changes or the disk crashes.
    latency_changed: Notify,
}

struct Inner {
    durable: Arc<Image>,
    /// The commit whose fsync is in progress or has failed. A crash may keep any prefix of it.
    unsynced: Vec<Batch>,
    /// Identifies the store that may use the disk. Each crash increments it, which fences off earlier stores.
    epoch: u64,
    random: Random,
    sync_micros: u64,
    full: bool,
    failing: bool,
    extra_latency: Duration,
    log_bytes_per_second: Option<NonZeroU64>,
    page_cache: Option<Arc<PageCache>>,
    commits: u64,
    last_segment: u64,
    recorded: Option<Vec<Vec<Batch>>>,
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let inner = self.shared.inner.lock();
        f.debug_struct("SimDisk")
            .field("opening", &inner.epoch)
            .field("commits", &inner.commits)
            .finish_non_exhaustive()
    }
}

impl SimDisk {
    /// An empty disk. The seed determines its latencies and the outcomes of crashes.
    pub fn new(seed: u64) -> Self {
        Self::with_image(seed, Image::default())
    }

    /// A disk with initial contents.
    pub fn with_image(seed: u64, image: Image) -> Self {
        let mut random = Random::new(seed);
        let sync_micros = random.between(SYNC_MICROS);
        Self {
            shared: Arc::new(Shared {
                inner: Mutex::new(Inner {
                    durable: Arc::new(image),
                    unsynced: Vec::new(),
                    epoch: 0,
                    random,
                    sync_micros,
                    full: false,
                    failing: false,
                    extra_latency: Duration::ZERO,
                    log_bytes_per_second: None,
                    page_cache: None,
                    commits: 0,
                    last_segment: 0,
                    recorded: None,
                }),
                writers: watch::Sender::new(0),
                latency_changed: Notify::new(),
            }),
        }
    }

    /// Opens the store with the disk's durable contents, as a new process does. A store that is still open is disconnected as by
    /// [`Self::crash`]. Must be called on the tokio runtime that is to run the writer. The writer ends with that runtime, or when the last
    /// handle is dropped and its queue is drained.
    pub fn store(&self) -> Arc<dyn Store> {
        self.crash();
        let epoch = self.shared.inner.lock().epoch;
        Arc::new(SimStore::open(
            self.clone(),
            epoch,
            Arc::new(StoreMetrics::default()),
        ))
    }

    /// Waits until all writers have ended. After a clean shutdown, everything that was queued is then durable.
    pub async fn closed(&self) {
        let mut writers = self.shared.writers.subscribe();
        // This cannot fail, because `self` keeps the sender alive.
        let _ = writers.wait_for(|writers| *writers == 0).await;
    }

    /// Simulates a power cut. The open store can no longer read or write, and none of its pending batches is reported durable. The seed
    /// decides how much of the commit in flight survives.
    pub fn crash(&self) -> CrashReport {
        let surviving = {
            let mut inner = self.shared.inner.lock();
            let unsynced = inner.unsynced.len() as u64;
            // A prefix of whole batches survives. Half of the crashes are forced to keep nothing or everything, as LMDB does.
            match inner.random.below(4) {
                0 => 0,
                1 => unsynced,
                _ => inner.random.below(unsynced + 1),
            }
        };
        self.crash_keeping(usize::try_from(surviving).unwrap_or(usize::MAX))
    }

    /// Like [`Self::crash`], but the first `batches` batches of the commit in flight survive.
    pub fn crash_keeping(&self, batches: usize) -> CrashReport {
        let crashed = self.shared.inner.lock().crash(batches);
        // An fsync in progress ends immediately, without effect.
        self.shared.latency_changed.notify_waiters();
        crashed
    }

    /// A crash with a torn write, which a correct store never exposes. The last batch in flight that writes a value keeps only a prefix of
    /// its first such value, and the batches before it survive. Returns the torn record's table and key; `None` if there is none.
    pub fn crash_torn(&self) -> Option<(Table, Bytes)> {
        let mut inner = self.shared.inner.lock();
        let mut complete = 0;
        let mut torn = None;
        for (index, batch) in inner.unsynced.iter().enumerate() {
            let first = batch.ops().iter().find_map(|op| match op {
                Op::Put { table, key, value } if !value.is_empty() => {
                    Some((*table, key.clone(), value.clone()))
                }
                _ => None,
            });
            if first.is_some() {
                complete = index;
                torn = first;
            }
        }
        inner.crash(complete);
        self.shared.latency_changed.notify_waiters();
        let (table, key, value) = torn?;
        let len = inner.random.below(value.len() as u64);
        let value = value.slice(..usize::try_from(len).unwrap_or(0));
        let mut batch = Batch::new();
        batch.put(table, key.clone(), value);
        Arc::make_mut(&mut inner.durable).apply(&batch);
        Some((table, key))
    }

    /// Simulates bit rot: flips one bit of a random durable record, and returns its key; `None` if the table is empty.
    pub fn flip_bit(&self, table: Table) -> Option<Bytes> {
        let mut inner = self.shared.inner.lock();
        let records = inner.durable.len(table) as u64;
        if records == 0 {
            return None;
        }
        let index = usize::try_from(inner.random.below(records)).unwrap_or(0);
        let (key, value) = inner.durable.records(table).nth(index)?;
        let key = key.clone();
        let mut value = value.to_vec();
        let bit = inner.random.below(value.len() as u64 * 8);
        if let Some(byte) = value.get_mut(usize::try_from(bit / 8).unwrap_or(0)) {
            *byte ^= 1 << (bit % 8);
        }
        let mut batch = Batch::new();
        batch.put(table, key.clone(), Bytes::from(value));
        Arc::make_mut(&mut inner.durable).apply(&batch);
        Some(key)
    }

    /// While the disk is full, every commit with changes fails with [`FailureKind::Full`] and writes nothing.
    pub fn set_full(&self, full: bool) {
        self.shared.inner.lock().full = full;
    }

    /// While set, every fsync fails with [`FailureKind::Io`]. Part or all of the failed commit may appear when the store is reopened.
    pub fn set_failing(&self, failing: bool) {
        self.shared.inner.lock().failing = failing;
    }

    /// Adds this latency to every fsync, including one in progress. Zero restores the normal speed.
    pub fn set_slow(&self, extra_latency: Duration) {
        self.shared.inner.lock().extra_latency = extra_latency;
        self.shared.latency_changed.notify_waiters();
    }

    /// Limits the bandwidth for Raft log entries, so that a larger commit takes longer. Without it, size costs no time.
    pub fn limit_log_bandwidth(&self, bytes_per_second: NonZeroU64) {
        self.shared.inner.lock().log_bytes_per_second = Some(bytes_per_second);
    }

    /// From now on, the reads of one key in `one_in` miss the page cache unless that key was read recently.
    #[doc(hidden)]
    pub fn set_cold_reads(&self, one_in: NonZeroU64) {
        self.shared.inner.lock().page_cache = Some(Arc::new(PageCache::new(one_in)));
    }

    /// The number of completed fsyncs since the disk was created.
    pub fn commits(&self) -> u64 {
        self.shared.inner.lock().commits
    }

    /// The durable contents, without the commit in flight.
    pub fn durable(&self) -> Arc<Image> {
        Arc::clone(&self.shared.inner.lock().durable)
    }

    /// Records every commit from now on, for [`Self::recorded_commits`]. The recording grows without bound: it is for tests that visit
    /// every crash point of a short run.
    pub fn record_commits(&self) {
        self.shared.inner.lock().recorded.get_or_insert_default();
    }

    /// The batches of each commit since [`Self::record_commits`]. The first `n` commits give the image right after the `n`th fsync.
    pub fn recorded_commits(&self) -> Vec<Vec<Batch>> {
        self.shared.inner.lock().recorded.clone().unwrap_or_default()
    }

    /// Raises the disk's format to `level` if it is lower, with an fsync of its own.
    async fn raise_format(&self, epoch: u64, level: ClusterVersion) -> Result<(), StoreFailure> {
        let mut raised = Batch::new();
        raised.require_level(level);
        self.commit(epoch, vec![raised]).await
    }

    /// Writes and syncs a group commit for an opened store.
    async fn commit(&self, epoch: u64, batches: Vec<Batch>) -> Result<(), StoreFailure> {
        for op in batches.iter().flat_map(Batch::ops) {
            op.check()?;
        }
        let latency = {
            let mut inner = self.shared.inner.lock();
            let level = inner.durable.level();
            if batches
                .iter()
                .all(|batch| batch.is_empty() && batch.level() <= level)
            {
                // LMDB, too, writes nothing for a transaction without changes.
                return Ok(());
            }
            inner.check_open(epoch)?;
            if inner.full {
                return Err(StoreFailure::new(FailureKind::Full, "the simulated disk is full"));
            }
            let changes = |batch: &Batch| !batch.is_empty() || batch.level() > level;
            inner.unsynced = batches.into_iter().filter(changes).collect();
            inner.latency() + inner.write_time()
        };
        self.wait(epoch, Instant::now() + latency).await;
        let mut inner = self.shared.inner.lock();
        inner.check_open(epoch)?;
        if inner.failing {
            return Err(StoreFailure::new(
                FailureKind::Io,
                "a sync of the simulated disk has failed",
            ));
        }
        inner.keep_unsynced(usize::MAX);
        inner.commits += 1;
        Ok(())
    }

    /// Waits for an fsync: until `due` plus the current extra latency, or until a crash.
    async fn wait(&self, epoch: u64, due: Instant) {
        loop {
            let changed = self.shared.latency_changed.notified();
            tokio::pin!(changed);
            // Registered before the latency is read, so that a change in between is not missed.
            changed.as_mut().enable();
            let due = {
                let inner = self.shared.inner.lock();
                if inner.epoch != epoch {
                    return;
                }
                due + inner.extra_latency
            };
            if timeout_at(due, changed).await.is_err() {
                return;
            }
        }
    }

    /// The image that an open store reads. Fails if the disk has crashed since that store was opened.
    fn live(&self, epoch: u64) -> Result<Arc<Image>, StoreFailure> {
        let inner = self.shared.inner.lock();
        inner.check_open(epoch)?;
        Ok(Arc::clone(&inner.durable))
    }
}

impl Inner {
    fn check_open(&self, epoch: u64) -> Result<(), StoreFailure> {
        if self.epoch == epoch {
            Ok(())
        } else {
            Err(closed())
        }
    }

    fn crash(&mut self, surviving: usize) -> CrashReport {
        self.epoch += 1;
        let unsynced = self.unsynced.len();
        let surviving = surviving.min(unsynced);
        self.keep_unsynced(surviving);
        CrashReport {
            unsynced,
            kept: surviving,
        }
    }

    /// Makes the first `surviving` batches of the commit in flight durable, and drops the others.
    fn keep_unsynced(&mut self, surviving: usize) {
        let mut batches = std::mem::take(&mut self.unsynced);
        batches.truncate(surviving);
        if batches.is_empty() {
            return;
        }
        let image = Arc::make_mut(&mut self.durable);
        for batch in &batches {
            image.apply(batch);
        }
        if let Some(recorded) = &mut self.recorded {
            recorded.push(batches);
        }
    }

    /// The time that the log entries of the open commit take at the limited bandwidth.
    fn write_time(&self) -> Duration {
        let Some(bandwidth) = self.log_bytes_per_second else {
            return Duration::ZERO;
        };
        let bytes = self.unsynced.iter().flat_map(Batch::ops).map(|op| match op {
            Op::Put {
                table: Table::Log,
                value,
                ..
            } => value.len() as u64,
            _ => 0,
        });
        Duration::from_micros(bytes.sum::<u64>() * 1_000_000 / bandwidth)
    }

    fn latency(&mut self) -> Duration {
        let micros = if self.random.below(STALL_ONE_IN) == 0 {
            self.random.between(STALL_MICROS)
        } else {
            self.random.between((self.sync_micros / 2, self.sync_micros * 2))
        };
        Duration::from_micros(micros)
    }
}
