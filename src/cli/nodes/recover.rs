//! `throng ctl recover`: disaster recovery. After the loss of a quorum, it makes a single-node cluster from a surviving store or from
//! a backup.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use throng_core::{LeftOver, PeerReport, STORE_FOLDER, left_over, recover};
use throng_protocol::ids::NodeId;
use throng_protocol::placement::NodeInfo;

use super::data_folder::{self, Owner};
use super::others::Others;
use super::{NodeArgs, Ports, core_failure, own};
use crate::cli::config::CoreFile;
use crate::cli::ctl::{Counts, whole_store};
use crate::cli::failure::{Exit, Failure};
use crate::cli::{tell, when};

/// The name of the store during a recovery, so that a node does not start from an incomplete one.
const HALF: &str = "store.recovering";

/// The name of a backup while it is copied into the data directory.
const COPYING: &str = "store.copying";

/// The arguments of `throng ctl recover`.
#[derive(Debug, Clone, clap::Args)]
pub struct RecoverArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// Restore this backup, made by `throng ctl backup`; the node must have no store
    #[arg(long, value_name = "DIR")]
    copy: Option<PathBuf>,
    /// Only report the data that exists and what may be missing
    #[arg(long)]
    dry_run: bool,
    /// Confirm that the other core nodes will never start again with their old data
    #[arg(long)]
    others_are_lost: bool,
}

/// Refuses to start a node on a data directory in which a recovery was interrupted.
pub fn refuse_half(data: &Path) -> Result<(), Failure> {
    let half = data.join(HALF);
    match half.exists() {
        false => Ok(()),
        true => Err(Failure::usage(
            "a recovery of this core node was interrupted",
            half.display().to_string(),
            "run `throng ctl recover` again to resume it",
        )),
    }
}

/// Makes a cluster of one node.
pub async fn run(args: RecoverArgs) -> Result<Exit, Failure> {
    let file = args.node.core_file()?;
    let me = own(&file)?.clone();
    let ports = Ports::of_core(&me).await?;
    let data = file.folder();
    if !args.dry_run {
        refuse_foreign(&data)?;
    }
    Owner::of(&file).check(&data)?;
    let (store, half) = (data.join(STORE_FOLDER), data.join(HALF));
    let found = match &args.copy {
        Some(_) if store.exists() || half.exists() => {
            return Err(Failure::usage(
                "this core node has data, which the backup would replace",
                data.display().to_string(),
                "first move away the directories whose names begin with `store`, or omit --copy to recover from the existing data",
            ));
        }
        Some(copy) => copy,
        None if half.exists() => &half,
        None => &store,
    };
    // If others go on, nothing is to be recovered, whatever is here.
    let others: BTreeMap<u64, String> = file.nodes.iter().map(|node| (node.id, node.address())).collect();
    let mut silent = silent_ones(&file, &others).await?;
    let left = tell_what_is_left(found, &ports)?;
    let known = left.nodes.iter().map(|node| (node.id.0, node.address.clone()));
    let unnamed = known.filter(|(id, _)| !others.contains_key(id));
    silent.extend(silent_ones(&file, &unnamed.collect()).await?);
    if args.dry_run {
        tell::say("nothing was changed");
        return Ok(Exit::Holds);
    }
    if !silent.is_empty() && !args.others_are_lost {
        return Err(Failure::usage(
            format!(
                "no answer from {}: if they are running elsewhere, or start with their data later, there will be two clusters (split brain)",
                silent.join(", ")
            ),
            "the command line",
            "make sure that this cannot happen, and pass --others-are-lost",
        ));
    }
    let failed = |error: std::io::Error| Failure::io("preparing the recovery", &data, &error);
    match &args.copy {
        Some(copy) => take(copy, &data).map_err(failed)?,
        None if half.exists() => {}
        None => fs::rename(&store, &half).map_err(failed)?,
    }
    let node = NodeInfo {
        id: NodeId(file.id),
        address: me.address(),
    };
    let map = recover(&half, node).await;
    map.map_err(|error| core_failure(&error, &ports))?;
    fs::rename(&half, &store).map_err(failed)?;
    Owner::of(&file).claim(&data)?;
    tell::say(format!(
        "core-{} is now a single-node cluster. Next:\n  1. start it\n  2. start the others on empty data directories, never on their old ones, and \
         add each with `throng ctl node add`",
        file.id
    ));
    Ok(Exit::Holds)
}

/// Refuses to write into another user's data directory: the node could not read the files.
fn refuse_foreign(data: &Path) -> Result<(), Failure> {
    // What the node itself has written last says who it runs as.
    let places = [data.join(STORE_FOLDER), data.join(data_folder::NOTE)];
    let places = places.iter().map(PathBuf::as_path).chain(data.ancestors());
    let owner = places.into_iter().find_map(|place| fs::metadata(place).ok());
    let owner = owner.map_or(0, |folder| folder.uid());
    if owner == 0 || owner == rustix::process::geteuid().as_raw() {
        return Ok(());
    }
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let mut users = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
    let name = users.find(|user| user.get(2) == Some(&owner.to_string().as_str()));
    let name = name.and_then(|user| user.first().map(ToString::to_string));
    Err(Failure::usage(
        "the data directory belongs to another user, so the node could not read the files that this command writes",
        data.display().to_string(),
        format!(
            "run this as that user, who must be able to read the backup: {} throng ctl recover ...",
            name.map_or_else(
                || format!("setpriv --reuid {owner} --clear-groups"),
                |name| format!("runuser -u {name} --")
            )
        ),
    ))
}

/// Prints the contents of a store, and which data may be missing.
fn tell_what_is_left(found: &Path, ports: &Ports) -> Result<LeftOver, Failure> {
    let holds = whole_store(found)?;
    let left = left_over(found).map_err(|error| core_failure(&error, ports))?;
    let nodes: Vec<String> = left
        .nodes
        .iter()
        .map(|node| format!("core-{}", node.id))
        .collect();
    tell::say(format!(
        "{} has data of a cluster with the nodes {}: {}",
        found.display(),
        nodes.join(", "),
        Counts(&holds)
    ));
    if left.newest_ms > 0 {
        tell::say(format!(
            "the newest message is from {}; data that only other nodes had is lost, even if it is older",
            when::moment(left.newest_ms)
        ));
    }
    if left.untold > 0 {
        tell::say(format!(
            "{} changes of permissions, private channels or mentions have not reached all shards: review the private channels \
             afterwards",
            left.untold
        ));
    }
    Ok(left)
}

/// The unreachable ones among the other `nodes`. Fails if one is running and has data.
async fn silent_ones(file: &CoreFile, nodes: &BTreeMap<u64, String>) -> Result<Vec<String>, Failure> {
    let (mut silent, others) = (Vec::new(), Others::of(file)?);
    for (&id, address) in nodes.iter().filter(|(id, _)| **id != file.id) {
        match others.look(NodeId(id), address).await {
            PeerReport::Groups(groups) if !groups.holds => {}
            PeerReport::Unreachable => silent.push(format!("core-{id}")),
            // One that answers has data most likely.
            _ => {
                return Err(Failure::usage(
                    format!(
                        "core-{id} is running and has data: a recovery would create a second cluster (split brain)"
                    ),
                    address.clone(),
                    "start this node normally, because a majority needs no recovery; or first stop that node permanently",
                ));
            }
        }
    }
    Ok(silent)
}

/// Copies a backup into the data directory.
fn take(copy: &Path, data: &Path) -> std::io::Result<()> {
    let copying = data.join(COPYING);
    if copying.exists() {
        fs::remove_dir_all(&copying)?;
    }
    copy_folder(copy, &copying)?;
    fs::rename(&copying, data.join(HALF))
}

fn copy_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy_folder(&entry.path(), &to)?,
            false => drop(fs::copy(entry.path(), to)?),
        }
    }
    Ok(())
}
