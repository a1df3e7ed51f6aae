//! The choice between QUIC and WebSocket. Links are simulated, and the clock is paused.

use throng_client::Transport::{self, Quic, WebSocket};
use tokio::time::{Instant, sleep};

use super::failover::client_of;
use super::net::{Admission, Net, TestEdge};
use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A client's configuration for one edge, and that edge's UDP and TCP ports.
fn both(world: &Arc<World>) -> (ClientConfig, Arc<TestEdge>, Arc<TestEdge>) {
    let net = Net::new(world);
    let ((quic, udp), (address, tcp)) = (net.edge("edge", 20), net.edge("edge", 60));
    (
        client_of(&net, &[&format!("wss://{address}/"), &quic], 7),
        udp,
        tcp,
    )
}

/// Waits for a session over a transport, and returns the elapsed time.
async fn until_on(client: &Client, transport: Transport) -> Duration {
    let (began, mut state) = (Instant::now(), client.state());
    let is_on = state.wait_for(|state| state.transport() == Some(transport));
    tokio::time::timeout(1_000 * SECOND, is_on)
        .await
        .unwrap()
        .unwrap();
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn tcp_is_dialled_only_if_udp_is_silent_and_left_when_udp_returns() {
    let (config, udp, tcp) = both(&World::new());
    let client = Client::connect(config.clone()).await.unwrap();
    sleep(600 * SECOND).await;
    assert_eq!((client.transport(), tcp.handshakes()), (Some(Quic), 0));

    udp.kill();
    let client = Client::start(config).unwrap();
    assert!(until_on(&client, WebSocket).await < SECOND);
    sleep(3_000 * SECOND).await;
    udp.set(Admission::Open);
    assert!(until_on(&client, Quic).await < 305 * SECOND);

    udp.kill();
    until_on(&client, WebSocket).await;
    udp.set(Admission::Open);
    client.rebind().await.unwrap();
    assert!(until_on(&client, Quic).await < SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_firewall_that_passes_only_handshakes_costs_one_wait_and_no_later_session() {
    let (config, udp, _) = both(&World::new());
    udp.set(Admission::HandshakeOnly);
    let client = Client::start(config).unwrap();
    assert!(until_on(&client, WebSocket).await < 4 * SECOND);
    let (session, handshakes) = (client.state().borrow().clone(), udp.handshakes());
    sleep(1_000 * SECOND).await;
    assert!(udp.handshakes() > handshakes, "it probes");
    assert_eq!(*client.state().borrow(), session);

    let mut state = client.state();
    client.rebind().await.unwrap();
    let is_new = state.wait_for(|now| *now != session && now.transport() == Some(WebSocket));
    tokio::time::timeout(4 * SECOND, is_new).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_client_that_only_receives_notices_a_cut_before_its_next_regular_ping() {
    let (world, (group, channel)) = (World::new(), names());
    let (config, udp, _) = both(&world);
    let client = Client::connect(config).await.unwrap();
    let mut entries = client.subscribe(&group, &channel, From::Head).await.unwrap();
    world.append(&group, &channel, 20, 10);
    take(&mut entries, 20).await;
    udp.kill();
    world.append(&group, &channel, 1, 10);
    assert!(until_on(&client, WebSocket).await < 7 * SECOND);
    assert_eq!(take(&mut entries, 1).await[0].seq, Seq(21));
}
