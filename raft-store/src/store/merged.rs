//! A k-way merge iterator over ordered maps, in which the first map that has a key wins.

use std::cmp::Ordering;

use bytes::Bytes;
use smallvec::SmallVec;

/// A key and its value, `None` if it was removed.
pub(crate) type Item<'a, V = Bytes> = (&'a [u8], Option<&'a V>);

/// Merges sorted ranges, in descending order if `reverse`. For a key in several ranges, the first range wins.
pub(crate) struct MergeIter<R: Iterator> {
    sources: SmallVec<Source<R>, 3>,
    reverse: bool,
}

struct Source<R: Iterator> {
    range: R,
    next: Option<R::Item>,
}

impl<R: DoubleEndedIterator> MergeIter<R> {
    pub fn new(ranges: impl Iterator<Item = R>, reverse: bool) -> Self {
        let sources = ranges.map(|range| Source { range, next: None });
        let mut merged = Self {
            sources: sources.collect(),
            reverse,
        };
        for index in 0..merged.sources.len() {
            merged.advance(index);
        }
        merged
    }

    fn advance(&mut self, index: usize) {
        let source = &mut self.sources[index];
        source.next = if self.reverse {
            source.range.next_back()
        } else {
            source.range.next()
        };
    }
}

impl<'a, V: ?Sized + 'a, R: DoubleEndedIterator<Item = Item<'a, V>>> Iterator for MergeIter<R> {
    type Item = Item<'a, V>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut first: Option<Self::Item> = None;
        for next in self.sources.iter().filter_map(|source| source.next) {
            if first.is_none_or(|first| order(next.0, first.0, self.reverse).is_lt()) {
                first = Some(next);
            }
        }
        let (key, _) = first?;
        for index in 0..self.sources.len() {
            if self.sources[index].next.is_some_and(|(other, _)| other == key) {
                self.advance(index);
            }
        }
        first
    }
}

/// Compares two keys in scan order, which is descending if `reverse`.
pub(crate) fn order(one: &[u8], other: &[u8], reverse: bool) -> Ordering {
    if reverse { other.cmp(one) } else { one.cmp(other) }
}
