//! The store's counters as plain atomics, independent of any metrics format. The node exports them at `/metrics`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use throng_protocol::ids::ShardId;

/// Counters of one node's store. All but [`queued_bytes`](Self::queued_bytes) only grow.
#[derive(Debug, Default)]
pub struct StoreMetrics {
    /// Group commits, each of which was fsynced.
    pub commits: AtomicU64,
    /// The batches in those commits; `batches / commits` is the batching factor of group commit.
    pub batches: AtomicU64,
    /// Bytes of keys and values in those batches.
    pub bytes: AtomicU64,
    /// Time spent in commits, in microseconds.
    pub commit_micros: AtomicU64,
    /// The longest commit, in microseconds.
    pub commit_micros_max: AtomicU64,
    /// Batches refused because the store has failed.
    pub failed_batches: AtomicU64,
    /// Bytes submitted and not durable yet (a gauge).
    pub queued_bytes: AtomicU64,
    /// Records read with a wrong checksum or an invalid encoding.
    pub corrupt_records: AtomicU64,
    /// State records read, except from the read cache of `apply`. A lookup or scan that finds nothing counts as one.
    pub records_read: AtomicU64,
    /// State records that applied commands have put or deleted.
    pub records_written: AtomicU64,
    /// Reads that were moved to a blocking thread because their data was not in memory.
    #[doc(hidden)]
    pub cold_reads: AtomicU64,
    /// Group commits, from their start to the end of their fsync.
    #[doc(hidden)]
    pub writes: Operations,
    /// The writes and fsyncs of LMDB transactions, such as checkpoints.
    #[doc(hidden)]
    pub checkpoints: Operations,
    /// Measured at every LMDB commit; `None` for a store without a file.
    #[doc(hidden)]
    pub space: Arc<Mutex<Option<StoreSpace>>>,
    #[doc(hidden)]
    pub sealing: SealingMetrics,
}

/// Counters of sealed history.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct SealingMetrics {
    /// Records that were moved into segments.
    pub sealed_records: AtomicU64,
    /// Sealed records that were changed or deleted, counted when their blocks are rewritten.
    pub changed_records: AtomicU64,
    /// Blocks that commands and queries have decompressed.
    pub blocks_read: AtomicU64,
    /// Segments that compaction has replaced.
    pub segments_rewritten: AtomicU64,
    pub scrubbed_bytes: AtomicU64,
    /// Failed steps of the sealers.
    pub errors: AtomicU64,
    /// The state of each running sealer.
    pub replicas: Mutex<BTreeMap<ShardId, SealerStatus>>,
}

/// The state of one replica's sealer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct SealerStatus {
    pub segments: u64,
    pub segment_bytes: u64,
    /// Whether it has work that is due.
    pub is_busy: bool,
    /// The progress in percent of a sweep that seals a backlog, as after an upgrade; 0 while it is unknown whether there is one.
    pub progress: Option<u8>,
    /// For how long removed text has been in a segment beyond its deadline.
    pub purge_overdue: Duration,
}

impl SealerStatus {
    /// The unsealed bytes from which a replica reports a backlog that it has not looked for yet.
    pub const BACKLOG_BYTES_MIN: u64 = 1024 * 1024;
}

/// The size of a store and its room for growth, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub struct StoreSpace {
    /// The length of the data file, including its free pages.
    pub used: u64,
    /// The length of all segments, which are outside the map.
    pub segments: u64,
    /// How much the file can grow before the file system or the map is full.
    pub free: u64,
    /// The size of the memory map.
    pub map: u64,
}

/// Counts the starts and ends of blocking disk operations, so that another thread can detect one that hangs.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Operations {
    started: AtomicU64,
    finished: AtomicU64,
}

impl Operations {
    /// The number of the oldest unfinished operation.
    pub fn running(&self) -> Option<u64> {
        let finished = self.finished.load(Ordering::Acquire);
        (self.started.load(Ordering::Relaxed) > finished).then_some(finished)
    }

    pub(crate) fn start(&self) {
        self.started.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn finish(&self) {
        self.finished.fetch_add(1, Ordering::Release);
    }
}

impl StoreMetrics {
    /// Counts a lookup or scan of the state.
    pub(crate) fn count_read(&self, records: usize) {
        self.records_read
            .fetch_add(records.max(1) as u64, Ordering::Relaxed);
    }

    /// Counts the changes of one command.
    pub(crate) fn count_written(&self, records: u64) {
        self.records_written.fetch_add(records, Ordering::Relaxed);
    }

    /// Counts one commit.
    pub(crate) fn committed(&self, batches: usize, bytes: usize, elapsed: Duration) {
        let micros = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        self.commits.fetch_add(1, Ordering::Relaxed);
        self.batches.fetch_add(batches as u64, Ordering::Relaxed);
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.commit_micros.fetch_add(micros, Ordering::Relaxed);
        self.commit_micros_max.fetch_max(micros, Ordering::Relaxed);
    }
}
