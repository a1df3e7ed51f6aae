//! A model of the page cache, so that a simulation takes the paths of cold reads. Each key at which a read starts counts as a page.

use std::collections::VecDeque;
use std::io;
use std::num::NonZeroU64;

use bytes::Bytes;
use parking_lot::Mutex;
use throng_protocol::ids::ShardId;

use crate::store::image::Image;
use crate::store::lookup::Lookup;
use crate::store::segments::{Location, SegmentReads};
use crate::store::{Limit, Reads, Records, StoreFailure, Table};

/// The cold keys that stay cached after a read. They are more than one query reads, which would otherwise never finish.
const CACHED_KEYS_MAX: usize = 512;

pub(super) struct PageCache {
    one_in: NonZeroU64,
    /// Oldest first.
    cached: Mutex<VecDeque<Bytes>>,
}

impl PageCache {
    pub fn new(one_in: NonZeroU64) -> Self {
        Self {
            one_in,
            cached: Mutex::default(),
        }
    }

    pub fn over<'a>(&'a self, image: &'a Image) -> impl Reads + 'a {
        CachedReads { cache: self, image }
    }

    fn contains(&self, key: &[u8]) -> bool {
        u64::from(crc32fast::hash(key)) % self.one_in != 0
            || self.cached.lock().iter().any(|cached| cached == key)
    }

    fn load(&self, key: &[u8]) {
        if !self.contains(key) {
            let mut cached = self.cached.lock();
            if cached.len() == CACHED_KEYS_MAX {
                cached.pop_front();
            }
            cached.push_back(Bytes::copy_from_slice(key));
        }
    }
}

struct CachedReads<'a> {
    cache: &'a PageCache,
    image: &'a Image,
}

impl Reads for CachedReads<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        self.cache.load(key);
        self.image.get(table, key)
    }

    fn scan(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        self.cache.load(from);
        self.image.scan(table, from, to, limit)
    }

    fn scan_back(&self, table: Table, from: &[u8], to: &[u8], limit: Limit) -> Result<Records, StoreFailure> {
        self.cache.load(from);
        self.image.scan_back(table, from, to, limit)
    }

    fn is_cached(&self, lookup: Lookup<'_>) -> bool {
        self.cache.contains(lookup.from)
    }

    fn segments(&self) -> Option<&dyn SegmentReads> {
        Some(self)
    }
}

impl SegmentReads for CachedReads<'_> {
    fn read(&self, shard: ShardId, at: &Location) -> io::Result<Bytes> {
        self.cache.load(&at.crc.to_be_bytes());
        self.image.read(shard, at)
    }

    fn try_read(&self, shard: ShardId, at: &Location) -> Option<Bytes> {
        let is_cached = self.cache.contains(&at.crc.to_be_bytes());
        self.image.try_read(shard, at).filter(|_| is_cached)
    }
}
