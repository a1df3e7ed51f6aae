//! A cluster that is lost but for a copy, and goes on with it.

use std::os::unix::fs::chown;
use std::path::Path;
use std::process::Output;

use throng_client::{Client, GroupId};
use throng_cluster::nodes::{Nodes, free_ports};
use throng_cluster::sdk::connect;
use tokio::runtime::Runtime;

use crate::by_hand::{chat, exported};
use crate::throng;

fn done(args: &[&str]) -> String {
    let output: Output = throng().run(args).expect("it runs");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{args:?}: {said}");
    String::from_utf8(output.stdout).expect("text")
}

fn refuses_to_write_what_the_node_cannot_read(data: &Path, recover: &[&str]) {
    if rustix::process::geteuid().is_root() {
        chown(data, Some(65_534), None).expect("given away");
        let refused = throng().run(recover).expect("it runs");
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(said.contains("runuser -u nobody --"), "{said}");
        chown(data, Some(0), None).expect("taken back");
    }
}

fn eve(runtime: &Runtime, nodes: &Nodes) -> Client {
    let connected = runtime.block_on(connect(&throng(), &nodes.cluster(), "eve", 0));
    connected.expect("connected")
}

/// A user who signed up after the backup has lost her number. Her client must get a new session, under her new number.
fn carries_on_as_the_same_user(runtime: &Runtime, nodes: &Nodes, from_before: &Client) {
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
    let cluster = nodes.cluster().display().to_string();
    let status = throng()
        .run(["ctl", "status", "--cluster", &cluster])
        .expect("it runs");
    let printed = String::from_utf8_lossy(&status.stdout);
    assert!(!status.status.success(), "{printed}");
    assert!(
        printed.contains("core-3 has data from before a recovery"),
        "{printed}"
    );
    ctl_api_skips_core_3(nodes);
    nodes.cores[2].kill().expect("killed");
    std::fs::remove_dir_all(data).expect("removed");
}

/// Core node 3 has halted, and is the first Server API in the file.
fn ctl_api_skips_core_3(nodes: &Nodes) {
    let file = std::fs::read(nodes.cluster().join("cluster.json")).expect("read");
    let mut file: serde_json::Value = serde_json::from_slice(&file).expect("JSON");
    let listed = file["nodes"].as_array().expect("nodes");
    let halted = listed.iter().find(|node| node["id"] == "core-3");
    let url = halted.expect("listed")["server_api"].clone();
    assert!(url.is_string(), "{url}");
    file["server_api"] = url;
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("cluster.json"), file.to_string()).expect("written");
    let dir = dir.path().display().to_string();
    done(&["ctl", "api", "--cluster", &dir, "GET", "/v1/groups/after"]);
}

fn ctl_refuses_another_cluster(nodes: &Nodes, dir: &Path) {
    let file = std::fs::read(nodes.cluster().join("cluster.json")).expect("read");
    let mut file: serde_json::Value = serde_json::from_slice(&file).expect("JSON");
    assert!(file["cluster_id"].is_string());
    file["cluster_id"] = "0".repeat(32).into();
    std::fs::write(dir.join("cluster.json"), file.to_string()).expect("written");
    let dir = dir.display().to_string();
    for command in [&["api-key", "list"][..], &["api", "GET", "/v1/groups"][..]] {
        let args = [&["ctl"][..], command, &["--cluster", dir.as_str()][..]].concat();
        let refused = throng().run(args).expect("it runs");
        let printed = String::from_utf8_lossy(&refused.stderr);
        assert!(
            !refused.status.success() && printed.contains("another cluster"),
            "{command:?}: {printed}"
        );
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
    let refused = throng()
        .run([&recover[..], &["--others-are-lost"]].concat())
        .expect("it runs");
    let printed = String::from_utf8_lossy(&refused.stderr);
    assert!(
        printed.contains("core-1 is running") && printed.contains("--new-cluster"),
        "{printed}"
    );
    assert!(!dir.join("staging/store").exists());
    done(&[&recover[..], &["--new-cluster", "--dry-run"]].concat());
}

fn add_the_others(nodes: &mut Nodes, cluster: &str) {
    for id in [2, 3] {
        nodes.start_core(id).expect("it waits");
        let address = nodes.address(id).to_string();
        done(&[
            "ctl",
            "node",
            "add",
            "--cluster",
            cluster,
            &id.to_string(),
            "--address",
            &address,
        ]);
    }
}

#[test]
fn a_copy_becomes_a_cluster_of_one_node_that_takes_others_in() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut nodes = Nodes::start(&throng(), dir.path(), 1, &[]).expect("the nodes serve");
    let cluster = nodes.cluster().display().to_string();
    throng().finish_upgrade(&nodes.cluster()).expect("finished");
    let add_key = ["ctl", "api-key", "add", "--save", "operator"];
    done(&[&add_key[..], &["--cluster", &cluster]].concat());
    chat(dir.path(), &nodes.cluster(), "town", &[]);
    let before = exported(&nodes.cluster(), "town");
    let copy = dir.path().join("copy").display().to_string();
    done(&["ctl", "backup", "--cluster", &cluster, "core-2", &copy]);
    chat(dir.path(), &nodes.cluster(), "village", &[]);
    let runtime = Runtime::new().expect("a runtime");
    let client = eve(&runtime, &nodes);
    ctl_refuses_another_cluster(&nodes, dir.path());
    a_restore_beside_the_running_cluster_needs_a_new_cluster_id(dir.path(), &copy);

    let config = dir.path().join("core.toml").display().to_string();
    let recover = ["ctl", "recover", "--config", &config, "--id", "1"];
    let refused = throng()
        .run([&recover[..], &["--dry-run"]].concat())
        .expect("it runs");
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(said.contains("is running and has data"), "{said}");
    for node in &mut nodes.cores {
        node.kill().expect("killed");
    }
    let data = |id: usize| dir.path().join(format!("throng-data-by-hand/core-{id}"));
    (1..=2).for_each(|id| std::fs::remove_dir_all(data(id)).expect("removed"));
    std::fs::create_dir(data(1)).expect("made");

    refuses_to_write_what_the_node_cannot_read(&data(1), &[&recover[..], &["--copy", &copy]].concat());
    let with_copy = [&recover[..], &["--copy", &copy]].concat();
    let told = done(&[&with_copy[..], &["--dry-run"]].concat());
    assert!(
        told.contains("the newest message is from") && told.ends_with("nothing was changed\n"),
        "{told}"
    );
    assert!(!data(1).join("store").exists());
    for written in ["journal-0", "data/lock.mdb", "spool"] {
        assert!(!Path::new(&copy).join(written).exists(), "{written}");
    }
    let refused = throng().run(&with_copy).expect("it runs");
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(said.contains("no answer from core-2, core-3"), "{said}");
    let told = done(&[&with_copy[..], &["--others-are-lost"]].concat());
    assert!(told.contains("core-1 is now a single-node cluster"), "{told}");
    nodes.start_core(1).expect("it serves");
    // Each message is in its place. Its id has the log's epoch, by which clients learn that the log was made anew.
    let after = exported(&nodes.cluster(), "town");
    let id = &after[before.find("-1-").expect("a message id") + 1..];
    let epoch = id.split('-').next().expect("an epoch");
    assert!(
        u32::from_str_radix(epoch, 16).expect("hexadecimal") > 1_000,
        "{epoch}"
    );
    let before = before.replace("-1-", &format!("-{epoch}-"));
    assert_eq!(after, before);
    // The edge and its clients go on.
    chat(
        dir.path(),
        &nodes.cluster(),
        "after",
        &["--chaos", "client-drop=5"],
    );
    carries_on_as_the_same_user(&runtime, &nodes, &client);
    status_names_an_old_node(&mut nodes, &data(3));
    add_the_others(&mut nodes, &cluster);
    nodes.cores[0].kill().expect("killed");
    chat(dir.path(), &nodes.cluster(), "again", &[]);
    assert_eq!(exported(&nodes.cluster(), "town"), before);
}
