//! Clients that flood an edge with useless work: each is bounded, and a well-behaved client is served meanwhile.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use throng_gateway::{GatewayLimits, HandshakeLimits};
use throng_protocol::ids::{Position, Seq};
use throng_protocol::limits::RESUME_POSITIONS_MAX;
use throng_protocol::message::{Message, Ping};
use throng_transport::{ClientEndpoint, ConnectError, LinkClosed, Trust};
use tokio::time::{Instant, timeout};

use crate::client::{Client, WAIT_MAX};
use crate::frames;
use crate::metrics::metric;
use crate::stand_in::Edge;

/// The maximum latency of a well-behaved client's ping during a flood.
const PROMPT: Duration = Duration::from_secs(2);

/// The interval between messages to a client that has stopped its lane.
const PAUSE: Duration = Duration::from_millis(100);

/// Asserts that 20 consecutive pings are each answered within [`PROMPT`].
async fn served(bystander: &mut Client) {
    for _ in 0..20 {
        timeout(PROMPT, bystander.ping()).await.expect("served meanwhile");
    }
}

#[tokio::test]
async fn resetting_streams_earns_no_new_stream_credit() {
    let edge = Edge::start().await;
    let mut bystander = Client::open(&edge, "bob").await;
    let mut client = Client::open(&edge, "ann").await;
    let link = client.link.clone();
    let churn = async {
        let mut opened = 0;
        loop {
            let taken = tokio::select! {
                stream = link.open_bi() => stream.map(|(mut send, mut recv)| {
                    send.reset(1);
                    recv.stop(1);
                }),
                stream = link.open_uni() => stream.map(|mut send| send.reset(1)),
                // Twenty round trips give the edge time to handle the resets.
                () = served(&mut bystander) => return opened,
            };
            taken.unwrap();
            opened += 1;
        }
    };
    let opened = timeout(WAIT_MAX, churn).await.unwrap();
    // A client may open four bidirectional streams, one of which is its control stream, and three unidirectional ones.
    assert!((1..=6).contains(&opened), "{opened} streams");
    client.ping().await;
}

#[tokio::test]
async fn idle_extra_streams_block_nothing() {
    let edge = Edge::start().await;
    let mut bystander = Client::open(&edge, "bob").await;
    let mut client = Client::open(&edge, "ann").await;
    let mut idle = Vec::new();
    for _ in 0..2 {
        let mut stream = client.link.open_uni().await.unwrap();
        stream
            .write_all_chunks(&mut [Bytes::from_static(b"?")])
            .await
            .unwrap();
        idle.push(stream);
    }
    let (mut extra, _recv) = client.link.open_bi().await.unwrap();
    extra
        .write_all_chunks(&mut [Bytes::from_static(b"?")])
        .await
        .unwrap();
    client.ping().await;
    assert!(matches!(client.send(1, 1, "a").await, Message::Ack(_)));
    served(&mut bystander).await;
}

#[tokio::test]
async fn a_client_that_stops_its_lanes_ends_only_its_own_session() {
    let edge = Edge::start().await;
    let mut bystander = Client::open(&edge, "bob").await;
    bystander.subscribe(1, None).await;
    let append = || edge.core.append(1, 1, Bytes::from_static(b"x"));
    let mut last = Seq(0);
    for _ in 0..5 {
        let mut client = Client::silent(&edge, "ann").await;
        client.subscribe(1, None).await;
        append();
        let mut lane = timeout(WAIT_MAX, client.link.accept_uni())
            .await
            .unwrap()
            .unwrap();
        lane.stop(1);
        // Writes succeed until the edge receives the stop, so keep appending.
        let ended = async {
            let closed = client.link.closed();
            tokio::pin!(closed);
            loop {
                last = append();
                if timeout(PAUSE, &mut closed).await.is_ok() {
                    return;
                }
            }
        };
        timeout(WAIT_MAX, ended).await.expect("ended");
        served(&mut bystander).await;
    }
    bystander.take(1, 0, last.0).await;
}

#[tokio::test]
async fn a_flood_of_pings_is_answered_at_a_bounded_rate() {
    let edge = Edge::start().await;
    let mut bystander = Client::open(&edge, "bob").await;
    let Client {
        mut reader,
        mut writer,
        link: _link,
        ..
    } = Client::open(&edge, "ann").await;
    let begun = Instant::now();
    let flood = async move {
        let pings: BytesMut = (0..1_000)
            .flat_map(|nonce| Message::from(Ping { nonce }).encode())
            .collect();
        let pings = pings.freeze();
        while writer.write_one(pings.clone()).await.is_ok() {}
    };
    let pongs = async move {
        let mut count = 0u64;
        while let Ok(Some(_)) = timeout(PROMPT, reader.next()).await.unwrap_or(Ok(None)) {
            count += 1;
            if count == 260 {
                return count;
            }
        }
        panic!("only {count} pongs");
    };
    let honest = async {
        for _ in 0..5 {
            served(&mut bystander).await;
        }
    };
    let count = tokio::select! {
        () = flood => panic!("the edge has closed"),
        (count, ()) = async { tokio::join!(pongs, honest) } => count,
    };
    // The edge answers a burst of 200 pings, and then 20 per second.
    let at_least = Duration::from_millis((count - 201) * 1_000 / 20);
    assert!(
        begun.elapsed() >= at_least,
        "{count} pongs in {:?}",
        begun.elapsed()
    );
    assert!(metric(&edge.metrics().await, "throng_gateway_sessions_held_back_total") > 0.0);
}

#[tokio::test]
async fn a_flood_of_subscriptions_is_throttled() {
    let edge = Edge::start().await;
    let mut bystander = Client::open(&edge, "bob").await;
    let mut client = Client::open(&edge, "ann").await;
    let place = frames::place(1, Position::default());
    let begun = Instant::now();
    let resumes = 9;
    for _ in 0..resumes {
        let request = client.next_request();
        client
            .write_frame(frames::resume(request, vec![place.clone(); RESUME_POSITIONS_MAX]))
            .await;
        while !matches!(client.recv_frame().await, Message::Done(_)) {}
    }
    // 4,500 positions are 500 above the burst of 4,000, which refills at 200 per second.
    let ((), ()) = tokio::join!(client.ping(), served(&mut bystander));
    assert!(
        begun.elapsed() > Duration::from_millis(2_200),
        "{:?}",
        begun.elapsed()
    );
    assert_eq!(
        metric(&edge.metrics().await, "throng_gateway_sessions_held_back_total"),
        1.0
    );
}

#[tokio::test]
async fn a_flood_of_quic_packets_is_closed_with_108() {
    let edge = Edge::start().await;
    let mut bystander = Client::open(&edge, "bob").await;
    // A keep-alive of 1 ms floods the edge with QUIC pings.
    let trust = Trust::ca_file(&edge.ca).unwrap();
    let endpoint = ClientEndpoint::with_keep_alive(&trust, Duration::from_millis(1)).unwrap();
    let client = Client::open_from(endpoint, &edge, "ann").await;
    let closed = client.expect_close(108);
    tokio::join!(closed, served(&mut bystander));
    served(&mut bystander).await;
}

#[tokio::test]
async fn a_network_above_its_rate_of_handshakes_is_refused_and_counted() {
    let handshakes = HandshakeLimits {
        network_per_second: 1,
        network_burst: 3,
        ..HandshakeLimits::default()
    };
    let edge = Edge::with(GatewayLimits {
        handshakes,
        ..GatewayLimits::default()
    })
    .await;
    let mut early = Client::open(&edge, "bob").await;
    let client = edge.client_endpoint();
    let refused = loop {
        if let Err(error) = client.connect(edge.addr, "localhost").await {
            break error;
        }
    };
    let ConnectError::Closed { reason, .. } = refused else {
        panic!("{refused}")
    };
    assert_eq!(reason, LinkClosed::Refused);
    served(&mut early).await;
    let metrics = edge.metrics().await;
    let series = |done| format!("throng_gateway_first_packets_total{{done=\"{done}\"}}");
    let [refused, retried] = ["refused_network", "retried"].map(|done| metric(&metrics, &series(done)));
    assert!(
        refused >= 1.0 && retried >= 1.0,
        "{refused} refused, {retried} retried"
    );
}
