//! An edge on another continent than the core: its link is slow, loses packets, and is away now and then.

use std::sync::Arc;

use throng_protocol::code::Code;
use throng_protocol::message::Message;
use tokio::time::{Duration, timeout};

use crate::client::Client;
use crate::stand_in::Edge;
use crate::way::{Link, ROUND_TRIP};

/// Within what time after the return of a link everything works as before: two round trips and a second.
const BACK: Duration = Duration::from_millis(1_500);

/// Longer than all of a test takes, so that one in which nothing comes back fails.
const WHOLE_TEST: Duration = Duration::from_secs(60);

/// What backoffs may add to it, and a packet that is lost on the way back: it is repeated after three round trips.
const SPARE: Duration = Duration::from_millis(500 + 3 * 250);

/// Sends until a message is taken; says where it is in the log. None is refused for good.
async fn send_until_taken(client: &mut Client) -> u64 {
    for key in 100.. {
        match client.send(1, key, "again").await {
            Message::Ack(ack) => return ack.seq.0,
            Message::Error(error) if error.code == Code::Unavailable.number() => {}
            other => panic!("not an ack: {other:?}"),
        }
    }
    unreachable!("keys do not end")
}

/// Takes deliveries until one has an entry.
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

/// Signals until one is heard: what is signalled while an edge has no lane to a session shard is lost.
async fn signal_until_heard(from: &mut Client, user: &str, to: &Client) {
    let heard = to.datagram();
    tokio::pin!(heard);
    loop {
        from.signal(None, &[user], "calling").await;
        if timeout(ROUND_TRIP, &mut heard).await.is_ok() {
            return;
        }
    }
}

/// Expects that sends, deliveries and signals to users go on at once after the link was away for so long.
async fn everything_goes_on_after(away: Duration) {
    let link = Arc::new(Link::default());
    let edge = Edge::over(&|core| link.front(core)).await;
    let mut ann = Client::open(&edge, "ann").await;
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(1, None).await;
    assert!(matches!(ann.send(1, 1, "before").await, Message::Ack(_)));
    take_until(&mut bob, 1).await;
    signal_until_heard(&mut ann, "bob", &bob).await;

    link.wear();
    link.cut(true);
    let returning = Arc::clone(&link);
    let back = tokio::spawn(async move { returning.return_after(away).await });
    let taken = send_until_taken(&mut ann).await;
    let back = back.await.unwrap();
    let sent = back.elapsed();
    take_until(&mut bob, taken).await;
    let delivered = back.elapsed();
    signal_until_heard(&mut ann, "bob", &bob).await;
    let signalled = back.elapsed();
    println!("after {away:?}: sent {sent:?}, delivered {delivered:?}, signalled {signalled:?}");
    assert!(sent <= BACK + SPARE, "a send is taken {sent:?} after the return");
    assert!(
        delivered <= BACK + SPARE,
        "it is delivered {delivered:?} after the return"
    );
    // Each signal takes two questions to the core and a way back.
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
async fn everything_goes_on_after_a_short_cut() {
    let test = everything_goes_on_after(Duration::from_millis(1_500));
    timeout(WHOLE_TEST, test).await.expect("served again");
}

#[tokio::test]
async fn everything_goes_on_after_a_cut_that_no_connection_outlives() {
    let test = everything_goes_on_after(Duration::from_secs(8));
    timeout(WHOLE_TEST, test).await.expect("served again");
}
