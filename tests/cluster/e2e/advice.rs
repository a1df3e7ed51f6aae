//! Follows the advice of `ctl status` and `/readyz` that needs real processes: the end of a drain, and each kind of recovery.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use throng_cluster::nodes::Nodes;
use throng_cluster::system::{Shape, System};

use crate::support::{Cluster, Finished, eventually, run};
use crate::throng;

/// Five nodes in three zones with three replicas of each shard, and a message on shard 101. Also returns that shard's nodes.
fn spread(dir: &Path) -> (Nodes, Cluster, Vec<usize>) {
    let few_shards = |text: String| {
        text.replace("session = 2", "session = 1")
            .replace("message = 3", "message = 1")
            .replace("management = 4", "management = 1")
    };
    let nodes = Nodes::in_zones(&throng(), dir, 1, &[1, 2, 3, 1, 2], few_shards).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());
    let placed = cluster.change("shards balance --replicas 3 --json").json();
    cluster.ctl("api-key add --save operator").ok();
    cluster.create_hall("town", "ann");
    cluster.api(
        "POST",
        "groups/town/channels/hall/messages",
        json!({"text": "hello"}),
    );
    let voters = serde_json::from_value(placed["shards"][2]["nodes"].clone()).expect("node ids");
    (nodes, cluster, voters)
}

/// Waits until `ctl status` advises a `throng ctl` command that begins with `start` and contains `part`, and returns it.
fn advised(cluster: &Cluster, start: &str, part: &str) -> String {
    let find = |status: &Finished| {
        let mut commands = status
            .stdout
            .split('`')
            .filter_map(|text| text.strip_prefix("throng ctl "));
        commands
            .find(|line| line.starts_with(start) && line.contains(part))
            .map(str::to_owned)
    };
    find(&cluster.ctl_until("status", |status| find(status).is_some())).expect("found")
}

fn kill(nodes: &mut Nodes, ids: &[usize]) {
    for id in ids {
        let node = &mut nodes.cores[id - 1];
        if !node.has_exited().expect("a status") {
            node.kill().expect("killed");
        }
    }
}

/// Runs an offline recovery on a node.
fn recover(dir: &Path, id: usize, line: &str) -> Finished {
    let line = format!(
        "ctl {line} --id {id} --others-are-lost --config {}",
        dir.join("core.toml").display()
    );
    run(line.split(' '))
}

fn a_second_drain_is_refused_until_the_first_node_has_restarted(
    nodes: &mut Nodes,
    cluster: &Cluster,
    [first, second]: [usize; 2],
) {
    cluster.ctl_until(&format!("node drain {first}"), Finished::is_ok);
    let drain = format!("node drain {second} --dry-run");
    let refused = cluster.ctl(&drain).prints(2, &format!("core-{first} is drained"));
    refused.prints(2, &format!("restart core-{first}"));
    let status = cluster.ctl_until("status --json", Finished::is_ok).json();
    let of = |id: usize, field: &str| -> Value { status["nodes"][id - 1][field].clone() };
    assert!(
        of(first, "state") == "drained" && of(second, "may_fail") == false,
        "{status}"
    );
    assert!(
        status["tolerated_failures"] == 0 && status["erasures"]["unfinished"] == 0,
        "{status}"
    );
    kill(nodes, &[first]);
    nodes.start_core(first).expect("it starts");
    cluster.ctl_until(&drain, Finished::is_ok);
}

#[test]
fn stale_nodes_lead_to_the_online_recovery_of_their_shards() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut nodes, cluster, voters) = spread(dir.path());
    let (before, lost) = (
        cluster.export("town", "hall"),
        [voters[0].min(voters[1]), voters[0].max(voters[1])],
    );
    a_second_drain_is_refused_until_the_first_node_has_restarted(&mut nodes, &cluster, lost);
    // A store is stale once its node has been rebuilt without it.
    let old = |id: usize| dir.path().join(format!("old-{id}"));
    for id in lost {
        kill(&mut nodes, &[id]);
        fs::rename(nodes.store(id), old(id)).expect("moved");
        nodes.start_core(id).expect("it starts");
        cluster.ctl_until("status --json", |status| {
            status.is_ok() && status.json()["nodes"][id - 1]["state"] == "up"
        });
    }
    kill(&mut nodes, &lost);
    for id in lost {
        fs::remove_dir_all(nodes.store(id)).expect("removed");
        fs::rename(old(id), nodes.store(id)).expect("moved");
        nodes.start_core(id).expect("it starts");
    }
    let are_stale = |status: &Finished| {
        lost.iter()
            .all(|id| status.json()["nodes"][id - 1]["state"] == "stale")
    };
    cluster
        .ctl_until("status --json", are_stale)
        .prints(1, "run `throng ctl status` before you stop any node");
    let backup = cluster.ctl_with(
        "backup --json",
        &[&dir.path().join("backup").display().to_string()],
    );
    let without_quorum = backup.exits(0).json()["without_quorum"].to_string();
    assert!(without_quorum.contains("101"), "{without_quorum}");

    let command = advised(
        &cluster,
        "recover --shard ",
        &format!("--lost {},{}", lost[0], lost[1]),
    );
    kill(&mut nodes, &lost);
    cluster.change(&command);
    assert_eq!(
        cluster.export("town", "hall").lines().count(),
        before.lines().count()
    );
}

#[test]
fn spread_shards_without_a_meta_quorum_are_recovered_from_a_backup_or_from_all_stores() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut nodes, cluster, _) = spread(dir.path());
    let (before, path) = (cluster.export("town", "hall"), |name: &str| {
        dir.path().join(name).display().to_string()
    });
    cluster.ctl_with("backup", &[&path("older")]).ok();
    kill(&mut nodes, &[1, 3, 5]);
    let backup = advised(&cluster, "backup", "DEST").replace("DEST", &path("rescue"));
    let restore = advised(&cluster, "recover", "--copy DEST");
    cluster.ctl(&backup).ok();
    kill(&mut nodes, &[2, 4]);

    // No store has all shards. This is also the way out of a mistaken recovery, whose halted nodes serve no backup.
    let id = (1..=3)
        .find(|id| !recover(dir.path(), *id, "recover --dry-run").is_ok())
        .expect("one lacks a shard");
    recover(dir.path(), id, "recover").fails("add --fill-from with the `store` of each");
    let others = (1..=5).filter(|other| *other != id);
    let flags: Vec<String> = others
        .map(|other| format!("--fill-from {}", nodes.store(other).display()))
        .collect();
    recover(dir.path(), id, &format!("recover {}", flags.join(" "))).ok();
    assert!(nodes.store(id).with_extension("before-recovery").exists());
    let serves = |nodes: &mut Nodes| {
        nodes.start_core(id).expect("it starts");
        assert_eq!(
            cluster.export("town", "hall").lines().count(),
            before.lines().count()
        );
        cluster
            .ctl_until("status", Finished::is_ok)
            .prints(0, "no replication factor since its recovery");
        kill(nodes, &[id]);
    };
    serves(&mut nodes);

    fs::remove_dir_all(nodes.store(id)).expect("removed");
    let restore = restore
        .replace("DEST", &path("rescue"))
        .replace("OLDER_BACKUP", &path("older"));
    recover(dir.path(), id, &restore).ok();
    serves(&mut nodes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_waits_to_be_rebuilt_is_alive_and_leads_to_the_recovery_of_the_survivor() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let shape = Shape {
        edges: 1,
        regions: 0,
        management: 1,
        message: 1,
        snapshot_every: 20_000,
        log_keep: 2_000,
        settings: "",
    };
    let mut system = System::start(&throng(), dir.path(), 1, shape)
        .await
        .expect("it starts");
    let cluster = Cluster::at(system.cluster());
    cluster.ctl("api-key add --save operator").ok();
    (1..=2).for_each(|id| system.kill_core(id).expect("killed"));
    for file in fs::read_dir(&system.stores()[0]).expect("a store").flatten() {
        if file.file_name().to_string_lossy().starts_with("journal-") {
            fs::remove_file(file.path()).expect("removed");
        }
    }
    system.spawn_core(1).expect("started");
    let waits = |answer: &Option<(bool, String)>| matches!(answer, Some((false, text)) if text.contains("`throng ctl status`"));
    eventually(async || system.readyz(1).await, waits).await;
    let alive = eventually(async || system.observe(1, "/healthz").await, Option::is_some);
    assert_eq!(alive.await, Some((true, "ok\n".to_owned())));
    cluster.ctl_until("status", |status| {
        status.stdout.contains("run `throng ctl recover` on core node 3")
    });
    system.kill_all().expect("killed");
    recover(dir.path(), 3, "recover").ok();
    system.spawn_core(3).expect("started");
    cluster.ctl_until("api-key list", |keys| keys.stdout.contains("operator"));
}
