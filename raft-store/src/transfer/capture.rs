//! The sending side of a block stream: captures one consistent view at the speed of the disk, and sends it at that of the receiver.
//!
//! Of a sealed block a capture keeps only the location, and a pin keeps its segment. Everything else is compressed during the read
//! transaction, so no transaction is open while the stream is sent.

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use throng_protocol::ids::ShardId;
use throng_state::sealing;

use super::{CHUNK_BYTES, ID_BYTES, KnownBlocks, Part, PartEncoder};
use crate::store::block::{BLOCK_BYTES, Block, BlockBuilder, BlockId};
use crate::store::sealed::{self, INDEX, STATE_END, StateReads, Unsealed, prefix_end};
use crate::store::segments::{Descriptor, Location, SegmentPin};
use crate::store::spool::{Spool, SpoolFile};
use crate::store::{Limit, Reads, Store, StoreFailure, keys};

/// The compressed unsealed state that a capture holds in memory: some hundred thousand messages. More goes to a temporary file.
const MEMORY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The records of one scan.
const PAGE: Limit = Limit {
    records: 4_096,
    bytes: 1024 * 1024,
};

/// Is called at short intervals during a capture, which an error cancels.
pub(crate) type Progress<'a> = &'a dyn Fn() -> io::Result<()>;

/// A block of a shard's state.
pub(crate) enum Piece {
    Sealed(Descriptor),
    Unsealed(Block),
}

/// Visits a shard's state as blocks: first the sealed ones, which change least between two attempts of a transfer, and then all other
/// records that are not `omitted`. A stale block has removed text, so its surviving records count as unsealed.
pub(crate) fn for_each_piece(
    state: &StateReads<'_>,
    omitted: fn(&[u8]) -> bool,
    progress: Progress<'_>,
    visit: &mut dyn FnMut(Piece) -> io::Result<()>,
) -> io::Result<()> {
    let mut stale = Vec::new();
    for (descriptor, is_stale) in sealed_blocks(state, progress)? {
        match is_stale {
            true => stale.push(descriptor),
            false => visit(Piece::Sealed(descriptor))?,
        }
    }
    let mut builder = BlockBuilder::new(BLOCK_BYTES);
    let mut push = |key: &[u8], value: &[u8]| {
        let ended = (!omitted(key)).then(|| builder.push(key, value)).flatten();
        ended.map_or(Ok(()), |block| {
            visit(Piece::Unsealed(block)).and_then(|()| progress())
        })
    };
    let mut stale = stale.iter().peekable();
    // The stale block that is being merged, and the index of its next record.
    let mut open = (Block::default(), 0);
    let mut merge = |(key, value): &Unsealed| {
        loop {
            let (block, next) = &mut open;
            while *next < block.count() && block.record(*next).0 <= &key[..] {
                let (sealed_key, sealed_value) = block.record(*next);
                *next += 1;
                if sealed_key != &key[..] {
                    push(sealed_key, sealed_value)?;
                }
            }
            match stale.next_if(|descriptor| descriptor.summary.first <= *key) {
                Some(descriptor) => open = (state.block(descriptor)?, 0),
                None => return value.as_ref().map_or(Ok(()), |value| push(key, value)),
            }
        }
    };
    for_each_record(state, (&[], STATE_END), progress, &mut merge)?;
    merge(&(Bytes::from_static(STATE_END), None))?;
    builder
        .finish()
        .map_or(Ok(()), |block| visit(Piece::Unsealed(block)))
}

/// The block index, and whether each block is stale.
fn sealed_blocks(state: &StateReads<'_>, progress: Progress<'_>) -> io::Result<Vec<(Descriptor, bool)>> {
    let mut blocks = Vec::new();
    for_each_record(state, (&INDEX, &prefix_end(INDEX)), progress, &mut |record| {
        blocks.push((state.descriptor(record)?, false));
        Ok(())
    })?;
    let mut next = 0;
    for tag in sealing::TABLES {
        let count = blocks[next..].partition_point(|(block, _)| block.summary.last[..] < [tag + 1][..]);
        let table = &mut blocks[next..next + count];
        next += count;
        let (Some((first, _)), Some((last, _))) = (table.first(), table.last()) else {
            continue;
        };
        let (from, to) = (first.summary.first.clone(), keys::successor(&last.summary.last));
        for_each_record(state, (&from, &to), progress, &mut |(key, value)| {
            let index = table.partition_point(|(block, _)| block.summary.last < *key);
            if let Some((block, is_stale)) = table.get_mut(index) {
                *is_stale |= block.summary.is_stale_by(key, value.as_deref());
            }
            Ok(())
        })?;
    }
    Ok(blocks)
}

/// Visits a range of the state table, with its tombstones.
fn for_each_record(
    state: &StateReads<'_>,
    (from, to): (&[u8], &[u8]),
    progress: Progress<'_>,
    visit: &mut dyn FnMut(&Unsealed) -> io::Result<()>,
) -> io::Result<()> {
    let mut from = Bytes::copy_from_slice(from);
    loop {
        progress()?;
        let page = state.scan_unsealed((&from, to), PAGE, false)?;
        let Some((last, _)) = page.last() else {
            return Ok(());
        };
        from = keys::successor(last);
        page.iter().try_for_each(&mut *visit)?;
    }
}

/// Runs `work` in a read transaction. Of its errors, only those of the store itself may fail the store.
pub(crate) fn read(store: &dyn Store, work: &mut dyn FnMut(&dyn Reads) -> io::Result<()>) -> io::Result<()> {
    let mut result = Ok(());
    store.read(&mut |reads| {
        result = work(reads);
        let cause = result.as_ref().err().and_then(io::Error::get_ref);
        let failure = cause.and_then(|cause| cause.downcast_ref::<StoreFailure>());
        failure.cloned().map_or(Ok(()), Err)
    })?;
    result
}

/// A block stream that is ready to be sent.
#[derive(Debug)]
pub(crate) struct Capture {
    store: Arc<dyn Store>,
    spool: Spool,
    /// The receiver's blocks, ascending.
    known: Vec<[u8; ID_BYTES]>,
    items: Vec<Item>,
    /// The encoded parts after the last item.
    tail: BytesMut,
    memory_bytes: usize,
    spilled: Option<(SpoolFile, u64)>,
    bytes: u64,
    _pin: Option<SegmentPin>,
}

/// A stretch of the stream.
#[derive(Debug)]
enum Item {
    Encoded(Bytes),
    /// The offset and the length of encoded parts in the temporary file.
    Spilled(u64, usize),
    Sealed(ShardId, BlockId, Location),
}

impl Capture {
    /// Must be called before the view is opened, so that the pin covers it.
    pub fn new(store: Arc<dyn Store>, spool: Spool, known: KnownBlocks) -> Self {
        Self {
            _pin: store.segments().map(|segments| segments.pin()),
            store,
            spool,
            known: known.into_sorted(),
            items: Vec::new(),
            tail: BytesMut::new(),
            memory_bytes: 0,
            spilled: None,
            bytes: Part::End.bytes() as u64,
        }
    }

    /// Adds any part but [`Part::End`].
    pub fn push(&mut self, part: &Part) -> io::Result<()> {
        self.bytes += part.bytes() as u64;
        self.tail.extend_from_slice(&PartEncoder::default().encode(part));
        match self.tail.len() >= CHUNK_BYTES {
            true => self.end_item(),
            false => Ok(()),
        }
    }

    /// Adds the blocks of a shard.
    pub fn push_state(
        &mut self,
        shard: ShardId,
        state: &StateReads<'_>,
        omitted: fn(&[u8]) -> bool,
        progress: Progress<'_>,
    ) -> io::Result<()> {
        for_each_piece(state, omitted, progress, &mut |piece| {
            let (id, is_sealed) = match &piece {
                Piece::Sealed(descriptor) => (descriptor.summary.id, true),
                Piece::Unsealed(block) => (block.summary().id, false),
            };
            let part = |frame| Part::Block { id, is_sealed, frame };
            match piece {
                _ if self.known.binary_search(&id.0).is_ok() => self.push(&part(None)),
                Piece::Unsealed(block) => self.push(&part(Some(block.compress()?))),
                Piece::Sealed(Descriptor { location, .. }) => {
                    self.end_item()?;
                    self.bytes += part(None).bytes() as u64 + u64::from(location.length);
                    self.items.push(Item::Sealed(shard, id, location));
                    Ok(())
                }
            }
        })
    }

    fn end_item(&mut self) -> io::Result<()> {
        if self.tail.is_empty() {
            return Ok(());
        }
        // On a simulated disk only the first item stays in memory, so that a short run takes both paths.
        let is_simulated = matches!(self.spool, Spool::Memory);
        if self.memory_bytes < if is_simulated { 1 } else { MEMORY_BYTES_MAX } {
            self.memory_bytes += self.tail.len();
            self.items.push(Item::Encoded(Bytes::copy_from_slice(&self.tail)));
        } else {
            let (file, offset) = match &mut self.spilled {
                Some(spilled) => spilled,
                None => self.spilled.insert((self.spool.create(ShardId(0))?, 0)),
            };
            file.write_all_at(&self.tail, *offset)?;
            self.items.push(Item::Spilled(*offset, self.tail.len()));
            *offset += self.tail.len() as u64;
        }
        self.tail.clear();
        Ok(())
    }

    /// Ends the stream.
    pub fn finish(mut self) -> io::Result<CaptureReader> {
        self.end_item()?;
        self.known = Vec::new();
        Ok(CaptureReader {
            capture: Arc::new(self),
            next: 0,
            encoder: PartEncoder::default(),
            buffer: BytesMut::new(),
        })
    }

    /// Reads a sealed block, and checks it so that corruption does not spread.
    fn frame(&self, shard: ShardId, at: &Location) -> io::Result<Bytes> {
        let mut frame = Err(io::ErrorKind::Unsupported.into());
        self.store.read(&mut |reads| {
            if let Some(segments) = reads.segments() {
                frame = segments.read(shard, at);
            }
            Ok(())
        })?;
        Ok(sealed::check_frame(shard, at, frame)?)
    }
}

/// A position in a captured stream.
#[derive(Debug, Clone)]
pub(crate) struct CaptureReader {
    capture: Arc<Capture>,
    /// The index of the next item; [`Part::End`] follows the last.
    next: usize,
    encoder: PartEncoder,
    buffer: BytesMut,
}

impl CaptureReader {
    /// The length of the whole stream.
    pub fn bytes(&self) -> u64 {
        self.capture.bytes
    }

    /// The next bytes, at most `limit`; none at the end. Blocks.
    pub fn read(&mut self, limit: usize) -> io::Result<Bytes> {
        let capture = &*self.capture;
        while self.buffer.len() < limit && self.next <= capture.items.len() {
            let bytes = match (capture.items.get(self.next), &capture.spilled) {
                (Some(Item::Encoded(bytes)), _) => self.encoder.pass(bytes.clone()),
                (Some(Item::Spilled(offset, length)), Some((file, _))) => {
                    self.encoder.pass(file.read_exact_at(*length, *offset)?)
                }
                (Some(Item::Spilled(..)), None) => return Err(io::ErrorKind::NotFound.into()),
                (Some(Item::Sealed(shard, id, at)), _) => self.encoder.encode(&Part::Block {
                    id: *id,
                    is_sealed: true,
                    frame: Some(capture.frame(*shard, at)?),
                }),
                (None, _) => self.encoder.encode(&Part::End),
            };
            self.buffer.extend_from_slice(&bytes);
            self.next += 1;
        }
        Ok(self.buffer.split_to(self.buffer.len().min(limit)).freeze())
    }
}
