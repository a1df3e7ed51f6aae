//! Builds the files of a store from the parts of a [block stream](crate::transfer).
//!
//! Sealed blocks go straight into segments. LMDB's file is bulk-loaded at the end, in two passes over its sorted records, which wait
//! in a temporary file until then.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;

use bytes::Bytes;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;

use super::CHUNK_BYTES;
use crate::lmdb::export;
use crate::lmdb::segment_files::SegmentFiles;
use crate::store::block::{BLOCK_BYTES, Block, BlockBuilder, Summary};
use crate::store::export::Visit;
use crate::store::sealed::index_key;
use crate::store::segments::{SEGMENT_BYTES, SegmentWriter};
use crate::store::spool::{Spool, SpoolFile};
use crate::store::{KEY_BYTES_MAX, Records, Table, keys, record};
use crate::transfer::{self, BlockOrder, Part, invalid};

#[derive(Debug)]
pub(super) struct Assembly {
    level: ClusterVersion,
    segments: SegmentFiles,
    temporary: SpoolFile,
    temporary_bytes: u64,
    shards: Vec<AssembledShard>,
    order: BlockOrder,
    /// The last shard's open segment.
    writer: SegmentWriter,
}

#[derive(Debug)]
struct AssembledShard {
    id: ShardId,
    meta: Records,
    log: Records,
    /// The offset and the length of the unsealed blocks in the temporary file.
    unsealed: Vec<(u64, usize)>,
    /// The same for the records of the block index, which are held as blocks too.
    index: Vec<(u64, usize)>,
}

impl Assembly {
    pub fn new(dir: &Path) -> io::Result<Self> {
        Ok(Self {
            level: ClusterVersion::V1,
            segments: SegmentFiles::open(dir)?,
            temporary: Spool::Dir(dir.into()).create(ShardId(0))?,
            temporary_bytes: 0,
            shards: Vec::new(),
            order: BlockOrder::default(),
            writer: SegmentWriter::default(),
        })
    }

    /// Takes the next part of a stream in which every block has its frame.
    pub fn push(&mut self, part: Part) -> io::Result<()> {
        match part {
            Part::Begin { level } => self.level = level,
            Part::Shard { shard, meta, log } => self.push_shard(shard, meta, log)?,
            Part::Block { id, is_sealed, frame } => {
                let frame = frame.ok_or_else(|| invalid("it names a block without its contents"))?;
                self.push_block(transfer::verify(id, &frame)?, is_sealed, &frame)?;
            }
            Part::End => self.write_segment()?,
        }
        Ok(())
    }

    fn push_shard(&mut self, id: ShardId, meta: Records, log: Records) -> io::Result<()> {
        if self.shards.last().is_none_or(|last| last.id != id) {
            self.write_segment()?;
            self.order = BlockOrder::default();
            self.shards.push(AssembledShard {
                id,
                meta: Records::new(),
                log: Records::new(),
                unsealed: Vec::new(),
                index: Vec::new(),
            });
        }
        let shard = self.shard()?;
        for (records, added) in [(&mut shard.meta, meta), (&mut shard.log, log)] {
            for (key, value) in added {
                let is_valid = key.starts_with(&id.0.to_be_bytes()) && key.len() <= KEY_BYTES_MAX;
                if !is_valid || records.last().is_some_and(|(last, _)| *last >= key) {
                    return Err(invalid(format!("the records of shard {id} are out of order")));
                }
                records.push((key, value));
            }
        }
        Ok(())
    }

    /// Takes a verified block.
    pub fn push_block(&mut self, summary: Summary, is_sealed: bool, frame: &[u8]) -> io::Result<()> {
        self.order.check(self.level, &summary, is_sealed)?;
        if !is_sealed {
            let place = self.set_aside(frame)?;
            self.shard()?.unsealed.push(place);
            return Ok(());
        }
        self.writer.push(summary, frame, Vec::new());
        match self.writer.bytes() >= SEGMENT_BYTES {
            true => self.write_segment(),
            false => Ok(()),
        }
    }

    fn shard(&mut self) -> io::Result<&mut AssembledShard> {
        self.shards
            .last_mut()
            .ok_or_else(|| invalid("a block has no shard"))
    }

    fn set_aside(&mut self, frame: &[u8]) -> io::Result<(u64, usize)> {
        let offset = self.temporary_bytes;
        self.temporary.write_all_at(frame, offset)?;
        self.temporary_bytes += frame.len() as u64;
        Ok((offset, frame.len()))
    }

    fn write_segment(&mut self) -> io::Result<()> {
        let Some(shard) = self.shards.last() else {
            return Ok(());
        };
        let mut builder = BlockBuilder::new(BLOCK_BYTES);
        let mut blocks = Vec::new();
        for descriptor in self.writer.write(&self.segments, shard.id)? {
            blocks.extend(builder.push(&index_key(&descriptor.summary.last), &descriptor.encode()));
        }
        for block in blocks.into_iter().chain(builder.finish()) {
            let place = self.set_aside(&block.compress()?)?;
            self.shard()?.index.push(place);
        }
        Ok(())
    }

    /// After [`Part::End`], writes LMDB's file without an fsync. Returns the format, and the size of the segments.
    pub fn finish(&self, data: &File) -> io::Result<(ClusterVersion, u64)> {
        let mut file = BufWriter::with_capacity(CHUNK_BYTES, data);
        let records = |table, visit: &mut Visit<'_>| {
            self.shards
                .iter()
                .try_for_each(|shard| self.records(shard, table, visit))
        };
        export::write(&records, &mut file)?;
        file.flush()?;
        Ok((self.level, self.segments.shard_bytes().values().sum()))
    }

    fn records(&self, shard: &AssembledShard, table: Table, visit: &mut Visit<'_>) -> io::Result<()> {
        let mut visit_all =
            |records: &[(Bytes, Bytes)]| records.iter().try_for_each(|(key, value)| visit(key, value));
        match table {
            Table::Log => return visit_all(&shard.log),
            Table::Meta => return visit_all(&shard.meta),
            Table::State => {}
        }
        let generation = transfer::applied(shard.id, &shard.meta)?.generation;
        for (offset, length) in shard.unsealed.iter().chain(&shard.index) {
            let block = Block::decode(&self.temporary.read_exact_at(*length, *offset)?)?;
            for (key, value) in block.records() {
                let key = keys::state(shard.id, generation, key);
                visit(&key, &record::seal(&key, value))?;
            }
        }
        Ok(())
    }
}
