//! Offline push with real processes, from a message to a recording relay on loopback.
//!
//! That a message is not pushed is shown by a later message of the same group: rounds run in order, and `more` counts the rest.

mod built_in;
mod faults;
mod streaming_bot;
mod up;
mod vendors;

use std::collections::BTreeSet;

use std::path::{Path, PathBuf};

use reqwest::Method;
use serde_json::{Value, json};

use throng_replay::relay::{ReceivedPush, Relay, Verdict};
use throng_transport::tls::{HttpsRoots, Roots};
use tokio::time::timeout;

use crate::support::{self, PATIENCE, eventually};

/// A cluster as its back end and its operator reach it. The user `ann` creates all groups and sends all messages.
struct Cluster {
    dir: PathBuf,
    http: reqwest::Client,
    api: String,
    key: String,
}

impl Cluster {
    /// The cluster of the `cluster.json` in `dir`.
    fn new(dir: &Path) -> Self {
        let file = std::fs::read(dir.join("cluster.json")).expect("cluster.json");
        let file: Value = serde_json::from_slice(&file).expect("JSON");
        let text = |name: &str| file[name].as_str().expect(name).to_owned();
        let roots = HttpsRoots::load(Roots::File(&dir.join(text("ca_cert")))).expect("the CA");
        let tls = roots.client_config(&[b"http/1.1"]).expect("a TLS configuration");
        let http = reqwest::Client::builder().tls_backend_preconfigured(tls);
        Self {
            dir: dir.to_owned(),
            http: http.no_proxy().timeout(PATIENCE).build().expect("a client"),
            api: text("server_api"),
            key: text("api_key"),
        }
    }

    /// Calls the Server API until it succeeds: a new key or a new leader takes a moment. The idempotency key makes that safe.
    async fn call(&self, method: Method, path: &str, body: Value) -> Value {
        let key = format!("{:032x}", rand::random::<u128>());
        let attempt = async || {
            let request = self
                .http
                .request(method.clone(), format!("{}/v1/{path}", self.api));
            let request = request.bearer_auth(&self.key).header("idempotency-key", &key);
            let response = request.body(body.to_string()).send().await?;
            let status = response.status().as_u16();
            reqwest::Result::Ok((status, response.text().await?))
        };
        let is_final = |result: &reqwest::Result<(u16, String)>| matches!(result, Ok((status, _)) if ![401, 429, 503].contains(status));
        let (status, text) = eventually(attempt, is_final).await.expect("a response");
        assert!(status < 300, "{method} {path}: {status} {text}");
        serde_json::from_str(&text).expect("JSON")
    }

    async fn get(&self, path: &str) -> Value {
        self.call(Method::GET, path, json!({})).await
    }

    async fn put(&self, path: &str, body: Value) -> Value {
        self.call(Method::PUT, path, body).await
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        self.call(Method::POST, path, body).await
    }

    /// Creates a group with the channel `hall` and these further members.
    async fn group(&self, group: &str, users: &[&str]) {
        let path = format!("groups/{group}");
        self.put(&path, json!({"creator": "ann"})).await;
        self.post(&format!("{path}/members"), json!({"users": users}))
            .await;
        self.put(&format!("{path}/channels/hall"), json!({})).await;
    }

    /// Registers a device with the token `token-USER-DEVICE`.
    async fn device(&self, user: &str, device: &str, provider: &str) {
        let body = json!({"provider": provider, "token": format!("token-{user}-{device}")});
        self.put(&format!("users/{user}/devices/{device}"), body).await;
    }

    /// Sends a message, and returns its seq.
    async fn send(&self, group: &str, channel: &str, mut message: Value) -> u64 {
        message["sender"] = "ann".into();
        let path = format!("groups/{group}/channels/{channel}/messages");
        self.post(&path, message).await["seq"].as_u64().expect("a seq")
    }

    async fn say(&self, group: &str, text: &str) -> u64 {
        self.send(group, "hall", json!({"text": text})).await
    }

    /// Waits until the push status meets a condition.
    async fn status(&self, holds: impl Fn(&Value) -> bool) -> Value {
        eventually(async || self.get("push/status").await, holds).await
    }

    /// Waits until all workers run, so that later messages are pushed.
    async fn running(&self) {
        self.status(|status| all_workers_are(status, "running")).await;
    }

    /// The exit code of `throng ctl`, and its stdout followed by its stderr.
    fn ctl(&self, args: &[&str]) -> (i32, String) {
        let dir = self.dir.display().to_string();
        run(&[&["ctl"], args, &["--cluster", &dir]].concat())
    }

    /// The result of a `throng ctl push` command, once it ends with this exit code: a busy machine can exceed its timeouts.
    async fn push(&self, args: &[&str], code: i32) -> Value {
        let args = [&["push"], args, &["--json"]].concat();
        let (_, printed) = eventually(async || self.ctl(&args), |(found, _)| *found == code).await;
        serde_json::from_str(printed.lines().next().unwrap_or_default()).expect(&printed)
    }
}

fn run(args: &[&str]) -> (i32, String) {
    let done = support::run(args);
    (done.code.expect("an exit code"), done.text())
}

fn all_workers_are(status: &Value, state: &str) -> bool {
    let workers = status["workers"].as_array().expect("workers");
    !workers.is_empty() && workers.iter().all(|worker| worker["state"] == state)
}

/// The entry of a provider in a status; null if there is none.
fn provider<'a>(status: &'a Value, name: &str) -> &'a Value {
    let mut providers = status["providers"].as_array().into_iter().flatten();
    providers.find(|one| one["name"] == name).unwrap_or(&Value::Null)
}

/// The accepted pushes of a group for a user, in order and without repeats.
fn accepted(all: &[ReceivedPush], group: &str, user: &str) -> Vec<ReceivedPush> {
    let mut seen = BTreeSet::new();
    let pushes = all.iter().filter(|push| {
        let is_of_group = push
            .message
            .as_ref()
            .is_some_and(|message| message.group == group);
        is_of_group && push.user == user && push.verdict == Some(Verdict::Accepted) && seen.insert(&push.id)
    });
    pushes.cloned().collect()
}

/// Waits until the pushes that a relay has recorded meet a condition.
async fn recorded(relay: &Relay, holds: impl Fn(&[ReceivedPush]) -> bool) -> Vec<ReceivedPush> {
    let waited = timeout(PATIENCE, relay.wait_for(holds)).await;
    assert_eq!(relay.invalid(), Vec::<String>::new());
    waited.unwrap_or_else(|_| panic!("still {:#?}", relay.pushes()))
}

/// Waits for the push of the message `seq` in `hall`, and returns the group's pushes for the user up to then.
async fn delivered(relay: &Relay, group: &str, user: &str, seq: u64) -> Vec<ReceivedPush> {
    let is_awaited = |push: &ReceivedPush| {
        let message = push.message.as_ref();
        message.is_some_and(|message| message.channel == "hall" && message.seq == seq)
    };
    let all = recorded(relay, |all| accepted(all, group, user).iter().any(is_awaited)).await;
    accepted(&all, group, user)
}

/// The preview of each push, and the number of further messages that it stands for.
fn previews(pushes: &[ReceivedPush]) -> Vec<(Option<&str>, u32)> {
    let mut previews = Vec::new();
    for push in pushes {
        let text = push.message.as_ref().and_then(|message| message.text.as_deref());
        previews.push((text, push.more));
    }
    previews
}
