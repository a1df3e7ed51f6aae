//! Decides whether log entries stay in the WAL, or a checkpoint copies them into LMDB.
//!
//! A busy shard purges its entries within seconds, so it is cheaper to keep them in the WAL and the memtable until then. The entries of
//! quiet shards and those that a lagging member needs live for up to an hour. They are copied, because each would pin a WAL file.

use std::time::{Duration, Instant};

use throng_protocol::model::ClusterVersion;

use crate::wal::TRIM_INTERVAL;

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

/// The time that a shard gets to start its flush after the busy period, and then to purge the entries whose state it has flushed.
const PURGE_DELAY: Duration = Duration::from_millis(500);

/// How long after the busy period flushes can extend the retention.
const FLUSHES_DELAY_MAX: Duration = Duration::from_secs(3);

/// The WAL files are trimmed when a store has not been busy for this long. Extending them again doubles the bytes written, so a store with
/// recurring bursts does that only once per [`TRIM_INTERVAL`].
const CALM_PERIOD: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Retention {
    pub file_bytes: usize,
    /// For tests: entries are retained at any rate of writes.
    pub is_forced: bool,
    /// The bytes written since an instant.
    written: (usize, Instant),
    busy_until: Instant,
    /// The end of the retention, which includes the wait for the shards' last purges. At most [`FLUSHES_DELAY_MAX`] after `busy_until`.
    purging_until: Instant,
    /// The WAL files that are to be trimmed after the current burst.
    untrimmed: u8,
    /// A burst before this instant is not followed by a trim.
    next_trim: Instant,
}

impl Default for Retention {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            file_bytes: FILE_BYTES,
            is_forced: false,
            written: (0, now),
            busy_until: now,
            purging_until: now,
            untrimmed: 0,
            next_trim: now,
        }
    }
}

impl Retention {
    pub fn on_write(&mut self, bytes: usize) {
        self.written.0 += bytes;
        if self.written.0 >= BUSY_BYTES {
            let now = Instant::now();
            let (_, since) = std::mem::replace(&mut self.written, (0, now));
            if now - since <= BUSY_PERIOD || bytes >= BUSY_BYTES {
                self.on_burst(now);
            }
        }
    }

    fn on_burst(&mut self, now: Instant) {
        self.busy_until = now + BUSY_PERIOD;
        self.purging_until = self.busy_until + PURGE_DELAY;
        if self.awaits_trim() || now >= self.next_trim {
            self.untrimmed = 2;
        }
    }

    /// A checkpoint has flushed state, and retained entries. The flushes after a burst can outlast [`BUSY_PERIOD`], and only then can
    /// the shards purge the entries that the next checkpoint would copy.
    pub fn on_flush(&mut self, now: Instant) {
        let latest = self.busy_until + FLUSHES_DELAY_MAX;
        self.purging_until = (now + PURGE_DELAY).clamp(self.purging_until, latest);
    }

    /// Whether checkpoints must go on without writes, so that the files are rotated and trimmed.
    pub fn awaits_trim(&self) -> bool {
        self.untrimmed > 0
    }

    /// Whether the file that is reused now must be trimmed.
    pub fn take_trim(&mut self, now: Instant) -> bool {
        let is_due = self.awaits_trim() && now >= self.busy_until + CALM_PERIOD;
        if is_due {
            self.untrimmed -= 1;
            self.next_trim = now + TRIM_INTERVAL;
        }
        is_due
    }

    pub fn is_busy(&self, map_bytes: usize, now: Instant) -> bool {
        self.is_forced || map_bytes >= MAP_BYTES_MIN && now < self.purging_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_flush_after_a_burst_extends_the_retention_but_not_for_ever() {
        let mut retention = Retention::default();
        let start = Instant::now();
        let at = |millis: u64| start + Duration::from_millis(millis);
        retention.on_burst(at(0));
        assert!(!retention.is_busy(usize::MAX, at(1_500)));
        let mut is_busy_after_flush = |flushed: u64, later: u64| {
            retention.on_flush(at(flushed));
            retention.is_busy(usize::MAX, at(later))
        };
        assert!(is_busy_after_flush(1_500, 1_900));
        assert!(!is_busy_after_flush(1_500, 2_000));
        assert!(!is_busy_after_flush(3_900, 4_000));
    }

    #[test]
    fn both_files_are_trimmed_after_a_burst_but_not_after_each_of_a_series() {
        let mut retention = Retention::default();
        let start = Instant::now();
        let mut trims_after = |burst: u64| {
            let at = |seconds: u64| start + Duration::from_secs(burst + seconds);
            retention.on_burst(at(0));
            Vec::from_iter((0..9).filter(|seconds| retention.take_trim(at(*seconds))))
        };
        assert_eq!(trims_after(0), [2, 3]);
        assert_eq!(trims_after(30), [0; 0]);
        assert_eq!(trims_after(700), [2, 3]);
    }
}
