//! The signals that operators watch: stalled and diverged replicas, storage and backup metrics, and JSON logs.

use std::time::SystemTime;

use rustix::process::Signal;
use serde_json::{Value, json};
use throng_cluster::logs;
use throng_cluster::status::Status;
use throng_cluster::system::{CORES, Shape, System};
use throng_protocol::ids::ShardId;

use crate::support::{Cluster, Finished, eventually, run};
use crate::{SERVES, START, throng};

const SHAPE: Shape = Shape {
    edges: 1,
    regions: 0,
    management: 1,
    message: 1,
    snapshot_every: 20_000,
    log_keep: 2_000,
    settings: "",
};

const LAST_BACKUP: &str = "throng_core_last_backup_timestamp_seconds";

fn ctl(system: &System, line: &str) -> Finished {
    Cluster::at(system.cluster()).ctl(line)
}

/// The response of a running node, which on a busy machine may miss the timeout of one request.
async fn observe(system: &System, id: usize, path: &str) -> (bool, String) {
    let response = eventually(async || system.observe(id, path).await, Option::is_some);
    response.await.expect("a response")
}

async fn metric(system: &System, id: usize, name: &str) -> Option<u64> {
    let (_, text) = observe(system, id, "/metrics").await;
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value?.parse().ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_and_stalled_and_diverged_replicas_are_reported() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = System::start(&throng(), dir.path(), 1, SHAPE)
        .await
        .expect("it starts");
    system.finish_upgrade().expect("finished");
    let text = ctl(&system, "verify --live").ok();
    assert!(text.starts_with("all replicas agree"), "{text}");
    let backed_up = a_backup_is_recorded(&system).await;
    a_hung_leader_is_replaced_and_blocks_the_drain_of_another_node(&system).await;

    system.stop_core(2).expect("stopped");
    let diverged = logs::diverge(&system.stores()[1], ShardId(101)).await;
    diverged.expect("written");
    system.spawn_core(2).expect("started");
    system.await_core(2).expect("ready");
    assert!(metric(&system, 2, LAST_BACKUP).await >= Some(backed_up));
    let text = ctl(&system, "verify --live --json").exits(1).text();
    let report: Value = serde_json::from_str(text.lines().next().expect("a line")).expect("JSON");
    assert_eq!(report["consistent"], false, "{text}");
    for shard in report["shards"].as_array().expect("shards") {
        let expected = if shard["shard"] == 101 {
            json!(["core-2"])
        } else {
            json!([])
        };
        assert_eq!(shard["divergent"], expected, "{text}");
    }
    assert!(text.contains("shard 101: the state of core-2 differs"), "{text}");
}

/// Returns a time before the backup.
async fn a_backup_is_recorded(system: &System) -> u64 {
    let value = async |name| metric(system, 1, name).await.expect("exported");
    assert_eq!(value(LAST_BACKUP).await, 0);
    let (size, free) = (
        value("throng_core_store_size_bytes").await,
        value("throng_core_disk_free_bytes").await,
    );
    assert!(size > 0 && size < value("throng_core_store_size_max_bytes").await);
    assert!(free > 0 && free < value("throng_core_disk_size_bytes").await);
    let before = SystemTime::UNIX_EPOCH.elapsed().expect("a clock").as_secs() - 1;
    let backup = system.dir().join("backup").display().to_string();
    Cluster::at(system.cluster())
        .ctl_with("backup core-3", &[&backup])
        .ok();
    // Another node exports the time.
    eventually(async || value(LAST_BACKUP).await, |time| *time >= before).await;
    before
}

async fn a_hung_leader_is_replaced_and_blocks_the_drain_of_another_node(system: &System) {
    let leader = async || {
        let status = Status::ask(&throng(), &system.cluster()).expect("a status");
        status.leader(0).map(|node| node as usize)
    };
    let stalled = eventually(leader, Option::is_some).await.expect("a leader");
    let other = stalled % CORES + 1;
    // No client writes, so the node must find the stall by itself.
    system.disks[stalled - 1].hold().expect("held");
    eventually(leader, |node| node.is_some_and(|node| node != stalled)).await;
    let gauge = async || metric(system, stalled, "throng_core_disk_stalled").await;
    eventually(gauge, |value| *value == Some(1)).await;
    ctl(system, "api-key add second").ok();
    let (is_ready, text) = observe(system, stalled, "/readyz").await;
    assert!(!is_ready && text.contains("disk is stalled"), "{text}");
    eventually(async || system.is_ready(other).await, |ready| *ready).await;
    let drain = format!("node drain --dry-run {other}");
    for (line, code) in [("status", 1), (&drain, 2)] {
        let named = ctl(system, line).reports(code, &format!("core-{stalled}: "));
        named.reports(code, "disk is stalled");
    }
    system.disks[stalled - 1].release().expect("released");
    eventually(async || system.is_ready(stalled).await, |ready| *ready).await;
    eventually(async || ctl(system, &drain), |drain| drain.code == Some(0)).await;
}

fn json_lines(log: &[u8]) -> Vec<Value> {
    let log = String::from_utf8_lossy(log);
    let parse = |line: &str| serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line}"));
    log.lines().map(parse).collect()
}

#[test]
fn logs_and_startup_errors_are_json_on_request() {
    for role in ["core", "gateway"] {
        let args = [role, "--log-format", "json", "--config", "no \"such\" file"];
        let output = run(args);
        let [error] = &json_lines(output.stderr.as_bytes())[..] else {
            panic!("{output:?}")
        };
        assert_eq!(error["level"], "ERROR");
        assert_eq!(error["fields"]["exit_code"], json!(output.code));
    }
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().display().to_string();
    let args = ["up", "--dir", &path, "--core-nodes", "1", "--log-format", "json"];
    let mut up = throng().start(args).expect("up starts");
    up.wait_for_line(SERVES, START).expect("up serves");
    up.signal(Signal::INT).expect("signalled");
    up.wait(START).expect("it ends");
    let log = |name| json_lines(&std::fs::read(dir.path().join("logs").join(name)).expect("a log"));
    let core = log("core-1.log");
    let start = core.iter().find(|line| line["message"] == "core node 1 starts");
    let start = start.unwrap_or_else(|| panic!("{core:?}"));
    assert!(
        start["timestamp"]
            .as_str()
            .is_some_and(|time| time.ends_with('Z'))
    );
    assert!(start["fields"]["listen"].is_string(), "{start}");
    assert!(!log("edge-1.log").is_empty());
}
