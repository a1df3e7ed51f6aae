//! The edge's overload flag: set while delivery rounds are late.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::limits::OVERLOAD_HOLD_MS;

/// Shared by all workers and channels of an edge.
#[derive(Debug, Default)]
pub(crate) struct Overload {
    until_ms: AtomicU64,
}

impl Overload {
    /// A round is late now.
    pub fn report(&self, now_ms: u64) {
        self.until_ms
            .fetch_max(now_ms.saturating_add(OVERLOAD_HOLD_MS), Ordering::Relaxed);
    }

    /// Whether a round was late within the last [`OVERLOAD_HOLD_MS`].
    pub fn is_set(&self, now_ms: u64) -> bool {
        now_ms < self.until_ms.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overload_ends_when_no_round_is_late_any_more() {
        let overload = Overload::default();
        assert!(!overload.is_set(0));
        overload.report(5_000);
        overload.report(4_000);
        assert!(overload.is_set(5_000 + OVERLOAD_HOLD_MS - 1));
        assert!(!overload.is_set(5_000 + OVERLOAD_HOLD_MS));
    }
}
