//! A targeted message, as a member who is not its target sees it.

use throng_client::Draft;

use crate::support::{Room, TempCluster, user};

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_does_not_reveal_whether_a_withheld_entry_is_a_message_or_a_change() {
    let cluster = TempCluster::up(1);
    let (ann, eve) = (cluster.connect("ann", 0).await, cluster.connect("eve", 0).await);
    let hall @ Room { group, channel } = &Room::create("town", &ann, &[&eve]).await;
    // At the seqs 5 and 6, which occur nowhere else in a refusal.
    for _ in 1..5 {
        hall.send(&ann, "public").await;
    }
    let secret = Draft::from("secret").only_for(vec![user("ann")]);
    let message = hall.send(&ann, secret).await;
    let change = ann.modify(group, channel, message, "changed").await;
    let refusal = async |target| eve.recall(group, channel, target).await.expect_err("refused");
    let of_message = refusal(message).await;
    let of_change = refusal(change.expect("modified").position).await;
    assert_eq!(of_message.code, of_change.code);
    assert_eq!(of_message.text.replace('5', "6"), of_change.text);
}
