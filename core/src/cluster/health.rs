//! This node's view of the [model](crate::safety), from its map and its peers' heartbeats, and the drain that is checked against it.
//!
//! Drains need mutual exclusion without a coordinator. As in Dekker's algorithm, a node first raises a flag and then reads those of its
//! peers, so of two concurrent drains at least one sees the other. The lower id waits for the higher one to withdraw.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use throng_protocol::cluster::{NodeOverview, NodeState, ShardSizes, ShardsReport};
use throng_protocol::encoding::Since;
use throng_protocol::ids::{NodeId, Region, ShardId};
use throng_protocol::model::ClusterVersion;
use throng_protocol::placement::{META_SHARD, Plane};
use throng_raft_store::metrics::SealerStatus;
use throng_state::query;
use tokio::time::{Instant, sleep};
use tokio_util::task::TaskTracker;

use crate::cluster::{Cluster, heartbeats};
use crate::limits::READY_LAG_MAX;
use crate::safety::{Fault, Model, NodeHealth, Problem};
use crate::shard::replica::Replica;

/// How often a drain is checked, a heartbeat interval apart, while a concurrent one has yet to withdraw.
const DRAIN_CHECKS_MAX: usize = 5;

/// The part of a node heartbeat that concerns the sender's health. An older release sends none, and counts as healthy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    health: NodeHealth,
    zone: Option<Region>,
    /// How long a write is likely to wait for the sender's disk.
    #[serde(with = "Since::<5>")]
    disk_delay_ms: u32,
    #[serde(with = "Since::<5>")]
    is_disk_stalled: bool,
    /// Whether the sender's path to a running node is cut; `None` from a release that reports no paths.
    #[serde(with = "Since::<5>")]
    has_cut: Option<bool>,
    /// The sender's replicas that are [full](super::sizes).
    #[serde(with = "Since::<5>")]
    full: BTreeSet<ShardId>,
}

/// The inputs of the model that are not in the map.
#[derive(Debug, Default)]
pub(crate) struct Health {
    /// The last report of each member.
    peers: Mutex<BTreeMap<NodeId, Report>>,
    /// When this node learned of each unfinished move.
    moves: Mutex<BTreeMap<ShardId, Instant>>,
    /// This node's faults at the last tick, so that a heartbeat does not inspect every replica for every peer.
    faults: Mutex<Option<BTreeMap<ShardId, Fault>>>,
    /// This node's full replicas at the last tick.
    full: Mutex<BTreeSet<ShardId>>,
    /// Has a token for each drain that is being checked.
    drain_checks: TaskTracker,
}

impl Health {
    /// The lag of a peer's disk, by its last report.
    pub(super) fn disk_delay(&self, node: NodeId) -> Duration {
        let ms = self
            .peers
            .lock()
            .get(&node)
            .map_or(0, |report| report.disk_delay_ms);
        Duration::from_millis(ms.into())
    }

    pub(super) fn is_disk_stalled(&self, node: NodeId) -> bool {
        self.peers
            .lock()
            .get(&node)
            .is_some_and(|report| report.is_disk_stalled)
    }

    pub(super) fn has_partition(&self, node: NodeId) -> Option<bool> {
        self.peers.lock().get(&node)?.has_cut
    }

    /// Whether a peer receives the heartbeats of `other`; `None` if it does not report that.
    pub(super) fn receives_from(&self, node: NodeId, other: NodeId) -> Option<bool> {
        let peers = self.peers.lock();
        let report = peers.get(&node).filter(|report| report.has_cut.is_some())?;
        Some(!report.health.unreachable.contains(&other))
    }

    /// The message shards that this node or a peer that `is_alive` reports as full.
    pub(super) fn full_shards(&self, is_alive: &dyn Fn(NodeId) -> bool) -> BTreeSet<ShardId> {
        let mut full = self.full.lock().clone();
        for (node, report) in self.peers.lock().iter() {
            if !report.full.is_empty() && is_alive(*node) {
                full.extend(&report.full);
            }
        }
        full
    }

    pub(super) fn record(&self, node: NodeId, report: Option<Report>) {
        let mut peers = self.peers.lock();
        match report {
            Some(report) => peers.insert(node, report),
            None => peers.remove(&node),
        };
    }
}

/// Call once per heartbeat interval.
pub(super) fn on_tick(cluster: &Cluster) {
    let faults = faults(cluster);
    *cluster.health.faults.lock() = Some(faults);
    let full = cluster.local_sizes().full;
    *cluster.health.full.lock() = full;
    let Some(state) = cluster.metadata.current() else {
        return;
    };
    cluster.health.peers.lock().retain(|node, _| state.map.has(*node));
    let mut moves = cluster.health.moves.lock();
    moves.retain(|shard, _| state.placement.moving.contains_key(shard));
    for shard in state.placement.moving.keys() {
        moves.entry(*shard).or_insert_with(Instant::now);
    }
}

fn faults(cluster: &Cluster) -> BTreeMap<ShardId, Fault> {
    let fault = |replica: &Replica| {
        let lags = || !replica.handle().has_caught_up() || replica.handle().lag() > READY_LAG_MAX;
        Fault::of(&replica.status()).or_else(|| lags().then_some(Fault::Lagging))
    };
    let missing = cluster.missing_replicas().into_keys();
    let mut faults: BTreeMap<_, _> = missing.map(|shard| (shard, Fault::NoData)).collect();
    faults.extend(
        cluster
            .replicas()
            .filter_map(|replica| Some((replica.shard(), fault(&replica)?))),
    );
    faults
}

/// This node's report.
pub(super) fn report(cluster: &Cluster) -> Report {
    let cached = cluster.health.faults.lock().clone();
    let disk = cluster.disk_delay();
    Report {
        health: NodeHealth {
            state: cluster.local_state(),
            faults: cached.unwrap_or_else(|| faults(cluster)),
            unreachable: cluster.unreachable_peers(),
        },
        zone: cluster.zone(),
        disk_delay_ms: u32::try_from(disk.worst().as_millis()).unwrap_or(u32::MAX),
        is_disk_stalled: disk.is_stalled,
        has_cut: Some(!cluster.partitioned_peers().is_empty()),
        full: cluster.health.full.lock().clone(),
    }
}

impl Cluster {
    /// This node's failure domain.
    pub fn zone(&self) -> Option<Region> {
        let zone = self.settings().borrow().zone.clone();
        zone.or_else(|| self.leaders.regions.get(&self.id()).cloned())
    }

    fn local_state(&self) -> NodeState {
        // Read in the order in which a drain sets them, so that it is never missed between the two.
        let is_draining = !self.health.drain_checks.is_empty();
        let states = [
            (self.store_checks.stale_detected.is_cancelled(), NodeState::Stale),
            (self.shards.halted().is_some(), NodeState::Halted),
            (self.metadata.current().is_none(), NodeState::Empty),
            (self.campaigning_stopped.is_cancelled(), NodeState::Drained),
            (is_draining, NodeState::Draining),
        ];
        states
            .into_iter()
            .find_map(|(holds, state)| holds.then_some(state))
            .unwrap_or_default()
    }

    /// The state of this node, or the one in a peer's last heartbeat.
    pub fn reported_state(&self, node: NodeId) -> NodeState {
        if node == self.id() {
            return self.local_state();
        }
        let peers = self.health.peers.lock();
        peers
            .get(&node)
            .map_or(NodeState::Up, |report| report.health.state)
    }

    /// The model as of the last heartbeats; `None` without a map.
    pub fn model(&self) -> Option<Model> {
        let state = self.metadata.current()?;
        let mut model = Model {
            report: ShardsReport {
                map: state.map.clone(),
                placement: state.placement.clone(),
                voters: BTreeMap::new(),
                sizes: ShardSizes {
                    full: self.full_shards(),
                    ..ShardSizes::default()
                },
            },
            nodes: BTreeMap::new(),
            level: Some(state.level),
        };
        let local_report = report(self);
        let mut reports = self.health.peers.lock().clone();
        reports.insert(self.id(), local_report);
        for node in model.members() {
            let report = reports.remove(&node);
            if let Some(Report { zone, .. }) = &report {
                model.report.placement.zones.remove(&node);
                model
                    .report
                    .placement
                    .zones
                    .extend(zone.clone().map(|zone| (node, zone)));
            }
            if node == self.id() || self.peers.is_alive(node, self.peer_timeout) {
                model.nodes.insert(node, report.unwrap_or_default().health);
            }
        }
        for replica in self
            .replicas()
            .filter(|replica| model.works(self.id(), replica.shard()))
            .collect::<Vec<_>>()
        {
            // A replica that has left its group learns of no later voters.
            let group = replica
                .handle()
                .members()
                .filter(|group| !group.is_changing && !self.is_remote(group.shard));
            model
                .report
                .voters
                .extend(group.map(|group| (group.shard, group.voters)));
        }
        Some(model)
    }

    /// The progress in percent of the replicas that have a backlog of old history, or may have one.
    fn sealing_progress(&self, shard_bytes: &BTreeMap<ShardId, u64>) -> BTreeMap<ShardId, u8> {
        let mut progress = BTreeMap::new();
        for replica in self.shards.all() {
            let shard = replica.shard();
            let sealer = (self.shards.store().metrics().sealing.replicas.lock())
                .get(&shard)
                .copied();
            // A sealer has no status before its first step.
            let is_starting = replica.plane() == Plane::Message
                && self.level() >= ClusterVersion::V5
                && replica.check().is_ok()
                && shard_bytes.get(&shard) >= Some(&SealerStatus::BACKLOG_BYTES_MIN);
            if let Some(percent) = sealer.map_or(is_starting.then_some(0), |sealer| sealer.progress) {
                progress.insert(shard, percent);
            }
        }
        progress
    }

    /// This node's state, and the ages of unfinished work.
    pub fn overview(&self) -> NodeOverview {
        let mut overview = NodeOverview::default();
        overview.state = self.local_state();
        overview.level = self.level().number();
        let moves = self.health.moves.lock().clone().into_iter();
        overview.move_seconds = moves
            .map(|(shard, since)| (shard, since.elapsed().as_secs()))
            .collect();
        let lagging = faults(self)
            .into_iter()
            .filter(|(_, fault)| *fault == Fault::Lagging);
        overview.lagging = lagging.map(|(shard, _)| shard).collect();
        overview.disk_latency_ms = u64::try_from(self.disk_delay().recent.as_millis()).unwrap_or(u64::MAX);
        overview.unreachable = self.unreachable_peers();
        overview.shard_bytes = self.local_sizes().bytes;
        overview.sealing = self.sealing_progress(&overview.shard_bytes);
        let meta = self.shards.get(META_SHARD);
        let jobs = meta
            .and_then(|meta| meta.read_blocking(query::erasure_jobs).ok())
            .unwrap_or_default();
        let oldest_ms = jobs.iter().map(|job| job.requested_ms).min();
        overview.erasures = jobs.len() as u64;
        overview.oldest_erasure_seconds =
            oldest_ms.map_or(0, |at_ms| self.now_ms().saturating_sub(at_ms) / 1_000);
        overview
    }
}

/// Stops this node from standing for election, unless a shard needs it for its quorum.
pub(super) async fn resign_if_redundant(cluster: &Cluster) -> Result<(), Problem> {
    let local_id = cluster.id();
    let timing = cluster.shards.context().timing;
    let _flag = cluster.health.drain_checks.token();
    let mut checks = 0;
    loop {
        let exchanges = cluster.other_nodes().into_iter().map(|node| async move {
            let time_limit = cluster.peers.timeout_for(node, timing.election_max);
            (node, heartbeats::exchange(cluster, node, time_limit).await)
        });
        let responses = join_all(exchanges).await;
        let mut model = cluster.model().unwrap_or_default();
        // Only these responses are known to follow the flag. A recorded heartbeat may be older.
        for (node, response) in responses {
            model.nodes.remove(&node);
            model
                .nodes
                .extend(response.map(|report| (node, report.unwrap_or_default().health)));
        }
        let Err(problem) = model.check_stop(&[local_id]) else {
            cluster.stop_campaigning();
            return Ok(());
        };
        let is_concurrent_drain =
            |node: &NodeId| *node != local_id && model.state(*node) == NodeState::Draining;
        checks += 1;
        if checks == DRAIN_CHECKS_MAX
            || model.members().into_iter().filter(is_concurrent_drain).min() < Some(local_id)
        {
            return Err(problem);
        }
        sleep(timing.heartbeat).await;
    }
}
