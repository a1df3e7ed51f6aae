//! Disaster recovery: a lost cluster is restored from a backup.

use std::os::unix::fs::chown;
use std::path::Path;

use serde_json::json;
use throng_client::{Client, GroupId};
use throng_cluster::nodes::{Nodes, free_ports};

use tokio::runtime::Runtime;

use crate::by_hand::{chat, exported};
use crate::support::{Cluster, run};
use crate::{START, throng, up};

fn root_is_refused_in_a_directory_of_another_user(data: &Path, recover: &[&str]) {
    if rustix::process::geteuid().is_root() {
        chown(data, Some(65_534), None).expect("given away");
        run(recover).fails("runuser -u nobody --");
        chown(data, Some(0), None).expect("taken back");
    }
}

fn eve(runtime: &Runtime, nodes: &Nodes) -> Client {
    runtime.block_on(Cluster::at(nodes.cluster()).connect("eve", 0))
}

/// A user who signed up after the backup has lost her number. Her client must get a new session, under her new number.
fn an_old_client_continues_as_the_same_user(runtime: &Runtime, nodes: &Nodes, from_before: &Client) {
    let club = GroupId::new("club").expect("valid");
    runtime
        .block_on(from_before.create_group(&club))
        .expect("created");
    let groups = runtime.block_on(eve(runtime, nodes).groups(None));
    assert_eq!(groups.expect("listed").groups, [club]);
}

/// Starts core node 3 on its data from before the recovery, and empties its data directory afterwards.
fn status_names_an_old_node(nodes: &mut Nodes, data: &Path) {
    nodes.start_core(3).expect("it listens");
    let cluster = Cluster::at(nodes.cluster());
    let status = cluster.ctl("status");
    let is_named = status.stdout.contains("core-3 has data from before a recovery");
    assert!(!status.is_ok() && is_named, "{status}");
    ctl_api_skips_core_3(&cluster);
    nodes.cores[2].kill().expect("killed");
    std::fs::remove_dir_all(data).expect("removed");
}

/// `ctl api` succeeds even if the first Server API in `cluster.json` is that of core node 3, which has halted.
fn ctl_api_skips_core_3(cluster: &Cluster) {
    let mut file = cluster.file();
    let listed = file["nodes"].as_array().expect("nodes");
    let halted = listed.iter().find(|node| node["id"] == "core-3");
    let url = halted.expect("listed")["server_api"].clone();
    assert!(url.is_string(), "{url}");
    file["server_api"] = url;
    let dir = tempfile::tempdir().expect("a directory");
    let stale = Cluster::with_file(dir.path(), &file);
    stale.ctl("api GET /v1/groups/after").ok();
}

fn ctl_refuses_another_cluster(cluster: &Cluster, dir: &Path) {
    let mut file = cluster.file();
    assert!(file["cluster_id"].is_string());
    file["cluster_id"] = "0".repeat(32).into();
    for command in ["api-key list", "api GET /v1/groups"] {
        Cluster::with_file(dir, &file)
            .ctl(command)
            .fails("another cluster");
    }
}

/// Restores a backup at another address, with the name and the CA of its cluster, which is still running.
fn a_restore_beside_the_running_cluster_needs_a_new_cluster_id(dir: &Path, copy: &str) {
    let (config, address) = (dir.join("staging.toml"), free_ports(1).expect("a port")[0]);
    let text = format!(
        "id = 1\ncluster = 'throng'\ndata = '{0}/staging'\n[tls]\ndevelopment_ca = '{0}/throng-data/tls'\n\
         [shards]\nreplicas = 1\n[[nodes]]\nid = 1\naddr = '{address}'\n",
        dir.display()
    );
    std::fs::write(&config, text).expect("written");
    let config = config.display().to_string();
    let recover = ["ctl", "recover", "--config", &config, "--copy", copy];
    let refused = run([&recover[..], &["--others-are-lost"]].concat());
    refused.fails("core-1 is running").fails("--new-cluster");
    assert!(!dir.join("staging/store").exists());
    run([&recover[..], &["--new-cluster", "--dry-run"]].concat()).ok();
}

fn add_the_others(nodes: &mut Nodes, cluster: &Cluster) {
    for id in [2, 3] {
        nodes.start_core(id).expect("it waits");
        let add = format!("node add {id} --address {}", nodes.address(id));
        cluster.ctl(&add).ok();
    }
}

#[test]
fn a_backup_is_recovered_as_a_single_node_cluster_that_can_grow_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Nodes::start(&throng(), dir.path(), 1, &[]).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());
    throng().finish_upgrade(&nodes.cluster()).expect("finished");
    cluster.ctl("api-key add --save operator").ok();
    chat(dir.path(), &nodes.cluster(), "town", &[]);
    let before = exported(&nodes.cluster(), "town");
    let copy = dir.path().join("copy").display().to_string();
    cluster.ctl_with("backup core-2", &[&copy]).ok();
    chat(dir.path(), &nodes.cluster(), "village", &[]);
    let runtime = Runtime::new().expect("a runtime");
    let client = eve(&runtime, &nodes);
    ctl_refuses_another_cluster(&cluster, dir.path());
    a_restore_beside_the_running_cluster_needs_a_new_cluster_id(dir.path(), &copy);

    let config = dir.path().join("core.toml").display().to_string();
    let recover = ["ctl", "recover", "--config", &config, "--id", "1"];
    run([&recover[..], &["--dry-run"]].concat()).fails("is running and has data");
    for node in &mut nodes.cores {
        node.kill().expect("killed");
    }
    let data = |id: usize| dir.path().join(format!("throng-data-by-hand/core-{id}"));
    (1..=2).for_each(|id| std::fs::remove_dir_all(data(id)).expect("removed"));
    std::fs::create_dir(data(1)).expect("made");

    root_is_refused_in_a_directory_of_another_user(&data(1), &[&recover[..], &["--copy", &copy]].concat());
    let with_copy = [&recover[..], &["--copy", &copy]].concat();
    let printed = run([&with_copy[..], &["--dry-run"]].concat()).ok();
    assert!(
        printed.contains("the newest message is from") && printed.ends_with("nothing was changed\n"),
        "{printed}"
    );
    assert!(!data(1).join("store").exists());
    for written in ["journal-0", "data/lock.mdb", "spool"] {
        assert!(!Path::new(&copy).join(written).exists(), "{written}");
    }
    run(&with_copy).fails("no answer from core-2, core-3");
    let printed = run([&with_copy[..], &["--others-are-lost"]].concat()).ok();
    assert!(
        printed.contains("core-1 is now a single-node cluster"),
        "{printed}"
    );
    nodes.start_core(1).expect("it serves");
    // Every message keeps its seq. Its id has a new epoch, from which clients learn that the log was rebuilt.
    let after = exported(&nodes.cluster(), "town");
    let id = &after[before.find("-1-").expect("a message id") + 1..];
    let epoch = id.split('-').next().expect("an epoch");
    assert!(
        u32::from_str_radix(epoch, 16).expect("hexadecimal") > 1_000,
        "{epoch}"
    );
    let before = before.replace("-1-", &format!("-{epoch}-"));
    assert_eq!(after, before);
    // The edge and its clients continue without a restart.
    chat(
        dir.path(),
        &nodes.cluster(),
        "after",
        &["--chaos", "client-drop=5"],
    );
    an_old_client_continues_as_the_same_user(&runtime, &nodes, &client);
    status_names_an_old_node(&mut nodes, &data(3));
    add_the_others(&mut nodes, &cluster);
    nodes.cores[0].kill().expect("killed");
    chat(dir.path(), &nodes.cluster(), "again", &[]);
    assert_eq!(exported(&nodes.cluster(), "town"), before);
}

/// The steps of "Rehearse a restore" in docs/operate/backup.md.
#[test]
fn up_adds_its_other_nodes_to_a_restored_one() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let data = dir.path().join("data");
    let (mut first, cluster) = (up(&data, 1), Cluster::at(&data));
    let messages = "groups/drill/channels/hall/messages";
    cluster.create_hall("drill", "ann");
    cluster.api("POST", messages, json!({"sender": "ann", "text": "before"}));
    let (config, copy) = (path("data/core-1/config.toml"), path("copy"));
    cluster.ctl_with("backup", &[&copy]).ok();
    cluster.api("POST", messages, json!({"sender": "ann", "text": "after"}));
    first.stop_cleanly(START).expect("stopped");

    let recover = |flag| run(["ctl", "recover", "--config", &config, "--copy", &copy, flag]);
    recover("--dry-run").prints(0, "nothing was changed");
    recover("--others-are-lost").fails("this core node has data");
    for id in 1..=3 {
        std::fs::remove_dir_all(data.join(format!("core-{id}/store"))).expect("removed");
    }
    recover("--others-are-lost").ok();
    let _second = up(&data, 1);
    let page = cluster.get(messages).to_string();
    assert!(
        page.contains("\"before\"") && !page.contains("\"after\""),
        "{page}"
    );
    cluster.ctl_until("status", |status| status.stdout.matches("may fail").count() == 3);
}
