//! The contents of a simulated disk: three ordered maps with LMDB's read semantics. Also the reference model of the conformance suite.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;

use bytes::Bytes;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;

use crate::store::segments::{Location, SegmentId, SegmentReads};
use crate::store::sizes::StateSizes;
use crate::store::{Batch, Limit, Op, Reads, Records, StoreFailure, Table, check_key};

type Map = BTreeMap<Bytes, Bytes>;

/// The durable bytes of a simulated disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    log: Map,
    meta: Map,
    state: Map,
    segments: BTreeMap<SegmentId, Bytes>,
    sizes: StateSizes,
    level: ClusterVersion,
}

impl Default for Image {
    fn default() -> Self {
        Self {
            log: Map::new(),
            meta: Map::new(),
            state: Map::new(),
            segments: BTreeMap::new(),
            sizes: StateSizes::default(),
            level: ClusterVersion::V1,
        }
    }
}

impl Image {
    /// Applies a batch. Only an empty batch raises the format: on a real disk the format is a separate file, written before the data that
    /// needs it.
    pub fn apply(&mut self, batch: &Batch) {
        if batch.is_empty() {
            self.level = self.level.max(batch.level());
        }
        for op in batch.ops() {
            match op {
                Op::Put { table, key, value } => self.set(*table, key, Some(value)),
                Op::Delete { table, key } => self.set(*table, key, None),
                Op::DeleteRange { table, from, to } => {
                    let map = self.map(*table);
                    let removed: Vec<Bytes> = range(map, from, to).map(|(key, _)| key.clone()).collect();
                    for key in removed {
                        self.set(*table, &key, None);
                    }
                }
            }
        }
    }

    fn set(&mut self, table: Table, key: &Bytes, value: Option<&Bytes>) {
        let old = match value {
            Some(value) => self.map_mut(table).insert(key.clone(), value.clone()),
            None => self.map_mut(table).remove(key),
        };
        if table == Table::State {
            self.sizes
                .replace(key, old.as_ref().map(Bytes::len), value.map(Bytes::len));
        }
    }

    pub(crate) fn shard_bytes(&self) -> BTreeMap<ShardId, u64> {
        let mut shards = self.sizes.by_shard();
        for (id, contents) in &self.segments {
            *shards.entry(id.shard).or_default() += contents.len() as u64;
        }
        shards
    }

    /// The contents of the segments.
    #[doc(hidden)]
    pub fn segment_files(&self) -> &BTreeMap<SegmentId, Bytes> {
        &self.segments
    }

    #[doc(hidden)]
    pub fn segment_files_mut(&mut self) -> &mut BTreeMap<SegmentId, Bytes> {
        &mut self.segments
    }

    /// The format: the highest cluster version whose data the image may contain.
    pub fn level(&self) -> ClusterVersion {
        self.level
    }

    /// All records of a table, in order.
    pub fn records(&self, table: Table) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.map(table).iter()
    }

    /// The number of records in a table.
    pub fn len(&self, table: Table) -> usize {
        self.map(table).len()
    }

    /// Whether all tables are empty.
    pub fn is_empty(&self) -> bool {
        self.log.is_empty() && self.meta.is_empty() && self.state.is_empty()
    }

    fn map(&self, table: Table) -> &Map {
        match table {
            Table::Log => &self.log,
            Table::Meta => &self.meta,
            Table::State => &self.state,
        }
    }

    fn map_mut(&mut self, table: Table) -> &mut Map {
        match table {
            Table::Log => &mut self.log,
            Table::Meta => &mut self.meta,
            Table::State => &mut self.state,
        }
    }
}

fn range<'a>(
    map: &'a Map,
    from: &[u8],
    to: &[u8],
) -> impl DoubleEndedIterator<Item = (&'a Bytes, &'a Bytes)> {
    // `BTreeMap::range` panics on an inverted range, which must be empty instead.
    let to = to.max(from);
    map.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)))
}

fn collect<'a>(records: impl Iterator<Item = (&'a Bytes, &'a Bytes)>, limit: Limit) -> Records {
    let mut collected = Records::new();
    let mut bytes = 0;
    for (key, value) in records {
        if collected.len() >= limit.records || (bytes >= limit.bytes && !collected.is_empty()) {
            break;
        }
        bytes += key.len() + value.len();
        collected.push((key.clone(), value.clone()));
    }
    collected
}

impl Reads for Image {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        check_key(key)?;
        Ok(self.map(table).get(key).cloned())
    }

    fn scan(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        if from < to {
            check_key(from)?;
        }
        Ok(collect(range(self.map(table), from, to), limit))
    }

    fn scan_back(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        Ok(collect(range(self.map(table), from, to).rev(), limit))
    }

    fn segments(&self) -> Option<&dyn SegmentReads> {
        Some(self)
    }
}

impl SegmentReads for Image {
    fn read(&self, shard: ShardId, at: &Location) -> io::Result<Bytes> {
        let number = at.segment;
        let segment = self.segments.get(&SegmentId { shard, number });
        let segment = segment.ok_or(io::ErrorKind::NotFound)?;
        let frame = segment.get(at.offset as usize..at.offset as usize + at.length as usize);
        Ok(segment.slice_ref(frame.ok_or(io::ErrorKind::UnexpectedEof)?))
    }
}
