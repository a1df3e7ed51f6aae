//! Samples the core nodes: Raft entries, records, disk and memory.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use throng_harness::observe::{Metrics, scrape};
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::fanout::machine;

/// Applied state is checkpointed to LMDB within this time.
const CHECKPOINT_TIME: Duration = Duration::from_secs(3);

/// The entries that the periodic tasks of an idle cluster may commit in [`CHECKPOINT_TIME`].
const IDLE_ENTRIES_MAX: u64 = 10;

/// The time in which outboxes must drain and followers catch up.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(600);
const SETTLE_POLL: Duration = Duration::from_millis(20);

/// The samples for the cost of a scrape. Background work adds to some, so the minimum counts.
const SCRAPE_SAMPLES: usize = 9;

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The core nodes of a cluster, each with a replica of every shard.
#[derive(Debug)]
pub struct Nodes<'a>(pub &'a Cluster);

/// The resources in use at one time.
#[derive(Debug)]
pub struct Usage {
    /// The Raft entries of all shards.
    pub entries: u64,
    /// Of the node that has the most.
    pub anonymous_bytes: u64,
    /// By node.
    disk_bytes: Vec<u64>,
}

impl Nodes<'_> {
    pub async fn usage(&self) -> Result<Usage> {
        let mut usage = Usage {
            entries: self.settled_entries().await?,
            anonymous_bytes: 0,
            disk_bytes: Vec::new(),
        };
        for node in &self.0.cores {
            usage.anonymous_bytes = usage.anonymous_bytes.max(machine::anonymous(&[node.pid()?])?);
            usage
                .disk_bytes
                .push(allocated_bytes(&self.0.dir().join(&node.id)).context("measuring a data directory")?);
        }
        Ok(usage)
    }

    /// The state records that all nodes read and write from the start of `operation` until every replica has applied it.
    ///
    /// Followers apply with the next Raft heartbeat. The scrapes that wait for it read records too, and are subtracted.
    /// The operation starts `delay` after the replicas have caught up with the previous one.
    pub async fn touched(&self, delay: Duration, operation: impl Future<Output = Result<()>>) -> Result<u64> {
        self.settle().await?;
        sleep(delay).await;
        let (mut before, mut per_scrape) = (self.records().await?, u64::MAX);
        for _ in 0..SCRAPE_SAMPLES {
            let now = self.records().await?;
            (before, per_scrape) = (now, per_scrape.min(now.saturating_sub(before)));
        }
        operation.await?;
        // An outbox commits its acknowledgement just after the reply. Until then, the replicas could appear settled.
        sleep(SETTLE_POLL).await;
        let (_, retries) = self.settle().await?;
        let touched = self.records().await?.checked_sub(before);
        let touched = touched.context("a core node has restarted")?;
        Ok(touched.saturating_sub(retries * per_scrape))
    }

    async fn records(&self) -> Result<u64> {
        let mut records = 0;
        for metrics in scrape(&self.0.cores).await? {
            records += metrics.count("throng_core_records_read_total")?;
            records += metrics.count("throng_core_records_written_total")?;
        }
        Ok(records)
    }

    /// Waits until the outboxes have drained and the state is checkpointed.
    pub async fn await_quiet(&self) -> Result<()> {
        let deadline = Instant::now() + SETTLE_TIME_MAX;
        loop {
            let before = self.settled_entries().await?;
            sleep(CHECKPOINT_TIME).await;
            if self.settled_entries().await? <= before + IDLE_ENTRIES_MAX {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "the cluster does not become idle");
        }
    }

    /// The Raft entries of all shards, once all nodes have applied the same.
    pub async fn settled_entries(&self) -> Result<u64> {
        Ok(self.settle().await?.0)
    }

    /// The same, with the number of scrapes that found a lagging replica.
    async fn settle(&self) -> Result<(u64, u64)> {
        let (deadline, mut retries) = (Instant::now() + SETTLE_TIME_MAX, 0);
        loop {
            let scrapes = scrape(&self.0.cores).await?;
            let mut indexes: Vec<_> = scrapes.iter().map(Metrics::applied_indexes).collect();
            indexes.dedup();
            if let [agreed] = indexes.as_slice() {
                return Ok((agreed.values().sum(), retries));
            }
            retries += 1;
            ensure!(Instant::now() < deadline, "the replicas do not catch up");
            sleep(SETTLE_POLL).await;
        }
    }
}

impl Usage {
    /// The largest growth of a node's data directory.
    pub fn disk_growth(&self, before: &Self) -> u64 {
        let pairs = self.disk_bytes.iter().zip(&before.disk_bytes);
        pairs
            .map(|(now, before)| now.saturating_sub(*before))
            .max()
            .unwrap_or(0)
    }
}

/// The allocated blocks of a file or a directory tree, as `du` counts them.
fn allocated_bytes(path: &Path) -> io::Result<u64> {
    let metadata = fs::symlink_metadata(path)?;
    let mut bytes = metadata.blocks() * BLOCK_BYTES;
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            match allocated_bytes(&entry?.path()) {
                // The node has removed a temporary file.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                found => bytes += found?,
            }
        }
    }
    Ok(bytes)
}
