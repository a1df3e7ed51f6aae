//! Devices, the ownership of push tokens, sign-out and erasure.

use futures_util::future::join_all;
use serde_json::{Value, json};
use throng_protocol::cluster::{DeviceOperation, Request};
use throng_transport::clock::now_ms;

use crate::support::{TIMEOUT, World};

/// The receiver's keys in the example of RFC 8291.
pub const P256DH: &str =
    "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4";
pub const AUTH: &str = "BTBZMqHH6r4Tts7J_aSIgg";

const ENDPOINT: &str = "https://push.example/secret/1234";

fn browser(p256dh: &str, auth: &str) -> Value {
    json!({"provider": "webpush", "token": ENDPOINT, "keys": {"p256dh": p256dh, "auth": auth}, "language": "de-CH", "hide_previews": true})
}

fn phone(token: &str) -> Value {
    json!({"provider": "fcm", "token": token})
}

async fn register(world: &World, user: &str, name: &str, device: Value) -> Value {
    world
        .put(&format!("/v1/users/{user}/devices/{name}"), device)
        .await
}

async fn names(world: &World, user: &str) -> Vec<String> {
    let listed = world.get(&format!("/v1/users/{user}/devices")).await;
    let devices = listed["devices"].as_array().unwrap().iter();
    devices
        .map(|device| device["name"].as_str().unwrap().to_owned())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn devices_are_validated_bounded_and_never_reveal_their_tokens() {
    let world = World::start().await;
    let laptop = "/v1/users/ann/devices/laptop";
    assert_eq!(
        world.refused("GET", "/v1/users/ann/devices", Value::Null).await.0,
        404
    );
    assert_eq!(world.refused("DELETE", laptop, Value::Null).await.0, 404);
    let listed = world.put(laptop, browser(P256DH, AUTH)).await;
    let seen_ms = listed["devices"][0]["seen_ms"].as_u64().unwrap();
    let device = json!({"name": "laptop", "provider": "webpush", "token_hint": "1234", "language": "de-CH", "hide_previews": true, "seen_ms": seen_ms});
    assert_eq!(listed, json!({"devices": [device], "active": false}));
    let padded = browser(&format!("{P256DH}="), &format!("{AUTH}=="));
    assert_eq!(
        world.put(laptop, padded).await,
        listed,
        "unchanged, so not written"
    );

    for (body, expected) in [
        (phone(&"secret".repeat(342)), "`token`: must be at most 2048"),
        (phone("secret token"), "`token`"),
        (json!({"endpoint": ENDPOINT}), "send its `endpoint` as `token`"),
        (browser(P256DH, "secret+/"), "`keys.auth`: must have 16 bytes"),
        (browser(&P256DH.replace("BCVx", "BCVy"), AUTH), "`keys.p256dh`"),
        (browser(P256DH, "secret!"), "`keys.auth`: must be base64url"),
        (browser(P256DH, "secretAA"), "`keys.auth`: must have 16 bytes"),
        (json!({"provider": "webpush", "token": ENDPOINT}), "`keys.p256dh`"),
        (
            json!({"token": 987_654_321}),
            "`token`: invalid type: integer, expected a string",
        ),
        (
            json!({"keys": "secret, expected `secret`"}),
            "`keys`: invalid type: string, expected an object",
        ),
        (json!({"hide_previews": ENDPOINT}), "`hide_previews`"),
        (
            json!({ENDPOINT: "fcm"}),
            "the body: unknown field, expected one of `provider`",
        ),
        (
            json!({"keys": {ENDPOINT: ""}}),
            "`keys`: unknown field, expected `p256dh` or `auth`",
        ),
    ] {
        let text = world.invalid("PUT", laptop, body).await;
        assert!(
            text.contains(expected) && !text.contains("secret") && !text.contains("987"),
            "{text}"
        );
    }
    assert_eq!(world.get("/v1/users/ann/devices").await, listed);

    // In the order of their names too, since several may be seen in one millisecond.
    let phones: Vec<String> = (10..30).map(|number| format!("phone-{number}")).collect();
    for name in &phones {
        register(&world, "ann", name, phone(&format!("{name:x>2048}"))).await;
    }
    assert_eq!(
        names(&world, "ann").await,
        phones,
        "the 21st device evicts the least recently seen"
    );
    for existed in [true, false] {
        let removed = world.delete("/v1/users/ann/devices/phone-10");
        assert_eq!(removed.await["existed"], existed);
        assert_eq!(names(&world, "ann").await, phones[1..]);
    }
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_has_one_owner_and_sign_out_and_erasure_remove_devices() {
    let world = World::start().await;
    register(&world, "ann", "old", phone("resold")).await;
    register(&world, "ann", "new", phone("resold")).await;
    register(&world, "ann", "tablet", json!({})).await;
    assert_eq!(names(&world, "ann").await, ["new", "tablet"]);
    let (status, _) = world
        .with_key(
            &world.keys[1],
            "PUT",
            "/v1/users/bob/devices/phone",
            phone("resold"),
        )
        .await;
    assert_eq!(status, 200);
    assert_eq!(
        names(&world, "ann").await,
        ["new", "tablet"],
        "tokens are per app"
    );
    register(&world, "bob", "phone", phone("resold")).await;
    assert_eq!(names(&world, "ann").await, ["tablet"]);

    // A claim that is displaced before it is granted may be refused.
    let rivals = ["ann", "eve", "zoe"].map(|user| (user, format!("/v1/users/{user}/devices/contested")));
    let claims = rivals
        .iter()
        .map(|(_, path)| world.ask("PUT", path, phone("contested")));
    let responses = join_all(claims).await;
    assert!(
        responses.iter().any(|(status, _)| status.is_success()),
        "{responses:?}"
    );
    let mut owners = 0;
    for (user, _) in rivals {
        owners += names(&world, user)
            .await
            .iter()
            .filter(|name| *name == "contested")
            .count();
    }
    assert_eq!(owners, 1);

    let signed_out = world.post("/v1/users/ann/sign-out", Value::Null).await;
    assert!(
        now_ms() / 1_000 > signed_out["at_ms"].as_u64().unwrap() / 1_000,
        "new tokens are valid"
    );
    assert!(names(&world, "ann").await.is_empty());
    register(&world, "ann", "tablet", json!({})).await;

    world
        .patch("/v1/users/bob/notifications", json!({"level": "none"}))
        .await;
    let erased = async {
        // Each request waits for the end of this state.
        while world.delete("/v1/users/bob").await["state"] == "revoking" {}
    };
    tokio::time::timeout(TIMEOUT, erased).await.unwrap();
    assert_eq!(
        world.refused("GET", "/v1/users/bob/devices", Value::Null).await.0,
        404
    );
    let successor = world.patch("/v1/users/bob/notifications", json!({})).await;
    assert_eq!(
        successor,
        json!({"level": null, "until_ms": null, "quiet_hours": null})
    );
    assert!(names(&world, "bob").await.is_empty());
    register(&world, "ann", "phone", phone("resold")).await;
    assert_eq!(names(&world, "ann").await, ["phone", "tablet"]);
    world.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_opts_in_to_the_badge_with_threads() {
    let world = World::start().await;
    for (device, expected) in [(json!({"thread_badge": true}), true), (json!({}), false)] {
        register(&world, "ann", "phone", device).await;
        let is_expected = |request: &Request| {
            matches!(request, Request::Devices(request)
                if matches!(&request.operation, DeviceOperation::Register { device, .. } if device.thread_badge == expected))
        };
        assert!(world.cluster.take_requests().iter().any(is_expected));
    }
    world.node.stop().await;
}
