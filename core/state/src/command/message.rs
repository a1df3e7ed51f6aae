//! The commands of message shards.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use throng_protocol::encoding::{self, As};
use throng_protocol::fair::Priority;
use throng_protocol::ids::{ChannelNumber, ClientMessageId, Position, ShardId};
use throng_protocol::model::{GrantClaims, KeptChange, KeptQualities, Level};

use super::spec::Spec;
#[cfg(doc)]
use crate::Reply;
use crate::outbox::Delivery;

/// A command to a message shard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageCommand {
    /// An outbox record of another shard. Answer: `Done`, also for one seen before; [`Reply::OutOfOrder`]
    /// for one that comes too early.
    Deliver {
        /// The shard whose outbox it is from.
        source: ShardId,
        /// Its number there, among those for this shard.
        number: u64,
        /// What it says.
        delivery: Delivery,
    },
    /// Appends a message to a channel's log. Answer: [`Reply::Appended`].
    Append(AppendMessage),
    /// Appends a change to a message of a channel's log, and makes it. Answer: [`Reply::Changed`].
    Change(ChangeMessage),
    /// A target shard has committed outbox records. Answer: [`Reply::OutboxAcked`].
    OutboxAcked {
        /// The shard that has them.
        target: ShardId,
        /// The last one it has.
        through: u64,
    },
    /// Removes what channels keep no longer. Answer: `Done`.
    Sweep {
        /// The channels, at most [`SWEPT_CHANNELS_MAX`](crate::limits::SWEPT_CHANNELS_MAX).
        channels: Vec<ChannelNumber>,
        /// The leader's clock when it proposed this, Unix milliseconds.
        proposed_ms: u64,
    },
    /// Removes some of what was deleted before. Answer: [`Reply::Purged`].
    Purge,
    /// Removes the next journal records. Answer: [`Reply::Purged`].
    TrimJournal {
        /// All session shards have the references up to here.
        through: throng_protocol::cluster::inbox::JournalPosition,
    },
}

impl MessageCommand {
    pub(super) fn spec(&self) -> Spec<'_> {
        match self {
            Self::Deliver { delivery, .. } => Spec::internal(delivery.since()),
            Self::Append(AppendMessage {
                claims, qualities, ..
            }) => {
                let is_low = qualities.as_ref().is_some_and(|kept| kept.said.low);
                let priority = if is_low { Priority::Low } else { Priority::Normal };
                Spec::group(Level::FIRST, &claims.app, &claims.group).priority(priority)
            }
            Self::Change(change) => Spec::group(Level::FIRST, &change.claims.app, &change.claims.group),
            Self::OutboxAcked { .. } | Self::Sweep { .. } | Self::Purge => Spec::internal(Level::FIRST),
            Self::TrimJournal { .. } => Spec::internal(Level::THIRD),
        }
    }
}

/// A message to append, with what the leader knows of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppendMessage {
    /// The channel.
    pub channel: ChannelNumber,
    /// What the sender's grant says; the leader has verified its seal and age.
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    /// The sender's key.
    pub client_message_id: ClientMessageId,
    /// When the sender first tried, Unix milliseconds of the server's clock as the sender knows it.
    pub first_attempt_ms: u64,
    /// The leader's clock when it proposed this, Unix milliseconds.
    pub proposed_ms: u64,
    /// The body, opaque.
    pub body: Bytes,
    /// What it is beside its body.
    #[serde(with = "As::<encoding::MessageOptions>")]
    pub qualities: Option<Box<KeptQualities>>,
    /// The expansion it begins with.
    pub expansion: Vec<(String, String)>,
}

/// A change to append, with what the leader knows of whoever makes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeMessage {
    /// The channel.
    pub channel: ChannelNumber,
    /// As of a message; the leader makes those of the app itself.
    #[serde(with = "encoding::GrantClaims")]
    pub claims: GrantClaims,
    /// The sender's key.
    pub client_message_id: ClientMessageId,
    /// As of a message.
    pub first_attempt_ms: u64,
    /// As of a message.
    pub proposed_ms: u64,
    /// The message to change.
    pub target: Position,
    /// What becomes of it; the leader has checked its limits.
    #[serde(with = "As::<encoding::Change>")]
    pub change: KeptChange,
}
