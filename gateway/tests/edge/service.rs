//! An edge that loses the core: its `Service` notices, its readiness, and which clients it still admits.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use throng_gateway::Gateway;
use throng_protocol::code::Code;
use throng_protocol::ids::NodeId;
use throng_protocol::message::{Message, Service};
use throng_protocol::placement::{ClusterMap, NodeInfo};
use throng_transport::{ConnectError, LinkClosed};
use tokio::time::{Duration, Instant, timeout};

use crate::client::{Client, WAIT_MAX, token};
use crate::stand_in::{Edge, silent_address, start_gateway};
use crate::wan_link::Link;

/// The address of the alternative edge that `Service` notices offer to clients.
const OTHER: &str = "other:7443";

/// The time within which clients must be notified of an outage, so that they can move to another edge.
const MOVED: Duration = Duration::from_secs(5);

async fn far_edge() -> (Edge, Arc<Link>) {
    let link = Arc::new(Link::default());
    (Edge::over(&|core| link.front(core)).await, link)
}

fn lost(edges: &[&str]) -> Service {
    Service {
        serves: false,
        reason: "the edge cannot reach the core".to_owned(),
        edges: edges.iter().map(|edge| (*edge).to_owned()).collect(),
    }
}

/// Whether the edge accepts a new connection.
async fn accepts_connections(edge: &Edge) -> bool {
    let endpoint = edge.client_endpoint();
    match endpoint.connect(edge.addr, "localhost").await {
        Ok(_) => true,
        Err(ConnectError::Closed { reason, .. }) => {
            assert_eq!(reason, LinkClosed::Refused);
            false
        }
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test]
async fn clients_are_notified_when_their_edge_loses_and_regains_the_core() {
    let (edge, link) = far_edge().await;
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    assert!(matches!(ann.send(1, 1, "stored").await, Message::Ack(_)));
    let begun = Instant::now();
    link.cut(true);
    for client in [&mut ann, &mut bob] {
        assert_eq!(client.service().await, lost(&[OTHER]));
    }
    assert!(begun.elapsed() < MOVED, "{:?}", begun.elapsed());
    assert!(!accepts_connections(&edge).await);
    // Sessions stay open, and requests get a response.
    ann.ping().await;
    let refused = ann.send(1, 2, "not now").await;
    assert!(
        matches!(&refused, Message::Error(error) if error.known_code() == Some(Code::Unavailable)),
        "{refused:?}"
    );
    link.cut(false);
    for client in [&mut ann, &mut bob] {
        let Service { serves, reason, .. } = client.service().await;
        assert_eq!((serves, reason.as_str()), (true, ""));
    }
    assert!(accepts_connections(&edge).await);
    assert!(matches!(ann.send(1, 2, "now").await, Message::Ack(_)));
}

#[tokio::test]
async fn an_edge_without_alternatives_admits_and_notifies_clients_while_the_core_is_lost() {
    let (mut edge, link) = far_edge().await;
    drop(edge.gateway.take());
    edge.config.edges.clear();
    let gateway = start_gateway(edge.config.clone()).await;
    gateway.ready().await;
    edge.set_gateway(gateway);
    let mut ann = Client::open(&edge, "ann").await;
    link.cut(true);
    assert_eq!(ann.service().await, lost(&[]));
    // Ann can log in again without the core, because the edge has cached all that her login needs.
    let mut again = Client::greet(&edge).await;
    assert!(matches!(
        again.authenticate(token("ann")).await,
        Message::Welcome(_)
    ));
    assert_eq!(again.service().await, lost(&[]));
}

#[tokio::test]
async fn an_edge_is_not_ready_until_it_has_the_list_of_erased_users() {
    let (mut edge, _link) = far_edge().await;
    drop(edge.gateway.take());
    edge.core.no_erasures.store(true, Ordering::SeqCst);
    let gateway = start_gateway(edge.config.clone()).await;
    edge.addr = gateway.listen_addr();
    let early = timeout(Duration::from_secs(3), gateway.ready()).await;
    assert!(early.is_err(), "it is ready, but would refuse every login");
    let reason = Some("the edge is still reading the list of erased users");
    assert_eq!(
        (gateway.unready_details().as_deref(), gateway.unready()),
        (reason, reason)
    );

    edge.core.no_erasures.store(false, Ordering::SeqCst);
    timeout(WAIT_MAX, gateway.ready()).await.expect("ready");
    assert_eq!(gateway.unready_details(), None);
    Client::open(&edge, "ann").await;
}

#[tokio::test]
async fn an_edge_becomes_ready_with_core_nodes_that_have_no_list_of_erased_users() {
    Edge::of_an_older_core().await.ready().await;
    Edge::of_an_older_core_with_dead_follower().await.ready().await;
}

/// This happens after a disaster recovery, if the surviving node stops before the edge has learned of the newly added nodes.
#[tokio::test]
async fn an_edge_whose_known_core_nodes_are_gone_falls_back_to_the_configured_ones() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    let serving = edge.core.map.lock().clone();
    let mut gone = serving.clone();
    gone.version += 1;
    gone.nodes = vec![NodeInfo {
        id: NodeId(9),
        address: silent_address(),
    }];
    gone.shards
        .iter_mut()
        .for_each(|shard| shard.voters = vec![NodeId(9)]);
    let next = ClusterMap {
        version: gone.version + 1,
        ..serving
    };
    *edge.core.map.lock() = gone;
    let silent = "throng_gateway_core_reached{core=\"core-9\"} 0";
    let (begun, mut polls) = (Instant::now(), tokio::time::interval(Duration::from_millis(200)));
    while !edge.metrics().await.lines().any(|line| line == silent) {
        polls.tick().await;
        assert!(begun.elapsed() < Duration::from_secs(30), "it reads no new map");
    }
    *edge.core.map.lock() = next;
    let begun = Instant::now();
    while !matches!(ann.send(1, 1, "x").await, Message::Ack(_)) {
        assert!(
            begun.elapsed() < Duration::from_secs(30),
            "the edge does not recover"
        );
    }
}

#[tokio::test]
async fn an_outage_of_a_second_and_a_half_causes_no_service_notice() {
    let (edge, link) = far_edge().await;
    let mut ann = Client::open(&edge, "ann").await;
    link.cut(true);
    let back = link.return_after(Duration::from_millis(1_500)).await;
    // Keep sending for three seconds after the outage, which is long enough for a `Service` notice to arrive.
    for key in 1.. {
        ann.send(1, key, "x").await;
        if back.elapsed() > Duration::from_secs(3) {
            break;
        }
    }
    assert!(ann.has_no_service_notice());
    assert!(accepts_connections(&edge).await);
}

#[tokio::test]
async fn an_edge_trusts_its_balancers_from_the_first_connection_on() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let (mut edge, _link) = far_edge().await;
    drop(edge.gateway.take());
    let balancers = vec!["127.0.0.1".parse().unwrap()];
    let gateway = Gateway::start_behind(edge.config.clone(), balancers)
        .await
        .unwrap();
    let mut stream = tokio::net::TcpStream::connect(gateway.web_socket_addr().unwrap())
        .await
        .unwrap();
    stream
        .write_all(b"PROXY UNKNOWN\r\nGET / HTTP/1.0\r\n\r\n")
        .await
        .unwrap();
    let mut start = [0; 12];
    stream.read_exact(&mut start).await.unwrap();
    // Both 200 and 503 are answers to the health check. If the edge had refused the PROXY header, the status would be 400.
    assert!(start.ends_with(b"200") || start.ends_with(b"503"), "{start:?}");
}
