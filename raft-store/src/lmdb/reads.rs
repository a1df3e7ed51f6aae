//! Snapshot reads that merge the memtable over an LMDB read transaction.

use std::cell::Cell;
use std::cmp::Ordering;
use std::ops::Bound;

use bytes::Bytes;
use heed::types::DecodeIgnore;
use heed::{RoTxn, WithoutTls};

use super::pages::residency::PageMap;
use super::segment_files::SegmentFiles;
use super::{Db, Tables, failure, wal_position};
use crate::store::keys::successor;
use crate::store::lookup::Lookup;
use crate::store::merged::{Item, order};
use crate::store::segments::SegmentReads;
use crate::store::{Limit, Reads, Records, StoreFailure, Table};
use crate::wal::WalPosition;
use crate::wal::memtable::View;

/// One consistent view.
pub(super) struct HeedReads<'a> {
    pub txn: RoTxn<'a, WithoutTls>,
    pub tables: Tables,
    pub memtable: View,
    /// The table of the checkpoint position, if that can supersede log entries of the memtable.
    pub positions: Option<Db>,
    pub segments: &'a SegmentFiles,
    /// `None` for a store that relies on the kernel's readahead.
    pub pages: Option<&'a PageMap>,
    /// Whether the last probe has found its pages resident. The read that follows it needs no prefetch.
    pub is_probed: Cell<bool>,
}

type RawRecord<'a> = heed::Result<(&'a [u8], &'a [u8])>;

impl HeedReads<'_> {
    /// The checkpoint position of this view, if reads of the table depend on it.
    fn position(&self, table: Table) -> Result<Option<WalPosition>, StoreFailure> {
        match self
            .positions
            .filter(|_| table == Table::Log && !self.memtable.is_empty(table))
        {
            Some(positions) => wal_position::get(&self.txn, &positions).map_err(|error| failure(&error)),
            None => Ok(None),
        }
    }

    /// The keys of a range in LMDB and in the memtable, possibly with duplicates; `None` if there are `max` or more. Reads no values.
    pub fn keys(
        &self,
        table: Table,
        from: &[u8],
        to: &[u8],
        max: usize,
    ) -> Result<Option<Vec<Bytes>>, StoreFailure> {
        if from >= to {
            return Ok(Some(Vec::new()));
        }
        let range = (Bound::Included(from), Bound::Excluded(to));
        let stored = self.tables.get(table).remap_data_type::<DecodeIgnore>();
        let stored = stored.range(&self.txn, &range).map_err(|error| failure(&error))?;
        let keys = stored.take(max).map(|record| match record {
            Ok((key, ())) => Ok(Bytes::copy_from_slice(key)),
            Err(error) => Err(failure(&error)),
        });
        let mut keys: Vec<Bytes> = keys.collect::<Result<_, _>>()?;
        self.memtable.range(
            table,
            (from, to),
            false,
            self.position(table)?.as_ref(),
            |changed| {
                keys.extend(changed.take(max).map(|(key, _)| Bytes::copy_from_slice(key)));
            },
        );
        Ok((keys.len() < max).then_some(keys))
    }

    /// Reads the pages of a range into memory, with many requests in flight.
    pub fn prefetch(&self, lookup: Lookup<'_>) {
        if let Some(pages) = self.pages.filter(|_| !self.is_probed.take()) {
            pages.prefetch(&self.txn, lookup);
        }
    }

    fn read(
        &self,
        table: Table,
        (from, to): (&[u8], &[u8]),
        limit: Limit,
        reverse: bool,
    ) -> Result<Records, StoreFailure> {
        if from >= to {
            return Ok(Records::new());
        }
        self.prefetch(Lookup {
            is_reverse: reverse,
            ..Lookup::range(table, from, to, limit)
        });
        let range = (Bound::Included(from), Bound::Excluded(to));
        let stored = self.tables.get(table);
        if reverse {
            match stored.rev_range(&self.txn, &range) {
                Ok(records) => self.merge(table, (from, to), limit, reverse, records),
                Err(error) => Err(failure(&error)),
            }
        } else {
            match stored.range(&self.txn, &range) {
                Ok(records) => self.merge(table, (from, to), limit, reverse, records),
                Err(error) => Err(failure(&error)),
            }
        }
    }

    /// Merges the memtable over LMDB's records. LMDB may block on the disk, so it is read in batches outside the memtable's lock, which
    /// the writer needs.
    fn merge<'t>(
        &self,
        table: Table,
        (from, to): (&[u8], &[u8]),
        limit: Limit,
        reverse: bool,
        mut stored: impl Iterator<Item = RawRecord<'t>>,
    ) -> Result<Records, StoreFailure> {
        let position = self.position(table)?;
        let mut result = ScanResult::new(limit);
        let mut from = Bytes::copy_from_slice(from);
        let mut to = Bytes::copy_from_slice(to);
        while !result.is_full() {
            let mut page = ScanResult::new(limit);
            let is_last = page.take(&mut stored).map_err(|error| failure(&error))?;
            if self.memtable.is_empty(table) {
                return Ok(page.records);
            }
            // Memtable changes beyond the last key of this batch are merged with the next batch.
            let last = page.records.last().map(|(key, _)| key.clone());
            let (first, end) = match last.filter(|_| !is_last) {
                Some(last) if reverse => (last, to.clone()),
                Some(last) => (from.clone(), successor(&last)),
                None => (from.clone(), to.clone()),
            };
            self.memtable
                .range(table, (&first, &end), reverse, position.as_ref(), |changed| {
                    result.extend_merged(page.records, changed, reverse);
                });
            if is_last {
                break;
            }
            if reverse {
                to = first;
            } else {
                from = end;
            }
        }
        Ok(result.records)
    }
}

impl Reads for HeedReads<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        if let Some(changed) = self.memtable.get(table, key, self.position(table)?.as_ref()) {
            return Ok(changed);
        }
        let value = self.tables.get(table).get(&self.txn, key);
        let value = value.map_err(|error| failure(&error))?;
        Ok(value.map(Bytes::copy_from_slice))
    }

    fn scan(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        self.read(table, (from, to), limit, false)
    }

    fn scan_back(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        self.read(table, (from, to), limit, true)
    }

    fn is_cached(&self, lookup: Lookup<'_>) -> bool {
        self.is_probed.set(
            self.pages
                .is_none_or(|pages| pages.is_resident(&self.txn, lookup)),
        );
        self.is_probed.get()
    }

    fn segments(&self) -> Option<&dyn SegmentReads> {
        Some(self.segments)
    }
}

/// The result of a scan, accumulated up to its limit.
struct ScanResult {
    records: Records,
    bytes: usize,
    limit: Limit,
}

impl ScanResult {
    fn new(limit: Limit) -> Self {
        Self {
            records: Records::new(),
            bytes: 0,
            limit,
        }
    }

    fn is_full(&self) -> bool {
        let (records, bytes) = (self.records.len(), self.bytes);
        records >= self.limit.records || (bytes >= self.limit.bytes && records > 0)
    }

    fn push(&mut self, key: Bytes, value: Bytes) {
        self.bytes += key.len() + value.len();
        self.records.push((key, value));
    }

    /// Adds records until the limit is reached. Returns whether `stored` is exhausted.
    fn take<'t>(&mut self, stored: &mut impl Iterator<Item = RawRecord<'t>>) -> heed::Result<bool> {
        while !self.is_full() {
            let Some(record) = stored.next() else {
                return Ok(true);
            };
            let (key, value) = record?;
            self.push(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        }
        Ok(false)
    }

    /// Merges stored records and memtable changes until the limit is reached. For equal keys the change wins.
    fn extend_merged(&mut self, stored: Records, changed: &mut dyn Iterator<Item = Item<'_>>, reverse: bool) {
        let mut stored = stored.into_iter();
        let mut record = stored.next();
        let mut change = changed.next();
        while !self.is_full() {
            let order = match (&record, change) {
                (Some((key, _)), Some((newer, _))) => order(key, newer, reverse),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (None, None) => break,
            };
            if order.is_lt() {
                if let Some((key, value)) = record.take() {
                    self.push(key, value);
                }
            } else {
                if let Some((key, Some(value))) = change {
                    self.push(Bytes::copy_from_slice(key), value.clone());
                }
                change = changed.next();
            }
            if order.is_le() {
                record = stored.next();
            }
        }
    }
}
