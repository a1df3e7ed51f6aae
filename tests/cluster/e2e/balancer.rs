//! An edge process behind a TCP load balancer: its setting, SIGHUP and health checks (docs/operate/install.md).

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::Instant;

use rustix::process::Signal;
use throng_cluster::cluster_file::ClusterFile;
use throng_cluster::nodes::{Nodes, free_ports};
use throng_cluster::process::{search_variable, serve};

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

#[test]
fn an_edge_raises_its_limit_of_open_files_and_answers_probes_when_clients_reach_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let script = r#"ulimit -Sn 100 && ulimit -Hn 240 && exec "$0" up --supervised --core-nodes 1 --dir "$1""#;
    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(throng().path()).arg(dir.path());
    let mut up = serve(command.env(search_variable("ENGINE"), "none")).expect("it serves");
    let file = ClusterFile::read(dir.path()).expect("its addresses");
    let edge = file.web_sockets[0]
        .trim_start_matches("ws://")
        .trim_end_matches('/');
    let upgrade = |_| {
        let mut stream = TcpStream::connect(edge).ok()?;
        stream.set_read_timeout(Some(START)).ok()?;
        stream.write_all(UPGRADE.as_bytes()).ok()?;
        stream.read_exact(&mut [0; 12]).ok().map(|()| stream)
    };
    let clients: Vec<TcpStream> = (0..240).map_while(upgrade).collect();
    assert!((100..180).contains(&clients.len()), "{} clients", clients.len());
    let observe = file.cores_and_edges().1[0].observe().expect("a port").parse();
    assert_eq!(
        status(observe.expect("an address"), "", "GET /healthz HTTP/1.0\r\n\r\n"),
        "200"
    );
    drop(clients);
    up.close(START).expect("it stops");
}
