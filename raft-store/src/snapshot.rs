//! Raft snapshots: a shard's state as of one applied entry, as a checksummed byte stream.
//!
//! The state is on disk anyway, so building a snapshot only waits for a flush. It is read when a snapshot has to be sent: one blocking
//! call captures a consistent view, so no read transaction is held across an await or a network transfer. The stream carries its own
//! metadata, which may be newer than the snapshot that openraft requested; the receiver uses the stream's.
//!
//! From cluster version 5 on the stream consists of compressed blocks (module `transfer`), and below it of plain records.

mod records;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use throng_planted::injected_bug;
use throng_protocol::model::ClusterVersion;

use self::records::RecordReader;
use crate::raft::types::{Applied, SnapshotMeta, TypeConfig};
use crate::state::ShardState;
use crate::store::keys::{self, Meta};
use crate::store::sealed::{ReadError, SEALED_FORMAT, StateReads, put_change};
use crate::store::spool::SpoolFile;
use crate::store::{Batch, Reads, Table};
use crate::transfer::capture::{self, Capture, CaptureReader};
use crate::transfer::staging::Staging;
use crate::transfer::{self, KnownBlocks, Part};

/// The maximum size of a chunk on the network.
pub const CHUNK_BYTES: usize = transfer::CHUNK_BYTES;

/// The size of a batch during an install. It is small enough to share a group commit with the batches of other shards.
const INSTALL_BATCH_BYTES: usize = 1024 * 1024;

/// A snapshot, as openraft passes it.
pub type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotData>;

/// The payload of a snapshot, which is opaque to openraft.
#[derive(Debug)]
pub struct SnapshotData(Source);

/// The variants are boxed, because openraft preallocates 4,096 commands per shard.
#[derive(Debug)]
enum Source {
    /// The durable state of a shard, read only when the snapshot is spooled.
    Live(Arc<ShardState>),
    /// A verified stream of records.
    Spooled(Box<SpooledSnapshot>),
    /// A verified stream of blocks, which are all on this disk.
    Staged(Arc<Mutex<Staging>>),
}

/// A snapshot that is being installed.
pub(crate) struct Install {
    /// The store format that its records need.
    pub level: ClusterVersion,
    pub meta: SnapshotMeta,
    /// Returns the next records under a generation, or none at the end. Blocks.
    pub next_batch: Box<dyn FnMut(u32) -> io::Result<Batch> + Send>,
}

impl SnapshotData {
    pub(crate) fn live(state: Arc<ShardState>) -> Self {
        Self(Source::Live(state))
    }

    /// The progress of [`Self::spool`].
    pub fn spool_steps(&self) -> SnapshotSteps {
        SnapshotSteps(match &self.0 {
            Source::Live(state) => Arc::clone(&state.snapshot_steps),
            Source::Spooled(_) | Source::Staged(_) => Arc::default(),
        })
    }

    /// Returns the snapshot as a stream, capturing the shard's durable state if necessary.
    pub async fn spool(self) -> io::Result<SpooledSnapshot> {
        self.spool_except(KnownBlocks::default()).await
    }

    /// Like [`Self::spool`], for a receiver that has [listed](SnapshotReceiver::list_blocks) these blocks.
    #[doc(hidden)]
    pub fn spool_except(self, known: KnownBlocks) -> BoxFuture<'static, io::Result<SpooledSnapshot>> {
        Box::pin(async move {
            match self.0 {
                Source::Spooled(spooled) => Ok(*spooled),
                Source::Staged(_) => Err(io::Error::other("a received snapshot can only be installed")),
                Source::Live(state) => state.spool.clone().run(move || spool(&state, known)).await,
            }
        })
    }

    /// Prepares the install on a replica.
    pub(crate) async fn into_install(mut self, state: &Arc<ShardState>) -> io::Result<Install> {
        if let Source::Live(_) = self.0 {
            let (mut chunks, mut receiver) = (self.spool().await?.chunks(), SnapshotReceiver::new(state));
            while let Some(chunk) = chunks.next().await? {
                receiver.write(chunk).await?;
            }
            self = receiver.finish().await?.snapshot;
        }
        let shard = state.shard;
        let SpooledSnapshot {
            level, meta, stream, ..
        } = match self.0 {
            Source::Staged(staging) => return staged_install(staging, state),
            source => Self(source).spool().await?,
        };
        let Stream::Records(file) = stream else {
            return Err(io::Error::other("the snapshot was not received"));
        };
        let (mut records, _) = RecordReader::open(&file)?;
        let next_batch = Box::new(move |generation| {
            let mut batch = Batch::new();
            while batch.bytes() < INSTALL_BATCH_BYTES
                && let Some((key, value)) = records.next()?
            {
                put_change(&mut batch, (shard, generation), level, &key, Some(&value));
            }
            Ok(batch)
        });
        Ok(Install {
            level,
            meta,
            next_batch,
        })
    }
}

fn staged_install(staging: Arc<Mutex<Staging>>, state: &Arc<ShardState>) -> io::Result<Install> {
    if !staging.lock().belongs_to(state) {
        return Err(io::Error::other("the snapshot was received by another replica"));
    }
    let (level, applied) = staging.lock().finish()?;
    let mut next = 0;
    Ok(Install {
        level,
        meta: meta_of(applied),
        next_batch: Box::new(move |generation| {
            staging
                .lock()
                .next_batch(&mut next, generation, INSTALL_BATCH_BYTES)
        }),
    })
}

/// A complete stream, which no longer depends on a read transaction.
#[derive(Debug)]
pub struct SpooledSnapshot {
    level: ClusterVersion,
    meta: SnapshotMeta,
    stream: Stream,
    bytes: u64,
}

#[derive(Debug)]
enum Stream {
    Records(SpoolFile),
    Blocks(Arc<ShardState>, CaptureReader),
}

impl SpooledSnapshot {
    /// The last log id and the membership of the spooled state.
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// The length of the stream.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The stream, from its beginning.
    pub fn chunks(&self) -> SnapshotChunks {
        SnapshotChunks {
            source: match &self.stream {
                Stream::Records(file) => ChunkSource::Records(file.clone()),
                Stream::Blocks(state, start) => {
                    ChunkSource::Blocks(Arc::clone(state), Arc::new(Mutex::new(start.clone())))
                }
            },
            offset: 0,
            bytes: self.bytes,
        }
    }
}

/// Chunks of a snapshot's stream, for the network.
#[derive(Debug)]
pub struct SnapshotChunks {
    source: ChunkSource,
    offset: u64,
    bytes: u64,
}

#[derive(Debug)]
enum ChunkSource {
    Records(SpoolFile),
    Blocks(Arc<ShardState>, Arc<Mutex<CaptureReader>>),
}

impl SnapshotChunks {
    /// The next chunk, at most [`CHUNK_BYTES`]; `None` after the last. A call that is cancelled may lose a chunk.
    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let left = usize::try_from(self.bytes - self.offset).unwrap_or(usize::MAX);
        if left == 0 {
            return Ok(None);
        }
        let (length, offset) = (left.min(CHUNK_BYTES), self.offset);
        let chunk = match &self.source {
            ChunkSource::Records(file) => {
                let owned = file.clone();
                file.run(move || owned.read_exact_at(length, offset)).await?
            }
            ChunkSource::Blocks(state, reader) => {
                let reader = Arc::clone(reader);
                let read = state.spool.run(move || reader.lock().read(length)).await;
                read.map_err(|error| halt_if_corrupt(state, error))?
            }
        };
        self.offset += chunk.len() as u64;
        Ok(Some(chunk).filter(|chunk| !chunk.is_empty()))
    }
}

/// A counter that advances while a snapshot is spooled, verified or installed, for stall detection.
#[derive(Debug)]
pub struct SnapshotSteps(Arc<AtomicU64>);

impl SnapshotSteps {
    /// The current value; only its changes have a meaning.
    pub fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Receives a snapshot stream from another node.
///
/// A stream of blocks pauses the replica's sealer, and makes the replica's next receiver wait, until it is installed or dropped.
#[derive(Debug)]
pub struct SnapshotReceiver {
    state: Arc<ShardState>,
    /// The first bytes, until they show the kind of stream.
    head: Option<BytesMut>,
    /// A stream of records, and its length.
    spooled: Option<(SpoolFile, u64)>,
    staging: Option<Arc<Mutex<Staging>>>,
}

impl SnapshotReceiver {
    pub(crate) fn new(state: &Arc<ShardState>) -> Self {
        Self {
            state: Arc::clone(state),
            head: Some(BytesMut::new()),
            spooled: None,
            staging: None,
        }
    }

    /// The progress of [`Self::finish`] and of the install that follows it.
    pub fn install_steps(&self) -> SnapshotSteps {
        SnapshotSteps(Arc::clone(&self.state.snapshot_steps))
    }

    /// The concatenated ids of the next blocks that the replica has, and whether they are the last. The stream may omit these blocks.
    #[doc(hidden)]
    pub fn list_blocks(&mut self) -> BoxFuture<'_, io::Result<(Bytes, bool)>> {
        Box::pin(async move {
            if self.spooled.is_some() {
                return Ok((Bytes::new(), true));
            }
            let staging = self.staging().await?;
            let listed = self.state.spool.run(move || staging.lock().list()).await;
            listed.map_err(|error| halt_if_corrupt(&self.state, error))
        })
    }

    async fn staging(&mut self) -> io::Result<Arc<Mutex<Staging>>> {
        if let Some(staging) = &self.staging {
            return Ok(Arc::clone(staging));
        }
        let staging = Staging::new(Arc::clone(&self.state), self.state.pause_sealer().await?);
        Ok(Arc::clone(self.staging.insert(Arc::new(Mutex::new(staging)))))
    }

    /// Appends the next chunk. After an error the receiver must not be finished.
    pub async fn write(&mut self, mut chunk: Bytes) -> io::Result<()> {
        if let Some(head) = &mut self.head {
            head.extend_from_slice(&chunk);
            if head.len() < transfer::MAGIC.len() {
                return Ok(());
            }
            chunk = self.head.take().unwrap_or_default().freeze();
            if !chunk.starts_with(transfer::MAGIC) {
                self.staging = None;
                self.spooled = Some((self.state.spool.create(self.state.shard)?, 0));
            }
        }
        let work: Box<dyn FnOnce() -> io::Result<()> + Send> = match &mut self.spooled {
            Some((file, bytes)) => {
                let (file, offset) = (file.clone(), *bytes);
                *bytes += chunk.len() as u64;
                Box::new(move || file.write_all_at(&chunk, offset))
            }
            None => {
                let staging = self.staging().await?;
                Box::new(move || staging.lock().push(&chunk))
            }
        };
        self.state.spool.run(work).await
    }

    /// Abandons the stream, and keeps all of its blocks that have arrived for the next one.
    #[doc(hidden)]
    pub fn suspend(self) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            let Some(staging) = self.staging else {
                return Ok(());
            };
            let work: Box<dyn FnOnce() -> io::Result<()> + Send> =
                Box::new(move || staging.lock().write_segment());
            self.state.spool.run(work).await
        })
    }

    /// Verifies that the stream is complete, belongs to this shard and has the right checksum.
    pub async fn finish(self) -> io::Result<Snapshot> {
        let (meta, source) = match (self.spooled, self.staging) {
            (Some((file, bytes)), _) => {
                let (state, owned) = (Arc::clone(&self.state), file.clone());
                let (level, meta) = file.run(move || records::verify(&state, &owned)).await?;
                let stream = Stream::Records(file);
                (
                    meta.clone(),
                    Source::Spooled(Box::new(SpooledSnapshot {
                        level,
                        meta,
                        stream,
                        bytes,
                    })),
                )
            }
            (None, Some(staging)) => {
                let (_, applied) = staging.lock().finish()?;
                (meta_of(applied), Source::Staged(staging))
            }
            (None, None) => return Err(transfer::invalid("it is truncated")),
        };
        let snapshot = SnapshotData(source);
        Ok(Snapshot { meta, snapshot })
    }
}

pub(crate) fn meta_of(applied: Applied) -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: applied.log_id,
        last_membership: applied.membership,
    }
}

/// Captures the durable state of a shard.
fn spool(state: &Arc<ShardState>, known: KnownBlocks) -> io::Result<SpooledSnapshot> {
    state.health.check_io()?;
    let mut blocks = Some(Capture::new(Arc::clone(&state.store), state.spool.clone(), known));
    let mut spooled = None;
    let read = capture::read(&*state.store, &mut |reads| {
        spooled = blocks
            .take()
            .map(|blocks| spool_view(state, reads, blocks))
            .transpose()?;
        Ok(())
    });
    read.map_err(|error| halt_if_corrupt(state, error))?;
    spooled.ok_or_else(|| io::Error::other("nothing was read"))
}

fn spool_view(
    state: &Arc<ShardState>,
    reads: &dyn Reads,
    mut blocks: Capture,
) -> io::Result<SpooledSnapshot> {
    let shard = state.shard;
    let key = keys::meta(shard, Meta::Applied);
    let stored = Vec::from_iter(reads.get(Table::Meta, &key)?.map(|record| (key, record)));
    let applied = transfer::applied(shard, &stored)?;
    let records = StateReads::new(reads, shard, applied.generation);
    let meta = meta_of(applied);
    // The cluster version is read after the view was opened and never decreases, so it is at least that of the records.
    let level = state.level()?;
    let (stream, bytes) = if level < SEALED_FORMAT {
        let (file, bytes) = records::write(state, &records, level, &meta)?;
        (Stream::Records(file), bytes)
    } else {
        blocks.push(&Part::Begin { level })?;
        blocks.push(&Part::Shard {
            shard,
            meta: stored,
            log: Vec::new(),
        })?;
        blocks.push_state(shard, &records, is_omitted, &|| {
            state.snapshot_steps.fetch_add(1, Ordering::Relaxed);
            Ok(())
        })?;
        let reader = blocks.finish()?;
        let bytes = reader.bytes();
        (Stream::Blocks(Arc::clone(state), reader), bytes)
    };
    Ok(SpooledSnapshot {
        level,
        meta,
        stream,
        bytes,
    })
}

/// Injected bugs that omit the idempotency records or the fences, identified by their key tags.
fn is_omitted(key: &[u8]) -> bool {
    match key.first() {
        Some(0x43) => injected_bug!("snapshot_without_dedupe"),
        Some(0x44..=0x46) => injected_bug!("snapshot_without_fences"),
        _ => false,
    }
}

/// Stops the replica if the error is a corrupt record or block of its own.
fn halt_if_corrupt(state: &ShardState, error: io::Error) -> io::Error {
    if let Some(ReadError::Record(corrupt)) = error.get_ref().and_then(|cause| cause.downcast_ref()) {
        state.health.corrupt_record(&*state.store, corrupt);
    }
    error
}
