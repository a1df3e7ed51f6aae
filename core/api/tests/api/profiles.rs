//! Profiles, the search by name, titles and app settings.

use serde_json::{Value, json};

use crate::events::recording;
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
async fn a_new_name_is_an_event_and_is_found_among_members_and_users() {
    let world = recording().await;
    world.town().await;
    let (members, users) = ("/v1/groups/town/member-search?prefix=", "/v1/user-search?prefix=");
    let (path, name) = ("/v1/users/eve/profile", json!({"display_name": "Eve Böll"}));
    let eve = world.patch(path, name.clone()).await;
    world.patch(path, name).await;
    let events = world
        .get("/v1/events?since=oldest&types=user.profile_changed")
        .await;
    let data = events["events"]
        .as_array()
        .unwrap()
        .iter()
        .map(|event| &event["data"]);
    assert_eq!(Vec::from_iter(data), [&eve]);

    world
        .put("/v1/groups/town/roles/mod", json!({"permissions": []}))
        .await;
    world
        .put("/v1/groups/town/members/eve/roles", json!({"roles": ["mod"]}))
        .await;
    let mut found = json!({"user": "eve", "user_number": eve["user_number"], "display_name": "Eve Böll"});
    assert_eq!(
        world.get(&format!("{users}BOL")).await,
        json!({"users": [found], "incomplete": false})
    );
    found["roles"] = json!(["mod"]);
    assert_eq!(
        world.get(&format!("{members}BOL")).await,
        json!({"members": [found], "incomplete": false})
    );
    let first = world.get(&format!("{members}bo&limit=1")).await;
    let bob = &first["members"][0];
    assert_eq!(
        json!([bob["user"], bob["display_name"], first["incomplete"]]),
        json!(["bob", "", true])
    );
    let (_, other) = world
        .with_key(&world.keys[1], "GET", &format!("{users}bo"), Value::Null)
        .await;
    assert_eq!(other["users"], json!([]));

    world
        .put("/v1/groups/town/channels/den?private=true", Value::Null)
        .await;
    world
        .post(
            "/v1/groups/town/channels/den/access/members",
            json!({"users": ["eve"]}),
        )
        .await;
    assert_eq!(
        world.get(&format!("{members}bo&channel=den")).await["members"],
        json!([found])
    );
    assert_eq!(
        world
            .refused("GET", &format!("{members}bo&channel=attic"), Value::Null)
            .await,
        (404, 301)
    );
    for wrong in ["%20", "bo&limit=0", "bo&limit=101"] {
        world
            .invalid("GET", &format!("{members}{wrong}"), Value::Null)
            .await;
    }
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
        "events": false, "read_receipts": false, "search": false, "report_evidence_seconds": 2_592_000, "private_groups": false})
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
