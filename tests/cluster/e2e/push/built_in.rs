//! A built-in provider of `throng up`, from its key to `throng ctl push test`: Web Push, with an endpoint on loopback.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{Cluster, provider, run};
use crate::support::eventually;

/// A push service that accepts every request.
pub struct Endpoint {
    origin: String,
    /// The header `authorization` of the last request.
    authorization: watch::Receiver<String>,
    _serving: AbortOnDropHandle<()>,
}

impl Endpoint {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let (last, authorization) = watch::channel(String::new());
        Self {
            origin: format!("http://{}", listener.local_addr().expect("bound")),
            authorization,
            _serving: AbortOnDropHandle::new(tokio::spawn(serve(listener, last))),
        }
    }

    /// The file for `--push-providers`, which `--web-push` completes.
    pub fn providers_file(&self) -> String {
        let origin = &self.origin;
        format!("[[push.providers]]\nname = 'webpush'\ntype = 'webpush'\norigins = ['{origin}']\n")
    }

    fn last_key(&self) -> String {
        let authorization = self.authorization.borrow();
        authorization.split_once("k=").expect("VAPID").1.to_owned()
    }
}

async fn serve(listener: TcpListener, last: watch::Sender<String>) {
    let accept = move |request: Request<Incoming>| {
        let authorization = request.headers()["authorization"].to_str().expect("text");
        last.send_replace(authorization.to_owned());
        async move {
            request.collect().await?;
            let mut response = Response::new(Empty::<Bytes>::new());
            *response.status_mut() = StatusCode::CREATED;
            Ok::<_, hyper::Error>(response)
        }
    };
    while let Ok((stream, _)) = listener.accept().await {
        let service = service_fn(accept.clone());
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

/// The public key of a file, which is created if it is missing.
fn vapid_key(path: &Path) -> String {
    let (code, printed) = run(&["ctl", "push", "vapid-key", &path.display().to_string()]);
    assert_eq!(code, 0, "{printed}");
    printed.lines().next().expect("a key").to_owned()
}

pub async fn web_push_is_tested_and_its_key_is_reloaded(cluster: &Cluster, endpoint: &Endpoint) {
    let (path, other) = (cluster.dir.join("web-push.pem"), cluster.dir.join("other.pem"));
    assert_eq!(
        path.metadata().expect("a key").permissions().mode() & 0o777,
        0o600
    );
    let (first, second) = (vapid_key(&path), vapid_key(&other));
    // Any point of the curve serves as a browser's key.
    let keys = json!({"p256dh": second, "auth": "AAAAAAAAAAAAAAAAAAAAAA"});
    let token = format!("{}/subscription-of-una", endpoint.origin);
    let device = json!({"provider": "webpush", "token": token, "keys": keys});
    cluster.put("users/una/devices/browser", device).await;

    let shown = cluster.push(&["test", "una", "--show"], 0).await;
    let transcript = shown["devices"][0]["transcript"].as_str().expect("a transcript");
    assert!(
        transcript.contains("aes128gcm") && transcript.contains("201"),
        "{transcript}"
    );
    let authorization = endpoint.authorization.borrow().clone();
    assert!(
        !transcript.contains("subscription-of-una") && !transcript.contains(&authorization),
        "{transcript}"
    );
    assert_eq!(endpoint.last_key(), first);
    let tested = cluster.post("users/una/push/test", json!({})).await;
    assert_eq!(tested["devices"][0]["transcript"], Value::Null);

    // A pause covers all origins.
    cluster.push(&["pause", "--provider", "webpush"], 0).await;
    cluster
        .status(|status| provider(status, "webpush")["paused"] == true)
        .await;

    fs::write(&path, "no key").expect("written");
    let log = async || fs::read_to_string(cluster.dir.join("logs/core-1.log")).expect("a log");
    eventually(log, |log| log.contains("keeps its old key")).await;
    let key_in_use = async || {
        cluster.push(&["test", "una"], 0).await;
        endpoint.last_key()
    };
    assert_eq!(key_in_use().await, first);
    fs::rename(&other, &path).expect("renamed");
    eventually(key_in_use, |key| *key == second).await;
    let log = async || fs::read_to_string(cluster.dir.join("logs/core-1.log")).expect("a log");
    eventually(log, |log| log.contains("invalidates all Web Push subscriptions")).await;
}
