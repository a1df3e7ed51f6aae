//! What a user's devices learn about reactions: the user's own, and those that the group allows.

use serde_json::json;
use throng_client::ReactionName;
use tokio::time::timeout;

use crate::support::{PATIENCE, Room, TempCluster};

#[tokio::test(flavor = "multi_thread")]
async fn own_reactions_reach_a_device_at_another_edge() {
    let cluster = TempCluster::up(2);
    let (phone, laptop) = (cluster.connect("ann", 0).await, cluster.connect("ann", 1).await);
    let mut changes = laptop.reaction_changes();
    let room = Room::create("town", &phone, &[]).await;
    let (group, channel, message) = (&room.group, &room.channel, room.send(&phone, "hello").await);
    let thumb = ReactionName::new("👍").expect("valid");
    assert_eq!(laptop.allowed_reactions(group).await.expect("read"), None);
    cluster.done("PUT", "groups/town/reactions", json!({"allowed": ["👍"]}));
    let allowed = laptop.allowed_reactions(group).await.expect("read");
    assert_eq!(allowed, Some(vec![thumb.clone()]));

    // Notices are lost until the laptop's edge has reported it as online.
    let toggle = async {
        loop {
            phone
                .add_reaction(group, channel, message, "👍")
                .await
                .expect("added");
            phone
                .remove_reaction(group, channel, message, "👍")
                .await
                .expect("removed");
        }
    };
    let change = tokio::select! {
        change = timeout(PATIENCE, changes.recv()) => change.expect("in time").expect("open"),
        () = toggle => unreachable!("it never ends"),
    };
    assert_eq!(
        (&change.channel, change.position, change.reaction),
        (channel, message, thumb)
    );
    let count = change.revision % 2;
    assert_eq!((change.is_own, change.count), (count == 1, count));
}
