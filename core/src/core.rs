//! What all parts of a running node share: its replicas, what it knows of the cluster, and ways to
//! other nodes. Holds no logic of its own beyond looking things up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use throng_protocol::cluster::{GroupLimits, NodeStatus, Refusal, ShardStatus};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, NodeId, ShardId};
use throng_protocol::placement::{PlacementKey, Plane};
use throng_transport::CertificatesInUse;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::clock::SharedClock;
use crate::cluster::heartbeats::Beats;
use crate::cluster::levels::Levels;
use crate::cluster::map::{ClusterState, ClusterWatch};
use crate::cluster::peers::Peers;
use crate::cluster::placement::Leaders;
use crate::cluster::rtt::Distances;
use crate::cluster::traffic::Ways;
use crate::dispatch::list_notifier::Listed;
use crate::dispatch::refused;
use crate::feed::FeedRegistry;
use crate::node::metrics::Metrics;
use crate::presence::Presence;
use crate::shard::replica::Replica;

/// What all parts of a running node share.
#[derive(Debug)]
pub(crate) struct Core {
    pub(crate) node: NodeId,
    pub(crate) clock: SharedClock,
    /// How far that is ahead of the majority's, or behind, which is negative, while this node leads nothing for it; 0 else.
    pub(crate) clock_wrong_ms: AtomicI64,
    /// Nodes whose clocks are too far from this one, ahead or behind, for both to be right.
    pub(crate) other_clocks_wrong: Mutex<BTreeSet<NodeId>>,
    /// Limits of groups that have none of their own.
    pub(crate) limits: RwLock<GroupLimits>,
    /// Whether clients may create groups.
    pub(crate) clients_create_groups: AtomicBool,
    /// For whoever wants to know when they end.
    pub(crate) certificates: CertificatesInUse,
    /// How often this node looks for entries that retention keeps no longer, and for what was deleted.
    pub(crate) sweep_every: Duration,
    /// How long another node may say nothing before it is named as silent.
    pub(crate) silence_max: Duration,
    pub(crate) replicas: BTreeMap<ShardId, Arc<Replica>>,
    /// Shards whose replica here could not be opened, and why; the others serve.
    pub(crate) damaged: BTreeMap<ShardId, String>,
    /// Which nodes are to lead.
    pub(crate) leaders: Leaders,
    pub(crate) distances: Distances,
    pub(crate) cluster: ClusterWatch,
    pub(crate) peers: Arc<Peers>,
    pub(crate) beats: Beats,
    pub(crate) feeds: Arc<FeedRegistry>,
    pub(crate) presence: Presence,
    pub(crate) listed: Listed,
    pub(crate) ways: Ways,
    pub(crate) levels: Levels,
    pub(crate) metrics: Metrics,
    /// Cancelled when the node stops taking requests.
    pub(crate) draining: CancellationToken,
    /// Cancelled when the node leads nothing any more until it is started again.
    pub(crate) resting: CancellationToken,
    /// Requests under way.
    pub(crate) requests: TaskTracker,
}

impl Core {
    /// This node.
    pub fn id(&self) -> NodeId {
        self.node
    }

    /// Now, Unix milliseconds.
    pub fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    pub fn feeds(&self) -> &FeedRegistry {
        &self.feeds
    }

    pub fn presence(&self) -> &Presence {
        &self.presence
    }

    /// This node's replicas, ascending by shard.
    pub fn replicas(&self) -> impl Iterator<Item = &Arc<Replica>> {
        self.replicas.values()
    }

    /// The shards that this node leads with a quorum.
    pub fn leads(&self) -> Vec<ShardId> {
        let serves =
            |replica: &&Arc<Replica>| replica.leader() == Some(self.id()) && replica.failure().is_none();
        self.replicas()
            .filter(serves)
            .map(|replica| replica.shard())
            .collect()
    }

    /// Limits of groups that have none of their own, as they are configured now.
    pub fn limits(&self) -> GroupLimits {
        *self.limits.read()
    }

    /// The other core nodes: those of the map, and of the configuration until there is one.
    pub fn others(&self) -> BTreeSet<NodeId> {
        let nodes: BTreeSet<NodeId> = match self.cluster.current() {
            Some(state) => state.map.nodes.iter().map(|node| node.id).collect(),
            None => {
                let voters = self.replicas().flat_map(|replica| replica.voters());
                voters.copied().collect()
            }
        };
        nodes.into_iter().filter(|node| *node != self.id()).collect()
    }

    /// The nodes that have a replica of a shard, as the map orders them.
    pub fn voters_of(&self, replica: &Replica) -> Vec<NodeId> {
        match self.cluster.voters(replica.shard()) {
            voters if voters.is_empty() => replica.voters().to_vec(),
            voters => voters,
        }
    }

    /// Has this node lead nothing more until it is started again. What it leads now has to be handed over.
    pub fn rest(&self) {
        self.resting.cancel();
        for replica in self.replicas() {
            replica.handle().stand_for_election(false);
        }
    }

    /// Whether an operator has taken this node out of the cluster.
    pub fn is_removed(&self) -> bool {
        self.cluster().is_ok() && !self.peers().members().contains(&self.id())
    }

    /// How long to wait for a quorum that takes so long by itself, wherever its nodes are.
    pub fn within_reach_of_all(&self, time: Duration) -> Duration {
        let others = self.others().into_iter();
        let patiences = others.map(|node| self.peers().within_reach(node, time));
        patiences.max().unwrap_or(time)
    }

    /// What this node hosts, ascending by shard; what could not be opened with its reason.
    pub fn status(&self) -> NodeStatus {
        let damaged = self.damaged.iter().map(|(shard, reason)| ShardStatus {
            shard: *shard,
            leader: None,
            term: 0,
            last_log: 0,
            applied: 0,
            failed: Some(reason.clone()),
        });
        let mut shards: Vec<ShardStatus> = self
            .replicas()
            .map(|replica| replica.status())
            .chain(damaged)
            .collect();
        shards.sort_by_key(|status| status.shard);
        NodeStatus {
            node: self.id(),
            shards,
        }
    }

    /// The map and the keys; refused before the cluster has begun.
    pub fn cluster(&self) -> Result<Arc<ClusterState>, Refusal> {
        let state = self.cluster.current();
        state.ok_or_else(|| refused(Code::Unavailable, "the cluster is starting and has no map yet"))
    }

    /// The shard that holds a key.
    pub fn shard_of(&self, key: PlacementKey<'_>) -> Result<ShardId, Refusal> {
        let state = self.cluster()?;
        let shard = state.map.shard_of(key);
        shard.map(|shard| shard.id).ok_or_else(|| {
            refused(
                Code::Unavailable,
                format!("plane {:?} has no shards", key.plane()),
            )
        })
    }

    /// This node's replica of a shard; without one, who has one.
    pub fn replica(&self, shard: ShardId) -> Result<Arc<Replica>, Refusal> {
        if let Some(replica) = self.replicas.get(&shard) {
            return Ok(Arc::clone(replica));
        }
        if let Some(reason) = self.damaged.get(&shard) {
            let text = format!("this node's replica of shard {shard} cannot be opened: {reason}");
            return Err(refused(Code::StoreFailed, text));
        }
        match self.cluster.voters(shard).first() {
            Some(node) => Err(Refusal::NotLeader { leader: Some(*node) }),
            None => Err(refused(Code::InvalidField, format!("there is no shard {shard}"))),
        }
    }

    /// This node's replica of a shard that must be of a plane.
    pub fn replica_of(&self, shard: ShardId, plane: Plane) -> Result<Arc<Replica>, Refusal> {
        let replica = self.replica(shard)?;
        if replica.plane() == plane {
            return Ok(replica);
        }
        Err(refused(
            Code::InvalidField,
            format!("shard {shard} is not of plane {plane:?}"),
        ))
    }

    /// This node's replica of the shard that holds a group's management.
    pub fn group_replica(&self, app: &AppId, group: &GroupId) -> Result<Arc<Replica>, Refusal> {
        self.replica(self.shard_of(PlacementKey::Group(app, group))?)
    }

    /// The leader of a shard, if this node hosts it and knows.
    pub fn known_leader(&self, shard: ShardId) -> Option<NodeId> {
        self.replicas.get(&shard)?.handle().leadership().leader
    }

    /// The voters of a shard in turn, for a caller that knows no leader.
    pub fn voter(&self, shard: ShardId, turn: usize) -> Option<NodeId> {
        let mut voters = self.cluster.voters(shard);
        if voters.is_empty() {
            voters = self.replicas.get(&shard)?.voters().to_vec();
        }
        voters.get(turn % voters.len().max(1)).copied()
    }
}
