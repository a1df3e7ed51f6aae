//! Threads, pins and read receipts.

use serde_json::{Value, json};
use throng_protocol::limits::GROUPS_LISTED_MAX;
use throng_server_api::UNIX_MS_MIN;

use crate::events::recording;
use crate::support::World;

fn path(rest: &str) -> String {
    format!("/v1/groups/town/channels/hall/{rest}")
}

/// One field of each element of a list.
fn column(list: &Value, pointer: &str) -> Value {
    let rows = list.as_array().unwrap().iter();
    rows.map(|row| row.pointer(pointer).cloned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_are_listed_and_summarised_and_mention_all_but_blockers() {
    let world = World::with_town().await;
    world.send("ann", "root", "1").await;
    world.put("/v1/users/ann/blocks/eve", Value::Null).await;
    let mut last = Value::Null;
    for (sender, is_shared) in [("bob", true), ("bob", false), ("eve", false)] {
        let reply = json!({"sender": sender, "text": "hi", "thread": "1-1", "also_in_channel": is_shared});
        last = world.post(&path("messages"), reply).await["place"].take();
    }
    let replies = crate::paging::all(&world, &path("messages/1-1/replies"), "messages", "before").await;
    let replies = Value::from(replies);
    assert_eq!(
        column(&replies, "/qualities/uncounted"),
        json!([true, true, false])
    );
    assert_eq!(replies[0]["annotations"]["thread"], "1-1");
    // Mentions arrive asynchronously. Bob comes first: once he has Eve's, Ann would have it too.
    for (user, senders) in [("bob", json!(["eve"])), ("ann", json!(["bob", "bob"]))] {
        let mentions = format!("/v1/groups/town/members/{user}/mentions");
        let has_senders = |page: &Value| column(&page["mentions"], "/sender") == senders;
        world.until(&mentions, has_senders).await;
    }
    let is_published = |page: &Value| page["messages"][0]["annotations"]["replies"]["last"] == last;
    let threads = world.until(&path("threads"), is_published).await;
    assert_eq!(threads["messages"][0]["annotations"]["replies"]["count"], 3);
    world.delete(&path("messages/1-1")).await;
    let root = world.get(&path("messages/1-1")).await;
    let summary = &threads["messages"][0]["annotations"];
    assert_eq!(
        (&root["hole"], &root["annotations"]),
        (&json!("deleted"), summary)
    );
    assert_eq!(world.get(&path("threads")).await["messages"], json!([root]));
    for (root, status) in [(json!("1-999"), 404), (json!("1-1"), 410), (last, 400)] {
        let reply = json!({"text": "late", "thread": root});
        assert_eq!(world.refused("POST", &path("messages"), reply).await.0, status);
    }
    world.node.stop().await;
}

/// The path of a member's state in a thread.
fn thread_of(user: &str, rest: &str) -> String {
    format!("/v1/users/{user}/groups/town/channels/hall/threads/{rest}")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_followed_thread_counts_until_it_is_read() {
    let world = World::with_town().await;
    world.send("ann", "root", "1").await;
    assert_eq!(
        world.put(&thread_of("eve", "1-1"), Value::Null).await["following"],
        true
    );
    let mut replies = Vec::new();
    for users in [json!([]), json!(["eve"])] {
        let reply = json!({"sender": "bob", "text": "hi", "thread": "1-1", "qualities": {"mentions": {"users": users}}});
        replies.push(world.post(&path("messages"), reply).await["place"].take());
    }
    let mut page = world.get("/v1/users/eve/threads").await;
    assert!(page["threads"][0]["last_reply_ms"].take().as_u64() > Some(UNIX_MS_MIN));
    let thread = json!({"group": "town", "channel": "hall", "root": "1-1", "following": true, "last_reply": replies[1],
        "last_reply_ms": null, "first_unread": replies[0], "unread": 2, "mentions": 1, "badge": 2});
    assert_eq!(page, json!({"threads": [thread], "next": null}));

    let counts = async || {
        let counts = world.get("/v1/users/eve/unread").await;
        let names = [
            "unread",
            "badge",
            "thread_unread",
            "thread_mentions",
            "badge_with_threads",
        ];
        names.map(|name| counts[name].as_u64().unwrap())
    };
    assert_eq!(counts().await, [1, 3, 2, 1, 3]);
    // An app that hides replies reports the root, which precedes them.
    let (channel, read) = (
        "/v1/users/eve/groups/town/channels/hall/read",
        thread_of("eve", "1-1/read"),
    );
    world.put(channel, json!({"place": "1-1"})).await;
    assert_eq!(counts().await, [0, 0, 2, 1, 2]);
    world.put(&read, json!({"place": replies[0]})).await;
    assert_eq!(counts().await, [0, 0, 1, 1, 1]);
    world.put(&read, Value::Null).await;
    assert_eq!(counts().await, [0; 5]);
    assert_eq!(world.delete(&thread_of("eve", "1-1")).await["following"], false);
    assert_eq!(world.get("/v1/users/eve/threads").await["threads"], json!([]));

    for place in ["2-1", "1-999", "1-18446744073709551615"] {
        assert_eq!(world.refused("PUT", &read, json!({"place": place})).await.0, 404);
    }
    let reply = replies[0].as_str().unwrap();
    for (user, root, status) in [("eve", "1-999", 404), ("eve", reply, 400), ("zoe", "1-1", 404)] {
        let refused = world.refused("PUT", &thread_of(user, root), Value::Null).await;
        assert_eq!(refused.0, status, "{user} {root}");
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_threads_of_a_user_are_paged_by_group() {
    let world = World::with_town().await;
    for number in 0..GROUPS_LISTED_MAX {
        let group = format!("/v1/groups/empty-{number:03}");
        world.put(&group, json!({"creator": "ann"})).await;
    }
    world.send("ann", "root", "1").await;
    let reply = json!({"sender": "bob", "text": "hi", "thread": "1-1"});
    world.post(&path("messages"), reply).await;
    let first = world.get("/v1/users/ann/threads").await;
    assert_eq!(first, json!({"threads": [], "next": "empty-099"}));
    let last = world.get("/v1/users/ann/threads?after=empty-099").await;
    assert_eq!(column(&last["threads"], "/root"), json!(["1-1"]));
    assert_eq!(last["next"], Value::Null);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pins_need_a_permission_and_receipts_a_setting_and_consent() {
    let world = recording().await;
    world.town().await;
    world.send("ann", "rules", "1").await;
    let by_bob = world.refused("PUT", &path("pins/1-1?by=bob"), Value::Null).await;
    assert_eq!(by_bob.0, 403);
    world.put(&path("pins/1-1?by=ann"), Value::Null).await;
    world.put(&path("pins/1-1"), Value::Null).await;
    let pins = world.get(&path("pins")).await;
    assert!(pins["messages"][0]["annotations"]["pinned_ms"].is_u64(), "{pins}");
    assert_eq!(world.get(&path("pins?before=0")).await["messages"], json!([]));
    assert_eq!(world.delete(&path("pins/1-1")).await["pinned"], false);
    let events = world.get("/v1/events?types=message.*").await["events"].take();
    let types = json!(["message.created", "message.pinned", "message.unpinned"]);
    assert_eq!(column(&events, "/type"), types);
    assert_eq!(column(&events, "/data/by"), json!(["ann", "ann", null]));

    world.patch("/v1/groups/town", json!({"members_max": 3})).await;
    let while_off = world.refused("GET", &path("receipts"), Value::Null).await;
    assert_eq!(while_off, (403, 412));
    world.patch("/v1/settings", json!({"read_receipts": true})).await;
    for (user, sharing) in [("/v1/users/bob", true), ("/v1/users/eve", false)] {
        let (choice, own) = (json!({"sharing": sharing}), format!("{user}/receipts"));
        world.put(&own, choice.clone()).await;
        assert_eq!(world.get(&own).await, choice);
        let read = format!("{user}/groups/town/channels/hall/read");
        world.put(&read, json!({"place": "1-1"})).await;
    }
    let expected = json!({"receipts": [{"user": "bob", "read": "1-1"}]});
    assert_eq!(world.get(&path("receipts")).await, expected);
    world.node.stop().await;
}
