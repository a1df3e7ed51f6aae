//! The HTTP server for the chat page of `up`: static files, request guards and routing.
//!
//! The page fetches tokens here and connects to the edges directly. Any local process or open web page can reach the port, so API
//! requests need the key from the link, and a foreign `Host` or `Origin` is rejected (DNS rebinding, CSRF).

mod moderation;
mod private;
mod refusal;
mod routes;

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
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use throng_output::failure::Failure;
use tokio::net::TcpListener;
use tokio::task::AbortHandle;

use self::refusal::Refusal;
use self::routes::BackEnd;
use super::api::Api;
use super::demo::DemoAdmission;
use super::layout::{LockedDir, Page};

/// The maximum size of a request body. It leaves room for two full lists of names.
const BODY_BYTES_MAX: usize = 16 * 1024;

const TEXT: &str = "text/plain; charset=utf-8";

/// Pause after a failed `accept`.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// A path, its content type, and the embedded file of `clients/web/page/dist` that it serves.
macro_rules! page_file {
    ($path:literal, $kind:expr, $name:literal) => {
        (
            $path,
            $kind,
            include_bytes!(concat!("../../../../clients/web/page/dist/", $name)),
        )
    };
}

const FILES: &[(&str, &str, &[u8])] = &[
    page_file!("/", "text/html; charset=utf-8", "index.html"),
    page_file!("/app.js", "text/javascript; charset=utf-8", "app.js"),
    page_file!("/worker.js", "text/javascript; charset=utf-8", "worker.js"),
    // The service worker is served from the root path, so that its scope covers the page.
    page_file!(
        "/service-worker.js",
        "text/javascript; charset=utf-8",
        "service-worker.js"
    ),
    page_file!("/app.css", "text/css; charset=utf-8", "app.css"),
    page_file!("/icon.svg", "image/svg+xml", "icon.svg"),
    page_file!("/manifest.json", "application/manifest+json", "manifest.json"),
    page_file!("/emoji.json", "application/json", "emoji.json"),
    page_file!("/simplified.json", "application/json", "simplified.json"),
    page_file!("/licenses.txt", TEXT, "licenses.txt"),
];

/// The Content Security Policy: only the page's own scripts and files, so user text cannot run, and connections only to this machine
/// and to the origin of the `store` of attachments.
fn content_security_policy(store: &str) -> Result<HeaderValue, Failure> {
    let policy = format!(
        "default-src 'none'; script-src 'self'; worker-src 'self'; style-src 'self'; img-src 'self' blob: {store}; \
         media-src blob: {store}; manifest-src 'self'; connect-src 'self' https://127.0.0.1:* ws://127.0.0.1:* {store}; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    let invalid = |_| Failure::usage("the store's origin is invalid", store, "correct its endpoint");
    HeaderValue::from_str(&policy).map_err(invalid)
}

/// The running page server; dropping it closes the listener.
#[derive(Debug)]
pub struct PageServer(AbortHandle);

impl Drop for PageServer {
    fn drop(&mut self) {
        let Self(serving) = self;
        serving.abort();
    }
}

#[derive(Debug)]
struct Site {
    page: Page,
    back_end: BackEnd,
    policy: HeaderValue,
}

/// The values of the `Origin` header that browsers send for the page.
pub fn origins(page: &Page) -> Vec<String> {
    let port = page.addr.port();
    ["localhost", "127.0.0.1"]
        .map(|host| format!("http://{host}:{port}"))
        .to_vec()
}

/// Starts the page server, if the layout has a page.
pub async fn serve(
    locked: &LockedDir,
    api: Arc<Api>,
    demo: Option<DemoAdmission>,
    web_push_key_file: Option<PathBuf>,
    store_origin: &str,
) -> Result<Option<PageServer>, Failure> {
    let Some(page) = locked.layout.page.clone() else {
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
    let back_end = BackEnd {
        api,
        demo,
        web_push_key_file,
        channel_creation: Default::default(),
    };
    let policy = content_security_policy(store_origin)?;
    let site = Arc::new(Site {
        page,
        back_end,
        policy,
    });
    let serving = tokio::spawn(accept_loop(listener, site)).abort_handle();
    Ok(Some(PageServer(serving)))
}

async fn accept_loop(listener: TcpListener, site: Arc<Site>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            // Errors such as running out of file descriptors are temporary.
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let site = Arc::clone(&site);
        let service = service_fn(move |request| {
            let site = Arc::clone(&site);
            async move { Ok::<_, Infallible>(site.respond(request).await) }
        });
        let serving =
            hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        tokio::spawn(async move {
            // Ignore connection errors, as when the browser has disconnected.
            let _ = serving.await;
        });
    }
}

type HttpResponse = Response<Full<Bytes>>;

fn response(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> HttpResponse {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

/// Reads the JSON body of a request.
async fn body<T: DeserializeOwned>(request: Request<Incoming>) -> Result<T, Refusal> {
    let body = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await;
    body.map_err(|error| error.to_string())
        .and_then(|body| throng_output::json::parse(&body.to_bytes()))
        .map_err(|reason| Refusal::invalid(format!("The request is malformed: {reason}.")))
}

impl Site {
    async fn respond(&self, request: Request<Incoming>) -> HttpResponse {
        let routed = self.route(request).await;
        let mut reply = routed.unwrap_or_else(|refusal| response(refusal.status, TEXT, refusal.message));
        let headers = reply.headers_mut();
        headers.insert(header::CONTENT_SECURITY_POLICY, self.policy.clone());
        reply
    }

    async fn route(&self, request: Request<Incoming>) -> Result<HttpResponse, Refusal> {
        self.check_host_and_origin(request.headers())
            .map_err(Refusal::forbidden)?;
        let method = request.method().clone();
        let uri = request.uri().clone();
        if let Some((_, kind, body)) = FILES.iter().find(|(file, ..)| *file == uri.path()) {
            return if method == Method::GET {
                Ok(response(StatusCode::OK, kind, *body))
            } else {
                Err(Refusal::new(
                    StatusCode::METHOD_NOT_ALLOWED,
                    "Only GET is allowed.",
                ))
            };
        }
        // Each route checks this result itself, so that an unknown path gets a 404 with or without the key.
        let back_end = self.authorize(request.headers());
        let json = match (method, uri.path()) {
            (Method::GET, "/connect") => back_end?.connect()?,
            (Method::GET, "/groups") => back_end?.groups().await?,
            (Method::POST, "/token") => {
                return Ok(response(
                    StatusCode::OK,
                    TEXT,
                    back_end?.token(body(request).await?)?,
                ));
            }
            (Method::POST, "/enter") => back_end?.sign_in(body(request).await?).await?,
            (Method::POST, "/invitation") => back_end?.invitation(body(request).await?).await?,
            (Method::POST, "/direct") => back_end?.direct(body(request).await?).await?,
            (Method::POST, "/member-list") => back_end?.member_list(body(request).await?).await?,
            (Method::POST, "/private-channel") => back_end?.private_channel(body(request).await?).await?,
            (Method::POST, "/access") => back_end?.access(body(request).await?).await?,
            (Method::POST, "/delete-channel") => back_end?.delete_channel(body(request).await?).await?,
            (Method::POST, "/slow-mode") => back_end?.slow_mode(body(request).await?).await?,
            (Method::POST, "/join-policy") => back_end?.join_policy(body(request).await?).await?,
            (Method::POST, "/moderator") => back_end?.moderator(body(request).await?).await?,
            _ => return Err(Refusal::new(StatusCode::NOT_FOUND, "There is no such page.")),
        };
        Ok(response(StatusCode::OK, "application/json", json.to_string()))
    }

    /// Rejects a foreign `Host` (DNS rebinding) or `Origin` (CSRF).
    fn check_host_and_origin(&self, headers: &HeaderMap) -> Result<(), String> {
        let allowed = origins(&self.page);
        let host = headers
            .get(header::HOST)
            .and_then(|host| host.to_str().ok())
            .unwrap_or_default();
        if !allowed
            .iter()
            .any(|origin| origin.strip_prefix("http://") == Some(host))
        {
            return Err(format!("This page is at {}.", allowed[0]));
        }
        match headers.get(header::ORIGIN) {
            Some(origin)
                if !allowed
                    .iter()
                    .any(|allowed| allowed.as_bytes() == origin.as_bytes()) =>
            {
                Err("Cross-origin requests are not allowed.".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// The back end, for a request with the page's key.
    fn authorize(&self, headers: &HeaderMap) -> Result<&BackEnd, Refusal> {
        let credentials = headers
            .get(header::AUTHORIZATION)
            .map_or(&b""[..], HeaderValue::as_bytes);
        // Compare hashes, so that the duration of the comparison reveals nothing about the key.
        if Sha256::digest(credentials) != Sha256::digest(format!("Bearer {}", self.page.key)) {
            let message = "This link has the wrong key: open the link that `throng up` printed.";
            return Err(Refusal::new(StatusCode::UNAUTHORIZED, message));
        }
        Ok(&self.back_end)
    }
}
