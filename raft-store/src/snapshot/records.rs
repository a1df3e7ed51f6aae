//! The snapshot stream of the cluster versions 1 to 4: uncompressed records, which both sides spool in a temporary file.
//!
//! The stream's version is the cluster version (level) of the state, which determines the kinds of records and their encodings.
//!
//! ```text
//! "TRSN" · version u8 · shard u32 · meta length u32 · meta
//! (key length u32 · value length u32 · key · value)*
//! u32::MAX · record count u64 · CRC-32 of all preceding bytes u32
//! ```

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;

use super::{CHUNK_BYTES, is_omitted};
use crate::raft::encoding;
use crate::raft::types::SnapshotMeta;
use crate::state::ShardState;
use crate::store::keys::STATE_KEY_BYTES_MAX;
use crate::store::sealed::StateReads;
use crate::store::spool::{Cursor, SpoolFile};

/// The longest value accepted from another node: far above any real record, but a harmless allocation.
const VALUE_BYTES_MAX: usize = 16 * 1024 * 1024;
const META_BYTES_MAX: usize = 1024 * 1024;

const MAGIC: &[u8; 4] = b"TRSN";
const END: u32 = u32::MAX;

/// Writes a shard's state into a spool file, and returns that with its length.
pub(super) fn write(
    state: &ShardState,
    records: &StateReads<'_>,
    level: ClusterVersion,
    meta: &SnapshotMeta,
) -> io::Result<(SpoolFile, u64)> {
    let file = state.spool.create(state.shard)?;
    let mut writer = StreamWriter {
        writer: BufWriter::with_capacity(CHUNK_BYTES, file.cursor()),
        crc: crc32fast::Hasher::new(),
        bytes: 0,
    };
    writer.write_header(level, state.shard, meta)?;
    let (mut cursor, mut count) = (Bytes::new(), 0);
    loop {
        let page = records.next_page(&mut cursor)?;
        state.snapshot_steps.fetch_add(1, Ordering::Relaxed);
        if page.is_empty() {
            writer.write_trailer(count)?;
            return writer.writer.flush().map(|()| (file, writer.bytes));
        }
        for (key, value) in page.iter().filter(|(key, _)| !is_omitted(key)) {
            writer.record(key, value)?;
            count += 1;
        }
    }
}

/// Verifies that a stream is complete, belongs to this shard and has the right checksum.
pub(super) fn verify(state: &ShardState, file: &SpoolFile) -> io::Result<(ClusterVersion, SnapshotMeta)> {
    let (mut records, head) = RecordReader::open(file)?;
    if head.shard != state.shard {
        return Err(invalid(format!("it is of shard {}", head.shard)));
    }
    while records.next()?.is_some() {
        state.snapshot_steps.fetch_add(1, Ordering::Relaxed);
    }
    records.expect_end().map(|()| (head.level, head.meta))
}

/// The header of a stream.
#[derive(Debug)]
pub(super) struct StreamHeader {
    level: ClusterVersion,
    shard: ShardId,
    meta: SnapshotMeta,
}

/// Reads the records of a stream, and verifies its checksum at the end.
#[derive(Debug)]
pub(super) struct RecordReader {
    reader: BufReader<Cursor>,
    crc: crc32fast::Hasher,
    records: u64,
    ended: bool,
}

impl RecordReader {
    pub fn open(file: &SpoolFile) -> io::Result<(Self, StreamHeader)> {
        let mut reader = Self {
            reader: BufReader::with_capacity(64 * 1024, file.cursor()),
            crc: crc32fast::Hasher::new(),
            records: 0,
            ended: false,
        };
        let prefix = reader.take(5)?;
        if prefix[..4] != MAGIC[..] {
            return Err(invalid("wrong magic number".to_owned()));
        }
        let version = prefix[4];
        let level = ClusterVersion::new(version.into()).ok_or_else(|| {
            invalid(format!(
                "its version is {version}, which this build does not know"
            ))
        })?;
        let shard = ShardId(reader.read_u32()?);
        let len = bounded(reader.read_u32()?, META_BYTES_MAX)?;
        let meta = reader.take(len)?;
        let meta = encoding::decode(&meta).map_err(|error| invalid(error.0))?;
        Ok((reader, StreamHeader { level, shard, meta }))
    }

    /// The next record; `None` at the end of the stream, once the checksum and the record count are verified.
    pub fn next(&mut self) -> io::Result<Option<(Bytes, Bytes)>> {
        if self.ended {
            return Ok(None);
        }
        let key = self.read_u32()?;
        if key == END {
            let records = self.take(8)?;
            let crc = self.crc.clone().finalize();
            let mut written = [0; 4];
            self.reader.read_exact(&mut written)?;
            if u32::from_be_bytes(written) != crc || records[..] != self.records.to_be_bytes() {
                return Err(invalid("its checksum does not match".to_owned()));
            }
            self.ended = true;
            return Ok(None);
        }
        let key = bounded(key, STATE_KEY_BYTES_MAX)?;
        let value = bounded(self.read_u32()?, VALUE_BYTES_MAX)?;
        self.records += 1;
        Ok(Some((self.take(key)?, self.take(value)?)))
    }

    fn expect_end(&mut self) -> io::Result<()> {
        match self.reader.read(&mut [0])? {
            0 => Ok(()),
            _ => Err(invalid("it has trailing bytes".to_owned())),
        }
    }

    fn take(&mut self, len: usize) -> io::Result<Bytes> {
        let mut bytes = BytesMut::zeroed(len);
        self.reader.read_exact(&mut bytes)?;
        self.crc.update(&bytes);
        Ok(bytes.freeze())
    }

    fn read_u32(&mut self) -> io::Result<u32> {
        let bytes = self.take(4)?;
        Ok(u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }
}

fn bounded(len: u32, max: usize) -> io::Result<usize> {
    let len = usize::try_from(len).unwrap_or(usize::MAX);
    if len > max {
        return Err(invalid(format!(
            "a field has {len} bytes, at most {max} are allowed"
        )));
    }
    Ok(len)
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!("a snapshot is damaged: {reason}"),
    )
}

/// Writes a stream and its checksum.
struct StreamWriter {
    writer: BufWriter<Cursor>,
    crc: crc32fast::Hasher,
    bytes: u64,
}

impl StreamWriter {
    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.crc.update(bytes);
        self.bytes += bytes.len() as u64;
        self.writer.write_all(bytes)
    }

    fn write_header(&mut self, level: ClusterVersion, shard: ShardId, meta: &SnapshotMeta) -> io::Result<()> {
        let meta = encoding::encode(meta);
        self.put(MAGIC)?;
        let version = u8::try_from(level.number()).map_err(io::Error::other)?;
        self.put(&[version])?;
        self.put(&shard.0.to_be_bytes())?;
        self.put(&length(&meta).to_be_bytes())?;
        self.put(&meta)
    }

    fn record(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.put(&length(key).to_be_bytes())?;
        self.put(&length(value).to_be_bytes())?;
        self.put(key)?;
        self.put(value)
    }

    fn write_trailer(&mut self, records: u64) -> io::Result<()> {
        self.put(&END.to_be_bytes())?;
        self.put(&records.to_be_bytes())?;
        let crc = self.crc.clone().finalize();
        self.put(&crc.to_be_bytes())
    }
}

/// A length field of the stream. LMDB's values are below 4 GiB.
fn length(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).unwrap_or(u32::MAX)
}
