//! The WAL: recovery of stores that were killed before a checkpoint.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::storage::{RaftLogStorage as _, RaftSnapshotBuilder as _, RaftStateMachine as _};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_protocol::model::ClusterVersion;
use throng_raft_store::store::{DeferredBatch, Limit, flush, submit_and_wait};
use throng_raft_store::types::Vote;
use throng_raft_store::{
    Batch, FailureKind, HeedStore, OpenError, ReadOnlyStore, Store, StoreFailure, Table, record, verify,
    verify_without_wal,
};

use crate::support::{MAP, append, apply, normal, put_app, shard};

const TABLES: [Table; 3] = [Table::Log, Table::Meta, Table::State];

const FILES: [&str; 3] = ["journal-0", "journal-1", "journal-last"];

type Records = BTreeMap<(Table, Bytes), Bytes>;

fn seed() -> u64 {
    std::env::var("THRONG_SEED").map_or(27, |seed| seed.parse().unwrap())
}

/// Opens a store and enables its WAL.
async fn open(dir: &Path) -> HeedStore {
    let store = HeedStore::open_checked(dir, MAP).unwrap();
    let mut raised = Batch::new();
    raised.require_level(ClusterVersion::V2);
    submit_and_wait(&store, raised).await.unwrap();
    store
}

/// Writes random batches, some of them too large for the WAL, and mirrors them in `expected`.
async fn write(store: &HeedStore, random: &mut StdRng, batches: usize, expected: &mut Records) {
    for _ in 0..batches {
        let mut batch = Batch::new();
        for _ in 0..random.random_range(1..8) {
            let table = TABLES[random.random_range(0..3)];
            let key = Bytes::from(format!("{:03}", random.random_range(0..300)));
            match random.random_range(0..10) {
                0 => {
                    let to = Bytes::from(format!("{:03}", random.random_range(0..300)));
                    expected.retain(|(of, other), _| *of != table || *other < key || *other >= to);
                    batch.delete_range(table, key, to);
                }
                1 | 2 => {
                    expected.remove(&(table, key.clone()));
                    batch.delete(table, key);
                }
                _ => {
                    let length = match random.random_ratio(1, 400) {
                        true => 1 << 20,
                        false => random.random_range(0..300),
                    };
                    let value = record::seal(&key, &vec![random.random(); length]);
                    expected.insert((table, key.clone()), value.clone());
                    batch.put(table, key, value);
                }
            }
        }
        submit_and_wait(store, batch).await.unwrap();
    }
}

fn records(store: &impl Store) -> Records {
    let mut all = Records::new();
    for table in TABLES {
        let found = store.scan(table, b"0", b"9", Limit::records(usize::MAX)).unwrap();
        let mut back = store
            .scan_back(table, b"0", b"9", Limit::records(usize::MAX))
            .unwrap();
        back.reverse();
        assert_eq!(found, back);
        for (key, value) in found {
            assert_eq!(store.get(table, &key).unwrap().as_ref(), Some(&value));
            all.insert((table, key), value);
        }
    }
    all
}

/// Simulates a kill by failing the store, so that it closes without a final checkpoint.
fn kill(store: HeedStore) {
    let failure = StoreFailure::new(FailureKind::Damaged, "killed by a test");
    store.read(&mut |_| Err(failure.clone())).unwrap_err();
}

/// Copies the files of a closed store.
fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    fs::create_dir_all(to.join("data")).unwrap();
    for name in ["FORMAT", "data/data.mdb"].into_iter().chain(FILES) {
        fs::copy(from.join(name), to.join(name)).unwrap();
    }
}

#[tokio::test]
async fn writes_that_are_only_in_the_wal_survive_a_kill() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let (dir, without) = (folder.path().join("store"), folder.path().join("without"));
    let (mut expected, mut missing) = (Records::new(), 0);
    for life in 0..40 {
        let store = open(&dir).await;
        assert!(records(&store) == expected, "seed {}, life {life}", seed());
        let batches = random.random_range(0..60);
        write(&store, &mut random, batches, &mut expected).await;
        assert!(records(&store) == expected, "seed {}, life {life}", seed());
        if random.random_ratio(1, 4) {
            continue;
        }
        kill(store);
        copy(&dir, &without);
        for name in FILES {
            fs::remove_file(without.join(name)).unwrap();
        }
        missing += usize::from(records(&HeedStore::open(&without, MAP).unwrap()) != expected);
    }
    assert!(missing > 10, "only {missing} kills left writes in the WAL alone");
}

/// Opens a store of this format, which is told to retain log entries in WAL files of this size.
async fn open_retaining(dir: &Path, format: ClusterVersion, file_bytes: usize) -> HeedStore {
    let (store, mut raised) = (open(dir).await, Batch::new());
    raised.require_level(format);
    submit_and_wait(&store, raised).await.unwrap();
    store.force_retention(file_bytes);
    store
}

/// Writes a late change of the log, and waits for its checkpoint.
async fn write_late(store: &HeedStore, change: impl FnOnce(&mut Batch)) {
    let mut batch = Batch::new();
    change(&mut batch);
    store.submit_late(DeferredBatch::new(0, || batch), Box::new(|_| {}));
    flush(store).await.unwrap();
}

#[tokio::test]
async fn retained_log_entries_survive_a_kill_and_purged_ones_stay_purged() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let (dir, mut expected) = (folder.path(), Records::new());
    for life in 0..30 {
        let place = format!("seed {}, life {life}", seed());
        let store = open_retaining(dir, ClusterVersion::V5, 48 * 1024).await;
        for _ in 0..random.random_range(0..16) {
            assert!(records(&store) == expected, "{place}");
            let batches = random.random_range(0..8);
            write(&store, &mut random, batches, &mut expected).await;
            let from = random.random_range(0..300);
            let [from, to] = [from, from + 40].map(|key| Bytes::from(format!("{key:03}")));
            if random.random_ratio(1, 10) {
                let value = record::seal(&from, b"late");
                expected.insert((Table::Log, from.clone()), value.clone());
                write_late(&store, |batch| batch.put(Table::Log, from, value)).await;
            } else {
                expected.retain(|(table, key), _| *table != Table::Log || !(&from..&to).contains(&key));
                write_late(&store, |batch| batch.delete_range(Table::Log, from, to)).await;
            }
        }
        write(&store, &mut random, 2, &mut expected).await;
        match random.random_ratio(3, 4) {
            true => kill(store),
            false => drop(store),
        }
        assert!(records(&ReadOnlyStore::open(dir).unwrap()) == expected, "{place}");
    }
}

#[tokio::test]
async fn from_format_5_on_only_the_log_entries_that_outlive_a_wal_file_reach_lmdb() {
    for format in [ClusterVersion::V4, ClusterVersion::V5] {
        let folder = tempfile::tempdir().unwrap();
        let store = open_retaining(folder.path(), format, 32 * 1024).await;
        let is_in_lmdb = |text: &str| {
            let file = fs::read(folder.path().join("data/data.mdb")).unwrap();
            file.windows(text.len()).any(|part| part == text.as_bytes())
        };
        let key = |index: u64| Bytes::from(format!("{index:03}"));
        for index in 0..50 {
            let text = if index == 0 { "long-lived" } else { "short-lived" };
            let mut batch = Batch::new();
            batch.put(Table::Log, key(index), record::seal(&key(index), text.as_bytes()));
            submit_and_wait(&store, batch).await.unwrap();
            write_late(&store, |batch| batch.delete_range(Table::Log, key(1), key(index))).await;
        }
        assert!(is_in_lmdb("long-lived"));
        assert_eq!(is_in_lmdb("short-lived"), format == ClusterVersion::V4);
        kill(store);
        fs::write(folder.path().join(FILES[2]), [0]).unwrap();
        for name in &FILES[..2] {
            fs::write(folder.path().join(name), [0]).unwrap();
        }
        // Without `journal-last`, only the checkpoint position reveals the loss of retained entries.
        let is_refused = HeedStore::open_checked(folder.path(), MAP).is_err();
        assert_eq!(is_refused, format == ClusterVersion::V5);
    }
}

#[tokio::test]
async fn a_retaining_store_returns_to_the_file_that_is_already_extended() {
    let folder = tempfile::tempdir().unwrap();
    let store = open_retaining(folder.path(), ClusterVersion::V5, 1 << 20).await;
    let mut expected = Records::new();
    // The second entry bypasses the WAL, after a complete checkpoint that switches the files.
    for (key, bytes) in [("000", 9_000), ("001", 2 << 20), ("002", 9_000)] {
        let (key, mut batch) = (Bytes::from(key), Batch::new());
        let value = record::seal(&key, &vec![7; bytes]);
        expected.insert((Table::Log, key.clone()), value.clone());
        batch.put(Table::Log, key, value);
        submit_and_wait(&store, batch).await.unwrap();
        write_late(&store, |batch| {
            batch.delete_range(Table::Log, "8".into(), "9".into())
        })
        .await;
    }
    let is_long = |name: &&&str| fs::metadata(folder.path().join(name)).unwrap().len() > 4_096;
    assert_eq!(FILES.iter().filter(is_long).count(), 1);
    kill(store);
    assert!(records(&ReadOnlyStore::open(folder.path()).unwrap()) == expected);
}

#[tokio::test]
async fn an_idle_store_trims_the_files_that_a_burst_has_extended() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await;
    let (key, mut batch) = (Bytes::from("000"), Batch::new());
    let value = record::seal(&key, &vec![7; 600_000]);
    let expected = Records::from([((Table::Log, key.clone()), value.clone())]);
    batch.put(Table::Log, key, value);
    submit_and_wait(&store, batch).await.unwrap();
    let is_long = |name: &&str| fs::metadata(folder.path().join(name)).unwrap().len() > 4_096;
    // A trim causes no event.
    let trimmed = async {
        while FILES.iter().any(is_long) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), trimmed)
        .await
        .unwrap();
    kill(store);
    assert!(records(&ReadOnlyStore::open(folder.path()).unwrap()) == expected);
}

#[tokio::test]
async fn a_store_that_has_lost_its_retained_entries_can_be_recovered() {
    let (folder, spool) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let store: Arc<dyn Store> = Arc::new(open_retaining(folder.path(), ClusterVersion::V5, 1 << 20).await);
    let mut replica = shard(&store, spool.path()).await;
    let entries = vec![normal(1, 1, put_app("app", 100))];
    replica.log.save_vote(&Vote::new(1, 1)).await.unwrap();
    append(&mut replica.log, entries.clone()).await.unwrap();
    apply(&mut replica.state_machine, entries).await.unwrap();
    let mut builder = replica.state_machine.get_snapshot_builder().await;
    builder.build_snapshot().await.unwrap();
    let copy = tempfile::tempdir().unwrap();
    fs::create_dir(copy.path().join("data")).unwrap();
    let failure = StoreFailure::new(FailureKind::Damaged, "killed by a test");
    store.read(&mut |_| Err(failure.clone())).unwrap_err();
    for name in ["FORMAT", "data/data.mdb"] {
        fs::copy(folder.path().join(name), copy.path().join(name)).unwrap();
    }
    assert!(verify(copy.path()).is_err());
    let ends = verify_without_wal(copy.path()).unwrap().holding.ends;
    assert!(ends.into_values().eq([1]));
}

#[tokio::test]
async fn a_kill_loses_only_the_most_recent_late_changes() {
    let (mut random, mut lost) = (StdRng::seed_from_u64(seed()), 0);
    for life in 0..40 {
        let place = format!("seed {}, life {life}", seed());
        let folder = tempfile::tempdir().unwrap();
        let store = open(folder.path()).await;
        let (count, mut settled) = (random.random_range(1..40), 0);
        for number in 0..count {
            let one = |table| {
                let (key, mut batch) = (Bytes::from(format!("{number:03}")), Batch::new());
                batch.put(table, key.clone(), record::seal(&key, b"value"));
                batch
            };
            submit_and_wait(&store, one(Table::Log)).await.unwrap();
            let late = one(Table::State);
            store.submit_late(DeferredBatch::new(0, move || late), Box::new(|_| {}));
            if random.random_ratio(1, 20) {
                flush(&store).await.unwrap();
                settled = number + 1;
            }
        }
        let is_killed = random.random_ratio(3, 4);
        match is_killed {
            true => kill(store),
            false => drop(store),
        }
        let found = records(&HeedStore::open_checked(folder.path(), MAP).unwrap());
        let of = |table| {
            found
                .keys()
                .filter(move |(of, _)| *of == table)
                .map(|(_, key)| key)
        };
        assert_eq!(of(Table::Log).count(), count, "{place}");
        let kept = of(Table::State).count();
        assert!(kept >= settled && (is_killed || kept == count), "{place}: {kept}");
        assert!(of(Table::State).eq(of(Table::Log).take(kept)), "{place}");
        lost += usize::from(kept < count);
    }
    assert!(lost > 10, "only {lost} runs lost late changes");
}

#[tokio::test]
async fn a_bit_flip_in_the_wal_is_detected_or_harmless() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let (whole, flipped) = (folder.path().join("whole"), folder.path().join("flipped"));
    let mut expected = Records::new();
    let store = open(&whole).await;
    write(&store, &mut random, 20, &mut expected).await;
    // A large batch empties the WAL, so the last ones are small.
    for number in 0..20 {
        let (key, mut batch) = (Bytes::from(format!("{number:03}")), Batch::new());
        let value = record::seal(&key, &[7; 600]);
        expected.insert((Table::Log, key.clone()), value.clone());
        batch.put(Table::Log, key, value);
        submit_and_wait(&store, batch).await.unwrap();
    }
    kill(store);
    let (mut refused, mut harmless) = (0, 0);
    let flips = throng_tools::cases(400) as usize;
    for flip in 0..flips {
        copy(&whole, &flipped);
        let path = flipped.join(FILES[flip % 3]);
        let bytes = fs::read(&path).unwrap();
        if bytes.is_empty() {
            continue;
        }
        // Flip a bit of a nonzero byte, because most of a file is zeros: the padding of records, and preallocated space.
        let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
        let (at, bit) = (
            used[random.random_range(0..used.len())],
            random.random_range(0..8),
        );
        let file = File::options().write(true).open(&path).unwrap();
        file.write_all_at(&[bytes[at] ^ 1 << bit], at as u64).unwrap();
        match HeedStore::open_checked(&flipped, MAP) {
            Ok(store) => {
                harmless += 1;
                let place = format!("seed {}: bit {bit} of byte {at} of {}", seed(), path.display());
                assert!(records(&store) == expected, "{place}");
            }
            Err(OpenError::Damaged { .. }) => refused += 1,
            Err(error) => panic!("{error}"),
        }
    }
    assert!(
        refused > flips / 8 && harmless > flips / 8,
        "{refused} refused, {harmless} harmless"
    );
}

#[tokio::test]
async fn a_lost_wal_is_detected_and_an_unchecked_open_continues_without_it() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let mut expected = Records::new();
    let store = open(folder.path()).await;
    write(&store, &mut random, 30, &mut expected).await;
    kill(store);
    for name in &FILES[..2] {
        fs::write(folder.path().join(name), []).unwrap();
    }
    let refused = HeedStore::open_checked(folder.path(), MAP).unwrap_err();
    assert!(
        matches!(&refused, OpenError::Damaged { reason, .. } if reason.contains("WAL record") && reason.contains("is missing")),
        "{refused}"
    );
    let store = HeedStore::open(folder.path(), MAP).unwrap();
    let mut kept = records(&store);
    write(&store, &mut random, 30, &mut kept).await;
    kill(store);
    assert!(records(&HeedStore::open_checked(folder.path(), MAP).unwrap()) == kept);
}

#[tokio::test]
async fn a_crashed_store_needs_each_wal_file_and_a_cleanly_closed_one_needs_none() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let (dir, mut expected) = (folder.path(), Records::new());
    let store = open(dir).await;
    write(&store, &mut random, 5, &mut expected).await;
    kill(store);
    let saved = FILES.map(|name| fs::read(dir.join(name)).unwrap());
    // For every non-empty subset of the files, try both removing and truncating them.
    for (subset, truncates) in (1..8).flat_map(|subset| [(subset, false), (subset, true)]) {
        let lost = || (0..3).filter(move |file| subset >> file & 1 == 1);
        for path in lost().map(|file| dir.join(FILES[file])) {
            match truncates {
                true => fs::write(path, []).unwrap(),
                false => fs::remove_file(path).unwrap(),
            }
        }
        let refused = HeedStore::open_checked(dir, MAP).unwrap_err();
        for file in lost() {
            assert!(
                matches!(&refused, OpenError::Damaged { reason, .. } if reason.contains(FILES[file])),
                "{refused}"
            );
            fs::write(dir.join(FILES[file]), &saved[file]).unwrap();
        }
    }
    drop(HeedStore::open_checked(dir, MAP).unwrap());
    for name in FILES {
        fs::remove_file(dir.join(name)).unwrap();
    }
    assert!(records(&HeedStore::open_checked(dir, MAP).unwrap()) == expected);
}

/// The contents of all files below a directory.
fn files(dir: &Path) -> BTreeMap<std::path::PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let below = |path: std::path::PathBuf| match path.is_dir() {
        true => files(&path),
        false => BTreeMap::from([(path.clone(), fs::read(path).unwrap())]),
    };
    paths.flat_map(below).collect()
}

#[tokio::test]
async fn a_read_only_store_replays_the_wal_in_memory_and_changes_no_file() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let (dir, mut expected) = (folder.path(), Records::new());
    for life in 0..4 {
        let store = open(dir).await;
        assert!(matches!(ReadOnlyStore::open(dir), Err(OpenError::Locked { .. })));
        write(&store, &mut random, 30, &mut expected).await;
        kill(store);
        for lock in ["LOCK", "data/lock.mdb"] {
            fs::remove_file(dir.join(lock)).unwrap();
        }
        let before = files(dir);
        assert!(
            records(&ReadOnlyStore::open(dir).unwrap()) == expected,
            "seed {}, life {life}",
            seed()
        );
        assert!(files(dir) == before);
    }
}

#[tokio::test]
async fn a_backup_includes_writes_that_were_only_in_the_wal() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let mut expected = Records::new();
    let store = open(&folder.path().join("store")).await;
    write(&store, &mut random, 30, &mut expected).await;
    assert!(copied(&store, folder.path()) == expected);
}

/// Backs up the store, which is in `folder/store`, and returns the records of the backup.
fn copied(store: &HeedStore, folder: &Path) -> Records {
    let copy = folder.join("copy");
    fs::create_dir_all(copy.join("data")).unwrap();
    store
        .copy_to(File::create(copy.join("data/data.mdb")).unwrap())
        .unwrap();
    fs::copy(folder.join("store/FORMAT"), copy.join("FORMAT")).unwrap();
    records(&HeedStore::open_checked(&copy, MAP).unwrap())
}

/// Repetitions of an empty WAL record with this LSN, which would be valid if the salt were all zeros.
fn forged(number: u64) -> Vec<u8> {
    let mut covered = vec![0; 4];
    covered.extend_from_slice(&number.to_be_bytes());
    let mut forgery = vec![0; 16];
    forgery.extend_from_slice(&crc32fast::hash(&covered).to_be_bytes());
    forgery.extend_from_slice(&covered);
    forgery.repeat(64)
}

#[tokio::test]
async fn user_data_cannot_forge_a_wal_record() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let store = open(folder.path()).await;
    let (key, mut expected) = (Bytes::from_static(b"500"), Records::new());
    let forgeries: Vec<u8> = (2..60).chain([1 << 60]).flat_map(forged).collect();
    let value = record::seal(&key, &forgeries);
    let mut batch = Batch::new();
    batch.put(Table::Log, key.clone(), value.clone());
    submit_and_wait(&store, batch).await.unwrap();
    expected.insert((Table::Log, key), value);
    // Each backup forces a checkpoint, so the WAL rotates to the other file and back.
    for _ in 0..2 {
        store.copy_to(File::create("/dev/null").unwrap()).unwrap();
        write(&store, &mut random, 2, &mut expected).await;
    }
    kill(store);
    assert!(records(&HeedStore::open_checked(folder.path(), MAP).unwrap()) == expected);
}

#[tokio::test]
async fn a_failed_late_change_fails_the_store_but_allows_a_backup() {
    let (folder, mut random) = (tempfile::tempdir().unwrap(), StdRng::seed_from_u64(seed()));
    let mut expected = Records::new();
    let store = open(&folder.path().join("store")).await;
    write(&store, &mut random, 30, &mut expected).await;
    store.submit_late(
        DeferredBatch::new(0, || panic!("as planned, on the thread that writes to LMDB")),
        Box::new(|_| {}),
    );
    let limit = Duration::from_secs(30);
    let settled = tokio::time::timeout(limit, flush(&store)).await;
    assert!(settled.expect("an answer").is_err());
    let mut failure = store.failure();
    let failed = tokio::time::timeout(limit, failure.wait_for(Option::is_some)).await;
    assert!(failed.expect("the store fails").is_ok());
    assert!(copied(&store, folder.path()) == expected);
}

#[tokio::test]
async fn a_failed_checkpoint_loses_no_acked_write() {
    for run in 0..20 {
        let folder = tempfile::tempdir().unwrap();
        drop(open(folder.path()).await);
        let store = HeedStore::open(folder.path(), 4 << 20).unwrap();
        let put = |key: &str, bytes: usize| {
            let (key, mut batch) = (Bytes::from(key.to_owned()), Batch::new());
            let value = record::seal(&key, &vec![1; bytes]);
            batch.put(Table::State, key, value);
            batch
        };
        for key in 0..20 {
            submit_and_wait(&store, put(&format!("a{key}"), 20))
                .await
                .unwrap();
        }
        let mut acked = Vec::new();
        for key in 0..8 {
            let key = format!("b{key}");
            if submit_and_wait(&store, put(&key, 700_000)).await.is_ok() {
                acked.push(key);
            }
        }
        // This batch is too large for the WAL, so it goes straight to LMDB. That first needs a checkpoint, for which there is no room.
        let _ = submit_and_wait(&store, put("c", 1 << 20)).await;
        drop(store);
        let store = HeedStore::open(folder.path(), MAP).unwrap();
        for key in &acked {
            let found = store.get(Table::State, key.as_bytes()).unwrap();
            assert!(found.is_some(), "run {run}: {key} was acked and is gone");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_finishes_under_continuous_writes() {
    let folder = tempfile::tempdir().unwrap();
    let store = Arc::new(open(folder.path()).await);
    let writer = tokio::spawn({
        let store = Arc::clone(&store);
        async move {
            for number in 0..u64::MAX {
                let key = Bytes::from(format!("{number}"));
                let mut batch = Batch::new();
                batch.put(Table::State, key.clone(), record::seal(&key, &[1; 100]));
                submit_and_wait(&*store, batch).await.unwrap();
            }
        }
    });
    // The backup must finish although the writer never pauses.
    let copied = tokio::task::spawn_blocking(move || store.copy_to(File::create("/dev/null").unwrap()));
    copied.await.unwrap().unwrap();
    writer.abort();
}

/// Adds a put for each number, in ascending order. Each record takes 50 bytes, including LMDB's 10 bytes of overhead.
fn put_run(batch: &mut Batch, numbers: std::ops::Range<u64>, is_series: bool) {
    for number in numbers.map(u64::to_be_bytes) {
        let key = Bytes::from(
            if is_series {
                [[1; 8], number]
            } else {
                [number, [1; 8]]
            }
            .concat(),
        );
        batch.put(Table::State, key.clone(), record::seal(&key, &[7; 19]));
    }
}

#[tokio::test]
async fn applied_state_and_large_batches_fill_pages_in_the_middle_of_the_tree() {
    for (is_late, is_series) in [(true, true), (true, false), (false, true), (false, false)] {
        let dir = tempfile::tempdir().unwrap();
        for keys in [0..1, u64::MAX - 3..u64::MAX, 1..40_000] {
            let (store, mut batch) = (open(dir.path()).await, Batch::new());
            put_run(&mut batch, keys, is_series);
            match is_late {
                true => store.submit_late(DeferredBatch::new(0, || batch), Box::new(|_| {})),
                false => submit_and_wait(&store, batch).await.unwrap(),
            }
            flush(&store).await.unwrap();
        }
        let bytes = fs::metadata(dir.path().join("data/data.mdb")).unwrap().len();
        assert!(
            (2_000_000..if is_series { 2_150_000 } else { 2_600_000 }).contains(&bytes),
            "late: {is_late}, series: {is_series}, {bytes} bytes"
        );
        let all = open(dir.path())
            .await
            .scan(Table::State, &[0], &[u8::MAX; 17], Limit::records(usize::MAX));
        assert_eq!(all.unwrap().len(), 40_003);
    }
}
