//! SIGHUP reloads the configuration and certificates while clients stay connected. Changed certificate files need no signal.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use std::time::Instant;

use rustix::process::Signal;
use serde_json::json;
use throng_client::{Client, State, Trust};
use throng_cluster::process::Running;

use throng_transport::dev_ca::DevCa;
use throng_transport::tls::fingerprint;

use crate::support::{Cluster, group, until};
use crate::{START, pause, up};

/// A node's log file, and the offset up to which it has been read.
struct Log {
    path: PathBuf,
    read: usize,
}

impl Log {
    fn of(dir: &Path, node: &str) -> Self {
        Self {
            path: dir.join(format!("logs/{node}.log")),
            read: 0,
        }
    }

    /// Waits for the next line that contains `text`, and returns it.
    fn await_line(&mut self, text: &str) -> String {
        let deadline = Instant::now() + START;
        loop {
            let log = std::fs::read_to_string(&self.path).expect("a log");
            let mut from = self.read;
            for line in log[self.read..].split_inclusive('\n') {
                from += line.len();
                if line.ends_with('\n') && line.contains(text) {
                    self.read = from;
                    return line.to_owned();
                }
            }
            assert!(
                Instant::now() < deadline,
                "no line `{text}` in\n{}",
                &log[self.read..]
            );
            pause();
        }
    }
}

/// Changes a node's configuration.
fn edit(dir: &Path, node: &str, from: &str, to: &str) {
    let path = dir.join(node).join("config.toml");
    let text = std::fs::read_to_string(&path).expect("a configuration");
    assert!(text.contains(from), "{text}");
    std::fs::write(&path, text.replacen(from, to, 1)).expect("written");
}

/// Connects a client that trusts only this CA.
async fn connect_trusting(dir: &Path, ca: &Path) -> Result<Client, throng_client::ConnectError> {
    let mut config = Cluster::at(dir).client_config("bob", "laptop");
    config.trust = Trust::ca_file(ca).expect("a CA");
    Client::connect(config).await
}

fn hang_up(system: &Running) {
    system.signal(Signal::HUP).expect("signalled");
}

/// Renews the development certificate as an edge does, and waits until `cluster.json` has the new hash before the old one.
fn the_cluster_file_follows_a_renewal(dir: &Path) {
    let certificate = dir.join("tls/public.pem");
    let hash = || -> String {
        let hash = fingerprint(&certificate).expect("a certificate");
        hash.iter().map(|byte| format!("{byte:02x}")).collect()
    };
    let listed = || Cluster::at(dir).file()["certificate_hashes"].take();
    let old = hash();
    assert_eq!(listed(), json!([old]));
    std::fs::remove_file(&certificate).expect("removed");
    let ca = DevCa::open_shared(&dir.join("tls")).expect("a CA");
    ca.server("public", &[]).expect("issued");
    let expected = json!([hash(), old]);
    until(listed, |listed| *listed == expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn sighup_reloads_certificates_and_settings_without_dropping_clients() {
    let temp = tempfile::tempdir().expect("a directory");
    let dir = temp.path().join("system");
    let mut system = up(&dir, 1);
    the_cluster_file_follows_a_renewal(&dir);
    let ann = Cluster::at(&dir).connect("ann", 0).await;
    ann.create_group(&group("town")).await.expect("made");
    let new = DevCa::open(&temp.path().join("new")).expect("a CA");
    let new = new.server("edge", &[]).expect("issued");
    let (data, next) = (temp.path().join("..data"), temp.path().join("..next"));
    std::fs::create_dir(temp.path().join("old")).expect("created");
    symlink("old", &data).expect("linked");
    let (cert, key) = (data.join("edge.pem"), data.join("edge.key"));
    std::fs::copy(&new.key, &key).expect("copied");
    std::fs::write(&cert, "half of a certificate").expect("written");

    let (mut edge, mut core) = (Log::of(&dir, "edge-1"), Log::of(&dir, "core-1"));
    let named = format!(
        "[tls]\nclient_cert = \"{}\"\nclient_key = \"{}\"\n",
        cert.display(),
        key.display()
    );
    edit(&dir, "edge-1", "[tls]\n", &named);
    edit(
        &dir,
        "edge-1",
        "connections_max = 100000",
        "connections_max = 99999\nworkers = 2",
    );
    for node in ["core-1", "core-2", "core-3"] {
        edit(
            &dir,
            node,
            "clients_create_groups = true",
            "clients_create_groups = false",
        );
    }
    hang_up(&system);
    edge.await_line("reloaded settings: connections_max");
    edge.await_line("need a restart of this node: workers");
    let refused = edge.await_line("the certificate for clients: the old one stays in use");
    assert!(refused.contains("edge.pem holds no certificate"), "{refused}");
    core.await_line("reloaded settings: clients_create_groups");
    core.await_line("the certificate of the Server API: unchanged");
    assert!(connect_trusting(&dir, &dir.join("tls/ca.pem")).await.is_ok());

    // A kubelet updates a mounted secret in this way, and sends no signal.
    symlink("new", &next).expect("linked");
    std::fs::rename(&next, &data).expect("swapped");
    edge.await_line("the certificate for clients: replaced");
    hang_up(&system);
    core.await_line("no setting has changed");
    assert!(connect_trusting(&dir, &new.ca).await.is_ok());
    assert!(connect_trusting(&dir, &dir.join("tls/ca.pem")).await.is_err());
    for node in ["core-2", "core-3"] {
        Log::of(&dir, node).await_line("reloaded settings: clients_create_groups");
    }

    assert!(
        ann.create_group(&group("village")).await.is_err(),
        "only back ends may create groups now"
    );
    let state = ann.state().borrow().clone();
    assert!(matches!(state, State::Open { connection: 1, .. }), "{state:?}");

    system.signal(Signal::TERM).expect("signalled");
    assert!(system.wait(START).expect("it ends").success());
}
