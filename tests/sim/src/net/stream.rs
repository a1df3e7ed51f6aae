//! One direction of a stream: the sender's flow control, and the receiver's reassembly of out-of-order pieces.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::wakers::Wakers;

/// A chunk of stream data, like a QUIC STREAM frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Piece {
    pub bytes: Bytes,
    /// The FIN flag.
    pub last: bool,
}

#[derive(Debug, Default)]
pub(super) struct Sending {
    /// The number of the next piece.
    pub pieces: u64,
    pub sent: u64,
    /// The receiver's flow-control limit, in total bytes.
    pub allowed: u64,
    pub finished: bool,
    pub reset: bool,
    /// The error code with which the receiver has stopped the stream.
    pub stopped: Option<u32>,
    /// The receiver has all data of the finished stream.
    pub complete: bool,
    /// The tasks that wait for credit.
    pub writers: Wakers,
    /// The tasks that wait for the stream to end.
    pub watchers: Wakers,
}

impl Sending {
    /// Creates the sending half with its initial credit.
    pub fn new(allowed: u64) -> Self {
        Self {
            allowed,
            ..Self::default()
        }
    }

    /// Whether unsent or lost pieces still need to be transmitted.
    pub fn wanted(&self) -> bool {
        !self.reset && self.stopped.is_none()
    }

    /// Whether the stream is in a terminal state.
    pub fn is_over(&self) -> bool {
        self.reset || self.complete || self.stopped.is_some()
    }
}

#[derive(Debug, Default)]
pub(super) struct Receiving {
    /// The number of the next expected piece.
    next: u64,
    early: BTreeMap<u64, Piece>,
    ready: VecDeque<Bytes>,
    /// All pieces have arrived.
    pub finished: bool,
    /// The error code with which the sender has reset the stream.
    pub reset: Option<u32>,
    /// The application has stopped reading.
    pub stopped: bool,
    /// The bytes that were read or discarded.
    pub taken: u64,
    /// The last flow-control limit sent to the sender, in total bytes.
    pub announced: u64,
    pub readers: Wakers,
}

impl Receiving {
    /// Creates the receiving half with the sender's initial credit.
    pub fn new(announced: u64) -> Self {
        Self {
            announced,
            ..Self::default()
        }
    }

    /// Inserts a piece, and ignores duplicates. Returns whether it completes the stream.
    pub fn arrive(&mut self, number: u64, piece: Piece) -> bool {
        let of_use = number >= self.next && !self.finished && self.reset.is_none();
        if !of_use {
            return false;
        }
        self.early.insert(number, piece);
        while let Some(piece) = self.early.remove(&self.next) {
            self.next += 1;
            if !piece.bytes.is_empty() {
                self.ready.push_back(piece.bytes);
            }
            self.finished |= piece.last;
        }
        self.finished
    }

    /// Reads up to `max` bytes.
    pub fn take(&mut self, max: usize) -> Option<Bytes> {
        let mut first = self.ready.pop_front()?;
        if first.len() > max {
            self.ready.push_front(first.split_off(max));
        }
        self.taken += first.len() as u64;
        Some(first)
    }

    /// Discards the readable bytes, and returns their number.
    pub fn discard(&mut self) -> u64 {
        let ready: usize = self.ready.drain(..).map(|bytes| bytes.len()).sum();
        self.taken += ready as u64;
        ready as u64
    }

    /// Whether no more data can be read, now or later.
    pub fn is_over(&self) -> bool {
        self.stopped || self.reset.is_some() || (self.finished && self.ready.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(text: &'static str, last: bool) -> Piece {
        Piece {
            bytes: Bytes::from_static(text.as_bytes()),
            last,
        }
    }

    #[test]
    fn reordered_and_duplicated_pieces_are_reassembled() {
        let mut stream = Receiving::new(100);
        assert!(!stream.arrive(2, piece("c", true)));
        assert_eq!(stream.take(9), None);
        assert!(!stream.arrive(0, piece("a", false)));
        assert!(!stream.arrive(0, piece("a", false)));
        assert!(stream.arrive(1, piece("bb", false)));
        assert!(!stream.arrive(2, piece("c", true)));
        let taken: Vec<Bytes> = std::iter::from_fn(|| stream.take(1)).collect();
        assert_eq!(taken.concat(), b"abbc");
        assert!(stream.is_over());
        assert_eq!(stream.taken, 4);
    }
}
