//! Reports: the queues across shards, and the events.

use serde_json::{Value, json};

use crate::events::{recording, types};
use crate::paging::all;
use crate::support::World;

const QUEUE: &str = "/v1/groups/town/reports";

/// Sends a message of ann to a channel, reports it as bob, and returns the path of the report.
async fn report_new(world: &World, group: &str, channel: &str) -> String {
    let messages = format!("/v1/groups/{group}/channels/{channel}/messages");
    let sent = world
        .post(&messages, json!({"sender": "ann", "text": "buy now"}))
        .await;
    let path = format!("{messages}/{}/report", sent["place"].as_str().unwrap());
    let reported = world.post(&path, json!({"by": "bob", "reason": "spam"})).await;
    assert_eq!(reported, json!({"open": true}));
    path
}

#[tokio::test(flavor = "multi_thread")]
async fn the_queues_merge_all_shards_and_the_apps_includes_direct_chats() {
    let world = World::with_town().await;
    for number in 0..12 {
        let channel = format!("c{}", number % 8);
        world
            .put(&format!("/v1/groups/town/channels/{channel}"), Value::Null)
            .await;
        report_new(&world, "town", &channel).await;
    }
    let chat = world.put("/v1/direct/ann/bob", Value::Null).await;
    let [group, channel] = ["group", "channel"].map(|field| chat[field].as_str().unwrap());
    report_new(&world, group, channel).await;

    for (path, count) in [(QUEUE, 12), ("/v1/reports", 13)] {
        let reports = all(&world, path, "reports", "after").await;
        assert_eq!(reports.len(), count);
        assert!(reports.is_sorted_by_key(|report| report["reported_ms"].as_u64()));
        assert_eq!(world.get(path).await, json!({"reports": reports, "next": null}));
    }
    let (_, foreign) = world
        .with_key(&world.keys[1], "GET", "/v1/reports", Value::Null)
        .await;
    assert_eq!(foreign["reports"], json!([]));
    let first = world.get("/v1/reports?limit=1").await;
    let misplaced = format!("{QUEUE}?after={}", first["next"].as_str().unwrap());
    assert!(
        world
            .invalid("GET", &misplaced, Value::Null)
            .await
            .contains("`after`")
    );
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_and_its_close_have_events_with_the_message() {
    let world = recording().await;
    world.town().await;
    world
        .put("/v1/groups/town/members/bob/mute", json!({"seconds": 3600}))
        .await;
    let path = report_new(&world, "town", "hall").await;
    world.post(&path, Value::Null).await;
    let listed = world.get(QUEUE).await;
    let (report, bob) = (&listed["reports"][0], world.get("/v1/users/bob").await);
    let reporters = json!([
        {"user": "bob", "user_number": bob["user_number"], "reason": "spam"},
        {"user": null, "user_number": null, "reason": "other"},
    ]);
    let fields = ["group", "channel", "place", "sender", "reporters"].map(|field| &report[field]);
    assert_eq!(json!(fields), json!(["town", "hall", "1-1", "ann", reporters]));

    let by_eve = format!("{path}?by=eve");
    assert_eq!(world.refused("DELETE", &by_eve, Value::Null).await.0, 403);
    assert_eq!(
        world.delete(&format!("{path}?by=ann")).await,
        json!({"open": false})
    );
    assert_eq!(world.get(QUEUE).await["reports"], json!([]));

    let page = world.get("/v1/events?types=message.reported,report.*").await;
    let events = page["events"].as_array().unwrap();
    assert_eq!(
        types(events),
        ["message.reported", "message.reported", "report.closed"]
    );
    let summary = |event: &Value| {
        let data = &event["data"];
        json!([data["by"], data["reason"], data["message"]["text"]])
    };
    let expected = json!([
        ["bob", "spam", "buy now"],
        [null, "other", "buy now"],
        ["ann", null, "buy now"]
    ]);
    assert_eq!(Value::from_iter(events.iter().map(summary)), expected);
    world.node.stop().await;
}
