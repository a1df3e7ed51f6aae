//! Log compaction: by count after each snapshot, and by size and age on request. Every purge respects the log holds, and all but those
//! by age spare the entries that a lagging member needs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use throng_raft_store::{LogSize, ShardTiming};
use tokio::time::{Instant, sleep};

use super::log_hold::LogHolds;
use super::log_retention::{Backlog, Replication};
use super::{Raft, ShardHandle};
use crate::limits::{
    BURST_END_DELAY, COMPACTION_SNAPSHOT_TIMEOUT, LOG_DRAIN_BYTES_PER_SECOND, LOG_HOLD_CHECK_INTERVAL,
    LOG_RETENTION_CHECK_INTERVAL,
};

/// Purges the entries that the last snapshot covers, down to `log_keep` and the limits by size and age, and reviews the log holds, until the group
/// stops. `log_keep` and `snapshot_every` count the messages of a batch, whereas openraft would count the batch as one entry.
pub(super) async fn purge_after_snapshots(
    raft: Raft,
    holds: Arc<LogHolds>,
    size: LogSize,
    timing: ShardTiming,
) {
    let mut snapshots = raft.watch_snapshot_progress();
    let mut backlog = Backlog::new(Instant::now());
    let mut purged = 0;
    let mut requested_after = None;
    // The applied index before a whole interval of waiting.
    let mut watched = None;
    let excess = |bytes| size.excess(bytes).unwrap_or(0);
    loop {
        let (replication, space, now) = (replication(&raft), size.store_space(), Instant::now());
        if holds.is_active() {
            holds.update_holds(&replication, space, |bytes| size.excess(bytes), now);
        }
        let limits = holds.limits(space);
        let covered = snapshots.get().map_or(0, |last| last.index);
        let batched = size.batched_commands(covered, replication.applied);
        // The purge after a burst of batches spares their copy from the WAL.
        let is_idle = watched.take() == Some(replication.applied);
        if batched > 0
            && (is_idle || replication.applied.saturating_sub(covered) + batched / 2 >= timing.snapshot_every)
            && requested_after.replace(covered) != Some(covered)
            && raft.trigger().snapshot().await.is_err()
        {
            return;
        }
        let mut target = covered
            .saturating_sub(timing.log_keep)
            .max(size.before_commands(covered, timing.log_keep))
            .max(excess(limits.normal).min(covered));
        let mut released = target;
        if let Some(limit) = limits.lagging {
            // Of a burst, `log_keep` would cover a fraction of a second, at the price of a copy from the WAL.
            target = target.max(size.last_burst(covered));
            released = target.min(replicated(&holds, &replication).max(excess(limit)));
        }
        let expired = holds.expired.load(Ordering::Relaxed).min(covered);
        let due = holds.allow_purge(released.max(expired));
        let through = backlog.floor(now).map_or(due, |bytes| due.min(excess(bytes)));
        backlog.set(size.bytes_after(through), now);
        if through > purged {
            purged = through;
            if raft.trigger().purge_log(through).await.is_err() {
                return;
            }
        }
        tokio::select! {
            biased;
            changed = snapshots.changed() => {
                if changed.is_err() {
                    return;
                }
            }
            () = holds.changed.notified() => {}
            () = size.grown_by_batches() => {}
            () = sleep(BURST_END_DELAY), if batched > 0 => watched = Some(replication.applied),
            () = sleep(LOG_HOLD_CHECK_INTERVAL), if holds.is_active() => {}
            () = sleep(LOG_RETENTION_CHECK_INTERVAL), if released < target || through < due => {}
        }
    }
}

fn replication(raft: &Raft) -> Replication {
    let metrics = raft.metrics();
    // The Raft group cannot publish metrics, and blocks, while this guard is held.
    let metrics = metrics.borrow_watched();
    let members = metrics.replication.iter().flatten();
    let matched = members.map(|(id, stored)| (*id, stored.as_ref().map(|last| last.index)));
    Replication {
        last_log: metrics.last_log_index.unwrap_or(0),
        applied: metrics.last_applied.map_or(0, |last| last.index),
        purged: metrics.purged.map_or(0, |last| last.index),
        is_term_purged: metrics
            .purged
            .is_some_and(|last| last.leader_id.term >= metrics.current_term),
        matched: matched.collect(),
    }
}

/// The replicated index: a leader's own, or else the last one that a leader has announced.
fn replicated(holds: &LogHolds, replication: &Replication) -> u64 {
    if let Some(index) = replication.replicated() {
        holds.replicated.store(index, Ordering::Relaxed);
    }
    holds.replicated.load(Ordering::Relaxed)
}

impl ShardHandle {
    /// Whether the log is held for a replica that is being refilled.
    pub fn holds_log(&self) -> bool {
        self.holds.is_active()
    }

    /// The index through which no member needs the log any more.
    pub fn replicated_index(&self) -> u64 {
        self.group()
            .map_or(0, |group| replicated(&self.holds, &replication(&group.raft)))
    }

    /// Records the [replicated index](Self::replicated_index) that a leader has announced.
    pub fn on_replicated(&self, index: u64) {
        self.holds.replicated.store(index, Ordering::Relaxed);
    }

    /// The size of the log's entries after an index.
    pub fn log_bytes_after(&self, index: u64) -> u64 {
        self.group().map_or(0, |group| group.log_size.bytes_after(index))
    }

    /// How long the purge of the whole log would take.
    pub fn log_drain_time(&self) -> Duration {
        Duration::from_secs(self.log_bytes_after(0) / LOG_DRAIN_BYTES_PER_SECOND)
    }

    /// Purges the applied log entries up to `expired` and those above the size limit, after a snapshot that covers them. A leader defers
    /// the purge of entries that it is replicating, and skips those that it holds.
    pub async fn compact_log(&self, expired: u64) -> Result<(), String> {
        let Ok(group) = self.group() else { return Ok(()) };
        let limit = self.holds.limits(group.log_size.store_space()).normal;
        let status = self.status();
        let through = expired
            .max(group.log_size.excess(limit).unwrap_or(0))
            .min(status.applied);
        if through <= status.purged {
            return Ok(());
        }
        let raft = &group.raft;
        let mut metrics = raft.metrics();
        let snapshot = async {
            let mut is_requested = false;
            loop {
                // The guard blocks the Raft group, so it must not be held across an await.
                let covered = metrics.borrow_watched().snapshot.map_or(0, |last| last.index);
                if covered >= through {
                    return Ok(());
                }
                if !std::mem::replace(&mut is_requested, true) {
                    raft.trigger()
                        .snapshot()
                        .await
                        .map_err(|error| error.to_string())?;
                }
                metrics
                    .changed()
                    .await
                    .map_err(|_| "its Raft group has stopped".to_owned())?;
            }
        };
        let snapshot: Result<Result<(), String>, _> =
            tokio::time::timeout(COMPACTION_SNAPSHOT_TIMEOUT, snapshot).await;
        snapshot.map_err(|_| "the snapshot was not built in time".to_owned())??;
        // The purge is left to `purge_after_snapshots`, which paces it.
        self.holds.expired.store(expired, Ordering::Relaxed);
        self.holds.changed.notify_one();
        Ok(())
    }
}
