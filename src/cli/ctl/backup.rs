//! `throng ctl backup`: an online backup of a core node's store.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use throng_core::{BackupFolder, CopyReader, Holding, OpenError};
use throng_protocol::cluster::BackupEvent;
use throng_protocol::ids::NodeId;

use super::leaders::core_node;
use super::verify::{self, Counts};
use crate::cli::admin::Admin;
use crate::cli::cluster_file::ClusterFile;
use crate::cli::failure::{Exit, Failure};
use crate::cli::s3::{Object, Upload, target};
use crate::cli::signals::Signals;
use crate::cli::tell;

/// How long a backup waits for its node to apply the entries that other nodes have applied. A healthy follower needs milliseconds.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause between two status requests meanwhile.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(50);

/// The arguments of `throng ctl backup`.
#[derive(Debug, Clone, clap::Args)]
pub struct BackupArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// Core node to back up, as `2` or `core-2`
    #[arg(value_parser = core_node)]
    node: u64,
    /// New local directory, or s3://BUCKET/NAME; an S3 backup is staged in TMPDIR first
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

/// A copy that was made.
#[derive(Debug, serde::Serialize)]
pub struct Copied {
    node: String,
    folder: PathBuf,
    bytes: u64,
    /// The level that a release must know to open it.
    level: u16,
    holds: Option<Holding>,
}

impl fmt::Display for Copied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (node, folder) = (&self.node, self.folder.display());
        let megabytes = self.bytes.div_ceil(1_000_000);
        write!(f, "backed up {node} to {folder} ({megabytes} MB)")?;
        self.holds
            .as_ref()
            .map_or(Ok(()), |holds| write!(f, "\n  {}", Counts(holds)))
    }
}

/// Makes the copy.
pub async fn run(args: BackupArgs) -> Result<Exit, Failure> {
    let place = args
        .folder
        .to_str()
        .filter(|place| target::strip_scheme(place).is_some());
    if place.is_none() {
        target::refuse_url(
            &args.folder,
            "use s3://BUCKET/NAME, with AWS_ENDPOINT_URL for a store other than Amazon S3",
        )?;
    }
    let file = ClusterFile::read(&args.cluster)?;
    // Missing credentials and bad settings are reported before any connection is made.
    let object = place.map(Object::at).transpose()?;
    let admin = Admin::connect(&file).await?.discover().await;
    let copied = match place.zip(object) {
        None => copy(&admin, NodeId(args.node), &args.folder).await?,
        Some((place, object)) => copy_away(&admin, NodeId(args.node), place, &object).await?,
    };
    if let Err(why) = admin.record_backup().await {
        tell::note(format_args!(
            "the backup is complete, but the cluster's backup metric was not updated: {why}"
        ));
    }
    match args.json {
        true => tell::say(serde_json::to_string(&copied).unwrap_or_default()),
        false => tell::say(copied),
    }
    Ok(Exit::Holds)
}

/// Copies a node's store into an S3-compatible store. The copy is looked at here before it goes.
async fn copy_away(admin: &Admin, node: NodeId, place: &str, object: &Object) -> Result<Copied, Failure> {
    if object.exists().await? {
        return Err(Failure::usage(
            "an object of this name already exists",
            place,
            "choose another name: backups are never overwritten",
        ));
    }
    // Before the copy is made, which takes long: a key that may not write is found out now.
    let upload = object.begin().await?;
    let mut signals = Signals::listen(false)?;
    let copied = tokio::select! {
        copied = copy_and_send(admin, node, &upload) => copied,
        () = signals.next() => Err(Failure::new("the backup was interrupted", place, "run the command again")),
    };
    if copied.is_err() {
        upload.abort().await;
    }
    Ok(Copied {
        folder: place.into(),
        ..copied?
    })
}

async fn copy_and_send(admin: &Admin, node: NodeId, upload: &Upload<'_>) -> Result<Copied, Failure> {
    let temporary = std::env::temp_dir();
    // Removed when this is over, however it ends.
    let here = tempfile::Builder::new().prefix("throng-copy-").tempdir();
    let here = here.map_err(|error| Failure::io("staging the backup", &temporary, &error))?;
    let folder = here.path().join("copy");
    let copied = copy(admin, node, &folder).await?;
    let reader = CopyReader::open(&folder);
    let reader =
        reader.map_err(|error| Failure::new(error.to_string(), folder.display().to_string(), "try again"))?;
    let bytes = reader.bytes();
    upload.write(reader, bytes).await?;
    Ok(copied)
}

/// Begins to write a copy into a new folder.
pub fn begin(folder: &Path) -> Result<BackupFolder, Failure> {
    // The secrets of all apps are in it.
    match DirBuilder::new().mode(0o700).create(folder) {
        // A missing parent is a typo or a volume that is not mounted, and the backup would land on the wrong disk.
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Err(Failure::usage(
                "the parent directory of the backup does not exist",
                folder.parent().unwrap_or(folder).display().to_string(),
                "correct the path, mount the volume, or create that directory; nothing was written",
            ));
        }
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            return Err(Failure::io("writing the backup", folder, &error));
        }
        _ => {}
    }
    BackupFolder::create(folder).map_err(|error| match error {
        OpenError::Io { path, error } => Failure::io("writing the backup", &path, &error),
        error => Failure::usage(
            error.to_string(),
            folder.display().to_string(),
            "choose a new directory",
        ),
    })
}

/// What a copy holds, which has to be whole.
pub async fn look_at(folder: &Path) -> Result<Holding, Failure> {
    let copied = folder.to_owned();
    let looked = tokio::task::spawn_blocking(move || verify::apart(&copied)).await;
    let found = looked.map_err(|error| Failure::io("verifying the backup", folder, &error.into()))??;
    found.holds.ok_or_else(|| {
        let next = "this node's store is corrupt: back up another node, and restart this one to rebuild it from its peers";
        let why = found.damage.unwrap_or_default();
        Failure::new(format!("the backup is corrupt: {why}"), folder.display().to_string(), next)
    })
}

/// Copies a node's store into a new folder.
pub async fn copy(admin: &Admin, node: NodeId, folder: &Path) -> Result<Copied, Failure> {
    let failed = |error: std::io::Error| Failure::io("writing the backup", folder, &error);
    let wanted = admin.carried_out().await;
    if let Some(missing) = await_applied(admin, node, &wanted).await {
        return Err(lagging(node, folder, &missing));
    }
    let mut lane = admin.backup(node).await?;
    let mut written = begin(folder)?;
    let mut bytes = 0;
    loop {
        match lane.next().await? {
            BackupEvent::Chunk(chunk) => {
                written.write(&chunk).map_err(failed)?;
                bytes += chunk.len() as u64;
            }
            BackupEvent::Done => break,
            BackupEvent::Failed(why) => {
                return Err(Failure::new(
                    format!("core-{node} aborted the backup: {why}"),
                    folder.display().to_string(),
                    "retry; the incomplete backup in the directory will be overwritten",
                ));
            }
        }
    }
    let level = written.finish().map_err(failed)?;
    let holds = look_at(folder).await?;
    if let Some(missing) = missing(&wanted, &holds.ends) {
        return Err(lagging(node, folder, &missing));
    }
    Ok(Copied {
        node: format!("core-{node}"),
        folder: folder.to_owned(),
        bytes,
        level: level.number(),
        holds: Some(holds),
    })
}

/// Waits until a node has applied the `wanted` entries; returns those that it still lacks after [`CATCH_UP_TIMEOUT`]. Having them in its
/// log is not enough: the state would still contain the text that they delete.
async fn await_applied(admin: &Admin, node: NodeId, wanted: &BTreeMap<u32, u64>) -> Option<String> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    loop {
        // The request for the backup reports an unknown or unreachable node.
        let shards = admin.status(node).await.ok()?.shards;
        let applied = shards
            .iter()
            .map(|shard| (shard.shard.0, shard.applied))
            .collect();
        let missing = missing(wanted, &applied)?;
        if Instant::now() >= deadline {
            return Some(missing);
        }
        tokio::time::sleep(CATCH_UP_PAUSE).await;
    }
}

fn lagging(node: NodeId, folder: &Path, missing: &str) -> Failure {
    Failure::new(
        format!(
            "core-{node} is lagging, and the backup lacks entries that other nodes had applied: {missing}"
        ),
        folder.display().to_string(),
        "back up another core node, or retry when `throng ctl status` reports that everything serves",
    )
}

/// What a copy lacks of that which was carried out before it was begun, by shards.
fn missing(wanted: &BTreeMap<u32, u64>, ends: &BTreeMap<u32, u64>) -> Option<String> {
    let lacks = wanted.iter().filter_map(|(shard, wanted)| {
        let end = ends.get(shard).copied().unwrap_or_default();
        let lacks = wanted.checked_sub(end).filter(|lacks| *lacks > 0)?;
        Some(format!("{lacks} entries of shard {shard}"))
    });
    let lacks: Vec<String> = lacks.collect();
    (!lacks.is_empty()).then(|| lacks.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_creates_no_parent_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        let parent = dir.path().join("unmounted");
        let refused = begin(&parent.join("monday")).expect_err("refused");
        assert!(refused.what.contains("parent directory"), "{refused}");
        assert!(!parent.exists());
        begin(&dir.path().join("monday")).expect("created");
    }

    #[test]
    fn a_copy_has_to_hold_what_was_carried_out_before_it() {
        let of = |ends: &[(u32, u64)]| ends.iter().copied().collect::<BTreeMap<u32, u64>>();
        let wanted = of(&[(0, 7), (101, 50)]);
        assert_eq!(missing(&wanted, &of(&[(0, 7), (101, 60), (102, 1)])), None);
        assert_eq!(
            missing(&wanted, &of(&[(0, 7), (101, 48)])).as_deref(),
            Some("2 entries of shard 101")
        );
        assert_eq!(
            missing(&wanted, &of(&[(101, 50)])).as_deref(),
            Some("7 entries of shard 0")
        );
    }
}
