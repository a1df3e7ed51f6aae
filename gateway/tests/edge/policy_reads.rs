//! When an edge reads the delivery policy of a channel.

use bytes::Bytes;
use throng_protocol::ids::{Position, Ts};
use throng_protocol::message::{Message, Subscribe, SubscribeOptions};
use tokio::time::{Duration, timeout};

use crate::client::{Client, in_time};
use crate::stand_in::{Edge, channel, group};

const INTERVAL: Duration = Duration::from_secs(5);

#[tokio::test]
async fn a_policy_is_read_for_subscribers_that_allow_skipping_and_only_while_entries_arrive() {
    let edge = Edge::start().await;
    let mut reads = edge.core.policy_reads.subscribe();
    let mut ann = Client::open(&edge, "ann").await;
    ann.subscribe(1, None).await;
    let request = ann.next_request();
    ann.say(Subscribe {
        request,
        group: group(),
        channel: channel(2),
        position: Position::default(),
        ts: Ts(0),
        options: SubscribeOptions {
            allow_skip: true,
            ..Default::default()
        },
    })
    .await;
    assert!(matches!(ann.hear().await, Message::Subscribed(_)));
    assert_eq!(
        reads.borrow_and_update().len(),
        1,
        "read before the subscription begins"
    );

    for key in 1..=3 {
        edge.core.append(1, key, Bytes::new());
        edge.core.append(2, key, Bytes::new());
    }
    in_time("the second read", reads.changed()).await.unwrap();
    let idle = timeout(INTERVAL + INTERVAL / 5, reads.changed()).await;
    assert!(idle.is_err(), "an idle channel's policy was read");
    let (channels, times): (Vec<_>, Vec<_>) = reads.borrow().iter().cloned().unzip();
    assert_eq!(channels, [Some(channel(2)), Some(channel(2))]);
    assert!(times[1] - times[0] >= INTERVAL);
}
