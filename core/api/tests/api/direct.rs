//! Capped groups, direct chats and blocks.

use serde_json::{Value, json};
use throng_protocol::code::Code;

use crate::support::World;

fn status_403(code: Code) -> (u16, u64) {
    (403, code.number().into())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_changes_its_kind_either_way_and_keeps_to_its_cap() {
    let world = World::start().await;
    let (town, members) = ("/v1/groups/town", "/v1/groups/town/members");
    let kind = |group: Value| json!([group["kind"], group["members_max"]]);
    let created = world.put(town, json!({"creator": "ann", "members_max": 3}));
    assert_eq!(kind(created.await), json!(["capped", 3]));
    world.town().await;
    assert_eq!(world.get(town).await["limits"]["channels"], 100);
    let fourth = json!({"users": ["zoe"]});
    let full = status_403(Code::GroupLimit);
    assert_eq!(world.refused("POST", members, fourth.clone()).await, full);
    let patch = async |body| kind(world.patch(town, body).await);
    assert_eq!(patch(json!({})).await, json!(["capped", 3]));
    assert_eq!(patch(json!({"members_max": null})).await, json!(["super", null]));
    world.post(members, fourth).await;
    assert_eq!(
        world.refused("PATCH", town, json!({"members_max": 3})).await,
        full
    );
    for wrong in [0, 501] {
        let text = world.invalid("PATCH", town, json!({"members_max": wrong})).await;
        assert!(text.contains("`members_max` is 1 to 500"), "{text}");
    }
    assert_eq!(patch(json!({"members_max": 500})).await, json!(["capped", 500]));
    assert!(world.send("zoe", "hello", "1").await.0.is_success());
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_call_opens_a_chat_and_a_block_stops_the_other_users_messages() {
    let world = World::start().await;
    let call = async |method, path: &str| world.done(method, path, Value::Null).await;
    let (one, other) = tokio::join!(
        call("PUT", "/v1/direct/ann/bob"),
        call("PUT", "/v1/direct/bob/ann")
    );
    assert_eq!(
        (&one["group"], &one["channel"]),
        (&other["group"], &json!("chat"))
    );
    assert!(one["created"] == false || other["created"] == false);
    let chat = format!("/v1/groups/{}", one["group"].as_str().unwrap());
    assert_eq!(call("GET", &chat).await["kind"], "direct");
    assert_eq!(
        call("GET", "/v1/users/bob/groups").await["groups"],
        json!([one["group"]])
    );
    for oneself in ["/v1/direct/ann/ann", "/v1/users/ann/blocks/ann"] {
        assert!(
            world
                .invalid("PUT", oneself, Value::Null)
                .await
                .contains("different users")
        );
    }
    assert!(
        world
            .invalid("PUT", &chat, json!({"creator": "eve"}))
            .await
            .contains("reserved")
    );

    for other in ["bob", "eve", "kim", "lee", "zoe"] {
        call("PUT", &format!("/v1/users/ann/blocks/{other}")).await;
    }
    for (method, path, body) in [
        ("PATCH", "", json!({"members_max": null})),
        ("POST", "/members", json!({"users": ["eve"]})),
        ("POST", "/removals", json!({"users": ["bob"]})),
        (
            "POST",
            "/channels/chat/messages",
            json!({"sender": "bob", "text": "hi"}),
        ),
    ] {
        let refused = world.refused(method, &format!("{chat}{path}"), body).await;
        assert_eq!(refused, status_403(Code::Forbidden), "{path}");
    }
    let mut blocked = crate::paging::all(&world, "/v1/users/ann/blocks", "users", "after").await;
    blocked.sort_by_key(ToString::to_string);
    assert_eq!(blocked, ["bob", "eve", "kim", "lee", "zoe"]);
    assert_eq!(
        call("GET", "/v1/users/nobody/blocks").await,
        json!({"users": [], "next": null})
    );
    assert_eq!(call("PUT", "/v1/direct/bob/ann").await["created"], false);
    for (other, existed) in [("bob", true), ("bob", false), ("nobody", false)] {
        let state = call("DELETE", &format!("/v1/users/ann/blocks/{other}")).await;
        assert_eq!(state["existed"], existed, "{other}");
    }

    let messages = format!("{chat}/channels/chat/messages");
    world
        .post(&messages, json!({"sender": "bob", "text": "hi"}))
        .await;
    call("DELETE", &chat).await;
    assert_eq!(call("PUT", "/v1/direct/ann/bob").await["group"], one["group"]);
    assert_eq!(call("GET", &messages).await["messages"], json!([]));
    world.node.stop().await;
}
