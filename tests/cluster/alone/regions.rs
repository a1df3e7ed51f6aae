//! A short partition of a remote region. `throng-cluster regions` runs more and longer phases.
//!
//! With `THRONG_TIMED=1` it also checks the recovery time. It is a separate test binary because cargo runs those one at a time,
//! so the clusters of other tests use no CPU time meanwhile.

use throng_cluster::process::Binary;
use throng_cluster::regions::{self, Phase};

#[tokio::test(flavor = "multi_thread")]
async fn a_remote_region_recovers_from_a_short_partition() {
    if !throng_tools::on_linux("LD_PRELOAD") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let orders = regions::Orders {
        binary: Binary::new(env!("CARGO_BIN_EXE_throng")),
        seed: 14,
        clients: 6,
        seconds: 3,
        phases: vec![Phase::ShortCut],
        timed: throng_tools::is_timed(),
        dir: dir.path().to_owned(),
    };
    let report = regions::run(&orders).await.expect("the run can be set up");
    assert!(report.holds(), "{report:#?}");
}
