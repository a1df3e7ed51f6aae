//! Connections that one core node relays between an edge and another.

use throng_protocol::cluster::{BACKUP_LANE, CORE_LANES, NodeRequest, PeerId, Refusal, Request};
use throng_protocol::code::Code;
use throng_protocol::ids::NodeId;
use throng_transport::cluster::{LaneReadError, RELAY_LANE};
use throng_transport::{ClusterConnection, ClusterEndpoint, ClusterTls, ReadError};

use crate::feeds::collect;
use crate::support::{CLUSTER, TIMEOUT, TestCluster, TestPeer, until_async};

/// Connects to `target` through node 1.
async fn connect(cluster: &TestCluster, peer: &TestPeer, target: u64) -> Result<ClusterConnection, String> {
    let (endpoint, addr) = (peer.pool.endpoint(), cluster.configs[0].listen);
    let connected = endpoint.connect_via(addr, NodeId(1), NodeId(target)).await;
    connected.map_err(|error| error.to_string())
}

/// Repeats the attempt, because a busy machine may cause a timeout instead.
async fn until_refused(cluster: &TestCluster, peer: &TestPeer, target: u64, reason: &str) {
    let refused = async || {
        connect(cluster, peer, target)
            .await
            .is_err_and(|error| error.contains(reason))
    };
    until_async(reason, refused).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_relayed_edge_sends_and_receives_with_only_the_rights_of_an_edge() {
    let cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    cluster.lead(1, hall.shard).await;
    until_async("node 1 relays", async || {
        let relayed = connect(&cluster, &edge, 2).await;
        relayed
            .map(|relayed| edge.pool.replace(cluster.configs[1].listen, relayed))
            .is_ok()
    })
    .await;
    let mut feed = edge.feed(1).await;
    feed.follow(&hall, 0).await;
    edge.append_numbered(&hall, &grant, 1..=3).await;
    collect(&mut feed, &hall, &mut Vec::new(), 3).await;

    let status = edge.ask_node(1, &Request::Node(NodeRequest::Status)).await;
    assert!(
        matches!(
            status,
            Some(Err(Refusal::Code {
                code: Code::Forbidden,
                ..
            }))
        ),
        "{status:?}"
    );
    let forbidden = LaneReadError::Stream(ReadError::Reset(Code::Forbidden.number().into()));
    for kind in [BACKUP_LANE, CORE_LANES] {
        let (_writer, mut reader) = edge.lane(1, kind).await;
        assert_eq!(reader.next().await, Err(forbidden.clone()));
    }
    let relayed = edge.pool.current(PeerId::Core(NodeId(2))).unwrap();
    assert_eq!(relayed.via(), Some(NodeId(1)));
    let _second_hop = relayed.open_lane(RELAY_LANE).await;
    assert!(
        relayed
            .closed()
            .await
            .to_string()
            .contains("only an edge's direct connection")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn only_members_relay_and_only_from_an_edge_to_a_live_member() {
    let mut cluster = TestCluster::start().await;
    let edge = cluster.edge();
    until_refused(&cluster, &cluster.peer(PeerId::Admin), 2, "only an edge's").await;
    until_refused(&cluster, &edge, 9, "core node 9 is not a member").await;

    let files = cluster.files(PeerId::Core(NodeId(9)));
    let tls = ClusterTls::load(&files.ca, &files.cert, &files.key, CLUSTER).unwrap();
    let outsider = ClusterEndpoint::bind(([127, 0, 0, 1], 0).into(), &tls).unwrap();
    // Any connection to the target supplies its address.
    let own = edge
        .pool
        .connection(PeerId::Core(NodeId(2)), cluster.configs[1].listen)
        .await;
    let relay = async {
        let hop = outsider.accept().await.unwrap().finish(TIMEOUT).await.unwrap();
        let (_, writer, reader) = hop.accept_lane().await.unwrap();
        outsider.relay(&hop, (writer, reader), |_| Ok(own.unwrap())).await;
    };
    let refusal = async {
        let addr = outsider.local_addr().unwrap();
        match edge.pool.endpoint().connect_via(addr, NodeId(9), NodeId(2)).await {
            Ok(connection) => connection.closed().await.to_string(),
            Err(error) => error.to_string(),
        }
    };
    let ((), refusal) = tokio::join!(relay, refusal);
    assert!(refusal.contains("only a member may relay"), "{refusal}");

    cluster.kill(2).await;
    until_refused(&cluster, &edge, 3, "does not reach core node 3").await;
}
