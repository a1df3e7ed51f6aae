//! Temporary storage for snapshots in transit, and the executor for blocking work.
//!
//! A real node uses unlinked files and tokio's blocking pool. A node on a simulated disk uses memory and runs the work inline. The
//! contents are opaque here.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};
use parking_lot::RwLock;
use throng_protocol::ids::ShardId;

/// Where a node spools its snapshots.
#[derive(Debug, Clone)]
pub(crate) enum Spool {
    /// Unlinked temporary files in this directory.
    Dir(Arc<Path>),
    /// In memory, with blocking work run inline.
    Memory,
}

/// One spooled snapshot, deleted when its last handle is dropped.
#[derive(Debug, Clone)]
pub(crate) enum SpoolFile {
    File(Arc<File>),
    Memory(Arc<RwLock<Vec<u8>>>),
}

impl Spool {
    /// A spool in a directory, which is emptied or created.
    pub fn in_dir(path: &Path) -> io::Result<Self> {
        match std::fs::remove_dir_all(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        std::fs::create_dir_all(path)?;
        Ok(Self::Dir(path.into()))
    }

    /// Creates an empty spool file.
    pub fn create(&self, shard: ShardId) -> io::Result<SpoolFile> {
        match self {
            Self::Dir(dir) => Ok(SpoolFile::File(Arc::new(temporary(shard, dir)?))),
            Self::Memory => Ok(SpoolFile::Memory(Arc::default())),
        }
    }

    /// Runs blocking work: on tokio's blocking pool, or inline for a spool in memory.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        match self {
            Self::Dir(_) => blocking(work).await,
            Self::Memory => work(),
        }
    }
}

impl SpoolFile {
    /// Like [`Spool::run`], for work on this file.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        match self {
            Self::File(_) => blocking(work).await,
            Self::Memory(_) => work(),
        }
    }

    /// A new cursor at the start of the file, with a position of its own.
    pub fn cursor(&self) -> Cursor {
        Cursor {
            file: self.clone(),
            offset: 0,
        }
    }

    pub fn read_exact_at(&self, len: usize, offset: u64) -> io::Result<Bytes> {
        let mut bytes = BytesMut::zeroed(len);
        let mut cursor = self.cursor();
        cursor.offset = offset;
        cursor.read_exact(&mut bytes)?;
        Ok(bytes.freeze())
    }

    pub fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        match self {
            Self::File(file) => file.write_all_at(bytes, offset),
            Self::Memory(memory) => {
                let mut memory = memory.write();
                let from = usize::try_from(offset).map_err(io::Error::other)?;
                let end = from + bytes.len();
                if memory.len() < end {
                    memory.resize(end, 0);
                }
                memory[from..end].copy_from_slice(bytes);
                Ok(())
            }
        }
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        match self {
            Self::File(file) => file.read_at(buf, offset),
            Self::Memory(memory) => {
                let memory = memory.read();
                let from = usize::try_from(offset).unwrap_or(usize::MAX).min(memory.len());
                (&memory[from..]).read(buf)
            }
        }
    }
}

/// A position in a spooled file.
#[derive(Debug)]
pub(crate) struct Cursor {
    file: SpoolFile,
    offset: u64,
}

impl Read for Cursor {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buf, self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}

impl Write for Cursor {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.file.write_all_at(buf, self.offset)?;
        self.offset += buf.len() as u64;
        Ok(buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Creates a file and unlinks it, so that it is deleted when its last handle is closed.
fn temporary(shard: ShardId, spool: &Path) -> io::Result<File> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let number = NEXT.fetch_add(1, Ordering::Relaxed);
    let path = spool.join(format!("{shard}-{}-{number}.snapshot", std::process::id()));
    let file = File::options()
        .create_new(true)
        .read(true)
        .write(true)
        .mode(0o600)
        .open(&path)?;
    std::fs::remove_file(&path)?;
    Ok(file)
}

/// Runs file work off the runtime's workers.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(io::Error::other(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_and_memory_hold_the_same_bytes() {
        let dir = tempfile::TempDir::new().unwrap();
        for spool in [Spool::in_dir(&dir.path().join("spool")).unwrap(), Spool::Memory] {
            let file = spool.create(ShardId(1)).unwrap();
            file.write_all_at(b"world", 6).unwrap();
            file.write_all_at(b"hello ", 0).unwrap();
            assert_eq!(&file.read_exact_at(11, 0).unwrap()[..], b"hello world");
            assert_eq!(&file.read_exact_at(3, 8).unwrap()[..], b"rld");
            let short = file.read_exact_at(4, 8).unwrap_err();
            assert_eq!(short.kind(), io::ErrorKind::UnexpectedEof);
            assert!(file.read_exact_at(1, 99).is_err());

            let mut to = file.cursor();
            let mut from = file.cursor();
            to.write_all(b"HELLO").unwrap();
            let mut text = String::new();
            from.read_to_string(&mut text).unwrap();
            assert_eq!(text, "HELLO world", "positions are apart");
        }
    }

    #[test]
    fn the_spool_directory_is_emptied_and_its_files_are_unlinked() {
        let dir = tempfile::TempDir::new().unwrap();
        let directory = dir.path().join("spool");
        std::fs::create_dir(&directory).unwrap();
        std::fs::write(directory.join("left"), "over").unwrap();
        let spool = Spool::in_dir(&directory).unwrap();
        let file = spool.create(ShardId(1)).unwrap();
        file.write_all_at(b"bytes", 0).unwrap();
        assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0);
    }
}
