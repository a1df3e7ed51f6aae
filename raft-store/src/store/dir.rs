//! The store's directory: its lock, format version and damage marker.
//!
//! | file | purpose |
//! |---|---|
//! | `LOCK` | locked exclusively while the store is open |
//! | `FORMAT` | the highest cluster version (level) whose data the directory may hold; raised before any such data is written |
//! | `DAMAGED` | describes corruption that was detected while the store was open |
//! | `SIZES` | a cache of the bytes per shard; it is rebuilt if it is missing or outdated |
//! | `segments/` | the immutable files of sealed history, from format 5 on |
//! | `data/` | the LMDB environment, and `UNCLEAN` while the WAL may hold writes that LMDB lacks |

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

#[doc(hidden)]
pub use crate::compat::store_dir::*;
use parking_lot::Mutex;
use throng_protocol::model::ClusterVersion;

pub(crate) const FORMAT_FILE: &str = "FORMAT";
const FORMAT_PREFIX: &str = "throng-store ";
const LOCK_FILE: &str = "LOCK";
/// The marker that describes corruption found while the store was open.
const CORRUPT_FILE: &str = "DAMAGED";
/// The subdirectory of LMDB's environment.
pub(crate) const DATA: &str = "data";

/// Why a store cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has it open.
    #[error("{dir} is in use by another process")]
    Locked { dir: PathBuf },
    /// A newer build wrote it.
    #[error("{dir} has format {found}; this build reads up to {known}")]
    NewerFormat {
        dir: PathBuf,
        found: u32,
        /// The newest format this build reads.
        known: u32,
    },
    /// Its `FORMAT` file is invalid, or marks an unfinished backup.
    #[error("{dir} is not a store: its FORMAT file reads {found:?}")]
    NotAStore {
        dir: PathBuf,
        /// The start of the file's contents.
        found: String,
    },
    /// The destination of a backup is not empty.
    #[error("{dir} is not empty: a backup needs a directory of its own")]
    NotEmpty { dir: PathBuf },
    /// The store is corrupt.
    #[error("{dir} is damaged: {reason}")]
    Damaged { dir: PathBuf, reason: String },
    /// An error of the operating system.
    #[error("{path}: {error}")]
    Io { path: PathBuf, error: io::Error },
    /// LMDB cannot open its environment.
    #[error("{path}: {reason}")]
    Lmdb { path: PathBuf, reason: String },
    /// A shard's records cannot be read.
    #[error("shard {shard}: {reason}")]
    Shard { shard: u32, reason: String },
}

impl OpenError {
    pub(crate) fn io(path: &Path, error: io::Error) -> Self {
        Self::Io {
            path: path.to_owned(),
            error,
        }
    }

    pub(crate) fn corrupt(dir: &Path, reason: String) -> Self {
        let dir = dir.to_owned();
        Self::Damaged { dir, reason }
    }

    pub(crate) fn heed(path: &Path, error: &heed::Error) -> Self {
        Self::Lmdb {
            path: path.to_owned(),
            reason: error.to_string(),
        }
    }
}

/// The directory of an open store, locked exclusively until this is dropped.
#[derive(Debug)]
pub(crate) struct StoreDir {
    dir: PathBuf,
    /// The cluster version in the `FORMAT` file.
    level: Mutex<ClusterVersion>,
    _lock: Lock,
}

impl StoreDir {
    /// Creates the directory if necessary, locks it and reads its format. A new store gets format 1.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        let lock = lock(dir)?;
        let level = match read_format(dir)? {
            Some(level) => level,
            None if dir.join(DATA).exists() => {
                return Err(OpenError::corrupt(
                    dir,
                    format!("its {FORMAT_FILE} file is missing"),
                ));
            }
            None => {
                write_format(dir, &format_text(ClusterVersion::V1))
                    .map_err(|error| OpenError::io(dir, error))?;
                ClusterVersion::V1
            }
        };
        Ok(Self {
            dir: dir.to_owned(),
            level: Mutex::new(level),
            _lock: lock,
        })
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The format: the highest cluster version whose data the directory may contain.
    pub fn level(&self) -> ClusterVersion {
        *self.level.lock()
    }

    /// Durably raises the format to `level` if it is lower, after which releases that do not know it refuse the directory. Only the
    /// store's writer calls this.
    pub fn raise_format(&self, level: ClusterVersion) -> io::Result<()> {
        if level > self.level() {
            write_format(&self.dir, &format_text(level))?;
            *self.level.lock() = level;
        }
        Ok(())
    }
}

/// Writes the `DAMAGED` marker. The store then counts as corrupt, even if the integrity check finds nothing.
pub fn mark_corrupt(dir: &Path, reason: &str) -> io::Result<()> {
    fs::write(dir.join(CORRUPT_FILE), reason)?;
    sync_dir(dir)
}

/// The contents of the `DAMAGED` marker, if it exists.
pub(crate) fn corruption_marker(dir: &Path) -> Result<Option<String>, OpenError> {
    match fs::read(dir.join(CORRUPT_FILE)) {
        Ok(reason) => Ok(Some(String::from_utf8_lossy(&reason).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(OpenError::io(dir, error)),
    }
}

/// The lock of a directory, held until dropped.
#[derive(Debug)]
pub(crate) struct Lock(File);

impl Drop for Lock {
    fn drop(&mut self) {
        // Closing is not enough: a child process has a copy of the descriptor between its fork and its exec, which keeps the lock.
        let _ = self.0.unlock();
    }
}

/// Creates a directory if necessary, and locks it exclusively.
pub(crate) fn lock(dir: &Path) -> Result<Lock, OpenError> {
    let io_error = |error| OpenError::io(dir, error);
    create_dir_durably(dir).map_err(io_error)?;
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(dir.join(LOCK_FILE))
        .map_err(io_error)?;
    match file.try_lock() {
        Ok(()) => Ok(Lock(file)),
        Err(fs::TryLockError::WouldBlock) => Err(OpenError::Locked { dir: dir.to_owned() }),
        Err(fs::TryLockError::Error(error)) => Err(io_error(error)),
    }
}

/// Keeps writers out of a directory without writing to it. `None` if it has no lock file, and so no writer, or if its file system has
/// no locks, as some read-only shares.
pub(crate) fn lock_shared(dir: &Path) -> Result<Option<Lock>, OpenError> {
    let file = match File::open(dir.join(LOCK_FILE)) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(OpenError::io(dir, error)),
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(Some(Lock(file))),
        Err(fs::TryLockError::WouldBlock) => Err(OpenError::Locked { dir: dir.to_owned() }),
        Err(fs::TryLockError::Error(_)) => Ok(None),
    }
}

/// Reads the `FORMAT` file; `None` if it does not exist.
pub(crate) fn read_format(dir: &Path) -> Result<Option<ClusterVersion>, OpenError> {
    let text = match fs::read(dir.join(FORMAT_FILE)) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(OpenError::io(dir, error)),
    };
    let number = text
        .strip_prefix(FORMAT_PREFIX)
        .and_then(|rest| rest.trim_end().parse::<u32>().ok())
        .filter(|number| *number > 0);
    let Some(found) = number else {
        return Err(OpenError::NotAStore {
            dir: dir.to_owned(),
            found: text.trim_end().chars().take(64).collect(),
        });
    };
    match u16::try_from(found).ok().and_then(ClusterVersion::new) {
        Some(level) => Ok(Some(level)),
        None => Err(OpenError::NewerFormat {
            dir: dir.to_owned(),
            found,
            known: ClusterVersion::NEWEST.number().into(),
        }),
    }
}

/// The contents of the `FORMAT` file for a cluster version.
pub(crate) fn format_text(level: ClusterVersion) -> String {
    format!("{FORMAT_PREFIX}{level}")
}

/// Replaces the `FORMAT` file atomically and durably.
pub(crate) fn write_format(dir: &Path, text: &str) -> io::Result<()> {
    let temporary = dir.join("FORMAT.new");
    let mut file = File::create(&temporary)?;
    writeln!(file, "{text}")?;
    file.sync_all()?;
    fs::rename(&temporary, dir.join(FORMAT_FILE))?;
    sync_dir(dir)
}

/// Creates a directory and its parents, and fsyncs all its ancestors. Otherwise a power cut could lose the directory, with all the
/// fsynced files in it.
///
/// Existing ancestors are fsynced too, because the process that created them may have been killed before its fsync. The walk stops at
/// an ancestor that this user cannot read, and so has not created.
fn create_dir_durably(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let dir = std::path::absolute(dir)?;
    for ancestor in dir.ancestors().skip(1) {
        match sync_dir(ancestor) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
            // Some read-only file systems do not support an fsync of a directory.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => return Ok(()),
            other => other?,
        }
    }
    Ok(())
}

/// Makes the entries of a directory durable.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Whether a read error indicates corruption: a missing file, a truncated file or `EIO`.
pub(crate) fn is_corruption(error: &io::Error) -> bool {
    let from_disk = rustix::io::Errno::IO.raw_os_error();
    matches!(
        error.kind(),
        io::ErrorKind::UnexpectedEof | io::ErrorKind::NotFound
    ) || error.raw_os_error() == Some(from_disk)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dropped_lock_is_released_although_its_descriptor_was_duplicated() {
        let dir = tempfile::tempdir().unwrap();
        let takes: [fn(&Path) -> Lock; 2] =
            [|dir| lock(dir).unwrap(), |dir| lock_shared(dir).unwrap().unwrap()];
        for take in takes {
            let held = take(dir.path());
            // Duplicate the descriptor, as a fork does.
            let _inherited = held.0.try_clone().unwrap();
            assert!(matches!(lock(dir.path()), Err(OpenError::Locked { .. })));
            drop(held);
            lock(dir.path()).unwrap();
        }
    }

    #[test]
    fn permission_and_resource_errors_are_not_corruption() {
        for (errno, is_corrupt) in [
            (rustix::io::Errno::IO, true),
            (rustix::io::Errno::NOENT, true),
            (rustix::io::Errno::ACCESS, false),
            (rustix::io::Errno::MFILE, false),
            (rustix::io::Errno::NOMEM, false),
            (rustix::io::Errno::STALE, false),
        ] {
            assert_eq!(is_corruption(&io::Error::from(errno)), is_corrupt, "{errno}");
        }
    }
}
