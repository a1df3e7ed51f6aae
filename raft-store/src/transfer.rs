//! The block stream: the format of refills and backups from cluster version 5 on.
//!
//! All state travels as compressed, content-addressed [blocks](crate::store::block). The receiver first lists the blocks that it has,
//! and the stream only names those (delta transfer). That makes a backup incremental, and lets an interrupted refill resume.
//!
//! ```text
//! "TRBS" · Begin · (Shard+ · Block*)* · End        part = tag u8 · length u32 · body
//!
//! Begin   level u16
//! Shard   shard u32 · number of metadata records u32 · (key length u32 · value length u32 · key · value)*
//! Block   id [16] · is sealed u8 · zstd frame, or nothing if the receiver has the block
//! End     CRC-32 of all preceding bytes u32
//! ```
//!
//! Shards ascend. Within a shard, the sealed blocks ascend by key, and so do the unsealed ones, whose records take precedence.

pub(crate) mod capture;
pub(crate) mod staging;

use std::io;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use throng_state::sealing;

use crate::log::decode_meta;
use crate::raft::types::Applied;
use crate::store::block::{Block, BlockId, Summary};
use crate::store::keys::{self, Meta, STATE_KEY_BYTES_MAX};
use crate::store::sealed::{INDEX, ReadError, SEALED_FORMAT, STATE_END};
use crate::store::{Records, Table, record};

/// The maximum size of a chunk on the network.
pub(crate) const CHUNK_BYTES: usize = 256 * 1024;

/// The first bytes of a stream. An LMDB file, which is the backup stream of the older cluster versions, begins with zeros.
pub const MAGIC: &[u8; 4] = b"TRBS";

/// The longest body of a part: above the largest record or log entry, but a harmless allocation.
pub const PART_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The length of a block id, in the stream and in the lists of known blocks.
pub const ID_BYTES: usize = 16;

/// The most ids in one message of such a list: 256 KiB.
pub const IDS_PER_MESSAGE: usize = 16 * 1024;

/// The most known blocks that a sender remembers: those of some billions of messages, in 256 MiB. It sends the others again.
pub const KNOWN_BLOCKS_MAX: usize = 16 * 1024 * 1024;

/// Tag and length.
const HEADER_BYTES: usize = 5;

const BEGIN: u8 = 1;
const SHARD: u8 = 2;
const BLOCK: u8 = 3;
const END: u8 = 4;

/// One element of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    Begin {
        /// The store format that the records need.
        level: ClusterVersion,
    },
    /// Begins a shard, or continues its log. The records are as stored: with their full keys and their checksums.
    Shard {
        shard: ShardId,
        meta: Records,
        log: Records,
    },
    /// A block of the current shard's state.
    Block {
        id: BlockId,
        /// Whether it belongs into a segment. The records of the others belong into LMDB.
        is_sealed: bool,
        /// `None` if the receiver has listed the block.
        frame: Option<Bytes>,
    },
    End,
}

impl Part {
    /// The length of the part's encoding.
    pub(crate) fn bytes(&self) -> usize {
        HEADER_BYTES
            + match self {
                Self::Begin { .. } => MAGIC.len() + 2,
                Self::Shard { meta, log, .. } => {
                    let records = meta.iter().chain(log);
                    8 + records
                        .map(|(key, value)| 8 + key.len() + value.len())
                        .sum::<usize>()
                }
                Self::Block { frame, .. } => ID_BYTES + 1 + frame.as_ref().map_or(0, Bytes::len),
                Self::End => 4,
            }
    }
}

/// The blocks that a receiver has.
#[derive(Debug, Clone, Default)]
pub struct KnownBlocks(Vec<[u8; ID_BYTES]>);

impl KnownBlocks {
    /// Adds concatenated ids, up to [`KNOWN_BLOCKS_MAX`].
    pub fn extend(&mut self, ids: &[u8]) -> io::Result<()> {
        let (ids, []) = ids.as_chunks() else {
            return Err(invalid("a list of block ids ends within an id"));
        };
        self.0.extend(ids.iter().take(KNOWN_BLOCKS_MAX - self.0.len()));
        Ok(())
    }

    pub fn is_full(&self) -> bool {
        self.0.len() == KNOWN_BLOCKS_MAX
    }

    /// The ids in ascending order.
    pub(crate) fn into_sorted(mut self) -> Vec<[u8; ID_BYTES]> {
        self.0.sort_unstable();
        self.0
    }
}

/// Encodes the parts of one stream, in order.
#[derive(Debug, Clone, Default)]
pub struct PartEncoder {
    crc: crc32fast::Hasher,
}

impl PartEncoder {
    pub fn encode(&mut self, part: &Part) -> Bytes {
        let mut out = BytesMut::with_capacity(part.bytes());
        let tag = match part {
            Part::Begin { .. } => {
                out.put_slice(MAGIC);
                BEGIN
            }
            Part::Shard { .. } => SHARD,
            Part::Block { .. } => BLOCK,
            Part::End => END,
        };
        let body = part.bytes() - HEADER_BYTES - out.len();
        out.put_u8(tag);
        put_length(&mut out, body);
        match part {
            Part::Begin { level } => out.put_u16(level.number()),
            Part::Shard { shard, meta, log } => {
                out.put_u32(shard.0);
                put_length(&mut out, meta.len());
                for (key, value) in meta.iter().chain(log) {
                    put_length(&mut out, key.len());
                    put_length(&mut out, value.len());
                    out.put_slice(key);
                    out.put_slice(value);
                }
            }
            Part::Block { id, is_sealed, frame } => {
                out.put_slice(&id.0);
                out.put_u8(u8::from(*is_sealed));
                out.put_slice(frame.as_deref().unwrap_or_default());
            }
            Part::End => {}
        }
        self.crc.update(&out);
        if *part == Part::End {
            out.put_u32(self.crc.clone().finalize());
        }
        out.freeze()
    }

    /// Adds parts that are encoded already to the checksum.
    pub(crate) fn pass(&mut self, encoded: Bytes) -> Bytes {
        self.crc.update(&encoded);
        encoded
    }
}

/// A length beyond 4 GiB saturates, and the decoder refuses it.
fn put_length(out: &mut BytesMut, length: usize) {
    out.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
}

/// Decodes one stream, and checks the order of its parts. It does not look into frames or records.
#[derive(Debug, Default)]
pub struct PartDecoder {
    buffer: BytesMut,
    crc: crc32fast::Hasher,
    /// The tag of the last part.
    last: Option<u8>,
    shard: Option<ShardId>,
}

impl PartDecoder {
    /// Takes the next bytes, which may be split anywhere, and returns the parts that they complete. [`Part::End`] is returned only if the
    /// checksum of the whole stream matches. After an error the decoder must not be used again.
    pub fn push(&mut self, bytes: &[u8]) -> io::Result<Vec<Part>> {
        self.buffer.extend_from_slice(bytes);
        let mut parts = Vec::new();
        while let Some(part) = self.next()? {
            parts.push(part);
        }
        Ok(parts)
    }

    /// Fails unless the stream has ended.
    pub fn finish(&self) -> io::Result<()> {
        match self.last {
            Some(END) => Ok(()),
            _ => Err(invalid("it is truncated")),
        }
    }

    fn next(&mut self) -> io::Result<Option<Part>> {
        let start = match self.last {
            Some(END) if !self.buffer.is_empty() => return Err(invalid("it has trailing bytes")),
            None if !MAGIC.starts_with(&self.buffer[..self.buffer.len().min(MAGIC.len())]) => {
                return Err(invalid("wrong magic number"));
            }
            None => MAGIC.len(),
            Some(_) => 0,
        };
        let Some(&[tag, a, b, c, d]) = self.buffer.get(start..start + HEADER_BYTES) else {
            return Ok(None);
        };
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if length > PART_BYTES_MAX {
            return Err(invalid(format!(
                "a part has {length} bytes, at most {PART_BYTES_MAX} are allowed"
            )));
        }
        if self.buffer.len() < start + HEADER_BYTES + length {
            return Ok(None);
        }
        self.crc.update(&self.buffer.split_to(start + HEADER_BYTES));
        // A copy, so that a small part that is retained does not retain the whole buffer.
        let body = Bytes::copy_from_slice(&self.buffer[..length]);
        self.buffer.advance(length);
        if tag == END && body[..] != self.crc.clone().finalize().to_be_bytes() {
            return Err(invalid("its checksum does not match"));
        }
        self.crc.update(&body);
        let part = decode(tag, body)?;
        let is_in_order = match (&part, self.last) {
            (Part::Begin { .. }, last) => last.is_none(),
            (_, None) => false,
            (Part::Shard { shard, .. }, Some(SHARD)) => self.shard.replace(*shard) <= Some(*shard),
            (Part::Shard { shard, .. }, _) => self.shard.replace(*shard) < Some(*shard),
            (Part::Block { .. }, _) => self.shard.is_some(),
            (Part::End, _) => true,
        };
        self.last = Some(tag);
        match is_in_order {
            true => Ok(Some(part)),
            false => Err(invalid("its parts are out of order")),
        }
    }
}

fn decode(tag: u8, mut body: Bytes) -> io::Result<Part> {
    match (tag, &body[..]) {
        (BEGIN, &[a, b]) => {
            let number = u16::from_be_bytes([a, b]);
            let level = ClusterVersion::new(number)
                .ok_or_else(|| invalid(format!("it is of level {number}, which this build does not know")))?;
            Ok(Part::Begin { level })
        }
        (SHARD, _) => decode_shard(body).ok_or_else(|| invalid("the records of a shard are malformed")),
        (BLOCK, bytes) if matches!(bytes.get(ID_BYTES), Some(0 | 1)) => {
            let mut id = [0; ID_BYTES];
            body.copy_to_slice(&mut id);
            Ok(Part::Block {
                id: BlockId(id),
                is_sealed: body.get_u8() == 1,
                frame: Some(body).filter(|frame| !frame.is_empty()),
            })
        }
        (END, _) => Ok(Part::End),
        _ => Err(invalid("a part is malformed")),
    }
}

fn decode_shard(mut body: Bytes) -> Option<Part> {
    let shard = ShardId(body.try_get_u32().ok()?);
    let count = body.try_get_u32().ok()? as usize;
    let mut meta = Records::new();
    while !body.is_empty() {
        let key = body.try_get_u32().ok()? as usize;
        let value = body.try_get_u32().ok()? as usize;
        if body.len() < key.checked_add(value)? {
            return None;
        }
        meta.push((body.split_to(key), body.split_to(value)));
    }
    let log = (count <= meta.len()).then(|| meta.split_off(count))?;
    Some(Part::Shard { shard, meta, log })
}

/// Decodes a received frame, and checks that it is the block with this id.
pub(crate) fn verify(id: BlockId, frame: &[u8]) -> io::Result<Summary> {
    let summary = Some(Block::decode(frame)?.summary()).filter(|summary| summary.id == id);
    summary.ok_or_else(|| invalid("a block does not match its id"))
}

/// Checks that the blocks of a shard can be stored as they arrive.
#[derive(Debug, Default)]
pub(crate) struct BlockOrder {
    /// The last key of the unsealed blocks, and that of the sealed ones.
    last: [Bytes; 2],
}

impl BlockOrder {
    pub fn check(&mut self, level: ClusterVersion, block: &Summary, is_sealed: bool) -> io::Result<()> {
        let previous = std::mem::replace(&mut self.last[usize::from(is_sealed)], block.last.clone());
        let may_be_sealed = level >= SEALED_FORMAT
            && sealing::is_sealable(&block.first)
            && block.first.first() == block.last.first()
            && INDEX.len() + block.last.len() <= STATE_KEY_BYTES_MAX;
        match previous < block.first && block.last[..] < *STATE_END && (may_be_sealed || !is_sealed) {
            true => Ok(()),
            false => Err(invalid("a block has keys that do not belong at its place")),
        }
    }
}

/// The applied position among a shard's metadata records.
pub(crate) fn applied(shard: ShardId, meta: &Records) -> io::Result<Applied> {
    let key = keys::meta(shard, Meta::Applied);
    match meta.iter().find(|(other, _)| *other == key) {
        Some((_, stored)) => decode_meta(record::open(Table::Meta, &key, stored).map_err(ReadError::from)?),
        None => Ok(Applied::default()),
    }
}

pub(crate) fn invalid(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("the stream is damaged: {reason}"),
    )
}
