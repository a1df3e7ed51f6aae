//! Requests to a node, as opposed to a shard.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Request;
use crate::cluster::{NodesRequest, UpgradeRequest};
use crate::model::ids::{ChannelNumber, NodeId, ShardId};

/// A query or command for a node itself, or an internal request between core nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeRequest {
    /// The status of this node's replicas. Admin only.
    Status,
    /// An outbox record of another shard, for the leader of `shard`. Core nodes only.
    Deliver {
        /// The target shard.
        shard: ShardId,
        /// The shard whose outbox holds the record.
        source: ShardId,
        /// The record's sequence number in the outbox from `source` to `shard`.
        number: u64,
        /// The encoded payload, which only core nodes interpret.
        delivery: Bytes,
    },
    /// Leases a range of user numbers to a management shard; for the leader of the meta shard. Core
    /// nodes only.
    LeaseNumbers {
        /// The management shard.
        shard: ShardId,
        /// The size of the range.
        count: u32,
        /// An idempotency key: a retry with the same one gets the same range.
        request: u64,
    },
    /// The receiver's clock. Core nodes and edges only.
    Clock,
    /// The shards that this node leads with a quorum. Edges and admins only.
    Leads,
    /// Reports the current and preferred leaders of this node's shards, after an optional leadership transfer. The reply waits until the
    /// transfer has finished or failed. Admin only.
    Leaders {
        /// The shards whose leadership to transfer, and the target node.
        hand_over: Option<(Vec<ShardId>, NodeId)>,
    },
    /// Surveys the nodes' releases, or raises the cluster version.
    Upgrade(UpgradeRequest),
    /// Lists or changes the core nodes and the placement of shards.
    Nodes(NodesRequest),
    /// Makes all replicas of a shard compute a digest of their state at one log index. For the leader of `shard`. Admin only.
    StartDigest { shard: ShardId },
    /// The digest of this node's replica. Admin only.
    Digest {
        shard: ShardId,
        /// The log index that `StartDigest` returned.
        index: u64,
    },
    /// Records that a backup was completed and verified. For the leader of the meta shard. Admin only.
    RecordBackup,
    /// Consecutive outbox records, each as in `Deliver`. The reply is `Delivered` or, if the first record is not accepted, what
    /// `Deliver` would reply for that record.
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
    /// Recovers shards that have lost their quorum.
    #[doc(hidden)]
    Recovery(Box<crate::cluster::recovery::RecoveryRequest>),
    /// This node's log of slow messages. Admin only.
    #[doc(hidden)]
    SlowLog,
    /// The names of those channels that this node's replicas have, without a quorum. Admin only.
    #[doc(hidden)]
    ChannelNames {
        /// At most [`CHANNEL_NAMES_MAX`](crate::cluster::slow_log::CHANNEL_NAMES_MAX); further ones are ignored.
        channels: Vec<(ShardId, ChannelNumber)>,
    },
}

impl From<NodeRequest> for Request {
    fn from(request: NodeRequest) -> Self {
        Self::Node(request)
    }
}
