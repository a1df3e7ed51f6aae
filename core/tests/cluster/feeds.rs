//! Feeds of a healthy cluster.

use throng_protocol::cluster::Refusal;
use throng_protocol::cluster::{ChannelInfo, FeedEvent, FeedRequest, FenceTable};
use throng_protocol::code::Code;
use throng_protocol::ids::{ChannelNumber, Epoch, Seq};

use crate::support::{TestCluster, TestFeed, follow, text};

/// Reads a channel's batches until `bodies` has `count` entries, and asserts that they have no gaps.
pub async fn collect(feed: &mut TestFeed, info: &ChannelInfo, bodies: &mut Vec<String>, count: usize) {
    while bodies.len() < count {
        let Some(event) = feed.next().await else {
            panic!("the lane is lost")
        };
        take(event, info, bodies);
    }
    assert_eq!(bodies.len(), count);
}

pub fn take(event: FeedEvent, info: &ChannelInfo, bodies: &mut Vec<String>) {
    let FeedEvent::Batch {
        channel,
        prev,
        entries,
        ..
    } = event
    else {
        panic!("{event:?}")
    };
    assert_eq!((channel, prev), (info.number, Seq(bodies.len() as u64)));
    for entry in entries {
        bodies.push(text(&entry.body));
        assert_eq!(entry.seq, Seq(bodies.len() as u64));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_feed_from_any_replica_delivers_each_message_once_and_in_order() {
    let cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    let expected: Vec<String> = (1..=100).map(|n| format!("message {n}")).collect();
    edge.append_numbered(&hall, &grant, 1..=50).await;
    // A follower that lacks the channel redirects to the leader.
    cluster.settled(hall.shard).await;
    let mut feeds = Vec::new();
    for index in 0..3 {
        let mut feed = edge.feed(index).await;
        let first = feed.ask(&follow(&hall, 1, 0)).await;
        let Some(FeedEvent::Opened { epoch, from, .. }) = first else {
            panic!("not opened")
        };
        assert_eq!((epoch, from), (Epoch(1), Seq(0)));
        feeds.push((feed, Vec::new()));
    }
    edge.append_numbered(&hall, &grant, 51..=100).await;
    for (feed, bodies) in &mut feeds {
        collect(feed, &hall, bodies, 100).await;
        assert_eq!(*bodies, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn positions_that_cannot_be_served_are_reset_and_unfollowed_channels_are_silent() {
    let cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let (_, hall, grant) = edge.town().await;
    edge.append(&hall, &grant, 1, "one").await.unwrap();
    let leader = cluster.leader_of(hall.shard).await;
    let mut feed = edge.feed(leader).await;
    let reset = Some(FeedEvent::Reset {
        channel: hall.number,
        epoch: Epoch(1),
        head: Seq(1),
        fences: FenceTable::default(),
    });
    for (epoch, seq) in [(7, 0), (1, 5)] {
        let first = feed.ask(&follow(&hall, epoch, seq)).await;
        assert_eq!(first, reset);
    }
    // A follow without a position starts at the head, and replaces the previous follow.
    let from_head = follow(&hall, 0, 0);
    feed.send(&from_head).await;
    let opened = FeedEvent::Opened {
        channel: hall.number,
        epoch: Epoch(1),
        from: Seq(1),
        head: Seq(1),
        fences: FenceTable::default(),
    };
    assert_eq!(feed.next().await, Some(opened.clone()));
    edge.append(&hall, &grant, 2, "two").await.unwrap();
    let Some(FeedEvent::Batch { prev, entries, .. }) = feed.next().await else {
        panic!("no batch")
    };
    assert_eq!((prev, entries.len()), (Seq(1), 1));

    feed.send(&FeedRequest::Unfollow { channel: hall.number }).await;
    let mut unknown = hall.clone();
    unknown.number = ChannelNumber(77);
    let first = feed.ask(&follow(&unknown, 0, 0)).await;
    let Some(FeedEvent::Refused {
        channel,
        refusal: Refusal::Code { code, .. },
    }) = first
    else {
        panic!("not refused")
    };
    assert_eq!((channel, code), (ChannelNumber(77), Code::ChannelUnknown));
    // The refusal proves that the unfollow was handled. This message must therefore not be delivered, and the next event is the
    // reply to the new follow.
    edge.append(&hall, &grant, 3, "three").await.unwrap();
    feed.send(&from_head).await;
    let Some(FeedEvent::Opened { head, .. }) = feed.next().await else {
        panic!("not opened")
    };
    assert_eq!(head, Seq(3));
}
