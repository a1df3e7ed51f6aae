//! The cluster as one node sees it: the map, membership, peers, heartbeats, leader placement, cluster versions, clock skew,
//! rate limits and moderation policies.
//!
//! [`Cluster`] is the context of this layer. The layers above use it to find the replica or the leader of a shard.

pub(crate) mod bootstrap;
pub(crate) mod clock_skew;
mod failure_detector;
pub(crate) mod health;
pub(crate) mod heartbeats;
pub(crate) mod identity;
mod join;
pub(crate) mod leader_placement;
pub(crate) mod map;
pub(crate) mod membership;
pub(crate) mod moderation;
pub(crate) mod peers;
mod planner;
pub(crate) mod rate_limits;
pub(crate) mod recovery;
pub(crate) mod rtt;
mod sharing;
mod sizes;
pub(crate) mod stale;
pub(crate) mod traffic;
pub(crate) mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use throng_protocol::cluster::{NodeStatus, Refusal, ShardStatus};
use throng_protocol::code::Code;
use throng_protocol::ids::{AppId, GroupId, NodeId, ShardId};
use throng_protocol::placement::{META_SHARD, PlacementKey, Plane};
use throng_protocol::sort;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::counters::Counters;
use crate::raft::{GroupParts, leaderless_timeout};
use crate::refusal::refused;
use crate::settings::CoreSettings;
use crate::shard::ShardHost;
use crate::shard::replica::Replica;
use clock_skew::ClockSkew;
use health::Health;
use heartbeats::Heartbeats;
use identity::Identity;
use leader_placement::Leaders;
use map::{ClusterState, ClusterWatch};
use peers::Peers;
use rate_limits::RateLimits;
use rtt::RttMonitor;
use stale::StoreChecks;
use versions::VersionState;

/// This node's replicas and its view of the other nodes.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub shards: ShardHost,
    /// The map, the cluster keys and the cluster version.
    pub metadata: ClusterWatch,
    pub peers: Arc<Peers>,
    pub identity: Identity,
    /// How long a peer may miss heartbeats before it counts as unresponsive.
    pub peer_timeout: Duration,
    pub heartbeats: Heartbeats,
    pub health: Health,
    pub detector: failure_detector::FailureDetector,
    pub sharing: sharing::QueueSharing,
    pub skew: ClockSkew,
    pub rtt: RttMonitor,
    pub store_checks: StoreChecks,
    pub recovery_guard: recovery::Guard,
    /// The operator's leader preferences.
    pub leaders: Leaders,
    pub versions: VersionState,
    pub rate_limits: RateLimits,
    pub moderation: moderation::Moderation,
    pub local: membership::LocalNode,
    /// Cancelled when the node begins a graceful shutdown.
    pub draining: CancellationToken,
    /// Cancelled when the node gives up leadership until its next restart.
    pub campaigning_stopped: CancellationToken,
}

impl Cluster {
    /// This node's id.
    pub fn id(&self) -> NodeId {
        self.shards.context().node
    }

    /// The wall clock, in Unix milliseconds.
    pub fn now_ms(&self) -> u64 {
        self.shards.context().clock.now_ms()
    }

    /// The current settings of the node: `borrow()` reads them, and `subscribe()` follows reloads.
    pub fn settings(&self) -> &watch::Sender<CoreSettings> {
        &self.shards.context().settings
    }

    pub fn counters(&self) -> &Counters {
        &self.shards.context().counters
    }

    /// The shards on which this node is a voter but runs no replica, each with the reason.
    pub fn missing_replicas(&self) -> BTreeMap<ShardId, String> {
        let corrupt = self.shards.corrupt().into_iter();
        let mut missing: BTreeMap<_, _> = corrupt
            .map(|(shard, reason)| (shard, format!("cannot be opened: {reason}")))
            .collect();
        if let Some(state) = self.metadata.current() {
            for shard in &state.map.shards {
                if shard.voters.contains(&self.id())
                    && self.shards.get(shard.id).is_none()
                    && !self.is_remote(shard.id)
                {
                    missing
                        .entry(shard.id)
                        .or_insert_with(|| "is not running on this node".to_owned());
                }
            }
        }
        missing
    }

    /// A snapshot of this node's replicas, ascending by shard.
    pub fn replicas(&self) -> std::vec::IntoIter<Arc<Replica>> {
        self.shards.all().into_iter()
    }

    /// The tasks of this layer that start and stop with a replica: joining its group, and following the map and the cluster version.
    pub fn replica_tasks(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        unstarted: Option<GroupParts>,
    ) -> Vec<BoxFuture<'static, ()>> {
        recovery::hold_replicas(self);
        // A replica that starts late inherits the node's restrictions.
        if self.campaigning_stopped.is_cancelled() || self.skew.offset_ms() != 0 {
            replica.handle().set_may_campaign(false);
        }
        let mut tasks = vec![
            join::run(Arc::clone(self), Arc::clone(replica), unstarted).boxed(),
            membership::reconcile(Arc::clone(self), Arc::clone(replica)).boxed(),
        ];
        if replica.shard() != META_SHARD {
            tasks.push(versions::track_meta_version(Arc::clone(self), Arc::clone(replica)).boxed());
        }
        tasks
    }

    /// The shards that this node leads with a quorum and can serve.
    pub fn led_shards(&self) -> Vec<ShardId> {
        let serves = |replica: &Arc<Replica>| {
            replica.leader() == Some(self.id())
                && replica.failure().is_none()
                && !replica.is_transfer_only()
                && replica.recovery_wait().is_none()
        };
        self.replicas()
            .filter(serves)
            .map(|replica| replica.shard())
            .collect()
    }

    /// The other core nodes of the map; until there is a map, the other initial voters of this node's replicas.
    pub fn other_nodes(&self) -> BTreeSet<NodeId> {
        let nodes: BTreeSet<NodeId> = match self.metadata.current() {
            Some(state) => state.map.nodes.iter().map(|node| node.id).collect(),
            None => {
                let voters = self.replicas().flat_map(|replica| replica.voters().to_vec());
                voters.collect()
            }
        };
        nodes.into_iter().filter(|node| *node != self.id()).collect()
    }

    /// The shard's voters in the map's order, without those that the replica's Raft group does not count as voters.
    pub fn voters_of(&self, replica: &Replica) -> Vec<NodeId> {
        let mut voters = match self.metadata.voters(replica.shard()) {
            voters if voters.is_empty() => replica.voters().to_vec(),
            voters => voters,
        };
        if let Some(group) = replica.handle().members() {
            voters.retain(|node| group.voters.contains(node));
        }
        voters
    }

    /// Whether a shard's established replicas are on other nodes. A replica on this node is then incoming, outgoing or still forming.
    pub fn is_remote(&self, shard: ShardId) -> bool {
        let Some(state) = self.metadata.current().filter(|_| shard != META_SHARD) else {
            return false;
        };
        let is_needed = state
            .map
            .shard(shard)
            .is_some_and(|info| info.voters.contains(&self.id()));
        state.map.has(self.id()) && (!is_needed || state.placement.is_incoming(shard, self.id()))
    }

    /// The shards of the map; until there is one, those of this node.
    pub fn shard_ids(&self) -> Vec<ShardId> {
        match self.metadata.current() {
            Some(state) => state.map.shards.iter().map(|shard| shard.id).collect(),
            None => self.replicas().map(|replica| replica.shard()).collect(),
        }
    }

    /// Stops this node from standing for election until it restarts. The caller transfers the shards that it leads.
    pub fn stop_campaigning(&self) {
        self.campaigning_stopped.cancel();
        for replica in self.replicas() {
            replica.handle().set_may_campaign(false);
        }
    }

    /// Whether an operator has removed this node from the cluster.
    pub fn is_removed(&self) -> bool {
        self.state().is_ok() && !self.peers.members().contains(&self.id())
    }

    /// Whether this node was removed and no shard counts its vote any more, so that it can be stopped.
    pub fn is_released(&self) -> bool {
        self.is_removed() && self.local.has_no_vote()
    }

    /// The round trip to the farthest follower of a shard's nearest live quorum; zero if none is needed or known.
    pub fn quorum_round_trip(&self, replica: &Replica) -> Duration {
        let voters = self.voters_of(replica);
        let is_live = |node: &&NodeId| self.peers.is_alive(**node, self.peer_timeout);
        let followers = voters.iter().filter(is_live);
        let mut round_trips: Vec<Duration> = followers
            .filter_map(|node| self.peers.path(*node)?.round_trip)
            .collect();
        round_trips.sort_unstable();
        round_trips
            .into_iter()
            .take(voters.len() / 2)
            .max()
            .unwrap_or_default()
    }

    /// Extends a timeout for a quorum by the round trips to the farthest peer.
    pub fn quorum_timeout(&self, base: Duration) -> Duration {
        let others = self.other_nodes().into_iter();
        let timeouts = others.map(|node| self.peers.timeout_for(node, base));
        timeouts.max().unwrap_or(base)
    }

    /// The status of this node's replicas, ascending by shard, including those that could not be opened.
    pub fn status(&self) -> NodeStatus {
        let corrupt = self
            .shards
            .corrupt()
            .into_iter()
            .map(|(shard, reason)| ShardStatus {
                shard,
                leader: None,
                term: 0,
                last_log: 0,
                applied: 0,
                failed: Some(reason),
            });
        let mut shards: Vec<ShardStatus> = self
            .replicas()
            .map(|replica| replica.status())
            .chain(corrupt)
            .collect();
        sort::sort_by_key(&mut shards, |status| status.shard);
        NodeStatus {
            node: self.id(),
            shards,
            snapshot: self.shards.raft().snapshot_progress(),
            recently_shed: self.counters().overloads.recent(),
        }
    }

    /// The map, the keys and the cluster version; refused until the cluster is bootstrapped.
    pub fn state(&self) -> Result<Arc<ClusterState>, Refusal> {
        let state = self.metadata.current();
        state.ok_or_else(|| refused(Code::Unavailable, "the cluster is starting and has no map yet"))
    }

    /// The shard that owns a key in the current map.
    pub fn shard_of(&self, key: PlacementKey<'_>) -> Result<ShardId, Refusal> {
        let state = self.state()?;
        let shard = state.map.shard_of(key);
        shard.map(|shard| shard.id).ok_or_else(|| {
            refused(
                Code::Unavailable,
                format!("plane {:?} has no shards", key.plane()),
            )
        })
    }

    /// This node's replica of a shard; without one, a redirect to a node that has one.
    pub fn replica(&self, shard: ShardId) -> Result<Arc<Replica>, Refusal> {
        let replica = self.replica_even_if_closed(shard)?;
        match replica.is_closed() {
            true => Err(refused(
                Code::Unavailable,
                format!("shard {shard} is being recovered"),
            )),
            false => Ok(replica),
        }
    }

    /// [`Self::replica`] for the requests by which a recovered shard is reconciled.
    pub fn replica_even_if_closed(&self, shard: ShardId) -> Result<Arc<Replica>, Refusal> {
        if let Some(replica) = self.shards.get(shard).filter(|replica| !replica.is_held()) {
            return Ok(replica);
        }
        if let Some(reason) = self.shards.corrupt().get(&shard) {
            let text = format!("this node's replica of shard {shard} cannot be opened: {reason}");
            return Err(refused(Code::StoreFailed, text));
        }
        let voters = self.metadata.voters(shard);
        if voters.is_empty() {
            // This node's map may predate the addition of a message shard.
            let may_be_new = self.state().is_ok_and(|state| state.map.may_be_added(shard));
            let code = if may_be_new {
                Code::Unavailable
            } else {
                Code::InvalidField
            };
            return Err(refused(code, format!("there is no shard {shard}")));
        }
        // The map may name this node although its replica is stopped.
        let other = voters.into_iter().find(|node| *node != self.id());
        let leader = self.claimed_leader(shard).or(other);
        Err(Refusal::NotLeader { leader })
    }

    /// Like [`Self::replica`], but also refuses a shard that is not of `plane`.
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

    /// This node's replica of a group's management shard.
    pub fn group_replica(&self, app: &AppId, group: &GroupId) -> Result<Arc<Replica>, Refusal> {
        self.replica(self.shard_of(PlacementKey::Group(app, group))?)
    }

    /// The most likely leader of a shard, for routing.
    pub fn known_leader(&self, shard: ShardId) -> Option<NodeId> {
        match self.shards.get(shard) {
            // A replica learns of a new leader only after it has stored the vote.
            Some(replica) if self.disk_delay().is_stalled && !replica.handle().leadership().leads => {
                self.claimed_leader(shard).or_else(|| self.leader_of(shard))
            }
            Some(replica) if !self.is_remote(shard) => replica.handle().leadership().leader,
            _ => self.leader_of(shard),
        }
    }

    /// The node that leads a shard with a quorum, or did a moment ago.
    pub fn leader_of(&self, shard: ShardId) -> Option<NodeId> {
        let local_view = self.shards.get(shard).and_then(|replica| replica.leader());
        // A replica that was removed from its group learns of no later leader.
        if local_view != Some(self.id()) && self.is_remote(shard) {
            self.claimed_leader(shard).or(local_view)
        } else {
            local_view.or_else(|| self.claimed_leader(shard))
        }
    }

    fn claimed_leader(&self, shard: ShardId) -> Option<NodeId> {
        self.heartbeats
            .claimed_leader(shard, leaderless_timeout(self.shards.context().timing))
    }

    /// A voter of a shard in round-robin order, for a caller that knows no leader.
    pub fn voter(&self, shard: ShardId, attempt: usize) -> Option<NodeId> {
        let mut voters = self.metadata.voters(shard);
        if voters.is_empty() {
            voters = self.shards.get(shard)?.voters().to_vec();
        }
        voters.get(attempt % voters.len().max(1)).copied()
    }
}
