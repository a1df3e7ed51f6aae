//! A back end makes a channel private, and deletes it and its group, while clients at two edges stay connected.

use serde_json::json;
use throng_client::{Code, Seq, Subscription};

use crate::support::{Room, TempCluster, assert_refused};

/// The code with which a subscription ends, after any remaining deliveries.
async fn end_of(mut subscription: Subscription) -> Option<Code> {
    while subscription.recv().await.is_some() {}
    subscription.ended().expect("a reason").code
}

#[tokio::test(flavor = "multi_thread")]
async fn access_changes_and_deletions_apply_to_connected_clients() {
    let cluster = TempCluster::up(2);
    let (ann, bob) = (cluster.connect("ann", 0).await, cluster.connect("bob", 1).await);
    let hall @ Room { group, channel } = &Room::create("town", &ann, &[&bob]).await;
    let (mut anns, mut bobs) = (hall.subscribe(&ann).await, hall.subscribe(&bob).await);
    hall.send(&bob, "public").await;
    for live in [&mut anns, &mut bobs] {
        assert_eq!(live.recv().await.expect("delivered").body, "public");
    }

    let access = "groups/town/channels/hall/access";
    let admit = |user: &str| cluster.done("POST", &format!("{access}/members"), json!({"users": [user]}));
    admit("ann");
    cluster.done("PUT", access, json!({"private": true}));
    hall.send(&ann, "private").await;
    assert_eq!(anns.recv().await.expect("she reads on").body, "private");
    assert!(bobs.recv().await.is_none(), "no later message reaches him");
    assert_eq!(end_of(bobs).await, Some(Code::ChannelUnknown));
    assert_refused(bob.send(group, channel, "late").await, Code::ChannelUnknown, "");

    admit("bob");
    let mut bobs = hall.subscribe(&bob).await;
    hall.send(&bob, "admitted").await;
    assert_eq!(bobs.recv().await.expect("delivered").body, "admitted");

    cluster.done("DELETE", "groups/town/channels/hall", json!({}));
    for live in [anns, bobs] {
        assert_eq!(end_of(live).await, Some(Code::ChannelUnknown));
    }
    hall.add(&bob, "hall").await;
    assert_eq!(hall.send(&ann, "anew").await.seq, Seq(1));

    let anns = hall.subscribe(&ann).await;
    cluster.done("DELETE", "groups/town", json!({}));
    assert_eq!(end_of(anns).await, Some(Code::GroupUnknown));
    assert_refused(ann.send(group, channel, "late").await, Code::GroupUnknown, "");
    // A new group of the same name has none of the old members.
    Room::create("town", &bob, &[]).await;
    assert_refused(ann.send(group, channel, "later").await, Code::NotMember, "");
    assert_eq!(hall.send(&bob, "another town").await.seq, Seq(1));
}
