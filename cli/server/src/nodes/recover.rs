//! `throng ctl recover`: disaster recovery. After the loss of a quorum, it makes a single-node cluster from a surviving store or from
//! a backup. `split` restores a backup on several nodes instead, and `shards` recovers single shards of a running cluster.

mod shards;
mod split;

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use futures_util::future::{LocalBoxFuture, join_all};
use tempfile::TempDir;
use throng_admin::datetime;
use throng_core::{
    BackupDir, ClockError, Merge, PeerReport, RecoverOptions, RecoverySummary, SEGMENTS_DIR, STORE_DIR,
    ShardGaps, missing_wal, preview_recovery, recover_with,
};
use throng_output::collect::CollectTree as _;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::ids::NodeId;
use throng_protocol::placement::{NodeInfo, Plane};

use super::data_dir::{self, Owner};
use super::peers::PeerClient;
use super::{NodeArgs, Ports, core_failure, local_node};
use crate::config::CoreFile;
use crate::rollback;
use crate::store_check::{Counts, describe, intact_store, shard_list, warn_without_quorum};

/// The name of the store during a recovery, so that a node does not start from an incomplete one.
const RECOVERING: &str = "store.recovering";

/// The name of a backup while it is copied into the data directory.
const PARTIAL_COPY: &str = "store.copying";

/// The name under which the node's own store is kept after it was merged with others.
const MERGED: &str = "store.before-recovery";

/// Marks an unfinished store that came from a backup, so that it may be replaced by a new copy.
const RESTORED: &str = "RESTORED";

/// Lock files and temporary files of a store, which are not copied.
const TRANSIENT: [&str; 3] = ["LOCK", "lock.mdb", "spool"];

/// A recovery of the whole cluster can take every plane back.
const PLANES: [Plane; 4] = [Plane::Meta, Plane::Management, Plane::Message, Plane::Session];

/// The arguments of `throng ctl recover`.
#[derive(Debug, Clone, clap::Args)]
#[command(mut_arg("config", |config| config.required(false).required_unless_present_any(shards::FLAGS)))]
pub struct RecoverArgs {
    #[command(flatten)]
    node: Option<NodeArgs>,
    /// Restore this backup, made by `throng ctl backup`; the node must have no store
    #[arg(long, value_name = "DIR")]
    copy: Option<PathBuf>,
    /// Divide the shards of --copy among all core nodes of the configuration, and write their data directories to DIR/core-ID
    #[arg(long, value_name = "DIR", requires = "copy")]
    split: Option<PathBuf>,
    /// Take the shards that --copy or this node's store lacks, or has an older state of, from this backup or store; may be repeated;
    /// staged in TMPDIR
    #[arg(long, value_name = "DIR")]
    fill_from: Vec<PathBuf>,
    /// Start the shards of which no data is left as empty ones; their contents are lost
    #[arg(long)]
    allow_empty_shards: bool,
    /// Only report the data that exists and what may be missing
    #[arg(long)]
    dry_run: bool,
    /// Confirm that the other core nodes will never start again with their old data
    #[arg(long)]
    others_are_lost: bool,
    /// Give the result a new cluster id, to clone a backup into another environment such as staging
    #[arg(long)]
    new_cluster: bool,
    /// Accept this machine's clock although it is behind the data, or more than 5 years ahead of it
    #[arg(long)]
    trust_clock: bool,
    /// Print the result as one JSON object; without --shard, the report goes to stderr
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    shards: Option<shards::ShardArgs>,
}

impl RecoverArgs {
    /// Prints a line of the report.
    fn print(&self, line: String) {
        if self.json {
            output::note(line)
        } else {
            output::print(line)
        }
    }

    fn print_consequences(&self, gaps: &ShardGaps) {
        for dangling in &gaps.dangling {
            self.print(format!("the recovery reconciles {}", describe(dangling)));
        }
        self.print(rollback::warning(&rollback::kinds(&PLANES)));
    }

    /// Ends the command with its last line, and with its JSON.
    fn finish(&self, line: String) -> Exit {
        self.print(line);
        if self.json {
            output::print(serde_json::json!({"dry_run": self.dry_run, "undone": rollback::kinds(&PLANES)}));
        }
        Exit::Holds
    }

    fn options(&self) -> RecoverOptions {
        let mut options = RecoverOptions::default();
        (options.new_cluster, options.trust_clock) = (self.new_cluster, self.trust_clock);
        options.allow_empty_shards = self.allow_empty_shards;
        options
    }
}

/// Refuses to start a node on a data directory in which a recovery was interrupted.
pub(crate) fn refuse_interrupted_recovery(data: &Path) -> Result<(), Failure> {
    let staging = data.join(RECOVERING);
    let copying = data.join(PARTIAL_COPY);
    let (location, next) = match (
        staging.exists(),
        copying.exists() && !data.join(STORE_DIR).exists(),
    ) {
        (true, _) => (staging, "run `throng ctl recover` again to resume it"),
        (false, true) => (
            copying,
            "run `throng ctl recover --copy` again, or remove that directory to start without data",
        ),
        (false, false) => return Ok(()),
    };
    Err(Failure::usage(
        "a recovery of this core node was interrupted",
        location.display().to_string(),
        next,
    ))
}

/// Recovers shards or a single-node cluster, or with `--dry-run` only reports the available data.
pub fn run(mut args: RecoverArgs) -> LocalBoxFuture<'static, Result<Exit, Failure>> {
    match (args.shards.take(), args.node.take()) {
        (Some(shards), _) => Box::pin(async move { shards::run(&shards, args.dry_run, args.json).await }),
        (None, node) => {
            let node = node.expect("invariant: --config is required without --shard");
            Box::pin(run_recovery(args, node))
        }
    }
}

async fn run_recovery(args: RecoverArgs, node: NodeArgs) -> Result<Exit, Failure> {
    let file = node.core_file()?;
    local_node(&file)?;
    // A recovery listens on no port, so it also runs where the name of the stopped node does not resolve.
    let ports = Ports::NONE;
    let data = file.data_dir();
    let source_dir = if let Some((dir, backup)) = args.split.as_ref().zip(args.copy.as_ref()) {
        split::check_target(&args, &file, dir)?;
        backup.clone()
    } else {
        if !args.dry_run {
            refuse_foreign(&data)?;
        }
        Owner::from_config(&file).check(&data)?;
        source(&args, &data)?
    };
    // With --split the command may run on any machine, so the node of --id is queried like the others.
    let local = args.split.is_none().then_some(file.id);
    // Until the recovery is confirmed nothing is written, not even a certificate.
    let client = if args.others_are_lost && !args.dry_run {
        super::new_ca::check_recovery(&file).await?;
        Some(PeerClient::new(&file)?)
    } else {
        PeerClient::read_only(&file)?
    };
    // If another node still runs with data, refuse the recovery regardless of the local data.
    let others: BTreeMap<u64, String> = file
        .nodes
        .iter()
        .map(|node| (node.id, node.address()))
        .collect_tree();
    let mut unreachable = unreachable_nodes(local, client.as_ref(), &others).await?;
    let merged = merge_sources(&args, &source_dir)?;
    let sources = std::iter::once(&source_dir).chain(&args.fill_from);
    let names: Vec<String> = sources.map(|dir| dir.display().to_string()).collect();
    let source_dir = merged.as_ref().map_or(&*source_dir, TempDir::path);
    let (contents, gaps) = report_remaining_data(source_dir, &names.join(" merged with "), &args, &ports)?;
    check_shards(&args, NodeId(file.id), &gaps)?;
    // A clone has another cluster id, so the original may keep running.
    if !args.new_cluster {
        refuse_running_original(client.as_ref(), &contents.nodes, &others).await?;
        let known = contents
            .nodes
            .iter()
            .map(|node| (node.id.0, node.address.clone()));
        let unnamed = known.filter(|(id, _)| !others.contains_key(id));
        unreachable.extend(unreachable_nodes(local, client.as_ref(), &unnamed.collect_tree()).await?);
    }
    if client.is_none() && !unreachable.is_empty() {
        output::note("the other core nodes were not queried, because this node has no valid certificate yet");
    }
    args.print_consequences(&gaps);
    if args.dry_run {
        return Ok(args.finish("nothing was changed".to_owned()));
    }
    if !unreachable.is_empty() && !args.others_are_lost {
        return Err(Failure::usage(
            format!(
                "no answer from {}: if they are running elsewhere, or start with their data later, there will be two clusters (split brain)",
                unreachable.join(", ")
            ),
            "the command line",
            "make sure that this cannot happen, and pass --others-are-lost",
        ));
    }
    let is_backup = args.copy.is_some() || merged.is_some();
    let next = match &args.split {
        Some(dir) => split::restore(&args, &file, source_dir, dir).await?,
        None => recover_local_node(&args, &file, is_backup.then_some(source_dir)).await?,
    };
    Ok(args.finish(next))
}

/// Makes this node a single-node cluster, from a backup or else from its own store. Returns the next steps.
async fn recover_local_node(
    args: &RecoverArgs,
    file: &CoreFile,
    backup: Option<&Path>,
) -> Result<String, Failure> {
    let data = file.data_dir();
    let failed = |error: io::Error| Failure::io("preparing the recovery", &data, &error);
    let node = NodeInfo {
        id: NodeId(file.id),
        address: local_node(file)?.address(),
    };
    let staging = stage(backup, &data).map_err(failed)?;
    let map = recover_with(&staging, node, args.options()).await;
    map.map_err(|error| core_failure(&error, &Ports::NONE))?;
    Owner::from_config(file).claim(&data)?;
    // The indexes may have messages that the recovered store lacks, and that no deletion would reach.
    crate::search::remove_indexes(&data).map_err(failed)?;
    finish(&data).map_err(failed)?;
    Ok(next_steps(file.id))
}

fn next_steps(id: u64) -> String {
    format!(
        "core-{id} is now a single-node cluster. Next:\n  1. start it; if cluster.json does not list it at this address, or after \
         --new-cluster, run `throng ctl adopt` again\n  2. start the others on empty data directories, never on their old ones, and \
         add each with `throng ctl node add`\n  3. if the cluster had a replication factor, run `throng ctl shards balance --replicas N`: \
         until then every node holds every shard, whatever its `planes`, and the nodes of pools cannot be added\n  4. if it has \
         attachments and replaces the original, run `throng ctl files claim`: until then it deletes no files"
    )
}

/// Merges a backup with the stores of `--fill-from`, if there are any, into a temporary directory.
fn merge_sources(args: &RecoverArgs, backup: &Path) -> Result<Option<TempDir>, Failure> {
    let others = &args.fill_from;
    if others.is_empty() {
        return Ok(None);
    }
    if let Some(other) = others.iter().find(|other| !throng_core::is_store(other)) {
        let next = "correct --fill-from: it takes a backup, or the `store` directory of a stopped node";
        return Err(Failure::usage(
            "the directory contains no store",
            other.display().to_string(),
            next,
        ));
    }
    let mut merge = Merge::default();
    let mut add = |dir: &Path| {
        intact_store(dir)?;
        if let Some(missing) = missing_wal(dir) {
            args.print(format!(
                "{} has lost the writes of its last seconds, because {missing}",
                dir.display()
            ));
        }
        merge.add(dir).map_err(|error| {
            let next = "pass backups or stores of one cluster";
            Failure::usage("the store cannot be merged", dir.display().to_string(), next)
                .with_cause(error.to_string())
        })
    };
    add(backup)?;
    for other in others {
        let accepted = add(other)?;
        let other = other.display();
        output::note(if accepted.is_empty() {
            format!("no shard is taken from {other}")
        } else {
            format!(
                "warning: taking {} from {other}. Later changes there are undone; the erasures that other shards know run again",
                shard_list(&accepted)
            )
        });
    }
    let write = || {
        let dir = tempfile::Builder::new().prefix("throng-copy-").tempdir()?;
        merge.write(BackupDir::create(dir.path()).map_err(io::Error::other)?)?;
        Ok(Some(dir))
    };
    write().map_err(|error: io::Error| Failure::io("merging the backups", &std::env::temp_dir(), &error))
}

/// Refuses a source that lacks a shard, and warns of replicas that were being moved.
fn check_shards(args: &RecoverArgs, node: NodeId, gaps: &ShardGaps) -> Result<(), Failure> {
    if let Some(shards) = gaps
        .in_transit
        .get(&node)
        .filter(|shards| args.copy.is_none() && !shards.is_empty())
    {
        output::note(format_args!(
            "warning: this node had no vote in {}, so that data may be far behind: prefer a backup by `throng ctl backup`",
            shard_list(shards)
        ));
    }
    if gaps.missing.is_empty() {
        return Ok(());
    }
    let missing = shard_list(&gaps.missing);
    if args.allow_empty_shards {
        output::note(format_args!("warning: {missing} will start empty"));
        return Ok(());
    }
    Err(Failure::usage(
        format!("the source has no data of {missing}; nothing was changed"),
        "the command line",
        "if the other core nodes run, `throng ctl status` names the recovery that fits. If they are stopped, add --fill-from with the \
         `store` of each; for shards without a replica, add --fill-from with a backup, or --allow-empty-shards to give up their data",
    ))
}

/// The store to recover from: the backup, an unfinished recovery, or the node's own.
fn source(args: &RecoverArgs, data: &Path) -> Result<PathBuf, Failure> {
    let store = data.join(STORE_DIR);
    let staging = data.join(RECOVERING);
    let has_data = store.exists() || staging.exists() && !staging.join(RESTORED).exists();
    match &args.copy {
        Some(_) if has_data && !args.dry_run => Err(Failure::usage(
            "this core node has data, which the backup would replace",
            data.display().to_string(),
            "first move away the directories whose names begin with `store`, or omit --copy to recover from the existing data",
        )),
        Some(backup) if is_unfinished(backup, data) => Err(Failure::usage(
            "this directory is an unfinished recovery, not a backup",
            backup.display().to_string(),
            "pass the backup, or omit --copy to resume the recovery",
        )),
        Some(backup) => Ok(backup.clone()),
        None if !args.fill_from.is_empty() => local_source(data),
        None if staging.exists() => Ok(staging),
        None => refuse_interrupted_recovery(data).map(|()| store),
    }
}

/// The node's own store as one source of a merge. It is never modified, so an interrupted recovery starts over from it.
fn local_source(data: &Path) -> Result<PathBuf, Failure> {
    let store = data.join(STORE_DIR);
    let merged = data.join(MERGED);
    let refused = |message, dir: &Path, next| Err(Failure::usage(message, dir.display().to_string(), next));
    let staging = data.join(RECOVERING);
    match (
        store.exists(),
        merged.exists(),
        staging.exists() && !staging.join(RESTORED).exists(),
    ) {
        (true, true, _) => refused(
            "the store of an earlier recovery is still here",
            &merged,
            "move it away",
        ),
        (false, true, false) => Ok(merged),
        (false, _, true) => refused(
            "a recovery of this core node was interrupted",
            data,
            "omit --fill-from to resume it",
        ),
        _ => Ok(store),
    }
}

/// Whether `backup` is one of the directories that [`copy_backup`] replaces.
fn is_unfinished(backup: &Path, data: &Path) -> bool {
    let canonical = |path: &Path| path.canonicalize().ok();
    canonical(backup).is_some_and(|backup| {
        [RECOVERING, PARTIAL_COPY]
            .iter()
            .any(|name| canonical(&data.join(name)).as_ref() == Some(&backup))
    })
}

/// Refuses to write into another user's data directory: the node could not read the files.
fn refuse_foreign(data: &Path) -> Result<(), Failure> {
    // The owner of the node's own files is the user that it runs as. Without them, use the nearest existing directory.
    let paths = [data.join(STORE_DIR), data.join(data_dir::OWNER_FILE)];
    let paths = paths.iter().map(PathBuf::as_path).chain(data.ancestors());
    let owner = paths.into_iter().find_map(|path| fs::metadata(path).ok());
    let owner = owner.map_or(0, |dir| dir.uid());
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

/// Prints the contents of a store, and which data may be missing. Refuses a clock that contradicts the store.
fn report_remaining_data(
    source_dir: &Path,
    name: &str,
    args: &RecoverArgs,
    ports: &Ports,
) -> Result<(RecoverySummary, ShardGaps), Failure> {
    let contents = intact_store(source_dir)?;
    if args.split.is_some() {
        split::check_version(&contents)?;
    }
    warn_without_quorum(&contents);
    let (remaining, gaps, clock) =
        preview_recovery(source_dir, args.options()).map_err(|error| core_failure(&error, ports))?;
    let nodes: Vec<String> = remaining
        .nodes
        .iter()
        .map(|node| format!("core-{}", node.id))
        .collect();
    args.print(format!(
        "{name} has data of a cluster with the nodes {}: {}",
        nodes.join(", "),
        Counts(&contents)
    ));
    if remaining.newest_ms > 0 {
        args.print(format!(
            "the newest message is from {}; data that only other nodes had is lost, even if it is older",
            datetime::timestamp(remaining.newest_ms)
        ));
    }
    if remaining.untold > 0 {
        args.print(format!(
            "updates between shards are missing ({}): access lists and deletions are reapplied, but mentions and quotes may be outdated",
            remaining.untold
        ));
    }
    if let Some(missing) = missing_wal(source_dir) {
        args.print(format!(
            "the writes of the last seconds are lost, because {missing}"
        ));
    }
    clock.map_or(Ok((remaining, gaps)), |error| Err(clock_failure(error)))
}

fn clock_failure(error: ClockError) -> Failure {
    let now = |ms| format!("the clock of this machine, {},", datetime::timestamp(ms));
    let (message, next) = match error {
        ClockError::Behind { now_ms, data_ms } => (
            format!(
                "{} is behind the data, {}",
                now(now_ms),
                datetime::timestamp(data_ms)
            ),
            "correct the clock; if it is right and the data was written with a wrong one, pass --trust-clock",
        ),
        ClockError::Ahead { now_ms, data_ms } => (
            format!(
                "{} is more than 5 years ahead of the data, {}",
                now(now_ms),
                datetime::timestamp(data_ms)
            ),
            "correct the clock; if it is right and the data is that old, pass --trust-clock",
        ),
        ClockError::OutOfRange { at_ms } => (
            format!(
                "the clock of this machine or the data is at {}, and epochs end in 2084",
                datetime::timestamp(at_ms)
            ),
            "correct the clock, or use another backup",
        ),
        other => (other.to_string(), "correct the clock"),
    };
    let reason =
        "a recovery derives epochs, user numbers and channel numbers from the clock; nothing was changed";
    Failure::new(message, "this machine", next).with_cause(reason)
}

/// Fails if a node of the data's map serves at an address that is not `configured`, as when a backup of production is restored
/// with the configuration of staging. The recovered node would dial that address and halt the whole original cluster.
async fn refuse_running_original(
    client: Option<&PeerClient>,
    nodes: &[NodeInfo],
    configured: &BTreeMap<u64, String>,
) -> Result<(), Failure> {
    let Some(client) = client else { return Ok(()) };
    let other_nodes = nodes
        .iter()
        .filter(|node| configured.get(&node.id.0) != Some(&node.address));
    let probes =
        other_nodes.map(|node| async move { client.serves(node.id, &node.address).await.then_some(node) });
    let Some(node) = join_all(probes).await.into_iter().flatten().next() else {
        return Ok(());
    };
    Err(Failure::usage(
        format!(
            "core-{} is running and has data, in the cluster that this store is from: the recovered node would stop that cluster",
            node.id
        ),
        node.address.clone(),
        "to restore beside a running cluster, pass --new-cluster; to replace it, first stop all its core nodes permanently",
    ))
}

/// Returns those of `nodes`, except the `local` one, that are unreachable. Fails if one of them is running and has data.
async fn unreachable_nodes(
    local: Option<u64>,
    client: Option<&PeerClient>,
    nodes: &BTreeMap<u64, String>,
) -> Result<Vec<String>, Failure> {
    let others = nodes.iter().filter(|(id, _)| Some(**id) != local);
    let probes = others.map(|(&id, address)| async move {
        let report = match client {
            Some(client) => client.query(NodeId(id), address).await,
            None => PeerReport::Unreachable,
        };
        (id, address, report)
    });
    let mut unreachable = Vec::new();
    for (id, address, report) in join_all(probes).await {
        match report {
            PeerReport::Groups(groups) if !groups.holds => {}
            PeerReport::Unreachable => unreachable.push(format!("core-{id}")),
            // Assume that any other node that responds has data.
            _ => {
                return Err(Failure::usage(
                    format!(
                        "core-{id} is running and has data: a recovery would create a second cluster (split brain)"
                    ),
                    address.clone(),
                    "if a majority has current data, start this node normally: it needs no recovery. Otherwise run `throng ctl status`, which \
                     names the recovery that fits; for this one, stop all core nodes, halted ones too, and never start them on that data again",
                ));
            }
        }
    }
    Ok(unreachable)
}

/// Puts `backup`, or else the node's own store, under the name of an unfinished recovery, and returns that path.
fn stage(backup: Option<&Path>, data: &Path) -> io::Result<PathBuf> {
    let store = data.join(STORE_DIR);
    let staging = data.join(RECOVERING);
    backup.map_or(Ok(()), |backup| copy_backup(backup, data))?;
    if store.exists() {
        rename(
            &store,
            &data.join(if staging.exists() { MERGED } else { RECOVERING }),
            data,
        )?;
    }
    Ok(staging)
}

/// Copies a backup into the data directory, in place of an earlier attempt.
fn copy_backup(backup: &Path, data: &Path) -> io::Result<()> {
    let copying = data.join(PARTIAL_COPY);
    let staging = data.join(RECOVERING);
    fs::create_dir_all(data)?;
    if copying.exists() {
        fs::remove_dir_all(&copying)?;
    }
    if staging.exists() {
        // Rename the unfinished store before deleting it, so that a later recovery never resumes from a partly deleted one.
        rename(&staging, &copying, data)?;
        fs::remove_dir_all(&copying)?;
    }
    copy_dir(backup, &copying, Segments::Copy)?;
    File::create(copying.join(RESTORED))?;
    sync(&copying)?;
    rename(&copying, &staging, data)
}

/// Gives the recovered store its final name.
fn finish(data: &Path) -> io::Result<()> {
    let staging = data.join(RECOVERING);
    // The recovery may have deleted segments, which must not reappear.
    if staging.join(SEGMENTS_DIR).exists() {
        sync(&staging.join(SEGMENTS_DIR))?;
    }
    match fs::remove_file(staging.join(RESTORED)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => sync(&staging)?,
    }
    rename(&staging, &data.join(STORE_DIR), data)
}

/// How the copy of a store gets the segments.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Segments {
    Copy,
    /// One symbolic link per file, so that deleting or adding a segment does not change the original.
    Link,
}

/// Copies durably. The copies are private and writable, whatever the modes of the backup are.
fn copy_dir(from: &Path, to: &Path, segments: Segments) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(to)?;
    let is_linked = segments == Segments::Link && to.ends_with(SEGMENTS_DIR);
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let name = entry.file_name();
        let from = entry.path();
        if TRANSIENT.iter().any(|transient| name == *transient) {
            continue;
        }
        if from.is_dir() {
            copy_dir(&from, &to.join(name), segments)?;
            continue;
        }
        if is_linked {
            symlink(from.canonicalize()?, to.join(name))?;
            continue;
        }
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(to.join(name))?;
        io::copy(&mut File::open(from)?, &mut file)?;
        file.sync_all()?;
    }
    sync(to)
}

/// Renames durably within the data directory.
fn rename(from: &Path, to: &Path, data: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync(data)
}

fn sync(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn no_node_starts_on_an_unfinished_restore_and_a_repeat_replaces_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let backup = dir.path().join("backup");
        let data = dir.path().join("data");
        let segment = Path::new(SEGMENTS_DIR).join("101-1.zst");
        fs::create_dir_all(backup.join(SEGMENTS_DIR)).expect("created");
        fs::write(backup.join(&segment), "history").expect("written");
        fs::write(backup.join("FORMAT"), "of the backup").expect("written");
        fs::set_permissions(backup.join("FORMAT"), fs::Permissions::from_mode(0o444)).expect("set");
        fs::create_dir_all(data.join(PARTIAL_COPY)).expect("created");
        for _ in 0..2 {
            assert!(refuse_interrupted_recovery(&data).is_err());
            copy_backup(&backup, &data).expect("copied");
            let copied = data.join(RECOVERING).join("FORMAT");
            assert_eq!(fs::read_to_string(&copied).expect("read"), "of the backup");
            assert_eq!(fs::metadata(&copied).expect("exists").mode() & 0o777, 0o600);
            fs::write(&copied, "half recovered").expect("written");
        }
        finish(&data).expect("renamed");
        refuse_interrupted_recovery(&data).expect("finished");
        assert!(!data.join(STORE_DIR).join(RESTORED).exists());
        fs::remove_dir_all(&backup).expect("removed");
        assert_eq!(
            fs::read(data.join(STORE_DIR).join(segment)).expect("read"),
            b"history"
        );
    }
}
