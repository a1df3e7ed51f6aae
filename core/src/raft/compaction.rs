//! Log compaction on request, in addition to openraft's own by number of entries.

use openraft::async_runtime::WatchReceiver as _;

use super::ShardHandle;
use crate::limits::COMPACTION_SNAPSHOT_TIMEOUT;

impl ShardHandle {
    /// The index through which the log must be purged to fit into about `limit` bytes; `None` if it fits.
    pub fn log_excess(&self, limit: u64) -> Option<u64> {
        self.group().ok()?.log_size.excess(limit)
    }

    /// Purges the applied log entries up to an index, after a snapshot that covers them. A leader defers the purge of entries that
    /// it is replicating.
    pub async fn compact_log(&self, through: u64) -> Result<(), String> {
        let status = self.status();
        let through = through.min(status.applied);
        if through <= status.purged {
            return Ok(());
        }
        let raft = &self.group()?.raft;
        let mut metrics = raft.metrics();
        let snapshot = async {
            let mut is_requested = false;
            loop {
                // The guard blocks the group while it lives.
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
        let purged = raft.trigger().purge_log(through).await;
        purged.map_err(|error| error.to_string())
    }
}
