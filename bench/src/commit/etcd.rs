//! A local etcd cluster of three members, and a client that puts keys as etcd's own clients do: over gRPC, round-robin over the members.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::{BufMut as _, Bytes, BytesMut};
use h2::client::{Builder, SendRequest};
use http::Request;
use throng_harness::process::Running;
use throng_harness::{free_ports, poll};
use throng_transport::dev_ca::{DevCa, LeafFiles};
use tokio::time::timeout;

use super::load::Writer;
use crate::fanout::load::tls::Tls;

const MEMBERS: usize = 3;
/// How long a member may take to become available.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of one connection attempt, including its first put.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// A running cluster in a temporary directory. Dropping it stops the members.
pub struct Cluster {
    members: Vec<Running>,
    clients: Vec<SocketAddr>,
    ca: PathBuf,
    _dir: tempfile::TempDir,
}

impl Cluster {
    /// Starts the members, without waiting until they are available.
    pub fn start(program: &Path) -> Result<Self> {
        let dir = tempfile::tempdir().context("creating a directory")?;
        let leaf = DevCa::open(&dir.path().join("tls"))?.server("etcd", &[])?;
        let addrs = free_ports(2 * MEMBERS)?;
        let (peers, clients) = addrs.split_at(MEMBERS);
        let all: Vec<String> = peers
            .iter()
            .enumerate()
            .map(|(number, peer)| format!("m{number}=https://{peer}"))
            .collect();
        let mut cluster = Self {
            members: Vec::new(),
            clients: clients.to_vec(),
            ca: leaf.ca.clone(),
            _dir: dir,
        };
        for (number, (peer, client)) in peers.iter().zip(clients).enumerate() {
            let data = cluster._dir.path().join(format!("m{number}"));
            let mut command = member(program, &leaf, *peer, *client);
            command
                .args([
                    "--name",
                    &format!("m{number}"),
                    "--initial-cluster",
                    &all.join(","),
                ])
                .arg("--data-dir")
                .arg(data);
            cluster.members.push(Running::spawn(&mut command)?);
        }
        Ok(cluster)
    }

    pub fn pids(&self) -> Vec<u32> {
        self.members.iter().map(Running::pid).collect()
    }

    /// Waits until all members are available, and returns `count` writers that share one connection to each.
    pub async fn writers(&self, count: usize, body: &Bytes) -> Result<Vec<Putter>> {
        let (tls, mut conns) = (Tls::new(&self.ca)?.with_alpn(b"h2"), Vec::new());
        for addr in &self.clients {
            let open = async || timeout(ANSWER_TIMEOUT, Connection::open(&tls, *addr)).await?;
            let conn = poll(START_TIMEOUT, Duration::from_millis(100), open).await;
            conns.push(conn.context("etcd does not answer")?);
        }
        let (conns, turns) = (Arc::new(conns), Arc::new(AtomicU64::new(0)));
        let putter = |_| Putter {
            conns: Arc::clone(&conns),
            turns: Arc::clone(&turns),
            body: body.clone(),
        };
        Ok((0..count).map(putter).collect())
    }
}

/// The command line of a member. Everything but addresses and TLS keeps etcd's defaults.
fn member(program: &Path, leaf: &LeafFiles, peer: SocketAddr, client: SocketAddr) -> Command {
    let (peer, client) = (format!("https://{peer}"), format!("https://{client}"));
    let mut command = Command::new(program);
    command
        .args([
            "--listen-peer-urls",
            &peer,
            "--initial-advertise-peer-urls",
            &peer,
        ])
        .args([
            "--listen-client-urls",
            &client,
            "--advertise-client-urls",
            &client,
        ])
        .arg("--cert-file")
        .arg(&leaf.cert)
        .arg("--key-file")
        .arg(&leaf.key)
        // Peer certificates must be valid for both client and server authentication, so etcd generates them itself.
        .arg("--peer-auto-tls")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command
}

/// h2's budget for small unread DATA frames: enough for the responses to all writers at once.
const SMALL_FRAMES_BYTES: usize = 1024 * 1024;

/// A connection to one member.
struct Connection {
    requests: SendRequest<Bytes>,
    put: String,
}

impl Connection {
    async fn open(tls: &Tls, addr: SocketAddr) -> Result<Self> {
        let stream = tls.over(Tls::tcp(addr).await?).await?;
        let (requests, connection) = Builder::new()
            .data_frame_budget(SMALL_FRAMES_BYTES)
            .handshake(stream)
            .await?;
        tokio::spawn(connection);
        let conn = Self {
            requests,
            put: format!("https://{addr}/etcdserverpb.KV/Put"),
        };
        // Fails until the members have elected a leader.
        conn.call(frame(b"first", b"")).await?;
        Ok(conn)
    }

    async fn call(&self, message: Bytes) -> Result<()> {
        let mut requests = self.requests.clone().ready().await?;
        let request = Request::post(&self.put)
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;
        let (response, mut body) = requests.send_request(request, false)?;
        body.send_data(message, true)?;
        let response = response.await?;
        let mut status = response.headers().get("grpc-status").cloned();
        let mut answer = response.into_body();
        while let Some(chunk) = answer.data().await {
            answer.flow_control().release_capacity(chunk?.len())?;
        }
        if let Some(trailers) = answer.trailers().await? {
            status = trailers.get("grpc-status").cloned().or(status);
        }
        ensure!(
            status.as_ref().is_some_and(|status| status == "0"),
            "etcd answers with status {status:?}"
        );
        Ok(())
    }
}

/// Puts a new key each time.
#[derive(Clone)]
pub struct Putter {
    conns: Arc<Vec<Connection>>,
    turns: Arc<AtomicU64>,
    body: Bytes,
}

impl Writer for Putter {
    async fn write(&mut self) -> Result<()> {
        let turn = self.turns.fetch_add(1, Ordering::Relaxed);
        let conn = &self.conns[usize::try_from(turn)? % self.conns.len()];
        conn.call(frame(format!("bench/{turn}").as_bytes(), &self.body))
            .await
    }
}

/// Encodes a `PutRequest` as a gRPC message: the compression flag (0), the length, and protobuf fields 1 and 2.
fn frame(key: &[u8], value: &[u8]) -> Bytes {
    let mut message = BytesMut::new();
    for (field, bytes) in [(1 << 3 | 2, key), (2 << 3 | 2, value)] {
        message.put_u8(field);
        let mut left = bytes.len();
        while left >= 0x80 {
            message.put_u8((left & 0x7f) as u8 | 0x80);
            left >>= 7;
        }
        message.put_u8(left as u8);
        message.put_slice(bytes);
    }
    let mut framed = BytesMut::with_capacity(5 + message.len());
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.len()).expect("invariant: bodies are far below 4 GiB"));
    framed.unsplit(message);
    framed.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_has_grpc_framing_and_protobuf_fields() {
        let framed = frame(b"ab", &[7; 300]);
        assert_eq!(framed[..9], [0, 0, 0, 1, 51, 0x0a, 2, b'a', b'b']);
        assert_eq!(framed[9..12], [0x12, 0xac, 2]);
        assert_eq!(framed.len(), 5 + 4 + 3 + 300);
    }
}
