//! A backup has the live records and no other bytes of the store.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use openraft::storage::RaftLogStorage as _;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;
use throng_protocol::placement::Plane;
use throng_raft_store::store::{Limit, submit_and_wait};
use throng_raft_store::types::Vote;
use throng_raft_store::{BackupDir, Batch, HeedStore, NodeStore, Store, Table, inspect, record};

use crate::support::{MAP, SHARD, Seen, append, apply, heed, normal, put_app};

/// Backs a store up into a directory; returns the stream.
async fn back_up(node: &NodeStore, to: &Path) -> Vec<u8> {
    let (mut copy, mut stream) = (node.backup().unwrap(), Vec::new());
    while let Some(chunk) = copy.next().await.unwrap() {
        stream.extend_from_slice(&chunk);
    }
    let mut folder = BackupDir::create(to).unwrap();
    folder.write(&stream).unwrap();
    folder.finish().unwrap();
    stream
}

fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

/// Sets records, or deletes those without a value.
async fn change(store: &dyn Store, changes: impl Iterator<Item = (Bytes, Option<Vec<u8>>)>) {
    let mut batch = Batch::new();
    for (key, value) in changes {
        match value {
            Some(value) => batch.put(Table::State, key.clone(), record::seal(&key, &value)),
            None => batch.delete(Table::State, key),
        }
    }
    submit_and_wait(store, batch).await.unwrap();
}

fn records(store: &dyn Store) -> BTreeMap<Bytes, Bytes> {
    let all = store.scan(Table::State, &[0], &[0xff], Limit::records(usize::MAX));
    all.unwrap().into_iter().collect()
}

#[tokio::test]
async fn deleted_keys_and_values_are_in_no_page_of_a_backup() {
    let dir = TempDir::new().unwrap();
    let store = heed(&dir.path().join("node"));
    let node = NodeStore::in_memory(Arc::clone(&store));
    let key = |number: usize| Bytes::from(format!("{number:05}-{}", ["SECRET", "stays"][number % 2]));
    let secret = |number: usize| {
        "SECRET"
            .repeat(if number.is_multiple_of(25) { 1_300 } else { 20 })
            .into_bytes()
    };
    change(
        &*store,
        (0..3_000).map(|number| (key(number), Some(secret(number)))),
    )
    .await;
    let replaced = |number: usize| (number % 2 == 1).then(|| vec![b'x'; secret(number).len() * 2 / 3]);
    change(&*store, (0..3_000).map(|number| (key(number), replaced(number)))).await;
    let stream = back_up(&node, &dir.path().join("copy")).await;
    assert!(contains(&stream, "02999-stays") && !contains(&stream, "SECRET"));
}

#[tokio::test]
async fn a_backup_has_only_unapplied_entries_and_the_current_generation() {
    let dir = TempDir::new().unwrap();
    let store = heed(&dir.path().join("node"));
    let node = NodeStore::in_memory(Arc::clone(&store));
    let shard = node.shard(SHARD, Plane::Meta, Arc::new(Seen::default()));
    let mut shard = shard.await.unwrap();
    shard.log.save_vote(&Vote::new_committed(1, 1)).await.unwrap();
    let entry = |index| normal(1, index, put_app("app", 100));
    append(&mut shard.log, (1..=5).map(entry).collect())
        .await
        .unwrap();
    apply(&mut shard.state_machine, (1..=3).map(entry).collect())
        .await
        .unwrap();
    // As while a snapshot is being installed.
    let staged = [&SHARD.0.to_be_bytes()[..], &1_u32.to_be_bytes(), b"key"].concat();
    change(&*store, [(staged.into(), Some(b"SECRET".to_vec()))].into_iter()).await;

    let to = dir.path().join("copy");
    assert!(!contains(&back_up(&node, &to).await, "SECRET"));
    let (copied, live) = (
        inspect::replicas(&*heed(&to)).unwrap(),
        inspect::replicas(&*store).unwrap(),
    );
    let expected = inspect::Replica {
        purged: live[0].applied,
        log: live[0].log[3..].to_vec(),
        ..live[0].clone()
    };
    assert_eq!(expected.check(), Ok(()));
    assert_eq!(copied, [expected]);
}

/// Seven of the longest keys fit into a page, so these counts end the levels of deep trees at every position.
#[tokio::test]
async fn lmdb_reads_and_rewrites_a_backup_of_any_shape() {
    let mut random = StdRng::seed_from_u64(7);
    let dir = TempDir::new().unwrap();
    let store = heed(&dir.path().join("node"));
    let node = NodeStore::in_memory(Arc::clone(&store));
    let key = |number: usize| Bytes::from(format!("{number:0511}"));
    let mut count = 0;
    for next in [0, 1, 2, 3, 14, 15, 16, 17, 27, 29, 87, 88, 89, 90, 600] {
        // Two fill a leaf. The later ones lie around the limits of a node and of an overflow page.
        let mut bytes = |number| match number {
            0..90 => 1_200,
            _ => [0, 1_512, 4_073, 20_000][random.random_range(0..4)] + random.random_range(0..5),
        };
        change(
            &*store,
            (count..next).map(|number| (key(number), Some(vec![1; bytes(number)]))),
        )
        .await;
        count = next;
        let to = dir.path().join(format!("copy-{count}"));
        back_up(&node, &to).await;
        let copy = HeedStore::open_checked(&to, MAP).unwrap();
        let expected = records(&*store);
        assert!(records(&copy) == expected, "{count} records");
        for (key, value) in &expected {
            assert_eq!(copy.get(Table::State, key).unwrap().as_ref(), Some(value));
        }
        // Splits and merges of full pages.
        let changed = |number: usize| number.is_multiple_of(3).then(|| vec![2; 1_500]);
        change(
            &copy,
            (0..count + 9).rev().map(|number| (key(number), changed(number))),
        )
        .await;
        drop(copy);
        let copy = HeedStore::open_checked(&to, MAP).unwrap();
        assert_eq!(records(&copy).len(), (count + 9).div_ceil(3));
    }
}
