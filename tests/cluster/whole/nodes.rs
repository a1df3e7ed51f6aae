//! Core nodes come and go while people write: what an operator does with `throng ctl node`.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use throng_cluster::nodes::Nodes;
use throng_cluster::operate;

use crate::{steady, throng};

fn node(cluster: &Path, args: &[&str]) -> Output {
    let cluster = cluster.display().to_string();
    let args = [&["ctl", "node"], &args[..1], &["--cluster", &cluster], &args[1..]].concat();
    throng().run(args).expect("it runs")
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_are_added_replaced_drained_and_removed_under_load() {
    let dir = tempfile::tempdir().expect("a folder");
    let orders = operate::Orders {
        binary: throng(),
        rounds: 6,
        seed: 1,
        dir: dir.path().to_owned(),
    };
    let report = operate::run(&orders).await.expect("the machine lets it run");
    assert!(report.is_sound(orders.rounds), "{report:#?}");
    let [gap, bound] = [report.gap_ms.max, operate::GAP_MS_MAX].map(Duration::from_millis);
    throng_tools::assert_timed("the longest gap in service", gap, bound);
    assert!(report.changes.len() >= 4, "{report:#?}");
}

#[test]
fn a_wrong_step_is_refused_with_the_right_one_and_changes_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let at_first_level = |example| steady(example).replace("# initial_level = 2", "initial_level = 1");
    let nodes = Nodes::configured(&throng(), dir.path(), 1, &[], at_first_level).expect("the nodes serve");
    let cluster = nodes.cluster();
    let refused = |args: &[&str], words: &[&str]| {
        let output = node(&cluster, args);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{args:?}: {said}");
        assert!(words.iter().all(|word| said.contains(word)), "{args:?}: {said}");
    };
    // Nothing is there.
    let add = ["add", "4", "--address", "127.0.0.1:9"];
    refused(&add, &["upgrade finish"]);
    throng().finish_upgrade(&cluster).expect("finished");
    refused(&add, &["does not answer at 127.0.0.1:9", "start it first"]);
    refused(&["remove", "core-3"], &["tolerates no failure", "--force"]);
    refused(&["drain", "7"], &["no such core node"]);
    refused(&["remove", "7"], &["has no core-7"]);
    refused(&["cancel", "3"], &["no change to cancel"]);
    refused(
        &["add", "3", "--address", "127.0.0.1:9"],
        &["already has a node with this id"],
    );
    let dir = cluster.display().to_string();
    let finish = |flags: &[&str]| {
        let args = ["ctl", "upgrade", "finish", "--cluster", &dir];
        throng().run([&args[..], flags].concat()).expect("it runs")
    };
    for flag in ["--without-core", "--without-edge"] {
        assert_eq!(finish(&[flag, "7"]).status.code(), Some(2), "{flag}");
    }
    let member = nodes.address(3).to_string();
    for output in [
        finish(&["--without-edge", "1"]),
        node(&cluster, &["add", "3", "--address", &member]),
    ] {
        let is_unchanged = output.stdout.ends_with(b"nothing was changed\n");
        assert!(output.status.success() && is_unchanged, "{output:?}");
    }
    let dry = node(&cluster, &["drain", "core-2", "--dry-run"]);
    assert!(dry.status.success(), "{dry:?}");
    let list = node(&cluster, &["list", "--json"]);
    let told: serde_json::Value = serde_json::from_slice(&list.stdout).expect("JSON");
    let nodes = told["nodes"].as_array().expect("nodes");
    assert!(
        nodes.len() == 3 && nodes.iter().all(|node| node["votes"] == told["shards"]),
        "{told}"
    );
}
