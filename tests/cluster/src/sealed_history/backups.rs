//! A full backup into a repository, an incremental one after some changes, and its restore.

use std::fs;
use std::io::BufRead as _;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use hyper::Method;
use serde_json::Value;

use super::Run;
use crate::process::succeed;
use crate::storage;

/// The texts of the messages that are deleted between the backups, and of others that prove that a search finds text.
pub const DELETED: &str = "~DELETED~";
pub const RETAINED: &str = "~RETAINED~";

const INCREMENT_MAX: f64 = 0.1;
const MESSAGE_SHARD: u64 = 101;
const ZSTD_MAGIC: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];

impl Run {
    /// Adds a backup to the repository, and returns the bytes that it has transferred.
    pub(super) async fn backup(&mut self, name: &str) -> Result<f64> {
        let (repository, began) = (self.repository().display().to_string(), Instant::now());
        let report = self
            .ctl
            .json(&["backup", "--incremental", &repository, "--json"])
            .await?;
        self.report.note_seconds(&format!("{name}_s"), began);
        for field in ["bytes", "transferred_bytes", "written_bytes"] {
            let bytes = report[field]
                .as_u64()
                .with_context(|| format!("no {field} in {report}"))?;
            self.report.note(&format!("{name}_{field}"), bytes);
        }
        Ok(self.report.figure(&format!("{name}_transferred_bytes")))
    }

    pub(super) async fn increment(&mut self) -> Result<()> {
        let messages = self.backlog.messages() * 101 / 100;
        while self.backlog.advance(&self.api, messages).await? {}
        self.node.settle().await?;
        for marked in self.backlog.marked.iter().filter(|marked| marked.text == DELETED) {
            let path = format!("{}/messages/1-{}", self.backlog.path(marked.channel), marked.seq);
            self.api.call(Method::DELETE, &path, Value::Null).await?;
        }
        // At once, while the deleted text is still in the node's segments.
        let share = self.backup("increment").await? / self.report.figure("backup_transferred_bytes");
        self.report
            .note_ratio("increment_transferred", share, 0.0..=INCREMENT_MAX);
        let share =
            self.report.figure("increment_written_bytes") / self.report.figure("backup_written_bytes");
        self.report
            .note_ratio("increment_written", share, 0.0..=INCREMENT_MAX);
        Ok(())
    }

    /// Prunes the full backup, and starts the node on a copy of the incremental one.
    pub(super) async fn restore(&mut self) -> Result<()> {
        let (repository, restored) = (self.repository(), self.dir.join("backups/restored"));
        let ctl = |verbs: &[&str]| {
            let mut command = std::process::Command::new(self.ctl.binary.path());
            command.arg("ctl").args(verbs).arg(&repository);
            command
        };
        let expected = self.digest().await?;
        succeed(ctl(&["backups", "prune"]).args(["--keep", "1"]))?;
        fs::create_dir_all(&restored)?;
        let began = Instant::now();
        succeed(ctl(&["fetch"]).arg(restored.join("store")))?;
        self.report.note_seconds("fetch_s", began);
        for dir in [&repository, &restored] {
            let ([deleted, retained], dir) = (count_markers(dir)?, dir.display());
            ensure!(deleted == 0, "{dir} has the text of {deleted} deleted messages");
            ensure!(
                retained >= self.backlog.channels,
                "{dir} has only {retained} of the retained texts"
            );
        }

        self.node.stop(true)?;
        let original = std::mem::replace(&mut self.node.data, restored);
        self.start().await?;
        let digest = self.digest().await?;
        ensure!(digest == expected, "the digest is {digest} instead of {expected}");
        self.report.note("restored_digest", digest);
        self.node.stop(false)?;
        self.node.data = original;
        self.start().await
    }

    pub(super) fn remove_backups(&self) -> Result<()> {
        let dir = self.dir.join("backups");
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        Ok(fs::create_dir(dir)?)
    }

    fn repository(&self) -> PathBuf {
        self.dir.join("backups/repository")
    }

    async fn digest(&self) -> Result<Value> {
        let report = self.ctl.json(&["verify", "--live", "--json"]).await?;
        let mut shards = report["shards"].as_array().into_iter().flatten();
        let shard = shards.find(|shard| shard["shard"] == MESSAGE_SHARD);
        let digest = shard.and_then(|shard| shard["replicas"][0]["digest"].as_str());
        Ok(digest.with_context(|| format!("no digest in {report}"))?.into())
    }
}

/// Counts [`DELETED`] and [`RETAINED`] in the files below a directory, and in every zstd frame within them.
fn count_markers(dir: &Path) -> Result<[u64; 2]> {
    let mut counts = [0; 2];
    let mut count = |bytes: &[u8]| {
        for (count, marker) in counts.iter_mut().zip([DELETED, RETAINED]) {
            *count += suffixes(bytes, marker.as_bytes()).len() as u64;
        }
    };
    for path in storage::files(dir) {
        let bytes = fs::read(path)?;
        count(&bytes);
        for suffix in suffixes(&bytes, ZSTD_MAGIC) {
            // The magic number also occurs by chance.
            if let Ok(length) = zstd::zstd_safe::find_frame_compressed_size(suffix) {
                count(&zstd::decode_all(&suffix[..length]).unwrap_or_default());
            }
        }
    }
    Ok(counts)
}

/// The suffixes of `bytes` that begin with `prefix`.
fn suffixes<'a>(bytes: &'a [u8], prefix: &[u8]) -> Vec<&'a [u8]> {
    let (mut rest, mut found) = (bytes, Vec::new());
    while rest.skip_until(prefix[0]).is_ok_and(|skipped| skipped > 0) {
        let suffix = &bytes[bytes.len() - rest.len() - 1..];
        found.extend(suffix.starts_with(prefix).then_some(suffix));
    }
    found
}
