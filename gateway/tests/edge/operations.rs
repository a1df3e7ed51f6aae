//! Starting, watching and stopping an edge.

use std::time::Duration;

use throng_gateway::{Gateway, GatewayError};
use throng_protocol::cluster::PeerId;
use throng_protocol::ids::{EdgeId, NodeId};
use throng_protocol::message::{Direction, Message};
use throng_transport::LinkClosed;
use throng_transport::dev_ca::DevCa;
use tokio::time::Instant;

use crate::client::{Client, WAIT_MAX};
use crate::frames::{self, expect_frame};
use crate::stand_in::{CLUSTER, Edge};

#[tokio::test]
async fn a_drain_names_other_edges_and_ends_when_the_clients_have_left() {
    let mut edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    let gateway = edge.gateway.take().unwrap();
    let started = Instant::now();
    let draining = tokio::spawn(gateway.drain(Duration::from_secs(9)));
    let drain = expect_frame!(Drain, client.recv_frame().await);
    assert_eq!(drain.edges, vec!["other:7443".to_owned()]);
    assert!(
        (8_000..=9_000).contains(&drain.deadline_ms),
        "{}",
        drain.deadline_ms
    );
    assert!(matches!(client.send(1, 1, "still served").await, Message::Ack(_)));
    client.link.close(0, "gone elsewhere");
    assert_eq!(draining.await.unwrap(), 0);
    assert!(started.elapsed() < Duration::from_secs(5));
}

#[tokio::test]
async fn a_client_that_stays_is_closed_with_502_at_the_deadline() {
    let mut edge = Edge::start().await;
    let client = Client::open(&edge, "ann").await;
    let gateway = edge.gateway.take().unwrap();
    let draining = tokio::spawn(gateway.drain(Duration::from_millis(300)));
    client.expect_close(502).await;
    assert!(draining.await.unwrap() <= 1);
}

#[tokio::test]
async fn a_client_that_reads_no_responses_is_still_closed_at_the_drain_deadline() {
    let mut edge = Edge::start().await;
    for key in 1..=4 {
        edge.core.append(1, key, vec![0; 30 * 1024].into());
    }
    let mut client = Client::open(&edge, "ann").await;
    // The responses are many times the stream's flow-control window.
    for _ in 0..40 {
        let history = frames::history(client.next_request(), 1, 0, Direction::Before, 4);
        client.write_frame(history).await;
    }
    let gateway = edge.gateway.take().unwrap();
    let draining = tokio::spawn(gateway.drain(Duration::from_secs(3)));
    // The close reason shows that the client's session closed the connection, rather than the shutdown of the whole endpoint.
    let closed = tokio::time::timeout(WAIT_MAX, client.link.closed()).await;
    assert!(
        matches!(&closed, Ok(LinkClosed::Peer { code: 502, reason }) if reason == "the edge is draining"),
        "{closed:?}"
    );
    assert!(draining.await.unwrap() <= 1);
}

#[tokio::test]
async fn the_http_endpoints_report_health_readiness_and_metrics() {
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    client.subscribe(1, None).await;
    assert!(matches!(client.send(1, 1, "x").await, Message::Ack(_)));
    client.take(1, 0, 1).await;
    for path in ["/healthz", "/readyz"] {
        assert!(edge.get(path).await.starts_with("HTTP/1.1 200"));
    }
    let metrics = edge.metrics().await;
    for line in [
        "throng_gateway_connections 1",
        "throng_gateway_sessions 1",
        "throng_gateway_subscriptions 1",
        "throng_gateway_encodes_total 1",
        "throng_gateway_channels 1",
    ] {
        assert!(
            metrics.lines().any(|have| have == line),
            "{line} is not in\n{metrics}"
        );
    }
}

#[tokio::test]
async fn startup_errors_name_their_cause() {
    let edge = Edge::start().await;
    let with = |change: &dyn Fn(&mut throng_gateway::GatewayConfig)| {
        let mut config = edge.config.clone();
        config.observe = None;
        change(&mut config);
        Gateway::start(config)
    };
    let in_use = with(&|config| config.listen = edge.addr).await.unwrap_err();
    assert!(matches!(in_use, GatewayError::AddressInUse { address } if address == edge.addr));
    assert!(in_use.to_string().contains(&edge.addr.to_string()));
    let observe = edge.gateway().observe_addr();
    let in_use = with(&|config| config.observe = observe).await.unwrap_err();
    assert!(matches!(in_use, GatewayError::AddressInUse { address } if Some(address) == observe));
    let unreadable = with(&|config| config.tls.cert = "/nonexistent.pem".into())
        .await
        .unwrap_err();
    assert!(
        unreadable.to_string().contains("/nonexistent.pem"),
        "{unreadable}"
    );
    let other = with(&|config| config.id = EdgeId(2)).await.unwrap_err();
    assert!(
        other
            .to_string()
            .contains("belongs to edge 1, but this is edge 2"),
        "{other}"
    );
    assert!(matches!(
        other,
        GatewayError::OtherIdentity {
            expected: 2,
            found: PeerId::Edge(EdgeId(1))
        }
    ));
    let no_cores = with(&|config| config.cores.clear()).await.unwrap_err();
    assert!(matches!(no_cores, GatewayError::Config(_)));
    let dir = edge.ca.parent().unwrap();
    let core = DevCa::open(dir)
        .unwrap()
        .node(PeerId::Core(NodeId(5)), CLUSTER)
        .unwrap();
    let wrong = with(&|config| {
        config.cluster_tls.cert = core.cert.clone();
        config.cluster_tls.key = core.key.clone();
    });
    assert!(matches!(
        wrong.await.unwrap_err(),
        GatewayError::OtherIdentity {
            found: PeerId::Core(_),
            ..
        }
    ));
}
