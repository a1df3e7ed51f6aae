//! A repository in a directory, fed with real blocks by a stand-in for a node.

use std::collections::BTreeSet;
use std::fs;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use throng_core::block::{Block, BlockBuilder};
use throng_core::transfer::{Part, PartEncoder};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::ClusterVersion;

use super::prune::Plan;
use super::writer::CHECKPOINT_PACKS;
use super::*;

const SHARD: ShardId = ShardId(101);

/// The stream of a shard with these messages, in blocks of about 4 KiB. The values do not compress.
fn shard_of(messages: impl IntoIterator<Item = u64>) -> Vec<Part> {
    let mut builder = BlockBuilder::new(4096);
    let mut blocks = Vec::new();
    for message in messages {
        let mut value = [0; 1024];
        StdRng::seed_from_u64(message).fill_bytes(&mut value);
        blocks.extend(builder.push(&message.to_be_bytes(), &value));
    }
    blocks.extend(builder.finish());
    let (level, shard) = (ClusterVersion::V5, SHARD);
    let (meta, log) = (Vec::new(), Vec::new());
    let mut parts = vec![Part::Begin { level }, Part::Shard { shard, meta, log }];
    parts.extend(blocks.iter().map(|block| Part::Block {
        id: block.summary().id,
        is_sealed: true,
        frame: Some(block.compress().unwrap()),
    }));
    parts.push(Part::End);
    parts
}

/// Sends parts as a node does: without the frames of known blocks.
async fn send(writer: &mut Writer, parts: &[Part]) -> Result<Download, Failure> {
    let known = BTreeSet::from_iter(writer.known_blocks(None));
    let (mut download, mut encoder) = (Download::new(NodeId(1)), PartEncoder::default());
    for mut part in parts.iter().cloned() {
        if let Part::Block { id, frame, .. } = &mut part {
            frame.take_if(|_| known.contains(&id.0));
        }
        writer.receive(&mut download, &encoder.encode(&part)).await?;
    }
    Ok(download)
}

struct Rig {
    dir: tempfile::TempDir,
    repository: Repository,
}

impl Rig {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::at(dir.path()).unwrap();
        Self { dir, repository }
    }

    async fn begin(&self) -> Writer {
        Writer::begin(self.repository.clone(), "ours".to_owned())
            .await
            .unwrap()
    }

    /// A backup that lacks only its manifest.
    async fn upload(&self, parts: &[Part]) -> Writer {
        let mut writer = self.begin().await;
        for _ in 0..2 {
            let download = send(&mut writer, parts).await.unwrap();
            if let Some(mut copies) = writer.complete(download).await.unwrap() {
                writer.insert(copies.remove(0).0);
                return writer;
            }
        }
        panic!("the second download must succeed");
    }

    async fn back_up(&self, parts: &[Part]) -> Writer {
        let mut writer = self.upload(parts).await;
        writer.commit().await.unwrap();
        writer
    }

    async fn restores(&self, name: Option<&str>, expected: &[Part]) -> Result<bool, Failure> {
        let mut parts = Vec::new();
        let mut sink = |part| {
            parts.push(part);
            Ok(())
        };
        self.repository
            .stream(&self.repository.find(name).await?, &mut sink)
            .await?;
        Ok(parts == expected)
    }

    async fn plan(&self, keep: usize) -> Result<Plan, Failure> {
        Plan::new(&self.repository, NonZeroUsize::new(keep)).await
    }

    async fn prune(&self, keep: usize) -> Plan {
        let plan = self.plan(keep).await.unwrap();
        plan.execute(&self.repository).await.unwrap();
        plan
    }

    /// The number of damaged files in each backup.
    async fn damage(&self) -> Vec<usize> {
        let names = self.repository.names().await.unwrap();
        let results = self.repository.verify(&names).await.unwrap();
        results.iter().map(Vec::len).collect()
    }

    fn files(&self, directory: &str) -> BTreeSet<PathBuf> {
        let entries = fs::read_dir(self.dir.path().join(directory)).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }

    /// The packs of the latest backup, with the messages in each.
    async fn packs(&self) -> Vec<(PathBuf, Vec<u64>)> {
        let index = self.repository.find(None).await.unwrap().shards[0].index;
        let mut packs = Vec::new();
        for pack in self.repository.index(index).await.unwrap().unwrap().packs {
            let path = self.dir.path().join(pack.id.key(PACKS));
            let mut bytes = Bytes::from(fs::read(&path).unwrap());
            let mut messages = Vec::new();
            for frame in &pack.frames {
                let block = Block::decode(&bytes.split_to(frame.length as usize)).unwrap();
                messages.extend(
                    block
                        .records()
                        .map(|(key, _)| u64::from_be_bytes(key.try_into().unwrap())),
                );
            }
            assert!(bytes.is_empty());
            packs.push((path, messages));
        }
        packs
    }
}

fn flip_bit(path: &Path, from_end: usize) {
    let mut bytes = fs::read(path).unwrap();
    let position = bytes.len() - from_end;
    bytes[position] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[tokio::test]
async fn an_increment_stores_the_changes_and_references_no_deleted_message() {
    let rig = Rig::new();
    let remaining: Vec<u64> = (0..1_010)
        .filter(|message| ![100, 700].contains(message))
        .collect();
    let (before, after) = (shard_of(0..1_000), shard_of(remaining.clone()));
    let full = rig.back_up(&before).await;
    let increment = rig.back_up(&after).await;
    assert!(increment.transferred_bytes * 10 < full.transferred_bytes);
    assert!(increment.written_bytes * 10 < full.written_bytes);
    assert_eq!(rig.restores(Some("1"), &before).await, Ok(true));

    assert_eq!(rig.prune(1).await.removed.len(), 1);
    assert_eq!(rig.restores(None, &after).await, Ok(true));
    let (paths, messages): (BTreeSet<_>, Vec<_>) = rig.packs().await.into_iter().unzip();
    let mut messages = messages.concat();
    messages.sort_unstable();
    assert_eq!((paths, messages), (rig.files(PACKS), remaining));
}

#[tokio::test]
async fn missing_truncated_and_corrupt_packs_are_reported_and_copied_again() {
    let rig = Rig::new();
    rig.back_up(&shard_of(0..200)).await;
    let mut packs = rig.packs().await;
    packs.sort_by_key(|(_, messages)| messages[0]);
    fs::remove_file(&packs[0].0).unwrap();
    fs::write(&packs[2].0, "short").unwrap();
    // The deletion makes the next backup read the last block of this pack.
    let (path, messages) = packs[4..]
        .iter()
        .find(|(_, messages)| messages.len() < 19)
        .unwrap();
    flip_bit(path, 1);
    assert_eq!(rig.damage().await, [3]);
    assert!(
        rig.restores(None, &[])
            .await
            .unwrap_err()
            .what
            .contains("damaged")
    );

    let after = shard_of((0..200).filter(|message| *message != messages[0]));
    rig.back_up(&after).await;
    assert_eq!(rig.damage().await, [3, 0]);
    assert_eq!(rig.restores(None, &after).await, Ok(true));
}

#[tokio::test]
async fn a_block_that_does_not_match_its_id_is_refused() {
    let mut parts = shard_of(0..10);
    let Part::Block { id, .. } = &mut parts[2] else {
        panic!()
    };
    id.0[0] ^= 1;
    let rig = Rig::new();
    let refused = send(&mut rig.begin().await, &parts).await.unwrap_err();
    assert!(refused.what.contains("corrupt"), "{refused}");
}

#[tokio::test]
async fn an_interrupted_backup_resumes_even_after_a_prune() {
    let rig = Rig::new();
    rig.back_up(&shard_of(0..10)).await;
    let parts = shard_of(0..30 * CHECKPOINT_PACKS as u64);
    send(&mut rig.begin().await, &parts[..parts.len() - 1])
        .await
        .unwrap();
    rig.prune(1).await;
    let mut resumed = rig.back_up(&parts).await;
    assert!(resumed.transferred_bytes * 2 < resumed.manifest().bytes());
    assert_eq!(rig.restores(None, &parts).await, Ok(true));
}

#[tokio::test]
async fn a_prune_spares_a_running_backup_unless_another_has_overtaken_it() {
    let rig = Rig::new();
    rig.back_up(&shard_of(0..50)).await;
    rig.back_up(&shard_of(50..100)).await;
    let parts = shard_of(50..150);
    let (mut first, mut second) = (rig.upload(&parts).await, rig.upload(&shard_of(50..200)).await);
    let stale_plan = rig.plan(1).await.unwrap();
    rig.prune(1).await;
    first.commit().await.unwrap();
    stale_plan.execute(&rig.repository).await.unwrap();
    assert_eq!(rig.restores(None, &parts).await, Ok(true));

    assert!(!rig.prune(1).await.files.is_empty());
    assert!(second.commit().await.unwrap_err().what.contains("discarded"));
    assert_eq!(rig.damage().await, [0]);
}

#[tokio::test]
async fn an_interrupted_prune_leaves_no_damaged_backup_and_the_next_one_completes_it() {
    let rig = Rig::new();
    rig.back_up(&shard_of(0..50)).await;
    rig.back_up(&shard_of(50..100)).await;
    let mut plan = rig.plan(1).await.unwrap();
    // Deleting a directory fails.
    plan.files.insert(1, PACKS.to_owned());
    plan.execute(&rig.repository).await.unwrap_err();
    assert_eq!(rig.damage().await, [0]);
    rig.prune(0).await;
    assert_eq!(rig.files(PACKS).len(), rig.packs().await.len());
}

#[tokio::test]
async fn nothing_is_pruned_while_a_manifest_or_a_kept_backup_is_damaged() {
    let rig = Rig::new();
    rig.back_up(&shard_of(0..50)).await;
    let mut latest = rig.back_up(&shard_of(50..100)).await;
    let index = rig
        .dir
        .path()
        .join(latest.manifest().shards[0].index.key(INDEXES));
    for file in rig.files(BACKUPS).iter().chain([&index]) {
        flip_bit(file, 10);
        assert!(rig.plan(1).await.unwrap_err().what.contains("nothing was pruned"));
        flip_bit(file, 10);
    }
    let plan = rig.plan(1).await.unwrap();
    plan.verify_survivor(&rig.repository).await.unwrap();
    let (pack, _) = rig.packs().await.remove(0);
    flip_bit(&pack, 1);
    plan.verify_survivor(&rig.repository).await.unwrap_err();
    fs::remove_file(pack).unwrap();
    rig.plan(1).await.unwrap_err();
}

#[tokio::test]
async fn a_partial_backup_does_not_displace_a_complete_one() {
    let rig = Rig::new();
    for missing in [vec![], vec![], vec![ShardId(102)]] {
        let mut writer = rig.upload(&shard_of(0..10)).await;
        writer.manifest().missing = missing;
        writer.commit().await.unwrap();
    }
    let plan = rig.plan(1).await.unwrap();
    assert_eq!((plan.removed.len(), plan.kept.len()), (1, 2));
    assert!(rig.plan(3).await.unwrap().removed.is_empty());
}

#[tokio::test]
async fn a_foreign_directory_and_the_repository_of_another_cluster_are_refused() {
    let rig = Rig::new();
    rig.back_up(&shard_of(0..10)).await;
    for (location, expected) in [("", "backups of cluster ours"), (PACKS, "neither empty nor")] {
        let repository = Repository::at(&rig.dir.path().join(location)).unwrap();
        let refused = Writer::begin(repository, "theirs".to_owned()).await.unwrap_err();
        assert!(refused.what.contains(expected), "{refused}");
    }
}
