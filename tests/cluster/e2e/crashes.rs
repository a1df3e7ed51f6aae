//! Short runs of `throng-cluster crash`, `leader-kill` and `linearizable`.

use throng_cluster::crash::{self, Fault};
use throng_cluster::leader_kill;
use throng_cluster::linearizable;

use crate::throng;

#[tokio::test(flavor = "multi_thread")]
async fn a_round_of_every_fault_loses_nothing_and_leaves_equal_logs() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let orders = crash::Orders {
        binary: throng(),
        rounds: Fault::ALL.len(),
        seed: 11,
        faults: Fault::ALL.to_vec(),
        dir: dir.path().to_owned(),
    };
    let report = crash::run(&orders).await.expect("the run can be set up");
    assert!(report.holds(orders.rounds), "{report:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_kills_under_load_lose_and_duplicate_nothing() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let orders = leader_kill::Orders {
        binary: throng(),
        kills: 4,
        seed: 12,
        dir: dir.path().to_owned(),
    };
    let report = leader_kill::run(&orders).await.expect("the run can be set up");
    assert_eq!(
        (report.kills, report.lost, report.doubled),
        (4, 0, 0),
        "{report:#?}"
    );
    assert!(report.acked > 0 && report.violations.is_empty(), "{report:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn operations_are_linearizable_while_leaders_are_killed() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let orders = linearizable::Orders {
        binary: throng(),
        rounds: 1,
        seed: 13,
        dir: dir.path().to_owned(),
    };
    let report = linearizable::run(&orders).await.expect("the run can be set up");
    assert!(report.holds(orders.rounds), "{report:#?}");
    assert!(
        report.kills_in_flight > 0 && report.kicks_in_flight > 0,
        "{report:#?}"
    );
}
