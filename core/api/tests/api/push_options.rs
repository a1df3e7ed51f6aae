//! `push_text` and `silent` of a new message.

use axum::http::StatusCode;
use serde_json::{Value, json};

use crate::support::World;

const MESSAGES: &str = "/v1/groups/town/channels/hall/messages";

#[tokio::test(flavor = "multi_thread")]
async fn push_options_are_limited_count_for_idempotency_and_are_never_returned() {
    let world = World::with_town().await;
    let message =
        |push_text: &str, silent: bool| json!({"text": "hi", "push_text": push_text, "silent": silent});
    let too_long = message(&"x".repeat(1_025), false);
    let refusal = world.invalid("POST", MESSAGES, too_long).await;
    assert!(refusal.starts_with("`push_text`: "), "{refusal}");

    for repeat in [false, true] {
        let (_, sent) = world.post_message("hall", message("ping", true), "key").await;
        assert_eq!((&sent["seq"], &sent["repeat"]), (&json!(1), &json!(repeat)));
    }
    for other in [message("pong", true), message("ping", false)] {
        assert_eq!(
            world.post_message("hall", other, "key").await.0,
            StatusCode::CONFLICT
        );
    }
    let page = world.get(MESSAGES).await;
    let shown = &page["messages"][0];
    assert_eq!(
        (&shown["text"], &shown["qualities"]),
        (&json!("hi"), &Value::Null)
    );
    assert!(!page.to_string().contains("ping"), "{page}");
    world.node.stop().await;
}
