//! An edge on another continent than the core, behind a link with latency, packet loss and outages.

use std::sync::Arc;

use throng_protocol::code::Code;
use throng_protocol::message::Message;
use tokio::time::{Duration, timeout};

use crate::client::Client;
use crate::stand_in::Edge;
use crate::wan_link::{Link, ROUND_TRIP};

/// The allowed recovery time after an outage: two round trips and a second.
const BACK: Duration = Duration::from_millis(1_500);

/// The timeout of a whole test, so that it fails if the edge never recovers.
const WHOLE_TEST: Duration = Duration::from_secs(60);

/// The allowance for backoffs, and for one lost packet, which is retransmitted after three round trips.
const SPARE: Duration = Duration::from_millis(500 + 3 * 250);

/// Sends until a message is acknowledged, and returns its seq. Any error but `unavailable` fails the test.
async fn send_until_acked(client: &mut Client) -> u64 {
    for key in 100.. {
        match client.send(1, key, "again").await {
            Message::Ack(ack) => return ack.seq.0,
            Message::Error(error) if error.code == Code::Unavailable.number() => {}
            other => panic!("not an ack: {other:?}"),
        }
    }
    unreachable!("keys do not end")
}

/// Receives deliveries until one reaches `seq`.
async fn take_until(client: &mut Client, seq: u64) {
    while client
        .delivery()
        .await
        .1
        .entries
        .iter()
        .all(|entry| entry.seq.0 < seq)
    {}
}

/// Repeats a signal until it arrives: signals are lost while the edge has no lane to the session shard.
async fn signal_until_received(from: &mut Client, user: &str, to: &Client) {
    let received = to.datagram();
    tokio::pin!(received);
    loop {
        from.signal(None, &[user], "calling").await;
        if timeout(ROUND_TRIP, &mut received).await.is_ok() {
            return;
        }
    }
}

/// Asserts that sends, deliveries and signals to users recover promptly after an outage of the length `away`.
async fn expect_recovery_after(away: Duration) {
    let link = Arc::new(Link::default());
    let edge = Edge::over(&|core| link.front(core)).await;
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, None).await;
    assert!(matches!(ann.send(1, 1, "before").await, Message::Ack(_)));
    take_until(&mut bob, 1).await;
    signal_until_received(&mut ann, "bob", &bob).await;

    link.make_lossy();
    link.cut(true);
    let returning = Arc::clone(&link);
    let back = tokio::spawn(async move { returning.return_after(away).await });
    let taken = send_until_acked(&mut ann).await;
    let back = back.await.unwrap();
    let sent = back.elapsed();
    take_until(&mut bob, taken).await;
    let delivered = back.elapsed();
    signal_until_received(&mut ann, "bob", &bob).await;
    let signalled = back.elapsed();
    println!("after {away:?}: sent {sent:?}, delivered {delivered:?}, signalled {signalled:?}");
    assert!(
        sent <= BACK + SPARE,
        "a send is acknowledged {sent:?} after the return"
    );
    assert!(
        delivered <= BACK + SPARE,
        "it is delivered {delivered:?} after the return"
    );
    // Each signal needs two requests to the core, and then travels back to the edge.
    assert!(
        signalled <= BACK + SPARE + ROUND_TRIP * 6,
        "a signal comes {signalled:?} after it"
    );
    for key in 10_000..10_020 {
        let answer = ann.send(1, key, "after").await;
        assert!(
            matches!(answer, Message::Ack(_)),
            "refused over a healthy link: {answer:?}"
        );
    }
}

#[tokio::test]
async fn service_recovers_after_a_short_outage() {
    let test = expect_recovery_after(Duration::from_millis(1_500));
    timeout(WHOLE_TEST, test).await.expect("served again");
}

#[tokio::test]
async fn service_recovers_after_an_outage_that_ends_all_core_connections() {
    let test = expect_recovery_after(Duration::from_secs(8));
    timeout(WHOLE_TEST, test).await.expect("served again");
}
