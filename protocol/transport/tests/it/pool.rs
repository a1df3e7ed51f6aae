//! The connection pool.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use throng_transport::settings::CLUSTER_CONNECT_TIMEOUT;
use throng_transport::{ClusterConnectError, ClusterEndpoint, ClusterPool, PoolError, serve_rpc};
use tokio::net::UdpSocket;
use tokio::task::JoinHandle;
use tokio::time::{Instant, pause, resume};

use crate::support::{CORE_1, CORE_2, PATIENCE, local, node, node_tls};

/// Answers every request with the lane's kind; returns the number of accepted connections.
fn serve(two: Arc<ClusterEndpoint>) -> JoinHandle<usize> {
    tokio::spawn(async move {
        let mut connections = 0;
        while let Some(handshake) = two.accept().await {
            // The dialler abandons its other attempts once one succeeds.
            let Ok(connection) = handshake.finish(PATIENCE).await else {
                continue;
            };
            connections += 1;
            tokio::spawn(async move {
                while let Ok((kind, writer, reader)) = connection.accept_lane().await {
                    let answer = move |_| async move { Bytes::copy_from_slice(&[kind]) };
                    tokio::spawn(serve_rpc(writer, reader, answer, 10));
                }
            });
        }
        connections
    })
}

#[tokio::test]
async fn all_callers_share_one_connection_and_one_lane_per_kind() {
    let folder = tempfile::tempdir().unwrap();
    let two = node(folder.path(), CORE_2, "dev");
    let addr = two.local_addr().unwrap();
    let serving = serve(two.clone());
    let pool = ClusterPool::new(node(folder.path(), CORE_1, "dev"));
    let calls = (0..60u8).map(|caller| {
        let pool = pool.clone();
        async move {
            let kind = 1 + caller % 3;
            let client = pool.rpc(CORE_2, addr, kind).await.unwrap();
            assert_eq!(client.call(Bytes::new(), PATIENCE).await.unwrap(), [kind][..]);
        }
    });
    join_all(calls).await;
    two.close(0, "");
    assert_eq!(serving.await.unwrap(), 1);
}

#[tokio::test]
async fn a_lost_connection_is_reopened_on_demand() {
    let folder = tempfile::tempdir().unwrap();
    let two = node(folder.path(), CORE_2, "dev");
    let addr = two.local_addr().unwrap();
    let serving = serve(two.clone());
    let pool = ClusterPool::new(node(folder.path(), CORE_1, "dev"));
    let client = pool.rpc(CORE_2, addr, 1).await.unwrap();
    assert!(client.call(Bytes::new(), PATIENCE).await.is_ok());
    pool.connection(CORE_2, addr).await.unwrap().close(0, "");
    assert!(client.call(Bytes::new(), PATIENCE).await.is_err());
    let client = pool.rpc(CORE_2, addr, 1).await.unwrap();
    assert!(client.call(Bytes::new(), PATIENCE).await.is_ok());
    two.close(0, "");
    assert_eq!(serving.await.unwrap(), 2);
}

#[tokio::test]
async fn path_statistics_accumulate_over_connections() {
    let folder = tempfile::tempdir().unwrap();
    let two = node(folder.path(), CORE_2, "dev");
    let addr = two.local_addr().unwrap();
    let serving = serve(two.clone());
    let pool = ClusterPool::new(node(folder.path(), CORE_1, "dev"));
    assert_eq!(pool.path(CORE_2), None);
    let connection = pool.connection(CORE_2, addr).await.unwrap();
    let first = pool.path(CORE_2).unwrap();
    assert!(first.round_trip.is_some() && first.bytes_sent > 0 && first.bytes_received > 0);
    connection.close(0, "");
    let last = connection.path();
    let ended = pool.path(CORE_2).unwrap();
    assert!(ended.round_trip.is_some() && ended.bytes_sent >= last.bytes_sent);
    let second = pool.connection(CORE_2, addr).await.unwrap().path();
    let both = pool.path(CORE_2).unwrap();
    assert!(both.bytes_sent >= last.bytes_sent + second.bytes_sent);
    assert!(both.bytes_received >= last.bytes_received + second.bytes_received);
    serving.abort();
}

/// A second address for a node: a relay that forwards datagrams in both directions.
async fn other_address(of: SocketAddr) -> SocketAddr {
    let socket = UdpSocket::bind(local()).await.unwrap();
    let addr = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut packet, mut caller) = ([0; 2_048], None);
        while let Ok((len, from)) = socket.recv_from(&mut packet).await {
            let to = match from == of {
                true => caller,
                false => {
                    caller = Some(from);
                    Some(of)
                }
            };
            if let Some(to) = to {
                socket.send_to(&packet[..len], to).await.unwrap();
            }
        }
    });
    addr
}

#[tokio::test]
async fn a_node_with_two_addresses_is_reached_at_both_over_one_connection() {
    let folder = tempfile::tempdir().unwrap();
    let two = node(folder.path(), CORE_2, "dev");
    let addr = two.local_addr().unwrap();
    let serving = serve(two.clone());
    let pool = ClusterPool::new(node(folder.path(), CORE_1, "dev"));
    let addrs = [addr, other_address(addr).await];
    // Dial both addresses of the node at once, as happens after a partition.
    let connections = join_all(addrs.map(|addr| pool.connection(CORE_2, addr))).await;
    for connection in connections {
        assert!(!connection.unwrap().is_closed());
    }
    for addr in addrs {
        let client = pool.rpc(CORE_2, addr, 1).await.unwrap();
        assert!(client.call(Bytes::new(), PATIENCE).await.is_ok());
    }
    serving.abort();
}

#[tokio::test]
async fn callers_fail_fast_after_a_timeout_until_the_node_responds() {
    let folder = tempfile::tempdir().unwrap();
    let pool = ClusterPool::new(node(folder.path(), CORE_1, "dev"));
    // A port that never responds, so that connecting times out.
    let addr = throng_tools::free_addresses(1).unwrap()[0];
    let silent = std::net::UdpSocket::bind(addr).unwrap();
    // Pause the clock. It then advances only when all tasks are idle, so a stall of the machine cannot expire the cached failure.
    pause();
    let failed = PoolError::Connect(ClusterConnectError::Timeout { addr });
    assert_eq!(pool.rpc(CORE_2, addr, 1).await.unwrap_err(), failed);
    let again = Instant::now();
    assert_eq!(pool.rpc(CORE_2, addr, 1).await.unwrap_err(), failed);
    assert!(
        again.elapsed() < CLUSTER_CONNECT_TIMEOUT / 2,
        "not remembered: {:?}",
        again.elapsed()
    );

    resume();
    drop(silent);
    let two = Arc::new(ClusterEndpoint::bind(addr, &node_tls(folder.path(), CORE_2, "dev")).unwrap());
    let serving = serve(two.clone());
    let found = async {
        loop {
            if let Ok(client) = pool.rpc(CORE_2, addr, 1).await {
                break client;
            }
            tokio::task::yield_now().await;
        }
    };
    let client = tokio::time::timeout(PATIENCE, found).await.unwrap();
    assert!(client.call(Bytes::new(), PATIENCE).await.is_ok());
    serving.abort();
}

#[tokio::test]
async fn closing_the_endpoint_fails_waiting_callers_and_frees_the_port() {
    let folder = tempfile::tempdir().unwrap();
    let one = node(folder.path(), CORE_1, "dev");
    let here = one.local_addr().unwrap();
    // A port that never responds.
    let silent = std::net::UdpSocket::bind(local()).unwrap();
    let addr = silent.local_addr().unwrap();
    let pool = ClusterPool::new(one.clone());
    let renewing = tokio::spawn(async move { pool.renew(CORE_2, addr).await });
    let mut packet = [0; 2_048];
    let received = tokio::task::spawn_blocking(move || silent.recv(&mut packet).unwrap());
    assert!(received.await.unwrap() > 0);

    one.close(0, "");
    drop(one);
    let result = tokio::time::timeout(PATIENCE, renewing).await;
    assert_eq!(
        result.expect("it still waits").unwrap(),
        Err(PoolError::ShuttingDown)
    );
    let free = async {
        while std::net::UdpSocket::bind(here).is_err() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(PATIENCE, free)
        .await
        .expect("the port is held");
}
