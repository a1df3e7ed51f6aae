//! Deleting one shard's replica from a store that keeps serving the others.

use std::io;
use std::sync::Arc;

use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;

use super::NodeStore;
use crate::log::put_meta;
use crate::raft::health::Health;
use crate::raft::types::Applied;
use crate::state::ShardState;
use crate::store::keys::{self, Meta, STATE_PREFIX};
use crate::store::segments::SegmentId;
use crate::store::{Batch, Limit, Table, submit_and_wait};

/// The metadata records of a Raft log.
const LOG_RECORDS: [Meta; 4] = [Meta::Vote, Meta::Committed, Meta::Purged, Meta::Member];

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
        // A reader that is left fails. Until the last batch the shard counts as present, so a crash does not leak the files.
        let store = Arc::clone(&self.store);
        let remove = move || {
            let Some(segments) = store.segments() else {
                return Ok(());
            };
            let mut numbers = segments.list(shard).into_keys();
            numbers.try_for_each(|number| segments.remove(SegmentId { shard, number }))
        };
        self.spool.run(remove).await?;

        let mut batch = Batch::new();
        batch.delete(Table::Meta, keys::meta(shard, Meta::Applied));
        Ok(submit_and_wait(&*self.store, batch).await?)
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
