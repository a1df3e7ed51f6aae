//! Raw HTTP/1 over TLS, in the variants that back ends and proxies send. Each one works, or fails with an error that names the fix.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use throng_server_api::{Cluster, serve_at_most};
use throng_transport::tcp::{TcpPort, TcpTls, TcpTrust};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::support::World;

/// The timeout for one response.
const TIMEOUT: Duration = Duration::from_secs(30);

const CONNECTIONS: usize = 32;

/// A listening Server API, with the group `town`.
struct Served {
    world: World,
    trust: TcpTrust,
    at: SocketAddr,
    stop: CancellationToken,
    serving: JoinHandle<()>,
}

/// A complete HTTP response.
#[derive(Debug)]
struct Response {
    status: u16,
    head: String,
    body: Vec<u8>,
}

impl Response {
    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    fn text(&self) -> String {
        self.json()["error"]["text"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    }

    fn header(&self, name: &str) -> Option<&str> {
        let mut lines = self.head.lines().filter_map(|line| line.split_once(": "));
        lines
            .find(|(given, _)| given.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)
    }
}

/// Reads one response. A response to `HEAD` has no body, despite its `Content-Length`.
async fn read_response(stream: &mut (impl AsyncRead + Unpin), is_head: bool) -> Response {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    let head = String::from_utf8(head).unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    let mut response = Response {
        status,
        head,
        body: Vec::new(),
    };
    if !is_head && let Some(length) = response.header("content-length") {
        response.body = vec![0; length.parse().unwrap()];
        stream.read_exact(&mut response.body).await.unwrap();
    }
    response
}

impl Served {
    async fn start() -> Self {
        let world = World::with_town().await;
        let files = world.ca.server("public", &[]).unwrap();
        let tls = TcpTls::load(&files.cert, &files.key).unwrap();
        let port = TcpPort::bind("127.0.0.1:0".parse().unwrap(), tls).await.unwrap();
        let (at, stop) = (port.local_addr().unwrap(), CancellationToken::new());
        let cluster = Arc::clone(&world.cluster) as Arc<dyn Cluster>;
        Self {
            trust: TcpTrust::ca_file(&world.ca.ca_file()).unwrap(),
            serving: tokio::spawn(serve_at_most(CONNECTIONS, port, cluster, stop.clone())),
            world,
            at,
            stop,
        }
    }

    fn key(&self) -> String {
        self.world.keys[0].reveal()
    }

    /// Sends a request on a new connection. `KEY` in `head` stands for the `Authorization` header.
    async fn request(&self, head: &str, body: &[u8]) -> Response {
        let mut link = self.trust.connect(self.at).await.unwrap();
        let is_head = head.starts_with("HEAD ");
        exchange(&mut link, &self.lines(head), body, is_head).await
    }

    fn lines(&self, head: &str) -> String {
        let key = format!("Authorization: Bearer {}", self.key());
        head.replace("KEY", &key).replace('\n', "\r\n") + "\r\n\r\n"
    }

    /// Posts a message with additional headers.
    async fn post(&self, headers: &str, body: &[u8]) -> Response {
        let length = body.len();
        let head = format!(
            "POST /v1/groups/town/channels/hall/messages HTTP/1.1\nHost: x\nKEY\nContent-Length: {length}\n{headers}"
        );
        self.request(head.trim_end(), body).await
    }

    async fn end(self) {
        self.stop.cancel();
        self.serving.await.unwrap();
        self.world.node.stop().await;
    }
}

async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    head: &str,
    body: &[u8],
    is_head: bool,
) -> Response {
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(body).await.unwrap();
    stream.flush().await.unwrap();
    timeout(TIMEOUT, read_response(stream, is_head)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn plain_http_gets_an_error_that_suggests_https() {
    let served = Served::start().await;
    for (head, body) in [
        ("GET /v1/groups HTTP/1.1\nHost: x", &b""[..]),
        ("GET / HTTP/1.0", b""),
        (
            "POST /v1/groups/town/channels/hall/messages HTTP/1.1\nHost: x\nKEY\nContent-Length: 15",
            br#"{"text": "hey"}"#,
        ),
        (
            "PUT /v1/groups/town HTTP/1.1\nHost: x\nExpect: 100-continue\nContent-Length: 9",
            b"",
        ),
    ] {
        let mut stream = TcpStream::connect(served.at).await.unwrap();
        let response = exchange(&mut stream, &served.lines(head), body, false).await;
        assert_eq!(response.status, 400, "{response:?}");
        assert!(response.text().contains("https://"), "{response:?}");
        assert_eq!(stream.read(&mut [0]).await.unwrap(), 0, "the connection ends");
    }
    // Input that is neither HTTP nor TLS goes to the TLS handshake, which rejects it.
    let mut stream = TcpStream::connect(served.at).await.unwrap();
    stream.write_all(&[0; 64]).await.unwrap();
    let mut alert = Vec::new();
    let _ = timeout(TIMEOUT, stream.read_to_end(&mut alert)).await.unwrap();
    assert_ne!(alert.first(), Some(&b'H'));
    served.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_chunked_body_counts_as_no_body() {
    let served = Served::start().await;
    let chunked = "HTTP/1.1\nHost: x\nKEY\nTransfer-Encoding: chunked";
    for line in [
        "GET /v1/groups/town",
        "PUT /v1/groups/town/channels/annex",
        "PUT /v1/groups/town/channels/hall/archive",
        "DELETE /v1/groups/town/channels/hall/archive",
        "POST /v1/users/ann/token",
    ] {
        for nothing in [&b"0\r\n\r\n"[..], b"2\r\n{}\r\n0\r\n\r\n"] {
            let response = served.request(&format!("{line} {chunked}"), nothing).await;
            assert_eq!(response.status, 200, "{line}: {response:?}");
        }
    }
    let bobs = b"5\r\n{\"by\"\r\n8\r\n: \"bob\"}\r\n0\r\n\r\n";
    let line = "PUT /v1/groups/town/channels/hall/archive";
    let refused = served.request(&format!("{line} {chunked}"), bobs).await;
    assert_eq!(refused.status, 400);
    assert!(refused.text().contains("takes no body"), "{refused:?}");
    served.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_must_be_utf_8_and_an_error_names_any_other_encoding() {
    let served = Served::start().await;
    let hello = br#"{"text": "hello"}"#;
    let marked = [b"\xEF\xBB\xBF", &hello[..]].concat();
    for (headers, body) in [
        ("", &marked[..]),
        ("Content-Type: application/json; charset=utf-8", &marked),
        ("Content-Type: application/x-www-form-urlencoded", hello),
        ("Content-Type: nonsense\nContent-Type: text/plain", hello),
        ("Content-Encoding: identity", hello),
        // RFC 8259, 11: JSON defines no `charset` parameter, so it is ignored.
        ("Content-Type: application/json; charset=iso-8859-1", hello),
    ] {
        let taken = served.post(headers, body).await;
        assert_eq!(taken.status, 200, "{headers}: {taken:?}");
    }
    let wide: Vec<u8> = hello.iter().flat_map(|byte| [*byte, 0]).collect();
    for (headers, body, status, named) in [
        ("Content-Encoding: gzip", &b"\x1F\x8B\x08\0\0\0"[..], 415, "gzip"),
        (
            "Content-Encoding: identity\nContent-Encoding: br",
            hello,
            415,
            "br",
        ),
        ("", b"\x1F\x8B\x08\0\0\0", 415, "gzip"),
        (
            "Content-Type: application/json; charset=utf-16",
            &wide,
            400,
            "UTF-16",
        ),
        (
            "",
            b"{\"text\": \"gr\xFC\xDFe\"}",
            400,
            "not valid UTF-8 at byte 12;",
        ),
        ("", b"text=hello", 400, "not a JSON object"),
        ("", b"", 400, "the body is missing"),
    ] {
        let refused = served.post(headers, body).await;
        assert_eq!(refused.status, status, "{headers}: {refused:?}");
        assert!(refused.text().contains(named), "{refused:?}");
        let accepted = refused.header("accept-encoding");
        assert_eq!(accepted, (status == 415).then_some("identity"));
    }
    served.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_headers_are_accepted_only_if_identical() {
    let served = Served::start().await;
    let (hello, key) = (
        br#"{"text": "hello"}"#,
        format!("Authorization: Bearer {}", served.key()),
    );
    let first = served.post("Idempotency-Key: a\nIdempotency-Key: a", hello).await;
    let again = served.post(&format!("Idempotency-Key: a\n{key}"), hello).await;
    assert_eq!(
        (first.status, &first.json()["repeat"]),
        (200, &json!(false)),
        "{first:?}"
    );
    assert_eq!(
        (again.status, &again.json()["repeat"]),
        (200, &json!(true)),
        "{again:?}"
    );
    for (headers, named) in [
        ("Idempotency-Key: a\nIdempotency-Key: b", "idempotency-key"),
        ("Authorization: Basic dXNlcjpwYXNz", "authorization"),
    ] {
        let refused = served.post(headers, hello).await;
        assert_eq!(refused.status, 400, "{refused:?}");
        assert!(refused.text().contains(named), "{refused:?}");
    }
    served.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_valid_forms_of_a_request_target_are_accepted() {
    let served = Served::start().await;
    let creator = json!({"creator": "ann"});
    served.world.put("/v1/groups/gr%C3%B6%C3%9Fe%2F1", creator).await;
    let rest = "HTTP/1.1\nHost: x\nKEY";
    for (target, status, named) in [
        ("/v1/groups/gr%c3%b6%c3%9fe%2f1", 200, ""),
        ("/v1/groups/gr\u{f6}\u{df}e%2F1", 200, ""),
        ("https://throng.example:7401/v1/groups/town", 200, ""),
        ("/v1/groups?%6Cimit=1", 200, ""),
        ("/v1/groups?", 200, ""),
        ("/v1/groups?limit=1&limit=2", 400, "`limit` appears twice"),
        ("/v1/groups?colour=red", 400, "no parameter `colour`"),
        ("/v1/groups/town%ff", 400, "the path"),
        ("/v1/groups/", 404, "slash"),
        ("/v1/groups/town/", 404, "slash"),
        ("/v1/groups//channels", 400, "at least 1 byte"),
        ("/v2/groups", 404, "/openapi.json"),
    ] {
        let response = served.request(&format!("GET {target} {rest}"), b"").await;
        assert_eq!(response.status, status, "{target}: {response:?}");
        assert!(response.text().contains(named), "{target}: {response:?}");
    }
    let head = served.request(&format!("HEAD /v1/groups/town {rest}"), b"").await;
    assert_eq!(
        (head.status, head.header("content-type")),
        (200, Some("application/json"))
    );
    assert!(head.header("content-length").is_some_and(|length| length != "0"));
    let method = served.request(&format!("OPTIONS /v1/groups {rest}"), b"").await;
    assert_eq!((method.status, method.header("allow")), (405, Some("GET,HEAD")));
    served.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversized_or_unauthorized_upload_still_receives_its_error() {
    let served = Served::start().await;
    let body = vec![b' '; 4 * 1024 * 1024];
    let length = body.len();
    let path = "/v1/groups/town/channels/hall/messages";
    for (key, status) in [("KEY", 413), ("Authorization: Bearer x", 401)] {
        let head = format!("POST {path} HTTP/1.1\nHost: x\n{key}\nContent-Length: {length}");
        let refused = served.request(&head, &body).await;
        assert_eq!(refused.status, status, "{refused:?}");
    }
    served.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keep_alive_and_expect_continue_are_supported() {
    let served = Served::start().await;
    let (body, length) = (br#"{"text": "hello"}"#, 17);
    let post = format!(
        "POST /v1/groups/town/channels/hall/messages HTTP/1.1\nHost: x\nKEY\nContent-Length: {length}"
    );
    let get = |rest: &str| served.lines(&format!("GET /v1/groups/town HTTP/{rest}"));
    let mut link = served.trust.connect(served.at).await.unwrap();

    // `Expect: 100-continue` gets the interim response, and then the final one.
    let head = served.lines(&format!("{post}\nExpect: 100-continue"));
    assert_eq!(exchange(&mut link, &head, b"", false).await.status, 100);
    assert_eq!(exchange(&mut link, "", body, false).await.status, 200);
    // The connection stays usable after an error response.
    assert_eq!(
        exchange(&mut link, &served.lines(&post), b"[\"text: hello\"]  ", false)
            .await
            .status,
        400
    );
    assert_eq!(
        exchange(&mut link, &get("1.1\nHost: x\nKEY"), b"", false)
            .await
            .status,
        200
    );
    // HTTP/1.0 keeps the connection only with `Connection: keep-alive`.
    for _ in 0..2 {
        let kept = exchange(&mut link, &get("1.0\nKEY\nConnection: keep-alive"), b"", false).await;
        assert_eq!(kept.status, 200);
        assert!(
            kept.header("connection")
                .is_some_and(|value| value.eq_ignore_ascii_case("keep-alive"))
        );
    }
    assert_eq!(
        exchange(&mut link, &get("1.0\nKEY"), b"", false).await.status,
        200
    );
    let ended = timeout(TIMEOUT, link.read(&mut [0])).await.unwrap();
    assert_eq!(ended.unwrap(), 0);
    served.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_make_room_for_new_ones() {
    let served = Served::start().await;
    let (get, mut pool) = (
        served.lines("GET /v1/groups/town HTTP/1.1\nHost: x\nKEY"),
        Vec::new(),
    );
    // Responses close the connections near the limit. The last ones make no request, and need the slots of idle ones.
    for number in 0..2 * CONNECTIONS + 8 {
        let mut link = timeout(TIMEOUT, served.trust.connect(served.at))
            .await
            .unwrap()
            .unwrap();
        if number < 2 * CONNECTIONS {
            assert_eq!(exchange(&mut link, &get, b"", false).await.status, 200);
        }
        pool.push(link);
    }
    served.end().await;
}
