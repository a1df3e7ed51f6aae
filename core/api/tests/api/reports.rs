//! Reports: the queues across shards, filters, evidence and events.

use serde_json::{Value, json};

use crate::events::{recording, types};
use crate::paging::all;
use crate::support::World;

const QUEUE: &str = "/v1/groups/town/reports";

/// Sends a message to a channel, reports it as bob, and returns the path of the report.
async fn report_new(world: &World, sender: &str, group: &str, channel: &str) -> String {
    let messages = format!("/v1/groups/{group}/channels/{channel}/messages");
    let sent = world
        .post(&messages, json!({"sender": sender, "text": "buy now"}))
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
        report_new(&world, "ann", "town", &channel).await;
    }
    let chat = world.put("/v1/direct/ann/bob", Value::Null).await;
    let [group, channel] = ["group", "channel"].map(|field| chat[field].as_str().unwrap());
    report_new(&world, "ann", group, channel).await;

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
    let path = report_new(&world, "eve", "town", "hall").await;
    world.post(&path, Value::Null).await;
    let listed = world.get(QUEUE).await;
    let (report, bob) = (&listed["reports"][0], world.get("/v1/users/bob").await);
    let reporters = json!([
        {"user": "bob", "user_number": bob["user_number"], "reason": "spam"},
        {"user": null, "user_number": null, "reason": "other"},
    ]);
    let fields = ["group", "channel", "place", "sender", "reporters"].map(|field| &report[field]);
    assert_eq!(json!(fields), json!(["town", "hall", "1-1", "eve", reporters]));

    let by_bob = format!("{path}?by=bob");
    assert_eq!(world.refused("DELETE", &by_bob, Value::Null).await.0, 403);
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

#[tokio::test(flavor = "multi_thread")]
async fn the_queues_filter_by_reason_and_sender() {
    let world = World::with_town().await;
    report_new(&world, "ann", "town", "hall").await;
    let second = report_new(&world, "eve", "town", "hall").await;
    world.post(&second, Value::Null).await;
    for (query, sender) in [("reasons=other", "eve"), ("reasons=other,spam&sender=ann", "ann")] {
        let found = all(&world, &format!("{QUEUE}?{query}"), "reports", "after").await;
        assert_eq!(Vec::from_iter(found.iter().map(|one| &one["sender"])), [sender]);
    }
    let text = world
        .invalid("GET", "/v1/reports?reasons=spam,dull", Value::Null)
        .await;
    assert!(text.starts_with("`reasons`"), "{text}");
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_keeps_its_versions_and_files_after_a_recall_unless_the_app_keeps_none() {
    const HALL: &str = "/v1/groups/town/channels/hall";
    let world = World::with_town().await;
    let (objects, route) = (world.host_files(), format!("{HALL}/uploads/7"));
    let upload = json!({"sender": "eve", "size": 3, "media_type": "image/png"});
    let url = url::Url::parse(world.put(&route, upload.clone()).await["url"].as_str().unwrap()).unwrap();
    let object = objects.join(&url.path()[1..]);
    std::fs::create_dir_all(object.parent().unwrap()).unwrap();
    std::fs::write(object, "png").unwrap();
    world.put(&route, upload).await;
    let file = json!({"id": "7", "name": "a.png", "size": 3, "media_type": "image/png"});
    let scam = json!({"sender": "eve", "text": "scam", "attachments": [file]});
    world.post(&format!("{HALL}/messages"), scam).await;
    let [message, report, files] =
        ["", "/report", "/report/files"].map(|end| format!("{HALL}/messages/1-1{end}"));
    world.post(&report, json!({"by": "bob"})).await;
    world.put(&message, json!({"by": "eve", "text": "worse"})).await;
    world.post(&report, json!({"by": "bob"})).await;
    world
        .post(&format!("{message}/recall"), json!({"by": "eve"}))
        .await;

    let found = world.get(&report).await;
    assert_eq!(world.get(QUEUE).await["reports"], json!([found]));
    let versions = found["evidence"]["versions"].as_array().unwrap().iter();
    assert_eq!(
        Value::from_iter(versions.map(|one| json!([one["text"], one["body"], one["truncated"]]))),
        json!([["scam", "c2NhbQ==", false], ["worse", "d29yc2U=", false]])
    );
    assert_eq!(found["evidence"]["attachments"][0]["name"], "a.png");
    assert_eq!(
        world
            .refused("GET", &format!("{message}/files"), Value::Null)
            .await
            .0,
        410
    );
    assert_eq!(world.get(&files).await["files"][0]["id"], "7");
    world.delete(&report).await;
    for path in [report, files] {
        assert_eq!(world.refused("GET", &path, Value::Null).await.0, 404);
    }

    world
        .patch("/v1/settings", json!({"report_evidence_seconds": 0}))
        .await;
    let bare = world.get(&report_new(&world, "eve", "town", "hall").await).await;
    assert_eq!(json!([bare["sender"], bare["evidence"]]), json!(["eve", null]));
    let restored = world
        .patch("/v1/settings", json!({"report_evidence_seconds": null}))
        .await;
    assert_eq!(restored["report_evidence_seconds"], 2_592_000);
    world.node.stop().await;
}
