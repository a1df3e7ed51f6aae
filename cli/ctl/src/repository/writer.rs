//! Adds a backup to a repository: stores the blocks that nodes send, reuses the packs that are still wholly needed, and repacks the rest.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use throng_admin::datetime::{now_ms, timestamp};
use throng_core::backup_parts::{LogPosition, checksum, log_end, verify_block};
use throng_core::transfer::{Part, PartDecoder};
use throng_output::failure::Failure;
use throng_output::output;
use throng_protocol::ids::{NodeId, ShardId};
use tokio::task::JoinSet;

use super::format::{FileId, Frame, Hash, Index, Pack};
use super::reader::{FrameReader, locate};
use super::{
    BACKUPS, INDEXES, JSON, Manifest, PACKS, REQUESTS_MAX, Repository, ShardCopy, is_listed, sequence,
    unusable,
};

/// A pack is closed at this fraction of the backup. One deleted message rewrites a few packs, so a hundred rewrite a few percent.
const PACKS_PER_BACKUP: u64 = 8_192;

/// Smaller files would cost more in requests and file system blocks than they save.
const PACK_BYTES_MIN: u64 = 16 * 1024;

/// Bounds the cost of a deletion in a large backup.
const PACK_BYTES_MAX: u64 = 1024 * 1024;

/// The most stored packs that an interrupted backup loses.
pub(super) const CHECKPOINT_PACKS: usize = 128;

/// A backup in progress.
#[derive(Debug)]
pub struct Writer {
    repository: Repository,
    /// The new backup, with the shards so far.
    manifest: Manifest,
    sequence: u32,
    /// The sequence number of the latest backup at the start.
    base: u32,
    /// The shards of that backup.
    previous: Vec<ShardCopy>,
    /// The stored packs that this backup may use, oldest first.
    packs: BTreeMap<ShardId, Vec<Arc<Pack>>>,
    uploads: JoinSet<Result<Pack, Failure>>,
    /// The stored packs that are in no checkpoint yet.
    unrecorded: Vec<Arc<Pack>>,
    pub transferred_bytes: u64,
    pub written_bytes: u64,
}

/// The state of one block stream from a node.
#[derive(Debug)]
pub struct Download {
    node: NodeId,
    decoder: PartDecoder,
    /// The parts so far, without their frames.
    shards: Vec<(ShardId, Vec<Part>)>,
    /// The frames for the next pack, unsealed and sealed. Unsealed blocks change soon, and would take sealed ones with them.
    open: [OpenPack; 2],
}

#[derive(Debug, Default)]
struct OpenPack {
    frames: Vec<Frame>,
    bytes: Vec<u8>,
}

impl Download {
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            decoder: PartDecoder::default(),
            shards: Vec::new(),
            open: Default::default(),
        }
    }
}

fn corrupt(node: NodeId, error: &io::Error) -> Failure {
    let next =
        "retry; if it fails again, check the node with `throng ctl verify --live`, and back up another one";
    Failure::new("the node sent a corrupt backup", format!("core-{node}"), next).with_cause(error.to_string())
}

impl Writer {
    /// Begins a backup of `cluster`, and creates the repository if necessary.
    pub async fn begin(repository: Repository, cluster: String) -> Result<Self, Failure> {
        repository.storage.create()?;
        let names = repository.list().await?;
        let previous = latest(&repository, &names, &cluster).await?;
        let base = names.last().map_or(0, |name| sequence(name));
        let (mut files, indexes) = (repository.files(PACKS).await?, repository.files(INDEXES).await?);
        // If manifests were deleted by hand, the numbers of their files must still be reached, or those are never pruned.
        let numbers = files.keys().chain(indexes.keys()).map(|id| id.sequence);
        let sequence = numbers.fold(base.saturating_add(1), u32::max);
        let referenced = previous.iter().map(|copy| (copy.index, true));
        let checkpoints = indexes.keys().filter(|id| id.sequence == sequence);
        let mut packs: BTreeMap<ShardId, Vec<Arc<Pack>>> = BTreeMap::new();
        let mut lost = 0;
        for (id, is_referenced) in referenced.chain(checkpoints.map(|id| (*id, false))) {
            let index = repository.index(id).await?;
            lost += usize::from(is_referenced && index.is_err());
            for pack in index.map_or(Vec::new(), |index| index.packs) {
                // Only these packs are safe from pruning. Removing a pack from the listing keeps it from being added twice.
                if (is_referenced || pack.id.sequence == sequence) && is_listed(&pack, &files) {
                    files.remove(&pack.id);
                    packs.entry(pack.shard).or_default().push(pack);
                } else {
                    lost += usize::from(is_referenced);
                }
            }
        }
        if lost > 0 {
            output::note(format_args!(
                "warning: the previous backup is damaged (files missing or corrupt: {lost}); their data is copied again"
            ));
        }
        let created_ms = now_ms();
        let time = timestamp(created_ms)
            .replace(" UTC", "Z")
            .replace(['-', ':'], "")
            .replace(' ', "T");
        Ok(Self {
            manifest: Manifest {
                name: format!("{sequence:06}-{time}-{:04x}", rand::random::<u16>()),
                cluster,
                created_ms,
                level: 0,
                missing: Vec::new(),
                shards: Vec::new(),
            },
            repository,
            sequence,
            base,
            previous,
            packs,
            uploads: JoinSet::new(),
            unrecorded: Vec::new(),
            transferred_bytes: 0,
            written_bytes: 0,
        })
    }

    pub fn repository(&self) -> &Repository {
        &self.repository
    }

    /// The backup so far.
    pub fn manifest(&mut self) -> &mut Manifest {
        &mut self.manifest
    }

    /// The node that the previous backup copied a shard from. Other replicas may have cut its history into other blocks.
    pub fn previous_source(&self, shard: ShardId) -> Option<NodeId> {
        let copy = self.previous.iter().find(|copy| copy.shard == shard);
        copy.map(|copy| copy.node)
    }

    /// The blocks that a node need not send, of all shards or `only` one.
    pub fn known_blocks(&self, only: Option<ShardId>) -> Vec<Hash> {
        let shards = self
            .packs
            .iter()
            .filter(|(shard, _)| only.is_none_or(|only| only == **shard));
        let frames = shards.flat_map(|(_, packs)| packs).flat_map(|pack| &pack.frames);
        frames.map(|frame| frame.block).collect()
    }

    /// Takes the next bytes of a stream, and stores its frames.
    pub async fn receive(&mut self, download: &mut Download, chunk: &[u8]) -> Result<(), Failure> {
        self.transferred_bytes += chunk.len() as u64;
        let node = download.node;
        for mut part in download
            .decoder
            .push(chunk)
            .map_err(|error| corrupt(node, &error))?
        {
            let current = download.shards.last().map(|(shard, _)| *shard);
            match (&mut part, current) {
                (Part::Begin { level }, _) => self.manifest.level = self.manifest.level.max(level.number()),
                (Part::Shard { shard, .. }, _) if Some(*shard) != current => {
                    self.close(current, &mut download.open).await?;
                    download.shards.push((*shard, Vec::new()));
                }
                (Part::Block { id, is_sealed, frame }, Some(shard)) => {
                    if let Some(frame) = frame.take() {
                        verify_block(*id, &frame).map_err(|error| corrupt(node, &error))?;
                        let open = &mut download.open[usize::from(*is_sealed)];
                        self.append(shard, open, id.0, &frame).await?;
                    }
                }
                (Part::End, _) => return self.close(current, &mut download.open).await,
                _ => {}
            }
            if let Some((_, parts)) = download.shards.last_mut() {
                parts.push(part);
            }
        }
        Ok(())
    }

    /// Stores the indexes of a stream's shards, and returns the shards with the ends of their logs. `None` means that a pack has proved
    /// corrupt: its blocks are no longer known, and the download must be repeated.
    pub async fn complete(
        &mut self,
        download: Download,
    ) -> Result<Option<Vec<(ShardCopy, Option<LogPosition>)>>, Failure> {
        let node = download.node;
        download.decoder.finish().map_err(|error| corrupt(node, &error))?;
        self.await_uploads(0).await?;
        let mut copies = Vec::new();
        let mut is_intact = true;
        for (shard, parts) in download.shards {
            let end = log_end(shard, &parts).map_err(|error| corrupt(node, &error))?;
            let mut index = Index {
                packs: Vec::new(),
                parts,
            };
            if !self.choose_packs(shard, &mut index).await? {
                is_intact = false;
                continue;
            }
            let pack_bytes: u64 = index.packs.iter().map(|pack| pack.bytes()).sum();
            let (id, index_bytes) = self.put_index(&index).await?;
            let copy = ShardCopy {
                shard,
                node,
                has_quorum: None,
                bytes: pack_bytes + index_bytes,
                index: id,
            };
            copies.push((copy, end));
        }
        Ok(is_intact.then_some(copies))
    }

    /// Adds a shard to the backup, or replaces it.
    pub fn insert(&mut self, copy: ShardCopy) {
        let shards = &mut self.manifest.shards;
        shards.retain(|other| other.shard != copy.shard);
        shards.insert(shards.partition_point(|other| other.shard < copy.shard), copy);
    }

    /// Writes the manifest, which completes the backup.
    pub async fn commit(&mut self) -> Result<(), Failure> {
        let next = "run one backup at a time, and repeat this one";
        self.check_not_overtaken("so this one was discarded", next)
            .await?;
        let bytes = self.manifest.encode();
        self.written_bytes += bytes.len() as u64;
        let key = format!("{BACKUPS}/{}{JSON}", self.manifest.name);
        let temporary = FileId::new(self.sequence).key(INDEXES);
        self.repository.storage.publish(&key, &temporary, bytes).await?;
        // The manifest stays even then: if both backups withdrew, a prune in between could have left none.
        let next = "check it with `throng ctl backups verify`, and run one backup at a time";
        self.check_not_overtaken("so a prune may have damaged this one", next)
            .await
    }

    async fn check_not_overtaken(&self, consequence: &str, next: &str) -> Result<(), Failure> {
        let names = self.repository.list().await?;
        let is_rival = |name: &&String| sequence(name) > self.base && **name != self.manifest.name;
        names.iter().find(is_rival).map_or(Ok(()), |rival| {
            let problem = format!("the backup {rival} finished meanwhile, {consequence}");
            Err(Failure::new(problem, &self.repository.location, next))
        })
    }

    /// Fills in packs that hold exactly the blocks of an index. Returns false if a pack proves corrupt.
    async fn choose_packs(&mut self, shard: ShardId, index: &mut Index) -> Result<bool, Failure> {
        let mut blocks = index.blocks();
        let mut needed: HashSet<Hash> = blocks.iter().copied().collect();
        let stored = self.packs.entry(shard).or_default().clone();
        for pack in stored.iter().rev() {
            if pack.frames.iter().all(|frame| needed.contains(&frame.block)) {
                for frame in &pack.frames {
                    needed.remove(&frame.block);
                }
                index.packs.push(Arc::clone(pack));
            }
        }
        // The other blocks share their packs with obsolete ones. Rarely, one is known from another shard with equal records.
        blocks.retain(|block| needed.remove(block));
        let repository = self.repository.clone();
        let locations = locate(&blocks, &mut stored.iter().chain(self.packs.values().flatten()));
        let locations = locations.ok_or_else(|| {
            let problem = format!("a block of shard {shard} was neither received nor stored");
            Failure::new(problem, &repository.location, "run the command again")
        })?;
        let mut frames = FrameReader::new(&repository, &locations);
        let mut open = [OpenPack::default()];
        let mut corrupt = BTreeSet::new();
        while let Some((location, frame)) = frames.next().await? {
            match frame {
                Some(frame) => {
                    self.append(shard, &mut open[0], location.frame.block, &frame)
                        .await?
                }
                None => corrupt.extend([location.pack]),
            }
        }
        self.close(Some(shard), &mut open).await?;
        self.await_uploads(0).await?;
        index.packs.extend_from_slice(&self.packs[&shard][stored.len()..]);
        for id in &corrupt {
            output::note(format_args!(
                "warning: {}; its data is copied again",
                unusable(PACKS, *id)
            ));
        }
        for packs in self.packs.values_mut().filter(|_| !corrupt.is_empty()) {
            packs.retain(|pack| !corrupt.contains(&pack.id));
        }
        Ok(corrupt.is_empty())
    }

    async fn append(
        &mut self,
        shard: ShardId,
        open: &mut OpenPack,
        block: Hash,
        frame: &[u8],
    ) -> Result<(), Failure> {
        open.frames.push(Frame {
            block,
            length: u32::try_from(frame.len()).expect("the length of a part is bounded"),
            crc: checksum(frame),
        });
        open.bytes.extend_from_slice(frame);
        // The first backup learns its size as it goes.
        let previous_bytes: u64 = self.previous.iter().map(|copy| copy.bytes).sum();
        let target = previous_bytes.max(self.written_bytes) / PACKS_PER_BACKUP;
        if open.bytes.len() as u64 >= target.clamp(PACK_BYTES_MIN, PACK_BYTES_MAX) {
            self.close(Some(shard), std::slice::from_mut(open)).await?;
        }
        Ok(())
    }

    /// Starts the upload of each open pack that has a frame.
    async fn close(&mut self, shard: Option<ShardId>, open: &mut [OpenPack]) -> Result<(), Failure> {
        let Some(shard) = shard else { return Ok(()) };
        for open in open.iter_mut().filter(|open| !open.frames.is_empty()) {
            self.await_uploads(REQUESTS_MAX - 1).await?;
            let OpenPack { frames, bytes } = std::mem::take(open);
            let (id, storage) = (FileId::new(self.sequence), self.repository.storage.clone());
            self.written_bytes += bytes.len() as u64;
            self.uploads.spawn(async move {
                storage.put(&id.key(PACKS), Bytes::from(bytes)).await?;
                Ok(Pack { id, shard, frames })
            });
        }
        Ok(())
    }

    /// Waits until at most `remaining` uploads are in flight. A pack is used only once it is stored.
    async fn await_uploads(&mut self, remaining: usize) -> Result<(), Failure> {
        while self.uploads.len() > remaining
            && let Some(joined) = self.uploads.join_next().await
        {
            let pack = Arc::new(joined.expect("an upload neither panics nor is aborted")?);
            self.packs.entry(pack.shard).or_default().push(Arc::clone(&pack));
            self.unrecorded.push(pack);
            if self.unrecorded.len() >= CHECKPOINT_PACKS {
                let checkpoint = Index {
                    packs: std::mem::take(&mut self.unrecorded),
                    parts: Vec::new(),
                };
                self.put_index(&checkpoint).await?;
            }
        }
        Ok(())
    }

    /// Returns the index's name and size.
    async fn put_index(&mut self, index: &Index) -> Result<(FileId, u64), Failure> {
        let (id, bytes) = (FileId::new(self.sequence), index.encode());
        let size = bytes.len() as u64;
        self.repository.storage.put(&id.key(INDEXES), bytes).await?;
        self.written_bytes += size;
        Ok((id, size))
    }
}

/// The shards of the latest backup, or none if its manifest is unreadable. Refuses the repository of another cluster.
async fn latest(repository: &Repository, names: &[String], cluster: &str) -> Result<Vec<ShardCopy>, Failure> {
    for (age, name) in names.iter().rev().enumerate() {
        match repository.manifest(name).await? {
            Ok(manifest) if manifest.cluster != cluster => {
                return Err(Failure::usage(
                    format!(
                        "the repository holds backups of cluster {}, and this is cluster {cluster}",
                        manifest.cluster
                    ),
                    &repository.location,
                    "check --cluster, or choose a new directory or prefix",
                ));
            }
            Ok(manifest) if age == 0 => return Ok(manifest.shards),
            // An older backup is not safe from pruning.
            Ok(_) => break,
            Err(damage) => output::note(format_args!("warning: {damage}; everything is copied again")),
        }
    }
    Ok(Vec::new())
}
