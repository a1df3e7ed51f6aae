//! The placement record: the operator's choices about replicas and shards, and the changes in progress.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{NodeRole, ShardInfo, Tenant};
use crate::model::ids::{AppId, GroupId, NodeId, PoolId, Region, ShardId};

/// The placement record. The meta shard commits it together with a map, whose version covers both.
///
/// The default describes a cluster in which no operator has changed a shard: every node holds all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Placement {
    /// The replication factor; `None` while every node holds every shard.
    pub replicas: Option<u32>,
    /// The zones of the nodes at the last change. A node without one is a zone of its own.
    pub zones: BTreeMap<NodeId, Region>,
    /// The shards whose Raft group does not match the map yet, with their voters before the change, the leader first.
    pub moving: BTreeMap<ShardId, Vec<NodeId>>,
    /// New message shards with their founders. A shard enters the map only after its Raft group is formed.
    pub forming: BTreeMap<ShardId, Vec<NodeId>>,
    /// The highest id that an added shard has had. The id of one that failed to form is not reused.
    pub last_added: Option<ShardId>,
    /// The message shards that get no new channels.
    pub closed: BTreeSet<ShardId>,
    /// The nodes that do not have the default role, as of the last change.
    pub roles: BTreeMap<NodeId, NodeRole>,
    /// The message shards that belong to a pool.
    pub pools: BTreeMap<ShardId, PoolId>,
    /// The apps and groups whose new channels go to a pool.
    pub tenants: BTreeMap<Tenant, PoolId>,
}

impl Placement {
    /// The pool for a group's new channels. The group's own assignment overrides its app's.
    pub fn pool_of(&self, app: &AppId, group: &GroupId) -> Option<&PoolId> {
        [Some(group.clone()), None].into_iter().find_map(|group| {
            let app = app.clone();
            self.tenants.get(&Tenant { app, group })
        })
    }

    /// Whether a node's role allows it a vote in a shard.
    pub fn admits(&self, node: NodeId, shard: &ShardInfo) -> bool {
        let pool = self.pools.get(&shard.id);
        self.roles
            .get(&node)
            .map_or(pool.is_none(), |role| role.admits(shard.plane, pool))
    }

    /// Whether a change is in progress.
    pub fn is_changing(&self) -> bool {
        !self.moving.is_empty() || !self.forming.is_empty()
    }

    /// Whether a change in progress began without a vote of `node` in `shard`.
    pub fn is_incoming(&self, shard: ShardId, node: NodeId) -> bool {
        self.moving
            .get(&shard)
            .is_some_and(|before| !before.contains(&node))
    }

    /// Whether a shard's Raft group is known to have been formed, so that empty replicas must not form it again. The first change
    /// requires that all shards have leaders.
    pub fn is_formed(&self, shard: ShardId) -> bool {
        (self.replicas.is_some() || self.last_added.is_some()) && !self.forming.contains_key(&shard)
    }
}
