//! The test fixture: a core node with two apps, and helpers that call its Server API.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::http::{Request as HttpRequest, Response, StatusCode};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use throng_core::{BackEnds, CoreConfig, CoreNode, InitialShards, Storage, Timings, TlsFiles};
use throng_files::{Directory, Store};
use throng_protocol::cluster::{
    self, AppKey, MetaRequest, PeerId, REQUEST_LANE, Refusal, ReplyResult, Request, Rpc, TokenAlgorithm,
};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, NodeId, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::rpc;
use throng_server_api::webhooks::UrlPolicy;
use throng_server_api::{Cluster, Key, router};
use throng_transport::dev_ca::DevCa;
use throng_transport::{ClusterEndpoint, ClusterPool, ClusterTls};
use tower::ServiceExt as _;

pub const CLUSTER: &str = "test";
const ME: NodeId = NodeId(1);
pub const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// A [`Cluster`] over a real node that records requests and can simulate shard failures.
#[derive(Debug)]
pub struct RecordingCluster {
    back_ends: BackEnds,
    requests: Mutex<Vec<Request>>,
    /// A shard that answers as if it had no leader.
    pub leaderless: Mutex<Option<ShardId>>,
    /// The shards that are reported as down.
    pub down: Mutex<Vec<ShardId>>,
    /// Selects the requests that get no response.
    pub hangs: Mutex<fn(&Request) -> bool>,
    /// Selects the requests that are refused as by a leader of an older release.
    pub unsupported: Mutex<fn(&Request) -> bool>,
}

impl RecordingCluster {
    /// Takes the requests recorded since the last call.
    pub fn take_requests(&self) -> Vec<Request> {
        std::mem::take(&mut self.requests.lock())
    }
}

impl Cluster for RecordingCluster {
    fn ask(&self, request: Request) -> BoxFuture<'_, ReplyResult> {
        self.requests.lock().push(request.clone());
        if matches!(&request, Request::Shard { shard, .. } if Some(*shard) == *self.leaderless.lock()) {
            return std::future::ready(Err(Refusal::NotLeader { leader: None })).boxed();
        }
        if self.hangs.lock()(&request) {
            return std::future::pending().boxed();
        }
        if self.unsupported.lock()(&request) {
            let (code, text) = (Code::NotSupported, String::new());
            return std::future::ready(Err(Refusal::Code { code, text })).boxed();
        }
        async move { self.back_ends.call(&request).await }.boxed()
    }

    fn is_down(&self, shard: ShardId) -> bool {
        self.down.lock().contains(&shard)
    }

    fn admit_call(&self, app: &AppId, group: Option<&GroupId>) -> Result<(), Refusal> {
        self.back_ends.admit_call(app, group)
    }

    fn webhook_policy(&self) -> UrlPolicy {
        UrlPolicy::new(true, Vec::new())
    }
}

/// A single-node cluster with two apps, and an API key for each.
pub struct World {
    pub router: Router,
    pub cluster: Arc<RecordingCluster>,
    pub ca: DevCa,
    pub node: CoreNode,
    admin: ClusterPool,
    address: SocketAddr,
    pub keys: [Key; 2],
    folder: TempDir,
}

impl World {
    pub async fn start() -> Self {
        Self::start_in(tempfile::tempdir().unwrap()).await
    }

    /// Like [`Self::start`], and also creates the group `town` with [`Self::town`].
    pub async fn with_town() -> Self {
        let world = Self::start().await;
        world.town().await;
        world
    }

    pub async fn start_in(folder: TempDir) -> Self {
        Self::start_at(folder, ClusterVersion::NEWEST).await
    }

    pub async fn start_at(folder: TempDir, level: ClusterVersion) -> Self {
        let ca = DevCa::open(&folder.path().join("ca")).unwrap();
        let files = ca.node(PeerId::Core(ME), CLUSTER).unwrap();
        let config = CoreConfig {
            group_limits: Default::default(),
            clients_create_groups: true,
            id: ME,
            cluster: CLUSTER.to_owned(),
            listen: "127.0.0.1:0".parse().unwrap(),
            advertise: None,
            data: folder.path().join("data"),
            observe: None,
            tls: TlsFiles {
                ca: files.ca,
                cert: files.cert,
                key: files.key,
            },
            peers: Vec::new(),
            shards: InitialShards {
                management: 2,
                message: 2,
                session: 1,
                replicas: 1,
            },
            timings: Timings::default(),
            leaders: Default::default(),
            storage: Storage::default(),
        };
        let mut settings = config.settings();
        settings.initial_level = Some(level.number());
        let node = CoreNode::start_with_settings(config, settings).await.unwrap();
        node.ready().await;
        let files = ca.node(PeerId::Admin, CLUSTER).unwrap();
        let tls = ClusterTls::load(&files.ca, &files.cert, &files.key, CLUSTER).unwrap();
        let endpoint = ClusterEndpoint::bind("127.0.0.1:0".parse().unwrap(), &tls).unwrap();
        let keys = ["first", "second"].map(|app| Key::random(AppId::new(app).unwrap(), "test"));
        let cluster = Arc::new(RecordingCluster {
            back_ends: node.back_ends(),
            requests: Mutex::default(),
            down: Mutex::default(),
            hangs: Mutex::new(|_| false),
            unsupported: Mutex::new(|_| false),
            leaderless: Mutex::default(),
        });
        let world = Self {
            router: router(Arc::clone(&cluster) as Arc<dyn Cluster>),
            cluster,
            ca,
            address: node.address(),
            node,
            admin: ClusterPool::new(Arc::new(endpoint)),
            keys: keys.clone(),
            folder,
        };
        for key in keys {
            world.add_app(&key).await;
        }
        world
    }

    async fn add_app(&self, key: &Key) {
        let token_key = AppKey {
            kid: "1".to_owned(),
            algorithm: TokenAlgorithm::Hs256,
            material: b"a secret of thirty-two bytes, no less"[..].into(),
        };
        let (app, keys) = (key.app().clone(), vec![token_key]);
        self.call(rpc!(MetaRequest::PutApp { app, keys })).await;
        self.add_key(key).await;
    }

    /// Gives the node a file store, and returns the directory of its objects. Nothing serves its URLs.
    pub fn host_files(&self) -> PathBuf {
        let path = self.folder.path().join("files");
        Directory::create(&path).unwrap();
        let store = Store::directory(&path, "http://127.0.0.1:1").unwrap();
        self.node.host_files(Arc::new(store));
        path.join("objects")
    }

    pub async fn as_admin(&self, request: Request) -> ReplyResult {
        let rpc = self
            .admin
            .rpc(PeerId::Core(ME), self.address, REQUEST_LANE)
            .await
            .unwrap();
        let answer = rpc.call(cluster::encode(&request), TIMEOUT).await.unwrap();
        cluster::decode(&answer).unwrap()
    }

    /// [`Self::as_admin`] for a request that must succeed, with a typed response.
    pub async fn call<T>(&self, rpc: Rpc<T>) -> T {
        let (request, decoder) = rpc.into_parts();
        decoder.decode(self.as_admin(request).await.unwrap()).unwrap()
    }

    pub async fn add_key(&self, key: &Key) {
        let (app, key) = (key.app().clone(), key.to_record());
        self.call(rpc!(MetaRequest::AddApiKey { app, key })).await;
    }

    pub async fn remove_key(&self, key: &Key) {
        let (app, kid) = (key.app().clone(), key.to_record().kid);
        self.call(rpc!(MetaRequest::RemoveApiKey { app, kid })).await;
    }

    /// Waits until a key is accepted or, with `false`, rejected.
    pub async fn until_accepted(&self, key: &Key, accepted: bool) {
        let is_awaited = |status, _: &Value| (status == StatusCode::OK) == accepted;
        let (status, answer) = self.poll(key, "/v1/groups/town", is_awaited).await;
        assert!(accepted || (status, &answer["error"]["code"]) == (StatusCode::UNAUTHORIZED, &json!(200)));
    }

    /// Reads a resource of the first app until it meets a condition.
    pub async fn until(&self, path: &str, is_awaited: impl Fn(&Value) -> bool) -> Value {
        self.poll(&self.keys[0], path, |_, answer| is_awaited(answer))
            .await
            .1
    }

    async fn poll(
        &self,
        key: &Key,
        path: &str,
        is_awaited: impl Fn(StatusCode, &Value) -> bool,
    ) -> (StatusCode, Value) {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        loop {
            let (status, answer) = self.with_key(key, "GET", path, Value::Null).await;
            if is_awaited(status, &answer) {
                return (status, answer);
            }
            assert!(
                tokio::time::Instant::now() < deadline,
                "{path}: {status} {answer}"
            );
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    }

    pub async fn raw(&self, request: HttpRequest<Body>) -> (StatusCode, Value) {
        let response: Response<Body> = self.router.clone().oneshot(request).await.unwrap();
        let status = response.status();
        let body = axum::body::to_bytes(response.into_body(), usize::MAX)
            .await
            .unwrap();
        (status, serde_json::from_slice(&body).unwrap())
    }

    pub async fn with_key(&self, key: &Key, method: &str, path: &str, body: Value) -> (StatusCode, Value) {
        let request = HttpRequest::builder()
            .method(method)
            .uri(path)
            .header("authorization", format!("Bearer {}", key.reveal()));
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let request = request.header("content-length", body.len());
        self.raw(request.body(Body::from(body)).unwrap()).await
    }

    /// Calls the API with the first app's key.
    pub async fn ask(&self, method: &str, path: &str, body: Value) -> (StatusCode, Value) {
        self.with_key(&self.keys[0], method, path, body).await
    }

    /// Makes a call that must return 200, and returns the response body.
    pub async fn done(&self, method: &str, path: &str, body: Value) -> Value {
        let (status, answer) = self.ask(method, path, body).await;
        assert_eq!(status, StatusCode::OK, "{method} {path}: {answer}");
        answer
    }

    pub async fn get(&self, path: &str) -> Value {
        self.done("GET", path, Value::Null).await
    }

    pub async fn delete(&self, path: &str) -> Value {
        self.done("DELETE", path, Value::Null).await
    }

    pub async fn put(&self, path: &str, body: Value) -> Value {
        self.done("PUT", path, body).await
    }

    pub async fn post(&self, path: &str, body: Value) -> Value {
        self.done("POST", path, body).await
    }

    pub async fn patch(&self, path: &str, body: Value) -> Value {
        self.done("PATCH", path, body).await
    }

    /// Makes a call that must fail, and returns the status and the error code.
    pub async fn refused(&self, method: &str, path: &str, body: Value) -> (u16, u64) {
        let (status, answer) = self.ask(method, path, body.clone()).await;
        assert!(!status.is_success(), "{method} {path} {body}: {answer}");
        assert!(answer["error"]["text"].is_string(), "{answer}");
        (status.as_u16(), answer["error"]["code"].as_u64().unwrap())
    }

    /// Makes a call that must fail with 400 `invalid_field`, and returns the error text.
    pub async fn invalid(&self, method: &str, path: &str, body: Value) -> String {
        let (status, answer) = self.ask(method, path, body).await;
        assert!(
            status == 400 && answer["error"]["name"] == "invalid_field",
            "{method} {path}: {answer}"
        );
        answer["error"]["text"].as_str().unwrap().to_owned()
    }

    pub async fn send(&self, sender: &str, text: &str, key: &str) -> (StatusCode, Value) {
        self.post_message("hall", json!({"sender": sender, "text": text}), key)
            .await
    }

    pub async fn post_message(&self, channel: &str, message: Value, key: &str) -> (StatusCode, Value) {
        let request = HttpRequest::post(format!("/v1/groups/town/channels/{channel}/messages"))
            .header("authorization", format!("Bearer {}", self.keys[0].reveal()))
            .header("idempotency-key", key)
            .body(Body::from(message.to_string()));
        self.raw(request.unwrap()).await
    }

    /// Creates the group `town` of ann, bob and eve with the channel `hall`. Returns the number of added members.
    pub async fn town(&self) -> u64 {
        self.put("/v1/groups/town", json!({"creator": "ann"})).await;
        self.put("/v1/groups/town/channels/hall", Value::Null).await;
        let users = json!({"users": ["ann", "bob", "eve", "bob"]});
        let joined = self.post("/v1/groups/town/members", users).await;
        joined["joined"].as_u64().unwrap()
    }
}

/// Asserts the status of a response and the name of its error.
#[track_caller]
pub fn assert_error((status, body): &(StatusCode, Value), expected: StatusCode, name: &str) {
    assert_eq!((*status, &body["error"]["name"]), (expected, &json!(name)));
}
