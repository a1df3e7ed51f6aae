//! The task that transfers this node's shards to preferred nodes: one at a time, and only after their backoff has expired.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;
use throng_protocol::ids::NodeId;
use tokio::time::{Instant, sleep};

use super::backoff::Backoff;
use super::transfer::{blocker, transfer_leadership};
use crate::cluster::Cluster;
use crate::limits::LEADER_TRANSFER_INTERVAL;
use crate::shard::replica::Replica;

/// Checks for a transfer after each round of heartbeats, until dropped. Returns at once if no preference is configured.
pub(crate) async fn run(cluster: Arc<Cluster>) {
    let leaders = &cluster.leaders;
    if leaders.prefer.is_empty() {
        return;
    }
    let mut backoff = Backoff::new(Instant::now(), Duration::from_millis(leaders.quiet_ms));
    loop {
        cluster.heartbeats.next_round().await;
        let others = cluster.other_nodes();
        observe(&cluster, &others, &mut backoff);
        let Some((replica, to)) = next_transfer(&cluster, &others, &backoff) else {
            continue;
        };
        let shard = replica.shard();
        match transfer_leadership(&cluster, &replica, to).await {
            Ok(()) => {
                tracing::debug!(%shard, %to, "leadership transferred to a node preferred by `leaders.prefer`")
            }
            Err(reason) => {
                tracing::info!(%shard, %to, reason, "leadership transfer to a node preferred by `leaders.prefer` failed");
                backoff.record_failure(Instant::now(), shard);
            }
        }
        // Jitter keeps nodes from transferring shards in lockstep.
        let pause = LEADER_TRANSFER_INTERVAL.mul_f64(rand::rng().random_range(0.5..=1.5));
        sleep(pause).await;
    }
}

fn observe(cluster: &Cluster, others: &BTreeSet<NodeId>, backoff: &mut Backoff) {
    let now = Instant::now();
    let is_alive = |node: &NodeId| cluster.peers.is_alive(*node, cluster.peer_timeout);
    backoff.record_nodes(now, &others.iter().copied().filter(is_alive).collect());
    for replica in cluster.replicas() {
        if let Some(leader) = replica.leader() {
            backoff.record_leader(now, replica.shard(), leader, &cluster.leaders);
        }
    }
}

/// The next transfer: a shard that this node leads, and a preferred voter that can take it.
fn next_transfer(
    cluster: &Cluster,
    others: &BTreeSet<NodeId>,
    backoff: &Backoff,
) -> Option<(Arc<Replica>, NodeId)> {
    // A node that has stopped campaigning or has a skewed clock transfers its shards by other means.
    if cluster.campaigning_stopped.is_cancelled() || cluster.skew.offset_ms() != 0 {
        return None;
    }
    let now = Instant::now();
    // A node with a cut path would hand the shard back.
    let is_eligible = |node: NodeId| {
        backoff.is_stable(now, node)
            && blocker(cluster, node).is_none()
            && cluster.health.has_partition(node) != Some(true)
    };
    let eligible: BTreeSet<NodeId> = others.iter().copied().filter(|node| is_eligible(*node)).collect();
    cluster.replicas().find_map(|replica| {
        let leads = replica.leader() == Some(cluster.id()) && backoff.has_expired(now, replica.shard());
        let better = || {
            cluster
                .leaders
                .better_leader(cluster.id(), &cluster.voters_of(&replica), |node| {
                    eligible.contains(&node)
                })
        };
        let to = leads.then(better).flatten()?;
        Some((replica, to))
    })
}
