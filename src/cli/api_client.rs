//! A Server API client that takes its addresses, API key and CA from `cluster.json`.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::http1;
use hyper::header::{AUTHORIZATION, HOST};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use throng_transport::tcp::{TcpLink, TcpTrust};
use tokio::time::timeout;

use super::admin::Admin;
use super::cluster_file::{CA_CERT_SOURCE, ClusterFile};
use super::failure::Failure;
use super::host_port::HostPort;
use super::waiting;

/// How long a request may take: a change of rights answers within seconds, whatever the shards do.
const PATIENCE: Duration = Duration::from_secs(60);

/// How long a node may take to be connected to, before the next one is asked.
const CONNECT_PATIENCE: Duration = Duration::from_secs(3);

/// Bytes of an answer: the largest page has far fewer.
const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Asks without an idempotency key.
pub async fn ask(
    file: &ClusterFile,
    method: Method,
    path: &str,
    body: String,
) -> Result<(StatusCode, Bytes), Failure> {
    ask_once(file, method, path, body, None).await
}

/// Sends a request to the first reachable core node that serves this cluster; that node forwards it to the leader. A request is
/// never sent twice.
pub async fn ask_once(
    file: &ClusterFile,
    method: Method,
    path: &str,
    body: String,
    idempotency_key: Option<String>,
) -> Result<(StatusCode, Bytes), Failure> {
    let Some(key) = &file.api_key else {
        return Err(nowhere("a key"));
    };
    if key.chars().any(char::is_control) {
        let what = "the key has a control character, such as a line break";
        return Err(Failure::usage(what, "`api_key` in cluster.json", "correct it"));
    }
    let (addr, link) = match connect(file).await {
        Ok(connected) => connected,
        Err(failure) => connect_to_discovered(file).await.ok_or(failure)?,
    };
    let mut request = Request::builder();
    if let Some(key) = idempotency_key {
        request = request.header("idempotency-key", key);
    }
    let request = request
        .method(method)
        .uri(path)
        .header(HOST, addr.as_str())
        .header(AUTHORIZATION, format!("Bearer {key}"))
        .body(Full::new(Bytes::from(body)))
        .map_err(|error| Failure::usage(error.to_string(), path, "use a path such as /v1/groups/town"))?;
    let asked = async {
        let shaken = http1::handshake(TokioIo::new(link)).await;
        let (mut sender, connection) = shaken.map_err(|error| error.to_string())?;
        // Ends with the last answer.
        tokio::spawn(connection);
        let answer = sender.send_request(request).await;
        let answer = answer.map_err(|error| error.to_string())?;
        let status = answer.status();
        let body = Limited::new(answer.into_body(), ANSWER_BYTES_MAX).collect().await;
        Ok::<_, String>((status, body.map_err(|error| error.to_string())?.to_bytes()))
    };
    match waiting::or_say_why(file, timeout(PATIENCE, asked)).await {
        Ok(answered) => answered.map_err(|why| no_answer(why, &addr)),
        Err(_) => Err(no_answer(
            format!("no response within {} s", PATIENCE.as_secs()),
            &addr,
        )),
    }
}

/// Connects to a Server API that the cluster reports and the file lacks.
async fn connect_to_discovered(file: &ClusterFile) -> Option<(HostPort, TcpLink)> {
    let mut found = Admin::connect(file).await.ok()?.discover().await.members();
    found.server_api = None;
    found.nodes.retain(|node| {
        file.nodes
            .iter()
            .all(|known| known.server_api != node.server_api || known.server_api.is_none())
    });
    connect(&found).await.ok()
}

async fn connect(file: &ClusterFile) -> Result<(HostPort, TcpLink), Failure> {
    let trust = TcpTrust::ca_file(&file.ca_cert)
        .map_err(|error| Failure::certificate(&file.ca_cert, error).because(CA_CERT_SOURCE))?;
    let nodes = file.nodes.iter().filter_map(|node| node.server_api.as_ref());
    // The Server API needs no operator certificate; without one the nodes are not checked.
    let admin = Admin::connect(file).await.ok();
    let (mut failed, mut stranger) = (nowhere("an address"), None);
    for url in file.server_api.iter().chain(nodes) {
        let addr: HostPort = match url.trim_start_matches("https://").parse() {
            Ok(addr) => addr,
            Err(error) => {
                return Err(Failure::usage(
                    error.to_string(),
                    "`server_api` in cluster.json",
                    "correct it",
                ));
            }
        };
        match timeout(CONNECT_PATIENCE, trust.connect_to_host(addr.as_str())).await {
            Ok(Ok(link)) => {
                if let Some(admin) = &admin
                    && let Err(failure) = admin.check_server_api(url).await
                {
                    stranger = Some(failure);
                    continue;
                }
                return Ok((addr, link));
            }
            Ok(Err(error)) => failed = no_answer(error.to_string(), &addr),
            Err(_) => failed = no_answer("the node is unreachable".to_owned(), &addr),
        }
    }
    Err(stranger.unwrap_or(failed))
}

fn nowhere(what: &str) -> Failure {
    Failure::usage(
        format!("cluster.json lacks {what} for the Server API"),
        "cluster.json",
        "regenerate it with `throng ctl adopt --server-api HOST:PORT`, or use curl (docs/backend/server-api.md)",
    )
}

fn no_answer(why: String, addr: &HostPort) -> Failure {
    Failure::new(
        why,
        addr.to_string(),
        "check that the nodes run (`throng ctl status`)",
    )
}
