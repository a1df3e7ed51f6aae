//! Tests a store's setup as a client uses it, with one small object under `probe/`.

use std::error::Error;
use std::time::Duration;

use hyper::{Method, StatusCode};
use reqwest::{RequestBuilder, Response};
use throng_protocol::cluster::files::FileStore as _;

use crate::{OPAQUE, Store};

const CONTENT: &str = "throng";
const LIFETIME_S: u32 = 300;

/// The deadline of a request to a signed URL.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The problems, each with its remedy.
pub(crate) async fn run(store: &Store, origins: &[String]) -> Vec<String> {
    let key = format!("probe/{:016x}", rand::random::<u64>());
    // Without the permission to list the bucket, S3 answers 403 for a missing object.
    if let Err(problem) = store.size(&key).await {
        return vec![problem];
    }
    let mut problems = Vec::new();
    let fatal = round_trip(store, &key, origins, &mut problems).await;
    problems.extend(fatal.err());
    problems.extend(store.delete(&key).await.err());
    problems
}

/// Fails with a problem that prevents the remaining steps.
async fn round_trip(
    store: &Store,
    key: &str,
    origins: &[String],
    problems: &mut Vec<String>,
) -> Result<(), String> {
    let lacks = |what: &str| format!("the store {what}; upgrade it, or use another store");
    store.list("probe", "", 1).await?;
    let upload = store
        .sign_upload(key, CONTENT.len() as u64, OPAQUE, LIFETIME_S)
        .await?;
    let put = |media_type: &'static str, body: &'static str| {
        let request = store.http.put(&upload.url).header("if-none-match", "*");
        send(store, request.header("content-type", media_type).body(body))
    };
    for (what, media_type, body) in [("length", OPAQUE, "too long"), ("type", "text/html", CONTENT)] {
        if put(media_type, body).await?.status().is_success() {
            problems.push(lacks(&format!("accepts an upload of the wrong {what}")));
            store.delete(key).await?;
        }
    }
    succeeded(store, "PUT", &put(OPAQUE, CONTENT).await?)?;
    if put(OPAQUE, CONTENT).await?.status() != StatusCode::PRECONDITION_FAILED {
        problems.push(lacks("does not refuse a second PUT with 412"));
    }
    if store.size(key).await? != Some(CONTENT.len() as u64) {
        return Err("an upload does not appear in the store; set `files.public_endpoint` to an address of the same store".to_owned());
    }
    let url = store.sign_download(key, OPAQUE, "probe", LIFETIME_S).await?;
    let download = send(store, store.http.get(&url)).await?;
    succeeded(store, "GET", &download)?;
    if !header(&download, "content-disposition").starts_with("attachment") {
        problems.push(lacks("ignores `response-content-disposition`"));
    }
    // The length bounds the memory for the body.
    if download.content_length() != Some(CONTENT.len() as u64)
        || !download.bytes().await.is_ok_and(|body| body == CONTENT)
    {
        problems
            .push("a download differs from its upload; check the proxies in front of the store".to_owned());
    }
    let unsigned = url.split('?').next().unwrap_or_default();
    if send(store, store.http.get(unsigned)).await?.status().is_success() {
        problems.push("anyone can read objects without a signature; make the bucket private".to_owned());
    }
    for origin in origins {
        let preflight = store
            .http
            .request(Method::OPTIONS, &upload.url)
            .header("origin", origin);
        let preflight = preflight
            .header("access-control-request-method", "PUT")
            .header("access-control-request-headers", "content-type,if-none-match");
        let preflight = send(store, preflight).await?;
        let download = send(store, store.http.get(&url).header("origin", origin)).await?;
        let needed = [
            ("methods", "PUT"),
            ("headers", "content-type"),
            ("headers", "if-none-match"),
        ];
        let is_allowed = needed.iter().all(|(what, value)| allows(&preflight, what, value));
        if !(is_allowed && allows(&preflight, "origin", origin) && allows(&download, "origin", origin)) {
            problems.push(format!(
                "CORS blocks pages of {origin}; add a rule to the bucket that allows it GET and PUT, with the headers \
                 content-type and if-none-match"
            ));
        }
    }
    Ok(())
}

async fn send(store: &Store, request: RequestBuilder) -> Result<Response, String> {
    request.timeout(TIMEOUT).send().await.map_err(|error| {
        let error = error.without_url();
        let causes = std::iter::successors(Some::<&dyn Error>(&error), |&cause| cause.source());
        let cause = causes.last().map(ToString::to_string).unwrap_or_default();
        format!(
            "this node cannot reach {}: {cause}; check `files.public_endpoint`",
            store.origin()
        )
    })
}

fn succeeded(store: &Store, method: &str, response: &Response) -> Result<(), String> {
    match response.status() {
        status if status.is_success() => Ok(()),
        status => Err(format!(
            "{} answers a signed {method} with {status}; check the permissions of the credentials, the free space, and that no \
             proxy changes the host or the path",
            store.origin()
        )),
    }
}

/// Whether a successful response lists `value` in `Access-Control-Allow-WHAT`.
fn allows(response: &Response, what: &str, value: &str) -> bool {
    let mut listed = header(response, &format!("access-control-allow-{what}"))
        .split(',')
        .map(str::trim);
    response.status().is_success() && listed.any(|listed| listed == "*" || listed.eq_ignore_ascii_case(value))
}

fn header<'a>(response: &'a Response, name: &str) -> &'a str {
    let value = response.headers().get(name);
    value.and_then(|value| value.to_str().ok()).unwrap_or_default()
}
