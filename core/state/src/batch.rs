//! A read-your-writes overlay, which lets one command run several handlers that each expect to see the previous one's effects.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use throng_protocol::model::ClusterVersion;

use crate::effect::{Effect, Effects};
use crate::keys::Key;
use crate::limits::{ERASURE_SCAN_BYTES_MAX, ERASURE_SCAN_MAX, ERASURE_WRITES_MAX, PAGE_SCAN_ENTRIES};
use crate::outcome::Outcome;
use crate::record::Record;
use crate::view::{View, ViewError};

/// The state before a command, with the writes of the command so far.
pub(crate) struct Batch<'a> {
    base: &'a dyn View,
    effects: &'a mut Effects,
    /// `None` for a deleted record.
    writes: BTreeMap<Key, Option<Bytes>>,
    /// The number of handlers that had effects.
    changes: usize,
}

impl<'a> Batch<'a> {
    pub(crate) fn new(base: &'a dyn View, effects: &'a mut Effects) -> Self {
        Self {
            base,
            effects,
            writes: BTreeMap::new(),
            changes: 0,
        }
    }

    /// Like [`Self::new`], but the writes among `effects` are visible too.
    pub(crate) fn resume(base: &'a dyn View, effects: &'a mut Effects) -> Self {
        let writes = effects.as_slice().iter().filter_map(write_of).collect();
        Self {
            writes,
            ..Self::new(base, effects)
        }
    }

    /// The shard's cluster version.
    pub(crate) fn level(&self) -> ClusterVersion {
        self.effects.level()
    }

    /// Runs a handler and makes its writes visible.
    pub(crate) fn run<T>(
        &mut self,
        handler: impl FnOnce(&dyn View, &mut Effects) -> Outcome<T>,
    ) -> Outcome<T> {
        let mut effects = Effects::at(self.effects.level());
        let value = handler(&*self, &mut effects)?;
        let effects = effects.into_changes();
        self.changes += usize::from(!effects.is_empty());
        for effect in effects {
            self.writes.extend(write_of(&effect));
            self.effects.push(effect);
        }
        Ok(value)
    }

    /// Writes a record.
    pub(crate) fn put(&mut self, key: &[u8], record: &impl Record) -> Outcome<()> {
        self.run(|_, effects| {
            effects.put(key, record);
            Ok(())
        })
    }

    /// Removes a record.
    pub(crate) fn delete(&mut self, key: &[u8]) -> Outcome<()> {
        self.run(|_, effects| {
            effects.delete(key);
            Ok(())
        })
    }

    /// Whether the command has written as much as one step may.
    pub(crate) fn is_full(&self) -> bool {
        self.changes >= ERASURE_WRITES_MAX
    }

    /// Visits the records of some ascending tables from `cursor` on, within the budget of one step. Returns the next cursor, or `None`
    /// at the end. `visit` must not change later records of the table that it is given a record of.
    pub(crate) fn visit_tables(
        &mut self,
        tables: &[u8],
        cursor: &[u8],
        mut visit: impl FnMut(&mut Self, &[u8], &[u8]) -> Outcome<()>,
    ) -> Outcome<Option<Bytes>> {
        let (mut records, mut bytes) = (0, 0);
        for &table in tables {
            let mut from = cursor.to_vec().max(vec![table]);
            loop {
                let found = self.scan(&from, &[table + 1], PAGE_SCAN_ENTRIES)?;
                let Some((last, _)) = found.last() else { break };
                from = [&last[..], &[0]].concat();
                for (key, value) in found {
                    if self.is_full() || records >= ERASURE_SCAN_MAX || bytes >= ERASURE_SCAN_BYTES_MAX {
                        return Ok(Some(key));
                    }
                    (records, bytes) = (records + 1, bytes + value.len());
                    visit(self, &key, &value)?;
                }
            }
        }
        Ok(None)
    }

    /// A scan of the base, merged with the writes.
    fn merged(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        if from >= to {
            return Ok(Vec::new());
        }
        let written = self
            .writes
            .range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        let deleted = written.clone().filter(|(_, value)| value.is_none()).count();
        let stored = if reverse {
            self.base.scan_back(from, to, limit.saturating_add(deleted))?
        } else {
            self.base.scan(from, to, limit.saturating_add(deleted))?
        };
        let mut merged: BTreeMap<Bytes, Bytes> = stored.into_iter().collect();
        for (key, value) in written {
            match value {
                Some(value) => merged.insert(Bytes::copy_from_slice(key), value.clone()),
                None => merged.remove(&key[..]),
            };
        }
        Ok(if reverse {
            merged.into_iter().rev().take(limit).collect()
        } else {
            merged.into_iter().take(limit).collect()
        })
    }
}

fn write_of(effect: &Effect) -> Option<(Key, Option<Bytes>)> {
    match effect {
        Effect::Put { key, value } => Some((key.clone(), Some(value.clone()))),
        Effect::Delete { key } => Some((key.clone(), None)),
        _ => None,
    }
}

// The lookups that a store caches are passed on as they are.
impl View for Batch<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => self.base.get(key),
        }
    }

    fn with_value(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), ViewError> {
        match self.writes.get(key) {
            Some(Some(value)) => visit(value),
            Some(None) => {}
            None => self.base.with_value(key, visit)?,
        }
        Ok(())
    }

    fn get_monotonic(&self, key: &[u8]) -> Result<Option<Bytes>, ViewError> {
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => self.base.get_monotonic(key),
        }
    }

    fn with_last_numbered(
        &self,
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), ViewError> {
        let [from, end] =
            [0, u64::MAX].map(|number| Key::from_iter(prefix.iter().copied().chain(number.to_be_bytes())));
        let bounds = (Bound::Included(&from[..]), Bound::Excluded(&end[..]));
        let mut written = self.writes.range::<[u8], _>(bounds);
        let Some((key, value)) = written.next_back() else {
            return self.base.with_last_numbered(prefix, visit);
        };
        let mut is_last = true;
        self.base
            .with_last_numbered(prefix, &mut |stored, _| is_last = stored <= &key[..])?;
        match value.as_ref().filter(|_| is_last) {
            Some(value) => visit(key, value),
            None => (self.scan_back(&from, &end, 1)?.iter()).for_each(|(key, value)| visit(key, value)),
        }
        Ok(())
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.merged(from, to, limit, false)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>, ViewError> {
        self.merged(from, to, limit, true)
    }
}
