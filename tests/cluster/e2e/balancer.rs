//! An edge process behind a TCP load balancer: its setting, SIGHUP and health checks (docs/operate/install.md).

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use rustix::process::Signal;
use throng_cluster::nodes::{Nodes, free_ports};

use crate::{START, throng};

const HEADER: &str = "PROXY TCP4 203.0.113.7 192.0.2.1 51000 443\r\n";
const CHECK: &str = "GET / HTTP/1.0\r\n\r\n";
const UPGRADE: &str = "GET / HTTP/1.1\r\nHost: edge\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: throng.1\r\n\r\n";

fn status(edge: SocketAddr, header: &str, request: &str) -> String {
    let mut stream = TcpStream::connect(edge).expect("the edge listens");
    stream.set_read_timeout(Some(START)).expect("set");
    stream
        .write_all(format!("{header}{request}").as_bytes())
        .expect("sent");
    let mut start = [0; 12];
    stream.read_exact(&mut start).expect("a response");
    String::from_utf8_lossy(&start[9..]).into_owned()
}

/// Polls the health check, as a balancer does.
fn await_health(edge: SocketAddr, header: &str, expected: &str) {
    let deadline = Instant::now() + START;
    while status(edge, header, CHECK) != expected {
        assert!(Instant::now() < deadline, "the status never became {expected}");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

#[test]
fn an_edge_trusts_the_listed_balancers_and_reports_its_health_to_them() {
    let dir = tempfile::tempdir().expect("a directory");
    let edge = free_ports(1).expect("a port")[0];
    let configure = |example: String| {
        example
            .replace(
                "# web_socket = \"0.0.0.0:443\"",
                &format!("web_socket = \"{edge}\""),
            )
            .replace(
                "# proxy_protocol_from = [",
                "proxy_protocol_from = [\"127.0.0.1\", ",
            )
            .replace("network_per_second = 100", "network_per_second = 1")
            .replace("network_burst = 1000", "network_burst = 1")
    };
    let mut nodes = Nodes::configured(&throng(), dir.path(), 1, &[], configure).expect("the nodes serve");
    await_health(edge, HEADER, "200");
    assert_eq!(status(edge, "", CHECK), "200");
    assert_eq!(status(edge, HEADER, UPGRADE), "101");
    // The balancer's loopback address has no limit of its own, and the client's network has.
    assert!((0..20).any(|_| status(edge, HEADER, UPGRADE) == "503"));
    assert_eq!(status(edge, &HEADER.replace("203.0", "198.51"), UPGRADE), "101");

    let path = dir.path().join("gateway.toml");
    let text = fs::read_to_string(&path).expect("the configuration");
    fs::write(&path, text.replace("[\"127.0.0.1\", ", "[")).expect("written");
    nodes.edges[0].signal(Signal::HUP).expect("signalled");
    await_health(edge, HEADER, "400");
    assert_eq!(status(edge, HEADER, UPGRADE), "400");

    for core in &mut nodes.cores {
        core.kill().expect("killed");
    }
    await_health(edge, "", "503");
}
