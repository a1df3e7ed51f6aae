//! The status of a group's deletions.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::support::World;

#[tokio::test]
async fn a_deletion_is_done_once_its_data_is_removed() {
    let world = World::with_town().await;
    world.send("ann", "hello", "first").await;
    let status = async |group| world.get(&format!("/v1/groups/{group}/deletion")).await;
    assert_eq!(status("town").await, json!({"done": true}));
    world.delete("/v1/groups/town").await;
    // The background tasks poll ten seconds after the start.
    assert_eq!(status("town").await, json!({"done": false}));
    assert_eq!(status("village").await, json!({"done": true}));
    let of_other_app = world.with_key(&world.keys[1], "GET", "/v1/groups/town/deletion", Value::Null);
    assert_eq!(of_other_app.await.1, json!({"done": true}));
    let deadline = Instant::now() + Duration::from_secs(30);
    while status("town").await != json!({"done": true}) {
        assert!(Instant::now() < deadline, "the deletion is not done");
        sleep(Duration::from_millis(200)).await;
    }
    world.node.stop().await;
}
