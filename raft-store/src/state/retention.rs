//! Retains the Raft log while a snapshot is being sent.
//!
//! The receiver continues with the entries after the snapshot. If those are purged during the transfer, it needs another snapshot, and
//! under steady writes it never catches up. openraft purges only after it has built a snapshot, so building is deferred instead.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Snapshots that are deferred in a row, so that a receiver that never finishes cannot make the log grow without bound.
const DEFERRALS_MAX: u32 = 100;

/// Retains a shard's log until it is dropped.
#[derive(Debug)]
pub struct LogHold {
    _shared: Arc<()>,
}

#[derive(Debug, Default)]
pub(crate) struct LogRetention {
    /// Shared with each [`LogHold`].
    holds: Arc<()>,
    deferrals: AtomicU32,
}

impl LogRetention {
    pub fn hold(&self) -> LogHold {
        LogHold {
            _shared: Arc::clone(&self.holds),
        }
    }

    /// Whether to defer the snapshot that is due.
    pub fn defers_snapshot(&self) -> bool {
        let defers = Arc::strong_count(&self.holds) > 1
            && self.deferrals.fetch_add(1, Ordering::Relaxed) < DEFERRALS_MAX;
        if !defers {
            self.deferrals.store(0, Ordering::Relaxed);
        }
        defers
    }
}
