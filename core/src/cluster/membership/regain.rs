//! Regaining votes after a cancelled replacement.
//!
//! The old node is in the map again, but some shards have already removed it. Its logs and votes are intact, so it joins these groups
//! under its old member id, as a learner first. It may have missed both maps, and therefore goes by the silence of a shard's leader.

use std::sync::Arc;

use futures_util::future::join_all;
use throng_protocol::ids::NodeId;
use tokio::time::sleep;

use crate::cluster::{Cluster, join};
use crate::limits::{JOIN_RETRY_PAUSE, VOTE_CHECK_INTERVAL};
use crate::shard::replica::Replica;

/// Requests a vote, until dropped, in each shard that seems to have removed this node although it is a member.
pub(crate) async fn regain_votes(cluster: Arc<Cluster>) {
    let mut is_joining = false;
    loop {
        sleep(if is_joining {
            JOIN_RETRY_PAUSE
        } else {
            VOTE_CHECK_INTERVAL
        })
        .await;
        is_joining = false;
        if cluster.is_removed() || !cluster.level().allows_reconfiguration() {
            continue;
        }
        let mut peers: Vec<NodeId> = cluster.others().into_iter().collect();
        peers.retain(|node| cluster.peers.is_alive(*node, cluster.peer_timeout));
        let replicas: Vec<Arc<Replica>> = cluster.replicas().collect();
        let steps: Vec<_> = replicas
            .iter()
            .map(|replica| step(&cluster, replica, &peers))
            .collect();
        is_joining = join_all(steps).await.contains(&true);
    }
}

/// Takes one step towards a missing vote. Returns whether the leader expects another.
async fn step(cluster: &Cluster, replica: &Replica, peers: &[NodeId]) -> bool {
    let handle = replica.handle();
    let (Some(member), Some(group)) = (handle.member(), handle.members()) else {
        return false;
    };
    let seems_removed = handle.is_leader_silent() || !group.voters.contains(&cluster.id());
    if !seems_removed || group.leads || handle.wait_reason().is_some() || replica.failure().is_some() {
        return false;
    }
    let answer = join::request_join(cluster, replica, peers, Some(member.life)).await;
    matches!(answer, Ok((_, false)))
}
