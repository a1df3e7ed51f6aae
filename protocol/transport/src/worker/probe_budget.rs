//! A retry budget for the loss probes of all connections of a worker.
//!
//! The ACKs of a message to tens of thousands of clients return in a burst. If they queue anywhere for longer than a probe timeout, every
//! connection sends two probes, which elicit further ACKs and lengthen that queue: congestion collapse, which no single connection's
//! window prevents. Beyond a rate that covers real loss, expired timers are therefore postponed, and most are cancelled by their ACK.
//!
//! quinn reports only a connection's next deadline, so timers are classified by their length. Times are in ticks of a millisecond.

use throng_protocol::rate::{Bucket, Rate};

/// The expirations that run on time: 2 % loss at a worker's full rate of deliveries.
const BUDGET: Rate = Rate {
    per_second: 1_000,
    burst: 1_000,
};

/// Shorter timers are ACK delays and pacing, which are never postponed. A probe timeout includes the client's longer ACK delay.
const LONG_TIMER: u64 = 50;

/// The time after which a postponed timer asks again.
const RETRY_AFTER: u64 = 250;

/// The most by which a timer is postponed. It bounds the added delay of a lost packet, and of an idle timeout.
const POSTPONED_MAX: u64 = 2_000;

#[derive(Debug, Default)]
pub(super) struct ProbeBudget {
    bucket: Bucket,
    /// By connection key, the latest tick at which its timer must run.
    latest: Vec<u64>,
}

impl ProbeBudget {
    /// Records a connection's new deadline.
    pub fn on_set(&mut self, key: usize, now: u64, deadline: u64) {
        if key >= self.latest.len() {
            self.latest.resize(key + 1, 0);
        }
        let is_long = deadline >= now + LONG_TIMER;
        self.latest[key] = if is_long { deadline + POSTPONED_MAX } else { 0 };
    }

    /// The new deadline of an expired timer; `None` if it runs now.
    pub fn postpone(&mut self, key: usize, now: u64) -> Option<u64> {
        let latest = *self.latest.get(key)?;
        (now < latest && !self.bucket.take(BUDGET, now)).then(|| latest.min(now + RETRY_AFTER))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_storm_of_long_timers_is_postponed_within_a_bound_and_ack_timers_are_not() {
        let (mut budget, storm) = (ProbeBudget::default(), 10 * BUDGET.burst as usize);
        (0..storm).for_each(|key| budget.on_set(key, 0, 200));
        let mut on_time = |now| {
            (0..storm)
                .filter(|key| budget.postpone(*key, now).is_none())
                .count()
        };
        assert_eq!(on_time(200), BUDGET.burst as usize);
        assert_eq!(on_time(200 + POSTPONED_MAX), storm);
        (0..storm).for_each(|key| budget.on_set(key, 3_000, 3_200));
        budget.on_set(storm, 3_175, 3_200);
        let deadlines: Vec<_> = (0..=storm).map(|key| budget.postpone(key, 3_200)).collect();
        assert_eq!(deadlines[storm - 1..], [Some(3_200 + RETRY_AFTER), None]);
    }
}
