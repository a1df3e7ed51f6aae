//! Nodes of both builds apply the same log, and must store identical records, byte for byte.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
use throng_protocol::model::ClusterVersion;
use throng_raft_store::inspect::{EntryKind, Replica};
use throng_state::command::Command;

use super::report::{Records, Report};
use super::workload::Workload;
use super::{Orders, PATIENCE};
use crate::ctl::Ctl;
use crate::logs;
use crate::process::Binary;
use crate::status::Status;
use crate::system::{CORES, Shape, System};

/// The commands that the logs must contain: those that the workload causes. It causes no `PutMap`.
const KINDS: [&str; 24] = [
    "Management AddNumberRange",
    "Management Access",
    "Management ArchiveChannel",
    "Management CreateChannel",
    "Management CreateGroup",
    "Management Join",
    "Management JoinAll",
    "Management Kick",
    "Management Leave",
    "Management Mute",
    "Management OutboxAcked",
    "Management Purge",
    "Management RegisterUser",
    "Management Roles",
    "Management SetLimits",
    "Management SetRetention",
    "Message Append",
    "Message Change",
    "Message Deliver",
    "Message OutboxAcked",
    "Message Purge",
    "Message Sweep",
    "Session Deliver",
    "Session Hide",
];

/// Runs the workload under leaders of each build in turn, with the other build among the followers.
pub async fn run(orders: &Orders, dir: &Path, report: &mut Report) -> Result<()> {
    let (old, new) = (&orders.released.binary, &orders.binary);
    // The logs keep every command, so that the applied ones can be listed.
    let mut system = orders.start_released(dir, orders.seed, Shape::LONG_LOGS).await?;
    let cluster = system.cluster();
    let records = report.records.insert(Records::default());
    let workload = |group| Workload {
        binary: new,
        cluster: &cluster,
        group,
    };
    // A restarted node has handed over its shards, so it leads none.
    restart(&mut system, 1, new)?;
    records.led_by_old = led_by(&Status::ask(new, &cluster)?, &[2, 3]);
    let first = workload("town");
    first.run().await.context("under leaders of the released build")?;
    restart(&mut system, 2, new)?;
    restart(&mut system, 3, old)?;
    records.led_by_new = led_by(&Status::ask(new, &cluster)?, &[1, 2]);
    let second = workload("village");
    second.run().await.context("under leaders of the new build")?;
    let deadline = Instant::now() + PATIENCE;
    while !(first.has_expired_messages()? && second.has_expired_messages()?) {
        ensure!(Instant::now() < deadline, "retention removes nothing");
    }
    // Nodes write applied records some seconds later, but at once for a backup. The first release has neither the delay nor backups.
    let delaying = if orders.released.release.level > ClusterVersion::V1 {
        CORES
    } else {
        CORES - 1
    };
    let records_backups = orders.released.release.level >= ClusterVersion::V3;
    if records_backups {
        // Each backup adds an entry to the meta shard, so its replicas are not flushed at one index. They are compared here instead.
        let verified = Ctl::new(new, &cluster).tool(&["ctl", "verify", "--live"]);
        verified.context("the replicas differ")?;
    }
    flush_at_rest(new, &cluster, dir, delaying, records_backups)?;
    let mut nodes = system.kill_and_read()?;
    let compared = logs::compare(&nodes);
    records.shards = nodes.first().map_or(0, Vec::len) as u64;
    (records.states, records.divergent) = (compared.states, compared.divergent);
    let kinds = kinds(nodes.iter().flatten())?;
    let missing: Vec<&str> = KINDS.into_iter().filter(|kind| !kinds.contains(*kind)).collect();
    records.kinds = kinds.len() as u64;
    report.failures.extend(compared.violations);
    if records_backups {
        for replicas in &mut nodes {
            replicas.retain(|replica| replica.shard.0 != 0);
        }
        // `verify --live` has compared the three pairs of the meta shard's replicas.
        records.states = logs::compare(&nodes).states + 3;
    }
    if !missing.is_empty() {
        report.failures.push(format!("no log has commands {missing:?}"));
    }
    Ok(())
}

fn restart(system: &mut System, id: usize, build: &Binary) -> Result<()> {
    system.use_binary(build);
    system.restart_core(id)
}

/// Shards led by one of these nodes.
fn led_by(status: &Status, nodes: &[u64]) -> u64 {
    let shards: BTreeSet<u32> = status.shards.iter().map(|replica| replica.shard).collect();
    let leaders = shards.into_iter().filter_map(|shard| status.leader(shard));
    leaders.filter(|leader| nodes.contains(leader)).count() as u64
}

/// Backs up the first `nodes` core nodes, which flushes their stores. Repeats that until the applied indexes are the same before and
/// after the backups, because a periodic purge may be committed in between.
fn flush_at_rest(binary: &Binary, cluster: &Path, dir: &Path, nodes: usize, skips_meta: bool) -> Result<()> {
    let deadline = Instant::now() + PATIENCE;
    let indexes = || {
        let mut indexes = await_equal_indexes(binary, cluster)?;
        indexes.retain(|(shard, _)| !(skips_meta && *shard == 0));
        anyhow::Ok(indexes)
    };
    let (mut before, mut round) = (indexes()?, 0);
    loop {
        for id in 1..=nodes {
            let copy = dir.join(format!("copy-{round}-{id}")).display().to_string();
            Ctl::new(binary, cluster).tool(&["ctl", "backup", &format!("core-{id}"), &copy])?;
        }
        let after = indexes()?;
        if after == before {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "the logs keep growing: {after:?}");
        (before, round) = (after, round + 1);
    }
}

/// Waits until all replicas of each shard report the same applied index twice in a row. Returns each replica's shard and index.
fn await_equal_indexes(binary: &Binary, cluster: &Path) -> Result<Vec<(u32, u64)>> {
    let deadline = Instant::now() + PATIENCE;
    let mut before = None;
    loop {
        let status = Status::ask(binary, cluster)?;
        let mut indexes: Vec<(u32, u64)> = status.shards.iter().map(|one| (one.shard, one.applied)).collect();
        indexes.sort_unstable();
        let mut distinct = indexes.clone();
        distinct.dedup();
        let are_equal = distinct.len() * CORES == indexes.len() && !indexes.is_empty();
        if are_equal && before.as_ref() == Some(&indexes) {
            return Ok(indexes);
        }
        before = Some(indexes);
        ensure!(
            Instant::now() < deadline,
            "the nodes do not come to rest: {status:?}"
        );
    }
}

/// The kinds of command in the replicas' logs.
fn kinds<'a>(replicas: impl Iterator<Item = &'a Replica>) -> Result<BTreeSet<String>> {
    let mut kinds = BTreeSet::new();
    let entries = replicas.flat_map(|replica| &replica.log);
    for entry in entries.filter(|entry| entry.kind == EntryKind::Command) {
        let command = Command::decode(&entry.payload);
        let command = command.map_err(|error| anyhow!("{entry:?} is no command: {error}"))?;
        kinds.insert(kind(&format!("{command:?}")));
    }
    Ok(kinds)
}

/// The first two identifiers of a command's `Debug` output: its plane and its name.
fn kind(shown: &str) -> String {
    let names = shown.split(|c: char| !c.is_alphanumeric());
    let names: Vec<&str> = names.filter(|name| !name.is_empty()).take(2).collect();
    names.join(" ")
}

#[cfg(test)]
mod tests {
    use throng_state::command::ManagementCommand;

    use super::*;

    #[test]
    fn the_kind_of_a_command_is_its_plane_and_its_name() {
        let purge = Command::Management(ManagementCommand::Purge);
        assert_eq!(kind(&format!("{purge:?}")), "Management Purge");
        let acked = Command::Management(ManagementCommand::OutboxAcked {
            target: throng_protocol::ids::ShardId(7),
            through: 3,
        });
        assert_eq!(kind(&format!("{acked:?}")), "Management OutboxAcked");
    }
}
