//! `GET /v1/events`: content, paging, long polls, missing shards and bad cursors.

use axum::body::Body;
use axum::http::{self, StatusCode};
use serde_json::{Value, json};
use throng_protocol::cluster::Request;
use throng_protocol::cluster::events::{EventPosition, EventQuery, EventStart, EventsReply, EventsRequest};
use throng_protocol::ids::ShardId;
use throng_server_api::{Cluster as _, Key};

use crate::support::World;

const HALL: &str = "/v1/groups/town/channels/hall/messages";

/// A world whose first app has events on.
pub async fn recording() -> World {
    let world = World::start().await;
    assert_eq!(
        world.patch("/v1/settings", json!({"events": true})).await["events"],
        true
    );
    world
}

/// All events after a position, and the cursor after them.
async fn read(world: &World, since: &str, parameters: &str) -> (Vec<Value>, String) {
    let (mut events, mut since) = (Vec::new(), since.to_owned());
    loop {
        let page = world.get(&format!("/v1/events?since={since}{parameters}")).await;
        events.extend(page["events"].as_array().unwrap().iter().cloned());
        since = page["next"].as_str().unwrap().to_owned();
        if page["has_more"] == false {
            return (events, since);
        }
    }
}

pub fn types(events: &[Value]) -> Vec<&str> {
    events
        .iter()
        .map(|event| event["type"].as_str().unwrap())
        .collect()
}

/// A world with two messages, a repeated send, an edit, a recall and a kick.
async fn with_changes() -> World {
    let world = recording().await;
    world.town().await;
    for key in ["a", "a", "b"] {
        world.send("ann", "secret", key).await;
    }
    world.put(&format!("{HALL}/1-1"), json!({"text": "edited"})).await;
    world.post(&format!("{HALL}/1-2/recall"), Value::Null).await;
    world.delete("/v1/groups/town/members/eve").await;
    world
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stream_has_every_change_once_at_any_page_size() {
    let world = with_changes().await;
    let (events, _) = read(&world, "oldest", "").await;
    let (messages, management): (Vec<Value>, Vec<Value>) = events
        .iter()
        .cloned()
        .partition(|event| event["data"]["place"].is_string());
    let joined = "member.joined";
    assert_eq!(
        types(&management),
        [
            "group.created",
            joined,
            "channel.created",
            joined,
            joined,
            "member.removed"
        ]
    );
    assert_eq!(
        types(&messages),
        [
            "message.created",
            "message.created",
            "message.edited",
            "message.recalled"
        ]
    );
    let (ann, edit) = (&management[1]["data"]["user_number"], &messages[2]["data"]);
    assert_eq!(edit["message"], world.get(&format!("{HALL}/1-1")).await);
    assert_eq!(
        [
            &edit["place"],
            &edit["seq"],
            &edit["by"],
            &edit["message"]["sender_number"]
        ],
        [&json!("1-1"), &json!(3), &Value::Null, ann]
    );
    assert!(!json!(events).to_string().contains("secret"));
    assert_eq!(read(&world, "oldest", "&limit=1").await.0, events);
    assert_eq!(
        read(&world, "oldest", "&types=message.*&group=town&limit=3")
            .await
            .0,
        messages
    );
    assert_eq!(read(&world, "oldest", "&group=other").await.0, [Value::Null; 0]);
    // On a fast disk, several changes share a millisecond, and those of different shards then have no order.
    let last = management.last().unwrap();
    let mut from_then = management.clone();
    from_then.retain(|event| event["at_ms"] == last["at_ms"] && event["data"]["user"].is_string());
    for time in [
        last["at_ms"].to_string(),
        last["timestamp"].as_str().unwrap().to_owned(),
    ] {
        assert_eq!(read(&world, &time, "&types=member.*").await.0, from_then);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_is_revoked_during_a_long_poll_or_an_upload_gets_nothing() {
    let world = recording().await;
    world.town().await;
    let (key, (_, now)) = (&world.keys[0], read(&world, "now", "").await);
    let (next, path) = (
        Key::random(key.app().clone(), "next"),
        format!("/v1/events?since={now}&wait=30"),
    );
    world.add_key(&next).await;
    let (is_reading, reads) = tokio::sync::oneshot::channel();
    let (revoked, is_revoked) = tokio::sync::oneshot::channel();
    let body = futures_util::stream::once(async {
        is_reading.send(()).unwrap();
        is_revoked.await.map(|()| r#"{"creator": "eve"}"#)
    });
    let upload =
        http::Request::put("/v1/groups/late").header("authorization", format!("Bearer {}", key.reveal()));
    let revoke = async {
        reads.await.unwrap();
        world.remove_key(key).await;
        world.until_accepted(key, false).await;
        revoked.send(()).unwrap();
        world
            .with_key(&next, "PUT", "/v1/groups/village", json!({"creator": "ann"}))
            .await
    };
    let (poll, upload, _) = tokio::join!(
        world.with_key(key, "GET", &path, Value::Null),
        world.raw(upload.body(Body::from_stream(body)).unwrap()),
        revoke
    );
    assert_eq!([poll.0, upload.0], [StatusCode::UNAUTHORIZED; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_events_of_a_deleted_group_keep_their_ids_and_names() {
    let world = with_changes().await;
    let (messages, end) = read(&world, "oldest", "&types=message.created").await;
    world.delete("/v1/groups/town").await;
    let (deleted, _) = read(&world, &end, "").await;
    assert_eq!(
        json!([deleted[0]["data"], deleted.len()]),
        json!([{"group": "town", "through_epoch": 1}, 1])
    );
    let (after, _) = read(&world, "oldest", "&types=message.created").await;
    assert_eq!(
        json!([
            after[0]["id"],
            after[0]["data"]["channel"],
            after[0]["data"]["message"]
        ]),
        json!([messages[0]["id"], "hall", null])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_changes_while_events_are_on_are_recorded() {
    let world = World::with_town().await;
    let (status, refusal) = world.ask("GET", "/v1/events?wait=30", Value::Null).await;
    assert!(
        status == 403 && refusal.to_string().contains("PATCH /v1/settings"),
        "{refusal}"
    );
    for (is_on, text) in [(true, "one"), (false, "two"), (true, "three"), (false, "four")] {
        world.patch("/v1/settings", json!({"events": is_on})).await;
        world.send("ann", text, text).await;
    }
    let (events, _) = read(&world, "oldest", "").await;
    let texts: Vec<&Value> = events
        .iter()
        .map(|event| &event["data"]["message"]["text"])
        .collect();
    assert_eq!(texts, ["one", "three"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_poll_returns_at_the_first_selected_event() {
    let world = recording().await;
    world.town().await;
    let (none, now) = read(&world, "now", "").await;
    assert_eq!(none.len(), 0);
    let path = format!("/v1/events?since={now}&types=message.created&wait=30");
    let (page, _) = tokio::join!(world.get(&path), async {
        world.delete("/v1/groups/town/members/eve").await;
        world.send("ann", "hello", "a").await
    });
    assert_eq!(types(page["events"].as_array().unwrap()), ["message.created"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_events_of_a_missing_shard_follow_later() {
    let world = recording().await;
    world.town().await;
    world.send("ann", "hello", "a").await;
    *world.cluster.down.lock() = vec![ShardId(101), ShardId(102)];
    let page = world.get("/v1/events").await;
    assert_eq!(
        (page["events"].as_array().unwrap().len(), &page["missing"]),
        (5, &json!(2))
    );
    world.cluster.down.lock().clear();
    assert_eq!(
        types(&read(&world, page["next"].as_str().unwrap(), "").await.0),
        ["message.created"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_of_large_messages_stays_below_a_mebibyte() {
    let world = recording().await;
    world.town().await;
    // JSON escapes each of these bytes as six.
    let texts = [
        "\u{1}".repeat(128 * 1024),
        "x".repeat(50_000),
        "x".repeat(50_000),
        "x".repeat(128 * 1024),
    ];
    for (key, text) in ["a", "b", "c", "d"].into_iter().zip(&texts) {
        assert_eq!(world.send("ann", text, key).await.0, StatusCode::OK);
    }
    let (mut since, mut found) = ("oldest".to_owned(), Vec::new());
    while found.len() < texts.len() {
        let page = world
            .get(&format!("/v1/events?types=message.*&since={since}"))
            .await;
        let events = page["events"].as_array().unwrap();
        assert!(!events.is_empty() && page.to_string().len() <= 1 << 20);
        found.extend(
            events
                .iter()
                .map(|event| event["data"]["message"]["text"].clone()),
        );
        since = page["next"].as_str().unwrap().to_owned();
    }
    assert!(found == texts);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_would_exceed_a_mebibyte_has_only_the_base64_body() {
    let world = recording().await;
    world.town().await;
    world.send("ann", &"\u{1}".repeat(128 * 1024), "a").await;
    let set: serde_json::Map<_, _> = (0..16)
        .map(|key| (key.to_string(), json!("\u{1}".repeat(1_000))))
        .collect();
    world
        .post(&format!("{HALL}/1-1/expansion"), json!({"set": set}))
        .await;
    let page = world.get("/v1/events?types=message.created").await;
    let message = &page["events"][0]["data"]["message"];
    assert!(page.to_string().len() <= 1 << 20 && message["text"].is_null());
    assert_eq!(message["body"].as_str().unwrap().len(), 174_764);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_cursor_is_refused_with_its_cause() {
    let (world, elsewhere) = tokio::join!(recording(), recording());
    world.town().await;
    let (_, cursor) = read(&world, "oldest", "").await;
    let (_, foreign) = read(&elsewhere, "now", "").await;
    for (since, cause) in [
        (&cursor[..cursor.len() - 1], "damaged"),
        (&foreign, "another app or cluster"),
        ("evt_1_5_0", "not an event id"),
        ("", "expected a cursor"),
        ("1700000000", "milliseconds"),
        ("2999-01-01T00:00:00Z", "future"),
    ] {
        let text = world
            .invalid("GET", &format!("/v1/events?since={since}"), Value::Null)
            .await;
        assert!(text.contains(cause), "{since}: {text}");
    }
    let second = async |method, path: &str, body| world.with_key(&world.keys[1], method, path, body).await;
    second("PATCH", "/v1/settings", json!({"events": true})).await;
    assert_eq!(
        second("GET", &format!("/v1/events?since={cursor}"), Value::Null)
            .await
            .0,
        400
    );
    assert_eq!(
        second("GET", "/v1/events", Value::Null).await.1["events"],
        json!([])
    );

    let query = EventQuery {
        start: EventStart::At(EventPosition {
            index: u64::MAX,
            offset: u32::MAX,
        }),
        filter: Default::default(),
        limit: 1,
        with_messages: false,
    };
    let (shard, app) = (ShardId(101), world.keys[0].app().clone());
    let read = Request::from(EventsRequest::Read { shard, app, query });
    assert_eq!(world.cluster.ask(read).await, Ok(EventsReply::Ahead.into()));
}
