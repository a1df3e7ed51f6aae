//! Profiles, titles and app settings.

use serde_json::{Value, json};

use crate::support::World;

#[tokio::test(flavor = "multi_thread")]
async fn profiles_are_patched_alone_and_in_batches_and_belong_to_one_app() {
    let world = World::start().await;
    let ann = "/v1/users/ann/profile";
    assert_eq!(world.refused("GET", ann, Value::Null).await.0, 404);
    let invalid = json!({"avatar_url": "javascript:alert(1)"});
    assert_eq!(world.refused("PATCH", ann, invalid).await, (400, 105));
    assert_eq!(
        world.refused("PATCH", ann, json!({"name": "Ann"})).await,
        (400, 105)
    );
    assert_eq!(
        world.refused("GET", ann, Value::Null).await.0,
        404,
        "a refusal registers no user"
    );
    world
        .patch(ann, json!({"display_name": "Ann", "data": "1"}))
        .await;
    let patched = world.patch(ann, json!({"data": null})).await;
    let number = &world.get("/v1/users/ann").await["user_number"];
    assert_eq!(
        patched,
        json!({"user": "ann", "user_number": number, "display_name": "Ann", "avatar_url": "", "data": ""})
    );
    assert_eq!(world.get(ann).await, patched);
    assert_eq!(
        world.with_key(&world.keys[1], "GET", ann, Value::Null).await.0,
        404
    );

    // The largest batch of the largest profiles.
    let users: Vec<String> = (0..100).rev().map(|number| format!("u{number}")).collect();
    let (name, url) = ("n".repeat(256), format!("https://{}", "a".repeat(1_016)));
    let full =
        |user| json!({"user": user, "display_name": name, "avatar_url": url, "data": "d".repeat(1_024)});
    let batch = json!({"profiles": users.iter().map(full).collect::<Vec<_>>()});
    let stored = world.patch("/v1/profiles", batch.clone()).await;
    let mut echoed = stored.clone();
    for profile in echoed["profiles"].as_array_mut().unwrap() {
        assert!(profile.as_object_mut().unwrap().remove("user_number").is_some());
    }
    assert_eq!(echoed, batch);
    assert_eq!(
        world.post("/v1/profiles/query", json!({"users": users})).await,
        stored
    );

    for second in [
        json!({"user": "bob", "display_name": "a\u{7}"}),
        json!({"user": "ann"}),
    ] {
        let batch = json!({"profiles": [{"user": "ann", "display_name": "Eve"}, second]});
        let (status, answer) = world.ask("PATCH", "/v1/profiles", batch).await;
        assert!(
            status == 400 && answer.to_string().contains("`profiles[1]`"),
            "{answer}"
        );
    }
    let query = json!({"users": ["bob", "ann", "ann"]});
    assert_eq!(
        world.post("/v1/profiles/query", query).await,
        json!({"profiles": [patched]})
    );
    let query = json!({"users": vec!["ann"; 101]});
    assert_eq!(
        world.refused("POST", "/v1/profiles/query", query).await,
        (400, 105)
    );
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn titles_and_settings_are_patched_field_by_field() {
    let world = World::with_town().await;
    for (path, title) in [
        ("/v1/groups/town/profile", "Town"),
        ("/v1/groups/town/channels/hall/profile", "Hall"),
    ] {
        assert_eq!(world.get(path).await, json!({"title": "", "topic": ""}));
        world.patch(path, json!({"title": title})).await;
        let patched = world.patch(path, json!({"topic": "one\ntwo"})).await;
        assert_eq!(patched, json!({"title": title, "topic": "one\ntwo"}));
        assert_eq!(
            world.refused("PATCH", path, json!({"title": "one\ntwo"})).await,
            (400, 105)
        );
        assert_eq!(world.get(path).await, patched);
    }
    for (path, code) in [
        ("/v1/groups/city/profile", 300),
        ("/v1/groups/town/channels/attic/profile", 301),
    ] {
        assert_eq!(world.refused("GET", path, Value::Null).await, (404, code));
        assert_eq!(
            world.refused("PATCH", path, json!({"title": "x"})).await,
            (404, code)
        );
    }

    let settings = |profiles, titles| {
        json!({"clients_set_profiles": profiles, "clients_set_titles": titles, "notification_level": null, "direct_chats": false,
        "events": false, "read_receipts": false, "search": false, "report_evidence_seconds": 2_592_000})
    };
    assert_eq!(
        world.patch("/v1/settings", settings(true, true)).await,
        settings(true, true)
    );
    world
        .patch("/v1/settings", json!({"clients_set_titles": null}))
        .await;
    assert_eq!(world.get("/v1/settings").await, settings(true, false));
    let (_, other) = world
        .with_key(&world.keys[1], "GET", "/v1/settings", Value::Null)
        .await;
    assert_eq!(other, settings(false, false));
    world.node.stop().await;
}
