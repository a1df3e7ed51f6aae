//! `throng ctl compact`: shrinks the LMDB file of a stopped core node.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use throng_core::{OpenError, compact};
use throng_output::failure::{Exit, Failure};
use throng_output::output;

use crate::shards::show;
use crate::verify::stores;

/// The arguments of `throng ctl compact`.
#[derive(Debug, Clone, clap::Args)]
pub struct CompactArgs {
    /// The data directory of a stopped core node, or the directory of a stopped `throng up`
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Print one JSON object per store
    #[arg(long)]
    json: bool,
}

/// Compacts each store of a directory.
pub fn run(args: &CompactArgs) -> Result<Exit, Failure> {
    for store in stores(&args.dir)? {
        check_owner(&store)?;
        let compacted = compact(&store).map_err(|error| failure(&store, &error))?;
        let (before, after, store) = (compacted.bytes_before, compacted.bytes_after, store.display());
        if args.json {
            let store = store.to_string();
            output::print(serde_json::json!({"store": store, "bytes_before": before, "bytes_after": after}));
        } else {
            let [before, after] = [before, after].map(Some).map(show::size);
            output::print(format_args!(
                "{store}: compacted its LMDB file from {before} to {after}"
            ));
        }
    }
    Ok(Exit::Holds)
}

/// Refuses the store of another user, whose node could not read the new file.
fn check_owner(store: &Path) -> Result<(), Failure> {
    let owner = store.metadata().map_or(0, |dir| dir.uid());
    if owner == 0 || owner == rustix::process::geteuid().as_raw() {
        return Ok(());
    }
    Err(Failure::usage(
        "the store belongs to another user, so the node could not read the file that this command writes",
        store.display().to_string(),
        format!("run this as the node's user: sudo -u '#{owner}' throng ctl compact ..."),
    ))
}

fn failure(store: &Path, error: &OpenError) -> Failure {
    let next = match error {
        OpenError::NewerFormat { found, known, .. } => return Failure::newer_format(store, *found, *known),
        OpenError::Locked { .. } => "stop the node first, while `throng ctl status` shows that it may fail",
        OpenError::Damaged { .. } => {
            "start the node, which rebuilds a damaged store from its peers; without peers, restore a backup"
        }
        _ => {
            "fix the reported error and retry: the copy needs disk space for the store's live records. The node can start as it is"
        }
    };
    Failure::new("the store was not compacted", store.display().to_string(), next)
        .with_cause(error.to_string())
}
