//! A local NATS JetStream cluster of three nodes, with replicated file streams that fsync before the ack.

mod publisher;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use serde_json::{Value, json};
use throng_harness::process::{Running, log_file, succeed};
use throng_harness::{free_ports, poll};
use throng_protocol::cluster::PeerId;
use throng_protocol::limits::REQUESTS_IN_FLIGHT_MAX;
use throng_transport::dev_ca::DevCa;
use tokio::time::timeout;

pub use self::publisher::Publisher;
use crate::fanout::load::nats::{Connection, Operation};
use crate::fanout::load::tls::Tls;
use crate::fanout::systems::find_binaries;

pub const NODES: usize = 3;

/// The oldest major and minor version to compare with.
const VERSION_MIN: (u32, u32) = (2, 15);
/// How long a stream may take to become available on its node.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of one API request. A cluster without a leader does not respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A running cluster in a temporary directory, where node `nN` leads stream `sN`. Dropping it stops the nodes.
pub struct Cluster {
    nodes: Vec<Running>,
    addrs: Vec<SocketAddr>,
    streams: usize,
    tls: Tls,
    dir: tempfile::TempDir,
}

/// The first `nats-server` that is recent enough. A distribution's older one may precede it in `PATH`.
pub fn find_program() -> Result<PathBuf> {
    let version = |program: &PathBuf| version(&succeed(Command::new(program).arg("--version")).ok()?);
    let found = find_binaries("nats-server").find(|program| version(program) >= Some(VERSION_MIN));
    found.context(
        "nats-server 2.15 or later is not installed: go install github.com/nats-io/nats-server/v2@v2.15.3",
    )
}

/// Parses `nats-server: v2.15.3`.
fn version(output: &str) -> Option<(u32, u32)> {
    let mut numbers = output.split_once(": v")?.1.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

impl Cluster {
    /// Starts the nodes, and waits until each of the first `streams` leads a stream.
    pub async fn start(program: &Path, streams: usize) -> Result<Self> {
        let dir = tempfile::tempdir().context("creating a directory")?;
        let ca = DevCa::open(&dir.path().join("tls"))?;
        let (server, route) = (ca.server("nats", &[])?, ca.node(PeerId::Admin, "bench")?);
        let mut addrs = free_ports(2 * NODES)?;
        let routes = addrs.split_off(NODES);
        let urls: Vec<String> = routes.iter().map(|addr| format!("nats://{addr}")).collect();
        let mut nodes = Vec::new();
        for node in 0..NODES {
            let store = dir.path().join(format!("n{node}"));
            let text = include_str!("../../peers/jetstream.conf")
                .replace("{name}", &format!("n{node}"))
                .replace("{listen}", &addrs[node].to_string())
                .replace("{route}", &routes[node].to_string())
                .replace("{routes}", &serde_json::to_string(&urls)?)
                .replace("{store}", &store.to_string_lossy())
                .replace("{ca}", &server.ca.to_string_lossy())
                .replace("{cert}", &server.cert.to_string_lossy())
                .replace("{key}", &server.key.to_string_lossy())
                .replace("{route_cert}", &route.cert.to_string_lossy())
                .replace("{route_key}", &route.key.to_string_lossy());
            let config = store.with_extension("conf");
            std::fs::write(&config, text).context("writing a node's configuration")?;
            let (mut command, log) = (Command::new(program), log_file(&dir.path().join("log"))?);
            command.arg("-c").arg(config).stdin(Stdio::null()).stderr(log);
            nodes.push(Running::spawn(command.stdout(Stdio::null()))?);
        }
        let tls = Tls::new(&server.ca)?;
        let cluster = Self {
            nodes,
            addrs,
            streams,
            tls,
            dir,
        };
        for stream in 0..streams {
            let placed = poll(START_TIMEOUT, POLL_INTERVAL, async || cluster.place(stream).await).await;
            placed.with_context(|| {
                std::fs::read_to_string(cluster.dir.path().join("log")).unwrap_or_default()
            })?;
        }
        Ok(cluster)
    }

    pub fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(Running::pid).collect()
    }

    /// Spreads `count` writers over the streams. They share connections to their stream's leader as throng's do to the edge.
    pub async fn writers(&self, count: usize, body: &Bytes) -> Result<Vec<Publisher>> {
        let mut writers = Vec::new();
        for stream in 0..self.streams {
            let count = (stream..count).step_by(self.streams).count();
            let connections = count.div_ceil(REQUESTS_IN_FLIGHT_MAX);
            for index in 0..connections {
                let connection = Connection::open(&self.tls, self.addrs[stream]).await?;
                let share = (count + index) / connections;
                writers
                    .extend(Publisher::share(connection, format!("s{stream}"), body.clone(), share).await?);
            }
        }
        Ok(writers)
    }

    /// The messages in all streams. Fails if a leader has moved, because its writers then had an extra hop.
    pub async fn stored(&self) -> Result<u64> {
        let mut stored = 0;
        for stream in 0..self.streams {
            let info = async || self.request("INFO", stream, "").await;
            let info = poll(START_TIMEOUT, POLL_INTERVAL, info).await?;
            ensure!(
                info["cluster"]["leader"] == format!("n{stream}"),
                "the leader of stream {stream} has moved"
            );
            stored += info["state"]["messages"]
                .as_u64()
                .context("a stream has no message count")?;
        }
        Ok(stored)
    }

    /// Creates a stream, which is idempotent, and moves its leader. Fails until the leader is in place and all replicas are current.
    async fn place(&self, stream: usize) -> Result<()> {
        let (name, node) = (format!("s{stream}"), format!("n{stream}"));
        let config = json!({ "name": name, "subjects": [name], "storage": "file", "num_replicas": NODES });
        self.request("CREATE", stream, &config.to_string()).await?;
        let group = &self.request("INFO", stream, "").await?["cluster"];
        if group["leader"] != node {
            let placement = json!({ "placement": { "preferred": node } });
            self.request("LEADER.STEPDOWN", stream, &placement.to_string())
                .await?;
            bail!("{node} does not lead {name}");
        }
        let is_current = |follower: usize| group["replicas"][follower]["current"] == true;
        ensure!((0..NODES - 1).all(is_current), "a replica of {name} lags");
        Ok(())
    }

    /// Calls the stream API on a new connection.
    async fn request(&self, verb: &str, stream: usize, body: &str) -> Result<Value> {
        let (inbox, length) = (format!("api.{}", rand::random::<u64>()), body.len());
        let request =
            format!("SUB {inbox} 1\r\nPUB $JS.API.STREAM.{verb}.s{stream} {inbox} {length}\r\n{body}\r\n");
        let call = async {
            let mut connection = Connection::open(&self.tls, self.addrs[0]).await?;
            connection.write_bytes(request.as_bytes()).await?;
            loop {
                if let Operation::Message { body, .. } = connection.read_operation().await? {
                    return anyhow::Ok(serde_json::from_slice::<Value>(&body)?);
                }
            }
        };
        let response = timeout(RESPONSE_TIMEOUT, call)
            .await
            .context("JetStream does not respond")??;
        ensure!(response["error"].is_null(), "{verb}: {}", response["error"]);
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        let outputs = [
            "nats-server: v2.9.10\n",
            "nats-server: v2.15.3\n",
            "nats-server: v3.0.0",
            "usage",
        ];
        let accepted = outputs.map(|output| version(output) >= Some(VERSION_MIN));
        assert_eq!(accepted, [false, true, true, false]);
    }
}
