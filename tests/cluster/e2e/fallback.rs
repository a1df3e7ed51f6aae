//! The checks of `throng-cluster fallback` that neither depend on the machine's speed nor wait for long timeouts.

use throng_cluster::fallback::Check::{
    Background, Blocked, IdleClose, Portal, Rebind, SlowReader, Untrusted,
};
use throng_cluster::fallback::{self, Orders};

use crate::throng;

#[tokio::test(flavor = "multi_thread")]
async fn a_client_without_udp_is_served_over_web_socket_despite_faults() {
    if !throng_tools::on_linux("loopback addresses beyond 127.0.0.1") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let orders = Orders {
        binary: throng(),
        checks: vec![
            Blocked, Rebind, SlowReader, Untrusted, Portal, IdleClose, Background,
        ],
        timed: false,
        unread_megabytes: 20,
        dir: dir.path().to_owned(),
    };
    let report = fallback::run(&orders).await.expect("the cluster starts");
    assert!(report.holds(), "{report:#?}");
}
