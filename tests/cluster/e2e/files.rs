//! The quick checks of `throng-cluster files`.

use throng_cluster::files::{self, Orders};

#[tokio::test(flavor = "multi_thread")]
async fn files_reach_only_their_readers_and_are_deleted_across_leader_kills() {
    if !throng_tools::on_linux("/proc") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let orders = Orders {
        binary: crate::throng(),
        seaweedfs: false,
        quick: true,
        command: Vec::new(),
        dir: dir.path().to_owned(),
    };
    let report = files::run(&orders).await.expect("the cluster starts");
    assert!(report.violations.is_empty(), "{report:#?}");
}
