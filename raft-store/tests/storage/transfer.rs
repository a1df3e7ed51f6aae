//! Refills and backups of sealed history, as block streams.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::storage::{RaftLogStorage as _, RaftSnapshotBuilder as _, RaftStateMachine as _};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tempfile::TempDir;
use throng_protocol::ids::{ChannelNumber, Seq, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::Plane;
use throng_raft_store::store::block::Block;
use throng_raft_store::store::sealed::put_change;
use throng_raft_store::store::submit_and_wait;
use throng_raft_store::transfer::{KnownBlocks, Part, PartDecoder};
use throng_raft_store::types::Vote;
use throng_raft_store::{
    BackupDir, BackupReader, BackupStream, Batch, Merge, NodeStore, SealOptions, Shard, SimDisk,
    SnapshotReceiver, Store, verify,
};
use throng_state::{Command, keys};

use crate::support::{FaultyStore, Seen, append, apply, dump, heed, normal, settled};

const SHARD: ShardId = ShardId(101);
const LEVEL: ClusterVersion = ClusterVersion::V5;
const MESSAGES: u64 = 6_000;

/// The messages with the text `SECRET`.
const SECRETS: [u64; 3] = [1, 2_500, MESSAGES - 1];

struct Replica {
    store: Arc<dyn Store>,
    node: NodeStore,
    shard: Shard,
}

impl Replica {
    async fn open(store: Arc<dyn Store>) -> Self {
        Self::on(NodeStore::in_memory(Arc::clone(&store)), store).await
    }

    async fn on(node: NodeStore, store: Arc<dyn Store>) -> Self {
        let shard = node
            .shard(SHARD, Plane::Message, Arc::new(Seen::default()))
            .await
            .unwrap();
        Self { store, node, shard }
    }

    /// A replica whose `messages` are sealed.
    async fn sealed(store: Arc<dyn Store>, messages: Range<u64>) -> Self {
        Self::open(store).await.with_sealed(messages).await
    }

    async fn with_sealed(self, messages: Range<u64>) -> Self {
        let mut replica = self;
        replica.node.raise_format(LEVEL).await.unwrap();
        replica
            .shard
            .log
            .save_vote(&Vote::new_committed(1, 1))
            .await
            .unwrap();
        let raise = Command::Raise {
            level: LEVEL.number(),
        };
        let entry = normal(1, 1, raise.encode(ClusterVersion::V1));
        append(&mut replica.shard.log, vec![entry.clone()]).await.unwrap();
        apply(&mut replica.shard.state_machine, vec![entry])
            .await
            .unwrap();
        replica
            .change(messages.map(|number| (number, Some(message(number)))))
            .await;
        replica.seal().await;
        assert!(!replica.segments().is_empty());
        replica
    }

    /// Writes or deletes messages in the first generation, as a flush does.
    async fn change(&self, changes: impl Iterator<Item = (u64, Option<Vec<u8>>)>) {
        let mut batch = Batch::new();
        for (number, value) in changes {
            let key = keys::entry(ChannelNumber(number % 3 + 1), Seq(number / 3 + 1));
            put_change(&mut batch, (SHARD, 0), LEVEL, &key, value.as_deref());
        }
        submit_and_wait(&*self.store, batch).await.unwrap();
    }

    /// Deletes and edits the secrets, and adds unsealed messages. The sealed blocks still have the old text.
    async fn remove_secrets(&self) {
        let removed = SECRETS.into_iter().zip([None, Some(message(0)), None]);
        let added = (MESSAGES..MESSAGES + 60).map(|number| (number, Some(message(number))));
        self.change(removed.chain(added)).await;
    }

    /// Seals everything, and rewrites the segments with removed records.
    async fn seal(&self) {
        let mut sealer = self.shard.reader.sealer();
        let options = SealOptions {
            seal_after: Duration::ZERO,
            purge_after: Duration::ZERO,
            block_bytes: 8_192,
            segment_bytes: 128 * 1024,
            ..SealOptions::default()
        };
        for _ in 0..1_000 {
            sealer.step(&options, 1_800_000_000_000).await;
            if !sealer.status().is_busy {
                return assert_eq!(self.shard.reader.stopped(), None);
            }
        }
        panic!("sealing does not settle");
    }

    fn segments(&self) -> BTreeMap<u64, u64> {
        self.store.segments().unwrap().list(SHARD)
    }

    fn records(&self) -> BTreeMap<Bytes, Bytes> {
        dump(&self.shard.reader)
    }

    /// Begins a refill from `sender`; returns the receiver and the stream for it.
    async fn begin_refill(&self, sender: &mut Self) -> io::Result<(SnapshotReceiver, Vec<u8>)> {
        let (mut receiver, mut known) = (self.shard.reader.receive_snapshot()?, KnownBlocks::default());
        while let (ids, is_last) = receiver.list_blocks().await?
            && (known.extend(&ids).map(|()| !is_last))?
        {}
        let mut builder = sender.shard.state_machine.get_snapshot_builder().await;
        let spooled = builder
            .build_snapshot()
            .await?
            .snapshot
            .spool_except(known)
            .await?;
        let (mut chunks, mut stream) = (spooled.chunks(), Vec::new());
        while let Some(chunk) = chunks.next().await? {
            stream.extend_from_slice(&chunk);
        }
        assert_eq!(stream.len() as u64, spooled.bytes());
        Ok((receiver, stream))
    }

    async fn install(&mut self, mut receiver: SnapshotReceiver, stream: &[u8]) -> io::Result<()> {
        for chunk in stream.chunks(100_003) {
            receiver.write(Bytes::copy_from_slice(chunk)).await?;
        }
        let snapshot = receiver.finish().await?;
        self.shard
            .state_machine
            .install_snapshot(&snapshot.meta, snapshot.snapshot)
            .await
    }

    /// A whole refill; returns its stream.
    async fn refill(&mut self, sender: &mut Self) -> Vec<u8> {
        let (receiver, stream) = self.begin_refill(sender).await.unwrap();
        self.install(receiver, &stream).await.unwrap();
        assert!(self.records() == sender.records());
        stream
    }
}

/// An entry's version byte, time and log index, followed by text.
fn message(number: u64) -> Vec<u8> {
    let mut random = StdRng::seed_from_u64(number);
    let mut value = vec![5, 1, 1];
    value.extend((0..300).map(|_| random.random_range(b'0'..=b'z')));
    if SECRETS.contains(&number) {
        value.extend(b"SECRET");
    }
    value
}

/// The ids of a stream's blocks.
fn known_blocks(stream: &[u8]) -> KnownBlocks {
    let mut known = KnownBlocks::default();
    for part in PartDecoder::default().push(stream).unwrap() {
        if let Part::Block { id, .. } = part {
            known.extend(&id.0).unwrap();
        }
    }
    known
}

/// The number of secrets in the decompressed frames that begin anywhere in `bytes`, whether or not anything refers to them.
fn secrets(bytes: &[u8]) -> usize {
    let starts = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(&[0x28, 0xb5, 0x2f, 0xfd]));
    let frames = starts
        .filter_map(|at| bytes[at..].get(..zstd::zstd_safe::find_frame_compressed_size(&bytes[at..]).ok()?));
    let count = |block: Block| {
        block
            .records()
            .filter(|(_, value)| value.ends_with(b"SECRET"))
            .count()
    };
    frames.map(|frame| count(Block::decode(frame).unwrap())).sum()
}

fn secrets_on(disk: &SimDisk) -> usize {
    disk.durable()
        .segment_files()
        .values()
        .map(|file| secrets(file))
        .sum()
}

#[tokio::test(start_paused = true)]
async fn a_refill_resumes_after_a_cut_or_a_crash_and_from_another_sender() {
    let disks = [1, 2, 3].map(SimDisk::new);
    let mut first = Replica::sealed(disks[0].store(), 0..MESSAGES).await;
    let mut second = Replica::sealed(disks[1].store(), 0..MESSAGES).await;
    let whole = Replica::open(disks[2].store())
        .await
        .refill(&mut first)
        .await
        .len();
    for is_crash in [false, true] {
        let disk = SimDisk::new(4);
        let mut replica = Replica::open(disk.store()).await;
        let (mut receiver, stream) = replica.begin_refill(&mut first).await.unwrap();
        receiver
            .write(Bytes::copy_from_slice(&stream[..whole / 2]))
            .await
            .unwrap();
        if is_crash {
            settled(&replica.store).await;
            disk.crash();
            drop(receiver);
            replica = Replica::open(disk.store()).await;
        } else {
            receiver.suspend().await.unwrap();
        }
        assert!(replica.records().is_empty(), "staged blocks are not state");
        let sent = whole / 2 + replica.refill(&mut second).await.len();
        assert!(
            sent < whole * if is_crash { 120 } else { 105 } / 100,
            "{sent} of {whole}"
        );
        disk.crash();
        assert!(Replica::open(disk.store()).await.records() == second.records());
    }
}

#[tokio::test(start_paused = true)]
async fn the_blocks_of_an_abandoned_refill_leave_an_empty_replica_after_15_minutes() {
    let mut sender = Replica::sealed(SimDisk::new(1).store(), 0..MESSAGES).await;
    let mut replica = Replica::open(SimDisk::new(2).store()).await;
    let (mut receiver, mut stream) = replica.begin_refill(&mut sender).await.unwrap();
    stream.truncate(stream.len() / 2);
    receiver.write(stream.into()).await.unwrap();
    receiver.suspend().await.unwrap();
    settled(&replica.store).await;
    let mut sealer = replica.shard.reader.sealer();
    for (minutes, is_kept) in [(0, true), (14, true), (2, false)] {
        tokio::time::advance(Duration::from_secs(60 * minutes)).await;
        sealer.step(&SealOptions::default(), 0).await;
        assert_eq!(!replica.segments().is_empty(), is_kept, "{minutes}");
    }
    replica.refill(&mut sender).await;
}

#[tokio::test(start_paused = true)]
async fn a_lagging_replica_gets_only_changed_and_corrupt_blocks_and_loses_removed_text() {
    let (ahead, behind) = (SimDisk::new(1), SimDisk::new(2));
    let mut sender = Replica::sealed(ahead.store(), 0..MESSAGES).await;
    sender.remove_secrets().await;
    settled(&Replica::sealed(behind.store(), 0..MESSAGES).await.store).await;
    let mut image = (*behind.durable()).clone();
    let file = image.segment_files_mut().values_mut().nth(50).unwrap();
    *file = Bytes::from([&file[..100], &[!file[100]], &file[101..]].concat());
    let behind = SimDisk::with_image(2, image);
    let mut replica = Replica::open(behind.store()).await;

    let stream = replica.refill(&mut sender).await;
    let whole: u64 = sender.segments().values().sum();
    assert!((stream.len() as u64) < whole / 10, "{} of {whole}", stream.len());
    assert_eq!((secrets_on(&ahead), secrets(&stream)), (SECRETS.len(), 0));
    replica.seal().await;
    settled(&replica.store).await;
    assert_eq!(secrets_on(&behind), 0);
    assert!(replica.records() == sender.records());
}

#[tokio::test(start_paused = true)]
async fn a_corrupt_or_truncated_block_stream_leaves_the_old_state() {
    let disks = [1, 2].map(SimDisk::new);
    let mut sender = Replica::sealed(disks[0].store(), 100..200).await;
    let mut replica = Replica::sealed(disks[1].store(), 0..120).await;
    let old = replica.records();
    for attempt in 0..40 {
        let (receiver, mut stream) = replica.begin_refill(&mut sender).await.unwrap();
        let at = (stream.len() - 1) * (attempt / 2) / 19;
        match attempt % 2 {
            0 => stream[at] ^= 1,
            _ => stream.truncate(at),
        }
        replica.install(receiver, &stream).await.unwrap_err();
        replica.seal().await;
        assert!(replica.records() == old, "attempt {attempt}");
    }
    replica.refill(&mut sender).await;
}

#[tokio::test(start_paused = true)]
async fn a_refill_interrupted_after_any_batch_leaves_the_old_or_the_new_state() {
    let ahead = SimDisk::new(1);
    let mut sender = Replica::sealed(ahead.store(), 100..700).await;
    sender.remove_secrets().await;
    let mut outcomes = Vec::new();
    for batches in 0.. {
        let disk = SimDisk::new(2);
        let store = disk.store();
        let old = Replica::sealed(Arc::clone(&store), 0..200).await.records();
        settled(&store).await;
        let mut replica = Replica::open(FaultyStore::new(Arc::clone(&store), batches)).await;
        let result = match replica.begin_refill(&mut sender).await {
            Ok((receiver, stream)) => replica.install(receiver, &stream).await,
            Err(error) => Err(error),
        };
        settled(&store).await;
        disk.crash();
        let reopened = Replica::open(disk.store()).await;
        // This deletes the segments to which nothing refers.
        reopened.seal().await;
        let is_new = reopened.records() == sender.records();
        assert!(is_new || reopened.records() == old, "after {batches} batches");
        outcomes.push(is_new);
        if result.is_ok() {
            break;
        }
    }
    assert!(
        outcomes.is_sorted() && outcomes.ends_with(&[true, true]) && !outcomes[5],
        "{outcomes:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_sender_with_a_missing_segment_halts() {
    let disk = SimDisk::new(1);
    settled(&Replica::sealed(disk.store(), 0..100).await.store).await;
    let mut image = (*disk.durable()).clone();
    image.segment_files_mut().pop_first();
    let disks = [SimDisk::with_image(1, image), SimDisk::new(2)];
    let mut sender = Replica::open(disks[0].store()).await;
    let replica = Replica::open(disks[1].store()).await;
    replica.begin_refill(&mut sender).await.unwrap_err();
    assert!(sender.shard.reader.stopped().unwrap().contains("segments/101-"));
}

async fn read_rest(mut backup: BackupStream) -> Vec<u8> {
    let mut stream = Vec::new();
    while let Some(chunk) = backup.next().await.unwrap() {
        stream.extend_from_slice(&chunk);
    }
    stream
}

/// Starts a backup as soon as the thread of the previous one has ended.
async fn next_backup(node: &NodeStore) -> BackupStream {
    loop {
        match node.backup() {
            Ok(backup) => return backup,
            Err(error) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
        }
        tokio::task::yield_now().await;
    }
}

fn restore(stream: &[u8], to: &Path) -> io::Result<ClusterVersion> {
    let mut dir = BackupDir::create(to).unwrap();
    stream.chunks(100_003).try_for_each(|chunk| dir.write(chunk))?;
    dir.finish()
}

#[tokio::test]
async fn a_backup_of_sealed_history_has_no_removed_text_and_survives_compaction() {
    let dir = TempDir::new().unwrap();
    let [store, backup, copy, merged] =
        ["store", "backup", "copy", "merged"].map(|name| dir.path().join(name));
    let (spool, store) = (store.join("spool"), heed(&store));
    let node = NodeStore::from_store(Arc::clone(&store), &spool).unwrap();
    let replica = Replica::on(node, store).await.with_sealed(0..MESSAGES).await;
    let before = read_rest(next_backup(&replica.node).await).await;
    replica.remove_secrets().await;
    let expected = replica.records();
    let delta = read_rest(next_backup(&replica.node).await.except(known_blocks(&before))).await;
    assert!(
        delta.len() < before.len() / 10,
        "{} of {}",
        delta.len(),
        before.len()
    );
    restore(&delta, &backup).unwrap_err();

    let mut stalled = next_backup(&replica.node).await;
    let mut stream = Vec::new();
    while stream.is_empty() {
        stream.extend_from_slice(&stalled.next().await.unwrap().unwrap());
    }
    replica
        .change((0..MESSAGES + 60).map(|number| (number, None)))
        .await;
    let mut sealer = replica.shard.reader.sealer();
    let options = SealOptions {
        seal_after: Duration::ZERO,
        ..SealOptions::default()
    };
    for _ in 0..3 {
        sealer.step(&options, 1_800_000_000_000).await;
    }
    assert_eq!(sealer.status().segments, 0, "only the backup keeps the segments");
    stream.extend(read_rest(stalled).await);
    assert_eq!((secrets(&before), secrets(&stream)), (SECRETS.len(), 0));

    // The failed attempts leave segments behind, which the next one removes.
    restore(&before[..before.len() - 1], &backup).unwrap_err();
    assert_eq!(restore(&stream, &backup).unwrap(), LEVEL);
    let (mut reader, mut reread) = (BackupReader::open(&backup).unwrap(), Vec::new());
    assert_eq!(
        reader.read_to_end(&mut reread).unwrap() as u64,
        BackupReader::bytes(&reader)
    );
    drop(reader);
    restore(&reread, &copy).unwrap();
    let mut merge = Merge::default();
    merge.add(&copy).unwrap();
    merge.write(BackupDir::create(&merged).unwrap()).unwrap();
    let disk = SimDisk::with_image(1, merge.image().unwrap());
    assert!(Replica::open(disk.store()).await.records() == expected);
    for restored in [backup, copy, merged] {
        assert_eq!(verify(&restored).unwrap().records, expected.len() as u64);
        let files = std::fs::read_dir(restored.join("segments")).unwrap();
        let files: Vec<_> = files
            .map(|file| std::fs::read(file.unwrap().path()).unwrap())
            .collect();
        assert_eq!((files.len(), secrets(&files.concat())), (1, 0));
        assert!(Replica::open(heed(&restored)).await.records() == expected);
    }
}
