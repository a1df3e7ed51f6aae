//! Checkpointing: group commits go to the WAL, and a background thread writes them to LMDB every second.
//!
//! ```text
//! group commit ─► WAL, fsync ─► memtable (readable) ─► checkpoint: the last value of each key, in one LMDB transaction
//!       └───────► checkpoint, then straight to LMDB: large groups, and stores of format 1
//! late changes ─► queued once all earlier groups are synced ─► LMDB, after the checkpoint of those groups
//! ```
//!
//! Releases that know only the first [cluster version](ClusterVersion) have no WAL, and refuse a directory of a later format.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use bytes::Bytes;
use heed::{Env, RwTxn, WithoutTls};
use parking_lot::{Condvar, Mutex};
use throng_protocol::model::ClusterVersion;

use super::packing::packed;
use super::pages::residency::PageMap;
use super::reads::HeedReads;
use super::segment_files::SegmentFiles;
use super::sizes::SizeTracker;
use super::wal_position::WalPosition;
use super::{Db, Tables, WAL_FORMAT, disk_full, failure, wal_position};
use crate::store::dir::StoreDir;
use crate::store::group_commit::CommitBackend;
use crate::store::lookup::Lookup;
use crate::store::metrics::StoreMetrics;
use crate::store::sizes::StateSizes;
use crate::store::{DeferredBatch, FailureKind, Limit, OnDurable, Op, StoreFailure, closed};
use crate::wal::memtable::{Change, Layer, Memtable};
use crate::wal::{self, Wal};

/// The longest time between a WAL write and the start of its checkpoint. A hot key is written to LMDB once per interval, and a restart
/// replays no more than that.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);

/// The backlog that triggers a checkpoint early: about 50 ms of work.
const CHECKPOINT_BYTES: usize = 8 * 1024 * 1024;

/// The backlog at which group commits wait for the checkpointer (backpressure).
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
    /// Whether `wal` is open. It is a separate flag because the lock of `wal` is held during fsync.
    has_wal: AtomicBool,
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

/// The WAL and the last LSN assigned, including to group commits that bypassed it.
struct OpenWal {
    wal: Wal,
    last: WalPosition,
    /// The table that stores the checkpoint position.
    table: Db,
}

/// The checkpointer's progress.
#[derive(Default)]
struct Progress {
    /// When the oldest change of the backlog was added; `bytes` is the backlog's size.
    since: Option<Instant>,
    bytes: usize,
    /// The last LSN in LMDB.
    checkpointed: u64,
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
            has_wal: AtomicBool::default(),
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
            let (table, last) = wal_position::open(&self.env).map_err(failed)?;
            self.progress.lock().checkpointed = last.lsn;
            *wal = Some(OpenWal {
                wal: Wal::open(self.dir.dir(), last.salt)?,
                last,
                table,
            });
            self.has_wal.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// Marks the store as cleanly closed if LMDB has every WAL record. Nothing may be written afterwards.
    fn close_wal(&self) {
        let Some(last) = self.wal.lock().as_ref().map(|open| open.last.lsn) else {
            return;
        };
        let is_clean = {
            let progress = self.progress.lock();
            progress.failure.is_none() && progress.checkpointed >= last
        };
        if is_clean && let Err(error) = wal::mark_clean(self.dir.dir()) {
            tracing::warn!(%error, "cannot mark the store as cleanly closed; keep its WAL files");
        }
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
        self.has_wal.load(Ordering::Acquire)
    }

    /// Queues changes for the next checkpoint. Everything submitted before them is in the WAL.
    pub fn add_deferred(&self, changes: DeferredBatch, on_durable: OnDurable) {
        let mut progress = self.progress.lock();
        if let Some(failure) = progress.failure.clone() {
            drop(progress);
            return on_durable(Err(failure));
        }
        progress.bytes += changes.bytes;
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
        let last = self.wal.lock().as_ref().map_or(0, |wal| wal.last.lsn);
        let mut progress = self.progress.lock();
        let deferred = progress.deferred_submitted;
        while progress.checkpointed < last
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
        let mut wal = self.wal.lock();
        let (Some(removed), Some(OpenWal { wal, last, .. })) = (removed, &mut *wal) else {
            drop(wal);
            return self.write_through(ops);
        };
        let written = wal.write(last.lsn + 1, ops);
        written.map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => disk_full::failure(&error),
            _ => StoreFailure::new(FailureKind::Io, format!("writing the WAL: {error}")),
        })?;
        last.lsn += 1;
        self.memtable.add(last.lsn, changes(ops, removed));
        let mut progress = self.progress.lock();
        progress.bytes += bytes;
        self.wake_checkpointer(&mut progress);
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
        while progress.failure.is_none() && progress.bytes >= BACKLOG_BYTES_MAX {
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
        let next = wal.as_ref().map(|wal| {
            let lsn = wal.last.lsn + 1;
            (wal.table, WalPosition { lsn, ..wal.last })
        });
        self.commit(next, |txn, sizes| {
            self.tables.apply(txn, sizes, &mut packed(ops).map(Into::into))
        })?;
        if let (Some(open), Some((_, next))) = (&mut *wal, next) {
            open.last = next;
            open.wal.rewind();
            self.progress.lock().checkpointed = next.lsn;
        }
        Ok(())
    }

    /// Writes the memtable to LMDB in one transaction, then the late changes in another.
    fn checkpoint(&self) -> Result<(), StoreFailure> {
        let (layer, table, last, deferred) = {
            let mut wal = self.wal.lock();
            let Some(open) = &mut *wal else {
                return Ok(());
            };
            let mut progress = self.progress.lock();
            progress.since = None;
            progress.bytes = 0;
            progress.requested = false;
            // Unblocks a writer that waits for the backlog.
            self.changed.notify_all();
            open.wal.rotate();
            let deferred = std::mem::take(&mut progress.deferred);
            (self.memtable.rotate(), open.table, open.last, deferred)
        };
        let written = self.commit(Some((table, last)), |txn, sizes| self.put_all(txn, sizes, &layer));
        if written.is_ok() {
            self.memtable.drop_immutable();
            self.progress.lock().checkpointed = last.lsn;
            self.changed.notify_all();
        }
        // Late changes get a separate transaction. Until the memtable's immutable layer is dropped it shadows LMDB, and a reader must not
        // see that layer's older records among newer ones.
        let (changes, waiting): (Vec<_>, Vec<_>) = deferred.into_iter().unzip();
        let written = written.and_then(|()| self.write_deferred(changes));
        for on_durable in waiting {
            self.notify(on_durable, written.clone());
        }
        written
    }

    fn write_deferred(&self, deferred: Vec<DeferredBatch>) -> Result<(), StoreFailure> {
        let count = deferred.len() as u64;
        if count > 0 {
            self.commit(None, |txn, sizes| {
                let mut batches = deferred.into_iter().map(DeferredBatch::build);
                batches.try_for_each(|batch| {
                    self.prefetch_deleted(&mut batch.ops().iter());
                    self.tables
                        .apply(txn, sizes, &mut packed(batch.ops()).map(Into::into))
                })
            })?;
            self.progress.lock().deferred_written += count;
            self.changed.notify_all();
        }
        Ok(())
    }

    fn put_all(&self, txn: &mut RwTxn<'_>, sizes: &mut StateSizes, layer: &Layer) -> heed::Result<()> {
        layer.each_table(|table, records| {
            let mut changes = records.map(|(key, value)| match value {
                Some(value) => super::Change::Put(table, key, value),
                None => super::Change::Delete(table, key),
            });
            self.tables.apply(txn, sizes, &mut changes)
        })
    }

    fn commit(
        &self,
        position: Option<(Db, WalPosition)>,
        change: impl FnOnce(&mut RwTxn<'_>, &mut StateSizes) -> heed::Result<()>,
    ) -> Result<(), StoreFailure> {
        let committed = self.sizes.track(&self.env, &self.tables.state, |sizes| {
            let mut txn = self.env.write_txn()?;
            change(&mut txn, sizes)?;
            if let Some((table, position)) = position {
                wal_position::put(&mut txn, &table, position)?;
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
        while self.wait_due() {
            if let Err(failure) = self.checkpoint() {
                // Wakes the callers that would otherwise wait for this checkpoint for ever.
                self.fail(failure);
            }
        }
        let (deferred, failure) = {
            let mut progress = self.progress.lock();
            (std::mem::take(&mut progress.deferred), progress.failure.clone())
        };
        for (_, on_durable) in deferred {
            self.notify(on_durable, Err(failure.clone().unwrap_or_else(closed)));
        }
    }

    /// Waits until a checkpoint is due; `false` when the thread is to exit.
    fn wait_due(&self) -> bool {
        let mut progress = self.progress.lock();
        loop {
            if progress.failure.is_some() {
                return false;
            }
            let Some(since) = progress.since else {
                if progress.closing {
                    return false;
                }
                self.changed.wait(&mut progress);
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
            let reason = "the checkpoint thread panicked";
            self.0.fail(StoreFailure::new(FailureKind::Io, reason));
        }
    }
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
