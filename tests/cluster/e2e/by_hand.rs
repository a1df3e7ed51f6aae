//! Nodes started one by one from the printed examples (docs/operate/nodes.md).

use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;
use throng_cluster::nodes::Nodes;

use crate::replays::{replay, write_trace};
use crate::support::{Cluster, run};
use crate::{START, throng, up};

/// How long a stop may take on a busy machine.
const STOP: Duration = Duration::from_secs(60);

/// Replays a short trace into a group, and checks that every message is acked and delivered.
pub fn chat(dir: &Path, cluster: &Path, group: &str, chaos: &[&str]) {
    let (trace, cluster) = (write_trace(dir, 500, 4), cluster.display().to_string());
    let args = [&trace, "--cluster", &cluster, "--group", group, "--observers=10"];
    let (code, report) = replay(&[&args, chaos].concat());
    let failures = u8::from(is_late_revocation(&report));
    assert_eq!(
        (code, &report["acked"], &report["lost"]),
        (Some(failures.into()), &500.into(), &0.into()),
        "{report}"
    );
    assert_eq!(
        report["broken"].as_array().map(Vec::len),
        Some(failures.into()),
        "{report}"
    );
    assert_eq!(report["expected"], report["delivered"]);
    if let [_, kind] = chaos {
        let (kind, count) = kind.split_once('=').expect("a kind and a count");
        assert_eq!(report["chaos"][kind]["done"].to_string(), count);
    }
}

/// Whether the sessions of a removed key ended, but later than the promised 2 s. That is a failure only with `THRONG_TIMED=1`.
fn is_late_revocation(report: &serde_json::Value) -> bool {
    // The replay watches a session for 10 s.
    let is_late = |ms| (2_001..10_000).contains(&ms);
    !throng_tools::is_timed()
        && report["revoked_session_ms_max"].as_u64().is_some_and(is_late)
        && report["revoked_tokens_accepted"] == 0
}

/// The log of a channel that [`chat`] has written to.
pub fn exported(cluster: &Path, group: &str) -> String {
    Cluster::at(cluster).export(group, "channel-0")
}

#[test]
fn a_cluster_started_by_hand_keeps_serving_when_its_nodes_change_addresses() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = Nodes::start(&throng(), dir.path(), 2, &[]).expect("the nodes serve");
    chat(
        dir.path(),
        &nodes.cluster(),
        "before",
        &["--chaos", "client-drop=5"],
    );
    // The edges keep running, and learn the new addresses from the third node.
    for id in 1..=2 {
        nodes.move_core(id).expect("it serves at its new address");
    }
    chat(dir.path(), &nodes.cluster(), "meanwhile", &[]);
    nodes.move_core(3).expect("it serves at its new address");
    for id in 1..=2 {
        nodes.restart_edge(id).expect("it serves again");
    }
    chat(dir.path(), &nodes.cluster(), "after", &[]);
}

/// In an earlier release's example configuration, `data` was inside the directory of `up`, so existing configurations have that too.
#[test]
fn nodes_started_by_hand_can_take_over_the_data_directory_of_up() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("throng-data");
    let mut first = up(&data, 1);
    chat(dir.path(), &data, "town", &[]);
    first.signal(Signal::TERM).expect("signalled");
    assert!(first.wait(STOP).expect("it ends").success());

    let older = |example: String| example.replace("throng-data-by-hand", "throng-data");
    let nodes = Nodes::configured(&throng(), dir.path(), 1, &[], older).expect("the nodes serve");
    assert!(
        !exported(&nodes.cluster(), "town").is_empty(),
        "the earlier messages remain"
    );
    chat(dir.path(), &nodes.cluster(), "village", &[]);
}

#[test]
fn the_data_of_another_cluster_is_refused_and_nothing_is_changed() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let configured = |cluster: &str| {
        let text = format!(
            "id = 1\ncluster = \"{cluster}\"\ndata = \"{}\"\n[tls]\ndevelopment_ca = \"{}\"\n[[nodes]]\nid = 1\naddr = \"127.0.0.1:0\"\n",
            path("data"),
            path("tls")
        );
        std::fs::write(path("core.toml"), text).expect("written");
        ["core".to_owned(), "--config".to_owned(), path("core.toml")]
    };
    let mut node = throng().start(configured("one")).expect("it starts");
    node.wait_for_line("ready", START).expect("it serves");
    node.signal(Signal::TERM).expect("signalled");
    assert!(node.wait(STOP).expect("it ends").success());
    let certificate = || std::fs::read(path("tls/core-1.pem")).expect("made");
    let before = certificate();
    let reason = "the data of cluster `one`, but this node belongs to cluster `two`";
    run(configured("two")).prints(2, reason);
    assert_eq!(certificate(), before);
}

#[test]
fn a_node_beside_a_running_cluster_generates_no_ca_and_the_server_api_has_its_own_address() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let ports = throng_cluster::nodes::free_ports(5).expect("ports");
    // An address that generated certificates do not cover by default. Systems other than Linux have only 127.0.0.1.
    let host = if cfg!(target_os = "linux") {
        "127.0.0.2"
    } else {
        "127.0.0.1"
    };
    let api = format!("{host}:{}", ports[2].port());
    let nodes = format!(
        "[[nodes]]\nid = 1\naddr = \"{}\"\nserver_api = \"{api}\"\n[[nodes]]\nid = 2\naddr = \"{}\"\n\
         [[nodes]]\nid = 3\naddr = \"{}\"\n",
        ports[0], ports[1], ports[4]
    );
    let configured = |command: &str, head: String, tls: &str| {
        let text = format!(
            "{head}\ncluster = \"one\"\n[tls]\ndevelopment_ca = \"{}\"\n{nodes}",
            path(tls)
        );
        let file = path(&format!("{command}-{tls}.toml"));
        std::fs::write(&file, text).expect("written");
        [command.to_owned(), "--config".to_owned(), file]
    };
    let core = |id: u8| format!("id = {id}\ndata = \"{}\"", path(&format!("data-{id}")));
    let mut first = throng()
        .start(configured("core", core(1), "tls"))
        .expect("it starts");
    first.wait_for_line("ready", START).expect("it listens");

    let edge = format!("id = 1\nedges = [{{ id = 1, listen = \"{}\" }}]", ports[3]);
    for (command, head) in [("core", core(2)), ("gateway", edge)] {
        let mut node = throng()
            .start(configured(command, head, "other"))
            .expect("it starts");
        assert_eq!(
            node.wait(STOP).expect("it is refused").code(),
            Some(2),
            "{command}"
        );
        assert!(!dir.path().join("other").exists(), "{command}");
    }

    let trust = throng_transport::tcp::TcpTrust::ca_file(Path::new(&path("tls/ca.pem"))).expect("a CA");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let connected = runtime.block_on(async { trust.connect_to_host(&api).await.map(drop) });
    connected.expect("the certificate is valid for the configured address");
}
