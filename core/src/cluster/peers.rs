//! Ways to other core nodes: their addresses, and lanes to them over the pool.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryFutureExt as _;
use parking_lot::{Mutex, RwLock};
use throng_protocol::cluster::{self, Answer, ClusterDecodeError, PeerId, REQUEST_LANE, Request};
use throng_protocol::ids::NodeId;
use throng_protocol::placement::{ClusterMap, NodeInfo};
use throng_transport::{ClusterPool, PathStats, PoolError, RpcClient, RpcError};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::limits::ROUND_TRIP_MAX;
use crate::raft::{SendError, Transport};

/// Why another node gave no answer.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    /// The map has no such node.
    #[error("node {0} is not in the map")]
    Unknown(NodeId),
    /// The node's address has no meaning here.
    #[error("the address {address} of node {node} cannot be resolved: {reason}")]
    Address {
        node: NodeId,
        address: String,
        reason: String,
    },
    /// There is no connection.
    #[error(transparent)]
    Pool(#[from] PoolError),
    /// There was one, and no answer came; the request may have been carried out.
    #[error(transparent)]
    Rpc(#[from] RpcError),
    /// The node is not to be asked this.
    #[error("core node {0} is of an older release, which does not know this: upgrade it")]
    Older(NodeId),
    /// The answer makes no sense.
    #[error(transparent)]
    Decode(#[from] ClusterDecodeError),
}

/// The other core nodes.
#[derive(Debug)]
pub(crate) struct Peers {
    pool: ClusterPool,
    places: RwLock<HashMap<NodeId, NodeAddress>>,
    /// The nodes of the newest map that was seen, and its version.
    members: RwLock<(u64, Arc<BTreeSet<NodeId>>)>,
    /// When a beat of each of them came last.
    heard: Mutex<HashMap<NodeId, Instant>>,
    /// Those that take no leadership over, as they are stopping or gone; looked at by a node that stops itself.
    leaving: watch::Sender<BTreeSet<NodeId>>,
}

/// How lately a node must have been heard to be alive at another address: several beats. Connections of one that was killed
/// count for longer.
const ALIVE: Duration = Duration::from_secs(1);

/// Where a node is.
#[derive(Debug, Default)]
struct NodeAddress {
    /// What this node's configuration says, and what the map says of nodes that are not in it.
    address: String,
    /// The address is the configuration's, which wins: the map keeps those that the cluster began with.
    configured: bool,
    /// Where the stored map had it last.
    stored: Option<String>,
    /// Where the connections come from that the node has open to this one, the newest last.
    heard: Vec<SocketAddr>,
    /// The node was not reached at its address, but is heard: it has moved, and is asked where it connects
    /// from. Nodes connect from where they listen.
    moved: bool,
}

impl NodeAddress {
    fn moved_to(&self) -> Option<SocketAddr> {
        self.heard.last().copied().filter(|_| self.moved)
    }

    /// The node was not reached at its address. If it is alive at another one, it is asked there: answers where, if that is new.
    fn missed(&mut self, tried: Option<SocketAddr>, alive: bool) -> Option<SocketAddr> {
        let elsewhere = self.heard.last().copied().filter(|heard| tried != Some(*heard));
        let found = elsewhere.filter(|_| alive && !self.moved)?;
        self.moved = true;
        Some(found)
    }

    /// The stored map has the node there. It stays there until the node is removed: at another address it was added again, and the
    /// configuration is older than that.
    fn stored_at(&mut self, address: &str) {
        let is_elsewhere = self.stored.as_ref().is_some_and(|stored| stored != address);
        self.stored = Some(address.to_owned());
        self.configured &= !is_elsewhere;
    }

    /// A connection of the node has ended. Whether it was the last one, after which nothing says any more that it has moved.
    fn disconnected(&mut self, from: SocketAddr) -> bool {
        let Some(ended) = self.heard.iter().position(|heard| *heard == from) else {
            return false;
        };
        self.heard.remove(ended);
        self.moved &= !self.heard.is_empty();
        self.heard.is_empty()
    }
}

impl Peers {
    /// Nodes reached through a pool, at the addresses of this node's configuration.
    pub fn new(pool: ClusterPool, configured: &ClusterMap) -> Self {
        let place = |node: &NodeInfo| NodeAddress {
            address: node.address.clone(),
            configured: true,
            ..NodeAddress::default()
        };
        let places = configured.nodes.iter().map(|node| (node.id, place(node)));
        Self {
            pool,
            places: RwLock::new(places.collect()),
            members: RwLock::default(),
            heard: Mutex::default(),
            leaving: watch::Sender::default(),
        }
    }

    /// Takes over where another configuration has the nodes that this one knows. One that it does not know takes no part.
    pub fn configure<'a>(&self, nodes: impl Iterator<Item = (NodeId, &'a String)>) {
        let mut places = self.places.write();
        for (node, address) in nodes {
            if let Some(place) = places.get_mut(&node) {
                place.address.clone_from(address);
                (place.configured, place.moved) = (true, false);
            }
        }
    }

    /// The core nodes of the cluster, as this node has heard last.
    pub fn members(&self) -> Arc<BTreeSet<NodeId>> {
        Arc::clone(&self.members.read().1)
    }

    /// Takes over the map that the meta shard has stored.
    pub fn follow(&self, stored: &ClusterMap) {
        let mut places = self.places.write();
        for node in &stored.nodes {
            places.entry(node.id).or_default().stored_at(&node.address);
        }
        drop(places);
        self.update(stored);
    }

    /// Takes over which nodes a map has, and where it has those that the configuration does not name.
    pub fn update(&self, map: &ClusterMap) {
        {
            // A replica of the meta shard that catches up goes through older ones.
            let mut members = self.members.write();
            if map.version >= members.0 {
                *members = (
                    map.version,
                    Arc::new(map.nodes.iter().map(|node| node.id).collect()),
                );
            }
        }
        let mut places = self.places.write();
        for node in &map.nodes {
            let place = places.entry(node.id).or_default();
            if !place.configured {
                place.address.clone_from(&node.address);
            }
        }
    }

    /// A map with the addresses at which this node reaches the others.
    pub fn located(&self, map: &ClusterMap) -> ClusterMap {
        let (places, mut map) = (self.places.read(), map.clone());
        for node in &mut map.nodes {
            if let Some(place) = places.get(&node.id) {
                let moved = place.moved_to().map(|address| address.to_string());
                node.address = moved.unwrap_or_else(|| place.address.clone());
            }
        }
        map
    }

    /// Puts the addresses into a map where the nodes are to be, also of those that are found elsewhere for now.
    pub fn settle(&self, map: &mut ClusterMap) {
        let places = self.places.read();
        for node in &mut map.nodes {
            if let Some(place) = places.get(&node.id) {
                node.address.clone_from(&place.address);
            }
        }
    }

    /// A node has connected to this one, from where it listens: it runs, whatever it said before.
    pub fn connected(&self, node: NodeId, from: SocketAddr) {
        let mut places = self.places.write();
        // One that this node does not know yet may know more than this node, which then asks it.
        let place = places.entry(node).or_default();
        if place.address.is_empty() {
            place.address = from.to_string();
        }
        place.heard.push(from);
        self.leaving.send_if_modified(|nodes| nodes.remove(&node));
    }

    /// All nodes that are known or have connected.
    pub fn known(&self) -> BTreeSet<NodeId> {
        self.places.read().keys().copied().collect()
    }

    /// Such a connection has ended; without another one the node is gone.
    pub fn disconnected(&self, node: NodeId, from: SocketAddr) {
        if let Some(place) = self.places.write().get_mut(&node)
            && place.disconnected(from)
        {
            self.leaves(node);
        }
    }

    /// A beat of a node has come. Nothing else is noted, as Raft's messages are many and wait for no lock.
    pub fn hear(&self, node: NodeId) {
        self.heard.lock().insert(node, Instant::now());
    }

    /// Whether a beat of a node has come within this time.
    pub fn heard(&self, node: NodeId, within: Duration) -> bool {
        let heard = self.heard.lock();
        heard.get(&node).is_some_and(|at| at.elapsed() <= within)
    }

    /// A node takes no leadership over, as it is stopping.
    pub fn leaves(&self, node: NodeId) {
        self.leaving.send_if_modified(|nodes| nodes.insert(node));
    }

    /// Follows who takes no leadership over.
    pub fn watch_leaving(&self) -> watch::Receiver<BTreeSet<NodeId>> {
        self.leaving.subscribe()
    }

    /// What is known of the way to a node by the connections of this one.
    pub fn path(&self, node: NodeId) -> Option<PathStats> {
        self.pool.path(PeerId::Core(node))
    }

    /// How long to wait for something that takes a node so long by itself: that, and the way there and back twice, since a packet
    /// may be late or lost.
    pub fn within_reach(&self, node: NodeId, time: Duration) -> Duration {
        let round_trip = self.path(node).and_then(|path| path.round_trip);
        time + 2 * round_trip.unwrap_or_default().min(ROUND_TRIP_MAX)
    }

    /// A client for a lane of a kind to a node.
    pub async fn rpc(&self, node: NodeId, lane: u8) -> Result<RpcClient, PeerError> {
        let (moved_to, address) = {
            let places = self.places.read();
            let place = places.get(&node).ok_or(PeerError::Unknown(node))?;
            (place.moved_to(), place.address.clone())
        };
        if let Some(address) = moved_to {
            let client = self.pool.rpc(PeerId::Core(node), address, lane).await;
            if let Err(PoolError::Connect(_)) = &client {
                self.missed_elsewhere(node);
            }
            return Ok(client?);
        }
        let resolved = match self.pool.look_up(&address).await {
            Ok(resolved) => resolved,
            Err(reason) => {
                self.missed(node, None);
                return Err(PeerError::Address {
                    node,
                    address,
                    reason,
                });
            }
        };
        let client = self.pool.rpc(PeerId::Core(node), resolved, lane).await;
        if let Err(PoolError::Connect(_)) = &client {
            self.missed(node, Some(resolved));
        }
        Ok(client?)
    }

    fn missed(&self, node: NodeId, tried: Option<SocketAddr>) {
        let alive = self.heard(node, ALIVE);
        let mut places = self.places.write();
        let Some(place) = places.get_mut(&node) else {
            return;
        };
        if let Some(heard) = place.missed(tried, alive) {
            let configured = &place.address;
            tracing::warn!(
                %node, configured, %heard,
                "a node does not answer where `nodes` has it, and is asked where it connects from; if it has moved, correct its entry"
            );
        }
    }

    fn missed_elsewhere(&self, node: NodeId) {
        if let Some(place) = self.places.write().get_mut(&node) {
            place.moved = false;
        }
    }

    /// Sends bytes over a lane of a kind to a node and waits for the answer.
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

    /// Asks a node that may be in no map yet, where somebody says that it is.
    pub async fn ask_at(
        &self,
        node: NodeId,
        address: &str,
        request: &Request,
        timeout: Duration,
    ) -> Result<Answer, PeerError> {
        let asked = async {
            let resolved = self.pool.look_up(address).await;
            let resolved = resolved.map_err(|reason| PeerError::Address {
                node,
                address: address.to_owned(),
                reason,
            })?;
            let client = self.pool.rpc(PeerId::Core(node), resolved, REQUEST_LANE).await?;
            put(&client, node, request, timeout).await
        };
        let answered = tokio::time::timeout(timeout, asked).await;
        answered.unwrap_or(Err(PeerError::Rpc(RpcError::Timeout)))
    }

    /// Asks a node.
    pub async fn ask(&self, node: NodeId, request: &Request, timeout: Duration) -> Result<Answer, PeerError> {
        let (began, asked) = (
            Instant::now(),
            tokio::time::timeout(timeout, self.rpc(node, REQUEST_LANE)),
        );
        let client = asked.await.map_err(|_| PeerError::Rpc(RpcError::Timeout))??;
        put(&client, node, request, timeout.saturating_sub(began.elapsed())).await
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

    fn note_draining(&self, node: NodeId) {
        self.leaves(node);
    }

    fn cluster_nodes(&self) -> Arc<BTreeSet<NodeId>> {
        self.members()
    }
}

/// Puts a request to a node over a lane, in the version that both speak.
async fn put(
    client: &RpcClient,
    node: NodeId,
    request: &Request,
    timeout: Duration,
) -> Result<Answer, PeerError> {
    let version = client.version();
    let payload = request.encode(version).map_err(|_| PeerError::Older(node))?;
    let answer = client.call(payload, timeout).await?;
    Ok(cluster::decode_answer(&answer, version)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    #[test]
    fn the_configuration_says_where_a_node_is_until_it_is_added_again_elsewhere() {
        let mut place = NodeAddress {
            configured: true,
            ..NodeAddress::default()
        };
        // The map has it where the node that began the cluster reaches it.
        for _ in 0..2 {
            place.stored_at("10.0.0.1:7101");
            assert!(place.configured);
        }
        place.stored_at("10.0.0.9:7101");
        assert!(!place.configured);
    }

    #[test]
    fn a_node_has_moved_if_it_is_alive_elsewhere_and_for_as_long_as_it_is_connected() {
        let mut place = NodeAddress::default();
        assert_eq!(place.missed(Some(at(1)), true), None, "it has no connection");
        place.heard = vec![at(2)];
        assert_eq!(
            place.missed(Some(at(1)), false),
            None,
            "it was killed a moment ago"
        );
        assert_eq!(place.missed(Some(at(2)), true), None, "it is there, and busy");
        assert_eq!(place.moved_to(), None);
        assert_eq!(place.missed(Some(at(1)), true), Some(at(2)));
        assert_eq!(place.missed(Some(at(1)), true), None, "told once");
        place.heard.push(at(3));
        assert!(!place.disconnected(at(2)));
        assert_eq!(place.moved_to(), Some(at(3)));
        assert!(place.disconnected(at(3)));
        place.heard.push(at(1));
        assert_eq!(place.moved_to(), None, "it is looked for at its address again");
    }
}
