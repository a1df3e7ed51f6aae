//! A backup is restored on several core nodes, none of which gets all history.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use throng_cluster::nodes::Nodes;

use crate::by_hand::chat;
use crate::support::{Cluster, run, until};
use crate::throng;

/// One more than the meta shard has voters, so that it has a learner.
const NODES: [usize; 4] = [1, 2, 3, 4];

/// The channels of a generated trace.
const CHANNELS: usize = 6;

/// Four message shards, which seal their messages at once.
fn configure(example: String) -> String {
    let lines = example
        .lines()
        .filter(|line| !line.starts_with("seal_after_seconds"));
    let text = lines.map(|line| format!("{line}\n")).collect::<Vec<_>>().concat();
    text.replace("\n[storage]\n", "\n[storage]\nseal_after_seconds = 0\n")
        .replace("\nmanagement = 4\n", "\nmanagement = 1\n")
        .replace("\nmessage = 3\n", "\nmessage = 4\n")
        .replace("\nsession = 2\n", "\nsession = 1\n")
}

/// The contents of the segments of a store.
fn segments(store: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = fs::read_dir(store.join("segments"))
        .into_iter()
        .flatten()
        .flatten();
    files
        .map(|file| (file.file_name().into(), fs::read(file.path()).expect("read")))
        .collect()
}

/// The shards of which a store has segments.
fn sealed_shards(store: &Path) -> BTreeSet<String> {
    let shard = |name: PathBuf| Some(name.to_str()?.split_once('-')?.0.to_owned());
    segments(store).into_keys().filter_map(shard).collect()
}

/// The entries of the replayed channels, without their ids, which a recovery changes.
fn history(cluster: &Cluster) -> Vec<Value> {
    let logs = (0..CHANNELS).map(|channel| cluster.export("town", &format!("channel-{channel}")));
    let entry = |line| {
        let entry: Value = serde_json::from_str(line).expect("JSON");
        json!([entry["seq"], entry["sender"], entry["ts"], entry["hash"]])
    };
    logs.collect::<String>().lines().map(entry).collect()
}

#[test]
fn a_backup_is_restored_on_several_nodes_of_which_none_gets_all_history() {
    let temporary = tempfile::tempdir().expect("a directory");
    let dir = temporary.path();
    let mut nodes = Nodes::in_zones(&throng(), dir, 1, &NODES, configure).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());
    cluster.ctl("api-key add --save operator").ok();
    chat(dir, &nodes.cluster(), "town", &[]);
    let before = history(&cluster);
    let [config, backup, split] = ["core.toml", "backup", "split"].map(|name| dir.join(name));
    let [config_arg, backup_arg, split_arg] =
        [&config, &backup, &split].map(|dir| dir.to_str().expect("UTF-8"));
    let back_up = || {
        let _ = fs::remove_dir_all(&backup);
        cluster.ctl_with("backup core-1", &[backup_arg]).ok();
        Vec::from_iter(sealed_shards(&backup))
    };
    let sealed = until(back_up, |shards| shards.len() > 1);
    let original = segments(&backup);
    let recover = || {
        let paths = ["--config", config_arg, "--copy", backup_arg, "--split", split_arg];
        run([&["ctl", "recover", "--id", "1", "--others-are-lost"][..], &paths].concat())
    };
    recover().fails("core-1 is running and has data");
    for node in &mut nodes.cores {
        node.kill().expect("killed");
    }

    // The remains of an interrupted attempt are replaced, but finished stores are not.
    for remains in ["recovery.tmp/data", "core-2/store.copying/data"] {
        fs::create_dir_all(split.join(remains)).expect("created");
    }
    recover().prints(0, "restored for 4 core nodes");
    recover().fails("already has a store");
    assert!(segments(&backup) == original, "the backup has changed");
    // The restored stores must depend on no file of the backup.
    fs::remove_dir_all(&backup).expect("removed");
    let mut restored = Vec::new();
    for id in NODES {
        let store = nodes.store(id);
        let data = store.parent().expect("a data directory");
        fs::remove_dir_all(data).expect("removed");
        fs::rename(split.join(format!("core-{id}")), data).expect("moved");
        let shards = sealed_shards(&store);
        assert!(shards.len() <= 1, "core-{id} has {shards:?}");
        restored.extend(shards);
    }
    restored.sort();
    assert_eq!(restored, sealed);
    assert_eq!(fs::read_dir(&split).expect("listed").count(), 0);

    for id in NODES {
        nodes.start_core(id).expect("it listens");
    }
    let warning = "with fewer than 3 replicas";
    cluster.ctl_until("status", |status| {
        status.is_ok() && status.text().contains(warning)
    });
    assert_eq!(history(&cluster), before);
    let balanced = cluster.change("shards balance --json").json();
    let shards = balanced["shards"].as_array().expect("shards");
    for id in NODES {
        let has_replica = |shard: &&Value| shard["voters"].as_array().expect("voters").contains(&json!(id));
        let message_shards = shards.iter().filter(|shard| shard["plane"] == "message");
        assert_eq!(message_shards.filter(has_replica).count(), 3, "{balanced}");
    }
    assert!(!cluster.ctl("status").text().contains(warning));
    for channel in 0..CHANNELS {
        let path = format!("groups/town/channels/channel-{channel}/messages");
        cluster.api("POST", &path, json!({"text": "after the restore"}));
    }
    cluster.ctl("verify --live").ok();
}
