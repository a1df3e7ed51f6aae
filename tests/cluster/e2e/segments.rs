//! Sealed history as an operator sees it: compaction of a stopped node, and a lost segment with and without peers.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use throng_cluster::cluster_file::ClusterFile;
use throng_cluster::nodes::Nodes;
use throng_cluster::process::{Running, log_file};
use tokio::runtime::Runtime;

use crate::support::{Cluster, PATIENCE, run, until};
use crate::throng;

/// Seals at once and scrubs every second, with one shard per plane.
fn eager(example: String) -> String {
    example
        .replace("session = 2", "session = 1")
        .replace("message = 3", "message = 1")
        .replace("management = 4", "management = 1")
        .replace("seal_after_seconds = 259200", "seal_after_seconds = 0")
        .replace("scrub_interval_seconds = 604800", "scrub_interval_seconds = 1")
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn segments(store: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(store.join("segments")).into_iter().flatten();
    files.map(|file| file.expect("listed").path()).collect()
}

/// Waits until a core node has sealed the message and has no work left.
fn await_sealed(cluster: &Cluster, id: usize) {
    let file = ClusterFile::read(&cluster.dir).expect("a cluster");
    let runtime = Runtime::new().expect("a runtime");
    let counts = || {
        let metrics = runtime.block_on(file.nodes[id - 1].metrics()).ok()?;
        let names = ["throng_core_segments", "throng_core_sealing_shards"];
        Some(names.map(|name| metrics.count(name).expect("exported")))
    };
    until(
        counts,
        |counts| matches!(counts, Some([segments, 0]) if *segments > 0),
    );
}

fn a_compacted_node_rejoins_on_its_own_store(nodes: &mut Nodes, cluster: &Cluster) {
    let store = nodes.store(1);
    run(["ctl", "compact", &text(&store)]).fails("stop the node first");
    nodes.cores[0].kill().expect("killed");
    let sizes = run(["ctl", "compact", "--json", &text(&store)]).exits(0).json();
    assert!(
        sizes["bytes_after"].as_u64() < sizes["bytes_before"].as_u64(),
        "{sizes}"
    );
    // A store that is taken for stale or damaged is moved aside, with this file.
    fs::write(store.join("compacted"), "").expect("written");
    nodes.start_core(1).expect("it starts");
    cluster.ctl_until("verify --live", |verified| verified.is_ok());
    assert!(store.join("compacted").exists());
}

fn a_node_with_peers_replaces_a_damaged_segment(nodes: &mut Nodes, cluster: &Cluster) {
    let store = nodes.store(2);
    nodes.cores[1].stop_cleanly(PATIENCE).expect("stopped");
    for segment in segments(&store) {
        let mut bytes = fs::read(&segment).expect("a segment");
        bytes.iter_mut().for_each(|byte| *byte ^= 1);
        fs::write(&segment, bytes).expect("written");
    }
    let verified = run(["ctl", "verify", &text(&store)]).exits(1);
    let is_named = |segment: &PathBuf| {
        let name = segment.file_name().and_then(|name| name.to_str());
        verified.stdout.contains(name.expect("a name"))
    };
    assert!(segments(&store).iter().any(is_named), "{verified}");
    // The scrubber finds the damage, and the node exits for its service manager to restart it.
    let ended = nodes.spawn_core(2, None).expect("started").wait(PATIENCE);
    assert!(!ended.expect("it ends").success());
    nodes.start_core(2).expect("it starts and resyncs");
    until(|| store.with_extension("damaged").exists(), |exists| !exists);
    cluster.ctl_until("verify --live", |verified| verified.is_ok());
}

/// Starts core node 1 with a log file.
fn start_alone(dir: &Path) -> Running {
    let log = log_file(&dir.join("core.log")).expect("a file");
    let mut command = throng().node_command("core", &dir.join("core.toml"), 1);
    Running::start(command.stderr(log)).expect("started")
}

/// Moves the store of core node 1 aside, restores a backup as a cluster of that node alone, and starts it.
fn restore_alone(dir: &Path, store: &Path, aside: &str) -> Running {
    fs::rename(store, dir.join(aside)).expect("moved");
    let (config, backup) = (text(&dir.join("core.toml")), text(&dir.join("backup")));
    let recover = ["ctl", "recover", "--id=1", "--others-are-lost"];
    run([&recover[..], &["--config", &config, "--copy", &backup]].concat()).ok();
    let mut node = start_alone(dir);
    node.await_ready().expect("ready");
    node
}

fn a_node_without_peers_keeps_its_store_and_advises_the_restore(dir: &Path, mut nodes: Nodes) -> Running {
    let (cluster, store) = (Cluster::at(nodes.cluster()), nodes.store(1));
    cluster.ctl_with("backup", &[&text(&dir.join("backup"))]).ok();
    for node in &mut nodes.cores {
        node.kill().expect("killed");
    }
    let config = fs::read_to_string(dir.join("core.toml")).expect("read");
    let is_peer = |table: &&str| table.contains("\nid = 2\n") || table.contains("\nid = 3\n");
    let tables: Vec<&str> = config.split("\n[").filter(|table| !is_peer(table)).collect();
    let config = tables.join("\n[").replace("replicas = 3", "replicas = 1");
    fs::write(dir.join("core.toml"), config).expect("written");
    let mut node = restore_alone(dir, &store, "of-three");
    await_sealed(&cluster, 1);
    node.kill().expect("killed");

    fs::remove_dir_all(store.join("segments")).expect("removed");
    node = start_alone(dir);
    let advice = "restore a backup with `throng ctl recover --copy";
    let status = cluster.ctl_until("status", |status| status.stdout.contains(advice));
    status.prints(1, ".zst");
    let log = || fs::read_to_string(dir.join("core.log")).expect("a log");
    until(log, |log| log.contains(advice));
    assert!(!node.has_exited().expect("checked") && !store.join("DAMAGED").exists());
    node.kill().expect("killed");
    restore_alone(dir, &store, "damaged")
}

#[test]
fn a_sealed_store_is_compacted_and_a_lost_segment_is_refilled_or_restored() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Nodes::configured(&throng(), dir.path(), 1, &[], eager).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());
    cluster.ctl("api-key add --save operator").ok();
    cluster.create_hall("town", "ann");
    cluster.api(
        "POST",
        "groups/town/channels/hall/messages",
        json!({"text": "hello"}),
    );
    (1..=3).for_each(|id| await_sealed(&cluster, id));

    a_compacted_node_rejoins_on_its_own_store(&mut nodes, &cluster);
    a_node_with_peers_replaces_a_damaged_segment(&mut nodes, &cluster);
    let _node = a_node_without_peers_keeps_its_store_and_advises_the_restore(dir.path(), nodes);
    let page = cluster.get("groups/town/channels/hall/messages");
    assert!(page.to_string().contains("hello"), "{page}");
}
