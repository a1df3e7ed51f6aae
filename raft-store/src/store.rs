//! The [`Store`] trait: an ordered key-value store with three tables, snapshot reads, and atomic batches that become durable in
//! submission order.
//!
//! [`HeedStore`](crate::HeedStore) implements it with a WAL and LMDB, and [`SimDisk`](crate::SimDisk) in memory; both must pass the
//! conformance [`suite`]. The trait treats keys and values as opaque bytes. The submodules hold the parts that implementations and
//! callers share, such as [group commit](group_commit) and [record framing](record).

pub mod export;
pub mod folder;
pub mod group_commit;
pub(crate) mod image;
pub(crate) mod keys;
pub(crate) mod merged;
pub mod metrics;
pub(crate) mod random;
pub mod record;
pub(crate) mod spool;
pub mod suite;

use std::fmt;
use std::fs::File;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::model::Level;
use tokio::sync::watch;

use self::export::Selection;
use self::metrics::StoreMetrics;

/// The longest key; LMDB takes 511 bytes.
pub const KEY_BYTES_MAX: usize = 511;

/// A table of the store. Keys of different tables never meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Table {
    /// Raft log entries.
    Log,
    /// A few small records per shard: vote, committed, purged, applied.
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
        /// The table.
        table: Table,
        /// The key, 1 to [`KEY_BYTES_MAX`] bytes.
        key: Bytes,
        /// The value.
        value: Bytes,
    },
    /// Removes a key; it may be absent.
    Delete {
        /// The table.
        table: Table,
        /// The key.
        key: Bytes,
    },
    /// Removes all keys with `from <= key < to`.
    DeleteRange {
        /// The table.
        table: Table,
        /// The first key removed.
        from: Bytes,
        /// The first key kept.
        to: Bytes,
    },
}

impl Op {
    /// Refuses what LMDB refuses, by which a commit fails.
    pub(crate) fn check(&self) -> Result<(), StoreFailure> {
        match self {
            Self::Put { key, .. } if key.len() > KEY_BYTES_MAX => Err(bad_key(key)),
            Self::Put { key, .. } | Self::Delete { key, .. } | Self::DeleteRange { from: key, .. } => {
                check_key(key)
            }
        }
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

/// Refuses a key that LMDB does not look for.
pub(crate) fn check_key(key: &[u8]) -> Result<(), StoreFailure> {
    if key.is_empty() { Err(bad_key(key)) } else { Ok(()) }
}

fn bad_key(key: &[u8]) -> StoreFailure {
    let text = format!("a key has {} bytes, 1 to {KEY_BYTES_MAX} are allowed", key.len());
    StoreFailure::new(FailureKind::Io, text)
}

/// Changes that become durable together or not at all, in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    ops: Vec<Op>,
    bytes: usize,
    lingers: bool,
    level: Level,
}

impl Default for Batch {
    fn default() -> Self {
        Self {
            ops: Vec::new(),
            bytes: 0,
            lingers: false,
            level: Level::FIRST,
        }
    }
}

impl Batch {
    /// An empty batch. Submitting one is allowed: its callback runs when all earlier ones are durable.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty batch with room for so many changes.
    pub fn with_capacity(changes: usize) -> Self {
        Self {
            ops: Vec::with_capacity(changes),
            ..Self::default()
        }
    }

    /// Lets the batch wait for company: nobody waits for it to be durable, so it rides with the next
    /// batch that somebody does wait for, and is written alone after
    /// [`LINGER`](crate::store::group_commit::LINGER). Its place in the order stays.
    #[must_use]
    pub fn lingering(mut self) -> Self {
        self.lingers = true;
        self
    }

    /// Whether the batch may wait for company.
    pub fn lingers(&self) -> bool {
        self.lingers
    }

    /// Says that something of a level is in the batch. The store lets its folder hold that level before it writes the
    /// batch, also if there is no change in it.
    pub fn needs(&mut self, level: Level) {
        self.level = self.level.max(level);
    }

    /// The highest level of which something is in it.
    pub fn level(&self) -> Level {
        self.level
    }

    /// Sets a value.
    pub fn put(&mut self, table: Table, key: Bytes, value: Bytes) {
        self.push(Op::Put { table, key, value });
    }

    /// Removes a key.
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

    /// Whether there is no change in it.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }
}

/// What kind of trouble the store has.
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

/// The store could not read or write. After a failed write it stays failed until it is opened anew.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the store has failed: {text}")]
pub struct StoreFailure {
    /// What kind of trouble.
    pub kind: FailureKind,
    /// What the system said.
    pub text: Arc<str>,
}

impl StoreFailure {
    /// A failure.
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

/// How much a scan returns at most. The record that reaches `bytes` is still returned, so that a
/// scan of a range that holds something is never empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// Records.
    pub records: usize,
    /// Bytes of keys and values.
    pub bytes: usize,
}

impl Limit {
    /// At most so many records, of any size.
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
}

/// Runs once: with `Ok` after the batch and all before it are on the disk, or with the error that
/// made the store fail. It runs on the writer's thread, so it must be short and must not block.
pub type OnDurable = Box<dyn FnOnce(Result<(), StoreFailure>) + Send>;

/// A batch that is made when its turn has come.
pub struct LateChanges {
    /// About how many bytes it will have.
    pub(crate) bytes: usize,
    make: Box<dyn FnOnce() -> Batch + Send>,
}

impl fmt::Debug for LateChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LateChanges")
            .field("bytes", &self.bytes)
            .finish_non_exhaustive()
    }
}

impl LateChanges {
    /// `make` runs on a thread of the store, so it must not hold a handle of it: whoever drops the last one waits for that thread.
    pub fn new(bytes: usize, make: impl FnOnce() -> Batch + Send + 'static) -> Self {
        Self {
            bytes,
            make: Box::new(make),
        }
    }

    /// The batch.
    pub fn make(self) -> Batch {
        (self.make)()
    }
}

/// A future of the store.
pub type StoreFuture<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// An ordered key-value store of one node.
///
/// * Batches become durable in the order of [`submit`](Self::submit), each as a whole, and their
///   callbacks run in that order.
/// * A batch that [lingers](Batch::lingering) becomes durable with the next one that does not, or by
///   itself soon.
/// * [Late](Self::submit_late) batches come after all that was submitted before them, and maybe after later ones.
/// * A batch is visible to reads not before it is durable, and at the latest when its callback runs.
/// * Nothing of a level above [`level`](Self::level) is ever on the disk: the store raises it durably before it writes a batch
///   that [needs](Batch::needs) more. So a build that does not know the level can refuse the store as a whole.
/// * After one failed commit nothing is ever reported durable again.
pub trait Store: fmt::Debug + Send + Sync + 'static {
    /// Runs `work` over one consistent view of everything durable. The view must not be held for
    /// long: pages freed meanwhile cannot be used again.
    fn read(&self, work: &mut dyn FnMut(&dyn Reads) -> Result<(), StoreFailure>) -> Result<(), StoreFailure>;

    /// Queues a batch. Never blocks; whoever produces in a loop awaits [`room`](Self::room) first.
    fn submit(&self, batch: Batch, on_durable: OnDurable);

    /// Queues changes that could be made again from what is durable: to lose them costs that work. So they need not be written
    /// twice, and may become durable up to some seconds later than what is submitted after them. They do so in their own order,
    /// each after everything that was submitted before it, and cannot be read until then.
    ///
    /// Whoever submits other changes of the same keys waits with [`settle`] first. Late changes must not need a higher level than the store has.
    fn submit_late(&self, changes: LateChanges, on_durable: OnDurable) {
        self.submit(changes.make().lingering(), on_durable);
    }

    /// Has what was submitted [late](Self::submit_late) written now.
    fn hasten(&self) {
        // Does not linger, and takes along what does.
        self.submit(Batch::new(), Box::new(|_| {}));
    }

    /// The highest level of which something may be in the store; it never falls.
    fn level(&self) -> Level;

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

    /// Tells when and why the store has failed.
    fn failure(&self) -> watch::Receiver<Option<StoreFailure>>;

    /// The store's counters.
    fn metrics(&self) -> &StoreMetrics;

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

/// Waits until everything that was submitted before is durable, also what is [late](Store::submit_late).
pub async fn settle(store: &dyn Store) -> Result<(), StoreFailure> {
    let (done, durable) = tokio::sync::oneshot::channel();
    when_settled(
        store,
        Box::new(move |result| {
            // The waiter may be gone.
            let _ = done.send(result);
        }),
    );
    durable.await.unwrap_or_else(|_| Err(closed()))
}

/// The same for whoever does not wait in a task.
pub(crate) fn when_settled(store: &dyn Store, told: OnDurable) {
    store.submit_late(LateChanges::new(0, Batch::new), told);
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
