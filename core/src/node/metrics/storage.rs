//! Storage metrics: the size of the store, free disk space, the disk's delay, and the time of the last backup.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use std::{fs, io};

use prometheus_client::metrics::gauge::Gauge;
use throng_raft_store::StoreSpace;
use throng_transport::metrics::metrics;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::shard::disk_monitor::DiskDelay;

/// How long a scrape waits for the disk before it reports the previous sizes. `throng ctl status` waits for twice as long.
const DISK_MEASURE_TIMEOUT: Duration = Duration::from_secs(1);

metrics! {
    #[derive(Debug, Clone, Default)]
    pub(in crate::node) struct StorageMetrics {
        /// Size of the store's files, including the WAL and the segments.
        store_bytes: Gauge = "store_size_bytes",
        /// Size of the store's LMDB file, including its free pages.
        map_used: Gauge = "store_map_used_bytes",
        /// Size of the LMDB file at which the store is full, even if the disk is not.
        store_bytes_max: Gauge = "store_size_max_bytes",
        /// Space available to this process on the store's file system.
        disk_free: Gauge = "disk_free_bytes",
        /// Size of the store's file system.
        disk_size: Gauge = "disk_size_bytes",
        /// Whether the disk hangs, so that this node counts as failed: 1 or 0.
        is_stalled: Gauge = "disk_stalled",
        /// Age of the oldest unfinished fsync or checkpoint; 0 if there is none.
        sync_age: Gauge<f64, AtomicU64> = "disk_sync_age_seconds",
        /// Latency of the most recent fsyncs.
        sync_latency: Gauge<f64, AtomicU64> = "disk_sync_latency_seconds",
        /// When the last backup of any node of the cluster was completed, in Unix seconds; 0 if none was recorded.
        last_backup: Gauge = "last_backup_timestamp_seconds",
        /// Held during a measurement, so that a hung disk blocks only one thread.
        measuring: Arc<Mutex<()>>,
    }
}

pub(super) fn set(gauge: &Gauge, value: u64) {
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
}

/// The length of all files below a directory. Files that are deleted meanwhile do not count.
fn bytes_below(dir: &Path) -> io::Result<u64> {
    let bytes = fs::read_dir(dir)?.flatten().filter_map(|entry| {
        let metadata = entry.metadata().ok()?;
        match metadata.is_dir() {
            true => bytes_below(&entry.path()).ok(),
            false => Some(metadata.len()),
        }
    });
    Ok(bytes.sum())
}

impl StorageMetrics {
    /// Sets the size of the LMDB file, and the size at which it is full.
    pub fn observe_space(&self, space: Option<StoreSpace>) {
        set(&self.map_used, space.map_or(0, |space| space.used));
        set(&self.store_bytes_max, space.map_or(0, |space| space.map));
    }

    /// Measures the store's directory and its file system, unless the disk hangs.
    pub async fn observe_disk(&self, store: PathBuf) {
        let metrics = self.clone();
        let measured = async {
            let permit = Arc::clone(&self.measuring).lock_owned().await;
            spawn_blocking(move || {
                let _permit = permit;
                metrics.measure(&store)
            })
            .await
        };
        if let Ok(Ok(Err(error))) = timeout(DISK_MEASURE_TIMEOUT, measured).await {
            tracing::debug!(%error, "cannot measure the store");
        }
    }

    fn measure(&self, store: &Path) -> io::Result<()> {
        let disk = rustix::fs::statvfs(store)?;
        // Without the blocks that are reserved for root.
        set(&self.disk_free, disk.f_bavail.saturating_mul(disk.f_frsize));
        set(&self.disk_size, disk.f_blocks.saturating_mul(disk.f_frsize));
        set(&self.store_bytes, bytes_below(store)?);
        Ok(())
    }

    pub fn observe_delay(&self, delay: DiskDelay) {
        self.is_stalled.set(delay.is_stalled.into());
        self.sync_age.set(delay.running.as_secs_f64());
        self.sync_latency.set(delay.recent.as_secs_f64());
    }

    pub fn observe_backup(&self, completed_ms: u64) {
        set(&self.last_backup, completed_ms / 1_000);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_scrape_neither_waits_for_a_hung_measurement_nor_starts_another() {
        let metrics = StorageMetrics::default();
        let _hung = metrics.measuring.lock().await;
        metrics.observe_disk(std::env::temp_dir()).await;
        assert_eq!(metrics.disk_size.get(), 0);
    }
}
