//! A small run of `throng-cluster pools`.

use std::time::Duration;

use throng_cluster::pools;

use crate::throng;

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_stores_only_its_own_app_and_fails_alone() {
    if !throng_tools::on_linux("loopback addresses beyond 127.0.0.1") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let orders = pools::Orders {
        binary: throng(),
        messages: 200,
        outage: Duration::ZERO,
        seed: 1,
        dir: dir.path().to_owned(),
    };
    let report = pools::run(&orders).await.expect("the cluster starts");
    assert!(report.holds(), "{report:#?}");
}
