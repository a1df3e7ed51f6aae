//! Fault tests with real processes: kills, pauses, blocked and full disks, and network partitions.
//!
//! The tests are black-box: they observe a running cluster only through its command line, files and network protocols.
//! They open a node's store only after the node has stopped.
//!
//! A scenario that only the binary runs is a module of `main.rs`: a library's metadata would hold all of its async code.

pub mod audit;
pub mod cleanup;
pub mod clock;
pub mod crash;
pub mod deployment;
pub mod disk;
pub mod fallback;
pub mod figures;
pub mod files;
pub mod history;
pub mod invitations;
pub mod leader_kill;
pub mod ledger;
pub mod linearizable;
pub mod load;
pub mod logs;
pub mod member_search;
pub mod nodes;
pub mod operate;
pub mod phone;
pub mod pools;
pub mod preload;
pub mod proxy;
pub mod regions;
pub mod relay;
pub mod sdk;
pub mod shard_loss;
pub mod shards;
pub mod single_node;
pub mod status;
pub mod storage;
pub mod system;
pub mod throttle;
pub mod trace;
mod up;
pub mod upgrade;

// Modules of the binary that have unit tests. Running those here spares a second test executable.
#[cfg(test)]
pub mod devices;
#[cfg(test)]
pub mod planes;
#[cfg(test)]
pub mod raid;
#[cfg(test)]
pub mod upgrades;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
pub use throng_harness::{cluster_file, ctl, process};

/// The timeout of waits that normally take seconds.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// Removes the directory of a stopped system, or keeps it for inspection if its run has failed.
pub fn clean_up(dir: &Path, has_passed: bool) -> Result<()> {
    if has_passed {
        return std::fs::remove_dir_all(dir).with_context(|| format!("removing {}", dir.display()));
    }
    progress(format_args!("the nodes' data and logs are in {}", dir.display()));
    Ok(())
}

/// Prints a line of progress to stderr, and ignores write errors.
pub fn progress(text: std::fmt::Arguments<'_>) {
    use std::io::Write as _;
    let _ = writeln!(std::io::stderr(), "{text}");
}
