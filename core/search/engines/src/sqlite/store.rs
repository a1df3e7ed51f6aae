//! The index files and their connections. All methods block.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rusqlite::{Connection, ErrorCode, OpenFlags};
use throng_protocol::ids::ShardId;
use throng_search::EngineError;
use tokio::time::Instant;

use super::{index, parts, unavailable};

/// The writer's open connections. Each has three file descriptors and a page cache.
const CONNECTIONS_MAX: usize = 64;
/// Indexes leave a tenth of the disk to the Raft store, up to this size.
const RESERVE_BYTES_MAX: u64 = 2 << 30;

type Inodes = BTreeMap<ShardId, u64>;

#[derive(Debug)]
pub(super) struct Store {
    /// `None` keeps the indexes in memory.
    directory: Option<PathBuf>,
    /// The bytes that must stay free on a disk of some size.
    pub reserve: fn(u64) -> u64,
    /// The size at which a part is sealed.
    pub part_bytes: i64,
    /// The files that were opened. The lock keeps a reader from pairing one database with the WAL of its successor.
    inodes: RwLock<Inodes>,
    /// The writer's connections, from the least recently used, with the time of that use.
    connections: Mutex<Vec<(ShardId, Connection, Instant)>>,
}

impl Store {
    pub fn new(directory: Option<PathBuf>) -> Self {
        Self {
            directory,
            reserve: |size| (size / 10).min(RESERVE_BYTES_MAX),
            part_bytes: parts::PART_BYTES,
            inodes: RwLock::default(),
            connections: Mutex::default(),
        }
    }

    pub fn is_in_memory(&self) -> bool {
        self.directory.is_none()
    }

    fn path(&self, shard: ShardId) -> Option<PathBuf> {
        Some(self.directory.as_ref()?.join(format!("{}.sqlite", shard.0)))
    }

    /// The shards that have any file, even if only a WAL is left.
    pub fn shards(&self) -> Result<Vec<ShardId>, EngineError> {
        let Some(directory) = &self.directory else {
            return Ok(self.connections.lock().iter().map(|(shard, ..)| *shard).collect());
        };
        let mut shards = BTreeSet::new();
        for file in optional(fs::read_dir(directory))?.into_iter().flatten() {
            let name = file.map_err(unavailable)?.file_name();
            let parts = name.to_str().and_then(|name| name.split_once(".sqlite"));
            shards.extend(parts.and_then(|(number, _)| number.parse().ok().map(ShardId)));
        }
        Ok(shards.into_iter().collect())
    }

    pub fn open(&self, shard: ShardId, create: bool) -> Result<bool, EngineError> {
        let Some((directory, path)) = self.directory.as_ref().zip(self.path(shard)) else {
            let exists = self.shards()?.contains(&shard);
            if create && !exists {
                let connection = Connection::open_in_memory().and_then(index::create);
                self.connections
                    .lock()
                    .push((shard, connection.map_err(classify)?, Instant::now()));
            }
            return Ok(create || exists);
        };
        // As after an upgrade. A missing index makes searches report all entries as unindexed, whereas a lost one cannot count them.
        if !self.inodes.read().contains_key(&shard)
            && path.exists()
            && let Err(error @ EngineError::Lost(_)) = connect(&path, OpenFlags::SQLITE_OPEN_READ_WRITE)
        {
            tracing::warn!(%shard, %error, "deleting a search index");
            self.destroy(shard)?;
        }
        let mut inodes = self.inodes.write();
        if !inodes.contains_key(&shard) && !path.try_exists().map_err(unavailable)? {
            if !create {
                return Ok(false);
            }
            let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
            created.map_err(unavailable)?;
            Connection::open(&path)
                .and_then(index::create)
                .map_err(classify)?;
        }
        let inode = verify(&inodes, shard, &path)?;
        inodes.insert(shard, inode);
        drop(inodes);
        self.write(shard, |_| Ok(true))
    }

    pub fn write<T>(
        &self,
        shard: ShardId,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T>,
    ) -> Result<T, EngineError> {
        let mut connections = self.connections.lock();
        let index = connections.iter().position(|(id, ..)| *id == shard);
        let mut connection = index.map(|index| connections.remove(index).1);
        if let Some(path) = self.path(shard) {
            verify(&self.inodes.read(), shard, &path)?;
            if connection.is_none() {
                connection = Some(connect(&path, OpenFlags::SQLITE_OPEN_READ_WRITE)?);
            }
            if connections.len() >= CONNECTIONS_MAX {
                connections.remove(0);
            }
        }
        let connection = connection.ok_or_else(|| lost_error("it does not exist"))?;
        let result = index::with_write_cache(&connection, work);
        connections.push((shard, connection, Instant::now()));
        result.map_err(classify)
    }

    /// Checkpoints an index that has had no write for `idle`. Closing a connection does so too.
    pub fn checkpoint(&self, shard: ShardId, idle: Duration) -> Result<(), EngineError> {
        match self.connections.lock().iter().find(|(id, ..)| *id == shard) {
            Some((_, connection, used)) if !self.is_in_memory() && used.elapsed() >= idle => {
                index::checkpoint(connection).map_err(classify)
            }
            _ => Ok(()),
        }
    }

    /// Each read has its own connection, so readers hold no memory between calls, and an interrupt cannot reach another query.
    pub fn read<T>(
        &self,
        shard: ShardId,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T>,
    ) -> Result<T, EngineError> {
        let Some(path) = self.path(shard) else {
            return self.write(shard, work);
        };
        let inodes = self.inodes.read();
        verify(&inodes, shard, &path)?;
        let connection = connect(&path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        drop(inodes);
        work(&connection).map_err(classify)
    }

    pub fn check_space(&self, shard: ShardId) -> Result<(), EngineError> {
        // The write reports a missing file.
        if let Some(Ok(disk)) = self.path(shard).map(rustix::fs::statvfs) {
            let reserve = (self.reserve)(disk.f_blocks.saturating_mul(disk.f_frsize));
            if disk.f_bavail.saturating_mul(disk.f_frsize) < reserve {
                return Err(unavailable(format!(
                    "indexing waits for {} MiB of free disk space",
                    reserve >> 20
                )));
            }
        }
        Ok(())
    }

    pub fn destroy(&self, shard: ShardId) -> Result<(), EngineError> {
        self.connections.lock().retain(|(id, ..)| *id != shard);
        if let Some(path) = self.path(shard) {
            let mut inodes = self.inodes.write();
            for extension in ["sqlite", "sqlite-wal", "sqlite-shm", "sqlite-journal"] {
                optional(fs::remove_file(path.with_extension(extension)))?;
            }
            inodes.remove(&shard);
        }
        Ok(())
    }
}

/// Returns the file's inode. SQLite itself would go on writing to a file that was deleted or replaced.
fn verify(inodes: &Inodes, shard: ShardId, path: &Path) -> Result<u64, EngineError> {
    let inode = optional(fs::metadata(path))?.map(|file| file.ino());
    let same = inode.filter(|inode| inodes.get(&shard).is_none_or(|opened| opened == inode));
    same.ok_or_else(|| lost_error("its file is missing or was replaced"))
}

fn connect(path: &Path, mode: OpenFlags) -> Result<Connection, EngineError> {
    let connection =
        Connection::open_with_flags(path, mode | OpenFlags::SQLITE_OPEN_NO_MUTEX).map_err(classify)?;
    if index::configure(&connection).map_err(classify)? {
        Ok(connection)
    } else {
        Err(lost_error("its file has another format"))
    }
}

fn optional<T>(result: io::Result<T>) -> Result<Option<T>, EngineError> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(unavailable),
    }
}

/// The statements are fixed, so a missing table or a value of the wrong type is corruption too.
fn classify(error: rusqlite::Error) -> EngineError {
    match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase | ErrorCode::Unknown) | None => {
            lost_error(&error.to_string())
        }
        Some(_) => unavailable(error),
    }
}

fn lost_error(cause: &str) -> EngineError {
    EngineError::Lost(cause.to_owned())
}
