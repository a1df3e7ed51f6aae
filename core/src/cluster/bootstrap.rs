//! Cluster bootstrap, and the task that keeps this node's copy of the cluster metadata current.
//!
//! Every node of a new cluster derives the same initial map from its settings and starts its replicas from it. The first voter of
//! each shard initializes the Raft group (see `join`); the leader of the meta shard then raises all shards to the initial cluster
//! version, and last commits the map and the first cluster key. All steps are idempotent, so they run at every start.

use std::sync::Arc;
use std::time::Duration;

use throng_protocol::placement::ClusterMap;
use throng_state::Reply;
use throng_state::command::{ClusterKey, Command, MetaCommand};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::cluster::map::ClusterState;
use crate::shard::replica::Replica;

/// The id of a new cluster's first key.
const FIRST_KEY: u32 = 1;

/// The pause before a failed bootstrap attempt is retried.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Waits until this node leads the meta shard, and then commits the first map and key unless they exist.
pub(crate) async fn initialize(cluster: Arc<Cluster>, meta: Arc<Replica>, map: ClusterMap) {
    let mut leadership = meta.handle().watch_leadership();
    let mut logged = String::new();
    while leadership.wait_for(|state| state.leads).await.is_ok() {
        match commit(&cluster, &meta, &map).await {
            Ok(()) => return,
            Err(reason) => {
                if reason != logged {
                    tracing::warn!(reason, "cluster bootstrap failed; retrying");
                    logged = reason;
                }
                sleep(RETRY_BACKOFF).await;
            }
        }
    }
}

async fn commit(cluster: &Cluster, meta: &Replica, map: &ClusterMap) -> Result<(), String> {
    let text = |refusal| format!("{refusal:?}");
    meta.linearize().await.map_err(text)?;
    if refresh(cluster, meta) {
        return Ok(());
    }
    super::versions::raise_new_cluster(cluster, meta, map).await?;
    let command = MetaCommand::Bootstrap {
        map: map.clone(),
        cluster_key: ClusterKey {
            id: FIRST_KEY,
            secret: rand::random(),
        },
    };
    match meta.propose(Command::Meta(command)).await.map_err(text)? {
        Reply::Bootstrapped { first } => {
            tracing::info!(
                first,
                shards = map.shards.len(),
                nodes = map.nodes.len(),
                "cluster bootstrapped"
            );
            Ok(())
        }
        other => Err(format!("{other:?}")),
    }
}

/// Reloads the cluster metadata after every apply on the meta shard.
pub(crate) async fn watch(cluster: Arc<Cluster>, meta: Arc<Replica>) {
    let mut applied = meta.watch_applied();
    loop {
        applied.mark_unchanged();
        refresh(&cluster, &meta);
        if applied.changed().await.is_err() {
            return;
        }
    }
}

/// Loads the cluster metadata from the meta replica. Returns whether the cluster is bootstrapped.
fn refresh(cluster: &Cluster, meta: &Replica) -> bool {
    let Ok(Some(state)) = meta.read_blocking(ClusterState::read) else {
        return false;
    };
    // A failed read has stopped the replica.
    let _ = meta.read_blocking(|view| cluster.shards.context().events.load(view));
    cluster.identity.adopt_from_keys(&state);
    cluster.peers.apply_local_map(&state.map);
    if cluster.metadata.set(state) {
        tracing::debug!("the cluster map or keys have changed");
        super::recovery::hold_replicas(cluster);
    }
    true
}
