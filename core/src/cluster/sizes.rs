//! The sizes of this node's replicas, and the message shards that are full.
//!
//! Fullness is not replicated state. Each node compares its own replicas with its setting, and names the full ones in its heartbeats.
//! The leader that creates a channel writes its choice of a shard into the command, so replicas never read a size.

use std::collections::BTreeSet;

use throng_protocol::cluster::ShardSizes;
use throng_protocol::ids::ShardId;
use throng_protocol::placement::Plane;

use super::Cluster;

impl Cluster {
    /// The sizes of the replicas on this node.
    pub fn local_sizes(&self) -> ShardSizes {
        let mut sizes = ShardSizes::default();
        let Some(stored) = self.shards.store().shard_bytes() else {
            return sizes;
        };
        let limit = self.settings().borrow().storage.shard_full_bytes;
        for replica in self.replicas() {
            let bytes = stored.get(&replica.shard()).copied().unwrap_or_default();
            sizes.bytes.insert(replica.shard(), bytes);
            if replica.plane() == Plane::Message && bytes >= limit {
                sizes.full.insert(replica.shard());
            }
        }
        sizes
    }

    /// The message shards that this node or a live peer reports as full.
    pub fn full_shards(&self) -> BTreeSet<ShardId> {
        self.health
            .full_shards(&|node| self.peers.is_alive(node, self.peer_timeout))
    }
}
