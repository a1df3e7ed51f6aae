//! This node's own part in the membership, and the directory through which operators' tools discover addresses.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use throng_protocol::cluster::NodeDirectory;
use throng_protocol::placement::META_SHARD;
use throng_state::query;

use crate::cluster::Cluster;

/// The facts about this node that are not in the map.
#[derive(Debug, Default)]
pub(crate) struct LocalNode {
    /// The health and Server API addresses.
    addresses: Mutex<(Option<String>, Option<String>)>,
    has_no_vote: AtomicBool,
}

impl LocalNode {
    pub fn publish(&self, observe: Option<String>, server_api: Option<String>) {
        *self.addresses.lock() = (observe, server_api);
    }

    /// Whether the leaders of all shards have confirmed that this node is no voter.
    pub fn has_no_vote(&self) -> bool {
        self.has_no_vote.load(Ordering::Relaxed)
    }

    pub(super) fn set_has_no_vote(&self, has_no_vote: bool) {
        self.has_no_vote.store(has_no_vote, Ordering::Relaxed);
    }
}

/// The addresses that this node knows. It contacts no other node, so it works without a quorum.
pub(super) fn directory(cluster: &Cluster) -> NodeDirectory {
    let mut directory = NodeDirectory::default();
    (directory.observe, directory.server_api) = cluster.local.addresses.lock().clone();
    directory.is_drained = cluster.campaigning_stopped.is_cancelled();
    directory.overview = Some(cluster.overview());
    let state = cluster.metadata.current();
    let Some(state) = state.filter(|_| cluster.shards.halted().is_none()) else {
        return directory;
    };
    let mut nodes = BTreeMap::new();
    // The replicas of a removed node no longer receive membership changes.
    if !cluster.is_released() {
        let groups = super::groups(cluster).groups.into_iter();
        let voters = groups.flat_map(|group| group.voters);
        nodes.extend(voters.filter_map(|node| Some((node, cluster.peers.address_of(node)?))));
    }
    let members = cluster.peers.with_current_addresses(&state.map).nodes;
    nodes.extend(members.into_iter().map(|node| (node.id, node.address)));
    directory.version = state.map.version;
    directory.nodes = nodes.into_iter().collect();
    let meta = cluster.shards.get(META_SHARD);
    directory.past = meta.and_then(|meta| meta.read_blocking(query::past_nodes).ok().flatten());
    directory
}
