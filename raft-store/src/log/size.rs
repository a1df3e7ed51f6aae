//! The approximate size of a Raft log in bytes and in commands, by segments, for compaction.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::ids::ShardId;
use throng_state::command::AppendBatch;
use tokio::sync::Notify;

use super::Inner;
use crate::raft::entry;
use crate::store::metrics::StoreSpace;
use crate::store::record::RECORD_HEADER_BYTES;
use crate::store::{Limit, Store, StoreFailure, Table, keys};

/// The bytes after which a segment is closed: the granularity of compaction by size, at 24 bytes of memory each.
const SEGMENT_BYTES: usize = 256 * 1024;

/// The batched commands from which a segment counts as part of a burst.
const BURST_COMMANDS: u64 = 128;

/// The newest entries from which their weight is estimated.
const WEIGHED_ENTRIES: usize = 32;

/// Reads the size of a shard's log. Unlike a [`LogReader`](super::LogReader), it does not keep the store open.
#[derive(Clone)]
pub struct LogSize {
    pub(super) log: Arc<Mutex<Inner>>,
    pub(super) space: Arc<Mutex<Option<StoreSpace>>>,
}

impl std::fmt::Debug for LogSize {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogSize").finish_non_exhaustive()
    }
}

impl LogSize {
    /// The index through which the log must be purged to fit into about `limit` bytes; `None` if it fits.
    pub fn excess(&self, limit: u64) -> Option<u64> {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        self.log.lock().segments.excess(limit)
    }

    /// The bytes of the entries after an index, rounded up to whole segments.
    #[doc(hidden)]
    pub fn bytes_after(&self, index: u64) -> u64 {
        self.log.lock().segments.bytes_after(index) as u64
    }

    /// The commands by which the entries `after + 1..=through` exceed one each, rounded down to whole segments.
    #[doc(hidden)]
    pub fn batched_commands(&self, after: u64, through: u64) -> u64 {
        self.log.lock().segments.batched_commands(after, through)
    }

    /// An index after which the entries up to `through` have at least this many commands; 0 if none is known.
    #[doc(hidden)]
    pub fn before_commands(&self, through: u64, commands: u64) -> u64 {
        self.log.lock().segments.before_commands(through, commands)
    }

    /// The end of the last segment up to `through` that a burst of batches has filled; 0 if there is none.
    #[doc(hidden)]
    pub fn last_burst(&self, through: u64) -> u64 {
        let segments = &self.log.lock().segments;
        let mut closed = segments.closed.range(..segments.count_through(through));
        let last = closed.rfind(|segment| segment.batched >= BURST_COMMANDS);
        last.map_or(0, |segment| segment.last)
    }

    /// The work of a recent entry, relative to that of a lone message. A further message of a batch takes about an eighth of that.
    #[doc(hidden)]
    pub fn entry_weight(&self) -> u64 {
        let log = self.log.lock();
        let recent = log.tail.iter().rev().take(WEIGHED_ENTRIES);
        let batched: u64 = recent.map(|tail| batched(entry::command(&tail.entry))).sum();
        1 + batched / (8 * WEIGHED_ENTRIES as u64)
    }

    /// Waits until the log has grown by a segment with batches, since the last call returned.
    #[doc(hidden)]
    pub async fn grown_by_batches(&self) {
        let grown = Arc::clone(&self.log.lock().segments.grown);
        grown.notified().await;
    }

    /// The space of the store that holds the log; `None` if it has no file.
    #[doc(hidden)]
    pub fn store_space(&self) -> Option<StoreSpace> {
        *self.space.lock()
    }
}

/// The commands by which an entry exceeds one.
fn batched(command: &[u8]) -> u64 {
    AppendBatch::count(command).min(command.len()).saturating_sub(1) as u64
}

/// The sizes of consecutive runs of entries.
#[derive(Debug, Default)]
pub(super) struct Segments {
    /// Oldest first. Purges bound their number.
    closed: VecDeque<Segment>,
    /// The entries after the last closed segment.
    open: Segment,
    grown: Arc<Notify>,
}

#[derive(Debug, Default)]
struct Segment {
    last: u64,
    bytes: usize,
    /// The commands by which its entries exceed one each.
    batched: u64,
}

impl Segments {
    /// Measures the stored entries from index `next` on.
    pub fn load(store: &dyn Store, shard: ShardId, mut next: u64) -> Result<Self, StoreFailure> {
        let limit = Limit {
            records: usize::MAX,
            bytes: SEGMENT_BYTES,
        };
        let (mut segments, mut from) = (Self::default(), keys::log(shard, next));
        loop {
            let page = store.scan(Table::Log, &from, &keys::log_end(shard), limit)?;
            let Some((last, _)) = page.last() else {
                return Ok(segments);
            };
            from = keys::successor(last);
            for (key, record) in &page {
                let command = record
                    .get(RECORD_HEADER_BYTES + entry::HEADER_BYTES..)
                    .unwrap_or_default();
                segments.add(next, key.len() + record.len(), command);
                next += 1;
            }
        }
    }

    /// Counts an appended entry.
    pub fn add(&mut self, index: u64, bytes: usize, command: &[u8]) {
        self.open.last = index;
        self.open.bytes += bytes;
        self.open.batched += batched(command);
        if self.open.bytes >= SEGMENT_BYTES {
            if self.open.batched > 0 {
                self.grown.notify_one();
            }
            self.closed.push_back(std::mem::take(&mut self.open));
        }
    }

    /// Drops the segments that end at `index` or before.
    pub fn purge(&mut self, index: u64) {
        self.closed.drain(..self.count_through(index));
    }

    /// Drops the segments that reach `index`.
    pub fn truncate(&mut self, index: u64) {
        let retained = self.closed.partition_point(|segment| segment.last < index);
        self.closed.truncate(retained);
    }

    fn count_through(&self, index: u64) -> usize {
        self.closed.partition_point(|segment| segment.last <= index)
    }

    fn bytes_after(&self, index: u64) -> usize {
        let later = self.closed.range(self.count_through(index)..);
        self.open.bytes + later.map(|segment| segment.bytes).sum::<usize>()
    }

    fn excess(&self, limit: usize) -> Option<u64> {
        let mut bytes = self.open.bytes;
        self.closed.iter().rev().find_map(|segment| {
            bytes += segment.bytes;
            (bytes > limit).then_some(segment.last)
        })
    }

    fn batched_commands(&self, after: u64, through: u64) -> u64 {
        let whole = self.closed.range(self.count_through(after)..).skip(1);
        let within = whole.take_while(|segment| segment.last <= through);
        within.map(|segment| segment.batched).sum()
    }

    fn before_commands(&self, through: u64, commands: u64) -> u64 {
        let mut batched = 0;
        for segment in self.closed.range(..self.count_through(through)).rev() {
            if through - segment.last + batched >= commands {
                return segment.last;
            }
            batched += segment.batched;
        }
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_segments_are_the_excess_until_they_are_purged() {
        let mut segments = Segments::default();
        for index in 1..=9 {
            segments.add(index, SEGMENT_BYTES / 2, &[]);
        }
        assert_eq!(segments.excess(5 * SEGMENT_BYTES), None);
        assert_eq!(segments.excess(2 * SEGMENT_BYTES), Some(6));
        assert_eq!(segments.excess(segments.bytes_after(5)), Some(4));
        segments.purge(6);
        assert_eq!(segments.excess(2 * SEGMENT_BYTES), None);
        assert_eq!(segments.excess(1), Some(8));
        segments.truncate(8);
        assert_eq!(segments.excess(1), None);
    }
}
