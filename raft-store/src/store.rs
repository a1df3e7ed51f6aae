//! The [`Store`] trait: an ordered key-value store with three tables, snapshot reads, and atomic batches that become durable in
//! submission order.
//!
//! [`HeedStore`](crate::HeedStore) implements it with a WAL and LMDB, and [`SimDisk`](crate::SimDisk) in memory; both must pass the
//! conformance [`suite`]. The trait treats keys and values as opaque bytes. The submodules hold the parts that implementations and
//! callers share, such as [group commit](group_commit) and [record framing](record).

#[doc(hidden)]
pub mod block;
pub mod dir;
pub mod export;
pub mod group_commit;
pub(crate) mod image;
pub(crate) mod keys;
#[doc(hidden)]
pub mod lookup;
pub(crate) mod merged;
pub mod metrics;
pub(crate) mod random;
pub mod record;
#[doc(hidden)]
pub mod sealed;
#[doc(hidden)]
pub mod segments;
pub(crate) mod sizes;
pub(crate) mod spool;
pub mod suite;

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use tokio::sync::watch;

use self::export::Selection;
use self::lookup::Lookup;
use self::metrics::StoreMetrics;
use self::segments::{SegmentReads, Segments};
#[doc(hidden)]
pub use crate::compat::store::*;

/// The longest key: LMDB's limit.
pub const KEY_BYTES_MAX: usize = 511;

/// A table of the store. Each has its own key space.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Table {
    /// Raft log entries.
    Log,
    /// A few small records per shard, such as its vote and its committed, purged and applied positions.
    Meta,
    /// The records of the state machines.
    State,
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Log => "log",
            Self::Meta => "meta",
            Self::State => "state",
        })
    }
}

/// One change of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Sets a value.
    Put {
        table: Table,
        /// 1 to [`KEY_BYTES_MAX`] bytes.
        key: Bytes,
        value: Bytes,
    },
    /// Removes a key; it may be absent.
    Delete { table: Table, key: Bytes },
    /// Removes all keys with `from <= key < to`.
    DeleteRange { table: Table, from: Bytes, to: Bytes },
}

impl Op {
    /// Rejects the keys that LMDB rejects. Such a key fails the whole commit.
    pub(crate) fn check(&self) -> Result<(), StoreFailure> {
        match self {
            Self::Put { key, .. } if key.len() > KEY_BYTES_MAX => Err(bad_key(key)),
            Self::Put { key, .. } | Self::Delete { key, .. } | Self::DeleteRange { from: key, .. } => {
                check_key(key)
            }
        }
    }

    pub(crate) fn table(&self) -> Table {
        let (Self::Put { table, .. } | Self::Delete { table, .. } | Self::DeleteRange { table, .. }) = self;
        *table
    }

    /// Bytes of keys and values.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Put { key, value, .. } => key.len() + value.len(),
            Self::Delete { key, .. } => key.len(),
            Self::DeleteRange { from, to, .. } => from.len() + to.len(),
        }
    }
}

/// Rejects an empty key, which LMDB cannot look up.
pub(crate) fn check_key(key: &[u8]) -> Result<(), StoreFailure> {
    if key.is_empty() { Err(bad_key(key)) } else { Ok(()) }
}

fn bad_key(key: &[u8]) -> StoreFailure {
    let text = format!("a key has {} bytes, 1 to {KEY_BYTES_MAX} are allowed", key.len());
    StoreFailure::new(FailureKind::Io, text)
}

/// An ordered list of changes that become durable atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    ops: Vec<Op>,
    bytes: usize,
    lingers: bool,
    level: ClusterVersion,
}

impl Default for Batch {
    fn default() -> Self {
        Self {
            ops: Vec::new(),
            bytes: 0,
            lingers: false,
            level: ClusterVersion::V1,
        }
    }
}

impl Batch {
    /// An empty batch. Submitting one is allowed: its callback runs when all earlier ones are durable.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty batch with capacity for this number of changes.
    pub fn with_capacity(changes: usize) -> Self {
        Self {
            ops: Vec::with_capacity(changes),
            ..Self::default()
        }
    }

    /// Marks the batch as not urgent: it shares the commit of the next urgent batch, or is committed after
    /// [`LINGER`](crate::store::group_commit::LINGER) if none arrives. It keeps its place in the submission order.
    #[must_use]
    pub fn lingering(mut self) -> Self {
        self.lingers = true;
        self
    }

    /// Whether the batch is [lingering](Self::lingering).
    pub fn lingers(&self) -> bool {
        self.lingers
    }

    /// Declares that the batch contains data of this cluster version. The store raises its format accordingly before it writes the batch,
    /// even an empty one.
    pub fn require_level(&mut self, level: ClusterVersion) {
        self.level = self.level.max(level);
    }

    /// The store format that the batch needs.
    pub fn level(&self) -> ClusterVersion {
        self.level
    }

    pub fn put(&mut self, table: Table, key: Bytes, value: Bytes) {
        self.push(Op::Put { table, key, value });
    }

    pub fn delete(&mut self, table: Table, key: Bytes) {
        self.push(Op::Delete { table, key });
    }

    /// Removes all keys with `from <= key < to`.
    pub fn delete_range(&mut self, table: Table, from: Bytes, to: Bytes) {
        self.push(Op::DeleteRange { table, from, to });
    }

    fn push(&mut self, op: Op) {
        self.bytes += op.bytes();
        self.ops.push(op);
    }

    /// The changes, in order.
    pub fn ops(&self) -> &[Op] {
        &self.ops
    }

    /// Bytes of keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether the batch has no changes.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }
}

/// The cause of a [`StoreFailure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// The disk, a quota or the store's map is full.
    Full,
    /// The disk or the file system reported an error.
    Io,
    /// LMDB found its file damaged.
    Damaged,
    /// The store was closed before the batch was durable.
    Closed,
}

/// The store could not read or write. After a failed write it stays failed until it is reopened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the store has failed: {text}")]
pub struct StoreFailure {
    pub kind: FailureKind,
    /// A description, usually with the error of the OS or of LMDB.
    pub text: Arc<str>,
}

impl StoreFailure {
    pub fn new(kind: FailureKind, text: impl Into<Arc<str>>) -> Self {
        Self {
            kind,
            text: text.into(),
        }
    }
}

impl From<StoreFailure> for io::Error {
    fn from(failure: StoreFailure) -> Self {
        let kind = match failure.kind {
            FailureKind::Full => io::ErrorKind::StorageFull,
            FailureKind::Io | FailureKind::Damaged | FailureKind::Closed => io::ErrorKind::Other,
        };
        Self::new(kind, failure)
    }
}

/// The limits of a scan. The record that reaches `bytes` is still returned, so that a scan of a non-empty range always makes progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    pub records: usize,
    /// Bytes of keys and values.
    pub bytes: usize,
}

impl Limit {
    /// A limit on the number of records only.
    pub fn records(records: usize) -> Self {
        Self {
            records,
            bytes: usize::MAX,
        }
    }
}

/// Records in key order.
pub type Records = Vec<(Bytes, Bytes)>;

/// Reads inside one consistent view.
pub trait Reads {
    /// The value of a key.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreFailure>;

    /// Records with `from <= key < to`, ascending.
    fn scan(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure>;

    /// Records with `from <= key < to`, descending.
    fn scan_back(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure>;

    /// Whether a read would be served from memory, without waiting for the disk. It is a hint, and never blocks itself.
    #[doc(hidden)]
    fn is_cached(&self, _lookup: Lookup<'_>) -> bool {
        true
    }

    /// The segments to which the state table refers. Only [`StateReads`](sealed::StateReads) sees their records.
    #[doc(hidden)]
    fn segments(&self) -> Option<&dyn SegmentReads> {
        None
    }
}

/// Runs once: with `Ok` after the batch and all before it are on the disk, or with the error that
/// made the store fail. It runs on the writer's thread, so it must be short and must not block.
pub type OnDurable = Box<dyn FnOnce(Result<(), StoreFailure>) + Send>;

/// A batch that is built lazily, when it is about to be written.
pub struct DeferredBatch {
    /// The estimated size of the batch.
    pub(crate) bytes: usize,
    build: Box<dyn FnOnce() -> Batch + Send>,
}

impl fmt::Debug for DeferredBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LateChanges")
            .field("bytes", &self.bytes)
            .finish_non_exhaustive()
    }
}

impl DeferredBatch {
    /// Wraps `build`, which builds a batch of about `bytes` bytes. It can run on a thread of the store, so it must not hold a handle of the
    /// store: dropping the last one joins that thread.
    pub fn new(bytes: usize, build: impl FnOnce() -> Batch + Send + 'static) -> Self {
        Self {
            bytes,
            build: Box::new(build),
        }
    }

    /// Builds the batch.
    pub fn build(self) -> Batch {
        (self.build)()
    }
}

pub type StoreFuture<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// An ordered key-value store of one node.
///
/// * Batches become durable atomically and in the order of [`submit`](Self::submit), and their callbacks run in that order.
/// * A batch that [lingers](Batch::lingering) becomes durable with the next one that does not, or after a short delay.
/// * A [late](Self::submit_late) batch is written after all earlier batches, and possibly after later ones too.
/// * A batch becomes visible to reads after it is durable, and before its callback runs.
/// * The disk never has data of a cluster version above [`level`](Self::level): the store durably raises its format before it writes a
///   batch that [requires](Batch::require_level) a higher one. So a release that does not know the format can refuse the whole store.
/// * After one failed commit nothing is ever reported durable again.
pub trait Store: fmt::Debug + Send + Sync + 'static {
    /// Runs `work` with one consistent view of all durable data. It should be short, because pages freed meanwhile cannot be reused.
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure>;

    /// Queues a batch without blocking. A producer that submits in a loop must await [`room`](Self::room) first.
    fn submit(&self, batch: Batch, on_durable: OnDurable);

    /// Queues changes that can be recomputed from durable data, so they may bypass the WAL and become durable seconds after later batches.
    /// Late changes keep their order, follow all earlier batches, and cannot be read until they are durable.
    ///
    /// Call [`flush`] before submitting other changes to the same keys. Late changes must not need a higher format than the store has.
    fn submit_late(&self, changes: DeferredBatch, on_durable: OnDurable) {
        self.submit(changes.build().lingering(), on_durable);
    }

    /// Requests that the pending [late](Self::submit_late) changes be written now.
    fn hasten(&self) {
        // An urgent batch also commits the lingering ones before it.
        self.submit(Batch::new(), Box::new(|_| {}));
    }

    /// The store's format: the highest cluster version whose data it may contain. It never decreases.
    fn level(&self) -> ClusterVersion;

    /// [`export`](Self::export) of all records into a file.
    fn copy_to(&self, mut file: File) -> io::Result<()> {
        self.export(&export::everything, &mut file)
    }

    /// Writes a new file of this kind of store, sequentially, with the selected records of one consistent view and no other bytes of
    /// this store. Blocks; batches are written meanwhile. While it has nothing to write, it flushes `to` as a sign of progress.
    fn export(&self, _select: Selection<'_>, _to: &mut dyn io::Write) -> io::Result<()> {
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "this store does not support backups",
        ))
    }

    /// Resolves when the queue is below its bound, or the store has failed.
    fn room(&self) -> StoreFuture<'_>;

    /// Subscribes to the store's failure.
    fn failure(&self) -> watch::Receiver<Option<StoreFailure>>;

    fn metrics(&self) -> &StoreMetrics;

    /// The bytes of keys, values and segments of each shard that has state records, as of the last checkpoint; `None` if they are unknown. Reads
    /// nothing from the disk.
    fn shard_bytes(&self) -> Option<BTreeMap<ShardId, u64>> {
        None
    }

    /// The files of sealed history; `None` if the store cannot write any.
    #[doc(hidden)]
    fn segments(&self) -> Option<&dyn Segments> {
        None
    }

    /// [`Reads::get`] in a view of its own.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        let mut found = None;
        self.read(&mut |reads| {
            found = reads.get(table, key)?;
            Ok(())
        })?;
        Ok(found)
    }

    /// [`Reads::scan`] in a view of its own.
    fn scan(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        let mut found = Records::new();
        self.read(&mut |reads| {
            found = reads.scan(table, from, to, limit)?;
            Ok(())
        })?;
        Ok(found)
    }

    /// [`Reads::scan_back`] in a view of its own.
    fn scan_back(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        let mut found = Records::new();
        self.read(&mut |reads| {
            found = reads.scan_back(table, from, to, limit)?;
            Ok(())
        })?;
        Ok(found)
    }
}

/// Waits until everything submitted so far is durable, including [late](Store::submit_late) changes.
pub async fn flush(store: &dyn Store) -> Result<(), StoreFailure> {
    let (done, durable) = tokio::sync::oneshot::channel();
    on_flushed(
        store,
        Box::new(move |result| {
            // The waiter may be gone.
            let _ = done.send(result);
        }),
    );
    durable.await.unwrap_or_else(|_| Err(closed()))
}

/// Like [`flush`], but with a callback, for callers outside async code.
pub(crate) fn on_flushed(store: &dyn Store, callback: OnDurable) {
    store.submit_late(DeferredBatch::new(0, Batch::new), callback);
    store.hasten();
}

/// Submits a batch and waits until it is durable.
pub async fn submit_and_wait(store: &dyn Store, batch: Batch) -> Result<(), StoreFailure> {
    let (done, durable) = tokio::sync::oneshot::channel();
    store.submit(
        batch,
        Box::new(move |result| {
            // The waiter may be gone; the batch is durable all the same.
            let _ = done.send(result);
        }),
    );
    match durable.await {
        Ok(result) => result,
        Err(_) => Err(closed()),
    }
}

/// The failure of batches that a closing store did not write.
pub(crate) fn closed() -> StoreFailure {
    StoreFailure::new(FailureKind::Closed, "it was closed")
}
