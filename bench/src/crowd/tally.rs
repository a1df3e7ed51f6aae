//! The counts of one phase of `throng-bench crowd`, and the check that a subscriber gets each entry once and in order.

use std::collections::BTreeMap;
use std::time::Instant;

use serde::Serialize;
use throng_protocol::ids::{Position, Seq};

/// The number of kinds of failure that are counted separately.
const KINDS_MAX: usize = 24;

#[derive(Debug, Default, Serialize)]
pub struct Tally {
    /// Subscriptions that were started or resumed.
    pub subscribes: u64,
    /// Those of them that were a subscriber's first.
    #[serde(skip)]
    pub first_subscribes: u64,
    pub duplicated: u64,
    /// Entries that came after a later one on the same stream.
    pub reordered: u64,
    /// The reasons why sessions ended, or did not start.
    pub failures: BTreeMap<String, u64>,
    #[serde(skip)]
    pub messages: BTreeMap<Seq, Reach>,
}

/// The subscribers that have received a message and all before it.
#[derive(Debug, Clone, Copy)]
pub struct Reach {
    pub subscribers: u64,
    pub last: Instant,
}

/// A subscriber's place in the log. Catch-up pages and live entries use different streams, so it buffers early entries like the SDK.
#[derive(Debug, Default)]
pub struct Cursor {
    pub position: Position,
    /// Entries by their predecessor.
    early: BTreeMap<Seq, Seq>,
    /// The highest entry of each stream of the session.
    streams: Vec<Seq>,
}

impl Tally {
    pub fn fail(&mut self, mut kind: String) {
        if self.failures.len() >= KINDS_MAX && !self.failures.contains_key(&kind) {
            "other".clone_into(&mut kind);
        }
        *self.failures.entry(kind).or_default() += 1;
    }

    pub fn reached(&self, seq: Seq) -> u64 {
        self.messages.get(&seq).map_or(0, |reach| reach.subscribers)
    }
}

impl Cursor {
    /// Forgets the last session. The next one resumes at the position.
    pub fn restart(&mut self) {
        self.early.clear();
        self.streams.clear();
    }

    /// Returns the index of a new stream.
    pub fn add_stream(&mut self) -> usize {
        self.streams.push(Seq(0));
        self.streams.len() - 1
    }

    pub fn receive(&mut self, stream: usize, prev: Seq, seq: Seq, tally: &mut Tally) {
        if seq <= self.position.seq || self.early.insert(prev, seq).is_some() {
            tally.duplicated += 1;
            return;
        }
        tally.reordered += u64::from(seq < self.streams[stream]);
        self.streams[stream] = self.streams[stream].max(seq);
        while let Some(next) = self.early.remove(&self.position.seq) {
            self.position.seq = next;
            let (subscribers, last) = (tally.reached(next) + 1, Instant::now());
            tally.messages.insert(next, Reach { subscribers, last });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The entries reached, the duplicates and the reordered entries after receiving these pairs of a stream and a seq.
    fn counts(entries: &[(usize, u64)]) -> (usize, u64, u64) {
        let (mut cursor, mut tally) = (Cursor::default(), Tally::default());
        let streams = [cursor.add_stream(), cursor.add_stream()];
        for &(stream, seq) in entries {
            cursor.receive(streams[stream], Seq(seq - 1), Seq(seq), &mut tally);
        }
        (tally.messages.len(), tally.duplicated, tally.reordered)
    }

    #[test]
    fn gaps_duplicates_and_reordering_within_a_stream_are_detected() {
        assert_eq!(counts(&[(0, 3), (1, 1), (1, 2)]), (3, 0, 0));
        assert_eq!(counts(&[(0, 1), (0, 3)]), (1, 0, 0));
        assert_eq!(counts(&[(0, 1), (1, 1), (0, 3), (1, 3)]), (1, 2, 0));
        assert_eq!(counts(&[(0, 2), (0, 1)]), (2, 0, 1));
    }
}
