//! The placement of a system's shards, from `throng ctl shards`.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::process::Binary;
use crate::system::blocking;

/// One shard of the map.
#[derive(Debug, Clone, Deserialize)]
pub struct Shard {
    /// Its id.
    pub shard: u32,
    /// The nodes that the map names.
    pub nodes: Vec<usize>,
    /// Its leader, if it has one.
    pub leader: Option<usize>,
}

/// Runs a subcommand of `throng ctl shards` to its end, and returns the shards afterwards.
pub fn run(binary: &Binary, cluster: &Path, args: &[&str]) -> Result<Vec<Shard>> {
    #[derive(Deserialize)]
    struct Report {
        shards: Vec<Shard>,
    }
    let cluster = cluster.display().to_string();
    let all = [&["ctl", "shards"], args, &["--json", "--cluster", &cluster]].concat();
    let output = blocking(|| binary.run(all))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "`throng ctl shards {}`: {stderr}",
        args.join(" ")
    );
    let report: Report = serde_json::from_slice(&output.stdout).context("parsing the shards")?;
    Ok(report.shards)
}
