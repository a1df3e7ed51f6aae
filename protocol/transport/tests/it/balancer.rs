//! The WebSocket port behind a TCP load balancer: PROXY headers and health checks.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};
use throng_protocol::rate::Rate;
use throng_transport::dev_ca::DevCa;
use throng_transport::tcp::TcpTls;
use throng_transport::web_socket::{IpNetwork, ScreenOutcome, WebSocketListener, WebSocketPort};
use throng_transport::{HandshakeError, Limits, NetworkLimits};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufWriter};
use tokio::net::TcpStream;
use tokio::task::yield_now;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::support::{PATIENCE, Pair};

const UPGRADE: &str = "GET / HTTP/1.1\r\nHost: edge\r\nConnection: Upgrade\r\nUpgrade: WebSocket\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: throng.1\r\n\r\n";
const GET: &str = "GET /healthz HTTP/1.1\r\nHost: edge\r\n\r\n";
const CLIENT: &str = "203.0.113.7:51000";

fn v1(client: &str) -> Vec<u8> {
    format!("PROXY TCP4 {client} 192.0.2.1 51000 443\r\n").into_bytes()
}

fn v2(command: u8, family: u8, payload: &[u8]) -> Vec<u8> {
    let length = u16::try_from(payload.len()).unwrap().to_be_bytes();
    [&b"\r\n\r\n\0\r\nQUIT\n"[..], &[command, family], &length, payload].concat()
}

/// A PROXY protocol version 2 header for [`CLIENT`], with a padding TLV.
fn v2_client(padding: u16) -> Vec<u8> {
    let addresses = [203, 0, 113, 7, 192, 0, 2, 1, 0xc7, 0x38, 1, 187];
    let tlv = [&[4][..], &padding.to_be_bytes(), &vec![0; padding.into()]].concat();
    v2(0x21, 0x11, &[&addresses[..], &tlv].concat())
}

/// The edge's outcome for a connection.
#[derive(Debug, PartialEq)]
enum Outcome {
    Session(SocketAddr),
    Closed,
    Failed(String),
}

/// A TLS port. Only a port that is not bound to a loopback address uses TLS; the tests reach it by loopback.
struct Edge {
    pair: Pair,
    port: WebSocketPort,
    listener: WebSocketListener,
    is_ready: bool,
}

impl Edge {
    fn new(balancers: &[&str]) -> Self {
        let pair = Pair::new();
        let ca = DevCa::open(pair.folder.path()).unwrap();
        let files = ca.server("edge", &[]).unwrap();
        let tls = TcpTls::load(&files.cert, &files.key).unwrap();
        let port = WebSocketPort::bind(([0, 0, 0, 0], 0).into(), tls).unwrap();
        port.trust_proxies(balancers.iter().map(|text| text.parse().unwrap()).collect());
        Self {
            listener: port.listen().unwrap(),
            pair,
            port,
            is_ready: true,
        }
    }

    /// Limits each network to one handshake in progress at a time, and to `burst` handshakes in total.
    fn limit(&self, burst: u32) {
        self.pair.server.set_limits(Limits {
            network: NetworkLimits {
                retry_above: 1,
                handshakes_max: 1,
                rate: Rate { per_second: 0, burst },
            },
            ..Limits::default()
        });
    }

    async fn connect(&self) -> TcpStream {
        let port = self.port.local_addr().unwrap().port();
        let stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        stream.set_nodelay(true).unwrap();
        stream
    }

    async fn serve(&self, within: Duration) -> Outcome {
        let (handshake, server) = (self.listener.accept().await.unwrap(), &self.pair.server);
        match handshake.screen(server, within, || self.is_ready).await {
            ScreenOutcome::Upgrade(upgrade) => {
                let link = upgrade.finish(server.origins()).await.unwrap();
                Outcome::Session(link.remote_address())
            }
            ScreenOutcome::Closed => Outcome::Closed,
            ScreenOutcome::Failed { error, .. } => Outcome::Failed(error.to_string()),
        }
    }

    /// Sends a request over TLS; the status is empty if the connection is closed first.
    async fn request_tls(&self, stream: impl AsyncRead + AsyncWrite + Unpin, request: &str) -> String {
        let mut roots = RootCertStore::empty();
        let ca = CertificateDer::from_pem_file(self.pair.folder.path().join("ca.pem"));
        roots.add(ca.unwrap()).unwrap();
        let provider = Arc::new(throng_transport::tls::ring_provider());
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = builder.unwrap().with_root_certificates(roots);
        let connector = TlsConnector::from(Arc::new(config.with_no_client_auth()));
        let name = ServerName::try_from("localhost").unwrap();
        match connector.connect(name, stream).await {
            Ok(stream) => status(stream, request).await,
            Err(_) => String::new(),
        }
    }

    /// Sends the PROXY header in the same TCP segment as the first TLS or HTTP bytes. Returns the response status and the edge's outcome.
    async fn exchange(&self, header: &[u8], is_tls: bool, request: &str) -> (String, Outcome) {
        let client = async {
            let mut stream = BufWriter::new(self.connect().await);
            stream.write_all(header).await.unwrap();
            match is_tls {
                true => self.request_tls(stream, request).await,
                false => status(stream, request).await,
            }
        };
        let both = async { tokio::join!(client, self.serve(PATIENCE)) };
        timeout(PATIENCE, both).await.unwrap()
    }
}

async fn status(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &str) -> String {
    let mut start = [0; 12];
    let exchanged = async {
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        stream.read_exact(&mut start).await
    };
    match exchanged.await {
        Ok(_) => String::from_utf8_lossy(&start[9..]).into_owned(),
        Err(_) => String::new(),
    }
}

fn session(client: &str) -> (String, Outcome) {
    ("101".to_owned(), Outcome::Session(client.parse().unwrap()))
}

fn answered(status: &str) -> (String, Outcome) {
    (status.to_owned(), Outcome::Closed)
}

#[tokio::test]
async fn the_client_address_comes_from_the_header_of_a_listed_balancer() {
    let edge = Edge::new(&["192.0.2.9", "127.0.0.0/8"]);
    let ipv6 = "2001:db8::7".parse::<std::net::Ipv6Addr>().unwrap().octets();
    let v2_ipv6 = v2(0x21, 0x21, &[&ipv6[..], &ipv6, &[0, 9, 1, 187]].concat());
    for (header, client) in [
        (v1("203.0.113.7"), CLIENT),
        (
            b"PROXY TCP6 2001:db8::7 ::1 9 443\r\n".to_vec(),
            "[2001:db8::7]:9",
        ),
        (
            b"PROXY TCP6 ::ffff:203.0.113.7 ::1 51000 443\r\n".to_vec(),
            CLIENT,
        ),
        (v2_client(0), CLIENT),
        (v2_client(3_000), CLIENT),
        (v2_ipv6, "[2001:db8::7]:9"),
    ] {
        assert_eq!(edge.exchange(&header, true, UPGRADE).await, session(client));
        let byte_by_byte = async {
            let mut stream = edge.connect().await;
            for byte in &header {
                stream.write_all(&[*byte]).await.unwrap();
                yield_now().await;
            }
            edge.request_tls(stream, UPGRADE).await
        };
        assert_eq!(tokio::join!(byte_by_byte, edge.serve(PATIENCE)), session(client));
    }
}

#[tokio::test]
async fn without_a_client_address_the_balancer_is_the_client() {
    let edge = Edge::new(&["127.0.0.1"]);
    let local_with_address = v2(0x20, 0x11, &[203, 0, 113, 7, 192, 0, 2, 1, 0, 1, 0, 2]);
    for header in [
        Vec::new(),
        b"PROXY UNKNOWN\r\n".to_vec(),
        b"PROXY UNKNOWN 203.0.113.7 192.0.2.1 1 2 and more\r\n".to_vec(),
        v2(0x20, 0, &[]),
        v2(0x20, 0x11, &[]),
        v2(0x21, 0, &[]),
        local_with_address,
    ] {
        let (status, outcome) = edge.exchange(&header, true, UPGRADE).await;
        let is_own = matches!(outcome, Outcome::Session(from) if from.ip().is_loopback());
        assert!(status == "101" && is_own, "{header:?}: {status} {outcome:?}");
    }
}

#[tokio::test]
async fn a_header_from_an_unlisted_address_is_refused() {
    for listed in [&[][..], &["127.0.0.2", "10.0.0.0/8", "::/0"]] {
        let edge = Edge::new(listed);
        for header in [v1("203.0.113.7"), v2_client(0)] {
            let (status, outcome) = edge.exchange(&header, false, GET).await;
            let names_setting =
                matches!(&outcome, Outcome::Failed(why) if why.contains("proxy_protocol_from"));
            assert!(status == "400" && names_setting, "{status} {outcome:?}");
            assert_eq!(edge.exchange(&header, true, UPGRADE).await.0, "");
        }
    }
    // The client sends a PROXY header of its own, which the balancer forwards after the real one.
    let both = [v1("203.0.113.7"), v1("198.51.100.1")].concat();
    assert_eq!(
        Edge::new(&["127.0.0.1"]).exchange(&both, false, GET).await.0,
        "405"
    );
}

#[tokio::test]
async fn malformed_oversized_and_slow_headers_fail() {
    let edge = Edge::new(&["127.0.0.1"]);
    for header in [
        v1("not-an-address"),
        b"PROXY TCP4 203.0.113.7 192.0.2.1 1 2\n".to_vec(),
        b"PROXY TCP4 \xff\r\xc3\xa9\n".to_vec(),
        v1(&"1".repeat(200)),
        v2(0x31, 0x11, &[0; 12]),
        v2(0x21, 0x11, &[0; 4]),
        v2_client(5_000),
        b"\r\n\r\nnot the signature".to_vec(),
    ] {
        let (status, outcome) = edge.exchange(&header, false, GET).await;
        let is_named = matches!(&outcome, Outcome::Failed(why) if why.contains("invalid PROXY header"));
        assert!(status.is_empty() && is_named, "{header:?}: {outcome:?}");
    }
    let within = Duration::from_millis(20);
    for start in [
        &b""[..],
        b"PRO",
        b"PROXY TCP4 203.",
        &v2_client(0)[..20],
        b"GET / HT",
    ] {
        let mut stream = edge.connect().await;
        stream.write_all(start).await.unwrap();
        let late = Outcome::Failed(HandshakeError::Timeout(within).to_string());
        assert_eq!(edge.serve(within).await, late);
    }
    let endless = format!("GET / HTTP/1.1\r\ncookie: {}", "x".repeat(70_000));
    let (_, outcome) = edge.exchange(&[], false, &endless).await;
    assert!(
        matches!(&outcome, Outcome::Failed(why) if why.contains("too long")),
        "{outcome:?}"
    );
    assert_eq!(edge.pair.server.handshakes().open, 0);
}

#[tokio::test]
async fn limits_apply_to_the_network_in_the_header() {
    let edge = Edge::new(&["127.0.0.1"]);
    edge.limit(2);
    for expected in ["101", "101", "503"] {
        assert_eq!(edge.exchange(&v1("203.0.113.7"), true, UPGRADE).await.0, expected);
    }
    assert_eq!(edge.exchange(&v1("198.51.100.1"), true, UPGRADE).await.0, "101");

    // A client that stays silent occupies the only slot of its own network.
    let mut silent = edge.connect().await;
    silent.write_all(&v1("192.0.2.7")).await.unwrap();
    let others = async {
        while edge.pair.server.handshakes().open == 0 {
            yield_now().await;
        }
        assert_eq!(edge.exchange(&v1("192.0.2.8"), true, UPGRADE).await, answered(""));
        assert_eq!(edge.exchange(&v1("198.51.100.1"), true, UPGRADE).await.0, "101");
        drop(silent);
    };
    let both = timeout(PATIENCE, async { tokio::join!(edge.serve(PATIENCE), others) });
    assert_eq!(both.await.unwrap().0, Outcome::Closed);
}

#[tokio::test]
async fn limits_apply_to_connections_of_a_balancer_without_a_header() {
    let edge = Edge::new(&["127.0.0.1"]);
    // Loopback has no limits per network, so the limit of the whole port is used.
    edge.pair.server.set_limits(Limits {
        handshakes_max: 1,
        ..Limits::default()
    });
    let mut slow = edge.connect().await;
    slow.write_all(b"GET / HT").await.unwrap();
    let others = async {
        while edge.pair.server.handshakes().open == 0 {
            yield_now().await;
        }
        assert_eq!(edge.exchange(&[], true, UPGRADE).await, answered(""));
        assert_eq!(edge.exchange(&v2(0x20, 0, &[]), true, GET).await, answered("200"));
        drop(slow);
    };
    let both = timeout(PATIENCE, async { tokio::join!(edge.serve(PATIENCE), others) });
    assert_eq!(both.await.unwrap().0, Outcome::Closed);
    assert_eq!(edge.exchange(&[], false, GET).await, answered("200"));
}

#[tokio::test]
async fn health_checks_report_whether_sessions_are_accepted_and_use_up_no_handshakes() {
    let mut edge = Edge::new(&["127.0.0.1"]);
    edge.limit(1);
    let check = async |edge: &Edge, expected: &str| {
        for header in [Vec::new(), v1("203.0.113.7"), v2(0x20, 0, &[])] {
            for request in [
                GET,
                "HEAD / HTTP/1.0\r\n\r\n",
                "OPTIONS * HTTP/1.0\r\n\r\n",
                "GET / HTTP/1.0\n\n",
            ] {
                for is_tls in [false, true] {
                    assert_eq!(edge.exchange(&header, is_tls, request).await, answered(expected));
                }
            }
            // A TCP-level health check connects and disconnects without sending a request.
            edge.connect().await.write_all(&header).await.unwrap();
            assert_eq!(edge.serve(PATIENCE).await, Outcome::Closed);
        }
    };
    check(&edge, "200").await;
    assert_eq!(edge.pair.server.handshakes().begun, 0);
    assert_eq!(
        edge.exchange(&v1("203.0.113.7"), true, UPGRADE).await,
        session(CLIENT)
    );
    edge.is_ready = false;
    check(&edge, "503").await;
    edge.is_ready = true;
    edge.pair.server.refuse_new();
    check(&edge, "503").await;
    assert_eq!(edge.exchange(&[], true, UPGRADE).await, answered("503"));
}

#[tokio::test]
async fn a_tls_port_answers_nothing_but_health_checks_in_plain_text() {
    let edge = Edge::new(&[]);
    assert_eq!(edge.exchange(&[], false, UPGRADE).await.0, "400");
    for method in ["POST", "DELETE"] {
        let request = format!("{method} / HTTP/1.1\r\n\r\n");
        assert_eq!(edge.exchange(&[], false, &request).await.0, "405");
    }
}

#[test]
fn a_network_contains_the_addresses_with_its_prefix() {
    for (network, inside, outside) in [
        ("10.0.0.7", "10.0.0.7", "10.0.0.6"),
        ("10.0.0.7/23", "::ffff:10.0.1.255", "10.0.2.0"),
        ("::ffff:10.0.0.0/120", "10.0.0.9", "10.0.1.9"),
        ("0.0.0.0/0", "203.0.113.7", "::1"),
        ("fd00::/64", "fd00::1:2", "fd00:0:0:1::"),
    ] {
        let parsed: IpNetwork = network.parse().unwrap();
        assert!(parsed.contains(inside.parse().unwrap()), "{network}");
        assert!(!parsed.contains(outside.parse().unwrap()), "{network}");
    }
    for text in [
        "",
        "*",
        "lb.example",
        "10.0.0.7:80",
        "10.0.0.0/33",
        "10.0.0.0/",
        "::/129",
    ] {
        assert!(text.parse::<IpNetwork>().is_err(), "{text}");
    }
}
