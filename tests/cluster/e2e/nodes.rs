//! Membership changes with `throng ctl node`: under load, and with bad input.

use std::time::Duration;

use throng_cluster::nodes::Nodes;
use throng_cluster::operate;

use crate::support::Cluster;
use crate::{steady, throng};

#[tokio::test(flavor = "multi_thread")]
async fn nodes_are_added_replaced_drained_and_removed_under_load() {
    let dir = tempfile::tempdir().expect("a directory");
    let orders = operate::Orders {
        binary: throng(),
        rounds: 6,
        seed: 1,
        dir: dir.path().to_owned(),
    };
    let report = operate::run(&orders).await.expect("the run can be set up");
    assert!(report.is_sound(orders.rounds), "{report:#?}");
    let [gap, bound] = [report.gap_ms.max, operate::GAP_MS_MAX].map(Duration::from_millis);
    throng_tools::assert_timed("the longest gap in service", gap, bound);
    assert!(report.changes.len() >= 4, "{report:#?}");
}

#[test]
fn an_invalid_membership_change_is_refused_with_advice_and_changes_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let at_first_level = |example| steady(example).replace("# initial_level = 2", "initial_level = 1");
    let nodes = Nodes::configured(&throng(), dir.path(), 1, &[], at_first_level).expect("the nodes serve");
    let cluster = Cluster::at(nodes.cluster());
    // No node listens at this address.
    let add = "node add 4 --address 127.0.0.1:9";
    cluster.ctl(add).prints(2, "upgrade finish");
    throng().finish_upgrade(&cluster.dir).expect("finished");
    for (command, words) in [
        (add, &["does not answer at 127.0.0.1:9", "start it first"][..]),
        ("node remove core-3", &["tolerates no failure", "--force"]),
        ("node drain 7", &["no such core node"]),
        ("node remove 7", &["has no core-7"]),
        ("node cancel 3", &["no change to cancel"]),
        (
            "node add 3 --address 127.0.0.1:9",
            &["already has a node with this id"],
        ),
        ("upgrade finish --without-core 7", &[]),
        ("upgrade finish --without-edge 7", &[]),
    ] {
        let refused = cluster.ctl(command).exits(2);
        assert!(
            words.iter().all(|word| refused.stderr.contains(word)),
            "{refused}"
        );
    }
    let add_member = format!("node add 3 --address {}", nodes.address(3));
    for command in ["upgrade finish --without-edge 1", &add_member] {
        let printed = cluster.ctl(command).ok();
        assert!(printed.ends_with("nothing was changed\n"), "{printed}");
    }
    cluster.ctl("node drain core-2 --dry-run").ok();
    let reported = cluster.ctl("node list --json").json();
    let nodes = reported["nodes"].as_array().expect("nodes");
    assert!(
        nodes.len() == 3 && nodes.iter().all(|node| node["votes"] == reported["shards"]),
        "{reported}"
    );
}
