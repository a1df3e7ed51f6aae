//! Keeps the [sizes of the shards](StateSizes) current with every LMDB commit, and caches them in the file `SIZES`.
//!
//! The file names the commit that it describes, and is never fsynced. If it does not match, as after a power cut, a restore or a run of
//! an older release, the sizes are counted again. The integrity check of a start does that in passing, so it needs no second scan.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use heed::{Env, WithoutTls};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use throng_protocol::ids::ShardId;

use super::{Db, pages};
use crate::store::sizes::StateSizes;
use crate::store::{Table, dir, record};

const FILE: &str = "SIZES";

/// Identifies a state of the environment. All backups have the same transaction id, so the number of records is part of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Version {
    txn: u64,
    records: u64,
}

impl Version {
    fn of(env: &Env<WithoutTls>, state: &Db) -> Option<Self> {
        let txn = env.read_txn().ok()?;
        Some(Self {
            txn: env.info().last_txn_id as u64,
            records: state.len(&txn).ok()?,
        })
    }
}

/// The contents of the file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SizesAt {
    version: Version,
    sizes: StateSizes,
}

impl SizesAt {
    /// Begins a count of the records after the transaction `txn`.
    pub(super) fn new(txn: u64) -> Self {
        Self {
            version: Version { txn, records: 0 },
            sizes: StateSizes::default(),
        }
    }

    pub(super) fn count(&mut self, table: Table, key: &[u8], value_bytes: usize) {
        if table == Table::State {
            self.version.records += 1;
            self.sizes.replace(key, None, Some(value_bytes));
        }
    }

    /// Leaves the sizes for the next opening of the store. The caller holds the directory's lock.
    pub(super) fn save(&self, dir: &Path) {
        if let Ok(file) = open_file(dir) {
            self.write(&file);
        }
    }

    /// Overwrites the start of the file with a length and a checksummed record. An error only costs another count.
    fn write(&self, file: &File) {
        let sealed = record::seal(FILE.as_bytes(), &postcard::to_vec(self).unwrap_or_default());
        let length = (sealed.len() as u64).to_be_bytes();
        let _ = file.write_all_at(&[&length[..], &sealed[..]].concat(), 0);
    }

    fn load(dir: &Path) -> Option<Self> {
        let contents = fs::read(dir.join(FILE)).ok()?;
        let (length, rest) = contents.split_first_chunk()?;
        let sealed = rest.get(..usize::try_from(u64::from_be_bytes(*length)).ok()?)?;
        record::check(Table::Meta, FILE.as_bytes(), sealed).ok()?;
        postcard::from_bytes(sealed.get(record::RECORD_HEADER_BYTES..)?).ok()
    }
}

fn open_file(dir: &Path) -> io::Result<File> {
    let mut options = File::options();
    options
        .create(true)
        .truncate(false)
        .write(true)
        .open(dir.join(FILE))
}

/// The sizes of an open store.
pub(super) struct SizeTracker {
    /// Locked for a whole transaction, so that the sizes follow the order of the commits.
    file: Mutex<Option<File>>,
    /// As of the last commit; `None` if damaged pages prevented the count.
    committed: Mutex<Option<StateSizes>>,
}

impl SizeTracker {
    /// Loads or counts the sizes. Nothing may write to the environment meanwhile.
    pub fn open(dir: &Path, env: &Env<WithoutTls>, state: &Db) -> Self {
        let version = Version::of(env, state);
        let cached = SizesAt::load(dir).filter(|cached| Some(cached.version) == version);
        let current = cached.or_else(|| {
            let counted = pages::check(&dir.join(dir::DATA)).ok()?.sizes;
            counted.save(dir);
            Some(counted)
        });
        Self {
            file: Mutex::new(open_file(dir).ok()),
            committed: Mutex::new(current.map(|current| current.sizes)),
        }
    }

    /// Runs `transaction`, which must account for its changes and commit them.
    pub fn track(
        &self,
        env: &Env<WithoutTls>,
        state: &Db,
        transaction: impl FnOnce(&mut StateSizes) -> heed::Result<()>,
    ) -> heed::Result<()> {
        let file = self.file.lock();
        let Some(mut sizes) = self.committed.lock().clone() else {
            return transaction(&mut StateSizes::default());
        };
        transaction(&mut sizes)?;
        *self.committed.lock() = Some(sizes.clone());
        if let (Some(file), Some(version)) = (&*file, Version::of(env, state)) {
            SizesAt { version, sizes }.write(file);
        }
        Ok(())
    }

    pub fn by_shard(&self) -> Option<BTreeMap<ShardId, u64>> {
        self.committed.lock().as_ref().map(StateSizes::by_shard)
    }
}

#[cfg(test)]
mod tests {
    use throng_protocol::model::ClusterVersion;

    use super::*;
    use crate::lmdb::HeedStore;
    use crate::lmdb::closed::ClosedStore;
    use crate::store::image::Image;
    use crate::store::random::Random;
    use crate::store::{Batch, FailureKind, Store, StoreFailure, flush, keys, submit_and_wait};

    /// Puts, overwrites and deletes in two generations of three shards, and in the log, which does not count.
    fn changes(random: &mut Random) -> Batch {
        let mut batch = Batch::new();
        batch.require_level(ClusterVersion::V2);
        for _ in 0..40 {
            let (shard, generation) = (ShardId(random.below(3) as u32), random.below(2) as u32);
            let [key, to] = [(); 2].map(|()| keys::state(shard, generation, &[random.below(20) as u8]));
            let table = [Table::Log, Table::State, Table::State][random.below(3) as usize];
            let value = record::seal(&key, &vec![0; random.below(5_000) as usize]);
            match random.below(10) {
                0 => batch.delete_range(table, key, to),
                1 | 2 => batch.delete(table, key),
                _ => batch.put(table, key, value),
            }
        }
        batch
    }

    fn scanned(image: &Image) -> BTreeMap<ShardId, u64> {
        let bytes = |shard, generation| {
            let prefix = keys::generation(shard, generation);
            let records = image
                .records(Table::State)
                .filter(|(key, _)| key.starts_with(&prefix));
            records
                .map(|(key, value)| (key.len() + value.len()) as u64)
                .sum::<u64>()
        };
        let sizes = (0..3)
            .map(ShardId)
            .map(|shard| (shard, bytes(shard, 0).max(bytes(shard, 1))));
        sizes.filter(|(_, bytes)| *bytes > 0).collect()
    }

    #[tokio::test]
    async fn sizes_are_exact_after_a_stop_a_kill_and_an_outdated_or_torn_file() {
        let (folder, mut random) = (tempfile::tempdir().unwrap(), Random::new(7));
        let (dir, mut image) = (folder.path(), Image::default());
        for life in 0..20 {
            let store = HeedStore::open(dir, 1 << 26).unwrap();
            assert_eq!(store.shard_bytes(), Some(scanned(&image)), "life {life}");
            let outdated = fs::read(dir.join(FILE)).unwrap();
            for round in 0..4 {
                let batch = changes(&mut random);
                image.apply(&batch);
                submit_and_wait(&store, batch).await.unwrap();
                if round < 3 {
                    flush(&store).await.unwrap();
                    assert_eq!(store.shard_bytes(), Some(scanned(&image)), "life {life}");
                }
            }
            assert_eq!(image.shard_bytes(), scanned(&image));
            if life % 2 == 1 {
                // A failed store closes without a checkpoint, like a killed one.
                let failure = StoreFailure::new(FailureKind::Damaged, "killed by a test");
                store.read(&mut |_| Err(failure.clone())).unwrap_err();
            }
            drop(store);
            let version = || SizesAt::load(dir).unwrap().version;
            let current = pages::check(&dir.join(dir::DATA)).unwrap().sizes.version;
            assert_eq!(version(), current, "the next start needs no count");
            match life % 5 {
                0 => fs::write(dir.join(FILE), outdated).unwrap(),
                1 => open_file(dir).unwrap().write_all_at(b"torn", 18).unwrap(),
                2 => {
                    fs::remove_file(dir.join(FILE)).unwrap();
                    ClosedStore::lock(dir).unwrap().unwrap().check().unwrap();
                    assert_eq!(version(), current, "the integrity check has counted");
                }
                _ => {}
            }
        }
    }
}
