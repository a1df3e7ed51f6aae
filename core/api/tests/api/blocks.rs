//! Mutes and blocks in calls on behalf of a member.

use serde_json::{Value, json};
use throng_protocol::code::Code;

use crate::support::World;

const TOWN: &str = "/v1/groups/town";

fn status_403(code: Code) -> (u16, u64) {
    (403, code.number().into())
}

#[tokio::test(flavor = "multi_thread")]
async fn by_creates_and_renames_like_the_member() {
    let world = World::with_town().await;
    let path = |rest: &str| format!("{TOWN}/{rest}");
    let title = |by: &str, title: &str| json!({"by": by, "title": title});
    // Without the app setting `clients_set_titles`, which is for clients.
    world.patch(&path("profile"), title("ann", "Town")).await;
    let refused = world
        .refused("PATCH", &path("profile"), title("eve", "Mine"))
        .await;
    assert_eq!(refused, status_403(Code::Forbidden));
    world.put(&path("channels/new?by=eve"), Value::Null).await;
    let taken = path("channels/new?by=eve&private=true");
    assert_eq!(world.refused("PUT", &taken, Value::Null).await.0, 409);

    world
        .put(&path("members/ann/mute"), json!({"seconds": 3600}))
        .await;
    for (method, rest, body) in [
        ("PUT", "channels/spam?by=ann", Value::Null),
        ("PATCH", "profile", title("ann", "Spam")),
        ("PATCH", "channels/hall/profile", title("ann", "Spam")),
    ] {
        let refused = world.refused(method, &path(rest), body).await;
        assert_eq!(refused, status_403(Code::Muted), "{rest}");
    }
    world.put(&path("channels/hall?by=ann"), Value::Null).await;
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_in_a_blocked_users_name_does_not_reach_the_blocker() {
    let world = World::with_town().await;
    let path = |rest: &str| format!("{TOWN}/{rest}");
    let whisper =
        |targets: Value| json!({"sender": "ann", "text": "psst", "qualities": {"targets": targets}});
    let (_, sent) = world.post_message("hall", whisper(json!(["bob"])), "1").await;
    assert_eq!(sent["place"], "1-1");
    world.put("/v1/users/bob/blocks/ann", Value::Null).await;
    let (_, retried) = world.post_message("hall", whisper(json!(["bob"])), "1").await;
    assert_eq!(retried["repeat"], true, "{retried}");

    let (messages, list) = ("channels/hall/messages", "channels/hall/access/members?by=ann");
    let earlier = "channels/hall/messages/1-1";
    for (method, rest, body) in [
        ("POST", messages, whisper(json!(["eve", "bob"]))),
        ("PUT", earlier, json!({"by": "ann", "text": "insult"})),
        (
            "POST",
            "channels/hall/messages/1-1/expansion",
            json!({"by": "ann", "set": {"k": "insult"}}),
        ),
        (
            "POST",
            "signals",
            json!({"sender": "ann", "users": ["eve", "bob"]}),
        ),
        ("POST", list, json!({"users": ["eve", "bob"]})),
    ] {
        let (status, answer) = world.ask(method, &path(rest), body).await;
        let text = answer["error"]["text"].to_string();
        assert!(status == 403 && text.contains("has blocked"), "{rest}: {answer}");
    }
    // An outsider does not learn who reads a targeted message.
    world.put("/v1/users/bob/blocks/eve", Value::Null).await;
    let probe = json!({"by": "eve", "text": "probe"});
    assert_eq!(world.refused("PUT", &path(earlier), probe).await.0, 404);

    // Other recipients, the app itself, the other direction and recalls are unaffected.
    for (rest, body) in [
        (messages, whisper(json!(["eve"]))),
        (messages, json!({"text": "hi", "qualities": {"targets": ["bob"]}})),
        ("signals", json!({"sender": "bob", "users": ["ann"]})),
        ("channels/hall/messages/1-1/recall", json!({"by": "ann"})),
    ] {
        world.post(&path(rest), body).await;
    }
    world.node.stop().await;
}
