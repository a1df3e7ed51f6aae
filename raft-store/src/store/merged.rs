//! A k-way merge iterator over ordered maps, in which the first map that has a key wins.

use std::cmp::Ordering;

use bytes::Bytes;
use smallvec::SmallVec;

/// A key and its value, `None` if it was removed.
pub(crate) type Item<'a, V = Bytes> = (&'a [u8], Option<&'a V>);

/// Merges sorted ranges, in descending order if `back`. For a key in several ranges, the first range wins.
pub(crate) struct Merged<R: Iterator> {
    sources: SmallVec<[Source<R>; 3]>,
    back: bool,
}

struct Source<R: Iterator> {
    range: R,
    next: Option<R::Item>,
}

impl<R: DoubleEndedIterator> Merged<R> {
    pub fn new(ranges: impl Iterator<Item = R>, back: bool) -> Self {
        let sources = ranges.map(|range| Source { range, next: None });
        let mut merged = Self {
            sources: sources.collect(),
            back,
        };
        for place in 0..merged.sources.len() {
            merged.advance(place);
        }
        merged
    }

    fn advance(&mut self, place: usize) {
        let source = &mut self.sources[place];
        source.next = match self.back {
            true => source.range.next_back(),
            false => source.range.next(),
        };
    }
}

impl<'a, V: ?Sized + 'a, R: DoubleEndedIterator<Item = Item<'a, V>>> Iterator for Merged<R> {
    type Item = Item<'a, V>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut first: Option<Self::Item> = None;
        for next in self.sources.iter().filter_map(|source| source.next) {
            if first.is_none_or(|first| order(next.0, first.0, self.back).is_lt()) {
                first = Some(next);
            }
        }
        let (key, _) = first?;
        for place in 0..self.sources.len() {
            if self.sources[place].next.is_some_and(|(other, _)| other == key) {
                self.advance(place);
            }
        }
        first
    }
}

/// Compares two keys in scan order, which is descending if `back`.
pub(crate) fn order(one: &[u8], other: &[u8], back: bool) -> Ordering {
    match back {
        true => other.cmp(one),
        false => one.cmp(other),
    }
}
