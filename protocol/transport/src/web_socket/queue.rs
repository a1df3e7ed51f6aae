//! The priority queue of outgoing frames: catch-up traffic is sent only when nothing else is waiting.

use std::collections::VecDeque;

use bytes::Bytes;

/// Queued bytes per priority at which writers block: the same as the QUIC send window.
const WAITING_BYTES_MAX: usize = 256 * 1_024;

/// The target size of a write, which bounds how much catch-up traffic precedes a new live message.
const BATCH_BYTES: usize = 16 * 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// Replies, live messages and signals.
    First,
    /// Catch-up traffic.
    Later,
}

#[derive(Debug, Default)]
struct Waiting {
    frames: VecDeque<Bytes>,
    bytes: usize,
}

/// The outgoing frames of one client.
#[derive(Debug, Default)]
pub(super) struct Queue {
    first: Waiting,
    later: Waiting,
}

impl Queue {
    fn side(&mut self, side: Side) -> &mut Waiting {
        match side {
            Side::First => &mut self.first,
            Side::Later => &mut self.later,
        }
    }

    /// Whether the queue of this priority accepts another write.
    pub fn has_room(&mut self, side: Side) -> bool {
        self.side(side).bytes < WAITING_BYTES_MAX
    }

    pub fn push(&mut self, side: Side, frame: Bytes) {
        let waiting = self.side(side);
        waiting.bytes += frame.len();
        waiting.frames.push_back(frame);
    }

    /// Takes the next batch, all of one priority; empty if nothing is queued.
    pub fn next(&mut self) -> Vec<Bytes> {
        let side = match self.first.frames.is_empty() {
            true => &mut self.later,
            false => &mut self.first,
        };
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some(frame) = side.frames.pop_front()
        {
            bytes += frame.len();
            batch.push(frame);
        }
        side.bytes -= bytes;
        batch
    }

    pub fn is_empty(&self) -> bool {
        self.first.frames.is_empty() && self.later.frames.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn live_frames_overtake_catch_up_traffic() {
        let mut queue = Queue::default();
        let frame = |byte: u8| Bytes::from(vec![byte; 10_000]);
        for _ in 0..40 {
            if queue.has_room(Side::Later) {
                queue.push(Side::Later, frame(1));
            }
        }
        assert_eq!(queue.next(), [frame(1), frame(1)], "so much at once");
        queue.push(Side::First, frame(2));
        assert_eq!(queue.next(), [frame(2)]);
        let left = std::iter::from_fn(|| Some(queue.next().len()).filter(|count| *count > 0));
        assert_eq!(left.sum::<usize>(), 27 - 2, "and no more than fit wait");
        assert!(queue.is_empty());
    }
}
