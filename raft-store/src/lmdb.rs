//! The production [`Store`]: a WAL in front of LMDB, with one environment per node and one table each for log, meta and state.
//!
//! Every LMDB commit is fully synced: no `NO_SYNC`, no `NO_META_SYNC` (which may roll back the last commit) and no `WRITE_MAP`. Opening
//! a store replays its WAL.

mod checkpoint;
pub mod closed;
pub(crate) mod compact;
mod disk_full;
pub(crate) mod export;
mod map;
mod packing;
mod page_pool;
pub(crate) mod pages;
pub(crate) mod read_only;
mod reads;
mod retention;
pub(crate) mod segment_files;
mod sizes;
mod wal_position;

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use heed::types::Bytes as Raw;
use heed::{CommitOrAbort, Database, Env, EnvFlags, EnvOpenOptions, MdbError, PutFlags, RwTxn, WithoutTls};
use throng_planted::injected_bug;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use tokio::sync::watch;

use crate::store::dir::{self, OpenError, StoreDir};
use crate::store::export::Selection;
use crate::store::group_commit::Writer;
use crate::store::metrics::StoreMetrics;
use crate::store::segments::Segments;
use crate::store::sizes::StateSizes;
use crate::store::{
    Batch, DeferredBatch, FailureKind, OnDurable, Op, Reads, Store, StoreFailure, StoreFuture, Table,
};
use crate::wal;

use checkpoint::{Disk, DiskWriter};
use sizes::SizeTracker;
use wal_position::WalPosition;

/// The least room for growth that [`MAP_AUTO`] gives a store, unless the address space is too small.
pub const MAP_BYTES: usize = 1 << 40;

/// As the size of the memory map, selects one that lets the store fill its file system, as far as the address space allows.
#[doc(hidden)]
pub const MAP_AUTO: usize = 0;

/// The maximum number of concurrent read transactions. LMDB's default of 126 is below the size of a runtime's blocking thread pool.
pub const READERS_MAX: u32 = 1024;

/// The first format with a WAL. Releases that know only format 1 would ignore its files.
const WAL_FORMAT: ClusterVersion = ClusterVersion::V2;

type Db = Database<'static, Raw, Raw>;

#[derive(Clone, Copy)]
struct Tables {
    log: Db,
    meta: Db,
    state: Db,
}

impl Tables {
    fn get(&self, table: Table) -> &Db {
        match table {
            Table::Log => &self.log,
            Table::Meta => &self.meta,
            Table::State => &self.state,
        }
    }

    /// Applies changes in order, and accounts for them in `sizes`. The old length of a value is on the leaf that its change writes, so
    /// that reads no further page.
    fn apply(
        &self,
        txn: &mut RwTxn<'_>,
        sizes: &mut StateSizes,
        changes: &mut dyn Iterator<Item = Change<'_>>,
    ) -> heed::Result<()> {
        let mut next = changes.next();
        while let Some(change) = next {
            match change {
                Change::Put(table, key, value) => {
                    next = self.put_run(txn, sizes, (table, key, value), changes)?;
                    continue;
                }
                Change::Delete(table, key) => {
                    if table == Table::State {
                        sizes.replace(key, self.state.get(txn, key)?.map(<[u8]>::len), None);
                    }
                    self.get(table).delete(txn, key)?;
                }
                Change::DeleteRange(table, from, to) => {
                    let range = (Bound::Included(from), Bound::Excluded(to));
                    if table == Table::State {
                        for record in self.state.range(txn, &range)? {
                            let (key, value) = record?;
                            sizes.replace(key, Some(value.len()), None);
                        }
                    }
                    self.get(table).delete_range(txn, &range)?;
                }
            }
            next = changes.next();
        }
        Ok(())
    }

    /// Applies a put and those that follow it in the same table, and returns the next change. They share a cursor, which finds a key on
    /// its current page without a search from the root. Only the overwrite of a state record costs a lookup, and a new cursor.
    #[expect(unsafe_code, reason = "writing through a cursor is unsafe in heed")]
    fn put_run<'a>(
        &self,
        txn: &mut RwTxn<'_>,
        sizes: &mut StateSizes,
        (table, mut key, mut value): (Table, &'a [u8], &'a [u8]),
        changes: &mut dyn Iterator<Item = Change<'a>>,
    ) -> heed::Result<Option<Change<'a>>> {
        let mut old = None;
        loop {
            let mut cursor = self.get(table).iter_mut(txn)?;
            loop {
                let flags = match table == Table::State && old.is_none() {
                    true => PutFlags::NO_OVERWRITE,
                    false => PutFlags::empty(),
                };
                // SAFETY: nothing borrows from the database: `txn` is exclusive, and nothing is read through the cursor.
                match unsafe { cursor.put_current_with_options::<Raw>(flags, key, value) } {
                    Err(heed::Error::Mdb(MdbError::KeyExist)) => break,
                    written => written?,
                }
                if table == Table::State {
                    sizes.replace(key, old.take(), Some(value.len()));
                }
                (key, value) = match changes.next() {
                    Some(Change::Put(of, key, value)) if of == table => (key, value),
                    next => return Ok(next),
                };
            }
            drop(cursor);
            old = Some(self.state.get(txn, key)?.ok_or(MdbError::Corrupted)?.len());
        }
    }
}

/// A borrowed [`Op`].
enum Change<'a> {
    Put(Table, &'a [u8], &'a [u8]),
    Delete(Table, &'a [u8]),
    DeleteRange(Table, &'a [u8], &'a [u8]),
}

impl<'a> From<&'a Op> for Change<'a> {
    fn from(op: &'a Op) -> Self {
        match op {
            Op::Put { table, key, value } => Self::Put(*table, key, value),
            Op::Delete { table, key } => Self::Delete(*table, key),
            Op::DeleteRange { table, from, to } => Self::DeleteRange(*table, from, to),
        }
    }
}

/// The store of one node on LMDB.
pub struct HeedStore {
    // Drop order matters: the writer drains its queue before the environment closes. The directory is unlocked when both `disk` and
    // the writer's handle on it are gone.
    writer: Writer,
    disk: Arc<Disk>,
    metrics: Arc<StoreMetrics>,
}

impl fmt::Debug for HeedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HeedStore")
            .field("path", &self.disk.dir().dir())
            .finish_non_exhaustive()
    }
}

impl HeedStore {
    /// Opens or creates the store in `dir` without an integrity check, so corruption is detected only when it is read, if at all.
    /// `map_bytes` limits the size of the store; [`MAP_AUTO`] is the usual value.
    pub fn open(dir: &Path, map_bytes: usize) -> Result<Self, OpenError> {
        Self::open_with(dir, map_bytes, |_| Ok(()))
    }

    /// Like [`Self::open`], but runs the full integrity check first. All stored values must be framed as [records](crate::store::record).
    pub fn open_checked(dir: &Path, map_bytes: usize) -> Result<Self, OpenError> {
        Self::open_with(dir, map_bytes, closed::reject_corrupt)
    }

    /// For tests: retains log entries in WAL files of this size, at any rate of writes.
    #[doc(hidden)]
    pub fn force_retention(&self, file_bytes: usize) {
        self.disk.force_retention(file_bytes);
    }

    /// The shards that have segments.
    pub(crate) fn sealed_shards(&self) -> Vec<ShardId> {
        self.disk.segments.shard_bytes().into_keys().collect()
    }

    fn open_with(dir: &Path, map_bytes: usize, check: closed::Check) -> Result<Self, OpenError> {
        let directory = StoreDir::open(dir)?;
        let data = dir.join(dir::DATA);
        let io_error = |error| OpenError::io(dir, error);
        if data.try_exists().map_err(io_error)? {
            check(dir)?
        } else {
            create(dir, &data)?
        }
        compact::remove_unfinished(dir)?;
        let env = map::open(&data, map_bytes)?;
        let tables = open_tables(&env).map_err(|error| open_error(&data, &error))?;
        let sizes = SizeTracker::open(dir, &env, &tables.state);
        if directory.level() >= WAL_FORMAT {
            replay_wal(dir, &env, &tables, &sizes)?;
        }
        let metrics = Arc::new(StoreMetrics::default());
        let disk =
            Arc::new(Disk::new(env, tables, sizes, directory, Arc::clone(&metrics)).map_err(io_error)?);
        let disk_writer = DiskWriter::spawn(Arc::clone(&disk)).map_err(io_error)?;
        let writer = Writer::spawn(disk_writer, Arc::clone(&metrics)).map_err(io_error)?;
        disk.on_failure(writer.failure_hook());
        disk.on_written(writer.notifier());
        Ok(Self {
            writer,
            disk,
            metrics,
        })
    }
}

/// Crash recovery: replays the WAL records after the last checkpoint into LMDB.
fn replay_wal(
    dir: &Path,
    env: &Env<WithoutTls>,
    tables: &Tables,
    sizes: &SizeTracker,
) -> Result<(), OpenError> {
    let data = dir.join(dir::DATA);
    let heed_error = |error| open_error(&data, &error);
    let (table, position) = wal_position::open(env).map_err(heed_error)?;
    let recovered = wal::recover(dir, &position)?;
    // Only a damaged WAL ends before `state_lsn`.
    let last = recovered
        .records
        .last()
        .map_or(0, |last| last.lsn)
        .max(position.state_lsn);
    if last > position.lsn {
        let ops = recovered.records.iter().flat_map(|record| &record.ops);
        let position = WalPosition::complete(position.salt, last);
        let replayed = sizes.track(env, &tables.state, |sizes| {
            let mut txn = env.write_txn()?;
            tables.apply(&mut txn, sizes, &mut ops.map(Change::from))?;
            wal_position::put(&mut txn, &table, &position)?;
            txn.commit()
        });
        replayed.map_err(heed_error)?;
    }
    if let Some(corruption) = recovered.corruption {
        tracing::error!(damage = %corruption, "the WAL is damaged; the store continues without its most recent writes");
        wal::remove(dir).map_err(|error| OpenError::io(dir, error))?;
    }
    Ok(())
}

/// Creates an empty environment under a temporary name, and renames it once it is durable. LMDB writes its initial meta pages without
/// an fsync, so a power cut before the first commit could leave them zeroed, and the file could never be opened again.
fn create(dir: &Path, data: &Path) -> Result<(), OpenError> {
    let io_error = |error| OpenError::io(dir, error);
    let temporary = dir.join("data.new");
    match fs::remove_dir_all(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(io_error(error)),
        _ => fs::create_dir(&temporary).map_err(io_error)?,
    }
    let heed_error = |error| open_error(&temporary, &error);
    let env = open_env(&temporary, map::HEADROOM_MIN).map_err(heed_error)?;
    // The first commit fsyncs the whole file, including the initial meta pages.
    open_tables(&env).map_err(heed_error)?;
    env.prepare_for_closing().wait();
    // LMDB fsyncs its file, but not the directory entries on its path.
    dir::sync_dir(&temporary).map_err(io_error)?;
    fs::rename(&temporary, data).map_err(io_error)?;
    dir::sync_dir(dir).map_err(io_error)
}

fn open_env(data: &Path, map_bytes: usize) -> heed::Result<Env<WithoutTls>> {
    let flags = if injected_bug!("no_sync") {
        EnvFlags::NO_SYNC
    } else {
        EnvFlags::empty()
    };
    // Readahead would read half a megabyte for each page of a random lookup. Scans prefetch their own pages instead.
    open_env_with(data, map_bytes, flags | EnvFlags::NO_READ_AHEAD)
}

#[expect(unsafe_code, reason = "opening a memory map is unsafe in heed")]
fn open_env_with(data: &Path, map_bytes: usize, flags: EnvFlags) -> heed::Result<Env<WithoutTls>> {
    let mut options = EnvOpenOptions::new().read_txn_without_tls();
    options.map_size(map_bytes).max_readers(READERS_MAX).max_dbs(4);
    // SAFETY: `NO_SYNC`, an injected bug, gives up only durability. `NO_LOCK` is set with `READ_ONLY` under a shared lock of the
    // directory, which keeps every writer out. `NO_READ_AHEAD` is only advice to the kernel.
    unsafe {
        options.flags(flags);
    }
    // SAFETY: a memory map causes undefined behaviour if another process changes the file behind LMDB's back. No other process writes:
    // the caller holds the directory's lock for as long as the environment lives, and heed refuses to open an environment twice in one
    // process. A read-only store goes without the lock only if `dir::lock_shared` finds no lock file or no support for locks.
    // Network file systems are documented as unsupported.
    unsafe { options.open(data) }
}

fn open_tables(env: &Env<WithoutTls>) -> heed::Result<Tables> {
    let txn = env.write_txn()?;
    let (log, meta, state) = env
        .create_databases_and_commit(txn, |opener, txn| {
            let log = opener.create_database::<Raw, Raw>(txn, Some("log"))?;
            let meta = opener.create_database::<Raw, Raw>(txn, Some("meta"))?;
            let state = opener.create_database::<Raw, Raw>(txn, Some("state"))?;
            Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit((log, meta, state)))
        })?
        .unwrap_commit();
    Ok(Tables { log, meta, state })
}

/// Classifies an LMDB error.
fn failure(error: &heed::Error) -> StoreFailure {
    let kind = match error {
        heed::Error::Mdb(MdbError::MapFull) => return StoreFailure::new(FailureKind::Full, map::FULL),
        heed::Error::Mdb(
            MdbError::PageNotFound
            | MdbError::Corrupted
            | MdbError::Invalid
            | MdbError::CursorFull
            | MdbError::Incompatible
            // The transaction hit an earlier error that LMDB did not report.
            | MdbError::BadTxn
            | MdbError::Problem,
        ) => FailureKind::Damaged,
        _ => FailureKind::Io,
    };
    StoreFailure::new(kind, error.to_string())
}

/// Converts an error from opening an environment, and reports a full disk or map as such.
fn open_error(data: &Path, error: &heed::Error) -> OpenError {
    match disk_full::cause(error, data) {
        Some(cause) => OpenError::io(data, cause),
        None if matches!(error, heed::Error::Mdb(MdbError::MapFull)) => OpenError::Lmdb {
            path: data.to_owned(),
            reason: map::FULL.to_owned(),
        },
        None => OpenError::heed(data, error),
    }
}

impl Store for HeedStore {
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure> {
        let _pin = self.disk.segments.pin();
        let read = work(&self.disk.reads()?);
        if let Err(failure) = &read
            && failure.kind == FailureKind::Damaged
        {
            // The rest of the file cannot be trusted either, and a commit might overwrite live pages.
            self.disk.fail(failure.clone());
        }
        read
    }

    fn submit(&self, batch: Batch, on_durable: OnDurable) {
        self.writer.submit(batch, on_durable);
    }

    fn submit_late(&self, changes: DeferredBatch, on_durable: OnDurable) {
        if !self.disk.has_wal() {
            return self.submit(changes.build().lingering(), on_durable);
        }
        let disk = Arc::clone(&self.disk);
        let add = move |result| match result {
            Ok(()) => disk.add_deferred(changes, on_durable),
            failed => on_durable(failed),
        };
        self.submit(Batch::new().lingering(), Box::new(add));
    }

    fn hasten(&self) {
        let disk = Arc::clone(&self.disk);
        self.submit(Batch::new(), Box::new(move |_| disk.request_checkpoint()));
    }

    fn level(&self) -> ClusterVersion {
        self.disk.dir().level()
    }

    fn export(&self, select: Selection<'_>, out: &mut dyn io::Write) -> io::Result<()> {
        self.disk.flush()?;
        let reads = self.disk.reads()?;
        export::write(&|table, visit| select(&reads, table, visit), out)
    }

    fn shard_bytes(&self) -> Option<BTreeMap<ShardId, u64>> {
        let mut shards = self.disk.sizes.by_shard()?;
        for (shard, sealed) in self.disk.segments.shard_bytes() {
            shards.entry(shard).and_modify(|bytes| *bytes += sealed);
        }
        Some(shards)
    }

    fn segments(&self) -> Option<&dyn Segments> {
        Some(&self.disk.segments)
    }

    fn room(&self) -> StoreFuture<'_> {
        Box::pin(self.writer.wait_capacity())
    }

    fn failure(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.writer.failure()
    }

    fn metrics(&self) -> &StoreMetrics {
        &self.metrics
    }
}
