//! Admission of incoming snapshots: a node receives one at a time, and shards take turns in the order of their first request.

use std::collections::VecDeque;

use throng_protocol::ids::ShardId;
use tokio::time::Instant;

use crate::limits::SNAPSHOT_QUEUE_EXPIRY;

/// A slot for one transfer `T`, with a FIFO queue.
#[derive(Debug)]
pub(super) struct Slot<T> {
    pub current: Option<T>,
    /// The waiting shards with the time of their last request; at most one entry for each shard of the node.
    waiting: VecDeque<(ShardId, Instant)>,
}

impl<T> Slot<T> {
    pub fn new() -> Self {
        Self {
            current: None,
            waiting: VecDeque::new(),
        }
    }

    /// Whether the shard may fill the slot now. If not, it is queued for as long as it repeats the request.
    pub fn request(&mut self, shard: ShardId, now: Instant) -> bool {
        self.waiting.retain(|(_, at)| now - *at < SNAPSHOT_QUEUE_EXPIRY);
        match self.waiting.iter_mut().find(|(waiting, _)| *waiting == shard) {
            Some((_, at)) => *at = now,
            None => self.waiting.push_back((shard, now)),
        }
        let is_next = self.waiting.front().is_some_and(|(first, _)| *first == shard);
        let is_admitted = is_next && self.current.is_none();
        if is_admitted {
            self.waiting.pop_front();
        }
        is_admitted
    }

    /// The number of waiting shards.
    pub fn waiting(&self, now: Instant) -> usize {
        let live = self
            .waiting
            .iter()
            .filter(|(_, at)| now - *at < SNAPSHOT_QUEUE_EXPIRY);
        live.count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_take_turns_and_one_that_retries_goes_last() {
        let (mut slot, now) = (Slot::new(), Instant::now());
        assert!(slot.request(ShardId(1), now));
        slot.current = Some(());
        assert!(!slot.request(ShardId(3), now) && !slot.request(ShardId(2), now));
        slot.current = None;
        let mut round = || [1, 2, 3].map(|shard| slot.request(ShardId(shard), now));
        assert_eq!(round(), [false, false, true]);
        assert_eq!(round(), [false, true, false]);
        assert!(round()[0]);
    }

    #[test]
    fn a_shard_that_stops_requesting_loses_its_place() {
        let (mut slot, now) = (Slot::new(), Instant::now());
        slot.current = Some(());
        assert!(!slot.request(ShardId(1), now));
        slot.current = None;
        assert!(!slot.request(ShardId(2), now + SNAPSHOT_QUEUE_EXPIRY / 2));
        assert_eq!(slot.waiting(now + SNAPSHOT_QUEUE_EXPIRY), 1);
        assert!(slot.request(ShardId(2), now + SNAPSHOT_QUEUE_EXPIRY));
    }
}
