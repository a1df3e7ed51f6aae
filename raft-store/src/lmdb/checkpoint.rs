//! Checkpointing: group commits go to the WAL, and a background thread writes them to LMDB every second.
//!
//! ```text
//! group commit ─► WAL, fsync ─► memtable (readable) ─► checkpoint: the last value of each key, in one LMDB transaction
//!       └───────► checkpoint, then straight to LMDB: large groups, and stores of format 1
//! late changes ─► queued once all earlier groups are synced ─► LMDB, after the checkpoint of those groups
//! ```
//!
//! While the store is busy, a checkpoint leaves the log entries [in the WAL](super::retention).
//!
//! Releases that know only the first [cluster version](ClusterVersion) have no WAL, and refuse a directory of a later format.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use heed::{Env, RwTxn, WithoutTls};
use parking_lot::{Condvar, Mutex, MutexGuard};
use throng_protocol::model::ClusterVersion;

use super::pages::residency::PageMap;
use super::reads::HeedReads;
use super::retention::{RETAINING_FORMAT, Retention};
use super::segment_files::SegmentFiles;
use super::sizes::SizeTracker;
use super::{Db, Tables, WAL_FORMAT, disk_full, failure, packing, page_pool, wal_position};
use crate::store::dir::StoreDir;
use crate::store::group_commit::CommitBackend;
use crate::store::lookup::Lookup;
use crate::store::metrics::StoreMetrics;
use crate::store::sizes::StateSizes;
use crate::store::{Batch, DeferredBatch, FailureKind, Limit, OnDurable, Op, StoreFailure, Table, closed};
use crate::wal::memtable::{Change, Layer, Memtable};
use crate::wal::{self, Purge, Salt, Wal, WalPosition};

/// The longest time between a WAL write and the start of its checkpoint. A hot key is written to LMDB once per interval, and a restart
/// replays no more than that and the retained log entries.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

/// How often the checkpointer releases the buffers and blocks that a peak or a scan of the history has left behind.
const RELEASE_INTERVAL: Duration = Duration::from_secs(5);

/// The backlog that triggers a checkpoint early: about 50 ms of work.
const CHECKPOINT_BYTES: usize = 8 * 1024 * 1024;

/// The memtable's backlog at which group commits wait for the checkpointer (backpressure). Producers of late changes bound their own.
const BACKLOG_BYTES_MAX: usize = 4 * CHECKPOINT_BYTES;

/// The largest group commit that goes to the WAL. Larger ones go straight to LMDB instead of being written twice.
const RECORD_BYTES_MAX: usize = 1024 * 1024;

/// A group commit bypasses the WAL if one of its range deletes covers this many keys or more.
const RANGE_KEYS_MAX: usize = 1_024;

/// How much of a range is prefetched before it is deleted.
const RANGE_PREFETCH: Limit = Limit {
    records: usize::MAX,
    bytes: 256 * 1024 * 1024,
};

/// Runs a durability callback with its result.
type Notifier = Box<dyn Fn(OnDurable, Result<(), StoreFailure>) + Send + Sync>;

/// LMDB, the WAL and the memtable, shared by the writer thread, the checkpointer and readers.
pub(super) struct Disk {
    env: Env<WithoutTls>,
    tables: Tables,
    pub sizes: SizeTracker,
    pub segments: SegmentFiles,
    pages: Option<PageMap>,
    /// Changes that are not checkpointed yet.
    memtable: Memtable,
    wal: Mutex<Option<OpenWal>>,
    /// The table of the checkpoint position, once `wal` is open. It is separate because the lock of `wal` is held during fsync.
    positions: OnceLock<Db>,
    progress: Mutex<Progress>,
    changed: Condvar,
    /// Puts the writer into the failed state.
    fail_writer: OnceLock<Box<dyn Fn(StoreFailure) + Send + Sync>>,
    /// Runs callbacks on the writer thread. On the checkpointer, a callback that drops the last handle of the store would join its own
    /// thread.
    notifier: OnceLock<Notifier>,
    metrics: Arc<StoreMetrics>,
    // Declared last: the directory is unlocked only after the environment is closed.
    dir: StoreDir,
}

struct OpenWal {
    wal: Wal,
    salt: Salt,
    /// The last LSN assigned, including to group commits that bypassed the WAL.
    last: u64,
    /// The last LSN in the file that is not active.
    rotated: u64,
}

/// The work of one checkpoint.
struct Checkpoint {
    layer: Arc<Layer>,
    deferred: Vec<(DeferredBatch, OnDurable)>,
    /// The LSN of the layer's last record.
    last: u64,
    /// The LSN up to which log entries are copied. The later ones are retained.
    copied: u64,
}

/// The checkpointer's progress.
#[derive(Default)]
struct Progress {
    /// When the oldest change of the backlog was added; `bytes` is the backlog's size.
    since: Option<Instant>,
    bytes: usize,
    /// The part of `bytes` that is late changes.
    deferred_bytes: usize,
    /// The position in LMDB.
    position: WalPosition,
    retention: Retention,
    /// A caller is waiting until LMDB has all log entries up to this LSN.
    awaited: u64,
    /// Late changes, which bypass the WAL, with their callbacks.
    deferred: Vec<(DeferredBatch, OnDurable)>,
    /// The number of late changes submitted, of which `deferred_written` are in LMDB.
    deferred_submitted: u64,
    deferred_written: u64,
    /// A caller is waiting for a checkpoint.
    requested: bool,
    closing: bool,
    failure: Option<StoreFailure>,
}

impl Disk {
    pub fn new(
        env: Env<WithoutTls>,
        tables: Tables,
        sizes: SizeTracker,
        dir: StoreDir,
        metrics: Arc<StoreMetrics>,
    ) -> io::Result<Self> {
        let disk = Self {
            pages: PageMap::locate(&env),
            segments: SegmentFiles::open(dir.dir())?,
            env,
            tables,
            sizes,
            memtable: Memtable::default(),
            wal: Mutex::default(),
            positions: OnceLock::new(),
            progress: Mutex::default(),
            changed: Condvar::new(),
            fail_writer: OnceLock::new(),
            notifier: OnceLock::new(),
            metrics,
            dir,
        };
        disk.open_wal()?;
        disk.measure_space();
        Ok(disk)
    }

    fn measure_space(&self) {
        let mut space = super::map::space(&self.env);
        space.segments = self.segments.shard_bytes().values().sum();
        *self.metrics.space.lock() = Some(space);
    }

    /// Opens the WAL if the directory's format allows one. Everything must be checkpointed.
    fn open_wal(&self) -> io::Result<()> {
        let mut wal = self.wal.lock();
        if wal.is_none() && self.dir.level() >= WAL_FORMAT {
            let failed =
                |error| disk_full::cause(&error, self.env.path()).unwrap_or_else(|| io::Error::other(error));
            let (table, position) = wal_position::open(&self.env).map_err(failed)?;
            *wal = Some(OpenWal {
                wal: Wal::open(self.dir.dir(), position.salt)?,
                salt: position.salt,
                last: position.lsn,
                rotated: 0,
            });
            self.progress.lock().position = position;
            let _ = self.positions.set(table);
        }
        Ok(())
    }

    /// Marks the store as cleanly closed if LMDB has every WAL record. Nothing may be written afterwards.
    fn close_wal(&self) {
        let Some(open) = &mut *self.wal.lock() else {
            return;
        };
        let progress = self.progress.lock();
        if progress.failure.is_none() && progress.position.lsn >= open.last {
            match wal::mark_clean(self.dir.dir()) {
                Ok(()) if self.dir.level() >= RETAINING_FORMAT => open.wal.trim(),
                Ok(()) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot mark the store as cleanly closed; keep its WAL files")
                }
            }
        }
    }

    pub fn force_retention(&self, file_bytes: usize) {
        let retention = &mut self.progress.lock().retention;
        (retention.file_bytes, retention.is_forced) = (file_bytes, true);
    }

    pub fn dir(&self) -> &StoreDir {
        &self.dir
    }

    /// Sets the handler for failures that occur outside the writer thread.
    pub fn on_failure(&self, fail_writer: impl Fn(StoreFailure) + Send + Sync + 'static) {
        let _ = self.fail_writer.set(Box::new(fail_writer));
        if let Some(failure) = self.failure() {
            self.fail(failure);
        }
    }

    /// Sets the function that runs the callbacks of late changes.
    pub fn on_written(&self, notifier: impl Fn(OnDurable, Result<(), StoreFailure>) + Send + Sync + 'static) {
        let _ = self.notifier.set(Box::new(notifier));
    }

    fn notify(&self, on_durable: OnDurable, result: Result<(), StoreFailure>) {
        if let Some(notifier) = self.notifier.get() {
            notifier(on_durable, result);
        }
    }

    /// Whether the store has a WAL, and so can defer late changes to a checkpoint.
    pub fn has_wal(&self) -> bool {
        self.positions.get().is_some()
    }

    /// Queues changes for the next checkpoint. Everything submitted before them is in the WAL.
    pub fn add_deferred(&self, changes: DeferredBatch, on_durable: OnDurable) {
        let mut progress = self.progress.lock();
        if let Some(failure) = progress.failure.clone() {
            drop(progress);
            return on_durable(Err(failure));
        }
        progress.bytes += changes.bytes;
        progress.deferred_bytes += changes.bytes;
        progress.deferred.push((changes, on_durable));
        progress.deferred_submitted += 1;
        self.wake_checkpointer(&mut progress);
    }

    /// Requests a checkpoint now.
    pub fn request_checkpoint(&self) {
        let mut progress = self.progress.lock();
        progress.requested |= progress.since.is_some();
        self.changed.notify_all();
    }

    fn failure(&self) -> Option<StoreFailure> {
        self.progress.lock().failure.clone()
    }

    /// Fails the store permanently: no further checkpoint or group commit starts. The first failure is kept.
    pub fn fail(&self, failure: StoreFailure) {
        let first = self.progress.lock().failure.get_or_insert(failure).clone();
        self.changed.notify_all();
        if let Some(fail_writer) = self.fail_writer.get() {
            fail_writer(first);
        }
    }

    /// Opens a consistent view of LMDB and the memtable.
    pub fn reads(&self) -> Result<HeedReads<'_>, StoreFailure> {
        let (memtable, txn) = self.memtable.view(|| self.env.read_txn());
        Ok(HeedReads {
            txn: txn.map_err(|error| failure(&error))?,
            tables: self.tables,
            memtable,
            positions: self.positions.get().copied(),
            segments: &self.segments,
            pages: self.pages.as_ref(),
            is_probed: Default::default(),
        })
    }

    /// Prefetches the ranges that `ops` delete, such as an old part of a Raft log.
    fn prefetch_deleted(&self, ops: &mut dyn Iterator<Item = &Op>) {
        for op in ops {
            if let Op::DeleteRange { table, from, to } = op
                && let Ok(reads) = self.reads()
            {
                reads.prefetch(Lookup::range(*table, from, to, RANGE_PREFETCH));
            }
        }
    }

    /// Waits until LMDB has everything that is durable now. After a failure LMDB may lack late changes, which can be recomputed.
    pub fn flush(&self) -> Result<(), StoreFailure> {
        let last = self.wal.lock().as_ref().map_or(0, |wal| wal.last);
        let mut progress = self.progress.lock();
        progress.awaited = progress.awaited.max(last);
        let deferred = progress.deferred_submitted;
        while progress.position.lsn < last
            || (progress.deferred_written < deferred && progress.failure.is_none())
        {
            if let Some(failure) = &progress.failure {
                return Err(failure.clone());
            }
            progress.requested = true;
            self.changed.notify_all();
            self.changed.wait(&mut progress);
        }
        Ok(())
    }

    fn write(&self, ops: &[&Op]) -> Result<(), StoreFailure> {
        ops.iter().try_for_each(|op| op.check())?;
        let bytes: usize = ops.iter().map(|op| op.bytes()).sum();
        self.wait_for_backlog()?;
        let removed = if bytes <= RECORD_BYTES_MAX && self.wal.lock().is_some() {
            self.expand_range_deletes(ops)?
        } else {
            None
        };
        let mut open = self.wal.lock();
        let (Some(removed), Some(OpenWal { wal, last, .. })) = (removed, &mut *open) else {
            drop(open);
            return self.write_through(ops);
        };
        let written = wal.write(*last + 1, ops);
        written.map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => disk_full::failure(&error),
            _ => StoreFailure::new(FailureKind::Io, format!("writing the WAL: {error}")),
        })?;
        *last += 1;
        self.memtable.add(*last, changes(ops, removed));
        let mut progress = self.progress.lock();
        progress.retention.on_write(bytes);
        progress.bytes += bytes;
        self.wake_checkpointer(&mut progress);
        drop(progress);
        // A busy writer holds this lock nearly all the time, and would starve the checkpointer.
        MutexGuard::unlock_fair(open);
        Ok(())
    }

    /// Wakes the checkpointer if the backlog was empty or is large.
    fn wake_checkpointer(&self, progress: &mut Progress) {
        let is_first = progress.since.is_none();
        progress.since.get_or_insert_with(Instant::now);
        if is_first || progress.bytes >= CHECKPOINT_BYTES {
            self.changed.notify_all();
        }
    }

    /// Blocks while the backlog is at [`BACKLOG_BYTES_MAX`].
    fn wait_for_backlog(&self) -> Result<(), StoreFailure> {
        let mut progress = self.progress.lock();
        while progress.failure.is_none() && progress.bytes - progress.deferred_bytes >= BACKLOG_BYTES_MAX {
            self.changed.wait(&mut progress);
        }
        progress.failure.clone().map_or(Ok(()), Err)
    }

    /// Expands each range delete of a group commit into its keys; `None` if there are too many for the WAL.
    fn expand_range_deletes(&self, ops: &[&Op]) -> Result<Option<Vec<Vec<Bytes>>>, StoreFailure> {
        let mut removed = Vec::new();
        for (index, op) in ops.iter().enumerate() {
            let Op::DeleteRange { table, from, to } = op else {
                continue;
            };
            let Some(existing) = self.reads()?.keys(*table, from, to, RANGE_KEYS_MAX)? else {
                return Ok(None);
            };
            let in_group = ops[..index].iter().filter_map(|op| match op {
                Op::Put {
                    table: other, key, ..
                } if other == table && from <= key && key < to => Some(key.clone()),
                _ => None,
            });
            removed.push(existing.into_iter().chain(in_group).collect());
        }
        Ok(Some(removed))
    }

    /// Commits a group straight to LMDB, after a checkpoint of everything before it.
    fn write_through(&self, ops: &[&Op]) -> Result<(), StoreFailure> {
        self.flush()?;
        // `flush` succeeds even if late changes have failed. A backup can tolerate that, but a write cannot.
        if let Some(failure) = self.failure() {
            return Err(failure);
        }
        self.prefetch_deleted(&mut ops.iter().copied());
        let mut wal = self.wal.lock();
        let next = wal
            .as_ref()
            .map(|wal| WalPosition::complete(wal.salt, wal.last + 1));
        self.commit(next.as_ref(), |txn, sizes| {
            packing::apply(&self.tables, txn, sizes, ops)
        })?;
        if let (Some(open), Some(next)) = (&mut *wal, next) {
            open.last = next.lsn;
            open.wal.rewind();
            self.progress.lock().position = next;
        }
        Ok(())
    }

    /// Freezes the memtable, takes the late changes, and switches to the other WAL file if that is due and the file is free.
    fn start_checkpoint(&self) -> Option<Checkpoint> {
        let mut wal = self.wal.lock();
        let open = wal.as_mut()?;
        let mut progress = self.progress.lock();
        (progress.since, progress.bytes, progress.requested) = (None, 0, false);
        progress.deferred_bytes = 0;
        // Unblocks a writer that waits for the backlog.
        self.changed.notify_all();
        let (checkpointed, file_bytes) = (progress.position.lsn, progress.retention.file_bytes);
        let now = Instant::now();
        let is_busy =
            progress.retention.is_busy(self.env.info().map_size, now) && self.dir.level() >= RETAINING_FORMAT;
        let retains = is_busy && !progress.closing && progress.awaited <= checkpointed;
        let mut copied = if retains { checkpointed } else { open.last };
        let deferred = std::mem::take(&mut progress.deferred);
        let is_full = open.wal.active_bytes() >= file_bytes;
        // A burst moves to the file that an earlier one has extended, because extending this one would write its bytes twice.
        if !retains || is_full || open.wal.is_other_longer() {
            if open.rotated <= checkpointed {
                let trims = progress.retention.take_trim(now);
                drop(progress);
                open.wal.rotate(if is_busy { file_bytes } else { 0 });
                if trims {
                    open.wal.trim_active();
                }
                open.rotated = open.last;
            } else if retains && is_full {
                // This checkpoint frees the other file, and the next one follows at once.
                (copied, progress.requested) = (open.rotated, true);
            }
        }
        Some(Checkpoint {
            layer: self.memtable.rotate(),
            deferred,
            last: open.last,
            copied,
        })
    }

    fn checkpoint(&self) -> Result<(), StoreFailure> {
        let Some(Checkpoint {
            layer,
            deferred,
            last,
            copied,
        }) = self.start_checkpoint()
        else {
            return Ok(());
        };
        let (changes, waiting): (Vec<_>, Vec<_>) = deferred.into_iter().unzip();
        let build = AssertUnwindSafe(|| Vec::from_iter(changes.into_iter().map(DeferredBatch::build)));
        let (written, can_retry) = match catch_unwind(build) {
            Ok(batches) => {
                let written = self.write_checkpoint(&layer, &batches, last, copied);
                let is_full = matches!(&written, Err(failure) if failure.kind == FailureKind::Full);
                (written, is_full)
            }
            Err(_) => (Err(panicked()), true),
        };
        // A backup of the failed store needs every acked write, but no late change.
        if can_retry && !waiting.is_empty() && self.progress.lock().position.lsn < last {
            let _ = self.write_checkpoint(&layer, &[], last, last);
        }
        for on_durable in waiting {
            self.notify(on_durable, written.clone());
        }
        written
    }

    /// Writes the memtable to LMDB in one transaction, then the late changes in another. Until the immutable layer is released it
    /// shadows LMDB, and a reader must not see that layer's older records among newer ones.
    fn write_checkpoint(
        &self,
        layer: &Layer,
        late: &[Batch],
        last: u64,
        mut copied: u64,
    ) -> Result<(), StoreFailure> {
        let late_ops = || late.iter().flat_map(Batch::ops);
        let (mut purges, mut has_log_writes) = (Vec::new(), false);
        for op in late_ops().filter(|op| op.table() == Table::Log) {
            match op.clone() {
                Op::DeleteRange { from, to, .. } => purges.push(Purge { lsn: last, from, to }),
                Op::Put { .. } | Op::Delete { .. } => has_log_writes = true,
            }
        }
        let before = self.progress.lock().position.clone();
        let mut position = WalPosition {
            state_lsn: last,
            ..before.clone()
        };
        // Retained entries are copied after the purges, which spare most of them. A position can record no other late change of the log.
        if has_log_writes || copied == last && before.lsn == before.state_lsn {
            (position, copied) = (WalPosition::complete(before.salt, last), last);
        }
        self.commit(Some(&position), |txn, sizes| {
            for table in [Table::Meta, Table::State] {
                self.put_all(txn, sizes, layer, table, &before)?;
            }
            self.copy_log(txn, sizes, Some(layer), &before, position.lsn)
        })?;
        self.memtable.release(position.lsn);
        if position.lsn == copied {
            self.publish(position.clone(), 0);
            if late.is_empty() {
                return Ok(());
            }
        }
        let retains = position.lsn < last;
        position.purges.append(&mut purges);
        let before = position.clone();
        position.lsn = copied;
        position.purges.retain(|purge| purge.lsn > copied);
        self.commit(retains.then_some(&position), |txn, sizes| {
            self.prefetch_deleted(&mut late_ops());
            packing::apply(&self.tables, txn, sizes, &Vec::from_iter(late_ops()))?;
            self.copy_log(txn, sizes, None, &before, copied)
        })?;
        self.memtable.release(copied);
        self.publish(position, late.len());
        Ok(())
    }

    /// Ends a checkpoint that has written this number of late batches. Retained entries and a pending trim need another one.
    fn publish(&self, position: WalPosition, late: usize) {
        let mut progress = self.progress.lock();
        progress.deferred_written += late as u64;
        if late > 0 && position.lsn < position.state_lsn {
            progress.retention.on_flush(Instant::now());
        }
        if position.lsn < position.state_lsn || (progress.retention.awaits_trim() && !progress.closing) {
            progress.since.get_or_insert_with(Instant::now);
        }
        progress.position = position;
        self.changed.notify_all();
    }

    /// Copies the log entries that follow a position, up to an LSN, from the retained layers and then from `newest`.
    fn copy_log(
        &self,
        txn: &mut RwTxn<'_>,
        sizes: &mut StateSizes,
        newest: Option<&Layer>,
        position: &WalPosition,
        through: u64,
    ) -> heed::Result<()> {
        let retained = self.memtable.retained();
        let layers = retained.iter().map(Arc::as_ref).chain(newest);
        let mut due = layers.filter(|layer| layer.lsn() <= through);
        due.try_for_each(|layer| self.put_all(txn, sizes, layer, Table::Log, position))
    }

    fn put_all(
        &self,
        txn: &mut RwTxn<'_>,
        sizes: &mut StateSizes,
        layer: &Layer,
        table: Table,
        position: &WalPosition,
    ) -> heed::Result<()> {
        layer.visit(table, position, &mut |records| {
            let mut changes = records.map(|(key, value)| match value {
                Some(value) => super::Change::Put(table, key, value),
                None => super::Change::Delete(table, key),
            });
            self.tables.apply(txn, sizes, &mut changes)
        })
    }

    fn commit(
        &self,
        position: Option<&WalPosition>,
        change: impl FnOnce(&mut RwTxn<'_>, &mut StateSizes) -> heed::Result<()>,
    ) -> Result<(), StoreFailure> {
        let committed = self.sizes.track(&self.env, &self.tables.state, |sizes| {
            let mut txn = self.env.write_txn()?;
            change(&mut txn, sizes)?;
            if let Some((table, position)) = self.positions.get().zip(position) {
                wal_position::put(&mut txn, table, position)?;
            }
            self.metrics.checkpoints.start();
            let committed = txn.commit();
            self.metrics.checkpoints.finish();
            committed
        });
        self.measure_space();
        committed.map_err(|error| match disk_full::cause(&error, self.env.path()) {
            Some(cause) => disk_full::failure(&cause),
            None => failure(&error),
        })
    }

    /// The checkpointer's loop: runs until the store closes or fails.
    fn run(&self) {
        let mut released_at = Instant::now();
        while self.wait_due(&mut released_at) {
            if let Err(failure) = self.checkpoint() {
                // Wakes the callers that would otherwise wait for this checkpoint for ever.
                self.fail(failure);
            }
            self.release_if_due(&mut released_at);
        }
        let (deferred, failure) = {
            let mut progress = self.progress.lock();
            (std::mem::take(&mut progress.deferred), progress.failure.clone())
        };
        for (_, on_durable) in deferred {
            self.notify(on_durable, Err(failure.clone().unwrap_or_else(closed)));
        }
    }

    fn release_if_due(&self, released_at: &mut Instant) {
        if released_at.elapsed() >= RELEASE_INTERVAL {
            self.segments.expire();
            // A failure costs only memory, and the next checkpoint reports its cause.
            let _ = page_pool::shrink(&self.env, &self.tables.meta);
            *released_at = Instant::now();
        }
    }

    /// Waits until a checkpoint is due; `false` when the thread is to exit.
    fn wait_due(&self, released_at: &mut Instant) -> bool {
        let mut progress = self.progress.lock();
        loop {
            if progress.failure.is_some() {
                return false;
            }
            let Some(since) = progress.since else {
                if progress.closing {
                    return false;
                }
                if self.changed.wait_for(&mut progress, RELEASE_INTERVAL).timed_out() {
                    MutexGuard::unlocked(&mut progress, || self.release_if_due(released_at));
                }
                continue;
            };
            let due = since + CHECKPOINT_INTERVAL;
            let is_due = progress.requested || progress.closing || progress.bytes >= CHECKPOINT_BYTES;
            if is_due || self.changed.wait_until(&mut progress, due).timed_out() {
                return true;
            }
        }
    }
}

/// The per-key changes of a group commit, with range deletes expanded.
fn changes(ops: &[&Op], removed: Vec<Vec<Bytes>>) -> impl Iterator<Item = Change> {
    let mut removed = removed.into_iter();
    ops.iter().flat_map(move |op| {
        let (one, range) = match op {
            Op::Put { table, key, value } => (Some((*table, key.clone(), Some(value.clone()))), None),
            Op::Delete { table, key } => (Some((*table, key.clone(), None)), None),
            Op::DeleteRange { table, .. } => (None, removed.next().map(|keys| (*table, keys))),
        };
        let range = range
            .into_iter()
            .flat_map(|(table, keys)| keys.into_iter().map(move |key| (table, key, None)));
        one.into_iter().chain(range)
    })
}

/// Fails the store if the checkpointer panics, so that nothing waits for it for ever.
struct PanicGuard<'a>(&'a Disk);

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.fail(panicked());
        }
    }
}

fn panicked() -> StoreFailure {
    StoreFailure::new(FailureKind::Io, "the checkpoint thread panicked")
}

/// The writer thread's handle on a [`Disk`]; owns the checkpointer.
pub(super) struct DiskWriter {
    disk: Arc<Disk>,
    checkpointer: Option<JoinHandle<()>>,
    /// The capacity for the next group's changes, estimated from the last one.
    ops: usize,
}

impl DiskWriter {
    /// Starts the checkpointer.
    pub fn spawn(disk: Arc<Disk>) -> io::Result<Self> {
        let checkpointer = thread::Builder::new().name("throng-pages".to_owned()).spawn({
            let disk = Arc::clone(&disk);
            move || {
                let _guard = PanicGuard(&disk);
                disk.run();
            }
        })?;
        Ok(Self {
            disk,
            checkpointer: Some(checkpointer),
            ops: 0,
        })
    }
}

impl CommitBackend for DiskWriter {
    fn hold(&mut self, level: ClusterVersion) -> Result<(), StoreFailure> {
        let raised = self.disk.dir.raise_format(level);
        raised
            .and_then(|()| self.disk.open_wal())
            .map_err(|error| match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => disk_full::failure(&error),
                _ => StoreFailure::new(
                    FailureKind::Io,
                    format!("its format cannot be raised to {level}: {error}"),
                ),
            })
    }

    fn commit(&mut self, ops: &mut dyn Iterator<Item = &Op>) -> Result<(), StoreFailure> {
        let mut all: Vec<&Op> = Vec::with_capacity(self.ops);
        all.extend(ops);
        self.ops = all.len().next_power_of_two();
        match all.is_empty() {
            true => Ok(()),
            false => self.disk.write(&all),
        }
    }
}

impl Drop for DiskWriter {
    fn drop(&mut self) {
        self.disk.progress.lock().closing = true;
        self.disk.changed.notify_all();
        if self
            .checkpointer
            .take()
            .is_some_and(|checkpointer| checkpointer.join().is_err())
        {
            tracing::error!("the checkpoint thread panicked; the WAL will be replayed at the next start");
        }
        self.disk.close_wal();
    }
}
