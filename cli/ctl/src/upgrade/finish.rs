//! `throng ctl upgrade finish`: offers a backup, then raises the cluster version.

use std::io::{self, BufRead as _, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use throng_admin::Admin;
use throng_output::failure::{Exit, Failure};
use throng_output::output;
use throng_protocol::cluster::{ClusterVersions, PeerId};
use throng_protocol::ids::{EdgeId, NodeId};
use throng_protocol::model::ClusterVersion;
use tokio::time::{Instant, sleep};

use super::{is_finished, name, show, with_known_edges};
use crate::backup;
use crate::leaders::core_node;

/// How long all shards may take to apply the new cluster version. It allows for an election in each.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Polling interval during that wait. It is much shorter than an election.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

const SEALING_NOTE: &str = "The core nodes now seal old history into compressed segments in the background; `throng ctl status` shows the \
                            progress. Afterwards, `throng ctl compact` returns the disk space (docs/operate/upgrade.md#4-shrink-the-stores).";

/// The arguments of `throng ctl upgrade finish`.
#[derive(Debug, Clone, Args)]
pub struct FinishArgs {
    /// Directory that contains cluster.json
    #[arg(long, value_name = "DIR")]
    cluster: PathBuf,
    /// First back up the cluster to this new directory; afterwards, only that backup allows a rollback
    #[arg(long, value_name = "DIR", conflicts_with = "without_backup")]
    backup: Option<PathBuf>,
    /// Skip the backup
    #[arg(long)]
    without_backup: bool,
    /// Ignore an edge that is permanently gone, as `2` or `edge-2`; may be repeated
    #[arg(long, value_name = "ID", value_parser = edge)]
    without_edge: Vec<u64>,
    /// Give up on a dead core node, as `3` or `core-3`, so that it can be replaced afterwards; may be repeated
    #[arg(long, value_name = "ID", value_parser = core_node)]
    without_core: Vec<u64>,
    /// Print the result as one JSON object
    #[arg(long)]
    json: bool,
}

fn edge(text: &str) -> Result<u64, String> {
    let id = text.strip_prefix("edge-").unwrap_or(text);
    id.parse()
        .map_err(|_| "expected an edge id, such as 2 or edge-2".to_owned())
}

/// Takes a backup if one is wanted, and raises the cluster version. Does neither if the upgrade is already finished or a node blocks it.
pub async fn run(args: FinishArgs) -> Result<Exit, Failure> {
    let admin = Admin::open(&args.cluster).await?;
    let excluded: Vec<EdgeId> = args.without_edge.iter().copied().map(EdgeId).collect();
    let cores: Vec<NodeId> = args.without_core.iter().copied().map(NodeId).collect();
    let mut versions = with_known_edges(admin.file(), admin.versions_without(&excluded).await?, &excluded);
    check_ids(&admin, &versions, &excluded, &cores)?;
    versions.skip_unreachable(&cores);
    if is_finished(&versions) || versions.blockers().next().is_some() {
        if let Some(dir) = &args.backup {
            output::note(no_backup(dir, &versions));
        }
        let exit = show(&versions, args.json);
        if args.json {
            output::note("nothing was changed")
        } else {
            output::print("nothing was changed")
        }
        return Ok(exit);
    }
    if let Some(directory) = backup_directory(&args)? {
        let node = versions.nodes.iter().find_map(|node| match node.peer {
            PeerId::Core(id) if node.wire.is_some() => Some(id),
            _ => None,
        });
        let report = backup::copy(
            &admin,
            backup::Scope {
                node,
                allow_missing: false,
            },
            &directory,
        )
        .await;
        output::note(report.map_err(with_retry_hint)?);
    }
    let level_before = versions.level;
    let versions = admin.finish_upgrade(excluded, cores).await?;
    admin.try_update_file(&args.cluster, |_| ());
    let versions = if is_finished(&versions) {
        await_applied(&admin, versions).await
    } else {
        versions
    };
    let exit = show(&versions, args.json);
    if (level_before + 1..=versions.level).contains(&ClusterVersion::V5.number()) {
        output::note(SEALING_NOTE);
    }
    Ok(exit)
}

/// Refuses to give up on a node that the cluster never had.
fn check_ids(
    admin: &Admin,
    versions: &ClusterVersions,
    edges: &[EdgeId],
    cores: &[NodeId],
) -> Result<(), Failure> {
    let is_unknown = |peer: &PeerId| {
        let is_listed = admin.file().nodes.iter().any(|node| node.id == name(*peer));
        !is_listed && versions.nodes.iter().all(|node| node.peer != *peer)
    };
    let cores = cores.iter().copied().filter(|node| admin.was_never_member(*node));
    let mut peers = edges
        .iter()
        .copied()
        .map(PeerId::Edge)
        .chain(cores.map(PeerId::Core));
    match peers.find(is_unknown) {
        None => Ok(()),
        Some(peer) => Err(Failure::usage(
            format!("neither the cluster nor cluster.json knows {}", name(peer)),
            "the command line",
            "correct the id or omit the flag; `throng ctl upgrade` lists the nodes",
        )),
    }
}

/// The note for `--backup` on a cluster whose upgrade is finished or blocked.
fn no_backup(dir: &Path, versions: &ClusterVersions) -> String {
    let state = if is_finished(versions) {
        "already finished"
    } else {
        "blocked"
    };
    format!(
        "no backup was written to {}, because the upgrade is {state}; `throng ctl backup` takes one at any time",
        dir.display()
    )
}

/// Replaces the advice of a usage error from the backup: the directory may be refused because an interrupted attempt already filled it.
fn with_retry_hint(failure: Failure) -> Failure {
    let next = match failure.exit {
        Exit::Usage => {
            "choose a new directory, or pass `--without-backup` if an interrupted attempt already wrote this backup"
                .to_owned()
        }
        _ => failure.next,
    };
    Failure { next, ..failure }
}

/// The backup directory, or `None` to skip the backup. Without either flag, it prompts on a terminal and fails otherwise.
fn backup_directory(args: &FinishArgs) -> Result<Option<PathBuf>, Failure> {
    if args.backup.is_some() || args.without_backup {
        return Ok(args.backup.clone());
    }
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(
            "after this step, a rollback to the older release requires a backup",
            "the command line",
            "pass `--backup DIR` to take one first, or `--without-backup`",
        ));
    }
    output::note(
        "After this step, a rollback to the older release requires a backup.\nEnter a new directory for the backup, or an empty line to \
         skip it:",
    );
    let mut dir = String::new();
    let read = io::stdin().lock().read_line(&mut dir);
    match read {
        Ok(1..) => Ok(Some(dir.trim()).filter(|dir| !dir.is_empty()).map(PathBuf::from)),
        _ => Err(Failure::usage(
            "no input was given; nothing was changed",
            "stdin",
            "pass `--backup DIR` or `--without-backup`",
        )),
    }
}

/// Waits up to [`APPLY_TIMEOUT`] for every node to apply the new cluster version, and returns the last version report.
async fn await_applied(admin: &Admin, mut versions: ClusterVersions) -> ClusterVersions {
    let deadline = Instant::now() + APPLY_TIMEOUT;
    let is_behind = |versions: &ClusterVersions| {
        let behind = versions
            .nodes
            .iter()
            .find(|node| node.level.is_some_and(|level| level < versions.level));
        behind.map(|node| name(node.peer))
    };
    while let Some(behind) = is_behind(&versions) {
        if Instant::now() > deadline {
            output::note(format_args!(
                "{behind} has not applied the new level to all its shards yet; it will once they have leaders"
            ));
            break;
        }
        sleep(POLL_INTERVAL).await;
        if let Ok(current) = admin.versions().await {
            versions = at_least(&versions, current);
        }
    }
    versions
}

/// Returns the report `current`, with at least the cluster version of `before`: the responding node may not know of the raise yet.
fn at_least(before: &ClusterVersions, current: ClusterVersions) -> ClusterVersions {
    ClusterVersions {
        level: current.level.max(before.level),
        ..current
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_survey_does_not_lower_the_cluster_version() {
        let at = |level| ClusterVersions {
            level,
            newest: 2,
            nodes: Vec::new(),
        };
        assert_eq!(at_least(&at(2), at(1)), at(2));
        assert_eq!(at_least(&at(1), at(2)), at(2));
    }

    #[test]
    fn a_skipped_backup_is_reported_with_the_reason() {
        for (level, state) in [(2, "already finished"), (1, "blocked")] {
            let versions = ClusterVersions {
                level,
                newest: 2,
                nodes: Vec::new(),
            };
            let note = no_backup(Path::new("before"), &versions);
            let start = format!("no backup was written to before, because the upgrade is {state};");
            assert!(note.starts_with(&start), "{note}");
        }
    }
}
