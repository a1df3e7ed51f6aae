//! `throng ctl backup --incremental`: copies only the blocks that a [repository](crate::repository) lacks.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use throng_admin::Admin;
use throng_core::backup_parts::LogPosition;
use throng_core::transfer::IDS_PER_MESSAGE;
use throng_output::failure::Failure;
use throng_output::output;
use throng_output::signals::Signals;
use throng_protocol::cluster::{BackupEvent, ShardBackupRequest};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::META_SHARD;
use throng_server::store_check::shard_list;

use super::{Scope, Sources, abort_error, await_current, builder, choose_sources, lag_error, missing};
use crate::backups;
use crate::repository::{Download, Repository, ShardCopy, Writer};
use crate::shards::show::size;

/// A download is repeated if it finds corrupt packs. The repetition reads no old pack that the first has not checked.
const ATTEMPTS_MAX: usize = 3;

/// A node sends one backup at a time, and gives this reason for refusing another.
const BUSY: &str = "another backup of this store is in progress";

const RESUME: &str = "run the command again to resume the backup";

/// The seconds between requests to a busy node. They outlast the 30 s after which a node abandons the backup of a killed command.
const BUSY_PAUSES: [u64; 8] = [1, 2, 4, 4, 8, 8, 8, 8];

/// Takes the backup and prints its report. Returns whether it is complete.
pub(super) async fn run(
    admin: &Admin,
    scope: Scope,
    repository: Repository,
    as_json: bool,
) -> Result<bool, Failure> {
    let level = admin.versions().await?.level;
    let identity = admin.identity().filter(|_| level >= ClusterVersion::V5.number());
    let identity = identity.ok_or_else(|| {
        Failure::usage(
            format!("incremental backups need cluster version 5, and the cluster is at version {level}"),
            "the cluster",
            "run `throng ctl upgrade finish` first, or take a full backup without --incremental",
        )
    })?;
    let location = repository.location.clone();
    let mut writer = Writer::begin(repository, identity.id().to_string()).await?;
    // Dropping the future removes the temporary copies of the meta shard, which hold secrets.
    let mut signals = Signals::listen(false)?;
    tokio::select! {
        result = copy(admin, scope, &mut writer, Path::new(&location)) => result?,
        () = signals.next() => {
            return Err(Failure::new("the backup was interrupted", &location, "run the command again to resume it"));
        }
    }
    writer.commit().await?;
    let (transferred, written) = (writer.transferred_bytes, writer.written_bytes);
    let manifest = writer.manifest();
    if as_json {
        let mut report = backups::to_json(manifest);
        report["repository"] = json!(location);
        report["transferred_bytes"] = json!(transferred);
        report["written_bytes"] = json!(written);
        output::print(report);
    } else {
        output::print(format_args!(
            "backed up {} to {location} ({}): transferred {}, wrote {}{}",
            manifest.name,
            size(Some(manifest.bytes())),
            size(Some(transferred)),
            size(Some(written)),
            backups::shortcomings(manifest)
        ));
    }
    Ok(manifest.is_complete())
}

async fn copy(admin: &Admin, scope: Scope, writer: &mut Writer, location: &Path) -> Result<(), Failure> {
    let (node, mut lacking) =
        match choose_sources(admin, scope, writer.previous_source(META_SHARD), location).await? {
            Sources::Node(node, shards) => (node, shards),
            Sources::Gathered {
                inventory,
                allow_missing,
            } => {
                return builder::run_incremental(admin, *inventory, allow_missing, writer).await;
            }
        };
    let target = await_current(admin, node, location).await?;
    let mut ends = BTreeMap::new();
    for (copy, end) in download(admin, node, None, writer).await? {
        ends.extend(end.map(|end| (copy.shard.0, end.index)));
        lacking.retain(|shard| *shard != copy.shard);
        writer.insert(copy);
    }
    if !lacking.is_empty() {
        let problem = format!("core-{node} lacks {}", shard_list(&lacking));
        let next = "run `throng ctl backup` without a node";
        return Err(Failure::new(problem, location.display().to_string(), next));
    }
    missing(&target, &ends).map_or(Ok(()), |missing| Err(lag_error(node, location, &missing)))
}

/// Downloads a node's store, or `only` one shard of it, into the repository. Returns the shards with the ends of their logs.
pub(super) async fn download(
    admin: &Admin,
    node: NodeId,
    only: Option<ShardId>,
    writer: &mut Writer,
) -> Result<Vec<(ShardCopy, Option<LogPosition>)>, Failure> {
    let retry = |failure: Failure| Failure {
        next: RESUME.to_owned(),
        ..failure
    };
    let (mut attempts, mut pauses) = (0, BUSY_PAUSES.into_iter());
    'request: while attempts < ATTEMPTS_MAX {
        let known = writer.known_blocks(only);
        let mut lane = admin
            .backup(node, Some(ShardBackupRequest::CopyExcept(only)))
            .await?;
        for ids in known.chunks(IDS_PER_MESSAGE).chain([&[][..]]) {
            lane.send(ids.as_flattened().to_vec().into())
                .await
                .map_err(retry)?;
        }
        drop(known);
        let mut download = Download::new(node);
        loop {
            match lane.next().await.map_err(retry)? {
                BackupEvent::Chunk(chunk) => writer.receive(&mut download, &chunk).await?,
                BackupEvent::Done => break,
                BackupEvent::Failed(reason) => {
                    if reason == BUSY
                        && let Some(seconds) = pauses.next()
                    {
                        output::note(format_args!("waiting for core-{node}: {reason}"));
                        tokio::time::sleep(Duration::from_secs(seconds)).await;
                        continue 'request;
                    }
                    return Err(abort_error(node, &reason, &writer.repository().location, RESUME));
                }
            }
        }
        if let Some(copies) = writer.complete(download).await? {
            return Ok(copies);
        }
        attempts += 1;
    }
    Err(Failure::new(
        "the repository keeps returning corrupt files",
        &writer.repository().location,
        "check its disk or store, and run `throng ctl backups verify`",
    ))
}
