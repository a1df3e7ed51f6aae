//! Operator requests that place shards on core nodes.
//!
//! A change is one new map. Shard leaders reconcile their Raft groups with it, so an interrupted change continues by itself.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::encoding;
use crate::ids::{NodeId, ShardId};
use crate::placement::{ClusterMap, Placement};

/// A change of the shards or their replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardsChange {
    /// Spreads the replicas and leaders of all shards evenly.
    Balance {
        /// The replication factor; `None` keeps the current one.
        replicas: Option<u32>,
    },
    /// Moves one replica, or one vote of the meta shard.
    Move {
        /// The shard.
        shard: ShardId,
        /// The node that has it in the map.
        from: NodeId,
        /// The node that gets it.
        to: NodeId,
    },
    /// Adds message shards.
    Add {
        /// The number of message shards afterwards, so that a retry adds none.
        total: u32,
    },
    /// Closes a message shard to new channels, or reopens it.
    SetClosed {
        /// The shard.
        shard: ShardId,
        /// Whether it is closed afterwards.
        closed: bool,
    },
}

/// The wanted and the actual placement of all shards. In the reply to a change or a dry run, the wanted one is the plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardsReport {
    /// The wanted voters of each shard.
    #[serde(with = "encoding::ClusterMap")]
    pub map: ClusterMap,
    /// The placement record of that map.
    pub placement: Placement,
    /// The actual voters of each shard that has a leader, the leader first.
    pub voters: BTreeMap<ShardId, Vec<NodeId>>,
}

impl ShardsReport {
    /// Whether a node votes in exactly the shards in which the map wants it to.
    pub fn is_in_place(&self, node: NodeId) -> bool {
        self.map.shards.iter().all(|shard| {
            let votes = self
                .voters
                .get(&shard.id)
                .is_some_and(|voters| voters.contains(&node));
            votes == shard.voters.contains(&node)
        })
    }
}
