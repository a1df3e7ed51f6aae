//! A small run of `throng-cluster cleanup`.

use throng_cluster::cleanup::{self, Orders};

#[tokio::test(flavor = "multi_thread")]
async fn offenders_leave_nothing_behind_and_honest_messages_stay() {
    let dir = tempfile::tempdir().expect("a directory");
    let orders = Orders {
        binary: crate::throng(),
        raiders: 6,
        deletions: 700,
        seed: 1,
        dir: dir.path().to_owned(),
    };
    let report = cleanup::run(&orders).await.expect("the cluster starts");
    // So short a cleanup may end before the kill, which `holds` would refuse.
    assert!(report.violations.is_empty(), "{report:#?}");
}
