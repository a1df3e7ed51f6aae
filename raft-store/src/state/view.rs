//! Read views of a shard's applied state, which merge the overlay over the store. The caller holds the overlay's lock.

use std::cell::{OnceCell, RefCell};
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use throng_state::{View, ViewError};

use crate::state::cache::{KEY_NUMBER_BYTES, Lookup, ReadCache};
use crate::state::{LiveState, ShardState};
use crate::store::keys;
use crate::store::lookup::{Lookup as StoreLookup, Miss};
use crate::store::merged::order;
use crate::store::sealed::{ReadError, StateReads};
use crate::store::segments::SegmentReads;
use crate::store::{Limit, Reads, Records, StoreFailure, Table};

/// A shard's records while the overlay's lock is held.
pub(crate) struct LiveView<'a> {
    state: &'a ShardState,
    live: &'a LiveState,
    /// A read transaction that was opened while this lock was held. Without one, each read opens its own.
    reads: Option<&'a dyn Reads>,
    /// If set, a read that would wait for the disk fails, and the first such read is stored here.
    miss: Option<&'a OnceCell<Miss>>,
}

impl<'a> LiveView<'a> {
    pub fn new(state: &'a ShardState, live: &'a LiveState) -> Self {
        Self {
            state,
            live,
            reads: None,
            miss: None,
        }
    }

    /// Makes a read fail instead of waiting for the disk. If `miss` is set afterwards, the results of all reads must be discarded.
    pub fn non_blocking(self, miss: &'a OnceCell<Miss>) -> Self {
        Self {
            miss: Some(miss),
            ..self
        }
    }

    /// Makes all reads use one read transaction.
    pub fn with_reads(self, reads: &'a dyn Reads) -> Self {
        Self {
            reads: Some(reads),
            ..self
        }
    }

    /// The index of the last applied entry; 0 before the first.
    pub fn index(&self) -> u64 {
        self.live.applied.log_id.map_or(0, |log_id| log_id.index)
    }

    /// Runs `read` on the stored state. It makes the call that `lookup` describes with the state machine's keys.
    fn read<R>(
        &self,
        lookup: StoreLookup<'_>,
        read: impl Fn(&StateReads<'_>) -> Result<R, ReadError>,
    ) -> Result<R, ViewError> {
        let (shard, generation) = (self.state.shard, self.live.applied.generation);
        let mut result = Err(ReadError::Miss);
        let mut work = |reads: &dyn Reads| {
            let mut stored = StateReads::new(reads, shard, generation);
            if self.miss.is_some() {
                stored = stored.non_blocking();
            }
            result = read(&stored);
            if stored.blocks_read() > 0 {
                let blocks_read = &self.state.store.metrics().sealing.blocks_read;
                blocks_read.fetch_add(stored.blocks_read(), Relaxed);
            }
            match &result {
                Err(ReadError::Store(failure)) => Err(failure.clone()),
                _ => Ok(()),
            }
        };
        let done = match self.reads {
            Some(reads) => work(reads),
            None => self.state.store.read(&mut work),
        };
        done.map_err(|failure| ViewError(failure.to_string()))?;
        result.map_err(|error| self.on_error(lookup, &error))
    }

    fn on_error(&self, lookup: StoreLookup<'_>, error: &ReadError) -> ViewError {
        if let ReadError::Record(error) = error {
            return ViewError(self.state.health.corrupt_record(&*self.state.store, error));
        }
        if let Some(miss) = self.miss {
            let whole = |key| keys::state(self.state.shard, self.live.applied.generation, key);
            let (from, to) = (whole(lookup.from), lookup.to.map(whole));
            let (from, to) = (&from[..], to.as_deref());
            let _ = miss.set(StoreLookup { from, to, ..lookup }.into());
        }
        ViewError(error.to_string())
    }

    fn check(&self) -> Result<(), ViewError> {
        self.state.health.check().map_err(ViewError)
    }

    /// Begins a point lookup. Returns the overlay's value, if it has changed the key.
    fn unflushed(&self, key: &[u8]) -> Result<Option<Option<&[u8]>>, ViewError> {
        self.check()?;
        self.state.store.metrics().count_read(1);
        Ok(self.live.overlay.get(key))
    }

    fn get_stored(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        self.read(StoreLookup::point(Table::State, key), |stored| stored.get(key))
    }

    /// Stored records of a range, as the state machine sees them.
    fn stored(
        &self,
        from: &[u8],
        to: &[u8],
        records: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        let lookup = StoreLookup {
            is_reverse: reverse,
            ..StoreLookup::range(Table::State, from, to, Limit::records(records))
        };
        self.read(lookup, |stored| stored.scan(from, to, lookup.limit, reverse))
    }

    /// Scans a range of the overlay merged over the store, in descending order if `reverse`.
    fn merge(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.check()?;
        if from >= to {
            return Ok(Vec::new());
        }
        let mut unflushed = self.live.overlay.range(from, to, reverse);
        let mut newer = unflushed.next();
        let mut from = Bytes::copy_from_slice(from);
        let mut to = Bytes::copy_from_slice(to);
        let mut records = Vec::new();
        let mut stored = VecDeque::new();
        let mut more = true;
        while records.len() < limit {
            if stored.is_empty() && more && from < to {
                let needed = limit - records.len();
                let page = self.stored(&from, &to, needed, reverse)?;
                more = page.len() == needed;
                if let Some((last, _)) = page.last() {
                    if reverse {
                        to = last.clone();
                    } else {
                        from = keys::successor(last);
                    }
                }
                stored.extend(page);
            }
            let order = match (stored.front(), newer) {
                (None, None) => break,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some((key, _)), Some((newer, _))) => order(key, newer, reverse),
            };
            if order.is_lt() {
                records.extend(stored.pop_front());
                continue;
            }
            if order.is_eq() {
                stored.pop_front();
            }
            if let Some((key, Some(value))) = newer {
                records.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            }
            newer = unflushed.next();
        }
        self.state.store.metrics().count_read(records.len());
        Ok(records)
    }
}

impl View for LiveView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        match self.unflushed(key)? {
            Some(unflushed) => Ok(unflushed.map(Bytes::copy_from_slice)),
            None => self.get_stored(key),
        }
    }

    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), ViewError> {
        match self.unflushed(key)? {
            Some(unflushed) => unflushed.map(visit),
            None => self.get_stored(key)?.as_deref().map(visit),
        };
        Ok(())
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.merge(from, to, limit, false)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.merge(from, to, limit, true)
    }
}

/// Wraps a store's reads and keeps the first failure, because the state machine passes on only an error's text.
pub(crate) struct FailureTrackingReads<'a> {
    reads: &'a dyn Reads,
    failure: RefCell<Option<StoreFailure>>,
}

impl<'a> FailureTrackingReads<'a> {
    pub fn new(reads: &'a dyn Reads) -> Self {
        Self {
            reads,
            failure: RefCell::default(),
        }
    }

    /// The first failure.
    pub fn end(self) -> Result<(), StoreFailure> {
        self.failure.into_inner().map_or(Ok(()), Err)
    }

    fn track<R>(&self, read: Result<R, StoreFailure>) -> Result<R, StoreFailure> {
        if let Err(failure) = &read {
            self.failure.borrow_mut().get_or_insert_with(|| failure.clone());
        }
        read
    }
}

impl Reads for FailureTrackingReads<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        self.track(self.reads.get(table, key))
    }

    fn scan(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        self.track(self.reads.scan(table, from, to, limit))
    }

    fn scan_back(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        self.track(self.reads.scan_back(table, from, to, limit))
    }

    fn is_cached(&self, lookup: StoreLookup<'_>) -> bool {
        self.reads.is_cached(lookup)
    }

    fn segments(&self) -> Option<&dyn SegmentReads> {
        self.reads.segments()
    }
}

/// The view for `apply`, with a read cache. The cache stays coherent: `apply` updates it, and a snapshot install clears it.
pub(crate) struct ApplyView<'a> {
    pub view: LiveView<'a>,
    pub cache: RefCell<&'a mut ReadCache>,
}

impl View for ApplyView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        let mut found = None;
        self.with_value(key, &mut |value| found = Some(Bytes::copy_from_slice(value)))?;
        Ok(found)
    }

    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), ViewError> {
        let cached = self
            .cache
            .borrow_mut()
            .lookup(key, |value| value.map(&mut *visit));
        if cached.is_none() {
            let found = self.view.get(key)?;
            self.cache.borrow_mut().admit(key, found.as_deref());
            found.as_deref().map(visit);
        }
        Ok(())
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.view.scan(from, to, limit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.view.scan_back(from, to, limit)
    }

    fn get_monotonic(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        if key.ends_with(&u64::MAX.to_be_bytes()) {
            // Bypass the cached last record: `with_last_numbered` does not see a record whose number is `u64::MAX`.
            return self.view.get(key);
        }
        let prefix = &key[..key.len().saturating_sub(KEY_NUMBER_BYTES)];
        let is_after = |last: Option<(&[u8], &[u8])>| last.is_none_or(|(last, _)| key > last);
        let cached = self
            .cache
            .borrow_mut()
            .lookup_last_tracking_misses(prefix, is_after);
        let is_new = match cached {
            Lookup::FirstMiss => false,
            Lookup::RepeatMiss => {
                let mut is_new = true;
                self.with_last_numbered(prefix, &mut |last, _| is_new = key > last)?;
                is_new
            }
            Lookup::Hit(is_new) => is_new,
        };
        if is_new { Ok(None) } else { self.view.get(key) }
    }

    fn with_last_numbered(
        &self,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), ViewError> {
        let cached = self.cache.borrow_mut().lookup_last(prefix, |last| {
            if let Some((key, value)) = last {
                visit(key, value);
            }
        });
        if cached.is_some() {
            return Ok(());
        }
        let mut exists = false;
        self.view.with_last_numbered(prefix, &mut |key, value| {
            exists = true;
            self.cache.borrow_mut().insert_last(prefix, Some((key, value)));
            visit(key, value);
        })?;
        if !exists {
            self.cache.borrow_mut().insert_last(prefix, None);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use throng_protocol::ids::ShardId;
    use throng_protocol::placement::Plane;

    use super::*;
    use crate::raft::health::Health;
    use crate::sim_disk::SimDisk;
    use crate::store::spool::Spool;

    #[tokio::test(start_paused = true)]
    async fn numbered_keys_are_found_in_any_order_of_inserts_and_deletes() {
        let store = SimDisk::new(1).store();
        let health = Arc::new(Health::default());
        let state = ShardState::load(ShardId(1), Plane::Message, store, health, Spool::Memory).unwrap();
        let mut live = state.live.write();
        let mut cache = ReadCache::default();
        let numbered = |number: u64| Bytes::from([b"key", &number.to_be_bytes()[..]].concat());
        let value = Bytes::from_static(b"value");
        let mut numbers: Vec<u64> = vec![5, 9, 7, u64::MAX, 0, 10, u64::MAX - 1, 11];
        for index in 0..=numbers.len() {
            let view = ApplyView {
                view: LiveView::new(&state, &live),
                cache: RefCell::new(&mut cache),
            };
            for (i, number) in numbers.iter().enumerate() {
                let expected = (i < index).then(|| value.clone());
                assert_eq!(
                    view.get_monotonic(&numbered(*number)).unwrap(),
                    expected,
                    "{number} after {index}"
                );
            }
            if let Some(number) = numbers.get(index) {
                cache.change(&numbered(*number), Some(&value));
                live.change(&numbered(*number), Some(&value));
            }
        }
        // Empty the cache, as a restart does.
        cache.clear();
        let view = ApplyView {
            view: LiveView::new(&state, &live),
            cache: RefCell::new(&mut cache),
        };
        for number in numbers.iter().cycle().take(3 * numbers.len()) {
            assert!(
                view.get_monotonic(&numbered(*number)).unwrap().is_some(),
                "{number} after a restart"
            );
        }
        // Delete the highest number first, so that the new last record has to be searched each time.
        numbers.sort_unstable();
        while let Some(number) = numbers.pop() {
            cache.change(&numbered(number), None);
            live.change(&numbered(number), None);
            let view = ApplyView {
                view: LiveView::new(&state, &live),
                cache: RefCell::new(&mut cache),
            };
            assert_eq!(view.get_monotonic(&numbered(number)).unwrap(), None);
            for left in &numbers {
                assert!(
                    view.get_monotonic(&numbered(*left)).unwrap().is_some(),
                    "{left} without {number}"
                );
            }
        }
    }
}
