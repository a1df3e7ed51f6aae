//! The wall clock as a trait, so that tests and the simulation control the time that a node puts into proposals.

use std::fmt;
use std::sync::Arc;

/// Tells the time.
pub trait Clock: fmt::Debug + Send + Sync + 'static {
    /// Unix milliseconds.
    fn now_ms(&self) -> u64;
}

/// A clock that several parts of a node share.
pub type SharedClock = Arc<dyn Clock>;

/// The machine's clock, without its leaps.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now_ms(&self) -> u64 {
        throng_transport::clock::now_ms()
    }
}
