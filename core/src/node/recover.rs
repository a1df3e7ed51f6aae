//! Disaster recovery: rebuilds a cluster from a surviving store or a backup, after a majority of the nodes is lost.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use throng_protocol::ids::{NodeId, ShardId};
use throng_protocol::placement::{ClusterMap, NodeInfo};
use throng_raft_store::rebuild::RecoverOptions;
use throng_raft_store::{NodeStore, ReadOnlyStore, StoreOptions, is_store, rebuild};
use throng_state::rebuild::dangling::DanglingRefs;
use throng_state::rebuild::incarnation::ClockError;

use crate::node::error::CoreError;

/// A summary of the surviving store of a stopped core node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoverySummary {
    /// The nodes of the stored map.
    pub nodes: Vec<NodeInfo>,
    /// The timestamp of the newest entry of any channel, in Unix milliseconds; 0 if there is none.
    pub newest_ms: u64,
    /// The number of outbox records, such as fences and mentions, that were acknowledged but that their target shard lacks in this store.
    pub untold: u64,
}

/// The shards for which a store is no reliable source.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardGaps {
    /// The shards of which it has no data.
    pub missing: Vec<ShardId>,
    /// For each node, the shards with data here in which it had no vote. In that node's store they may be far behind.
    pub in_transit: BTreeMap<NodeId, Vec<ShardId>>,
    /// The references between its shards that a recovery reconciles.
    #[doc(hidden)]
    pub dangling: Vec<DanglingRefs>,
}

/// Summarizes the store in a directory without modifying it.
pub fn summarize_store(dir: &Path) -> Result<RecoverySummary, CoreError> {
    preview_recovery(dir, RecoverOptions::default()).map(|(summary, ..)| summary)
}

/// [`summarize_store`], the store's gaps, and the reason why a recovery would refuse this machine's clock, if there is one.
pub fn preview_recovery(
    dir: &Path,
    options: RecoverOptions,
) -> Result<(RecoverySummary, ShardGaps, Option<ClockError>), CoreError> {
    let store = read_only(dir)?;
    let scan = rebuild::recovery_scan(&store).map_err(|error| failed(dir, &error))?;
    let ends = rebuild::log_ends(&store).map_err(|error| failed(dir, &error))?;
    let map = scan.map().cloned().unwrap_or_default();
    let (present, missing): (Vec<_>, Vec<_>) =
        map.shards.iter().partition(|shard| ends.contains_key(&shard.id));
    let in_transit = map.nodes.iter().map(|node| {
        let shards = present.iter().filter(|shard| scan.is_in_transit(shard, node.id));
        (node.id, shards.map(|shard| shard.id).collect())
    });
    let missing = missing.iter().map(|shard| shard.id).collect();
    let in_transit = in_transit.collect();
    let summary = RecoverySummary {
        nodes: map.nodes,
        newest_ms: scan.newest_ms(),
        untold: scan.lost_deliveries(),
    };
    let clock = scan.incarnation(&options.now()).err();
    let gaps = ShardGaps {
        missing,
        in_transit,
        dangling: scan.dangling(),
    };
    Ok((summary, gaps, clock))
}

/// The references between the shards of a complete store that do not resolve.
#[doc(hidden)]
pub fn dangling_references(dir: &Path) -> Result<Vec<DanglingRefs>, CoreError> {
    rebuild::dangling(&read_only(dir)?).map_err(|error| failed(dir, &error))
}

fn read_only(dir: &Path) -> Result<NodeStore, CoreError> {
    require_store(dir)?;
    let store = ReadOnlyStore::open(dir).map_err(|error| CoreError::store(dir, error))?;
    Ok(NodeStore::in_memory(Arc::new(store)))
}

/// Makes a single-node cluster from a store, as a new incarnation of its cluster, and returns the new map. After an interruption, call it
/// again before a node starts on the store.
pub async fn recover(dir: &Path, node: NodeInfo) -> Result<ClusterMap, CoreError> {
    recover_with(dir, node, RecoverOptions::default()).await
}

/// [`recover`] with options.
pub fn recover_with(
    dir: &Path,
    node: NodeInfo,
    options: RecoverOptions,
) -> BoxFuture<'_, Result<ClusterMap, CoreError>> {
    recover_on(dir, vec![node], options)
}

/// [`recover_with`] for one node or several. With several, each gets its store from [`rebuild::extract_store`].
#[doc(hidden)]
pub fn recover_on(
    dir: &Path,
    nodes: Vec<NodeInfo>,
    options: RecoverOptions,
) -> BoxFuture<'_, Result<ClusterMap, CoreError>> {
    Box::pin(async move {
        require_store(dir)?;
        let store = NodeStore::open(dir, &StoreOptions::default());
        let store = store.map_err(|error| CoreError::store(dir, error))?;
        let map = rebuild::rebuild_on(&store, nodes, options).await;
        map.map_err(|error| failed(dir, &error))
    })
}

/// Fails unless the directory holds a store, because opening any other directory would create a store in it.
fn require_store(dir: &Path) -> Result<(), CoreError> {
    if is_store(dir) {
        Ok(())
    } else {
        Err(CoreError::Store {
            path: dir.to_owned(),
            reason: "there is none".to_owned(),
        })
    }
}

fn failed(dir: &Path, error: &std::io::Error) -> CoreError {
    let path = dir.to_owned();
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => CoreError::DiskFull { path },
        _ => CoreError::Store {
            path,
            reason: error.to_string(),
        },
    }
}
