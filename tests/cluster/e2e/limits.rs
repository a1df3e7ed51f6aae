//! The limits of a group, as its back end sets and reads them.

use serde_json::json;
use throng_client::Code;

use crate::support::{Room, TempCluster, assert_refused};

#[tokio::test(flavor = "multi_thread")]
async fn group_limits_apply_to_connected_clients() {
    let cluster = TempCluster::up(1);
    let ann = cluster.connect("ann", 0).await;
    let hall @ Room { group, channel } = &Room::create("town", &ann, &[]).await;
    // The edge has cached a grant from before each change.
    hall.send(&ann, "12345").await;
    cluster.done("PUT", "groups/town/limits", json!({"body_bytes": 4}));
    assert_refused(ann.send(group, channel, "12345").await, Code::GroupLimit, "");
    let limits = &cluster.get("groups/town")["limits"];
    assert_eq!([&limits["body_bytes"], &limits["mentions"]], [4, 100]);
    cluster.done("PUT", "groups/town/limits", json!({}));
    hall.send(&ann, "x".repeat(131_072)).await;
    let above = cluster.request("PUT", "groups/town/limits", json!({"targets": 301}));
    assert_eq!(above["error"]["name"], "invalid_field");
}
