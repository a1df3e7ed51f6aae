//! Online backups of a running store.

use std::fs;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;

use crate::support::{MAP, SHARD, Seen, append, apply, dump, heed, model, normal, options, put_app};
use bytes::Bytes;
use openraft::storage::RaftLogStorage;
use tempfile::TempDir;
use throng_protocol::ids::ShardId;
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use throng_raft_store::types::Vote;
use throng_raft_store::{
    BackupDir, BackupStream, ClosedStore, HeedStore, Merge, NodeStore, OpenError, Shard, SimDisk,
    StoreOptions, inspect, verify,
};

fn open(dir: &Path) -> NodeStore {
    NodeStore::open(dir, &options()).unwrap()
}

async fn opened(node: &NodeStore) -> Shard {
    let shard = node.shard(SHARD, Plane::Meta, Arc::new(Seen::default()));
    shard.await.unwrap()
}

/// A command large enough that a few hundred of them exceed the buffers of a backup.
fn command(number: u64) -> Bytes {
    put_app(&format!("app{}", number % 50), 10_000)
}

/// Appends and applies commands, so that an inconsistent backup would have a state that does not match its log.
async fn write(shard: &mut Shard, numbers: std::ops::RangeInclusive<u64>) {
    for number in numbers {
        let entry = normal(1, number, command(number));
        append(&mut shard.log, vec![entry.clone()]).await.unwrap();
        apply(&mut shard.state_machine, vec![entry]).await.unwrap();
    }
}

/// The remaining chunks of a backup.
async fn read_chunks(copy: &mut BackupStream) -> Vec<Bytes> {
    let mut chunks = Vec::new();
    while let Some(chunk) = copy.next().await.unwrap() {
        chunks.push(chunk);
    }
    chunks
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_during_writes_is_a_consistent_snapshot() {
    let dir = TempDir::new().unwrap();
    let node = open(&dir.path().join("node"));
    let mut shard = opened(&node).await;
    shard.log.save_vote(&Vote::new_committed(1, 1)).await.unwrap();
    write(&mut shard, 1..=400).await;

    let mut copy = node.backup().unwrap();
    let refused = node.backup().unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::WouldBlock);
    let mut chunks = vec![copy.next().await.unwrap().unwrap()];
    // A stalled backup does not block writes.
    write(&mut shard, 401..=500).await;
    chunks.extend(read_chunks(&mut copy).await);
    assert!(chunks.len() > 2, "the backup is streamed");

    let to = dir.path().join("backups/node-1");
    let mut folder = BackupDir::create(&to).unwrap();
    for chunk in &chunks {
        for part in chunk.chunks(100_001) {
            folder.write(part).unwrap();
        }
    }
    assert!(
        matches!(HeedStore::open(&to, MAP), Err(OpenError::Locked { .. })),
        "an unfinished backup cannot be opened"
    );
    assert_eq!(folder.finish().unwrap(), ClusterVersion::V1);

    let replicas = inspect::replicas(&*heed(&to)).unwrap();
    let [replica] = &replicas[..] else {
        panic!("one shard was copied: {}", replicas.len());
    };
    assert_eq!(replica.check(), Ok(()));
    let last = replica.last().unwrap().index;
    assert_eq!(last, 400, "later writes are not included");
    let restored = open(&to);
    let restored = opened(&restored).await;
    let applied = restored.reader.applied_index();
    assert!(applied <= last, "{applied} of {last} are applied");
    let commands: Vec<Bytes> = (1..=applied).map(command).collect();
    assert!(dump(&restored.reader) == model(&commands));
}

#[tokio::test]
async fn a_backup_preserves_the_format_of_the_store() {
    let dir = TempDir::new().unwrap();
    let node = open(&dir.path().join("node"));
    node.raise_format(ClusterVersion::NEWEST).await.unwrap();
    let to = dir.path().join("copy");
    let mut folder = BackupDir::create(&to).unwrap();
    for chunk in read_chunks(&mut node.backup().unwrap()).await {
        folder.write(&chunk).unwrap();
    }
    assert_eq!(folder.finish().unwrap(), ClusterVersion::NEWEST);
    assert_eq!(open(&to).level(), ClusterVersion::NEWEST);
}

#[tokio::test]
async fn a_truncated_or_corrupt_backup_cannot_be_opened() {
    let dir = TempDir::new().unwrap();
    let node = open(&dir.path().join("node"));
    write(&mut opened(&node).await, 1..=20).await;
    let stream = read_chunks(&mut node.backup().unwrap()).await.concat();
    let mut damaged = stream.clone();
    damaged[stream.len() / 2] ^= 1;
    let bad = [&stream[..0], &stream[..3], &stream[..stream.len() - 1], &damaged];
    for (number, bytes) in bad.into_iter().enumerate() {
        let to = dir.path().join(format!("copy-{number}"));
        let mut folder = BackupDir::create(&to).unwrap();
        folder.write(bytes).unwrap();
        folder.finish().unwrap_err();
        let refused = HeedStore::open(&to, MAP).unwrap_err();
        assert!(matches!(refused, OpenError::NotAStore { .. }), "{refused}");
        assert!(refused.to_string().contains("not finished"), "{refused}");
    }
}

#[tokio::test]
async fn an_interrupted_backup_can_be_restarted_in_its_directory() {
    let dir = TempDir::new().unwrap();
    let node = open(&dir.path().join("node"));
    write(&mut opened(&node).await, 1..=20).await;
    let stream = read_chunks(&mut node.backup().unwrap()).await.concat();
    let to = dir.path().join("copy");
    let mut interrupted = BackupDir::create(&to).unwrap();
    interrupted
        .write(&[stream.clone(), stream.clone()].concat())
        .unwrap();
    let beside = BackupDir::create(&to).unwrap_err();
    assert!(matches!(beside, OpenError::Locked { .. }), "{beside}");
    drop(interrupted);
    let mut folder = BackupDir::create(&to).unwrap();
    folder.write(&stream).unwrap();
    folder.finish().unwrap();
    drop(open(&to));
    let whole = BackupDir::create(&to).unwrap_err();
    assert!(matches!(whole, OpenError::NotEmpty { .. }), "{whole}");
}

#[test]
fn a_backup_refuses_a_non_empty_directory() {
    let dir = TempDir::new().unwrap();
    fs::write(dir.path().join("precious"), "").unwrap();
    let refused = BackupDir::create(dir.path()).unwrap_err();
    assert!(matches!(refused, OpenError::NotEmpty { .. }), "{refused}");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn a_backup_is_private_even_in_a_world_readable_directory() {
    let dir = TempDir::new().unwrap();
    fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let _folder = BackupDir::create(dir.path()).unwrap();
    let data = fs::metadata(dir.path().join("data/data.mdb")).unwrap();
    assert_eq!(data.permissions().mode() & 0o777, 0o600);
}

#[tokio::test]
async fn dropping_a_backup_cancels_it_and_allows_the_next() {
    let dir = TempDir::new().unwrap();
    let node = open(dir.path());
    write(&mut opened(&node).await, 1..=400).await;
    let mut copy = node.backup().unwrap();
    copy.next().await.unwrap().unwrap();
    drop(copy);
    // The copying thread notices the dropped receiver only when it sends the next chunk.
    let next = loop {
        match node.backup() {
            Ok(copy) => break copy,
            Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock),
        }
        tokio::task::yield_now().await;
    };
    drop(next);
}

#[tokio::test]
async fn a_simulated_disk_does_not_support_backups() {
    let node = NodeStore::in_memory(SimDisk::new(1).store());
    let refused = node.backup().unwrap().next().await.unwrap_err();
    assert_eq!(refused.kind(), std::io::ErrorKind::Unsupported);
}

#[tokio::test]
async fn a_merge_has_the_most_advanced_replica_of_each_shard() {
    let dir = TempDir::new().unwrap();
    // Shard 255 is an edge case: its last byte is 0xff, so the exclusive upper bound of its key range is a shorter key.
    let shards = [255, 256].map(ShardId);
    let (mut merge, mut taken_shards) = (Merge::default(), Vec::new());
    for (name, ends) in [("a", [5, 2]), ("b", [3, 4])] {
        let node = open(&dir.path().join(name));
        let mut replicas = Vec::new();
        for (id, end) in shards.into_iter().zip(ends) {
            let mut shard = node
                .shard(id, Plane::Meta, Arc::new(Seen::default()))
                .await
                .unwrap();
            shard.log.save_vote(&Vote::new_committed(1, 1)).await.unwrap();
            write(&mut shard, 1..=end).await;
            replicas.push(shard);
        }
        for id in shards {
            let part = dir.path().join(format!("{name}-{id}"));
            let mut folder = BackupDir::create(&part).unwrap();
            folder
                .write(&read_chunks(&mut node.backup().unwrap().only(id)).await.concat())
                .unwrap();
            folder.finish().unwrap();
            taken_shards.push(merge.add(&part).unwrap());
        }
    }
    assert_eq!(taken_shards, [&shards[..1], &shards[1..], &[], &shards[1..]]);
    let to = dir.path().join("merged");
    merge.write(BackupDir::create(&to).unwrap()).unwrap();
    assert_eq!(verify(&to).unwrap().ends, [(255, 5), (256, 4)].into());
    let merged = open(&to);
    for (id, end) in shards.into_iter().zip([5, 4]) {
        let shard = merged
            .shard(id, Plane::Meta, Arc::new(Seen::default()))
            .await
            .unwrap();
        assert!(dump(&shard.reader) == model(&(1..=end).map(command).collect::<Vec<_>>()));
    }
}

const TIB: u64 = 1 << 40;

/// Makes a closed store sparse, and applies the commands 21 to 60, for which LMDB allocates pages beyond 1 TiB.
async fn grow_beyond_a_tebibyte(dir: &Path) {
    // Offsets in a meta page.
    const PAGE_SIZE: u64 = 40;
    const LAST_PAGE: u64 = 136;
    let file = fs::File::options()
        .read(true)
        .write(true)
        .open(dir.join("data/data.mdb"))
        .unwrap();
    let mut page = [0; 4];
    file.read_exact_at(&mut page, PAGE_SIZE).unwrap();
    let page = u64::from(u32::from_ne_bytes(page));
    // The skipped pages are in no tree and not on the free list, so they cost nothing.
    for meta in [0, page] {
        file.write_all_at(&(TIB / page).to_ne_bytes(), meta + LAST_PAGE)
            .unwrap();
    }
    file.set_len(TIB + page).unwrap();
    let node = NodeStore::open(dir, &StoreOptions::default()).unwrap();
    write(&mut opened(&node).await, 21..=60).await;
    drop(node);
    let grown = file.metadata().unwrap();
    assert!(
        grown.len() > TIB + 200_000 && grown.blocks() < 100_000,
        "{grown:?}"
    );
}

#[tokio::test]
async fn a_store_and_a_backup_with_pages_beyond_a_tebibyte_are_verified_merged_and_opened() {
    let dir = TempDir::new().unwrap();
    let [store, backup] = ["store", "backup"].map(|name| dir.path().join(name));
    let node = open(&store);
    node.raise_format(ClusterVersion::NEWEST).await.unwrap();
    let mut shard = opened(&node).await;
    shard.log.save_vote(&Vote::new_committed(1, 1)).await.unwrap();
    write(&mut shard, 1..=20).await;
    let mut copy = BackupDir::create(&backup).unwrap();
    copy.write(&read_chunks(&mut node.backup().unwrap()).await.concat())
        .unwrap();
    copy.finish().unwrap();
    drop((shard, node));

    let expected = model(&(1..=60).map(command).collect::<Vec<_>>());
    for large in [store, backup] {
        grow_beyond_a_tebibyte(&large).await;
        assert_eq!(ClosedStore::lock(&large).unwrap().unwrap().check().unwrap(), None);
        assert_eq!(verify(&large).unwrap().ends, [(0, 60)].into());
        let (mut merge, merged) = (Merge::default(), large.with_extension("merged"));
        merge.add(&large).unwrap();
        merge.write(BackupDir::create(&merged).unwrap()).unwrap();
        for dir in [large, merged] {
            let node = NodeStore::open(&dir, &StoreOptions::default()).unwrap();
            assert!(dump(&opened(&node).await.reader) == expected);
        }
    }
}
