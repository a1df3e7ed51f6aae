//! A virtual queue of refused requests, which spreads their retries over the time that the backlog needs.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::Instant;

/// Retries are invited at this multiple of the throughput, so that an underestimate does not leave the resource idle.
const OVERBOOKING: f64 = 3.0;

/// The delay without a backlog.
const DELAY_MIN: Duration = Duration::from_millis(200);

/// The longest delay. It leaves an SDK a dozen attempts, and bounds the effect of senders that never return or return at once.
const DELAY_MAX: Duration = Duration::from_secs(10);

/// Chooses the retry delays of one queue's refusals. A `rate` is the queue's throughput in cost units per second.
#[derive(Debug, Default)]
pub struct RetryPacer {
    /// The cost of the refused requests that were not due yet, at the time of the last refusal.
    last: Option<(f64, Instant)>,
    /// The seed of the next jitter, if it is to be reproducible.
    seed: Option<u64>,
}

impl RetryPacer {
    /// A pacer whose jitter is the same in every run.
    #[doc(hidden)]
    pub fn seeded(seed: u64) -> Self {
        Self {
            last: None,
            seed: Some(seed),
        }
    }

    /// Adds a request to the backlog, and returns its delay, with jitter.
    pub fn refuse(&mut self, cost: usize, rate: f64, now: Instant) -> Duration {
        let drain = drain_rate(rate);
        let max = (DELAY_MAX - DELAY_MIN).as_secs_f64() * drain;
        let backlog = (self.backlog(rate, now) + cost as f64).min(max);
        self.last = Some((backlog, now));
        let delay = DELAY_MIN + Duration::from_secs_f64(backlog / drain);
        let jitter = match &mut self.seed {
            Some(seed) => {
                *seed = seed.wrapping_add(1);
                StdRng::seed_from_u64(*seed).random_range(0.5..1.0)
            }
            None => rand::rng().random_range(0.5..1.0),
        };
        delay.mul_f64(jitter)
    }

    pub(super) fn backlog(&self, rate: f64, now: Instant) -> f64 {
        self.last.map_or(0.0, |(backlog, at)| {
            (backlog - (now - at).as_secs_f64() * drain_rate(rate)).max(0.0)
        })
    }
}

fn drain_rate(rate: f64) -> f64 {
    rate.max(1.0) * OVERBOOKING
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_follows_the_backlog_up_to_a_bound() {
        let (mut pacer, start) = (RetryPacer::default(), Instant::now());
        for (second, cost, delay_ms) in [
            (0, 0, 200),
            (0, 1_200, 4_200),
            (3, 0, 1_200),
            (3, 99_999, 10_000),
            (13, 0, 200),
        ] {
            let delay = pacer.refuse(cost, 100.0, start + Duration::from_secs(second));
            assert!(
                (delay_ms / 2..=delay_ms).contains(&delay.as_millis()),
                "{delay:?} at {second} s"
            );
        }
    }
}
