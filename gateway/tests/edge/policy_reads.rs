//! When an edge reads the delivery policy of a channel, and how it delivers without a current one.

use bytes::Bytes;
use throng_protocol::ids::Position;
use throng_protocol::limits::ABSENCE_ENTRIES_MAX;
use throng_protocol::model::{DeliveryMode, DeliveryPolicy};
use tokio::time::{Duration, sleep, timeout};

use crate::client::{Client, in_time};
use crate::hot::{SKIPPING, Screen, burst, heat};
use crate::stand_in::{Edge, at, channel};

const INTERVAL: Duration = Duration::from_secs(5);

#[tokio::test]
async fn a_policy_is_read_for_subscribers_that_allow_skipping_and_only_while_entries_arrive() {
    let edge = Edge::start().await;
    let mut reads = edge.core.policy_reads.subscribe();
    // Caches the grant of Bob, whose second subscription then needs nothing from the core but the policy.
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(3, None).await;
    let mut ann = Client::open(&edge, "ann").await;
    ann.subscribe(1, None).await;
    ann.subscribe_with(2, Position::default(), SKIPPING).await;
    assert_eq!(
        reads.borrow_and_update().len(),
        1,
        "read before the subscription begins"
    );

    for key in 1..=ABSENCE_ENTRIES_MAX + 1 {
        edge.core.append(1, key, Bytes::new());
        edge.core.append(2, key, Bytes::new());
    }
    in_time("the second read", reads.changed()).await.unwrap();
    let idle = timeout(INTERVAL + INTERVAL / 5, reads.changed()).await;
    assert!(idle.is_err(), "an idle channel's policy was read");
    let (channels, times): (Vec<_>, Vec<_>) = reads.borrow().iter().cloned().unzip();
    assert_eq!(channels, [Some(channel(2)), Some(channel(2))]);
    assert!(times[1] - times[0] >= INTERVAL);

    bob.subscribe_with(2, at(0), SKIPPING).await;
    assert_eq!(
        reads.borrow().len(),
        3,
        "a long backlog waits for a recent policy"
    );
}

/// Sends bursts after `head` until one is skipped, which must take less than half of [`INTERVAL`].
async fn expect_skipping_soon(edge: &Edge, screen: &mut Screen, head: u64) {
    for prev in (head..).step_by(100).take(10) {
        sleep(INTERVAL / 20).await;
        burst(edge, 100);
        if !screen.read(prev, prev + 100).await.is_empty() {
            return;
        }
    }
    panic!("nothing was skipped");
}

#[tokio::test]
async fn nothing_is_skipped_until_a_failed_first_read_has_been_retried() {
    let edge = Edge::start().await;
    *edge.core.delivery.lock() = None;
    let mut screen = Screen::open(&edge, "ann").await;
    burst(&edge, 100);
    assert_eq!(screen.read(0, 100).await, []);
    *edge.core.delivery.lock() = Some(DeliveryPolicy::default());
    expect_skipping_soon(&edge, &mut screen, 100).await;
}

#[tokio::test]
async fn a_burst_is_not_skipped_under_an_expired_policy() {
    let edge = Edge::start().await;
    let mut screen = Screen::open(&edge, "ann").await;
    *edge.core.delivery.lock() = Some(DeliveryPolicy {
        mode: DeliveryMode::Complete,
        ..DeliveryPolicy::default()
    });
    sleep(INTERVAL + INTERVAL / 10).await;
    // Before and after the read that the first burst triggers.
    for prev in [0, 100] {
        burst(&edge, 100);
        assert_eq!(screen.read(prev, prev + 100).await, []);
        sleep(INTERVAL / 20).await;
    }
}

#[tokio::test]
async fn the_last_known_policy_applies_once_a_read_has_failed() {
    let edge = Edge::start().await;
    let mut screen = Screen::open(&edge, "ann").await;
    *edge.core.delivery.lock() = None;
    sleep(INTERVAL + INTERVAL / 10).await;
    burst(&edge, 100);
    assert_eq!(screen.read(0, 100).await, []);
    expect_skipping_soon(&edge, &mut screen, 100).await;
}

#[tokio::test]
async fn the_default_policy_applies_with_an_older_core() {
    let edge = Edge::speaking(&[10]).await;
    let mut screen = Screen::open(&edge, "ann").await;
    heat(&edge, &mut [&mut screen]).await;
}

#[tokio::test]
async fn a_subscriber_that_falls_behind_in_a_calm_channel_triggers_a_read() {
    let edge = Edge::start().await;
    let mut reads = edge.core.policy_reads.subscribe();
    let mut screen = Screen::open(&edge, "ann").await;
    // Too slow to trigger a read, and more than the stream's window and the ring hold together.
    for key in 1..=16 {
        edge.core.append(1, key, Bytes::from(vec![0; 100_000]));
        sleep(Duration::from_millis(550)).await;
    }
    while reads.borrow_and_update().len() < 2 {
        tokio::select! {
            _ = reads.changed() => {}
            _ = screen.next() => {}
        }
    }
}
