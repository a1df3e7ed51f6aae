//! A monotonic clock in Unix milliseconds, convertible to timer deadlines.

use throng_protocol::steady::FOLLOWED_MS;
use tokio::time::{Duration, Instant};

/// What tells an edge the time.
#[derive(Debug, Clone, Copy)]
pub enum TimeSource {
    /// A clock in Unix milliseconds, which may be set while the edge runs, as that of a machine: by its operator, by a time
    /// server, or after the machine was asleep.
    Clock(fn() -> u64),
    /// It is so many Unix milliseconds now, and from here on time only passes.
    From(u64),
}

/// A clock as it was when it was last looked at, moved on by one that only goes forward: what began by it does not end because
/// the clock was set.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clock {
    source: TimeSource,
    unix_ms: u64,
    at: Instant,
}

impl Clock {
    /// What it says now is the time.
    pub fn start(source: TimeSource) -> Self {
        let unix_ms = match source {
            TimeSource::Clock(now_ms) => now_ms(),
            TimeSource::From(unix_ms) => unix_ms,
        };
        Self {
            source,
            unix_ms,
            at: Instant::now(),
        }
    }

    /// A clock for what begins now, by which the time is right although it was set since this one began.
    pub fn again(&self) -> Self {
        match self.source {
            TimeSource::Clock(_) => Self::start(self.source),
            TimeSource::From(_) => *self,
        }
    }

    /// The same moment by a clock that is ahead of the source by so much, for a time that was reckoned by this one. What little clocks
    /// differ by is left as it is.
    pub fn by_other(&self, ahead_ms: i64, unix_ms: u64) -> u64 {
        let (said, is) = (
            self.now_ms(),
            self.again().now_ms().saturating_add_signed(ahead_ms),
        );
        match said.abs_diff(is) <= FOLLOWED_MS {
            true => unix_ms,
            false => unix_ms.saturating_add(is).saturating_sub(said),
        }
    }

    pub fn now_ms(&self) -> u64 {
        let passed = u64::try_from(self.at.elapsed().as_millis()).unwrap_or(u64::MAX);
        self.unix_ms.saturating_add(passed)
    }

    /// The moment of a time; a time far ahead is capped at a day, and asked for again then.
    pub fn instant(&self, unix_ms: u64) -> Instant {
        const DAY: Duration = Duration::from_secs(24 * 3_600);
        let wait = Duration::from_millis(unix_ms.saturating_sub(self.now_ms()));
        Instant::now() + wait.min(DAY)
    }
}
