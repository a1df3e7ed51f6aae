//! A running cluster, as its operator, its back end and its clients reach it.

use std::ops::Deref;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

use serde_json::{Value, json};
use tempfile::TempDir;
use throng_client::{Client, ClientConfig, DeviceId, StaticToken};
use throng_cluster::process::Running;
use throng_cluster::sdk;

use super::{Finished, PATIENCE, until};
use crate::{throng, up};

#[derive(Debug, Clone)]
pub struct Cluster {
    /// The directory of `cluster.json`.
    pub dir: PathBuf,
}

/// `throng up` in a temporary directory. Scenarios that share one use users and groups of their own.
pub struct TempCluster {
    cluster: Cluster,
    // Fields are dropped in order, so `up` is killed before its directory is removed.
    _up: Running,
    _dir: TempDir,
}

impl TempCluster {
    pub fn up(edges: u8) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        Self {
            cluster: Cluster::at(dir.path()),
            _up: up(dir.path(), edges),
            _dir: dir,
        }
    }
}

impl Deref for TempCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Cluster {
    pub fn at(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into() }
    }

    /// The current contents of `cluster.json`.
    pub fn file(&self) -> Value {
        let file = std::fs::read(self.dir.join("cluster.json")).expect("cluster.json");
        serde_json::from_slice(&file).expect("JSON")
    }

    /// Writes a `cluster.json` into an existing directory.
    pub fn with_file(dir: impl Into<PathBuf>, file: &Value) -> Self {
        let cluster = Self::at(dir);
        std::fs::write(cluster.dir.join("cluster.json"), file.to_string()).expect("written");
        cluster
    }

    /// `throng` with these arguments and `--cluster`.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(throng().path());
        command.args(args).arg("--cluster").arg(&self.dir);
        command
    }

    pub fn run(&self, args: &[&str]) -> Finished {
        Finished::of(self.command(args).stdin(Stdio::null()))
    }

    /// Runs `throng ctl` with a command line that is split at its spaces.
    pub fn ctl(&self, line: &str) -> Finished {
        self.ctl_with(line, &[])
    }

    /// [`Self::ctl`] with further arguments, which may contain spaces.
    pub fn ctl_with(&self, line: &str, more: &[&str]) -> Finished {
        let words: Vec<&str> = line.split(' ').collect();
        self.run(&[&["ctl"], &words[..], more].concat())
    }

    /// Repeats [`Self::ctl`] until its outcome is accepted.
    #[track_caller]
    pub fn ctl_until(&self, line: &str, accept: impl Fn(&Finished) -> bool) -> Finished {
        until(|| self.ctl(line), accept)
    }

    /// Runs a change of the topology. The cluster refuses it during an election, or if another change commits first.
    #[track_caller]
    pub fn change(&self, line: &str) -> Finished {
        self.ctl_until(line, |done| done.code != Some(2)).exits(0)
    }

    /// The log of a channel, as JSON lines.
    #[track_caller]
    pub fn export(&self, group: &str, channel: &str) -> String {
        self.run(&["export", "--group", group, "--channel", channel]).ok()
    }

    /// Sends a Server API request to a path below `/v1/`. Returns the response, also if it is an error.
    #[track_caller]
    pub fn request(&self, method: &str, path: &str, body: Value) -> Value {
        self.ctl_api(method, path, &body).json()
    }

    /// [`Self::request`] that must succeed.
    #[track_caller]
    pub fn api(&self, method: &str, path: &str, body: Value) -> Value {
        self.ctl_api(method, path, &body).exits(0).json()
    }

    /// A change that must succeed, and have taken effect on all shards when the response arrives.
    #[track_caller]
    pub fn done(&self, method: &str, path: &str, body: Value) {
        let response = self.api(method, path, body);
        assert_eq!(response["done"], true, "{method} {path}: {response}");
    }

    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        self.api("GET", path, json!({}))
    }

    /// Creates a group with the channel `hall`, as the back end.
    #[track_caller]
    pub fn create_hall(&self, group: &str, creator: &str) {
        self.api("PUT", &format!("groups/{group}"), json!({"creator": creator}));
        self.api("PUT", &format!("groups/{group}/channels/hall"), json!({}));
    }

    /// Waits for the end of a user's erasure, also while the Server API is unavailable.
    #[track_caller]
    pub fn await_erasure(&self, user: &str) {
        let status = format!("api GET /v1/users/{user}/erasure");
        self.ctl_until(&status, |status| status.is_ok() && status.json()["done"] == true);
    }

    fn ctl_api(&self, method: &str, path: &str, body: &Value) -> Finished {
        self.ctl_with("api", &[method, &format!("/v1/{path}"), &body.to_string()])
    }

    pub fn token(&self, user: &str) -> String {
        sdk::token(&throng(), &self.dir, user).expect("a token")
    }

    /// The configuration of a client that knows all edges.
    pub fn client_config(&self, user: &str, device: &str) -> ClientConfig {
        let (edges, trust) = sdk::reach(&self.dir).expect("a cluster");
        let device = DeviceId::new(device).expect("valid");
        ClientConfig::new(edges, trust, Arc::new(StaticToken(self.token(user))), device)
    }

    /// Connects a user to the edge with this index, modulo the number of edges.
    pub async fn connect(&self, user: &str, edge: usize) -> Client {
        let client = sdk::connect(&throng(), &self.dir, user, edge).await;
        client.expect("connected")
    }

    /// Connects a user under another device name than [`Self::connect`].
    pub async fn phone(&self, user: &str) -> Client {
        let client = Client::connect(self.client_config(user, "phone")).await;
        client.expect("connected")
    }

    /// Connects the user's `device-0` and `device-1`, one to each of two edges.
    pub async fn devices(&self, user: &str) -> [Client; 2] {
        let clients = sdk::devices(&throng(), &self.dir, user, PATIENCE).await;
        clients.expect("connected").try_into().expect("two edges")
    }
}
