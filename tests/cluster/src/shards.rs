//! The placement of a system's shards, from `throng ctl shards`.

use std::path::Path;

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::ctl::Ctl;
use crate::process::Binary;

/// One shard of the map.
#[derive(Debug, Clone, Deserialize)]
pub struct Shard {
    pub shard: u32,
    /// The nodes that the map names.
    pub nodes: Vec<usize>,
    /// The actual voters; none without a leader.
    pub voters: Vec<usize>,
    /// Its leader, if it has one.
    pub leader: Option<usize>,
}

/// Runs a subcommand of `throng ctl shards` to completion, and returns the resulting shards.
pub fn run(binary: &Binary, cluster: &Path, args: &[&str]) -> Result<Vec<Shard>> {
    #[derive(Deserialize)]
    struct Report {
        shards: Vec<Shard>,
    }
    let json = Ctl::new(binary, cluster).tool(&[&["ctl", "shards"], args, &["--json"]].concat())?;
    let report: Report = serde_json::from_str(&json).context("parsing the shards")?;
    Ok(report.shards)
}
