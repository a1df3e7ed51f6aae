//! The loaded ranges (stretches) of a log, each with the seq up to which its messages include changes.

use std::collections::BTreeMap;

use crate::ids::Seq;

/// A contiguous loaded range of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    /// The first seq of the range.
    pub from: Seq,
    /// The last seq of the range.
    pub to: Seq,
    /// The cached messages include all changes up to this seq.
    pub since: Seq,
}

/// Entries from one up to another, both included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stretch {
    pub to: Seq,
    /// Changes up to this entry are in its messages.
    pub since: Seq,
}

/// The loaded ranges of a log, keyed by first seq. They do not overlap, and are adjacent only if they are
/// current up to different changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stretches(pub(super) BTreeMap<Seq, Stretch>);

impl Stretches {
    /// All ranges, ascending.
    pub fn iter(&self) -> impl Iterator<Item = Held> {
        let held = |(from, stretch): (&Seq, &Stretch)| Held {
            from: *from,
            to: stretch.to,
            since: stretch.since,
        };
        self.0.iter().map(held)
    }

    /// Records that `from..=to` is loaded with all changes up to `since`. Where it overlaps existing ranges,
    /// the higher `since` wins.
    pub fn note(&mut self, from: Seq, to: Seq, since: Seq) {
        if from > to {
            return;
        }
        let mut pieces = Vec::new();
        let mut next = from;
        let overlapping: Vec<_> = self
            .0
            .range(..=to)
            .filter(|(_, stretch)| stretch.to >= from)
            .map(|(first, stretch)| (*first, *stretch))
            .collect();
        for (first, stretch) in overlapping {
            self.0.remove(&first);
            if first < next {
                pieces.push((first, Seq(next.0 - 1), stretch.since));
            } else if first > next {
                pieces.push((next, Seq(first.0 - 1), since));
            }
            let end = stretch.to.min(to);
            pieces.push((first.max(next), end, stretch.since.max(since)));
            if stretch.to > to {
                pieces.push((to.next(), stretch.to, stretch.since));
            }
            next = end.next();
        }
        if next <= to {
            pieces.push((next, to, since));
        }
        for (from, to, since) in pieces {
            self.0.insert(from, Stretch { to, since });
        }
        self.merge();
    }

    /// Puts neighbours together that know the same changes.
    fn merge(&mut self) {
        let mut merged: Vec<(Seq, Stretch)> = Vec::with_capacity(self.0.len());
        for (from, mut stretch) in std::mem::take(&mut self.0) {
            stretch.since = stretch.since.max(stretch.to);
            match merged.last_mut() {
                Some((_, last)) if last.to.next() == from && last.since.max(stretch.to) == stretch.since => {
                    // What the earlier one does not know of the later one's changes, the later one holds.
                    (last.to, last.since) = (stretch.to, stretch.since);
                }
                _ => merged.push((from, stretch)),
            }
        }
        self.0 = merged.into_iter().collect();
    }

    /// Evicts everything before `seq`.
    pub fn forget_before(&mut self, seq: Seq) {
        for (from, stretch) in std::mem::take(&mut self.0) {
            if stretch.to >= seq {
                self.0.insert(from.max(seq), stretch);
            }
        }
    }
}

impl FromIterator<Held> for Stretches {
    fn from_iter<I: IntoIterator<Item = Held>>(all: I) -> Self {
        let stretch = |held: Held| {
            let Held { from, to, since } = held;
            (from, Stretch { to, since })
        };
        Self(all.into_iter().map(stretch).collect())
    }
}
