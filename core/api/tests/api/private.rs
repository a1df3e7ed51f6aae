//! To a member without access, a private channel is indistinguishable from a nonexistent one.

use axum::http::StatusCode;
use serde_json::{Value, json};
use throng_protocol::cluster::{MetaRequest, Request};

use crate::document::{document, operations};
use crate::support::World;

/// Every operation with an acting user and a channel, and its body with the placeholders `USER` and `CHANNEL`. Methods and paths come
/// from the OpenAPI document.
const OPERATIONS: [(&str, &str); 23] = [
    ("archive_channel", ""),
    ("clear_reaction", ""),
    ("close_report", ""),
    ("delete_channel", ""),
    ("delete_message", ""),
    ("expand_message", r#"{"by": "USER", "set": {"like": "1"}}"#),
    ("let_in", r#"{"users": ["ann"]}"#),
    ("modify_message", r#"{"by": "USER", "text": "better"}"#),
    ("pin_message", ""),
    (
        "prepare_upload",
        r#"{"sender": "USER", "size": 1, "media_type": "a/b"}"#,
    ),
    ("put_access", r#"{"private": false, "roles": ["nobody"]}"#),
    ("put_out", ""),
    ("recall_message", r#"{"by": "USER"}"#),
    ("remove_channel_notification_default", ""),
    ("reopen_channel", ""),
    ("report_message", r#"{"by": "USER"}"#),
    ("send_message", r#"{"sender": "USER", "text": "hello"}"#),
    ("send_signal", r#"{"sender": "USER", "channel": "CHANNEL"}"#),
    ("set_channel_notification_default", r#"{"level": "none"}"#),
    ("set_default_channel", r#"{"channel": "CHANNEL"}"#),
    ("set_retention", r#"{"max_entries": 1000}"#),
    ("unpin_message", ""),
    ("update_channel_profile", r#"{"by": "USER", "title": "new"}"#),
];

/// The kinds of cluster requests (the first word of their `Debug` output), without reads of the cluster map and of API keys.
fn steps(requests: &[Request]) -> Vec<String> {
    let named = requests.iter().filter(|request| {
        !matches!(
            request,
            Request::Meta(MetaRequest::Map) | Request::Meta(MetaRequest::ApiKeys { .. })
        )
    });
    let name = |request: &Request| {
        let shown = format!("{request:?}");
        shown.split([' ', '{']).next().unwrap_or_default().to_owned()
    };
    named.map(name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_inaccessible_channel_is_indistinguishable_from_a_nonexistent_one() {
    let world = World::with_town().await;
    world.host_files();
    let town = "/v1/groups/town";
    // Bob has all relevant permissions and eve is muted; neither is on the access list. Mallory is not a member.
    let all = json!({"permissions": ["send", "expand", "manage", "modify_others", "recall_others", "delete_messages"]});
    world.put(&format!("{town}/roles/steward"), all).await;
    world
        .put(
            &format!("{town}/members/bob/roles"),
            json!({"roles": ["steward"]}),
        )
        .await;
    world
        .put(&format!("{town}/members/eve/mute"), json!({"seconds": 3600}))
        .await;
    world
        .put(&format!("{town}/channels/vault?private=true"), Value::Null)
        .await;
    let first = json!({"text": "secret"});
    world
        .post(&format!("{town}/channels/vault/messages"), first)
        .await;
    world
        .put(&format!("{town}/limits"), json!({"body_bytes": 1}))
        .await;

    let document = document(&world).await;
    // Creating a channel necessarily reveals that its name is taken.
    for operation in operations(&document)
        .iter()
        .filter(|one| one.id() != "put_channel")
    {
        let fields = operation.fields(&document);
        let by = operation.has_parameter("query", "by");
        let of_user = by || fields.contains("by") || fields.contains("sender");
        let of_channel = operation.path.contains("{channel}") || fields.contains("channel");
        let listed = OPERATIONS.iter().find(|(id, _)| *id == operation.id());
        let Some((_, body)) = listed.filter(|_| of_user && of_channel) else {
            assert!(!(of_user && of_channel), "{} is not in the table", operation.id());
            continue;
        };
        for (user, expected) in [("bob", Some(301)), ("eve", None), ("mallory", Some(302))] {
            let mut outcomes = Vec::new();
            for channel in ["vault", "attic"] {
                let path = operation
                    .path
                    .replace("{group}", "town")
                    .replace("{channel}", channel);
                let path = path.replace("{message}", "1-1").replace("{user}", "ann");
                let path = path.replace("{reaction}", "like").replace("{id}", "1");
                let path = if by { format!("{path}?by={user}") } else { path };
                let body = body.replace("USER", user).replace("CHANNEL", channel);
                let body = serde_json::from_str(&body).unwrap_or_default();
                world.cluster.take_requests();
                let (status, answer) = world.ask(&operation.method, &path, body).await;
                let error = answer["error"].to_string().replace(channel, "CHANNEL");
                if let Some(code) = expected {
                    let refused = (StatusCode::NOT_FOUND, &json!(code));
                    assert_eq!(
                        (status, &answer["error"]["code"]),
                        refused,
                        "{user} {path}: {answer}"
                    );
                }
                outcomes.push((status, error, steps(&world.cluster.take_requests())));
            }
            assert_eq!(outcomes[0], outcomes[1], "{} for {user}", operation.id());
        }
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_losing_access_a_member_gets_acks_only_for_retries() {
    let world = World::with_town().await;
    let (_, sent) = world.send("bob", "in time", "1").await;
    let private = json!({"private": true});
    world.put("/v1/groups/town/channels/hall/access", private).await;
    let (status, again) = world.send("bob", "in time", "1").await;
    assert_eq!(
        (status, &again["repeat"]),
        (StatusCode::OK, &json!(true)),
        "{again}"
    );
    assert_eq!(again["place"], sent["place"]);
    let (status, late) = world.send("bob", "late", "2").await;
    assert_eq!(
        (status, &late["error"]["text"]),
        (StatusCode::NOT_FOUND, &json!("there is no channel hall in town"))
    );
    world.node.stop().await;
}
