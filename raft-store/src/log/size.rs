//! The approximate size of a Raft log in bytes, by segments, for compaction.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::ids::ShardId;

use super::Inner;
use crate::store::metrics::StoreSpace;
use crate::store::{Limit, Store, StoreFailure, Table, keys};

/// The bytes after which a segment is closed: the granularity of compaction by size, at 16 bytes of memory each.
const SEGMENT_BYTES: usize = 256 * 1024;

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

    /// The space of the store that holds the log; `None` if it has no file.
    #[doc(hidden)]
    pub fn store_space(&self) -> Option<StoreSpace> {
        *self.space.lock()
    }
}

/// The sizes of consecutive runs of entries.
#[derive(Debug, Default)]
pub(super) struct Segments {
    /// The last index and the bytes of each closed segment, oldest first. Purges bound their number.
    closed: VecDeque<(u64, usize)>,
    /// The bytes after the last closed segment.
    open: usize,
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
                segments.add(next, key.len() + record.len());
                next += 1;
            }
        }
    }

    /// Counts an appended entry.
    pub fn add(&mut self, index: u64, bytes: usize) {
        self.open += bytes;
        if self.open >= SEGMENT_BYTES {
            self.closed.push_back((index, std::mem::take(&mut self.open)));
        }
    }

    /// Drops the segments that end at `index` or before.
    pub fn purge(&mut self, index: u64) {
        let purged = self.closed.partition_point(|(last, _)| *last <= index);
        self.closed.drain(..purged);
    }

    /// Drops the segments that reach `index`.
    pub fn truncate(&mut self, index: u64) {
        let retained = self.closed.partition_point(|(last, _)| *last < index);
        self.closed.truncate(retained);
    }

    fn bytes_after(&self, index: u64) -> usize {
        let later = self.closed.iter().rev().take_while(|(last, _)| *last > index);
        self.open + later.map(|(_, bytes)| bytes).sum::<usize>()
    }

    fn excess(&self, limit: usize) -> Option<u64> {
        let mut bytes = self.open;
        self.closed.iter().rev().find_map(|(last, segment)| {
            bytes += segment;
            (bytes > limit).then_some(*last)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_segments_are_the_excess_until_they_are_purged() {
        let mut segments = Segments::default();
        for index in 1..=9 {
            segments.add(index, SEGMENT_BYTES / 2);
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
