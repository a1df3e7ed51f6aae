//! An edge's metrics: its identity, its links to the core nodes, and message latencies.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use throng_protocol::code::CLOSE_NORMAL;
use throng_protocol::ids::ChannelNumber;
use throng_protocol::message::{ClientAck, Message};
use tokio::time::{Duration, Instant, sleep, timeout};

use crate::client::{Client, wait_max};
use crate::stand_in::{Edge, at, group};

const CHANNEL: u64 = 7;
const MESSAGES: u64 = 20;

pub fn metric(metrics: &str, name: &str) -> f64 {
    let line = metrics
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("{name} is not in\n{metrics}"))
        .parse()
        .unwrap()
}

#[tokio::test]
async fn sessions_are_counted_by_transport_and_a_path_probe_is_neither_a_session_nor_a_failure() {
    let edge = Edge::with_workers(2).await;
    let sessions_at = async |connections: f64| {
        let deadline = Instant::now() + wait_max();
        while metric(&edge.metrics().await, "throng_gateway_connections") != connections {
            assert!(Instant::now() < deadline, "never {connections} connections");
        }
        let metrics = edge.metrics().await;
        assert_eq!(metric(&metrics, "throng_gateway_handshakes_failed_total"), 0.0);
        assert!(!metrics.contains("throng_gateway_refusals_total{"), "{metrics}");
        let series = |name| format!("throng_gateway_sessions_by_transport{{transport=\"{name}\"}}");
        ["quic", "webtransport", "websocket"].map(|name| metric(&metrics, &series(name)))
    };
    assert_eq!(sessions_at(0.0).await, [0.0; 3]);
    let ann = Client::by_web_socket(&edge, "ann").await;
    let probe = Client::greet(&edge).await;
    assert_eq!(sessions_at(2.0).await, [0.0, 0.0, 1.0]);
    probe.link.close(CLOSE_NORMAL, "path probe");
    assert_eq!(sessions_at(1.0).await, [0.0, 0.0, 1.0]);
    let _bob = Client::silent(&edge, "bob").await;
    ann.link.close(CLOSE_NORMAL, "");
    assert_eq!(sessions_at(1.0).await, [1.0, 0.0, 0.0]);
}

#[tokio::test]
async fn each_message_is_timed_once_however_many_clients_and_workers_write_it() {
    let edge = Edge::with_workers(3).await;
    let mut clients = Vec::new();
    for number in 0..12 {
        let mut client = Client::open(&edge, &format!("user-{number}")).await;
        client.subscribe(CHANNEL, None).await;
        clients.push(client);
    }
    for key in 1..=MESSAGES {
        let acked = clients[0].send(CHANNEL, key, "hello").await;
        assert!(matches!(acked, Message::Ack(_)), "{acked:?}");
        for client in &mut clients {
            client.take(CHANNEL, key - 1, key).await;
        }
    }
    let deadline = Instant::now() + wait_max();
    loop {
        let metrics = edge.metrics().await;
        assert_eq!(
            metric(&metrics, "throng_gateway_ack_seconds_count"),
            MESSAGES as f64
        );
        let timed = metric(&metrics, "throng_gateway_delivery_seconds_count");
        assert!(timed <= MESSAGES as f64, "{timed} of {MESSAGES}");
        // A client may receive a message before the worker has recorded its latency.
        if timed == MESSAGES as f64 {
            break;
        }
        assert!(Instant::now() < deadline, "{timed} of {MESSAGES}");
    }
}

#[tokio::test]
async fn messages_replayed_to_a_later_subscriber_are_not_timed() {
    let edge = Edge::start().await;
    let mut ann = Client::open(&edge, "ann").await;
    ann.subscribe(CHANNEL, None).await;
    ann.link.close(0, "");
    // The edge keeps following the channel for a while.
    let mut bob = Client::open(&edge, "bob").await;
    let deadline = Instant::now() + wait_max();
    while metric(&edge.metrics().await, "throng_gateway_subscriptions") > 0.0 {
        assert!(Instant::now() < deadline, "ann is still there");
    }
    for key in 1..=3 {
        edge.core.append(CHANNEL, key, Bytes::from_static(b"unheard"));
    }
    while metric(&edge.metrics().await, "throng_gateway_encodes_total") < 3.0 {
        assert!(Instant::now() < deadline, "the feed does not bring them");
    }
    bob.subscribe(CHANNEL, Some(0)).await;
    bob.take(CHANNEL, 0, 3).await;
    edge.core.append(CHANNEL, 4, Bytes::from_static(b"heard"));
    bob.take(CHANNEL, 3, 4).await;
    let timed = loop {
        let timed = metric(&edge.metrics().await, "throng_gateway_delivery_seconds_count");
        if timed > 0.0 {
            break timed;
        }
        assert!(Instant::now() < deadline, "none is timed");
    };
    assert_eq!(timed, 1.0);
}

#[tokio::test]
async fn a_frozen_subscriber_shows_in_the_delay_of_its_channel_despite_clock_skew() {
    let edge = Edge::start().await;
    edge.core.ahead_ms.store(20_000, Ordering::SeqCst);
    // A new edge measures the skew within a second.
    sleep(Duration::from_secs(2)).await;
    let (mut ann, mut frozen) = (
        Client::open(&edge, "ann").await,
        Client::silent(&edge, "bob").await,
    );
    ann.subscribe(CHANNEL, None).await;
    frozen.subscribe(CHANNEL, None).await;
    edge.core.append_aged(CHANNEL, 300);
    ann.take(CHANNEL, 0, 1).await;
    let (channel, position) = (ChannelNumber(CHANNEL), at(1));
    ann.write_frame(ClientAck { channel, position }).await;
    sleep(Duration::from_secs(11)).await;

    let metrics = edge.metrics().await;
    let labels = format!(r#"app="app",group="{}",channel="{CHANNEL}""#, group());
    let busy = |series: String| metric(&metrics, &format!("throng_gateway_busy_channel_{series}"));
    for (stage, seconds) in [("arrival", 0.3), ("fanout", 0.3), ("last_subscriber", 11.3)] {
        let delay = busy(format!(r#"delay_seconds{{{labels},stage="{stage}"}}"#));
        assert!((delay - seconds).abs() < 0.1, "{stage}: {delay}");
    }
    assert_eq!(busy(format!("late_subscribers{{{labels}}}")), 1.0);

    tokio::time::advance(Duration::from_secs(50)).await;
    assert!(
        !edge.metrics().await.contains(&labels),
        "the series of a quiet channel disappear"
    );
}

#[tokio::test]
async fn an_edge_reports_its_region_and_its_link_to_each_core_node() {
    let edge = Edge::with_dead_follower().await;
    // Once the edge knows the leader, a login spends none of its budget on the dead node.
    edge.core.reports_leads.store(true, Ordering::SeqCst);
    edge.ready().await;
    let _ann = Client::open(&edge, "ann").await;
    let mut place = edge.core.presence.place.subscribe();
    let reported = timeout(wait_max(), place.wait_for(Option::is_some)).await;
    let reported = reported
        .expect("the edge reports its location")
        .unwrap()
        .clone()
        .unwrap();
    assert_eq!(reported.region.map(String::from).as_deref(), Some("europe"));
    assert_eq!(reported.address, Some(edge.addr.to_string()));
    let metrics = edge.metrics().await;
    let info = format!(
        "throng_gateway_info{{edge=\"edge-1\",region=\"europe\",version=\"{}\"}}",
        env!("CARGO_PKG_VERSION")
    );
    assert_eq!(metric(&metrics, &info), 1.0);
    let of = |name: &str, core: u64| format!("throng_gateway_core_{name}{{core=\"core-{core}\"}}");
    assert_eq!(metric(&metrics, &of("reached", 1)), 1.0);
    assert_eq!(metric(&metrics, &of("reached", 2)), 0.0);
    let round_trip = metric(&metrics, &of("round_trip_seconds", 1));
    assert!(
        round_trip > 0.0 && round_trip < wait_max().as_secs_f64(),
        "{round_trip}"
    );
    assert!(!metrics.contains(&of("round_trip_seconds", 2)));
    assert!(metric(&metrics, &of("sent_bytes_total", 1)) > 1_000.0);
    assert!(metric(&metrics, &of("received_bytes_total", 1)) > 1_000.0);
}

#[tokio::test]
async fn ack_latency_and_the_slow_log_count_from_the_first_attempt_of_a_client_with_a_wrong_clock() {
    const PAUSE: Duration = Duration::from_millis(400);
    let edge = Edge::start().await;
    let mut client = Client::open(&edge, "ann").await;
    let first_attempt_ms = u64::MAX / 4;
    client.send_again(CHANNEL, 1, "secret", first_attempt_ms).await;
    sleep(PAUSE).await;
    client.send_again(CHANNEL, 1, "secret", first_attempt_ms).await;
    let seconds = metric(&edge.metrics().await, "throng_gateway_ack_seconds_sum");
    assert!(
        (0.9 * PAUSE.as_secs_f64()..3_600.0).contains(&seconds),
        "{seconds}"
    );
    let log = edge.get("/slow-log").await;
    assert!(log.contains("retries_ms"), "{log}");
    for private in ["ann\"", "secret", group().as_str()] {
        assert!(!log.contains(private), "{log}");
    }
}
