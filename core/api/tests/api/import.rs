//! History import.

use serde_json::{Value, json};
use throng_protocol::cluster::Request;
use throng_protocol::cluster::import::message_id;

use crate::support::World;

const IMPORT: &str = "/v1/groups/town/channels/hall/import";
const MESSAGES: &str = "/v1/groups/town/channels/hall/messages";
const AT_MS: u64 = 1_600_000_000_000;

/// A message with an id and a time, unless `fields` has others.
fn message(mut fields: Value) -> Value {
    let all = fields.as_object_mut().unwrap();
    all.entry("id").or_insert("m".into());
    all.entry("at_ms").or_insert(AT_MS.into());
    fields
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_reads_back_and_is_appended_only_at_the_head() {
    let world = World::with_town().await;
    let reactions = json!([{"reaction": "👍", "count": 7}]);
    let messages = [
        json!({"id": "root", "sender": "zoe", "text": "hi", "expansion": {"k": "v"}, "reactions": reactions,
            "edited_ms": AT_MS + 1, "pinned_ms": AT_MS + 2}),
        json!({"sender": "(erased user)", "body": "AP8=", "thread": "1-1", "also_in_channel": true}),
        json!({"thread": "1-1", "hole": "recalled"}),
        json!({"text": "psst", "qualities": {"targets": ["yan"], "quote": {"place": "1-2"}}}),
    ];
    let batch = json!({"after": 0, "messages": messages.map(message)});
    let ack = json!({"epoch": 1, "head": 5, "places": ["1-1", "1-2", "1-4", "1-5"]});
    assert_eq!(world.post(IMPORT, batch.clone()).await, ack);
    let other_epoch = json!({"after": 5, "epoch": 2, "messages": [message(json!({}))]});
    for stale in [batch, other_epoch] {
        let (status, answer) = world.ask("POST", IMPORT, stale).await;
        assert_eq!((status.as_u16(), &answer["error"]["head"]), (409, &json!(5)));
    }
    let log = world.get(MESSAGES).await["messages"].take();
    for (pointer, expected) in [
        ("/0/client_message_id", json!(message_id("root").to_string())),
        (
            "/0/sender_number",
            world.get("/v1/users/zoe").await["user_number"].take(),
        ),
        ("/0/expansion/k", json!("v")),
        ("/0/annotations/reactions", reactions),
        ("/0/annotations/edited_ms", json!(AT_MS + 1)),
        ("/0/annotations/pinned_ms", json!(AT_MS + 2)),
        ("/1/sender", json!("(erased user)")),
        ("/1/body", json!("AP8=")),
        ("/1/annotations/thread", json!("1-1")),
        ("/1/qualities/uncounted", json!(false)),
        ("/3/hole", json!("recalled")),
        ("/4/at_ms", json!(AT_MS)),
        ("/4/sender", Value::Null),
        ("/4/qualities/targets", json!(["yan"])),
        ("/4/qualities/quote/place", json!("1-2")),
    ] {
        assert_eq!(log.pointer(pointer), Some(&expected), "{pointer}: {log}");
    }
    world.get("/v1/users/yan").await;
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_names_the_message_and_its_field_and_appends_nothing() {
    let world = World::with_town().await;
    let file = json!({"id": "x", "name": "a", "media_type": "a/b", "size": 1});
    let quote = json!({"quote": {"channel": "attic", "place": "1-1"}});
    for (wrong, status, field) in [
        (json!({"id": ""}), 400, "id"),
        (json!({"at_ms": AT_MS / 1_000}), 400, "at_ms"),
        (json!({"at_ms": AT_MS - 1}), 400, "at_ms"),
        (json!({"text": "x".repeat(200_000)}), 413, "text"),
        (json!({"attachments": [file]}), 400, "attachments[0].id"),
        (json!({"qualities": quote}), 404, "qualities.quote.channel"),
        (json!({"thread": "1-9"}), 404, "thread"),
    ] {
        let batch = json!({"after": 0, "messages": [message(json!({})), message(wrong)]});
        let (found, answer) = world.ask("POST", IMPORT, batch).await;
        let expected = (status, &json!([format!("messages[1].{field}")]));
        assert_eq!((found.as_u16(), &answer["error"]["fields"]), expected, "{answer}");
    }
    let too_many = json!({"after": 0, "messages": vec![message(json!({"sender": "zoe"})); 501]});
    assert!(world.invalid("POST", IMPORT, too_many).await.contains("not 501"));
    assert_eq!(world.refused("GET", "/v1/users/zoe", Value::Null).await.0, 404);
    assert_eq!(world.get(MESSAGES).await["head"], 0);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_batch_takes_few_lookups_and_none_of_the_message_allowance() {
    let world = World::with_town().await;
    world.put("/v1/groups/town/channels/news", Value::Null).await;
    let news = json!({"after": 0, "messages": [message(json!({"text": "news"}))]});
    world.post("/v1/groups/town/channels/news/import", news).await;
    let hourly = json!({"message": {"rate": 1, "per_seconds": 3_600}});
    world.patch("/v1/groups/town/rate-limits", hourly).await;
    let qualities = json!({"targets": ["bob"], "quote": {"channel": "news", "place": "1-1"}});
    let messages = (0..500).map(|n| message(json!({"sender": format!("u{n}"), "qualities": qualities})));
    let batch = json!({"after": 0, "messages": Value::from_iter(messages)});
    world.cluster.take_requests();
    assert_eq!(world.post(IMPORT, batch).await["head"], 500);
    let mut requests = world.cluster.take_requests();
    requests.retain(|request| !matches!(request, Request::Meta(_)));
    // Two channels, two pages of users, and the batch.
    assert_eq!(requests.len(), 5);
    let live = json!({"sender": "ann", "text": "live"});
    assert_eq!(world.post(MESSAGES, live).await["seq"], 501);
    world.node.stop().await;
}
