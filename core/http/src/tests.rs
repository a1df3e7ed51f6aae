//! The client against the tests' own listeners on loopback.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, Response, Version};
use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, SupportedProtocolVersion};
use tempfile::NamedTempFile;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;

const LIMITS: Limits = Limits {
    timeout: Duration::from_secs(60),
    response_bytes: 1_000,
};

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

struct Server {
    address: SocketAddr,
    connections: Arc<AtomicUsize>,
}

impl Server {
    async fn start<F: Future<Output: Send> + Send + 'static>(
        serve: impl Fn(TcpStream) -> F + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, connections) = (listener.local_addr().unwrap(), Arc::new(AtomicUsize::new(0)));
        let counter = Arc::clone(&connections);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                counter.fetch_add(1, Ordering::SeqCst);
                tokio::spawn(serve(stream));
            }
        });
        Self { address, connections }
    }

    /// A server with one TLS version and one application protocol, and its certificate.
    async fn tls(version: &'static SupportedProtocolVersion, alpn: &'static str) -> (Self, NamedTempFile) {
        let names = ["127.0.0.1".to_owned(), "push.localhost".to_owned()];
        let identity = rcgen::generate_simple_self_signed(names).unwrap();
        let ca_file = NamedTempFile::new().unwrap();
        std::fs::write(&ca_file, identity.cert.pem()).unwrap();
        let key = identity.signing_key.serialize_der().try_into().unwrap();
        #[expect(
            deprecated,
            reason = "ring is the one provider, although it has no post-quantum key exchange"
        )]
        let mut config = ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_protocol_versions(&[version])
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![identity.cert.der().clone()], key)
            .unwrap();
        config.alpn_protocols = vec![alpn.into()];
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let server = Self::start(move |stream| {
            let handshake = acceptor.accept(stream);
            async move {
                let stream = handshake.await.ok()?;
                match alpn {
                    "h2" => serve_http2(stream).await,
                    _ => serve_http1(stream, OK).await,
                }
            }
        });
        (server.await, ca_file)
    }

    fn url(&self, scheme: &str) -> String {
        format!("{scheme}://{}/secret", self.address)
    }

    fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> Option<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.ok()?.into());
    }
    Some(head)
}

async fn serve_http1(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    response: impl AsRef<str>,
) -> Option<()> {
    loop {
        read_head(&mut stream).await?;
        stream.write_all(response.as_ref().as_bytes()).await.ok()?;
    }
}

async fn serve_http2(stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<()> {
    let mut connection = h2::server::handshake(stream).await.ok()?;
    loop {
        let (_, mut respond) = connection.accept().await?.ok()?;
        let mut body = respond.send_response(Response::new(()), false).ok()?;
        body.send_data("ok".into(), true).ok()?;
    }
}

fn plain_client() -> Client {
    let config = Config::new(Some(&"http://127.0.0.1".parse().unwrap()), None, Proxy::Never);
    Client::new(&config.unwrap(), Versions::Negotiated, NetworkScope::Any).unwrap()
}

fn tls_client(ca_file: &NamedTempFile, proxy: Proxy, versions: Versions, reach: NetworkScope) -> Client {
    Client::new(
        &Config::new(None, Some(ca_file.path()), proxy).unwrap(),
        versions,
        reach,
    )
    .unwrap()
}

fn request(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

#[tokio::test]
async fn each_version_of_tls_and_http_works_on_one_connection() {
    for tls in [&TLS12, &TLS13] {
        for (alpn, version) in [("h2", Version::HTTP_2), ("http/1.1", Version::HTTP_11)] {
            let (server, ca_file) = Server::tls(tls, alpn).await;
            let client = tls_client(&ca_file, Proxy::Never, Versions::Negotiated, NetworkScope::Any);
            for _ in 0..5 {
                let response = client.send(request(&server.url("https")), LIMITS).await.unwrap();
                assert_eq!((response.version(), &response.body()[..]), (version, &b"ok"[..]));
            }
            assert_eq!(server.connections(), 1, "{tls:?} {alpn}");
        }
    }
}

#[tokio::test]
async fn a_failed_handshake_reports_its_cause_without_the_url() {
    let (server, ca_file) = Server::tls(&TLS13, "http/1.1").await;
    let (_, other_ca) = Server::tls(&TLS13, "http/1.1").await;
    for (ca_file, versions, cause) in [
        (&other_ca, Versions::Negotiated, "certificate"),
        (&ca_file, Versions::Http2, "required version of HTTP"),
    ] {
        let client = tls_client(ca_file, Proxy::Never, versions, NetworkScope::Any);
        let error = client
            .send(request(&server.url("https")), LIMITS)
            .await
            .unwrap_err();
        let is_expected =
            matches!(&error, Error::Connect(text) if text.contains(cause) && !text.contains("secret"));
        assert!(is_expected, "{error}");
        assert!(
            error.to_string().starts_with("cannot connect: https://"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_redirect_is_returned_and_not_followed() {
    let target = Server::start(|stream| serve_http1(stream, OK)).await;
    let location = target.url("http");
    let redirect = format!("HTTP/1.1 307 Moved\r\nlocation: {location}\r\ncontent-length: 0\r\n\r\n");
    let server = Server::start(move |stream| serve_http1(stream, redirect.clone())).await;
    let response = plain_client().send(request(&server.url("http")), LIMITS).await;
    assert_eq!(
        (response.unwrap().status().as_u16(), target.connections()),
        (307, 0)
    );
}

#[tokio::test]
async fn a_missing_or_unfinished_response_times_out() {
    let timeout = Duration::from_millis(50);
    for response in ["", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nok"] {
        let server = Server::start(move |stream| serve_http1(stream, response)).await;
        let limits = Limits { timeout, ..LIMITS };
        let result = plain_client().send(request(&server.url("http")), limits).await;
        assert_eq!(result.unwrap_err(), Error::Timeout(timeout));
    }
}

#[tokio::test]
async fn an_endless_response_ends_at_the_limit() {
    let server = Server::start(|mut stream| async move {
        read_head(&mut stream).await?;
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.ok()?;
        tokio::io::copy(&mut tokio::io::repeat(b'x'), &mut stream)
            .await
            .ok()
    });
    let url = server.await.url("http");
    let result = plain_client().send(request(&url), LIMITS).await;
    assert_eq!(result.unwrap_err(), Error::TooLarge(1_000));
}

#[tokio::test]
async fn a_loopback_server_is_reached_only_if_its_origin_is_listed() {
    let (server, ca_file) = Server::tls(&TLS13, "h2").await;
    let port = server.address.port();
    let public = tls_client(&ca_file, Proxy::Never, Versions::Negotiated, NetworkScope::Public);
    for origin in [
        "http://127.0.0.1",
        "https://127.0.0.1",
        "https://localhost",
        "https://push.localhost",
    ] {
        let result = public.send(request(&format!("{origin}:{port}/")), LIMITS).await;
        assert!(matches!(result, Err(Error::Refused(_))), "{origin}: {result:?}");
    }
    let origin = format!("https://push.localhost:{port}");
    let patterns = [origin.parse().unwrap()];
    assert_eq!(
        Allowlist::new(&patterns, &[]).check(&origin).unwrap().1,
        NetworkScope::Public
    );
    let (_, reach) = Allowlist::new(&[], &patterns).check(&origin).unwrap();
    let listed = tls_client(&ca_file, Proxy::Never, Versions::Negotiated, reach);
    listed.send(request(&origin), LIMITS).await.unwrap();
    assert_eq!(server.connections(), 1);
}

#[tokio::test]
async fn a_proxy_gets_its_credentials_and_tunnels_http2() {
    let (server, ca_file) = Server::tls(&TLS13, "h2").await;
    let target = server.address;
    let proxy = Server::start(move |mut stream| async move {
        let head = read_head(&mut stream).await?;
        // "ann:p@ss" in base64.
        (head.starts_with("CONNECT push.localhost:") && head.contains("Basic YW5uOnBAc3M=")).then_some(())?;
        let mut upstream = TcpStream::connect(target).await.ok()?;
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.ok()?;
        tokio::io::copy_bidirectional(&mut stream, &mut upstream)
            .await
            .ok()
    });
    let proxy = proxy.await;
    let setting = Proxy::parse(&format!(
        "http://ann:p%40ss@proxy.localhost:{}",
        proxy.address.port()
    ))
    .unwrap();
    assert!(!format!("{setting:?}").contains("ann"));
    let url = format!("https://push.localhost:{}/", target.port());

    let public = tls_client(&ca_file, setting.clone(), Versions::Http2, NetworkScope::Public);
    let result = public.send(request(&url), LIMITS).await;
    assert!(matches!(result, Err(Error::Refused(_))), "{result:?}");

    let client = tls_client(&ca_file, setting, Versions::Http2, NetworkScope::Any);
    let response = client.send(request(&url), LIMITS).await.unwrap();
    assert_eq!((response.version(), proxy.connections()), (Version::HTTP_2, 1));
}

#[test]
fn a_malformed_proxy_is_refused_and_not_quoted() {
    for text in [
        "proxy:3128",
        "socks5://a:secret@proxy",
        "http://a:1/secret@proxy",
        "http://a:secret@proxy:0",
    ] {
        assert!(!Proxy::parse(text).unwrap_err().contains("secret"), "{text}");
    }
}

#[test]
fn retry_after_is_a_delay_or_a_date() {
    let now = httpdate::parse_http_date("Sun, 06 Nov 1994 08:49:37 GMT").unwrap();
    for (value, seconds) in [
        ("7", Some(7)),
        ("Sun, 06 Nov 1994 08:50:37 GMT", Some(60)),
        ("Sun, 06 Nov 1994 08:00:00 GMT", None),
        ("-1", None),
        ("soon", None),
    ] {
        let headers = HeaderMap::from_iter([(http::header::RETRY_AFTER, value.parse().unwrap())]);
        assert_eq!(
            retry_after(&headers, now),
            seconds.map(Duration::from_secs),
            "{value}"
        );
    }
}
