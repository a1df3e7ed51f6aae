//! Disaster recovery: rebuilds a single-node cluster from a surviving store or a backup, after a majority of the nodes is lost.

use std::path::Path;

use throng_protocol::placement::{ClusterMap, NodeInfo};
use throng_raft_store::{NodeStore, StoreOptions, is_store, rebuild};

use crate::node::error::CoreError;

/// What is left in the data folder of a core node that does not run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeftOver {
    /// The nodes of its cluster.
    pub nodes: Vec<NodeInfo>,
    /// When the newest message in it was sent, Unix milliseconds; 0 if there is none.
    pub newest_ms: u64,
    /// Changes of rights, access and mentions that one shard has told another, and that are missing there.
    pub untold: u64,
}

/// Looks at what is left in a store's folder, and changes nothing.
pub fn left_over(folder: &Path) -> Result<LeftOver, CoreError> {
    let store = open(folder)?;
    let remains = rebuild::remains(&store).map_err(|error| failed(folder, &error))?;
    let nodes = remains.map().map(|map| map.nodes.clone());
    Ok(LeftOver {
        nodes: nodes.unwrap_or_default(),
        newest_ms: remains.newest_ms(),
        untold: remains.untold(),
    })
}

/// Makes a cluster of one node from what is left in a store's folder. Whoever is interrupted begins again. Returns the new map.
pub async fn recover(folder: &Path, node: NodeInfo) -> Result<ClusterMap, CoreError> {
    let store = open(folder)?;
    let map = rebuild::rebuild(&store, node).await;
    map.map_err(|error| failed(folder, &error))
}

fn open(folder: &Path) -> Result<NodeStore, CoreError> {
    // To open a folder makes a store of it.
    if !is_store(folder) {
        return Err(CoreError::Store {
            path: folder.to_owned(),
            reason: "there is none".to_owned(),
        });
    }
    NodeStore::open(folder, &StoreOptions::default()).map_err(|error| CoreError::store(folder, error))
}

fn failed(folder: &Path, error: &std::io::Error) -> CoreError {
    CoreError::Store {
        path: folder.to_owned(),
        reason: error.to_string(),
    }
}
