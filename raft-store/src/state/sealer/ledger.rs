//! The live bytes and the purge mark of each of a shard's segments. It is derived from the block index, and chooses what to compact.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use throng_protocol::ids::ShardId;

use crate::store::block::{Block, frames};
use crate::store::sealed::{self, INDEX, MARKS_COMPLETE, PURGE_MARKS, ReadError, STAGED, StateReads};
use crate::store::segments::{Descriptor, Location};

/// A segment is compacted once this fraction of it is dead, which bounds both the wasted space and the write amplification.
const DEAD_DIVISOR: u64 = 8;

/// The same for a segment with a purge mark, which has to be rewritten soon anyway.
const MARKED_DEAD_DIVISOR: u64 = 32;

/// Segments below this fraction of the usual size are merged, once there are [`SMALL_SEGMENTS_MAX`].
const SMALL_DIVISOR: u64 = 4;
const SMALL_SEGMENTS_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The segments with blocks in the index.
    pub segments: BTreeMap<u64, Segment>,
    /// The segments of an unfinished snapshot transfer.
    pub staged: BTreeSet<u64>,
    /// False for a generation from a snapshot or a backup, in which any dead block may have removed records.
    pub has_all_marks: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Segment {
    pub bytes: u64,
    pub live_bytes: u64,
    /// Since when it has had removed records, in Unix milliseconds.
    pub marked_ms: Option<u64>,
}

impl Ledger {
    /// Scans the index. `files` has the size of each segment on the disk; one that is missing or too short is an error.
    pub fn load(
        state: &StateReads<'_>,
        shard: ShardId,
        files: &BTreeMap<u64, u64>,
    ) -> Result<Self, ReadError> {
        let mut ledger = Self::default();
        let mut lost = None;
        state.for_each_block(INDEX, &mut |block| {
            let bytes = files.get(&block.location.segment).copied();
            ledger.add(&block, bytes.unwrap_or(0));
            if bytes < Some(u64::from(block.location.offset) + u64::from(block.location.length)) {
                lost.get_or_insert_with(|| {
                    sealed::damaged(shard, &block.location, "the file is missing or truncated")
                });
            }
        })?;
        state.for_each_block(STAGED, &mut |block| {
            _ = ledger.staged.insert(block.location.segment)
        })?;
        state.for_each_unsealed((&PURGE_MARKS, &sealed::prefix_end(PURGE_MARKS)), &mut |(
            key,
            value,
        )| {
            let number = |bytes: &[u8]| bytes.last_chunk().copied().map_or(0, u64::from_be_bytes);
            if let Some(segment) = ledger.segments.get_mut(&number(&key)) {
                segment.marked_ms = Some(number(&value.unwrap_or_default()));
            }
            Ok(())
        })?;
        ledger.has_all_marks = state.get_unsealed(&MARKS_COMPLETE)?.is_some();
        lost.map_or(Ok(ledger), Err)
    }

    /// Accounts for a block that has entered the index, in a segment of `bytes`.
    pub fn add(&mut self, block: &Descriptor, bytes: u64) {
        let segment = self.segments.entry(block.location.segment).or_insert(Segment {
            bytes,
            live_bytes: 0,
            marked_ms: None,
        });
        segment.live_bytes += u64::from(block.location.length);
    }

    /// Accounts for a block that has left the index. Returns its segment if that has no live block left.
    pub fn remove(&mut self, block: &Descriptor) -> Option<u64> {
        let number = block.location.segment;
        let segment = self.segments.get_mut(&number)?;
        segment.live_bytes -= u64::from(block.location.length);
        (segment.live_bytes == 0).then(|| self.segments.remove(&number).map(|_| number))?
    }

    /// Whether the index or a transfer refers to a segment.
    pub fn uses(&self, number: u64) -> bool {
        self.segments.contains_key(&number) || self.staged.contains(&number)
    }

    /// The segments that are marked since `marked_until_ms` or earlier. A mark from the future is due too, since the clock was wrong.
    pub fn purges(&self, marked_until_ms: u64, now_ms: u64, segment_bytes: u64) -> Vec<u64> {
        let is_due = |segment: &Segment| {
            segment
                .marked_ms
                .is_some_and(|ms| ms <= marked_until_ms || ms > now_ms)
        };
        self.select(&is_due, segment_bytes)
    }

    /// The segments whose compaction returns disk space, or reduces the number of files.
    pub fn compactions(&self, segment_bytes: u64) -> Vec<u64> {
        let is_small = |segment: &Segment| segment.bytes < segment_bytes / SMALL_DIVISOR;
        let merges = self.segments.values().filter(|segment| is_small(segment)).count() >= SMALL_SEGMENTS_MAX;
        let is_sparse = |segment: &Segment| {
            let divisor = segment.marked_ms.map_or(DEAD_DIVISOR, |_| MARKED_DEAD_DIVISOR);
            segment.bytes.saturating_sub(segment.live_bytes) > segment.bytes / divisor
        };
        self.select(
            &|segment| is_sparse(segment) || merges && is_small(segment),
            segment_bytes,
        )
    }

    /// The first of the segments that match, up to about one new segment of live bytes.
    fn select(&self, matches: &dyn Fn(&Segment) -> bool, segment_bytes: u64) -> Vec<u64> {
        let mut bytes = 0;
        let matching = self.segments.iter().filter(|(_, segment)| matches(segment));
        let fitting = matching.take_while(|(_, segment)| {
            let is_first = bytes == 0;
            bytes += segment.live_bytes;
            is_first || bytes <= segment_bytes
        });
        fitting.map(|(number, _)| *number).collect()
    }

    /// The segments with these numbers.
    pub fn get_all(&self, numbers: &[u64]) -> Vec<(u64, Segment)> {
        let get = |number: &u64| Some((*number, *self.segments.get(number)?));
        numbers.iter().filter_map(get).collect()
    }
}

/// The live blocks of a segment, with their checked frames. Each frame's last key leads to its descriptor, so the cost does not grow
/// with the index.
pub(super) fn live_blocks(
    state: &StateReads<'_>,
    (number, segment): (u64, Segment),
) -> Result<Vec<(Descriptor, Bytes)>, ReadError> {
    let (mut blocks, mut live_bytes) = (Vec::new(), 0);
    let contents = state.segment(number, segment.bytes).unwrap_or_default();
    for (offset, frame) in frames(&contents) {
        let Ok(block) = Block::decode(frame) else { break };
        let descriptor = state.block_from(block.record(block.count() - 1).0)?;
        let is_here = |at: &Location| {
            (at.segment, at.offset as usize, at.crc) == (number, offset, crc32fast::hash(frame))
        };
        if let Some(descriptor) = descriptor.filter(|descriptor| is_here(&descriptor.location)) {
            live_bytes += frame.len() as u64;
            blocks.push((descriptor, contents.slice_ref(frame)));
        }
    }
    if live_bytes == segment.live_bytes {
        return Ok(blocks);
    }
    // The file is damaged, which matters only if it affects a live block.
    let mut live = Vec::new();
    state.for_each_block(INDEX, &mut |block| {
        live.extend(Some(block).filter(|block| block.location.segment == number))
    })?;
    live.into_iter()
        .map(|block| state.frame(&block).map(|frame| (block, frame)))
        .collect()
}
