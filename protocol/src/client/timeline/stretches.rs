//! The loaded ranges (stretches) of a log, each with the seq up to which its messages include changes.

use std::collections::BTreeMap;

use crate::model::ids::Seq;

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

/// A loaded range up to and including `to`. Its first seq is its key in [`Stretches`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Stretch {
    pub to: Seq,
    /// Its messages include all changes up to this seq.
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

    /// The loaded parts of `from..=to`, ascending.
    pub fn within(&self, from: Seq, to: Seq) -> Vec<Held> {
        let mut parts = Vec::new();
        for held in self.iter() {
            let (from, to) = (held.from.max(from), held.to.min(to));
            if from <= to {
                parts.push(Held { from, to, ..held });
            }
        }
        parts
    }

    /// The parts of `from..=to` outside all ranges, ascending.
    pub(super) fn gaps(&self, from: Seq, to: Seq) -> Vec<(Seq, Seq)> {
        let mut gaps = Vec::new();
        let mut next = from;
        let start = self.0.range(..=from.min(to)).next_back();
        let start = start.map_or(Seq(0), |(first, _)| *first);
        for (&first, stretch) in self.0.range(start..=to) {
            if stretch.to < next {
                continue;
            }
            if first > next {
                gaps.push((next, Seq(first.0 - 1)));
            }
            next = stretch.to.next();
        }
        if next <= to {
            gaps.push((next, to));
        }
        gaps
    }

    /// The seq up to which the log is loaded without a gap after `since`. The change entries in that range are therefore known too.
    pub(super) fn known(&self, since: Seq) -> Seq {
        let mut known = since;
        while let Some((_, stretch)) = self.0.range(..=known.next()).next_back()
            && stretch.to > known
        {
            known = stretch.to;
        }
        known
    }

    /// Records that the entries in (`prev`, `seq`] change none of the messages up to `prev`, except those in `changed`.
    pub(super) fn advance(&mut self, prev: Seq, seq: Seq, changed: &[Seq]) {
        for seq in changed {
            self.split_before(*seq);
            self.split_before(seq.next());
        }
        self.split_before(prev.next());
        // This loop changes only `since`, which does not affect the results of `known`.
        for Held { from, to, since } in self.within(Seq(0), prev) {
            if since < seq && self.known(since) >= prev && !changed.contains(&from) {
                self.0.insert(from, Stretch { to, since: seq });
            }
        }
        self.merge();
    }

    /// Advances each range's `since` as far as the log is loaded, so that it no longer depends on the later ranges.
    pub(super) fn record_known(&mut self) {
        for Held { from, to, since } in self.within(Seq(0), Seq(u64::MAX)) {
            let since = self.known(since);
            self.0.insert(from, Stretch { to, since });
        }
    }

    /// Evicts `from..=to`.
    pub(super) fn remove(&mut self, from: Seq, to: Seq) {
        self.split_before(from);
        self.split_before(to.next());
        for held in self.within(from, to) {
            self.0.remove(&held.from);
        }
    }

    fn split_before(&mut self, seq: Seq) {
        if let Some((&first, &stretch)) = self.0.range(..=seq).next_back()
            && first < seq
            && seq <= stretch.to
        {
            let to = Seq(seq.0 - 1);
            self.0.insert(first, Stretch { to, ..stretch });
            self.0.insert(seq, stretch);
        }
    }

    /// Merges adjacent ranges that are current up to the same seq.
    fn merge(&mut self) {
        let mut merged: Vec<(Seq, Stretch)> = Vec::with_capacity(self.0.len());
        for (from, mut stretch) in std::mem::take(&mut self.0) {
            stretch.since = stretch.since.max(stretch.to);
            match merged.last_mut() {
                Some((_, last)) if last.to.next() == from && last.since.max(stretch.to) == stretch.since => {
                    // Any changes that the earlier range lacked are entries of the later one, and have been applied.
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
