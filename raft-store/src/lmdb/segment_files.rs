//! The [segments](crate::store::segments) of a store on a real disk, as files in one directory.
//!
//! Each read opens its file, which costs little beside decoding a block. So a long history holds no file descriptors.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use parking_lot::Mutex;
use throng_planted::injected_bug;
use throng_protocol::ids::ShardId;

use crate::store::block::BLOCK_BYTES_MAX;
use crate::store::dir::sync_dir;
use crate::store::segments::{BlockCache, Location, Pins, SEGMENTS_DIR, SegmentId, SegmentReads, Segments};

#[derive(Debug)]
pub(crate) struct SegmentFiles {
    store: PathBuf,
    dir: PathBuf,
    catalog: Mutex<Catalog>,
    pins: Pins,
    cache: BlockCache,
}

#[derive(Debug, Default)]
struct Catalog {
    sizes: BTreeMap<SegmentId, u64>,
    shard_bytes: BTreeMap<ShardId, u64>,
    last_number: u64,
}

impl Catalog {
    fn insert(&mut self, id: SegmentId, bytes: u64) {
        self.sizes.insert(id, bytes);
        *self.shard_bytes.entry(id.shard).or_default() += bytes;
        self.last_number = self.last_number.max(id.number);
    }
}

impl SegmentFiles {
    /// Lists the segments of the store in a directory. Nothing is created before the first segment, which older releases never see.
    pub fn open(store: &Path) -> io::Result<Self> {
        let dir = store.join(SEGMENTS_DIR);
        let mut catalog = Catalog::default();
        match fs::read_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            entries => {
                for entry in entries? {
                    let entry = entry?;
                    if let Some(id) = entry.file_name().to_str().and_then(SegmentId::parse) {
                        // A file that cannot be examined is reported when its shard needs it.
                        catalog.insert(id, fs::metadata(entry.path()).map_or(0, |file| file.len()));
                    }
                }
            }
        }
        Ok(Self {
            store: store.to_owned(),
            dir,
            catalog: Mutex::new(catalog),
            pins: Pins::default(),
            cache: BlockCache::default(),
        })
    }

    /// The size of each shard's segments.
    pub fn shard_bytes(&self) -> BTreeMap<ShardId, u64> {
        self.catalog.lock().shard_bytes.clone()
    }

    /// Drops the blocks that have not been used since the previous call.
    pub fn expire(&self) {
        self.cache.expire();
    }

    fn path(&self, id: SegmentId) -> PathBuf {
        self.dir.join(id.to_string())
    }

    fn write(&self, mut file: File, contents: &[u8]) -> io::Result<()> {
        file.write_all(contents)?;
        if !injected_bug!("segment_not_synced") {
            file.sync_all()?;
        }
        sync_dir(&self.dir)?;
        // Also if the directory existed: the process that created it may have been killed before this fsync.
        sync_dir(&self.store)
    }
}

fn id_of(shard: ShardId, at: &Location) -> SegmentId {
    let number = at.segment;
    SegmentId { shard, number }
}

/// Readahead would read many times the size of a block.
fn without_readahead(file: File) -> File {
    // It is only a hint, so an error does not matter.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Random);
    file
}

fn buffer(at: &Location) -> Vec<u8> {
    vec![0; (at.length as usize).min(BLOCK_BYTES_MAX)]
}

impl SegmentReads for SegmentFiles {
    fn read(&self, shard: ShardId, at: &Location) -> io::Result<Bytes> {
        let mut frame = buffer(at);
        let file = without_readahead(File::open(self.path(id_of(shard, at)))?);
        file.read_exact_at(&mut frame, at.offset.into())?;
        Ok(frame.into())
    }

    #[cfg(target_os = "linux")]
    fn try_read(&self, shard: ShardId, at: &Location) -> Option<Bytes> {
        use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};

        // It fails if the lookup needs the disk, and always before Linux 5.12.
        let (path, flags) = (self.path(id_of(shard, at)), OFlags::RDONLY | OFlags::CLOEXEC);
        let file = openat2(CWD, path, flags, Mode::empty(), ResolveFlags::CACHED).ok()?;
        let file = without_readahead(file.into());
        let mut frame = buffer(at);
        let flags = rustix::io::ReadWriteFlags::NOWAIT;
        let read = rustix::io::preadv2(
            &file,
            &mut [io::IoSliceMut::new(&mut frame)],
            at.offset.into(),
            flags,
        );
        (read == Ok(frame.len())).then(|| frame.into())
    }

    #[cfg(not(target_os = "linux"))]
    fn try_read(&self, _: ShardId, _: &Location) -> Option<Bytes> {
        None
    }

    #[cfg(target_os = "linux")]
    fn evict(&self, id: SegmentId) {
        if let Ok(file) = File::open(self.path(id)) {
            let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
        }
    }

    fn cache(&self) -> Option<&BlockCache> {
        Some(&self.cache)
    }
}

impl Segments for SegmentFiles {
    fn list(&self, shard: ShardId) -> BTreeMap<u64, u64> {
        let [first, last] = [0, u64::MAX].map(|number| SegmentId { shard, number });
        let catalog = self.catalog.lock();
        catalog
            .sizes
            .range(first..=last)
            .map(|(id, bytes)| (id.number, *bytes))
            .collect()
    }

    fn create(&self, shard: ShardId, contents: &[u8]) -> io::Result<u64> {
        let number = {
            let mut catalog = self.catalog.lock();
            catalog.last_number += 1;
            catalog.last_number
        };
        let id = SegmentId { shard, number };
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(self.path(id))?;
        if let Err(error) = self.write(file, contents) {
            // If this fails too, the file is deleted after the next start.
            let _ = fs::remove_file(self.path(id));
            return Err(error);
        }
        self.catalog.lock().insert(id, contents.len() as u64);
        Ok(number)
    }

    fn remove(&self, id: SegmentId) -> io::Result<()> {
        match fs::remove_file(self.path(id)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut catalog = self.catalog.lock();
        if let Some(bytes) = catalog.sizes.remove(&id) {
            catalog
                .shard_bytes
                .entry(id.shard)
                .and_modify(|total| *total -= bytes);
        }
        drop(catalog);
        sync_dir(&self.dir)
    }

    fn free_bytes(&self) -> u64 {
        super::map::available_bytes(&self.store)
    }

    fn pins(&self) -> &Pins {
        &self.pins
    }
}
