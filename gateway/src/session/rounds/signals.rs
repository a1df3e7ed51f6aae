//! A worker's queue of pending signals.

use std::collections::VecDeque;
use std::sync::Arc;

use throng_fanout::Signal;

use crate::limits::SIGNALS_PASSING_MAX;

/// A signal that has yet to reach some of the worker's sessions.
#[derive(Debug)]
pub(super) struct PendingSignal<T> {
    /// The remaining recipients.
    pub to: T,
    /// Its cost in the queue.
    pub room: usize,
    pub signal: Arc<Signal>,
}

/// A FIFO queue, bounded by the total cost of its signals.
#[derive(Debug)]
pub(super) struct Signals<T> {
    waiting: VecDeque<PendingSignal<T>>,
    room: usize,
}

impl<T> Default for Signals<T> {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            room: 0,
        }
    }
}

impl<T> Signals<T> {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Queues a signal. Returns how many were dropped to make room: the oldest, those of low priority first.
    pub fn push(&mut self, passing: PendingSignal<T>) -> u64 {
        let mut dropped = 0;
        while !self.is_empty() && self.room + passing.room > SIGNALS_PASSING_MAX {
            let low = self.waiting.iter().position(|waiting| waiting.signal.low);
            let oldest = self.waiting.remove(low.unwrap_or(0));
            self.room -= oldest.map_or(0, |oldest| oldest.room);
            dropped += 1;
        }
        self.room += passing.room;
        self.waiting.push_back(passing);
        dropped
    }

    pub fn pop(&mut self) -> Option<PendingSignal<T>> {
        let next = self.waiting.pop_front()?;
        self.room -= next.room;
        Some(next)
    }

    /// Returns a partly delivered signal to the front of the queue.
    pub fn put_back(&mut self, passing: PendingSignal<T>) {
        self.room += passing.room;
        self.waiting.push_front(passing);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn passing(id: u64, room: usize, low: bool) -> PendingSignal<u64> {
        let signal = Signal {
            is_aggregated: false,
            id,
            users: Vec::new(),
            low,
            fenced: 0,
            at_ms: 0,
            frame: Bytes::new(),
        };
        PendingSignal {
            to: id,
            room,
            signal: Arc::new(signal),
        }
    }

    #[test]
    fn a_full_queue_drops_low_priority_signals_first() {
        const HALF: usize = SIGNALS_PASSING_MAX / 2;
        let mut signals = Signals::default();
        assert_eq!(signals.push(passing(1, HALF, false)), 0);
        assert_eq!(signals.push(passing(2, HALF, true)), 0);
        assert_eq!(signals.push(passing(3, HALF, false)), 1, "the second is dropped");
        let mut first = signals.pop().expect("there are two");
        assert_eq!(first.to, 1);
        first.room = 1;
        signals.put_back(first);
        assert_eq!(signals.push(passing(4, HALF - 1, false)), 0);
        assert_eq!(signals.push(passing(5, HALF, false)), 2, "room for all of it");
        let left: Vec<u64> = std::iter::from_fn(|| signals.pop()).map(|left| left.to).collect();
        assert_eq!((left, signals.room), (vec![4, 5], 0));
    }
}
