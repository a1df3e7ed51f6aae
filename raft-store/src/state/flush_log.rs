//! A record of a shard's recent flushes. From it the sealer learns where there is work, and which keys were written while it copied them.

use std::collections::VecDeque;
use std::sync::Arc;

use super::overlay::Records;

/// The bytes at which the record is abandoned, because the sealer is paused or slow.
const RECORDED_BYTES_MAX: usize = 64 * 1024 * 1024;

#[derive(Debug, Default)]
pub(crate) struct FlushLog {
    /// The batches with their numbers and sizes, oldest first; `None` unless every flush since [`Self::restart`] was recorded.
    batches: Option<VecDeque<(u64, usize, Arc<Records>)>>,
    bytes: usize,
    /// Whether the shard was opened again or discarded, so that only its successor may change the index or delete segments.
    pub is_retired: bool,
}

impl FlushLog {
    /// Records the flushes from now on.
    pub fn restart(&mut self) {
        (self.batches, self.bytes) = (Some(VecDeque::new()), 0);
    }

    pub fn stop(&mut self) {
        (self.batches, self.bytes) = (None, 0);
    }

    pub fn is_recording(&self) -> bool {
        self.batches.is_some()
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn push(&mut self, number: u64, bytes: usize, records: &Arc<Records>) {
        if self.bytes >= RECORDED_BYTES_MAX {
            self.stop();
        }
        if let Some(batches) = &mut self.batches {
            batches.push_back((number, bytes, Arc::clone(records)));
            self.bytes += bytes;
        }
    }

    /// Removes the oldest batch, if it is durable.
    pub fn pop(&mut self, durable: u64) -> Option<Arc<Records>> {
        let (_, bytes, records) = self
            .batches
            .as_mut()?
            .pop_front_if(|(number, ..)| *number <= durable)?;
        self.bytes -= bytes;
        Some(records)
    }

    /// The batches that were not removed; `None` if they are unknown, or the replica is retired.
    pub fn remaining(&self) -> Option<Vec<Arc<Records>>> {
        let batches = self.batches.as_ref().filter(|_| !self.is_retired)?;
        Some(batches.iter().map(|(.., records)| Arc::clone(records)).collect())
    }
}
