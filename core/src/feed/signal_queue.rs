//! The bounded queue of signals for one lane to an edge.
//!
//! On a feed lane a signal is ordered after the entries that were pending when it arrived, and before later ones. It therefore
//! delays no entry, and a steady stream of entries cannot starve it. Expired signals are dropped. A full queue drops its oldest
//! low-priority signal, or else its oldest.

use std::collections::VecDeque;

use throng_protocol::cluster::FeedSignal;
use tokio::time::Instant;

use crate::limits::{SIGNAL_QUEUE_TTL, SIGNALS_PER_LANE_MAX};

#[derive(Debug, Clone)]
pub(crate) struct QueuedSignal<T> {
    /// The recipients at the lane's edge: channels or users.
    pub recipients: T,
    pub signal: FeedSignal,
    /// When it was first queued; it expires [`SIGNAL_QUEUE_TTL`] later.
    pub queued_at: Instant,
}

/// A FIFO of at most [`SIGNALS_PER_LANE_MAX`] signals.
#[derive(Debug)]
pub(crate) struct SignalQueue<T> {
    /// The queued signals, each with the number of channel wake-ups that must be dequeued before it.
    waiting: VecDeque<(u64, QueuedSignal<T>)>,
}

impl<T> Default for SignalQueue<T> {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
        }
    }
}

impl<T> SignalQueue<T> {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Queues a signal behind the first `behind` channel wake-ups. Returns the number of signals dropped to make room.
    pub fn push(&mut self, behind: u64, signal: QueuedSignal<T>) -> u64 {
        let mut dropped = 0;
        while self.waiting.len() >= SIGNALS_PER_LANE_MAX {
            let low = self.waiting.iter().position(|(_, old)| old.signal.content.low);
            self.waiting.remove(low.unwrap_or(0));
            dropped += 1;
        }
        self.waiting.push_back((behind, signal));
        dropped
    }

    /// Removes all signals, the oldest first.
    pub fn drain(&mut self) -> impl Iterator<Item = QueuedSignal<T>> {
        self.waiting.drain(..).map(|(_, signal)| signal)
    }

    /// Dequeues the next signal if the wake-ups ahead of it are among the first `dequeued`. Also returns the number of expired signals
    /// dropped.
    pub fn dequeue(&mut self, dequeued: u64, now: Instant) -> (Option<QueuedSignal<T>>, u64) {
        let mut expired = 0;
        while let Some((behind, signal)) = self.waiting.front() {
            if now.duration_since(signal.queued_at) > SIGNAL_QUEUE_TTL {
                self.waiting.pop_front();
                expired += 1;
            } else if *behind > dequeued {
                break;
            } else {
                return (self.waiting.pop_front().map(|(_, signal)| signal), expired);
            }
        }
        (None, expired)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use throng_protocol::cluster::SignalContent;
    use throng_protocol::ids::{UserId, UserNumber};

    use super::*;

    fn signal(id: u64, low: bool, since: Instant) -> QueuedSignal<()> {
        QueuedSignal {
            recipients: (),
            signal: FeedSignal {
                id,
                to_group: false,
                sender: UserId::new("ann").unwrap(),
                sender_number: UserNumber(1),
                sent_ms: 0,
                fenced: 0,
                content: SignalContent {
                    users: Vec::new(),
                    content_type: String::new(),
                    low,
                    body: Bytes::new(),
                },
            },
            queued_at: since,
        }
    }

    fn ids(signals: &mut SignalQueue<()>, taken: u64, now: Instant) -> Vec<u64> {
        std::iter::from_fn(|| signals.dequeue(taken, now).0)
            .map(|waiting| waiting.signal.id)
            .collect()
    }

    #[test]
    fn a_signal_is_ordered_after_earlier_wake_ups_and_before_later_ones() {
        let (mut signals, now) = (SignalQueue::default(), Instant::now());
        signals.push(2, signal(1, false, now));
        signals.push(3, signal(2, false, now));
        assert!(ids(&mut signals, 1, now).is_empty());
        assert_eq!(ids(&mut signals, 2, now), [1]);
        assert_eq!(ids(&mut signals, 3, now), [2]);
        assert!(signals.is_empty());
    }

    #[test]
    fn a_full_lane_drops_the_oldest_of_low_priority_and_then_the_oldest() {
        let (mut signals, now) = (SignalQueue::default(), Instant::now());
        for id in 0..SIGNALS_PER_LANE_MAX as u64 {
            assert_eq!(signals.push(0, signal(id, id == 5, now)), 0);
        }
        assert_eq!(signals.push(0, signal(9_998, false, now)), 1);
        assert_eq!(signals.push(0, signal(9_999, false, now)), 1);
        let left = ids(&mut signals, 0, now);
        assert_eq!((left.len(), left[0]), (SIGNALS_PER_LANE_MAX, 1));
        assert!(!left.contains(&5) && left.ends_with(&[9_998, 9_999]));
    }

    #[test]
    fn a_signal_that_has_waited_too_long_is_dropped() {
        let mut signals = SignalQueue::default();
        let now = Instant::now();
        signals.push(0, signal(1, false, now));
        let later = now + SIGNAL_QUEUE_TTL + std::time::Duration::from_millis(1);
        signals.push(0, signal(2, false, later));
        let (next, dropped) = signals.dequeue(0, later);
        assert_eq!((next.unwrap().signal.id, dropped), (2, 1));
    }
}
