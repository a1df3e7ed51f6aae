//! Queries over real connections to a node that restarts.

use std::future::ready;
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tempfile::TempDir;
use throng_protocol::cluster::{self, Claim, ClusterIdentity, NodeRequest, NodesRequest, Reply};
use throng_transport::dev_ca::DevCa;
use throng_transport::settings::CLUSTER_IDLE_TIMEOUT;
use throng_transport::{ClusterConnectError, ClusterEndpoint, ClusterPool, ClusterTls, serve_rpc};
use tokio::runtime::{Builder, Runtime};

use super::*;

const NODE: NodeId = NodeId(2);
const LOOK: Request = Request::Node(NodeRequest::Nodes(NodesRequest::Look));
/// Long enough for a busy machine; a passing test never waits for it to expire.
const TIMEOUT: Duration = Duration::from_secs(20);

fn member() -> Claim {
    Claim::Member(ClusterIdentity::derive(&[1; 32], 1, &[2; 32]))
}

/// A node on a runtime of its own. Dropping it closes no connection, like SIGKILL.
struct Process(Option<Runtime>);

impl Drop for Process {
    fn drop(&mut self) {
        self.0.take().unwrap().shutdown_background();
    }
}

async fn serve(endpoint: ClusterEndpoint, stall_next: Arc<AtomicBool>) {
    while let Some(handshake) = endpoint.accept().await {
        let stall_next = Arc::clone(&stall_next);
        tokio::spawn(async move {
            let Ok(connection) = handshake.finish(TIMEOUT).await else {
                return;
            };
            if stall_next.swap(false, Ordering::Relaxed) {
                connection.closed().await;
                return;
            }
            let answer = cluster::encode_reply(&Ok(Reply::Done), connection.version());
            while let Ok((_, writer, reader)) = connection.accept_lane().await {
                let answer = answer.clone();
                tokio::spawn(serve_rpc(writer, reader, move |_| ready(answer.clone()), 1));
            }
        });
    }
}

/// The peers of node 1, and the address of [`NODE`].
struct Fixture {
    dir: TempDir,
    peers: Peers,
    address: SocketAddr,
    /// A socket that reserves the node's address, and answers nothing, until the node starts.
    silent: Option<UdpSocket>,
    /// Makes the node answer only the hello of its next connection.
    stall_next: Arc<AtomicBool>,
}

fn tls(dir: &TempDir, node: NodeId) -> ClusterTls {
    let ca = DevCa::open(dir.path()).unwrap();
    let files = ca.node(PeerId::Core(node), "test").unwrap();
    ClusterTls::load(&files.ca, &files.cert, &files.key, "test").unwrap()
}

impl Fixture {
    fn new() -> Self {
        let (dir, silent) = (TempDir::new().unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
        let address = silent.local_addr().unwrap();
        let endpoint = ClusterEndpoint::bind(([127, 0, 0, 1], 0).into(), &tls(&dir, NodeId(1))).unwrap();
        endpoint.set_claim(member());
        let entry = super::super::NodeAddress {
            address: address.to_string(),
            ..Default::default()
        };
        let peers = Peers {
            pool: ClusterPool::new(Arc::new(endpoint)),
            addresses: parking_lot::RwLock::new([(NODE, entry)].into()),
            members: Default::default(),
            last_heartbeat: Default::default(),
            leaving: Default::default(),
            relays: tokio::sync::Semaphore::new(0),
        };
        Self {
            dir,
            peers,
            address,
            silent: Some(silent),
            stall_next: Arc::default(),
        }
    }

    /// Starts the node. This function does not yield to the runtime, so the pool learns nothing about the node before the next query.
    fn start(&mut self, claim: Claim) -> Process {
        let tls = tls(&self.dir, NODE);
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let (runtime, began) = (runtime.unwrap(), Instant::now());
        let entered = runtime.enter();
        self.silent = None;
        let endpoint = loop {
            match ClusterEndpoint::bind(self.address, &tls) {
                Ok(endpoint) => break endpoint,
                Err(error) => assert!(began.elapsed() < TIMEOUT, "{error}"),
            }
            std::thread::yield_now();
        };
        endpoint.set_claim(claim);
        runtime.spawn(serve(endpoint, Arc::clone(&self.stall_next)));
        drop(entered);
        Process(Some(runtime))
    }

    async fn query(&self) -> Result<ReplyResult, PeerError> {
        self.peers.query(NODE, &LOOK, TIMEOUT).await
    }

    async fn query_at(&self) -> Result<ReplyResult, PeerError> {
        let address = self.address.to_string();
        self.peers.query_at(NODE, &address, &LOOK, TIMEOUT).await
    }
}

#[track_caller]
fn assert_answered(outcome: Result<ReplyResult, PeerError>) {
    assert_eq!(outcome.unwrap(), Ok(Reply::Done));
}

/// Asserts that a query failed because connecting timed out, and not because the query used up its own time limit.
#[track_caller]
fn assert_unreachable(outcome: Result<ReplyResult, PeerError>) {
    let error = outcome.unwrap_err();
    let is_dial_timeout = matches!(
        error,
        PeerError::Pool(PoolError::Connect(ClusterConnectError::Timeout { .. }))
    );
    assert!(is_dial_timeout, "{error}");
}

#[tokio::test]
async fn a_new_node_is_unreachable_until_it_starts_and_answers_at_once_then() {
    let mut fixture = Fixture::new();
    assert_unreachable(fixture.query_at().await);
    let _node = fixture.start(Claim::Open);
    assert_answered(fixture.query_at().await);
}

#[tokio::test]
async fn a_member_is_unreachable_until_it_connects_and_answers_at_once_then() {
    let mut fixture = Fixture::new();
    assert_unreachable(fixture.query().await);
    let _node = fixture.start(member());
    fixture.peers.connected(NODE, fixture.address);
    assert_answered(fixture.query().await);
}

#[tokio::test]
async fn a_node_that_has_disconnected_is_leaving_until_it_answers_a_later_call() {
    let Fixture { peers, address, .. } = &Fixture::new();
    let is_leaving = || peers.watch_leaving().borrow().contains(&NODE);
    peers.connected(NODE, *address);
    let overlapping = async {
        peers.disconnected(NODE, *address);
        Some(())
    };
    peers.with_probe(NODE, overlapping).await;
    peers.with_probe(NODE, ready(None::<()>)).await;
    assert!(is_leaving());
    peers.with_probe(NODE, ready(Some(()))).await;
    assert!(!is_leaving());
    peers.mark_leaving(NODE);
    peers.with_probe(NODE, ready(Some(()))).await;
    assert!(is_leaving(), "a draining node still answers");
}

#[tokio::test]
async fn a_node_answers_although_it_resets_the_connection_to_its_previous_process() {
    let mut fixture = Fixture::new();
    let node = fixture.start(member());
    assert_answered(fixture.query().await);
    drop(node);
    let node = fixture.start(member());
    assert_answered(fixture.query().await);
    drop(node);
    let _node = fixture.start(member());
    assert_answered(fixture.query_at().await);
}

#[tokio::test]
async fn a_node_with_a_new_key_answers_although_the_connection_to_its_previous_process_is_silent() {
    let mut fixture = Fixture::new();
    let node = fixture.start(Claim::Open);
    assert_answered(fixture.query_at().await);
    drop(node);
    let ca = DevCa::open(fixture.dir.path()).unwrap();
    let files = ca.node(PeerId::Core(NODE), "test").unwrap();
    for file in [files.cert, files.key] {
        std::fs::remove_file(file).unwrap();
    }
    let _node = fixture.start(Claim::Open);
    let answered = timeout(CLUSTER_IDLE_TIMEOUT * 4 / 5, fixture.query_at()).await;
    assert_answered(answered.expect("it must not wait for the idle timeout"));
}

#[tokio::test]
async fn an_emptied_node_answers_although_the_last_hello_had_its_former_identity() {
    let mut fixture = Fixture::new();
    let node = fixture.start(member());
    assert_answered(fixture.query_at().await);
    let pooled = fixture.peers.pool.connection(PeerId::Core(NODE), fixture.address);
    pooled.await.unwrap().close(0, "stopped");
    drop(node);
    let _node = fixture.start(Claim::Open);
    // Stall the connection after the hello: an answer that arrived together with the hello would still be read.
    fixture.stall_next.store(true, Ordering::Relaxed);
    // Forget the previous connection. Otherwise its open lane would fail, which is not what this test is about.
    fixture.peers.pool.remove(PeerId::Core(NODE));
    assert_answered(fixture.query_at().await);
}
