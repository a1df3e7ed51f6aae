//! Reads blocks from packs, to restore or verify a backup.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use throng_core::backup_parts::{checksum, mark_gathered};
use throng_core::transfer::{Part, PartEncoder};
use throng_output::failure::Failure;
use throng_protocol::model::ClusterVersion;

use super::format::{FileId, Frame, Hash, Pack};
use super::{INDEXES, Manifest, PACKS, REQUESTS_MAX, Repository, is_listed, unusable};
use crate::backup;

/// The size of the frames that are read together. Consecutive blocks are in the packs of many backups, and each costs one request.
const WINDOW_BYTES: u64 = 64 * 1024 * 1024;

/// The position of a block.
#[derive(Debug, Clone, Copy)]
pub(super) struct Location {
    pub pack: FileId,
    offset: u64,
    pub frame: Frame,
}

/// Finds each of `blocks` in the first pack that has it; `None` if one is in no pack.
pub(super) fn locate(blocks: &[Hash], packs: &mut dyn Iterator<Item = &Arc<Pack>>) -> Option<Vec<Location>> {
    let mut wanted: HashSet<Hash> = blocks.iter().copied().collect();
    let mut found = HashMap::new();
    while !wanted.is_empty() {
        for location in locations_in(packs.next()?) {
            if wanted.remove(&location.frame.block) {
                found.insert(location.frame.block, location);
            }
        }
    }
    Some(blocks.iter().map(|block| found[block]).collect())
}

fn locations_in(pack: &Pack) -> Vec<Location> {
    let mut end = 0;
    let locations = pack.frames.iter().map(|frame| {
        let offset = end;
        end += u64::from(frame.length);
        Location {
            pack: pack.id,
            offset,
            frame: *frame,
        }
    });
    locations.collect()
}

/// Reads frames in a given order, one window at a time.
pub(super) struct FrameReader<'a> {
    repository: &'a Repository,
    unread: &'a [Location],
    window: std::vec::IntoIter<(Location, Option<Bytes>)>,
}

impl<'a> FrameReader<'a> {
    pub fn new(repository: &'a Repository, locations: &'a [Location]) -> Self {
        Self {
            repository,
            unread: locations,
            window: Vec::new().into_iter(),
        }
    }

    /// The next location, with its frame unless that is missing or fails its checksum.
    pub async fn next(&mut self) -> Result<Option<(Location, Option<Bytes>)>, Failure> {
        if self.window.len() == 0 {
            let mut bytes = 0;
            let fits = |location: &&Location| {
                let has_room = bytes < WINDOW_BYTES;
                bytes += u64::from(location.frame.length);
                has_room
            };
            let (window, unread) = self.unread.split_at(self.unread.iter().take_while(fits).count());
            self.unread = unread;
            self.window = self.read(window).await?.into_iter();
        }
        Ok(self.window.next())
    }

    async fn read(&self, window: &[Location]) -> Result<Vec<(Location, Option<Bytes>)>, Failure> {
        let mut packs: BTreeMap<FileId, Vec<usize>> = BTreeMap::new();
        for (position, location) in window.iter().enumerate() {
            packs.entry(location.pack).or_default().push(position);
        }
        let end_of = |location: &Location| location.offset + u64::from(location.frame.length);
        let storage = &self.repository.storage;
        let requests = packs.iter().map(|(pack, positions)| async move {
            let locations = || positions.iter().map(|position| &window[*position]);
            let start = locations()
                .map(|location| location.offset)
                .min()
                .unwrap_or_default();
            let end = locations().map(end_of).max().unwrap_or_default();
            (
                positions,
                start,
                storage.get(&pack.key(PACKS), Some(start..end)).await,
            )
        });
        let mut responses = stream::iter(requests).buffer_unordered(REQUESTS_MAX);
        let mut frames: Vec<_> = window.iter().map(|location| (*location, None)).collect();
        while let Some((positions, start, bytes)) = responses.next().await {
            let bytes = bytes?.unwrap_or_default();
            for position in positions {
                let location = &window[*position];
                let [from, to] = [location.offset, end_of(location)]
                    .map(|offset| usize::try_from(offset - start).unwrap_or(usize::MAX));
                let frame = bytes
                    .get(from..to)
                    .filter(|frame| checksum(frame) == location.frame.crc);
                // A copy, because the range may include frames that are not wanted.
                frames[*position].1 = frame.map(Bytes::copy_from_slice);
            }
        }
        Ok(frames)
    }
}

impl Repository {
    /// Writes the shards of `manifest` into a new directory, as an ordinary backup.
    pub async fn restore(&self, manifest: &Manifest, dir: &Path) -> Result<(), Failure> {
        let failed = |error: io::Error| Failure::io("writing the backup", dir, &error);
        let mut writer = backup::create(dir)?;
        let mut encoder = PartEncoder::default();
        let mut write = |part: Part| writer.write(&encoder.encode(&part)).map_err(failed);
        self.stream(manifest, &mut write).await?;
        writer.finish().map(drop).map_err(failed)
    }

    /// Passes the block stream of a backup to `sink`, with all frames.
    pub(super) async fn stream(
        &self,
        manifest: &Manifest,
        sink: &mut dyn FnMut(Part) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let level = ClusterVersion::new(manifest.level).ok_or_else(|| {
            let problem = format!("the backup is of cluster version {}", manifest.level);
            Failure::new(
                problem,
                &self.location,
                "use the release that wrote it, or a later one",
            )
        })?;
        sink(Part::Begin { level })?;
        for copy in &manifest.shards {
            let mut index = self
                .index(copy.index)
                .await?
                .map_err(|damage| self.damaged(&damage))?;
            let locations = locate(&index.blocks(), &mut index.packs.iter());
            let locations = locations.ok_or_else(|| self.damaged(&unusable(INDEXES, copy.index)))?;
            let mut frames = FrameReader::new(self, &locations);
            if let Some(has_quorum) = copy.has_quorum {
                mark_gathered(&mut index.parts, has_quorum);
            }
            for mut part in index.parts {
                if let Part::Block { frame, .. } = &mut part
                    && let Some((location, found)) = frames.next().await?
                {
                    *frame = Some(found.ok_or_else(|| self.damaged(&unusable(PACKS, location.pack)))?);
                }
                sink(part)?;
            }
        }
        sink(Part::End)
    }

    /// Reads every file of the named backups once, and describes the damage of each backup.
    pub async fn verify(&self, names: &[String]) -> Result<Vec<Vec<String>>, Failure> {
        let files = self.files(PACKS).await?;
        let mut is_intact = BTreeMap::new();
        let mut results = Vec::new();
        for name in names {
            let (shards, mut damage) = match self.manifest(name).await? {
                Ok(manifest) => (manifest.shards, Vec::new()),
                Err(damage) => (Vec::new(), vec![damage]),
            };
            for copy in shards {
                let index = self.index(copy.index).await?.ok();
                let index = index.filter(|index| locate(&index.blocks(), &mut index.packs.iter()).is_some());
                let Some(index) = index else {
                    damage.push(unusable(INDEXES, copy.index));
                    continue;
                };
                let mut unchecked = Vec::new();
                for pack in &index.packs {
                    is_intact.entry(pack.id).or_insert_with(|| {
                        unchecked.extend(locations_in(pack));
                        is_listed(pack, &files)
                    });
                }
                let mut frames = FrameReader::new(self, &unchecked);
                while let Some((location, frame)) = frames.next().await? {
                    if frame.is_none() {
                        is_intact.insert(location.pack, false);
                    }
                }
                let damaged = index.packs.iter().filter(|pack| !is_intact[&pack.id]);
                damage.extend(damaged.map(|pack| unusable(PACKS, pack.id)));
            }
            results.push(damage);
        }
        Ok(results)
    }
}
