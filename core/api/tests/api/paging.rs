//! All lists paginate alike: `next` is the cursor of the following page.

use serde_json::{Value, json};
use throng_protocol::cluster::{ChannelRequest, Request};

use crate::support::World;

/// Reads a whole list in pages of two. `parameter` takes the cursor: `after`, or `before` for messages read backwards.
pub async fn all(world: &World, path: &str, list: &str, parameter: &str) -> Vec<Value> {
    let (mut read, mut from) = (Vec::new(), String::new());
    loop {
        let sign = if path.contains('?') { '&' } else { '?' };
        let page = world.get(&format!("{path}{sign}limit=2{from}")).await;
        let found = page[list].as_array().unwrap();
        assert!(found.len() <= 2, "{path}: {page}");
        read.extend(found.clone());
        match &page["next"] {
            Value::Null => return read,
            next => from = format!("&{parameter}={}", next.as_str().unwrap()),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_list_paginates_by_next() {
    let world = World::with_town().await;
    let town = "/v1/groups/town";
    for number in 1..=5 {
        let put = async |what: &str, body| world.put(&format!("{town}/{what}-{number}"), body).await;
        put("channels/channel", Value::Null).await;
        put("user-groups/staff", Value::Null).await;
        put("roles/role", json!({"permissions": []})).await;
        world
            .put(&format!("/v1/groups/group-{number}"), json!({"creator": "ann"}))
            .await;
    }
    let everybody = json!({"users": ["ann", "bob", "eve"]});
    let listed = format!("{town}/channels/hall/access/members");
    let staff = format!("{town}/user-groups/staff-1/members");
    for filled in [&listed, &staff] {
        world.post(filled, everybody.clone()).await;
    }
    for (path, list, count) in [
        ("/v1/groups", "groups", 6),
        ("/v1/groups/town/channels", "channels", 6),
        ("/v1/groups/town/members", "members", 3),
        ("/v1/groups/town/roles", "roles", 6),
        ("/v1/groups/town/user-groups", "user_groups", 5),
        (&listed, "members", 3),
        (&staff, "members", 3),
    ] {
        let read = all(&world, path, list, "after").await;
        assert_eq!(read.len(), count, "{path}: {read:?}");
        let whole = world.get(path).await;
        assert_eq!(whole[list], Value::from(read), "{path}");
        assert_eq!(whole["next"], Value::Null, "{path}");
        for wrong in ["limit=0", "limit=501"] {
            let refused = world
                .refused("GET", &format!("{path}?{wrong}"), Value::Null)
                .await;
            assert_eq!(refused, (400, 105), "{path}");
        }
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_paginate_in_both_directions() {
    let world = World::with_town().await;
    let messages = "/v1/groups/town/channels/hall/messages";
    let empty = world.get(messages).await;
    assert_eq!((&empty["messages"], &empty["next"]), (&json!([]), &Value::Null));
    for number in 1..=5 {
        assert!(
            world
                .send("ann", "hello", &number.to_string())
                .await
                .0
                .is_success()
        );
    }
    let seqs = |read: Vec<Value>| -> Vec<u64> {
        read.iter()
            .map(|message| message["seq"].as_u64().unwrap())
            .collect()
    };
    let newest_first = all(&world, messages, "messages", "before").await;
    assert_eq!(seqs(newest_first), [4, 5, 2, 3, 1]);
    let from_the_first = format!("{messages}?after=0&limit=2");
    let first = world.get(&from_the_first).await;
    let second = format!("{messages}?after={}&limit=3", first["next"].as_str().unwrap());
    let second = world.get(&second).await;
    assert_eq!(seqs(second["messages"].as_array().unwrap().clone()), [3, 4, 5]);
    assert_eq!(second["next"], Value::Null);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn message_extensions_paginate_by_next() {
    let world = World::with_town().await;
    let (_, sent) = world.send("ann", "hello", "1").await;
    let place = sent["place"].as_str().unwrap();
    let path = format!("/v1/groups/town/channels/hall/messages/{place}/expansion");
    // 60 such values far exceed the size of one page.
    let long = "x".repeat(4_096);
    for number in 0..3 {
        let keys = (0..20).map(|key| (format!("{number}-{key:02}"), json!(long)));
        let set = Value::Object(keys.collect());
        world.post(&path, json!({"set": set})).await;
    }
    let (mut read, mut page) = (0, world.get(&path).await);
    loop {
        read += page["keys"].as_object().unwrap().len();
        assert_eq!(page["more"], json!(!page["next"].is_null()));
        let Some(next) = page["next"].as_str() else { break };
        page = world.get(&format!("{path}?after={next}")).await;
    }
    assert_eq!(read, 60);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_are_listed_without_their_changes() {
    let world = World::with_town().await;
    let messages = "/v1/groups/town/channels/hall/messages";
    let list = format!("{messages}?changes=false");
    let answer = "word ".repeat(1_200);
    world.send("bob", "question", "1").await;
    world.send("eve", "…", "2").await;
    for edit in 1..=150 {
        let edit = json!({"by": "eve", "text": answer[..edit * 40]});
        world.put(&format!("{messages}/1-2"), edit).await;
    }
    let field = |list: &[Value], name: &str| Value::from_iter(list.iter().map(|one| one[name].clone()));
    for query in ["", "&after=0"] {
        let page = world.get(&format!("{list}{query}")).await;
        let texts = field(page["messages"].as_array().unwrap(), "text");
        assert_eq!(
            (texts, &page["next"]),
            (json!(["question", answer]), &Value::Null)
        );
    }

    for key in ["3", "4", "5"] {
        world.send("bob", "thanks", key).await;
    }
    world.delete(&format!("{messages}/1-154")).await;
    let pages_both_ways = async || {
        let backwards = all(&world, &list, "messages", "before").await;
        let mut seqs = Vec::from_iter(backwards.iter().map(|one| one["seq"].as_u64().unwrap()));
        assert_eq!(seqs[..2], [154, 155]);
        seqs.sort_unstable();
        assert_eq!(seqs, [1, 2, 153, 154, 155]);
        let (mut forwards, mut next) = (Vec::new(), json!("0"));
        while let Some(after) = next.as_str() {
            let mut page = world.get(&format!("{list}&limit=2&after={after}")).await;
            forwards.append(page["messages"].as_array_mut().unwrap());
            next = page["next"].take();
        }
        assert_eq!(field(&forwards, "seq"), json!(seqs));
    };
    pages_both_ways().await;

    // Ordinary pages have five of these edits each, so one request does not get through them.
    *world.cluster.unsupported.lock() = |request| {
        matches!(
            request,
            Request::Channel {
                request: ChannelRequest::CompactPage { .. },
                ..
            }
        )
    };
    let page = world.get(&format!("{list}&after=2")).await;
    assert!(
        page["messages"] == json!([]) && page["next"].is_string(),
        "{page}"
    );
    pages_both_ways().await;
    world.node.stop().await;
}
