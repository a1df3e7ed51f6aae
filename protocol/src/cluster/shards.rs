//! Operator requests that place shards on core nodes.
//!
//! A change is one new map. Shard leaders reconcile their Raft groups with it, so an interrupted change continues by itself.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::cluster::encoding;
use crate::cluster::placement::{ClusterMap, Placement, Tenant};
use crate::model::ids::{NodeId, PoolId, ShardId};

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
        shard: ShardId,
        /// The node that has it in the map.
        from: NodeId,
        /// The node that gets it.
        to: NodeId,
    },
    /// Adds message shards.
    Add {
        /// The number of all message shards afterwards, so that a retry adds none.
        total: u32,
        /// The pool of the new shards.
        pool: Option<PoolId>,
    },
    /// Closes a message shard to new channels, or reopens it.
    SetClosed {
        shard: ShardId,
        /// Whether it is closed afterwards.
        closed: bool,
    },
    /// Directs the new channels of an app or group to a pool.
    Assign {
        /// The app or group.
        tenant: Tenant,
        /// `None` removes its assignment.
        pool: Option<PoolId>,
    },
    /// Turns the shards of a pool without tenants into closed shared ones. The next balance moves them off the pool's nodes.
    Dissolve(PoolId),
}

/// The wanted and the actual placement of all shards. In the reply to a change or a dry run, the wanted one is the plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardsReport {
    /// The wanted voters of each shard.
    #[serde(with = "encoding::ClusterMap")]
    pub map: ClusterMap,
    /// The placement record of that map. Without a change, the meta leader reports the roles and zones that the nodes declare now.
    pub placement: Placement,
    /// The actual voters of each shard that has a leader, the leader first.
    pub voters: BTreeMap<ShardId, Vec<NodeId>>,
    /// The size of each shard's largest replica.
    #[doc(hidden)]
    #[serde(with = "encoding::Since::<5>")]
    pub sizes: ShardSizes,
}

/// The sizes of shards, or of one node's replicas.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardSizes {
    /// The bytes of keys and values, without the Raft log. The size of a shard without an entry is unknown.
    pub bytes: BTreeMap<ShardId, u64>,
    /// The message shards that new channels avoid because of their size.
    pub full: BTreeSet<ShardId>,
}

impl ShardSizes {
    /// Adds another node's replicas. The largest replica counts, because a smaller one may be incomplete.
    pub fn merge(&mut self, other: &Self) {
        for (shard, bytes) in &other.bytes {
            let largest = self.bytes.entry(*shard).or_default();
            *largest = (*largest).max(*bytes);
        }
        self.full.extend(&other.full);
    }
}

impl ShardsReport {
    /// Whether a shard is placed in a pool and has lost its quorum there.
    pub fn has_lost_quorum(&self, shard: ShardId) -> bool {
        let Placement {
            replicas,
            pools,
            moving,
            ..
        } = &self.placement;
        replicas.is_some()
            && pools.contains_key(&shard)
            && !moving.contains_key(&shard)
            && !self.voters.contains_key(&shard)
    }

    /// Whether a node votes in exactly the shards in which the map wants it to.
    pub fn matches_map(&self, node: NodeId) -> bool {
        self.map.shards.iter().all(|shard| {
            let votes = self
                .voters
                .get(&shard.id)
                .is_some_and(|voters| voters.contains(&node));
            votes == shard.voters.contains(&node) || self.has_lost_quorum(shard.id)
        })
    }
}
