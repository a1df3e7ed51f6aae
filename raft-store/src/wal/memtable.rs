//! What the journal has and LMDB has not yet, for readers.
//!
//! Changes of the youngest rounds are in one layer, those that are on their way into LMDB in another. A key has a version for each
//! round that changed it, so that a view goes on showing the round that it was begun after.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{RwLock, RwLockReadGuard};
use smallvec::SmallVec;

use crate::store::Table;
use crate::store::keys::MapKey;
use crate::store::merged::{Item, Merged};

/// A key that was set to a value, or removed.
pub(crate) type Change = (Table, Bytes, Option<Bytes>);

/// The values of a key by the round that set them, the last one at the end.
type Versions = SmallVec<[(u64, Option<Bytes>); 1]>;

type Changes = BTreeMap<MapKey, Versions>;

/// The changes of some rounds that follow each other.
#[derive(Debug, Default)]
pub(crate) struct Layer {
    tables: RwLock<[Changes; 3]>,
}

impl Layer {
    fn add(&self, round: u64, changes: impl Iterator<Item = Change>) {
        let mut tables = self.tables.write();
        for (table, key, value) in changes {
            let versions = tables[table as usize]
                .entry(MapKey::from_slice(&key))
                .or_default();
            match versions.last_mut() {
                Some((of, before)) if *of == round => *before = value,
                _ => versions.push((round, value)),
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.tables.read().iter().all(BTreeMap::is_empty)
    }

    /// Visits what each key is after all of its rounds, table by table and in order.
    pub fn each<E>(
        &self,
        mut visit: impl FnMut(Table, &[u8], Option<&Bytes>) -> Result<(), E>,
    ) -> Result<(), E> {
        let tables = self.tables.read();
        for table in [Table::Log, Table::Meta, Table::State] {
            for (key, versions) in &tables[table as usize] {
                if let Some((_, value)) = versions.last() {
                    visit(table, key, value.as_ref())?;
                }
            }
        }
        Ok(())
    }
}

#[derive(Debug, Default)]
struct Layers {
    young: Arc<Layer>,
    /// On its way into LMDB.
    old: Option<Arc<Layer>>,
    /// The last round in them.
    round: u64,
}

/// All changes that LMDB does not have yet.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    layers: RwLock<Layers>,
}

impl Unwritten {
    /// Adds a round, which is durable, and shows it to all who begin to read from now on.
    pub fn add(&self, round: u64, changes: impl Iterator<Item = Change>) {
        let young = Arc::clone(&self.layers.read().young);
        young.add(round, changes);
        self.layers.write().round = round;
    }

    /// Begins a new layer, and returns the one before it, which is read until [`Self::written`] is called.
    pub fn turn(&self) -> Arc<Layer> {
        let mut layers = self.layers.write();
        let old = mem::take(&mut layers.young);
        layers.old = Some(Arc::clone(&old));
        old
    }

    /// LMDB has the older layer.
    pub fn written(&self) {
        self.layers.write().old = None;
    }

    /// Begins to read, together with a view of LMDB: no layer goes there in between.
    pub fn view<T>(&self, begin: impl FnOnce() -> T) -> (View, T) {
        let layers = self.layers.read();
        let begun = begin();
        let all = [Some(&layers.young), layers.old.as_ref()];
        let filled = all.into_iter().flatten().filter(|layer| !layer.is_empty());
        let view = View {
            layers: filled.cloned().collect(),
            round: layers.round,
        };
        (view, begun)
    }
}

/// What is in the layers after one round.
#[derive(Debug)]
pub(crate) struct View {
    /// The younger one first, without empty ones.
    layers: SmallVec<[Arc<Layer>; 2]>,
    round: u64,
}

impl View {
    /// Whether all is in LMDB.
    pub fn is_empty(&self) -> bool {
        self.layers.is_empty()
    }

    /// What a key was set to, `Some(None)` if it was removed; `None` if LMDB knows it.
    pub fn get(&self, table: Table, key: &[u8]) -> Option<Option<Bytes>> {
        self.layers.iter().find_map(|layer| {
            let tables = layer.tables.read();
            version(tables[table as usize].get(key)?, self.round).cloned()
        })
    }

    /// The changed keys of a range. The range must not be inverted.
    pub fn range<R>(
        &self,
        table: Table,
        range: (&[u8], &[u8]),
        back: bool,
        read: impl FnOnce(&mut dyn Iterator<Item = Item<'_>>) -> R,
    ) -> R {
        let bounds = (Bound::Included(range.0), Bound::Excluded(range.1));
        let tables: SmallVec<[RwLockReadGuard<'_, [Changes; 3]>; 2]> =
            self.layers.iter().map(|layer| layer.tables.read()).collect();
        let ranges = tables.iter().map(|tables| {
            let range = tables[table as usize].range::<[u8], _>(bounds);
            range.filter_map(|(key, versions)| Some((&key[..], version(versions, self.round)?.as_ref())))
        });
        read(&mut Merged::new(ranges, back))
    }
}

/// The value of a key after a round.
fn version(versions: &Versions, round: u64) -> Option<&Option<Bytes>> {
    let mut known = versions.iter().rev();
    known.find(|(of, _)| *of <= round).map(|(_, value)| value)
}
