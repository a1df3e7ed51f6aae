//! Raft log compaction by age and by size, run by every replica for its own log.
//!
//! Compaction by number of entries alone would keep deleted text in a quiet shard's log for ever, and gigabytes of large messages in
//! a busy one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::ShardContext;
use crate::limits::{LOG_AGE_SAMPLES_MAX, LOG_DRAIN_BYTES_PER_SECOND, LOG_GROWTH_CHECK_INTERVALS};
use crate::shard::replica::Replica;

/// Compacts a replica's log until the replica stops.
pub(super) async fn run(context: Arc<ShardContext>, replica: Arc<Replica>) {
    let mut ages = LogAges::default();
    while replica.failure().is_none() {
        let max_age = Duration::from_secs(context.settings.borrow().storage.log_max_age_seconds);
        // A long log starts to drain early, so that its last expired entry is gone in time.
        let max_age = max_age - replica.handle().log_drain_time().min(max_age / 2);
        let expired = ages.advance(Instant::now(), replica.applied(), max_age);
        if let Err(reason) = replica.handle().compact_log(expired).await {
            tracing::debug!(shard = %replica.shard(), reason, "the log was not compacted");
        }
        let growth_max = context.settings.borrow().storage.log_max_bytes;
        let _ = timeout(context.retention_interval, growth(&replica, growth_max)).await;
    }
}

/// Waits until the log has grown by `bytes`, as it does within a second of an import. LMDB's file would never return the excess.
async fn growth(replica: &Replica, bytes: u64) {
    let (start, mut applied) = (replica.applied(), replica.watch_applied());
    let (shortest, longest) = LOG_GROWTH_CHECK_INTERVALS;
    let interval = Duration::from_secs(bytes / LOG_DRAIN_BYTES_PER_SECOND).clamp(shortest, longest);
    // An idle replica is not polled.
    while applied.changed().await.is_ok() {
        sleep(interval).await;
        if replica.handle().log_bytes_after(start) >= bytes {
            return;
        }
    }
    std::future::pending().await
}

/// Samples of the applied index, since log entries have no timestamp. Entries from before a restart age from that restart.
#[derive(Debug, Default)]
struct LogAges {
    /// When each index was first seen applied, oldest first.
    samples: VecDeque<(Instant, u64)>,
    /// The last index that has reached the age limit.
    expired: u64,
}

impl LogAges {
    /// Records the applied index; returns the last index that was applied at least `max_age` ago.
    fn advance(&mut self, now: Instant, applied: u64, max_age: Duration) -> u64 {
        let is_due =
            |(at, index): &(Instant, u64)| *index < applied && now - *at >= max_age / LOG_AGE_SAMPLES_MAX;
        if applied > self.expired && self.samples.back().is_none_or(is_due) {
            self.samples.push_back((now, applied));
        }
        while let Some(&(at, index)) = self.samples.front()
            && now - at >= max_age
        {
            self.expired = index;
            self.samples.pop_front();
        }
        self.expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[test]
    fn entries_expire_an_age_after_they_were_applied_also_in_a_quiet_shard() {
        let start = Instant::now();
        let mut ages = LogAges::default();
        let mut at = |seconds, applied| ages.advance(start + Duration::from_secs(seconds), applied, HOUR);
        assert_eq!([at(0, 5), at(100, 9), at(3_599, 9)], [0, 0, 0]);
        assert_eq!(
            [at(3_600, 9), at(3_699, 9), at(3_700, 9), at(9_000, 9)],
            [5, 5, 9, 9]
        );
    }

    #[test]
    fn a_long_age_limit_keeps_few_samples_and_a_lowered_one_applies_at_once() {
        let start = Instant::now();
        let mut ages = LogAges::default();
        let at = |tick: u64| start + Duration::from_secs(10 * tick);
        for tick in 1..=20_000 {
            ages.advance(at(tick), tick, 24 * HOUR);
            assert!(ages.samples.len() <= LOG_AGE_SAMPLES_MAX as usize + 1);
        }
        assert!(ages.advance(at(20_001), 20_001, Duration::from_secs(600)) > 19_900);
    }
}
