//! The failure detector for grey failures: a leader resigns if its disk is stalled, or if it hears no quorum (CheckQuorum).
//!
//! Such a leader still sends heartbeats, so its followers would never replace it. All ages count only time in which this process ran:
//! after a pause, it has had no chance to hear a peer or to finish a write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use throng_planted::planted;
use throng_protocol::ids::NodeId;
use tokio::time::Instant;

use super::Cluster;
use super::leader_placement::obstacle;
use crate::safety::{Model, is_majority};
use crate::shard::disk_monitor::DiskDelay;
use crate::shard::replica::Replica;

/// An idle store gets a probe write this often, so that a hung disk is known before a message or a drain relies on it.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Replaces it while a peer's disk lags by this much and this node's does not, since that peer may soon need a successor.
const URGENT_PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// A successor's quorum must have disks that lag this many times less. Disks that stall together then cause no election.
const DISK_ADVANTAGE: u32 = 3;

/// The silences of this node's peers.
#[derive(Debug, Default)]
pub(crate) struct FailureDetector {
    last_tick: Mutex<Option<Instant>>,
    /// The time since each peer's last node heartbeat.
    silences: Mutex<BTreeMap<NodeId, Duration>>,
}

impl FailureDetector {
    fn silent_for(&self, time: Duration) -> BTreeSet<NodeId> {
        let silences = self.silences.lock();
        let silent = silences.iter().filter(|(_, silence)| **silence >= time);
        silent.map(|(node, _)| *node).collect()
    }
}

impl Cluster {
    pub fn disk_delay(&self) -> DiskDelay {
        self.shards.context().disk.delay()
    }

    /// The members from which no heartbeat arrives, because they are down or the path from them is cut.
    pub fn unreachable_peers(&self) -> BTreeSet<NodeId> {
        self.detector.silent_for(self.peer_timeout)
    }
}

/// Call once per heartbeat interval.
pub(super) fn on_tick(cluster: &Cluster) {
    let (now, context) = (Instant::now(), cluster.shards.context());
    let gap = now - cluster.detector.last_tick.lock().replace(now).unwrap_or(now);
    let elapsed = gap.min(2 * context.timing.heartbeat);
    {
        let (others, mut silences) = (cluster.others(), cluster.detector.silences.lock());
        silences.retain(|node, _| others.contains(node) && !cluster.peers.is_alive(*node, gap));
        silences.values_mut().for_each(|silence| *silence += elapsed);
        for node in others {
            silences.entry(node).or_default();
        }
    }
    let was_stalled = cluster.disk_delay().is_stalled;
    context.disk.sample(cluster.shards.store().metrics(), elapsed);
    let disk = cluster.disk_delay();
    match (was_stalled, disk.is_stalled) {
        (false, true) => {
            tracing::error!(waited = ?disk.worst(), "the disk is stalled: this node counts as failed until it syncs again")
        }
        (true, false) => tracing::info!("the disk syncs again"),
        _ => {}
    }
    probe_if_idle(cluster, disk);
    resign_if_deaf(cluster);
    if let Some(model) = disk.is_stalled.then(|| cluster.model()).flatten()
        && !planted!("hung_leader_stays")
    {
        for replica in led(cluster) {
            if let Some(to) = successor(cluster, &model, &replica, disk) {
                tracing::warn!(shard = %replica.shard(), %to, "resigning as leader, because the disk is stalled");
                replica.handle().resign(Some(to));
            }
        }
    }
}

fn led(cluster: &Cluster) -> impl Iterator<Item = std::sync::Arc<Replica>> {
    cluster
        .replicas()
        .filter(|replica| replica.handle().leadership().leads)
}

fn probe_if_idle(cluster: &Cluster, disk: DiskDelay) {
    let lags = |node: NodeId| cluster.health.disk_delay(node) >= URGENT_PROBE_INTERVAL;
    let is_urgent = || disk.worst() < URGENT_PROBE_INTERVAL && cluster.others().into_iter().any(lags);
    let idle = cluster.shards.context().disk.idle();
    let is_due = idle >= PROBE_INTERVAL || (idle >= URGENT_PROBE_INTERVAL && is_urgent());
    if is_due && cluster.shards.halted().is_none() && cluster.shards.store().failure().is_none() {
        cluster.shards.store().probe();
    }
}

/// A leader tolerates the same silence of its followers as they do of it. Node heartbeats count as well as Raft's acks, which followers
/// with slow disks delay.
fn resign_if_deaf(cluster: &Cluster) {
    let timing = cluster.shards.context().timing;
    let patience = timing.election_max + timing.election_min;
    let silent = cluster.detector.silent_for(patience);
    if silent.is_empty() || planted!("deaf_leader_stays") {
        return;
    }
    for replica in led(cluster) {
        let handle = replica.handle();
        let confirmed = handle.last_quorum_ack().max(handle.leadership().since);
        if confirmed.is_some_and(|at| at.elapsed() >= patience)
            && let Some(group) = handle.members()
            && !is_majority(&group.voters, &|node| !silent.contains(&node))
        {
            tracing::warn!(shard = %replica.shard(), "resigning as leader, because no quorum responds");
            handle.resign(None);
        }
    }
}

/// The most preferred voter that can lead a shard without this node.
fn successor(cluster: &Cluster, model: &Model, replica: &Replica, disk: DiskDelay) -> Option<NodeId> {
    let voters = cluster.voters_of(replica);
    let is_healthy = |node: &NodeId| {
        *node != cluster.id()
            && model.works(*node, replica.shard())
            && DISK_ADVANTAGE * cluster.health.disk_delay(*node) < disk.worst()
    };
    let healthy: Vec<NodeId> = voters.iter().copied().filter(is_healthy).collect();
    let can_lead = |node: &NodeId| {
        model.reaches_majority(*node, &healthy, &voters) && obstacle(cluster, *node).is_none()
    };
    let candidates = healthy.iter().copied().filter(can_lead);
    candidates.min_by_key(|node| cluster.leaders.rank(*node))
}
