//! Nodes that are addressed by host name, and edges that listen on the wildcard address.

use std::net::SocketAddr;
use std::path::Path;

use rustix::process::Signal;
use throng_client::State;
use throng_cluster::nodes::free_ports;
use throng_cluster::process::Running;

use throng_cluster::status;
use tokio::time::timeout;

use crate::support::{Cluster, group};
use crate::{START, throng};

/// Starts a node, and waits until it listens.
fn start(dir: &Path, kind: &str, id: &str) -> Running {
    let file = dir.join(format!("{kind}.toml")).display().to_string();
    let mut node = throng()
        .start([kind, "--config", &file, "--id", id])
        .expect("it starts");
    node.wait_for_line("ready", START).expect("it listens");
    node
}

/// Writes the configurations of a core node and two edges, all addressed as `localhost`.
fn configure(dir: &Path, ports: &[SocketAddr]) {
    let port = |place: usize| ports[place].port();
    let path = |name: &str| dir.join(name).display().to_string();
    let common = format!(
        "id = 1\ncluster = \"town\"\n[tls]\ndevelopment_ca = \"{}\"\n",
        path("tls")
    );
    let node = format!(
        "[[nodes]]\nid = 1\naddr = \"localhost:{}\"\nobserve = \"localhost:{}\"\nserver_api = \"localhost:{}\"\n",
        port(0),
        port(1),
        port(2)
    );
    let core = format!("data = \"{}\"\n{common}{node}", path("data"));
    let edge = |id: usize| {
        let port = port(2 + id);
        format!("[[edges]]\nid = {id}\nlisten = \"0.0.0.0:{port}\"\nadvertise = \"localhost:{port}\"\n")
    };
    let gateway = format!("{common}{}{}{node}", edge(1), edge(2));
    std::fs::write(dir.join("core.toml"), core).expect("written");
    std::fs::write(dir.join("gateway.toml"), gateway).expect("written");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_a_draining_edge_move_to_the_advertised_address_of_another() {
    let temp = tempfile::tempdir().expect("a directory");
    let (dir, ports) = (temp.path(), free_ports(5).expect("ports"));
    configure(dir, &ports);
    let _core = start(dir, "core", "1");
    let mut edge = start(dir, "gateway", "1");
    let _next = start(dir, "gateway", "2");
    let at = |place: usize| format!("localhost:{}", ports[place].port());
    let (cluster, tls) = (
        Cluster::at(dir.join("cluster")),
        dir.join("tls").display().to_string(),
    );
    // Only the first edge is listed. The client learns of the other when this one drains.
    let (core, observe, api, first) = (at(0), at(1), at(2), at(3));
    let nodes = format!("--core 1={core} --edge {first} --server-api {api} --observe core-1={observe}");
    let adopted = cluster.ctl_with(&format!("adopt --name town {nodes}"), &["--tls", &tls]);
    adopted.ok();
    status::await_whole(&throng(), &cluster.dir, START).expect("every shard has a leader");

    let ann = cluster.connect("ann", 0).await;
    ann.create_group(&group("town")).await.expect("made");
    let groups = cluster.ctl("api GET /v1/groups").ok();
    assert!(groups.contains("town"), "{groups}");
    let mut state = ann.state();
    edge.signal(Signal::TERM).expect("signalled");
    assert!(edge.wait(START).expect("it ends").success());
    let next = at(4);
    let moved = |state: &State| matches!(state, State::Open { address, .. } if **address == *next);
    let moved = timeout(START, state.wait_for(moved)).await;
    moved.expect("in time").expect("the client lives");
    ann.create_group(&group("village"))
        .await
        .expect("served by the next edge");
}
