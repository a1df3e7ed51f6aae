//! `throng ctl recover --split`: restores a backup as one data directory per core node, each with only that node's shards.
//!
//! The recovery reconciles all shards with each other, so it runs once, on a copy of the backup's LMDB file that reads the backup's
//! segments in place. The nodes' stores are extracted from that copy, and get their final names only after all have been verified.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use throng_core::{Contents, SPLIT_NODES_MIN, STORE_DIR, extract_store, recover_on};
use throng_output::failure::Failure;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{ClusterMap, META_SHARD, NodeInfo};

use super::{PARTIAL_COPY, RECOVERING, RecoverArgs, Segments, copy_dir, rename, sync};
use crate::config::CoreFile;
use crate::nodes::data_dir::Owner;
use crate::nodes::{Ports, core_failure};
use crate::store_check::{intact_store, shard_list};

/// The working copy, in the directory of `--split`.
const WORKING_COPY: &str = "recovery.tmp";

fn data_dir(dir: &Path, node: u64) -> PathBuf {
    dir.join(format!("core-{node}"))
}

/// Checks the configured nodes, and that the restore would overwrite no data in `dir`.
pub(super) fn check_target(args: &RecoverArgs, file: &CoreFile, dir: &Path) -> Result<(), Failure> {
    if file.nodes.len() < SPLIT_NODES_MIN {
        return Err(Failure::usage(
            format!("--split needs at least {SPLIT_NODES_MIN} core nodes"),
            "the configuration",
            "list all core nodes of the restored cluster in `nodes`, or omit --split",
        ));
    }
    let mut replaced = vec![dir.join(WORKING_COPY)];
    for node in &file.nodes {
        let data = data_dir(dir, node.id);
        Owner::from_config(file).for_node(node.id).check(&data)?;
        if data.join(STORE_DIR).exists() || data.join(RECOVERING).exists() {
            return Err(Failure::usage(
                "this directory already has a store",
                data.display().to_string(),
                "move it away, or pass an empty directory with --split; never mix the stores of two restores",
            ));
        }
        replaced.push(data.join(PARTIAL_COPY));
    }
    let replaced: Vec<PathBuf> = replaced
        .iter()
        .filter_map(|dir| dir.canonicalize().ok())
        .collect();
    for source in args.copy.iter().chain(&args.fill_from) {
        let source = source.canonicalize().unwrap_or_default();
        if replaced.iter().any(|dir| source.starts_with(dir)) {
            return Err(Failure::usage(
                "this directory is an unfinished recovery, not a backup",
                source.display().to_string(),
                "pass the backup",
            ));
        }
    }
    Ok(())
}

/// Refuses a backup whose cluster version has every shard on every node.
pub(super) fn check_version(contents: &Contents) -> Result<(), Failure> {
    let level = contents.holding.level;
    if ClusterVersion::new(level).is_some_and(ClusterVersion::places_shards) {
        return Ok(());
    }
    Err(Failure::usage(
        format!("the backup is at cluster version {level}, where every node holds every shard"),
        "the command line",
        "omit --split",
    ))
}

/// Writes the data directories, in place of an interrupted attempt, and returns the next steps. The backup is only read.
pub(super) async fn restore(
    args: &RecoverArgs,
    file: &CoreFile,
    backup: &Path,
    dir: &Path,
) -> Result<String, Failure> {
    let failed = |error: io::Error| Failure::io("restoring the backup", dir, &error);
    let _lock = lock(dir).map_err(failed)?;
    // Another run may have finished since the first check.
    check_target(args, file, dir)?;
    let working_copy = dir.join(WORKING_COPY);
    remove_dir(&working_copy).map_err(failed)?;
    let written = write_stores(args, file, backup, dir).await;
    let removed = remove_dir(&working_copy);
    let map = written?;
    removed.map_err(failed)?;
    for node in &map.nodes {
        let data = data_dir(dir, node.id.0);
        Owner::from_config(file).for_node(node.id.0).claim(&data)?;
        // The indexes may have messages that the recovered store lacks, and that no deletion would reach.
        crate::search::remove_indexes(&data).map_err(failed)?;
    }
    sync(dir).map_err(failed)?;
    for node in &map.nodes {
        let data = data_dir(dir, node.id.0);
        rename(&data.join(PARTIAL_COPY), &data.join(STORE_DIR), &data).map_err(failed)?;
        let shards = shard_list(&shards_of(&map, node.id));
        args.print(format!("{} has {shards}", data.display()));
    }
    Ok(format!(
        "the backup is restored for {} core nodes, with one replica of each shard. Next:\n  1. copy each directory to its node as the data \
         directory, before you start any node\n  2. start all core nodes; if cluster.json does not list them at these addresses, run \
         `throng ctl adopt` again\n  3. run `throng ctl shards balance`, which adds the other replicas\n  4. if the cluster has \
         attachments and replaces the original, run `throng ctl files claim`: until then it deletes no files",
        map.nodes.len()
    ))
}

/// Recovers the working copy, and writes and verifies each node's store under a name on which no node starts.
async fn write_stores(
    args: &RecoverArgs,
    file: &CoreFile,
    backup: &Path,
    dir: &Path,
) -> Result<ClusterMap, Failure> {
    let working_copy = dir.join(WORKING_COPY);
    let copied = copy_dir(backup, &working_copy, Segments::Link);
    copied.map_err(|error| Failure::io("copying the backup", &working_copy, &error))?;
    let nodes = file.nodes.iter().map(|node| NodeInfo {
        id: NodeId(node.id),
        address: node.address(),
    });
    let map = recover_on(&working_copy, nodes.collect(), args.options()).await;
    let map = map.map_err(|error| core_failure(&error, &Ports::NONE))?;
    for node in &map.nodes {
        let data = data_dir(dir, node.id.0);
        let store = data.join(PARTIAL_COPY);
        let failed = |error: io::Error| Failure::io("writing a node's store", &store, &error);
        create_private(&data).map_err(failed)?;
        remove_dir(&store).map_err(failed)?;
        let extracted = extract_store(&working_copy, &map, node.id, &store).await;
        extracted.map_err(failed)?;
        let missing = intact_store(&store)?.missing;
        if let Some(shard) = shards_of(&map, node.id)
            .iter()
            .find(|shard| missing.contains(shard))
        {
            return Err(failed(io::Error::other(format!("it lacks shard {shard}"))));
        }
    }
    Ok(map)
}

fn shards_of(map: &ClusterMap, node: NodeId) -> Vec<ShardId> {
    let shards = map.shards.iter();
    let hosted = shards.filter(|shard| shard.id == META_SHARD || shard.voters.contains(&node));
    hosted.map(|shard| shard.id).collect()
}

/// Creates the directory if necessary, and keeps other restores out of it until the result is dropped.
fn lock(dir: &Path) -> io::Result<File> {
    create_private(dir)?;
    let lock = File::open(dir)?;
    match lock.try_lock() {
        Err(fs::TryLockError::WouldBlock) => Err(io::Error::other("another restore is writing to it")),
        // Some network file systems cannot lock a directory.
        Ok(()) | Err(fs::TryLockError::Error(_)) => Ok(lock),
    }
}

fn create_private(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Removes a directory if it exists. Symbolic links are not followed.
fn remove_dir(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
