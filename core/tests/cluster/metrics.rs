//! The per-peer traffic metrics of a core node.

use throng_protocol::cluster::PeerId;
use throng_protocol::ids::EdgeId;

use crate::support::{TestCluster, http, until_async};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn bytes_and_round_trips_are_exported_for_each_edge_and_core_node() {
    let cluster = TestCluster::start().await;
    let edge = cluster.peer(PeerId::Edge(EdgeId(7)));
    edge.map_of(0).await;
    let address = cluster.observed(0);
    let figure = async |name: &str, peer: &str| -> Option<f64> {
        let (_, metrics) = http(address, "/metrics").await;
        let name = format!("throng_core_peer_{name}{{peer=\"{peer}\"}} ");
        let value = metrics.lines().find_map(|line| line.strip_prefix(&name))?;
        Some(value.parse().unwrap())
    };
    for peer in ["edge-7", "core-2", "core-3"] {
        assert!(figure("round_trip_seconds", peer).await.unwrap() > 0.0);
        // The mutual TLS handshake alone exceeds 1,000 bytes in each direction.
        assert!(figure("sent_bytes_total", peer).await.unwrap() > 1_000.0);
        assert!(figure("received_bytes_total", peer).await.unwrap() > 1_000.0);
    }
    let sent = figure("sent_bytes_total", "edge-7").await.unwrap();
    drop(edge);
    until_async("the edge is gone", async || {
        figure("round_trip_seconds", "edge-7").await.is_none()
    })
    .await;
    assert!(
        figure("sent_bytes_total", "edge-7").await.unwrap() >= sent,
        "bytes stay"
    );
}
