//! Storage metrics: the size of the store, free disk space, and the time of the last backup.

use std::path::Path;
use std::{fs, io};

use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Debug, Clone, Default)]
pub(in crate::node) struct StorageMetrics {
    store_bytes: Gauge,
    store_bytes_max: Gauge,
    disk_free: Gauge,
    disk_size: Gauge,
    last_backup: Gauge,
}

fn set(gauge: &Gauge, value: u64) {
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
    /// Sets the size at which the store is full.
    pub fn set_limit(&self, bytes: usize) {
        set(&self.store_bytes_max, bytes as u64);
    }

    /// Measures the store's directory and its file system. Blocks.
    pub fn observe_disk(&self, store: &Path) -> io::Result<()> {
        let disk = rustix::fs::statvfs(store)?;
        // Without the blocks that are reserved for root.
        set(&self.disk_free, disk.f_bavail.saturating_mul(disk.f_frsize));
        set(&self.disk_size, disk.f_blocks.saturating_mul(disk.f_frsize));
        set(&self.store_bytes, bytes_below(store)?);
        Ok(())
    }

    pub fn observe_backup(&self, completed_ms: u64) {
        set(&self.last_backup, completed_ms / 1_000);
    }

    pub fn register(&self, r: &mut Registry) {
        r.register(
            "throng_core_store_size_bytes",
            "Size of the store's files, including the WAL",
            self.store_bytes.clone(),
        );
        r.register(
            "throng_core_store_size_max_bytes",
            "Size at which the store is full, even if the disk is not",
            self.store_bytes_max.clone(),
        );
        r.register(
            "throng_core_disk_free_bytes",
            "Space available to this process on the store's file system",
            self.disk_free.clone(),
        );
        r.register(
            "throng_core_disk_size_bytes",
            "Size of the store's file system",
            self.disk_size.clone(),
        );
        r.register(
            "throng_core_last_backup_timestamp_seconds",
            "When the last backup of any node of the cluster was completed, in Unix seconds; 0 if none was recorded",
            self.last_backup.clone(),
        );
    }
}
