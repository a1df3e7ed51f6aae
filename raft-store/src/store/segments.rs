//! Segments: immutable files of [blocks](super::block), each a plain sequence of zstd frames, and the descriptors that locate a block.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use throng_protocol::ids::ShardId;

pub use super::block::BlockCache;
use super::block::Summary;

/// The directory of the segments, within that of a store.
pub const SEGMENTS_DIR: &str = "segments";

/// The usual size of a segment, and so the cost of removing one old message from the disk.
pub const SEGMENT_BYTES: usize = 4 * 1024 * 1024;

const DESCRIPTOR_VERSION: u8 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SegmentId {
    pub shard: ShardId,
    pub number: u64,
}

/// The file's name in [`SEGMENTS_DIR`].
impl fmt::Display for SegmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}.zst", self.shard, self.number)
    }
}

impl SegmentId {
    /// The segment with this file name.
    pub fn parse(name: &str) -> Option<Self> {
        let (shard, number) = name.strip_suffix(".zst")?.split_once('-')?;
        let id = Self {
            shard: ShardId(shard.parse().ok()?),
            number: number.parse().ok()?,
        };
        (id.to_string() == name).then_some(id)
    }
}

/// The place of a block's frame in a segment of its shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Location {
    pub segment: u64,
    pub offset: u32,
    pub length: u32,
    /// The CRC-32 of the frame.
    pub crc: u32,
}

/// A record of the block index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    pub summary: Summary,
    pub location: Location,
    /// Segments that may have earlier copies of its records, in dead blocks. Removed text must leave those too.
    pub superseded: Vec<u64>,
}

impl Descriptor {
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(&(DESCRIPTOR_VERSION, self)).expect("invariant: encoding into a vector cannot fail")
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(&[DESCRIPTOR_VERSION])?).ok()
    }
}

/// Read access to the segments of a store.
pub trait SegmentReads {
    /// The bytes at a location, unchecked. Blocks.
    fn read(&self, shard: ShardId, at: &Location) -> io::Result<Bytes>;

    /// Like [`Self::read`], but `None` if that might block or fail.
    fn try_read(&self, shard: ShardId, at: &Location) -> Option<Bytes> {
        self.read(shard, at).ok()
    }

    /// Makes the next read of a segment find its contents on the disk, not in a cache.
    fn evict(&self, _id: SegmentId) {}

    fn cache(&self) -> Option<&BlockCache> {
        None
    }
}

/// The segments of a store that is open for writing. The calls block.
pub trait Segments: SegmentReads + Send + Sync {
    /// The numbers and sizes of a shard's segments.
    fn list(&self, shard: ShardId) -> BTreeMap<u64, u64>;

    /// Writes a segment, and returns its new number once it is durable. A failure does not fail the store.
    fn create(&self, shard: ShardId, contents: &[u8]) -> io::Result<u64>;

    /// Durably deletes a segment, which may be absent.
    fn remove(&self, id: SegmentId) -> io::Result<()>;

    /// The room on the disk.
    fn free_bytes(&self) -> u64;

    fn pins(&self) -> &Pins;

    /// Keeps the segments of every view that is opened from now on. [`Store::read`](super::Store::read) does so for its own duration.
    fn pin(&self) -> SegmentPin {
        self.pins().pin()
    }
}

/// Collects the frames of a new segment.
#[derive(Debug, Default)]
pub struct SegmentWriter {
    contents: Vec<u8>,
    blocks: Vec<Descriptor>,
}

impl SegmentWriter {
    pub fn push(&mut self, summary: Summary, frame: &[u8], superseded: Vec<u64>) {
        let location = Location {
            segment: 0,
            offset: self.contents.len() as u32,
            length: frame.len() as u32,
            crc: crc32fast::hash(frame),
        };
        self.contents.extend_from_slice(frame);
        self.blocks.push(Descriptor {
            summary,
            location,
            superseded,
        });
    }

    /// The size of the segment so far.
    pub fn bytes(&self) -> usize {
        self.contents.len()
    }

    /// Makes the segment durable, unless it is empty, and returns the descriptors of its blocks. The writer is empty afterwards.
    pub fn write(&mut self, segments: &dyn Segments, shard: ShardId) -> io::Result<Vec<Descriptor>> {
        let Self { contents, mut blocks } = std::mem::take(self);
        if !blocks.is_empty() {
            let number = segments.create(shard, &contents)?;
            blocks
                .iter_mut()
                .for_each(|block| block.location.segment = number);
        }
        Ok(blocks)
    }
}

/// Epoch-based reclamation: a segment that has left the index is deleted only after the readers that may have seen it there.
#[derive(Debug, Default)]
pub struct Pins(Mutex<Epochs>);

#[derive(Debug, Default)]
struct Epochs {
    current: Arc<u64>,
    /// The ended epochs that still had readers, oldest first.
    ended: Vec<Weak<u64>>,
}

/// A reader's hold on its epoch.
#[derive(Debug, Clone)]
pub struct SegmentPin {
    _epoch: Arc<u64>,
}

impl Pins {
    pub fn pin(&self) -> SegmentPin {
        let _epoch = Arc::clone(&self.0.lock().current);
        SegmentPin { _epoch }
    }

    /// Ends the current epoch, and returns its number.
    pub(crate) fn advance(&self) -> u64 {
        let mut epochs = self.0.lock();
        let next = Arc::new(*epochs.current + 1);
        let ended = std::mem::replace(&mut epochs.current, next);
        epochs.ended.retain(|epoch| epoch.strong_count() > 0);
        epochs.ended.push(Arc::downgrade(&ended));
        *ended
    }

    /// Whether all readers of an ended epoch and of those before it are gone.
    pub(crate) fn is_released(&self, epoch: u64) -> bool {
        let oldest = self.0.lock().ended.iter().find_map(Weak::upgrade);
        oldest.is_none_or(|oldest| *oldest > epoch)
    }
}
