//! The receiving side of a refill: verifies each block as it arrives, and stages it in a segment of its shard.
//!
//! A staged block is recorded under the current generation once its segment is durable. It so outlives the transfer, the sender and a
//! restart, and the next transfer does not send it again. The state itself changes only when the complete stream is installed.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use throng_protocol::model::ClusterVersion;

use super::{BlockOrder, Part, PartDecoder, capture, invalid};
use crate::raft::types::Applied;
use crate::state::ShardState;
use crate::state::sealer::SealerPause;
use crate::store::block::BlockId;
use crate::store::sealed::{
    INDEX, SEALED_FORMAT, STAGED, StateReads, index_key, prefix_end, put_change, staged_key,
};
use crate::store::segments::{Descriptor, SEGMENT_BYTES, SegmentId, SegmentWriter};
use crate::store::{Batch, Limit, keys};

/// The blocks of one page of the list. Each is read and checked, which must take a slow disk only seconds.
const LIST_PAGE: usize = 256;

/// The blocks that are not staged yet are lost if the receiver is killed. They are at most this fraction of those received, or
/// [`STAGED_BYTES_MIN`].
const UNSTAGED_DIVISOR: usize = 16;
const STAGED_BYTES_MIN: usize = 128 * 1024;

/// The disk space that a large transfer leaves to LMDB and the WAL. A smaller one leaves its own size.
const RESERVE_BYTES: usize = 64 * 1024 * 1024;

/// One incoming block stream. Its methods block.
#[derive(Debug)]
pub(crate) struct Staging {
    state: Arc<ShardState>,
    generation: u32,
    /// The blocks on this disk that the stream may name.
    stored: HashMap<BlockId, Descriptor>,
    /// The table of blocks that is being listed, and the next key in it; `None` at the end.
    listing: Option<([u8; 2], Bytes)>,
    decoder: PartDecoder,
    order: BlockOrder,
    level: ClusterVersion,
    applied: Option<Applied>,
    /// The blocks of the new state, and whether each is sealed.
    blocks: Vec<(BlockId, bool)>,
    writer: SegmentWriter,
    received_bytes: usize,
    /// Keeps the blocks in [`Self::stored`] where they are. When it ends, the sealer waits for the submitted records, and reloads.
    _pause: SealerPause,
}

impl Staging {
    pub fn new(state: Arc<ShardState>, pause: SealerPause) -> Self {
        let generation = state.live.read().applied.generation;
        Self {
            state,
            generation,
            stored: HashMap::new(),
            listing: Some((STAGED, Bytes::from_static(&STAGED))),
            decoder: PartDecoder::default(),
            order: BlockOrder::default(),
            level: ClusterVersion::V1,
            applied: None,
            blocks: Vec::new(),
            writer: SegmentWriter::default(),
            received_bytes: 0,
            _pause: pause,
        }
    }

    /// Whether it has paused the sealer of this replica.
    pub fn belongs_to(&self, state: &Arc<ShardState>) -> bool {
        Arc::ptr_eq(&self.state, state)
    }

    /// The ids of the next intact blocks on this disk, and whether they are the last. A corrupt block is left out, and so is sent.
    pub fn list(&mut self) -> io::Result<(Bytes, bool)> {
        let mut ids = Vec::new();
        capture::read(&*self.state.store, &mut |reads| {
            let state = StateReads::new(reads, self.state.shard, self.generation);
            let mut left = LIST_PAGE;
            while let Some((table, from)) = self.listing.clone().filter(|_| left > 0) {
                let page = state.scan_unsealed((&from, &prefix_end(table)), Limit::records(left), false)?;
                left -= page.len();
                self.listing = match page.last() {
                    Some((last, _)) => Some((table, keys::successor(last))),
                    None => (table == STAGED).then(|| (INDEX, Bytes::from_static(&INDEX))),
                };
                for record in &page {
                    let block = state.descriptor(record)?;
                    if state.frame(&block).is_ok() {
                        ids.extend_from_slice(&block.summary.id.0);
                        self.stored.insert(block.summary.id, block);
                    }
                }
            }
            Ok(())
        })?;
        Ok((ids.into(), self.listing.is_none()))
    }

    /// Takes the next bytes of the stream.
    pub fn push(&mut self, chunk: &[u8]) -> io::Result<()> {
        for part in self.decoder.push(chunk)? {
            match part {
                Part::Begin { level } if level >= SEALED_FORMAT => self.level = level,
                Part::Begin { level } => return Err(invalid(format!("it is of level {level}"))),
                Part::Shard { shard, .. } if shard != self.state.shard => {
                    return Err(invalid(format!("it is of shard {shard}")));
                }
                Part::Shard { shard, meta, .. } => self.applied = Some(super::applied(shard, &meta)?),
                Part::Block { id, is_sealed, frame } => self.push_block(id, is_sealed, frame)?,
                Part::End => self.write_segment()?,
            }
        }
        Ok(())
    }

    fn push_block(&mut self, id: BlockId, is_sealed: bool, frame: Option<Bytes>) -> io::Result<()> {
        // Unsealed blocks get segments of their own, which are deleted whole after the install.
        if self
            .blocks
            .last()
            .is_some_and(|(_, was_sealed)| *was_sealed != is_sealed)
        {
            self.write_segment()?;
        }
        self.blocks.push((id, is_sealed));
        let Some(frame) = frame else {
            let stored = self.stored.get(&id);
            let stored = stored.ok_or_else(|| invalid("it omits a block that this replica lacks"))?;
            return self.order.check(self.level, &stored.summary, is_sealed);
        };
        let summary = super::verify(id, &frame)?;
        self.order.check(self.level, &summary, is_sealed)?;
        self.writer.push(summary, &frame, Vec::new());
        self.received_bytes += frame.len();
        match self.writer.bytes()
            >= (self.received_bytes / UNSTAGED_DIVISOR).clamp(STAGED_BYTES_MIN, SEGMENT_BYTES)
        {
            true => self.write_segment(),
            false => Ok(()),
        }
    }

    /// Makes the received blocks durable, and submits their records. The install is ordered after those, so nothing waits for them.
    pub fn write_segment(&mut self) -> io::Result<()> {
        if self.writer.bytes() == 0 {
            return Ok(());
        }
        let segments = self.state.store.segments();
        let segments = segments.ok_or_else(|| io::Error::other("this store cannot hold segments"))?;
        let needed = self.writer.bytes() + self.received_bytes.min(RESERVE_BYTES);
        if segments.free_bytes() < needed as u64 {
            return Err(io::Error::new(
                io::ErrorKind::StorageFull,
                "the disk has no room for the snapshot",
            ));
        }
        // A replica that is being discarded must get no further files or records.
        self.state.submit_unless_retired(None)?;
        let mut records = Batch::new();
        records.require_level(self.level);
        let mut number = 0;
        for block in self.writer.write(segments, self.state.shard)? {
            number = block.location.segment;
            let (id, place) = (block.summary.id, (self.state.shard, self.generation));
            put_change(
                &mut records,
                place,
                self.level,
                &staged_key(id),
                Some(&block.encode()),
            );
            self.stored.insert(id, block);
        }
        let shard = self.state.shard;
        let submitted = self.state.submit_unless_retired(Some(records));
        submitted.or_else(|error| segments.remove(SegmentId { shard, number }).and(Err(error)))
    }

    /// The cluster version and the position of the new state. Fails unless the whole stream has arrived.
    pub fn finish(&self) -> io::Result<(ClusterVersion, Applied)> {
        self.decoder.finish()?;
        let applied = self.applied.clone().ok_or_else(|| invalid("it has no shard"))?;
        Ok((self.level, applied))
    }

    /// The next records of the new state, under `generation`: about `bytes` of them, or none at the end. Sealed blocks stay where they
    /// are, and the others are unpacked. `next` is the number of blocks that are done.
    pub fn next_batch(&self, next: &mut usize, generation: u32, bytes: usize) -> io::Result<Batch> {
        let mut batch = Batch::new();
        let place = (self.state.shard, generation);
        capture::read(&*self.state.store, &mut |reads| {
            let state = StateReads::new(reads, self.state.shard, self.generation);
            while let Some((id, is_sealed)) = self.blocks.get(*next).filter(|_| batch.bytes() < bytes) {
                let block = self
                    .stored
                    .get(id)
                    .ok_or_else(|| invalid("a block was not staged"))?;
                let mut put =
                    |key: &[u8], value: &[u8]| put_change(&mut batch, place, self.level, key, Some(value));
                match is_sealed {
                    true => put(&index_key(&block.summary.last), &block.encode()),
                    false => state
                        .block(block)?
                        .records()
                        .for_each(|(key, value)| put(key, value)),
                }
                *next += 1;
            }
            Ok(())
        })?;
        Ok(batch)
    }
}
