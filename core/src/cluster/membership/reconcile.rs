//! What nodes do when the map has others than before.

use std::sync::Arc;

use throng_protocol::cluster::{MetaRequest, Reply, Request};
use throng_protocol::placement::{ClusterMap, META_SHARD};
use tokio::time::sleep;

use crate::cluster::map::ClusterState;
use crate::core::Core;
use crate::limits::{CALL_ATTEMPT_TIMEOUT, MEMBERS_PAUSE, REMOVED_PAUSE};
use crate::node::hand_over;
use crate::shard::replica::Replica;

/// Whenever this node leads a shard, takes nodes out of its group that the map has no more. If that is this node itself, another one
/// leads first.
pub(crate) async fn follow(core: Arc<Core>, replica: Arc<Replica>) {
    let (mut cluster, mut leadership) = (core.cluster.subscribe(), replica.handle().watch_leadership());
    loop {
        cluster.mark_unchanged();
        let leads = leadership.borrow_and_update().leads;
        let is_done = !leads || core.cluster.current().is_none() || step(&core, &replica).await;
        tokio::select! {
            changed = cluster.changed() => if changed.is_err() { return },
            changed = leadership.changed() => if changed.is_err() { return },
            () = sleep(MEMBERS_PAUSE), if !is_done => {}
        }
    }
}

/// Takes the next step; tells whether none is left.
async fn step(core: &Core, replica: &Replica) -> bool {
    if core.is_removed() {
        hand_over(core, replica, core.peers().watch_leaving()).await;
        return false;
    }
    if !replica.handle().has_others_than(&core.peers().members()) {
        return true;
    }
    // This node may have missed that one of them was added. It goes by the map that it has after the answer: the one before may be older.
    let newest = super::newest_version(core).await;
    let state = core.cluster.current();
    let Some(state) = state.filter(|state| Some(state.map.version) == newest) else {
        return false;
    };
    let members = state.map.nodes.iter().map(|node| node.id).collect();
    match replica.handle().release(&members).await {
        Ok(is_done) => is_done,
        Err(reason) => {
            tracing::debug!(shard = %replica.shard(), reason, "the members of the shard are not as the map says yet");
            false
        }
    }
}

/// Notices that this node was removed, also while it did not run: then its own replica of the meta shard never hears of it, and the
/// others are asked.
pub(crate) async fn watch(core: Arc<Core>) {
    let (mut cluster, mut said) = (core.cluster.subscribe(), false);
    // The map of a node that has just started may be from before it came back, and the others tell it that first.
    sleep(REMOVED_PAUSE).await;
    loop {
        cluster.mark_unchanged();
        let is_removed = core.is_removed();
        if is_removed && !said {
            tracing::warn!(
                "this node was removed from its cluster: stop it; nothing needs its data folder any more"
            );
        }
        said = is_removed;
        tokio::select! {
            changed = cluster.changed() => if changed.is_err() { return },
            () = sleep(REMOVED_PAUSE) => look_for_newer_map(&core).await,
        }
    }
}

async fn look_for_newer_map(core: &Core) {
    let (Ok(meta), Some(known)) = (core.replica(META_SHARD), core.cluster.current()) else {
        return;
    };
    if meta.handle().is_led() {
        return;
    }
    for node in core.others() {
        let asked = core
            .peers()
            .ask(node, &Request::Meta(MetaRequest::Map), CALL_ATTEMPT_TIMEOUT);
        if let Ok(Ok(Reply::Map(map))) = asked.await
            && map.version > known.map.version
            && !map.has(core.id())
        {
            take(core, &known, map);
            return;
        }
    }
}

fn take(core: &Core, known: &ClusterState, map: ClusterMap) {
    core.peers().update(&map);
    core.cluster.set(ClusterState { map, ..known.clone() });
}
