//! Blocks: runs of sorted records, prefix-compressed as in LevelDB and stored as one zstd frame each.
//!
//! ```text
//! version u8 · (shared key bytes · further key bytes · value bytes, as varints · further key bytes · value)*
//! ```
//!
//! A block is addressed by its content. Its end is chosen by a hash of the key (content-defined chunking), so replicas that store the
//! same records cut them into the same blocks, whenever they do it.

mod cache;
mod packed;

use std::io;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use throng_state::sealing;

pub use self::cache::BlockCache;
pub(crate) use self::packed::PackedBlock;
use super::keys::{MapKey, STATE_KEY_BYTES_MAX};

/// The mean size of a block's keys and values. Larger blocks compress little better, and a cold page reads one or two.
pub const BLOCK_BYTES: usize = 48 * 1024;

/// A block ends at this multiple of its mean size at the latest.
const SIZE_FACTOR_MAX: usize = 5;

/// The largest block that is decoded, which also bounds its frame. It has room for a value of 16 MiB, far above any real record.
pub const BLOCK_BYTES_MAX: usize = 17 * 1024 * 1024;

const VERSION: u8 = 1;
const ZSTD_LEVEL: i32 = 3;

/// The first 128 bits of the SHA-256 of an uncompressed block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BlockId(pub [u8; 16]);

/// What the index knows of a block's contents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub id: BlockId,
    pub first: Bytes,
    pub last: Bytes,
    /// For a block of entries, each channel and its last seq. Newer entries lie in the gaps, and are read without the block.
    runs: Vec<(u64, u64)>,
    /// The size of its keys and values.
    pub bytes: u32,
}

impl Summary {
    /// The key in `from..to` from which on a scan needs the block; `None` if the block has no record in that range.
    pub fn nearest(&self, from: &[u8], to: &[u8], reverse: bool) -> Option<MapKey> {
        let key = |&(channel, seq): &(u64, u64)| {
            let mut key = MapKey::from(&[sealing::ENTRIES]);
            key.extend_from_slice_copy(&channel.to_be_bytes());
            key.extend_from_slice_copy(&seq.to_be_bytes());
            key
        };
        let (low, high) = if self.runs.is_empty() {
            (MapKey::from(&self.first[..]), MapKey::from(&self.last[..]))
        } else {
            let index = match reverse {
                true => self
                    .runs
                    .partition_point(|run| *key(&(run.0, 0)) < *to)
                    .checked_sub(1)?,
                false => self.runs.partition_point(|run| *key(run) < *from),
            };
            let run = self.runs.get(index)?;
            (key(&(run.0, 0)).max(MapKey::from(&self.first[..])), key(run))
        };
        (*low < *to && *high >= *from).then_some(if reverse { high } else { low })
    }

    /// Whether the block may have a record with this key.
    pub fn covers(&self, key: &[u8]) -> bool {
        let mut next = MapKey::from(key);
        next.push(0);
        self.nearest(key, &next, false).is_some()
    }

    /// Whether an unsealed record (`None` for a tombstone) may hide text or a deleted record in the block, which is then *stale*.
    pub fn is_stale_by(&self, key: &[u8], value: Option<&[u8]>) -> bool {
        (value.is_none() || key.first() == Some(&sealing::ENTRIES)) && self.covers(key)
    }
}

/// An uncompressed block with at least one record.
#[derive(Debug, Default)]
pub struct Block {
    encoded: Vec<u8>,
    /// The whole keys, one after another.
    keys: Vec<u8>,
    slots: Vec<Slot>,
    bytes: usize,
}

/// The position of a record's key in [`Block::keys`], and of its value in [`Block::encoded`].
#[derive(Debug, Clone, Copy)]
struct Slot {
    key: (u32, u32),
    value: (u32, u32),
}

impl Block {
    /// Decompresses and parses a frame, which may be hostile.
    pub fn decode(frame: &[u8]) -> io::Result<Self> {
        let size = zstd::zstd_safe::get_frame_content_size(frame).ok().flatten();
        let size = size.and_then(|size| usize::try_from(size).ok());
        let is_one_frame = zstd::zstd_safe::find_frame_compressed_size(frame) == Ok(frame.len());
        let size = size.filter(|size| *size <= BLOCK_BYTES_MAX && is_one_frame);
        let size = size.ok_or_else(|| invalid("it is not one zstd frame of a valid size"))?;
        let encoded = zstd::bulk::decompress(frame, size);
        let mut block = Self {
            encoded: encoded.map_err(|error| invalid(&error.to_string()))?,
            ..Self::default()
        };
        if block.encoded.first() != Some(&VERSION) {
            return Err(invalid("its version is unknown"));
        }
        let mut at = 1;
        while at < block.encoded.len() || block.slots.is_empty() {
            at = block
                .parse_record(at)
                .ok_or_else(|| invalid("a record is malformed"))?;
        }
        Ok(block)
    }

    /// Indexes the record at an offset, and returns the offset of the next one.
    fn parse_record(&mut self, mut at: usize) -> Option<usize> {
        let mut length = || {
            let (length, rest) = postcard::take_from_bytes::<u32>(self.encoded.get(at..)?).ok()?;
            at = self.encoded.len() - rest.len();
            Some(length as usize)
        };
        let (shared, further, value) = (length()?, length()?, length()?);
        let (previous, start) = (
            self.slots.last().map_or(0, |slot| slot.key.0 as usize),
            self.keys.len(),
        );
        let end = (at + further + value <= self.encoded.len()).then_some(at + further + value)?;
        self.bytes += shared + further + value;
        if shared > start - previous || shared + further > STATE_KEY_BYTES_MAX || self.bytes > BLOCK_BYTES_MAX
        {
            return None;
        }
        self.keys.extend_from_within(previous..previous + shared);
        self.keys.extend_from_slice(&self.encoded[at..at + further]);
        self.slots.push(Slot {
            key: (start as u32, self.keys.len() as u32),
            value: ((at + further) as u32, end as u32),
        });
        (self.keys[previous..start] < self.keys[start..]).then_some(end)
    }

    fn push(&mut self, key: &[u8], value: &[u8]) {
        let previous = self.slots.last().map_or(&[][..], |slot| self.key(*slot));
        debug_assert!(previous < key);
        let shared = previous
            .iter()
            .zip(key)
            .take_while(|(one, other)| one == other)
            .count();
        if self.slots.is_empty() {
            self.encoded.push(VERSION);
        }
        for mut length in [shared, key.len() - shared, value.len()] {
            while length >= 0x80 {
                self.encoded.push(length as u8 | 0x80);
                length >>= 7;
            }
            self.encoded.push(length as u8);
        }
        self.encoded.extend_from_slice(&key[shared..]);
        let (key_at, value_at) = (self.keys.len() as u32, self.encoded.len() as u32);
        self.encoded.extend_from_slice(value);
        self.keys.extend_from_slice(key);
        self.slots.push(Slot {
            key: (key_at, self.keys.len() as u32),
            value: (value_at, self.encoded.len() as u32),
        });
        self.bytes += key.len() + value.len();
    }

    /// The zstd frame, with a checksum of its own.
    pub fn compress(&self) -> io::Result<Bytes> {
        let mut zstd = zstd::bulk::Compressor::new(ZSTD_LEVEL)?;
        zstd.include_checksum(true)?;
        Ok(Bytes::copy_from_slice(&zstd.compress(&self.encoded)?))
    }

    /// Hashes the block.
    pub fn summary(&self) -> Summary {
        let digest = Sha256::digest(&self.encoded);
        let positions = self
            .records()
            .map(|(key, _)| sealing::entry_position(key).filter(|_| key.len() == 17));
        let mut runs: Vec<(u64, u64)> = positions.rev().collect::<Option<_>>().unwrap_or_default();
        runs.dedup_by_key(|(channel, _)| *channel);
        runs.reverse();
        Summary {
            id: BlockId(std::array::from_fn(|index| digest[index])),
            first: Bytes::copy_from_slice(self.record(0).0),
            last: Bytes::copy_from_slice(self.record(self.count() - 1).0),
            runs,
            bytes: self.bytes as u32,
        }
    }

    /// The number of records.
    pub fn count(&self) -> usize {
        self.slots.len()
    }

    /// The key and the value of the record at an index below [`Self::count`].
    pub fn record(&self, index: usize) -> (&[u8], &[u8]) {
        let slot = self.slots[index];
        (
            self.key(slot),
            &self.encoded[slot.value.0 as usize..slot.value.1 as usize],
        )
    }

    /// All records, in key order.
    pub fn records(&self) -> impl DoubleEndedIterator<Item = (&[u8], &[u8])> {
        (0..self.count()).map(|index| self.record(index))
    }

    /// The number of records before a key.
    pub(crate) fn rank(&self, key: &[u8]) -> usize {
        self.slots.partition_point(|slot| self.key(*slot) < key)
    }

    fn key(&self, slot: Slot) -> &[u8] {
        &self.keys[slot.key.0 as usize..slot.key.1 as usize]
    }
}

/// The frames of a segment with their offsets, up to the first malformed one.
pub(crate) fn frames(segment: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let offset = end;
        end += zstd::zstd_safe::find_frame_compressed_size(&segment[offset..]).ok()?;
        Some((offset, segment.get(offset..end)?))
    })
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("a block is damaged: {reason}"),
    )
}

/// Cuts ascending records into blocks.
#[derive(Debug)]
pub struct BlockBuilder {
    mean_bytes: usize,
    open: Block,
}

impl BlockBuilder {
    pub fn new(mean_bytes: usize) -> Self {
        Self {
            mean_bytes: mean_bytes.max(1),
            open: Block::default(),
        }
    }

    /// Adds a record, and returns the block that it ends. The chance of that is proportional to the record's size.
    pub fn push(&mut self, key: &[u8], value: &[u8]) -> Option<Block> {
        self.open.push(key, value);
        // A CRC is linear in the consecutive numbers of keys, so it is mixed (Fibonacci hashing).
        let hash = u64::from(crc32fast::hash(key)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let is_boundary = hash as usize % self.mean_bytes < key.len() + value.len();
        (is_boundary || self.open.bytes >= SIZE_FACTOR_MAX * self.mean_bytes).then(|| self.finish())?
    }

    /// Ends the current block, unless it is empty.
    pub fn finish(&mut self) -> Option<Block> {
        Some(std::mem::take(&mut self.open)).filter(|block| block.count() > 0)
    }
}
