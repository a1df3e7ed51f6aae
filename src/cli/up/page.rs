//! The HTTP server for the demo chat page of `up`.
//!
//! The page fetches tokens here and connects to the edges directly. Any local process or open web page can reach the port, so API
//! requests need the key from the link, and a foreign `Host` or `Origin` is rejected (DNS rebinding, CSRF).

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;
use tokio::task::AbortHandle;

use super::layout::{LockedFolder, Page};
use super::web;
use crate::cli::api_client;
use crate::cli::cluster_file::ClusterFile;
use crate::cli::failure::Failure;
use crate::cli::token;

/// Most bytes of a question: a name, and room.
const BODY_BYTES_MAX: usize = 4_096;

/// How long to wait after a connection that could not be taken.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Files of the page, by their paths, with their types. They are made from `clients/web/page`.
const FILES: &[(&str, &str, &[u8])] = &[
    (
        "/",
        "text/html; charset=utf-8",
        include_bytes!("../../../clients/web/page/dist/index.html"),
    ),
    (
        "/app.js",
        "text/javascript; charset=utf-8",
        include_bytes!("../../../clients/web/page/dist/app.js"),
    ),
    (
        "/worker.js",
        "text/javascript; charset=utf-8",
        include_bytes!("../../../clients/web/page/dist/worker.js"),
    ),
    (
        "/app.css",
        "text/css; charset=utf-8",
        include_bytes!("../../../clients/web/page/dist/app.css"),
    ),
];

/// Nothing but the page's own files, and no text of a user that becomes a script. The page talks to edges on this machine.
const POLICY: &str = "default-src 'none'; script-src 'self'; worker-src 'self'; style-src 'self'; img-src 'self' blob: data:; \
                      connect-src 'self' https://127.0.0.1:* ws://127.0.0.1:*; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The page while it is served.
#[derive(Debug)]
pub struct Served(AbortHandle);

impl Drop for Served {
    fn drop(&mut self) {
        let Self(serving) = self;
        serving.abort();
    }
}

/// What requests are answered by.
#[derive(Debug)]
struct Site {
    page: Page,
    cluster: ClusterFile,
    /// The directory of `cluster.json`, which has the current keys.
    dir: PathBuf,
}

/// The origins that browsers name for the page.
pub fn origins(page: &Page) -> Vec<String> {
    let port = page.addr.port();
    ["localhost", "127.0.0.1"]
        .map(|host| format!("http://{host}:{port}"))
        .to_vec()
}

/// Serves the page of a folder, if it has one.
pub async fn serve(held: &LockedFolder, cluster: &ClusterFile) -> Result<Option<Served>, Failure> {
    let Some(page) = held.layout.page.clone() else {
        return Ok(None);
    };
    let bound = TcpListener::bind(page.addr).await;
    let listener = bound.map_err(|error| {
        Failure::new(
            format!("the web page cannot be served: {error}"),
            page.addr.to_string(),
            "stop the program that uses this port, and start again",
        )
    })?;
    let site = Arc::new(Site {
        page,
        cluster: cluster.clone(),
        dir: held.dir.clone(),
    });
    let serving = tokio::spawn(take(listener, site)).abort_handle();
    Ok(Some(Served(serving)))
}

async fn take(listener: TcpListener, site: Arc<Site>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // As when the process has too many files open: others close theirs.
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let site = Arc::clone(&site);
        let answer = service_fn(move |request| {
            let site = Arc::clone(&site);
            async move { Ok::<_, Infallible>(site.answer(request).await) }
        });
        let serving =
            hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), answer);
        tokio::spawn(async move {
            // A browser that has gone needs no answer.
            let _ = serving.await;
        });
    }
}

type Answer = Response<Full<Bytes>>;

fn said(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Answer {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

fn refused(status: StatusCode, why: impl Into<Bytes>) -> Answer {
    said(status, "text/plain; charset=utf-8", why)
}

/// Who wants a token, or writes to somebody.
#[derive(Debug, Deserialize)]
struct Wish {
    user: String,
    #[serde(default)]
    with: String,
}

/// The channel of two people.
const DIRECT_CHANNEL: &str = "direct";

/// The group of two people, the same whoever begins.
fn direct_group(one: &str, other: &str) -> String {
    format!("{} & {}", one.min(other), one.max(other))
}

impl Site {
    async fn answer(&self, request: Request<Incoming>) -> Answer {
        if let Err(why) = self.is_here(request.headers()) {
            return refused(StatusCode::FORBIDDEN, why);
        }
        let path = request.uri().path();
        if let Some((_, kind, body)) = FILES.iter().find(|(file, ..)| *file == path) {
            return match *request.method() == Method::GET {
                true => said(StatusCode::OK, kind, *body),
                false => refused(StatusCode::METHOD_NOT_ALLOWED, "only GET is allowed"),
            };
        }
        let is_known = matches!(
            (request.method(), path),
            (&Method::GET, "/connect") | (&Method::POST, "/token" | "/direct")
        );
        if !is_known {
            return refused(StatusCode::NOT_FOUND, "there is no such page");
        }
        if !self.has_key(request.headers()) {
            let why = "wrong key: open the link that `throng up` printed";
            return refused(StatusCode::UNAUTHORIZED, why);
        }
        if path == "/connect" {
            return self.edges();
        }
        let is_direct = path == "/direct";
        let body = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await;
        let wish = body
            .map_err(|error| error.to_string())
            .and_then(|body| crate::cli::json::parse::<Wish>(&body.to_bytes()));
        match wish {
            Ok(wish) if is_direct => self.direct(&wish).await,
            Ok(wish) => self.token(&wish.user),
            Err(why) => refused(
                StatusCode::BAD_REQUEST,
                format!(r#"{why}; send {{"user": "ann"}}"#),
            ),
        }
    }

    /// Refuses requests that were sent to another host, or by a page of one: a name of theirs may stand for this machine.
    fn is_here(&self, headers: &HeaderMap) -> Result<(), String> {
        let own = origins(&self.page);
        let host = headers
            .get(header::HOST)
            .and_then(|host| host.to_str().ok())
            .unwrap_or_default();
        if !own
            .iter()
            .any(|origin| origin.strip_prefix("http://") == Some(host))
        {
            return Err(format!("this page is at {}", own[0]));
        }
        match headers.get(header::ORIGIN) {
            Some(origin) if !own.iter().any(|own| own.as_bytes() == origin.as_bytes()) => {
                Err("cross-origin requests are not allowed".to_owned())
            }
            _ => Ok(()),
        }
    }

    fn has_key(&self, headers: &HeaderMap) -> bool {
        let given = headers
            .get(header::AUTHORIZATION)
            .map_or(&b""[..], HeaderValue::as_bytes);
        // Of hashes, how long a comparison takes says nothing about the key.
        Sha256::digest(given) == Sha256::digest(format!("Bearer {}", self.page.key))
    }

    /// Where the page connects to, and by which certificate it knows the edges.
    fn edges(&self) -> Answer {
        match web::certificate_hash(&self.cluster.tls) {
            Ok(hash) => {
                let sockets = &self.cluster.web_sockets;
                let known =
                    json!({ "edges": self.cluster.edges, "certificate": hash, "webSockets": sockets });
                said(StatusCode::OK, "application/json", known.to_string())
            }
            Err(error) => refused(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
        }
    }

    /// Makes a group of two, which nobody else joins. Both find it in their lists.
    async fn direct(&self, wish: &Wish) -> Answer {
        let group = direct_group(&wish.user, &wish.with);
        let at = format!("/v1/groups/{}", utf8_percent_encode(&group, NON_ALPHANUMERIC));
        let asked = [
            (Method::PUT, at.clone(), json!({ "creator": wish.user })),
            (Method::PUT, format!("{at}/policy"), json!({ "join": "closed" })),
            (
                Method::POST,
                format!("{at}/members"),
                json!({ "users": [wish.user, wish.with] }),
            ),
            (Method::PUT, format!("{at}/channels/{DIRECT_CHANNEL}"), json!({})),
        ];
        let cluster = self.cluster.with_keys_of(&self.dir);
        for (method, path, body) in asked {
            let is_new_group = method == Method::PUT && path == at;
            match api_client::ask(&cluster, method, &path, body.to_string()).await {
                Ok((status, _)) if status.is_success() => {}
                // The other one has begun.
                Ok((StatusCode::CONFLICT, _)) if is_new_group => {}
                Ok((status, why)) => return refused(status, why),
                Err(failure) => return refused(StatusCode::SERVICE_UNAVAILABLE, failure.what),
            }
        }
        let made = json!({ "group": group, "channel": DIRECT_CHANNEL });
        said(StatusCode::OK, "application/json", made.to_string())
    }

    fn token(&self, user: &str) -> Answer {
        match token::sign(&self.cluster.with_keys_of(&self.dir), user, token::LIFETIME) {
            Ok(token) => said(StatusCode::OK, "text/plain; charset=utf-8", token),
            Err(failure) => refused(StatusCode::BAD_REQUEST, failure.what),
        }
    }
}
