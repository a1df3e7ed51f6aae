//! Reconciles Raft groups with the cluster map, and detects that this node was removed from it.

use std::sync::Arc;

use throng_protocol::cluster::{MetaRequest, Reply, Request};
use throng_protocol::placement::{ClusterMap, META_SHARD};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::cluster::map::ClusterState;
use crate::cluster::placement::evacuate;
use crate::limits::{CALL_ATTEMPT_TIMEOUT, RECONCILE_PAUSE, REMOVAL_CHECK_INTERVAL};
use crate::shard::replica::Replica;

/// Whenever this node leads a shard, takes nodes out of its group that the map has no more. If that is this node itself, another one
/// leads first.
pub(crate) async fn follow(cluster: Arc<Cluster>, replica: Arc<Replica>) {
    let (mut metadata, mut leadership) = (cluster.metadata.subscribe(), replica.handle().watch_leadership());
    loop {
        metadata.mark_unchanged();
        let leads = leadership.borrow_and_update().leads;
        let is_done = !leads || cluster.metadata.current().is_none() || step(&cluster, &replica).await;
        tokio::select! {
            changed = metadata.changed() => if changed.is_err() { return },
            changed = leadership.changed() => if changed.is_err() { return },
            () = sleep(RECONCILE_PAUSE), if !is_done => {}
        }
    }
}

/// Takes the next step; tells whether none is left.
async fn step(cluster: &Cluster, replica: &Replica) -> bool {
    if cluster.is_removed() {
        evacuate(cluster, replica).await;
        return false;
    }
    if !replica.handle().has_others_than(&cluster.peers.members()) {
        return true;
    }
    // This node may have missed that one of them was added. It goes by the map that it has after the answer: the one before may be older.
    let newest = super::newest_version(cluster).await;
    let state = cluster.metadata.current();
    let Some(state) = state.filter(|state| Some(state.map.version) == newest) else {
        return false;
    };
    let members = state.map.nodes.iter().map(|node| node.id).collect();
    match replica.handle().remove_departed(&members).await {
        Ok(is_done) => is_done,
        Err(reason) => {
            tracing::debug!(shard = %replica.shard(), reason, "the shard's membership does not match the map yet");
            false
        }
    }
}

/// Notices that this node was removed, also while it did not run: then its own replica of the meta shard never hears of it, and the
/// others are asked.
pub(crate) async fn watch(cluster: Arc<Cluster>) {
    let (mut metadata, mut logged) = (cluster.metadata.subscribe(), false);
    // The map of a node that has just started may be from before it came back, and the others tell it that first.
    sleep(REMOVAL_CHECK_INTERVAL).await;
    loop {
        metadata.mark_unchanged();
        let is_removed = cluster.is_removed();
        let is_released = is_removed && (logged || has_no_vote(&cluster).await);
        cluster.local.set_has_no_vote(is_released);
        if is_released && !logged {
            tracing::warn!(
                "this node was removed from its cluster: stop it; its data directory is no longer needed"
            );
        }
        logged = is_released;
        let is_leaving = is_removed && !is_released;
        let pause = if is_leaving {
            RECONCILE_PAUSE
        } else {
            REMOVAL_CHECK_INTERVAL
        };
        tokio::select! {
            changed = metadata.changed() => if changed.is_err() { return },
            () = sleep(pause) => check_removal(&cluster).await,
        }
    }
}

/// Whether the leaders of all shards have removed this node. Its own replicas may never receive that change.
async fn has_no_vote(cluster: &Cluster) -> bool {
    let Some(state) = cluster.metadata.current() else {
        return false;
    };
    super::survey(cluster, state.map.clone())
        .await
        .is_without(cluster.id())
}

/// Adopts a newer map that removes this node, or that restores it after a cancelled replacement.
async fn check_removal(cluster: &Cluster) {
    let (Ok(meta), Some(known)) = (cluster.replica(META_SHARD), cluster.metadata.current()) else {
        return;
    };
    let is_removed = cluster.is_removed();
    if meta.handle().has_leader() && !is_removed {
        return;
    }
    for node in cluster.others() {
        let asked = cluster
            .peers
            .request(node, &Request::Meta(MetaRequest::Map), CALL_ATTEMPT_TIMEOUT);
        if let Ok(Ok(Reply::Map(map))) = asked.await
            && map.version > known.map.version
            && (is_removed || !map.has(cluster.id()))
        {
            adopt_map(cluster, &known, map);
            return;
        }
    }
}

fn adopt_map(cluster: &Cluster, known: &ClusterState, map: ClusterMap) {
    cluster.peers.update(&map);
    cluster.metadata.set(ClusterState { map, ..known.clone() });
}
