//! Changes to messages through a running system: the SDK at two edges, and a back end beside it.

use serde_json::json;
use throng_client::{Change, ClientMessageId, EntryKind, Seq};

use crate::support::{Room, TempCluster};

#[tokio::test(flavor = "multi_thread")]
async fn changes_by_clients_and_by_the_back_end_reach_a_subscriber_at_another_edge() {
    let cluster = TempCluster::up(2);
    let (ann, bob) = (cluster.connect("ann", 0).await, cluster.connect("bob", 1).await);
    let hall @ Room { group, channel } = &Room::create("town", &ann, &[&bob]).await;
    let mut live = hall.subscribe(&bob).await;
    let target = hall.send(&ann, "one").await;

    let modified = ann.modify(group, channel, target, "ONE").await.expect("modified");
    let like = async || {
        let like = Change::Expand {
            set: vec![("like".to_owned(), "ann".to_owned())],
            remove: vec![],
        };
        let changed = ann.change_with_id(group, channel, ClientMessageId(77), target, like);
        changed.await.expect("expanded")
    };
    let (first, again) = (like().await, like().await);
    assert_eq!((modified.before, first.before), (Seq(0), modified.position.seq));
    assert_eq!((first.repeat, again.repeat), (false, true));
    assert_eq!(again.position, first.position);

    let message = format!(
        "groups/town/channels/hall/messages/{}-{}",
        target.epoch, target.seq
    );
    let (expansion, recall) = (format!("{message}/expansion"), format!("{message}/recall"));
    let changed = cluster.api("PUT", &message, json!({"text": "moderated"}));
    let keys = cluster.api("POST", &expansion, json!({"set": {"checked": "yes"}}));
    assert_eq!([&changed["seq"], &keys["before"]], [4, 4]);
    assert_eq!(cluster.api("POST", &recall, json!({}))["seq"], 6);
    assert_eq!(cluster.request("POST", &recall, json!({}))["error"]["code"], 404);

    assert_eq!(live.recv().await.expect("delivered").seq, target.seq);
    for (kind, is_by_back_end) in [
        (EntryKind::Modify, false),
        (EntryKind::Expand, false),
        (EntryKind::Modify, true),
        (EntryKind::Expand, true),
        (EntryKind::Recall, true),
    ] {
        let change = live.recv().await.expect("delivered");
        assert_eq!((change.kind, change.target), (kind.number(), target.seq));
        assert_eq!(change.sender_number.0 == 0, is_by_back_end);
    }
    let notice = json!({"text": "quiet, please"});
    let notice = cluster.api("POST", "groups/town/channels/hall/messages", notice);
    let delivery = live.recv().await.expect("delivered");
    assert_eq!([delivery.seq.0, delivery.sender_number.0], [7, 0]);
    assert!(notice["seq"] == 7 && delivery.body == "quiet, please");
}
