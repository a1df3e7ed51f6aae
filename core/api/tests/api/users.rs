//! The user directory, read positions, and whether the object of a deletion existed.

use serde_json::{Value, json};

use crate::support::World;

const NONE: Value = Value::Null;

#[tokio::test(flavor = "multi_thread")]
async fn users_are_listed_and_found_by_name_and_number() {
    let world = World::with_town().await;
    let loner = world.patch("/v1/users/zoe/profile", json!({})).await;
    world.put("/v1/users/eve/devices/phone", json!({})).await;
    let mut listed = Vec::new();
    for limit in [1, 3, 500] {
        let (mut users, mut owners, mut after) = (Vec::new(), Vec::new(), Some(String::new()));
        while let Some(query) = after.map(|after| format!("?limit={limit}{after}")) {
            let page = world.done("GET", &format!("/v1/users{query}"), NONE).await;
            let devices = world.done("GET", &format!("/v1/devices{query}"), NONE).await;
            assert!(page["users"].as_array().unwrap().len() <= limit && devices["next"] == page["next"]);
            users.extend(page["users"].as_array().unwrap().clone());
            owners.extend(
                devices["users"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|one| json!([one["user"], one["devices"][0]["name"]])),
            );
            after = page["next"].as_str().map(|next| format!("&after={next}"));
        }
        assert_eq!(
            Vec::from_iter(users.iter().map(|user| &user["user"])),
            ["ann", "bob", "eve", "zoe"]
        );
        assert_eq!(owners, [json!(["eve", "phone"])]);
        listed = users;
    }
    let by_number = |user: &Value| format!("/v1/user-numbers/{}", user["user_number"]);
    for user in &listed {
        let by_name = format!("/v1/users/{}", user["user"].as_str().unwrap());
        for path in [by_name, by_number(user)] {
            assert_eq!(&world.done("GET", &path, NONE).await, user);
            assert_eq!(world.with_key(&world.keys[1], "GET", &path, NONE).await.0, 404);
        }
    }
    let member = world.done("GET", "/v1/groups/town/members/bob", NONE).await;
    assert_eq!(
        [&member["user_number"], &loner["user_number"]],
        [1, 3].map(|at| &listed[at]["user_number"])
    );
    world.done("DELETE", "/v1/users/bob", NONE).await;
    world
        .until("/v1/users/bob/erasure", |status| status["done"] == true)
        .await;
    for path in ["/v1/users/bob", &by_number(&member), "/v1/user-numbers/0"] {
        assert_eq!(world.refused("GET", path, NONE).await.0, 404, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn finding_a_direct_chat_creates_nothing() {
    let world = World::start().await;
    assert_eq!(world.refused("GET", "/v1/direct/ann/bob", NONE).await.0, 404);
    assert_eq!(world.done("GET", "/v1/users", NONE).await["users"], json!([]));
    let mut chat = world.put("/v1/direct/ann/bob", NONE).await;
    chat["created"] = false.into();
    assert_eq!(world.done("GET", "/v1/direct/bob/ann", NONE).await, chat);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_back_end_marks_a_direct_chat_as_read_which_counts_at_the_level_mentions() {
    let world = World::start().await;
    world
        .patch("/v1/settings", json!({"notification_level": "mentions"}))
        .await;
    let policy = json!({"sender_roles": ["staff"], "ordinary_window_s": 60});
    world.put("/v1/push/policy", policy).await;
    let chat = world.put("/v1/direct/ann/bob", NONE).await;
    let group = format!("groups/{}", chat["group"].as_str().unwrap());
    let policy = world.done("GET", &format!("/v1/{group}/push/policy"), NONE).await["effective"].take();
    assert_eq!(
        [
            &policy["sender_roles"],
            &policy["small_group_windows_s"]["ordinary"]
        ],
        [&NONE, &json!(0)]
    );
    for _ in 0..3 {
        let message = json!({"sender": "ann", "text": "hello"});
        world
            .post(&format!("/v1/{group}/channels/chat/messages"), message)
            .await;
    }
    let read = format!("/v1/users/bob/{group}/channels/chat/read");
    for (body, place, badge) in [
        (json!({"place": "1-2"}), "1-2", 1),
        (json!({"place": "1-1"}), "1-2", 1),
        (NONE, "1-3", 0),
    ] {
        assert_eq!(world.put(&read, body).await["place"], place);
        let counts = world.done("GET", "/v1/users/bob/unread", NONE).await;
        assert_eq!([&counts["badge"], &counts["mentions"]], [badge, 0]);
    }
    assert_eq!(world.refused("PUT", &read, json!({"place": "1-4"})).await.0, 404);
    world.town().await;
    assert_eq!(
        world
            .refused("PUT", &read.replace("/bob/", "/eve/"), NONE)
            .await
            .0,
        404
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_reports_whether_its_object_existed() {
    let world = World::with_town().await;
    world.patch("/v1/settings", json!({"events": true})).await;
    let bob = json!({"users": ["bob"]});
    for (method, path, body) in [
        ("PUT", "groups/town/roles/mod", json!({"permissions": []})),
        ("PUT", "groups/town/user-groups/staff", NONE),
        ("POST", "groups/town/user-groups/staff/members", bob.clone()),
        ("POST", "groups/town/channels/hall/access/members", bob),
        ("PUT", "webhooks/hook", json!({"url": "http://127.0.0.1:1/"})),
    ] {
        world.done(method, &format!("/v1/{path}"), body).await;
    }
    for path in [
        "groups/town/channels/hall/access/members/bob",
        "groups/town/user-groups/staff/members/bob",
        "groups/town/user-groups/staff",
        "groups/town/roles/mod",
        "groups/town/channels/hall",
        "groups/town",
        "webhooks/hook",
    ] {
        for existed in [true, false] {
            assert_eq!(
                world.done("DELETE", &format!("/v1/{path}"), NONE).await["existed"],
                existed,
                "{path}"
            );
        }
    }
}
