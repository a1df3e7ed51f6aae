//! The memtable: changes that are durable in the WAL and not yet checkpointed, indexed for reads.
//!
//! New changes go to the active layer while the immutable layer is written to LMDB. A key has one version per WAL record that changed
//! it (MVCC), so a view keeps reading at the LSN at which it was opened. The log entries of a layer can be retained after its other
//! changes are in LMDB.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{RwLock, RwLockReadGuard};
use smallvec::SmallVec;

use super::WalPosition;
use crate::store::Table;
use crate::store::keys::MapKey;
use crate::store::merged::{Item, MergeIter};

/// A key that was set to a value, or removed.
pub(crate) type Change = (Table, Bytes, Option<Bytes>);

/// The versions of a key by LSN, newest last.
type Versions = SmallVec<(u64, Option<Bytes>), 1>;

type Changes = BTreeMap<MapKey, Versions>;

/// The changes of consecutive WAL records.
#[derive(Debug, Default)]
pub(crate) struct Layer {
    tables: RwLock<[Changes; 3]>,
    /// The LSN of its last record.
    lsn: AtomicU64,
}

impl Layer {
    fn add(&self, lsn: u64, changes: impl Iterator<Item = Change>) {
        let mut tables = self.tables.write();
        self.lsn.store(lsn, Ordering::Relaxed);
        for (table, key, value) in changes {
            let versions = tables[table as usize].entry(MapKey::from(&key[..])).or_default();
            match versions.last_mut() {
                Some((other, before)) if *other == lsn => *before = value,
                _ => versions.push((lsn, value)),
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.tables.read().iter().all(BTreeMap::is_empty)
    }

    pub fn lsn(&self) -> u64 {
        self.lsn.load(Ordering::Relaxed)
    }

    /// Visits the newest versions of a table's keys in key order, without the log entries that `position` supersedes.
    pub fn visit<R>(
        &self,
        table: Table,
        position: &WalPosition,
        visit: &mut dyn FnMut(&mut dyn Iterator<Item = Item<'_>>) -> R,
    ) -> R {
        let tables = self.tables.read();
        let position = (table == Table::Log).then_some(position);
        let records = tables[table as usize].iter();
        visit(&mut records.filter_map(|(key, versions)| {
            Some((&key[..], version(key, versions, u64::MAX, position)?.as_ref()))
        }))
    }
}

#[derive(Debug, Default)]
struct Layers {
    active: Arc<Layer>,
    /// The layer being checkpointed.
    immutable: Option<Arc<Layer>>,
    /// The checkpointed layers whose log entries are not in LMDB, oldest first.
    retained: Arc<Vec<Arc<Layer>>>,
    /// The newest LSN in the layers.
    lsn: u64,
}

/// All changes that are durable in the WAL and not yet checkpointed.
#[derive(Debug, Default)]
pub(crate) struct Memtable {
    layers: RwLock<Layers>,
}

impl Memtable {
    /// Adds a durable WAL record, and publishes it to views opened from now on.
    pub fn add(&self, lsn: u64, changes: impl Iterator<Item = Change>) {
        let active = Arc::clone(&self.layers.read().active);
        active.add(lsn, changes);
        self.layers.write().lsn = lsn;
    }

    /// Freezes the active layer and returns it. It stays readable until [`Self::release`].
    pub fn rotate(&self) -> Arc<Layer> {
        let mut layers = self.layers.write();
        let immutable = mem::take(&mut layers.active);
        layers.immutable = Some(Arc::clone(&immutable));
        immutable
    }

    /// The layers whose log entries are retained, oldest first.
    pub fn retained(&self) -> Arc<Vec<Arc<Layer>>> {
        Arc::clone(&self.layers.read().retained)
    }

    /// Drops the immutable layer once it is checkpointed, and retains only the log entries after an LSN.
    pub fn release(&self, lsn: u64) {
        let mut layers = self.layers.write();
        let released = (Arc::clone(&layers.retained), layers.immutable.take());
        let all = released.0.iter().chain(&released.1);
        layers.retained = Arc::new(all.filter(|layer| layer.lsn() > lsn).cloned().collect());
        // The layers are freed after the lock is released.
        drop(layers);
    }

    /// Opens a view atomically with an LMDB read transaction (`begin`), so that no layer is dropped in between.
    pub fn view<T>(&self, begin: impl FnOnce() -> T) -> (View, T) {
        let layers = self.layers.read();
        let txn = begin();
        let all = [Some(&layers.active), layers.immutable.as_ref()];
        let filled = all.into_iter().flatten().filter(|layer| !layer.is_empty());
        let view = View {
            layers: filled.cloned().collect(),
            retained: Arc::clone(&layers.retained),
            lsn: layers.lsn,
        };
        (view, txn)
    }
}

/// A snapshot of the layers at one LSN.
#[derive(Debug)]
pub(crate) struct View {
    /// Newest first, without empty layers.
    layers: SmallVec<Arc<Layer>, 2>,
    retained: Arc<Vec<Arc<Layer>>>,
    lsn: u64,
}

// `position` is for reads of the log table, and must be that of the LMDB transaction which the view is merged with.
impl View {
    /// Whether all changes of a table are checkpointed.
    pub fn is_empty(&self, table: Table) -> bool {
        self.layers(table).next().is_none()
    }

    /// Newest first.
    fn layers(&self, table: Table) -> impl Iterator<Item = &Arc<Layer>> {
        let retained = if table == Table::Log {
            &self.retained[..]
        } else {
            &[]
        };
        self.layers.iter().chain(retained.iter().rev())
    }

    /// The value of a key: `Some(None)` if it was deleted, `None` if it has to be read from LMDB.
    pub fn get(&self, table: Table, key: &[u8], position: Option<&WalPosition>) -> Option<Option<Bytes>> {
        self.layers(table).find_map(|layer| {
            let tables = layer.tables.read();
            version(key, tables[table as usize].get(key)?, self.lsn, position).cloned()
        })
    }

    /// The changed keys of a range. The range must not be inverted.
    pub fn range<R>(
        &self,
        table: Table,
        range: (&[u8], &[u8]),
        reverse: bool,
        position: Option<&WalPosition>,
        read: impl FnOnce(&mut dyn Iterator<Item = Item<'_>>) -> R,
    ) -> R {
        let bounds = (Bound::Included(range.0), Bound::Excluded(range.1));
        let tables: SmallVec<RwLockReadGuard<'_, [Changes; 3]>, 2> =
            self.layers(table).map(|layer| layer.tables.read()).collect();
        let ranges = tables.iter().map(|tables| {
            let range = tables[table as usize].range::<[u8], _>(bounds);
            range.filter_map(|(key, versions)| {
                Some((&key[..], version(key, versions, self.lsn, position)?.as_ref()))
            })
        });
        read(&mut MergeIter::new(ranges, reverse))
    }
}

/// The value of a key as of an LSN, unless `position` supersedes it.
fn version<'a>(
    key: &[u8],
    versions: &'a Versions,
    lsn: u64,
    position: Option<&WalPosition>,
) -> Option<&'a Option<Bytes>> {
    let (lsn, value) = versions.iter().rev().find(|(other, _)| *other <= lsn)?;
    position
        .is_none_or(|position| !position.supersedes(key, *lsn))
        .then_some(value)
}
