//! When an edge reads the delivery policy of a channel.

use bytes::Bytes;
use throng_protocol::ids::{Position, Seq, Ts};
use throng_protocol::limits::ABSENCE_ENTRIES_MAX;
use throng_protocol::message::{Message, Subscribe, SubscribeOptions};
use tokio::time::{Duration, timeout};

use crate::client::{Client, in_time};
use crate::stand_in::{EPOCH, Edge, channel, group};

const INTERVAL: Duration = Duration::from_secs(5);

async fn subscribe_skipping(client: &mut Client, position: Position) {
    let subscribe = Subscribe {
        request: client.next_request(),
        group: group(),
        channel: channel(2),
        position,
        ts: Ts(0),
        options: SubscribeOptions {
            allow_skip: true,
            audience: false,
        },
    };
    client.say(subscribe).await;
    assert!(matches!(client.hear().await, Message::Subscribed(_)));
}

#[tokio::test]
async fn a_policy_is_read_for_subscribers_that_allow_skipping_and_only_while_entries_arrive() {
    let edge = Edge::start().await;
    let mut reads = edge.core.policy_reads.subscribe();
    // Caches the grant of Bob, whose second subscription then needs nothing from the core but the policy.
    let mut bob = Client::open(&edge, "bob").await;
    bob.subscribe(3, None).await;
    let mut ann = Client::open(&edge, "ann").await;
    ann.subscribe(1, None).await;
    subscribe_skipping(&mut ann, Position::default()).await;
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

    let start = Position {
        epoch: EPOCH,
        seq: Seq(0),
    };
    subscribe_skipping(&mut bob, start).await;
    assert_eq!(
        reads.borrow().len(),
        3,
        "a long backlog waits for a recent policy"
    );
}
