//! Signals from the leader of a message shard to the feeds of its channels.

use bytes::Bytes;
use throng_protocol::cluster::{
    ChannelInfo, FeedEvent, FeedSignal, Grant, Refusal, Reply, Request, Requester, ShardRequest, Signal,
    SignalContent,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{ShardId, UserNumber};

use crate::support::{TestCluster, TestFeed, message_of, mute, now_ms, user};

pub(crate) fn signal(id: u64, channel: Option<&ChannelInfo>, shard: ShardId, grant: &Grant) -> Request {
    ShardRequest::Signal(Signal {
        id,
        channel: channel.map(|info| info.number),
        by: Requester::Member(grant.clone()),
        content: SignalContent {
            users: vec![UserNumber(7)],
            content_type: "typing".to_owned(),
            low: false,
            body: Bytes::from_static(b"..."),
        },
        is_copy: false,
    })
    .to(shard)
}

/// The next signal of a feed, with its channels. Records earlier fences in `fenced`, and panics on any other event.
async fn next_signal(feed: &mut TestFeed, fenced: &mut u64) -> (Vec<u64>, FeedSignal) {
    loop {
        match feed.next().await {
            Some(FeedEvent::Signal { channels, signal }) => {
                let mut channels: Vec<u64> = channels.iter().map(|number| number.0).collect();
                channels.sort_unstable();
                return (channels, *signal);
            }
            Some(FeedEvent::Fence { fence, .. }) => *fenced = fence.version,
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_members_signal_reaches_the_feeds_unless_the_member_is_muted() {
    let cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let ann = edge.create_group("town", "ann").await;
    let hall = edge.create_channel("town", "hall", ann).await;
    let bob = edge.join("bob").await;
    let anns = edge.grant("town", "ann", ann).await.unwrap();
    let bobs = edge.grant("town", "bob", bob).await.unwrap();
    let mut feed = edge.feed(cluster.leader_of(hall.shard).await).await;
    feed.follow(&hall, 0).await;
    let mut fenced = 0;

    let typing = signal(1, Some(&hall), hall.shard, &bobs);
    assert_eq!(edge.ask(&typing).await, Ok(Reply::Done));
    let (channels, first) = next_signal(&mut feed, &mut fenced).await;
    assert_eq!(
        (channels, first.id, first.to_group),
        (vec![hall.number.0], 1, false)
    );
    assert_eq!((first.sender, first.sender_number), (user("bob"), bob));
    assert_eq!(first.content.users, [UserNumber(7)]);

    edge.fence(&mute("bob", bob, now_ms() + 600_000, Some(ann))).await;
    assert_eq!(edge.ask_leader(&typing).await, Err(Refusal::GrantStale));
    let muted = edge.grant("town", "bob", bob).await.unwrap();
    for channel in [Some(&hall), None] {
        let refused = edge.ask(&signal(2, channel, hall.shard, &muted)).await;
        assert_eq!(refused, Err(Code::Muted));
    }
    // Signals are ordered, so receiving this one next proves that the refused ones were not sent. The fence must precede it.
    assert_eq!(
        edge.ask(&signal(3, Some(&hall), hall.shard, &anns)).await,
        Ok(Reply::Done)
    );
    let (_, next) = next_signal(&mut feed, &mut fenced).await;
    assert_eq!((next.id, next.fenced), (3, fenced));
    assert!(fenced > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_group_signal_is_sent_once_per_lane_with_its_followed_channels() {
    let cluster = TestCluster::start().await;
    let edge = cluster.edge();
    let ann = edge.create_group("town", "ann").await;
    let grant = edge.grant("town", "ann", ann).await.unwrap();
    let map = edge.map().await;
    let shard = message_of(&map, "town", "room-0");
    let rooms = (0..).map(|n| format!("room-{n}"));
    let mut channels = Vec::new();
    for name in rooms
        .filter(|name| message_of(&map, "town", name) == shard)
        .take(3)
    {
        channels.push(edge.create_channel("town", &name, ann).await);
    }
    let mut feed = edge.feed(cluster.leader_of(shard).await).await;
    // The third channel is not followed, so the lane must get no signal for it.
    for followed in &channels[..2] {
        feed.follow(followed, 0).await;
    }
    let calling = signal(9, None, shard, &grant);
    assert_eq!(edge.ask(&calling).await, Ok(Reply::Done));
    assert_eq!(
        edge.ask(&signal(10, Some(&channels[2]), shard, &grant)).await,
        Ok(Reply::Done)
    );
    assert_eq!(
        edge.ask(&signal(11, Some(&channels[0]), shard, &grant)).await,
        Ok(Reply::Done)
    );
    let mut expected: Vec<u64> = channels[..2].iter().map(|info| info.number.0).collect();
    expected.sort_unstable();
    let (listed, signal) = next_signal(&mut feed, &mut 0).await;
    assert_eq!((listed, signal.id, signal.to_group), (expected, 9, true));
    let (_, next) = next_signal(&mut feed, &mut 0).await;
    assert_eq!(next.id, 11);
}
