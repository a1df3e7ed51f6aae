//! The encodings of a repository's manifests and indexes.

use std::fmt;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use throng_core::backup_parts::checksum;
use throng_core::transfer::{ID_BYTES, Part, PartDecoder, PartEncoder};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::ClusterVersion;

/// The version of the repository's layout and encodings.
const FORMAT: u32 = 1;

/// The first bytes of an index.
const INDEX_MAGIC: u32 = u32::from_be_bytes(*b"TRI1");

/// The hash that identifies a block.
pub type Hash = [u8; ID_BYTES];

/// The name of a pack or an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FileId {
    /// The number of the backup that wrote it.
    pub sequence: u32,
    random: u128,
}

impl FileId {
    pub fn new(sequence: u32) -> Self {
        let random = rand::random();
        Self { sequence, random }
    }

    pub fn parse(name: &str) -> Option<Self> {
        let (sequence, random) = name.split_once('-')?;
        let id = Self {
            sequence: sequence.parse().ok()?,
            random: u128::from_str_radix(random, 16).ok()?,
        };
        (id.to_string() == name).then_some(id)
    }

    pub fn key(self, directory: &str) -> String {
        format!("{directory}/{self}")
    }
}

impl fmt::Display for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:06}-{:032x}", self.sequence, self.random)
    }
}

impl From<FileId> for String {
    fn from(id: FileId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for FileId {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        Self::parse(&name).ok_or("not the name of an index")
    }
}

/// One backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Manifest {
    pub name: String,
    pub cluster: String,
    pub created_ms: u64,
    /// The cluster version that a release must support to open the backup.
    pub level: u16,
    /// The shards that a partial backup lacks.
    pub missing: Vec<ShardId>,
    /// Ascending by shard.
    pub shards: Vec<ShardCopy>,
}

/// One shard of a backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ShardCopy {
    pub shard: ShardId,
    /// The node that it was copied from.
    pub node: NodeId,
    /// Whether it had a quorum; `None` unless the backup was gathered.
    pub has_quorum: Option<bool>,
    /// The size of the index and its packs.
    pub bytes: u64,
    pub(super) index: FileId,
}

/// The file of a manifest.
#[derive(Deserialize)]
struct Envelope {
    format: u32,
    /// The checksum of the text of `backup`.
    crc32: u32,
    backup: Box<RawValue>,
}

impl Manifest {
    /// The size of the files that it references.
    pub fn bytes(&self) -> u64 {
        self.shards.iter().map(|copy| copy.bytes).sum()
    }

    /// The shards that may lack acked writes.
    pub fn without_quorum(&self) -> Vec<ShardId> {
        let copies = self.shards.iter().filter(|copy| copy.has_quorum == Some(false));
        copies.map(|copy| copy.shard).collect()
    }

    /// Whether it has every write that was acked before it began.
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.without_quorum().is_empty()
    }

    pub(super) fn encode(&self) -> Bytes {
        let backup = serde_json::to_string(self).expect("a manifest has only numbers and strings");
        let crc = checksum(backup.as_bytes());
        format!("{{\"format\":{FORMAT},\"crc32\":{crc},\"backup\":{backup}}}\n").into()
    }

    pub(super) fn decode(name: &str, bytes: &[u8]) -> Result<Self, String> {
        let envelope: Envelope = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        if envelope.format != FORMAT {
            return Err(format!("its format {} needs a later release", envelope.format));
        }
        let text = envelope.backup.get().as_bytes();
        if checksum(text) != envelope.crc32 {
            return Err("its checksum does not match".to_owned());
        }
        let manifest: Self = serde_json::from_slice(text).map_err(|error| error.to_string())?;
        // The name orders the backups, and pruning relies on that order.
        if manifest.name != name {
            return Err(format!("it was renamed from {}", manifest.name));
        }
        Ok(manifest)
    }
}

/// The contents of a pack.
#[derive(Debug)]
pub struct Pack {
    pub id: FileId,
    pub shard: ShardId,
    /// In the order of the file, without gaps.
    pub frames: Vec<Frame>,
}

/// A compressed block in a pack.
#[derive(Debug, Clone, Copy)]
pub struct Frame {
    pub block: Hash,
    pub length: u32,
    pub crc: u32,
}

impl Pack {
    pub fn bytes(&self) -> u64 {
        self.frames.iter().map(|frame| u64::from(frame.length)).sum()
    }
}

/// One shard of a backup; or, without parts, a checkpoint that lets the next run use the packs of an interrupted one.
///
/// ```text
/// "TRI1" · number of packs u64 · pack* · the parts as a block stream · CRC-32 of all preceding bytes u32
/// pack = sequence u32 · random u128 · shard u32 · number of frames u64 · (block id [16] · length u32 · CRC-32 u32)*
/// ```
#[derive(Debug)]
pub struct Index {
    pub packs: Vec<Arc<Pack>>,
    /// The shard's part of a block stream, without frames.
    pub parts: Vec<Part>,
}

impl Index {
    /// The shard's blocks, in the order of the stream.
    pub fn blocks(&self) -> Vec<Hash> {
        let blocks = self.parts.iter().filter_map(|part| match part {
            Part::Block { id, .. } => Some(id.0),
            _ => None,
        });
        blocks.collect()
    }

    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        out.put_u32(INDEX_MAGIC);
        out.put_u64(self.packs.len() as u64);
        for pack in &self.packs {
            out.put_u32(pack.id.sequence);
            out.put_u128(pack.id.random);
            out.put_u32(pack.shard.0);
            out.put_u64(pack.frames.len() as u64);
            for frame in &pack.frames {
                out.put_slice(&frame.block);
                out.put_u32(frame.length);
                out.put_u32(frame.crc);
            }
        }
        let mut encoder = PartEncoder::default();
        // The version of the stream's encoding. That of the records is in the manifest.
        let level = ClusterVersion::V5;
        for part in [Part::Begin { level }]
            .iter()
            .chain(&self.parts)
            .chain(&[Part::End])
        {
            out.put_slice(&encoder.encode(part));
        }
        out.put_u32(checksum(&out));
        out.into()
    }

    pub fn decode(mut bytes: Bytes) -> Option<Self> {
        let crc = bytes.split_off(bytes.len().checked_sub(4)?).get_u32();
        if checksum(&bytes) != crc || bytes.try_get_u32().ok()? != INDEX_MAGIC {
            return None;
        }
        let mut packs = Vec::new();
        for _ in 0..bytes.try_get_u64().ok()? {
            let id = FileId {
                sequence: bytes.try_get_u32().ok()?,
                random: bytes.try_get_u128().ok()?,
            };
            let shard = ShardId(bytes.try_get_u32().ok()?);
            let mut frames = Vec::new();
            for _ in 0..bytes.try_get_u64().ok()? {
                frames.push(Frame {
                    block: bytes.try_get_u128().ok()?.to_be_bytes(),
                    length: bytes.try_get_u32().ok()?,
                    crc: bytes.try_get_u32().ok()?,
                });
            }
            packs.push(Arc::new(Pack { id, shard, frames }));
        }
        let mut decoder = PartDecoder::default();
        let mut parts = decoder.push(&bytes).ok()?;
        decoder.finish().ok()?;
        parts.retain(|part| !matches!(part, Part::Begin { .. } | Part::End));
        Some(Self { packs, parts })
    }
}
