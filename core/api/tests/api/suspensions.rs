//! Suspensions: their routes, events, expiry, and the deletion of messages.

use serde_json::{Value, json};

use crate::events::recording;
use crate::paging::all;
use crate::support::World;

const BOB: &str = "/v1/users/bob/suspension";
const HALL: &str = "/v1/groups/town/channels/hall/messages";

async fn suspended(world: &World) -> Vec<String> {
    let found = all(world, "/v1/suspensions", "suspensions", "after").await;
    let mut names = Vec::from_iter(found.iter().map(|one| one["user"].as_str().unwrap().to_owned()));
    names.sort_unstable();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspension_refuses_writes_and_deletes_messages_everywhere_until_it_is_lifted() {
    let world = recording().await;
    world.town().await;
    let chat = world.put("/v1/direct/ann/bob", Value::Null).await;
    let [group, channel] = ["group", "channel"].map(|field| chat[field].as_str().unwrap());
    let logs = [
        HALL.to_owned(),
        format!("/v1/groups/{group}/channels/{channel}/messages"),
    ];
    let message = |sender| json!({"sender": sender, "text": "hello"});
    for log in &logs {
        for sender in ["bob", "ann"] {
            world.post(log, message(sender)).await;
        }
    }
    let terms = json!({"seconds": 3600, "delete_messages_seconds": 3600, "staff": "kim", "reason": "spam"});
    assert_eq!(world.put(BOB, terms).await, json!({"existed": false}));
    assert_eq!(world.refused("POST", &logs[1], message("bob")).await, (403, 203));
    let ban = world.refused("PUT", "/v1/groups/town/bans/eve", json!({"by": "bob"}));
    assert_eq!(ban.await, (403, 203));
    world
        .until("/v1/users/bob/message-deletion", |status| status["done"] == true)
        .await;
    for log in &logs {
        let messages = &world.get(&format!("{log}?after=0")).await["messages"];
        assert_eq!(
            json!([messages[0]["hole"], messages[1]["text"]]),
            json!(["deleted", "hello"])
        );
    }
    let record = world.get(BOB).await;
    assert_eq!(
        json!([record["user"], record["staff"], record["reason"]]),
        json!(["bob", "kim", "spam"])
    );
    assert_eq!(
        world.with_key(&world.keys[1], "GET", BOB, Value::Null).await.0,
        404
    );

    for existed in [true, false] {
        assert_eq!(
            world.delete(&format!("{BOB}?staff=lee")).await["existed"],
            existed
        );
    }
    world.post(HALL, message("bob")).await;
    let page = world
        .until("/v1/events?types=user.*", |page| page["events"][1].is_object())
        .await;
    let summary = |event: &Value| {
        let fields = ["user", "suspended_until_ms", "staff", "reason"].map(|field| &event["data"][field]);
        json!([event["type"], fields])
    };
    let expected = json!([
        ["user.suspended", ["bob", record["until_ms"], "kim", "spam"]],
        ["user.unsuspended", ["bob", null, "lee", null]]
    ]);
    assert_eq!(
        Value::from_iter(page["events"].as_array().unwrap().iter().map(summary)),
        expected
    );
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspension_ends_by_expiry_and_by_erasure() {
    let world = World::with_town().await;
    for user in ["bob", "eve", "stranger"] {
        world
            .put(&format!("/v1/users/{user}/suspension"), Value::Null)
            .await;
    }
    assert_eq!(world.get(BOB).await["until_ms"], Value::Null);
    assert_eq!(suspended(&world).await, ["bob", "eve", "stranger"]);

    assert_eq!(world.put(BOB, json!({"seconds": 3})).await["existed"], true);
    world.delete("/v1/users/eve").await;
    world
        .until("/v1/users/eve/erasure", |status| status["done"] == true)
        .await;
    world
        .until(BOB, |answer| answer["error"]["name"] == "target_unknown")
        .await;
    assert_eq!(suspended(&world).await, ["stranger"]);
    world
        .post("/v1/groups/town/members", json!({"users": ["eve"]}))
        .await;
    for sender in ["bob", "eve"] {
        world.post(HALL, json!({"sender": sender, "text": "back"})).await;
    }
    world.node.stop().await;
}
