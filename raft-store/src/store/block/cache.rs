//! Decompressed blocks, in a two-generation approximation of LRU. Blocks are addressed by content, so no entry is ever outdated.
//!
//! As in 2Q, a block is admitted on its second miss, and until then is kept only among the last few that were read. Most blocks are read
//! once, by an export or by a member who scrolls back, and would otherwise fill the cache at a few pages per second.

use std::collections::{HashMap, VecDeque};
use std::mem;
use std::sync::Arc;

use parking_lot::Mutex;

use super::{BlockId, PackedBlock};

/// The memory of one generation.
const GENERATION_BYTES: usize = 16 * 1024 * 1024;

/// What the record of a first miss counts for. It bounds their number, and a generation still outlasts a scan of about 800 MB.
const MISS_BYTES: usize = 1024;

/// The blocks that are kept after their first miss: enough for the further lookups of a query, and for its next attempt.
const PROBATION_BLOCKS_MAX: usize = 16;

/// `None` stands for a block that has missed once.
type Generation = HashMap<BlockId, Option<Arc<PackedBlock>>>;

/// The cache of a store's sealed blocks.
#[derive(Debug, Default)]
pub struct BlockCache(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// Oldest first.
    probation: VecDeque<(BlockId, Arc<PackedBlock>)>,
    young: Generation,
    young_bytes: usize,
    old: Generation,
}

impl Inner {
    /// Returns the old generation, so that the caller frees it outside the lock.
    fn rotate(&mut self) -> Generation {
        self.young_bytes = 0;
        mem::replace(&mut self.old, mem::take(&mut self.young))
    }
}

impl BlockCache {
    pub(crate) fn get(&self, id: BlockId) -> Option<Arc<PackedBlock>> {
        let cache = self.0.lock();
        if let Some(Some(block)) = cache.young.get(&id) {
            return Some(Arc::clone(block));
        }
        if let Some(Some(block)) = cache.old.get(&id).cloned() {
            drop(cache);
            self.insert(id, Arc::clone(&block));
            return Some(block);
        }
        let (_, block) = cache.probation.iter().find(|(other, _)| *other == id)?;
        Some(Arc::clone(block))
    }

    pub(crate) fn insert(&self, id: BlockId, block: Arc<PackedBlock>) {
        let mut cache = self.0.lock();
        let is_repeat = cache.old.remove(&id).is_some() || cache.young.contains_key(&id);
        if !is_repeat {
            if cache.probation.len() == PROBATION_BLOCKS_MAX {
                cache.probation.pop_front();
            }
            cache.probation.push_back((id, Arc::clone(&block)));
        }
        let admitted = is_repeat.then_some(block);
        cache.young_bytes += admitted.as_ref().map_or(MISS_BYTES, |block| block.memory_bytes());
        cache.young.insert(id, admitted);
        if cache.young_bytes >= GENERATION_BYTES {
            let _evicted = cache.rotate();
            drop(cache);
        }
    }

    /// Drops the blocks that have not been admitted, or not been used since the previous call.
    pub(crate) fn expire(&self) {
        let mut cache = self.0.lock();
        let _evicted = (cache.rotate(), mem::take(&mut cache.probation));
        drop(cache);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::block::{BLOCK_BYTES, BlockBuilder};

    /// Whether the cache has had the block with this number.
    fn read(cache: &BlockCache, number: usize) -> bool {
        let block = BlockBuilder::new(1)
            .push(&number.to_be_bytes(), &[0; BLOCK_BYTES])
            .unwrap();
        let id = block.summary().id;
        let is_hit = cache.get(id).is_some();
        if !is_hit {
            cache.insert(id, Arc::new(block.into()));
        }
        is_hit
    }

    #[test]
    fn a_scan_keeps_only_its_last_blocks_and_evicts_none_that_has_missed_twice() {
        let cache = BlockCache::default();
        for number in 0..100 {
            assert_eq!([read(&cache, number), read(&cache, number)], [false, true]);
        }
        let first_kept = 100 - PROBATION_BLOCKS_MAX;
        assert!((first_kept..100).all(|number| read(&cache, number)));
        assert!((0..first_kept).all(|number| !read(&cache, number)));
        let mut long_scan = 100..100 + 3 * GENERATION_BYTES / BLOCK_BYTES;
        assert!(long_scan.all(|number| !read(&cache, number)));
        assert!((0..first_kept).all(|number| read(&cache, number)));
    }

    #[test]
    fn unused_blocks_expire() {
        let (cache, used, unused) = (BlockCache::default(), 1, 2);
        for _ in 0..2 {
            cache.expire();
            assert!(!read(&cache, used) && !read(&cache, unused));
        }
        for _ in 0..2 {
            cache.expire();
            assert!(read(&cache, used));
        }
        assert!(!read(&cache, unused));
    }
}
