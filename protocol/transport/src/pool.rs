//! Connection pool: one connection per node, opened on demand and reopened when lost.
//!
//! Callers get cached [`RpcClient`]s. While a node is unreachable, dialling continues in the background
//! (`pool/dial.rs`) and callers fail fast, so that they try another node instead of queueing. Requests are
//! not retried here; exactly one layer above does that.

mod dial;
mod survey;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use throng_protocol::cluster::PeerId;
use tokio::runtime::Handle;
use tokio::sync::watch;

use self::dial::{Dial, Dialled, dial};
use crate::cluster::{ClusterConnectError, ClusterConnection, ClusterEndpoint, PathStats};
use crate::link::LinkClosed;
use crate::names::Names;
use crate::rpc::RpcClient;

/// Code with which a connection is closed when another one has taken its place.
const CLOSE_REPLACED: u32 = 0;

/// Why there is no way to a node now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PoolError {
    /// Connecting failed, now or a moment ago.
    #[error("{0}")]
    Connect(#[from] ClusterConnectError),
    /// The connection ended while a lane was opened.
    #[error("the lane could not be opened: {0}")]
    Lane(#[from] LinkClosed),
    /// The runtime shuts down.
    #[error("shutting down")]
    ShuttingDown,
}

/// The connections of one node to others. Clones share them. Its size is that of the cluster: nodes
/// are added by need and leave by [`ClusterPool::forget`].
#[derive(Debug, Clone)]
pub struct ClusterPool {
    endpoint: Arc<ClusterEndpoint>,
    peers: Arc<Mutex<HashMap<PeerId, Arc<Peer>>>>,
    names: Names,
    runtime: Handle,
}

#[derive(Debug, Default)]
struct Peer {
    /// Lanes ready for use, by the address and kind they were asked for; looked at on every request.
    lanes: Mutex<HashMap<(SocketAddr, u8), RpcClient>>,
    /// Held while a lane is opened, so that one is enough for all who need it.
    opening: tokio::sync::Mutex<()>,
    way: Mutex<Way>,
    /// Addresses that are dialled: where callers say that the node is, which is one but for a node that moves.
    dials: Mutex<HashMap<SocketAddr, Dial<ClusterConnection>>>,
}

/// The connections to a node, and what they know of the way there.
#[derive(Debug, Default)]
struct Way {
    /// The latest connection, which may have ended.
    latest: Option<ClusterConnection>,
    /// Where the node answered since that was made: it may have several addresses, but gets one connection.
    addrs: Vec<SocketAddr>,
    /// Bytes sent and received by the connections before it.
    before: (u64, u64),
}

impl Way {
    /// The connection to an address, while it lives.
    fn connected(&self, addr: SocketAddr) -> Option<ClusterConnection> {
        let latest = self.latest.as_ref().filter(|_| self.addrs.contains(&addr));
        latest.filter(|latest| !latest.is_closed()).cloned()
    }

    /// Bytes received over all connections.
    fn received(&self) -> u64 {
        self.path().unwrap_or_default().bytes_received
    }

    /// The latest connection, if it lives and something has come over it since so much was received.
    fn heard_since(&self, received: u64) -> Option<ClusterConnection> {
        let latest = self.latest.as_ref().filter(|latest| !latest.is_closed());
        latest.filter(|_| self.received() > received).cloned()
    }

    fn take(&mut self, addr: SocketAddr, connection: ClusterConnection) {
        self.addrs = vec![addr];
        if let Some(former) = self.latest.replace(connection) {
            former.close(CLOSE_REPLACED, "replaced by another connection");
            let path = former.path();
            self.before.0 += path.bytes_sent;
            self.before.1 += path.bytes_received;
        }
    }

    fn path(&self) -> Option<PathStats> {
        let path = self.latest.as_ref()?.path();
        Some(PathStats {
            bytes_sent: path.bytes_sent + self.before.0,
            bytes_received: path.bytes_received + self.before.1,
            ..path
        })
    }
}

impl ClusterPool {
    /// A pool that connects from an endpoint. Connections live in the runtime this is called in, whoever
    /// asks for them.
    pub fn new(endpoint: Arc<ClusterEndpoint>) -> Self {
        Self {
            endpoint,
            peers: Arc::default(),
            names: Names::new(Handle::current()),
            runtime: Handle::current(),
        }
    }

    /// The IP address of a node's `HOST:PORT`, for whoever is about to call it: a name that was looked up before holds no call up.
    pub async fn look_up(&self, address: &str) -> Result<SocketAddr, String> {
        self.names.look_up(address).await
    }

    /// A client for a lane of a kind to a node, connecting if need be. All callers of a node and
    /// kind share one lane. Cancel-safe: an attempt goes on for the others who want that node.
    pub async fn rpc(&self, peer: PeerId, addr: SocketAddr, lane_kind: u8) -> Result<RpcClient, PoolError> {
        let entry = self.peers.lock().entry(peer).or_default().clone();
        if let Some(client) = entry.ready(addr, lane_kind) {
            return Ok(client);
        }
        let endpoint = self.endpoint.clone();
        let opening = self
            .runtime
            .spawn(async move { entry.open(&endpoint, peer, addr, lane_kind).await });
        opening.await.map_err(|_| PoolError::ShuttingDown)?
    }

    /// The connection to a node, connecting if need be: for lanes that are not requests and
    /// answers.
    pub async fn connection(&self, peer: PeerId, addr: SocketAddr) -> Result<ClusterConnection, PoolError> {
        let entry = self.peers.lock().entry(peer).or_default().clone();
        let endpoint = self.endpoint.clone();
        let opening = self
            .runtime
            .spawn(async move { entry.connection(&endpoint, peer, addr).await });
        Ok(opening.await.map_err(|_| PoolError::ShuttingDown)??)
    }

    /// Connects anew beside a connection over which nothing comes, and waits until the node is reached. The new connection takes
    /// the place of the other, unless something has come over that in the meantime. Cancel-safe.
    pub async fn renew(&self, peer: PeerId, addr: SocketAddr) -> Result<(), PoolError> {
        let entry = self.peers.lock().entry(peer).or_default().clone();
        let mut told = {
            let _runtime = self.runtime.enter();
            entry.join_dial(&self.endpoint, peer, addr, &mut entry.dials.lock())
        };
        let reached = told.wait_for(|told| matches!(told, Some(Ok(_)))).await;
        reached.map(drop).map_err(|_| PoolError::ShuttingDown)
    }

    /// What is known of the way to a node, without connecting: the round trip of the latest connection, also
    /// after its end, and the bytes of all connections made to it. `None` if there was none yet.
    pub fn path(&self, peer: PeerId) -> Option<PathStats> {
        let entry = self.peers.lock().get(&peer).cloned()?;
        entry.way.lock().path()
    }

    /// Closes the connections whose wire version is not among `versions`.
    pub fn close_other_versions(&self, versions: &[u16]) {
        let peers: Vec<Arc<Peer>> = self.peers.lock().values().cloned().collect();
        for peer in peers {
            let latest = peer.way.lock().latest.clone();
            if let Some(connection) = latest.filter(|latest| !versions.contains(&latest.version())) {
                let code = throng_protocol::code::Code::VersionUnsupported.number();
                connection.close(code.into(), "the cluster no longer accepts this wire version");
            }
        }
    }

    /// Forgets a node and closes its connection once nobody uses it any more.
    pub fn forget(&self, peer: PeerId) {
        self.peers.lock().remove(&peer);
    }
}

impl Peer {
    fn ready(&self, addr: SocketAddr, kind: u8) -> Option<RpcClient> {
        let lanes = self.lanes.lock();
        let client = lanes.get(&(addr, kind));
        client.filter(|client| !client.is_lost()).cloned()
    }

    async fn open(
        self: &Arc<Self>,
        endpoint: &Arc<ClusterEndpoint>,
        peer: PeerId,
        addr: SocketAddr,
        kind: u8,
    ) -> Result<RpcClient, PoolError> {
        let connection = self.connection(endpoint, peer, addr).await?;
        let _opening = self.opening.lock().await;
        // Somebody else may have opened it in the meantime.
        if let Some(client) = self.ready(addr, kind) {
            return Ok(client);
        }
        let (writer, reader) = connection.open_lane(kind).await?;
        let client = RpcClient::new(writer, reader).speaking(connection.version());
        let mut lanes = self.lanes.lock();
        lanes.retain(|_, client| !client.is_lost());
        lanes.insert((addr, kind), client.clone());
        Ok(client)
    }

    async fn connection(
        self: &Arc<Self>,
        endpoint: &Arc<ClusterEndpoint>,
        peer: PeerId,
        addr: SocketAddr,
    ) -> Result<ClusterConnection, ClusterConnectError> {
        let told = {
            let mut dials = self.dials.lock();
            // Dials end under this lock, after their connection is in place.
            if let Some(connection) = self.way.lock().connected(addr) {
                return Ok(connection);
            }
            self.join_dial(endpoint, peer, addr, &mut dials)
        };
        outcome(told, addr).await
    }

    /// Has an address dialled, if it is not already.
    fn join_dial(
        self: &Arc<Self>,
        endpoint: &Arc<ClusterEndpoint>,
        peer: PeerId,
        addr: SocketAddr,
        dials: &mut HashMap<SocketAddr, Dial<ClusterConnection>>,
    ) -> watch::Receiver<Dialled<ClusterConnection>> {
        if let Some(dial) = dials.get_mut(&addr) {
            return dial.join();
        }
        let (tell, told) = watch::channel(None);
        dials.insert(addr, Dial::new(told.clone()));
        tokio::spawn(Arc::clone(self).dial(Arc::clone(endpoint), peer, addr, tell));
        told
    }

    /// Dials an address until there is a connection, nobody wants one any more, or the endpoint is closed: its port is free only
    /// when nothing uses it.
    async fn dial(
        self: Arc<Self>,
        endpoint: Arc<ClusterEndpoint>,
        peer: PeerId,
        addr: SocketAddr,
        tell: watch::Sender<Dialled<ClusterConnection>>,
    ) {
        let received = self.way.lock().received();
        let is_wanted = || {
            let mut dials = self.dials.lock();
            let wanted = dials.get(&addr).is_some_and(|dial| dial.is_wanted(&tell));
            if !wanted {
                dials.remove(&addr);
            }
            wanted
        };
        let dialled = tokio::select! {
            biased;
            () = endpoint.closed() => {
                self.dials.lock().remove(&addr);
                None
            }
            dialled = dial(|| endpoint.connect(addr, peer), is_wanted, &tell) => dialled,
        };
        // Whoever waits hears of the end by that of `tell`.
        let Some(connection) = dialled else { return };
        let mut dials = self.dials.lock();
        let mut way = self.way.lock();
        let connection = match way.heard_since(received) {
            // Nobody who uses it is to be disturbed.
            Some(former) => {
                if !way.addrs.contains(&addr) {
                    way.addrs.push(addr);
                }
                former
            }
            None => {
                tracing::debug!(%addr, "connected to a node");
                way.take(addr, connection.clone());
                connection
            }
        };
        dials.remove(&addr);
        tell.send_replace(Some(Ok(connection)));
    }
}

/// What comes of dialling, or has come of it so far.
async fn outcome(
    mut told: watch::Receiver<Dialled<ClusterConnection>>,
    addr: SocketAddr,
) -> Result<ClusterConnection, ClusterConnectError> {
    let outcome = told.wait_for(Option::is_some).await;
    let outcome = outcome.ok().and_then(|outcome| outcome.clone());
    outcome.unwrap_or_else(|| {
        let reason = "shutting down".to_owned();
        Err(ClusterConnectError::Start { addr, reason })
    })
}
