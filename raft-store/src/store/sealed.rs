//! Reads of one generation of a shard's state: the unsealed records in the state table, merged over the sealed blocks.
//!
//! An unsealed record or a tombstone hides the sealed record of its key. The store's own records follow those of the state machine:
//!
//! | key after the generation | value |
//! |---|---|
//! | `0xff 0x01`, last key of a block | its [`Descriptor`]; the key ranges of these blocks are disjoint, and each is within one table |
//! | `0xff 0x02`, segment u64 | a purge mark: the Unix time in milliseconds since which the segment has had removed records |
//! | `0xff 0x03`, block id | the descriptor of a block that an unfinished snapshot transfer has staged |
//! | `0xff 0x04` | empty; the purge marks of this generation are complete |

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use throng_state::sealing;

use super::block::{Block, BlockId, PackedBlock};
use super::keys::{self, MapKey};
use super::lookup::Lookup;
use super::merged::order;
use super::record::{self, RecordError};
use super::segments::{Descriptor, Location, SEGMENTS_DIR, SegmentId};
use super::{Batch, FailureKind, Limit, Reads, Records, StoreFailure, Table, dir};

/// The first format with segments and tombstones.
pub const SEALED_FORMAT: ClusterVersion = ClusterVersion::V5;

/// The exclusive upper bound of the state machine's keys.
pub const STATE_END: &[u8] = &[0xff];

/// The key prefixes of the store's own records.
pub(crate) const INDEX: [u8; 2] = [0xff, 1];
pub(crate) const PURGE_MARKS: [u8; 2] = [0xff, 2];
pub(crate) const STAGED: [u8; 2] = [0xff, 3];
pub(crate) const MARKS_COMPLETE: [u8; 2] = [0xff, 4];

/// The blocks that a non-blocking read decompresses at most: under a millisecond of work.
const INLINE_BLOCKS_MAX: u64 = 4;

/// The size of one scan of a long iteration.
const PAGE: Limit = Limit {
    records: 4_096,
    bytes: 1024 * 1024,
};

/// The key of a block's descriptor in the index.
pub(crate) fn index_key(last: &[u8]) -> Vec<u8> {
    [&INDEX, last].concat()
}

/// The key of a staged block's descriptor.
pub(crate) fn staged_key(id: BlockId) -> Vec<u8> {
    [&STAGED[..], &id.0].concat()
}

/// The exclusive upper bound of the keys with one of the prefixes above.
pub(crate) fn prefix_end(prefix: [u8; 2]) -> [u8; 2] {
    [prefix[0], prefix[1] + 1]
}

/// Writes a record of a generation, or deletes it. In a store of `format`, that may take a tombstone.
pub fn put_change(
    batch: &mut Batch,
    (shard, generation): (ShardId, u32),
    format: ClusterVersion,
    key: &[u8],
    value: Option<&[u8]>,
) {
    let stored_key = keys::state(shard, generation, key);
    match value {
        Some(value) => batch.put(Table::State, stored_key.clone(), record::seal(&stored_key, value)),
        None => delete(batch, format, stored_key),
    }
}

/// Deletes the record of a whole key. The sealer may be copying it into a block, so its tombstone cannot depend on the index.
pub(crate) fn delete(batch: &mut Batch, format: ClusterVersion, key: Bytes) {
    if format >= SEALED_FORMAT && sealing::is_sealable(&key[keys::STATE_PREFIX..]) {
        let tombstone = record::tombstone(&key);
        batch.put(Table::State, key, tombstone);
    } else {
        batch.delete(Table::State, key);
    }
}

/// Why state cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error(transparent)]
    Store(#[from] StoreFailure),
    /// A record or a block is corrupt, or a segment is missing.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// A [non-blocking](StateReads::non_blocking) read needs the disk.
    #[error("the record is not in memory")]
    Miss,
}

impl From<ReadError> for io::Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Store(failure) => failure.into(),
            error => Self::new(io::ErrorKind::InvalidData, error),
        }
    }
}

/// An unsealed record by the state machine's key; `None` is a tombstone.
pub(crate) type Unsealed = (Bytes, Option<Bytes>);

/// One generation in one view. Keys and values are those of the state machine, and every checksum is verified.
pub struct StateReads<'a> {
    reads: &'a dyn Reads,
    shard: ShardId,
    generation: u32,
    may_block: bool,
    blocks_read: Cell<u64>,
}

impl std::fmt::Debug for StateReads<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateReads")
            .field("shard", &self.shard)
            .finish_non_exhaustive()
    }
}

impl<'a> StateReads<'a> {
    pub fn new(reads: &'a dyn Reads, shard: ShardId, generation: u32) -> Self {
        Self {
            reads,
            shard,
            generation,
            may_block: true,
            blocks_read: Cell::new(0),
        }
    }

    /// Makes a read fail with [`ReadError::Miss`] instead of waiting for the disk.
    #[must_use]
    pub(crate) fn non_blocking(self) -> Self {
        Self {
            may_block: false,
            ..self
        }
    }

    /// The number of blocks decompressed so far.
    pub(crate) fn blocks_read(&self) -> u64 {
        self.blocks_read.get()
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        if let Some(unsealed) = self.get_unsealed(key)? {
            return Ok(unsealed);
        }
        if !sealing::is_sealable(key) {
            return Ok(None);
        }
        let Some(descriptor) = self.block_from(key)?.filter(|block| block.summary.covers(key)) else {
            return Ok(None);
        };
        let block = self.cached_block(&descriptor)?;
        let Some(run) = block.runs(key, key).next().map(|index| block.run(index)) else {
            return Ok(None);
        };
        let found = Some(run.record(run.rank(key))).filter(|(other, _)| *other == key);
        Ok(found.map(|(_, value)| Bytes::copy_from_slice(value)))
    }

    /// Records with `from <= key < to`, in descending order if `reverse`.
    pub fn scan(&self, from: &[u8], to: &[u8], limit: Limit, reverse: bool) -> Result<Records, ReadError> {
        let to = to.min(STATE_END);
        let mut records = Records::new();
        if from >= to || limit.records == 0 {
            return Ok(records);
        }
        let mut unsealed = UnsealedCursor::new(from, to, limit, reverse);
        let mut sealed = SealedCursor::new(from, to, reverse);
        let mut bytes = 0;
        while records.len() < limit.records && (bytes < limit.bytes || records.is_empty()) {
            let newer = unsealed.peek(self)?.map(|(key, _)| &key[..]);
            let older = sealed.peek_until(self, newer)?;
            let first = older
                .map(|(key, _)| newer.map_or(std::cmp::Ordering::Less, |newer| order(key, newer, reverse)));
            let record = match older.filter(|_| first.is_some_and(|first| first.is_lt())) {
                Some((key, value)) => (Bytes::copy_from_slice(key), Some(Bytes::copy_from_slice(value))),
                None => match unsealed.page.pop_front() {
                    Some(record) => record,
                    None => break,
                },
            };
            if first.is_some_and(|first| first.is_le()) {
                sealed.advance();
            }
            if let (key, Some(value)) = record {
                bytes += key.len() + value.len();
                records.push((key, value));
            }
        }
        Ok(records)
    }

    /// The next records of a pass over the whole state, which begins with an empty `cursor`; none at its end.
    pub fn next_page(&self, cursor: &mut Bytes) -> Result<Records, ReadError> {
        let page = self.scan(cursor, STATE_END, PAGE, false)?;
        if let Some((last, _)) = page.last() {
            *cursor = keys::successor(last);
        }
        Ok(page)
    }

    /// The unsealed value of a key: `Some(None)` for a tombstone.
    pub(crate) fn get_unsealed(&self, key: &[u8]) -> Result<Option<Option<Bytes>>, ReadError> {
        let key = keys::state(self.shard, self.generation, key);
        self.admit(Lookup::point(Table::State, &key))?;
        let stored = self.reads.get(Table::State, &key)?;
        Ok(stored
            .map(|stored| record::open_state(&key, &stored))
            .transpose()?)
    }

    /// The unsealed records and tombstones of a range, which may be one of the store's own.
    pub(crate) fn scan_unsealed(
        &self,
        (from, to): (&[u8], &[u8]),
        limit: Limit,
        reverse: bool,
    ) -> Result<Vec<Unsealed>, ReadError> {
        let [from, to] = [from, to].map(|key| keys::state(self.shard, self.generation, key));
        let lookup = Lookup {
            is_reverse: reverse,
            ..Lookup::range(Table::State, &from, &to, limit)
        };
        self.admit(lookup)?;
        let open =
            |(key, stored): (Bytes, Bytes)| Ok((keys::state_inner(&key), record::open_state(&key, &stored)?));
        lookup.scan(self.reads)?.into_iter().map(open).collect()
    }

    /// Visits all of [`Self::scan_unsealed`], in ascending order.
    pub(crate) fn for_each_unsealed(
        &self,
        (from, to): (&[u8], &[u8]),
        visit: &mut dyn FnMut(Unsealed) -> Result<(), ReadError>,
    ) -> Result<(), ReadError> {
        let mut cursor = UnsealedCursor::new(from, to, PAGE, false);
        while cursor.peek(self)?.is_some() {
            cursor.page.drain(..).try_for_each(&mut *visit)?;
        }
        Ok(())
    }

    /// Visits the descriptors with a prefix, [`INDEX`] or [`STAGED`], in key order.
    pub(crate) fn for_each_block(
        &self,
        prefix: [u8; 2],
        visit: &mut dyn FnMut(Descriptor),
    ) -> Result<(), ReadError> {
        self.for_each_unsealed((&prefix, &prefix_end(prefix)), &mut |record| {
            self.descriptor(&record).map(&mut *visit)
        })
    }

    /// Decodes a record of the index.
    pub(crate) fn descriptor(&self, (key, value): &Unsealed) -> Result<Descriptor, ReadError> {
        let descriptor = value.as_deref().and_then(Descriptor::decode);
        descriptor.ok_or_else(|| self.corrupt(key, "it is not the descriptor of a block".to_owned()))
    }

    /// The first block that ends at or after a key.
    pub(crate) fn block_from(&self, key: &[u8]) -> Result<Option<Descriptor>, ReadError> {
        let found = self.scan_unsealed((&index_key(key), &prefix_end(INDEX)), Limit::records(1), false)?;
        found.first().map(|record| self.descriptor(record)).transpose()
    }

    /// The last block that ends within a range.
    pub(crate) fn block_before(&self, from: &[u8], to: &[u8]) -> Result<Option<Descriptor>, ReadError> {
        let found = self.scan_unsealed((&index_key(from), &index_key(to)), Limit::records(1), true)?;
        found.first().map(|record| self.descriptor(record)).transpose()
    }

    /// Reads and checks a block's frame.
    pub(crate) fn frame(&self, descriptor: &Descriptor) -> Result<Bytes, ReadError> {
        let at = &descriptor.location;
        let frame = match self.reads.segments() {
            Some(segments) if self.may_block => segments.read(self.shard, at),
            Some(segments) => Ok(segments.try_read(self.shard, at).ok_or(ReadError::Miss)?),
            None => Err(io::ErrorKind::Unsupported.into()),
        };
        check_frame(self.shard, at, frame)
    }

    /// Reads a whole segment of this size, unchecked; `None` after any error.
    pub(crate) fn segment(&self, number: u64, bytes: u64) -> Option<Bytes> {
        let whole = Location {
            segment: number,
            offset: 0,
            length: bytes.try_into().ok()?,
            crc: 0,
        };
        self.reads.segments()?.read(self.shard, &whole).ok()
    }

    /// Reads and decodes a block, bypassing the cache.
    pub(crate) fn block(&self, descriptor: &Descriptor) -> Result<Block, ReadError> {
        let block = Block::decode(&self.frame(descriptor)?);
        self.blocks_read.set(self.blocks_read.get() + 1);
        block.map_err(|error| damaged(self.shard, &descriptor.location, &error.to_string()))
    }

    fn cached_block(&self, descriptor: &Descriptor) -> Result<Arc<PackedBlock>, ReadError> {
        let Some(cache) = self.reads.segments().and_then(|segments| segments.cache()) else {
            return Ok(Arc::new(self.block(descriptor)?.into()));
        };
        if let Some(block) = cache.get(descriptor.summary.id) {
            return Ok(block);
        }
        if !self.may_block && self.blocks_read() >= INLINE_BLOCKS_MAX {
            return Err(ReadError::Miss);
        }
        let block = Arc::new(PackedBlock::from(self.block(descriptor)?));
        cache.insert(descriptor.summary.id, Arc::clone(&block));
        Ok(block)
    }

    fn admit(&self, lookup: Lookup<'_>) -> Result<(), ReadError> {
        match self.may_block || self.reads.is_cached(lookup) {
            true => Ok(()),
            false => Err(ReadError::Miss),
        }
    }

    fn corrupt(&self, key: &[u8], reason: String) -> ReadError {
        RecordError::new(
            Table::State,
            &keys::state(self.shard, self.generation, key),
            reason,
        )
        .into()
    }
}

/// Verifies the result of reading a block's frame from its segment.
pub(crate) fn check_frame(
    shard: ShardId,
    at: &Location,
    read: io::Result<Bytes>,
) -> Result<Bytes, ReadError> {
    match read {
        Ok(frame) if crc32fast::hash(&frame) == at.crc => Ok(frame),
        Ok(_) => Err(damaged(shard, at, "its checksum does not match")),
        Err(error) if dir::is_corruption(&error) => Err(damaged(shard, at, &error.to_string())),
        // An error such as a missing permission does not mean that the data is corrupt.
        Err(error) => {
            let text = format!("{} cannot be read: {error}", place(shard, at));
            Err(StoreFailure::new(FailureKind::Io, text).into())
        }
    }
}

/// The error for a block that is corrupt or missing. Like every key of the store, its key begins with the shard.
pub(crate) fn damaged(shard: ShardId, at: &Location, reason: &str) -> ReadError {
    let reason = format!("{}: {reason}", place(shard, at));
    RecordError::new(Table::State, &shard.0.to_be_bytes(), reason).into()
}

fn place(shard: ShardId, at: &Location) -> String {
    let segment = SegmentId {
        shard,
        number: at.segment,
    };
    format!("the block at byte {} of {SEGMENTS_DIR}/{segment}", at.offset)
}

/// A position in the unsealed records of a range.
struct UnsealedCursor {
    /// The range that is not read yet; `None` at its end.
    rest: Option<(MapKey, MapKey)>,
    limit: Limit,
    reverse: bool,
    page: VecDeque<Unsealed>,
}

impl UnsealedCursor {
    fn new(from: &[u8], to: &[u8], limit: Limit, reverse: bool) -> Self {
        Self {
            rest: Some((MapKey::from(from), MapKey::from(to))),
            limit,
            reverse,
            page: VecDeque::new(),
        }
    }

    fn peek(&mut self, state: &StateReads<'_>) -> Result<Option<&Unsealed>, ReadError> {
        if self.page.is_empty()
            && let Some((from, to)) = self.rest.take()
        {
            let page = state.scan_unsealed((&from, &to), self.limit, self.reverse)?;
            let may_have_more = page.len() >= self.limit.records || self.limit.bytes < usize::MAX;
            self.rest = page
                .last()
                .filter(|_| may_have_more)
                .map(|(last, _)| match self.reverse {
                    true => (from, MapKey::from(&last[..])),
                    false => (MapKey::from(&keys::successor(last)[..]), to),
                });
            // A further page is needed only after tombstones, which come in long runs.
            self.limit.records = self
                .limit
                .records
                .max(self.limit.records.min(PAGE.records / 4) * 4);
            self.page = page.into();
        }
        Ok(self.page.front())
    }
}

/// A position in the sealed records of a range. A block is read only when the scan reaches it.
struct SealedCursor<'r> {
    range: (&'r [u8], &'r [u8]),
    reverse: bool,
    position: Position,
    /// The current run of a block, and the records that are left of it.
    run: Block,
    left: Range<usize>,
}

/// A key and its value, within a block.
type SealedRecord<'b> = (&'b [u8], &'b [u8]);

enum Position {
    Start,
    /// Before a block, which has no record that precedes the key.
    Before(Descriptor, MapKey),
    /// In a block with this last key, of which these runs are left.
    Within(Bytes, Arc<PackedBlock>, Range<usize>),
    End,
}

impl<'r> SealedCursor<'r> {
    fn new(from: &'r [u8], to: &'r [u8], reverse: bool) -> Self {
        let overlaps = |tag: &u8| from < &[tag + 1][..] && &[*tag][..] < to;
        Self {
            range: (from, to),
            reverse,
            position: match sealing::TABLES.iter().any(overlaps) {
                true => Position::Start,
                false => Position::End,
            },
            run: Block::default(),
            left: 0..0,
        }
    }

    /// The next record; `None` at the end, and possibly if it follows `until`.
    fn peek_until(
        &mut self,
        state: &StateReads<'_>,
        until: Option<&[u8]>,
    ) -> Result<Option<SealedRecord<'_>>, ReadError> {
        let (from, to) = self.range;
        while self.left.is_empty() {
            if let Position::Within(_, block, runs) = &mut self.position
                && let Some(index) = take_next(runs, self.reverse)
            {
                self.run = block.run(index);
                self.left = self.run.rank(from)..self.run.rank(to);
                continue;
            }
            self.position = match &self.position {
                Position::Start => self.seek(state, None)?,
                Position::Before(_, nearest)
                    if until.is_some_and(|until| order(until, nearest, self.reverse).is_lt()) =>
                {
                    return Ok(None);
                }
                Position::Before(descriptor, _) => {
                    let block = state.cached_block(descriptor)?;
                    let runs = block.runs(from, to);
                    Position::Within(descriptor.summary.last.clone(), block, runs)
                }
                Position::Within(last, ..) => self.seek(state, Some(last.clone()))?,
                Position::End => return Ok(None),
            };
        }
        Ok(take_next(&mut self.left.clone(), self.reverse).map(|index| self.run.record(index)))
    }

    fn advance(&mut self) {
        take_next(&mut self.left, self.reverse);
    }

    /// Finds the next block that may have records in the range, after the one with the last key `passed`.
    fn seek(&self, state: &StateReads<'_>, mut passed: Option<Bytes>) -> Result<Position, ReadError> {
        let (from, to) = self.range;
        loop {
            let next = match (&passed, self.reverse) {
                (None, false) => state.block_from(from)?,
                (Some(last), false) if last[..] >= *to => None,
                (Some(last), false) => state.block_from(&keys::successor(last))?,
                (None, true) => match state.block_from(to)? {
                    Some(across) => Some(across),
                    None => state.block_before(from, to)?,
                },
                (Some(last), true) => state.block_before(from, last)?,
            };
            let Some(next) = next else {
                return Ok(Position::End);
            };
            if let Some(nearest) = next.summary.nearest(from, to, self.reverse) {
                return Ok(Position::Before(next, nearest));
            }
            passed = Some(next.summary.last);
        }
    }
}

fn take_next(indexes: &mut Range<usize>, reverse: bool) -> Option<usize> {
    if reverse {
        indexes.next_back()
    } else {
        indexes.next()
    }
}
