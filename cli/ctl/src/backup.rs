//! `throng ctl backup`: an online backup of the cluster, copied from one core node or [gathered](builder) from several, in full or
//! [incrementally](incremental).

mod builder;
mod incremental;
mod inventory;

use std::collections::BTreeMap;
use std::fmt;
use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use throng_admin::Admin;
use throng_admin::cluster_file::ClusterFile;
use throng_backup::{Object, TransferError, Upload, strip_scheme};
use throng_core::{BackupDir, BackupReader, Contents, OpenError};
use throng_output::collect::CollectTree as _;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_output::signals::Signals;
use throng_protocol::cluster::{BackupEvent, ShardBackupRequest};
use throng_protocol::ids::{NodeId, ShardId};
use throng_server::store_check::{self, Counts, shard_list};

use self::inventory::ReplicaInventory;
use super::leaders::core_node;
use crate::repository::Repository;
use crate::s3;

/// How long a backup waits for its node to apply the entries that other nodes have applied. A healthy follower needs under a second.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause between two status requests during that wait.
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The arguments of `throng ctl backup`.
#[derive(Debug, Clone, clap::Args)]
pub struct BackupArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// New local directory, or s3://BUCKET/NAME, which is staged in TMPDIR first; or the core node to copy, as `2` or `core-2`
    #[arg(value_name = "DEST|NODE", required_unless_present = "incremental")]
    first: Option<PathBuf>,
    /// The destination, after a node; the node is ignored unless every node holds every shard
    #[arg(value_name = "DEST")]
    second: Option<PathBuf>,
    /// Instead of DEST: add a backup to this repository, a directory or s3://BUCKET/PREFIX, and copy only what it lacks
    #[arg(long, value_name = "REPO", conflicts_with = "second")]
    incremental: Option<PathBuf>,
    /// Write a partial backup if some shards have no reachable replica
    #[arg(long)]
    allow_missing: bool,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

impl BackupArgs {
    /// Parses `[NODE] DEST`, where `--incremental` takes the place of `DEST`.
    fn node_and_destination(&self) -> Result<(Option<NodeId>, &Path), Failure> {
        let last = self.second.as_deref().or(self.incremental.as_deref());
        let Some(path) = &self.first else {
            return Ok((None, last.expect("clap requires a destination")));
        };
        let first = path.to_string_lossy();
        match (core_node(&first), last) {
            (Ok(node), Some(dir)) => Ok((Some(NodeId(node)), dir)),
            (Err(_), None) => Ok((None, path)),
            (Err(reason), Some(_)) => Err(Failure::usage(
                reason,
                first,
                "pass one destination, optionally after a core node",
            )),
            (Ok(_), None) => Err(Failure::usage(
                "the destination is missing after this core node",
                first,
                "add a directory or s3://BUCKET/NAME; if this is the directory, put ./ before it",
            )),
        }
    }
}

/// The operator's choices about the source of a backup.
#[derive(Debug, Clone, Copy)]
pub struct Scope {
    /// The node to copy, if every node holds every shard.
    pub node: Option<NodeId>,
    /// Whether shards without a reachable replica are left out.
    pub allow_missing: bool,
}

/// The report of a completed backup.
#[derive(Debug, serde::Serialize)]
pub struct BackupReport {
    /// The source of the meta shard.
    node: String,
    /// The source of each shard of a gathered backup.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    sources: BTreeMap<u32, String>,
    /// The shards that may lack acked writes, because most of their replicas were unavailable.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    without_quorum: Vec<ShardId>,
    folder: PathBuf,
    bytes: u64,
    /// The cluster version that a release must support to open the backup.
    level: u16,
    holds: Option<Contents>,
}

impl fmt::Display for BackupReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = match self.sources.len() {
            0 => self.node.clone(),
            shards => format!("{shards} shards"),
        };
        let dir = self.folder.display();
        let megabytes = megabytes(self.bytes);
        write!(f, "backed up {source} to {dir} ({megabytes} MB)")?;
        self.holds
            .as_ref()
            .map_or(Ok(()), |contents| write!(f, "\n  {}", Counts(contents)))
    }
}

/// A size for a report, rounded up.
pub fn megabytes(bytes: u64) -> u64 {
    bytes.div_ceil(1_000_000)
}

/// Takes the backup. If it is complete and every shard had a quorum, also updates the cluster's backup metric.
pub async fn run(args: BackupArgs) -> Result<Exit, Failure> {
    let (node, dir) = args.node_and_destination()?;
    let scope = Scope {
        node,
        allow_missing: args.allow_missing,
    };
    if args.incremental.is_some() {
        let repository = Repository::at(dir)?;
        if is_single_object(dir).await {
            return Err(Failure::usage(
                "an ordinary backup has this name",
                &repository.location,
                "choose another prefix for the repository",
            ));
        }
        let admin = Admin::connect(&ClusterFile::read(&args.cluster)?)
            .await?
            .discover()
            .await;
        if Box::pin(incremental::run(&admin, scope, repository, args.json)).await? {
            record_backup(&admin).await;
        }
        return Ok(Exit::Holds);
    }
    let url = dir.to_str().filter(|url| strip_scheme(url).is_some());
    if url.is_none() {
        s3::refuse_url(
            dir,
            "use s3://BUCKET/NAME, with AWS_ENDPOINT_URL for a store other than Amazon S3",
        )?;
    }
    let file = ClusterFile::read(&args.cluster)?;
    // Missing credentials and bad settings are reported before any connection is made.
    let object = url.map(Object::at).transpose().map_err(s3::failure)?;
    let admin = Admin::connect(&file).await?.discover().await;
    let report = match url.zip(object) {
        None => copy(&admin, scope, dir).await?,
        Some((url, object)) => back_up_to_s3(&admin, scope, url, &object).await?,
    };
    let is_complete = report
        .holds
        .as_ref()
        .is_some_and(|contents| contents.missing.is_empty());
    if is_complete && report.without_quorum.is_empty() {
        record_backup(&admin).await;
    }
    if args.json {
        output::print(serde_json::to_string(&report).unwrap_or_default())
    } else {
        output::print(report)
    }
    Ok(Exit::Holds)
}

/// Whether `location` is the URL of an ordinary backup. An error is left to the caller's next request.
pub async fn is_single_object(location: &Path) -> bool {
    let url = location.to_str().filter(|url| strip_scheme(url).is_some());
    match url.map(Object::at) {
        Some(Ok(object)) => object.exists().await.unwrap_or(false),
        _ => false,
    }
}

async fn record_backup(admin: &Admin) {
    if let Err(reason) = admin.record_backup().await {
        output::note(format_args!(
            "the backup is complete, but the cluster's backup metric was not updated: {reason}"
        ));
    }
}

/// Backs up to an S3-compatible store. The backup is staged and verified locally before the upload.
async fn back_up_to_s3(
    admin: &Admin,
    scope: Scope,
    url: &str,
    object: &Object,
) -> Result<BackupReport, Failure> {
    if Repository::exists(Path::new(url)).await {
        return Err(Failure::usage(
            "this name is the prefix of a repository of incremental backups",
            url,
            "choose another name, or add to the repository with --incremental",
        ));
    }
    if object.exists().await.map_err(s3::failure)? {
        return Err(Failure::usage(
            "an object of this name already exists",
            url,
            "choose another name: backups are never overwritten",
        ));
    }
    // Start the upload before the slow download, so that credentials without write access fail early.
    let upload = object.begin().await.map_err(s3::failure)?;
    let mut signals = Signals::listen(false)?;
    let result = tokio::select! {
        result = stage_and_upload(admin, scope, &upload) => result,
        () = signals.next() => Err(Failure::new("the backup was interrupted", url, "run the command again")),
    };
    if result.is_err()
        && let Err(cause) = upload.abort().await
    {
        output::note(format_args!(
            "the upload could not be aborted, so its parts may remain in the bucket: {cause}"
        ));
    }
    Ok(BackupReport {
        folder: url.into(),
        ..result?
    })
}

async fn stage_and_upload(admin: &Admin, scope: Scope, upload: &Upload<'_>) -> Result<BackupReport, Failure> {
    let temporary = std::env::temp_dir();
    // Removed on drop, including after an error or a cancellation.
    let temp = tempfile::Builder::new().prefix("throng-copy-").tempdir();
    let temp = temp.map_err(|error| Failure::io("staging the backup", &temporary, &error))?;
    let dir = temp.path().join("copy");
    let report = copy(admin, scope, &dir).await?;
    let reader = BackupReader::open(&dir);
    let mut reader =
        reader.map_err(|error| Failure::new(error.to_string(), dir.display().to_string(), "try again"))?;
    let bytes = reader.bytes();
    let written = upload.write(&mut reader, bytes).await;
    written.map_err(|error| match error {
        TransferError::Local(error) => Failure::io("reading the backup", &temporary, &error),
        TransferError::Store(error) => s3::failure(error),
    })?;
    Ok(report)
}

/// Creates a directory for backups unless it exists.
pub fn create_private(dir: &Path) -> Result<(), Failure> {
    // Mode 0700, because a backup contains the secrets of all apps.
    match DirBuilder::new().mode(0o700).create(dir) {
        // A missing parent is a typo or a volume that is not mounted, and the backup would land on the wrong disk.
        Err(error) if error.kind() == ErrorKind::NotFound => Err(Failure::usage(
            "the parent directory of the backup does not exist",
            dir.parent().unwrap_or(dir).display().to_string(),
            "correct the path, mount the volume, or create that directory; nothing was written",
        )),
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            Err(Failure::io("writing the backup", dir, &error))
        }
        _ => Ok(()),
    }
}

/// Creates the directory of a new backup, and returns its writer.
pub fn create(dir: &Path) -> Result<BackupDir, Failure> {
    create_private(dir)?;
    BackupDir::create(dir).map_err(|error| match error {
        OpenError::Io { path, error } => Failure::io("writing the backup", &path, &error),
        error => Failure::usage(
            error.to_string(),
            dir.display().to_string(),
            "choose a new directory",
        ),
    })
}

/// Verifies a backup and returns its contents. Fails if it is corrupt.
pub async fn verify_backup(dir: &Path) -> Result<Contents, Failure> {
    let path = dir.to_owned();
    let checked = tokio::task::spawn_blocking(move || store_check::verify_isolated(&path)).await;
    let report = checked.map_err(|error| Failure::io("verifying the backup", dir, &error.into()))??;
    report.holds.inspect(store_check::warn_without_quorum).ok_or_else(|| {
        let next = "this node's store is corrupt: back up another node, and restart this one to rebuild it from its peers";
        let reason = report.damage.unwrap_or_default();
        Failure::new(format!("the backup is corrupt: {reason}"), dir.display().to_string(), next)
    })
}

/// The nodes that a backup is copied from.
enum Sources {
    /// With the shards of the cluster map.
    Node(NodeId, Vec<ShardId>),
    Gathered {
        inventory: Box<ReplicaInventory>,
        allow_missing: bool,
    },
}

/// Chooses the sources of a backup to `dir`. A single one is the `preferred` node, if that is current.
async fn choose_sources(
    admin: &Admin,
    scope: Scope,
    preferred: Option<NodeId>,
    dir: &Path,
) -> Result<Sources, Failure> {
    let nodes = admin.members().cores().map(|(id, _)| NodeId(id)).collect();
    let inventory = ReplicaInventory::query(admin, nodes).await;
    let single = match scope.node {
        Some(node) if inventory.is_partial() => {
            output::note(format_args!(
                "the shards are spread over the nodes, so the backup is gathered from all of them, not only core-{node}"
            ));
            None
        }
        Some(node) => Some(node),
        None => inventory.single_source(admin, preferred).await,
    };
    Ok(match single {
        // Only a gathered backup records that it had no quorum.
        Some(node) if inventory.lacks_quorum() && inventory.nodes().contains(&node) => {
            await_current(admin, node, dir).await?;
            Sources::Gathered {
                inventory: Box::new(ReplicaInventory::query(admin, vec![node]).await),
                allow_missing: false,
            }
        }
        Some(node) => Sources::Node(node, inventory.mapped_shards()),
        None => Sources::Gathered {
            inventory: Box::new(inventory),
            allow_missing: scope.allow_missing,
        },
    })
}

/// Backs up the cluster into a new directory.
pub async fn copy(admin: &Admin, scope: Scope, dir: &Path) -> Result<BackupReport, Failure> {
    let report = match choose_sources(admin, scope, None, dir).await? {
        Sources::Node(node, _) => copy_node(admin, node, dir).await?,
        Sources::Gathered {
            inventory,
            allow_missing,
        } => builder::run(admin, *inventory, allow_missing, dir).await?,
    };
    match &report.holds {
        Some(contents) if !contents.missing.is_empty() && !scope.allow_missing => Err(Failure::new(
            format!("the backup lacks {}", shard_list(&contents.missing)),
            dir.display().to_string(),
            "remove this directory, and run `throng ctl backup` without a node",
        )),
        _ => Ok(report),
    }
}

/// Copies the store of a node that holds every shard.
async fn copy_node(admin: &Admin, node: NodeId, dir: &Path) -> Result<BackupReport, Failure> {
    let target = await_current(admin, node, dir).await?;
    let bytes = download(admin, node, None, dir).await?;
    let contents = verify_backup(dir).await?;
    if let Some(missing) = missing(&target, &contents.holding.ends) {
        return Err(lag_error(node, dir, &missing));
    }
    Ok(BackupReport {
        node: format!("core-{node}"),
        sources: BTreeMap::new(),
        without_quorum: Vec::new(),
        folder: dir.to_owned(),
        bytes,
        level: contents.holding.level,
        holds: Some(contents),
    })
}

/// Waits until a node has applied the entries that any node has applied now, and returns those indexes.
async fn await_current(admin: &Admin, node: NodeId, dir: &Path) -> Result<BTreeMap<u32, u64>, Failure> {
    let target = admin.applied_indices().await;
    match await_applied(admin, node, &target).await {
        Some(missing) => Err(lag_error(node, dir, &missing)),
        None => Ok(target),
    }
}

/// Downloads a node's store, or `only` one shard of it, into a new directory. Returns the bytes received.
async fn download(admin: &Admin, node: NodeId, only: Option<ShardId>, dir: &Path) -> Result<u64, Failure> {
    let failed = |error: std::io::Error| Failure::io("writing the backup", dir, &error);
    let mut lane = admin.backup(node, only.map(ShardBackupRequest::Copy)).await?;
    let mut writer = create(dir)?;
    let mut bytes = 0;
    loop {
        match lane.next().await? {
            BackupEvent::Chunk(chunk) => {
                writer.write(&chunk).map_err(failed)?;
                bytes += chunk.len() as u64;
            }
            BackupEvent::Done => break,
            BackupEvent::Failed(reason) => {
                let retry = "retry; the incomplete backup in the directory will be overwritten";
                return Err(abort_error(node, &reason, &dir.display().to_string(), retry));
            }
        }
    }
    writer.finish().map_err(failed)?;
    Ok(bytes)
}

/// Waits until a node has applied the `target` entries; returns those that it still lacks after [`CATCH_UP_TIMEOUT`]. Having them in its
/// log is not enough: the state would still contain the text that they delete.
async fn await_applied(admin: &Admin, node: NodeId, target: &BTreeMap<u32, u64>) -> Option<String> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    loop {
        // If the node is unknown or unreachable, stop waiting. The backup request that follows reports the error.
        let shards = admin.status(node).await.ok()?.shards;
        let applied = shards
            .iter()
            .map(|shard| (shard.shard.0, shard.applied))
            .collect_tree();
        let missing = missing(target, &applied)?;
        if Instant::now() >= deadline {
            return Some(missing);
        }
        tokio::time::sleep(CATCH_UP_POLL_INTERVAL).await;
    }
}

/// A node has aborted a backup. `retry` is the remedy, unless its store is damaged.
fn abort_error(node: NodeId, reason: &str, location: &str, retry: &str) -> Failure {
    let next = match reason.contains(" is damaged") {
        true => {
            "back up another core node; if there is none, see docs/operate/troubleshooting.md#damaged-or-missing-segment"
        }
        false => retry,
    };
    Failure::new(
        format!("core-{node} aborted the backup: {reason}"),
        location,
        next,
    )
}

fn lag_error(node: NodeId, dir: &Path, missing: &str) -> Failure {
    Failure::new(
        format!(
            "core-{node} is lagging, and the backup lacks entries that other nodes had applied: {missing}"
        ),
        dir.display().to_string(),
        "back up another core node, or retry when `throng ctl status` reports that everything serves",
    )
}

/// Describes the shards whose index in `ends` is below that in `target`; `None` if there are none.
fn missing(target: &BTreeMap<u32, u64>, ends: &BTreeMap<u32, u64>) -> Option<String> {
    let missing = target.iter().filter_map(|(shard, target)| {
        let end = ends.get(shard).copied().unwrap_or_default();
        let missing = target.checked_sub(end).filter(|missing| *missing > 0)?;
        Some(format!("{missing} entries of shard {shard}"))
    });
    let missing: Vec<String> = missing.collect();
    (!missing.is_empty()).then(|| missing.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_creates_no_parent_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        let parent = dir.path().join("unmounted");
        let refused = create(&parent.join("monday")).expect_err("refused");
        assert!(refused.what.contains("parent directory"), "{refused}");
        assert!(!parent.exists());
        create(&dir.path().join("monday")).expect("created");
    }

    #[test]
    fn a_backup_must_contain_all_previously_applied_entries() {
        let to_map = |ends: &[(u32, u64)]| ends.iter().copied().collect::<BTreeMap<u32, u64>>();
        let target = to_map(&[(0, 7), (101, 50)]);
        assert_eq!(missing(&target, &to_map(&[(0, 7), (101, 60), (102, 1)])), None);
        assert_eq!(
            missing(&target, &to_map(&[(0, 7), (101, 48)])).as_deref(),
            Some("2 entries of shard 101")
        );
        assert_eq!(
            missing(&target, &to_map(&[(101, 50)])).as_deref(),
            Some("7 entries of shard 0")
        );
    }
}
