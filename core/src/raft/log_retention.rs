//! Log retention for lagging members: every replica keeps the entries that any member of its group still needs, so that a restart
//! costs no snapshot, whichever replica leads afterwards.
//!
//! The leader knows the *replicated index*, up to which all members have the log, and announces it in its node heartbeats. Entries
//! after it are exempt from the limits by count and size, up to a larger byte limit. Unlike a [log hold](super::log_hold), retention
//! never delays their expiry by age, so deleted text leaves the log on time.

use std::collections::BTreeMap;

use throng_raft_store::StoreSpace;
use tokio::time::Instant;

use crate::limits::{
    LOG_DRAIN_BYTES_PER_SECOND, LOG_FREE_SPACE_DIVISOR, LOG_RETENTION_CHECK_INTERVAL, LOG_STORE_DIVISOR,
};
use crate::settings::StorageSettings;

/// A leader's view of replication.
#[derive(Debug, Default)]
pub(super) struct Replication {
    pub last_log: u64,
    pub applied: u64,
    pub purged: u64,
    /// Whether an entry of the current term has been purged.
    pub is_term_purged: bool,
    /// The last stored index of each member, or `None` if it has not responded in this term; empty unless this replica leads.
    pub matched: BTreeMap<u64, Option<u64>>,
}

impl Replication {
    /// The index up to which the log is stored by every member that can still catch up from it; `None` unless this replica leads.
    pub fn replicated(&self) -> Option<u64> {
        let needed_after = |matched: &Option<u64>| match *matched {
            Some(index) => (index >= self.purged).then_some(index),
            // It may need any entry, and certainly lacks those of this term.
            None => (!self.is_term_purged).then_some(0),
        };
        self.matched.values().filter_map(needed_after).min()
    }
}

/// The byte limits of a shard's log. Settings at their defaults adapt to the store; changed ones are exact.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogLimits {
    /// While no member lags.
    pub normal: u64,
    /// For the entries that a lagging member needs; `None` if they are not retained.
    pub lagging: Option<u64>,
    /// For a log hold.
    pub held: u64,
}

impl LogLimits {
    /// `space` is `None` for a store that has no file.
    pub fn new(storage: &StorageSettings, space: Option<StoreSpace>) -> Self {
        let default = StorageSettings::default();
        let affordable = space.map_or(u64::MAX, |space| space.free / LOG_FREE_SPACE_DIVISOR);
        let grown = space.map_or(0, |space| (space.used + space.segments) / LOG_STORE_DIVISOR);
        let held = match storage.log_hold_max_bytes == default.log_hold_max_bytes {
            true => storage.log_hold_max_bytes.max(grown.min(affordable)),
            false => storage.log_hold_max_bytes,
        };
        let lagging = match storage.log_max_bytes == default.log_max_bytes {
            true => held,
            false => storage.log_max_bytes,
        };
        Self {
            normal: storage.log_max_bytes,
            lagging: (storage.log_keep >= default.log_keep).then_some(lagging.min(affordable)),
            held,
        }
    }
}

/// The size of the log after the last purge. It shrinks at a limited rate, because a purge of gigabytes would stall the store's checkpoints.
#[derive(Debug)]
pub(super) struct Backlog {
    bytes: u64,
    updated: Instant,
}

impl Backlog {
    pub fn new(now: Instant) -> Self {
        Self {
            bytes: 0,
            updated: now,
        }
    }

    /// The size below which the log may not shrink now; `None` if all of it can be purged at once.
    pub fn floor(&self, now: Instant) -> Option<u64> {
        let millis = (now - self.updated)
            .min(2 * LOG_RETENTION_CHECK_INTERVAL)
            .as_millis() as u64;
        let drained = millis * LOG_DRAIN_BYTES_PER_SECOND / 1_000;
        Some(self.bytes.saturating_sub(drained)).filter(|bytes| *bytes > LOG_DRAIN_BYTES_PER_SECOND)
    }

    pub fn set(&mut self, bytes: u64, now: Instant) {
        (self.bytes, self.updated) = (bytes, now);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const GIB: u64 = 1 << 30;

    fn limits(used: u64, free: u64, change: impl FnOnce(&mut StorageSettings)) -> (Option<u64>, u64) {
        let mut storage = StorageSettings::default();
        change(&mut storage);
        let space = StoreSpace {
            used: used / 4,
            segments: used - used / 4,
            free,
            map: u64::MAX,
        };
        let limits = LogLimits::new(&storage, Some(space));
        (limits.lagging, limits.held)
    }

    #[test]
    fn a_member_counts_until_it_is_removed_or_needs_a_snapshot() {
        let replicated = |matched: &[Option<u64>], is_term_purged| {
            let replication = Replication {
                last_log: 900,
                applied: 900,
                purged: 100,
                is_term_purged,
                matched: (1..).zip(matched.iter().copied()).collect(),
            };
            replication.replicated()
        };
        assert_eq!(replicated(&[Some(900), Some(800), Some(100)], true), Some(100));
        assert_eq!(replicated(&[Some(900), Some(800), Some(99)], true), Some(800));
        assert_eq!(replicated(&[Some(900), Some(800), None], false), Some(0));
        assert_eq!(replicated(&[Some(900), Some(800), None], true), Some(800));
        assert_eq!(replicated(&[], false), None);
    }

    #[test]
    fn default_limits_grow_with_the_store_and_yield_to_a_full_disk() {
        assert_eq!(limits(GIB, 900 * GIB, |_| {}), (Some(GIB), GIB));
        assert_eq!(limits(500 * GIB, 900 * GIB, |_| {}), (Some(50 * GIB), 50 * GIB));
        assert_eq!(limits(500 * GIB, 8 * GIB, |_| {}), (Some(2 * GIB), 2 * GIB));
        assert_eq!(limits(500 * GIB, 400, |_| {}), (Some(100), GIB));
    }

    #[test]
    fn changed_settings_are_exact() {
        let large = |change: fn(&mut StorageSettings)| limits(500 * GIB, 900 * GIB, change);
        assert_eq!(large(|set| set.log_max_bytes = GIB), (Some(GIB), 50 * GIB));
        assert_eq!(
            large(|set| set.log_hold_max_bytes = 2 * GIB),
            (Some(2 * GIB), 2 * GIB)
        );
        assert_eq!(large(|set| set.log_keep -= 1).0, None);
        assert_eq!(large(|set| set.log_keep += 1).0, Some(50 * GIB));
    }

    #[test]
    fn a_backlog_that_is_no_longer_needed_drains_gradually() {
        let start = Instant::now();
        let mut backlog = Backlog::new(start);
        let at = |seconds| start + Duration::from_secs(seconds);
        backlog.set(GIB, at(10));
        let floors = [10, 11, 3_600].map(|seconds| backlog.floor(at(seconds)));
        assert_eq!(
            floors,
            [0, 1, 2].map(|steps| Some(GIB - steps * LOG_DRAIN_BYTES_PER_SECOND))
        );
        backlog.set(LOG_DRAIN_BYTES_PER_SECOND, at(10));
        assert_eq!(backlog.floor(at(10)), None);
    }
}
