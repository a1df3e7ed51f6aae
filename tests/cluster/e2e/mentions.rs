//! Mentions through a running system: sent at one edge, and found at another and by a back end.

use throng_client::Draft;

use crate::support::{Room, TempCluster, eventually, mention_all, mention_of, until};

#[tokio::test(flavor = "multi_thread")]
async fn mentions_are_found_at_another_edge_and_follow_edits_and_recalls() {
    let cluster = TempCluster::up(2);
    let (ann, bob) = (cluster.connect("ann", 0).await, cluster.connect("bob", 1).await);
    let hall @ Room { group, channel } = &Room::create("town", &ann, &[&bob]).await;
    let look = |mentions| Draft::from("look here").mentioning(mentions);
    let of_all = hall.send(&ann, look(mention_all())).await;
    let by_name = hall.send(&ann, look(mention_of("bob"))).await;
    let found = async || bob.mentions(group, "", 10).await.expect("answered").mentions;
    eventually(&found, |found| found.len() == 2).await;

    let modified = ann.modify_mentioning(group, channel, by_name, "me", mention_of("ann"));
    modified.await.expect("modified");
    let left = eventually(&found, |found| found.len() == 1).await;
    assert_eq!(left[0].position, of_all);
    let listed = || cluster.get("groups/town/members/bob/mentions")["mentions"].take();
    let left = until(listed, |mentions| mentions.get(1).is_none());
    assert_eq!(left[0]["place"], "1-1");
    ann.recall(group, channel, of_all).await.expect("recalled");
    until(listed, |mentions| mentions.get(0).is_none());
}
