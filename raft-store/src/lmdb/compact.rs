//! Offline compaction: replaces the LMDB file of a closed store with a bulk-loaded copy of its raw records.
//!
//! The copy has no free pages, and so no deleted bytes. Records are not interpreted, and segments are not touched. The store is complete
//! after each step, so a crash or a full disk loses only the copy:
//!
//! 1. Check the store, because a copy of a damaged tree would look intact.
//! 2. Replay the WAL into the old file, as a start does.
//! 3. Write the copy to `data/compacted/`, fsync it, check its pages, and compare its records with the old ones.
//! 4. Remove the WAL durably. Like a backup, the copy has no checkpoint position, so the next start begins a new WAL.
//! 5. Rename the copy over the old file.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use heed::{Env, EnvFlags, WithoutTls};

use super::sizes::{SizeTracker, SizesAt};
use super::{
    MAP_AUTO, Tables, WAL_FORMAT, closed, export, map, open_env_with, open_error, open_tables, pages,
    read_only, replay_wal,
};
use crate::store::Table;
use crate::store::dir::{self, DATA, OpenError};
use crate::wal;

/// The directory of the copy. It lies beside LMDB's file, so that a rename never crosses file systems.
const COPY_DIR: &str = "compacted";

/// The size of each write to the copy.
const WRITE_BYTES: usize = 1024 * 1024;

/// The length of a store's LMDB file before and after a compaction.
#[derive(Debug, Clone, Copy)]
#[doc(hidden)]
pub struct Compacted {
    pub bytes_before: u64,
    pub bytes_after: u64,
}

/// Shrinks the LMDB file of the store in `dir`, which must be closed and intact. Needs disk space for a copy of its records.
#[doc(hidden)]
pub fn compact(dir: &Path) -> Result<Compacted, OpenError> {
    let _lock = dir::lock(dir)?;
    let data = dir.join(DATA);
    let bytes_before = map::file_bytes(&data);
    remove_unfinished(dir)?;
    closed::reject_corrupt(dir)?;
    checkpoint(dir)?;
    let swapped = write_copy(&data).and_then(|sizes| swap(dir, &sizes));
    swapped.and(remove_unfinished(dir))?;
    Ok(Compacted {
        bytes_before,
        bytes_after: map::file_bytes(&data),
    })
}

/// Removes the copy of an interrupted compaction, which takes space and keeps text that is deleted later. The caller holds the lock.
pub(super) fn remove_unfinished(dir: &Path) -> Result<(), OpenError> {
    let copy = dir.join(DATA).join(COPY_DIR);
    match copy.exists() {
        true => fs::remove_dir_all(&copy).map_err(|error| OpenError::io(&copy, error)),
        false => Ok(()),
    }
}

/// Makes the LMDB file independent of the WAL.
fn checkpoint(dir: &Path) -> Result<(), OpenError> {
    if dir::read_format(dir)? < Some(WAL_FORMAT) {
        return Ok(());
    }
    let data = dir.join(DATA);
    let heed_error = |error| open_error(&data, &error);
    let env = map::open(&data, MAP_AUTO)?;
    let tables = open_tables(&env).map_err(heed_error)?;
    replay_wal(dir, &env, &tables, &SizeTracker::open(dir, &env, &tables.state))?;
    // The node may have been killed during the fsync of its last checkpoint.
    env.force_sync().map_err(heed_error)?;
    env.prepare_for_closing().wait();
    Ok(())
}

/// Writes and verifies the copy. Returns the sizes of its shards.
fn write_copy(data: &Path) -> Result<SizesAt, OpenError> {
    let copy = data.join(COPY_DIR);
    let old = DataFile::open(data)?;
    old.export(&copy).map_err(|error| OpenError::io(&copy, error))?;
    let invalid = |reason: String| OpenError::Lmdb {
        path: copy.clone(),
        reason: format!("the copy is invalid: {reason}"),
    };
    let checked = pages::check(&copy).map_err(|corruption| invalid(corruption.to_string()))?;
    if let Some(corruption) = checked.corruption {
        return Err(invalid(corruption.to_string()));
    }
    match old.has_same_records(&DataFile::open(&copy)?) {
        Ok(true) => Ok(checked.sizes),
        Ok(false) => Err(invalid("its records differ from the store's".to_owned())),
        Err(error) => Err(invalid(error.to_string())),
    }
}

fn swap(dir: &Path, sizes: &SizesAt) -> Result<(), OpenError> {
    let data = dir.join(DATA);
    wal::remove(dir)
        .and_then(|()| fs::rename(data.join(COPY_DIR).join(pages::FILE), data.join(pages::FILE)))
        .and_then(|()| dir::sync_dir(&data))
        .map_err(|error| OpenError::io(dir, error))?;
    sizes.save(dir);
    Ok(())
}

/// An LMDB file that is open for reading, with the kernel's readahead.
struct DataFile {
    path: PathBuf,
    env: Env<WithoutTls>,
    tables: Tables,
}

impl DataFile {
    fn open(data: &Path) -> Result<Self, OpenError> {
        let heed_error = |error| open_error(data, &error);
        let flags = EnvFlags::READ_ONLY | EnvFlags::NO_LOCK;
        let env = open_env_with(data, map::fitting(data), flags).map_err(heed_error)?;
        Ok(Self {
            path: data.join(pages::FILE),
            tables: read_only::open_tables(&env).map_err(heed_error)?,
            env,
        })
    }

    /// Writes all records to a durable file with the same mode, in a new directory.
    fn export(&self, to: &Path) -> io::Result<()> {
        fs::create_dir(to)?;
        let mut options = File::options();
        options.write(true).create_new(true).mode(0o600);
        let file = options.open(to.join(pages::FILE))?;
        file.set_permissions(self.path.metadata()?.permissions())?;
        let mut writer = BufWriter::with_capacity(WRITE_BYTES, &file);
        let txn = self.env.read_txn().map_err(io::Error::other)?;
        export::write(
            &|table, visit| {
                for record in self.tables.get(table).iter(&txn).map_err(io::Error::other)? {
                    let (key, value) = record.map_err(io::Error::other)?;
                    visit(key, value)?;
                }
                Ok(())
            },
            &mut writer,
        )?;
        writer.flush()?;
        file.sync_all()
    }

    fn has_same_records(&self, other: &Self) -> heed::Result<bool> {
        let (txn, other_txn) = (self.env.read_txn()?, other.env.read_txn()?);
        for table in [Table::Log, Table::Meta, Table::State] {
            let mut others = other.tables.get(table).iter(&other_txn)?;
            for record in self.tables.get(table).iter(&txn)? {
                if Some(record?) != others.next().transpose()? {
                    return Ok(false);
                }
            }
            if others.next().is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use throng_protocol::model::ClusterVersion;

    use super::*;
    use crate::lmdb::HeedStore;
    use crate::store::{Batch, FailureKind, Store, StoreFailure, flush, record, submit_and_wait};

    const KEYS: [(Table, &str); 3] = [
        (Table::Log, "entry"),
        (Table::Meta, "vote"),
        (Table::State, "live"),
    ];

    fn open(dir: &Path) -> HeedStore {
        HeedStore::open_checked(dir, 1 << 26).unwrap()
    }

    /// Writes [`KEYS`], and then closes the store without a checkpoint, as a kill does.
    async fn write_and_crash(store: HeedStore, value: &str) {
        let mut batch = Batch::new();
        for (table, key) in KEYS {
            batch.put(table, key.into(), record::seal(key.as_bytes(), value.as_bytes()));
        }
        submit_and_wait(&store, batch).await.unwrap();
        let failure = StoreFailure::new(FailureKind::Damaged, "killed by a test");
        store.read(&mut |_| Err(failure.clone())).unwrap_err();
    }

    /// A crashed store whose free pages and WAL hold deleted text.
    async fn crashed(dir: &Path) {
        let store = open(dir);
        let (mut put, mut delete) = (Batch::new(), Batch::new());
        put.require_level(ClusterVersion::V2);
        for key in (0..200_u8).map(|number| Bytes::from(vec![number])) {
            put.put(
                Table::State,
                key.clone(),
                record::seal(&key, &b"deleted".repeat(200)),
            );
            delete.delete(Table::State, key);
        }
        for batch in [put, delete] {
            submit_and_wait(&store, batch).await.unwrap();
            flush(&store).await.unwrap();
        }
        write_and_crash(store, "acked").await;
    }

    fn assert_holds(store: &HeedStore, value: &str) {
        for (table, key) in KEYS {
            let expected = record::seal(key.as_bytes(), value.as_bytes());
            assert_eq!(store.get(table, key.as_bytes()).unwrap(), Some(expected));
        }
    }

    fn has_deleted_text(path: &Path) -> bool {
        match fs::read_dir(path) {
            Ok(mut entries) => entries.any(|entry| has_deleted_text(&entry.unwrap().path())),
            Err(_) => fs::read(path).unwrap().windows(7).any(|text| text == b"deleted"),
        }
    }

    #[tokio::test]
    async fn a_compacted_store_has_its_acked_writes_no_deleted_bytes_and_a_working_wal() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        crashed(dir).await;
        assert!(has_deleted_text(dir));
        let compacted = compact(dir).unwrap();
        assert!(
            compacted.bytes_after < compacted.bytes_before / 10,
            "{compacted:?}"
        );
        assert!(!has_deleted_text(dir));
        let store = open(dir);
        assert_holds(&store, "acked");
        assert!(matches!(compact(dir), Err(OpenError::Locked { .. })));
        write_and_crash(store, "later").await;
        assert_holds(&open(dir), "later");
    }

    #[tokio::test]
    async fn a_store_opens_whole_after_an_interrupted_compaction_and_removes_the_copy() {
        for is_wal_removed in [false, true] {
            let folder = tempfile::tempdir().unwrap();
            let dir = folder.path();
            crashed(dir).await;
            checkpoint(dir).unwrap();
            write_copy(&dir.join(DATA)).unwrap();
            if is_wal_removed {
                wal::remove(dir).unwrap();
            }
            assert_holds(&open(dir), "acked");
            assert!(!dir.join(DATA).join(COPY_DIR).exists());
        }
    }

    #[tokio::test]
    async fn a_store_that_has_lost_its_wal_is_refused_and_stays_damaged() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        crashed(dir).await;
        fs::remove_file(dir.join("journal-0")).unwrap();
        assert!(matches!(compact(dir), Err(OpenError::Damaged { .. })));
        assert!(closed::missing_wal(dir).is_some());
    }
}
