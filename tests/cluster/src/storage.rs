//! Observes a core node's storage from outside: its files, its reads from the disk, and its background work.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use hyper::Method;
use serde_json::Value;
use throng_harness::api::Api;
use throng_harness::observe::{self, Metrics};
use throng_harness::poll;

/// The timeout of work that grows with the history.
pub const LONG_PATIENCE: Duration = Duration::from_secs(1_800);
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// For this long an idle sealer may overlook new work.
const QUIET: Duration = Duration::from_secs(4);

pub const SEALED_RECORDS: &str = "throng_core_sealed_records_total";
pub const SEGMENT_BYTES: &str = "throng_core_segment_bytes";

/// All files below a directory. A running node may delete any of them at any time.
pub fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    paths
        .flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] })
        .collect()
}

/// The space that the files below a directory occupy.
pub fn disk_bytes(dir: &Path) -> u64 {
    files(dir)
        .iter()
        .flat_map(fs::metadata)
        .map(|file| file.blocks() * 512)
        .sum()
}

/// Drops the files below a directory from the page cache, except for the pages that a process has mapped.
pub fn evict(dir: &Path) -> Result<()> {
    for file in files(dir).iter().flat_map(File::open) {
        file.sync_data()?;
        #[cfg(target_os = "linux")]
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
    }
    Ok(())
}

/// The bytes that a process and its finished children have read from the disk.
pub fn read_bytes(pid: u32) -> Result<u64> {
    let io = fs::read_to_string(format!("/proc/{pid}/io"))?;
    let bytes = io.lines().find_map(|line| line.strip_prefix("read_bytes: "));
    Ok(bytes.context("the kernel does not count reads")?.parse()?)
}

pub async fn metrics(address: &str) -> Result<Metrics> {
    Ok(Metrics(observe::get(address, "/metrics").await?.1))
}

/// Waits until the core nodes with these `observe` addresses have segments, and nothing left to seal or rewrite.
pub async fn settle(addresses: &[String]) -> Result<()> {
    let (mut last, mut since) = (Vec::new(), Instant::now());
    let mut is_quiet = async || {
        let mut now = Vec::new();
        for address in addresses {
            let metrics = metrics(address).await?;
            let counts = [SEGMENT_BYTES, SEALED_RECORDS, "throng_core_sealing_shards"];
            let [bytes, records, shards] = counts.map(|name| metrics.count(name));
            now.push((bytes?, records?, shards?));
        }
        if now != last || now.iter().any(|(.., shards)| *shards > 0) {
            (last, since) = (now, Instant::now());
        }
        anyhow::Ok(since.elapsed() >= QUIET)
    };
    until("sealing", &mut is_quiet).await?;
    ensure!(
        last.iter().all(|(bytes, ..)| *bytes > 0),
        "a node has sealed nothing"
    );
    Ok(())
}

/// Waits until the deletion or erasure with this status path is done.
pub async fn until_done(api: &Api, path: &str) -> Result<()> {
    let is_done = async || {
        let status: Value = serde_json::from_str(&api.request(Method::GET, path, Value::Null).await?)?;
        Ok(status["done"] == true)
    };
    until(path, is_done).await
}

/// Polls a condition. An error ends the wait at once, since it means that a node has failed.
pub async fn until(work: &str, mut is_done: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let attempt = async || {
        let outcome = is_done().await;
        ensure!(!matches!(outcome, Ok(false)), "{work} does not finish");
        Ok(outcome)
    };
    poll(LONG_PATIENCE, POLL_INTERVAL, attempt).await?.map(drop)
}
