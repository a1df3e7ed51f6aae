//! The offline integrity check of a store, which runs under its lock before it is opened: format file, LMDB pages, record checksums and
//! WAL.

use std::fmt;
use std::path::{Path, PathBuf};

#[doc(hidden)]
pub use crate::compat::lmdb_closed::*;
use crate::lmdb::map;
use crate::lmdb::pages::{self, Corruption};
use crate::lmdb::sizes::SizesAt;
use crate::store::dir::{self, OpenError};
use crate::wal;

/// The lock on a store that is not open. It cannot be opened until this is dropped.
#[derive(Debug)]
pub struct ClosedStore {
    dir: PathBuf,
    _lock: dir::Lock,
}

impl ClosedStore {
    /// Locks the directory; `None` if it contains no store, or one whose creation was interrupted.
    pub fn lock(dir: &Path) -> Result<Option<Self>, OpenError> {
        if !dir.join(dir::DATA).exists() {
            return Ok(None);
        }
        let lock = dir::lock(dir)?;
        Ok(Some(Self {
            dir: dir.to_owned(),
            _lock: lock,
        }))
    }

    /// The size of LMDB's data file, or 0 if it is unknown.
    pub fn bytes(&self) -> u64 {
        map::file_bytes(&self.dir.join(dir::DATA))
    }

    /// Runs the full integrity check, and returns the corruption that it finds. It also counts the bytes per shard for the next opening.
    pub fn check(&self) -> Result<Option<CorruptionKind>, OpenError> {
        check(&self.dir, false, &|sizes| sizes.save(&self.dir))
    }
}

/// The kind of corruption in a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CorruptionKind {
    /// Individual records are corrupt, so that reading one of them fails, or the store has a `DAMAGED` marker.
    Records(String),
    /// The page structure, the WAL or the `FORMAT` file is corrupt. If the store is opened anyway, records may be silently missing.
    Pages(String),
}

impl fmt::Display for CorruptionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Records(reason) | Self::Pages(reason)) = self;
        f.write_str(reason)
    }
}

/// An integrity check that runs under the store's lock before it is opened.
pub(crate) type Check = fn(&Path) -> Result<(), OpenError>;

/// Describes the WAL files that a store lacks although it was not closed cleanly; `None` if there are none. Reads no data.
pub fn missing_wal(dir: &Path) -> Option<String> {
    wal::missing(dir)
}

/// Checks a store whose lock the caller holds. `without_wal` accepts a damaged WAL.
fn check(
    dir: &Path,
    without_wal: bool,
    on_counted: &dyn Fn(&SizesAt),
) -> Result<Option<CorruptionKind>, OpenError> {
    let data = dir.join(dir::DATA);
    let pages = |reason: String| Ok(Some(CorruptionKind::Pages(reason)));
    match dir::read_format(dir) {
        Ok(Some(_)) => {}
        Ok(None) => return pages("its FORMAT file is missing".to_owned()),
        Err(error @ OpenError::NotAStore { .. }) => return pages(error.to_string()),
        Err(error) => return Err(error),
    }
    match pages::check(&data) {
        Ok(checked) => {
            on_counted(&checked.sizes);
            if let Some(position) = &checked.wal
                && !without_wal
                && let Some(reason) = wal::recover(dir, position)?.corruption
            {
                return pages(reason);
            }
            let description = checked.corruption.map(|corruption| corruption.to_string());
            Ok(description
                .or(dir::corruption_marker(dir)?)
                .map(CorruptionKind::Records))
        }
        // An error such as a missing permission does not mean that the data is corrupt.
        Err(Corruption::Unreadable { error, .. }) if !dir::is_corruption(&error) => {
            Err(OpenError::io(&data, error))
        }
        Err(corruption) => pages(corruption.to_string()),
    }
}

/// Returns an error if the store is corrupt. The caller must hold its lock.
pub(crate) fn reject_corrupt(dir: &Path) -> Result<(), OpenError> {
    refuse(dir, check(dir, false, &|_| {})?)
}

/// Like [`reject_corrupt`], but accepts a damaged WAL.
pub(crate) fn reject_corrupt_checkpoint(dir: &Path) -> Result<(), OpenError> {
    refuse(dir, check(dir, true, &|_| {})?)
}

fn refuse(dir: &Path, corruption: Option<CorruptionKind>) -> Result<(), OpenError> {
    corruption.map_or(Ok(()), |corruption| {
        Err(OpenError::corrupt(dir, corruption.to_string()))
    })
}
