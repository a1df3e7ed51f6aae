//! The state that the sessions of one worker thread share.

use std::sync::atomic::{AtomicU64, Ordering};

use prometheus_client::metrics::gauge::Gauge;
use throng_fanout::WorkerNumber;

use super::rounds::Rounds;

/// What the clients of a worker share.
#[derive(Debug)]
pub(crate) struct Worker {
    /// Which one of the edge's.
    pub number: WorkerNumber,
    /// Serves what is delivered to them.
    pub rounds: Rounds,
    /// How many they are.
    pub connections: Gauge,
    /// What they were sent.
    pub delivered: Delivered,
}

impl Worker {
    /// One worker of `count`.
    pub fn new(number: WorkerNumber, count: usize, connections: Gauge) -> Self {
        Self {
            number,
            rounds: Rounds::new(number, count == 1),
            connections,
            delivered: Delivered::default(),
        }
    }
}

/// What a worker has written to live lanes. Counted by each for itself, and added up when somebody asks:
/// a delivery touches nothing that other threads write to as often.
#[derive(Debug, Default)]
pub(crate) struct Delivered {
    pub frames: AtomicU64,
    pub bytes: AtomicU64,
}

impl Delivered {
    pub fn add(&self, frames: usize, bytes: u64) {
        self.frames.fetch_add(frames as u64, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }
}
