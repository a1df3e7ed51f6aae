//! The write buffer of applied changes: one active batch, and the frozen batches that are being flushed.
//!
//! A batch is frozen and dropped as a whole, so neither step touches individual keys.

mod records;

use std::collections::VecDeque;
use std::sync::Arc;

use crate::store::merged::{Item, MergeIter};

pub(crate) use records::Records;

#[derive(Debug, Clone, Default)]
pub(crate) struct Overlay {
    active: Records,
    /// The frozen batches with their numbers, oldest first.
    flushing: VecDeque<(u64, Arc<Records>)>,
    /// The number of the last batch whose flush has started.
    last: u64,
}

impl Overlay {
    /// Sets a record in the active batch; `None` deletes it. Returns whether the batch has grown.
    pub fn change(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        self.active.insert(key, value)
    }

    /// The buffered value of a key: `Some(None)` if it was deleted, `None` if it has to be read from the store.
    pub fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let older = self.flushing.iter().rev();
        let older = || {
            older
                .map(|(_, records)| records)
                .find_map(|records| records.get(key))
        };
        self.active.get(key).or_else(older)
    }

    /// The changed keys of a range, which must not be inverted.
    pub fn range(&self, from: &[u8], to: &[u8], reverse: bool) -> impl Iterator<Item = Item<'_, [u8]>> {
        let older = self.flushing.iter().rev().map(|(_, records)| &**records);
        let all = std::iter::once(&self.active).chain(older);
        MergeIter::new(all.map(move |records| records.range(from, to)), reverse)
    }

    /// Freezes the active batch and returns it with its number.
    pub fn start_flush(&mut self) -> (u64, Arc<Records>) {
        let records = Arc::new(std::mem::take(&mut self.active));
        self.last += 1;
        self.flushing.push_back((self.last, Arc::clone(&records)));
        (self.last, records)
    }

    /// The number of the last batch whose flush has started.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// The number of flushes in flight.
    pub fn flushing(&self) -> usize {
        self.flushing.len()
    }

    /// Removes and returns the batches with numbers up to `durable`.
    pub fn trim(&mut self, durable: u64) -> Vec<Arc<Records>> {
        let count = self.flushing.partition_point(|(number, _)| *number <= durable);
        self.flushing.drain(..count).map(|(_, records)| records).collect()
    }

    /// Drops all changes, after a snapshot has replaced the state.
    pub fn clear(&mut self) {
        self.active = Records::default();
        self.flushing.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Option<&[u8]> {
        Some(text.as_bytes())
    }

    fn all(overlay: &Overlay, reverse: bool) -> Vec<(u8, Option<&[u8]>)> {
        let range = overlay.range(b"a", b"z", reverse);
        range.map(|(key, value)| (key[0], value)).collect()
    }

    #[test]
    fn newer_batches_shadow_older_ones_and_durable_ones_are_trimmed() {
        let mut overlay = Overlay::default();
        overlay.change(b"a", value("1"));
        overlay.change(b"b", value("1"));
        assert_eq!(overlay.start_flush().0, 1);
        overlay.change(b"b", None);
        overlay.change(b"c", value("2"));
        assert_eq!(overlay.start_flush().0, 2);
        overlay.change(b"c", value("3"));
        let mut expected = vec![(b'a', value("1")), (b'b', None), (b'c', value("3"))];
        assert_eq!(all(&overlay, false), expected);
        assert_eq!(overlay.get(b"b"), Some(None));
        assert_eq!(overlay.get(b"d"), None);
        assert_eq!(overlay.trim(1).len(), 1);
        expected.remove(0);
        assert_eq!(all(&overlay, false), expected);
        expected.reverse();
        assert_eq!(all(&overlay, true), expected);
        assert_eq!(overlay.trim(2).len(), 1);
        assert_eq!(all(&overlay, true), [(b'c', value("3"))]);
        overlay.clear();
        assert_eq!(all(&overlay, false), []);
    }
}
