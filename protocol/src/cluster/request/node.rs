//! Requests to a node, as opposed to a shard.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Request;
use crate::cluster::{NodesRequest, UpgradeRequest};
use crate::model::ids::{NodeId, ShardId};

/// What a node is asked about itself, and what core nodes ask each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeRequest {
    /// What this node hosts and which shards it leads. Admin only.
    Status,
    /// An outbox record of another shard, for the leader of `shard`. Core nodes only.
    Deliver {
        /// The shard it is for.
        shard: ShardId,
        /// The shard whose outbox it is from.
        source: ShardId,
        /// Its number in the outbox of `source` towards `shard`.
        number: u64,
        /// What it says, as the core nodes encode it.
        delivery: Bytes,
    },
    /// Leases a range of user numbers to a management shard; for the leader of the meta shard. Core
    /// nodes only.
    LeaseNumbers {
        /// The management shard.
        shard: ShardId,
        /// How many numbers.
        count: u32,
        /// The request; asking again with the same one returns the same range.
        request: u64,
    },
    /// The receiver's clock. Core nodes and edges only.
    Clock,
    /// Which shards this node leads with a quorum. Edges and admins only.
    Leads,
    /// Who leads this node's shards and who is to lead them; and hands some of those that it leads to another node first.
    /// Answered when that is done or has failed. Admin only.
    Leaders {
        /// The shards to hand over, and who is to lead them.
        hand_over: Option<(Vec<ShardId>, NodeId)>,
    },
    /// What nodes run, and the level of the cluster.
    Upgrade(UpgradeRequest),
    /// Which core nodes there are, and changes of that.
    Nodes(NodesRequest),
    /// Makes all replicas of a shard compute a digest of their state at one log index. For the leader of `shard`. Admin only.
    StartDigest {
        /// The shard.
        shard: ShardId,
    },
    /// The digest of this node's replica. Admin only.
    Digest {
        /// The shard.
        shard: ShardId,
        /// The log index that `StartDigest` returned.
        index: u64,
    },
    /// Records that a backup was completed and verified. For the leader of the meta shard. Admin only.
    RecordBackup,
    /// Consecutive outbox records, each as in `Deliver`. Answer: `Delivered`, or that of `Deliver` if the first one is not accepted.
    DeliverBatch {
        /// The target shard.
        shard: ShardId,
        /// The shard whose outbox they are from.
        source: ShardId,
        /// The number and the encoded delivery of each record, ascending.
        records: Vec<(u64, Bytes)>,
    },
    /// How long this node accepts a grant. Edges and admins only.
    GrantLifetime,
}

impl From<NodeRequest> for Request {
    fn from(request: NodeRequest) -> Self {
        Self::Node(request)
    }
}
