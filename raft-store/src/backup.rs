//! Online backup: streams a consistent copy of a running node's store, and writes such a stream into a directory that opens as a store.
//!
//! A backup has the live records alone (a logical backup), so it contains no deleted bytes. The caller provides the transport.
//!
//! From format 5 on, and for every incremental backup, the stream is a block stream (module `transfer`). Otherwise it is a new LMDB
//! file, which is sent while it is built, followed by the store's format (level, u16) and a CRC-32 of all preceding bytes (u32).
//!
//! [`verify`](mod@verify) checks a backup, and [`rebuild`](crate::node::rebuild) restores a cluster from one. In other crates,
//! `core/src/node/backup.rs` sends the stream to an operator, `core/backup` stores it in an S3-compatible object store, and
//! `core/src/node/recover.rs` runs a disaster recovery.

mod assembly;
pub mod inspect;
mod live;
mod members;
pub mod merge;
#[doc(hidden)]
pub mod parts;
pub mod verify;

use std::cell::Cell;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use self::assembly::Assembly;
#[doc(hidden)]
pub use crate::compat::backup::*;
use crate::lmdb::pages;
use crate::lmdb::read_only::ReadOnlyStore;
use crate::store::dir::{self, OpenError};
use crate::store::record::RecordError;
use crate::store::sealed::{ReadError, SEALED_FORMAT};
use crate::store::segments::SEGMENTS_DIR;
use crate::store::spool::Spool;
use crate::store::{Store, on_flushed};
use crate::transfer::capture::CaptureReader;
use crate::transfer::{self, KnownBlocks, PartDecoder};

/// The maximum size of a chunk.
pub const CHUNK_BYTES: usize = transfer::CHUNK_BYTES;

/// The capacity of the channel to the receiver, in chunks: one to send now and one to send next.
const CHUNKS_AHEAD: usize = 2;

/// The interval of empty chunks while a large store is being measured or captured, so that the receiver does not time out.
const KEEPALIVE: Duration = Duration::from_secs(1);

/// The size of the trailer: format (level) and checksum.
const TRAILER: usize = 2 + 4;

/// The contents of the `FORMAT` file until the backup is complete. No release opens such a directory as a store.
const UNFINISHED: &str = "a copy of a store that is not finished";

/// The stream of a backup in progress. Dropping it cancels the backup.
///
/// While it runs, the node deletes no segment, and below format 5 LMDB reuses no freed page. The caller must therefore put a timeout
/// on sending each chunk.
#[derive(Debug)]
pub struct BackupStream {
    chunks: mpsc::Receiver<io::Result<Bytes>>,
    /// Starts the copy. The copying thread waits for this message.
    start: Option<oneshot::Sender<Scope>>,
    scope: Scope,
}

#[derive(Debug, Default)]
struct Scope {
    /// The only shard to copy; `None` for all.
    only: Option<ShardId>,
    /// The receiver's blocks, if the backup is incremental.
    known: Option<KnownBlocks>,
}

impl BackupStream {
    /// Spawns the copying thread, which releases `permit` when it exits.
    pub(crate) fn begin(
        store: Arc<dyn Store>,
        spool: Spool,
        permit: OwnedSemaphorePermit,
        on_corrupt: Box<dyn FnOnce(&RecordError) + Send>,
    ) -> io::Result<Self> {
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let (start, started) = oneshot::channel();
        thread::Builder::new()
            .name("throng-copy".to_owned())
            .spawn(move || {
                flush(&*store);
                if let Ok(scope) = started.blocking_recv()
                    && let Err(error) = write_backup(&store, spool, scope, &sender)
                {
                    if let Some(ReadError::Record(corrupt)) =
                        error.get_ref().and_then(|cause| cause.downcast_ref())
                    {
                        on_corrupt(corrupt);
                    }
                    // This fails if the receiver is gone, and then there is nobody to report the error to.
                    let _ = sender.blocking_send(Err(error));
                }
                drop((store, permit));
            })?;
        Ok(Self {
            chunks,
            start: Some(start),
            scope: Scope::default(),
        })
    }

    /// Restricts the copy to one shard. It has no effect after the first [`next`](Self::next).
    #[must_use]
    pub fn only(mut self, shard: ShardId) -> Self {
        self.scope.only = Some(shard);
        self
    }

    /// Makes the backup a block stream that omits the contents of these blocks. It has no effect after the first [`next`](Self::next).
    #[doc(hidden)]
    #[must_use]
    pub fn except(mut self, known: KnownBlocks) -> Self {
        self.scope.known = Some(known);
        self
    }

    /// The next chunk, of 0 to [`CHUNK_BYTES`] bytes; `None` after the last. After an error, the earlier chunks must be discarded.
    pub async fn next(&mut self) -> io::Result<Option<Bytes>> {
        if let Some(start) = self.start.take() {
            start
                .send(std::mem::take(&mut self.scope))
                .map_err(|_| io::Error::other("the copying thread has ended"))?;
        }
        self.chunks.recv().await.transpose()
    }
}

/// Waits until all submitted batches are written. Errors are ignored: a failed store can be backed up if LMDB has all durable data.
fn flush(store: &dyn Store) {
    let (done, flushed) = std::sync::mpsc::channel();
    on_flushed(
        store,
        Box::new(move |result| {
            let _ = done.send(result);
        }),
    );
    let _ = flushed.recv();
}

fn write_backup(
    store: &Arc<dyn Store>,
    spool: Spool,
    Scope { only, known }: Scope,
    sender: &mpsc::Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    if known.is_none() && store.level() < SEALED_FORMAT {
        return write_lmdb_file(&**store, only, sender);
    }
    let sent_at = Cell::new(Instant::now());
    // This runs within the read transaction, so it must not wait for the receiver.
    let keep_alive = || {
        if sent_at.get().elapsed() >= KEEPALIVE {
            sent_at.set(Instant::now());
            let _ = sender.try_send(Ok(Bytes::new()));
        }
        if sender.is_closed() {
            Err(receiver_gone())
        } else {
            Ok(())
        }
    };
    let mut stream = live::capture(store, spool, only, known.unwrap_or_default(), &keep_alive)?;
    loop {
        match stream.read(CHUNK_BYTES)? {
            chunk if chunk.is_empty() => return Ok(()),
            chunk => send(sender, chunk)?,
        }
    }
}

/// Sends the live records of a store without segments, and then the trailer.
fn write_lmdb_file(
    store: &dyn Store,
    only: Option<ShardId>,
    sender: &mpsc::Sender<io::Result<Bytes>>,
) -> io::Result<()> {
    let mut chunker = Chunker {
        sender,
        chunk: Vec::new(),
        crc: crc32fast::Hasher::new(),
        sent_at: Instant::now(),
    };
    let is_view_checked = Cell::new(false);
    store.export(
        &|reads, table, visit| {
            // The view is open by now. If the format has risen since it was read, the view may refer to segments.
            if !is_view_checked.replace(true) && store.level() >= SEALED_FORMAT {
                return Err(io::Error::other(
                    "the cluster version has just been raised: repeat the backup",
                ));
            }
            live::select(reads, only, table, visit)
        },
        &mut chunker,
    )?;
    if !chunker.chunk.is_empty() {
        chunker.send()?;
    }
    // Read the format last: the store raises it before writing a record that needs it, so it covers all exported records.
    send(sender, Bytes::from(trailer(&mut chunker.crc, store.level())))
}

/// Cuts a stream into chunks, and computes its checksum.
struct Chunker<'a> {
    sender: &'a mpsc::Sender<io::Result<Bytes>>,
    chunk: Vec<u8>,
    crc: crc32fast::Hasher,
    sent_at: Instant,
}

impl Chunker<'_> {
    fn send(&mut self) -> io::Result<()> {
        self.crc.update(&self.chunk);
        send(self.sender, Bytes::from(std::mem::take(&mut self.chunk)))?;
        self.sent_at = Instant::now();
        Ok(())
    }
}

impl Write for Chunker<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let capacity = CHUNK_BYTES - self.chunk.len();
        let taken = bytes.len().min(capacity);
        self.chunk.reserve_exact(capacity);
        self.chunk.extend_from_slice(&bytes[..taken]);
        if taken == capacity {
            self.send()?;
        }
        Ok(taken)
    }

    /// Sends a chunk, even an empty one, unless one was sent within [`KEEPALIVE`].
    fn flush(&mut self) -> io::Result<()> {
        match self.sent_at.elapsed() >= KEEPALIVE {
            true => self.send(),
            false => Ok(()),
        }
    }
}

fn send(sender: &mpsc::Sender<io::Result<Bytes>>, chunk: Bytes) -> io::Result<()> {
    sender.blocking_send(Ok(chunk)).map_err(|_| receiver_gone())
}

fn receiver_gone() -> io::Error {
    io::Error::new(
        io::ErrorKind::BrokenPipe,
        "the receiver of the backup has gone away",
    )
}

/// Reads a finished backup directory as a backup stream.
#[derive(Debug)]
pub struct BackupReader(ReaderSource);

#[derive(Debug)]
enum ReaderSource {
    Lmdb(LmdbReader),
    Blocks(CaptureReader),
}

/// Reads the LMDB file, then the trailer.
#[derive(Debug)]
struct LmdbReader {
    data: File,
    crc: crc32fast::Hasher,
    level: ClusterVersion,
    /// The unread part of the trailer, once the LMDB file is exhausted.
    trailer: Option<io::Cursor<Vec<u8>>>,
    bytes: u64,
}

impl BackupReader {
    /// Opens the backup in `dir`, which must not change while it is read.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        let io_error = |error| OpenError::io(dir, error);
        let level = dir::read_format(dir)?.unwrap_or(ClusterVersion::V1);
        if level >= SEALED_FORMAT {
            return Self::open_except(dir, KnownBlocks::default());
        }
        let data = File::open(dir.join(dir::DATA).join(pages::FILE)).map_err(io_error)?;
        let bytes = data.metadata().map_err(io_error)?.len() + TRAILER as u64;
        Ok(Self(ReaderSource::Lmdb(LmdbReader {
            data,
            crc: crc32fast::Hasher::new(),
            level,
            trailer: None,
            bytes,
        })))
    }

    /// Opens a backup of any format as a block stream that omits the contents of the `known` blocks. Blocks.
    #[doc(hidden)]
    pub fn open_except(dir: &Path, known: KnownBlocks) -> Result<Self, OpenError> {
        let store: Arc<dyn Store> = Arc::new(ReadOnlyStore::open(dir)?);
        // The backup may be on read-only media.
        let spool = Spool::Dir(std::env::temp_dir().into());
        let stream = live::capture(&store, spool, None, known, &|| Ok(()));
        Ok(Self(ReaderSource::Blocks(
            stream.map_err(|error| OpenError::io(dir, error))?,
        )))
    }

    /// The length of the whole stream.
    pub fn bytes(&self) -> u64 {
        match &self.0 {
            ReaderSource::Lmdb(file) => file.bytes,
            ReaderSource::Blocks(stream) => stream.bytes(),
        }
    }
}

impl Read for BackupReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        match &mut self.0 {
            ReaderSource::Lmdb(file) => file.read(out),
            ReaderSource::Blocks(stream) => (&stream.read(out.len())?[..]).read(out),
        }
    }
}

impl LmdbReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.trailer.is_none() {
            let read = self.data.read(out)?;
            self.crc.update(&out[..read]);
            if read > 0 || out.is_empty() {
                return Ok(read);
            }
        }
        let crc = &mut self.crc;
        let level = self.level;
        let trailer = self
            .trailer
            .get_or_insert_with(|| io::Cursor::new(trailer(crc, level)));
        trailer.read(out)
    }
}

/// The trailer that follows the LMDB file.
fn trailer(crc: &mut crc32fast::Hasher, level: ClusterVersion) -> Vec<u8> {
    let mut trailer = level.number().to_be_bytes().to_vec();
    crc.update(&trailer);
    trailer.extend_from_slice(&crc.clone().finalize().to_be_bytes());
    trailer
}

/// The destination directory of a backup stream. It can be opened as a store only after [`finish`](Self::finish).
#[derive(Debug)]
pub struct BackupDir {
    dir: PathBuf,
    data: File,
    crc: crc32fast::Hasher,
    /// The last bytes received, withheld from the file because they may be the trailer.
    tail: Vec<u8>,
    /// Whether the first byte, which identifies the kind of stream, has arrived.
    has_begun: bool,
    blocks: Option<Box<(PartDecoder, Assembly)>>,
    _lock: dir::Lock,
}

impl BackupDir {
    /// Creates `dir` if necessary and locks it. It must be empty, or contain an unfinished backup, which is overwritten.
    pub fn create(dir: &Path) -> Result<Self, OpenError> {
        let io_error = |error| OpenError::io(dir, error);
        let not_empty = || OpenError::NotEmpty { dir: dir.to_owned() };
        let is_new = match fs::read_dir(dir).map(|mut entries| entries.next().is_none()) {
            Ok(is_empty) => is_empty,
            Err(error) if error.kind() == io::ErrorKind::NotFound => true,
            Err(error) => return Err(io_error(error)),
        };
        if !is_new && !is_unfinished_backup(dir) {
            return Err(not_empty());
        }
        let lock = dir::lock(dir)?;
        // The previous holder of the lock may have finished a backup.
        if dir.join(dir::FORMAT_FILE).exists() && !is_unfinished_backup(dir) {
            return Err(not_empty());
        }
        dir::write_format(dir, UNFINISHED).map_err(io_error)?;
        match fs::remove_dir_all(dir.join(SEGMENTS_DIR)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(io_error(error)),
            _ => {}
        }
        let data = dir.join(dir::DATA);
        // Only the owner may read the data, regardless of the permissions of `dir`.
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&data);
        created.map_err(io_error)?;
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(0o600);
        Ok(Self {
            dir: dir.to_owned(),
            data: options.open(data.join(pages::FILE)).map_err(io_error)?,
            crc: crc32fast::Hasher::new(),
            tail: Vec::new(),
            has_begun: false,
            blocks: None,
            _lock: lock,
        })
    }

    /// Appends the next part of the stream, which may be split at any byte.
    pub fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        if !self.has_begun && chunk.first() == transfer::MAGIC.first() {
            self.blocks = Some(Box::new((PartDecoder::default(), Assembly::new(&self.dir)?)));
        }
        self.has_begun |= !chunk.is_empty();
        if let Some((decoder, assembly)) = self.blocks.as_deref_mut() {
            let written = decoder
                .push(chunk)
                .and_then(|parts| parts.into_iter().try_for_each(|part| assembly.push(part)));
            // Without the decoder, `finish` fails even if the caller ignores this error.
            return written.inspect_err(|_| self.blocks = None);
        }
        self.tail.extend_from_slice(chunk);
        let writable = self.tail.len().saturating_sub(TRAILER);
        self.data.write_all(&self.tail[..writable])?;
        self.crc.update(&self.tail[..writable]);
        self.tail.drain(..writable);
        Ok(())
    }

    /// Verifies the stream's checksum and durably turns the directory into a store. Returns the store's format.
    pub fn finish(self) -> io::Result<ClusterVersion> {
        if let Some((decoder, assembly)) = self.blocks.as_deref() {
            decoder.finish()?;
            let (level, _) = assembly.finish(&self.data)?;
            return self.seal(level).map(|()| level);
        }
        let corrupt = |reason: &str| io::Error::new(io::ErrorKind::InvalidData, reason.to_owned());
        let Ok([a, b, crc @ ..]) = <[u8; TRAILER]>::try_from(&self.tail[..]) else {
            return Err(corrupt("the backup is truncated"));
        };
        let mut hasher = self.crc.clone();
        hasher.update(&[a, b]);
        if hasher.finalize() != u32::from_be_bytes(crc) {
            return Err(corrupt("the backup is truncated or damaged"));
        }
        let number = u16::from_be_bytes([a, b]);
        let level = ClusterVersion::new(number).ok_or_else(|| {
            corrupt(&format!(
                "the store is of level {number}, which this build does not know"
            ))
        })?;
        self.seal(level).map(|()| level)
    }

    /// Fsyncs the data, and then writes the `FORMAT` file that makes the directory a store.
    fn seal(&self, level: ClusterVersion) -> io::Result<()> {
        self.data.sync_all()?;
        dir::sync_dir(&self.dir.join(dir::DATA))?;
        dir::sync_dir(&self.dir)?;
        dir::write_format(&self.dir, &dir::format_text(level))
    }
}

/// Whether a directory contains an interrupted backup, as after Ctrl-C.
pub fn is_unfinished_backup(dir: &Path) -> bool {
    fs::read_to_string(dir.join(dir::FORMAT_FILE)).is_ok_and(|text| text.trim_end() == UNFINISHED)
}
