//! The counted costs of throng's writes, which depend little on the machine's speed.

use anyhow::Result;
use throng_harness::observe;

use crate::cluster::{Cluster, Pids};
use crate::fanout::machine;

/// The threads that write the WAL and LMDB.
const STORE_THREADS: [&str; 2] = ["throng-store", "throng-pages"];

#[derive(Debug, Clone, Copy, Default)]
pub struct Costs {
    /// The bytes that all core nodes have written.
    pub written_bytes: f64,
    /// The bytes that a node's store has written, on average.
    pub store_bytes: f64,
    /// The Raft entries that a node has applied, on average.
    pub entries: f64,
}

impl Costs {
    /// The totals since the start.
    pub async fn read(cluster: &Cluster, pids: &Pids) -> Result<Self> {
        let (mut costs, nodes) = (Self::default(), pids.cores.len() as f64);
        for pid in &pids.cores {
            costs.written_bytes += machine::written_bytes(*pid)? as f64;
            costs.store_bytes += machine::written_by_threads(*pid, &STORE_THREADS)? as f64 / nodes;
        }
        for metrics in observe::scrape(&cluster.cores).await? {
            for (_, index) in metrics.series("throng_core_applied_index") {
                costs.entries += index.parse::<f64>()? / nodes;
            }
        }
        Ok(costs)
    }

    pub fn per_message(self, before: Self, messages: f64) -> Self {
        Self {
            written_bytes: (self.written_bytes - before.written_bytes) / messages,
            store_bytes: (self.store_bytes - before.store_bytes) / messages,
            entries: (self.entries - before.entries) / messages,
        }
    }
}
