//! Deleting one shard's replica from a store that keeps serving the others.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use throng_protocol::ids::ShardId;
use throng_protocol::placement::{META_SHARD, Plane};

use super::NodeStore;
use crate::log::put_meta;
use crate::raft::health::Health;
use crate::raft::types::Applied;
use crate::state::ShardState;
use crate::store::keys::{self, Meta, STATE_PREFIX};
use crate::store::segments::SegmentId;
use crate::store::{Batch, Limit, Store, Table, submit_and_wait};

/// The metadata records of a Raft log.
const LOG_RECORDS: [Meta; 4] = [Meta::Vote, Meta::Committed, Meta::Purged, Meta::Member];

/// How often the deletion of segments checks whether their readers have ended.
const PIN_POLL_INTERVAL: Duration = Duration::from_secs(1);

impl NodeStore {
    /// Whether the store has any data of a shard.
    pub fn has_shard(&self, shard: ShardId) -> io::Result<bool> {
        for kind in LOG_RECORDS.into_iter().chain([Meta::Applied]) {
            if self.store.get(Table::Meta, &keys::meta(shard, kind))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Deletes the log and the state of a stopped replica. After a crash the replica is either complete or empty.
    pub async fn discard(&self, shard: ShardId, plane: Plane) -> io::Result<()> {
        self.flush_previous(shard).await;
        // The state may be too large to delete in one batch. The first batch only switches to an empty generation of state records.
        let empty = Applied {
            generation: self.unused_generation(shard)?,
            ..Applied::default()
        };
        let mut batch = Batch::new();
        for kind in LOG_RECORDS {
            batch.delete(Table::Meta, keys::meta(shard, kind));
        }
        batch.delete_range(Table::Log, keys::log(shard, 0), keys::log_end(shard));
        put_meta(&mut batch, shard, Meta::Applied, &empty);
        submit_and_wait(&*self.store, batch).await?;

        let store = Arc::clone(&self.store);
        let spool = self.spool.clone();
        let health = Arc::new(Health::new(self.corruption.clone()));
        let load = move || ShardState::load(shard, plane, store, health, spool);
        self.spool.run(load).await?.delete_stale_generations().await?;
        self.remove_segments(shard).await?;

        let mut batch = Batch::new();
        batch.delete(Table::Meta, keys::meta(shard, Meta::Applied));
        Ok(submit_and_wait(&*self.store, batch).await?)
    }

    /// Deletes a discarded shard's segments: now, or in the background while an earlier reader or backup may use them.
    async fn remove_segments(&self, shard: ShardId) -> io::Result<()> {
        let Some(segments) = self.store.segments() else {
            return Ok(());
        };
        let (numbers, epoch) = (segments.list(shard), segments.pins().advance());
        let is_released = numbers.is_empty() || segments.pins().is_released(epoch);
        let (store, spool) = (Arc::downgrade(&self.store), self.spool.clone());
        let is_pinned = move |store: Arc<dyn Store>| {
            store
                .segments()
                .is_some_and(|segments| !segments.pins().is_released(epoch))
        };
        let removal = async move {
            while !is_released && store.upgrade().is_some_and(is_pinned) {
                tokio::time::sleep(PIN_POLL_INTERVAL).await;
            }
            spool
                .run(move || {
                    store
                        .upgrade()
                        .map_or(Ok(()), |store| remove(&*store, shard, numbers))
                })
                .await
        };
        if is_released {
            return removal.await;
        }
        // After an error or a crash, the next start deletes them.
        tokio::spawn(removal);
        Ok(())
    }

    /// Deletes the segments of shards that the store no longer has. A store without the meta shard may have lost its data, and keeps all.
    pub(super) fn remove_orphans(&self, shards: impl Iterator<Item = ShardId>) -> io::Result<()> {
        for shard in shards {
            if let Some(segments) = self.store.segments()
                && self.has_shard(META_SHARD)?
                && !self.has_shard(shard)?
            {
                remove(&*self.store, shard, segments.list(shard))?;
            }
        }
        Ok(())
    }

    fn unused_generation(&self, shard: ShardId) -> io::Result<u32> {
        let (from, to) = (keys::generation(shard, 0), keys::state_end(shard));
        let last = self
            .store
            .scan_back(Table::State, &from, &to, Limit::records(1))?;
        let used = last
            .first()
            .and_then(|(key, _)| key.get(..STATE_PREFIX)?.last_chunk().copied());
        Ok(used.map_or(0, |used| u32::from_be_bytes(used).wrapping_add(1)))
    }
}

fn remove(store: &dyn Store, shard: ShardId, files: BTreeMap<u64, u64>) -> io::Result<()> {
    let Some(segments) = store.segments() else {
        return Ok(());
    };
    files
        .into_keys()
        .try_for_each(|number| segments.remove(SegmentId { shard, number }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::SimDisk;

    #[tokio::test(start_paused = true)]
    async fn a_discard_leaves_the_segments_to_earlier_readers_until_they_end() {
        let shard = ShardId(101);
        let node = NodeStore::in_memory(SimDisk::new(1).store());
        let segments = node.store.segments().unwrap();
        segments.create(shard, b"blocks").unwrap();
        let pin = segments.pin();
        node.discard(shard, Plane::Message).await.unwrap();
        let remaining = async || {
            for _ in 0..4 {
                tokio::time::advance(PIN_POLL_INTERVAL).await;
            }
            segments.list(shard).len()
        };
        assert_eq!(remaining().await, 1);
        drop(pin);
        assert_eq!(remaining().await, 0);
    }
}
