//! A shard's applied state: the stored records, overlaid with a write buffer of changes that are not durable yet.
//!
//! Records are keyed by a *generation*. One metadata record names the current generation and the last applied entry, and is written in
//! the same transaction as the state that it describes. A snapshot is installed by writing the next generation beside the current one
//! and then switching that record, so a crash leaves the whole old state or the whole new one. Records of other generations are deleted
//! when the shard is opened.
//!
//! The merged view is stable under the overlay's read lock: a change reaches the store only after it is in the overlay, and leaves the
//! overlay only under the write lock.

pub(crate) mod cache;
pub(crate) mod cold;
pub(crate) mod digest;
mod flush_log;
mod overlay;
pub(crate) mod sealer;
pub(crate) mod view;

use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::{Mutex, RwLock};
use throng_planted::injected_bug;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use tokio::sync::watch;

use self::digest::Digests;
use self::flush_log::FlushLog;
use self::overlay::{Overlay, Records};
use self::view::LiveView;
use crate::log::{decode_meta, load_meta, put_meta};
use crate::raft::health::Health;
use crate::raft::types::{Applied, LogId};
use crate::store::keys::{self, Meta, STATE_PREFIX};
use crate::store::record::{self, RECORD_HEADER_BYTES};
use crate::store::sealed;
use crate::store::spool::Spool;
use crate::store::{Batch, DeferredBatch, Limit, Store, StoreFailure, Table, submit_and_wait};

/// `apply` blocks (backpressure) while flushes of this many bytes are in flight. That bounds the memory per shard, and covers seconds of
/// writes at full speed, so that a leader whose own disk stalls keeps serving while a quorum of other nodes fsyncs.
pub const UNFLUSHED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// How long applied records are buffered before a flush, if few others follow.
pub(crate) const FLUSH_INTERVAL: Duration = Duration::from_secs(1);

/// A buffer that has grown by this much in one interval, about ten messages, waits for another, up to [`FLUSH_INTERVALS_MAX`] in all.
/// A flush writes at least three pages for each channel that it touches, so the longer its runs of records, the fewer pages per message.
const GROWING_BYTES: usize = 4 * 1024;

/// This bounds the log that a restart reapplies, and the delay of the sealer's work.
const FLUSH_INTERVALS_MAX: usize = 20;

/// A buffer of this size, about 5,000 short messages, waits for at most [`BUSY_FLUSH_INTERVALS_MAX`]. A flush costs a tenth of the CPU time
/// of its messages, all at once, so a later one would halve the throughput of a small, saturated node for seconds.
const BUSY_BYTES: usize = 2 * 1024 * 1024;
const BUSY_FLUSH_INTERVALS_MAX: usize = 6;

/// The buffered bytes that trigger a flush at once. The snapshot after 40,000 short messages comes earlier, and includes a flush.
const FLUSH_BYTES: usize = 24 * 1024 * 1024;

/// The number of flushes in flight at which the flush timer postpones the next one: more would not speed up a stalled disk, and every
/// lookup searches each of them.
const BATCHES_MAX: usize = 8;

/// The maximum number of records deleted per batch when a generation is cleared: a few milliseconds of work for the writer.
const CLEAR_RECORDS: usize = 4_096;
/// The limit on the bytes scanned per batch when a generation is cleared.
const CLEAR_BYTES: usize = 1024 * 1024;

#[derive(Debug, Default)]
pub(crate) struct LiveState {
    pub applied: Applied,
    pub overlay: Overlay,
    /// The bytes buffered since the last flush started.
    buffered_bytes: usize,
    /// Whether any entry was applied since the last flush started.
    is_dirty: bool,
}

impl LiveState {
    /// Sets a record in the overlay; `None` deletes it.
    pub fn change(&mut self, key: &[u8], value: Option<&[u8]>) {
        if self.overlay.change(key, value) {
            self.buffered_bytes +=
                STATE_PREFIX + key.len() + value.map_or(0, |value| RECORD_HEADER_BYTES + value.len());
        }
    }

    /// Marks the state dirty. Must be called in the same critical section as the changes.
    pub fn mark_dirty(&mut self) -> BufferStatus {
        BufferStatus {
            is_first: !std::mem::replace(&mut self.is_dirty, true),
            is_large: self.buffered_bytes >= FLUSH_BYTES,
            bytes: self.buffered_bytes,
            flushed: self.overlay.last(),
        }
    }

    /// Freezes the changes since the last flush, and returns them with their batch number; `None` if the state is clean.
    fn start_flush(&mut self, shard: ShardId, format: ClusterVersion) -> Option<(u64, FlushBatch)> {
        if !std::mem::take(&mut self.is_dirty) {
            return None;
        }
        let (number, records) = self.overlay.start_flush();
        let flushing = FlushBatch {
            shard,
            format,
            applied: self.applied.clone(),
            records,
            bytes: std::mem::take(&mut self.buffered_bytes),
        };
        Some((number, flushing))
    }
}

/// The applied records of one flush.
struct FlushBatch {
    shard: ShardId,
    /// The store's format.
    format: ClusterVersion,
    applied: Applied,
    records: Arc<Records>,
    /// The stored size of the records, including some that were overwritten within the batch.
    bytes: usize,
}

impl FlushBatch {
    fn into_batch(self) -> Batch {
        let mut shared = BytesMut::with_capacity(self.bytes);
        let mut batch = Batch::with_capacity(self.records.count() + 1);
        for (key, value) in self.records.iter() {
            let key = keys::put_state(&mut shared, self.shard, self.applied.generation, key);
            match value {
                Some(value) => {
                    let record = record::put_sealed(&mut shared, &key, value);
                    batch.put(Table::State, key, record);
                }
                None => sealed::delete(&mut batch, self.format, key),
            }
        }
        put_meta(&mut batch, self.shard, Meta::Applied, &self.applied);
        batch
    }
}

/// The state of the write buffer after some entries were applied.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct BufferStatus {
    /// The buffer was clean, so no flush is scheduled yet.
    is_first: bool,
    /// The buffer has reached [`FLUSH_BYTES`].
    is_large: bool,
    bytes: usize,
    /// The number of the last flush.
    flushed: u64,
}

/// The durable position, and the bytes waiting for the disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct FlushState {
    pub applied: Applied,
    pub waiting_bytes: usize,
    pub failure: Option<StoreFailure>,
}

/// The state of one shard, shared by its state machine, readers and snapshots.
#[derive(Debug)]
pub(crate) struct ShardState {
    pub shard: ShardId,
    pub plane: Plane,
    pub store: Arc<dyn Store>,
    pub health: Arc<Health>,
    pub spool: Spool,
    pub live: Arc<RwLock<LiveState>>,
    pub flushed: watch::Sender<FlushState>,
    pub digests: Digests,
    /// Advances while a snapshot is spooled, verified or installed.
    pub snapshot_steps: Arc<AtomicU64>,
    /// The number of the last durable batch. Batches up to it may leave the overlay.
    durable: Arc<AtomicU64>,
    /// Its lock also serialises flushes, so that batches reach the writer in order.
    flush_log: Mutex<FlushLog>,
    /// Held by a step of the sealer or by a snapshot transfer. The value says whether the sealer's accounting is current.
    maintenance: Arc<tokio::sync::Mutex<bool>>,
    /// The bytes of flushed records that wait for the sealer.
    sealing_backlog: AtomicUsize,
}

impl ShardState {
    /// Loads the durable state of a shard. Blocks.
    pub fn load(
        shard: ShardId,
        plane: Plane,
        store: Arc<dyn Store>,
        health: Arc<Health>,
        spool: Spool,
    ) -> io::Result<Self> {
        let mut applied: Applied = match load_meta(&*store, &health, shard, Meta::Applied)? {
            Some(payload) => decode_meta(payload)?,
            None => Applied::default(),
        };
        if let (true, Some(log_id)) = (injected_bug!("applied_twice"), &mut applied.log_id) {
            log_id.index = log_id.index.saturating_sub(16);
        }
        Ok(Self {
            shard,
            plane,
            store,
            health,
            spool,
            snapshot_steps: Arc::default(),
            flushed: watch::Sender::new(FlushState {
                applied: applied.clone(),
                ..FlushState::default()
            }),
            live: Arc::new(RwLock::new(LiveState {
                applied,
                ..LiveState::default()
            })),
            digests: Digests::default(),
            durable: Arc::default(),
            flush_log: Mutex::default(),
            maintenance: Arc::default(),
            sealing_backlog: AtomicUsize::default(),
        })
    }

    /// Deletes the records of all other generations, which interrupted installs leave behind.
    pub async fn delete_stale_generations(&self) -> io::Result<()> {
        let shard = self.shard;
        let generation = self.live.read().applied.generation;
        let before = RangeDeleter::new(keys::generation(shard, 0), keys::generation(shard, generation));
        let after = RangeDeleter::new(keys::generation_end(shard, generation), keys::state_end(shard));
        self.delete_all(before).await?;
        self.delete_all(after).await
    }

    /// Deletes a range batch by batch, and scans it on a blocking thread.
    pub async fn delete_all(&self, mut deleter: RangeDeleter) -> io::Result<()> {
        loop {
            let store = Arc::clone(&self.store);
            let next = move || Ok((deleter.next_batch(&*store)?, deleter));
            let (Some(batch), remaining) = self.spool.run(next).await? else {
                return Ok(());
            };
            deleter = remaining;
            submit_and_wait(&*self.store, batch).await?;
            self.snapshot_steps.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Runs `work` with a consistent view, under the overlay's read lock.
    pub fn with_view<R>(&self, work: impl FnOnce(&LiveView<'_>) -> R) -> R {
        let live = self.live.read();
        work(&LiveView::new(self, &live))
    }

    /// The cluster version of the state; it never decreases.
    pub fn level(&self) -> io::Result<ClusterVersion> {
        self.with_view(|view| throng_state::query::cluster_version(view))
            .map_err(|error| io::Error::other(error.to_string()))
    }

    /// Removes the durable batches from the overlay. Freeing them is slow, so the caller should drop them after releasing the lock.
    pub fn trim(&self, live: &mut LiveState) -> Vec<Arc<Records>> {
        live.overlay.trim(self.durable.load(Ordering::Acquire))
    }

    /// Starts or schedules a flush, and applies backpressure at [`UNFLUSHED_BYTES_MAX`].
    pub async fn schedule_flush(self: &Arc<Self>, buffered: BufferStatus) -> io::Result<()> {
        if buffered.is_large {
            self.store.room().await;
            self.start_flush();
            if self.flushed.borrow().waiting_bytes > FLUSH_BYTES {
                // Earlier flushes are still waiting, so request a checkpoint now.
                self.store.hasten();
            }
        } else if buffered.is_first {
            // The timer holds a weak reference: it must not keep an otherwise unused store open and locked.
            tokio::spawn(schedule_flush(Arc::downgrade(self), buffered));
        }
        let is_over_limit = |flushed: &FlushState| flushed.waiting_bytes >= UNFLUSHED_BYTES_MAX;
        if is_over_limit(&self.flushed.borrow()) {
            self.wait_flushed(|flushed| !is_over_limit(flushed)).await?;
        }
        Ok(())
    }

    /// Submits everything applied since the last flush as one late batch.
    pub fn start_flush(self: &Arc<Self>) {
        let mut flush_log = self.flush_log.lock();
        let format = self.store.level();
        let Some((number, buffered)) = self.live.write().start_flush(self.shard, format) else {
            return;
        };
        let bytes = buffered.bytes;
        flush_log.push(number, bytes, &buffered.records);
        let applied = buffered.applied.clone();
        self.flushed.send_modify(|flushed| flushed.waiting_bytes += bytes);
        // The callback must not hold the state, which holds the store: the notified task may close and reopen the store immediately.
        let live = Arc::clone(&self.live);
        let durable = Arc::clone(&self.durable);
        let flushed = self.flushed.clone();
        let on_durable = move |result: Result<(), StoreFailure>| {
            if result.is_ok() {
                durable.store(number, Ordering::Release);
                trim_if_idle(&live, number);
            }
            flushed.send_modify(|flushed| {
                flushed.waiting_bytes -= bytes;
                match result {
                    Ok(()) => flushed.applied = applied,
                    Err(failure) => flushed.failure = Some(failure),
                }
            });
        };
        let changes = DeferredBatch::new(bytes, move || buffered.into_batch());
        self.store.submit_late(changes, Box::new(on_durable));
    }

    /// Submits the last flush, and ends the sealer's writes, because the shard is about to be opened again or discarded.
    pub fn retire(self: &Arc<Self>) {
        self.flush_log.lock().is_retired = true;
        self.start_flush();
    }

    /// Fails if the shard has been [retired](Self::retire), and otherwise submits the batch before any write of its successor.
    pub fn submit_unless_retired(&self, batch: Option<Batch>) -> io::Result<()> {
        let flush_log = self.flush_log.lock();
        if flush_log.is_retired {
            return Err(crate::store::closed().into());
        }
        if let Some(batch) = batch {
            self.store.submit(batch, Box::new(|_| {}));
        }
        Ok(())
    }

    /// Flushes immediately, and waits until the state up to `upto` is durable.
    pub async fn flush(self: &Arc<Self>, upto: Option<LogId>) -> io::Result<FlushState> {
        self.start_flush();
        self.store.hasten();
        self.wait_flushed(|flushed| flushed.applied.log_id >= upto).await
    }

    /// Waits until the flush progress satisfies `reached`, or a flush fails.
    async fn wait_flushed(&self, mut reached: impl FnMut(&FlushState) -> bool) -> io::Result<FlushState> {
        let mut flushed = self.flushed.subscribe();
        let current = flushed
            .wait_for(|flushed| flushed.failure.is_some() || reached(flushed))
            .await
            .map_err(|_| io::Error::from(crate::store::closed()))?
            .clone();
        match current.failure {
            Some(failure) => Err(failure.into()),
            None => Ok(current),
        }
    }
}

impl Drop for ShardState {
    /// Flushes the write buffer on a clean shutdown.
    fn drop(&mut self) {
        let buffered = self.live.write().start_flush(self.shard, self.store.level());
        if let Some((_, buffered)) = buffered {
            let changes = DeferredBatch::new(buffered.bytes, move || buffered.into_batch());
            self.store.submit_late(changes, Box::new(|_| {}));
        }
    }
}

/// Removes the batches up to `number` from the overlay of an idle shard; a busy one does that in `apply`. It only tries the lock,
/// because it runs on the node's writer, which must not wait for one shard's reader.
fn trim_if_idle(live: &RwLock<LiveState>, number: u64) {
    let live = live.try_write().filter(|live| !live.is_dirty);
    // The batches are freed after the lock is released.
    let _durable = live.map(|mut live| live.overlay.trim(number));
}

/// Flushes a buffer after [`FLUSH_INTERVAL`], or later while it grows. Ends early if another cause has flushed it.
async fn schedule_flush(state: Weak<ShardState>, buffered: BufferStatus) {
    let mut bytes = buffered.bytes;
    for interval in 1.. {
        tokio::time::sleep(FLUSH_INTERVAL).await;
        let Some(state) = state.upgrade() else { return };
        let mut live = state.live.write();
        if live.overlay.last() != buffered.flushed {
            return;
        }
        let durable = state.trim(&mut live);
        let before = std::mem::replace(&mut bytes, live.buffered_bytes);
        let is_due = live.overlay.flushing() < BATCHES_MAX && is_flush_due(interval, before, bytes);
        drop(live);
        drop(durable);
        if is_due {
            return state.start_flush();
        }
    }
}

/// Whether a buffer that has grown from `before` to `bytes` in its latest interval is flushed now.
fn is_flush_due(intervals: usize, before: usize, bytes: usize) -> bool {
    let intervals_max = match bytes {
        ..BUSY_BYTES => FLUSH_INTERVALS_MAX,
        _ => BUSY_FLUSH_INTERVALS_MAX,
    };
    bytes < before + GROWING_BYTES || intervals >= intervals_max
}

/// Deletes a range of state records in bounded batches.
pub(crate) struct RangeDeleter {
    from: Bytes,
    to: Bytes,
}

impl RangeDeleter {
    pub fn new(from: Bytes, to: Bytes) -> Self {
        Self { from, to }
    }

    /// The next batch; `None` when nothing is left. Earlier batches need not be durable yet.
    pub fn next_batch(&mut self, store: &dyn Store) -> Result<Option<Batch>, StoreFailure> {
        let limit = Limit {
            records: CLEAR_RECORDS,
            bytes: CLEAR_BYTES,
        };
        let records = store.scan(Table::State, &self.from, &self.to, limit)?;
        let Some((last, _)) = records.last() else {
            return Ok(None);
        };
        let next = keys::successor(last);
        let mut batch = Batch::new();
        batch.delete_range(
            Table::State,
            std::mem::replace(&mut self.from, next.clone()),
            next,
        );
        Ok(Some(batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slowly_growing_buffer_waits_for_long() {
        let wait = |growth: usize| (1..).find(|n| is_flush_due(*n, (n - 1) * growth, n * growth));
        // About 1, 200, 500 and 1,200 messages/s.
        let waits = [400, 80_000, 200_000, 480_000].map(wait);
        assert_eq!(waits, [1, 20, 11, 6].map(Some));
    }
}
