//! Connections to the other core nodes: their addresses, their liveness, and RPCs over the connection pool.

mod query;
mod relay;

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryFutureExt as _;
use parking_lot::{Mutex, RwLock};
use throng_protocol::cluster::{
    self, ClusterDecodeError, PeerId, REQUEST_LANE, ReplyResult, Request, WORK_LANE,
};
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, META_SHARD, NodeInfo};
use throng_transport::{ClusterPool, PathStats, PoolError, RpcClient, RpcError, work};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::limits::ROUND_TRIP_MAX;
use crate::raft::{SendError, Target, Transport};

/// Why a request to a peer got no usable response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    #[error("node {0} is not in the map")]
    Unknown(NodeId),
    /// DNS resolution failed.
    #[error("the address {address} of node {node} cannot be resolved: {reason}")]
    Address {
        node: NodeId,
        address: String,
        reason: String,
    },
    /// No connection could be established, or no lane opened on it.
    #[error(transparent)]
    Pool(#[from] PoolError),
    /// The call failed, for example by a timeout or a lost connection. Unless it was too large to send, the request may have been executed.
    #[error(transparent)]
    Rpc(#[from] RpcError),
    /// The negotiated wire version lacks this request, so it was not sent.
    #[error("core node {0} runs an older release that does not support this request: upgrade it")]
    Unsupported(NodeId),
    /// The response is malformed.
    #[error(transparent)]
    Decode(#[from] ClusterDecodeError),
}

/// The address book and the connection pool for the other core nodes.
#[derive(Debug)]
pub(crate) struct Peers {
    pool: ClusterPool,
    addresses: RwLock<HashMap<NodeId, NodeAddress>>,
    /// The newest map that was seen, and its nodes.
    members: RwLock<(ClusterMap, Arc<BTreeSet<NodeId>>)>,
    /// When each peer's last node heartbeat arrived.
    last_heartbeat: Mutex<HashMap<NodeId, Instant>>,
    /// Peers that accept no leadership because they are stopping or gone; watched while this node drains.
    leaving: watch::Sender<BTreeSet<NodeId>>,
    /// One permit per connection that this node relays.
    relays: Semaphore,
}

/// How recent a node's heartbeat must be for it to count as alive at another address: several intervals. The connections of a
/// killed node stay open for longer.
const LIVENESS_WINDOW: Duration = Duration::from_secs(1);

/// The known addresses of one peer.
#[derive(Debug, Default)]
struct NodeAddress {
    /// The configured address or, without one, the address from the map or the source of the peer's first connection.
    address: String,
    /// Whether `address` is from the configuration. That overrides the map, which keeps the addresses from the time of bootstrap.
    configured: bool,
    /// The address in the most recent stored map.
    stored: Option<String>,
    /// The source addresses of the node's open connections to this one, the newest last.
    sources: Vec<SocketAddr>,
    /// Whether the node is alive but unreachable at `address`. It is then dialled at the source address of its newest connection,
    /// because nodes connect from their listening socket.
    moved: bool,
    /// Whether the node counts as leaving only because its last connection to this one has ended.
    is_presumed_gone: bool,
}

impl NodeAddress {
    fn moved_to(&self) -> Option<SocketAddr> {
        self.sources.last().copied().filter(|_| self.moved)
    }

    /// Handles a failed dial. If the node is alive and connects from an address other than `tried`, switches to it and returns it.
    /// Returns `None` otherwise, or if the switch was already made.
    fn on_unreachable(&mut self, tried: Option<SocketAddr>, alive: bool) -> Option<SocketAddr> {
        let elsewhere = self
            .sources
            .last()
            .copied()
            .filter(|source| tried != Some(*source));
        let found = elsewhere.filter(|_| alive && !self.moved)?;
        self.moved = true;
        Some(found)
    }

    /// Whether an outdated DNS record can explain that the node connects from `source`: its address is a host name with that port.
    fn may_await_dns(&self, source: SocketAddr) -> bool {
        self.address.parse::<SocketAddr>().is_err() && self.address.ends_with(&format!(":{}", source.port()))
    }

    /// Records the address in the stored map. That changes only if the node was removed and added again elsewhere, so a change
    /// overrides the configuration, which is older.
    fn set_stored_address(&mut self, address: &str) {
        let is_elsewhere = self.stored.as_ref().is_some_and(|stored| stored != address);
        self.stored = Some(address.to_owned());
        self.configured &= !is_elsewhere;
    }

    /// Removes an incoming connection. Returns whether it was the last one, which also clears `moved`.
    fn disconnected(&mut self, from: SocketAddr) -> bool {
        let Some(ended) = self.sources.iter().position(|source| *source == from) else {
            return false;
        };
        self.sources.remove(ended);
        self.moved &= !self.sources.is_empty();
        self.sources.is_empty()
    }
}

impl Peers {
    /// Starts with the addresses of this node's configuration.
    pub fn new(pool: ClusterPool, configured: &ClusterMap) -> Self {
        let entry = |node: &NodeInfo| NodeAddress {
            address: node.address.clone(),
            configured: true,
            ..NodeAddress::default()
        };
        let addresses = configured.nodes.iter().map(|node| (node.id, entry(node)));
        Self {
            pool,
            addresses: RwLock::new(addresses.collect()),
            members: RwLock::default(),
            last_heartbeat: Mutex::default(),
            leaving: watch::Sender::default(),
            relays: Semaphore::new(relay::RELAYS_MAX),
        }
    }

    /// Adopts reloaded addresses of known nodes; unknown nodes are ignored.
    pub fn configure<'a>(&self, nodes: impl Iterator<Item = (NodeId, &'a String)>) {
        let mut addresses = self.addresses.write();
        for (node, address) in nodes {
            if let Some(entry) = addresses.get_mut(&node) {
                entry.address.clone_from(address);
                (entry.configured, entry.moved) = (true, false);
            }
        }
    }

    /// The core nodes of the newest map that this node has seen.
    pub fn members(&self) -> Arc<BTreeSet<NodeId>> {
        Arc::clone(&self.members.read().1)
    }

    /// Like [`Self::update`], for the map of the local meta replica, in which a changed address overrides the configured one.
    pub fn apply_local_map(&self, stored: &ClusterMap) {
        let mut addresses = self.addresses.write();
        for node in &stored.nodes {
            addresses
                .entry(node.id)
                .or_default()
                .set_stored_address(&node.address);
        }
        drop(addresses);
        self.update(stored);
    }

    /// Adopts a map's members unless a newer map is known, and its addresses for the nodes that have no configured address.
    pub fn update(&self, map: &ClusterMap) {
        {
            // Keep the newest map: a meta replica that is catching up replays older ones.
            let mut members = self.members.write();
            if map.version >= members.0.version && *map != members.0 {
                *members = (
                    map.clone(),
                    Arc::new(map.nodes.iter().map(|node| node.id).collect()),
                );
            }
        }
        let mut addresses = self.addresses.write();
        for node in &map.nodes {
            let entry = addresses.entry(node.id).or_default();
            if !entry.configured {
                entry.address.clone_from(&node.address);
            }
        }
    }

    /// A copy of a map with the addresses at which this node currently reaches its peers.
    pub fn with_current_addresses(&self, map: &ClusterMap) -> ClusterMap {
        let (addresses, mut map) = (self.addresses.read(), map.clone());
        for node in &mut map.nodes {
            if let Some(entry) = addresses.get(&node.id) {
                let moved = entry.moved_to().map(|address| address.to_string());
                node.address = moved.unwrap_or_else(|| entry.address.clone());
            }
        }
        map
    }

    /// Closes this node's outgoing connections whose wire version is not among `versions`.
    pub fn close_other_versions(&self, versions: &[u16]) {
        self.pool.close_other_versions(versions);
    }

    /// Puts the permanent addresses into a map, also for nodes that are currently reached elsewhere.
    pub fn use_configured_addresses(&self, map: &mut ClusterMap) {
        let addresses = self.addresses.read();
        for node in &mut map.nodes {
            if let Some(entry) = addresses.get(&node.id) {
                node.address.clone_from(&entry.address);
            }
        }
    }

    /// Records an incoming connection from a node, which therefore no longer counts as leaving.
    pub fn connected(&self, node: NodeId, from: SocketAddr) {
        let mut addresses = self.addresses.write();
        // Keep the address of an unknown node too: it may have a newer map, which this node can then fetch.
        let entry = addresses.entry(node).or_default();
        if entry.address.is_empty() {
            entry.address = from.to_string();
        }
        entry.sources.push(from);
        entry.is_presumed_gone = false;
        self.leaving.send_if_modified(|nodes| nodes.remove(&node));
    }

    /// The address at which this node currently dials a peer.
    pub fn address_of(&self, node: NodeId) -> Option<String> {
        let addresses = self.addresses.read();
        let entry = addresses.get(&node)?;
        Some(
            entry
                .moved_to()
                .map_or_else(|| entry.address.clone(), |moved| moved.to_string()),
        )
    }

    /// All nodes that were configured, have been in a map, or have connected.
    pub fn known_nodes(&self) -> BTreeSet<NodeId> {
        self.addresses.read().keys().copied().collect()
    }

    /// Records the end of an incoming connection. After its last one, the node counts as leaving.
    pub fn disconnected(&self, node: NodeId, from: SocketAddr) {
        if let Some(entry) = self.addresses.write().get_mut(&node)
            && entry.disconnected(from)
        {
            entry.is_presumed_gone = true;
            self.leaving.send_if_modified(|nodes| nodes.insert(node));
        }
    }

    /// Runs a call to a node. If it succeeds, the node is not gone, whatever the end of its connections before the call has suggested:
    /// a live node also closes a connection attempt that it abandons, and may have no reason to connect again.
    pub async fn with_probe<T>(&self, node: NodeId, call: impl Future<Output = Option<T>>) -> Option<T> {
        let was_presumed_gone =
            (self.addresses.read().get(&node)).is_some_and(|entry| entry.is_presumed_gone);
        let reply = call.await?;
        if was_presumed_gone
            && let Some(entry) = self.addresses.write().get_mut(&node)
            && std::mem::take(&mut entry.is_presumed_gone)
        {
            self.leaving.send_if_modified(|nodes| nodes.remove(&node));
        }
        Some(reply)
    }

    /// Records a node heartbeat. Raft messages are not recorded: there are too many to take a lock for each.
    pub fn record_heartbeat(&self, node: NodeId) {
        self.last_heartbeat.lock().insert(node, Instant::now());
    }

    /// Whether a node heartbeat has arrived within the given time.
    pub fn is_alive(&self, node: NodeId, max_age: Duration) -> bool {
        let heartbeats = self.last_heartbeat.lock();
        heartbeats.get(&node).is_some_and(|at| at.elapsed() <= max_age)
    }

    /// Records that a node is stopping and accepts no leadership.
    pub fn mark_leaving(&self, node: NodeId) {
        let mut addresses = self.addresses.write();
        if let Some(entry) = addresses.get_mut(&node) {
            entry.is_presumed_gone = false;
        }
        self.leaving.send_if_modified(|nodes| nodes.insert(node));
    }

    /// Watches the set of peers that accept no leadership.
    pub fn watch_leaving(&self) -> watch::Receiver<BTreeSet<NodeId>> {
        self.leaving.subscribe()
    }

    /// The round-trip time and byte counts of this node's outgoing connections to a peer.
    pub fn path(&self, node: NodeId) -> Option<PathStats> {
        self.pool.path(PeerId::Core(node))
    }

    /// Extends a timeout by two round trips to a node, since a packet may be late or lost.
    pub fn timeout_for(&self, node: NodeId, base: Duration) -> Duration {
        let round_trip = self.path(node).and_then(|path| path.round_trip);
        base + 2 * round_trip.unwrap_or_default().min(ROUND_TRIP_MAX)
    }

    /// An RPC client for a lane to a node, connecting if necessary.
    pub async fn rpc(&self, node: NodeId, lane: u8) -> Result<RpcClient, PeerError> {
        let (moved_to, address) = {
            let addresses = self.addresses.read();
            let entry = addresses.get(&node).ok_or(PeerError::Unknown(node))?;
            (entry.moved_to(), entry.address.clone())
        };
        if let Some(address) = moved_to {
            let client = self.pool.rpc(PeerId::Core(node), address, lane).await;
            if let Err(PoolError::Connect(_)) = &client {
                self.forget_move(node);
            }
            return Ok(client?);
        }
        let resolved = match self.pool.resolve(&address).await {
            Ok(resolved) => resolved,
            Err(reason) => {
                self.on_unreachable(node, None);
                return Err(PeerError::Address {
                    node,
                    address,
                    reason,
                });
            }
        };
        let client = self.pool.rpc(PeerId::Core(node), resolved, lane).await;
        if let Err(PoolError::Connect(_)) = &client {
            self.on_unreachable(node, Some(resolved));
        }
        Ok(client?)
    }

    fn on_unreachable(&self, node: NodeId, tried: Option<SocketAddr>) {
        let alive = self.is_alive(node, LIVENESS_WINDOW);
        let mut addresses = self.addresses.write();
        let Some(entry) = addresses.get_mut(&node) else {
            return;
        };
        let Some(observed) = entry.on_unreachable(tried, alive) else {
            return;
        };
        let configured = &entry.address;
        if entry.may_await_dns(observed) {
            tracing::info!(
                %node, configured, heard = %observed,
                "a node's host name does not resolve to the address that it connects from; using that address. DNS may lag after a restart"
            );
        } else {
            tracing::warn!(
                %node, configured, heard = %observed,
                "a node is unreachable at its address in `nodes`; using the address that it connects from. If it has moved, correct its entry"
            );
        }
    }

    fn forget_move(&self, node: NodeId) {
        if let Some(entry) = self.addresses.write().get_mut(&node) {
            entry.moved = false;
        }
    }

    /// Sends an encoded request and waits for the response. `timeout` applies to connecting and to the call separately.
    pub async fn call(
        &self,
        node: NodeId,
        lane: u8,
        payload: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, PeerError> {
        let connected = tokio::time::timeout(timeout, self.rpc(node, lane)).await;
        let client = connected.map_err(|_| PeerError::Rpc(RpcError::Timeout))??;
        Ok(client.call(payload, timeout).await?)
    }

    /// Sends a request to a node, once. Where a failure is reported to an operator, use [`Self::query`].
    pub async fn request(
        &self,
        node: NodeId,
        request: &Request,
        timeout: Duration,
    ) -> Result<ReplyResult, PeerError> {
        let deadline = Instant::now() + timeout;
        let exchange = async {
            if !request.spec().is_client_work() {
                return send_request(&self.rpc(node, REQUEST_LANE).await?, node, request, timeout).await;
            }
            let client = self.rpc(node, WORK_LANE).await?;
            let payload = request
                .encode(client.version())
                .map_err(|_| PeerError::Unsupported(node))?;
            let batch = request.batch_shard().map(|shard| shard.0);
            let mut call = work::send(&client, payload, batch, deadline, None).await?;
            Ok(cluster::decode_reply(&call.response().await?, client.version())?)
        };
        let reply = tokio::time::timeout_at(deadline, exchange).await;
        reply.map_err(|_| PeerError::Rpc(RpcError::Timeout))?
    }
}

impl Transport for Arc<Peers> {
    fn send(
        &self,
        node: NodeId,
        lane: u8,
        request: Bytes,
        timeout: Duration,
    ) -> impl Future<Output = Result<Bytes, SendError>> + Send {
        self.call(node, lane, request, timeout)
            .map_err(|error| match error {
                PeerError::Rpc(RpcError::Timeout) => SendError::Timeout,
                PeerError::Rpc(RpcError::Lost) => SendError::Lost,
                error => SendError::Unreachable(error.to_string()),
            })
    }

    async fn wire_version(&self, node: NodeId, lane: u8) -> Option<u16> {
        self.rpc(node, lane).await.ok().map(|client| client.version())
    }

    fn has_heartbeat(&self, node: NodeId, max_age: Duration) -> bool {
        self.is_alive(node, max_age)
    }

    fn mark_draining(&self, node: NodeId) {
        self.mark_leaving(node);
    }

    fn target(&self, shard: ShardId) -> Target {
        let (map, nodes) = &*self.members.read();
        let voters = map.shard(shard).into_iter().flat_map(|info| &info.voters);
        let voters: BTreeSet<NodeId> = voters.copied().collect();
        let learners = match shard == META_SHARD {
            true => nodes.difference(&voters).copied().collect(),
            false => BTreeSet::new(),
        };
        Target { voters, learners }
    }
}

/// Sends a request over a lane, encoded in the negotiated wire version.
async fn send_request(
    client: &RpcClient,
    node: NodeId,
    request: &Request,
    timeout: Duration,
) -> Result<ReplyResult, PeerError> {
    let version = client.version();
    let payload = request
        .encode(version)
        .map_err(|_| PeerError::Unsupported(node))?;
    let reply = client.call(payload, timeout).await?;
    Ok(cluster::decode_reply(&reply, version)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn the_configured_address_wins_until_the_stored_one_changes() {
        let mut entry = NodeAddress {
            configured: true,
            ..NodeAddress::default()
        };
        // The map has the address from the bootstrapping node's configuration, which does not override the local one.
        for _ in 0..2 {
            entry.set_stored_address("10.0.0.1:7101");
            assert!(entry.configured);
        }
        entry.set_stored_address("10.0.0.9:7101");
        assert!(!entry.configured);
    }

    #[test]
    fn only_a_host_name_with_the_right_port_may_await_dns() {
        for (address, expected) in [
            ("core-1.example:7101", true),
            ("core-1.example:17101", false),
            ("10.0.0.1:7101", false),
        ] {
            let entry = NodeAddress {
                address: address.to_owned(),
                ..NodeAddress::default()
            };
            assert_eq!(entry.may_await_dns(at(7_101)), expected, "{address}");
        }
    }

    #[test]
    fn an_unreachable_live_node_is_dialled_at_its_source_address_while_connected() {
        let mut entry = NodeAddress::default();
        assert_eq!(
            entry.on_unreachable(Some(at(1)), true),
            None,
            "it has no connection"
        );
        entry.sources = vec![at(2)];
        assert_eq!(
            entry.on_unreachable(Some(at(1)), false),
            None,
            "it was killed a moment ago"
        );
        assert_eq!(
            entry.on_unreachable(Some(at(2)), true),
            None,
            "it is there, and busy"
        );
        assert_eq!(entry.moved_to(), None);
        assert_eq!(entry.on_unreachable(Some(at(1)), true), Some(at(2)));
        assert_eq!(
            entry.on_unreachable(Some(at(1)), true),
            None,
            "reported only once"
        );
        entry.sources.push(at(3));
        assert!(!entry.disconnected(at(2)));
        assert_eq!(entry.moved_to(), Some(at(3)));
        assert!(entry.disconnected(at(3)));
        entry.sources.push(at(1));
        assert_eq!(entry.moved_to(), None, "it is dialled at its address again");
    }
}
