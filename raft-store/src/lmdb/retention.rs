//! Decides whether log entries stay in the WAL, or a checkpoint copies them into LMDB.
//!
//! A busy shard purges its entries within seconds, so it is cheaper to keep them in the WAL and the memtable until then. The entries of
//! quiet shards and those that a lagging member needs live for up to an hour. They are copied, because each would pin a WAL file.

use std::time::{Duration, Instant};

use throng_protocol::model::ClusterVersion;

/// The first format whose WAL can retain entries.
pub(super) const RETAINING_FORMAT: ClusterVersion = ClusterVersion::V5;

/// The size of a WAL file at which the entries that remain in the other one are copied, so that it can be reused. It exceeds the log
/// of three shards between their snapshots. The memtable holds up to twice as much.
const FILE_BYTES: usize = 48 * 1024 * 1024;

/// A smaller map retains nothing, because a restart must copy the retained entries into it.
const MAP_BYTES_MIN: usize = 8 * FILE_BYTES;

/// A store is busy for one period after it has written this much within one: about 1,500 short messages.
const BUSY_BYTES: usize = 512 * 1024;
const BUSY_PERIOD: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Retention {
    pub file_bytes: usize,
    /// For tests: entries are retained at any rate of writes.
    pub is_forced: bool,
    /// The bytes written since an instant.
    written: (usize, Instant),
    busy_until: Instant,
}

impl Default for Retention {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            file_bytes: FILE_BYTES,
            is_forced: false,
            written: (0, now),
            busy_until: now,
        }
    }
}

impl Retention {
    pub fn on_write(&mut self, bytes: usize) {
        self.written.0 += bytes;
        if self.written.0 >= BUSY_BYTES {
            let now = Instant::now();
            let (_, since) = std::mem::replace(&mut self.written, (0, now));
            if now - since <= BUSY_PERIOD {
                self.busy_until = now + BUSY_PERIOD;
            }
        }
    }

    pub fn is_busy(&self, map_bytes: usize) -> bool {
        self.is_forced || map_bytes >= MAP_BYTES_MIN && Instant::now() < self.busy_until
    }
}
