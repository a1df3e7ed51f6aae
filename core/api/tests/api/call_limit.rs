//! Responses to calls that exceed a rate limit.

use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use serde_json::{Value, json};
use throng_protocol::cluster::{Request as ClusterRequest, ShardRequest};
use throng_protocol::ids::ShardId;
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use crate::support::World;

/// Repeats a call until a rate limit refuses it, and returns the error.
async fn until_limited(world: &World, method: &str, path: &str, body: Value) -> Value {
    let repeating = async {
        loop {
            match world.ask(method, path, body.clone()).await {
                (StatusCode::TOO_MANY_REQUESTS, answer) => return answer["error"].clone(),
                (status, answer) => assert_eq!(status, StatusCode::OK, "{answer}"),
            }
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(30), repeating).await.unwrap()
}

async fn a_shard_without_a_leader_does_not_block_a_signal(world: &World) {
    let (first, second) = (ShardId(101), ShardId(102));
    *world.cluster.leaderless.lock() = Some(first);
    let (status, _) = world.refused("POST", "/v1/groups/town/signals", json!({})).await;
    assert_eq!(status, 503);
    *world.cluster.leaderless.lock() = None;
    let signals = world
        .cluster
        .take_requests()
        .into_iter()
        .filter_map(|request| match request {
            ClusterRequest::Shard {
                shard,
                request: ShardRequest::Signal(signal),
            } => Some((shard, signal.is_copy)),
            _ => None,
        });
    assert_eq!(
        signals.collect::<Vec<_>>(),
        [(first, false), (second, false), (first, true)]
    );
}

async fn a_signal_skips_shards_that_are_down_unless_all_are(world: &World) {
    *world.cluster.leaderless.lock() = Some(ShardId(101));
    for (shard, expected) in [(101, 200), (102, 503)] {
        world.cluster.down.lock().push(ShardId(shard));
        let (status, _) = world.ask("POST", "/v1/groups/town/signals", json!({})).await;
        assert_eq!(status.as_u16(), expected);
    }
    world.cluster.down.lock().clear();
    *world.cluster.leaderless.lock() = None;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_exceeded_limit_is_a_429_and_spares_moderation() {
    let world = World::with_town().await;
    a_shard_without_a_leader_does_not_block_a_signal(&world).await;
    a_signal_skips_shards_that_are_down_unless_all_are(&world).await;
    let (_, spam) = world.send("bob", "spam", "1").await;
    let spam = format!(
        "/v1/groups/town/channels/hall/messages/{}",
        spam["place"].as_str().unwrap()
    );
    let (limits, hourly) = (
        "/v1/groups/town/rate-limits",
        json!({"rate": 1, "per_seconds": 3_600}),
    );
    world.patch(limits, json!({"signal": hourly})).await;
    // This signal goes to all message shards. Charged by each, it would never be admitted.
    let signals = "/v1/groups/town/signals";
    let error = until_limited(&world, "POST", signals, json!({})).await;
    assert_eq!(
        [&error["name"], &error["scope"], &error["kind"]],
        ["rate_limited", "group", "signal"]
    );

    let three = json!({"rate": 1, "per_seconds": 3_600, "burst": 3});
    world
        .patch(limits, json!({"api_call": hourly, "signal": three}))
        .await;
    let error = until_limited(&world, "GET", "/v1/groups/town", Value::Null).await;
    assert_eq!([&error["scope"], &error["kind"]], ["group", "api_call"]);
    let request = Request::get("/v1/groups/town/members/bob")
        .header("authorization", format!("Bearer {}", world.keys[0].reveal()));
    let response = world.router.clone().oneshot(request.body(Body::empty()).unwrap());
    let (head, body) = response.await.unwrap().into_parts();
    let body: Value = serde_json::from_slice(&axum::body::to_bytes(body, usize::MAX).await.unwrap()).unwrap();
    let wait_ms = body["error"]["retry_after_ms"].as_u64().unwrap();
    assert!((3_000_000..3_601_000).contains(&wait_ms), "{body}");
    assert_eq!(head.headers["retry-after"], wait_ms.div_ceil(1_000).to_string());

    world.get("/v1/groups").await;
    let import = "/v1/groups/town/channels/hall/import";
    assert_eq!(world.refused("POST", import, json!({})).await.0, 400);
    world.post(&format!("{spam}/recall"), json!({})).await;
    world.delete(&spam).await;
    assert_eq!(world.refused("GET", &spam, Value::Null).await, (429, 408));
    let mute = "/v1/groups/town/members/bob/mute";
    world.put(mute, json!({"seconds": 60})).await;
    world.delete(mute).await;
    world.post("/v1/groups/town/removals", json!({"users": []})).await;
    world.delete("/v1/groups/town/members/bob").await;
    world
        .put("/v1/groups/town/policy", json!({"join": "closed"}))
        .await;
    world.put("/v1/groups/town/bans/eve", Value::Null).await;
    world.delete("/v1/groups/town/bans/eve").await;
    world.patch(limits, json!({"api_call": null})).await;
    let lifted = async {
        while world.ask("GET", "/v1/groups/town", Value::Null).await.0 != StatusCode::OK {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(30), lifted).await.unwrap();

    // One token of three is used. Each signal goes to both message shards and costs one more.
    for _ in 0..2 {
        world.post(signals, json!({})).await;
    }
    assert_eq!(world.refused("POST", signals, json!({})).await, (429, 408));
}
