//! `throng ctl recover --shard`: recovers the shards of a running cluster that have lost their quorum for good.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use throng_admin::Admin;
use throng_admin::shard_change::POLL_INTERVAL;
use throng_admin::{datetime, names};
use throng_core::ShardBackup;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::cluster::recovery::{
    RecoverShards, RecoveryReply, RecoveryRequest, RecoveryStage, ShardFreshness, ShardRecovery,
};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{Plane, SHARDS_PER_PLANE_MAX};
use tokio::time::{Instant, sleep};

use crate::rollback;
use crate::store_check::intact_store;

/// The flags that select this form of the command.
pub(super) const FLAGS: [&str; 4] = ["cluster", "shard", "lost", "from"];

/// How long the command waits for the last replicas of shards that serve already, and how often it repeats its progress.
const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, clap::Args)]
#[group(
    requires_all = ["cluster", "shard", "lost"],
    conflicts_with_all = ["NodeArgs", "copy", "split", "fill_from", "allow_empty_shards", "others_are_lost", "new_cluster", "trust_clock"],
)]
#[command(next_help_heading = "Recovering shards of a running cluster")]
pub(super) struct ShardArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR", required = false)]
    cluster: PathBuf,
    /// The shards to recover, separated by commas, or `all` for every shard that has no quorum without the lost nodes
    #[arg(long, value_name = "SHARDS", value_delimiter = ',', value_parser = shard)]
    shard: Vec<ShardSelector>,
    /// The core nodes whose data is gone for good, separated by commas, as `2` or `core-2`; they must be stopped
    #[arg(long, value_name = "NODES", value_delimiter = ',', value_parser = node)]
    lost: Vec<NodeId>,
    /// A backup of this cluster, for the shards that have no surviving replica or only an older one
    #[arg(long, value_name = "BACKUP")]
    from: Option<PathBuf>,
}

/// A shard, or `None` for all.
#[derive(Debug, Clone, Copy)]
struct ShardSelector(Option<ShardId>);

fn shard(text: &str) -> Result<ShardSelector, &'static str> {
    match text.parse() {
        _ if text == "all" => Ok(ShardSelector(None)),
        Ok(id) => Ok(ShardSelector(Some(ShardId(id)))),
        Err(_) => Err("expected a shard id, such as 101, or `all`"),
    }
}

fn node(text: &str) -> Result<NodeId, &'static str> {
    let id = text.strip_prefix("core-").unwrap_or(text).parse();
    id.map(NodeId)
        .map_err(|_| "expected a core node, such as 2 or core-2")
}

pub(super) async fn run(args: &ShardArgs, dry_run: bool, as_json: bool) -> Result<Exit, Failure> {
    let admin = Admin::open(&args.cluster).await?;
    let lost = BTreeSet::from_iter(args.lost.iter().copied());
    let earlier = check_cluster(&admin, &lost).await?;
    let from = args.from.as_ref().map(|dir| {
        Some(dir.join("store"))
            .filter(|store| store.is_dir())
            .unwrap_or_else(|| dir.clone())
    });
    let backup = from
        .as_deref()
        .map(|dir| open(&admin, dir).map(|backup| (dir, backup)))
        .transpose()?;
    let copies = backup.as_ref().map(|(dir, backup)| {
        backup
            .0
            .shard_freshness()
            .map_err(|error| unreadable(dir, &error))
    });
    let copies = copies.transpose()?.unwrap_or_default();
    let request = |dry_run| {
        RecoveryRequest::Recover(RecoverShards {
            shards: args.shard.iter().map(|shard| shard.0).collect(),
            backup: copies.clone(),
            lost: lost.clone(),
            dry_run,
        })
    };
    if !copies.is_empty() {
        check_sources(&call(&admin, request(true)).await?.0, &copies)?;
    }
    let (recoveries, _, mut warnings) = call(&admin, request(dry_run)).await?;
    warnings.extend(
        recoveries
            .iter()
            .filter_map(|recovery| stale_source_warning(recovery, &earlier)),
    );
    let undone = rolled_back(&recoveries);
    if !as_json {
        recoveries
            .iter()
            .map(|recovery| describe(recovery, &copies))
            .chain(undone.iter().map(|line| format!("may be lost: {line}")))
            .for_each(output::print);
    }
    if !dry_run {
        for recovery in recoveries.iter().filter(|recovery| recovery.is_from_backup) {
            upload(&admin, recovery, backup.as_ref()).await?;
        }
        warnings.extend(wait(&admin, &recoveries).await?);
    }
    warnings
        .iter()
        .for_each(|warning| output::note(format_args!("warning: {warning}")));
    output::print(match (as_json, dry_run) {
        (true, _) => {
            let shards: Vec<_> = recoveries.iter().map(to_json).collect();
            let lost: BTreeSet<u64> = args.lost.iter().map(|node| node.0).collect();
            json!({ "dry_run": dry_run, "lost": lost, "shards": shards, "undone": undone, "warnings": warnings }).to_string()
        }
        (false, true) => "dry run: the recovery is possible; nothing was changed".to_owned(),
        (false, false) => format!(
            "the recovered shards serve. Next: start {} on empty data directories, or run `throng ctl node replace`; then run \
             `throng ctl shards balance`, and take a backup",
            names::nodes(&args.lost)
        ),
    });
    Ok(Exit::Holds)
}

/// Checks that no lost node answers and that the meta shard does. Returns the recorded recoveries.
async fn check_cluster(admin: &Admin, lost: &BTreeSet<NodeId>) -> Result<Vec<ShardRecovery>, Failure> {
    let running = admin.responsive(lost).await;
    if !running.is_empty() {
        return Err(Failure::usage(
            format!("a node that is named as lost answers: {}", names::nodes(&running)),
            "the cluster",
            "if it has its data, it is not lost: correct --lost. If it is empty or has halted, stop it until the recovery has ended",
        ));
    }
    let (earlier, ..) = call(admin, RecoveryRequest::Status).await.map_err(|failure| Failure {
        next: format!(
            "{}. If a majority of the meta shard's voters is lost too, or the cluster is below version 4, recover the whole cluster \
             (docs/operate/backup.md#recover-from-a-lost-quorum)",
            failure.next
        ),
        ..failure
    })?;
    Ok(earlier)
}

/// Refuses a backup that is newer than the source of a recovery that an earlier command has begun.
fn check_sources(recoveries: &[ShardRecovery], backup: &[ShardFreshness]) -> Result<(), Failure> {
    let is_older = |recovery: &&ShardRecovery| {
        let resumed = ShardBackup::resumed_at(recovery);
        let is_newer = |copy: &ShardFreshness| copy.end > recovery.source.end && copy.end.index < resumed;
        backup
            .iter()
            .any(|copy| copy.shard == recovery.shard && is_newer(copy))
    };
    let shards: Vec<ShardId> = recoveries
        .iter()
        .filter(is_older)
        .map(|recovery| recovery.shard)
        .collect();
    if shards.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(
        format!(
            "the backup cannot be used: the recovery of {} has already begun from older data",
            names::shards(&shards)
        ),
        "the cluster",
        "finish it with the earlier command, and repeat the changes that only this backup has, such as kicks; name any other shards with --shard",
    ))
}

/// Warns of a source from before the shard's previous recovery.
fn stale_source_warning(recovery: &ShardRecovery, earlier: &[ShardRecovery]) -> Option<String> {
    let previous = earlier
        .iter()
        .find(|previous| previous.shard == recovery.shard && previous.tick < recovery.tick)?;
    (recovery.source.end.index < ShardBackup::resumed_at(previous)).then(|| {
        format!(
            "the source of shard {} predates its previous recovery: use a later backup if there is one",
            recovery.shard
        )
    })
}

/// Verifies a backup, and that it is of this cluster and incarnation.
fn open(admin: &Admin, dir: &Path) -> Result<ShardBackup, Failure> {
    intact_store(dir).map_err(|failure| Failure {
        next: "pass an intact backup with --from. A repository of incremental backups needs `throng ctl fetch` first".to_owned(),
        ..failure
    })?;
    let backup = ShardBackup::open(dir).map_err(|error| unreadable(dir, &error))?;
    let identity = backup.identity().map_err(|error| unreadable(dir, &error))?;
    match identity.zip(admin.identity()) {
        // Its outbox positions may be ahead of the cluster's, so it would drop the resent kicks as duplicates.
        Some((backup_identity, cluster_identity))
            if backup_identity.id() == cluster_identity.id()
                && backup_identity.incarnation() != cluster_identity.incarnation() =>
        {
            Err(Failure::usage(
                "the backup predates the last recovery of the whole cluster",
                dir.display().to_string(),
                "pass a later backup, or recover the whole cluster (docs/operate/backup.md#merge-backups-of-different-ages)",
            ))
        }
        Some((backup_identity, cluster_identity)) if backup_identity.id() == cluster_identity.id() => {
            Ok(backup)
        }
        _ => Err(Failure::usage(
            "the backup is of another cluster",
            dir.display().to_string(),
            "correct --from or --cluster",
        )),
    }
}

fn unreadable(dir: &Path, error: &io::Error) -> Failure {
    Failure::io("reading the backup", dir, error)
}

/// The recoveries, the moving shards and the warnings of a reply.
async fn call(
    admin: &Admin,
    request: RecoveryRequest,
) -> Result<(Vec<ShardRecovery>, Vec<ShardId>, Vec<String>), Failure> {
    match admin.recovery(request).await? {
        RecoveryReply::Recoveries {
            recoveries,
            moving,
            warnings,
        } => Ok((recoveries, moving, warnings)),
        RecoveryReply::Hindered(failure) => Err(Failure::usage(failure.what, "the cluster", failure.next)),
        other => Err(Failure::new(
            format!("unexpected reply: {other:?}"),
            "the cluster",
            "use the release that the cluster runs",
        )),
    }
}

/// Sends a shard of the backup to the node that recovers it, unless that node has it already.
async fn upload(
    admin: &Admin,
    recovery: &ShardRecovery,
    backup: Option<&(&Path, ShardBackup)>,
) -> Result<(), Failure> {
    let Some((dir, backup)) = backup.filter(|_| recovery.stage == RecoveryStage::Planned) else {
        return Ok(());
    };
    output::note(format_args!(
        "uploading shard {} to core-{}",
        recovery.shard, recovery.node
    ));
    let id = datetime::now_ms() << u16::BITS ^ u64::from(std::process::id());
    for part in backup
        .parts(recovery, id)
        .map_err(|error| unreadable(dir, &error))?
    {
        admin
            .upload(recovery.node, part.map_err(|error| unreadable(dir, &error))?)
            .await?;
    }
    Ok(())
}

/// Waits until the shards serve, and for a while longer until they have all replicas. Returns a warning if some have not.
async fn wait(admin: &Admin, planned: &[ShardRecovery]) -> Result<Option<String>, Failure> {
    let mut reported = Vec::new();
    let mut since = Instant::now();
    loop {
        let (mut current, mut moving, _) =
            call(admin, RecoveryRequest::Status)
                .await
                .map_err(|failure| Failure {
                    next: format!(
                        "{}; the recovery is recorded, and continues by itself",
                        failure.next
                    ),
                    ..failure
                })?;
        let is_planned = |shard: ShardId| planned.iter().any(|planned| planned.shard == shard);
        current.retain(|current| is_planned(current.shard) && current.stage < RecoveryStage::Serving);
        moving.retain(|shard| is_planned(*shard));
        let closed: Vec<ShardId> = current.iter().map(|current| current.shard).collect();
        let is_late = since.elapsed() > TIMEOUT;
        if closed.is_empty() && (moving.is_empty() || is_late && reported.is_empty()) {
            let text = format!(
                "replicas of {} are still being filled: see `throng ctl shards list`",
                names::shards(&moving)
            );
            return Ok((!moving.is_empty()).then_some(text));
        }
        if closed != reported || is_late {
            let hint = if is_late {
                ": `throng ctl status` names the nodes and shards that hold it up"
            } else {
                ""
            };
            if !closed.is_empty() {
                output::note(format_args!("waiting for {}{hint}", names::shards(&closed)));
            }
            reported = closed;
            since = Instant::now();
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn plane(shard: ShardId) -> Plane {
    match shard.0.saturating_sub(1) / SHARDS_PER_PLANE_MAX {
        0 => Plane::Management,
        1 => Plane::Message,
        _ => Plane::Session,
    }
}

fn describe(recovery: &ShardRecovery, backup: &[ShardFreshness]) -> String {
    let ShardRecovery {
        shard, node, source, ..
    } = recovery;
    let from = if recovery.is_from_backup {
        "the backup".to_owned()
    } else {
        format!("its replica on core-{node}")
    };
    // Only message shards have a clock, which also dates the other shards of their backup.
    let copies = backup
        .iter()
        .filter(|_| recovery.is_from_backup && backup.contains(source));
    let time_ms = copies.map(|copy| copy.time_ms).fold(source.time_ms, u64::max);
    let time = (time_ms > 0).then(|| format!(" ({} or later)", datetime::timestamp(time_ms)));
    let verb = match recovery.stage {
        RecoveryStage::Serving => "was already recovered",
        _ => "continues",
    };
    format!(
        "{} shard {shard} {verb} from {from} at log index {}{}, on {}",
        names::plane(plane(*shard)),
        source.end.index,
        time.unwrap_or_default(),
        names::nodes(&recovery.nodes)
    )
}

fn to_json(recovery: &ShardRecovery) -> serde_json::Value {
    json!({
        "shard": recovery.shard.0,
        "plane": names::plane(plane(recovery.shard)),
        "source": if recovery.is_from_backup { "backup" } else { "replica" },
        "node": recovery.node.0,
        "applied": recovery.source.end.index,
        "nodes": recovery.nodes.iter().map(|node| node.0).collect::<Vec<_>>(),
    })
}

/// The kinds of change that the recoveries undo if only the lost nodes had them, and what clients notice.
fn rolled_back(recoveries: &[ShardRecovery]) -> Vec<String> {
    let effects = [
        (
            Plane::Management,
            "Pending pushes are dropped, and lost channels are deleted with their messages",
        ),
        (
            Plane::Message,
            "The channels get a new epoch, so their message ids change and they count as unread",
        ),
        (Plane::Session, "Inbox cursors are refused"),
    ];
    let describe = |(effect_plane, effect): (Plane, &str)| {
        let shards = recoveries.iter().map(|recovery| recovery.shard);
        let shards: Vec<ShardId> = shards.filter(|shard| plane(*shard) == effect_plane).collect();
        let kinds = rollback::kinds(&[effect_plane]).join("; ");
        (!shards.is_empty()).then(|| format!("on {}, later {kinds}. {effect}", names::shards(&shards)))
    };
    effects.into_iter().filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use throng_protocol::cluster::LogEnd;

    use super::*;

    #[test]
    fn a_repeated_recovery_refuses_a_backup_with_changes_that_it_has_undone() {
        let copy = |index| ShardFreshness {
            shard: ShardId(1),
            end: LogEnd { term: 1, index },
            time_ms: 0,
        };
        let started = [ShardRecovery {
            shard: ShardId(1),
            tick: 1_000,
            generation: 1,
            node: NodeId(1),
            nodes: Vec::new(),
            lost: BTreeSet::new(),
            source: copy(20),
            is_from_backup: true,
            stage: RecoveryStage::Started,
        }];
        let accepts = |index| check_sources(&started, &[copy(index)]).is_ok();
        assert_eq!([19, 20, 21, u64::MAX].map(accepts), [true, true, false, true]);
    }
}
