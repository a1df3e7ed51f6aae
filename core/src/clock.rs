//! The wall clock as a trait, so that tests and the simulation control the time that a node puts into proposals.

use std::fmt;
use std::sync::Arc;

/// A source of wall-clock time.
pub trait Clock: fmt::Debug + Send + Sync + 'static {
    /// The current time, in Unix milliseconds.
    fn now_ms(&self) -> u64;
}

pub type SharedClock = Arc<dyn Clock>;

/// The system clock, filtered against sudden steps.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now_ms(&self) -> u64 {
        throng_transport::clock::now_ms()
    }
}
