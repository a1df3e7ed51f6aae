//! Push policies and pauses, on a node without a push engine.

use serde_json::{Value, json};

use crate::support::World;

const APP: &str = "/v1/push/policy";
const TOWN: &str = "/v1/groups/town/push/policy";

#[tokio::test(flavor = "multi_thread")]
async fn a_group_overrides_the_policy_of_its_app() {
    let world = World::with_town().await;
    let defaults = world.get(APP).await;
    let effective = json!({
        "small_group_windows_s": {"named": 0, "wide": 0, "ordinary": 0},
        "large_group_windows_s": {"named": 0, "wide": 300, "ordinary": 300},
        "grouping": "group", "content_types": null, "sender_roles": null, "previews": true, "templates": {},
    });
    assert_eq!(defaults["effective"], effective);

    let templates = json!({"de-CH": {"title": "{group}", "body": "{text}"}});
    let policy = json!({"large_group_window_s": 60, "previews": false, "content_types": ["text/*"], "templates": templates});
    let app = world.put(APP, policy).await;
    assert_eq!(world.put(APP, app["policy"].clone()).await, app);
    let templates = json!({"DE-ch": {"title": "{channel}"}});
    let policy =
        json!({"wide_window_s": 5, "grouping": "channel", "sender_roles": ["mod"], "templates": templates});
    let town = world.put(TOWN, policy).await;
    let effective = json!({
        "small_group_windows_s": {"named": 0, "wide": 5, "ordinary": 0},
        "large_group_windows_s": {"named": 0, "wide": 5, "ordinary": 60},
        "grouping": "channel", "content_types": ["text/*"], "sender_roles": ["mod"], "previews": false,
        "templates": {"de-ch": {"title": "{channel}", "body": "{text}"}},
    });
    assert_eq!(town["effective"], effective);
    assert_eq!(town["policy"]["previews"], Value::Null);
    assert_eq!(world.get(TOWN).await, town);
    assert_eq!(world.get(APP).await, app);

    let other = &world.keys[1];
    assert_eq!(world.with_key(other, "GET", APP, Value::Null).await.1, defaults);
    assert_eq!(world.with_key(other, "PUT", TOWN, json!({})).await.0, 404);

    let inherited = world.delete(TOWN).await;
    assert_eq!(
        inherited,
        json!({"policy": defaults["policy"], "effective": app["effective"]})
    );
    assert_eq!(world.delete(APP).await, defaults);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_policy_is_refused_with_its_path_and_changes_nothing() {
    let world = World::start().await;
    let before = world.put(APP, json!({"named_window_s": 3600})).await;
    for (policy, expected) in [
        (
            json!({"wide_window_s": 3601}),
            "`wide_window_s`: must be at most 3600",
        ),
        (
            json!({"grouping": "user"}),
            "`grouping`: expected `group` or `channel`",
        ),
        (
            json!({"content_types": ["text/*", "*/png"]}),
            "`content_types[1]`",
        ),
        (json!({"sender_roles": ["mod", ""]}), "`sender_roles[1]`"),
        (
            json!({"templates": {"en": {"body": "{name}"}}}),
            "`templates.en.body`",
        ),
        (json!({"templates": {"en": {"bdy": ""}}}), "`templates.en.bdy`"),
        (
            json!({"templates": {"en_US": {}}}),
            "`templates`: each key must be a language tag",
        ),
        (json!({"templates": {"en": {}, "EN": {}}}), "`en` appears twice"),
    ] {
        let text = world.invalid("PUT", APP, policy).await;
        assert!(text.contains(expected), "{text}");
    }
    assert_eq!(world.get(APP).await, before);
    assert_eq!(world.refused("GET", TOWN, Value::Null).await.0, 404);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_an_engine_is_reported_and_stores_a_pause() {
    let world = World::with_town().await;
    world.send("ann", "hello", "1").await;
    let paused = json!({"all": true, "providers": []});
    assert_eq!(world.post("/v1/push/pause", Value::Null).await, paused);
    let worker = |shard| json!({"shard": shard, "node": 1, "state": "not_configured", "error": null});
    assert_eq!(
        world.get("/v1/push/status").await,
        json!({"healthy": false, "workers": [worker(1), worker(2)], "providers": [], "paused": paused})
    );
    let (_, other) = world
        .with_key(&world.keys[1], "GET", "/v1/push/status", Value::Null)
        .await;
    assert_eq!(other["paused"]["all"], false);
    assert_eq!(world.post("/v1/push/resume", Value::Null).await["all"], false);

    let text = world
        .invalid("POST", "/v1/push/pause", json!({"provider": "Relay"}))
        .await;
    assert!(text.starts_with("`provider`: "), "{text}");
    let explain =
        |user, message| format!("/v1/users/{user}/groups/town/channels/hall/messages/{message}/push/explain");
    for (method, path, status) in [
        ("POST", "/v1/users/bob/push/test".to_owned(), 403),
        ("POST", "/v1/users/nobody/push/test".to_owned(), 404),
        ("GET", explain("bob", "1-1"), 403),
        ("GET", explain("nobody", "1-1"), 404),
        ("GET", explain("bob", "1-2"), 404),
        ("GET", explain("bob", "2-1"), 404),
        ("GET", explain("bob", "1"), 400),
    ] {
        assert_eq!(
            world.refused(method, &path, Value::Null).await.0,
            status,
            "{path}"
        );
    }
    world.node.stop().await;
}
