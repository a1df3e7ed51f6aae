//! Online recovery of shards that have lost their quorum: the plan, and the fencing of replicas from before a recovery.
//!
//! The new Raft group has member ids of a later generation, so no old replica can vote in it. But the lost replicas were a quorum of the
//! old group, and could serve if they returned together. A node that starts, or that has been isolated, therefore *holds* its replicas
//! until node heartbeats show that it has missed no recovery. Either of two sets of nodes must have known of one: a majority of the
//! meta shard's voters, or all other voters of the shard. The second keeps a shard independent of the meta shard.
//!
//! `core/src/node/hosting.rs` starts the new group and deletes obsolete replicas, and `core/src/dispatch/recovery.rs` reconciles the data.

pub(crate) mod plan;

use std::collections::BTreeMap;

use parking_lot::Mutex;
use throng_planted::planted;
use throng_protocol::cluster::recovery::{RecoveryReply, ReplicaReport};
use throng_protocol::ids::NodeId;
use throng_protocol::placement::META_SHARD;
use throng_raft_store::Member;
use tokio::time::Instant;

use super::Cluster;
use super::map::ClusterState;
use crate::limits::{CALL_ATTEMPT_TIMEOUT, RECOVERY_ISOLATION};
use crate::shard::replica::Replica;

/// The evidence that this node has missed no recovery.
#[derive(Debug, Default)]
pub(crate) struct Guard(Mutex<Evidence>);

#[derive(Debug, Default)]
struct Evidence {
    /// Whether a majority of the meta shard's voters has confirmed that.
    is_confirmed: bool,
    /// Until then, the last recovery that each peer has reported.
    reported: BTreeMap<NodeId, u32>,
    last_heartbeat: Option<Instant>,
}

impl Evidence {
    fn expire(&mut self) {
        if self
            .last_heartbeat
            .is_some_and(|at| at.elapsed() > RECOVERY_ISOLATION)
        {
            *self = Self::default();
        }
    }
}

/// Whether a replica is from before the last recovery of its shard.
pub(crate) fn is_obsolete(state: &ClusterState, replica: &Replica) -> bool {
    let known = state
        .recoveries
        .get(&replica.shard())
        .zip(replica.handle().member());
    known.is_some_and(|(recovery, member)| Some(member) < Member::added(member.node, recovery.generation))
}

/// Notes the last recovery that a peer knows.
pub(super) fn on_heartbeat(cluster: &Cluster, from: NodeId, last_recovery: Option<u32>) {
    let mut evidence = cluster.recovery_guard.0.lock();
    evidence.expire();
    evidence.last_heartbeat = Some(Instant::now());
    if !evidence.is_confirmed {
        evidence.reported.extend(last_recovery.map(|tick| (from, tick)));
        drop(evidence);
        hold_replicas(cluster);
    }
}

/// Holds the replicas that are or may be obsolete, and releases the others.
pub(crate) fn hold_replicas(cluster: &Cluster) {
    // The lock also orders concurrent calls, so that none applies an older state.
    let mut evidence = cluster.recovery_guard.0.lock();
    let Some(state) = cluster.metadata.current() else {
        return;
    };
    evidence.expire();
    let (me, known) = (cluster.id(), state.last_recovery());
    let is_behind = evidence.reported.values().any(|tick| *tick > known);
    let agreeing = |evidence: &Evidence, shard| {
        let voters = state.map.shard(shard).map_or(&[][..], |info| &info.voters);
        let agrees = |node: &&NodeId| !is_behind && (**node == me || evidence.reported.contains_key(*node));
        (voters.iter().filter(agrees).count(), voters.len())
    };
    // While every node holds every shard, a shard loses its quorum only together with the meta shard, and is never recovered alone.
    let (count, voters) = agreeing(&evidence, META_SHARD);
    if count * 2 > voters || state.placement.replicas.is_none() || planted!("lost_replicas_form_quorum") {
        evidence.is_confirmed = true;
        evidence.reported.clear();
    }
    for replica in cluster.replicas().filter(|replica| replica.shard() != META_SHARD) {
        let (count, voters) = agreeing(&evidence, replica.shard());
        let is_current = evidence.is_confirmed || count == voters;
        cluster
            .shards
            .hold(&replica, !is_current || is_obsolete(&state, &replica));
    }
}

/// This node's replicas, for the plan of a recovery.
pub(crate) fn report(cluster: &Cluster) -> std::io::Result<RecoveryReply> {
    let (state, damaged) = (cluster.metadata.current(), cluster.shards.damaged());
    let replicas = cluster.shards.store().shard_copies()?.into_iter().map(|copy| {
        let replica = cluster.shards.get(copy.shard);
        let failure = replica.as_ref().and_then(|replica| replica.failure());
        let current =
            replica.filter(|replica| state.as_ref().is_some_and(|state| !is_obsolete(state, replica)));
        let group = current.as_ref().and_then(|replica| replica.handle().members());
        ReplicaReport {
            copy,
            is_joint: group.as_ref().is_some_and(|group| group.is_changing),
            voters: group.map(|group| group.voters).unwrap_or_default(),
            leads: current.is_some_and(|replica| replica.leader() == Some(cluster.id())),
            failure: failure.or_else(|| damaged.get(&copy.shard).cloned()),
        }
    });
    let silence = cluster.peer_timeout.min(CALL_ATTEMPT_TIMEOUT);
    let peers = cluster.peers.known().into_iter();
    Ok(RecoveryReply::Replicas {
        alive: peers
            .filter(|node| cluster.peers.is_alive(*node, silence))
            .collect(),
        replicas: replicas.collect(),
        is_available: state.is_some()
            && cluster.shards.halted().is_none()
            && !cluster.abdicated.is_cancelled(),
    })
}
