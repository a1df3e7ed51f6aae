//! Status, pauses of providers, tests and explanations, on a node that hosts the push engine.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use throng_core::{BackEnds, HostedPush};
use throng_protocol::cluster::push::PushRequest;
use throng_protocol::cluster::{ReplyResult, Request};
use throng_protocol::ids::ShardId;
use throng_push::{Cluster, Engine, Failure, Provider, ProviderEntry, Push, Verdict};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::support::World;

#[derive(Debug)]
struct Node(BackEnds);

impl Cluster for Node {
    fn ask(&self, request: Request) -> BoxFuture<'_, ReplyResult> {
        async move { self.0.call_for_push(&request).await }.boxed()
    }

    fn leads(&self) -> Vec<ShardId> {
        self.0.leads()
    }

    fn now_ms(&self) -> u64 {
        self.0.now_ms()
    }
}

struct Hosted(Engine);

impl HostedPush for Hosted {
    fn answer(&self, request: PushRequest) -> BoxFuture<'_, ReplyResult> {
        self.0.handle(request).boxed()
    }
}

/// Accepts the pushes of devices named `phone`.
#[derive(Debug)]
struct PhonesOnly;

impl Provider for PhonesOnly {
    fn send<'a>(&'a self, pushes: &'a [Push]) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        let verdicts = pushes.iter().map(|push| match push.target.device.as_str() {
            "phone" => Verdict::Accepted,
            _ => Verdict::Rejected("not a phone".to_owned()),
        });
        std::future::ready(Ok(verdicts.collect())).boxed()
    }
}

/// Gives the first app the provider `relay`, and the second `foreign`.
fn host_engine(world: &World) -> DropGuard {
    let providers = world
        .keys
        .iter()
        .zip(["relay", "foreign"])
        .map(|(key, name)| ProviderEntry {
            app: key.app().clone(),
            name: name.to_owned(),
            badges: false,
            options: throng_push::Options::default(),
            provider: Arc::new(PhonesOnly),
        });
    let engine = Engine::new(Arc::new(Node(world.node.back_ends())), providers.collect());
    world.node.host_push(Arc::new(Hosted(engine.clone())));
    let stop = CancellationToken::new();
    let guard = stop.clone().drop_guard();
    tokio::spawn(async move { engine.run(stop).await });
    guard
}

const STATUS: &str = "/v1/push/status";
const EXPLAIN: &str = "/v1/users/bob/groups/town/channels/hall/messages/1-1/push/explain";

#[tokio::test(flavor = "multi_thread")]
async fn a_back_end_pauses_tests_and_explains_its_own_pushes() {
    let world = World::with_town().await;
    let engine = host_engine(&world);
    for name in ["phone", "tv"] {
        let device = json!({"provider": "relay", "token": name});
        world.put(&format!("/v1/users/bob/devices/{name}"), device).await;
    }
    world.until(STATUS, |status| status["healthy"] == true).await;
    pause_a_provider(&world).await;
    explain_a_held_message(&world).await;
    drop_the_pushes_of_a_blocked_user(&world).await;
    push_nothing_during_a_suspension(&world).await;
    test_the_devices(&world).await;
    drop(engine);
    world.node.stop().await;
}

async fn pause_a_provider(world: &World) {
    let status = world.get(STATUS).await;
    assert!(
        status["providers"][0]["name"] == "relay" && !status.to_string().contains("foreign"),
        "{status}"
    );

    for path in ["/v1/push/pause", "/v1/push/resume"] {
        let (code, refusal) = world.ask("POST", path, json!({"provider": "foreign"})).await;
        let text = json!("no push provider foreign is configured; the app has relay");
        assert_eq!((code.as_u16(), &refusal["error"]["text"]), (404, &text));
    }
    let paused = world.post("/v1/push/pause", json!({"provider": "relay"})).await;
    assert_eq!(paused, json!({"all": false, "providers": ["relay"]}));
    world
        .until(STATUS, |status| status["providers"][0]["paused"] == true)
        .await;
}

async fn explain_a_held_message(world: &World) {
    world.send("ann", "hello", "1").await;
    let has_stage = |stage| move |explained: &Value| explained["devices"][0]["progress"]["stage"] == stage;
    let explained = world.until(EXPLAIN, has_stage("waiting")).await;
    assert_eq!(
        explained["summary"],
        "Push: the level `all` (the default of direct chats and of groups of up to 500 members) admits a message that does not mention the user."
    );
    assert!(
        explained["notifies"] == true && explained["devices"][0]["progress"]["paused"] == true,
        "{explained}"
    );
    world.post("/v1/push/resume", json!({"provider": "relay"})).await;
    world.until(EXPLAIN, has_stage("done")).await;
    world
        .until(STATUS, |status| status["providers"][0]["sent"] == 1)
        .await;

    world
        .put(
            "/v1/users/bob/groups/town/notifications",
            json!({"level": "none"}),
        )
        .await;
    let explained = world.get(EXPLAIN).await;
    assert!(
        explained["skip"] == "level" && explained["level"]["rule"] == "group_setting",
        "{explained}"
    );
}

/// Ann has no device and bob has the level `none`, so only eve could get a push.
async fn drop_the_pushes_of_a_blocked_user(world: &World) {
    let device = json!({"provider": "relay", "token": "eve"});
    world.put("/v1/users/eve/devices/phone", device).await;
    world.post("/v1/push/pause", json!({"provider": "relay"})).await;
    world
        .until(STATUS, |status| status["providers"][0]["paused"] == true)
        .await;
    let mention = json!({"sender": "ann", "text": "hey", "qualities": {"mentions": {"users": ["eve"]}}});
    world.post_message("hall", mention, "2").await;
    let explain = "/v1/users/eve/groups/town/channels/hall/messages/1-2/push/explain";
    let has_stage = |stage| move |explained: &Value| explained["devices"][0]["progress"]["stage"] == stage;
    assert_eq!(world.until(explain, has_stage("waiting")).await["notifies"], true);

    world.put("/v1/users/eve/blocks/ann", Value::Null).await;
    world.post("/v1/push/resume", json!({"provider": "relay"})).await;
    assert_eq!(world.until(explain, has_stage("done")).await["skip"], "blocked");
    assert_eq!(world.get(STATUS).await["providers"][0]["sent"], 1);
}

/// Only eve could get a push. An explanation reads the recipient as a push does.
async fn push_nothing_during_a_suspension(world: &World) {
    let mention = async |key: &str| {
        let message = json!({"sender": "bob", "text": "hey", "qualities": {"mentions": {"users": ["eve"]}}});
        let (_, sent) = world.post_message("hall", message, key).await;
        let place = sent["place"].as_str().unwrap();
        format!("/v1/users/eve/groups/town/channels/hall/messages/{place}/push/explain")
    };
    world.put("/v1/users/eve/suspension", Value::Null).await;
    assert_eq!(world.get(&mention("3").await).await["notifies"], false);
    world.delete("/v1/users/eve/suspension").await;
    assert_eq!(world.get(&mention("4").await).await["notifies"], true);
    world
        .until(STATUS, |status| status["providers"][0]["sent"].as_u64() > Some(1))
        .await;
}

async fn test_the_devices(world: &World) {
    let test = "/v1/users/bob/push/test";
    let tested = world.post(test, json!({"device": "phone"})).await;
    assert_eq!(
        tested,
        json!({"devices": [{"name": "phone", "provider": "relay", "accepted": true, "error": null}]})
    );
    let tv = &world.post(test, Value::Null).await["devices"][1];
    assert!(
        tv["accepted"] == false && tv["error"].to_string().contains("not a phone"),
        "{tv}"
    );
    for (method, path) in [("POST", test), ("GET", EXPLAIN)] {
        assert_eq!(
            world.with_key(&world.keys[1], method, path, Value::Null).await.0,
            404
        );
    }
}
