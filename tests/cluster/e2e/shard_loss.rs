//! One round of `throng-cluster shard-loss`.

use throng_cluster::shard_loss;

use crate::throng;

#[tokio::test(flavor = "multi_thread")]
async fn a_shard_that_lost_two_disks_is_recovered_online_and_refuses_them() {
    if !throng_tools::on_linux("loopback addresses beyond 127.0.0.1") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let orders = shard_loss::Orders {
        binary: throng(),
        rounds: 1,
        seed: 1,
        dir: dir.path().to_owned(),
    };
    let report = shard_loss::run(&orders).await.expect("the cluster starts");
    assert!(report.holds(orders.rounds), "{report:#?}");
}
