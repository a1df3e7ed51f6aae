//! Fault tests with real processes: kills, pauses, blocked and full disks, and network partitions.
//!
//! The tests are black-box: they observe a running cluster only through its command line, files and network protocols.
//! They open a node's store only after the node has stopped.

pub mod audit;
mod backlog;
pub mod catch_up;
pub mod cleanup;
pub mod clock;
pub mod crash;
mod deployment;
pub mod devices;
pub mod disk;
pub mod fallback;
pub mod figures;
pub mod files;
pub mod grey;
pub mod growth;
pub mod history;
pub mod invitations;
pub mod leader_kill;
pub mod ledger;
pub mod linearizable;
pub mod load;
pub mod logs;
pub mod member_search;
pub mod migration;
pub mod nodes;
pub mod operate;
pub mod phone;
pub mod planes;
pub mod pools;
mod preload;
pub mod proxy;
pub mod raid;
pub mod regions;
mod relay;
pub mod sdk;
pub mod sealed_history;
pub mod shard_loss;
pub mod shards;
mod single_node;
pub mod status;
mod storage;
pub mod system;
pub mod throttle;
pub mod trace;
mod up;
pub mod upgrade;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
pub use throng_harness::{cluster_file, ctl, process};

/// The timeout of waits that normally take seconds.
const PATIENCE: Duration = Duration::from_secs(90);

/// Removes the directory of a stopped system, or keeps it for inspection if its run has failed.
fn clean_up(dir: &Path, has_passed: bool) -> Result<()> {
    if has_passed {
        return std::fs::remove_dir_all(dir).with_context(|| format!("removing {}", dir.display()));
    }
    progress(format_args!("the nodes' data and logs are in {}", dir.display()));
    Ok(())
}

/// Prints a line of progress to stderr, and ignores write errors.
fn progress(text: std::fmt::Arguments<'_>) {
    use std::io::Write as _;
    let _ = writeln!(std::io::stderr(), "{text}");
}
