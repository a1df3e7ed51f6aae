//! The task that hands a node's shards to nodes that are preferred to it: one after the other, and only what is quiet.

use std::collections::BTreeSet;
use std::sync::Arc;

use std::time::Duration;

use rand::Rng as _;
use throng_protocol::ids::NodeId;
use tokio::time::{Instant, sleep};

use super::backoff::Calm;
use super::transfer::{hand_over, hindrance};
use crate::cluster::Cluster;
use crate::limits::LEADER_PAUSE;
use crate::shard::replica::Replica;

/// Looks at each round of heartbeats until dropped. Without a wish there is nothing to do.
pub(crate) async fn run(cluster: Arc<Cluster>) {
    let leaders = &cluster.placement;
    if leaders.prefer.is_empty() {
        return;
    }
    let mut calm = Calm::begin(Instant::now(), Duration::from_millis(leaders.quiet_ms));
    loop {
        cluster.heartbeats.next_round().await;
        let others = cluster.others();
        note(&cluster, &others, &mut calm);
        let Some((replica, to)) = next(&cluster, &others, &calm) else {
            continue;
        };
        let shard = replica.shard();
        match hand_over(&cluster, &replica, to).await {
            Ok(()) => tracing::debug!(%shard, %to, "`leaders.prefer` names that core node before this one"),
            Err(reason) => {
                tracing::info!(%shard, %to, reason, "a shard stays, though `leaders.prefer` names that core node first");
                calm.fall(Instant::now(), shard);
            }
        }
        // Nodes that hand over at the same time do not go on doing so in step.
        let pause = LEADER_PAUSE.mul_f64(rand::rng().random_range(0.5..=1.5));
        sleep(pause).await;
    }
}

fn note(cluster: &Cluster, others: &BTreeSet<NodeId>, calm: &mut Calm) {
    let now = Instant::now();
    let heard = |node: &NodeId| cluster.peers.heard(*node, cluster.peer_timeout);
    calm.note_nodes(now, &others.iter().copied().filter(heard).collect());
    for replica in cluster.replicas() {
        if let Some(leader) = replica.leader() {
            calm.note_leader(now, replica.shard(), leader, &cluster.placement);
        }
    }
}

/// A shard that this node leads and another one is to lead.
fn next(cluster: &Cluster, others: &BTreeSet<NodeId>, calm: &Calm) -> Option<(Arc<Replica>, NodeId)> {
    // Whoever stops hands everything over, and so does a clock that is wrong.
    if cluster.resting.is_cancelled() || cluster.skew.offset_ms() != 0 {
        return None;
    }
    let now = Instant::now();
    let can = |node: NodeId| calm.is_steady(now, node) && hindrance(cluster, node).is_none();
    let able: BTreeSet<NodeId> = others.iter().copied().filter(|node| can(*node)).collect();
    cluster.replicas().find_map(|replica| {
        let leads = replica.leader() == Some(cluster.id()) && calm.is_settled(now, replica.shard());
        let better = || {
            cluster
                .placement
                .better(cluster.id(), &cluster.voters_of(&replica), |node| {
                    able.contains(&node)
                })
        };
        let to = leads.then(better).flatten()?;
        Some((replica, to))
    })
}
