//! The largest message over 64 kbit/s, up and down, against real edges.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::SocketAddr;

use std::sync::Arc;
use std::time::Duration;

use throng_client::{Client, Direction, Seq, State};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use crate::START;
use crate::support::{Cluster, Room, TempCluster};

/// The time of one byte at 64 kbit/s.
const BYTE: Duration = Duration::from_micros(125);
/// The IP and UDP headers of a packet.
const HEADER_BYTES: usize = 28;
/// Packets that wait at the bottleneck; further ones are dropped.
const QUEUE_PACKETS: usize = 16;
/// The largest body.
const BODY_BYTES: usize = 128 * 1024;

/// A packet, the socket that it leaves from, and its destination.
type Packet = (Vec<u8>, Arc<UdpSocket>, SocketAddr);

/// One direction of the link: a drop-tail queue that drains at the link's rate.
fn bottleneck(tasks: &mut JoinSet<()>) -> mpsc::Sender<Packet> {
    let (queue, mut packets) = mpsc::channel::<Packet>(QUEUE_PACKETS);
    tasks.spawn(async move {
        let mut free_at = Instant::now();
        loop {
            let was_idle = packets.is_empty();
            let Some((packet, socket, to)) = packets.recv().await else {
                return;
            };
            if was_idle {
                free_at = Instant::now();
            }
            free_at += BYTE * u32::try_from(packet.len() + HEADER_BYTES).expect("a packet");
            sleep_until(free_at).await;
            let _ = socket.send_to(&packet, to).await;
        }
    });
    queue
}

async fn bind() -> Arc<UdpSocket> {
    Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a socket"))
}

/// Forwards between the clients of a socket and an edge.
async fn forward(
    front: Arc<UdpSocket>,
    edge: SocketAddr,
    up: mpsc::Sender<Packet>,
    down: mpsc::Sender<Packet>,
) {
    let (mut backs, mut replies) = (HashMap::new(), JoinSet::new());
    let mut packet = vec![0; 65_536];
    while let Ok((length, client)) = front.recv_from(&mut packet).await {
        let back = match backs.entry(client) {
            Entry::Occupied(back) => back.into_mut(),
            Entry::Vacant(vacant) => {
                let back = vacant.insert(bind().await);
                let (socket, front, down) = (Arc::clone(back), Arc::clone(&front), down.clone());
                replies.spawn(async move {
                    let mut packet = vec![0; 65_536];
                    while let Ok(length) = socket.recv(&mut packet).await {
                        let _ = down.try_send((packet[..length].to_vec(), Arc::clone(&front), client));
                    }
                });
                back
            }
        };
        let _ = up.try_send((packet[..length].to_vec(), Arc::clone(back), edge));
    }
}

/// Connects a device that reaches all edges over one slow link.
async fn over_slow_link(cluster: &Cluster, tasks: &mut JoinSet<()>) -> Client {
    let (up, down) = (bottleneck(tasks), bottleneck(tasks));
    let mut config = cluster.client_config("ann", "slow");
    for edge in &mut config.edges {
        let (address, front) = (edge.parse().expect("an address"), bind().await);
        *edge = front.local_addr().expect("bound").to_string();
        tasks.spawn(forward(front, address, up.clone(), down.clone()));
    }
    config.seed = 0;
    Client::connect(config).await.expect("connected")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_message_gets_through_64_kbits_in_both_directions() {
    let cluster = TempCluster::up(2);
    let fast = cluster.connect("ann", 0).await;
    let hall @ Room { group, channel } = &Room::create("town", &fast, &[]).await;
    hall.send(&fast, vec![1; BODY_BYTES]).await;

    let mut tasks = JoinSet::new();
    let sender = over_slow_link(&cluster, &mut tasks).await;
    let reader = over_slow_link(&cluster, &mut tasks).await;
    let began = Instant::now();
    let both = futures_util::future::try_join3(
        sender.send(group, channel, vec![2; BODY_BYTES]),
        sender.send(group, channel, "behind it"),
        reader.history(group, channel, Seq(0), Direction::After, 1),
    );
    let (large, small, page) = timeout(START, both).await.expect("in time").expect("answered");
    assert_eq!(
        (large.seq, small.seq, page.entries[0].body.len()),
        (Seq(2), Seq(3), BODY_BYTES)
    );
    assert!(began.elapsed() > Duration::from_secs(16), "the link is slow");
    for client in [sender, reader] {
        let state = client.state().borrow().clone();
        assert!(matches!(state, State::Open { connection: 1, .. }), "{state:?}");
    }
}
