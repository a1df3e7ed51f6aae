//! Corruption of LMDB's file: the integrity check must refuse the store, or else all its records must be intact.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use throng_raft_store::store::{Limit, submit_and_wait};
use throng_raft_store::{Batch, HeedStore, OpenError, Store as _, Table, record};

use crate::support::MAP;

/// The number of bit flips: just enough to hit each kind of page often.
const FLIPS: u32 = 300;

const TABLES: [Table; 3] = [Table::Log, Table::Meta, Table::State];

/// Writes and deletes records of various lengths, so that the file has pages of every kind, including free ones.
async fn fill(dir: &Path, random: &mut StdRng) {
    let store = HeedStore::open_checked(dir, MAP).unwrap();
    for round in 0..40_u64 {
        let mut batch = Batch::new();
        for _ in 0..150 {
            let table = TABLES[random.random_range(0..3)];
            let key = Bytes::from(format!("{:06}/{round}", random.random_range(0..4_000)));
            let length = match random.random_ratio(1, 40) {
                true => random.random_range(4_000..12_000),
                false => random.random_range(0..200),
            };
            let mut value = vec![0; length];
            random.fill(&mut value[..]);
            let record = record::seal(&key, &value);
            batch.put(table, key, record);
        }
        let from = random.random_range(0..4_000);
        let range = [from, from + 100].map(|at| Bytes::from(format!("{at:06}")));
        let [from, to] = range;
        batch.delete_range(Table::State, from, to);
        submit_and_wait(&store, batch).await.unwrap();
    }
}

/// Scans all records, and checks that a point lookup finds each of them.
fn read_all(store: &HeedStore) -> Vec<(Table, Bytes, Bytes)> {
    let mut all = Vec::new();
    for table in TABLES {
        let records = store
            .scan(table, &[0], &[255], Limit::records(usize::MAX))
            .unwrap();
        for (key, record) in records {
            assert_eq!(store.get(table, &key).unwrap().as_ref(), Some(&record));
            all.push((table, key, record));
        }
    }
    all
}

#[tokio::test]
async fn a_bit_flip_is_detected_or_harmless() {
    let seed = std::env::var("THRONG_SEED").map_or(26, |seed| seed.parse().unwrap());
    let mut random = StdRng::seed_from_u64(seed);
    let folder = tempfile::tempdir().unwrap();
    let (whole, flipped) = (folder.path().join("whole"), folder.path().join("flipped"));
    fill(&whole, &mut random).await;
    let expected = read_all(&HeedStore::open_checked(&whole, MAP).unwrap());
    assert!(expected.len() > 4_000, "{}", expected.len());
    let bytes = fs::read(whole.join("data/data.mdb")).unwrap();
    let of_kind = |page: &[u8], kinds: u16| u16::from_ne_bytes([page[10], page[11]]) & kinds != 0;
    // Branch and meta pages are rare, and a flip in them does the most harm, so they get half of the flips.
    let pages = bytes.chunks(4_096).enumerate();
    let inner_pages: Vec<usize> = pages
        .filter(|(_, page)| of_kind(page, 1 | 8))
        .map(|(number, _)| number)
        .collect();
    let (mut refused, mut harmless) = (0, 0);
    let flips = throng_tools::cases(FLIPS);
    for flip in 0..flips {
        let at = match flip % 2 {
            0 => random.random_range(0..bytes.len()),
            _ => {
                inner_pages[random.random_range(0..inner_pages.len())] * 4_096 + random.random_range(0..4_096)
            }
        };
        let bit = random.random_range(0..8);
        let place = format!("seed {seed}: bit {bit} of byte {at}, page {}", at / 4_096);
        let _ = fs::remove_dir_all(&flipped);
        fs::create_dir_all(flipped.join("data")).unwrap();
        fs::copy(whole.join("FORMAT"), flipped.join("FORMAT")).unwrap();
        let file = flipped.join("data/data.mdb");
        fs::write(&file, &bytes).unwrap();
        let file = File::options().write(true).open(file).unwrap();
        file.write_all_at(&[bytes[at] ^ 1 << bit], at as u64).unwrap();
        let store = match HeedStore::open_checked(&flipped, MAP) {
            Ok(store) => store,
            Err(OpenError::Damaged { .. }) => {
                refused += 1;
                continue;
            }
            Err(error) => panic!("{place}: {error}"),
        };
        harmless += 1;
        assert!(read_all(&store) == expected, "{place}");
        // A further write may reuse free pages, which would expose a corrupt free list.
        let mut batch = Batch::new();
        let key = Bytes::from_static(b"~");
        let record = record::seal(&key, &[7; 20_000]);
        batch.put(Table::Log, key, record);
        submit_and_wait(&store, batch).await.unwrap();
        drop(store);
        let store = HeedStore::open_checked(&flipped, MAP).unwrap_or_else(|error| panic!("{place}: {error}"));
        let kept: Vec<_> = read_all(&store)
            .into_iter()
            .filter(|(_, key, _)| key != "~")
            .collect();
        assert!(kept == expected, "{place}");
    }
    assert!(
        refused > flips / 4 && harmless > 0,
        "{refused} refused, {harmless} harmless"
    );
}

#[tokio::test]
async fn random_corruption_never_crashes_the_integrity_check() {
    let mut random = StdRng::seed_from_u64(7);
    let folder = tempfile::tempdir().unwrap();
    fill(folder.path(), &mut random).await;
    let path = folder.path().join("data/data.mdb");
    let (bytes, file) = (
        fs::read(&path).unwrap(),
        File::options().write(true).open(&path).unwrap(),
    );
    let (mut refused, cases) = (0, throng_tools::cases(300));
    for _ in 0..cases {
        let at = random.random_range(0..bytes.len() / 64) * 64;
        let mut anything = [0; 64];
        random.fill(&mut anything[..]);
        file.write_all_at(&anything, at as u64).unwrap();
        match HeedStore::open_checked(folder.path(), MAP) {
            Ok(_) => {}
            Err(OpenError::Damaged { .. }) => refused += 1,
            Err(error) => panic!("at {at}: {error}"),
        }
        file.write_all_at(&bytes[at..at + 64], at as u64).unwrap();
    }
    assert!(refused > cases / 3, "{refused}");
}

#[tokio::test]
async fn a_truncated_or_missing_data_file_is_detected() {
    let folder = tempfile::tempdir().unwrap();
    let mut random = StdRng::seed_from_u64(1);
    fill(folder.path(), &mut random).await;
    let file = File::options()
        .write(true)
        .open(folder.path().join("data/data.mdb"))
        .unwrap();
    let length = file.metadata().unwrap().len();
    for cut in [length / 2, 4_096, 100, 0] {
        file.set_len(cut).unwrap();
        let refused = HeedStore::open_checked(folder.path(), MAP).unwrap_err();
        assert!(matches!(refused, OpenError::Damaged { .. }), "{cut}: {refused}");
    }
    fs::remove_file(folder.path().join("data/data.mdb")).unwrap();
    let refused = HeedStore::open_checked(folder.path(), MAP).unwrap_err();
    assert!(matches!(refused, OpenError::Damaged { .. }), "{refused}");
}
