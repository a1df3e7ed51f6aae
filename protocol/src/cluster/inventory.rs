//! Queries for the channels that exist or were deleted, by which a session shard finds obsolete drafts.

use serde::{Deserialize, Serialize};

use crate::model::ids::{ChannelNumber, ShardId};

/// A query of a shard's channels. A shard below cluster version 3 refuses it with a retryable error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InventoryRequest {
    /// A page of the channels that a message shard has deleted, in log order.
    Deleted {
        /// The log index to continue after.
        after: u64,
    },
    /// The channels that a management shard has created.
    Issued,
    /// Which of some channels have a log on a message shard.
    Logs {
        /// The management shard that created them.
        issuer: ShardId,
        /// At most one page.
        channels: Vec<ChannelNumber>,
    },
}

/// The reply to the [`InventoryRequest`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InventoryReply {
    /// The log index of the page's last deletion, and the channels; `None` at the end.
    Deleted(Option<(u64, Vec<ChannelNumber>)>),
    /// Both fields are from the same state.
    Issued {
        /// The bounds of the channel numbers, inclusive; `None` before the first channel.
        channels: Option<(ChannelNumber, ChannelNumber)>,
        /// The last outbox record for each target. Those records open the logs of all the channels.
        sent: Vec<(ShardId, u64)>,
    },
    /// Both fields are from the same state.
    Logs {
        /// The last of the issuer's outbox records that the shard has applied.
        received: u64,
        /// The channels that have a log.
        existing: Vec<ChannelNumber>,
    },
}
