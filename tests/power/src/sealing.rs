//! Drives the sealers of the workload, and reports their activity in the record.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use throng_protocol::ids::ShardId;
use throng_raft_store::store::Limit;
use throng_raft_store::{SealOptions, Sealer, StateReader, Store, Table};
use tokio::sync::Mutex;

use crate::mark::{Activity, Mark, Marks};
use crate::shards::{self, ENTRY_INTERVAL_MS};

/// The latest entries that stay unsealed, because the sealer's clock is behind them.
const YOUNG_ENTRIES: u64 = 10;

/// More steps than a sealer needs for any store of the workload.
const STEPS_MAX: usize = 1_000;

/// The prefixes of the block index and of staged blocks, after the shard and the generation.
const INDEX: [u8; 2] = [0xff, 1];
const STAGED: [u8; 2] = [0xff, 3];

/// Sizes at which a run has many blocks and segments.
fn options() -> SealOptions {
    SealOptions {
        // Any other age delays the first sweep by real time.
        seal_after: Duration::ZERO,
        purge_after: Duration::from_millis(10 * ENTRY_INTERVAL_MS),
        block_bytes: 768,
        segment_bytes: 2_048,
        ..SealOptions::default()
    }
}

/// Runs a new sealer until it has no work. Fails if it leaves a file that neither the index nor a snapshot transfer needs.
pub async fn settle(replica: &StateReader, store: &dyn Store) -> Result<()> {
    let mut sealer = replica.sealer();
    for _ in 0..STEPS_MAX {
        step(&mut sealer, replica, store).await?;
        let (status, shard) = (sealer.status(), replica.shard());
        if !status.is_busy {
            let files = store.segments().map_or(0, |files| files.list(shard).len() as u64);
            let is_clean = files == status.segments || !own_keys(store, shard, STAGED)?.is_empty();
            ensure!(
                is_clean,
                "the sealer leaves {files} files for {} segments",
                status.segments
            );
            return Ok(());
        }
    }
    bail!(
        "the sealer is still busy after {STEPS_MAX} steps: {:?}",
        sealer.status()
    )
}

async fn step(sealer: &mut Sealer, replica: &StateReader, store: &dyn Store) -> Result<()> {
    let options = options();
    let mut step = sealer.step(
        &options,
        shards::time_ms(replica.applied_index().saturating_sub(YOUNG_ENTRIES)),
    );
    // A step without a new segment would wait a second for its checkpoint.
    while tokio::time::timeout(Duration::from_millis(5), &mut step)
        .await
        .is_err()
    {
        store.hasten();
    }
    let errors = store.metrics().sealing.errors.load(Ordering::Relaxed);
    ensure!(
        errors == 0,
        "a step of the sealer has failed: {:?}",
        replica.stopped()
    );
    Ok(())
}

/// The recorded store.
#[derive(Debug, Clone)]
pub struct Maintenance {
    pub store: Arc<dyn Store>,
    pub marks: Marks,
    /// Held during a step, so that the store's counters show what that step did.
    pub turn: Arc<Mutex<()>>,
}

impl Maintenance {
    /// Runs one step, in which sealing counts as `activity`, and returns the sealer.
    pub async fn step(self, mut sealer: Sealer, replica: StateReader, activity: Activity) -> Result<Sealer> {
        let _turn = self.turn.lock().await;
        let counters = || {
            let all = &self.store.metrics().sealing;
            [&all.sealed_records, &all.changed_records, &all.segments_rewritten]
                .map(|count| count.load(Ordering::Relaxed))
        };
        let before = counters();
        self.marks.put(&Mark::Maintaining)?;
        step(&mut sealer, &replica, &*self.store).await?;
        let after = counters();
        self.marks.put(&Mark::Maintained {
            sealed: (after[..2] != before[..2]).then_some(activity),
            has_rewritten: after[2] != before[2],
        })?;
        Ok(sealer)
    }

    /// Records the last message in a shard's block index.
    pub fn mark_sealed(&self, shard: ShardId) -> Result<()> {
        let keys = own_keys(&*self.store, shard, INDEX)?;
        let lasts = keys.iter().filter_map(|key| shards::entry_seq(key));
        Ok(self.marks.put(&Mark::Sealed {
            shard: shard.0,
            seq: lasts.max().map_or(0, |seq| seq.0),
        })?)
    }
}

/// The keys of a shard's records that have a prefix, without it.
fn own_keys(store: &dyn Store, shard: ShardId, prefix: [u8; 2]) -> Result<Vec<Vec<u8>>> {
    let [from, to] = [shard.0, shard.0 + 1].map(u32::to_be_bytes);
    let records = store.scan(Table::State, &from, &to, Limit::records(usize::MAX))?;
    Ok(records
        .iter()
        .filter_map(|(key, _)| Some(key[8..].strip_prefix(&prefix)?.to_vec()))
        .collect())
}
